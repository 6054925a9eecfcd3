"""The type objects and constructors of PEP 249. A column's type code is its Arrow type."""

import datetime
from collections.abc import Callable

import pyarrow as pa


class TypeGroup:
    """Compares equal to each Arrow type of a group."""

    def __init__(self, *tests: Callable[[pa.DataType], bool]) -> None:
        self._tests = tests

    def __eq__(self, other: object) -> bool:
        return other is self or isinstance(other, pa.DataType) and any(test(other) for test in self._tests)

    def __hash__(self) -> int:
        return id(self)


STRING = TypeGroup(pa.types.is_string, pa.types.is_large_string, pa.types.is_string_view)
BINARY = TypeGroup(pa.types.is_binary, pa.types.is_large_binary, pa.types.is_binary_view, pa.types.is_fixed_size_binary)
NUMBER = TypeGroup(pa.types.is_integer, pa.types.is_floating, pa.types.is_decimal, pa.types.is_boolean)
DATETIME = TypeGroup(pa.types.is_temporal)
ROWID = TypeGroup()

Binary = bytes
Date = datetime.date
Time = datetime.time
Timestamp = datetime.datetime
DateFromTicks = datetime.date.fromtimestamp
TimestampFromTicks = datetime.datetime.fromtimestamp


def TimeFromTicks(ticks: float) -> datetime.time:
    return TimestampFromTicks(ticks).time()
