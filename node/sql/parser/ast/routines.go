package ast

import pg "github.com/pganalyze/pg_query_go/v6"

//nolint:revive // aliases: the library documents them
type (
	AlterFunctionStmt      = pg.AlterFunctionStmt
	CallStmt               = pg.CallStmt
	CreateFunctionStmt     = pg.CreateFunctionStmt
	CreateTrigStmt         = pg.CreateTrigStmt
	FunctionParameter      = pg.FunctionParameter
	Node_AlterFunctionStmt = pg.Node_AlterFunctionStmt
	Node_CallStmt          = pg.Node_CallStmt
	ObjectWithArgs         = pg.ObjectWithArgs
)

//nolint:revive // aliases: the library documents them
const (
	FunctionParameterMode_FUNC_PARAM_DEFAULT  = pg.FunctionParameterMode_FUNC_PARAM_DEFAULT
	FunctionParameterMode_FUNC_PARAM_INOUT    = pg.FunctionParameterMode_FUNC_PARAM_INOUT
	FunctionParameterMode_FUNC_PARAM_OUT      = pg.FunctionParameterMode_FUNC_PARAM_OUT
	FunctionParameterMode_FUNC_PARAM_TABLE    = pg.FunctionParameterMode_FUNC_PARAM_TABLE
	FunctionParameterMode_FUNC_PARAM_VARIADIC = pg.FunctionParameterMode_FUNC_PARAM_VARIADIC
	ObjectType_OBJECT_FUNCTION                = pg.ObjectType_OBJECT_FUNCTION
	ObjectType_OBJECT_PROCEDURE               = pg.ObjectType_OBJECT_PROCEDURE
	ObjectType_OBJECT_TRIGGER                 = pg.ObjectType_OBJECT_TRIGGER
	AlterTableType_AT_DisableTrig             = pg.AlterTableType_AT_DisableTrig
	AlterTableType_AT_EnableAlwaysTrig        = pg.AlterTableType_AT_EnableAlwaysTrig
	AlterTableType_AT_EnableReplicaTrig       = pg.AlterTableType_AT_EnableReplicaTrig
	AlterTableType_AT_EnableTrig              = pg.AlterTableType_AT_EnableTrig
	ObjectType_OBJECT_ROUTINE                 = pg.ObjectType_OBJECT_ROUTINE
)
