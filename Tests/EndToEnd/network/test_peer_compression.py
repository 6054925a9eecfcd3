"""Nodes compress what they send to each other where the link is slow, as `peer_compression` specifies."""

import random

import pyarrow as pa
from rig.client import act, read, write
from rig.cluster import Cluster, Node
from rig.network import Link

ROW_COUNT = 20_000


def typical() -> pa.Table:
    """About 1 MB of rows that compress to less than a third."""
    numbers = range(ROW_COUNT)
    return pa.table({"id": numbers, "text": [f"order of customer {each % 97} was delivered" for each in numbers]})


def noise() -> pa.Table:
    """About 1 MB of rows that do not compress."""
    generator = random.Random(1)
    return pa.table({"id": range(100), "bytes": [generator.randbytes(10_000) for _ in range(100)]})


def metric(node: Node, name: str) -> list[float]:
    return [each["value"] for each in act(node, "metrics")["metrics"] if each["name"] == name]


def sent(node: Node) -> tuple[float, float]:
    """The bytes that a node has sent on its own connections, before and after compression."""
    metrics = act(node, "metrics")["metrics"]
    names = (f"flight_client_link_bytes_{each}_compression_total" for each in ("before", "after"))
    before, after = (sum(each["value"] for each in metrics if each["name"] == name) for name in names)
    return before, after


def ratio_of_write(cluster: Cluster, node: Node, table: str, rows: pa.Table) -> float:
    """Writes through a node, verifies every replica, and returns the compression ratio of what that node sent."""
    start = sent(node)
    write(node, table, rows)
    cluster.wait_applied()
    before, after = (end - begin for begin, end in zip(start, sent(node), strict=True))
    assert before > 0.9 * rows.nbytes
    for replica in cluster.nodes:
        assert read(replica, table).sort_by("id").equals(rows)
    return before / after


def test_a_slow_link_carries_compressed_entries_and_forwarded_batches(make_wan_cluster):
    cluster = make_wan_cluster(Link(round_trip_ms=30, megabits=100))
    leader, follower = cluster.leader(), cluster.followers()[0]
    rows = typical()
    on_wire = cluster.network.delivered_bytes(leader.number, follower.number)
    assert ratio_of_write(cluster, leader, "entries", rows) > 3
    assert cluster.network.delivered_bytes(leader.number, follower.number) - on_wire < rows.nbytes / 2
    assert ratio_of_write(cluster, follower, "forwarded", rows) > 3
    assert ratio_of_write(cluster, leader, "noise", noise()) < 1.1

    round_trips = metric(leader, "flight_client_link_round_trip_seconds")
    assert len(round_trips) == 2
    assert all(each >= 0.03 for each in round_trips)
    assert max(metric(leader, "flight_client_link_bytes_per_second")) > 0


def test_off_sends_uncompressed_data_on_a_slow_link(make_wan_cluster):
    cluster = make_wan_cluster(Link(round_trip_ms=30, megabits=100), size=2, flags=["--peer-compression", "off"])
    assert ratio_of_write(cluster, cluster.leader(), "plain", typical()) < 1.05


def test_always_compresses_on_loopback_and_applies_to_the_sender_only(make_cluster):
    cluster = make_cluster(start=False, size=2)
    for node, mode in zip(cluster.nodes, ["always", "off"], strict=True):
        node.flags = ["--peer-compression", mode]
    cluster.start()
    assert ratio_of_write(cluster, cluster.nodes[0], "compressed", typical()) > 2
    assert ratio_of_write(cluster, cluster.nodes[1], "plain", typical()) < 1.05
