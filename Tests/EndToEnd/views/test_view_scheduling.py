"""A view is refreshed when it is due: neither earlier because of a restart, nor much later because of other views."""

import pytest
from rig.commits import restart
from rig.processes import wait_until
from view_session import OFTEN, in_new_schema, session

#: The smallest budget has four slots.
pytestmark = pytest.mark.cluster(size=1, flags=["--memory-budget-bytes", str(512 << 20)])
SLOW = pytest.mark.slow


@pytest.fixture
def db(cluster, table):
    with in_new_schema(cluster.nodes[0], table) as own:
        own.fill(1)
        yield own


def create_sleepers(db, count, is_one_group=False):
    """Their refreshes last as many milliseconds as the table `delay` specifies."""
    db.run("create table delay as select 0 as ms")
    for number in range(count):
        options = f"with (refresh = 'full', refresh_interval = '{20 if is_one_group else 20 + number} ms')"
        db.create(f"slow{number}", "select ms, sleep_ms(ms)::int as slept from delay", options)


def running_count(db):
    return len(db.sql("from marble.activity where relation like '%slow%' and state = 'active'"))


@pytest.mark.parametrize(("count", "is_one_group"), [(4, False), pytest.param(9, False, marks=SLOW), pytest.param(9, True, marks=SLOW)])
def test_slow_views_in_all_slots_give_way_to_a_quick_view(db, count, is_one_group):
    db.create("quick", "select id from t", OFTEN)
    create_sleepers(db, count, is_one_group)
    db.run("update delay set ms = 1e6")
    wait_until(lambda: running_count(db) == 4, 60, "slow views have all slots")
    for number in (2, 3):
        db.run(f"insert into t (id) values ({number})")
        db.wait_count("quick", number)
        assert running_count(db) <= 4


@SLOW
def test_slow_views_that_compete_for_slots_all_finish(db):
    create_sleepers(db, 9)
    db.run("update delay set ms = 2500")
    for name in db.queries:
        db.wait_count(f"{name} where ms > 0", 1)


@pytest.mark.parametrize("size", [1, pytest.param(3, marks=SLOW)])
def test_a_restart_or_a_new_leader_refreshes_only_the_views_that_are_due(make_cluster, size):
    cluster = make_cluster(size=size)
    with session(cluster.nodes[-1]) as db:
        db.fill(1)
        for days, kind in enumerate(["full", "incremental", "full"], 1):
            db.create(f"daily{days}", "select id from t", f"with (refresh = '{kind}', refresh_interval = '{days} days')")
        db.create("quick", "select id from t", OFTEN)
        db.run("insert into t (id) values (2)")
    restart(cluster)
    for count in (3, 4, 5):
        if count == 4 and size > 1:
            cluster.leader().kill()
        with db.on(cluster.leader()) as own:
            own.run(f"insert into t (id) values ({count})")
            own.wait_count("quick", count)
            assert [each["refreshes"] for each in own.statuses()[:3]] == [1, 1, 1]
