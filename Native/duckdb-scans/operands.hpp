// Recognizes expressions from whose values the values of a scanned column follow, exactly or within a margin.
#pragma once

#include "duckdb/main/client_context.hpp"
#include "duckdb/planner/expression/bound_cast_expression.hpp"
#include "duckdb/planner/expression/bound_columnref_expression.hpp"
#include "duckdb/planner/expression/bound_constant_expression.hpp"
#include "duckdb/planner/expression/bound_function_expression.hpp"
#include "duckdb/planner/expression/bound_reference_expression.hpp"
#include "time_functions.hpp"

namespace marble {

class Operands {
public:
  Operands(ClientContext &context, const vector<ColumnIndex> &columns) : context(context), columns(columns) {}

  // The position among `columns` that a table filter's reference stands for.
  optional_idx filtered;

  optional<Operand> Find(const Expression &expr) const {
    if (expr.GetExpressionClass() == ExpressionClass::BOUND_REF) {
      return filtered.IsValid() ? At(filtered.GetIndex()) : optional<Operand>();
    }
    if (expr.GetExpressionClass() == ExpressionClass::BOUND_COLUMN_REF) {
      return At(expr.Cast<BoundColumnRefExpression>().Binding().column_index.GetIndex());
    }
    if (expr.GetExpressionClass() != ExpressionClass::BOUND_FUNCTION) return {};
    auto &function = expr.Cast<BoundFunctionExpression>();
    if (BoundCastExpression::IsCast(expr)) {
      auto &child = BoundCastExpression::Child(function);
      return Cast(Find(child), child.GetReturnType(), expr.GetReturnType());
    }
    return TimeFunctions(ZoneMargin(), [this](const Expression &argument) { return Find(argument); }).Of(function);
  }

  // The exact operands of a value or a row of values; empty unless all are known.
  vector<Operand> FindExact(const Expression &expr) const {
    auto *row = &expr;
    if (BoundCastExpression::IsCast(expr)) row = &BoundCastExpression::Child(expr.Cast<BoundFunctionExpression>());
    if (!IsCall(*row, "row")) {
      auto operand = Find(expr);
      const bool is_known = operand && operand->IsExact() && !expr.GetReturnType().IsNested();
      return is_known ? vector<Operand>{*operand} : vector<Operand>();
    }
    if (expr.GetReturnType().InternalType() != PhysicalType::STRUCT) return {};
    auto &members = row->Cast<BoundFunctionExpression>().GetChildren();
    auto &types = StructType::GetChildTypes(expr.GetReturnType());
    vector<Operand> operands;
    for (idx_t i = 0; i < members.size() && members.size() == types.size(); i++) {
      auto operand = Cast(Find(*members[i]), members[i]->GetReturnType(), types[i].second);
      if (!operand || !operand->IsExact() || types[i].second.IsNested()) return {};
      operands.push_back(*operand);
    }
    return operands;
  }

  static bool IsCall(const Expression &expr, const char *name) {
    return expr.GetExpressionClass() == ExpressionClass::BOUND_FUNCTION &&
           expr.Cast<BoundFunctionExpression>().Function().GetName() == Identifier(name);
  }

private:
  ClientContext &context;
  const vector<ColumnIndex> &columns;

  optional<Operand> At(idx_t position) const {
    if (position >= columns.size() || columns[position].IsVirtualColumn()) return {};
    return Operand{columns[position].GetPrimaryIndex()};
  }

  int64_t ZoneMargin() const { return IsUTC(context) ? 0 : kZoneMargin; }

  static int Scale(const LogicalType &type) {
    return type.id() == LogicalTypeId::DECIMAL ? DecimalType::GetScale(type) : 0;
  }

  // A value that doesn't fit the target type fails or becomes null, and so matches nothing.
  optional<Operand> Cast(optional<Operand> operand, const LogicalType &from, const LogicalType &to) const {
    if (!operand || from == to) return operand;
    if (operand->is_year) return from.IsIntegral() && to.IsIntegral() ? operand : optional<Operand>();
    if (operand->unit != 0) {
      operand->margin += operand->unit;
      return from.IsNumeric() && (IsExactNumber(to) || to.id() == LogicalTypeId::DOUBLE) ? operand : optional<Operand>();
    }
    if (IsExactNumber(from) && IsExactNumber(to) && Scale(to) >= Scale(from)) return operand;
    if (from.IsIntegral() && GetTypeIdSize(from.InternalType()) <= 4 && to.id() == LogicalTypeId::DOUBLE) return operand;
    if (from.id() == LogicalTypeId::VARCHAR && to.id() == LogicalTypeId::ENUM) {
      operand->is_unordered = true;
      return operand;
    }
    if (MomentUnit(from) == 0 || MomentUnit(to) == 0) return {};
    if (MomentUnit(to) > MomentUnit(from)) operand->margin += MomentUnit(to);
    // A conversion between zones has the precision of microseconds.
    if (HasZone(from) != HasZone(to)) operand->margin += ZoneMargin() + (MomentUnit(from) < 1000 ? 1000 : 0);
    return operand;
  }
};

}  // namespace marble
