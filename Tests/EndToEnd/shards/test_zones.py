"""Zones and distances: where leaders are, which node is asked first, and what operators are told."""

import json
import os
import subprocess
from collections import Counter

import pyarrow as pa
import pytest
from data import EVENTS, events
from pyarrow import flight
from rig import network, placement
from rig.client import TIMEOUT, act, connected, create_table, read, status_of, write
from rig.cluster import Cluster
from rig.network import Link, TCPSettings
from rig.processes import binary, wait_until
from rig.wan import WanCluster

NOISE = pa.schema([("id", pa.int64()), ("noise", pa.binary())])
NEAR = Link(1)


def marble(*arguments, on=None):
    """Runs a command, on the host of the node `on` if that is given."""
    command = [*(on.launcher if on else []), binary("marble"), *map(str, arguments)]
    done = subprocess.run(command, check=False, capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stdout + done.stderr
    return done


def warnings(node, on=None):
    report = json.loads(marble("doctor", "--json", "--endpoint", node.endpoint, on=on).stdout)
    return [f"{each['subject']}: {each['text']}" for each in report["findings"] if each["severity"] == "warning"]


def locations(node, table):
    with connected(node) as client:
        info = client.get_flight_info(flight.FlightDescriptor.for_path(table), TIMEOUT)
    return [each.uri.decode().replace("grpc+tcp", "grpc") for each in info.endpoints[0].locations if b"reuse" not in each.uri]


def noise(byte_count):
    """A batch that does not compress."""
    ids = range(byte_count // 1024)
    return pa.record_batch([list(ids), [os.urandom(1024) for _ in ids]], schema=NOISE)


def round_trips(node):
    return {each["node_id"]: each.get("round_trip_ms") for each in status_of(node)["network"]["peers"]}


def wait_measured(node):
    wait_until(lambda: None not in round_trips(node).values(), 30, f"{node.endpoint} has measured its links")


@pytest.fixture(scope="module")
def zoned(tmp_path_factory):
    """Node 1 is in the west; nodes 2 and 3 are in the east, which is the leader zone."""
    cluster = Cluster(tmp_path_factory.mktemp("zoned"), flags=["--leader-zone", "east"])
    for node, zone in zip(cluster.nodes, ["west", "east", "east"], strict=True):
        node.flags = ["--zone", zone]
    with cluster:
        for node in cluster.nodes:
            wait_measured(node)
        yield cluster


@pytest.fixture(scope="module")
def distant(tmp_path_factory):
    """Nodes 1 and 3 are close together, and 80 ms from node 2. Node 1 leads. No node has a zone."""
    if reason := network.unavailable_reason():
        pytest.skip(reason)
    flags = ["--snapshot-distance", "5"]
    cluster = WanCluster(tmp_path_factory.mktemp("distant"), Link(80), flags=flags, tcp=TCPSettings(buffer_bytes=4 << 20))
    cluster.network.shape(NEAR, 1, 3)
    cluster.nodes[0].flags = ["--leader-priority", "1"]
    with cluster:
        wait_until(lambda: cluster.leader() is cluster.nodes[0], 60, "node 1 leads")
        for node in cluster.nodes:
            wait_measured(node)
        yield cluster


def store_in_files(node, tables, batch):
    """Writes the batch to each table, and returns once the node's log begins after a snapshot that names their files."""
    for table in tables:
        write(node, table, batch)
        act(node, "compact", {"table": table})
    index = status_of(node)["groups"][0]["commit_index"]

    def is_discarded():
        write(node, "filler", events(0, 1))
        return status_of(node)["groups"][0]["first_index"] > index

    wait_until(is_discarded, 60, "the log is trimmed")


def test_status_shows_zones_and_round_trips(zoned):
    address = ["--endpoint", zoned.nodes[0].endpoint]
    nodes = json.loads(marble("status", "--json", *address).stdout)["nodes"]
    assert [each["network"]["zone"] for each in nodes] == ["west", "east", "east"]
    peers = nodes[1]["network"]["peers"]
    assert [(each["node_id"], each["zone"]) for each in peers] == [(1, "west"), (3, "east")]
    lines = marble("status", *address).stdout.splitlines()
    first = lines.index("zones and round trips (ms)") + 2
    number, zone, own, *others = lines[first].split()
    assert (number, zone, own) == ("1", "west", "-")
    assert [float(each) >= 0 for each in others] == [True, True]


def test_doctor_warns_of_a_zone_with_a_majority(zoned):
    (found,) = (each for each in warnings(zoned.nodes[0]) if each.startswith("zones"))
    assert 'zone "east" holds 2 of the 3 voters (nodes 2, 3)' in found


def test_doctor_warns_of_a_leader_zone_without_a_voter(make_cluster):
    (node,) = make_cluster(size=1, flags=["--zone", "east", "--leader-zone", "eats"]).nodes
    (found,) = (each for each in warnings(node) if each.startswith("zones"))
    assert 'leader_zone is "eats"' in found


def test_a_flight_names_the_nodes_of_the_own_zone_first(zoned, table):
    first, second, third = zoned.nodes
    create_table(third, table, EVENTS)
    assert locations(third, table) == [third.location, second.location, first.location]


def test_the_nodes_of_the_leader_zone_share_all_shards(zoned):
    placement.create_shards(zoned)

    def is_shared():
        shards = status_of(zoned.nodes[0])["groups"][1:]
        counts = Counter(each["leader"] and each["leader"]["node_id"] for each in shards)
        return set(counts) == {2, 3} and abs(counts[2] - counts[3]) <= 1

    wait_until(is_shared, 60, "nodes 2 and 3 lead equally many shards, and node 1 leads none")
    assert not [each for each in warnings(zoned.nodes[0]) if "unevenly" in each]


def test_a_forwarded_stream_that_is_answered_ends_without_the_leader(make_cluster, table):
    cluster = make_cluster(size=2)
    leader, follower = cluster.leader(), cluster.followers()[0]
    with connected(follower) as client:
        writer, results = client.do_put(flight.FlightDescriptor.for_path(table), EVENTS, TIMEOUT)
        writer.write(events(0, 10))
        assert json.loads(results.read().to_pybytes())["rows"] == 10
        leader.pause()
        try:
            writer.close()
        finally:
            leader.resume()
    assert read(follower, table).num_rows == 10


def test_without_zones_a_flight_names_nodes_by_round_trip(distant, table):
    first, second, third = distant.nodes
    create_table(first, table, EVENTS)
    assert round_trips(first)[2] >= 79
    assert locations(first, table) == [first.location, third.location, second.location]


def test_doctor_warns_of_socket_buffers_that_limit_a_link(distant):
    first = distant.nodes[0]
    found = [each for each in warnings(first, on=first) if each.startswith("node 3: the maximum of net.ipv4.tcp_wmem")]
    assert len(found) == 1
    assert "between nodes 2 and 3" in found[0]


@pytest.mark.slow
def test_doctor_warns_of_an_election_timeout_that_is_too_short(make_wan_cluster):
    cluster = make_wan_cluster(Link(300), start=False, flags=["--election-timeout-ms", "1100"])
    cluster.network.shape(NEAR, 1, 2)
    first = cluster.start().nodes[0]
    wait_measured(first)
    assert any(each.startswith("network: election_timeout_ms is 1100, less than 4 times") for each in warnings(first, on=first))


def test_doctor_warns_of_a_path_that_is_down(make_wan_cluster):
    cluster = make_wan_cluster(Link(), size=2, paths=2)
    first, second = cluster.nodes
    subject = f"node 1: path {second.peer_addresses[0]}"
    cluster.network.silence(path=1)
    wait_until(lambda: any(each.startswith(subject) for each in warnings(first, on=first)), 30, "doctor reports the path")


def test_backups_and_new_nodes_fetch_files_from_the_nearest_node(distant, tmp_path):
    first, second, third = distant.nodes
    batch, tables = noise(100_000), [f"files_{number}" for number in range(12)]
    store_in_files(first, tables, batch)
    byte_count = len(tables) * batch.nbytes
    links = distant.network

    before = links.delivered_bytes(2, 3)
    done = marble("backup", "--endpoint", second.endpoint, tmp_path / "backups", on=third)
    assert f"which is nearer than {second.endpoint}" in done.stderr
    assert links.delivered_bytes(2, 3) - before < byte_count / 4

    # Only the leader is near, although followers are preferred at equal distance.
    links.shape(NEAR, 1, 4)
    fourth = distant.add()
    wait_until(fourth.is_serving, 60, "the new node serves clients")
    assert all(read(fourth, table).equals(pa.table(batch)) for table in tables)
    assert links.delivered_bytes(2, 4) + links.delivered_bytes(3, 4) < byte_count / 4


@pytest.mark.slow
def test_a_node_catches_up_over_a_link_on_which_a_part_takes_seconds(make_wan_cluster):
    cluster = make_wan_cluster(Link(), size=1, flags=["--snapshot-distance", "5"])
    batch, tables = noise(1_200_000), ["first", "second", "third", "fourth"]
    store_in_files(cluster.leader(), tables, batch)
    cluster.network.shape(Link(300, 2))
    joined = cluster.add()
    wait_until(joined.is_serving, 180, "the new node serves clients")
    assert all(read(joined, table).equals(pa.table(batch)) for table in tables)


@pytest.mark.slow
def test_a_slow_forwarded_commit_is_logged_without_its_rows(make_wan_cluster):
    cluster = make_wan_cluster(Link(), flags=["--peer-compression", "off"])
    leader, follower = cluster.leader(), cluster.followers()[0]
    act(follower, "sql", {"sql": "create table notes (text varchar)"})
    cluster.network.shape(Link(20, 10))
    act(follower, "sql", {"sql": "insert into notes select repeat('secret ', 300) from range(1000)"})
    leader.process.wait_for_line("action=marble.commit ")
    (line,) = (each for each in leader.process.output().split("\n") if "action=marble.commit " in each)
    assert line.endswith(" request= [MarbleServer] slow call")


@pytest.mark.slow
def test_a_large_batch_is_forwarded_over_a_slow_link(make_wan_cluster):
    cluster = make_wan_cluster(Link(300, 10))
    follower, batch = cluster.followers()[0], noise(15_000_000)
    (result,) = write(follower, "large", batch, timeout=300)
    assert read(follower, "large", index=result["index"], consistency="stale").equals(pa.table(batch))
