// Disables one of DuckDB's rewrite rules where it would change a result.
#pragma once

#include "duckdb/execution/expression_executor.hpp"
#include "duckdb/optimizer/optimizer.hpp"
#include "duckdb/optimizer/rule/date_trunc_simplification.hpp"
#include "time_functions.hpp"

namespace marble {

// DuckDB rewrites a comparison of `date_trunc(part, column)` with a constant into a range of the column. That assumes that a
// bucket starts at its truncated time, which is false when the clocks go back: both repeated hours truncate to the later one.
// Views select buckets by such comparisons, and would lose or double the rows of that hour.
class TruncationGuard : public Rule {
public:
  static void Install(Optimizer &optimizer) {
    for (auto &rule : optimizer.rewriter.rules) {
      if (dynamic_cast<DateTruncSimplificationRule *>(rule.get())) rule = make_uniq<TruncationGuard>(optimizer, std::move(rule));
    }
  }

  TruncationGuard(Optimizer &optimizer, unique_ptr<Rule> rule)
      : Rule(optimizer.rewriter), optimizer(optimizer), guarded(std::move(rule)) {
    root = std::move(guarded->root);
  }

  unique_ptr<Expression> Apply(LogicalOperator &op, vector<reference<Expression>> &bindings, bool &changed, bool is_root) override {
    return IsSafe(bindings) ? guarded->Apply(op, bindings, changed, is_root) : nullptr;
  }

private:
  Optimizer &optimizer;
  const unique_ptr<Rule> guarded;

  // The bindings include both constants: the part, and the time.
  bool IsSafe(const vector<reference<Expression>> &bindings) const {
    const Value *time = nullptr;
    hugeint_t length = 0;
    for (const Expression &expr : bindings) {
      if (ValueOf(expr) && HasZone(expr.GetReturnType())) time = ValueOf(expr);
      length = MaxValue(length, TimeFunctions::LengthOfTruncation(expr));
    }
    if (!time || time->IsNull() || IsUTC(optimizer.context)) return true;
    // A scan finds the range of a longer bucket by itself, with a margin that is small in comparison.
    return length > 0 && length <= kNanosPerDay && !IsNearClockChange(*time);
  }

  // Also true if that is unknown.
  bool IsNearClockChange(const Value &time) const {
    if (time.type().id() != LogicalTypeId::TIMESTAMP_TZ) return true;
    const int64_t micros = time.GetValueUnsafe<int64_t>();
    const int64_t margin = kZoneMargin / 1000;
    if (micros < INT64_MIN / 2 || micros > INT64_MAX / 2) return true;
    const auto before = OffsetAt(micros - margin);
    return !before || before != OffsetAt(micros + margin);
  }

  // The offset of the session's zone from UTC, in seconds.
  optional<int64_t> OffsetAt(int64_t micros) const {
    auto time = make_uniq<BoundConstantExpression>(Value::TIMESTAMPTZ(timestamp_tz_t(micros)));
    const auto call = optimizer.BindScalarFunction("timezone", std::move(time));
    Value offset;
    if (!ExpressionExecutor::TryEvaluateScalar(optimizer.context, *call, offset) || offset.IsNull()) return {};
    return offset.GetValue<int64_t>();
  }
};

}  // namespace marble
