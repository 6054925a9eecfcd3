"""The views, rollups, holds and idempotency keys that 0.5.0 stored continue, on its five killed nodes and from backups."""

import json
import subprocess

import psycopg
import pyarrow as pa
import pytest
import released_pipelines as stored
from released_pipelines import applied, as_text, lines, post, records, rows, undelivered, wire_session
from rig import sparse_files
from rig.client import write
from rig.commands import at, marble
from rig.commits import restored
from rig.postgres import Postgres, program
from rig.processes import ROOT, wait_until
from rig.sql import sql

TIME = "if(i % 3 = 0, timestamp '2500-01-01', timestamp '2020-01-01') + to_minutes(i * 37 % 600)"
TAG = "['a_', 'A_', 'ab', 'é'][i % 4 + 1] || i % 3"
CHANGES = [
    f"insert or replace into e select 7 * i, i % 5, {TIME}, if(i % 9 = 0, null, i * 83 % 1000), i * 1.5, {TAG} from range(90) t(i)",
    "delete from e where v in (select min(v) from e group by u union select max(v) from e group by u)",
    f"insert or replace into prices select i, {TIME}, i from range(6) t(i)",
    f"insert or replace into people select i, {TAG} from range(3) t(i)",
    f"insert or replace into timers select i, {TIME}, i from range(8) t(i)",
    "insert or replace into orders (id, v) select 3 * i, i from range(12) t(i)",
    "delete from orders where id % 4 = 1",
    "insert or replace into parts select 3 * i, i from range(12) t(i)",
    "delete from log where v = 3",
    "update renamed set total = total + 1 where k < 9",
    "delete from large where id = 1",
]


def check_state(node, expected, names=stored.STATE):
    for name in names:
        assert rows(node, stored.STATE[name]) == expected["state"][name], name


def check_held_changes(node, expected):
    for sink in stored.HOLDS:
        found = lines(map(str, change.values()) for change in undelivered(node, sink))
        assert found == expected["state"][f"changes of {sink}"], sink


def check_views(node, recorded, views=stored.VIEWS):
    """Each view equals its recorded rows, or otherwise its query."""
    with wire_session(node) as session:
        for view in views:
            if view not in stored.PLAIN_VIEWS:
                records(node, f"refresh materialized view {view}")
            found = rows(node, f"from {view}")
            assert found == (recorded[view] if view in recorded else rows(node, stored.VIEWS[view])), view
            if view in stored.WIRE_VIEWS:
                assert lines(session.execute(as_text(f"select * from {view}"))) == found, view


def repeat_requests(node, expected):
    for target, body, headers in stored.UPLOADS:
        assert post(node, target, body, headers) == (200, True)
        assert post(node, target, body + " ", headers)[0] == 422
    marble("import", "imported", "-", *at(node), input=stored.IMPORTED_FILE)
    check_state(node, expected, ["clicks", "hooks", "imported"])
    assert post(node, stored.WEBHOOK, '{"n": 4}', {"X-Delivery": "new"}) == (200, False)


def continue_rollups(node, expected):
    sql(node, "insert into old values ('2020-01-02', 1000)")
    sql(node, "refresh materialized view yearly")
    check_state(node, expected, stored.ROLLUPS)
    sql(node, "insert into old values ('2500-01-01', 5)")
    sql(node, "refresh materialized view yearly")
    # This names no column, so it requires the stored retention.
    sql(node, "alter table daily set (retention = '400 days')")
    wait_until(lambda: sql(node, "select s from daily") == [(12,)], 120, "the old buckets expire")


def continue_constraints(node):
    """The checks and defaults that a PostgreSQL client defined have the same meaning for every client."""
    with wire_session(node) as session:
        for run in (session.execute, lambda statement: sql(node, statement)):
            run("insert into checked (v, code) values (7, 'a_1')")
            for values in ("6, 'a_1'", "7, 'ab1'"):
                with pytest.raises((pa.ArrowException, psycopg.errors.CheckViolation), match="CHECK"):
                    run(f"insert into checked (v, code) values ({values})")
    assert sql(node, "select count(distinct id) from checked where half * 2 = v and share = 3.5") == [(4,)]


def change_tables(node):
    for table in ("log", "trimmed"):
        # An append of at least 1,024 rows extends the journal's tail.
        write(node, table, pa.record_batch({"v": pa.array([*range(11)] * 100, pa.int32())}))
    for statement in CHANGES:
        sql(node, statement)


def continue_sinks(node, expected, released):
    for sink, table in stored.HOLDS.items():
        assert applied(undelivered(node, sink), expected["delivered"][sink]) == applied(records(node, f"from {table}")), sink
    with Postgres(released, fsync="off") as server:
        url = server.database.url
        subprocess.run([program("psql"), url, "-Xq", "-v", "ON_ERROR_STOP=1", "-f", released / "sink.sql"], check=True)
        marble("sink", "postgres", url, "--table", "orders", "--name", "app", "--once", *at(node))
        assert lines(server.database.sql("select id::text, v::text, note from orders")) == rows(node, "from orders")


@pytest.fixture
def released(tmp_path):
    sparse_files.extract(ROOT / "Tests/EndToEnd/released/1befa78.tar.xz", tmp_path / "released")
    return tmp_path / "released"


@pytest.fixture
def expected(released):
    return json.loads((released / "expected.json").read_text())


def start_nodes(make_cluster, released):
    cluster = make_cluster(start=False, size=5, cluster_id="released")
    cluster.directory.mkdir(parents=True)
    for node in cluster.nodes:
        (released / f"node-{node.number}").rename(node.data_directory)
    return cluster.start()


@pytest.mark.parametrize(
    "views", [["running", "tailed", "followed"], pytest.param(stored.VIEWS, marks=pytest.mark.slow)], ids=["some", "all"]
)
def test_the_nodes_open_whole(make_cluster, released, expected, views):
    first, *_, last = start_nodes(make_cluster, released).nodes
    check_state(first, expected)
    check_held_changes(first, expected)
    check_views(last, expected["views"], views)


@pytest.mark.parametrize("origin", ["backup", *(pytest.param(x, marks=pytest.mark.slow) for x in ("nodes", "new backup"))])
def test_the_pipelines_continue(make_cluster, released, expected, origin):
    if origin == "backup":
        marble("verify", released / "backup")
        cluster = restored(make_cluster, released / "backup").cluster
    else:
        cluster = start_nodes(make_cluster, released)
    if origin == "new backup":
        check_state(cluster.nodes[1], expected)
        marble("backup", released / "new", *at(cluster.nodes[1]))
        cluster.stop()
        cluster = restored(make_cluster, released / "new").cluster
    for node in cluster.nodes:
        check_state(node, expected)
        check_held_changes(node, expected)
    node = cluster.nodes[-1]
    repeat_requests(node, expected)
    continue_rollups(node, expected)
    continue_constraints(node)
    change_tables(node)
    check_views(node, {})
    continue_sinks(node, expected, released)
    if origin != "backup":
        # This plans the stored queries again and rebuilds the views, which takes too long for the quick tier.
        sql(node, "alter table e alter column v type bigint")
        check_views(node, {})
