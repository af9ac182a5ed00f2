package wiretest

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"
	"unsafe"
)

// flagBits is how many samples tell flags apart. Eight flags in a row get different patterns.
const flagBits = 3

// Samples returns values of T for Check. In the first, every field is set, each to a value of its own,
// so a codec that forgets or swaps fields fails. The next ones clear some flags and enums, which all
// look alike in the first. The last is zero.
//
// fix, if not nil, makes each sample valid and clears the fields that the format does not carry.
func Samples[T any](fix func(*T)) []T {
	return SamplesOf(func() (zero T) { return zero }, fix)
}

// SamplesOf is Samples for a T that holds interfaces: fresh returns a T in which they point to zero values.
func SamplesOf[T any](fresh func() T, fix func(*T)) []T {
	out := make([]T, flagBits+2)
	for i := range out {
		out[i] = fresh()
		if i <= flagBits {
			(&filler{bit: i - 1}).fill(reflect.ValueOf(&out[i]).Elem())
		}
		if fix != nil {
			fix(&out[i])
		}
	}
	return out
}

type filler struct {
	bit         int // a flag is set if its ordinal has this bit; -1 sets all
	next, flags int64
}

func (f *filler) flag() bool {
	f.flags++
	return f.bit < 0 || f.flags>>f.bit&1 == 1
}

func (f *filler) fill(v reflect.Value) {
	f.next++
	switch kind := v.Kind(); {
	case v.Type() == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Unix(1<<30, f.next)))
	case v.Type().PkgPath() == "sync", v.Type().PkgPath() == "sync/atomic": // a cache, which no format carries
	case kind == reflect.Bool:
		v.SetBool(f.flag())
	case kind == reflect.Uint8 && v.Type().PkgPath() != "": // an enum
		if f.flag() {
			v.SetUint(1)
		}
	case kind == reflect.Uint8:
		v.SetUint(uint64(f.next%255 + 1))
	case v.CanInt():
		v.SetInt(f.next)
	case v.CanUint():
		v.SetUint(uint64(f.next))
	case v.CanFloat():
		v.SetFloat(float64(f.next) + 0.5)
	case kind == reflect.String:
		v.SetString(fmt.Sprint("s", f.next))
	default:
		f.fillParts(v)
	}
}

func (f *filler) fillParts(v reflect.Value) {
	switch v.Kind() {
	case reflect.Interface:
		if !v.IsNil() {
			f.fill(v.Elem().Elem())
		}
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		f.fill(v.Elem())
	case reflect.Struct:
		for i := range v.NumField() {
			f.fill(field(v, i))
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		fallthrough
	case reflect.Array:
		for i := range v.Len() {
			f.fill(v.Index(i))
		}
	case reflect.Map:
		key, elem := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		f.fill(key)
		f.fill(elem)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, elem)
	default:
		panic(fmt.Sprintf("wiretest: no sample for %s", v.Type()))
	}
}

// field returns a struct's field so that it can be read and set even if it is not exported.
func field(v reflect.Value, i int) reflect.Value {
	f := v.Field(i)
	return reflect.NewAt(f.Type(), unsafe.Pointer(f.UnsafeAddr())).Elem()
}

// describe prints what p points to on one line. It leaves out zero fields, so the text of an old fixture
// stays true when its type gets a new field.
func describe(p any) string { return text(reflect.ValueOf(p).Elem()) }

func text(v reflect.Value) string {
	if t, ok := v.Interface().(time.Time); ok {
		return t.UTC().Format(time.RFC3339Nano)
	}
	var parts []string
	switch kind := v.Kind(); kind {
	case reflect.Pointer, reflect.Interface:
		if v.IsNil() {
			return "nil"
		}
		if kind == reflect.Interface {
			return reflect.Indirect(v.Elem()).Type().Name() + text(v.Elem())
		}
		return text(v.Elem())
	case reflect.Struct:
		c := reflect.New(v.Type()).Elem() // field needs an address
		c.Set(v)
		for i := range c.NumField() {
			if f := field(c, i); !f.IsZero() && (f.Kind() != reflect.Slice || f.Len() > 0) {
				parts = append(parts, c.Type().Field(i).Name+":"+text(f))
			}
		}
		return "{" + strings.Join(parts, " ") + "}"
	case reflect.Slice, reflect.Array:
		if v.Type().Elem() == reflect.TypeFor[byte]() {
			b := make([]byte, v.Len())
			reflect.Copy(reflect.ValueOf(b), v)
			return fmt.Sprintf("x%x", b)
		}
		for i := range v.Len() {
			parts = append(parts, text(v.Index(i)))
		}
	case reflect.Map:
		for key, elem := range v.Seq2() {
			parts = append(parts, text(key)+":"+text(elem))
		}
		slices.Sort(parts)
	default:
		return scalar(v)
	}
	return "[" + strings.Join(parts, " ") + "]"
}

// scalar ignores String methods, whose wording may change.
func scalar(v reflect.Value) string {
	switch {
	case v.CanInt():
		return fmt.Sprint(v.Int())
	case v.CanUint():
		return fmt.Sprint(v.Uint())
	case v.CanFloat():
		return fmt.Sprint(v.Float())
	case v.Kind() == reflect.Bool:
		return fmt.Sprint(v.Bool())
	}
	return fmt.Sprintf("%q", v.String())
}
