"""Large entries use a connection of their own."""

import random

import pyarrow as pa
import pytest
from rig.client import act, create_table, read, write
from rig.network import Link
from rig.shards import partitioned, shards_of, wait_balanced

SCHEMA = pa.schema([("id", pa.int64()), ("value", pa.binary())])


def rows(count, first=0):
    """Rows of 1 KiB that don't compress."""
    source = random.Random(first)
    ids = range(first, first + count)
    return pa.record_batch([list(ids), [source.randbytes(1024) for _ in ids]], schema=SCHEMA)


def bulk_bytes(cluster):
    metrics = [each for node in cluster.nodes for each in act(node, "metrics")["metrics"]]
    return sum(each["value"] for each in metrics if each["name"] == "raft_bulk_bytes_sent_total")


def test_only_large_entries_use_the_second_connection(cluster, table):
    leader = cluster.leader()
    create_table(leader, table, SCHEMA, ["id"])
    write(leader, table, [rows(1, first) for first in range(5)])
    cluster.wait_applied()
    assert bulk_bytes(cluster) == 0

    large = rows(256, first=5)
    write(leader, table, large)
    assert [len(read(node, table)) for node in cluster.nodes] == [261] * 3
    assert bulk_bytes(cluster) > large.nbytes


@pytest.mark.slow
def test_a_large_batch_for_shards_on_a_slow_link_causes_no_election(make_wan_cluster):
    cluster = make_wan_cluster(Link(round_trip_ms=80, megabits=10))
    leader = cluster.leader()
    create_table(leader, "large", partitioned(SCHEMA, "id"), ["id"])
    wait_balanced(cluster)

    def terms():
        return cluster.term(), [shard["term"] for shard in shards_of(leader)]

    before, batch = terms(), rows(15 << 10)
    assert [each["rows"] for each in write(leader, "large", batch, timeout=120)] == [len(batch)]
    assert [len(read(node, "large")) for node in cluster.nodes] == [len(batch)] * 3
    assert terms() == before
