"""Running SQL statements: the system flight, cancellation, the timeout, and metrics."""

import json
import os
from concurrent.futures import ThreadPoolExecutor

import pyarrow as pa
import pytest
from pyarrow import flight
from rig.client import TIMEOUT, act, connected, read_system
from rig.cluster import Cluster
from rig.processes import wait_until

ENDLESS = "select sum(hash(range)) from range(1000000000000000)"


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("single"), size=1) as running:
        yield running.nodes[0]


def rows(node, statement):
    with connected(node) as client:
        result = client.do_get(flight.Ticket(json.dumps({"sql": statement})), TIMEOUT).read_all()
    return [tuple(row.values()) for row in result.to_pylist()]


def running(node):
    return read_system(node, "statements").to_pylist()


def ended(node, outcome):
    metrics = act(node, "metrics")["metrics"]
    return next(
        each["value"]
        for each in metrics
        if each["name"] == "sql_statements_total" and each["labels"] == {"outcome": outcome}
    )


def cancel_all(node):
    for each in running(node):
        assert act(node, "cancel_statement", {"id": each["id"]}) == {"id": each["id"]}


def test_long_queries_are_listed_leave_room_for_others_and_can_be_cancelled(node):
    # They sleep, so that the test doesn't need the processors.
    long = "select count(sleep_ms(20)) from range(1000000000)"
    before = ended(node, "cancelled")
    with ThreadPoolExecutor(20) as pool:
        calls = [pool.submit(rows, node, long) for _ in range(20)]
        try:
            wait_until(lambda: len(running(node)) == 20, 60, "all statements are listed")
            assert {(each["sql"], each["client"]) for each in running(node)} == {(long, "127.0.0.1")}
            assert [rows(node, f"select {number}") for number in range(5)] == [[(n,)] for n in range(5)]
        finally:
            cancel_all(node)
        for call in calls:
            with pytest.raises(flight.FlightCancelledError, match="cancel_statement"):
                call.result()
    assert running(node) == []
    assert ended(node, "cancelled") == before + 20


def test_a_cancelled_change_changes_nothing(node, table):
    rows(node, f"create table {table} (id int primary key, n int)")
    rows(node, f"insert into {table} values (1, 1)")
    change = f"update {table} set n = ({ENDLESS}) % 7"
    with ThreadPoolExecutor(1) as pool:
        call = pool.submit(rows, node, change)
        wait_until(lambda: running(node), 60, "the statement is listed")
        [listed] = running(node)
        cancel_all(node)
        with pytest.raises(flight.FlightCancelledError):
            call.result()
    assert listed["sql"] == change
    assert rows(node, f"from {table}") == [(1, 1)]
    with pytest.raises((KeyError, pa.ArrowException), match="isn't running"):
        act(node, "cancel_statement", {"id": listed["id"]})


def test_a_statement_ends_at_the_timeout(make_cluster):
    node = make_cluster(size=1, flags=["--sql-statement-timeout-ms", "300"]).nodes[0]
    with pytest.raises(flight.FlightTimedOutError, match="300 ms .sql_statement_timeout_ms"):
        rows(node, ENDLESS)
    assert ended(node, "timeout") == 1
    act(node, "change_setting", {"setting": "sql_statement_timeout_ms", "value": 0})
    assert rows(node, "select count(sleep_ms(600))") == [(0,)]
    assert node.process.output().count("SQL process started") == 1


@pytest.mark.skipif(os.cpu_count() == 1, reason="needs two cores")
def test_a_statement_gets_several_threads_if_its_condition_leaves_many_rows(node):
    rows(node, "create table large (id int primary key)")
    rows(node, "insert into large from range(510000)")

    def threads(condition):
        return rows(node, f"select current_setting('threads'), count(*) from large where {condition}")[0]

    assert threads("id = 5") == (1, 1)
    count, found = threads("id >= 5")
    assert count > 1 and found == 509_995
    rows(node, "drop table large")


def limited(node, statement, limit):
    answer = act(node, "sql", {"sql": statement, "limit": limit})
    [column] = answer["columns"]
    return [row[column["name"]] for row in answer["rows"]], answer["is_complete"]


def test_a_row_limit_ends_a_query_but_not_a_change(node, table):
    assert limited(node, f"create table {table} (id int primary key)", 1) == ([0], True)
    assert limited(node, f"insert into {table} values (1), (2) returning id", 1) == ([1], False)
    assert limited(node, f"insert into {table} values (3)", 0) == ([], False)
    for limit in range(5):
        assert limited(node, f"from {table} order by id", limit) == ([1, 2, 3][:limit], limit >= 3)
        assert limited(node, f"select id from {table} where id = 2", limit) == ([2][:limit], limit >= 1)
    before = ended(node, "ok")
    assert limited(node, "from range(1000000000000000)", 3) == ([0, 1, 2], False)
    texts, is_complete = limited(node, "select repeat('x', 1000000) from range(10)", 10)
    assert (len(texts), is_complete) == (7, False)
    assert (running(node), ended(node, "ok")) == ([], before + 2)


def test_a_query_with_a_row_limit_can_be_cancelled(node):
    with ThreadPoolExecutor(1) as pool:
        call = pool.submit(limited, node, ENDLESS, 1)
        wait_until(lambda: running(node), 60, "the statement is listed")
        cancel_all(node)
        with pytest.raises(flight.FlightCancelledError, match="cancel_statement"):
            call.result()
