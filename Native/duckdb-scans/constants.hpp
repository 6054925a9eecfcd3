// Writes values as the JSON strings of a scan's plan. The first character is the kind of value.
#pragma once

#include <cmath>

#include "duckdb/common/types/value.hpp"

namespace marble {
using namespace duckdb;

constexpr int64_t kNanosPerSecond = 1000000000;
constexpr int64_t kNanosPerDay = 86400 * kNanosPerSecond;

inline string Quoted(const string &text) {
  string json = "\"";
  for (unsigned char byte : text) {
    if (byte < 0x20 || byte == '"' || byte == '\\') {
      char escape[8];
      snprintf(escape, sizeof escape, "\\u%04x", byte);
      json += escape;
    } else {
      json += char(byte);
    }
  }
  return json + "\"";
}

// The nanoseconds per unit of a date or timestamp; 0 for other types.
inline int64_t MomentUnit(const LogicalType &type) {
  switch (type.id()) {
  case LogicalTypeId::DATE: return kNanosPerDay;
  case LogicalTypeId::TIMESTAMP_SEC: return kNanosPerSecond;
  case LogicalTypeId::TIMESTAMP_MS: return 1000000;
  case LogicalTypeId::TIMESTAMP:
  case LogicalTypeId::TIMESTAMP_TZ: return 1000;
  case LogicalTypeId::TIMESTAMP_NS:
  case LogicalTypeId::TIMESTAMP_TZ_NS: return 1;
  default: return 0;
  }
}

inline bool IsExactNumber(const LogicalType &type) {
  return type.id() == LogicalTypeId::DECIMAL || (type.IsIntegral() && type.id() != LogicalTypeId::UHUGEINT);
}

// The integer that represents an exact number, a date, a time or a timestamp.
inline hugeint_t Representation(const Value &value) {
  switch (value.type().InternalType()) {
  case PhysicalType::INT8: return value.GetValueUnsafe<int8_t>();
  case PhysicalType::INT16: return value.GetValueUnsafe<int16_t>();
  case PhysicalType::INT32: return value.GetValueUnsafe<int32_t>();
  case PhysicalType::INT64: return value.GetValueUnsafe<int64_t>();
  case PhysicalType::UINT8: return value.GetValueUnsafe<uint8_t>();
  case PhysicalType::UINT16: return value.GetValueUnsafe<uint16_t>();
  case PhysicalType::UINT32: return value.GetValueUnsafe<uint32_t>();
  case PhysicalType::UINT64: return hugeint_t(0, value.GetValueUnsafe<uint64_t>());
  default: return value.GetValueUnsafe<hugeint_t>();
  }
}

inline string Digits(hugeint_t number) {
  const bool is_small = number.upper == (int64_t(number.lower) < 0 ? -1 : 0);
  return is_small ? std::to_string(int64_t(number.lower)) : number.ToString();
}

// The nanoseconds since 1970; nothing for other types and for infinity, which has different values in different units.
inline optional<hugeint_t> Moment(const Value &value) {
  const int64_t unit = MomentUnit(value.type());
  if (value.IsNull() || unit == 0) return {};
  const hugeint_t count = Representation(value);
  const hugeint_t infinity = unit == kNanosPerDay ? INT32_MAX : INT64_MAX;
  if (count >= infinity || count <= -infinity) return {};
  return count * unit;
}

inline string MomentConstant(hugeint_t nanos) { return "t" + Digits(nanos); }

// Without quotes. Empty for null, and for values that a scan can't compare.
inline string Constant(const Value &value) {
  if (value.IsNull()) return "";
  const LogicalType &type = value.type();
  if (auto nanos = Moment(value)) return MomentConstant(*nanos);
  if (IsExactNumber(type)) {
    const int scale = type.id() == LogicalTypeId::DECIMAL ? DecimalType::GetScale(type) : 0;
    return "n" + Digits(Representation(value)) + (scale ? " " + std::to_string(scale) : "");
  }
  switch (type.id()) {
  case LogicalTypeId::BOOLEAN: return BooleanValue::Get(value) ? "b1" : "b0";
  case LogicalTypeId::TIME: return "c" + Digits(Representation(value) * 1000);
  case LogicalTypeId::TIME_NS: return "c" + Digits(Representation(value));
  case LogicalTypeId::FLOAT:
  case LogicalTypeId::DOUBLE: {
    const double number = value.GetValue<double>();
    uint64_t bits;
    memcpy(&bits, &number, sizeof bits);
    return std::isfinite(number) ? "f" + std::to_string(bits) : "";
  }
  case LogicalTypeId::VARCHAR: return "s" + StringValue::Get(value);
  case LogicalTypeId::ENUM: return "s" + value.ToString();
  case LogicalTypeId::UUID: return "u" + value.ToString();
  case LogicalTypeId::BLOB: {
    string digits = "x";
    for (unsigned char byte : StringValue::Get(value)) {
      digits += "0123456789abcdef"[byte >> 4];
      digits += "0123456789abcdef"[byte & 15];
    }
    return digits;
  }
  default: return "";
  }
}

}  // namespace marble
