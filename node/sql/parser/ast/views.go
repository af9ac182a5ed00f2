package ast

import pg "github.com/pganalyze/pg_query_go/v6"

//nolint:revive // aliases: the library documents them
type (
	CreateTableAsStmt  = pg.CreateTableAsStmt
	RefreshMatViewStmt = pg.RefreshMatViewStmt
	ViewStmt           = pg.ViewStmt
	ViewCheckOption    = pg.ViewCheckOption
	Boolean            = pg.Boolean
	OnCommitAction     = pg.OnCommitAction
	Integer            = pg.Integer
)

//nolint:revive // aliases: the library documents them
const (
	OnCommitAction_ONCOMMIT_NOOP          = pg.OnCommitAction_ONCOMMIT_NOOP
	OnCommitAction_ONCOMMIT_DELETE_ROWS   = pg.OnCommitAction_ONCOMMIT_DELETE_ROWS
	OnCommitAction_ONCOMMIT_DROP          = pg.OnCommitAction_ONCOMMIT_DROP
	ViewCheckOption_LOCAL_CHECK_OPTION    = pg.ViewCheckOption_LOCAL_CHECK_OPTION
	ViewCheckOption_CASCADED_CHECK_OPTION = pg.ViewCheckOption_CASCADED_CHECK_OPTION
)
