package bind

import (
	"errors"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// TypeName is TypeNameIn for the built-in types alone.
func TypeName(n *ast.TypeName) (types.OID, int32, error) { return TypeNameIn(nil, n) }

// TypeNameIn resolves a type name with its modifiers. Errors carry no position: the caller
// knows the statement. The result may be a domain, which no value has as its type: see types.Env.Declare.
func TypeNameIn(env *types.Env, n *ast.TypeName) (types.OID, int32, error) {
	if n.TypeOid != 0 && len(n.Names) == 0 {
		return types.OID(n.TypeOid), n.Typemod, nil
	}
	parts := names(n.Names)
	if n.Setof {
		return 0, -1, pgerror.New(pgerrcode.FeatureNotSupported, "SETOF is not supported here")
	}
	if n.PctType {
		return 0, -1, pgerror.New(pgerrcode.FeatureNotSupported, "%%TYPE references are not supported")
	}
	if len(parts) == 0 || len(parts) > 3 {
		return 0, -1, pgerror.New(pgerrcode.SyntaxError, "improper qualified name (too many dotted names): %s", strings.Join(parts, "."))
	}
	name := parts[len(parts)-1]
	ty, ok := types.LookupName(name)
	if len(parts) >= 2 && parts[len(parts)-2] != "pg_catalog" {
		ok = false
	}
	if !ok {
		var err error
		if ty, err = userType(env, parts, len(n.ArrayBounds) > 0); err != nil {
			return 0, -1, err
		}
	}
	mod := int32(-1)
	if len(n.Typmods) > 0 {
		var mods []int32
		for _, m := range n.Typmods {
			c := m.GetAConst()
			if c == nil || c.GetIval() == nil && c.GetVal() != nil {
				return 0, -1, pgerror.New(pgerrcode.SyntaxError, "type modifiers must be simple constants or identifiers")
			}
			mods = append(mods, c.GetIval().GetIval())
		}
		var err error
		if mod, err = types.EncodeTypmod(ty.OID, mods); err != nil {
			return 0, -1, err
		}
	}
	oid := ty.OID
	if len(n.ArrayBounds) > 0 {
		if ty.Array == 0 {
			return 0, -1, pgerror.New(pgerrcode.UndefinedObject, "could not find array type for data type %s", typeName(oid))
		}
		oid = ty.Array
	}
	return oid, mod, nil
}

// userType finds a user-defined type, or fails.
func userType(env *types.Env, parts []string, array bool) (*types.Type, error) {
	if env != nil && env.Types != nil {
		schema := ""
		if len(parts) > 1 {
			schema = parts[len(parts)-2]
		}
		oid, err := env.Types.FindType(schema, parts[len(parts)-1])
		if err != nil {
			return nil, err
		}
		if oid != 0 {
			return types.MustLookup(oid), nil
		}
	}
	name := strings.Join(parts, ".")
	if array {
		name += "[]"
	}
	return nil, pgerror.New(pgerrcode.UndefinedObject, "type \"%s\" does not exist", name)
}

func (b *Binder) typeName(n *ast.TypeName) (types.OID, int32, error) {
	if t, _ := b.memberType(names(n.Names), n.Location); t != nil && len(n.Typmods) == 0 { // TypeNameIn reports errors
		if len(n.ArrayBounds) > 0 && !t.IsArray() {
			return t.Array, -1, nil
		}
		return t.OID, -1, nil
	}
	oid, mod, err := TypeNameIn(b.opts.Env, n)
	if oid != oid.Element() && len(n.ArrayBounds) == 0 { // _name: a pinned name would mean the element type
		b.uses(catalog.ID(oid.Descriptor()), -1)
	} else {
		b.uses(catalog.ID(oid.Descriptor()), n.Location)
	}
	if pe, ok := errors.AsType[*pgerror.Error](err); ok && pe.Position == 0 {
		pe.Position = b.st.Position(n.Location)
	}
	return oid, mod, err
}
