"""A punctual delete reaches a rollup behind a lagging view, or the rollup reports the bucket."""

from datetime import datetime, timedelta

import pytest
from rig.clocks import SharedClock
from view_session import RARELY, session

FIRST = datetime.fromisoformat("2060-01-01 00:00:00Z")
SECOND = FIRST + timedelta(hours=1)
FULL = RARELY.replace("(", "(refresh = 'full', ")

pytestmark = [pytest.mark.slow, pytest.mark.parametrize("clauses", [RARELY, FULL], ids=["incremental", "full"])]


@pytest.fixture
def db(make_cluster, tmp_path, clauses):
    """The view `copied` lacks a punctual delete of the whole first bucket and of half the second. Both have frozen since."""
    clock = SharedClock(tmp_path)
    clock.set(SECOND + timedelta(minutes=5))
    (node,) = make_cluster(size=1, launcher=["env", f"LD_PRELOAD={clock.library}"]).nodes
    with session(node) as own:
        own.run("create table t (id int primary key, taken timestamptz, n int)", "set TimeZone = 'UTC'")
        own.create("copied", "select id, taken, n from t", clauses)
        own.create("v", "select date_trunc('hour', taken) as start, count(*) from copied group by 1", "with (freeze_after = '2 hours')")
        own.run(f"insert into t values (1, '{FIRST}', 0), (2, '{SECOND}', 0), (3, '{SECOND}', 0)")
        assert sorted(own.refreshed("v")) == [(FIRST, 1), (SECOND, 2)]
        own.run("delete from t where id < 3")
        clock.set(FIRST + timedelta(hours=10))
        yield own


def test_a_punctual_delete_counts_after_the_upstream_view_is_replaced(db, clauses):
    db.replace("copied", "select id, taken, n from t where n >= 0", clauses)
    assert db.refreshed("v") == [(SECOND, 1)]
    assert db.status()["late_from"] is None


def test_a_punctual_delete_counts_if_a_refresh_precedes_a_change_of_types(db):
    db.run("refresh materialized view v", "alter table t alter column n type bigint")
    assert db.refreshed("v") == [(SECOND, 1)]


def test_an_emptied_bucket_is_reported_after_the_upstream_view_changes_types(db):
    db.run("alter table t alter column n type bigint")
    assert sorted(db.refreshed("v")) == [(FIRST, 1), (SECOND, 1)]
    status = db.status()
    assert status["late_from"] <= FIRST < status["late_to"]
    db.run(f"refresh materialized view v from '{status['late_from']}' to '{status['late_to']}' force")
    assert db.refreshed("v") == [(SECOND, 1)]
    assert db.status()["late_from"] is None
