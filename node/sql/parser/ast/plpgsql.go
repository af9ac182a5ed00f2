package ast

import pg "github.com/pganalyze/pg_query_go/v6"

// DoStmt is DO.
type DoStmt = pg.DoStmt
