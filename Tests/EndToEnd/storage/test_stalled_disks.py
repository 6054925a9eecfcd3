"""A node whose disk hangs, is slow or is full makes way for the others, and returns when the disk recovers."""

import contextlib

import pytest
from faulty_disks import PLAIN, REPAIR, ROWS, SHARDED, is_replaced, rows, start, write_until
from rig.client import act, read, status_of, write
from rig.disks import SmallDisk
from rig.placement import CALL_ERRORS, FLAGS, balance_of, wait_settled
from rig.processes import wait_until


def log_problem(node):
    return act(node, "health")["components"]["log"].get("reason", "")


def leads(node):
    return status_of(node, timeout=60)["groups"][0]["role"] == "leader"


@pytest.mark.slow
def test_a_leader_with_a_hung_disk_makes_way(make_cluster):
    cluster, disks = start(make_cluster, PLAIN, flags=FLAGS)
    hung = cluster.leader()
    disks[hung].hang()
    write_until(hung, rows(PLAIN), lambda: not leads(hung), "the node makes way")
    wait_until(lambda: "doesn't respond" in log_problem(hung), 60, "the node reports its disk")
    assert not hung.is_serving()
    write_until(hung, rows(PLAIN), lambda: write(cluster.leader(), "t", rows(PLAIN)), "the others accept writes")
    disks[hung].heal()
    wait_until(hung.is_serving, 60, "the node is ready again")
    assert read(hung, "t").num_rows == ROWS


@pytest.mark.slow
def test_a_leader_with_a_hung_disk_is_replaced_and_returns(make_cluster):
    cluster, disks = start(make_cluster, SHARDED, size=4, flags=REPAIR)
    wait_settled(cluster)
    hung = cluster.leader()
    other = next(node for node in cluster.nodes if node is not hung)
    disks[hung].hang()
    write_until(hung, rows(SHARDED), lambda: is_replaced(hung, other), "the replicas are rebuilt")
    assert "doesn't respond" in log_problem(hung)
    assert not hung.is_serving()
    assert not leads(hung)
    disks[hung].heal()
    wait_until(hung.is_serving, 60, "the node is ready again")
    wait_settled(cluster)
    assert not is_replaced(hung, other)
    assert read(hung, "t").num_rows == ROWS


@pytest.mark.slow
@pytest.mark.parametrize(("operation", "folder", "size"), [("write", "snapshots", 1), ("sync", "tables", 10_000)])
def test_a_leader_whose_files_hang_makes_way(make_cluster, operation, folder, size):
    cluster, disks = start(make_cluster, PLAIN, flags=[*FLAGS, "--snapshot-distance", "20"])
    hung = cluster.leader()
    disks[hung].hang([operation], folder)
    write_until(hung, rows(PLAIN, size), lambda: log_problem(hung) and not leads(hung), "the node makes way")
    disks[hung].heal()
    wait_until(hung.is_serving, 60, "the node is ready again")


@pytest.mark.slow
def test_a_leader_with_a_slow_disk_makes_way(make_cluster):
    cluster, disks = start(make_cluster, PLAIN, flags=FLAGS)
    slow = cluster.leader()
    disks[slow].slow(1000)
    write_until(slow, rows(PLAIN), lambda: "too slow" in log_problem(slow) and not leads(slow), "the node makes way")
    disks[slow].heal()
    wait_until(slow.is_serving, 60, "the node is ready again")


@pytest.mark.slow
@pytest.mark.skipif(not SmallDisk.is_available(), reason="needs a mount namespace for a small disk")
def test_the_replicas_on_a_full_disk_are_rebuilt(make_cluster):
    cluster = make_cluster(start=False, size=4, flags=REPAIR)
    other, *_, full = cluster.nodes
    disk = SmallDisk(full)
    write(cluster.start().leader(), "t", rows(SHARDED))
    wait_settled(cluster)

    def keep_full():
        # The node frees some space by itself, and then recovers.
        disk.fill()
        if not log_problem(full):
            with contextlib.suppress(*CALL_ERRORS):
                write(other, "t", rows(SHARDED, 10_000))
        return log_problem(full)

    wait_until(lambda: keep_full() and is_replaced(full, other), 180, "the replicas are rebuilt")
    disk.heal()
    wait_until(lambda: balance_of(other)["nodes"][3]["replicas"] > 0, 120, "the node has replicas again")
    assert read(other, "t").num_rows == ROWS
