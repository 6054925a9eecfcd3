"""Uploads reserve their memory first: they wait or are refused, and return all of it."""

import base64
import json
import random
import socket
import struct
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pyarrow as pa
import pytest
from pyarrow import flight
from rig.cluster import Cluster
from rig.memory_limits import GIB, limited
from rig.monitoring import metrics_of, value
from rig.processes import wait_until
from rig.sql import begin, sql

from .client import Client, Outcome

MIB = 1 << 20
LINE = "x" * 1020
TABLE = f"create table logs (id bigint, line varchar default '{LINE}')"
ZSTD = pa.ipc.IpcWriteOptions(compression="zstd")
pytestmark = pytest.mark.cluster(size=1, flags=["--memory-budget-bytes", str(512 * MIB)])


def rows_of(byte_count):
    count = byte_count >> 10
    return pa.table({"id": pa.array(range(count), pa.int64()), "line": pa.repeat(LINE, count)})


def put(client, rows, compression=None, chunk=None):
    options = flight.FlightCallOptions(write_options=compression, timeout=120)
    writer, _ = client.flight().do_put(flight.FlightDescriptor.for_path("logs"), rows.schema, options)
    with writer:
        writer.write_table(rows, max_chunksize=chunk)


def gzip_put(client, rows):
    options = [("grpc.default_compression_algorithm", 2)]
    with flight.connect(client.node.location, middleware=[client.reasons], generic_options=options) as connection:
        writer, _ = connection.do_put(flight.FlightDescriptor.for_path("logs"), rows.schema)
        with writer:
            writer.write_table(rows)


def copy(client, rows):
    with client.postgres().cursor().copy("copy logs from stdin") as stream:
        for start in range(0, len(rows), 100):
            stream.write(f"1\t{LINE}\n" * min(100, len(rows) - start))


def write_tables(client, rows, table="logs", count=1, **keys):
    sink = pa.BufferOutputStream()
    with pa.ipc.new_stream(sink, rows.schema, options=ZSTD) as writer:
        writer.write_table(rows)
    body = {"writes": [{"table": table, "rows": base64.b64encode(sink.getvalue()).decode()}] * count, **keys}
    list(client.flight().do_action(("write_tables", json.dumps(body).encode())))


def put_batch(client, table, rows, operation="upsert"):
    options = flight.FlightCallOptions(timeout=120)
    writer, _ = client.flight().do_put(flight.FlightDescriptor.for_path(table), rows.schema, options)
    with writer:
        writer.write_with_metadata(rows.to_batches()[0], json.dumps({"operation": operation}).encode())


def ids(count):
    return pa.table({"id": pa.array(range(count), pa.int64())})


def merge(client, count):
    """Each of its rows preserves a megabyte."""
    put_batch(client, "documents", pa.table({"id": [1] * count, "views": range(count)}), "merge")


def with_dictionary(rows):
    return rows.set_column(1, "line", rows["line"].dictionary_encode())


UPLOADS = {
    "put": put,
    "small-batches": lambda client, rows: put(client, rows, chunk=20),
    "gzip": gzip_put,
    "zstd": lambda client, rows: put(client, rows, ZSTD),
    "zstd-batches": lambda client, rows: put(client, rows, ZSTD, chunk=1000),
    "dictionary": lambda client, rows: put(client, with_dictionary(rows), ZSTD),
    "default": lambda client, rows: put(client, rows.select(["id"])),
    "ingest": lambda client, rows: client.flight_sql().adbc_ingest("logs", rows, mode="append"),
    "executemany": lambda client, rows: client.flight_sql().executemany("insert into logs values (?, ?)", rows),
    "copy": copy,
    "http": lambda client, rows: client.http("/api/tables/logs", b"id,line\n" + f"1,{LINE}\n".encode() * len(rows)),
    "write-tables": write_tables,
}


def attempt(node, kind, rows):
    return outcome_of(node, lambda client: UPLOADS[kind](client, rows))


def outcome_of(node, upload):
    with Client(node, "loader") as client:
        try:
            upload(client)
        except Exception as error:
            outcome = client.outcome_of(error)
            if outcome == Outcome.FAULT:
                raise
            assert outcome != Outcome.TOO_LARGE or "memory_budget_bytes" in str(error)
            return outcome
    return Outcome.DONE


def reserved(node):
    return sum(float(line.split()[-1]) for line in metrics_of(node).splitlines() if line.startswith("memory_reserved"))


def waiters(node):
    return value(metrics_of(node), "memory_waiters", pool="clients")


def row_count(node):
    return sql(node, "select count(*) from logs")[0][0]


def stall(node, byte_count):
    """A connection whose do_put announces a message, and never sends it."""

    def frame(kind, flags, stream, payload):
        return len(payload).to_bytes(3) + struct.pack(">BBI", kind, flags, stream) + payload

    headers = {
        b":method": b"POST",
        b":scheme": b"http",
        b":path": b"/arrow.flight.protocol.FlightService/DoPut",
        b":authority": b"localhost",
        b"content-type": b"application/grpc",
        b"te": b"trailers",
    }
    block = b"".join(bytes([0, len(name), *name, len(text), *text]) for name, text in headers.items())
    connection = socket.create_connection(tuple(node.endpoint.rsplit(":", 1)))
    preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(4, 0, 0, b"")
    connection.sendall(preface + frame(1, 4, 1, block) + frame(0, 0, 1, struct.pack(">BI", 0, byte_count)))
    return connection


@pytest.fixture
def node(cluster):
    [node] = cluster.nodes
    sql(node, TABLE)
    yield node
    sql(node, "drop table logs")
    wait_until(lambda: reserved(node) == waiters(node) == 0, 30, "all memory is returned")


@pytest.fixture
def wide_tables(node):
    sql(node, "create table computed (id bigint, line varchar default repeat('x', 1020))")
    sql(node, "create table documents (id bigint primary key, views bigint, body varchar)")
    sql(node, f"insert into documents values (1, 0, repeat('x', {MIB}))")
    yield
    sql(node, "drop table computed")
    sql(node, "drop table documents")


def test_large_uploads_wait_for_a_stalled_one_while_small_ones_pass(node):
    waiting, refused = ["put", "gzip", "zstd", "dictionary", "default", "ingest", "copy"], ["http", "write-tables"]
    large, small = rows_of(5 * MIB), rows_of(100 << 10)
    with ThreadPoolExecutor(len(waiting)) as pool:
        with stall(node, 127 * MIB):
            wait_until(lambda: reserved(node) > 190 * MIB, 10, "the message is reserved")
            assert {attempt(node, kind, large) for kind in refused} == {Outcome.BUSY}
            outcomes = [pool.submit(attempt, node, kind, large) for kind in waiting]
            wait_until(lambda: waiters(node) == len(waiting), 20, "the uploads wait")
            assert {attempt(node, kind, small) for kind in UPLOADS} == {Outcome.DONE}
            assert row_count(node) == len(UPLOADS) * len(small)
        assert {each.result() for each in outcomes} == {Outcome.DONE}
    assert row_count(node) == len(UPLOADS) * len(small) + len(waiting) * len(large)


@pytest.mark.usefixtures("wide_tables")
def test_small_streams_wait_for_the_memory_of_computed_defaults_and_preserved_values(node):
    uploads = [lambda client: put_batch(client, "computed", ids(5000)), lambda client: merge(client, 5)]
    with ThreadPoolExecutor(len(uploads)) as pool:
        with stall(node, 127 * MIB):
            wait_until(lambda: reserved(node) > 190 * MIB, 10, "the message is reserved")
            outcomes = [pool.submit(outcome_of, node, upload) for upload in uploads]
            wait_until(lambda: waiters(node) == len(uploads), 10, "the uploads wait")
        assert {each.result() for each in outcomes} == {Outcome.DONE}
    assert sql(node, "select count(*) from computed")[0][0] == 5000
    assert sql(node, "select views from documents")[0][0] == 4
    assert outcome_of(node, lambda client: merge(client, 140)) == Outcome.TOO_LARGE


@pytest.mark.usefixtures("wide_tables")
def test_a_merge_reserves_rows_that_are_far_wider_than_the_mean(node):
    sql(node, "insert into documents select range, 0, 'short' from range(2, 20000)")
    assert outcome_of(node, lambda client: merge(client, 140)) == Outcome.TOO_LARGE
    assert sql(node, "select max(views) from documents")[0][0] == 0
    narrow = pa.table({"id": range(1, 20000), "views": [7] * 19999})
    assert outcome_of(node, lambda client: put_batch(client, "documents", narrow, "merge")) == Outcome.DONE
    assert sql(node, "select min(views), max(length(body)) from documents")[0] == (7, MIB)


def test_small_writes_reserve_the_previous_values_of_a_journal(node):
    def replace(client):
        write_tables(client, ids(40).append_column("body", pa.array([""] * 40)), "journaled")

    def delete(client):
        put_batch(client, "journaled", ids(40), "delete")

    sql(node, "create table journaled (id bigint primary key, body varchar) with (keep_changes = '1 hour')")
    try:
        sql(node, f"insert into journaled select range, repeat('x', {MIB}) from range(40)")
        with ThreadPoolExecutor(1) as pool:
            wait_until(lambda: reserved(node) == 0, 10, "the statement's memory is returned")
            with stall(node, 127 * MIB):
                wait_until(lambda: reserved(node) > 190 * MIB, 10, "the message is reserved")
                assert outcome_of(node, replace) == Outcome.BUSY
                outcome = pool.submit(outcome_of, node, delete)
                wait_until(lambda: waiters(node) == 1, 10, "the delete waits")
            assert outcome.result() == Outcome.DONE
        assert sql(node, "select count(*) from journaled")[0][0] == 0
    finally:
        sql(node, "drop table journaled")


@pytest.mark.usefixtures("wide_tables")
@pytest.mark.parametrize("kind", ["constant", "computed", "many-writes", "transaction", "copy"])
def test_a_small_request_is_refused_while_the_memory_of_its_defaults_is_in_use(node, kind):
    def in_transaction(client):
        transaction = begin(node)
        try:
            write_tables(client, ids(5000), transaction=transaction)
        finally:
            sql(node, "rollback", transaction=transaction)

    def copy_ids(client):
        with client.postgres().cursor().copy("copy computed (id) from stdin") as stream:
            stream.write("1\n" * 5000)

    upload = {
        "constant": lambda client: write_tables(client, ids(5000)),
        "computed": lambda client: write_tables(client, ids(5000), "computed"),
        "many-writes": lambda client: write_tables(client, ids(100), count=50),
        "transaction": in_transaction,
        "copy": copy_ids,
    }[kind]
    with stall(node, 127 * MIB):
        wait_until(lambda: reserved(node) > 190 * MIB, 10, "the message is reserved")
        assert outcome_of(node, upload) == Outcome.BUSY
        assert row_count(node) == 0
    wait_until(lambda: reserved(node) == 0, 10, "the message is released")
    assert outcome_of(node, upload) == Outcome.DONE


def test_write_tables_expands_a_shared_dictionary_and_counts_it_once(node):
    lines = pa.array([f"{number:01020}" for number in range(1000)])
    batch = pa.record_batch({"id": [1], "line": pa.DictionaryArray.from_arrays([7], lines)})
    assert attempt(node, "write-tables", pa.Table.from_batches([batch] * 200)) == Outcome.DONE
    assert sql(node, "select line, count(*) from logs group by all") == [(lines[7].as_py(), 200)]


def test_write_tables_does_not_blame_memory_for_a_schema_beyond_the_limits(node):
    nested = pa.int8()
    for _ in range(100):
        nested = pa.list_(nested)
    with Client(node, "loader") as client, pytest.raises(pa.ArrowInvalid, match="is nested more than"):
        write_tables(client, pa.Table.from_batches([], pa.schema([("id", nested)])))


def test_a_waiter_that_disconnects_leaves_the_queue(node):
    with stall(node, 127 * MIB):
        wait_until(lambda: reserved(node) > 190 * MIB, 10, "the message is reserved")
        with ExitStack() as connections:
            for _ in range(20):
                connections.enter_context(stall(node, 30 * MIB))
            wait_until(lambda: waiters(node) == 20, 10, "the uploads wait")
        wait_until(lambda: waiters(node) == 0, 10, "the queue is empty")


@pytest.mark.parametrize(
    "kind",
    ["put", *(pytest.param(kind, marks=pytest.mark.slow) for kind in ["gzip", "zstd", "dictionary", "default", "write-tables"])],
)
def test_a_batch_that_can_never_fit_names_the_setting(node, kind):
    assert attempt(node, kind, rows_of(140 * MIB)) == Outcome.TOO_LARGE
    assert row_count(node) == 0


@pytest.mark.slow
def test_the_batches_before_a_refused_one_are_written(node):
    assert attempt(node, "put", pa.concat_tables([rows_of(MIB), rows_of(140 * MIB), rows_of(MIB)])) == Outcome.TOO_LARGE
    assert row_count(node) == 1024


@pytest.mark.slow
@pytest.mark.parametrize("kind", UPLOADS)
def test_a_node_survives_forty_large_uploads(tmp_path, kind):
    # A statement reserves more copies of its parameters, and also counts the long default.
    rows = rows_of((20 if kind == "executemany" else 30) * MIB)
    with limited(Cluster(tmp_path, 1), GIB) as watch, ThreadPoolExecutor(40) as pool:
        [node] = watch.cluster.nodes
        sql(node, TABLE)
        outcomes = list(pool.map(lambda _: attempt(node, kind, rows), range(40)))
        print(f"{kind}: {outcomes.count(Outcome.DONE)} done, {watch.peaks[node] >> 20} MiB")
        assert set(outcomes) - {Outcome.BUSY} == {Outcome.DONE}
        assert row_count(node) >= outcomes.count(Outcome.DONE) * len(rows)
        wait_until(lambda: reserved(node) == 0, 30, "all memory is returned")


@pytest.mark.slow
@pytest.mark.parametrize(("seed", "options"), [(1, ""), (2, " partitioned by (*)")], ids=["ordinary", "partitioned"])
def test_mixed_uploads_to_all_nodes_are_written_whole_or_not_at_all(tmp_path, seed, options):
    draws, rows = random.Random(seed), rows_of(20 * MIB)
    kinds = [kind for kind in UPLOADS if not kind.endswith("batches")]
    with limited(Cluster(tmp_path, 3), GIB) as watch, ThreadPoolExecutor(40) as pool:
        nodes = watch.cluster.nodes
        sql(nodes[0], TABLE + options)
        plan = [(draws.choice(nodes), draws.choice(kinds), rows[: draws.randrange(1, len(rows))]) for _ in range(40)]
        counts = dict.fromkeys(Outcome, 0)
        for (_, _, sent), outcome in zip(plan, pool.map(lambda each: attempt(*each), plan), strict=True):
            counts[outcome] += len(sent)
        print(counts, [peak >> 20 for peak in watch.peaks.values()])
        assert 0 < counts[Outcome.DONE] <= row_count(nodes[0]) <= counts[Outcome.DONE] + counts[Outcome.UNKNOWN]
        wait_until(lambda: not any(map(reserved, nodes)), 30, "all memory is returned")
