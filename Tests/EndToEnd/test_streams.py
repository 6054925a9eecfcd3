"""Streams of which a batch is refused, and batches that are too large for one entry of the log."""

import concurrent.futures
import json

import numpy as np
import pyarrow as pa
import pytest
from pyarrow import flight
from rig.client import TIMEOUT, connected, create_table, keyed, read, status_of, write
from rig.processes import wait_until

REFUSED = (flight.FlightError, pa.ArrowException)
IDS = keyed(pa.schema([("id", pa.int64())]), "id")
FAST = ["--election-timeout-ms", "600", "--heartbeat-interval-ms", "100"]
# With this limit, a log entry holds 48 KiB, so a batch of `blobs(1, width=NARROW)` is written in parts.
SMALL_MESSAGES = ["--max-message-bytes", "65536"]
NARROW = 3500

pytestmark = pytest.mark.cluster(flags=SMALL_MESSAGES)


def send(node, table, ids, duplicate=None):
    """Upserts one row a batch, and inserts `duplicate` where it comes; returns how the stream ended."""
    with connected(node) as client:
        try:
            writer, _ = client.do_put(flight.FlightDescriptor.for_path(table), IDS, TIMEOUT)
            for each in ids:
                operation = "insert" if each == duplicate else "upsert"
                row = pa.record_batch([pa.array([each])], schema=IDS)
                writer.write_with_metadata(row, json.dumps({"operation": operation}).encode())
            writer.close()
        except REFUSED as error:
            return str(error)
    return None


def ids_of(node, table):
    return read(node, table).column("id").to_pylist()


def wait_for_id(node, table, least):
    wait_until(lambda: max(ids_of(node, table)) >= least, 60, "rows come")


def test_nothing_behind_a_refused_batch_is_written(cluster, table):
    write(cluster.nodes[0], table, pa.record_batch([pa.array([-1])], schema=IDS))
    for turn in range(9):
        first = 10 * turn
        batches = [first, first + 1, -1, first + 2, first + 3, first + 4]
        error = send(cluster.nodes[turn % 3], table, batches, duplicate=-1)
        assert "batch 2" in error and "no later batch was written" in error
    expected = [-1, *(10 * turn + each for turn in range(9) for each in range(2))]
    assert ids_of(cluster.nodes[0], table) == expected


@pytest.mark.slow
@pytest.mark.parametrize(("turns", "count", "length"), [(1, 3, 1500), (3, 6, 3000)])
def test_nothing_behind_a_refused_batch_is_written_when_the_leader_changes(make_cluster, turns, count, length):
    cluster = make_cluster(flags=FAST)
    write(cluster.nodes[0], "rows", pa.record_batch([pa.array([-1])], schema=IDS))
    refused = length // 2
    with concurrent.futures.ThreadPoolExecutor(count) as pool:
        for turn in range(turns):
            leader = cluster.leader()
            streams = []
            for number in range(count):
                first = (turn * count + number) * length
                ids = [*range(first, first + refused), -1, *range(first + refused, first + length)]
                node = cluster.nodes[number % 3]
                streams.append(pool.submit(send, node, "rows", ids, duplicate=-1))
            wait_for_id(leader, "rows", turn * count * length + length // 15)
            leader.kill()
            assert all(stream.result() for stream in streams)
            leader.start()
    cluster.wait_applied()
    for node in cluster.nodes:
        ids = ids_of(node, "rows")
        assert [each for each in ids if each >= 0 and each % length >= refused] == []


def test_members_of_the_first_release_get_nothing_that_they_cannot_read(make_cluster):
    """Such a member is known by what the others remember of it: nothing."""
    cluster = make_cluster(flags=[*FAST, *SMALL_MESSAGES])
    write(cluster.nodes[0], "rows", pa.record_batch([pa.array([-1])], schema=IDS))
    for node in cluster.nodes:
        node.kill()
    upgraded, old = cluster.nodes[:2], cluster.nodes[2]
    for node in upgraded:
        path = node.data_directory / "identity.json"
        identity = json.loads(path.read_text())
        del identity["peer_records"]
        path.write_text(json.dumps(identity))
    for node in upgraded:
        node.start(wait=False)
    for node in upgraded:
        node.wait_ready()
    for turn in range(10):
        first = 10 * turn
        send(upgraded[turn % 2], "rows", [first, -1, first + 1, first + 2], duplicate=-1)
    assert ids_of(upgraded[0], "rows") == [-1, *range(0, 100, 10)]
    with pytest.raises(REFUSED, match="max_chunksize"):
        write(upgraded[0], "large", blobs(1, width=NARROW))
    old.start()

    def taken():
        try:
            return write(upgraded[0], "large", blobs(1, width=NARROW))
        except REFUSED:
            return None

    wait_until(taken, 60, "all members are known to read large batches")
    assert read(old, "large").num_rows == 16


def blobs(count, first=0, width=65536):
    """A batch of 16 rows per `count`, which is 1 MiB with the default width."""
    rows = 16 * count
    column = pa.array([bytes([each % 251]) * width for each in range(rows)], pa.binary())
    ids = pa.array(range(first, first + rows), pa.int64())
    return pa.record_batch([ids, column], names=["id", "blob"])


@pytest.fixture(params=["small limit", pytest.param("default limit", marks=pytest.mark.slow)])
def in_parts(request, make_cluster):
    """A cluster, and the size of `blobs` that it writes in parts."""
    if request.param == "small limit":
        return request.getfixturevalue("cluster"), {"count": 1, "width": NARROW}
    # A batch of more than 16 MiB is written in parts. Three of these fill a memtable.
    return make_cluster(), {"count": 24}


@pytest.mark.slow
def test_a_table_of_three_million_rows_is_written_as_one_batch(make_cluster, table):
    cluster, rows = make_cluster(), 3_000_000
    data = pa.table({"id": np.arange(rows), "price": pa.repeat(1.5, rows), "symbol": pa.repeat("ABCDEFGH", rows)})
    assert [result["rows"] for result in write(cluster.nodes[0], table, data)] == [rows]
    for node in cluster.nodes:
        assert read(node, table).combine_chunks().equals(data.combine_chunks())


@pytest.mark.quick_cases("*keyed*")
@pytest.mark.parametrize("key", [[], ["id"]], ids=["append-only", "keyed"])
def test_a_large_batch_is_seen_whole_or_not_at_all(in_parts, table, key):
    cluster, size = in_parts
    batch = blobs(**size)
    create_table(cluster.nodes[0], table, batch.schema, key)
    seen = set()
    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        writers = [pool.submit(write, node, table, blobs(first=i << 20, **size))
                   for i, node in enumerate(cluster.nodes)]  # fmt: skip
        while not all(writer.done() for writer in writers):
            for node in cluster.nodes:
                seen.add(read(node, table, columns=["id"]).num_rows)
            # Others write meanwhile.
            write(cluster.nodes[0], f"{table}_small", batch.slice(0, 1))
        indices = {writer.result()[0]["index"] for writer in writers}
    assert len(indices) == 3
    assert seen <= {0, batch.num_rows, 2 * batch.num_rows, 3 * batch.num_rows}
    for node in cluster.nodes:
        assert read(node, table).num_rows == 3 * batch.num_rows


def test_a_refusal_directly_after_a_large_batch_is_reported(in_parts, table):
    cluster, size = in_parts
    large = blobs(**size)
    create_table(cluster.leader(), table, large.schema, ["id"])
    # The last part of the large batch and the insert are usually applied together.
    for _ in range(4):
        with connected(cluster.leader()) as client, pytest.raises(REFUSED, match="exists already"):
            writer, _ = client.do_put(flight.FlightDescriptor.for_path(table), large.schema, TIMEOUT)
            writer.write_batch(large)
            writer.write_with_metadata(large.slice(0, 1), b'{"operation": "insert"}')
            writer.close()


def last_index(node):
    return wait_until(lambda: status_of(node), 60, "a status")["groups"][0]["last_index"]


def kill_at(node, index, writer):
    """Kills a node once its log has reached an index, or the writer has ended."""
    wait_until(lambda: writer.done() or last_index(node) >= index, 60, "parts come")
    node.kill()


@pytest.mark.slow
@pytest.mark.parametrize(("turns", "size"), [(1, 17), (3, 40)])
def test_a_large_batch_survives_its_leader_whole_or_not_at_all(make_cluster, turns, size):
    cluster = make_cluster(flags=[*FAST, "--snapshot-distance", "20"])
    create_table(cluster.nodes[0], "rows", blobs(1).schema, ["id"])
    written = 0
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        for turn in range(turns):
            leader = cluster.leader()
            batch = blobs(size, first=turn << 20)
            # Each part is an entry of about 2 MiB.
            start = last_index(leader)
            writer = pool.submit(write, cluster.nodes[turn % 3], "rows", batch)
            kill_at(leader, start + 3, writer)
            failed = writer.exception() is not None
            leader.start()
            ids = ids_of(cluster.nodes[turn % 3], "rows")
            came = len(ids) - written
            assert came in ([0, batch.num_rows] if failed else [batch.num_rows])
            # Sent again, it is there.
            write(cluster.nodes[(turn + 1) % 3], "rows", batch)
            written += batch.num_rows
    for node in cluster.nodes:
        node.kill()
    cluster.start()
    for node in cluster.nodes:
        assert len(ids_of(node, "rows")) == written


@pytest.mark.parametrize("largest", [8, pytest.param(300, marks=pytest.mark.slow)])
def test_a_batch_past_the_limit_is_refused_with_what_to_do(cluster, table, largest):
    batches = [blobs(1, width=4200)] * 2 + [blobs(largest)]
    for node, batch in zip([cluster.leader(), *cluster.followers()], batches, strict=True):
        with pytest.raises(REFUSED, match="max_chunksize"):
            write(node, table, batch)
    write(cluster.nodes[0], table, blobs(1, width=3900))
    assert read(cluster.nodes[1], table).num_rows == 16


@pytest.mark.parametrize("count", [50_000, pytest.param(500_000, marks=pytest.mark.slow)])
def test_a_small_message_limit_stops_neither_replication_nor_a_stream_that_creates_its_table(cluster, table, count):
    batches = [pa.record_batch([range(first, first + 500)], schema=IDS) for first in range(0, count, 500)]
    assert len(write(cluster.leader(), table, batches)) == len(batches)
    for node in cluster.nodes:
        assert read(node, table).num_rows == count
