"""Translates an engine's comparisons to conditions of a ticket."""

import datetime
import decimal
import math
from collections.abc import Iterable
from typing import Any

import pyarrow as pa

from ._sql_text import quoted_name, quoted_text
from ._types import STRING

_LIST_VALUES = 1000


def compare(field: pa.Field, operator: str, value: Any) -> str | None:
    """None if the server could judge a row differently from the engine."""
    literal = _literal(field.type, value)
    return literal and f"{_name(field)} {operator} {literal}"


def is_in(field: pa.Field, values: Iterable[Any]) -> str | None:
    literals = [_literal(field.type, each) or "" for each in values]
    if not (0 < len(literals) <= _LIST_VALUES and all(literals)):
        return None
    return f"{_name(field)} in ({', '.join(literals)})"


def is_null(field: pa.Field) -> str:
    return f"{_name(field)} is null"


def match(field: pa.Field, function: str, value: Any) -> str | None:
    literal = _literal(field.type, value) if STRING == field.type else None
    return literal and f"{function}({_name(field)}, {literal})"


def _name(field: pa.Field) -> str:
    return quoted_name(field.name)


def _literal(column: pa.DataType, value: Any) -> str | None:
    kind = type(value)
    if pa.types.is_boolean(column) and kind is bool or pa.types.is_integer(column) and kind is int:
        return str(value)
    if pa.types.is_decimal(column) and (kind is int or kind is decimal.Decimal and value.is_finite()):
        return format(decimal.Decimal(value), "f")
    if pa.types.is_floating(column) and kind in (int, float) and abs(value) < 2**53 and math.isfinite(value):
        # The server rounds a literal to the column's precision.
        return repr(value) if pa.scalar(float(value), column).as_py() == value else None
    if STRING == column and kind is str:
        return quoted_text(value)
    if pa.types.is_date32(column) and kind is datetime.date:
        return quoted_text(value.isoformat())
    if pa.types.is_timestamp(column) and kind is datetime.datetime and (column.tz is None) == (value.tzinfo is None):
        return quoted_text((value if value.tzinfo is None else value.astimezone(datetime.UTC)).isoformat())
    return None
