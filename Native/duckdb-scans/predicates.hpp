// Translates DuckDB's filters into the predicates of a scan's plan. A predicate is true wherever its filter is.
#pragma once

#include "duckdb/common/types/date.hpp"
#include "duckdb/planner/expression/bound_between_expression.hpp"
#include "duckdb/planner/expression/bound_comparison_expression.hpp"
#include "duckdb/planner/expression/bound_conjunction_expression.hpp"
#include "duckdb/planner/expression/bound_operator_expression.hpp"
#include "duckdb/planner/filter/expression_filter.hpp"
#include "duckdb/planner/filter/table_filter_functions.hpp"
#include "duckdb/planner/table_filter_set.hpp"
#include "operands.hpp"

namespace marble {

// Stands for a part of a filter that only DuckDB can evaluate.
inline const string kUnknown = "[\"unknown\"]";

inline string Joined(const char *kind, const vector<string> &predicates) {
  string json = "[" + Quoted(kind);
  for (auto &predicate : predicates) json += "," + predicate;
  return json + "]";
}

// Lists the values that some columns can have together.
class Membership {
public:
  explicit Membership(const vector<idx_t> &columns) : json("[\"in\",[") {
    for (idx_t i = 0; i < columns.size(); i++) json += (i ? "," : "") + std::to_string(columns[i]);
    json += "]";
  }

  // Adds the next value, or the members of a row. Returns false for null, for what a scan can't compare, and once the list is too long.
  bool Add(const Value &value) {
    if (!value.IsNull() && value.type().InternalType() == PhysicalType::STRUCT) {
      auto &members = StructValue::GetChildren(value);
      return std::all_of(members.begin(), members.end(), [&](const Value &member) { return Add(member); });
    }
    const string constant = Constant(value);
    json += "," + Quoted(constant);
    return !constant.empty() && json.size() <= kByteCountMax;
  }

  string Finish() const { return json + "]"; }

private:
  // The list and its copies are outside DuckDB's memory limit.
  static constexpr idx_t kByteCountMax = 24 << 20;

  string json;
};

class Predicates {
public:
  Predicates(ClientContext &context, const vector<ColumnIndex> &columns) : operands(context, columns) {}

  vector<string> Of(const TableFilterSet &filters) {
    vector<string> predicates;
    for (auto &entry : filters) {
      operands.filtered = entry.GetIndex().GetIndex();
      predicates.push_back(Of(*entry.Filter().Cast<ExpressionFilter>().expr));
    }
    operands.filtered = optional_idx();
    return predicates;
  }

  string Of(const Expression &expr, int depth = 0) const {
    const ExpressionType type = expr.GetExpressionType();
    if (depth > kDepthMax) return kUnknown;
    if (auto child = ExpressionFilter::GetOptionalFilterChild(expr)) return Of(*child, depth);
    // A join or a top-N removes the same rows later.
    if (expr.GetExpressionClass() == ExpressionClass::BOUND_FUNCTION &&
        TableFilterFunctions::IsTableFilterFunction(expr.Cast<BoundFunctionExpression>().Function())) {
      return Joined("and", {});
    }
    if (expr.GetExpressionClass() == ExpressionClass::BOUND_CONJUNCTION) {
      vector<string> parts;
      for (auto &child : expr.Cast<BoundConjunctionExpression>().GetChildren()) parts.push_back(Of(*child, depth + 1));
      return Joined(type == ExpressionType::CONJUNCTION_AND ? "and" : "or", parts);
    }
    if (BoundComparisonExpression::IsComparison(expr)) {
      auto &comparison = expr.Cast<BoundFunctionExpression>();
      auto &left = BoundComparisonExpression::Left(comparison), &right = BoundComparisonExpression::Right(comparison);
      return ValueOf(left) ? Compare(right, FlipComparisonExpression(type), left) : Compare(left, type, right);
    }
    if (type == ExpressionType::COMPARE_BETWEEN && expr.GetExpressionClass() == ExpressionClass::BOUND_FUNCTION) {
      using Between = BoundBetweenExpression;
      auto &between = expr.Cast<BoundFunctionExpression>();
      auto &input = Between::Input(between);
      return Joined("and", {Compare(input, Between::LowerComparisonType(between), Between::LowerBound(between)),
                            Compare(input, Between::UpperComparisonType(between), Between::UpperBound(between))});
    }
    if (expr.GetExpressionClass() == ExpressionClass::BOUND_OPERATOR) return OfOperator(expr.Cast<BoundOperatorExpression>());
    auto flag = operands.Find(expr);
    return flag ? Comparison("=", *flag, Constant(Value::BOOLEAN(true))) : kUnknown;
  }

private:
  // The plan's parser limits nesting.
  static constexpr int kDepthMax = 16;
  static constexpr idx_t kRangeCountMax = 64;

  Operands operands;

  static string Comparison(const char *sign, const Operand &operand, const string &constant) {
    return constant.empty() ? kUnknown : Joined(sign, {std::to_string(operand.column), Quoted(constant)});
  }

  string OfOperator(const BoundOperatorExpression &expr) const {
    auto &children = expr.GetChildren();
    const ExpressionType type = expr.GetExpressionType();
    if (type == ExpressionType::COMPARE_IN) {
      vector<const Value *> values;
      for (idx_t i = 1; i < children.size(); i++) values.push_back(ValueOf(*children[i]));
      return OneOf(*children[0], values);
    }
    // A cast or function can turn a value into null.
    if (children.size() != 1 || children[0]->GetExpressionClass() == ExpressionClass::BOUND_FUNCTION) return kUnknown;
    auto operand = operands.Find(*children[0]);
    if (!operand) return kUnknown;
    switch (type) {
    case ExpressionType::OPERATOR_IS_NULL: return Joined("null", {std::to_string(operand->column)});
    case ExpressionType::OPERATOR_IS_NOT_NULL: return Joined("not null", {std::to_string(operand->column)});
    case ExpressionType::OPERATOR_NOT: return Comparison("=", *operand, Constant(Value::BOOLEAN(false)));
    default: return kUnknown;
    }
  }

  string OneOf(const Expression &expr, const vector<const Value *> &values) const {
    if (auto operand = operands.Find(expr); operand && !operand->IsExact()) {
      if (values.size() > kRangeCountMax) return kUnknown;
      vector<string> ranges;
      for (auto value : values) ranges.push_back(value ? WithinMargin(*operand, ExpressionType::COMPARE_EQUAL, *value) : kUnknown);
      return Joined("or", ranges);
    }
    vector<idx_t> columns;
    for (auto &operand : operands.FindExact(expr)) columns.push_back(operand.column);
    if (columns.empty()) return kUnknown;
    Membership membership(columns);
    for (auto value : values) {
      if (!value || (!value->IsNull() && !membership.Add(*value))) return kUnknown;
    }
    return membership.Finish();
  }

  string Compare(const Expression &expr, ExpressionType type, const Expression &constant) const {
    const Value *value = ValueOf(constant);
    if (!value || value->IsNull()) return kUnknown;
    if (type == ExpressionType::COMPARE_NOT_DISTINCT_FROM) type = ExpressionType::COMPARE_EQUAL;
    auto operand = operands.Find(expr);
    if (operand && !operand->IsExact()) return WithinMargin(*operand, type, *value);
    if (type == ExpressionType::COMPARE_EQUAL) return OneOf(expr, {value});
    if (value->type().InternalType() == PhysicalType::STRUCT) return CompareRow(expr, type, *value);
    if (!operand || operand->is_unordered) return kUnknown;
    switch (type) {
    case ExpressionType::COMPARE_NOTEQUAL: return Comparison("<>", *operand, Constant(*value));
    case ExpressionType::COMPARE_LESSTHAN: return Comparison("<", *operand, Constant(*value));
    case ExpressionType::COMPARE_LESSTHANOREQUALTO: return Comparison("<=", *operand, Constant(*value));
    case ExpressionType::COMPARE_GREATERTHAN: return Comparison(">", *operand, Constant(*value));
    case ExpressionType::COMPARE_GREATERTHANOREQUALTO: return Comparison(">=", *operand, Constant(*value));
    default: return kUnknown;
    }
  }

  static bool BoundsBelow(ExpressionType type) {
    return type == ExpressionType::COMPARE_EQUAL || type == ExpressionType::COMPARE_GREATERTHAN ||
           type == ExpressionType::COMPARE_GREATERTHANOREQUALTO;
  }

  static bool BoundsAbove(ExpressionType type) {
    return type == ExpressionType::COMPARE_EQUAL || type == ExpressionType::COMPARE_LESSTHAN ||
           type == ExpressionType::COMPARE_LESSTHANOREQUALTO;
  }

  // `(a, b) > (1, 2)` bounds its first column. Within a row, null counts as a value.
  string CompareRow(const Expression &expr, ExpressionType type, const Value &row) const {
    if (!Operands::IsCall(expr, "row") || BoundsBelow(type) == BoundsAbove(type)) return kUnknown;
    auto &members = expr.Cast<BoundFunctionExpression>().GetChildren();
    if (members.empty() || members[0]->GetExpressionClass() == ExpressionClass::BOUND_FUNCTION) return kUnknown;
    auto first = operands.Find(*members[0]);
    if (!first) return kUnknown;
    const string bound = Comparison(BoundsBelow(type) ? ">=" : "<=", *first, Constant(StructValue::GetChildren(row)[0]));
    return Joined("and", {kUnknown, Joined("or", {bound, Joined("null", {std::to_string(first->column)})})});
  }

  // The least and the greatest number of nanoseconds that a constant can stand for.
  static std::pair<optional<hugeint_t>, optional<hugeint_t>> NanosOf(const Value &value, int64_t unit) {
    if (unit == 0) return {Moment(value), Moment(value)};
    if (value.IsNull() || !value.type().IsNumeric()) return {Length(&value), Length(&value)};
    const double nanos = value.GetValue<double>() * double(unit);
    if (!(std::abs(nanos) < 1e24)) return {};
    const double rounding = std::abs(nanos) * 1e-12 + 1;
    return {Hugeint::Convert(nanos - rounding), Hugeint::Convert(nanos + rounding)};
  }

  static string WithinMargin(const Operand &operand, ExpressionType type, const Value &value) {
    auto [first, last] = NanosOf(value, operand.unit);
    if (operand.is_year) {
      const hugeint_t year = !value.IsNull() && value.type().IsIntegral() && IsExactNumber(value.type()) ? Representation(value) : 0;
      if (year < 1700 || year > 9000) return kUnknown;
      first = Moment(Value::DATE(Date::FromDate(int32_t(year.lower), 1, 1)));
      last = Moment(Value::DATE(Date::FromDate(int32_t(year.lower) + 1, 1, 1)));
    }
    if (!first || !last) return kUnknown;
    hugeint_t low = *first - operand.shift - operand.margin, high = *last - operand.shift + operand.margin;
    bool has_low = BoundsBelow(type), has_high = BoundsAbove(type);
    if (operand.is_negated) {
      low = -std::exchange(high, -low);
      std::swap(has_low, has_high);
    }
    vector<string> parts = {kUnknown};
    if (has_low) parts.push_back(Comparison(">=", operand, MomentConstant(low)));
    if (has_high) parts.push_back(Comparison("<=", operand, MomentConstant(high)));
    return Joined("and", parts);
  }
};

}  // namespace marble
