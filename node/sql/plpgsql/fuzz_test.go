package plpgsql

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// fakeSession has the built-in types, and tables with one column.
type fakeSession struct{ Client }

func (fakeSession) Setting(string) string { return "" }

func (fakeSession) Type(_ context.Context, name *ast.TypeName) (Type, error) {
	return Type{OID: types.OIDRefCursor, Mod: name.Typemod}, nil
}

func (fakeSession) RowType(context.Context, []string) (Type, error) {
	return Type{OID: types.OIDRecord, Fields: []Field{{"a", *builtin(types.OIDInt4)}}}, nil
}

const everyStatement = `#variable_conflict use_column
<<b>> DECLARE n CONSTANT t.a%TYPE NOT NULL := 1; r t%ROWTYPE; v varchar(3)[] COLLATE "C"; w ALIAS FOR $1;
	c NO SCROLL CURSOR (p int) FOR SELECT p; u refcursor;
BEGIN
	r.a := 1; v[1:2][3].f = 'é';
	IF n THEN NULL; ELSIF w THEN RETURN; ELSE PERFORM 1; END IF;
	CASE n WHEN 1, 2 THEN CALL p(); ELSE COMMIT AND NO CHAIN; END CASE;
	<<l>> FOR i IN REVERSE 1..2 BY 1 LOOP CONTINUE l WHEN i; END LOOP l;
	FOR r IN EXECUTE 'x' USING 1, 2 LOOP EXIT b; END LOOP;
	FOR x IN c (p := 1) LOOP RETURN NEXT x; END LOOP;
	FOREACH v SLICE 1 IN ARRAY w LOOP RETURN QUERY SELECT 1; END LOOP;
	WHILE true LOOP SELECT 1 INTO STRICT r.a, w FROM t; END LOOP;
	OPEN u SCROLL FOR EXECUTE 'x'; FETCH ABSOLUTE 1 FROM u INTO r; MOVE BACKWARD ALL IN u; CLOSE u;
	EXECUTE 'x' INTO r USING 1; ASSERT n, 'm';
EXCEPTION WHEN SQLSTATE '22012' OR others THEN
	GET STACKED DIAGNOSTICS w = MESSAGE_TEXT; RAISE NOTICE '% %%', 1 USING HINT = 'h'; RAISE;
END b`

func check(ctx context.Context, body string) error {
	return Check(ctx, Host{Catalog: fakeSession{}, Client: fakeSession{}}, Definition{Name: "f", Body: body, Set: true,
		Params: []Param{{Type: *builtin(types.OIDText), In: true}}, Result: *builtin(types.OIDInt4)})
}

// A body that ends too early is an error, wherever it ends.
func TestIncompleteBodies(t *testing.T) {
	require.NoError(t, check(t.Context(), everyStatement))
	for n := range everyStatement[:len(everyStatement)-len(" b")] {
		require.ErrorAs(t, check(t.Context(), everyStatement[:n]), new(*pgerror.Error), everyStatement[:n])
	}
}

func FuzzCheck(f *testing.F) {
	f.Add(everyStatement)
	f.Fuzz(func(t *testing.T, body string) {
		if types.ValidateText(body) != nil {
			return
		}
		if err := check(t.Context(), body); err != nil {
			require.ErrorAs(t, err, new(*pgerror.Error))
		}
	})
}
