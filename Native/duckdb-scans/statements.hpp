// Sets up and starts a statement with one plan. With the C API, each of these functions would cost another one.
#pragma once

#include "duckdb/catalog/catalog.hpp"
#include "duckdb/main/capi/capi_internal.hpp"
#include "duckdb/parser/expression/constant_expression.hpp"
#include "duckdb/parser/expression/function_expression.hpp"
#include "duckdb/parser/expression/star_expression.hpp"
#include "duckdb/parser/parsed_data/create_view_info.hpp"
#include "duckdb/parser/query_node/select_node.hpp"
#include "duckdb/parser/tableref/table_function_ref.hpp"

namespace marble {
using namespace duckdb;

inline ClientContext &ContextOf(void *connection) { return *static_cast<Connection *>(connection)->context; }

inline SQLStatement &StatementOf(void *extracted) { return *static_cast<ExtractStatementsWrapper *>(extracted)->statements[0]; }

inline bool CreateView(void *connection, const char *name, const char *function, int64_t argument, bool *lacks_memory) try {
  vector<unique_ptr<ParsedExpression>> arguments;
  arguments.push_back(ConstantExpression::Integer(argument));
  auto call = make_uniq<TableFunctionRef>();
  call->function = make_uniq<FunctionExpression>(Identifier(function), std::move(arguments));
  auto select = make_uniq<SelectNode>();
  select->select_list.push_back(make_uniq<StarExpression>());
  select->from_table = std::move(call);

  CreateViewInfo view{QualifiedName(Identifier(TEMP_CATALOG), Identifier(DEFAULT_SCHEMA), Identifier(name))};
  view.temporary = true;
  view.query = make_uniq<SelectStatement>();
  view.query->node = std::move(select);
  ClientContext &context = ContextOf(connection);
  context.RunFunctionInTransaction([&] { Catalog::GetCatalog(context, Identifier(TEMP_CATALOG)).CreateView(context, view); });
  return true;
} catch (const std::exception &error) {
  *lacks_memory = ErrorData(error).Type() == ExceptionType::OUT_OF_MEMORY;
  return false;
}

inline bool BeginReadOnly(void *connection) try {
  TransactionContext &transaction = ContextOf(connection).transaction;
  if (transaction.HasActiveTransaction()) return false;
  transaction.SetAutoCommit(false);
  transaction.SetReadOnly();
  return true;
} catch (const std::exception &) {
  return false;
}

inline int32_t ExecutableType(void *extracted) {
  const SQLStatement &statement = StatementOf(extracted);
  // Statements of other types, such as PRAGMA, can change their type when they are prepared.
  const bool is_plain = statement.type == StatementType::SELECT_STATEMENT || statement.type == StatementType::INSERT_STATEMENT ||
                        statement.type == StatementType::CREATE_STATEMENT || statement.type == StatementType::MERGE_INTO_STATEMENT ||
                        statement.type == StatementType::ALTER_STATEMENT || statement.type == StatementType::DELETE_STATEMENT;
  return is_plain && statement.named_param_map.empty() ? StatementTypeToC(statement.type) : DUCKDB_STATEMENT_TYPE_INVALID;
}

inline bool Execute(void *connection, void *extracted, void *handle) {
  auto *output = static_cast<duckdb_result *>(handle);
  const SQLStatement &statement = StatementOf(extracted);
  unique_ptr<QueryResult> result;
  try {
    result = ContextOf(connection).Submit(statement.Copy(), QueryParameters());
    if (!result->HasError() && StreamsByDefault(statement.type, *result)) {
      return DuckDBTranslateStreamResult(make_uniq<QueryResultStream<>>(std::move(result)), output) == DuckDBSuccess;
    }
    if (!result->HasError()) result->Complete();
  } catch (const std::exception &error) {
    result = make_uniq<QueryResult>(ErrorData(error));
  }
  return DuckDBTranslateResult(std::move(result), output) == DuckDBSuccess;
}

}  // namespace marble
