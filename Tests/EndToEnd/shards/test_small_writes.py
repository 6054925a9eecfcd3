"""Small writes to partitioned tables share the calls between nodes, and each keeps its own result."""

import contextlib
import json

import pyarrow as pa
import pytest
from pyarrow import flight
from rig.client import TIMEOUT, act, connected, create_table, keyed, read, write
from rig.shards import partitioned, shards_of, wait_balanced

SCHEMA = partitioned(keyed(pa.schema({"id": pa.int64(), "stream": pa.int64()}), "id"))
STREAMS = 64
FLAGS = ["--election-timeout-ms", "3000"]
pytestmark = pytest.mark.cluster(flags=FLAGS)


@pytest.fixture
def table(cluster, table):
    create_table(cluster.leader(), table, SCHEMA, ["id"])
    wait_balanced(cluster)
    return table


def rows(stream, turn, count=1):
    """Rows that no other stream or turn has. Several rows are in several shards."""
    ids = [(turn * STREAMS + stream) * 1000 + 8 * row for row in range(count)]
    return pa.record_batch([ids, [stream] * count], schema=SCHEMA)


def outgoing_actions(node):
    return sum(
        each["value"]
        for each in act(node, "metrics")["metrics"]
        if each["name"] == "flight_client_calls_total" and each["labels"]["method"] == "DoAction"
    )


@contextlib.contextmanager
def open_streams(node, table):
    """Streams that have each written turn 0."""
    with connected(node) as client:
        streams = [client.do_put(flight.FlightDescriptor.for_path(table), SCHEMA, TIMEOUT) for _ in range(STREAMS)]
        for number, (writer, _) in enumerate(streams):
            writer.write_batch(rows(number, 0))
        assert all(reader.read() for _, reader in streams)
        yield streams
        for writer, _ in streams:
            writer.close()


def insert_together(node, streams, batches):
    """The node finds one batch on each stream when it continues."""
    node.pause()
    try:
        for (writer, _), batch in zip(streams, batches, strict=True):
            writer.write_with_metadata(batch, b'{"operation": "insert"}')
    finally:
        node.resume()


@pytest.mark.quick_cases("20")
@pytest.mark.parametrize("row_count", [1, 20])
def test_streams_share_calls_and_each_batch_has_its_own_index(cluster, table, row_count):
    gateway = cluster.followers()[0]
    results = []
    with open_streams(gateway, table) as streams:
        before = outgoing_actions(gateway)
        for turn in range(1, 4):
            insert_together(gateway, streams, [rows(number, turn, row_count) for number in range(STREAMS)])
            results += [json.loads(reader.read().to_pybytes()) for _, reader in streams]
        calls = outgoing_actions(gateway) - before

    assert 0 < calls < len(results) / 2
    assert len({each["index"] for each in results}) == len(results)
    assert {each["rows"] for each in results} == {row_count}
    assert read(cluster.leader(), table).num_rows == STREAMS + len(results) * row_count


def test_a_refused_batch_ends_only_its_own_stream(cluster, table):
    gateway = cluster.followers()[0]
    with open_streams(gateway, table) as streams:
        insert_together(gateway, streams, [rows(number, int(number != 17)) for number in range(STREAMS)])
        refused, _ = streams.pop(17)
        assert all(reader.read() for _, reader in streams)
        with pytest.raises(pa.ArrowException, match="17000"):
            refused.close()
    assert read(gateway, table).num_rows == 2 * STREAMS - 1


def test_single_rows_bypass_the_shard_logs_and_survive_a_restart(make_cluster):
    """In the shared cluster, a node could still be receiving the entries of earlier tests."""
    cluster, table = make_cluster(flags=FLAGS), "t"
    create_table(cluster.leader(), table, SCHEMA, ["id"])
    wait_balanced(cluster)

    def shard_entries():
        return sum(shard["commit_index"] for shard in shards_of(cluster.nodes[0]))

    before = shard_entries()
    for turn in range(40):
        write(cluster.nodes[turn % 3], table, rows(0, turn))
    # An election also adds an entry.
    assert shard_entries() - before < 20

    for node in cluster.nodes:
        node.kill()
    cluster.start()
    for node in cluster.nodes:
        assert read(node, table)["id"].to_pylist() == [turn * STREAMS * 1000 for turn in range(40)]
