"""Broken links between running nodes: traffic is relayed through a third node, and health names the link."""

import contextlib
import os

import pyarrow as pa
import pytest
from pyarrow import flight
from rig import network, placement
from rig.client import act, connected, keyed, read, write
from rig.network import Link
from rig.processes import wait_until
from rig.security import SecureCluster
from rig.shards import partitioned, wait_balanced
from rig.sql import begin, changes, sql
from rig.wan import WanCluster

SCHEMA = partitioned(keyed(pa.schema([("id", pa.int64()), ("n", pa.int64())]), "id"))
ROW_COUNT = 500


def wan_cluster(directory, size=3, flags=()):
    if reason := network.unavailable_reason():
        pytest.skip(reason)
    return WanCluster(directory, Link(), size, flags=[*placement.FLAGS, *flags])


@pytest.fixture(scope="module")
def secure(tmp_path_factory):
    return SecureCluster(tmp_path_factory.mktemp("links"), size=0)


@pytest.fixture(scope="module")
def cluster(secure):
    cluster = wan_cluster(secure.directory, flags=secure.flags)
    hosts = ["127.0.0.1", *(cluster.network.address(node.number) for node in cluster.nodes)]
    secure.authority.issue("node", names=",".join(f"IP:{host}" for host in hosts))
    cluster.scheme, cluster.access = secure.scheme, secure.access
    with cluster:
        placement.create_shards(cluster)
        wait_balanced(cluster)
        yield cluster


def broken_links(node):
    """The reasons of a node's broken links, by the peer's endpoint."""
    components = act(node, "health")["components"].items()
    return {name.removeprefix("link "): each["reason"] for name, each in components if name.startswith("link ")}


def wait_relayed(a, b, relay):
    def is_relayed(node, peer):
        return f"relayed through node {relay.number}" in broken_links(node).get(peer.endpoint, "")

    wait_until(lambda: is_relayed(a, b) and is_relayed(b, a), 60, f"node {relay.number} relays")


def retried(call, *arguments):
    """Repeats an idempotent call after retryable errors, which a change of route or leader may cause."""

    def attempt():
        with contextlib.suppress(flight.FlightUnavailableError):
            return [call(*arguments)]

    return wait_until(attempt, 60, f"{call.__name__} succeeds")[0]


def rows(value):
    return pa.record_batch([range(ROW_COUNT), [value] * ROW_COUNT], schema=SCHEMA)


def clear_in_transaction(node, table):
    transaction = begin(node)
    sql(node, f"update {table} set n = 0", transaction=transaction)
    sql(node, "commit", transaction=transaction)


def check_service(node, table):
    """Runs DDL, a write to all shards, a transaction, reads and a change feed through a node."""
    table = f"{table}_{node.number}"
    retried(write, node, table, rows(1))
    assert retried(read, node, table)["n"].to_pylist() == [1] * ROW_COUNT
    assert set(retried(changes, node, table)["id"].to_pylist()) == set(range(ROW_COUNT))
    retried(clear_in_transaction, node, table)
    assert retried(sql, node, f"select count(*) from {table} where n = 0") == [(ROW_COUNT,)]
    retried(sql, node, f"drop table if exists {table}")
    wait_until(node.is_serving, 30, "the node is ready")


@pytest.mark.parametrize(
    ("to_leader", "one_way", "refuses"),
    [
        (True, True, False),
        pytest.param(False, False, True, marks=pytest.mark.slow),
        pytest.param(False, False, False, marks=pytest.mark.slow),
        pytest.param(True, True, True, marks=pytest.mark.slow),
    ],
)
def test_a_broken_link_is_relayed_until_it_heals(cluster, table, to_leader, one_way, refuses):
    leader = cluster.leader()
    a, follower = (node for node in cluster.nodes if node is not leader)
    b, relay = (leader, follower) if to_leader else (follower, leader)
    with cluster.network.broken(a.number, b.number, one_way, refuses):
        wait_relayed(a, b, relay)
        for node in (a, b):
            check_service(node, table)
        # More than a tunnel's window of 4 MiB.
        noise = pa.record_batch({"id": range(68), "noise": [os.urandom(1 << 16) for _ in range(68)]})
        retried(write, a, table, noise.replace_schema_metadata({"marble.primary_key": "id"}))
        assert retried(read, a, table)["noise"].to_pylist() == noise["noise"].to_pylist()
    wait_until(lambda: not any(map(broken_links, cluster.nodes)), 60, "all links are direct")
    check_service(a, table)


def test_a_node_relays_only_between_members(cluster, secure):
    relay, source, target = cluster.nodes

    def tunnel(role="peer", cluster_id=cluster.cluster_id, node_id=source.number, endpoint=target.endpoint):
        headers = {"marble-cluster-bin": cluster_id, "marble-relay-from": node_id, "marble-relay-to-bin": endpoint}
        encoded = [(name.encode(), str(value).encode()) for name, value in headers.items()]
        with connected(relay, secure.access_of(role)) as client:
            options = flight.FlightCallOptions(timeout=30, headers=encoded)
            writer, _ = client.do_exchange(flight.FlightDescriptor.for_path("tunnel"), options)
            writer.close()

    tunnel()
    with pytest.raises(flight.FlightUnauthorizedError):
        tunnel(role="admin")
    # The relay itself listens on its client endpoint, but no member is known by that.
    for wrong in ({"cluster_id": "other"}, {"node_id": 9}, {"endpoint": relay.client_endpoint}):
        with pytest.raises(pa.ArrowException, match="only between members"):
            tunnel(**wrong)


@pytest.mark.slow
def test_shards_move_over_broken_links_and_a_stopped_relay_is_replaced(tmp_path, table):
    with wan_cluster(tmp_path, size=5) as cluster:
        retried(write, cluster.leader(), table, rows(1))
        placement.wait_settled(cluster)
        first, second, third, a, b = cluster.nodes
        with cluster.network.broken(a.number, b.number), cluster.network.broken(third.number, b.number):
            wait_until(lambda: len(broken_links(b)) == 2, 60, "both links are reported")
            placement.remove(cluster, first)
            wait_relayed(a, b, second)
            placement.wait_settled(cluster)
            for node in cluster.nodes:
                assert retried(read, node, table).num_rows == ROW_COUNT
                check_service(node, table)
            assert second.terminate() == 0


@pytest.mark.slow
def test_a_node_without_a_route_is_not_ready(tmp_path, table):
    with wan_cluster(tmp_path, size=4) as cluster:
        retried(write, cluster.leader(), table, rows(1))
        placement.wait_settled(cluster)
        leader = cluster.leader()
        a, relay, b = (node for node in cluster.nodes if node is not leader)
        with contextlib.ExitStack() as faults:
            # This leaves the chain a, relay, leader, b.
            for one, other in ((a, leader), (a, b), (relay, b)):
                faults.enter_context(cluster.network.broken(one.number, other.number))
            wait_until(lambda: "no member can relay" in broken_links(a).get(b.endpoint, ""), 60, "no route is left")
            wait_until(lambda: not (a.is_serving() and b.is_serving()), 60, "an end of the chain is not ready")
        for node in (a, b):
            check_service(node, table)
