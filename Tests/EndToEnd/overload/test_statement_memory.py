"""Statements, parameters and transactions reserve their memory, and return it."""

import contextlib
import json
import random
import re
import socket
import struct
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import adbc_driver_flightsql.dbapi as adbc
import psycopg
import pyarrow as pa
import pytest
from pyarrow import flight
from rig.cluster import Cluster
from rig.memory_limits import limited
from rig.monitoring import metrics_of, value
from rig.processes import wait_until
from rig.reasons import get, reason_of
from rig.sql import begin

from .client import Client, Outcome, Refusal

MIB = 1 << 20
pytestmark = pytest.mark.cluster(size=1, flags=["--memory-budget-bytes", str(512 * MIB)])

PROTOCOLS = {
    "simple": lambda client, sql: client.postgres().execute(sql),
    "extended": lambda client, sql: client.postgres().execute(sql, prepare=True),
    "ticket": lambda client, sql: client.get(sql=sql).read_all(),
    "flight_sql": lambda client, sql: client.flight_sql().execute(sql),
    "http": lambda client, sql: client.http_sql(sql).read(),
}
#: The beginning of a statement, the part that is repeated, and its end.
SHAPES = [
    ("select 1 in (", "1,", "1)"),
    ("select ", "1,", "1"),
    ("select 1 from ", "t,", "t"),
    ("select 1 in (from ", "t,", "t)"),
    ("select pg_catalog.version() in (select ", "1,", "1)"),
    ("select ", "(", ""),
    ("select 1 in (", "$1,", "1)"),
    ("select 1 in (", "'{}',", "1)"),
    ("select 1 in (", "1::numeric,", "1)"),
    ("select '{", "1,", "1}'::int[]"),
    ("from query('from ", "t,", "t')"),
    ("insert into t values ", "(1),", "(1)"),
    ("insert into public.t values ", "(1),", "(1)"),
    ("update t set ", "a=1,", "a=1"),
    ("select", "\n", "missing"),
    ("", "x;", ""),
]


@pytest.fixture
def client(cluster):
    with Client(cluster.nodes[0], "user") as client:
        yield client
    for purpose in "statement", "transaction":
        wait_until(lambda purpose=purpose: reserved(client, purpose) < MIB, 30, f"the memory of each {purpose} is returned")


def reserved(client, purpose):
    return value(metrics_of(client.node), "memory_reserved_bytes", pool="clients", purpose=purpose)


def peak_bytes(node):
    """Of the node without its SQL processes."""
    return int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{node.process.pid}/status").read_text())[1]) << 10


@contextlib.contextmanager
def too_large(client):
    with pytest.raises(Exception, match="memory_budget_bytes") as refusal:
        yield
    assert client.outcome_of(refusal.value) == Outcome.TOO_LARGE


def occupy(client):
    """Leaves the caller 10 MiB until the client is closed, by a message that never ends."""
    with socket.fromfd(client.postgres().fileno(), socket.AF_INET, socket.SOCK_STREAM) as raw:
        raw.settimeout(30)
        raw.sendall(b"Q" + struct.pack("!I", 95 * MIB) + bytes(100 << 10))
    wait_until(lambda: reserved(client, "statement") >= 190 * MIB, 30, "the message is reserved")


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_a_dense_statement_is_refused_before_it_is_parsed(client, protocol):
    with too_large(client):
        PROTOCOLS[protocol](client, "commit " + "t," * 450_000)


def test_an_array_parameter_is_refused_by_its_items_and_the_connection_continues(client):
    session = client.postgres()
    with too_large(client):
        session.execute("select len(%s::int[])", ["{" + "1," * 2_000_000 + "1}"])
    assert session.execute("select len(%s::int[])", [[1] * 10_000]).fetchone() == (10_000,)


def test_too_many_parameters_are_refused_for_good(client):
    count = 16_385
    with pytest.raises(psycopg.errors.ProgramLimitExceeded, match=f"{count} parameters"):
        client.postgres().execute(f"select 1 in ({', '.join(['%s'] * count)})", [1] * count)


def test_a_binary_array_is_refused_by_its_inner_arrays(client):
    lengths = [120_000] + [1] * 15
    array = struct.pack("!3I", len(lengths), 0, 23) + b"".join(struct.pack("!2I", each, 1) for each in lengths)
    array += struct.pack("!2I", 4, 7) * lengths[0]
    result = client.postgres().pgconn.exec_params(b"select $1 is null", [array], [1007], [1])
    assert result.error_field(psycopg.pq.DiagnosticField.SQLSTATE) == b"53200"


NESTED_NAMES = f"select [{{{'x' * 4096}: true}} for i in range(100000)]"


def test_a_row_counts_the_names_that_its_format_repeats(client):
    before = peak_bytes(client.node)
    with too_large(client):
        client.postgres().execute(NESTED_NAMES)
    assert peak_bytes(client.node) - before < 200 * MIB


@pytest.mark.slow
def test_a_json_result_stops_at_its_limit_despite_repeated_names(client):
    before = peak_bytes(client.node)
    for sql in NESTED_NAMES, f"select true as {'x' * 4096} from range(100000)":
        with pytest.raises(Refusal, match="as JSON"):
            client.http_sql(sql)
    assert peak_bytes(client.node) - before < 200 * MIB


def test_keys_within_keys_are_refused_once_their_quotes_dominate(client):
    def nested(depth):
        return "select " + "map([" * depth + "'a'" + "], [1])" * depth

    session = client.postgres()
    assert session.execute(nested(2)).fetchone() == ({'{"a":1}': 1},)
    assert session.execute(nested(8)).rowcount == 1
    with pytest.raises(psycopg.errors.ProgramLimitExceeded, match="within the keys"):
        session.execute(nested(22))


@pytest.mark.parametrize("protocol", ["simple", "extended"])
def test_a_statement_that_waits_for_memory_can_be_cancelled(client, protocol):
    session = client.postgres()
    occupy(client)
    with ThreadPoolExecutor(1) as pool:
        result = pool.submit(session.execute, "select " + "1," * 30_000 + "1", prepare=protocol == "extended")
        wait_until(lambda: value(metrics_of(client.node), "memory_waiters", pool="clients"), 30, "the statement waits")
        session.cancel()
        assert isinstance(result.exception(), psycopg.errors.QueryCanceled)
    assert session.execute("select 1").fetchone() == (1,)


@pytest.mark.slow
@pytest.mark.parametrize(("method", "sql"), [("executemany", "insert into {} values (?)"), ("execute", "select ? from {}")])
def test_refused_parameters_invite_no_retry_of_committed_ddl(client, table, method, sql):
    rows = pa.table({"body": pa.DictionaryArray.from_arrays([0] * 2000, ["x" * 10_000])})
    with adbc.connect(client.node.location) as connection, connection.cursor() as cursor:
        cursor.execute(f"create table {table} (body varchar)")
        occupy(client)
        with pytest.raises(adbc.Error) as refusal:
            getattr(cursor, method)(sql.format(table), rows)
        assert client.outcome_of(refusal.value) == Outcome.UNKNOWN


@pytest.mark.slow
def test_a_request_that_is_refused_unparsed_invites_no_retry_of_committed_ddl(client, table):
    node, harmless, lasting = client.node, begin(client.node), begin(client.node)
    get_rows = {name: get(sql="select 1", params=[1] * 40_000, transaction=name) for name in (harmless, lasting)}
    client.get(sql=f"create table {table} (id int)", transaction=lasting).read_all()
    with adbc.connect(node.location) as connection, connection.cursor() as cursor:
        cursor.execute(f"alter table {table} add n int")
        occupy(client)
        # Each request fits as bytes, but not once it is parsed.
        with pytest.raises(adbc.Error) as refusal:
            cursor.execute(f"select 1 /*{'x' * (3 * MIB)}*/")
        assert client.outcome_of(refusal.value) == Outcome.UNKNOWN
        assert [reason_of(node, call) for call in get_rows.values()] == ["overloaded", "outcome_unknown"]
        # This one is refused before it has arrived.
        with pytest.raises(adbc.Error) as refusal:
            cursor.execute(f"select 1 /*{'x' * (15 * MIB)}*/")
        assert client.outcome_of(refusal.value) == Outcome.UNKNOWN
    for name in get_rows:
        client.get(sql="rollback", transaction=name).read_all()


def test_a_ticket_is_refused_by_its_values(client):
    ticket = flight.Ticket(json.dumps({"table": "t", "where": "a = ?", "params": [1] * 500_000}))
    with pytest.raises(pa.ArrowException, match="memory_budget_bytes"):
        client.flight().do_get(ticket)


def test_a_repeated_parameter_counts_for_each_row(client, table):
    client.postgres().execute(f"create table {table} (body varchar)")
    with too_large(client):
        client.get(sql=f"insert into {table} values " + ",".join(["($1)"] * 200), params=["x" * MIB])


@pytest.mark.quick_cases("simple")
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_a_long_list_of_rows_is_stored_as_written(client, table, protocol):
    session, draw = client.postgres(), random.Random(1)
    session.execute(f"create table {table} (id int, label varchar)")
    rows = [(key, draw.choice([None, "", "it's; (", "é"])) for key in range(-2000, 2000)]
    spell = psycopg.ClientCursor(session).mogrify
    PROTOCOLS[protocol](client, f"insert into {table} values {','.join(spell('(%s,%s)', row) for row in rows)};")
    assert session.execute(f"from {table} order by id").fetchall() == rows


def test_a_transaction_holds_the_memory_of_its_rows_until_they_are_undone(client, table):
    session = client.postgres()
    session.execute(f"create table {table} (body varchar)")
    insert = f"insert into {table} select repeat('x', 1024) from range(2048)"
    session.execute(f"begin; {insert}; savepoint half")
    half = reserved(client, "transaction")
    assert half >= 2 * MIB
    session.execute(insert)
    assert reserved(client, "transaction") >= half + 2 * MIB
    session.execute("rollback to half")
    assert reserved(client, "transaction") == half


def test_a_prepared_statement_holds_memory_until_it_is_closed(client):
    session = client.postgres()
    session.execute(f"prepare long as show /*{'x' * MIB}*/ timezone")
    held = reserved(client, "connection")
    session.execute("deallocate long")
    assert reserved(client, "connection") <= held - MIB


@pytest.mark.slow
def test_clients_with_large_parameters_do_not_evict_each_others(client):
    def measure(cursor):
        cursor.execute("select length(?::varchar)", ["x" * (21 * MIB)])
        return cursor.fetchone()

    with ThreadPoolExecutor(2) as pool:
        for result in [pool.submit(measure, client.flight_sql()) for _ in range(2)]:
            error = result.exception()
            assert client.outcome_of(error) == Outcome.BUSY if error else result.result() == (21 * MIB,)


@pytest.mark.slow
def test_concurrent_long_inserts_succeed_or_can_be_retried(client, table):
    sessions = [client.postgres() for _ in range(24)]
    sessions[0].execute(f"create table {table} (body varchar)")
    sql = f"insert into {table} values " + ",".join([f"('{'x' * 1000}')"] * 2000)
    with ThreadPoolExecutor(len(sessions)) as pool:
        results = [pool.submit(session.execute, sql) for session in sessions]
    errors = [result.exception() for result in results]
    assert {client.outcome_of(error) for error in errors if error} <= {Outcome.BUSY}
    assert sessions[0].execute(f"select count(*) from {table}").fetchone()[0] == 2000 * errors.count(None) > 0


@pytest.mark.slow
def test_a_message_beyond_the_account_is_skipped(client):
    session = client.postgres()
    with too_large(client):
        session.execute("select octet_length(%b)", [bytes(120 * MIB)])
    assert session.execute("select 1").fetchone() == (1,)


@pytest.mark.slow
def test_savepoints_count_the_rows_that_they_keep_from_spilling(client, table):
    session = client.postgres()
    session.execute(f"create table {table} (body varchar)")
    session.execute("begin")
    with pytest.raises(psycopg.OperationalError, match="memory"):
        session.execute(f"insert into {table} select repeat('x', 1024) from range(8192); savepoint step;" * 60)


@pytest.mark.slow
@pytest.mark.parametrize(("protocol", "name"), [("simple", "items"), ("extended", "public.items"), ("ticket", "items")])
def test_a_long_insert_needs_at_most_15_times_its_text(make_cluster, protocol, name):
    node = make_cluster(size=1, flags=["--memory-budget-bytes", str(1024 * MIB)]).nodes[0]
    sql = f"insert into {name} values " + ",".join(f"({key},'abc{key}')" for key in range(1_500_000))
    with Client(node, "user") as client:
        client.postgres().execute("create table items (id bigint, label varchar)")
        before = peak_bytes(node)
        PROTOCOLS[protocol](client, sql)
    assert peak_bytes(node) - before <= 15 * len(sql)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(len(SHAPES)))
def test_the_longest_accepted_statement_of_any_shape_stays_within_the_account(tmp_path, seed):
    (head, part, tail), draw = SHAPES[seed], random.Random(seed)
    with limited(Cluster(tmp_path, 1)) as watch, Client(watch.cluster.nodes[0], "user") as client:
        session = client.postgres()
        session.execute("create table t (a int)")
        session.execute("set statement_timeout = '5s'")
        before, size = peak_bytes(client.node), 24 * MIB
        while True:
            try:
                session.execute(head + part * (size // len(part)) + tail)
            except psycopg.Error as error:
                if "memory_budget_bytes" in str(error):
                    size = int(size * draw.uniform(0.5, 0.8))
                    continue
            break
        assert peak_bytes(client.node) - before <= 320 * MIB


@pytest.mark.slow
@pytest.mark.parametrize("key", ["primary key", ""])
def test_a_merge_of_wide_rows_stays_within_the_smallest_budget(tmp_path, key):
    with limited(Cluster(tmp_path, 1)) as watch, Client(watch.cluster.nodes[0], "user") as client:
        session = client.postgres()
        session.execute(f"create table t (id int {key}, version int, body varchar)")
        for start in range(0, 4000, 100):
            session.execute(f"insert into t select i, 0, repeat(md5(i::text), 4096) from range({start}, {start + 100}) r(i)")
        merge = "merge into t using range(4000) r(i) on id = i when matched then update set version = 1"
        assert session.execute(merge).rowcount == 4000
        assert watch.peaks[client.node] <= 512 * MIB
