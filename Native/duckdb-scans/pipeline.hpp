// Expresses the operators that stream the rows of one scan in terms of the scan's columns.
#pragma once

#include "duckdb/planner/column_binding_map.hpp"
#include "duckdb/planner/expression/bound_columnref_expression.hpp"
#include "duckdb/planner/expression/bound_constant_expression.hpp"
#include "duckdb/planner/expression/bound_operator_expression.hpp"
#include "duckdb/planner/expression_iterator.hpp"
#include "duckdb/planner/operator/logical_column_data_get.hpp"
#include "duckdb/planner/operator/logical_comparison_join.hpp"
#include "duckdb/planner/operator/logical_filter.hpp"
#include "duckdb/planner/operator/logical_projection.hpp"
#include "scan_data.hpp"

namespace marble {

class Pipeline {
public:
  LogicalGet &get;
  ScanData &scan;
  // The filters between the scan and the first join.
  vector<unique_ptr<Expression>> filters;
  // Whether the rows are exactly those that pass `filters` and the scan's own filters.
  bool is_exact = true;

  // The pipeline that ends with an operator; null unless it consists of a scan, projections and filters.
  // With `has_joins`, it may also probe joins that treat each of its rows separately.
  static unique_ptr<Pipeline> EndingWith(LogicalOperator &last, bool has_joins = false) {
    vector<LogicalOperator *> path;
    LogicalOperator *op = &last;
    for (; !ScanOf(*op); op = op->children[0].get()) {
      const bool streams = op->type == LogicalOperatorType::LOGICAL_PROJECTION ||
                           op->type == LogicalOperatorType::LOGICAL_FILTER || ListOf(*op) ||
                           (has_joins && ProbesEachRow(*op));
      if (!streams) return nullptr;
      path.push_back(op);
    }
    unique_ptr<Pipeline> pipeline(new Pipeline(op->Cast<LogicalGet>(), *ScanOf(*op)));
    for (auto step = path.rbegin(); step != path.rend(); ++step) pipeline->Add(**step);
    return pipeline;
  }

  // An expression on the pipeline's output as one on the scan's columns; null if there is none that is deterministic.
  unique_ptr<Expression> Inline(const Expression &expr) {
    if (!expr.IsConsistent() || expr.HasParameter()) return nullptr;
    auto copy = expr.Copy();
    return Substitute(copy) ? std::move(copy) : nullptr;
  }

private:
  struct Column {
    unique_ptr<Expression> expr;
    idx_t size;
  };

  column_binding_map_t<Column> columns;
  // Substitution can double an expression with each projection.
  int64_t budget = 200000;
  bool has_joined = false;

  Pipeline(LogicalGet &get, ScanData &scan) : get(get), scan(scan) {}

  static bool ProbesEachRow(LogicalOperator &op) {
    if (op.type != LogicalOperatorType::LOGICAL_COMPARISON_JOIN) return false;
    auto &join = op.Cast<LogicalComparisonJoin>();
    const JoinType type = join.join_type;
    idx_t range_count = 0;
    return join.HasEquality(range_count) && (type == JoinType::INNER || type == JoinType::LEFT ||
                                             type == JoinType::SEMI || type == JoinType::ANTI || type == JoinType::MARK);
  }

  // DuckDB turns a long IN list into a mark join with the list's values.
  static optional_ptr<LogicalColumnDataGet> ListOf(LogicalOperator &op) {
    if (op.type != LogicalOperatorType::LOGICAL_COMPARISON_JOIN) return nullptr;
    auto &join = op.Cast<LogicalComparisonJoin>();
    if (join.join_type != JoinType::MARK || join.conditions.size() != 1 || !join.conditions[0].IsComparison() ||
        join.conditions[0].GetComparisonType() != ExpressionType::COMPARE_EQUAL ||
        join.conditions[0].GetRHS().GetExpressionClass() != ExpressionClass::BOUND_COLUMN_REF ||
        op.children[1]->type != LogicalOperatorType::LOGICAL_CHUNK_GET) {
      return nullptr;
    }
    auto &list = op.children[1]->Cast<LogicalColumnDataGet>();
    return list.chunk_types.size() == 1 ? &list : nullptr;
  }

  static idx_t SizeOf(const Expression &expr) {
    idx_t size = 1;
    ExpressionIterator::EnumerateChildren(expr, [&](const Expression &child) { size += SizeOf(child); });
    return size;
  }

  void Define(ColumnBinding binding, unique_ptr<Expression> expr) {
    if (!expr) return;
    const idx_t size = SizeOf(*expr);
    columns[binding] = Column{std::move(expr), size};
  }

  void Add(LogicalOperator &op) {
    if (op.type == LogicalOperatorType::LOGICAL_PROJECTION) {
      const TableIndex index = op.Cast<LogicalProjection>().table_index;
      for (idx_t i = 0; i < op.expressions.size(); i++) {
        Define(ColumnBinding(index, ProjectionIndex(i)), Inline(*op.expressions[i]));
      }
    } else if (op.type == LogicalOperatorType::LOGICAL_FILTER) {
      for (auto &expr : op.expressions) {
        auto filter = has_joined ? nullptr : Inline(*expr);
        is_exact = is_exact && filter;
        if (filter) filters.push_back(std::move(filter));
      }
    } else if (auto list = ListOf(op)) {
      auto &join = op.Cast<LogicalComparisonJoin>();
      auto operand = Inline(join.conditions[0].GetLHS());
      if (!operand) return;
      auto test = make_uniq<BoundOperatorExpression>(ExpressionType::COMPARE_IN, LogicalType::BOOLEAN);
      test->GetChildrenMutable().push_back(std::move(operand));
      for (auto &chunk : list->collection->Chunks()) {
        for (idx_t row = 0; row < chunk.size(); row++) {
          test->GetChildrenMutable().push_back(make_uniq<BoundConstantExpression>(chunk.GetValue(0, row)));
        }
      }
      Define(ColumnBinding(join.mark_index, ProjectionIndex(0)), std::move(test));
    } else {
      has_joined = true;
      is_exact = false;
    }
  }

  bool Substitute(unique_ptr<Expression> &expr) {
    if (expr->GetExpressionClass() != ExpressionClass::BOUND_COLUMN_REF) {
      bool is_known = true;
      ExpressionIterator::EnumerateChildren(*expr, [&](unique_ptr<Expression> &child) { is_known = is_known && Substitute(child); });
      return is_known;
    }
    const ColumnBinding binding = expr->Cast<BoundColumnRefExpression>().Binding();
    if (binding.table_index == get.table_index) return true;
    auto found = columns.find(binding);
    if (found == columns.end() || (budget -= int64_t(found->second.size)) < 0) return false;
    expr = found->second.expr->Copy();
    return true;
  }
};

}  // namespace marble
