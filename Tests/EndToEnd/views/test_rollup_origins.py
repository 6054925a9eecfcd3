"""A rollup on a view judges a change by the time of its write, however long the view was idle before."""

from datetime import datetime, timedelta

import pytest
from rig.clocks import SharedClock
from rig.commits import restart
from view_session import RARELY, session

START = datetime.fromisoformat("2060-01-01 00:05:00Z")
LATER = START + timedelta(hours=10)
FULL = RARELY.replace("(", "(refresh = 'full', ")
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
    db.create("v", f"select date_trunc('hour', taken) as start, count(*) as c from {source} group by 1", "with (freeze_after = '2 hours')")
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
