"""A rollup on a view judges a change by the time of its write, or reports the buckets for which it can't."""

from datetime import datetime, timedelta

import pytest
from rig.clocks import SharedClock
from rig.commits import last_index, restart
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
    assert not is_reported(db, START + timedelta(hours=1))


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
