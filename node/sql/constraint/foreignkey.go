package constraint

import (
	"context"
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/exec/rowio"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// foreignKey is a constraint with both of its tables, as the transaction sees them.
type foreignKey struct {
	*catalog.Constraint
	env           *Env
	child, parent *catalog.Table
	codec         *rowio.Codec      // of the parent
	index         *rowio.IndexCodec // the referenced one
	pairs         []pair            // for each column
}

func resolve(ctx context.Context, env *Env, child *catalog.Table, c *catalog.Constraint) (*foreignKey, error) {
	k := &foreignKey{Constraint: c, env: env, child: child, parent: child}
	var err error
	if c.RefTable != child.ID {
		if k.parent, err = env.Catalog.Table(ctx, c.RefTable); err != nil {
			return nil, err
		}
	}
	if k.parent == nil || k.parent.IndexByID(c.Index) == nil {
		return nil, pgerror.New(pgerrcode.DataCorrupted, "the index that foreign key \"%s\" of table \"%s\" refers to does not exist", c.Name, child.Name)
	}
	ix := k.parent.IndexByID(c.Index)
	if ix.Unread {
		return nil, &catalog.RestartError{Reason: "index " + ix.Name + " was built after the transaction's snapshot"}
	}
	if k.codec, err = rowio.For(k.parent); err != nil {
		return nil, err
	}
	k.index = k.codec.Index(ix)
	for i, id := range c.Columns {
		p, ok := pairOf(child.ColumnByID(id).Type.OID, k.parent.ColumnByID(c.RefColumns[i]).Type.OID)
		if !ok {
			return nil, pgerror.New(pgerrcode.DataCorrupted, "foreign key \"%s\" of table \"%s\" has columns that can't be compared", c.Name, child.Name)
		}
		k.pairs = append(k.pairs, p)
	}
	return k, nil
}

// comparison says how a referencing column is compared with the referenced one.
type comparison uint8

const (
	// asStored: equal values are the same Datum in both types.
	asStored comparison = iota
	// byOperator: there is an operator for the two types, and neither can hold all values of the other.
	byOperator
	// byCast: the referencing value is cast to the referenced type.
	byCast
)

// pair is the types of a referencing column and of the referenced one.
type pair struct {
	child, parent types.OID
	how           comparison
}

// The operator families of PostgreSQL's btree that hold several types.
var (
	integers  = []types.OID{types.OIDInt2, types.OIDInt4, types.OIDInt8}
	floats    = []types.OID{types.OIDFloat4, types.OIDFloat8}
	texts     = []types.OID{types.OIDText, types.OIDVarChar, types.OIDName}
	datetimes = []types.OID{types.OIDDate, types.OIDTimestamp, types.OIDTimestampTZ}
)

func pairOf(child, parent types.OID) (pair, bool) {
	in := func(family []types.OID) bool {
		return slices.Contains(family, child) && slices.Contains(family, parent)
	}
	switch {
	case child == parent || in(integers) || in(floats) || in(texts):
		return pair{child, parent, asStored}, true
	case in(datetimes):
		return pair{child, parent, byOperator}, true
	case parent == types.OIDVarChar:
		parent = types.OIDText // whose operators it uses
	}
	cast, ok := builtins.FindCast(child, parent)
	return pair{child, parent, byCast}, ok && cast.Context == 'i' && (cast.Method == 'b' || cast.Eval() != nil)
}

// Comparable reports whether a column of type child can refer to one of type parent.
func Comparable(child, parent types.OID) bool {
	_, ok := pairOf(child, parent)
	return ok
}

// toParent returns the referenced value that equals a referencing one; NULL if the type has none.
func (p pair) toParent(eval *builtins.EvalContext, v types.Datum) (types.Datum, error) {
	if p.how == asStored {
		return v, nil
	}
	out, err := castValue(eval, p.child, p.parent, v)
	if err != nil || p.how == byCast {
		return out, err
	}
	back, err := castValue(eval, p.parent, p.child, out)
	if err != nil || types.Compare(back, v) != 0 {
		return types.Null, err
	}
	return out, nil
}

func castValue(eval *builtins.EvalContext, from, to types.OID, v types.Datum) (types.Datum, error) {
	cast, _ := builtins.FindCast(from, to)
	if f := cast.Eval(); f != nil {
		return f(eval, []types.Datum{v})
	}
	return v, nil
}

// noParent is the error for a referencing key.
func (k *foreignKey) noParent(ctx context.Context, key []types.Datum) error {
	e := violation(ctx, k.env, k.child, k.Constraint, pgerror.New(pgerrcode.ForeignKeyViolation,
		"insert or update on table \"%s\" violates foreign key constraint \"%s\"", k.child.Name, k.Name))
	if nulls(key) > 0 {
		return e.WithDetail("MATCH FULL does not allow mixing of null and nonnull key values.")
	}
	return e.WithDetail("%s is not present in table \"%s\".", describeKey(k.env, k.child, k.Columns, key), k.parent.Name)
}

// stillReferenced is the error for a referenced key. At REPEATABLE READ it is a conflict instead if the snapshot
// shows none of the referencing rows.
func (k *foreignKey) stillReferenced(ctx context.Context, key []types.Datum) error {
	if k.env.Txn.Isolation() == kv.Snapshot {
		found, err := k.referenced(ctx, [][]types.Datum{key}, "")
		if err != nil {
			return err
		}
		if !found {
			return errNewerChild()
		}
	}
	return violation(ctx, k.env, k.child, k.Constraint, pgerror.New(pgerrcode.ForeignKeyViolation,
		"update or delete on table \"%s\" violates foreign key constraint \"%s\" on table \"%s\"", k.parent.Name, k.Name, k.child.Name)).
		WithDetail("%s is still referenced from table \"%s\".", describeKey(k.env, k.parent, k.RefColumns, key), k.child.Name)
}

func errNewerChild() error {
	return &kv.RetryError{Reason: kv.RetryWriteTooOld, Detail: "a referencing row was written after the transaction's snapshot"}
}

// violation fills in the fields that name a constraint.
func violation(ctx context.Context, env *Env, t *catalog.Table, c *catalog.Constraint, e *pgerror.Error) *pgerror.Error {
	e.Table, e.Constraint = t.Name, c.Name
	e.Schema, _ = env.Catalog.SchemaName(ctx, t.Schema) // the violation matters more than this field
	return e
}

// describeKey shows a key to a role that may read its table.
func describeKey(env *Env, t *catalog.Table, columns []catalog.ColumnID, key []types.Datum) string {
	if !env.MayRead(t) {
		return "Key"
	}
	var names, values []string
	for i, id := range columns {
		c, text := t.ColumnByID(id), "null"
		if !key[i].IsNull() {
			text = types.Text(c.Type.OID, key[i], env.Eval.Env)
		}
		names, values = append(names, c.Name), append(values, text)
	}
	return "Key (" + strings.Join(names, ", ") + ")=(" + strings.Join(values, ", ") + ")"
}
