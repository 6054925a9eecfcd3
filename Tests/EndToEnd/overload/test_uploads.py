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
from rig.sql import sql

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


def write_tables(client, rows):
    sink = pa.BufferOutputStream()
    with pa.ipc.new_stream(sink, rows.schema, options=ZSTD) as writer:
        writer.write_table(rows)
    body = {"writes": [{"table": "logs", "rows": base64.b64encode(sink.getvalue()).decode()}]}
    list(client.flight().do_action(("write_tables", json.dumps(body).encode())))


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
    with Client(node, "loader") as client:
        try:
            UPLOADS[kind](client, rows)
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
