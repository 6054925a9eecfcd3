// How the value of an expression follows from that of a scanned column.
#pragma once

#include "constants.hpp"

namespace marble {

struct Operand {
  // The table's column.
  idx_t column;
  // For a date or timestamp column, the expression is within `margin` nanoseconds of `shift` plus or minus the column.
  hugeint_t shift = 0, margin = 0;
  bool is_negated = false;
  // The nanoseconds per unit, if the expression is a number or an interval instead of a point in time.
  int64_t unit = 0;
  // Whether the expression is the column's year.
  bool is_year = false;
  // Whether it preserves equality but not order, like a cast to ENUM.
  bool is_unordered = false;

  bool IsExact() const { return shift == 0 && margin == 0 && unit == 0 && !is_year; }
};

}  // namespace marble
