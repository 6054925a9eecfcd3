"""ON CONFLICT and OR IGNORE on tables with UNIQUE constraints, through a driver."""

import adbc_driver_flightsql.dbapi as adbc
import pytest
from rig.sql import sql

pytestmark = pytest.mark.cluster(size=1)

KEY_AND_UNIQUE = "(k int primary key, u int unique, v int default 7)"
ONLY_UNIQUE = "(k int, u int unique, v int default 7)"


@pytest.mark.parametrize("columns", [KEY_AND_UNIQUE, ONLY_UNIQUE])
def test_a_driver_upserts_by_a_unique_column_in_a_schema(cluster, columns):
    node = cluster.nodes[0]
    sql(node, "drop schema if exists s cascade")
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
