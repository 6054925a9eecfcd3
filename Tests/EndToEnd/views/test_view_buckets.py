"""Scans turn time buckets into ranges of their column, and the plans of views rely on that for the same expressions."""

import re

import pytest
from view_session import in_new_schema

pytestmark = pytest.mark.cluster(size=1)

RANGES = [
    "time_bucket(interval 7 minute, t)",
    "time_bucket('1 hour', t, interval '-20 minutes')",
    "time_bucket('1 hour', t, interval '1 month -1 day')",
    "time_bucket('1 day', t, interval 6 hour)",
    "time_bucket('1 week', t, timestamptz '2050-01-05 03:00')",
    "time_bucket('45 minutes', t, 'Asia/Kathmandu')",
    "time_bucket('1 day', t, 'America/New_York')",
    "time_bucket('3 months', t, 'Pacific/Apia')",
    "time_bucket('1 month', t::timestamp, timestamp '2000-01-31')",
    "time_bucket('2 days', t::date, date '2000-01-02')",
    "date_bin(interval 15 minute, t)",
    "date_bin('1 hour', t, origin := timestamptz '2001-01-01 00:30')",
    "date_trunc('hour', t)",
    "main.datetrunc('isoyear', t)",
    "date_trunc('day', t at time zone 'Asia/Tokyo') at time zone 'Asia/Tokyo'",
    "date(t)",
    "try_cast(t::timestamp as timestamp(0))",
    "t::date - 7",
    "t::date + time '09:30'",
    "time_bucket('5 minutes', t) + interval 5 minute",
    "2 * interval 1 day + date_trunc('week', t)",
    "date_add(date_trunc('month', t), interval '1 month -1 day')",
]
OTHERS = [
    "last_day(t)",
    "to_timestamp(floor(epoch(t) / 60) * 60)",
    "t - to_minutes(minute(t))",
    "date_trunc('day', coalesce(t, '2000-01-01'))",
    "t::varchar::date",
    "time_bucket('1 day', timestamptz '2000-01-01', t)",
    "date '2000-01-01' + (t::date - date '2001-01-01')::int",
]
#: Clocks change on these days in Europe and in New York.
DAYS = ("2024-03-31", "2024-11-03")
OLD_ROWS = 70_000


@pytest.fixture
def db(cluster, table):
    with in_new_schema(cluster.nodes[0], table) as own:
        own.run("create table e (t timestamptz, v int)")
        yield own


@pytest.mark.parametrize("zone", ["Europe/Berlin", pytest.param("UTC", marks=pytest.mark.slow)])
def test_a_scan_reads_only_the_ranges_of_some_buckets(db, zone):
    recent = f"(select d::timestamptz + to_minutes(47 * i) as t from unnest({list(DAYS)}) x(d), range(-400, 400) r(i))"
    db.run(f"set timezone = '{zone}'", f"insert into e select to_timestamp(range), 0 from range({OLD_ROWS})")
    db.flush("e")
    db.run(f"insert into e select t, 1 from {recent}")
    for bucket in RANGES:
        values = db.sql(
            f"select ({bucket})::varchar from {recent} where t::date::varchar in {DAYS} and hour(t) in (0, 3, 23)"
        )
        condition = " or ".join(f"({bucket}) >= '{each}' and ({bucket}) <= '{each}'" for (each,) in values)
        query = f"select epoch(t) from {{}} where {condition}"
        assert db.sql(query.format("e")) == db.sql(query.format(recent)) != [], bucket
        ((_, plan),) = db.sql(f"explain analyze {query.format('e')}")
        assert int(re.search(r"Rows examined: (\d+)", plan)[1]) < OLD_ROWS, bucket


def test_a_plan_reads_ranges_of_a_bucket_and_arranges_any_other_time(db):
    for key in RANGES + OTHERS:
        ((_, plan),) = db.sql(f"explain create materialized view w as select {key} as b, median(v) from e group by b")
        assert ('by ranges of "t"' in plan, "arrangement" in plan) == (key in RANGES, key in OTHERS), key
