"""SQL statements and change feeds as Flight tickets, each on a connection of its own."""

import collections
import json
from typing import Any

import pyarrow as pa
from pyarrow import flight

from .client import TIMEOUT, connected
from .cluster import Node

Row = tuple[Any, ...]

REFUSED = (pa.ArrowException, flight.FlightError)


def query(node: Node, statement: str, *params: object, **others: object) -> pa.Table:
    ticket = flight.Ticket(json.dumps({"sql": statement, "params": params, **others}))
    with connected(node) as client:
        return client.do_get(ticket, TIMEOUT).read_all()


def rows_of(table: pa.Table) -> list[Row]:
    return sorted(zip(*[column.to_pylist() for column in table.columns], strict=True), key=repr)


def sql(node: Node, statement: str, *params: object, **others: object) -> list[Row]:
    """The rows of a result, sorted by their text."""
    return rows_of(query(node, statement, *params, **others))


def begin(node: Node, isolation: str | None = None) -> str:
    """Starts a transaction, and returns its ID."""
    return str(sql(node, f"begin isolation level {isolation}" if isolation else "begin")[0][0])


def changes(node: Node, table: str, **keys: object) -> pa.Table:
    ticket = flight.Ticket(json.dumps({"changes": table, "after": 0, "follow": False, **keys}))
    with connected(node) as client:
        return client.do_get(ticket, TIMEOUT).read_all()


def copy_by_changes(node: Node, table: str, is_keyed: bool = False, **keys: object) -> list[Row]:
    """The rows of a copy that has followed the table's changes. The key is the first column."""
    copy: collections.Counter[Row] = collections.Counter()
    for change in changes(node, table, **keys).to_pylist():
        *row, operation, _ = change.values()
        if is_keyed:
            copy = collections.Counter({other: 1 for other in copy if other[0] != row[0]})
        if operation != "delete":
            copy[tuple(row)] += 1
        elif not is_keyed:
            assert copy[tuple(row)] > 0, f"the feed deletes {row}, which the copy lacks"
            copy[tuple(row)] -= 1
    return sorted(copy.elements(), key=repr)


def flight_sql(name: bytes, *fields: tuple[int, int | bytes]) -> bytes:
    """A Flight SQL command, from pairs of a field's number and its integer or short string."""

    def field(number: int, value: int | bytes) -> bytes:
        if isinstance(value, int):
            return bytes([number << 3, value])
        return bytes([number << 3 | 2, len(value)]) + value

    url = b"type.googleapis.com/arrow.flight.protocol.sql." + name
    return field(1, url) + field(2, b"".join(field(*each) for each in fields))
