"""A rollup on a view judges a change by the time of its write, or reports the buckets for which it can't."""

from datetime import datetime, timedelta

import pytest
from rig import placement
from rig.clocks import SharedClock
from rig.commits import last_index, restart
from rig.monitoring import lines
from rig.processes import wait_until
from view_session import RARELY, session

START = datetime.fromisoformat("2060-01-01 00:05:00Z")
LATER = START + timedelta(hours=10)
FULL = RARELY.replace("(", "(refresh = 'full', ")
FREEZE = "with (freeze_after = '2 hours')"
COUNTS = [(START.replace(minute=0), 2)]


@pytest.fixture
def clock(tmp_path):
    clock = SharedClock(tmp_path)
    clock.set(START)
    return clock


@pytest.fixture
def db(make_cluster, clock):
    (node,) = make_cluster(size=1, launcher=["env", f"LD_PRELOAD={clock.library}"]).nodes
    with session(node) as own:
        own.run("create table t (taken timestamptz)", "set TimeZone = 'UTC'")
        yield own


def count_two_rows(db, source):
    db.create("v", f"select date_trunc('hour', taken) as start, count(*) as c from {source} group by 1", FREEZE)
    db.run("insert into t values (now()), (now())")
    assert db.refreshed("v") == COUNTS


@pytest.mark.quick_cases("pause")
@pytest.mark.parametrize("changes", [["pause", "resume"], ["set (refresh_interval = '28 days')"]], ids=["pause", "interval"])
def test_a_cleanup_spares_frozen_buckets_after_an_upstream_view_was_altered(db, clock, changes):
    db.create("early", "from t", RARELY)
    db.create("late", "from early", "with (refresh_interval = '29 days')")
    count_two_rows(db, "late")
    db.run(*(f"alter materialized view early {change}" for change in changes))
    clock.set(LATER)
    db.run("delete from t where taken < now()", "refresh materialized view early")
    assert db.refreshed("v") == COUNTS


@pytest.mark.quick_cases("paused")
@pytest.mark.parametrize("state", ["paused", "running"])
def test_expiry_spares_frozen_buckets_if_a_restart_precedes_the_full_refresh(db, clock, state):
    db.create("copied", "from t", FULL)
    count_two_rows(db, "copied")
    if state == "paused":
        db.run("alter materialized view copied pause")
    clock.set(LATER)
    db.run("alter table t set (retention = '4 hours', retention_column = 'taken')")
    db.wait_count("t", 0)
    restart(db.node.cluster)
    with db.on(db.node) as own:
        own.run("alter materialized view copied resume")
        assert own.refreshed("v") == COUNTS


def test_a_replaced_table_spares_the_frozen_buckets_behind_a_full_refresh(db, clock):
    db.create("copied", "from t", FULL)
    count_two_rows(db, "copied")
    clock.set(LATER)
    # This build has the node look at all views after the jump.
    db.create("sibling", "from t")
    db.run("create or replace table t as select now() as taken")
    assert sorted(db.refreshed("v")) == [*COUNTS, (LATER.replace(minute=0), 1)]


# Loose origins

CLEANUP = "delete from t where taken < now() - interval 4 hours"


def is_reported(db, time):
    """Whether the reported range overlaps the bucket of a time."""
    start, status = time.replace(minute=0), db.status()
    return status["late_from"] is not None and status["late_from"] < start + timedelta(hours=1) and start < status["late_to"]


@pytest.mark.quick_cases("incremental")
@pytest.mark.parametrize("clauses", [RARELY, FULL], ids=["incremental", "full"])
def test_a_cleanup_under_a_lagging_upstream_view_is_reported(db, clock, clauses):
    db.create("copied", "from t", clauses)
    count_two_rows(db, "copied")
    db.run("alter materialized view copied pause", "insert into t values (now() + interval 9 hours)")
    clock.set(LATER)
    db.run(CLEANUP, "alter materialized view copied resume")
    assert COUNTS[0] in db.refreshed("v") or is_reported(db, START)
    # A full refresh knows only when rows were deleted, so they may have been those of any bucket that had frozen by then.
    assert not is_reported(db, LATER - timedelta(hours=2) if clauses == FULL else START + timedelta(hours=1))


@pytest.mark.slow
@pytest.mark.parametrize("clauses", [RARELY, FULL, ""], ids=["incremental", "full", "overdue"])
def test_a_lag_without_a_cleanup_is_not_reported(db, clock, clauses):
    db.create("copied", "from t", clauses)
    count_two_rows(db, "copied")
    db.run("alter materialized view copied pause", "update t set taken = taken + interval 1 second", "insert into t values (now())")
    clock.set(LATER)
    db.run("insert into t values (now())", "alter materialized view copied resume")
    assert sorted(count for _, count in db.refreshed("v")) == [1, 3]
    assert db.status()["late_from"] is None


@pytest.mark.slow
@pytest.mark.parametrize("is_chained", [False, True], ids=["direct", "chained"])
@pytest.mark.parametrize("clauses", [RARELY, "with (refresh = 'full')"], ids=["incremental", "full"])
def test_rows_that_came_and_went_during_an_upstream_pause_are_reported(db, clock, clauses, is_chained):
    db.create("copied", "from t", clauses)
    if is_chained:
        db.create("middle", "from copied")
    db.create("v", f"select date_trunc('hour', taken) as start, count(*) from {'middle' if is_chained else 'copied'} group by 1", FREEZE)
    db.run("alter materialized view copied pause", "insert into t values (now())")
    clock.set(LATER)
    db.run(CLEANUP, "alter materialized view copied resume")
    assert db.refreshed("v") == []
    assert is_reported(db, START)
    status = db.status()
    db.run(f"refresh materialized view v from '{status['late_from']}' to '{status['late_to']}' force", "insert into t values (now())")
    db.refreshed("v")
    assert db.status()["late_from"] is None


@pytest.mark.slow
def test_a_cleanup_within_a_group_of_a_paused_upstream_view_is_reported(db, clock):
    db.create("hours", "select date_trunc('hour', taken) as taken, count(*) as n from t group by 1")
    db.create("v", "select date_trunc('hour', taken) as start, sum(n)::int from hours group by 1", FREEZE)
    db.run("insert into t values (now()), (now() + interval 1 minute)")
    assert db.refreshed("v") == COUNTS
    db.run("alter materialized view hours pause", "insert into t values (now() + interval 9 hours)")
    clock.set(LATER)
    db.run("delete from t where taken = (select min(taken) from t)", "alter materialized view hours resume")
    assert COUNTS[0] in db.refreshed("v") or is_reported(db, START)


@pytest.mark.slow
def test_a_cleanup_among_merged_origins_is_reported(db, clock):
    db.create("copied", "from t", RARELY)
    count_two_rows(db, "copied")
    db.run("alter materialized view v pause")
    # The cleanup is closest to its predecessor, so their origins merge first.
    for hours in [1, 5, *range(24, 24 * 41, 24)]:
        clock.set(START + timedelta(hours=hours))
        db.run(CLEANUP if hours == 5 else "insert into t values (now())", "refresh materialized view copied")
    db.run("alter materialized view v resume")
    assert COUNTS[0] in db.refreshed("v") or is_reported(db, START)


@pytest.mark.slow
def test_a_cleanup_before_a_restart_and_a_full_refresh_is_reported(db, clock):
    db.create("copied", "from t", FULL)
    count_two_rows(db, "copied")
    db.run("alter materialized view copied pause")
    # The bucket freezes between the view's confirmation and the cleanup.
    frozen = COUNTS[0][0] + timedelta(hours=3)
    clock.set(frozen - timedelta(seconds=20))
    index = last_index(db.node)
    wait_until(lambda: last_index(db.node) > index, 60, "the view is confirmed")
    clock.set(frozen + timedelta(seconds=20))
    db.run("delete from t where taken < now()")
    restart(db.node.cluster)
    with db.on(db.node) as own:
        own.run("alter materialized view copied resume")
        assert own.refreshed("v") == COUNTS or is_reported(own, START)


# Short lags

FROZEN = COUNTS[0][0] + timedelta(hours=3)
OLD = f"'{START}'::timestamptz"
SUMS = "select date_trunc('hour', taken) as start, sum(n)::int from {} group by 1"
MINUTES = "select date_trunc('minute', taken) as taken, count(*) as n from t group by 1"


def lag_across_the_freeze(db, clock, view, punctual, late):
    """Has one refresh of a view take a write from before the first bucket's freeze, and one from after it."""
    db.run(f"alter materialized view {view} pause")
    clock.set(FROZEN - timedelta(minutes=10))
    db.run(punctual)
    clock.set(FROZEN + timedelta(minutes=10))
    db.run(late, f"alter materialized view {view} resume", f"refresh materialized view {view}")


@pytest.mark.quick_cases("incremental")
@pytest.mark.parametrize("clauses", [RARELY, FULL], ids=["incremental", "full"])
def test_a_late_delete_that_only_changes_an_upstream_aggregate_is_reported(db, clock, clauses):
    db.create("minutes", MINUTES, clauses)
    db.create("v", SUMS.format("minutes"), FREEZE)
    db.run(f"insert into t values ({OLD}), ({OLD} + interval 1 second)")
    assert db.refreshed("v") == COUNTS
    lag_across_the_freeze(db, clock, "minutes", "insert into t values (now())", f"delete from t where taken = {OLD}")
    assert COUNTS[0] in db.refreshed("v") or is_reported(db, START)
    assert not is_reported(db, START + timedelta(hours=1))


@pytest.mark.slow
def test_a_late_overwrite_of_a_key_is_reported(db, clock):
    db.run("create table k (id int primary key, taken timestamptz, n int)")
    db.create("copied", "from k", RARELY)
    db.create("v", SUMS.format("copied"), FREEZE)
    db.run("insert into k values (1, now(), 2)")
    assert db.refreshed("v") == COUNTS
    lag_across_the_freeze(db, clock, "copied", "insert into k values (2, now(), 1)", f"insert or replace into k values (1, {OLD}, 0)")
    assert COUNTS[0] in db.refreshed("v") or is_reported(db, START)


@pytest.mark.slow
@pytest.mark.parametrize("lagging", ["early", "late"])
@pytest.mark.parametrize("clauses", [RARELY, FULL], ids=["incremental", "full"])
def test_a_row_that_came_and_went_around_the_freeze_is_reported(db, clock, clauses, lagging):
    db.create("early", "from t", clauses)
    db.create("late", "from early", "with (refresh_interval = '29 days')")
    count_two_rows(db, "late")
    db.run(f"alter materialized view {lagging} pause")
    for minutes, statement in [(-10, f"insert into t values ({OLD} - interval 1 minute)"), (10, f"delete from t where taken < {OLD}")]:
        clock.set(FROZEN + timedelta(minutes=minutes))
        db.run(statement)
        if lagging == "late":
            db.run("refresh materialized view early")
    db.run(f"alter materialized view {lagging} resume")
    assert db.refreshed("v") == [(COUNTS[0][0], 3)] or is_reported(db, START)


@pytest.mark.slow
@pytest.mark.parametrize(
    "change",
    ["alter materialized view copied set (refresh_interval = '28 days')", "create or replace materialized view copied as from t"],
    ids=["altered", "replaced"],
)
def test_a_change_of_the_upstream_view_keeps_the_report(db, clock, change):
    db.create("copied", "from t", RARELY)
    db.create("v", "select date_trunc('hour', taken) as start, count(*) from copied group by 1", FREEZE)
    db.run("alter materialized view v pause", "alter materialized view copied pause", "insert into t values (now())")
    clock.set(LATER)
    db.run(CLEANUP, "alter materialized view copied resume", "refresh materialized view copied")
    db.run(change, "alter materialized view v resume")
    assert db.refreshed("v") == []
    assert is_reported(db, START)


@pytest.mark.slow
def test_a_delete_shortly_after_the_freeze_spares_the_bucket_if_no_view_lags(db, clock):
    db.create("copied", "from t")
    count_two_rows(db, "copied")
    clock.set(FROZEN + timedelta(seconds=1))
    db.run("delete from t where taken < now()")
    assert db.refreshed("v") == COUNTS


@pytest.mark.slow
def test_a_healthy_chain_is_not_reported(db, clock):
    db.run("alter table t set (retention = '4 hours', retention_column = 'taken')")
    db.create("minutes", MINUTES)
    db.create("copied", "from minutes")
    db.create("v", SUMS.format("copied"), FREEZE)
    for hours in range(7):
        clock.set(START + timedelta(hours=hours))
        db.run("insert into t select now() - to_minutes(range) from range(3)")
        db.run("delete from t where taken = (select max(taken) from t)")
        db.run("update t set taken = taken + interval 1 second where taken > now() - interval 90 minutes")
        # The leader schedules expiry by its monotonic clock, or when the period changes.
        db.run(f"alter table t set (retention = '{4 * 3600 + hours + 1} seconds', retention_column = 'taken')")
        db.refreshed("v")
    db.wait_count("t", 8)
    assert [count for _, count in db.refreshed("v")] == [2] * 7
    assert db.status()["late_from"] is None


# Healthy pipelines with long intervals


def create_keyed_source(db, query, clauses):
    """The rollup `v` sums the column `n` of a query over the table `k`, whose first bucket has two rows."""
    db.run("create table k (id int primary key, taken timestamptz, n int)")
    db.create("upstream", query, clauses)
    db.create("v", SUMS.format("upstream"), FREEZE)
    db.run("insert into k values (1, now(), 1), (2, now(), 1)")
    assert db.refreshed("v") == COUNTS


@pytest.mark.slow
@pytest.mark.parametrize(
    "punctual",
    ["insert into k values (3, now(), 0)", "update k set n = id * 2 - 2", "delete from k where id = 2"],
    ids=["insert", "update", "delete"],
)
def test_a_full_refresh_is_not_reported_if_only_inserts_follow_the_freeze(db, clock, punctual):
    create_keyed_source(db, "from k", FULL)
    # Without this refresh, the lag would begin before the freezes of earlier buckets.
    clock.set(FROZEN - timedelta(minutes=20))
    db.run("insert into k values (5, now(), 1)", "refresh materialized view v")
    lag_across_the_freeze(db, clock, "upstream", punctual, "insert into k values (4, now(), 1)")
    assert sorted(db.refreshed("v")) == sorted(db.sql(SUMS.format("k")))
    assert db.status()["late_from"] is None


@pytest.mark.slow
@pytest.mark.parametrize(
    "late",
    [f"insert or replace into k values (1, {OLD}, 0)", "update k set n = 0", "truncate k"],
    ids=["overwrite", "update", "truncate"],
)
def test_a_full_refresh_is_reported_if_a_removal_follows_the_freeze(db, clock, late):
    create_keyed_source(db, "from k", FULL)
    lag_across_the_freeze(db, clock, "upstream", "insert into k values (3, now(), 1)", late)
    assert COUNTS[0] in db.refreshed("v") or is_reported(db, START)


@pytest.mark.slow
def test_the_replacement_of_a_lagging_view_is_not_reported_after_inserts(db, clock):
    create_keyed_source(db, "from k", RARELY)
    db.run("insert into k values (3, now(), 1)")
    clock.set(LATER)
    db.replace("upstream", "from k where n > 0", RARELY)
    assert db.refreshed("v") == [(COUNTS[0][0], 3)]
    assert db.status()["late_from"] is None


UPSTREAM = {
    "aggregate": "select date_trunc('minute', taken) as taken, sum(n)::int as n from k group by 1",
    "projection": "select taken, n from k",
    "filter": "from k where n >= 0",
}


@pytest.mark.quick_cases("aggregate")
@pytest.mark.parametrize("query", UPSTREAM.values(), ids=UPSTREAM.keys())
def test_updates_and_deletes_of_recent_rows_are_not_reported(db, clock, query):
    create_keyed_source(db, query, RARELY)
    db.run("alter materialized view upstream pause")
    clock.set(FROZEN - timedelta(minutes=10))
    db.run("update k set n = 5 where id = 1", "insert into k values (3, now(), 1), (4, now(), 1)")
    clock.set(FROZEN + timedelta(minutes=10))
    db.run("update k set n = 7 where id = 3", "delete from k where id = 4", "alter materialized view upstream resume")
    assert [total for _, total in sorted(db.refreshed("v"))] == [6, 7]
    assert db.status()["late_from"] is None


@pytest.mark.slow
@pytest.mark.parametrize(
    "query",
    [
        "select min(taken) as taken, sum(n)::int as n from k group by id > 0",
        "select date_trunc('day', taken) as taken, sum(n)::int as n from k group by 1",
    ],
    ids=["extreme", "day"],
)
def test_a_delete_of_a_recent_row_is_reported_if_it_reaches_a_frozen_bucket(db, clock, query):
    create_keyed_source(db, query, RARELY)
    lag_across_the_freeze(db, clock, "upstream", "insert into k values (3, now(), 1)", "delete from k where id = 3")
    assert db.refreshed("v") == [(COUNTS[0][0], 3)] or is_reported(db, START)


def expire(db, table, column, remaining):
    """The leader schedules expiry by its monotonic clock, or when the period changes."""
    db.run(f"alter table {table} set (retention = '4 hours', retention_column = '{column}')")
    db.wait_count(table, remaining)


@pytest.mark.slow
def test_expiry_is_not_reported_by_a_rollup_on_a_rollup(db, clock):
    db.run(f"insert into t values ({OLD} - interval 3 hours), ({OLD})")
    db.create("minutes", MINUTES, "with (freeze_after = '1 hour', refresh_interval = '30 days')")
    db.create("v", SUMS.format("minutes"), FREEZE)
    clock.set(FROZEN - timedelta(minutes=10))
    db.run("insert into t values (now())", "refresh materialized view v", "alter materialized view minutes pause")
    db.run("insert into t values (now())")
    clock.set(FROZEN + timedelta(minutes=10))
    expire(db, "t", "taken", 3)
    db.run("alter materialized view minutes resume")
    assert [total for _, total in sorted(db.refreshed("v"))] == [1, 1, 2]
    assert db.status()["late_from"] is None


@pytest.mark.slow
def test_expiry_from_a_joined_table_is_reported(db, clock):
    db.run("create table sensors (seen timestamptz)", f"insert into sensors values ({OLD} - interval 1 hour)")
    db.create("joined", "select taken from t join sensors on taken::date - seen::date = 1", RARELY)
    count_two_rows(db, "joined")
    db.run("alter materialized view joined pause")
    clock.set(FROZEN - timedelta(minutes=10))
    db.run("insert into t values (now())")
    clock.set(FROZEN + timedelta(minutes=10))
    expire(db, "sensors", "seen", 0)
    db.run("alter materialized view joined resume")
    assert COUNTS[0] in db.refreshed("v") or is_reported(db, START)


@pytest.mark.slow
def test_a_report_passes_an_unchanged_view_of_the_same_round(db, clock):
    db.create("early", "from t", RARELY)
    db.create("late", "from early", RARELY)
    count_two_rows(db, "late")
    # The rollup keeps a backlog, so that it commits together with `early`.
    db.run("alter materialized view v pause", "insert into t values (now())", "refresh materialized view late")
    db.run("alter materialized view early pause")
    clock.set(FROZEN - timedelta(minutes=10))
    db.run(f"insert into t values ({OLD} - interval 1 minute)")
    clock.set(FROZEN + timedelta(minutes=10))
    db.run(f"delete from t where taken < {OLD}", "alter materialized view early resume", "alter materialized view v resume")
    assert db.refreshed("v") == [(COUNTS[0][0], 4)] or is_reported(db, START)


# Late rows that are already due to expire

LATE_ROW = f"insert into t values ('{START}')"
RETENTION = "alter table t set (retention = '4 hours', retention_column = 'taken')"


@pytest.mark.quick_cases("incremental")
@pytest.mark.parametrize("chain", [[RARELY], [FULL], ["", RARELY], [RARELY, ""]], ids=["incremental", "full", "second", "first"])
def test_a_late_row_is_reported_before_it_expires(db, clock, chain):
    source = "t"
    for number, clauses in enumerate(chain):
        db.create(f"copy{number}", f"from {source}", clauses)
        source = f"copy{number}"
    count_two_rows(db, source)
    clock.set(LATER)
    # The first refresh keeps the clock's jump from counting as a lag, for which expiry would wait anyway.
    db.run("insert into t values (now())", "refresh materialized view v", LATE_ROW, RETENTION)
    db.wait_count("t", 1)
    assert COUNTS[0] in db.refreshed("v")
    assert is_reported(db, START)


@pytest.mark.slow
def test_a_late_row_that_has_left_the_history_is_reported_behind_a_full_refresh(make_cluster, clock):
    launcher = ["env", f"LD_PRELOAD={clock.library}"]
    with session(make_cluster(size=1, launcher=launcher, flags=["--changes-memory-bytes", 1 << 20]).nodes[0]) as db:
        db.run("create table t (taken timestamptz)", "set TimeZone = 'UTC'")
        db.create("copied", "from t", FULL)
        count_two_rows(db, "copied")
        clock.set(LATER)
        db.run("insert into t values (now())", "refresh materialized view v", RETENTION)
        db.wait_count("t", 1)
        db.run("refresh materialized view v", "alter table t reset (retention, retention_column)", LATE_ROW)
        for _ in range(8):
            db.run("insert into t select now() from range(50000)")
        assert not is_reported(db, START)
        db.run(RETENTION.replace("4 hours", "230 minutes"))
        db.wait_count("t", 400_001)
        assert COUNTS[0] in db.refreshed("v")
        assert is_reported(db, START)


def test_expiry_waits_for_a_paused_view_that_lacks_a_late_row(db, clock):
    db.create("copied", "from t")
    count_two_rows(db, "copied")
    clock.set(LATER)
    db.run("alter materialized view copied pause", LATE_ROW, RETENTION)
    wait_until(lambda: lines(db.node.cluster, "node", "expiry waits for materialized views"), 60, "the wait is logged")
    assert db.sql("select count(*) from t") == [(3,)]
    db.run("alter materialized view copied resume")
    db.wait_count("t", 0)
    assert is_reported(db, START)


@pytest.mark.slow
def test_expiry_waits_for_an_unavailable_shard_that_may_have_a_late_row(make_cluster):
    cluster = make_cluster(size=1, flags=[*placement.FLAGS, "--shard-replicas", "1"])
    placement.distribute(cluster, 2)
    first, holder = cluster.nodes
    with session(first) as db:
        db.run("create table t (id int primary key, taken timestamptz) partitioned by (id)")
        db.create("copied", "from t", RARELY)
        db.create("v", "select date_trunc('hour', taken) as start, count(*) from copied group by 1", FREEZE)
        db.run("insert into t select range, now() - interval 4 hours + interval 10 seconds from range(100)", RETENTION)
        holder.pause()
        wait_until(lambda: lines(cluster, "node", "expiry waits", "restore unavailable shards"), 120, "the wait is logged")
        holder.resume()
        placement.wait_settled(cluster)
        db.wait_count("t", 0)
        assert db.status()["ignored_changes"] == 100


@pytest.mark.quick_cases("incremental")
@pytest.mark.parametrize("clauses", [RARELY, FULL], ids=["incremental", "full"])
def test_expiry_refreshes_no_view_that_lacks_only_punctual_rows(db, clock, clauses):
    db.create("copied", "from t", clauses)
    count_two_rows(db, "copied")
    clock.set(LATER)
    db.run("insert into t values (now())", "refresh materialized view v", "insert into t values (now()), (now())", RETENTION)
    db.wait_count("t", 3)
    assert db.sql("select count(*) from copied where taken > now() - interval 1 hour") == [(1,)]


@pytest.mark.quick_cases("copy-late", "aggregate-none")
@pytest.mark.parametrize("is_late", [True, False], ids=["late", "none"])
@pytest.mark.parametrize("kind", ["copy", "join", "left-join", "aggregate", "identical"])
def test_a_late_row_is_told_from_the_expiry_in_its_bucket(db, clock, kind, is_late):
    query = {
        "copy": "from t",
        "join": "select taken from t join hours on hour(taken) = number",
        "left-join": "select taken, number from t left join hours on hour(taken) = number",
        "aggregate": "select date_trunc('hour', taken) as taken, count(*) as n from t group by 1",
        "identical": "select date_trunc('hour', taken) as taken from t",
    }[kind]
    db.run("create table hours as select range as number from range(24)")
    db.create("copied", query, "partitioned by (*) " * (kind == "identical") + RARELY)
    db.create("v", "select date_trunc('hour', taken) as start, count(*) as c from copied group by 1", FREEZE)
    db.run("insert into t values (now()), (now()), (now() + interval 50 minutes)", "refresh materialized view v")
    clock.set(START + timedelta(hours=6, minutes=20))
    db.run("alter table t set (retention = '6 hours', retention_column = 'taken')")
    db.wait_count("t", 1)
    if kind in ("aggregate", "identical"):
        # Expiry itself gives these views new rows, so only a later refresh can tell a late row.
        db.run("refresh materialized view v")
    if is_late:
        db.run(f"insert into t values ('{START + timedelta(minutes=45)}')")
    db.run("refresh materialized view v")
    assert (is_reported(db, START), db.status()["ignored_changes"]) == (is_late, is_late)


@pytest.mark.slow
@pytest.mark.parametrize("condition", ["taken < now() + interval 1 hour", "n in (1, 3)"], ids=["clock", "having"])
def test_an_expiry_that_changes_a_filtered_aggregate_is_no_late_row(db, clock, condition):
    db.create("copied", f"from (select date_trunc('hour', taken) as taken, count(*) as n from t group by 1) where {condition}")
    db.create("v", "select date_trunc('hour', taken) as start, sum(n)::bigint as c from copied group by 1", FREEZE)
    db.run("insert into t values (now()), (now()), (now() + interval 50 minutes)", "refresh materialized view v")
    # In steps, because a view with `now()` reports the buckets that freeze during its lag, and the report lasts a day.
    for hours in (3, 30):
        clock.set(START + timedelta(hours=hours, minutes=20))
        db.run("refresh materialized view v")
    ignored = db.status()["ignored_changes"]
    db.run("alter table t set (retention = '30 hours', retention_column = 'taken')")
    db.wait_count("t", 1)
    assert db.refreshed("v") == [(START.replace(minute=0), 3)]
    assert not is_reported(db, START) and db.status()["ignored_changes"] == ignored
