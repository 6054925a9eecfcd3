"""Every definition that the catalog shows computes its view's rows, whatever has happened to the sources."""

import psycopg
import pytest
from view_session import in_new_schema

pytestmark = pytest.mark.cluster(size=1)
QUERIES = {
    "total": "select sum(n)::bigint as total from t",
    "star": "select * from t",
    "hidden": "select id + 1 as later, later * 2 as twice from t",
    "joined": "select id, label from t join u using (k)",
}
MIGRATIONS = [
    "alter table t add later int default 7",
    "alter table t add label text default 'other'",
    "alter table t rename n to former",
    "alter table t add n int default 500",
    "alter table t rename to moved",
]


def test_shown_definitions_follow_migrations(cluster, table):
    (node,) = cluster.nodes
    with in_new_schema(node, table) as db, psycopg.connect(f"postgresql://u@{node.endpoint}/marble", autocommit=True) as wire:
        db.fill(5)
        db.run("create table u as select 1::bigint as k, 'one' as label")
        for name, query in QUERIES.items():
            db.create(name, query)
        for migration in MIGRATIONS:
            db.run(migration)
            shown = dict(wire.execute("select matviewname, definition from pg_matviews"))
            for name in QUERIES:
                assert shown[name] == db.status(name)["query"]
                assert db.sql(shown[name]) == db.refreshed(name), (migration, shown[name])
            assert (shown["total"] == QUERIES["total"]) == (migration in MIGRATIONS[:2])
