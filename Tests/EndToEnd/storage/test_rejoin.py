"""A node repairs its Raft files and regains its vote without an operator."""

import os
import re
import shlex
import shutil
import signal

import pytest
from rig import placement
from rig.commands import try_marble
from rig.processes import Process, binary, wait_until
from rig.repair import FLAGS, REGAINED, SHARD_SNAPSHOTS, check_without, damage, fill, kind, last_words


def test_shard_snapshots_and_small_files_cost_no_vote(make_cluster):
    cluster = make_cluster(flags=FLAGS)
    gone, _, node = cluster.nodes
    fill(cluster, node)
    node.terminate()
    damage(node, SHARD_SNAPSHOTS)
    removed, truncated, *_ = {path.parent for path in node.data_directory.glob(SHARD_SNAPSHOTS)}
    shutil.rmtree(removed)
    for path in truncated.iterdir():
        os.truncate(path, 7)
    for name in ("LOCK", "reserve", "effective-entries", "last-backup", "archive-leases.json", "log/LOCK", "log/spare"):
        (node.data_directory / name).write_bytes(b"\xff" * 100)
    node.start()
    check_without(gone, node)
    assert "doesn't vote" not in node.process.output()


@pytest.mark.slow
@pytest.mark.parametrize("size", [3, 5])
def test_nodes_that_lose_their_logs_in_turn_vote_again_in_all_groups(make_cluster, size):
    cluster = make_cluster(flags=FLAGS)
    gone, first, second = cluster.nodes
    if size > 3:
        placement.distribute(cluster, size)
    fill(cluster, first)
    first.kill()
    shutil.rmtree(first.data_directory / "log")
    first.start().process.wait_for_line(REGAINED, 90)
    second.kill()
    damage(second, "log/*.segment", 5000)
    second.start().process.wait_for_line(REGAINED, 90)
    if size > 3:
        # The nodes get shards that they had no part in when they lost their logs.
        placement.remove(cluster, *cluster.nodes[3:])
        placement.wait_settled(cluster)
    second.kill()
    second.start()
    check_without(gone, second)


@pytest.mark.parametrize(
    "lost", ["flipped", *(pytest.param(each, marks=pytest.mark.slow) for each in ("snapshots", "log"))]
)
def test_a_witness_repairs_itself(make_cluster, lost):
    cluster = make_cluster(size=2, flags=FLAGS)
    witness = cluster.add(flags=["--witness"])
    promotion = ["members", "promote", "3", "--endpoint", cluster.nodes[0].endpoint]
    wait_until(lambda: try_marble(*promotion).returncode == 0, 60, "the promotion")
    fill(cluster, witness)
    wait_until(lambda: list(witness.data_directory.glob("snapshots/*[0-9]")), 60, "a snapshot")
    witness.terminate()
    damage(witness, SHARD_SNAPSHOTS)
    damage(witness, "snapshots/*[0-9]")
    if lost != "flipped":
        shutil.rmtree(witness.data_directory / lost)
    witness.start()
    if lost == "log":
        witness.process.wait_for_line(REGAINED, 90)
    check_without(*cluster.nodes[:2])


def test_a_node_with_a_corrupt_identity_names_the_commands_that_replace_it(make_cluster, tmp_path):
    cluster = make_cluster(flags=FLAGS)
    wait_until(lambda: all(kind(cluster, each) == "voter" for each in cluster.nodes), 60, "voters")
    node = cluster.nodes[2]
    node.terminate()
    # The file stays valid JSON.
    text = (node.data_directory / "identity.json").read_text()
    damage(node, "identity.json", re.search(r'"start_number" : ', text).end())
    node.start(wait=False)
    serve, replace = re.findall(r'"marble ([^"]+)"', last_words(node))[-2:]
    node.wipe()
    node.process = Process([binary("marble"), *shlex.split(serve), *FLAGS], tmp_path / "successor.log")
    node.wait_ready()
    wait_until(lambda: try_marble(*replace.replace("NEW-ID", "4").split()).returncode == 0, 60, "the replacement")


@pytest.mark.slow
def test_a_running_node_writes_its_identity_again(make_cluster):
    (node,) = make_cluster(size=1).nodes
    path = node.data_directory / "identity.json"
    path.unlink()
    wait_until(path.exists, 60, "the identity")
    node.kill()
    node.start()


def test_a_node_whose_disk_vanishes_bootstraps_no_second_cluster(make_cluster, tmp_path):
    (node,) = make_cluster(size=1).nodes
    node.data_directory.rename(tmp_path / "unmounted")
    # What reading a mapped file of a detached disk raises.
    node.process.child.send_signal(signal.SIGBUS)
    identity = node.data_directory / "identity.json"
    wait_until(lambda: not node.running or identity.exists(), 60, "the node ends")
    assert not identity.exists()
