// Writes the SQL with which the holders of remote shards reduce a scan's rows. The plan above the scan stays as it is, so a
// holder may return more rows than the SQL selects.
#pragma once

#include "duckdb/planner/bound_expression_sql_exporter.hpp"
#include "duckdb/planner/expression/bound_aggregate_expression.hpp"
#include "duckdb/planner/operator/logical_aggregate.hpp"
#include "duckdb/planner/operator/logical_distinct.hpp"
#include "duckdb/planner/operator/logical_limit.hpp"
#include "duckdb/planner/operator/logical_top_n.hpp"
#include "pipeline.hpp"
#include "predicates.hpp"

namespace marble {

// The number of rows that a constant LIMIT consumes; nothing for any other operator.
inline optional<idx_t> RowLimit(LogicalOperator &consumer) {
  if (consumer.type != LogicalOperatorType::LOGICAL_LIMIT) return {};
  auto &limit = consumer.Cast<LogicalLimit>();
  const LimitNodeType offset = limit.offset_val.Type();
  if (limit.limit_val.Type() != LimitNodeType::CONSTANT_VALUE) return {};
  if (offset != LimitNodeType::UNSET && offset != LimitNodeType::CONSTANT_VALUE) return {};
  return limit.limit_val.GetConstantValue() + (offset == LimitNodeType::UNSET ? 0 : limit.offset_val.GetConstantValue());
}

// Each function returns nothing for an expression that has no equivalent SQL.
class HolderSQL {
public:
  HolderSQL(ClientContext &context, Pipeline &pipeline) : pipeline(pipeline) {
    exporting.client_context = context;
    exporting.resolve_binding = [&get = pipeline.get](const ColumnBinding &binding) -> optional<ResolvedSQLColumnReference> {
      auto &column = get.GetColumnIndex(binding);
      if (column.IsVirtualColumn()) return {};
      return ResolvedSQLColumnReference{{get.GetColumnName(column)}, get.GetColumnType(column)};
    };
  }

  // The child of a function with which DuckDB narrows a value in an order-preserving way, or else the expression itself.
  static unique_ptr<Expression> &Uncompressed(unique_ptr<Expression> &expr) {
    if (expr->GetExpressionClass() != ExpressionClass::BOUND_FUNCTION) return expr;
    auto &call = expr->Cast<BoundFunctionExpression>();
    const bool is_compression = StringUtil::StartsWith(call.Function().GetName().GetIdentifierName(), "__internal_compress_");
    return is_compression ? call.GetChildrenMutable()[0] : expr;
  }

  // For an expression on the scan's columns.
  optional<string> Text(const Expression &expr) const {
    if (expr.GetExpressionClass() == ExpressionClass::BOUND_AGGREGATE) {
      auto call = BoundExpressionSQLExporter::ExportAggregateCallAtPath(expr.Cast<BoundAggregateExpression>(), exporting, {});
      return call.IsSuccess() ? optional<string>(call.GetValue()->ToString()) : optional<string>();
    }
    auto parsed = BoundExpressionSQLExporter::Export(expr, exporting);
    return parsed.IsSuccess() ? optional<string>(parsed.GetValue()->ToString()) : optional<string>();
  }

  // For an expression on the pipeline's output by which rows are sorted or grouped.
  optional<string> Key(const Expression &expr) const {
    auto inlined = pipeline.Inline(expr);
    // A constant would stand for a position in the select list.
    if (!inlined || inlined->IsFoldable()) return {};
    return Text(*Uncompressed(inlined));
  }

  // The filters that have SQL. `is_exact` becomes false if one is omitted.
  string Where(bool &is_exact) const {
    vector<string> texts;
    std::function<void(const Expression &)> add = [&](const Expression &filter) {
      if (ExpressionFilter::IsOptionalExpression(filter)) return;
      if (filter.GetExpressionType() == ExpressionType::CONJUNCTION_AND) return ExpressionIterator::EnumerateChildren(filter, add);
      auto text = filter.IsConsistent() ? Text(filter) : optional<string>();
      is_exact = is_exact && text;
      if (text) texts.push_back("(" + *text + ")");
    };
    const LogicalGet &get = pipeline.get;
    for (auto &entry : get.table_filters) {
      BoundColumnRefExpression column(get.GetColumnType(get.GetColumnIndex(entry.GetIndex())),
                                      ColumnBinding(get.table_index, entry.GetIndex()));
      add(*entry.Filter().ToExpression(column));
    }
    for (auto &filter : pipeline.filters) add(*filter);
    return StringUtil::Join(texts, " AND ");
  }

  // The clauses after WHERE that keep the rows which a consumer needs.
  optional<string> Limit(LogicalOperator &consumer) const {
    if (auto count = RowLimit(consumer)) return "LIMIT " + std::to_string(*count);
    if (consumer.type != LogicalOperatorType::LOGICAL_TOP_N) return {};
    auto &top = consumer.Cast<LogicalTopN>();
    auto order = Order(top.orders);
    return order ? *order + " LIMIT " + std::to_string(top.limit + top.offset) : order;
  }

  optional<string> Order(const vector<BoundOrderByNode> &orders) const {
    vector<string> keys;
    for (auto &order : orders) {
      auto key = Key(*order.expression);
      if (!key) return {};
      keys.push_back(*key + (order.type == OrderType::DESCENDING ? " DESC" : " ASC") +
                     (order.null_order == OrderByNullType::NULLS_FIRST ? " NULLS FIRST" : " NULLS LAST"));
    }
    return "ORDER BY " + StringUtil::Join(keys, ", ");
  }

  // The expressions of which a consumer needs only one row per value.
  optional<string> Distinct(LogicalOperator &consumer) const {
    vector<const Expression *> inputs;
    if (consumer.type == LogicalOperatorType::LOGICAL_DISTINCT) {
      auto &distinct = consumer.Cast<LogicalDistinct>();
      for (auto &target : distinct.distinct_targets) inputs.push_back(target.get());
    } else if (consumer.type == LogicalOperatorType::LOGICAL_AGGREGATE_AND_GROUP_BY) {
      for (auto &group : consumer.Cast<LogicalAggregate>().groups) inputs.push_back(group.get());
      for (auto &expr : consumer.expressions) {
        auto &aggregate = expr->Cast<BoundAggregateExpression>();
        const bool ignores_duplicates = aggregate.IsDistinct() || aggregate.Function().GetDistinctDependent() ==
                                                                      AggregateDistinctDependent::NOT_DISTINCT_DEPENDENT;
        if (!ignores_duplicates) return {};
        ExpressionIterator::EnumerateChildren(aggregate, [&](const Expression &input) { inputs.push_back(&input); });
      }
    }
    vector<string> keys;
    for (auto input : inputs) {
      auto key = Key(*input);
      if (!key) return {};
      keys.push_back(*key);
    }
    return keys.empty() ? optional<string>() : StringUtil::Join(keys, ", ");
  }

private:
  Pipeline &pipeline;
  BoundExpressionSQLExportContext exporting;
};

inline void AddHolderClauses(ClientContext &context, Pipeline &pipeline, optional_ptr<LogicalOperator> consumer) {
  HolderSQL sql(context, pipeline);
  bool is_exact = pipeline.is_exact;
  string members = ",\"where\":" + Quoted(sql.Where(is_exact));
  if (is_exact && consumer) {
    const char *name = consumer->type == LogicalOperatorType::LOGICAL_LIMIT ? ",\"limit\":" : ",\"top\":";
    if (auto limit = sql.Limit(*consumer)) members += name + Quoted(*limit);
    auto keys = sql.Distinct(*consumer);
    if (keys && consumer->type == LogicalOperatorType::LOGICAL_DISTINCT && consumer->Cast<LogicalDistinct>().order_by) {
      auto order = sql.Order(consumer->Cast<LogicalDistinct>().order_by->orders);
      if (order) members += name + Quoted(*order);
      if (!order) keys.reset();
    }
    if (keys) members += ",\"distinct\":" + Quoted(*keys);
  }
  pipeline.scan.members = members;
}

}  // namespace marble
