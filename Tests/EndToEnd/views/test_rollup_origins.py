"""A rollup on a view judges a change by the time of its write, however long the view was idle before."""

from datetime import datetime, timedelta

import pytest
from rig.clocks import SharedClock
from view_session import RARELY, session

START = datetime.fromisoformat("2060-01-01 00:05:00Z")
LATER = START + timedelta(hours=10)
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
