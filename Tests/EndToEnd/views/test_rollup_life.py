"""The frozen buckets of a rollup: their retention, their recomputation after a backfill, and the reports of late rows."""

import json
import re
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, date, datetime, timedelta

import pytest
from rig.client import act, read_system
from rig.clocks import set_ahead
from rig.commands import at, try_marble
from rig.commits import last_index
from rig.grants import DENIED, SharedCluster
from rig.monitoring import lines
from rig.processes import wait_until
from rig.sql import REFUSED, changes
from view_session import in_new_schema, session

pytestmark = pytest.mark.cluster(size=1)
DAILY = "select taken::date as day, count(*) as c, max(n) as top from t group by 1"
FROZEN = "with (freeze_after = '2 days')"
RETAIN = "alter table v set (retention = '30 days', retention_column = 'day')"
each_layout = pytest.mark.parametrize("layout", ["", "partitioned by (*)"], ids=["ordinary", "partitioned"])


@pytest.fixture
def db(cluster, table):
    with in_new_schema(cluster.nodes[0], table) as own:
        fill(own)
        yield own


def fill(db):
    db.run("create table t (taken timestamptz, n int)")
    add(db, 0, 10, 20, 40, 50)


def add(db, *ages):
    """A row's `n` is its age in days."""
    db.run(f"insert into t select now() - to_days(age), age from unnest({list(ages)}) ages(age)")


def recomputation(oldest, newest, view="v"):
    start, end = (datetime.now(UTC).date() - timedelta(age) for age in (oldest, newest))
    return f"refresh materialized view {view} from '{start}' to '{end}'"


def counts(db):
    return dict(db.sql("select top, c from v"))


def notices(db, statement):
    return json.loads((db.query(statement).schema.metadata or {}).get(b"marble.notices", "[]"))


# Retention


@pytest.mark.quick_cases("ordinary")
@each_layout
def test_expiry_reaches_readers_and_subscribers_but_not_frozen_readers(db, layout):
    db.create("v", DAILY, f"{layout} {FROZEN}")
    db.create("copied", "from v")
    for source in ("v", "copied"):
        db.create(f"weeks_{source}", f"select date_trunc('week', day), sum(c) as c from {source} group by 1", FROZEN)
    db.refuses(RETAIN.replace("30", "5"), "would expire before")
    start = last_index(db.node)
    assert db.sql(RETAIN) == [(2,)]
    db.wait_count("copied", 3)
    for keyed in (False, True):
        assert changes(db.node, db.stored("v"), after=start, keyed=keyed)["_operation"].to_pylist() == ["expire"]
    add(db, 0)
    db.check("copied")
    for name in ("weeks_v", "weeks_copied"):
        assert sum(row[1] for row in db.refreshed(name)) == 6
    assert {(each["builds"], each["ignored_changes"]) for each in db.statuses()} == {(1, 0)}


def test_retention_survives_a_replacement(db):
    db.create("v", DAILY, "with (freeze_after = '2 days', retention = '30 days')")
    db.wait_count("v", 3)
    db.replace("v", DAILY.replace(" from", ", min(n) from"), FROZEN)
    assert sorted(counts(db)) == [0, 10, 20]
    # Without the inherited column, this statement would be refused.
    db.run("alter table v set (retention = '15 days')", "create index by_top on v (top)")
    db.wait_count("v", 2)
    db.run("alter table v reset (retention)", recomputation(60, 0))
    db.check()


def test_only_frozen_buckets_can_expire(db):
    query = "select taken::date as day, max(taken) as latest from t group by 1"
    db.create("v", query, FROZEN)
    for options in ("retention = '72 hours', retention_column = 'day'", "retention = '9 days', retention_column = 'latest'"):
        db.refuses(f"alter table v set ({options})", "only the frozen buckets")
        db.refuses(f"create materialized view w with (freeze_after = '2 days', {options}) as {query}", "only the frozen buckets")
    db.refuses(f"create materialized view w with (retention = '9 days') as {query}", "requires freeze_after")
    db.run("alter table v set (retention = '73 hours', retention_column = 'DAY')")


def test_a_reader_misses_no_expiry_during_shared_refreshes(db):
    often = "refresh_interval = '20 milliseconds'"
    add(db, *range(100, 140))
    db.create("v", DAILY, f"with (freeze_after = '2 days', {often})")
    db.create("total", "select sum(c) from v", f"with ({often})")
    for days in (130, 120, 110):
        db.run(RETAIN.replace("30", str(days)))
        for _ in range(10_000):
            add(db, 0)
            if max(counts(db)) <= days:
                break
        assert max(counts(db)) <= days
    db.check("total")
    assert db.status("total")["builds"] == 1


def test_stages_lose_their_frozen_groups(db):
    # The stage omits the first 1,000 groups, and keeps the others for another three seconds.
    db.run("insert into t select now() - to_seconds(if(range < 1000, 9000, 3597)), range from range(2000)")
    groups = "select time_bucket(interval 1 millisecond, taken) as bucket, n from t group by all"
    db.create("v", f"select bucket, count(*) from ({groups}) group by 1", "with (freeze_after = '1 ms')")
    if db.sql("select count(*) from t where taken > now() - interval 1 hour") != [(1001,)]:
        pytest.skip("the machine was too slow to build the view in time")
    db.wait_count("t where taken > now() - interval 3601 seconds", 1)
    start = last_index(db.node)
    # An ordinary refresh prunes only every ten minutes.
    db.run(recomputation(900, 899))
    written = [row["rows"] or 0 for row in read_system(db.node, "log").to_pylist() if row["index"] > start]
    assert sum(written) == 1001
    db.check()


@pytest.mark.skipif(sys.platform != "linux", reason="preloads a library")
def test_one_fast_clock_prunes_no_open_group(make_cluster):
    cluster = make_cluster()
    fast = cluster.followers()[0]
    fast.terminate()
    set_ahead(fast, 5 * 86_400)
    fast.start()
    with session(cluster.leader()) as db, db.on(fast) as own:
        fill(db)
        own.create("v", "select taken::date as day, avg(n) from t group by 1", FROZEN)
        db.run("insert into t select taken, 2 from t where n = 0")
        db.check()


# Recomputation


@pytest.mark.quick_cases("partitioned")
@each_layout
def test_a_range_is_recomputed_in_one_commit_with_only_its_changes(db, layout):
    db.create("v", DAILY, f"{layout} {FROZEN}")
    db.create("total", "select sum(c) from v")
    add(db, 10, 15, 50)
    db.run("delete from t where n = 40")
    start = last_index(db.node)
    db.run(recomputation(45, -5) + " force")
    assert counts(db) == {0: 1, 10: 2, 15: 1, 20: 1, 50: 1}
    sent = changes(db.node, db.stored("v"), after=start).to_pylist()
    assert sorted((row["top"], row["_operation"]) for row in sent) == [(10, "delete"), (10, "upsert"), (15, "upsert"), (40, "delete")]
    assert len({row["_index"] for row in sent}) == 1
    add(db, 0)
    db.run(recomputation(55, 45) + " force")
    db.check()
    assert [each["builds"] for each in db.statuses()] == [1, 1]


@pytest.mark.quick_cases("stages", "on a view")
@pytest.mark.parametrize(
    "query",
    [
        "select date_trunc('month', taken), count(distinct n), median(n), sum(n), avg(n) from t group by 1",
        "select day, n from (select taken::date as day, n from t) qualify rank() over (partition by day order by n) <= 2",
        "select time_bucket(interval 1 hour, taken), sum(n) from copied group by 1",
    ],
    ids=["stages", "window", "on a view"],
)
def test_a_recomputed_rollup_equals_its_query(db, query):
    db.run("set timezone = 'Asia/Kathmandu'")
    db.create("copied", "from t")
    db.create("v", query, FROZEN)
    add(db, 0, 40, 40, 41, 90)
    db.run(recomputation(100, -2))
    add(db, 0)
    db.check()
    assert db.status()["builds"] == 1


def test_a_recomputation_reads_only_its_range(db):
    db.run("insert into t select timestamptz '2001-01-01' + to_minutes(range), 1 from range(1000000)")
    db.flush("t")
    db.create("v", DAILY, FROZEN)
    db.run("insert into t values ('2001-06-01 01:00', 2), ('2001-06-02', 2)")
    db.run("refresh materialized view v from '2001-06-01 12:00' to '2001-06-02'")
    assert db.sql("from v where top = 2") == [(date(2001, 6, 1), 1441, 2)]
    assert db.status()["rows_examined"] < 300_000


@pytest.mark.quick_cases("copied")
@pytest.mark.parametrize("source", ["t", "copied"])
def test_a_range_with_expired_rows_is_refused(db, source):
    db.create("copied", "from t")
    db.create("v", DAILY.replace("from t", f"from {source}"), FROZEN)
    db.run("alter table t set (retention = '30 days', retention_column = 'taken')")
    db.wait_count("t", 3)
    for suffix in ("", " force"):
        db.refuses(recomputation(30, 0) + suffix, "retention removes")
    db.run(recomputation(25, 0), "alter table t reset (retention)")
    db.replace("v", db.queries["v"], FROZEN)
    db.refuses(recomputation(45, 0), "may lack rows.*FORCE")
    assert len(counts(db)) == 5
    add(db, 40, 40)
    db.run(recomputation(45, 0) + " force")
    assert counts(db) == {0: 1, 10: 1, 20: 1, 40: 2, 50: 1}


@pytest.mark.quick_cases("False-truncate t-t", "True-delete*-copied")
@pytest.mark.parametrize("source", ["t", "copied"])
@pytest.mark.parametrize("cleanup", ["truncate t", "delete from t where n > 30"])
@pytest.mark.parametrize("replaces", [False, True])
def test_a_range_with_removed_rows_requires_force(db, source, cleanup, replaces):
    db.create("copied", "from t")
    db.create("v", DAILY.replace("from t", f"from {source}"), "with (freeze_after = '2 days', refresh_interval = '30 days')")
    db.hold("update t set n = 1 where n = 0")
    db.run(cleanup, "refresh materialized view copied")
    if replaces:
        db.replace("v", db.queries["v"], FROZEN)
    db.refuses(recomputation(45, 0), "may lack rows.*FORCE")
    assert counts(db)[40] == 1
    db.run(recomputation(60, 0) + " force")
    db.check()


def test_a_delete_behind_an_aggregating_view_requires_force(db):
    db.run("insert into t select taken, 1 from t where n = 40")
    db.create("grouped", "select taken, count(*) as c, max(n) as n from t group by 1")
    db.create("v", "select taken::date as day, sum(c)::int as c, max(n) as top from grouped group by 1", FROZEN)
    db.run("delete from t where n = 1")
    db.refuses(recomputation(45, 0), "may lack rows.*FORCE")
    db.run(recomputation(35, 0))
    assert counts(db)[40] == 2
    db.run(recomputation(45, 0) + " force")
    db.check()


def test_corrections_and_removals_outside_a_range_require_no_force(db):
    db.create("v", DAILY, FROZEN)
    db.run("update t set n = 11 where n = 10", "delete from t where n in (0, 50)", recomputation(45, 0))
    assert sorted(counts(db)) == [11, 20, 40, 50]


def test_rows_that_left_a_sliding_source_require_force(db):
    db.run("insert into t values (now() - interval 720 hours + interval 3 seconds, 30)")
    db.create("recent", "from t where taken > now() - interval 720 hours")
    db.create("v", DAILY.replace("from t", "from recent"), FROZEN)
    if 30 not in counts(db):
        pytest.skip("the machine was too slow to build the view in time")
    db.wait_count("recent", 3)
    db.refuses(recomputation(35, 0), "may lack rows")


def test_a_retention_between_two_refreshes_requires_force(db):
    db.create("copied", "from t")
    db.create("v", DAILY.replace("from t", "from copied"), "with (freeze_after = '2 days', refresh_interval = '30 days')")
    db.hold("update t set n = 1 where n = 0")
    db.run("alter table t set (retention = '30 days', retention_column = 'taken')")
    db.wait_count("t", 3)
    db.run("alter table t reset (retention)")
    db.refuses(recomputation(45, 0), "may lack rows")


def test_the_buckets_of_another_source_require_force(db):
    db.create("v", DAILY, FROZEN)
    db.run("create table u as from t where n < 30")
    db.replace("v", DAILY.replace("from t", "from u"), FROZEN)
    db.refuses(recomputation(45, 0), "may lack rows")


def test_a_replacement_discards_no_acknowledged_recomputation(db):
    db.run("insert into t select now(), -range from range(3000)")
    db.create("v", DAILY, FROZEN)
    slow = DAILY.replace("from t", "from t where md5(repeat(n::varchar, 30000)) <> ''")
    acknowledged = 1
    with db.on(db.node) as other, ThreadPoolExecutor() as pool:
        replacing = pool.submit(other.replace, "v", slow, "with (freeze_after = '2 days', refresh_interval = '1 hour')")
        wait_until(lambda: len(db.statuses()) == 2 or replacing.done(), 60, "the replacement is defined")
        add(db, 10)
        try:
            db.run(recomputation(15, 5))
            acknowledged = 2
        except REFUSED as error:
            assert "replaced" in str(error)
        replacing.result()
    assert counts(db)[10] >= acknowledged


def test_a_refused_recomputation_leaves_the_view_intact(db):
    db.create("v", DAILY.replace("max(n)", "max(n::tinyint)"), FROZEN)
    db.create("plain", DAILY)
    add(db, 10, 200)
    db.refuses(recomputation(300, 0), "keeps its rows.*200")
    db.refuses(recomputation(9, 0, "plain"), "no freeze_after")
    db.refuses(recomputation(0, 9), "must precede")
    for bound in ("'soon'", "'-infinity'", "''') --'"):
        db.refuses(f"refresh materialized view v from {bound} to '2001-01-01'", "dates or timestamps")
    for clause in ("from", "from '2001-01-01'", "to '2001-01-01'", "from now() to now()"):
        db.refuses(f"refresh materialized view v {clause}", "two string literals")
    assert (db.status()["state"], counts(db)[10]) == ("current", 1)


@pytest.mark.slow
def test_any_node_recomputes_a_busy_rollup(make_cluster):
    nodes, done = make_cluster(size=3).nodes, threading.Event()

    def write():
        with session(nodes[0]) as own:
            while not done.is_set():
                add(own, 0)

    with session(nodes[0]) as db, ThreadPoolExecutor() as pool:
        fill(db)
        db.create("v", DAILY, "with (freeze_after = '2 days', refresh_interval = '20 milliseconds')")
        writing = pool.submit(write)
        try:
            for age, node in enumerate(nodes, 11):
                with db.on(node) as other:
                    add(other, age)
                    other.run(recomputation(15, 5))
                    assert counts(other)[age] == 1
        finally:
            done.set()
        writing.result()
        db.check()


def test_a_recomputation_requires_an_administrator_and_is_audited(tmp_path):
    cluster = SharedCluster(tmp_path / "cluster", size=1)
    cluster.token("writer", "writer")
    cluster.token("owner", "admin", "main.v")
    with cluster:
        root, writer, owner = (cluster.caller(name, cluster.nodes[0]) for name in ("root", "writer", "owner"))
        root.sql("create table t (taken timestamptz, n int)")
        root.sql(f"create materialized view v {FROZEN} as {DAILY}")
        root.sql("insert into t values (now() - interval 10 days, 1)")
        with pytest.raises(DENIED):
            writer.sql(recomputation(15, 5))
        owner.sql("refresh materialized view v")
        assert [read_system(each, "materialized_views")["late_from"].null_count for each in (root, owner)] == [0, 1]
        owner.sql(recomputation(15, 5))
        assert owner.sql("select c from v") == [(1,)]
        wait_until(lambda: lines(cluster, "marble.audit", "action=refresh_range", "caller=owner"), 30, "it is audited")


def test_a_refusal_hides_the_retention_of_an_unreadable_table(tmp_path):
    cluster = SharedCluster(tmp_path / "cluster", size=1)
    cluster.token("owner", "admin", "main.v", "main.copied")
    with cluster:
        root, owner = (cluster.caller(name, cluster.nodes[0]) for name in ("root", "owner"))
        root.sql("create table t (taken timestamptz, n int) with (retention = '30 days', retention_column = 'taken')")
        root.sql("create materialized view copied as from t")
        root.sql(f"create materialized view v {FROZEN} as {DAILY.replace('from t', 'from copied')}")
        for caller, message in ((root, "retention removes"), (owner, r"keeps its rows: the cause .* all tables behind")):
            with pytest.raises(REFUSED, match=message):
                caller.sql(recomputation(45, 0))


def test_a_recomputation_revives_no_expired_bucket(db):
    db.create("v", DAILY, FROZEN)
    db.run(RETAIN)
    db.wait_count("v", 3)
    start = last_index(db.node)
    add(db, 15)
    (notice,) = notices(db, recomputation(60, 0))
    assert "skipped" in notice and not notices(db, recomputation(25, 0))
    assert [row["top"] for row in changes(db.node, db.stored("v"), after=start).to_pylist() if row["_operation"] == "upsert"] == [15]


# Late rows


def test_late_rows_are_reported_until_their_range_is_recomputed(cluster, db):
    def findings():
        found = json.loads(try_marble("doctor", "--json", *at(db.node)).stdout)["findings"]
        return [each for each in found if each["subject"] == "views" and each["severity"] != "good"]

    db.create("v", DAILY, FROZEN)
    db.run("delete from t where n = 50", "refresh materialized view v")
    assert (db.status()["ignored_changes"], db.status()["late_from"]) == (1, None)
    add(db, 10)
    db.refreshed()
    add(db, 20)
    db.replace("v", DAILY, FROZEN)
    db.run(recomputation(15, 5))
    (finding,) = findings()
    assert db.stored("v") in str(finding) and "REFRESH MATERIALIZED VIEW" in str(finding)
    status = db.status()
    db.run(f"refresh materialized view v from '{status['late_from']}' to '{status['late_to']}'")
    assert counts(db) == {0: 1, 10: 2, 20: 2, 40: 1, 50: 1}
    assert (db.status()["ignored_changes"], findings()) == (3, [])
    assert len(lines(cluster, "has ignored rows", db.stored("v"), "REFRESH MATERIALIZED VIEW")) == 1


def recompute_late_rows(db, suffix=""):
    status = db.status()
    found = notices(db, f"refresh materialized view v from '{status['late_from']}' to '{status['late_to']}' {suffix}")
    assert db.status()["late_from"] is None
    return found


@pytest.mark.quick_cases("sum*")
@pytest.mark.parametrize("value", ["count(*)", "sum(n / 7)", "product(n + length('first('))"])
def test_rebuilds_report_late_rows_and_count_them_once(db, value):
    db.create("copied", "from t", "with (refresh = 'full')")
    db.create("v", f"select taken::date, {value} from copied group by 1", FROZEN)
    for age in (10, 0, 0):
        add(db, age)
        db.refreshed()
        assert db.status()["ignored_changes"] == 1
    recompute_late_rows(db, "force")
    db.check()


def test_late_rows_after_a_truncation_are_reported(db):
    db.create("v", DAILY, "with (freeze_after = '2 days', refresh_interval = '30 days')")
    db.hold("update t set n = 1 where n = 0")
    db.run("truncate t")
    add(db, 10, 10)
    db.refreshed()
    recompute_late_rows(db, "force")
    assert counts(db) == {10: 2, 20: 1, 40: 1, 50: 1}


@pytest.mark.quick_cases("order", "cleanup", "source retention")
@pytest.mark.parametrize("cause", ["order", "cleanup", "source retention", "own retention", "replacement"])
def test_a_rebuild_reports_no_other_difference(db, cause):
    db.run("insert into t select now() - to_minutes(range), range from range(50000)")
    db.create("copied", "from t order by random()", "with (refresh = 'full')")
    query = "select taken::date as day, count(*) as c, list(n) as l, arbitrary(n) as f, stddev(n / 7) as s from copied group by 1"
    db.create("v", query, FROZEN)
    if cause == "cleanup":
        db.run("delete from t where taken < now() - interval 30 days")
    elif cause == "source retention":
        db.run("alter table t set (retention = '30 days', retention_column = 'taken')")
        db.wait_count("t where taken < now() - interval 31 days", 0)
    elif cause == "own retention":
        db.run(RETAIN)
        db.wait_count("v where day < now() - interval 32 days", 0)
    elif cause == "replacement":
        for _ in range(2):
            db.replace("v", query.replace("count(*)", "2 * count(*)"), FROZEN)
    add(db, 0)
    db.refreshed()
    assert (db.status()["ignored_changes"], db.status()["late_from"]) == (0, None)


@pytest.mark.quick_cases("full-expiring", "full-inherited", "reload-inherited")
@pytest.mark.parametrize("bucket", ["expiring", "inherited"])
@pytest.mark.parametrize("rebuild", ["full", "replacement", "reload"])
def test_a_rebuild_reports_late_rows_in_buckets_that_differ_anyway(db, rebuild, bucket):
    source = "copied" if rebuild == "full" else "t"
    db.create("copied", "from t", "with (refresh = 'full')")
    # One bucket has the rows of the ages 35 to 55.
    origin = datetime.now(UTC) - timedelta(55)
    query = f"select time_bucket(interval 480 hours, taken, timestamptz '{origin}') as start, avg(n) as mean from {source} group by 1"
    clauses = "with (freeze_after = '2 days', refresh_interval = '30 days')"
    db.create("v", query, clauses)
    if bucket == "expiring":
        db.run("alter table t set (retention = '45 days', retention_column = 'taken')")
        db.wait_count("t", 4)
    else:
        db.replace("v", query.replace("avg(n)", "avg(2 * n)"), clauses)
        if rebuild == "reload":
            db.run("create or replace table t as from t")
    add(db, 0)
    before = db.refreshed()
    assert db.status()["late_from"] is None
    if rebuild == "reload":
        db.run("create or replace table t as from t union all select now() - interval 38 days, 38")
    else:
        add(db, 38)
    if rebuild == "replacement":
        db.replace("v", db.queries["v"], clauses)
    assert db.refreshed() == before
    ((late,),), status = db.sql("select taken from t where n = 38"), db.status()
    assert status["late_from"] and status["late_from"] <= late < status["late_to"]


def test_a_change_of_definitions_stores_no_census(db):
    """Release 0.5.0 stores none either, and replicas must agree during a downgrade."""

    def censuses():
        log = b"".join(row["payload"] for row in read_system(db.node, "log").to_pylist() if row["index"] > start)
        names = [each.decode() for each in re.findall(rb"marble\.view\.[\w-]+", log)]
        return sum('"census"' in each["value"] for each in act(db.node, "positions", {"names": names})["positions"])

    start = last_index(db.node)
    db.create("copied", "from t", "with (refresh = 'full')")
    db.create("v", "select taken::date, count(*) from copied group by 1", "with (freeze_after = '2 days', refresh_interval = '30 days')")
    before = censuses()
    assert before
    db.run("alter materialized view v rename to renamed")
    assert censuses() < before


def test_a_late_row_that_makes_the_query_fail_does_not_stall_a_rebuild(db):
    db.create("copied", "from t", "with (refresh = 'full')")
    db.create("v", "select taken::date, sum(n)::tinyint from copied group by 1", FROZEN)
    add(db, 1, 200)
    assert sorted(row[1] for row in db.refreshed()) == [0, 1, 10, 20, 40, 50]
    assert db.status()["late_from"]


def test_the_reported_range_skips_buckets_with_expired_rows(db):
    db.create("v", DAILY, FROZEN)
    db.run("alter table t set (retention = '30 days', retention_column = 'taken')")
    db.wait_count("t", 3)
    add(db, 10, 45)
    db.refreshed()
    (notice,) = recompute_late_rows(db)
    assert "skipped" in notice
    assert counts(db) == {0: 1, 10: 2, 20: 1, 40: 1, 50: 1}
