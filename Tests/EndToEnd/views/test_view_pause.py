"""A paused view keeps its rows, never looks healthy, and is exact after it is resumed."""

import json
from concurrent.futures import ThreadPoolExecutor

import pyarrow as pa
import pytest
from pyarrow import flight
from rig.client import act, read_system
from rig.commands import at, marble
from rig.commits import repeating, restart, restored
from rig.processes import wait_until
from rig.sql import REFUSED
from view_session import OFTEN, RARELY, TOTALS, in_new_schema, session

pytestmark = pytest.mark.cluster(size=1)
#: It lasts for as long as `t` has a large `n`.
ENDLESS = "select id, (select sum(hash(x)) from range(n) r(x)) from t"
FULL = "with (refresh = 'full', refresh_interval = '20 ms')"
PAUSE = "alter materialized view v pause"
RESUME = "alter materialized view v resume"


@pytest.fixture
def db(cluster, table):
    with in_new_schema(cluster.nodes[0], table) as own:
        own.fill(3)
        yield own


def warning(db, name):
    return "".join(json.loads((db.query(f"from {name}").schema.metadata or {}).get(b"marble.notices", "[]")))


def refreshes(db):
    return db.sql("select pid from marble.activity where kind = 'refresh'")


def test_a_paused_view_stops_its_readers_but_not_its_group(db):
    db.create(clauses=OFTEN)
    db.create("chained", "select k, c from v", OFTEN)
    db.create("joined", "select id, c from t join v using (k)", OFTEN)
    db.create("sibling", "select id from t", OFTEN)
    rows = db.sql("from v")
    db.run(PAUSE, PAUSE)
    db.change()
    db.wait_count("sibling", 7)
    db.check("sibling")
    assert db.sql("from v") == rows
    assert [db.status(name)["state"] for name in db.queries] == ["paused", "behind", "behind", "current"]
    assert ["is paused" in warning(db, name) for name in db.queries] == [True, True, True, False]
    db.run("set wait_for_views = true")
    for name in ("v", "chained", "joined"):
        db.refuses(f"refresh materialized view {name}", 'v" is paused.*RESUME')
        db.refuses(f"from {name}", 'wait_for_views.*v" is paused')
    db.run("reset wait_for_views", RESUME, RESUME)
    db.wait_equal()
    assert (db.status()["builds"], warning(db, "joined")) == (1, "")


def test_only_a_materialized_view_can_be_paused(db):
    db.refuses(PAUSE, "no materialized view")
    db.refuses("alter materialized view t pause", "not a materialized view")
    db.refuses(f"{PAUSE} now", "now")
    db.run("alter materialized view if exists v pause")


def test_a_pause_outlasts_changes_of_definitions_but_not_a_replacement(db):
    db.create(clauses=OFTEN)
    db.run(PAUSE, "alter materialized view v set (refresh_interval = '30 ms')", "alter table t alter n type decimal(30, 2)")
    db.refuses("alter materialized view v set (refresh = 'full')", "is paused")
    db.refuses("create materialized view joined as from t join v using (k)", "is paused")
    assert [each["state"] for each in db.statuses()] == ["paused"]
    db.run(RESUME)
    db.check()
    db.run(PAUSE)
    db.create("chained", "select k from v")
    db.replace("v", TOTALS)
    db.change()
    db.check()


@pytest.mark.quick_cases("create")
@pytest.mark.parametrize("work", ["create", "replace", "refresh"])
def test_a_pause_stops_running_work_and_answers_its_client(db, work):
    if work != "create":
        db.create("v", ENDLESS if work == "refresh" else "select id from t", FULL)
    db.run("insert into t (id, n) values (9, 1e15)")
    statement = "refresh materialized view v" if work == "refresh" else f"create or replace materialized view v {FULL} as {ENDLESS}"
    with ThreadPoolExecutor() as pool, db.on(db.node) as other:
        waiting = pool.submit(other.refuses, statement, "paused")
        wait_until(lambda: refreshes(db) and len(db.statuses()) == 1 + (work == "replace"), 60, "the work runs")
        db.run(PAUSE)
        waiting.result()
    wait_until(lambda: not refreshes(db), 60, "the work stops")
    assert {each["state"] for each in db.statuses()} == {"paused"}
    if work == "create":
        db.refuses("select * from v", "paused during its first build")
        with pytest.raises(pa.ArrowKeyError, match="paused during its first build"):
            db.client.do_get(flight.Ticket(json.dumps({"table": db.stored("v")})), db.options).read_all()
    db.run("update t set n = 1", RESUME)
    assert len(db.refreshed()) == 4
    wait_until(lambda: db.sql("from v") == db.sql(ENDLESS), 60, "the view has its rows")


@pytest.mark.slow
def test_a_view_that_reads_the_clock_stands_still(db):
    query = "select id from t where to_timestamp(n) < now()"
    db.create("v", query, OFTEN)
    db.create("sibling", query, OFTEN)
    db.run(PAUSE, "insert into t (id, n) values (9, epoch(now()) + 1)")
    db.wait_count("sibling", 4)
    assert len(db.sql("from v")) == 3
    db.run(RESUME)
    db.wait_count("v", 4)


@pytest.mark.slow
def test_a_view_can_be_paused_while_queries_have_all_slots(make_cluster):
    (node,) = make_cluster(size=1, flags=["--sql-statements-max", "1"]).nodes
    with session(node) as db, ThreadPoolExecutor() as pool:
        db.fill()
        db.create()
        query = pool.submit(act, node, "sql", {"sql": "select sum(hash(range)) from range(1e15::bigint)"})
        (running,) = wait_until(lambda: read_system(node, "statements").to_pylist(), 60, "the query runs")
        db.run(PAUSE)
        assert db.status()["state"] == "paused"
        db.run(RESUME)
        act(node, "cancel_statement", {"id": running["id"]})
        assert isinstance(query.exception(), REFUSED)


@pytest.mark.slow
def test_a_pause_is_replicated_and_survives_restarts_and_backups(make_cluster, tmp_path):
    cluster = make_cluster()
    with session(cluster.followers()[0]) as db:
        db.fill()
        db.create(clauses=OFTEN)
        db.create("sibling", clauses=OFTEN)
        db.create("chained", "from v", RARELY)
        with db.on(cluster.leader()) as writer, repeating(lambda _: writer.change()):
            for node in cluster.nodes * 3:
                with db.on(node) as own:
                    own.run(RESUME, "refresh materialized view chained", PAUSE)
                    rows = own.sql("from v")
        db.change()
    marble("backup", tmp_path / "backup", *at(cluster.leader()))
    restart(cluster)
    nodes = [*cluster.nodes, restored(make_cluster, tmp_path / "backup")]
    for node in nodes:
        with db.on(node) as own:
            own.check("sibling")
            assert (own.status()["state"], own.sql("from v")) == ("paused", rows)
            assert "is paused" in warning(own, "chained") and own.status()["refresh_seconds"] > 0
    for node in nodes[-2:]:
        with db.on(node) as own:
            own.run(RESUME)
            own.check()
            assert own.status()["builds"] == 1


@pytest.mark.slow
@pytest.mark.parametrize("has_rollup", [False, True])
def test_a_view_whose_backlog_exceeds_its_memory_is_rebuilt_unless_a_rollup_reads_it(make_cluster, has_rollup):
    with session(make_cluster(size=1, flags=["--sql-memory-bytes", 256 << 20]).nodes[0]) as db:
        db.options = flight.FlightCallOptions(timeout=600)
        db.run(
            "create table t (id bigint primary key, k int, note text, n double)",
            "insert into t select range, range % 50000, md5(range::text) || md5((range + 1)::text), range % 977 from range(1500000)",
        )
        db.create("v", "select k, count(*), sum(n), max(note), to_timestamp(k) as taken from t group by k")
        if has_rollup:
            db.create("r", "select time_bucket(interval 1 hour, taken), count(*) from v group by all", "with (freeze_after = '2 days')")
        db.run(PAUSE, "update t set n = n + 1 where id < 700000", "delete from t where id % 10 = 0")
        db.run("insert into t select range, range % 50000, lpad(range::text, 100, '0'), 1 from range(3000000, 4500000)", RESUME)
        if has_rollup:
            with pytest.raises(REFUSED, match="memory"):
                db.run("refresh materialized view v")
        else:
            db.check()
        assert db.status()["builds"] == (1 if has_rollup else 2)


@pytest.mark.slow
def test_a_small_refresh_that_lacks_memory_is_reported_and_recovers_with_more(make_cluster):
    cluster = make_cluster(size=1, flags=["--sql-memory-bytes", 128 << 20])
    (node,) = cluster.nodes
    with session(node) as db:
        db.run("create table t (n bigint)")
        db.create("v", "select n, len(list_sort(range(n))) as size from t")
        db.run("insert into t values (30000000)")
        db.wait_state("failed")
        assert "memory" in db.status()["error"] and "can't be refreshed" in warning(db, "v")
    cluster.flags[-1] = 2 << 30
    restart(cluster)
    with db.on(node) as other:
        other.wait_state("current")
        assert other.sql("from v") == [(30000000, 30000000)]
