"""Up to a million rows in batches of many sizes, and readers and writers that are slow."""

import json

import pyarrow as pa
import pyarrow.flight as flight
import pytest
from data import EVENTS, by_id, events, sizes
from rig.client import TIMEOUT, create_table, read, write
from rig.processes import wait_until

MILLION = 1_000_000
MEBIBYTE = 1 << 20
#: gRPC would otherwise enlarge its window and buffer the unread results, and the node would hold none.
SMALL_WINDOW = [("grpc.http2.bdp_probe", 0), ("grpc.http2.lookahead_bytes", 1 << 16)]


# Even the smaller size is more than one batch of a read.
@pytest.fixture(params=[70_000, pytest.param(MILLION, marks=pytest.mark.slow)])
def rows(request):
    return events(0, request.param)


def batches_of(rows, seed):
    first = 0
    for size in sizes(len(rows), seed):
        yield rows.slice(first, size)
        first += size


def test_many_rows_are_read_back_from_each_node(cluster, table, rows):
    batches = list(batches_of(rows, seed=1))
    create_table(cluster.nodes[0], table, EVENTS, ["id"])
    third = len(batches) // 3 + 1
    for position, node in enumerate(cluster.nodes):
        part = batches[position * third : (position + 1) * third]
        results = write(node, table, part, timeout=300)
        assert [each["rows"] for each in results] == [batch.num_rows for batch in part]
    expected = pa.table(rows)
    for node in cluster.nodes:
        assert by_id(read(node, table)).equals(expected)


def test_many_rows_without_a_key_come_in_log_order(cluster, table, rows):
    batches = list(batches_of(rows, seed=2))
    write(cluster.nodes[0], table, batches, timeout=300)
    for node in cluster.nodes:
        result = read(node, table).replace_schema_metadata(None)
        assert result.equals(pa.table(rows))


def test_readers_that_stop_reading_do_not_make_the_node_hold_their_rows(make_cluster, table):
    (node,) = make_cluster(size=1).nodes
    blob = pa.RecordBatch.from_arrays([pa.array([bytes(MEBIBYTE)] * 2)], names=["blob"])
    write(node, table, [blob] * 32, timeout=300)
    ticket = flight.Ticket(json.dumps({"table": table}).encode())
    before = node.process.resident_bytes()
    readers = []
    clients = [flight.connect(node.location) for _ in range(16)]
    for client in clients:
        reader = client.do_get(ticket, TIMEOUT)
        assert reader.read_chunk().data.num_rows > 0
        readers.append(reader)
    assert node.process.resident_bytes() - before < 400 * MEBIBYTE
    for reader in readers[:2]:
        assert reader.read_all().num_rows > 0
    for client in clients:
        client.close()
    assert read(node, table).num_rows == 64


# About 1,500 results fill the window.
@pytest.mark.parametrize("count", [4000, pytest.param(20_000, marks=pytest.mark.slow)])
def test_a_writer_that_reads_no_results_gets_them_later(cluster, table, count):
    node, rows = cluster.followers()[0], pa.table(events(0, count))
    create_table(node, table, EVENTS)
    with flight.connect(node.location, generic_options=SMALL_WINDOW) as client:
        writer, reader = client.do_put(flight.FlightDescriptor.for_path(table), EVENTS, TIMEOUT)
        writer.write_table(rows, max_chunksize=1)
        wait_until(lambda: read(node, table, offset=count - 1).num_rows, 60, "unread results hold up no batch")
        writer.done_writing()
        results = [json.loads(reader.read().to_pybytes()) for _ in range(count)]
        assert reader.read() is None
        writer.close()
    indexes = [each["index"] for each in results]
    assert [each["rows"] for each in results] == [1] * count
    assert indexes == sorted(indexes)
    assert read(node, table).equals(rows)


@pytest.mark.slow
def test_a_writer_that_reads_no_results_fails_at_the_limit(make_cluster):
    (node,) = make_cluster(size=1).nodes
    # A result takes about 45 bytes, and the limit is 32 MiB.
    rows = pa.table({"id": range(MILLION)})
    count = 0
    with flight.connect(node.location, generic_options=SMALL_WINDOW) as client:
        writer, reader = client.do_put(flight.FlightDescriptor.for_path("rows"), rows.schema, flight.FlightCallOptions(timeout=600))
        with pytest.raises(pa.ArrowInvalid, match="PutResults are unread"), writer:
            writer.write_table(rows, max_chunksize=1)
            writer.done_writing()
            while reader.read() is not None:
                count += 1
    assert 0 < count == read(node, "rows").num_rows < MILLION
