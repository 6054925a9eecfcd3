"""Nodes with several addresses: silent paths, striping, restarts, and where a node listens."""

import contextlib
import json
import os
import socket
from functools import partial
from pathlib import Path

import pyarrow as pa
import pytest
from data import events
from pyarrow import flight
from rig import network
from rig.client import TIMEOUT, act, connected, read, status_of, write
from rig.network import Link
from rig.processes import free_ports, wait_until
from rig.security import SecureCluster
from rig.wan import WanCluster

MIB = 1 << 20
EARLIER = [Path(each) for each in os.environ.get("MARBLE_EARLIER", "").split(":") if each]


def secure_wan_cluster(directory):
    """Three nodes with two paths, TLS and tokens. The certificate names the endpoints, but not the further addresses."""
    if reason := network.unavailable_reason():
        pytest.skip(reason)
    secure = SecureCluster(directory, size=0)
    cluster = WanCluster(directory, Link(round_trip_ms=4, megabits=100), paths=2, flags=secure.flags)
    hosts = ["127.0.0.1", *(cluster.network.address(node.number) for node in cluster.nodes)]
    secure.authority.issue("node", names=",".join(f"IP:{host}" for host in hosts))
    cluster.scheme, cluster.access = secure.scheme, secure.access
    return cluster


@pytest.fixture(scope="module")
def wan(tmp_path_factory):
    with secure_wan_cluster(tmp_path_factory.mktemp("multipath")) as cluster:
        yield cluster


@pytest.fixture
def cluster(wan):
    """The shared cluster, with all paths up."""
    wan.network.heal()
    for node in wan.nodes:
        wait_for_paths_up(node, 4)
    return wan


@pytest.fixture
def new_cluster(tmp_path):
    """A cluster whose paths have never failed.

    A healed path is up as soon as one connection uses it again. The others may depend on the remaining path for another second.
    """
    with secure_wan_cluster(tmp_path) as cluster:
        for node in cluster.nodes:
            wait_for_paths_up(node, 4)
        yield cluster


def samples(node, name):
    """A path metric's values by address."""
    metrics = act(node, "metrics")["metrics"]
    return {each["labels"]["address"]: each["value"] for each in metrics if each["name"] == name}


def wait_for_paths_up(node, count):
    wait_until(lambda: sum(samples(node, "peer_path_up").values()) == count, 30, f"{count} paths are up")


def down_paths(node):
    """The reasons of the unhealthy paths, by address."""
    components = act(node, "health")["components"]
    return {
        name.removeprefix("path "): component["reason"]
        for name, component in components.items()
        if name.startswith("path ") and not component["healthy"]
    }


def address(node, path):
    return [node.endpoint, *node.peer_addresses][path]


def noise(byte_count):
    return pa.record_batch({"noise": [os.urandom(1024) for _ in range(byte_count // 1024)]})


@pytest.mark.parametrize("path", [0, pytest.param(1, marks=pytest.mark.slow)])
def test_a_silent_path_causes_no_failed_call_and_no_election(new_cluster, table, path):
    cluster = new_cluster
    leader, term = cluster.leader(), cluster.term()
    write(leader, table, events(0, 1))
    failovers = samples(leader, "peer_path_failovers_total")

    cluster.network.silence(path=path)
    for node in cluster.nodes:
        write(node, table, events(node.number, 1))
        assert read(node, table).num_rows == node.number + 1
    followers = cluster.followers()
    write(followers[0], f"{table}_bulk", noise(MIB // 4))

    silent = {address(node, path): node for node in followers}
    wait_until(lambda: down_paths(leader).keys() == silent.keys(), 30, "health names the silent paths")
    for each, reason in down_paths(leader).items():
        assert reason.startswith(f"the path to peer {silent[each].endpoint} at {each} is down: no ")
        assert samples(leader, "peer_path_up")[each] == 0
        assert samples(leader, "peer_path_failovers_total")[each] > failovers[each]
    assert samples(leader, "peer_path_round_trip_seconds").keys() == {address(node, 1 - path) for node in followers}
    health = act(leader, "health")
    assert (health["healthy"], health["ready"]) == (False, True)

    cluster.network.heal()
    wait_until(lambda: not down_paths(leader), 30, "the paths are up again")
    assert cluster.term() == term


def test_bulk_data_uses_both_paths(cluster, table):
    leader, follower = cluster.leader(), cluster.followers()[0]

    def delivered():
        return [cluster.network.delivered_bytes(leader.number, follower.number, path) for path in (0, 1)]

    def is_striped():
        before = delivered()
        batch = noise(4 * MIB)
        name = f"{table}_{before[0]}"
        write(leader, name, batch)
        assert read(follower, name).equals(pa.table(batch))
        return min(after - earlier for earlier, after in zip(before, delivered(), strict=True)) > MIB

    # After a path has healed, each connection dials it again separately.
    wait_until(is_striped, 30, "each path carries a quarter of a batch")


@pytest.mark.slow
def test_a_node_restarts_while_the_endpoints_path_is_silent(cluster, table):
    follower = cluster.followers()[0]
    follower.kill()
    cluster.network.silence(path=0)
    write(cluster.leader(), table, events(0, 1))
    follower.start()
    wait_until(follower.is_serving, 30, "the node serves clients")
    write(follower, table, events(1, 1))
    assert read(follower, table).num_rows == 2


def test_all_nodes_restart_while_the_endpoints_path_is_silent(cluster, table):
    write(cluster.leader(), table, events(0, 1))
    for node in cluster.nodes:
        node.kill()
    cluster.network.silence(path=0)
    for node in cluster.nodes:
        node.start(wait=False)
    for node in cluster.nodes:
        node.wait_ready()
        wait_until(node.is_serving, 30, "the node serves clients")
    for node in cluster.nodes:
        write(node, table, events(node.number, 1))
        assert read(node, table).num_rows == node.number + 1


def test_a_killed_peer_is_reported_as_refusing_connections(cluster):
    leader, follower = cluster.leader(), cluster.followers()[0]
    follower.kill()

    def reason():
        return act(leader, "health")["components"][f"peer {follower.endpoint}"].get("reason", "")

    try:
        wait_until(lambda: "connection refused" in reason(), 30, "the peer refuses connections")
        wait_until(lambda: samples(leader, "peer_path_up")[address(follower, 1)] == 0, 30, "its paths are down")
    finally:
        follower.start()


def loopback_cluster(make_cluster):
    cluster = make_cluster(size=2, start=False)
    for node, port in zip(cluster.nodes, free_ports(2), strict=True):
        node.flags = ["--peer-addresses", f"127.0.0.1:{port}"]
    return cluster


@pytest.mark.parametrize("earlier", [None, *EARLIER[-1:]], ids=lambda each: each.parent.name if each else "current")
def test_a_peer_restarts_without_addresses_and_then_with_them(make_cluster, table, earlier):
    cluster = loopback_cluster(make_cluster)
    steady, changing = cluster.nodes
    flags = changing.flags
    changing.flags, changing.program = [], earlier
    cluster.start()
    for number, has_addresses in enumerate([True, False]):
        assert changing.terminate() == 0
        changing.flags, changing.program = (flags, None) if has_addresses else ([], earlier)
        changing.start()
        for node in cluster.nodes:
            wait_until(node.is_serving, 30, "the node serves clients")
        write(steady, table, events(number, 1))
        assert read(changing, table).num_rows == number + 1
        if has_addresses:
            wait_for_paths_up(steady, 2)
        else:
            wait_until(lambda: not samples(steady, "peer_path_up"), 30, "the peer's paths are forgotten")
        if earlier:
            # An earlier release may not open what this version has written.
            break


def test_outdated_and_damaged_stored_addresses_are_replaced(make_cluster):
    cluster = loopback_cluster(make_cluster)
    first, second = cluster.nodes
    identity = first.data_directory / "identity.json"

    def restart(stored=None):
        """Gives the second node another address. The first node starts last, so it dials the stored address."""
        for node in cluster.nodes:
            node.kill()
        if stored is not None:
            identity.write_text(json.dumps(json.loads(identity.read_text()) | {"peer_addresses": stored}))
        further = f"127.0.0.1:{free_ports(1)[0]}"
        second.flags = ["--peer-addresses", further]
        for node in (second, first):
            wait_until(partial(status_of, node.start(wait=False)), 60, "the node answers")
        expected = {second.endpoint: 1, further: 1}
        wait_until(lambda: samples(first, "peer_path_up") == expected, 30, "the new address is in use")
        record = {"endpoint": second.endpoint, "further": [further]}
        wait_until(lambda: json.loads(identity.read_text())["peer_addresses"].get("2") == record, 30, "it is stored")

    cluster.start()
    wait_for_paths_up(first, 2)
    restart()
    restart(stored={"2": 7})
    restart(stored={"2": {"endpoint": second.endpoint, "further": ["no port"]}, "x": {"endpoint": "", "further": []}})


def test_an_endpoint_may_be_a_host_name(make_cluster, table):
    cluster = loopback_cluster(make_cluster)
    for node in cluster.nodes:
        node.endpoint = node.endpoint.replace("127.0.0.1", "localhost")
    cluster.start()
    for node in cluster.nodes:
        wait_for_paths_up(node, 2)
        write(node, table, events(node.number, 1))
    assert read(cluster.nodes[0], table).num_rows == 2


def test_subflows_count_against_the_connection_limit(make_cluster):
    (node,) = make_cluster(size=1, start=False, launcher=["prlimit", "--nofile=128"]).nodes
    (port,) = free_ports(1)
    node.flags = ["--peer-addresses", f"127.0.0.1:{port}"]
    node.start()
    with contextlib.ExitStack() as stack:
        client = stack.enter_context(connected(node))

        def has_free_connections():
            (result,) = client.do_action(flight.Action("health", b""), TIMEOUT)
            return json.loads(result.body.to_pybytes())["components"]["connections"]["healthy"]

        assert has_free_connections()
        for _ in range(128):
            subflow = stack.enter_context(socket.create_connection(("127.0.0.1", port), timeout=30))
            with contextlib.suppress(ConnectionError):
                subflow.sendall(b"MARBLEMP\x01")
        wait_until(lambda: not has_free_connections(), 30, "the limit is reached")


def test_an_address_that_is_not_local_requires_listen_host(make_cluster):
    (node,) = make_cluster(size=1, start=False).nodes
    (port,) = free_ports(1)
    # A documentation address (RFC 5737), which the node only tries to bind.
    node.flags = ["--peer-addresses", f"192.0.2.1:{port}"]
    node.start(wait=False)
    assert node.process.wait() != 0
    assert f"peer_addresses (--peer-addresses): can't listen on 192.0.2.1:{port}" in node.process.output()

    node.flags += ["--listen-host", "localhost"]
    node.start()
    socket.create_connection(("127.0.0.1", port), timeout=30).close()


def test_a_wildcard_is_refused_as_an_address(make_cluster):
    unusable = "0.0.0.0:7000"
    (node,) = make_cluster(size=1, start=False).nodes
    node.flags = ["--peer-addresses", unusable]
    node.start(wait=False)
    assert node.process.wait() != 0
    assert f"lists {unusable}, which other nodes can't connect to" in node.process.output()
