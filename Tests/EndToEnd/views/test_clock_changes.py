"""Around a clock change, conditions and rollups give each time bucket exactly its rows.

DuckDB's optimizer can violate that, so the expected rows come from the buckets' values.
"""

import operator
from datetime import datetime, timedelta

import pytest
from rig.client import act
from rig.clocks import SharedClock
from rig.grants import SharedCluster
from rig.processes import wait_until
from rig.sql import REFUSED
from view_session import RARELY, in_new_schema

pytestmark = pytest.mark.cluster(size=1)
CHANGES = {
    "back": ("Europe/Berlin", "2025-10-26 01:00:00Z"),
    "forward": ("Europe/Berlin", "2025-03-30 01:00:00Z"),
    "by half an hour": ("Australia/Lord_Howe", "2025-04-05 15:00:00Z"),
    "back to midnight": ("America/Havana", "2020-11-01 05:00:00Z"),
    "back over midnight": ("America/Santiago", "2025-04-06 03:00:00Z"),
    "forward over midnight": ("America/Santiago", "2025-09-07 04:00:00Z"),
}
BUCKETS = {
    "hour": "date_trunc('hour', taken)",
    "day": "date_trunc('day', taken)",
    "month": "date_trunc('month', taken)",
    "date": "taken::date",
    "local": "taken::timestamp",
    "bucket": "time_bucket(interval 1 day, taken)",
}
COMPARISONS = {"<": operator.lt, "<=": operator.le, "=": operator.eq, ">=": operator.ge, ">": operator.gt}


@pytest.fixture(params=CHANGES)
def db(request, cluster, table):
    """`n` is the number of half hours since the change."""
    zone, change = CHANGES[request.param]
    with in_new_schema(cluster.nodes[0], table) as own:
        own.run(
            f"set TimeZone = '{zone}'",
            "create table t (taken timestamptz primary key, n int)",
            f"insert into t select timestamptz '{change}' + to_minutes(30 * range), range from range(-60, 60)",
        )
        yield own


@pytest.mark.quick_cases("back-hour", "back-date")
@pytest.mark.parametrize("bucket", BUCKETS.values(), ids=BUCKETS)
def test_a_condition_selects_the_rows_of_its_buckets(db, bucket):
    rows = db.sql(f"select n, epoch_us({bucket}), ({bucket})::varchar from t")
    for bound, text in {(value, text) for n, value, text in rows if -3 <= n <= 2}:
        for symbol, holds in COMPARISONS.items():
            query = f"select n from t where {bucket} {symbol} '{text}'"
            assert set(db.sql(query)) == {(n,) for n, value, _ in rows if holds(value, bound)}, query


@pytest.mark.quick_cases("back-hour")
@pytest.mark.parametrize("kind", ["hour", "day", "date", "bucket"])
def test_recomputing_a_bucket_of_unchanged_rows_changes_nothing(db, kind):
    db.create("v", f"select {BUCKETS[kind]} as start, count(*) as c from t group by 1", "with (freeze_after = '1 day')")
    for start, end in db.sql("select taken::varchar, (taken + interval 1 minute)::varchar from t where n in (-3, -1, 1)"):
        db.run(f"refresh materialized view v from '{start}' to '{end}' force")
        db.check()


each_repeated_hour = pytest.mark.parametrize(
    ("zone", "change"),
    [
        ("Europe/Berlin", "2060-10-31 01:00:00Z"),
        ("America/St_Johns", "2060-11-07 04:30:00Z"),
        ("Australia/Lord_Howe", "2060-04-03 15:00:00Z"),
    ],
)


@pytest.mark.quick_cases("Europe/Berlin-*")
@each_repeated_hour
def test_expiry_spares_an_open_bucket_that_a_clock_change_has_lengthened(make_cluster, tmp_path, zone, change):
    clock = SharedClock(tmp_path)
    clock.set(datetime.fromisoformat(change) + timedelta(minutes=140))
    (node,) = make_cluster(size=1, launcher=["env", f"LD_PRELOAD={clock.library}"]).nodes
    with in_new_schema(node, "s") as db:
        db.run(f"set TimeZone = '{zone}'")
        rows = f"select timestamptz '{change}' + to_minutes(10 * range) as taken, range as n from range(-30, 12)"
        db.run(f"create table direct as {rows}", f"create table indirect as {rows}")
        db.create("copied", "from indirect")
        for table, source in ("direct", "direct"), ("indirect", "copied"):
            query = f"select {BUCKETS['hour']} as start, count(*) as c, median(n) from {source} group by 1"
            db.create(f"{table}_v", query, "with (freeze_after = '2 hours')")
            expected = sorted(db.refreshed(f"{table}_v"))
            db.run(f"alter table {table} set (retention = '3 hours', retention_column = 'taken')")
            wait_until(lambda table=table: not db.sql(f"from {table} where n = -30"), 60, "the oldest rows have expired")
            # The median reads the rows of the changed bucket again.
            for statement in f"insert into {table} values ('{change}', 99)", f"delete from {table} where n = 99":
                db.run(statement, f"refresh materialized view {table}_v")
            assert sorted(db.refreshed(f"{table}_v")) == expected


@pytest.mark.quick_cases("Europe/Berlin-*")
@each_repeated_hour
def test_a_readers_rollup_keeps_the_rows_of_a_lengthened_bucket(tmp_path, zone, change):
    clock = SharedClock(tmp_path)
    clock.set(datetime.fromisoformat(change) + timedelta(minutes=140))
    cluster = SharedCluster(tmp_path / "cluster", size=1)
    cluster.launcher = ["env", f"LD_PRELOAD={clock.library}"]
    cluster.token("guest", "admin", "s.*", "main.*:reader")
    with cluster, in_new_schema(cluster.caller("guest", cluster.nodes[0]), "s") as db:
        root = cluster.caller("root", cluster.nodes[0])
        root.sql(f"create table t as select timestamptz '{change}' + to_minutes(10 * range) as taken, range as n from range(-6, 12)")
        db.run(f"set TimeZone = '{zone}'")
        db.create("copied", "from main.t")
        db.create("v", f"select {BUCKETS['hour']} as start, count(*) as c from copied group by 1", "with (freeze_after = '2 hours')")
        expected = sorted(db.refreshed("v"))

        root.sql("alter table t set (retention = '3 hours', retention_column = 'taken')")
        assert any(each["value"] for each in act(root, "metrics")["metrics"] if each["name"] == "view_retention_conflict")
        wait_until(lambda: not root.sql("from t where n = -6"), 60, "the bucket's first row has expired")
        with pytest.raises(REFUSED, match="keeps its rows.*clock change"):
            db.refreshed("v")
        clock.set(datetime.fromisoformat(change) + timedelta(minutes=181))
        assert sorted(db.refreshed("v")) == expected


@pytest.mark.quick_cases("full")
@pytest.mark.parametrize("refresh", ["full", "incremental"])
def test_a_punctual_row_counts_although_the_system_clock_jumps_before_its_refresh(make_cluster, tmp_path, refresh):
    clock = SharedClock(tmp_path)
    start = datetime.fromisoformat("2060-01-01 00:05:00Z")
    clock.set(start)
    (node,) = make_cluster(size=1, launcher=["env", f"LD_PRELOAD={clock.library}"]).nodes
    with in_new_schema(node, "s") as db:
        db.run("create table t (taken timestamptz)")
        db.create("copied", "from t", RARELY.replace("(", f"(refresh = '{refresh}', "))
        db.create("v", f"select {BUCKETS['hour']} as start, count(*) as c from copied group by 1", "with (freeze_after = '2 hours')")
        db.run("insert into t values (now())", "refresh materialized view v", "insert into t values (now())")
        clock.set(start + timedelta(hours=10))
        assert db.refreshed("v") == [(start.replace(minute=0), 2)]


@pytest.mark.slow
def test_the_reported_range_repairs_a_late_row_from_before_the_start_of_its_bucket(cluster, table):
    with in_new_schema(cluster.nodes[0], table) as db:
        db.run("set TimeZone = 'Europe/Berlin'", "create table t (taken timestamptz)")
        db.run("insert into t values ('2025-10-26 00:20:00Z'), ('2025-10-26 01:20:00Z')")
        db.create("v", "select date_trunc('hour', taken) as start, count(*) as n from t group by 1", "with (freeze_after = '1 hour')")
        db.run("insert into t values ('2025-10-26 00:10:00Z')")
        [(start, count)] = db.refreshed("v")
        status = db.status()
        assert (count, status["late_to"] < start) == (2, True)
        db.run(f"refresh materialized view v from '{status['late_from']}' to '{status['late_to']}'")
        assert db.sql("from v") == [(start, 3)]
