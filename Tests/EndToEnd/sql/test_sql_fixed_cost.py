"""A statement is planned once, and inherits nothing from the statements before it."""

import os
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from pyarrow import flight
from rig.client import act, read_system
from rig.processes import wait_until
from sql_sessions import session

pytestmark = pytest.mark.cluster(size=1)

HAS_HOOKS = Path(os.environ["MARBLE_SQL_LIBRARY_PATH"]).with_name("libmarble-duckdb-scans.so").exists()


@pytest.fixture
def node(cluster):
    return cluster.nodes[0]


@pytest.mark.skipif(not HAS_HOOKS, reason="DuckDB's C API streams only prepared statements")
def test_a_statement_without_parameters_is_planned_once(node):
    # DuckDB evaluates the argument of range() whenever it plans the statement.
    counted = "(select count(*) from range(nextval('plans')))"
    with session(node) as sql:
        sql.run("create sequence plans; create table planned (id int primary key, n bigint)")
        assert sql(f"insert into planned select 1, {counted} returning n") == [(1,)]
        assert sql(f"select {counted} from planned") == [(2,)]
        assert sql(f"update planned set n = {counted} returning n") == [(3,)]


def test_a_repeated_query_sees_rows_beyond_the_bounds_of_its_earlier_plans(node):
    with session(node) as sql:
        sql("create table growing as select range as id from range(20000)")
        for last in range(19999, 20002):
            assert sql("select max(id), count(*) from growing") == [(last, last + 1)]
            assert sql("select count(*) from growing where id >= 20000") == [(last - 19999,)]
            assert sql("select count(*) from growing where id >= ?", 20000) == [(last - 19999,)]
            sql("insert into growing values (?)", last + 1)


def test_names_and_settings_reach_no_other_client(node):
    with session(node) as first, session(node) as second:
        first.run("""
            create schema own; use own; set TimeZone = 'Asia/Tokyo'; create type mood as enum ('glad');
            create sequence numbers; create temp table notes (id int primary key); create view shown as select 1""")
        for statement, probe in [
            ("from notes", "from notes"),
            ("from shown", "from shown"),
            ("select 'glad'::mood", "select 'glad'::mood"),
            ("insert into notes select nextval('numbers') on conflict do nothing", "from marble_rows"),
        ]:
            first(statement)
            second.refuses(probe, "does not exist")
        settings = "select current_schema(), current_setting('TimeZone')"
        assert first(settings) == [("own", "Asia/Tokyo")]
        assert second(settings) == [("main", "UTC")]
        first.refuses("set variable secret = 1", "SET")
        assert second("select getvariable('secret')") == [(None,)]


def test_a_seed_reaches_no_other_client(node):
    with session(node) as first, session(node) as second:
        drawn = set()
        for _ in range(4):
            first("select setseed(0.5)")
            drawn.update(second("select random()"))
        assert len(drawn) == 4


def test_a_failed_or_cancelled_statement_affects_no_other_client(node):
    with session(node) as first, session(node) as second, ThreadPoolExecutor(1) as pool:
        second("create table written (n int)")

        def check(number):
            # A new text is parsed, and a change would fail in a query's read-only transaction.
            assert second(f"insert into written select {number} returning n") == [(number,)]

        first.refuses("select error('failed') from range(1)", "failed")
        check(0)
        first.refuses("select 1 from from", "syntax error")
        check(1)
        call = pool.submit(first, "select count(sleep_ms(20)) from range(1000000000)")
        wait_until(lambda: len(read_system(node, "statements")) == 1, 60, "the statement is listed")
        act(node, "cancel_statement", {"id": read_system(node, "statements")["id"][0].as_py()})
        for number in range(2, 12):
            check(number)
        with pytest.raises(flight.FlightCancelledError):
            call.result()
