"""Three nodes on three emulated machines, connected by Soft-RoCE. This shows correctness, not speed."""

import contextlib
import random

import pyarrow as pa
import pytest
from nodes import PATIENCE_SECONDS, Cluster, eventually
from rig.client import act, connected, read, write

MIB = 1 << 20
ROW_BYTES = 1024
REQUIRED = ["required"] * 3
AUTO = ["auto"] * 3


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("cluster")) as running:
        yield running


@contextlib.contextmanager
def rdma_blocked(cluster, node):
    """Drops all RoCE frames from and to a node."""
    cluster.switch.blocked = {node.number}
    try:
        yield
    finally:
        cluster.switch.blocked = set()


def rows(byte_count, seed):
    """Incompressible rows."""
    source = random.Random(seed)
    count = byte_count // ROW_BYTES
    return pa.table({"id": range(count), "data": [source.randbytes(ROW_BYTES) for _ in range(count)]})


def put(node, name, table, batch_count=1):
    write(node, name, table.to_batches(table.num_rows // batch_count), timeout=PATIENCE_SECONDS)


def assert_has(node, name, table):
    found = eventually(lambda: read(node, name), f"node {node.number} serves {name}")
    assert found.sort_by("id").equals(table)


def assert_replicates(cluster, name):
    table = rows(64 * ROW_BYTES, name)
    put(cluster.leader(), name, table)
    for node in cluster.nodes:
        assert_has(node, name, table)


def discard_log(leader):
    """Writes until the leader has replaced its present log with a snapshot, which requires all rows to be in files."""
    index = act(leader, "status")["groups"][0]["last_index"]
    with connected(leader) as client:
        paths = [each.descriptor.path for each in client.list_flights()]
    # Longer paths are system flights.
    for (name,) in (each for each in paths if len(each) == 1):
        act(leader, "compact", {"table": name.decode()})

    def is_discarded():
        write(leader, "filler", pa.table({"id": range(10)}).to_batches(1))
        return act(leader, "status")["groups"][0]["first_index"] > index

    eventually(is_discarded, "the leader has discarded its log")


def wait_for_rdma_only(cluster):
    for node in cluster.nodes:
        eventually(lambda node=node: node.tcp_connection_count() == 0, f"node {node.number} has left TCP")
    for node in cluster.nodes:
        for component in ["rdma", *(f"peer {each.endpoint}" for each in cluster.others(node))]:
            eventually(lambda n=node, c=component: n.health(c)["healthy"], f"{component} is healthy on node {node.number}")
        assert node.metric("rdma_failing_peers") == 0


def test_required_names_a_locked_memory_limit_that_is_too_low(cluster):
    node = cluster.nodes[0]
    code, output = node.machine.run(node.command("required", locked_kib=8192), check=False)
    assert code != 0
    assert "the locked-memory limit does not allow" in output and "ulimit -l" in output


def test_required_names_a_missing_library(cluster):
    node = cluster.nodes[0]
    node.machine.run("mv /usr/lib/x86_64-linux-gnu/librdmacm.so.1 /tmp")
    code, output = node.machine.run(node.command("required"), check=False)
    node.machine.run("mv /tmp/librdmacm.so.1 /usr/lib/x86_64-linux-gnu")
    assert code != 0
    assert "librdmacm.so.1" in output and "install rdma-core's libraries" in output


def test_rows_are_forwarded_and_replicated_over_rdma_and_encrypted(cluster):
    cluster.run(*REQUIRED)
    leader = cluster.leader()
    followers = cluster.others(leader)
    table = rows(2 * MIB, 1)
    cluster.switch.needle = table["data"][0].as_py()[:16]
    before = [node.machine.device_counter("rdma_recvs") for node in cluster.nodes]

    put(followers[0], "replicated", table, batch_count=2)

    for node in cluster.nodes:
        assert_has(node, "replicated", table)
    for node, count in zip(cluster.nodes, before, strict=True):
        # A message holds at most 16 KiB.
        received = node.machine.device_counter("rdma_recvs") - count
        print(f"node {node.number}: rxe0 received {received} messages")
        assert received >= 2 * MIB // (16 << 10)
        assert node.metric("rdma_listening") == 1
        assert node.metric("rdma_connections") >= 4
    for follower in followers:
        assert cluster.switch.byte_count("roce", leader.number, follower.number) >= 2 * MIB
    assert cluster.switch.byte_count("tcp") == 0
    assert not cluster.switch.has_seen_needle


def test_a_killed_leader_is_replaced_and_catches_up_from_a_snapshot(cluster):
    cluster.run(*REQUIRED)
    killed = cluster.leader()
    killed.stop("KILL")
    for node in cluster.others(killed):
        eventually(
            lambda node=node: "connection refused" in node.health(f"peer {killed.endpoint}").get("reason", ""),
            f"node {node.number} reports that the connection is refused",
        )
    leader = cluster.leader()
    table = rows(2 * MIB, 2)
    put(leader, "after_kill", table)
    discard_log(leader)
    roce_bytes = cluster.switch.byte_count("roce", receiver=killed.number)

    cluster.run(*REQUIRED)

    assert_has(killed, "after_kill", table)
    assert killed.metric("raft_snapshots_installed_total") >= 1
    assert cluster.switch.byte_count("roce", receiver=killed.number) - roce_bytes >= 2 * MIB
    assert cluster.switch.byte_count("tcp") == 0


def test_a_broken_connection_is_replaced(cluster):
    cluster.run(*REQUIRED)
    leader = cluster.leader()
    isolated = cluster.others(leader)[0]
    table = rows(MIB, 3)

    with rdma_blocked(cluster, isolated):
        put(leader, "during_break", table)
        eventually(lambda: isolated.metric("rdma_connections") == 0, "the isolated node has lost its connections")
        eventually(lambda: leader.metric("rdma_failing_peers", reason="unreachable") == 1, "the leader reports the peer")

    assert_has(isolated, "during_break", table)
    wait_for_rdma_only(cluster)
    assert cluster.switch.byte_count("tcp") == 0


def test_auto_uses_tcp_only_for_a_node_with_rdma_off(cluster):
    cluster.run("auto", "auto", "off")
    first, second, plain = cluster.nodes
    for node in (first, second):
        reason = f"connections to {plain.endpoint} use TCP because the peer does not listen for RDMA connections"
        eventually(lambda n=node, r=reason: r in n.health("rdma").get("reason", ""), "health reports the fallback")
        assert reason in node.log()
        eventually(lambda node=node: node.metric("rdma_failing_peers") == 1, "only one peer uses TCP")
        assert node.metric("rdma_failing_peers", reason="peer_not_listening") == 1
    assert_replicates(cluster, "mixed")
    assert first.metric("rdma_connections") >= 2
    assert plain.tcp_connection_count() >= 4

    cluster.run(*AUTO)
    wait_for_rdma_only(cluster)


def test_auto_uses_tcp_while_rdma_is_broken_and_then_returns(cluster):
    cluster.run(*AUTO)
    wait_for_rdma_only(cluster)
    leader = cluster.leader()
    isolated = cluster.others(leader)[0]

    with rdma_blocked(cluster, isolated):
        eventually(lambda: isolated.metric("rdma_failing_peers", reason="unreachable") == 2, "the node uses TCP")
        assert_replicates(cluster, "over_tcp")

    wait_for_rdma_only(cluster)
    tcp_bytes = cluster.switch.byte_count("tcp")
    assert_replicates(cluster, "over_rdma_again")
    assert cluster.switch.byte_count("tcp") - tcp_bytes < 64 * ROW_BYTES


def test_a_node_with_an_unknown_token_is_refused(cluster):
    cluster.run(*AUTO)
    node, other, _ = cluster.nodes
    assert node.stop() == 0
    node.start("required", identity="stranger")
    eventually(
        lambda: f"peer={other.endpoint} reason=the peer didn't accept this node's credentials" in node.log(),
        "the token is refused",
    )
