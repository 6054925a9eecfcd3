"""ON CONFLICT, OR IGNORE and OR REPLACE on tables with UNIQUE constraints, beside DuckDB."""

import adbc_driver_flightsql.dbapi as adbc
import duckdb
import pytest
from rig.sql import REFUSED, sql

KEY_AND_UNIQUE = "(k int primary key, u int unique, v int default 7)"
ONLY_UNIQUE = "(k int, u int unique, v int default 7)"
CONFLICTS = [
    "insert or ignore into {} values (3, 10, 1), (4, 40, 1), (2, 50, 1), (5, null, 1), (6, null, 1) returning k",
    "insert into {} values (3, 10, 1), (4, 40, 1) on conflict (u) do nothing returning *",
    "insert into {} values (1, 30, 1) on conflict (u) do nothing",
    "insert into {} values (3, 10, 1), (4, 40, 2) on conflict (U) do update set v = v + excluded.v + 1 returning *, k + 1 as l",
    "insert into {} as a (k, u) values (3, 10), (4, 20) on conflict (u) do update set v = excluded.v where a.k = 1",
    "insert into {} values (3, 10, 1) on conflict (u) do update set k = excluded.k, u = 77",
    "insert into {} values (3, 10, 1) on conflict (u) do update set u = 20",
    "insert into {} values (3, null, 1), (4, null, 1) on conflict (u) do update set v = 1",
    "insert into {} values (1, 30, 1) on conflict (u) do update set v = 1",
    "insert into {} values (1, 20, 1) on conflict (k) do update set u = excluded.u",
    "insert into {} values (1, 30, 1) on conflict (k) do update set k = 9",
    "insert into {} values (3, 10, 1) on conflict do update set v = 5",
    "insert into {} values (3, 10, 1) on conflict (v) do nothing",
    "insert or replace into {} values (3, 10, 1), (4, null, 1), (5, null, 1)",
    "insert or replace into {} (u, k) values (10, 8)",
]


@pytest.mark.parametrize("columns", [KEY_AND_UNIQUE, ONLY_UNIQUE])
def test_conflicts_are_resolved_as_in_duckdb(make_cluster, table, columns):
    node = make_cluster(size=1).nodes[0]
    with duckdb.connect() as peer:

        def outcome(run, statement):
            run(f"delete from {table}")
            run(f"insert into {table} values (1, 10, 0), (2, 20, 0)")
            try:
                result = run(statement.format(table))
            except (*REFUSED, duckdb.Error):
                result = "refused"
            return result, run(f"from {table}")

        sides = (lambda text: sql(node, text), lambda text: sorted(peer.execute(text).fetchall(), key=repr))
        for run in sides:
            run(f"create table {table} {columns}")
        for statement in CONFLICTS:
            ours, theirs = (outcome(run, statement) for run in sides)
            assert ours == theirs, statement


@pytest.mark.parametrize("columns", [KEY_AND_UNIQUE, ONLY_UNIQUE])
def test_a_driver_upserts_by_a_unique_column_in_a_schema(make_cluster, columns):
    node = make_cluster(size=1).nodes[0]
    with adbc.connect(node.location, autocommit=True) as connection, connection.cursor() as cursor:
        cursor.execute("create schema s")
        cursor.execute(f"create table s.t {columns}")
        cursor.execute("create index by_v on s.t (v)")
        upsert = "insert into s.t values (?, ?, 1) on conflict (u) do update set v = t.v + ?"
        cursor.executemany(upsert, [(1, 10, 5), (2, 10, 5), (3, 30, 5)])
        cursor.executemany("insert or ignore into s.t values (?, ?, 0)", [(4, 30), (5, 50), (6, 50)])
        with pytest.raises(adbc.Error, match="there is no index"):
            cursor.execute("drop index by_v")
        cursor.execute("drop index s.by_v")
    assert sql(node, "from s.t") == [(1, 10, 6), (3, 30, 1), (5, 50, 0)]
