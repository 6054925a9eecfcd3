"""Who a node is: clusters that move, node lists that don't fit, data directories that were put back."""

import shutil
import subprocess

import pytest
from data import events
from rig import sparse_files
from rig.client import read, status_of, write
from rig.processes import Process, free_ports, wait_until

FAST = ["--election-timeout-ms", "600", "--heartbeat-interval-ms", "100"]


def fill(node, first, count):
    write(node, "rows", [events(i, 1) for i in range(first, first + count)])


def ids(node):
    return sorted(read(node, "rows").column("id").to_pylist())


def kind_at_the_leader(cluster, node):
    members = status_of(cluster.leader())["groups"][0]["members"]
    return next(each["kind"] for each in members if each["node_id"] == node.number)


def test_a_cluster_moves_to_other_hosts_and_ports_but_no_node_starts_with_a_list_of_itself_alone(make_cluster):
    cluster = make_cluster(flags=FAST)
    fill(cluster.nodes[0], 0, 20)
    for node in cluster.nodes:
        node.terminate()

    strayed = cluster.nodes[0]
    alone = [
        strayed.endpoint if each == cluster.endpoints else each
        for each in strayed.arguments()
    ]
    ended = subprocess.run(
        alone, check=False, capture_output=True, text=True, timeout=60
    )
    assert ended.returncode == 1
    assert cluster.endpoints.replace(",", ", ") in ended.stderr
    assert f"({strayed.endpoint})" in ended.stderr

    for node, port in zip(cluster.nodes, free_ports(3), strict=True):
        node.endpoint = f"localhost:{port}"
    cluster.start()
    for node in cluster.nodes:
        assert ids(node) == list(range(20))
    fill(strayed, 20, 5)
    assert ids(strayed) == list(range(25))


@pytest.mark.parametrize(
    ("lost", "lone_starts"),
    [
        ("everything after a copy", 0),
        pytest.param("everything after a copy", 2, marks=pytest.mark.slow),
        pytest.param("log", 0, marks=pytest.mark.slow),
        pytest.param("log", 2, marks=pytest.mark.slow),
    ],
)
def test_a_node_that_has_forgotten_is_filled_again_and_regains_its_vote(
    make_cluster, tmp_path, lost, lone_starts
):
    cluster = make_cluster(flags=FAST)
    fill(cluster.nodes[0], 0, 3)
    cluster.wait_applied()
    node = cluster.followers()[0]
    node.terminate()
    sparse_files.copy_tree(node.data_directory, tmp_path / "copy")
    node.start()
    fill(cluster.leader(), 3, 9)
    cluster.wait_applied()
    node.terminate()
    if lost == "log":
        shutil.rmtree(node.data_directory / "log")
    else:
        node.wipe()
        (tmp_path / "copy").rename(node.data_directory)
    if lone_starts:
        others = [other for other in cluster.nodes if other is not node]
        for other in others:
            other.terminate()
        for _ in range(lone_starts):
            node.start().terminate()
        for other in others:
            other.start(wait=False)
        for other in others:
            other.wait_ready()
    node.start()
    node.process.wait_for_line("doesn't vote")
    node.process.wait_for_line("regained its vote", 60)
    assert ids(node) == list(range(12))
    wait_until(lambda: kind_at_the_leader(cluster, node) == "voter", 30, "it votes")


def test_a_copy_that_is_started_beside_its_node_takes_nothing_from_it(make_cluster, tmp_path):
    cluster = make_cluster(flags=FAST)
    fill(cluster.nodes[0], 0, 10)
    node = next(node for node in cluster.nodes if node is not cluster.leader())
    copy = tmp_path / "copy"
    sparse_files.copy_tree(node.data_directory, copy)
    (port,) = free_ports(1)
    moved = {
        node.endpoint: f"localhost:{port}",
        str(node.data_directory): str(copy),
        "--nodes": "--join",
        cluster.endpoints: cluster.leader().endpoint,
    }
    process = Process(
        [moved.get(str(each), each) for each in node.arguments()], tmp_path / "copy.log"
    )
    process.wait_for_line("is a copy of that node's")
    process.kill()
    node.terminate()
    node.start()
    fill(node, 10, 10)
    assert ids(node) == list(range(20))
    wait_until(lambda: kind_at_the_leader(cluster, node) == "voter", 30, "it votes")
    assert "doesn't vote" not in node.process.output()
