"""All tools present the same assessment of a cluster, whatever has failed."""

import contextlib
import subprocess

import pyarrow as pa
import pytest
from rig import placement
from rig.assessment import agree, gauges
from rig.client import act, write
from rig.commands import at, marble
from rig.disks import FaultyDisk, SmallDisk
from rig.grants import DENIED, SharedCluster
from rig.monitoring import readiness
from rig.placement import CALL_ERRORS, FLAGS, balance_of, change_setting
from rig.processes import wait_until


def readiness_answers(node):
    """Of the action, HTTP, the metric and the gRPC health service."""
    call = ["curl", "-s", "--http2-prior-knowledge", "-H", "content-type: application/grpc", "--data-binary", "@-"]
    url = f"http://{node.endpoint}/grpc.health.v1.Health/Check"
    grpc = subprocess.run([*call, url], input=bytes(5), capture_output=True, check=False, timeout=30).stdout
    is_serving = {b"\x08\x01": True, b"\x08\x02": False}.get(grpc[5:])
    return {act(node, "health")["ready"], readiness(node)[0] == 200, gauges(node)["node_ready"] == 1, is_serving}


def write_until_stalled(node, through, size):
    def is_stalled():
        with contextlib.suppress(*CALL_ERRORS):
            write(through, "rows", pa.table({"value": [bytes(size)]}))
        return "stall" in act(node, "health")["condition"]

    wait_until(is_stalled, 120, "the node is stalled")


def test_the_tools_agree_in_a_cluster_without_shards(make_cluster):
    cluster = make_cluster(start=False, flags=FLAGS)
    disks = {node: FaultyDisk(node) for node in cluster.nodes}
    leader = cluster.start().leader()
    hung, other = (node for node in cluster.nodes if node is not leader)
    agree([other], copies=3, tolerated=1)

    disks[hung].hang()
    write(leader, "rows", pa.table({"value": [b"x"]}))
    hung.process.wait_for_line("this node is stalled", 120)
    wait_until(lambda: "stall" in act(hung, "health")["condition"], 120, "the node is stalled")
    agree([other, hung], 2, 0, f"node {hung.number} has been stalled for .*: its disk doesn't respond")
    assert readiness_answers(hung) == {False}
    marble("doctor", *at(other), code=2)
    disks[hung].heal()
    wait_until(lambda: readiness_answers(hung) == {True}, 60, "the node is ready")

    hung.kill()
    leader.kill()
    agree([other], 1, 0, "no leader", healthy=False)


def test_a_reader_of_one_schema_sees_the_assessment_but_no_scrub(tmp_path):
    cluster = SharedCluster(tmp_path)
    cluster.token("limited", "reader", "sales.*")
    cluster.token("reader", "reader")
    with cluster:
        limited, reader = cluster.caller("limited"), cluster.caller("reader")
        # Without shards, this requires the nodes to query each other.
        wait_until(lambda: "\ncluster_copies 3" in reader.http("/metrics"), 60, "all copies are counted")
        wait_until(lambda: act(limited, "balance")["assessment"]["copies"] == 3, 60, "all copies are shown")
        assert act(limited, "health")["condition"]["damaged_files"] == 0
        assert act(reader, "scrub")["error"] is None
        for caller, action in [(limited, "scrub"), (limited, "start_scrub"), (reader, "start_scrub")]:
            with pytest.raises(DENIED):
                act(caller, action)


@pytest.mark.slow
def test_the_tools_agree_on_whether_replicas_will_be_rebuilt(make_cluster):
    cluster = make_cluster(flags=FLAGS)
    placement.distribute(cluster, 4)
    first, second, third, learner = cluster.nodes
    agree([learner], copies=3, tolerated=1)

    # The root still has all its voters.
    learner.kill()
    agree([first], 2, 0, r"under-replicated: node 4 \S+ is down", r"rebuilt on other nodes in \d+ (s|min)")
    change_setting(cluster, "repair_after_ms", 3000)
    agree([second], 3, 1)

    def has_left():
        return all(learner.number not in each["replicas"] + each["learners"] for each in balance_of(second)["shards"])

    # Until a shard has committed its new replicas, it still needs a majority of the old ones.
    wait_until(has_left, 90, "the repairs are finished")
    third.kill()
    agree([first], 2, 0, r"under-replicated: node 3 \S+ is down", "no spare node")


@pytest.mark.slow
def test_the_tools_agree_on_a_frozen_node_and_a_full_disk(make_cluster):
    if not SmallDisk.is_available():
        pytest.skip("needs a mount namespace")
    cluster = make_cluster(start=False, flags=FLAGS)
    first, frozen, full = cluster.nodes
    disk = SmallDisk(full)
    cluster.start()
    agree([first], 3, 1)
    frozen.pause()
    agree([first], 2, 0, "unreachable|can't be queried")
    frozen.resume()
    agree([first], 3, 1)

    placement.create_shards(cluster)
    disk.fill()
    write_until_stalled(full, first, size=2 << 20)
    agree([first], 2, 0, "its disk is full", "free disk space on node 3; no spare node")
