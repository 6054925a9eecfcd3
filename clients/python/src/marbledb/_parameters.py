"""Converts the parameters of SQL statements.

A value's type never depends on the other rows. Values of several types form a union column, and the server binds each
with the type of its member.
"""

import datetime
import math
import sys
from collections.abc import Hashable, Iterable, Mapping, Sequence
from typing import Any, TypeAlias

import pyarrow as pa

from ._frames import BATCH_BYTES, batches_of
from ._values import DECIMAL_DIGITS, HUGE_INTEGER, typed, uniform_type
from .errors import DataError, ProgrammingError

#: One row of values that JSON represents exactly, or any number of rows as Arrow data.
Parameters: TypeAlias = list[Any] | pa.Table
_Column: TypeAlias = tuple[pa.Field, pa.Array | pa.ChunkedArray]
#: The values of a column that have one type, and their row numbers.
_Member: TypeAlias = tuple[pa.Field, pa.Array | pa.ChunkedArray, Sequence[int]]

_UNION_MEMBERS = 127
_HUGEINT = pa.field("", HUGE_INTEGER, metadata={"marble.sql_type": "HUGEINT"})
# The server refuses this where it expects a TIME, whose cast from a string drops the offset.
_ZONED_TIME = pa.field("", pa.string(), metadata={"marble.sql_type": "TIME WITH TIME ZONE"})
_CONVERSION_FAILURES = (pa.ArrowException, OverflowError, TypeError, ValueError)


def one_row(values: Sequence[Any] | None) -> Parameters:
    """The parameters of `execute`."""
    row = [] if values is None or isinstance(values, Mapping) and not values else list(_checked(values))
    return row if all(map(_is_json, row)) else many_rows([row])


def many_rows(rows: Iterable[Sequence[Any]]) -> pa.Table:
    """The parameters of `executemany`."""
    if (pandas := sys.modules.get("pandas")) is not None and isinstance(rows, pandas.DataFrame):
        return _frame_rows(rows)
    if hasattr(rows, "__arrow_c_stream__"):
        return pa.Table.from_batches(batches_of(rows, BATCH_BYTES))
    rows = list(rows)
    for example in {type(each): each for each in rows}.values():
        _checked(example)
    if len(set(map(len, rows))) > 1:
        raise ProgrammingError("all rows of parameters must have the same number of values")
    if rows and not len(rows[0]):
        raise ProgrammingError("executemany requires a statement with parameters")
    return _table([_column(each, number) for number, each in enumerate(zip(*rows, strict=True), 1)])


def concatenated(tables: Sequence[pa.Table]) -> pa.Table:
    """The rows of several tables of parameters, each value with its own type."""
    if len({each.num_columns for each in tables}) > 1:
        raise ProgrammingError("all rows of parameters must have the same number of values")
    return _table(
        [_joined([(each.field(i).with_name(""), each[i]) for each in tables]) for i in range(tables[0].num_columns)]
    )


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


def _table(columns: Sequence[_Column]) -> pa.Table:
    schema = pa.schema([field.with_name(str(number)) for number, (field, _) in enumerate(columns, 1)])
    return pa.Table.from_arrays([values for _, values in columns], schema=schema)


def _frame_rows(frame: Any) -> pa.Table:
    """The named levels of a pandas frame's index, followed by its columns."""
    names = [each for each in frame.index.names if each is not None and each not in frame.columns]
    columns = []
    for number, (_, series) in enumerate((frame.reset_index(names) if names else frame).items(), 1):
        if _holds_objects(series.dtype):
            values = [None if is_missing else each for each, is_missing in zip(series, series.isna(), strict=True)]
            columns.append(_column(values, number))
        else:
            rows = pa.Table.from_batches(batches_of(series.reset_index(drop=True).to_frame(), BATCH_BYTES))
            columns.append((rows.field(0), rows[0]))
    return _table(columns)


def _holds_objects(dtype: Any) -> bool:
    """Periods and intervals count, because SQL would see only their Arrow storage, such as a period's ordinal."""
    import pandas

    values = dtype.categories.dtype if isinstance(dtype, pandas.CategoricalDtype) else dtype
    return str(dtype) == "object" or isinstance(values, pandas.PeriodDtype | pandas.IntervalDtype)


def _column(values: Sequence[Any], number: int) -> _Column:
    try:
        if (type_ := uniform_type(values)) is not None:
            return pa.field("", type_), pa.array(values, type_)
        return _union(_members(values))
    except _CONVERSION_FAILURES as error:
        raise DataError(f"can't convert parameter {number} to Arrow: {error}") from error


def _members(values: Sequence[Any]) -> list[_Member]:
    items = [typed(each) for each in values]
    keys = [
        None if each is None else _member_key(type_, value) for (type_, each), value in zip(items, values, strict=True)
    ]
    first = next((each for each in keys if each is not None), None)
    groups: dict[Hashable, list[int]] = {}
    for row, key in enumerate(keys):
        groups.setdefault(first if key is None else key, []).append(row)
    members: list[_Member] = []
    for key, rows in groups.items():
        types = (items[row][0] for row in rows if keys[row] is not None)
        type_ = max(types, key=lambda each: each.precision) if isinstance(key, tuple) else next(types, pa.null())
        field = key if isinstance(key, pa.Field) else pa.field("", type_)
        members.append((field, pa.array([items[row][1] for row in rows], type_), rows))
    return members


def _member_key(type_: pa.DataType, value: Any) -> Any:
    """Is equal for values that can share an array."""
    if type_ is HUGE_INTEGER:
        return _HUGEINT
    if isinstance(value, datetime.time) and value.tzinfo is not None:
        return _ZONED_TIME
    if pa.types.is_decimal(type_) and not isinstance(value, pa.Scalar):
        # The precision only selects the width of DuckDB's arithmetic.
        return type_.scale, type_.precision > 18, type_.precision > DECIMAL_DIGITS
    return type_


def _joined(parts: Sequence[_Column]) -> _Column:
    first = next((field for field, _ in parts if field.type != pa.null()), parts[0][0])
    groups: dict[Hashable, tuple[pa.Field, list[pa.Array], list[int]]] = {}
    start = 0
    for field, values in parts:
        if field.type == pa.null():
            field, values = first, pa.chunked_array([pa.nulls(len(values), first.type)])
        # The equality of fields ignores their metadata.
        _, chunks, rows = groups.setdefault(bytes(pa.schema([field]).serialize()), (field, [], []))
        chunks += values.chunks
        rows += range(start, start + len(values))
        start += len(values)
    return _union([(field.with_nullable(True), pa.chunked_array(each), rows) for field, each, rows in groups.values()])


def _union(members: Sequence[_Member]) -> _Column:
    """The values in the order of their rows. Unions are nested if one can't have that many members."""
    if len(members) == 1:
        return members[0][:2]
    if len(members) > _UNION_MEMBERS:
        parts = [members[start : start + _UNION_MEMBERS] for start in range(0, len(members), _UNION_MEMBERS)]
        return _union([(*_union(part), sorted(row for each in part for row in each[2])) for part in parts])
    places = sorted((row, code, offset) for code, each in enumerate(members) for offset, row in enumerate(each[2]))
    _, codes, offsets = zip(*places, strict=True)
    type_ = pa.dense_union([each[0].with_name(str(code)) for code, each in enumerate(members)])
    buffers = [None, pa.array(codes, pa.int8()).buffers()[1], pa.array(offsets, pa.int32()).buffers()[1]]
    children = [each.combine_chunks() if isinstance(each, pa.ChunkedArray) else each for _, each, _ in members]
    return pa.field("", type_), pa.Array.from_buffers(type_, len(places), buffers, children=children)
