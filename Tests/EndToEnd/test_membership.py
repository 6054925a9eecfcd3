"""Nodes that lag, lost their directory, or belong elsewhere: snapshots, wiped disks, refusals."""

import pyarrow as pa
import pyarrow.flight as flight
import pytest
from data import by_id, events
from rig.client import create_table, read, status_of, write
from rig.members import Foreigner
from rig.processes import wait_until

FAST = ["--election-timeout-ms", "600", "--heartbeat-interval-ms", "100"]
SNAPSHOTS = [*FAST, "--snapshot-distance", "20"]


def group_of(node):
    status = status_of(node)
    return status["groups"][0] if status else None


def fill(node, first, count):
    write(node, "rows", [events(i, 1) for i in range(first, first + count)])


def assert_rows(cluster, count):
    expected = list(range(count))
    for node in cluster.nodes:
        assert sorted(read(node, "rows").column("id").to_pylist()) == expected


def test_snapshots_bound_the_log_and_a_restart_from_both_has_every_row(make_cluster):
    cluster = make_cluster(flags=SNAPSHOTS)
    fill(cluster.nodes[0], 0, 200)

    def is_bounded(node):
        group = group_of(node)
        return group["first_index"] > 100 and group["last_index"] - group["first_index"] < 100

    wait_until(lambda: all(map(is_bounded, cluster.nodes)), 30, "the logs' prefixes are gone")
    assert_rows(cluster, 200)
    fill(cluster.nodes[0], 200, 5)
    for node in cluster.nodes:
        node.kill()
    cluster.start()
    assert_rows(cluster, 205)


def test_overwriting_the_same_rows_does_not_grow_the_directory(make_cluster):
    cluster = make_cluster(size=1, flags=SNAPSHOTS)
    # 440 batches of 500 kB would fill four log segments, and the directory starts with two.
    batch = pa.record_batch({"id": range(50), "filler": [bytes(10_000)] * 50})
    create_table(cluster.nodes[0], "rows", batch.schema, ["id"])
    write(cluster.nodes[0], "rows", [batch] * 40)
    cluster.wait_applied()
    early = [node.stored_bytes() for node in cluster.nodes]
    write(cluster.nodes[0], "rows", [batch] * 400, timeout=180)
    cluster.wait_applied()
    for node, before in zip(cluster.nodes, early, strict=True):
        wait_until(
            lambda node=node, before=before: node.stored_bytes() < 2 * before,
            30,
            "the directory is less than twice as large as after the first writes",
        )


def test_a_member_that_the_log_cannot_catch_up_or_that_was_wiped_gets_a_snapshot(make_cluster):
    cluster = make_cluster(flags=SNAPSHOTS)
    fill(cluster.nodes[0], 0, 10)
    lagging = cluster.followers()[0]
    lagging.kill()
    others = [node for node in cluster.nodes if node is not lagging]
    fill(others[0], 10, 150)
    for node in others:
        wait_until(
            lambda node=node: group_of(node)["first_index"] > 50, 30, "the log's prefix is gone"
        )
    lagging.start()
    assert_rows(cluster, 160)
    fill(lagging, 160, 10)
    assert_rows(cluster, 170)

    wiped = cluster.followers()[0]
    wiped.kill()
    wiped.wipe()
    wiped.start()
    index = group_of(cluster.leader())["commit_index"]
    wait_until(lambda: group_of(wiped)["applied_index"] >= index, 60, "the wiped node caught up")
    expected = by_id(read(cluster.leader(), "rows"))
    assert by_id(read(wiped, "rows", consistency="stale")).equals(expected)


@pytest.mark.slow
def test_a_wiped_node_catches_up_and_never_votes(make_cluster):
    cluster = make_cluster(flags=FAST)
    fill(cluster.nodes[0], 0, 30)
    wiped = cluster.followers()[0]
    wiped.kill()
    wiped.wipe()
    wiped.start()
    leader = cluster.leader()
    index = group_of(leader)["commit_index"]
    wait_until(lambda: group_of(wiped)["applied_index"] >= index, 30, "the wiped node caught up")
    result = read(wiped, "rows", consistency="stale")
    assert sorted(result.column("id").to_pylist()) == list(range(30))

    # With one of the two that kept their disks gone, the wiped one must not make a majority.
    witness = next(node for node in cluster.nodes if node not in (leader, wiped))
    witness.kill()
    with pytest.raises(flight.FlightError):
        write(leader, "rows", events(30, 1), timeout=5)
    leader.kill()
    leader.start()
    with pytest.raises(flight.FlightError):
        write(leader, "rows", events(31, 1), timeout=5)
    assert {group_of(node)["role"] for node in (leader, wiped)}.isdisjoint({"leader"})

    witness.start()
    write(witness, "rows", events(32, 1))
    ids = read(witness, "rows").column("id").to_pylist()
    assert set(ids) >= {*range(30), 32}


def test_a_process_that_does_not_belong_is_refused_and_changes_nothing(make_cluster, tmp_path):
    cluster = make_cluster()
    fill(cluster.nodes[0], 0, 10)
    before = group_of(cluster.leader())
    # It says why nobody talks to it: the other cluster's name, or that it is no member.
    cases = [(10, "another-cluster", cluster.cluster_id), (60, cluster.cluster_id, "isn't a peer in the node list")]
    for first, cluster_id, spoken in cases:
        foreigner = Foreigner(tmp_path / f"foreign{first}", cluster, cluster_id)
        try:
            foreigner.own.start(wait=False)
            foreigner.own.process.wait_for_line(spoken, 30)
            fill(cluster.nodes[1], first, 50)
            group = group_of(foreigner.own)
            assert group is None or (group["role"] != "leader" and group["commit_index"] == 0)
        finally:
            if foreigner.own.running:
                foreigner.own.kill()
    after = group_of(cluster.leader())
    assert (after["term"], after["leader"]) == (before["term"], before["leader"])
    assert_rows(cluster, 110)
