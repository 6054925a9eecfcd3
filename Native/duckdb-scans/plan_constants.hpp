// Measures the constants of a physical plan. The optimizer evaluates calls in advance, so they can be far larger than the query's text.
#pragma once

#include "duckdb/execution/operator/aggregate/physical_streaming_window.hpp"
#include "duckdb/execution/operator/aggregate/physical_window.hpp"
#include "duckdb/execution/operator/filter/physical_filter.hpp"
#include "duckdb/execution/operator/projection/physical_projection.hpp"
#include "duckdb/execution/operator/projection/physical_unnest.hpp"
#include "duckdb/execution/operator/scan/physical_table_scan.hpp"
#include "duckdb/planner/expression/bound_constant_expression.hpp"
#include "duckdb/planner/expression_iterator.hpp"
#include "duckdb/planner/filter/expression_filter.hpp"

namespace marble {
using namespace duckdb;

inline idx_t ByteCount(const Value &value) {
  idx_t count = sizeof(Value);
  if (value.IsNull()) return count;
  const vector<Value> *children = nullptr;
  switch (value.type().InternalType()) {
  case PhysicalType::VARCHAR: return count + StringValue::Get(value).size();
  case PhysicalType::LIST: children = &ListValue::GetChildren(value); break;
  case PhysicalType::ARRAY: children = &ArrayValue::GetChildren(value); break;
  case PhysicalType::STRUCT: children = &StructValue::GetChildren(value); break;
  default: return count;
  }
  for (auto &child : *children) count += ByteCount(child);
  return count;
}

inline idx_t ConstantByteCount(const Expression &expr) {
  if (expr.GetExpressionClass() == ExpressionClass::BOUND_CONSTANT) return ByteCount(expr.Cast<BoundConstantExpression>().GetValue());
  idx_t count = 0;
  ExpressionIterator::EnumerateChildren(expr, [&](const Expression &child) { count += ConstantByteCount(child); });
  return count;
}

// Aggregates and sorts get their operands from a projection.
inline idx_t ConstantByteCount(const PhysicalOperator &op) {
  idx_t count = 0;
  const vector<unique_ptr<Expression>> *list = nullptr;
  switch (op.type) {
  case PhysicalOperatorType::FILTER: return ConstantByteCount(*op.Cast<PhysicalFilter>().expression);
  case PhysicalOperatorType::PROJECTION: list = &op.Cast<PhysicalProjection>().select_list; break;
  case PhysicalOperatorType::UNNEST: list = &op.Cast<PhysicalUnnest>().select_list; break;
  case PhysicalOperatorType::WINDOW: list = &op.Cast<PhysicalWindow>().select_list; break;
  case PhysicalOperatorType::STREAMING_WINDOW: list = &op.Cast<PhysicalStreamingWindow>().select_list; break;
  case PhysicalOperatorType::TABLE_SCAN:
    if (auto &filters = op.Cast<PhysicalTableScan>().table_filters) {
      for (auto &entry : *filters) count += ConstantByteCount(*entry.Filter().Cast<ExpressionFilter>().expr);
    }
    return count;
  default: return 0;
  }
  for (auto &expr : *list) count += ConstantByteCount(*expr);
  return count;
}

}  // namespace marble
