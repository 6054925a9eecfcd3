"""Queries, refreshes and cancelled work cannot starve or end each other."""

import json
import select
import socket
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import psutil
import psycopg
import pyarrow as pa
import pytest
from pyarrow import flight
from rig.client import TIMEOUT, act, connected, read, read_system
from rig.cluster import Cluster
from rig.grants import SharedCluster
from rig.memory_limits import limited, writable_parent
from rig.processes import wait_until
from rig.sql import sql

SLEEP = "select pg_sleep(600)"
#: DuckDB checks for no interrupt while this join finds no match.
TWINS = "select count(*) as n from people a join people b on a.city = b.city and jaro_winkler_similarity(a.name, b.name) between .95 and .99"
PEOPLE = "select 1 as city, sha256(i::varchar) as name from range(200000) t(i)"


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with limited(Cluster(tmp_path_factory.mktemp("node"), size=1, flags=["--sql-statements-max", "8"])) as watch:
        node = watch.cluster.nodes[0]
        sql(node, f"create table people as {PEOPLE}")
        yield node


def connect(node):
    return psycopg.connect(f"postgresql://{node.endpoint}/marble", autocommit=True, options="-c statement_timeout=60s")


def processes(node, role):
    found = []
    for child in psutil.Process(node.process.pid).children():
        with suppress(psutil.NoSuchProcess):
            if role in child.cmdline():
                found.append(child)
    return found


def listed(node, text):
    return [each["id"] for each in read_system(node, "statements").to_pylist() if each["sql"] == text]


def cancel(node, text):
    for each in listed(node, text):
        act(node, "cancel_statement", {"id": each})


@contextmanager
def running(node, text, count=1, admin=None):
    """Runs statements in the background, and cancels them at the end."""
    admin = admin or node
    before = len(listed(admin, text))
    with ThreadPoolExecutor(count) as pool:
        calls = [pool.submit(sql, node, text) for _ in range(count)]
        try:
            wait_until(lambda: len(listed(admin, text)) == before + count, 60, "the statements are listed")
            yield calls
        finally:
            cancel(admin, text)


def await_work(process):
    start = process.cpu_times().user
    wait_until(lambda: process.cpu_times().user > start + 0.7, 60, "the join runs")


def retire(node, text=TWINS):
    """Leaves cancelled work in the newest process for queries, and returns that process."""
    sql(node, "select 1")
    process = max(processes(node, "queries"), key=psutil.Process.create_time)
    with running(node, text) as [call]:
        await_work(process)
    assert isinstance(call.exception(), flight.FlightCancelledError)
    return process


def test_views_and_operators_work_while_all_slots_are_busy(node):
    sql(node, "create table orders (id int)")
    sql(node, "create materialized view total as select count(*) as n from orders")
    before = processes(node, "queries")
    with running(node, SLEEP, 12), connect(node) as session:
        sql(node, "insert into orders values (1)")
        wait_until(lambda: read(node, "total")["n"].to_pylist() == [1], 30, "the view is refreshed")
        session.execute("set timezone = 'Europe/Berlin'")
        assert session.execute("select count(*) from marble.statements where sql = %s", [SLEEP]).fetchall() == [(12,)]
        assert ("orders",) in session.execute("select relname from pg_catalog.pg_class").fetchall()
    # Neither queued nor interruptible statements cost their process.
    assert (listed(node, SLEEP), processes(node, "queries")) == ([], before)


@pytest.mark.parametrize("order", ["", pytest.param("order by name", marks=pytest.mark.slow)])
def test_idle_cursors_are_refused_before_they_harm_others(node, table, order):
    sql(node, f"create table {table} (id int, token varchar default repeat(uuid()::varchar, 100))")
    with running(node, SLEEP) as [call], connect(node) as greedy:
        opened = 0
        with suppress(psycopg.errors.InsufficientResources, psycopg.errors.OutOfMemory):
            greedy.execute("begin")
            for opened in range(60):
                greedy.execute(f"savepoint s; declare c{opened} cursor for from people {order}; fetch 10 from c{opened}")
        assert 0 < opened < 59
        assert sql(node, "select count(distinct name) from people") == [(200_000,)]
        greedy.execute("rollback to s")
        # The node reads the values of a default at once, so the limit for open results does not apply to them.
        with greedy.cursor().copy(f"copy {table} (id) from stdin") as rows:
            rows.write("1\n" * 1000)
        assert len(greedy.execute("fetch 30000 from c0").fetchall()) == 30_000
        assert not call.done()


def test_work_that_ignores_its_cancellation_is_listed_until_its_process_is_free(node):
    with running(node, SLEEP) as [call]:
        process = retire(node)
        assert sql(node, "select 2") == [(2,)]
        assert len(processes(node, "queries")) == 2
        assert listed(node, TWINS) and not call.done()
    wait_until(lambda: not process.is_running() and not listed(node, TWINS), 30, "the retired process ends")


@pytest.mark.slow
def test_the_other_statements_of_a_retired_process_may_be_repeated_after_its_exit(node):
    with running(node, SLEEP, 2) as calls:
        retire(node).kill()
        for call in calls:
            assert "because of a cancelled statement" in str(call.exception(30))


@pytest.mark.slow
def test_a_third_retired_process_ends_the_oldest(node):
    with running(node, f"{SLEEP} as a") as [first]:
        oldest = retire(node, f"{TWINS} -- a")
        with running(node, f"{SLEEP} as b") as [second]:
            retire(node, f"{TWINS} -- b")
            with running(node, f"{SLEEP} as c"):
                retire(node, f"{TWINS} -- c")
                assert isinstance(first.exception(30), flight.FlightUnavailableError)
                wait_until(lambda: not oldest.is_running(), 30, "the oldest process ends")
                assert not second.done()
    wait_until(lambda: not processes(node, "queries"), 30, "all retired processes end")


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["postgres", "http", "flight"])
def test_work_stops_when_its_client_leaves(node, protocol):
    sql(node, "select 1")
    [process] = processes(node, "queries")
    body = json.dumps({"sql": TWINS})
    if protocol == "postgres":
        session = connect(node)
        session.pgconn.send_query(TWINS.encode())
        await_work(process)
        session.close()
    elif protocol == "http":
        body = json.dumps({"type": "sql", "body": {"sql": TWINS}})
        with socket.create_connection(tuple(node.endpoint.split(":"))) as client:
            head = f"Host: {node.endpoint}\r\nContent-Type: application/json\r\nContent-Length: {len(body)}"
            client.sendall(f"POST /api/flight/do_action HTTP/1.1\r\n{head}\r\n\r\n{body}".encode())
            await_work(process)
    else:
        with connected(node) as client, pytest.raises(flight.FlightTimedOutError):
            client.do_get(flight.Ticket(body), flight.FlightCallOptions(timeout=8)).read_all()
    wait_until(lambda: not process.is_running() and not listed(node, TWINS), 30, "the work ends")


@pytest.mark.slow
@pytest.mark.parametrize("end", ["drop materialized view {}", "alter materialized view {} pause"], ids=["drop", "pause"])
def test_the_refresh_of_a_stopped_view_ends(node, table, end):
    sql(node, f"create table {table} (city int, name varchar)")
    sql(node, f"create materialized view {table}_twins as {TWINS.replace('people', table)}")
    [process] = processes(node, "refreshes")
    with running(node, SLEEP) as [call]:
        sql(node, f"insert into {table} from people")
        await_work(process)
        sql(node, end.format(f"{table}_twins"))
        wait_until(lambda: not process.is_running(), 30, "the refresh ends")
        assert not call.done()


@pytest.mark.parametrize("count", [0, pytest.param(500_000, marks=pytest.mark.slow)])
def test_an_oversized_statement_has_its_own_process(node, count):
    with running(node, SLEEP) as [call], connect(node) as session:
        if count:
            with pytest.raises(psycopg.errors.OutOfMemory):
                session.execute(f"select count(*) from people where city + 1 in ({','.join(map(str, range(count)))})")
        assert session.execute(f"select length('{'x' * 200_000}') as n").fetchall() == [(200_000,)]
        assert processes(node, "oversized") and not call.done()
    if count:
        wait_until(lambda: not processes(node, "oversized"), 60, "the idle process ends")


@pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")
def test_an_ended_process_leaves_no_open_pipe(node):
    def replace_process(slot_count):
        act(node, "change_setting", {"setting": "sql_statements_max", "value": slot_count})
        sql(node, "select 1")

    def pipe_count():
        return sum(each.is_fifo() for each in Path(f"/proc/{node.process.pid}/fd").iterdir())

    replace_process(9)
    count = pipe_count()
    for slot_count in 10, 11, 12, 8:
        replace_process(slot_count)
    wait_until(lambda: pipe_count() <= count, 30, "the pipes of the ended processes are closed")


@pytest.mark.slow
def test_one_user_leaves_slots_to_the_others(tmp_path):
    cluster = SharedCluster(tmp_path, size=1)
    cluster.flags += ["--sql-statements-max", "4"]
    for name in "greedy", "modest":
        cluster.token(name, "reader")
    with cluster:
        [node] = cluster.nodes
        with running(cluster.caller("greedy", node), SLEEP, 12, admin=node):
            assert sql(cluster.caller("modest", node), "select count(*) from range(5)") == [(5,)]


@pytest.mark.slow
@pytest.mark.parametrize(("count", "repeats"), [(20_000, 16), (2000, 160), (200, 1600)])
def test_a_burst_of_unread_wide_rows_leaves_other_queries_running(tmp_path, count, repeats):
    with limited(Cluster(tmp_path, size=1)) as watch, ExitStack() as stack:
        (node,) = watch.cluster.nodes
        sql(node, f"create table pages as select i as id, repeat(sha256(i::varchar), {repeats}) as body from range({count}) t(i)")
        sessions = [psycopg.connect(f"postgresql://{node.endpoint}/marble") for _ in range(300)]
        for session in sessions:
            stack.callback(session.close)
        with running(node, SLEEP) as [call]:
            for session in sessions:
                session.pgconn.send_query(b"copy pages to stdout")
            wait_until(lambda: len(select.select(sessions, [], [], 0)[0]) == len(sessions), 120, "each client has an answer")
            assert sql(node, "select count(*) from pages where id >= 0") == [(count,)]
            assert not call.done()


@pytest.mark.slow
def test_a_burst_of_unread_results_leaves_other_queries_running(tmp_path):
    def stall(_):
        with suppress(pa.ArrowException):
            return client.do_get(flight.Ticket(json.dumps({"sql": "from people, range(50)"})), TIMEOUT)

    with limited(Cluster(tmp_path, size=1)) as watch, connected(node := watch.cluster.nodes[0]) as client:
        sql(node, f"create table people as {PEOPLE}")
        with running(node, SLEEP) as [call], ThreadPoolExecutor(150) as pool:
            readers = list(filter(None, pool.map(stall, range(150))))
            assert 0 < len(readers) < 150
            assert sql(node, "select max(length(name)) from people") == [(64,)]
            assert not call.done()
            for reader in readers:
                reader.cancel()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("target", "key", "size"),
    [
        ("insert into copies", "i", 300_000),
        ("create table copy_{} as", "i", 300_000),
        ("insert into copies", "nextval('keys_{}')", 60_000),
    ],
)
def test_a_burst_of_large_changes_leaves_other_queries_running(tmp_path, target, key, size):
    def change(number):
        with connect(node) as session:
            # A statement that ran twice would exhaust it.
            session.execute(f"create sequence keys_{number} maxvalue {size * 3 // 2}")
            barrier.wait()
            try:
                rows = f"select {number} as batch, {key.format(number)} as i, 'x' as body from range({size}) t(i)"
                return session.execute(f"{target.format(number)} {rows}").rowcount
            except psycopg.OperationalError as error:
                assert "retry" in str(error) or "try again" in str(error)
                return None

    barrier = threading.Barrier(100)
    with limited(Cluster(tmp_path, size=1)) as watch:
        (node,) = watch.cluster.nodes
        sql(node, "create table copies (batch bigint, i bigint, body varchar, primary key (batch, i))")
        with running(node, SLEEP) as [call], ThreadPoolExecutor(100) as pool:
            counts = list(pool.map(change, range(100)))
            assert not call.done()
        assert set(counts) - {None} == {size}
        tables = [f"copy_{number}" for number, count in enumerate(counts) if count] if "{}" in target else ["copies"]
        found = [row for table in tables for row in sql(node, f"select batch, count(*) from {table} group by batch")]
        assert sorted(found) == [(number, count) for number, count in enumerate(counts) if count]


@pytest.mark.slow
def test_a_large_change_that_finds_no_room_is_refused(tmp_path):
    # A change that uses a sequence takes its room before its first row.
    stalled = "insert into t select nextval('keys') from range(400000) where pg_sleep(600 + range) is null"
    with limited(Cluster(tmp_path, size=1)) as watch:
        (node,) = watch.cluster.nodes
        sql(node, "create table t (i bigint)")
        sql(node, "create sequence keys")
        with running(node, stalled, 24) as calls:
            wait_until(lambda: any(call.done() for call in calls), 30, "the stalled changes have taken all room")
            with connect(node) as session, pytest.raises(psycopg.OperationalError, match="changing many rows"):
                session.execute("insert into t from range(-40960, 300000) where range >= 0 or range % 8 = 0")


@pytest.mark.slow
def test_a_statement_that_lacks_the_memory_to_open_its_tables_reports_that(tmp_path):
    def state(statement):
        with connect(node) as session:
            try:
                return session.execute(statement) and None
            except psycopg.Error as error:
                return error.sqlstate

    greedy = "select len(list(range)) from range(100000000)"
    joined = "select count(*) from " + ", ".join(f"small_{number}" for number in range(8))
    with limited(Cluster(tmp_path, size=1)) as watch, ThreadPoolExecutor(60) as pool:
        (node,) = watch.cluster.nodes
        for number in range(8):
            sql(node, f"create table small_{number} as select 1 as id")
        assert set(pool.map(state, [greedy, joined, joined, "from small_0"] * 500)) == {None, "53200"}


@pytest.mark.slow
@pytest.mark.skipif(writable_parent() is None, reason="needs a writable control group")
def test_exhausted_memory_ends_only_the_process_that_has_taken_it(node, table):
    greedy = "select length(reverse(repeat(name, 10000000))) as n from {}"
    sql(node, f"create table {table} as from people limit 1")
    with running(node, SLEEP) as [call]:
        with pytest.raises(pa.ArrowException, match="SQL process exited"):
            sql(node, f"create materialized view {table}_huge as {greedy.format(table)}")
        assert not call.done()
    sql(node, f"drop materialized view if exists {table}_huge")
    sql(node, f"create materialized view {table}_names as select count(distinct name) as n from people")
    before = processes(node, "refreshes")
    with pytest.raises(pa.ArrowException, match="SQL process exited"):
        sql(node, greedy.format(table))
    assert processes(node, "refreshes") == before


@pytest.mark.slow
def test_a_lack_of_shared_memory_suggests_a_retry(node):
    with running(node, SLEEP), pytest.raises(pa.ArrowException, match="a retry may succeed"):
        sql(node, "select len(list(range)) from range(100000000)")
