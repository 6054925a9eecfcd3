// Recognizes the date and time functions whose result determines their argument within a margin.
// `TimeBucket` in MarbleViews recognizes those that return a time in the text of a view's plan.
#pragma once

#include "duckdb/common/enums/date_part_specifier.hpp"
#include "duckdb/main/client_context.hpp"
#include "duckdb/planner/expression/bound_constant_expression.hpp"
#include "duckdb/planner/expression/bound_function_expression.hpp"
#include "operand.hpp"

namespace marble {

// No zone is more than a day from UTC, or has skipped more than a day.
constexpr int64_t kZoneMargin = 2 * kNanosPerDay;

inline bool IsUTC(const ClientContext &context) {
  Value zone;
  return context.TryGetCurrentSetting("TimeZone", zone) && zone.ToString() == "UTC";
}

inline bool HasZone(const LogicalType &type) {
  return type.id() == LogicalTypeId::TIMESTAMP_TZ || type.id() == LogicalTypeId::TIMESTAMP_TZ_NS;
}

inline const Value *ValueOf(const Expression &expr) {
  if (expr.GetExpressionClass() != ExpressionClass::BOUND_CONSTANT) return nullptr;
  return &expr.Cast<BoundConstantExpression>().GetValue();
}

inline optional<interval_t> IntervalOf(const Value *value) {
  if (!value || value->IsNull() || value->type().id() != LogicalTypeId::INTERVAL) return {};
  return IntervalValue::Get(*value);
}

// With 30 days per month, as DuckDB compares intervals.
inline hugeint_t Nanos(interval_t span) {
  return hugeint_t(int64_t(span.months) * 30 + span.days) * kNanosPerDay + hugeint_t(span.micros) * 1000;
}

// Nothing if the parts have different signs.
inline optional<hugeint_t> Length(const Value *value) {
  if (!IntervalOf(value)) return {};
  const interval_t span = *IntervalOf(value);
  if ((span.months < 0 || span.days < 0 || span.micros < 0) && (span.months > 0 || span.days > 0 || span.micros > 0)) return {};
  return Nanos(span);
}

class TimeFunctions {
public:
  using Finder = std::function<optional<Operand>(const Expression &)>;

  // `zone_margin` applies to the session's time zone.
  TimeFunctions(int64_t zone_margin, Finder find) : zone_margin(zone_margin), find(std::move(find)) {}

  optional<Operand> Of(const BoundFunctionExpression &call) const {
    const string name = StringUtil::Lower(call.Function().GetName().GetIdentifierName());
    auto &arguments = call.GetChildren();
    if (arguments.size() == 1 && name == "normalized_interval") {
      // Only a difference of times; an interval column's stored values aren't normalized.
      auto operand = find(*arguments[0]);
      return operand && operand->unit != 0 ? operand : optional<Operand>();
    }
    if (arguments.size() == 1) return name == "year" ? Year(*arguments[0]) : Epoch(name, *arguments[0]);
    if (arguments.size() == 3 && (name == "date_diff" || name == "datediff" || name == "date_sub" || name == "datesub")) {
      const int64_t unit = LengthOfPart(*arguments[0]);
      if (unit == 0 || unit > 7 * kNanosPerDay) return {};
      return Widened(Difference(*arguments[2], *arguments[1], unit), 2 * unit);
    }
    const int64_t precision = MomentUnit(call.GetReturnType());
    if (name == "time_bucket" && (arguments.size() == 2 || arguments.size() == 3)) {
      return Widened(Bucket(*arguments[0], *arguments[1], arguments.size() == 3 ? arguments[2].get() : nullptr), precision);
    }
    if (arguments.size() != 2) return {};
    const Expression &first = *arguments[0], &second = *arguments[1];
    if (name == "-" && call.GetReturnType().id() == LogicalTypeId::INTERVAL) return Widened(Difference(first, second, 1), 1000);
    if (precision == 0) return {};
    if (name == "+") return Widened(ValueOf(first) ? Shifted(second, first, 1) : Shifted(first, second, 1), precision);
    if (name == "-") return Widened(Shifted(first, second, -1), precision);
    if (name == "timezone" && first.GetReturnType().id() == LogicalTypeId::VARCHAR) return Widened(FindMoment(second), kZoneMargin);
    if (name == "date_trunc" || name == "datetrunc") {
      const hugeint_t length = LengthOfTruncation(first);
      return length == 0 ? optional<Operand>() : Widened(FindLocal(second), length + precision);
    }
    return {};
  }

  // The longest that a bucket of `date_trunc` can be; 0 for an era, and for an expression that names no part.
  static hugeint_t LengthOfTruncation(const Expression &expr) {
    const hugeint_t year = 366 * kNanosPerDay;
    switch (PartOf(expr)) {
    case DatePartSpecifier::MICROSECONDS: return 1000;
    case DatePartSpecifier::EPOCH: return kNanosPerSecond;
    case DatePartSpecifier::DOW:
    case DatePartSpecifier::ISODOW:
    case DatePartSpecifier::DOY:
    case DatePartSpecifier::JULIAN_DAY: return kNanosPerDay;
    case DatePartSpecifier::YEARWEEK: return 7 * kNanosPerDay;
    case DatePartSpecifier::ISOYEAR: return 371 * kNanosPerDay;
    case DatePartSpecifier::DECADE: return year * 10;
    case DatePartSpecifier::CENTURY: return year * 100;
    case DatePartSpecifier::MILLENNIUM: return year * 1000;
    default: return LengthOfPart(expr);
    }
  }

private:
  const int64_t zone_margin;
  const Finder find;

  static optional<Operand> Widened(optional<Operand> operand, hugeint_t margin) {
    if (operand) operand->margin += margin;
    return operand;
  }

  // A month has 28 to 31 days, and adding months can move a date to the end of a shorter one.
  static hugeint_t MonthMargin(interval_t span) {
    const int64_t months = std::abs(int64_t(span.months));
    return hugeint_t(months == 0 ? 0 : 2 * months + 3) * kNanosPerDay;
  }

  // Only days and months depend on a time zone.
  static bool IsCalendrical(interval_t span) { return span.months != 0 || span.days != 0; }

  static DatePartSpecifier PartOf(const Expression &expr) {
    const Value *name = ValueOf(expr);
    DatePartSpecifier part;
    if (!name || name->IsNull() || name->type().id() != LogicalTypeId::VARCHAR) return DatePartSpecifier::INVALID;
    return TryGetDatePartSpecifier(StringValue::Get(*name), part) ? part : DatePartSpecifier::INVALID;
  }

  // The longest that a part of a date can be; 0 if it is unknown.
  static int64_t LengthOfPart(const Expression &expr) {
    switch (PartOf(expr)) {
    case DatePartSpecifier::MILLISECONDS: return kNanosPerSecond / 1000;
    case DatePartSpecifier::SECOND: return kNanosPerSecond;
    case DatePartSpecifier::MINUTE: return 60 * kNanosPerSecond;
    case DatePartSpecifier::HOUR: return 3600 * kNanosPerSecond;
    case DatePartSpecifier::DAY: return kNanosPerDay;
    case DatePartSpecifier::WEEK: return 7 * kNanosPerDay;
    case DatePartSpecifier::MONTH: return 31 * kNanosPerDay;
    case DatePartSpecifier::QUARTER: return 92 * kNanosPerDay;
    case DatePartSpecifier::YEAR: return 366 * kNanosPerDay;
    default: return 0;
    }
  }

  optional<Operand> FindMoment(const Expression &expr) const {
    return MomentUnit(expr.GetReturnType()) == 0 ? optional<Operand>() : find(expr);
  }

  // The argument of a calendar function, which applies the session's time zone.
  optional<Operand> FindLocal(const Expression &expr) const {
    return Widened(FindMoment(expr), HasZone(expr.GetReturnType()) ? zone_margin : 0);
  }

  optional<Operand> Year(const Expression &expr) const {
    auto operand = FindLocal(expr);
    if (operand) operand->is_year = true;
    return operand;
  }

  optional<Operand> Epoch(const string &name, const Expression &expr) const {
    const int64_t unit = name == "epoch" ? kNanosPerSecond : name == "epoch_ms" ? 1000000 : name == "epoch_us" ? 1000 : name == "epoch_ns";
    auto operand = unit == 0 ? optional<Operand>() : FindMoment(expr);
    if (operand) operand->unit = unit;
    return Widened(operand, unit);
  }

  // A bucket contains its time under any `alignment`, which is an origin, an offset or a time zone.
  optional<Operand> Bucket(const Expression &width, const Expression &moment, const Expression *alignment) const {
    auto length = Length(ValueOf(width));
    if (!length || *length < 0 || (alignment && !ValueOf(*alignment))) return {};
    const interval_t span = *IntervalOf(ValueOf(width));
    const bool names_zone = alignment && alignment->GetReturnType().id() == LogicalTypeId::VARCHAR;
    const int64_t zone = names_zone ? kZoneMargin : HasZone(moment.GetReturnType()) ? zone_margin : 0;
    auto error = [&](interval_t own) { return MonthMargin(own) + (IsCalendrical(own) ? zone : 0); };
    // An offset is first subtracted, and then added.
    auto offset = IntervalOf(alignment ? ValueOf(*alignment) : nullptr);
    // Buckets have the precision of microseconds.
    return Widened(FindMoment(moment), *length + error(span) + (offset ? error(*offset) * 2 : hugeint_t(0)) + 1000);
  }

  // The constant is an interval or, for a date, a number of days or a time of day.
  optional<Operand> Shifted(const Expression &moment, const Expression &constant, int sign) const {
    const Value *value = ValueOf(constant);
    if (!value || value->IsNull()) return {};
    auto span = IntervalOf(value);
    switch (value->type().id()) {
    case LogicalTypeId::INTERVAL: break;
    case LogicalTypeId::INTEGER: span = interval_t{0, IntegerValue::Get(*value), 0}; break;
    case LogicalTypeId::TIME: return Widened(FindMoment(moment), kNanosPerDay);
    case LogicalTypeId::TIME_TZ: return Widened(FindMoment(moment), kZoneMargin);
    default: return {};
    }
    auto operand = IsCalendrical(*span) ? FindLocal(moment) : FindMoment(moment);
    if (operand) operand->shift += Nanos(*span) * sign;
    return Widened(operand, MonthMargin(*span));
  }

  // One of the two must be a constant.
  optional<Operand> Difference(const Expression &end, const Expression &start, int64_t unit) const {
    const bool is_negated = ValueOf(end) != nullptr;
    const Value *constant = ValueOf(is_negated ? end : start);
    auto moment = constant ? Moment(*constant) : optional<hugeint_t>();
    auto operand = moment ? FindLocal(is_negated ? start : end) : optional<Operand>();
    if (!operand) return {};
    operand->shift = is_negated ? *moment - operand->shift : operand->shift - *moment;
    operand->is_negated = is_negated;
    operand->unit = unit;
    return operand;
  }
};

}  // namespace marble
