"""Converts the parameters of SQL statements."""

import datetime
import decimal
import math
import uuid
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, TypeAlias

import pyarrow as pa

from ._frames import BATCH_BYTES, batches_of
from .errors import DataError, ProgrammingError

#: One row of values that JSON represents exactly, or any number of rows as Arrow data.
Parameters: TypeAlias = list[Any] | pa.Table


def one_row(values: Sequence[Any] | None) -> Parameters:
    """The parameters of `execute`."""
    row = [] if values is None or isinstance(values, Mapping) and not values else list(_checked(values))
    return row if all(map(_is_json, row)) else many_rows([row])


def many_rows(rows: Iterable[Sequence[Any]]) -> pa.Table:
    """The parameters of `executemany`."""
    if hasattr(rows, "__arrow_c_stream__"):
        return pa.Table.from_batches(batches_of(rows, BATCH_BYTES))
    rows = list(rows)
    for example in {type(each): each for each in rows}.values():
        _checked(example)
    if len(set(map(len, rows))) > 1:
        raise ProgrammingError("all rows of parameters must have the same number of values")
    if rows and not len(rows[0]):
        raise ProgrammingError("executemany requires a statement with parameters")
    return pa.table({str(number): _column(each, number) for number, each in enumerate(zip(*rows, strict=True), 1)})


def _checked(values: Any) -> Sequence[Any]:
    if isinstance(values, str | bytes | Mapping) or not hasattr(values, "__getitem__"):
        raise ProgrammingError(
            f"parameters must be a sequence with a value for each ? or $1, $2, …, not a {type(values).__name__}"
        )
    sequence: Sequence[Any] = values
    return sequence


def _is_json(value: Any) -> bool:
    if type(value) is int:
        return -(2**63) <= value < 2**64
    if type(value) is float:
        return math.isfinite(value)
    return value is None or type(value) in (bool, str)


def _column(values: Sequence[Any], number: int) -> pa.Array:
    types = set(map(type, values))
    if any(issubclass(each, uuid.UUID) for each in types):
        values = [str(each) if isinstance(each, uuid.UUID) else each for each in values]
    elif datetime.date in types and any(issubclass(each, datetime.datetime) for each in types):
        # pyarrow would take the type of the first value, and drop the times.
        values = [
            datetime.datetime.combine(each, datetime.time()) if type(each) is datetime.date else each for each in values
        ]
    elif decimal.Decimal in types and float in types:
        values = [decimal.Decimal(repr(each)) if type(each) is float else each for each in values]
    elif datetime.time in types and any(getattr(each, "tzinfo", None) for each in values):
        raise DataError(f"parameter {number} is a time with a time zone, which MarbleDB doesn't support")
    try:
        try:
            return pa.array(values)
        except OverflowError:
            return pa.array([decimal.Decimal(each) if isinstance(each, int) else each for each in values])
    except (pa.ArrowException, OverflowError, TypeError, ValueError) as error:
        raise DataError(f"can't convert parameter {number} to one Arrow type: {error}") from error
