"""`pg_table_size` and its relatives return what one replica stores, on any node."""

import psycopg
import pytest
from rig.client import act, read_system
from rig.commands import marble
from rig.grants import SharedCluster
from rig.processes import wait_until
from wire import url

PASSWORD = "correct horse"
ROWS = "select range, md5(range::varchar) from range(20000)"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    shared = SharedCluster(tmp_path_factory.mktemp("sizes"), size=1)
    for user in (["owner", "--role=admin"], ["viewer", "--role=reader", "--on=main.shown"]):
        marble("password", *user, "--file", shared.list, input=PASSWORD + "\n")
    with shared:
        yield shared


def connect(cluster, user="owner"):
    return psycopg.connect(url(cluster.nodes[0], user), password=PASSWORD, autocommit=True)


def sizes(db, name):
    calls = ", ".join(f"pg_{kind}_size(%(name)s)" for kind in ("relation", "table", "indexes", "total_relation"))
    return db.execute(f"select {calls}", {"name": name}).fetchone()


def files(node, table):
    return [each for each in read_system(node, "sstables").to_pylist() if each["table"] == table]


def test_sizes_are_those_of_the_files_and_include_the_stages_of_a_view(cluster):
    (node,) = cluster.nodes
    with connect(cluster) as db:
        db.execute(f"create table t (id bigint primary key, note text); create index notes on t (note); insert into t {ROWS}")
        assert sizes(db, "t")[0] > 20000 * 40
        act(node, "compact", {"table": "t"})
        wait_until(lambda: sizes(db, "notes")[0], 60, "the index has a file")
        stored = sum(each["bytes"] for each in files(node, "t"))
        indexed = sizes(db, "notes")[0]
        assert sizes(db, "t") == (stored, stored, indexed, stored + indexed)
        db.execute("create materialized view v as select id % 100 as k, count(*) from t group by k")
        own, staged, _, total = sizes(db, "v")
        assert 0 < own < staged <= total == db.execute("select stored_bytes from marble.materialized_views").fetchone()[0]
        db.execute("create view plain as from t; create temp table scratch as select 1 as n")
        assert sizes(db, "plain") == (0, 0, 0, 0) and sizes(db, "scratch")[0] > 0


def test_a_caller_sees_only_the_sizes_of_what_it_may_read(cluster):
    with connect(cluster) as root, connect(cluster, "viewer") as db:
        root.execute("create table shown as select 1 as n; create table hidden as select 1 as n")
        (oid,) = root.execute("select oid from pg_class where relname = 'hidden'").fetchone()
        found = db.execute(f"select pg_table_size({oid}), pg_database_size(current_database()), pg_relation_size('shown', 'fsm')")
        assert found.fetchone() == (None, sizes(root, "shown")[3], 0)
        with pytest.raises(psycopg.Error, match="does not exist"):
            sizes(db, "hidden")


def test_sizes_are_printed_as_in_postgresql(cluster):
    texts = {0: "0 bytes", 10239: "10239 bytes", 10752: "11 kB", 10485247: "10239 kB", 10485248: "10 MB", -(20 << 30): "-20 GB"}
    with connect(cluster) as db:
        assert dict(db.execute(f"select n, pg_size_pretty(n) from unnest({list(texts)}) t(n)").fetchall()) == texts
        assert db.execute("select pg_size_pretty(null), pg_size_pretty(sum(n)) from range(3) t(n)").fetchone() == (None, "3 bytes")


@pytest.mark.slow
def test_every_node_counts_each_shard_once(distributed_cluster):
    nodes = distributed_cluster.nodes
    with psycopg.connect(url(nodes[0]), autocommit=True) as db:
        for name, key, rows in (("whole", "", ""), ("parted", "partitioned by (id)", "partitioned by (*)")):
            db.execute(f"create table {name} (id bigint primary key, note text) {key}; insert into {name} {ROWS}")
            db.execute(f"create materialized view {name}_view {rows} as select note, count(*) from {name} group by note")
            act(nodes[0], "compact", {"table": name})
    wait_until(lambda: all(files(node, "whole") and files(node, "parted") for node in nodes), 60, "the rows are in files")
    for node in nodes:
        with psycopg.connect(url(node), autocommit=True) as db:
            assert sizes(db, "parted") == pytest.approx(sizes(db, "whole"), rel=0.2)
            parted, whole = (int(size) for (size,) in db.execute("select stored_bytes from marble.materialized_views"))
            assert parted == pytest.approx(whole, rel=0.2)
