"""Finds the exact Arrow type of a Python value.

pyarrow's inference changes values: it drops nanoseconds and the offsets of times, and converts the items of a list to
the type of the first, such as a timestamp to a date.
"""

import datetime
import decimal
import functools
import sys
import uuid
from collections.abc import Collection, Mapping, Set, ValuesView
from typing import Any, TypeAlias

import pyarrow as pa

#: A type, and a value that pyarrow converts to that type without a change.
Typed: TypeAlias = tuple[pa.DataType, Any]

DECIMAL_DIGITS = 38
HUGE_INTEGER = pa.decimal128(DECIMAL_DIGITS, 0)

_NULL = pa.null()
_TIMESTAMP = pa.timestamp("us")
_EMPTY_MAP = pa.map_(pa.string(), _NULL)
_PLAIN_TYPES: dict[type, pa.DataType] = {
    bool: pa.bool_(),
    float: pa.float64(),
    str: pa.string(),
    bytes: pa.binary(),
    datetime.date: pa.date32(),
    datetime.timedelta: pa.duration("us"),
    pa.MonthDayNano: pa.month_day_nano_interval(),
}
_UNITS = ["s", "ms", "us", "ns"]
_OFFSET_UNITS = {"years", "months", "weeks", "days", "hours", "minutes", "seconds", "microseconds", "nanoseconds"}


def uniform_type(values: Collection[Any]) -> pa.DataType | None:
    """The type of values that obviously share one. This is much faster than `typed` for each."""
    classes = set(map(type, values)) - {type(None)}
    if len(classes) != 1:
        return None if classes else _NULL
    if int in classes:
        numbers = [each for each in values if each is not None]
        return pa.int64() if min(numbers) >= -(2**63) and max(numbers) < 2**63 else None
    if datetime.datetime in classes:
        return _TIMESTAMP if all(each is None or each.tzinfo is None for each in values) else None
    return _PLAIN_TYPES.get(classes.pop())


def typed(value: Any) -> Typed:
    """Raises `TypeError`, `ValueError` or one of pyarrow's errors for a value without an Arrow type."""
    if (plain := _PLAIN_TYPES.get(type(value))) is not None:
        return plain, value
    pandas, numpy = sys.modules.get("pandas"), sys.modules.get("numpy")
    if value is None or pandas is not None and (value is pandas.NA or value is pandas.NaT):
        return _NULL, None
    if isinstance(value, int):
        return _integer_type(value), value
    if isinstance(value, decimal.Decimal):
        return _typed_decimal(value)
    if isinstance(value, datetime.datetime):
        unit = "ns" if getattr(value, "nanosecond", 0) else "us"
        return pa.timestamp(unit, None if value.utcoffset() is None else "UTC"), value
    if isinstance(value, datetime.timedelta):
        return pa.duration("ns" if getattr(value, "nanoseconds", 0) else "us"), value
    if isinstance(value, datetime.time):
        return _typed_time(value)
    if isinstance(value, uuid.UUID):
        return pa.string(), str(value)
    if isinstance(value, pa.Scalar):
        return _typed_scalar(value)
    if isinstance(value, Mapping):
        return _typed_mapping(value)
    if isinstance(value, list | tuple | Set | ValuesView | pa.Array | pa.ChunkedArray):
        type_, items = typed_items(value)
        return pa.list_(type_), items
    if numpy is not None and isinstance(value, numpy.generic | numpy.ndarray):
        return _typed_numpy(value)
    if pandas is not None and isinstance(value, pandas.DateOffset):
        _check_offset(value)
    return pa.scalar(value).type, value


def typed_items(values: Collection[Any]) -> tuple[pa.DataType, list[Any]]:
    """The common type of a list's items, as in a list literal, and the items for that type."""
    if (uniform := uniform_type(values)) is not None:
        return uniform, list(values)
    items = [typed(each) for each in values]
    common = functools.reduce(_common_type, (type_ for type_, _ in items))
    return common, [each if type_ == common else _widened(each, common) for type_, each in items]


def has_times(type_: pa.DataType) -> bool:
    """Whether a type is temporal, or contains one that is."""
    return bool(_time_types(type_))


def column_of(values: Collection[Any]) -> pa.Array:
    """A column to write. It has the type that pyarrow infers, unless that would change a date or a time."""
    inferred = pa.array(values)
    if not has_times(inferred.type) or uniform_type(values) is not None:
        return inferred
    type_, items = typed_items(values)
    if _time_types(type_) == _time_types(inferred.type):
        return inferred
    if pa.types.is_timestamp(type_) and pa.types.is_timestamp(inferred.type):
        type_ = pa.timestamp(type_.unit, inferred.type.tz)
    return pa.array(items, type_)


def _time_types(type_: pa.DataType) -> list[tuple[int, bool]]:
    """The ID of each temporal type within a type, and whether it counts nanoseconds."""
    if pa.types.is_temporal(type_):
        return [(type_.id, getattr(type_, "unit", None) == "ns")]
    return sorted(each for position in range(type_.num_fields) for each in _time_types(type_.field(position).type))


def _integer_type(value: int) -> pa.DataType:
    if -(2**63) <= value < 2**64:
        return pa.int64() if value < 2**63 else pa.uint64()
    return HUGE_INTEGER if abs(value) < 10**DECIMAL_DIGITS else _decimal_type(len(str(abs(value))), 0)


@functools.cache
def _decimal_type(integer_digits: int, scale: int) -> pa.DataType:
    precision = max(integer_digits + scale, 1)
    if precision > 2 * DECIMAL_DIGITS:
        raise ValueError(f"a number has {precision} digits; pass it as a string")
    return (pa.decimal128 if precision <= DECIMAL_DIGITS else pa.decimal256)(precision, scale)


def _typed_decimal(value: decimal.Decimal) -> Typed:
    _, digits, exponent = value.as_tuple()
    if not isinstance(exponent, int):  # NaN or an infinity
        return pa.float64(), float(value)
    return _decimal_type(max(len(digits) + exponent, 0), max(-exponent, 0)), value


def _typed_time(value: datetime.time) -> Typed:
    if value.tzinfo is None:
        return pa.time64("us"), value
    if value.utcoffset() is None:
        raise ValueError(f"the time {value} has no fixed offset in {value.tzinfo}; use a datetime.timezone")
    return pa.string(), value.isoformat()


def _check_offset(offset: Any) -> None:
    """pyarrow reads only the `_OFFSET_UNITS` of a pandas offset, and ignores everything else."""
    if offset.n != 1 or offset.normalize or not offset.kwds or offset.kwds.keys() - _OFFSET_UNITS:
        units = ", ".join(sorted(_OFFSET_UNITS))
        raise ValueError(f"{offset!r} can't be passed as an interval; use a DateOffset with only these keywords: {units}")


def _typed_scalar(value: pa.Scalar) -> Typed:
    if not value.is_valid:
        return _NULL, None
    if isinstance(value.type, pa.UuidType | pa.Bool8Type):
        return typed(value.as_py())
    if isinstance(value, pa.ExtensionScalar | pa.DictionaryScalar | pa.UnionScalar | pa.RunEndEncodedScalar):
        return typed(value.value)
    if isinstance(value, pa.BinaryScalar):  # Also strings and views.
        return typed(value.as_py())
    return value.type, value


def _typed_mapping(value: Mapping[Any, Any]) -> Typed:
    if not value:
        return _EMPTY_MAP, []
    # The fields of a struct have names that differ in more than their case.
    if len({key.lower() for key in value if isinstance(key, str) and key and "\0" not in key}) == len(value):
        fields = {key: typed(each) for key, each in value.items()}
        type_ = pa.struct([(key, each[0]) for key, each in fields.items()])
        return type_, {key: each[1] for key, each in fields.items()}
    (key_type, keys), (item_type, items) = typed_items(value.keys()), typed_items(value.values())
    return pa.map_(key_type, item_type), list(zip(keys, items, strict=True))


def _typed_numpy(value: Any) -> Typed:
    kind = value.dtype.kind
    if value.ndim == 1 and kind in "biuf" and value.dtype != "float16":
        return pa.list_(pa.from_numpy_dtype(value.dtype)), value.tolist()
    if value.ndim:
        return typed(list(value))
    if kind == "c":
        raise TypeError("SQL has no complex numbers")
    if kind == "f":
        return pa.float32() if value.itemsize <= 4 else pa.float64(), float(value)
    if kind in "Mm" and isinstance(value.item(), int):  # Python's types can't represent it.
        return _typed_scalar(pa.array(value.reshape(1))[0])
    return typed(value.item())


def _common_type(left: pa.DataType, right: pa.DataType) -> pa.DataType:
    if left == right or right == _NULL:
        return left
    if left == _NULL:
        return right
    types, both = pa.types, (left, right)
    if all(types.is_integer(each) or types.is_decimal(each) or types.is_floating(each) for each in both):
        return _common_number_type(both)
    if all(types.is_timestamp(each) or types.is_date(each) for each in both):
        zones = {"UTC" if getattr(each, "tz", None) else None for each in both}
        if len(zones) == 1:
            return pa.timestamp(_finest_unit(both), zones.pop())
    if all(map(types.is_duration, both)):
        return pa.duration(_finest_unit(both))
    if all(map(types.is_list, both)):
        return pa.list_(_common_type(left.value_type, right.value_type))
    for empty, other in both, both[::-1]:
        if empty is _EMPTY_MAP and (types.is_struct(other) or types.is_map(other)):
            return other
    if all(map(types.is_map, both)):
        return pa.map_(_common_type(left.key_type, right.key_type), _common_type(left.item_type, right.item_type))
    if all(map(types.is_struct, both)):
        fields: dict[str, pa.DataType] = {}
        for field in [*left, *right]:
            fields[field.name] = _common_type(fields.get(field.name, _NULL), field.type)
        return pa.struct(fields)
    raise TypeError(f"its items have the types {left} and {right}; convert them to one type, or pass a JSON string")


def _common_number_type(types: Collection[pa.DataType]) -> pa.DataType:
    if any(map(pa.types.is_floating, types)):
        return pa.float64()
    if all(map(pa.types.is_integer, types)) and pa.uint64() not in types:
        return pa.int64()
    digits = [(each.precision - each.scale, each.scale) if pa.types.is_decimal(each) else (20, 0) for each in types]
    return _decimal_type(max(each[0] for each in digits), max(each[1] for each in digits))


def _finest_unit(types: Collection[pa.DataType]) -> str:
    return _UNITS[max(_UNITS.index(getattr(each, "unit", "s")) for each in types)]


def _widened(value: Any, type_: pa.DataType) -> Any:
    """A result of `typed`, for a common type of its own and others."""
    if value is None:
        return None
    if isinstance(value, pa.Scalar):
        return value.cast(type_)
    if pa.types.is_struct(type_):
        return {each.name: _widened((value or {}).get(each.name), each.type) for each in type_}
    if pa.types.is_map(type_):
        return [(_widened(key, type_.key_type), _widened(item, type_.item_type)) for key, item in value]
    if pa.types.is_list(type_):
        return [_widened(each, type_.value_type) for each in value]
    if pa.types.is_timestamp(type_) and not isinstance(value, datetime.datetime):
        return datetime.datetime.combine(value, datetime.time())
    return float(value) if pa.types.is_floating(type_) and isinstance(value, decimal.Decimal) else value
