"""Chooses the types of a seed's columns, so that loading it changes no value."""

import contextlib
import datetime
import decimal
from collections.abc import Iterable
from typing import Any

from dbt_common.exceptions import DbtRuntimeError

UNSCALED = "numeric", "decimal"
_PRECISION = 38


def number_type(column: Any) -> str:
    """`bigint` or `double`, unless only a decimal holds all digits."""
    numbers = _numbers(column)
    is_whole = all(each.is_finite() and each == each.to_integral_value() for each in numbers)
    if is_whole and all(-(2**63) <= each < 2**63 for each in numbers):
        return "bigint"
    return "double" if all(map(_is_double, numbers)) else _decimal_type(column, 0)


def declared_type(name: str, column: Any) -> str:
    """A type of `column_types`. DuckDB's FLOAT has single precision, and its plain DECIMAL has the scale 3."""
    if name.strip().lower() in UNSCALED:
        return _decimal_type(column, 3)
    return "double" if name.strip().lower() == "float" else name


def is_exact(column: Any, stored: Any) -> bool:
    """Whether a column of the seed's table holds the new values without rounding."""
    if stored.dtype == "DATE":
        return not any(isinstance(each, datetime.datetime) and each.time() != datetime.time() for each in column)
    if stored.dtype == "DOUBLE":
        return all(map(_is_double, _numbers(column)))
    if stored.is_integer() or stored.is_numeric():
        return _scale(_numbers(column)) <= int(stored.dtype.partition(",")[2].rstrip(")") or 0)
    return True


def parameter(value: Any) -> Any:
    """A number is sent as text, which DuckDB converts exactly, whatever its magnitude."""
    return f"{value:f}" if isinstance(value, decimal.Decimal) else value


def _numbers(column: Iterable[Any]) -> list[decimal.Decimal]:
    """Leaves it to the server to refuse other values."""
    found = []
    for each in column:
        with contextlib.suppress(TypeError, decimal.InvalidOperation):
            found.append(decimal.Decimal(each))
    return found


def _is_double(number: decimal.Decimal) -> bool:
    """Whether the nearest double prints as this number, in its shortest form or with as many digits."""
    if not number.is_finite():
        return True
    forms = repr(float(number)), f"{float(number):.{len(number.as_tuple().digits)}g}"
    # A whole number above 2^53 is more likely an identifier than a printed double.
    return number in map(decimal.Decimal, forms[:1] if number == number.to_integral_value() else forms)


def _scale(numbers: Iterable[decimal.Decimal]) -> int:
    return max((len(f"{each:f}".partition(".")[2].rstrip("0")) for each in numbers), default=0)


def _decimal_type(column: Any, scale: int) -> str:
    numbers = _numbers(column)
    scale = max(scale, _scale(numbers))
    if scale > _PRECISION or not all(x.is_finite() and x.adjusted() + scale < _PRECISION for x in numbers if x):
        raise DbtRuntimeError(
            f"No numeric type holds all values of column {column.name!r} exactly; specify double or text in column_types"
        )
    return f"decimal({_PRECISION}, {scale})"
