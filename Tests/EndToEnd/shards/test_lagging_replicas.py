"""A lagging replica that a shard's majority needs, while the root's leader has only a snapshot for it."""

import pyarrow as pa
import pytest
from rig import placement
from rig.client import act, keyed, read, status_of, write
from rig.commands import try_marble
from rig.processes import wait_until
from rig.shards import partitioned

COLUMNS = keyed(pa.schema([("id", pa.int64())]), "id")
FLAGS = [*placement.FLAGS, "--snapshot-distance", "20"]


def root_of(node):
    return status_of(node)["groups"][0]


def snapshot_index(node):
    names = (each.name for each in (node.data_directory / "snapshots").glob("snapshot-*"))
    return max((int(name.split("-")[1]) for name in names if "." not in name), default=0)


def write_ids(node, ids):
    write(node, "sharded", pa.record_batch([list(ids)], schema=partitioned(COLUMNS)))


def ids_at(node):
    return sorted(read(node, "sharded")["id"].to_pylist())


def fill_log(node):
    write(node, "filler", [pa.record_batch([[each]], schema=COLUMNS) for each in range(10)])


def discard_logs_through(cluster, index):
    def are_discarded():
        fill_log(cluster.leader())
        return all(root_of(node)["first_index"] > index for node in placement.running(cluster))

    wait_until(are_discarded, 60, "the logs are trimmed")


def lag_behind_a_new_leader(cluster, joined_count):
    """Returns a stopped node, and a leader that has joined after the node's last entry was compacted."""
    placement.distribute(cluster, max(len(cluster.nodes), 2))
    leader, lagging = cluster.leader(), cluster.followers()[0]
    write_ids(leader, range(1000))
    discard_logs_through(cluster, root_of(leader)["commit_index"])
    lagging.kill()
    end = root_of(leader)["commit_index"]
    wait_until(lambda: fill_log(leader) or snapshot_index(leader) > end + 1, 60, "a snapshot is written")
    joined = placement.join(cluster, joined_count)
    cluster.wait_applied()
    for node in joined:
        act(leader, "promote_member", {"node_id": node.number})
    act(leader, "transfer_leadership", {"node_id": joined[0].number})
    assert root_of(joined[0])["first_index"] > end + 1
    return lagging, joined[0]


@pytest.mark.slow
def test_the_only_replica_fetches_the_entries_that_a_new_leader_never_had(make_cluster):
    cluster = make_cluster(flags=[*FLAGS, "--shard-replicas", "1"])
    lagging, _ = lag_behind_a_new_leader(cluster, 1)
    lagging.start()
    placement.wait_settled(cluster)
    assert ids_at(lagging) == list(range(1000))


@pytest.mark.parametrize("founder_count", [1, pytest.param(3, marks=pytest.mark.slow)])
def test_doctor_explains_that_a_replica_waits_for_the_nodes_with_its_entries(make_cluster, founder_count):
    cluster = make_cluster(size=founder_count, flags=[*FLAGS, "--shard-replicas", "1"])
    lagging, leader = lag_behind_a_new_leader(cluster, founder_count + 1)
    holders = [node for node in cluster.nodes[:founder_count] if node is not lagging]
    for node in holders:
        node.kill()
    lagging.start(wait=False)

    def is_explained():
        return "log entries that the leader no longer has" in try_marble("doctor", "--endpoint", leader.endpoint).stdout

    wait_until(is_explained, 60, "doctor names the cause")
    holders[0].start()
    wait_until(lambda: not is_explained(), 60, "the node has the entries")
    for node in holders[1:]:
        node.start()
    placement.wait_settled(cluster)
    assert ids_at(lagging) == list(range(1000))


@pytest.mark.slow
def test_writes_resume_after_a_restart_in_which_a_current_replica_stays_down(make_cluster):
    cluster = make_cluster(flags=FLAGS)
    placement.distribute(cluster, 4)
    first, lost, lagging, learner = cluster.nodes
    write_ids(first, range(1000))
    cluster.wait_applied()
    lagging.kill()
    write_ids(cluster.leader(), range(1000, 2000))
    discard_logs_through(cluster, root_of(cluster.leader())["commit_index"])

    # The nodes forget that a majority had secured the entries that they have discarded.
    cluster.stop()
    for node in (first, lagging, learner):
        node.start(wait=False)
    for node in (first, lagging, learner):
        node.wait_ready()
    cluster.wait_applied()

    def is_written():
        try:
            write_ids(first, range(2000, 3000))
            return ids_at(lagging) == list(range(3000))
        except placement.CALL_ERRORS:
            return False

    wait_until(is_written, 60, "writes resume")
    lost.start()
    placement.wait_settled(cluster)
    assert ids_at(lost) == list(range(3000))
