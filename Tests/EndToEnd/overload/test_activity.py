"""An operator lists the work of all nodes, and stops it."""

import json
import random
import socket
import struct
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import adbc_driver_flightsql.dbapi as adbc
import psycopg
import pyarrow as pa
import pytest
from psycopg import errors
from pyarrow import flight
from rig.client import TIMEOUT, act, connected, read_system, status_of
from rig.commands import marble
from rig.grants import DENIED, SharedCluster
from rig.processes import wait_until
from rig.sql import REFUSED, begin, query, sql

pytestmark = pytest.mark.cluster(size=2)

SLEEP = "select pg_sleep(100)"
PASSWORD = "correct horse"
ROW = pa.table({"id": [1]})


@pytest.fixture
def background():
    pool = ThreadPoolExecutor(20)
    yield pool.submit
    pool.shutdown(wait=False)


@pytest.fixture
def login():
    with ExitStack() as stack:

        def connect(node, user="marble", **options):
            session = psycopg.connect(f"postgresql://{user}@{node.endpoint}/marble", autocommit=True, **options)
            stack.callback(session.close)
            session.warnings = []
            session.add_notice_handler(lambda notice: session.warnings.append(notice.message_primary))
            return session

        yield connect


@pytest.fixture
def operator(cluster, login):
    return login(cluster.nodes[0])


@pytest.fixture
def node(cluster):
    """The node to which the operator is not connected."""
    return cluster.nodes[1]


def rows(session, statement, *parameters):
    return session.execute(statement, parameters or None).fetchall()


def listed(session, columns, condition, *parameters):
    statement = f"select {columns} from marble.activity where {condition}"
    return wait_until(lambda: rows(session, statement, *parameters), 30, f"work with {condition} is listed")


def terminate(session, pid):
    assert rows(session, "select pg_terminate_backend(%s, %s)", pid, 30_000) == [(True,)]
    assert rows(session, "from marble.activity where pid = %s", pid) == []


def copy_and_wait(session, table):
    session.pgconn.exec_(f"copy {table} from stdin".encode())
    session.pgconn.put_copy_data(b"1\n")
    session.pgconn.flush()


def test_a_statement_on_another_node_is_listed_and_cancelled(operator, node, login, background):
    session = login(node, "ann", application_name="report")
    pid = session.info.backend_pid
    assert rows(session, "select pid from pg_stat_activity where pid = pg_backend_pid()") == [(pid,)]
    # An idle session ignores a cancellation.
    assert rows(operator, f"select pg_catalog.pg_cancel_backend({pid})") == [(True,)]
    running = background(rows, session, SLEEP)
    found = listed(operator, "pid, node, kind, state, user, application", "sql = %s", SLEEP)
    assert found == [(pid, 2, "statement", "active", "ann", "report")]
    assert rows(operator, "select pg_cancel_backend(%s)", pid) == [(True,)]
    assert isinstance(running.exception(30), errors.QueryCanceled)
    assert rows(session, "select 1") == [(1,)]


@pytest.mark.parametrize(
    ("statement", "kind"),
    [(SLEEP, "statement"), ("insert into {} select 1 where pg_sleep(100) is null", "statement"), ("subscribe {}", "subscription")],
)
def test_a_busy_session_is_terminated(operator, node, login, background, table, statement, kind):
    operator.execute(f"create table {table} (id int)")
    session = login(node)
    pid = session.info.backend_pid
    running = background(session.execute, f"{statement.format(table)}; insert into {table} values (2)")
    assert listed(operator, "kind", "pid = %s and state = 'active'", pid) == [(kind,)]
    terminate(operator, pid)
    assert isinstance(running.exception(30), errors.AdminShutdown)
    assert rows(operator, f"from {table}") == []


def test_a_waiting_session_loses_its_transaction_and_cursors(operator, node, login, table):
    operator.execute(f"create table {table} (id int)")
    session = login(node)
    session.execute(f"begin; insert into {table} values (1); declare c cursor for from range(100000000)")
    columns = "kind, state, cursors, transaction_seconds > 0"
    assert listed(operator, columns, "pid = %s", session.info.backend_pid) == [("session", "idle in transaction", 1, True)]
    assert rows(operator, "from marble.activity where node = 2 and kind <> 'session'") == []
    copying = login(node)
    copy_and_wait(copying, table)
    assert listed(operator, "state", "sql like 'copy %%' and pid = %s", copying.info.backend_pid) == [("active",)]
    for each in session, copying:
        terminate(operator, each.info.backend_pid)
    with pytest.raises(errors.AdminShutdown, match="administrator command"):
        session.execute("commit")
    assert rows(operator, f"from {table}") == sql(node, "from marble.transactions") == []
    wait_until(lambda: not read_system(node, "statements"), 30, "the cursor's query has ended")


def test_a_transaction_has_an_age_during_its_first_request(operator, node, login, background):
    session = login(node)
    pid = session.info.backend_pid
    background(session.execute, f"begin; {SLEEP}")
    assert listed(operator, "transaction_seconds > 0", "pid = %s and sql like '%%pg_sleep%%'", pid) == [(True,)]
    terminate(operator, pid)


def test_a_session_can_stop_itself(operator, node):
    with pytest.raises(flight.FlightCancelledError, match="but it may have sent its signals"):
        sql(node, "select pg_cancel_backend(pg_backend_pid())")
    with pytest.raises(errors.QueryCanceled):
        operator.execute("select pg_cancel_backend(pg_backend_pid())")
    with pytest.raises(errors.AdminShutdown):
        operator.execute("select pg_terminate_backend(pg_backend_pid())")


def test_a_flight_clients_statement_and_transaction_share_a_pid(operator, node, background):
    transaction = begin(node)
    [(pid,)] = sql(node, "select pg_backend_pid()", transaction=transaction)
    running = background(sql, node, SLEEP, transaction=transaction)
    assert listed(operator, "kind", "pid = %s and sql = %s", pid, SLEEP) == [("statement",)]
    operator.execute("select pg_cancel_backend(%s)", [pid])
    assert "pg_cancel_backend" in str(running.exception(30))
    assert listed(operator, "kind, state", "pid = %s", pid) == [("transaction", "idle in transaction")]
    terminate(operator, pid)
    with pytest.raises(REFUSED, match="isn't open"):
        sql(node, "commit", transaction=transaction)


def test_flight_streams_are_listed_and_stopped(operator, node, table):
    operator.execute(f"create table {table} (id bigint)")
    with connected(node) as client:
        changes = client.do_get(flight.Ticket(json.dumps({"changes": table})), TIMEOUT)
        writer, results = client.do_put(flight.FlightDescriptor.for_path(table), ROW.schema, TIMEOUT)
        writer.write_table(ROW)
        results.read()
        stop = "select kind, pg_terminate_backend(pid, 30000) from marble.activity where relation = %s order by kind"
        assert rows(operator, stop, table) == [("subscription", True), ("write", True)]
        for end in lambda: list(changes), writer.close:
            with pytest.raises(flight.FlightCancelledError, match="pg_terminate_backend"):
                end()
    assert rows(operator, f"from {table}") == [(1,)]


@pytest.mark.slow
def test_work_whose_client_does_not_read_is_terminated(operator, node, login, table):
    operator.execute(f"create table {table} as select sha256(range::text) as digest from range(1000000)")
    session = login(node)
    session.pgconn.send_query(f"from {table}".encode())
    with connected(node) as client:
        tickets = [{"table": table}, {"sql": f"from {table}"}]
        readers = [client.do_get(flight.Ticket(json.dumps(each)), TIMEOUT) for each in tickets]
        stop = "select pg_terminate_backend(pid, 30000) from marble.activity where relation = %s or sql = %s"
        listed(operator, "pid", "pid = %s and state = 'active'", session.info.backend_pid)
        assert rows(operator, stop, table, f"from {table}") == [(True,)] * 3
        for reader in readers:
            with pytest.raises((flight.FlightCancelledError, pa.ArrowCancelled)):
                list(reader)


@pytest.mark.slow
def test_a_cancelled_ingestion_commits_nothing_in_a_transaction(operator, node, table):
    operator.execute(f"create table {table} (id bigint)")

    def batches():
        yield from ROW.to_batches()
        [(pid,)] = listed(operator, "pid", "kind = 'write' and relation = %s", table)
        assert rows(operator, "select state from marble.activity where kind = 'transaction'") == [("active",)]
        terminate(operator, pid)

    with adbc.connect(node.location) as connection, connection.cursor() as cursor:
        # Only after a change does an ingestion join the driver's transaction.
        cursor.executemany(f"insert into {table} values (?)", [[2]])
        with pytest.raises(adbc.Error, match="pg_terminate_backend"):
            cursor.adbc_ingest(table, pa.RecordBatchReader.from_batches(ROW.schema, batches()), mode="append")
    assert rows(operator, f"from {table}") == []


def test_a_refresh_is_listed_and_cancelled(operator, node, background, table):
    operator.execute(f"create table {table} as select 100 as seconds")
    view = f"{table}_view"
    running = background(sql, node, f"create materialized view {view} with (refresh = 'full') as select pg_sleep(seconds) is null as n from {table}")
    [(pid,)] = listed(operator, "pid", "kind = 'refresh' and relation = %s", view)
    terminate(operator, pid)
    assert "cancelled" in str(running.exception(30))


def test_the_functions_have_postgresqls_results(operator, node, login):
    cursor = operator.execute("select pg_cancel_backend(7), pg_terminate_backend(null) gone, pg_terminate_backend(7, null) as other")
    assert [(each.name, each.type_display) for each in cursor.description] == [(name, "bool") for name in ["pg_cancel_backend", "gone", "other"]]
    assert (cursor.fetchall(), operator.warnings) == ([(False, None, None)], ["PID 7 is not a backend process"])
    pid = login(node).info.backend_pid
    aggregates = ", ".join(f"{name}(pg_cancel_backend(p))" for name in ["count", "bool_and", "bool_or"])
    assert rows(operator, f"select {aggregates} from unnest([%s, 7, null]) t(p)", pid) == [(2, False, True)]
    assert rows(operator, f"select {aggregates} from range(0) t(p)") == [(0, None, None)]
    with pytest.raises(psycopg.Error, match="negative"):
        operator.execute("select pg_terminate_backend(%s, -1)", [pid])
    assert act(node, "sql", {"sql": "select pg_cancel_backend(?) as sent", "params": [pid]})["rows"] == [{"sent": True}]
    with adbc.connect(node.location, autocommit=True) as connection, connection.cursor() as cursor:
        cursor.execute("select pg_terminate_backend(pid) from marble.activity where pid = ?", [pid])
        assert cursor.fetchall() == [(True,)]


def test_only_a_querys_result_sends_signals(operator, node, login, table):
    session = login(node)
    call = f"pg_terminate_backend({session.info.backend_pid})"
    for prefix in "describe", "explain", "explain analyze":
        operator.execute(f"{prefix} select {call}")
    operator.execute(f"prepare unused as select {call}")
    with connected(node) as client:
        command = json.dumps({"sql": f"select ? as v, {call}", "params": [1]})
        assert client.get_flight_info(flight.FlightDescriptor.for_command(command), TIMEOUT).schema.types[1] == pa.bool_()
    for statement in [
        *(f"create {kind} {table} as select {call} as a" for kind in ["view", "materialized view", "table"]),
        f"create table {table} (a bool default {call})",
        f"select 1 where {call}",
        f"select {call}, not {call}",
        f"from (select {call}) limit 0",
        f"select {call} except select true",
        f"from query('select {call}')",
    ]:
        with pytest.raises(errors.FeatureNotSupported, match="outermost SELECT"):
            operator.execute(statement)
    assert rows(session, "select 1") == [(1,)]


@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(1, 20))])
def test_exactly_the_sessions_in_the_result_are_terminated(cluster, operator, login, seed):
    draw = random.Random(seed)
    sessions = [login(draw.choice(cluster.nodes), f"crowd{seed}", application_name=str(number)) for number in range(8)]
    source = draw.choice(["marble.activity", "(from marble.activity)", "marble.activity join range(1, 8) on application = range::text"])
    middle = draw.choice(["", "qualify row_number() over (order by application) <> 2", "group by pid, application having min(application) > '1'"])
    end = f"order by application {draw.choice(['asc', 'desc'])} limit {draw.randrange(1, 5)} offset {draw.randrange(3)}"
    rest = f"from {source} where user = 'crowd{seed}' and application <> '{draw.randrange(8)}' {middle} {end}"
    expected = rows(operator, f"select pid, true {rest}")
    assert rows(operator, f"select pid, pg_terminate_backend(pid, 30000) {rest}") == expected != []
    for session in sessions:
        if (session.info.backend_pid, True) in expected:
            with pytest.raises(errors.AdminShutdown):
                session.execute("show timezone")
        else:
            session.execute("show timezone")


@pytest.mark.parametrize("size", [1, pytest.param(2, marks=pytest.mark.slow)])
def test_callers_see_and_stop_only_their_own_work(tmp_path, login, size):
    cluster = SharedCluster(tmp_path, size)
    for user, *rights in [("ann", "--role=admin", "--on=*.*"), ("bob", "--role=writer")]:
        marble("password", user, *rights, "--file", cluster.list, input=f"{PASSWORD}\n")
    with cluster:
        near, far = cluster.nodes[0], cluster.nodes[-1]
        pids = {user: login(far, user, password=PASSWORD).info.backend_pid for user in ["ann", "bob"]}
        for user, other in ("ann", "bob"), ("bob", "ann"):
            session = login(near, user, password=PASSWORD)
            assert rows(session, "select user from marble.activity") == [(user,)] * 2
            with pytest.raises(errors.InsufficientPrivilege):
                session.execute("select pg_terminate_backend(p) from unnest(%s) t(p)", [[pids[user], pids[other]]])
            assert rows(session, "select pg_cancel_backend(%s)", pids[user]) == [(True,)]
        with pytest.raises(DENIED):
            act(near, "node_activity", {})
        assert sql(near, "select count(pg_terminate_backend(pid)) from marble.activity where user <> 'root'") == [(4,)]
        wait_until(lambda: "action=pg_terminate_backend" in near.process.output(), 30, "the signals are audited")


def test_only_a_views_administrators_see_and_stop_its_refresh(tmp_path, background):
    cluster = SharedCluster(tmp_path, size=1)
    for name, role, grant in ("owner", "admin", "main.slow"), ("writer", "writer", "main.*"), ("stranger", "admin", "main.other"):
        cluster.token(name, role, grant)
    with cluster:
        (node,) = cluster.nodes
        sql(node, "create table pauses as select 0 as seconds")
        sql(node, "create materialized view slow with (refresh = 'full') as select pg_sleep(seconds) is null as n from pauses")
        sql(node, "insert into pauses values (100)")
        background(sql, node, "refresh materialized view slow")
        listing = "select pid from marble.activity where kind = 'refresh' and state = 'active'"
        owner = cluster.caller("owner", node)
        [(pid,)] = wait_until(lambda: owner.sql(listing), 30, "the refresh is listed")
        for name in "writer", "stranger":
            caller = cluster.caller(name, node)
            assert caller.sql(listing) == []
            for function in "pg_cancel_backend", "pg_terminate_backend":
                with pytest.raises(DENIED, match="no signal was sent"):
                    caller.sql(f"select {function}({pid})")
        assert owner.sql(f"select pg_terminate_backend({pid}, 30000)") == [(True,)]


@pytest.mark.slow
def test_nodes_that_do_not_answer_are_reported_even_without_a_quorum(make_cluster, login):
    own, hung, dead = make_cluster().nodes
    pid = login(dead).info.backend_pid
    hung.pause()
    dead.kill()
    operator = login(own)
    found = rows(operator, "select node, kind, state from marble.activity where node > %s", 0)
    assert found == [(1, "statement", "active"), (2, "node", "unreachable"), (3, "node", "unreachable")]
    advice = "the node has not answered; check that it is running and reachable"
    assert operator.warnings == [f"marble.activity lacks the work of node {node}: {advice}" for node in (2, 3)]
    hung.kill()
    assert b"node 3" in query(own, "from marble.activity where false").schema.metadata[b"marble.notices"]
    assert rows(operator, "select pg_cancel_backend(%s)", pid) == [(False,)]
    assert "could not signal" in operator.warnings[-1]
    assert rows(operator, "select pid from pg_stat_activity where datname = current_database()") == [(operator.info.backend_pid,)]
    terminate(operator, login(own).info.backend_pid)


@pytest.mark.slow
def test_the_time_limit_of_a_login_counts_only_the_waits_for_the_client(make_cluster):
    def begin_login():
        host, port = node.endpoint.rsplit(":", 1)
        client = socket.create_connection((host, int(port)), timeout=60)
        client.sendall(struct.pack("!II", 8, 80877103))
        assert client.recv(1) == b"N"
        return client

    [node] = make_cluster(size=1).nodes
    startup = struct.pack("!I", 3 << 16) + b"user\0marble\0\0"
    with begin_login() as delayed, begin_login() as silent:
        node.pause()
        # The node is the slow party for longer than the limit of ten seconds.
        time.sleep(11)
        node.resume()
        sql(node, "select 1")
        delayed.sendall(struct.pack("!I", 4 + len(startup)) + startup)
        assert delayed.recv(1) == b"R"
        assert silent.recv(1) == b""


@pytest.mark.slow
def test_preparing_and_ingesting_time_out_without_a_quorum(make_cluster, login):
    own, other = make_cluster(size=2).nodes
    sql(own, "create table known (id bigint primary key)")
    session = login(own)
    with adbc.connect(f"grpc://{own.endpoint}", autocommit=True) as connection, connection.cursor() as cursor:
        act(own, "change_setting", {"setting": "sql_statement_timeout_ms", "value": 200})
        other.kill()
        wait_until(lambda: not status_of(own)["groups"][0]["leader"], 30, "the node knows no leader")
        for statement in "select * from known", "insert into unknown values ($1)":
            with pytest.raises(adbc.Error, match="sql_statement_timeout_ms"):
                cursor.adbc_prepare(statement)
            assert b"sql_statement_timeout_ms" in session.pgconn.prepare(b"", statement.encode()).error_message
        with pytest.raises(adbc.Error, match="sql_statement_timeout_ms.*changed nothing"):
            cursor.adbc_ingest("known", ROW, mode="append")
    other.start()
    act(own, "change_setting", {"setting": "sql_statement_timeout_ms", "value": 0})
    assert rows(session, "select count(*) from known where id > %s", 0) == [(0,)]


@pytest.mark.slow
def test_statements_that_wait_for_a_leader_time_out_from_the_moment_the_quorum_is_lost(make_cluster):
    cluster = make_cluster()
    own = cluster.followers()[0]
    sql(own, "create table known (id int primary key)")
    for node in cluster.nodes:
        if node is not own:
            node.pause()
    act(own, "change_setting", {"setting": "sql_statement_timeout_ms", "value": 200})

    def times_out(statement):
        effect = "" if statement.startswith("select") else ".*changed nothing"
        with pytest.raises(flight.FlightTimedOutError, match=f"sql_statement_timeout_ms{effect}"):
            sql(own, statement)

    statements = [
        "select 1",
        "create table unwritten (id int)",
        "insert into known values (1)",
        "truncate known",
        "insert into unknown values (1)",
    ]
    with ThreadPoolExecutor(len(statements)) as pool:
        # At first, the node still knows the former leader.
        list(pool.map(times_out, statements))
        wait_until(lambda: not status_of(own)["groups"][0]["leader"], 30, "the node knows no leader")
        list(pool.map(times_out, statements))


@pytest.mark.parametrize("size", [1, pytest.param(2, marks=pytest.mark.slow)])
def test_an_operator_works_while_all_slots_and_connections_are_taken(make_cluster, login, background, size):
    cluster = make_cluster(size=size, flags=["--sql-statements-max", "2"], launcher=["prlimit", "--nofile=150:150"])
    running = [background(rows, login(node), SLEEP) for node in cluster.nodes for _ in range(4)]
    for node in cluster.nodes:
        wait_until(lambda node=node: len(read_system(node, "statements")) == 4, 30, "the statements have begun")
        with pytest.raises(psycopg.OperationalError, match="which is its limit"):
            for _ in range(150):
                login(node)
    operator = login(cluster.nodes[0], application_name="psql", options="-c timezone=Asia/Tokyo -c statement_timeout=30s")
    assert len(rows(operator, "from marble.statements where sql = %s", SLEEP)) == 4
    assert len(rows(operator, "from pg_stat_activity where query like '%%pg_sleep(100)'")) == 4
    assert rows(operator, "select pg_cancel_backend(pid) from marble.activity where sql = %s", SLEEP) == [(True,)] * len(running)
    assert all(isinstance(each.exception(30), errors.QueryCanceled) for each in running)


@pytest.mark.slow
def test_an_operator_works_while_the_memory_account_is_in_use(make_cluster, login):
    (node,) = make_cluster(size=1, flags=["--memory-budget-bytes", str(512 << 20)]).nodes
    sessions = [login(node, "greedy") for _ in range(8)]
    for size in 100_000, 5000:
        for number in range(5000):
            result = sessions[number % 8].pgconn.prepare(f"s{size}_{number}".encode(), b"show /*" + b"x" * size + b"*/ timezone")
            if result.error_message:
                break
        assert result.error_field(psycopg.pq.DiagnosticField.SQLSTATE) == b"53000"
    operator = login(node, application_name="psql")
    assert len(rows(operator, "from marble.statements")) == 1
    assert rows(operator, "select count(pg_terminate_backend(pid)) from marble.activity where user = %s", "greedy") == [(8,)]


@pytest.mark.slow
def test_work_that_cannot_be_interrupted_stays_listed(make_cluster, login, background):
    (node,) = make_cluster(size=1).nodes
    operator, session, other = (login(node) for _ in range(3))
    operator.execute("create table people as select 1 as city, sha256(range::text) as name from range(200000)")
    join = "select count(*) from people a join people b on a.city = b.city and jaro_winkler_similarity(a.name, b.name) between .95 and .99"
    background(rows, other, SLEEP)
    running = background(rows, session, join)
    [(pid,)] = listed(operator, "pid", "sql = %s and seconds > 3", join)
    terminate(operator, pid)
    assert isinstance(running.exception(30), errors.AdminShutdown)
    assert listed(operator, "state", "sql = %s", join) == [("cancelling",)]
    terminate(operator, other.info.backend_pid)
    wait_until(lambda: not rows(operator, "from marble.activity where sql = %s", join), 30, "the join has ended")
