"""A restored rollup keeps the frozen buckets or closed windows of its backup, and continues with new rows."""

import pytest
from rig.commands import at, marble
from rig.commits import archiving, last_index
from rig.processes import wait_until
from rig.sql import sql

pytestmark = pytest.mark.cluster(size=1)


@pytest.fixture
def node(cluster):
    return cluster.nodes[0]


@pytest.fixture
def backups(tmp_path):
    return tmp_path / "backups"


def run(node, *statements):
    for statement in statements:
        sql(node, statement)


def restore(node, backups, view, *options, code=0):
    return marble("restore", backups, "--table", view, *at(node), *options, code=code)


def rows(node, view):
    sql(node, f"refresh materialized view {view}")
    return sql(node, f"from {view}")


def expire(node, table, period, row_count_max):
    sql(node, f"alter table {table} set (retention = '{period}', retention_column = 'taken')")
    wait_until(lambda: sql(node, f"select count(*) from {table}")[0][0] <= row_count_max, 60, "the old rows expire")


def create_year(node, schema, partitioning=""):
    run(
        node,
        f"create schema {schema}",
        f"create table {schema}.raw (taken timestamptz, n int) {partitioning}",
        f"insert into {schema}.raw select now() - to_days(i::int), i from range(365) t(i)",
        f"create materialized view {schema}.daily {partitioning} with (freeze_after = '2 days') as"
        f" select time_bucket(interval 1 day, taken) as day, sum(n) as n, median(n) from {schema}.raw group by all",
    )
    expire(node, f"{schema}.raw", "7 days", 7)


def test_a_dropped_rollup_keeps_its_year(node, backups):
    create_year(node, "a")
    sql(node, "create index by_n on a.daily (n)")
    marble("backup", backups, *at(node))
    sql(node, "insert into a.raw values (now(), 1000)")
    assert "--replace" in restore(node, backups, "a.daily", code=1).stderr
    restore(node, backups, "a.daily", "--as", "a.copy")
    expected = rows(node, "a.daily")
    assert len(expected) >= 365 and rows(node, "a.copy") == expected

    sql(node, "drop materialized view a.daily")
    (notice,) = restore(node, backups, "a.daily").stderr.splitlines()
    assert "deleted or written late after the backup" in notice
    assert sql(node, "from a.daily") == expected
    assert sql(node, "select indexname from pg_indexes where tablename = 'daily' and indexname = 'by_n'") == [("by_n",)]
    assert sql(node, "from marble.materialized_views where late_from is not null") == []
    # The second row is late, and the wider type rebuilds the views.
    sql(node, "insert into a.raw values (now(), 5000), (now() - interval 5 day, 70000)")
    assert rows(node, "a.daily") == rows(node, "a.copy")
    sql(node, "alter table a.raw alter n type bigint")
    assert sql(node, "select sum(n) from a.daily") == [(sum(range(365)) + 6000,)]


def test_a_replacement_recovers_buckets_under_a_reader(node, backups):
    create_year(node, "b")
    marble("backup", backups, *at(node))
    run(
        node,
        "drop materialized view b.daily",
        "alter table b.raw alter n type bigint",
        "create materialized view b.daily with (freeze_after = '2 days', retention = '30 days') as"
        " select time_bucket(interval 1 day, taken) as day, sum(n) as n, median(n) from b.raw group by all",
        "create materialized view b.total as select sum(n) from b.daily",
    )
    restore(node, backups, "b.daily", "--replace")
    assert sql(node, "from b.total") == [(sum(range(365)),)]

    run(node, "drop materialized view b.daily cascade", "drop table b.raw")
    assert "sources first" in restore(node, backups, "b.daily", code=1).stderr
    sql(node, "create table b.raw (taken timestamptz, n double)")
    restore(node, backups, "b.daily")
    assert len(rows(node, "b.daily")) > 360


def test_the_schema_and_time_zone_of_the_creator_apply(node, backups):
    script = """
        create schema tokyo; create table sales (taken timestamptz); use tokyo; set timezone = 'Asia/Tokyo';
        create table sales as select now() - to_hours(i) as taken from range(500) t(i);
        create materialized view copied as from sales;
        create materialized view days with (freeze_after = '2 days') as select date_trunc('day', taken), count(*) from copied group by all;
        create materialized view dates with (freeze_after = '2 days') as select taken::date, count(*) from sales group by all;
    """
    marble("sql", script, *at(node))
    marble("backup", backups, *at(node))
    for view in ("days", "dates"):
        restore(node, backups, f"tokyo.{view}", "--as", view)
        sql(node, "insert into tokyo.sales values (now())")
        assert rows(node, view) == rows(node, f"tokyo.{view}")


def test_buckets_that_expire_after_the_backup_are_kept_and_reported(node, backups):
    run(
        node,
        "create table ticks (taken timestamptz)",
        "create materialized view seconds with (freeze_after = '3 seconds') as"
        " select time_bucket(interval 1 second, taken) as second, count(*) from ticks group by all",
        "insert into ticks values (now())",
    )
    expected = rows(node, "seconds")
    marble("backup", backups, *at(node))
    sql(node, "drop materialized view seconds")
    expire(node, "ticks", "4 seconds", 0)
    assert "may be incomplete" in restore(node, backups, "seconds").stderr
    assert rows(node, "seconds") == expected != []


@pytest.mark.quick_cases("final", "early")
@pytest.mark.parametrize(
    ("name", "options", "window", "emit"),
    [
        pytest.param("final", "", "tumble({}, taken, interval 1 hour)", "emit on window close", id="final"),
        pytest.param(
            "early", "with (freeze_after = '30 minutes')", "tumble({}, taken, interval 1 hour)", "", id="early"
        ),
        pytest.param(
            "hops", "", "hop({}, taken, interval 30 minute, interval 1 hour)", "emit on window close", id="hops"
        ),
        pytest.param(
            "sessions",
            "",
            "session({} partition by k, taken, interval 10 minute)",
            "emit on window close",
            id="sessions",
        ),
    ],
)
def test_closed_windows_outlive_their_rows(node, backups, name, options, window, emit):
    table = f"{name}_rows"

    def insert(first, end):
        sql(
            node,
            f"insert into {table} select timestamptz '2020-01-01' + to_minutes(20 * i), 1 from range({first}, {end}) t(i)",
        )

    run(
        node,
        f"create table {table} (taken timestamptz, k int, watermark for taken as taken - interval '5' second)",
        f"create materialized view {name}_view {options} as select k, window_start, window_end, count(*) as n"
        f" from {window.format(table)} group by k, window_start, window_end {emit}",
    )
    insert(0, 101)
    closed = rows(node, f"{name}_view")
    expire(node, table, "1 day", 10)
    # The windows that close after the backup need their rows.
    sql(node, f"alter table {table} reset (retention)")
    marble("backup", backups, *at(node))
    insert(101, 103)
    restore(node, backups, f"{name}_view", "--as", f"{name}_copy")
    assert rows(node, f"{name}_copy") == rows(node, f"{name}_view")
    insert(103, 120)
    insert(3, 4)
    expected = rows(node, f"{name}_view")
    assert rows(node, f"{name}_copy") == expected and len(expected) > len(closed) > 30

    sql(node, f"drop materialized view {name}_view")
    restore(node, backups, f"{name}_view")
    assert rows(node, f"{name}_view") == expected
    restore(node, backups, f"{name}_view", "--replace")
    insert(120, 130)
    assert rows(node, f"{name}_view") == rows(node, f"{name}_copy") != expected


def test_late_rows_of_the_backup_are_reported(node, backups):
    create_year(node, "d")
    run(node, "insert into d.raw values (now() - interval 5 day, 1)", "refresh materialized view d.daily")
    marble("backup", backups, *at(node))
    assert "had ignored late rows" in restore(node, backups, "d.daily", "--as", "d.copy").stderr


@pytest.mark.parametrize("key_type", ["int", "bigint"])
def test_a_late_row_does_not_reopen_a_restored_session(node, backups, key_type):
    table, view = f"visits_{key_type}", f"stays_{key_type}"

    def insert(*pairs):
        values = ", ".join(f"(timestamptz '2020-01-01' + to_minutes({minute}), {key})" for key, minute in pairs)
        run(node, f"insert into {table} values {values}", f"refresh materialized view {view}")

    run(
        node,
        f"create table {table} (taken timestamptz, k int, watermark for taken as taken - interval '5' second)",
        f"create materialized view {view} as select k, window_start, window_end, count(*) as n"
        f" from session({table} partition by k, taken, interval 10 minute) group by all emit on window close",
    )
    # The first session closes at minute 10, and the second has been open since before that.
    insert((1, 0), (2, 0), (2, 8), (2, 15))
    insert((1, 9))
    marble("backup", backups, *at(node))
    sql(node, f"alter table {table} alter k type {key_type}")
    restore(node, backups, view, "--as", f"{view}_copy")
    insert((3, 100))
    assert sql(node, f"select k, n from {view} order by k") == [(1, 1), (2, 3)]
    assert rows(node, f"{view}_copy") == rows(node, view)


@pytest.mark.slow
def test_a_partitioned_rollup_is_restored_through_any_node(distributed_cluster, backups):
    first, *_, last = distributed_cluster.nodes
    create_year(first, "c", "partitioned by (*)")
    marble("backup", backups, *at(first))
    restore(last, backups, "c.daily", "--as", "c.copy")
    sql(first, "insert into c.raw values (now(), 1000)")
    assert rows(first, "c.copy") == rows(first, "c.daily")


@pytest.mark.slow
def test_sessions_are_restored_to_a_point_in_time(node, backups):
    def insert(*pairs):
        values = ", ".join(f"(timestamptz '2020-01-01' + to_minutes({minute}), {key})" for key, minute in pairs)
        run(node, f"insert into clicks values {values}", "refresh materialized view trips")

    run(
        node,
        "create table clicks (taken timestamptz, k varchar, watermark for taken as taken - interval '5' second)"
        " partitioned by (*)",
        "create materialized view trips partitioned by (*) as select k, window_start, window_end, count(*) as n"
        " from session(clicks partition by k, taken, interval 10 minute) group by all emit on window close",
    )
    with archiving(node, backups):
        insert(("'a'", 0), ("null", 0), ("'b'", 0), ("'b'", 8), ("'b'", 15))
        insert(("'a'", 9), ("null", 9))
        index = last_index(node)
        insert(("'b'", 20), ("'a'", 21))
    restore(node, backups, "trips", "--at-index", index, "--as", "trips_copy")
    restore(node, backups, "trips", "--at-index", index, "--replace")
    insert(("'c'", 100))
    assert sql(node, "select k, n from trips") == [("a", 1), ("a", 1), ("b", 4), (None, 1)]
    assert rows(node, "trips_copy") == rows(node, "trips")
