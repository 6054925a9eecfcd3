"""Whether a node's health and `marble status` tell the truth when the cluster isn't well."""

import json
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest
from data import events
from rig.client import act, read, status_of, write
from rig.members import Foreigner
from rig.monitoring import fetch, readiness
from rig.processes import binary, wait_until

FAST = ["--election-timeout-ms", "600", "--heartbeat-interval-ms", "100"]


def is_ready(node):
    return readiness(node)[0] == 200


def unready(node, component):
    """The reason of a component, once the node isn't ready because of it."""
    status, answer = readiness(node)
    return answer["components"].get(component, {}).get("reason") if status == 503 else None


def run_status(node, *flags):
    command = [binary("marble"), "status", "--endpoint", node.endpoint, *flags]
    return subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)


def overview(node):
    """The exit code of `marble status`, its table, and its JSON. The cluster's health must not change meanwhile."""
    # Each command waits for the nodes that don't answer.
    with ThreadPoolExecutor(2) as pool:
        table, facts = pool.map(lambda flags: run_status(node, *flags), [[], ["--json"]])
    assert table.returncode == facts.returncode, (table, facts)
    return table.returncode, table.stdout, json.loads(facts.stdout)


def wait_ready(cluster):
    for node in cluster.nodes:
        wait_until(lambda node=node: is_ready(node), 60, "the node is ready")


def test_a_node_whose_peers_are_frozen_is_not_ready(make_cluster):
    cluster = make_cluster(flags=FAST)
    wait_ready(cluster)
    code, table, facts = overview(cluster.nodes[0])
    assert code == 0
    assert "3 of 3 voters are healthy: 1 may fail before the cluster stops" in table
    assert facts["healthy"] and facts["may_fail"] == 1
    assert facts["problems"] == []
    assert facts["leader"]["node_id"] == cluster.leader().number
    leader = cluster.leader()
    others = cluster.followers()
    for node in others:
        node.pause()
    reason = wait_until(lambda: unready(leader, "leader"), 60, "the leader isn't ready")
    assert "majority" in reason
    assert fetch(f"http://{leader.endpoint}/health/live")[1] == '{"live":true}'
    assert not readiness(leader)[1]["ready"]
    # Its last read can expire before it steps down.
    wait_until(lambda: status_of(leader)["groups"][0]["role"] != "leader", 60, "the leader has stepped down")
    code, table, facts = overview(leader)
    assert code == 2
    assert table.count("unreachable") == 2
    assert "not ready" in table
    assert "can't accept writes: it needs a leader, and 2 of its 3 voters" in table
    assert facts["leader"] is None and facts["may_fail"] == 0
    assert not facts["healthy"]
    for node in others:
        node.resume()
    wait_ready(cluster)
    wait_until(
        lambda: run_status(leader).returncode == run_status(leader, "--json").returncode == 0,
        60,
        "the cluster is well again",
    )


@pytest.mark.slow
def test_one_frozen_node_is_shown_and_the_others_are_ready(make_cluster):
    cluster = make_cluster(flags=FAST)
    frozen, other = cluster.followers()
    frozen.pause()
    wait_until(lambda: is_ready(other), 60, "the others are ready")
    code, table, facts = overview(other)
    assert code == 0
    assert "2 of 3 voters are healthy: the cluster stops if one fails" in table
    assert facts["may_fail"] == 0
    (line,) = [line for line in table.splitlines() if frozen.endpoint in line]
    assert "unreachable" in line
    (node,) = [each for each in facts["nodes"] if each["node_id"] == frozen.number]
    assert not node["reachable"]
    assert node["error"]


def test_a_node_that_its_peers_refuse_is_not_ready(make_cluster, tmp_path):
    cluster = make_cluster(flags=FAST)
    foreigner = Foreigner(tmp_path / "foreign", cluster, "another-cluster")
    try:
        foreigner.own.start(wait=False)
        peer = f"peer {cluster.nodes[0].endpoint}"
        wait_until(
            lambda: cluster.cluster_id in (unready_if_up(foreigner.own, peer) or ""),
            60,
            "the refused node says why",
        )
        code, table, facts = overview(foreigner.own)
        assert code == 2
        assert facts["cluster_id"] == "another-cluster"
        assert facts["leader"] is None
        assert cluster.cluster_id in " ".join(facts["problems"])
        for node in cluster.nodes:
            (line,) = [line for line in table.splitlines() if f" {node.endpoint} " in line]
            assert cluster.cluster_id in line
    finally:
        foreigner.own.kill()


def unready_if_up(node, component):
    try:
        return unready(node, component)
    except OSError:
        return None


def test_a_wiped_node_is_ready_only_once_it_is_filled(make_cluster):
    cluster = make_cluster(flags=[*FAST, "--snapshot-distance", "40"])
    write(cluster.nodes[0], "rows", [events(i, 1) for i in range(200)])
    wiped = cluster.followers()[0]
    wiped.kill()
    wiped.wipe()
    index = status_of(cluster.leader())["groups"][0]["commit_index"]
    wiped.start(wait=False)
    wait_until(lambda: is_ready_if_up(wiped), 60, "the wiped node is ready")
    assert status_of(wiped)["groups"][0]["applied_index"] >= index
    assert read(wiped, "rows", consistency="stale").num_rows == 200
    for asked in cluster.nodes:
        code, table, facts = overview(asked)
        assert code == 0
        (line,) = [line for line in table.splitlines() if wiped.endpoint in line]
        assert "learner" in line
        assert "the cluster stops if one fails" in table and "has lost data" in table
        kinds = {each["node_id"]: each["kind"] for each in facts["nodes"]}
        assert kinds[wiped.number] == "learner"


def is_ready_if_up(node):
    try:
        return is_ready(node)
    except OSError:
        return False


@pytest.mark.parametrize("size", [1, pytest.param(3, marks=pytest.mark.slow)])
def test_the_action_says_what_the_page_says(make_cluster, size):
    cluster = make_cluster(size=size, flags=FAST)
    wait_ready(cluster)
    for node in cluster.nodes:
        health = act(node, "health")
        assert health["ready"]
        assert health["components"].keys() == readiness(node)[1]["components"].keys()
        assert {"transport", "log", "leader", "state", "connections"} <= health["components"].keys()
