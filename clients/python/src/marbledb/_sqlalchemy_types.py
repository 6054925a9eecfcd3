"""SQLAlchemy's types: those that need a conversion, and the type for each Arrow type."""

import datetime
import decimal
import json
import uuid
from collections.abc import Callable
from typing import Any

import pyarrow as pa
from sqlalchemy import types
from sqlalchemy.dialects import postgresql

from ._types import BINARY, STRING

Processor = Callable[[Any], Any]


class _Number:
    """Converts by the type of the result, because DuckDB returns a quotient of decimals as a float."""

    asdecimal: Any
    _effective_decimal_return_scale: Any

    def result_processor(self, dialect: Any, coltype: Any) -> Processor | None:
        if not self.asdecimal:
            return lambda value: None if value is None else float(value)
        if pa.types.is_floating(coltype):
            scale = self._effective_decimal_return_scale
            return lambda value: None if value is None else decimal.Decimal(f"{value:.{scale}f}")
        return None


class _Numeric(_Number, types.Numeric[Any]):
    pass


class _Float(_Number, types.Float[Any]):
    pass


class _Uuid(types.Uuid[Any]):
    """A UUID column is stored as a string, so values must have one spelling."""

    def bind_processor(self, dialect: Any) -> Any:
        if not self.native_uuid:
            return super().bind_processor(dialect)
        return lambda value: None if value is None else str(uuid.UUID(str(value)))

    def result_processor(self, dialect: Any, coltype: Any) -> Any:
        if not self.native_uuid:
            return super().result_processor(dialect, coltype)
        return (lambda value: None if value is None else uuid.UUID(str(value))) if self.as_uuid else None

    def literal_processor(self, dialect: Any) -> Any:
        if not self.native_uuid:
            return super().literal_processor(dialect)
        return lambda value: f"'{uuid.UUID(str(value))}'"


class _Interval(postgresql.INTERVAL):
    @classmethod
    def adapt_emulated_to_native(cls, *arguments: Any, **kw: Any) -> Any:
        return cls()

    def literal_processor(self, dialect: Any) -> Processor:
        return lambda value: f"to_microseconds({value // datetime.timedelta(microseconds=1)})"


class _JSONIndex(types.JSON.JSONIndexType):
    """An index or a path, as a JSONPath."""

    def bind_processor(self, dialect: Any) -> Processor:
        return _json_path

    def literal_processor(self, dialect: Any) -> Processor:
        quote: Any = self.string_literal_processor(dialect)
        return lambda value: quote(_json_path(value))


class _JSONPath(_JSONIndex, types.JSON.JSONPathType):
    pass


def _json_path(index: Any) -> str:
    steps = [index] if isinstance(index, int | str) else index
    return "$" + "".join(
        f"[{each}]" if isinstance(each, int) else f".{json.dumps(each, ensure_ascii=False)}" for each in steps
    )


COLUMN_SPECIFICATIONS: dict[Any, Any] = {
    types.Numeric: _Numeric,
    types.Float: _Float,
    types.Uuid: _Uuid,
    types.Interval: _Interval,
    types.JSON.JSONIndexType: _JSONIndex,
    types.JSON.JSONPathType: _JSONPath,
}

_FIXED: dict[pa.DataType, Callable[[], Any]] = {
    pa.bool_(): types.BOOLEAN,
    pa.int8(): types.SMALLINT,
    pa.uint8(): types.SMALLINT,
    pa.int16(): types.SMALLINT,
    pa.uint16(): types.INTEGER,
    pa.int32(): types.INTEGER,
    pa.uint32(): types.BIGINT,
    pa.int64(): types.BIGINT,
    pa.uint64(): lambda: types.NUMERIC(20, 0, asdecimal=True),
    pa.float16(): types.REAL,
    pa.float32(): types.REAL,
    pa.float64(): types.DOUBLE,
}


def type_of(arrow: pa.DataType) -> Any:
    """`NullType`, which passes values through, for the types that SQLAlchemy lacks."""
    if isinstance(arrow, pa.BaseExtensionType):
        return type_of(arrow.storage_type)
    if arrow in _FIXED:
        return _FIXED[arrow]()
    if STRING == arrow:
        return types.VARCHAR()
    if BINARY == arrow:
        return types.BLOB()
    if pa.types.is_decimal(arrow):
        return types.NUMERIC(arrow.precision, arrow.scale)
    if pa.types.is_timestamp(arrow):
        return types.TIMESTAMP(timezone=arrow.tz is not None)
    if pa.types.is_date(arrow):
        return types.DATE()
    if pa.types.is_time(arrow):
        return types.TIME()
    if pa.types.is_duration(arrow) or pa.types.is_interval(arrow):
        return types.Interval()
    if pa.types.is_list(arrow) or pa.types.is_large_list(arrow) or pa.types.is_fixed_size_list(arrow):
        item = type_of(arrow.value_type)
        if isinstance(item, types.ARRAY):
            return types.ARRAY(item.item_type, dimensions=(item.dimensions or 1) + 1)
        if not isinstance(item, types.NullType):
            return types.ARRAY(item)
    return types.NullType()
