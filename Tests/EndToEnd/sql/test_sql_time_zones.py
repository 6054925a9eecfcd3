"""Sessions use UTC or the zone that they set, as DuckDB does. The rig starts each node in yet another zone."""

import itertools
import json
import os
import subprocess
import urllib.error
import urllib.request
from datetime import UTC, date, datetime

import adbc_driver_flightsql.dbapi as adbc
import duckdb
import marbledb
import pyarrow as pa
import pytest
from duckdb_version import IS_DUCKDB_1
from rig.client import read, write
from rig.processes import binary, wait_until
from sql_sessions import COOKIES, driver, logged, session

pytestmark = [pytest.mark.cluster(size=1), pytest.mark.filterwarnings("ignore:Arrow output on a DB-API result")]

ZONE = "select current_setting('TimeZone')"
ZONES = [None, "Australia/Lord_Howe", pytest.param("America/New_York", marks=pytest.mark.slow)]
NOON = datetime.fromisoformat("2026-03-01 12:00")
# Midnight, and the times that those zones skip or repeat.
TIMES = ["2026-03-01", "2026-03-08 02:30:00", "2026-11-01 01:30:00", "2026-10-04 02:15:00", "2026-04-05 01:45:00.5"]


@pytest.fixture
def node(cluster):
    return cluster.nodes[0]


class Both:
    """Runs statements in a session and in DuckDB, and compares the results with their types."""

    def __init__(self, db, zone):
        self.db, self.reference = db, duckdb.connect()
        self.reference.execute(f"set TimeZone = '{zone or 'UTC'}'")
        if zone:
            db.sql(f"set TimeZone = '{zone}'")

    def __call__(self, text, *parameters):
        expected = self.reference.execute(text, parameters).to_arrow_table()
        found = self.db.sql(text, parameters)
        if not text.startswith(("create", "alter")):
            assert found.columns == expected.columns, text
        return found


@pytest.fixture(params=ZONES)
def both(request, node, table):
    with marbledb.connect(node.endpoint) as db:
        db.sql(f"create schema {table}")
        db.sql(f"use {table}")
        yield Both(db, request.param)


def test_conditions_find_the_rows_that_duckdb_finds(both):
    both("create table e (t timestamptz primary key, n timestamp, d date)")
    times = [*TIMES, "1500-06-01", "0001-01-01", "9999-12-31 23:00:00"]
    both("insert into e values " + ", ".join(f"('{time}', '{time}', '{time}')" for time in times))
    conditions = [f"t = '{time}'" for time in times] + [
        "t in (" + ", ".join(f"timestamp '{time}'" for time in times[:-2]) + ")",
        "t = date '2026-03-01'",
        "t = date '2026-03-01 12:00:00'",
        "t = '2026-03-01 00:00:00.2'::timestamp(0)",
        "t = timestamp with time zone '2026-03-01'",
        "n = timestamp with time zone '2026-03-01'",
        "t between date '2026-03-01' and '2026-03-08 02:30:00'",
        "'2026-11-01 01:30:00' <= t",
        "t <= '2026-03-01' and n = '2026-03-01' and d = '2026-03-01'",
        "t < '2026-03-01 00:00:00+00'",
    ]
    for condition in conditions:
        assert both(f"select t, t::text from e where {condition} order by t").num_rows, condition
    for value in "2026-03-01", date(2026, 3, 1), NOON.replace(hour=0), NOON.replace(hour=0, tzinfo=UTC):
        both("select t from e where t = ?", value)
        both("select t from e where n = ?", value)


def test_columns_with_other_units_and_zones_are_compared_alike(both, table):
    hours = pa.array(range(1772236800, 1772409600, 3600), pa.timestamp("s", "UTC"))
    rows = pa.table({unit: hours.cast(pa.timestamp(unit, "Asia/Tokyo")) for unit in ("ms", "us", "ns")})
    both.db.write(f"{table}.e", rows)
    both.reference.from_arrow(rows).create("e")
    for column in rows.column_names:
        for kind in "", "timestamp":
            assert both(f"select us from e where {column} = {kind} '2026-03-01'").num_rows == 1


def test_changes_store_what_duckdb_stores(both, table):
    for text in """
        create table e (id int primary key, t timestamptz default '2026-07-01', n timestamp, s text, l timestamptz[])
        insert into e values (1, '2026-03-08 02:30:00', timestamptz '2026-01-01 00:00:00Z', '2026-11-01 01:30', ['2026-01-01']) returning *
        insert into e (id) values (2), (3) returning t, t::date, {'a': t}
        update e set t = '2026-10-04 02:15:00' where id = 2
        update e set n = t, t = t + interval 150 days where t = '2026-07-01' returning *
        insert into e (id) values (1) on conflict do update set n = excluded.t
        merge into e using (values (3), (4)) m(id) using (id) when matched then update set t = n when not matched then insert (id) values (m.id)
        create table c as select id, t, l, t::date d, n::timestamptz z from e
        update c set z = d where t = '2026-07-01'
        delete from c where t = '2026-03-08 02:30:00' returning t
        create view v as select id, date_trunc('day', t) from e where t = '2026-07-01'
        from v order by id
        alter table e add a timestamptz default '2026-05-05'
        alter table e add b timestamptz default (timestamp '2026-05-05' + to_days((random() / 4)::int))
        alter table e alter n type timestamptz
        alter table e alter s type timestamptz
        alter table c alter z type timestamp
        delete from e where t = '2026-10-04 02:15:00'
    """.strip().splitlines():
        both(text.strip())
    for key, value in enumerate([NOON, NOON.replace(tzinfo=UTC), NOON.date(), str(NOON)], start=10):
        both("insert into c (id, t, z, d) values (?, ?, ?, ?)", key, value, value, value)
    both("update e set t = ? where id = ?", NOON, 1)
    for name in "ec":
        both(f"from {name} order by id")
        types = [getattr(each, "value_type", each) for each in both.db.schema(f"{table}.{name}").types]
        assert {each.tz for each in types if getattr(each, "tz", None)} == {"UTC"}


@pytest.mark.skipif(IS_DUCKDB_1, reason="DuckDB 1.5 shows only tables")
def test_show_returns_the_zone(node):
    with session(node) as sql:
        sql("set timezone = 'Europe/Paris'")
        assert sql("show timezone") == [("Europe/Paris",)]


@pytest.mark.parametrize("options", [{}, COOKIES])
def test_a_prepared_statement_follows_the_session_option(node, options):
    option = "adbc.flight.sql.session.option.timezone"
    with driver(node, **options) as connection, connection.cursor() as cursor:
        for zone, hour in ("Asia/Tokyo", 3), ("America/New_York", 17), ("UTC", 12):
            connection.adbc_connection.set_options(**{option: zone})
            assert connection.adbc_connection.get_option(option) == zone
            cursor.execute("select ?::timestamptz", (NOON,))
            expected = pa.scalar(NOON.replace(hour=hour, tzinfo=UTC), pa.timestamp("us", zone))
            assert cursor.fetch_arrow_table()[0][0] == expected
        with pytest.raises(adbc.Error, match="invalid value"):
            connection.adbc_connection.set_options(**{option: "Mars"})


def test_a_client_without_a_session_can_only_set_utc(node):
    def post(zone):
        body = json.dumps({"type": "sql", "body": {"sql": f"set TimeZone = '{zone}'"}}).encode()
        request = urllib.request.Request(f"http://{node.endpoint}/api/flight/do_action", body, {"content-type": "application/json"})
        urllib.request.urlopen(request, timeout=60).close()

    post("UTC")
    with pytest.raises(urllib.error.HTTPError) as refusal:
        post("Japan")
    assert b"need a session" in refusal.value.read()


def test_a_python_connection_keeps_its_zone_until_it_reports_the_loss(make_cluster):
    [node] = make_cluster(size=1).nodes
    with marbledb.connect(node.endpoint) as db:
        db.cursor().execute("set TimeZone = 'Japan'")
        assert db.transact(lambda transaction: transaction.sql(ZONE))[0].to_pylist() == ["Japan"]
        db.transact(lambda transaction: transaction.sql("set TimeZone = 'Cuba'"), read_only=True)
        assert db.sql(ZONE)[0].to_pylist() == ["Cuba"]
        node.kill()
        node.start()
        with pytest.raises(marbledb.SessionLostError, match="settings"):
            db.sql(ZONE)


def test_the_command_line_keeps_its_zone_until_it_reports_the_loss(make_cluster):
    [node] = make_cluster(size=1).nodes
    command = [binary("marble"), "sql", "--endpoint", node.endpoint]
    query = "select timestamptz '2026-03-01 03:00:00Z'::text as t"
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as shell:
        # An empty result is printed only when its call has ended.
        print(f"set TimeZone = 'Japan'; {query}; select 1 as ready limit 0;", file=shell.stdin, flush=True)
        output = "".join(itertools.takewhile(lambda line: "ready" not in line, shell.stdout))
        assert "2026-03-01 12:00:00+09" in output
        node.kill()
        node.start()
        assert "the session's settings" in shell.communicate(f"{query};", timeout=60)[1]


def test_the_command_line_closes_its_session(node):
    before = len(logged(node, "drop_object"))
    assert marble_in_new_york("sql", "--endpoint", node.endpoint, "create temp table t (a int)").returncode == 0
    wait_until(lambda: len(logged(node, "drop_object")) > before, 30, "the temporary table is dropped")


def marble_in_new_york(*arguments):
    environment = {**os.environ, "TZ": "America/New_York"}
    return subprocess.run([binary("marble"), *arguments], env=environment, capture_output=True, text=True, timeout=60, check=False)


@pytest.mark.parametrize("extension", ["parquet", "csv", pytest.param("jsonl", marks=pytest.mark.slow)])
def test_files_do_not_depend_on_the_zone_of_the_command_line(node, table, tmp_path, extension):
    rows = pa.table({"t": [NOON.replace(tzinfo=UTC)], "n": [datetime.fromisoformat(TIMES[1])]})
    write(node, table, rows)
    for command, name in ("export", table), ("import", f"{table}_copy"):
        done = marble_in_new_york(command, name, tmp_path / f"rows.{extension}", "--endpoint", node.endpoint)
        assert done.returncode == 0, done.stderr
    assert read(node, f"{table}_copy").columns == rows.columns


def test_restore_accepts_a_time_that_the_zone_of_the_machine_skips(tmp_path):
    (tmp_path / "empty").mkdir()
    place = ["--data-dir", tmp_path / "data", "--cluster-id", "restored"]
    done = marble_in_new_york("restore", tmp_path / "empty", *place, "--at", "2026-03-08T02:30:00Z")
    assert "no backup" in done.stderr
