// Lets a prepared statement keep its physical plan, without anything that an execution has left in it.
#pragma once

#include "duckdb/execution/operator/order/physical_top_n.hpp"
#include "duckdb/execution/operator/scan/physical_table_scan.hpp"
#include "duckdb/execution/physical_plan_generator.hpp"
#include "duckdb/main/client_data.hpp"
#include "duckdb/main/prepared_statement_data.hpp"
#include "duckdb/planner/filter/table_filter_functions.hpp"
#include "eviction_queues.hpp"
#include "plan_constants.hpp"
#include "scan_data.hpp"
#include "statements.hpp"

namespace marble {

// The callers estimate a plan's memory from its text.
constexpr idx_t kKeptConstantBytesMax = 64 << 10;

// Other operators, such as those of a CTE, also keep rows outside of their states.
inline bool KeepsOnlyStates(const PhysicalOperator &op) {
  using Type = PhysicalOperatorType;
  static const unordered_set<Type> types = {
      Type::TABLE_SCAN,       Type::PROJECTION,        Type::FILTER,               Type::UNION,
      Type::UNNEST,           Type::HASH_GROUP_BY,     Type::PERFECT_HASH_GROUP_BY, Type::UNGROUPED_AGGREGATE,
      Type::WINDOW,           Type::STREAMING_WINDOW,  Type::HASH_JOIN,            Type::CROSS_PRODUCT,
      Type::NESTED_LOOP_JOIN, Type::BLOCKWISE_NL_JOIN, Type::PIECEWISE_MERGE_JOIN, Type::COLUMN_DATA_SCAN,
      Type::DUMMY_SCAN,       Type::EXPRESSION_SCAN,   Type::EMPTY_RESULT,         Type::STREAMING_LIMIT,
      Type::LIMIT,            Type::ORDER_BY,          Type::TOP_N};
  return types.count(op.type) > 0;
}

// Joins pass filters and keys to a scan, which describe the rows of one execution.
inline bool ForgetJoins(ClientContext &context, PhysicalTableScan &scan, const vector<PhysicalOperator *> &operators) {
  if (scan.dynamic_filters) {
    for (auto *op : operators) scan.dynamic_filters->ClearFilters(*op);
    if (scan.dynamic_filters->HasFilters()) return false;
  }
  if (auto *data = dynamic_cast<ScanData *>(scan.bind_data.get())) {
    for (auto &keys : data->join_keys) keys->Clear(context);
  }
  return true;
}

inline bool ReleaseExecution(void *connection, void *statement) try {
  ClientContext &context = ContextOf(connection);
  auto &prepared = ClientData::Get(context).prepared_statements;
  auto entry = prepared.find(Identifier(static_cast<PreparedStatementWrapper *>(statement)->statement->GetName()));
  if (entry == prepared.end() || !entry->second->physical_plan) return false;
  vector<PhysicalOperator *> operators = {&entry->second->physical_plan->Root()};
  idx_t constant_bytes = 0;
  for (idx_t next = 0; next < operators.size(); next++) {
    constant_bytes += ConstantByteCount(*operators[next]);
    if (!KeepsOnlyStates(*operators[next]) || constant_bytes > kKeptConstantBytesMax) return false;
    for (auto &child : operators[next]->children) operators.push_back(&child.get());
  }
  for (auto *op : operators) {
    if (op->type == PhysicalOperatorType::TABLE_SCAN && !ForgetJoins(context, op->Cast<PhysicalTableScan>(), operators)) return false;
  }
  // DuckDB would keep hash tables and sorted rows until the next execution.
  for (auto *op : operators) {
    op->op_state.reset();
    op->sink_state.reset();
    // A top-N passes its scan a cutoff, which describes the rows of one execution.
    if (op->type == PhysicalOperatorType::TOP_N && op->Cast<PhysicalTopN>().dynamic_filter) op->Cast<PhysicalTopN>().dynamic_filter->Reset();
  }
  // The next execution needs a transaction of its own, whose start is the value of `now()`.
  if (context.transaction.HasActiveTransaction()) context.transaction.Rollback(nullptr);
  // A kept plan never passes the optimizer, which does this for other statements.
  EvictionQueues::Purge(context);
  return true;
} catch (const std::exception &) {
  return false;
}

}  // namespace marble
