"""The statements of the `dimensions` benchmark. Each dimension yields steps for a size: a name, and a statement."""

import datetime
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from decimal import Decimal
from typing import Any

START = datetime.datetime(2026, 1, 1)


@dataclass(frozen=True)
class Step:
    #: None for a preparation, which is not reported.
    name: str | None
    sql: str
    params: Sequence[Any] = ()
    #: Whether `params` holds the rows of an `executemany`.
    is_many: bool = False
    #: Whether the statement is only prepared, as by a driver.
    is_prepared: bool = False


Load = Callable[[int], Iterator[Step]]


def listed(template: str, count: int, separator: str = ", ") -> str:
    """The template for each number below `count`, in place of `#`."""
    return separator.join(template.replace("#", str(number)) for number in range(count))


def keyed_table() -> Iterator[Step]:
    yield Step(None, "create table t (id bigint primary key, v bigint, at_time timestamp)")
    yield Step(None, "insert into t select range, range, null from range(10)")


def table_use() -> Iterator[Step]:
    """Everyday statements on a table `t` with the columns `id` and `v`."""
    yield Step("insert", "insert into t (id, v) values (1, 1)")
    yield Step("insert … select", "insert into t (id, v) select 2, 2")
    yield Step("select", "select * from t where v > 0")
    yield Step("update", "update t set v = v * 3 where v > 1")
    yield Step("upsert", "insert into t (id, v) values (1, 5) on conflict (id) do update set v = excluded.v")
    yield Step("describe", "describe t")
    yield Step("catalog", "from information_schema.columns, (select count(*) from duckdb_constraints())")
    yield Step("add column", "alter table t add column note varchar")


def table_with(definitions: str) -> Iterator[Step]:
    yield Step("create", f"create table t (id bigint primary key, v bigint, {definitions})")
    yield from table_use()


def columns(count: int) -> Iterator[Step]:
    yield from table_with(listed("c# integer", count))
    yield Step("insert all", f"insert into t (id, {listed('c#', count)}) values (7, {listed('#', count)})")
    yield Step("select by key", f"select {listed('c#', count)} from t where id = 7")


def typed_columns(count: int) -> Iterator[Step]:
    yield Step(None, "create type mood as enum ('low', 'high')")
    yield from table_with(listed("a# mood, b# interval", count // 2))


def assigned_columns(count: int) -> Iterator[Step]:
    yield Step(None, f"create table t (id bigint primary key, {listed('c# integer', count)})")
    yield Step(None, "insert into t (id) values (1)")
    yield Step("by key", f"update t set {listed('c# = #', count)} where id = 1")
    yield Step("expressions", f"update t set {listed('c# = c# * 2', count)} where id > 0")
    yield Step("parameters", f"update t set {listed('c# = ?', count)} where id > 0", range(count))
    yield Step("prepare", f"update t set {listed('c# = ?', count)} where id > 0", is_prepared=True)
    copies = listed("c# = excluded.c#", count)
    yield Step("upsert", f"insert into t (id) values (1) on conflict do update set {copies}")
    yield Step("merge", f"merge into t using t s on t.id = s.id when matched then update set {listed('c# = 1', count)}")


def parameters(count: int) -> Iterator[Step]:
    yield from keyed_table()
    query = f"select id from t where at_time > ? - interval 1 day and id in ({listed('?', count)})"
    numbered = ", ".join(f"${number + 1}" for number in range(count))
    yield Step("query", query, [START, *range(count)])
    yield Step("prepare", query + " limit 5", is_prepared=True)
    yield Step("numbered, in a change", f"delete from t where v - 99999 in ({numbered})", range(count))
    yield Step("insert with casts", f"insert into t (id) values {listed('(? + 100)', count)}", range(count))


def in_items(count: int) -> Iterator[Step]:
    yield from keyed_table()
    yield Step("keys", f"from t where id in ({listed('#', count)})")
    yield Step("delete", f"delete from t where v in ({listed('10#', count)})")


def values_rows(count: int) -> Iterator[Step]:
    yield from keyed_table()
    yield Step("literals", f"insert into t values {listed('(-1#, 1, null)', count)}")
    yield Step("expressions", f"insert into t values {listed('(1#, 1 + 1, now())', count)}")
    yield Step("upsert", f"insert into t values {listed('(1#, 3, null)', count)} on conflict do update set v = 3")


def parameter_rows(count: int) -> Iterator[Step]:
    yield from keyed_table()
    plain = [(-number - 1, number, START) for number in range(count)]
    cast = [(number + 10, Decimal(number), "2026-01-01") for number in range(count)]
    yield Step("insert", "insert into t values (?, ?, ?)", plain, is_many=True)
    yield Step("insert with casts", "insert into t values (?, ?, ?)", cast, is_many=True)
    yield Step("update with casts", "update t set v = $2, at_time = $3 where id = $1", cast, is_many=True)
    upsert = "insert into t values (?, ?, ?) on conflict do update set v = excluded.v"
    yield Step("upsert", upsert, cast, is_many=True)


def common_tables(count: int) -> Iterator[Step]:
    yield from keyed_table()
    chain = ", ".join(f"q{number + 1} as (from q{number})" for number in range(count))
    yield Step("chained", f"with q0 as (from t), {chain} from q{count}")
    yield Step("united", f"with {listed('q# as (from t)', count)} {listed('from q#', count, ' union all ')}")


def joined_tables(count: int) -> Iterator[Step]:
    yield from keyed_table()
    for number in range(count):
        yield Step(None, f"create table j{number} as select 1 as id")
    yield Step("select", f"select count(*) from t {listed('left join j# on j#.id = t.id', count, ' ')}")


def view_use(last: str) -> Iterator[Step]:
    yield Step("select", f"from {last}")
    yield Step("catalog", "from information_schema.columns")
    yield Step(None, "alter table t add column note varchar")
    yield Step("catalog after ALTER", "from information_schema.columns")
    yield Step(None, "create table unrelated (id integer)")
    yield Step("catalog after other DDL", "from information_schema.columns")


def views(count: int) -> Iterator[Step]:
    yield from keyed_table()
    for number in range(count):
        yield Step(None, f"create view v{number} as select id from t")
    yield Step("create", "create view last as select id from t")
    yield from view_use("last")


def view_depth(count: int) -> Iterator[Step]:
    yield from keyed_table()
    yield Step(None, "create view v1 as select id from t")
    for number in range(1, count):
        yield Step("create" if number == count - 1 else None, f"create view v{number + 1} as select id from v{number}")
    yield from view_use(f"v{count}")


def enum_labels(count: int) -> Iterator[Step]:
    yield Step("create type", f"create type town as enum (select 't' || range from range({count}))")
    yield from table_with("place town")
    rows = [(number + 10, f"t{number}") for number in range(count)]
    yield Step("a row for each label", "insert into t (id, place) values (?, ?)", rows, is_many=True)


def checks(count: int) -> Iterator[Step]:
    yield from table_with(listed("check (v > -#)", count))


def computed_checks(count: int) -> Iterator[Step]:
    yield from table_with(listed("check (abs(v) + # > 0)", count))


def defaults(count: int) -> Iterator[Step]:
    yield from table_with(listed("c# integer default #", count))


def computed_defaults(count: int) -> Iterator[Step]:
    yield from table_with(listed("c# integer default abs(#)", count))


def indexes(count: int) -> Iterator[Step]:
    yield Step(None, f"create table t (id bigint primary key, v bigint, {listed('c# integer', count)})")
    for number in range(count):
        yield Step("create index" if number == count - 1 else None, f"create index i{number} on t (c{number})")
    yield from table_use()


def unique_constraints(count: int) -> Iterator[Step]:
    yield from table_with(listed("c# integer unique", count))
    yield Step("insert or ignore", "insert or ignore into t (id, v) values (1, 1)")


def merge_clauses(count: int) -> Iterator[Step]:
    yield from keyed_table()
    clauses = listed("when matched and s.v = # then update set v = #", count, " ")
    yield Step("merge", f"merge into t using t s on t.id = s.id {clauses}")


def statement_bytes(count: int) -> Iterator[Step]:
    yield from keyed_table()
    yield Step("string", f"select length('{'x' * count}') as n from t")
    yield Step("comment", f"update t set v = v * 2 /* {'x' * count} */ where v > 0")
    yield Step("select list", f"select {listed('t.v + # as c#', count // 100)} from t")


#: The load of each dimension, and its usual size.
DIMENSIONS: dict[str, tuple[Load, int]] = {
    "columns": (columns, 100),
    "typed columns": (typed_columns, 50),
    "assigned columns": (assigned_columns, 50),
    "parameters": (parameters, 300),
    "IN items": (in_items, 500),
    "VALUES rows": (values_rows, 300),
    "executemany rows": (parameter_rows, 100),
    "CTEs": (common_tables, 10),
    "joined tables": (joined_tables, 5),
    "views": (views, 10),
    "view depth": (view_depth, 5),
    "ENUM labels": (enum_labels, 500),
    "checks": (checks, 30),
    "computed checks": (computed_checks, 30),
    "defaults": (defaults, 30),
    "computed defaults": (computed_defaults, 30),
    "indexes": (indexes, 10),
    "unique constraints": (unique_constraints, 10),
    "MERGE clauses": (merge_clauses, 10),
    "statement bytes": (statement_bytes, 20_000),
}
