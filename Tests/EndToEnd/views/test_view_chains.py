"""Materialized views on views: frozen buckets, retention, lag and CASCADE."""

import pytest
from rig.monitoring import lines
from rig.sql import sql
from view_session import OFTEN, RARELY, in_new_schema

pytestmark = pytest.mark.cluster(size=1)
FULL = "with (refresh = 'full')"
HOURLY = "with (freeze_after = '1 hour')"
AT_ONCE = "with (freeze_after = '1 ms')"
TOO_SHORT = "would expire before"


@pytest.fixture
def db(cluster, table):
    with in_new_schema(cluster.nodes[0], table) as own:
        yield own


def slow(*values):
    return pytest.param(*values, marks=pytest.mark.slow)


def counts(source, width="100 milliseconds"):
    return f"select time_bucket(interval {width}, moment) as bucket, count(*) as n from {source} group by all"


def retention(period, column="taken", table="raw"):
    return f"alter table {table} set (retention = '{period}', retention_column = '{column}')"


def total(db):
    return sum(count for _, count in db.refreshed("rollup"))


@pytest.mark.parametrize(
    ("clauses", "first"),
    [("", "n/a"), slow(FULL, "n/a"), slow(RARELY, "0"), slow("partitioned by (*)", "n/a")],
    ids=["failing", "failing-full", "lagging", "failing-partitioned"],
)
def test_punctual_rows_survive_a_stalled_upstream_view_and_their_expiry(db, clauses, first):
    for name in ("raw", "canary"):
        db.run(f"create table {name} (taken timestamptz, reading varchar)", retention("200 ms", table=name))
    db.create("typed", "select taken, reading::int as reading from raw", clauses)
    db.create("renamed", "select taken as moment from typed where reading > 0")
    db.create("rollup", counts("renamed"), AT_ONCE)
    db.run("insert into raw values (null, '0')", "refresh materialized view rollup")
    db.run(
        f"insert into raw values (null, '{first}')",
        "insert into raw select now(), '1' from range(100)",
        # Before a late row expires, the leader refreshes a healthy chain, which then no longer lags.
        *([] if clauses == RARELY else ["insert into raw values (now() - interval 1 hour, '1')"]),
        "insert into canary values (now() + interval 1 second, '')",
    )
    db.wait_count("canary", 0)
    assert db.sql("select count(*) from raw where taken > now() - interval 30 minutes") == [(100,)]
    assert db.status("rollup")["state"] == "behind"
    db.run("delete from raw where taken is null")
    assert total(db) == 100
    db.wait_count("raw", 0)
    assert total(db) == 100


def test_a_late_row_is_ignored_after_the_upstream_view_was_idle(db):
    db.run(
        "create table raw (taken timestamptz) with (keep_changes = '1000 days')",
        "insert into raw values (now() + interval 2 seconds)",
    )
    db.create("renamed", "select taken as moment from raw where taken is not null")
    db.create("rollup", counts("renamed"), AT_ONCE)
    db.run("insert into raw values (null)", "refresh materialized view rollup")
    db.wait_count("raw where taken < now() - interval 500 milliseconds", 1)
    db.run("insert into raw from raw")
    assert (total(db), db.status("rollup")["ignored_changes"]) == (1, 1)


def test_a_new_rollup_includes_the_history_that_its_upstream_views_lacked(db):
    db.run("create table raw (moment timestamptz, reading varchar)")
    db.create("near", "select moment, reading::int as reading from raw", RARELY)
    db.create("far", "select moment from near", RARELY)
    db.hold("insert into raw values (now(), '1')")
    db.run(
        "insert into raw select now() - interval 3 days, '1' from range(100)", "insert into raw values (null, 'n/a')"
    )
    create = f"create materialized view rollup {HOURLY} as {counts('far', '1 hour')}"
    db.refuses(create, "can't be created until its upstream views can be refreshed.*n/a")
    db.run("delete from raw where moment is null", create)
    assert total(db) == 101


#: A query, its clauses, and the shortest retention in minutes for an hourly rollup that freezes after an hour.
UPSTREAM = {
    "copy": ("select taken as moment from raw", "", 120),
    "later": ("select date_trunc('hour', taken + interval 3 hours) as moment from raw", "", 300),
    "earlier": ("select taken - interval 1 hour as moment from raw", "", 60),
    "zone": ("select timezone('Asia/Tokyo', taken) as moment from raw", "", 660),
    "varying": ("select date_trunc('minute', taken - interval 2 hours) as moment from raw", "", 60),
    "bucket": ("select time_bucket('1 hour', taken, interval '30 min') as moment, count(*) from raw group by 1", "", 120),
    "latest": ("select max(taken) as moment from raw group by id", "", 120),
    "joined": ("select taken as moment from raw join sensors using (id)", "", 120),
    "union": ("select taken as moment from raw union all select taken + interval 1 hour from raw", "", 180),
    "full": ("select taken as moment from raw", FULL, 120),
}


@pytest.mark.parametrize("kind", [*list(UPSTREAM)[:2], *map(slow, list(UPSTREAM)[2:])])
def test_retention_behind_views_must_cover_the_open_buckets(db, kind):
    query, clauses, minutes = UPSTREAM[kind]
    db.run("create table raw (id int, taken timestamptz, other timestamptz)", "create table sensors (id int)")
    db.create("near", query, clauses)
    db.create("far", "select moment from near")
    create = f"create materialized view rollup {HOURLY} as {counts('far', '1 hour')}"
    too_short = retention(f"{minutes - 1} minutes")
    db.run(too_short)
    db.refuses(create, TOO_SHORT)
    db.run(retention(f"{minutes} minutes"), create)
    db.refuses(too_short, TOO_SHORT)
    db.run(retention("1 minute", "other"), "alter table raw reset (retention)")
    db.refuses(too_short, TOO_SHORT)


@pytest.mark.parametrize(
    ("near", "far", "minutes"),
    [
        ("select to_timestamp(e + 1200) as x from (select epoch(taken) as e from raw)", "x", 140),
        ("select strftime(timezone('Asia/Tokyo', taken), '%Y-%m-%d %H:%M:%S') as x from raw", "x::timestamp", 660),
        slow("select epoch_ms(taken) as x from raw", "to_timestamp(x / 1000)", 120),
        slow("select max(epoch(taken)) + 60 as x from raw group by id", "to_timestamp(x)", 121),
    ],
    ids=["number", "string", "unshifted", "latest"],
)
def test_a_shift_counts_if_the_time_passes_through_another_type(db, near, far, minutes):
    db.run("create table raw (id int, taken timestamptz)", retention(f"{minutes - 1} minutes"))
    db.create("near", near)
    db.create("far", f"select {far} as moment from near")
    create = f"create materialized view rollup {HOURLY} as {counts('far', '1 hour')}"
    db.refuses(create, TOO_SHORT)
    db.run(retention(f"{minutes} minutes"), create)


@pytest.mark.parametrize("zone", ["UTC", slow("Europe/Berlin")])
def test_a_day_behind_a_view_needs_no_25th_hour(db, zone):
    db.run(f"set timezone = '{zone}'", "create table raw (moment timestamptz)", retention("7 days", "moment"))
    db.create("near", "from raw")
    db.create("rollup", "select moment::date, count(*) from near group by 1", "with (freeze_after = '6 days')")
    db.refuses(retention("6 days", "moment"), TOO_SHORT)


def test_retention_on_another_column_waits_only_for_the_rows_of_open_buckets(db, cluster):
    db.run("create table raw (moment timestamptz, ends timestamptz)", retention("1 second", "ends"))
    db.run("insert into raw values (now() - interval 1 day, now() + interval 1 day)")
    db.create("near", "select moment from raw")
    db.create("rollup", counts("near"), HOURLY)
    db.run("update raw set ends = now() - interval 1 minute", "insert into raw values (null, now() - interval 1 minute)")
    db.wait_count("raw", 0)
    assert total(db) == 1

    def warnings():
        return lines(cluster, "rows are due to expire before", db.stored("rollup"))

    assert not warnings()
    db.run("insert into raw values (now(), now() - interval 1 minute), (now() - interval 1 day, now() - interval 1 day)")
    db.wait_count("raw where ends < now() - interval 1 hour", 0)
    assert db.sql("select count(*) from raw") == [(1,)]
    assert total(db) == 2
    assert warnings()


@pytest.mark.parametrize(
    ("query", "clauses"),
    [
        ("select arg_max(taken, ends) as moment from raw group by id", ""),
        slow("select case when ends is not null then taken end as moment from raw", ""),
        slow("select taken as moment from raw where ends is not null", FULL),
    ],
    ids=["aggregate", "condition", "full"],
)
def test_a_retention_is_accepted_if_the_time_may_come_from_another_column(db, query, clauses):
    db.run("create table raw (id int, taken timestamptz, ends timestamptz)", retention("1 second", "ends"))
    db.create("near", query, clauses)
    db.create("rollup", counts("near"), HOURLY)
    db.run("insert into raw select range, now() - to_days(range) - interval 1 minute as t, t from range(2)")
    db.wait_count("raw where id = 1", 0)
    assert total(db) == 1


def test_a_rollup_can_be_replaced_while_its_source_fails(db):
    db.run("create table raw (moment timestamptz, reading varchar)", "insert into raw values ('2020-01-01', '1')")
    db.create("near", "select moment, reading::int from raw")
    db.create("rollup", counts("near"), HOURLY)
    db.run("insert into raw values (null, 'n/a'), (now(), '1')")
    db.replace("rollup", counts("near"), HOURLY)
    db.run("delete from raw where moment is null")
    assert total(db) == 2


@pytest.mark.parametrize("query", ["from raw", slow("select moment::date::timestamp as moment, count(*) from raw group by 1")])
def test_expiry_is_no_ignored_change(db, query):
    db.run("create table raw (moment timestamptz)", "insert into raw select now() - to_days(5 * range) from range(5)")
    db.create("near", query)
    db.create("rollup", counts("near"), HOURLY)
    db.run(retention("7 days", "moment"))
    db.wait_count("raw", 2)
    assert (total(db), db.status("rollup")["ignored_changes"]) == (5, 0)
    db.run("delete from raw where moment < now() - interval 1 day", "insert into raw values (now() - interval 3 days)")
    assert (total(db), db.status("rollup")["ignored_changes"]) == (5, 2)


def test_a_late_change_is_counted_despite_a_retention_on_another_column(db):
    db.run("create table raw (moment timestamptz, ends timestamptz)", retention("7 days", "ends"))
    db.run("insert into raw values (now() - interval 3 days, now())")
    db.create("near", "select moment from raw")
    db.create("rollup", counts("near"), HOURLY)
    db.run("delete from raw where ends is not null")
    assert (total(db), db.status("rollup")["ignored_changes"]) == (1, 1)


def test_a_joined_table_keeps_its_own_retention(db):
    db.run("create table raw (id int, moment timestamptz)", "create table muted (id int, since timestamptz)")
    db.run(retention("1 second", "since", "muted"))
    db.create("near", "select moment from raw left join muted using (id) where muted.id is null")
    db.create("rollup", counts("near"), HOURLY)
    db.run("insert into raw values (1, now())", "insert into muted values (1, now() - interval 1 minute)")
    db.wait_count("muted", 0)
    assert total(db) == 1


def test_a_rollup_shields_its_readers_from_the_retention_of_its_table(db):
    db.run("create table raw (moment timestamptz)", retention("2 hours", "moment"))
    db.create("hourly", counts("raw", "1 hour"), HOURLY)
    db.create("daily", "select bucket::date, sum(n) from hourly group by 1", "with (freeze_after = '7 days')")
    db.run(retention("3 hours", "moment"))


def test_a_view_inherits_the_lag_of_writes_but_not_of_a_volatile_query(db):
    db.fill()
    db.create("slow", "select id from t", RARELY)
    db.create("reader", "select count(*) from slow", OFTEN)
    db.hold("delete from t where id = 0")
    db.run("delete from t where id = 1")
    status = db.status("reader")
    assert status["state"] == "behind" and status["lag_seconds"] > 0
    db.check()
    assert db.status("reader")["state"] == "current"
    db.create("clock", "select now() as moment", "with (refresh = 'full', refresh_interval = '1 day')")
    db.create("latest", "select max(moment) from clock")
    db.wait_state("current", "latest")
    db.create("stamped", "select id, now() as moment from t", "with (refresh = 'full', refresh_interval = '1 day')")
    for statement, state in (("refresh materialized view stamped", "current"), ("delete from t where id = 2", "behind")):
        db.run(statement)
        assert db.status("stamped")["state"] == state


def test_cascade_drops_dependent_views_unless_they_have_frozen_buckets(db):
    db.run("create table raw (moment timestamptz)", "create view plain as from raw")
    db.create("inlining", "from plain")
    db.create("near", "from raw")
    db.create("rollup", counts("near"), HOURLY)
    db.refuses("drop table near cascade", "is a materialized view")
    db.refuses("drop table raw cascade", "frozen buckets")
    assert len(db.statuses()) == 3
    db.run("drop view plain cascade", "drop materialized view rollup")
    assert [each["view"] for each in db.statuses()] == [db.stored("near")]
    db.create("far", "from near")
    db.run("drop table raw cascade")
    assert db.statuses() == []


def test_a_follower_drops_a_whole_chain_with_cascade(make_cluster):
    node = make_cluster().followers()[0]
    sql(node, "create table v0 (id int)")
    for number in range(8):
        sql(node, f"create materialized view v{number + 1} as from v{number}")
    sql(node, "drop table v0 cascade")
    assert sql(node, "select view from marble.materialized_views") == []
