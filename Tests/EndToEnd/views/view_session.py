"""A SQL session for the tests of materialized views. It compares each view with the query that created it."""

import contextlib
import json
from collections import Counter
from collections.abc import Iterator
from fnmatch import fnmatchcase
from typing import Any

import pyarrow as pa
import pytest
from pyarrow import flight
from rig.client import TIMEOUT, act, connected, read_system
from rig.cluster import Node
from rig.processes import wait_until
from rig.sql import REFUSED, changes, rows_of

TOTALS = "select k, count(*) as c, sum(n) as total, max(n) as top from t group by k"
OFTEN = "with (refresh_interval = '20 milliseconds')"
#: After `Session.hold`, only `REFRESH` advances such a view.
RARELY = "with (refresh_interval = '30 days')"

Row = tuple[Any, ...]


class Session:
    """Its methods accept the names of one schema."""

    def __init__(self, node: Node, client: flight.FlightClient, schema: str, queries: dict[str, str]) -> None:
        self.node, self.client, self.schema, self.queries = node, client, schema, queries
        self.options: flight.FlightCallOptions = TIMEOUT

    def on(self, node: Node) -> contextlib.AbstractContextManager["Session"]:
        """Another session with the same schema and views."""
        return session(node, self.schema, self.queries)

    def stored(self, name: str) -> str:
        return name if self.schema == "main" else f"{self.schema}.{name}"

    def query(self, statement: str, **keys: object) -> pa.Table:
        return self.client.do_get(flight.Ticket(json.dumps({"sql": statement, **keys})), self.options).read_all()

    def sql(self, statement: str, **keys: object) -> list[Row]:
        return list(rows_of(self.query(statement, **keys)))

    def run(self, *statements: str) -> None:
        for statement in statements:
            self.query(statement)

    def refuses(self, statement: str, pattern: str) -> None:
        with pytest.raises(REFUSED, match=pattern):
            self.query(statement)

    def fill(self, count: int = 30, key: str = "primary key", clauses: str = "") -> None:
        """Creates the table `t`, which `TOTALS` reads."""
        self.run(
            f"create table t (id bigint {key}, k bigint, n bigint, note varchar) {clauses}",
            f"insert into t select range, range % 3, range, range::varchar from range({count})",
        )

    def change(self) -> None:
        """Inserts, updates and deletes rows of `t`."""
        self.run(
            "insert into t (id, k, n) select (select coalesce(max(id), 0) from t) + 1 + range, range, 7 from range(5)",
            "update t set n = n - 3 where id % 4 = 1",
            "delete from t where id = (select arg_max(id, n) from t)",
        )

    def create(self, name: str = "v", query: str = TOTALS, clauses: str = "", verb: str = "create") -> None:
        self.run(f"{verb} materialized view {name} {clauses} as {query}")
        self.queries[name] = query

    def replace(self, name: str, query: str, clauses: str = "") -> None:
        self.create(name, query, clauses, "create or replace")

    def refreshed(self, name: str = "v") -> list[Row]:
        self.run(f"refresh materialized view {name}")
        return self.sql(f"from {name}")

    def check(self, *names: str) -> None:
        """Refreshes some views, by default all, and compares them with their queries."""
        for name in names or self.queries:
            assert self.refreshed(name) == self.sql(self.queries[name]), name

    def wait_equal(self) -> None:
        """Waits for the background refreshes of all views."""
        for name, query in self.queries.items():
            self.wait_state("current", name)
            assert self.sql(f"from {name}") == self.sql(query), name

    def hold(self, change: str) -> None:
        """Has a single node start the refresh intervals of its views."""
        self.run(change)
        self.check()

    def statuses(self) -> list[dict[str, Any]]:
        rows = read_system(self.node, "materialized_views").to_pylist()
        return [row for row in rows if row["view"].startswith(self.stored(""))]

    def status(self, name: str = "v") -> dict[str, Any]:
        (status,) = (row for row in self.statuses() if row["view"] == self.stored(name))
        return status

    def wait_state(self, state: str, name: str = "v") -> None:
        wait_until(lambda: self.status(name)["state"] == state, 60, f"view {name} is {state}")

    def wait_count(self, table: str, count: int) -> None:
        wait_until(lambda: self.sql(f"select count(*) from {table}") == [(count,)], 60, f"{table} has {count} rows")

    def indexes(self, table: str) -> list[list[str]]:
        """The columns of each index."""
        (found,) = (each for each in act(self.node, "tables")["tables"] if each["name"] == self.stored(table))
        return sorted(each["columns"] for each in json.loads(found.get("options", {}).get("indexes", "[]")))

    def changes(self, table: str, after: int) -> list[Row]:
        """The values and the operation of each change, in order."""
        return [tuple(row.values())[:-1] for row in changes(self.node, self.stored(table), after=after).to_pylist()]

    def flush(self, table: str) -> None:
        """Moves all rows of a table on a single node to files."""
        ((count,),), name = self.sql(f"select count(*) from {table}"), self.stored(table)
        act(self.node, "compact", {"table": name})
        wait_until(lambda: sum(each["live_rows"] for each in files(self.node, name)) == count, 60, "rows are in files")


def bag(rows: list[Row]) -> Counter[str]:
    """An average may differ in its last digits, and either zero may represent a group."""
    # The addend keeps fractions such as 727/1024 from being ties.
    return Counter(repr([round(each + 3.14e-11, 9) + 0.0 if isinstance(each, float) else each for each in row]) for row in rows)


def files(node: Node, pattern: str) -> list[dict[str, Any]]:
    return [row for row in read_system(node, "sstables").to_pylist() if fnmatchcase(row["table"], pattern)]


@contextlib.contextmanager
def session(node: Node, schema: str = "main", queries: dict[str, str] | None = None) -> Iterator[Session]:
    with connected(node) as client:
        db = Session(node, client, schema, {} if queries is None else queries)
        if schema != "main":
            db.run(f"use {schema}")
        yield db


@contextlib.contextmanager
def in_new_schema(node: Node, schema: str) -> Iterator[Session]:
    """Drops the schema afterward, so that its views don't affect other tests."""
    act(node, "sql", {"sql": f"create schema {schema}"})
    try:
        with session(node, schema) as db:
            yield db
    finally:
        act(node, "sql", {"sql": f"drop schema if exists {schema} cascade"})
