"""A snapshot can end with an entry that the other nodes' databases never receive."""

from rig import placement
from rig.client import act, read
from rig.commits import last_index
from rig.processes import wait_until
from rig.sql import changes, sql


def test_a_node_whose_snapshot_ends_with_an_election_reads_remote_journals(make_cluster):
    cluster = make_cluster(size=4, flags=[*placement.FLAGS, "--snapshot-distance", "1"])
    sql(cluster.leader(), "create table t (id bigint primary key) partitioned by (id) with (keep_changes = '1 hour')")
    placement.wait_settled(cluster)
    sql(cluster.leader(), "insert into t from range(1000)")
    successor, *_, node = cluster.followers()
    act(cluster.leader(), "transfer_leadership", {"node_id": successor.number})
    index = last_index(node)
    wait_until(
        lambda: any(int(path.name.split("-")[1]) >= index for path in node.data_directory.glob("snap*/snapshot-*[0-9]")),
        30,
        "a snapshot covers the election",
    )
    node.terminate()
    wait_until(node.start().is_serving, 30, "the node serves again")
    assert len(read(node, "t")) == len(changes(node, "t")) == 1000
