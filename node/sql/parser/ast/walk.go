package ast

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// EachChild calls f for the parts right below a part of a tree, in no particular order.
func EachChild(m protoreflect.Message, f func(protoreflect.Message)) {
	m.Range(func(fd protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case fd.Kind() != protoreflect.MessageKind:
		case fd.IsList():
			for i := range v.List().Len() {
				f(v.List().Get(i).Message())
			}
		default:
			f(v.Message())
		}
		return true
	})
}

// Walk calls f for a part of a tree, and then for all parts that are below it after that call.
func Walk(m proto.Message, f func(proto.Message)) {
	f(m)
	EachChild(m.ProtoReflect(), func(c protoreflect.Message) { Walk(c.Interface(), f) })
}

// Strings returns a list of String nodes, such as a qualified name.
func Strings(values ...string) (out []*Node) {
	for _, v := range values {
		out = append(out, &Node{Node: &Node_String_{String_: &String{Sval: v}}})
	}
	return out
}
