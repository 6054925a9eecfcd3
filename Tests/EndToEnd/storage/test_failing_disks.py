"""A disk that returns errors needs no operator while the other nodes work."""

import contextlib
import shutil

import pytest
from faulty_disks import REPAIR, ROWS, SHARDED, is_replaced, rows, start, write_until
from pyarrow import flight
from rig.assessment import agree
from rig.client import act, read
from rig.disks import FaultyDisk
from rig.placement import wait_settled
from rig.processes import wait_until
from rig.repair import FLAGS, REGAINED, SHARD_SNAPSHOTS, check_without, fill, last_words


def test_a_node_starts_with_unreadable_files(make_cluster):
    cluster = make_cluster(flags=FLAGS)
    gone, _, node = cluster.nodes
    fill(cluster, node)
    disk = FaultyDisk(node)

    def restart_with_unreadable(*patterns):
        node.terminate()
        for pattern in patterns:
            for path in node.data_directory.glob(pattern):
                disk.make_unreadable(path)
        return node.start(wait=False)

    restart_with_unreadable("snapshots/*[0-9]", SHARD_SNAPSHOTS).wait_ready()
    assert "doesn't vote" not in node.process.output()
    restart_with_unreadable("log/*.segment").process.wait_for_line(REGAINED, 90)
    check_without(gone, node)
    assert "marble members replace" in last_words(restart_with_unreadable("identity.json"))


def test_a_node_that_opens_a_segment_in_a_removed_directory_regains_its_vote(make_cluster):
    node = make_cluster(flags=FLAGS).followers()[0]
    shutil.rmtree(node.data_directory / "log")
    # The repair of a segment begins with a new one. The node may already be restarting.
    with contextlib.suppress(flight.FlightError):
        act(node, "start_scrub")
    node.process.wait_for_line(REGAINED, 90)


@pytest.mark.slow
def test_the_replicas_on_an_unwritable_disk_are_rebuilt(make_cluster):
    cluster, disks = start(make_cluster, SHARDED, size=4, flags=REPAIR)
    wait_settled(cluster)
    other = cluster.leader()
    failing = next(node for node in cluster.nodes if node is not other)
    disks[failing].fail(["write"], "tables")
    act(other, "compact", {"table": "t"})
    write_until(other, rows(SHARDED), lambda: is_replaced(failing, other), "the replicas are rebuilt")
    assert not failing.is_serving()
    agree([other], copies=3, tolerated=0, names="can't write table files")
    disks[failing].heal()
    wait_until(failing.is_serving, 90, "the node is ready again")
    assert read(failing, "t").num_rows == ROWS
