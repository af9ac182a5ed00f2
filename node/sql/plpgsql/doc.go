// Package plpgsql compiles and runs PL/pgSQL: functions, procedures, trigger functions and DO blocks.
//
// The package knows the control flow and the variables. Each SQL statement and expression in a body is an ordinary
// plan that the session makes and runs (Host). A variable is a parameter of that plan. The plan is made when it first
// runs, and again when the catalog or the type of one of its variables has changed.
//
// PostgreSQL's grammar parses the SQL in a body, but the statements around it have a parser here. The PL/pgSQL parser
// of libpg_query (pg_query_go 6.2.5) has no catalog, and its tree can't be run. It refuses "r.a := 1" for a variable
// of a row type. It drops aliases, #variable_conflict and the scopes of names. Its errors have no position.
package plpgsql
