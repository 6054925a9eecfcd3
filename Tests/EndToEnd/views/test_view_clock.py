"""Incremental views that read `now()`: their time, their silence while idle, and their failover."""

import datetime
import sys

import pytest
from rig.client import read_system
from rig.clocks import set_ahead
from rig.commits import last_index
from view_session import OFTEN, RARELY, in_new_schema, session

KEPT = "with (refresh_interval = '100 ms', keep_changes = '1 hour')"
OPEN = "select id from t where ends > now()"
preloads = pytest.mark.skipif(sys.platform != "linux", reason="preloads a library")


@pytest.fixture
def db(cluster, table):
    with in_new_schema(cluster.followers()[0], table) as own:
        fill(own)
        yield own


def fill(db):
    db.run("create table t as select range as id, now() + interval 1 hour as ends, '1' as note from range(100)")


def add(db, seconds, note="1"):
    """Adds the row -1, which leaves `OPEN` after some time."""
    db.run(f"insert into t values (-1, now() + interval {seconds} seconds, '{note}')")


def wait_ended(db):
    db.wait_count("t where id = -1 and ends > now()", 0)


def view_entry_count(node, after):
    """The number of refreshes and reports in the log."""
    last_index(node)
    return sum(row["index"] > after and b"marble.view." in row["payload"] for row in read_system(node, "log").to_pylist())


def test_a_subscriber_gets_only_the_rows_that_enter_or_leave(db):
    db.create("v", OPEN, KEPT)
    db.create("ended", "select id from t where ends <= now()", KEPT)
    start = last_index(db.node)
    add(db, 3)
    db.wait_count("ended", 1)
    db.check()
    assert db.changes("ended", start) == [(-1, "upsert")]
    # A stalled machine can miss the row's whole stay.
    assert db.changes("v", start) in ([(-1, "upsert"), (-1, "delete")], [])
    status = db.status()
    assert status["builds"] == 1
    assert db.sql("from v") == db.sql(OPEN.replace("now()", f"timestamptz '{status['clock_time']}'"))


def test_idle_views_log_nothing_and_are_current_on_every_node(cluster, db):
    # The row outlasts two probes of the other nodes, and changes no result.
    add(db, 8)
    db.create("v", f"{OPEN} and id >= 0", KEPT)
    db.create("top", "select max(id) from t where ends > now()", KEPT)
    db.create("reader", "select count(*) from v", KEPT)
    db.check()
    start = last_index(db.node)
    assert view_entry_count(db.node, 0) > 0
    wait_ended(db)
    for node in cluster.nodes:
        with db.on(node) as own:
            own.wait_equal()
            own.run("set wait_for_views = true")
            own.check()
    assert view_entry_count(db.node, start) == 0


def test_refresh_brings_a_diamond_to_one_time(db):
    db.run("insert into t select -1, now() + to_milliseconds(range * 5), '' from range(1000)")
    db.create("open", "select count(*) as x from t where ends > now()", OFTEN)
    db.create("ended", "select count(*) as y from t where ends <= now()", RARELY)
    db.create("v", "select x, y from open, ended", "with (refresh_interval = '29 days')")
    ended = 0
    while ended < 1000:
        ((ended,),) = db.sql(db.queries["ended"])
        ((x, y),) = db.refreshed()
        assert x + y == 1100 and y >= ended


def test_a_view_that_time_breaks_reports_that_and_recovers(db):
    db.create("v", "select note::int as number from t where ends <= now()", OFTEN)
    add(db, 1, "n/a")
    db.wait_state("failed")
    assert "n/a" in db.status()["error"]
    db.run("update t set note = '7' where id = -1")
    db.wait_count("v", 1)
    db.wait_equal()


def test_a_final_window_waits_for_its_rollup(db):
    db.run("create table raw (taken timestamptz, reading varchar)")
    sums = "select time_bucket(interval 1 second, taken) as bucket, sum(reading::int)::int as n from raw group by all"
    db.create("sums", sums, "with (freeze_after = '1 hour', refresh_interval = '30 days')")
    db.create("v", "select n from sums where bucket < now() - interval 5 seconds", KEPT)
    start = last_index(db.node)
    db.run("insert into raw values (now(), '1')", "refresh materialized view sums")
    db.run("insert into raw select taken, unnest(['2', 'n/a']) from raw")
    db.wait_count("raw where taken < now() - interval 6 seconds", 3)
    assert (db.sql("from v"), db.status()["state"]) == ([], "behind")
    db.run("delete from raw where reading = 'n/a'")
    assert db.refreshed() == [(3,)]
    assert db.changes("v", start) == [(3, "upsert")]


def test_a_volatile_full_refresh_waits_for_its_rollup(db):
    db.run("create table raw (taken timestamptz, reading varchar)")
    sums = "select time_bucket(interval 1 second, taken) as bucket, sum(reading::int)::int as n from raw group by all"
    db.create("sums", sums, "with (freeze_after = '1 hour', refresh_interval = '30 days')")
    db.create("v", "select n, now() as seen from sums", "with (refresh = 'full', refresh_interval = '30 days')")
    db.run("insert into raw values (now(), '1')")
    before = db.refreshed()
    db.run("insert into raw select taken, 'n/a' from raw")
    db.refuses("refresh materialized view v", "n/a")
    # This follows the round that has failed.
    db.refuses("refresh materialized view sums", "n/a")
    assert db.sql("from v") == before
    db.run("delete from raw where reading = 'n/a'", "refresh materialized view v")
    db.run("alter materialized view v set (refresh_interval = '100 ms')", "insert into raw select taken, '2' from raw")
    db.wait_count("v where n = 3", 1)


def test_the_clock_of_a_full_refresh_precedes_the_snapshot_of_its_rollup(db):
    db.run("create table raw as select now() as taken")
    db.create("counts", "select date_trunc('day', taken) as day, count(*) as n from raw group by all", "with (freeze_after = '1 day')")
    clocks = "now(), current_timestamp as keyword, ago(interval 1 hour) + interval 1 hour as earlier, localtimestamp::timestamptz as plain"
    query = f"select {clocks}, current_date = today() as same, named.current_date from counts, (select current_date) named"
    db.create("v", query, "with (refresh = 'full', refresh_interval = '30 days')")
    db.run("insert into raw values (now())")
    ((before,),) = db.sql("select now()")
    ((*times, is_same, _),) = db.refreshed()
    assert is_same and len(set(times)) == 1
    assert before <= times[0] <= db.status()["refreshed_at"]


def test_an_idle_view_does_not_hold_back_expiry_for_its_rollup(db):
    db.run("create table raw (taken timestamptz) with (retention = '200 ms', retention_column = 'taken')")
    db.create("v", "select taken from raw where taken > now() - interval 1 hour")
    counts = "select time_bucket(interval 100 milliseconds, taken) as bucket, count(*) as n from v group by all"
    db.create("counts", counts, "with (freeze_after = '1 ms')")
    db.run("insert into raw values (now() + interval 2 seconds)")
    db.wait_count("raw", 0)
    assert [count for _, count in db.refreshed("counts")] == [1]


def test_another_node_takes_over_an_idle_view(make_cluster):
    cluster = make_cluster()
    with session(cluster.nodes[0]) as db:
        fill(db)
        db.create("v", "select id from t where ends <= now()", OFTEN)
        add(db, 4)
        db.wait_state("current")
        owner = cluster.nodes[db.status()["node"] - 1]
    owner.kill()
    with db.on(cluster.leader()) as survivor:
        survivor.wait_count("v", 1)
        survivor.wait_equal()


@pytest.mark.slow
def test_another_node_takes_over_while_a_slower_upstream_view_is_behind(make_cluster):
    cluster = make_cluster()
    with session(cluster.nodes[0]) as db:
        fill(db)
        db.create("copied", "from t", RARELY)
        db.create("v", "select id from copied where ends <= now()", OFTEN)
        add(db, 0)
        db.wait_count("v", 1)
        owner = cluster.nodes[db.status()["node"] - 1]
    owner.kill()
    with db.on(cluster.leader()) as survivor:
        add(survivor, 0)
        survivor.wait_count("v", 2)


@preloads
def test_a_clock_that_steps_back_changes_nothing(make_cluster):
    cluster = make_cluster(size=1, start=False)
    (node,) = cluster.nodes
    set_ahead(node, 600)
    cluster.start()
    with session(node) as db:
        fill(db)
        add(db, 0)
        db.create("v", OPEN, OFTEN)
        time = db.status()["clock_time"]
    node.terminate()
    node.wrapper = []
    node.start()
    with db.on(node) as db:
        assert len(db.sql(OPEN)) == 101
        db.run("delete from t where id = 0")
        assert (len(db.refreshed()), db.status()["clock_time"]) == (99, time)
        db.replace("v", OPEN)
        assert (len(db.refreshed()), db.status()["clock_time"]) == (99, time)
        db.run("truncate t")
        add(db, 60)
        assert (db.refreshed(), db.status()["clock_time"]) == ([], time)


@preloads
def test_one_fast_clock_does_not_move_a_view_into_the_future(make_cluster):
    cluster = make_cluster(start=False)
    fast, other, _ = cluster.nodes
    set_ahead(fast, 86_400)
    cluster.start()
    with session(other) as db, db.on(fast) as own:
        fill(db)
        own.create("v", OPEN, OFTEN)
        assert len(own.refreshed()) == 100
        assert own.status()["clock_time"] <= datetime.datetime.now(datetime.UTC)
