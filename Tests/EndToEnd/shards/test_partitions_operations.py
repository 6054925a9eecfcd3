"""Shards as an operator sees them in `marble status`, `top` and `doctor`."""

import json
import re
import subprocess
import threading
from collections import Counter
from contextlib import ExitStack

import pyarrow as pa
import pytest
from pyarrow import flight
from rig import placement
from rig.client import act, write
from rig.processes import binary, free_ports, wait_until
from rig.shards import wait_balanced

SHARD_COUNT = 12


def marble(command, node, *arguments):
    line = [binary("marble"), command, "--endpoint", node.endpoint, *arguments]
    return subprocess.run(line, check=False, capture_output=True, text=True, timeout=60)


def status(node):
    done = marble("status", node, "--json")
    report = json.loads(done.stdout)
    assert done.returncode == (0 if report["healthy"] else 2)
    return report


def top(node, *arguments):
    done = marble("top", node, "--count", "1", "--interval", "0.1", *arguments)
    assert done.returncode == 0, done.stderr
    return done.stdout


def shard_findings(node):
    """The findings of `marble doctor` about shards, as (severity, text, remedy)."""
    done = marble("doctor", node, "--json")
    report = json.loads(done.stdout)
    assert done.returncode == (0 if report["healthy"] else 2)
    return [
        (each["severity"], each["text"], each.get("remedy"))
        for each in report["findings"]
        if each["subject"] == "shards"
    ]


def column(text, header):
    """The cells of a column of the table of nodes, which follows a title line."""
    _, head, *lines = text.splitlines()
    start = head.index(header)
    return [line[start:].split()[0] for line in lines if re.match(r"\d+ +127\.0\.0\.1:", line)]


def partitioned(columns, primary_key, partition_by):
    metadata = {"marble.primary_key": primary_key, "marble.partition_by": partition_by}
    return pa.table(columns, metadata=metadata)


def wait_for_leaders(node, counts):
    """Waits until the nodes lead these numbers of shards; returns the status."""

    def spread():
        report = status(node)
        return [each.get("shard_leaders") for each in report["nodes"]] == counts and report

    return wait_until(spread, 60, f"the nodes lead {counts} shards")


def add_shards(cluster):
    write(cluster.nodes[0], "orders", partitioned({"id": range(1200)}, "id", "id"))
    wait_balanced(cluster)
    size = len(cluster.nodes)
    wait_for_leaders(cluster.nodes[0], [SHARD_COUNT // size] * size)
    return cluster


@pytest.fixture(scope="module")
def sharded(cluster):
    return add_shards(cluster)


def test_a_cluster_without_partitioned_tables_shows_no_shards(make_cluster):
    node = make_cluster(size=1).nodes[0]
    write(node, "ordinary", pa.table({"id": [1]}))
    outputs = [top(node), top(node, "--json")]
    for command in ("status", "doctor"):
        outputs += [marble(command, node).stdout, marble(command, node, "--json").stdout]
    for output in outputs:
        assert node.endpoint in output
        assert "shard" not in output.lower()


def test_status_lists_the_shards_and_their_leaders(sharded):
    node = sharded.nodes[1]
    report = status(node)
    assert report["healthy"] and report["problems"] == []
    assert report["leader"]["node_id"] == sharded.leader().number
    assert [(each["shard"], each["group"], each["leader"]) for each in report["shards"]] == [
        (number, number + 2, group["leader"])
        for number, group in enumerate(act(node, "status")["groups"][1:])
    ]
    assert Counter(each["leader"]["node_id"] for each in report["shards"]) == {1: 4, 2: 4, 3: 4}
    text = marble("status", node).stdout
    assert column(text, "SHARDS LED") == ["4", "4", "4"]
    assert sorted(column(text, "ROLE")) == ["follower", "follower", "leader"]
    assert text.splitlines()[-1] == "12 of 12 shards have a leader"


def test_top_shows_the_shard_leaders_of_each_node(sharded):
    text = top(sharded.nodes[0])
    assert text.splitlines()[0].endswith(", 12 of 12 shards have a leader")
    assert column(text, "SHARDS LED") == ["4", "4", "4"]
    sample = json.loads(top(sharded.nodes[0], "--json"))
    assert [each["shard_leaders"] for each in sample["nodes"]] == [4, 4, 4]
    assert len(sample["shards"]) == SHARD_COUNT


def test_doctor_finds_nothing_wrong_with_healthy_shards(sharded):
    assert shard_findings(sharded.nodes[2]) == [("good", "12 of 12 shards have a leader", None)]


@pytest.mark.slow
def test_shards_fail_over_and_lose_their_leaders_with_the_quorum(make_cluster):
    cluster = add_shards(make_cluster(flags=placement.FLAGS))
    first, second, third = cluster.nodes
    third.kill()
    wait_balanced(cluster)
    wait_for_leaders(first, [6, 6, None])
    wait_until(lambda: status(first)["healthy"], 30, "the cluster is healthy")
    assert column(marble("status", first).stdout, "SHARDS LED") == ["6", "6", "-"]
    assert [severity for severity, _, _ in shard_findings(first)] == ["good"]

    second.kill()
    wait_until(lambda: all(each["role"] != "leader" for each in act(first, "status")["groups"]), 60, "node 1 steps down")
    report = wait_for_leaders(first, [0, None, None])
    assert not report["healthy"]
    assert any(each.startswith("no shard has a leader") for each in report["problems"])
    assert [severity for severity, _, _ in shard_findings(first)] == ["problem"]

    second.start()
    third.start()
    wait_balanced(cluster)
    wait_for_leaders(first, [4, 4, 4])


def test_doctor_warns_of_rows_that_are_skewed_over_the_shards(make_cluster):
    node = make_cluster(size=1).nodes[0]

    def write_one_tenant(ids):
        columns = {"tenant": [7] * len(ids), "id": ids}
        write(node, "orders", partitioned(columns, "tenant,id", "tenant"))

    write_one_tenant(range(1000))
    assert [severity for severity, _, _ in shard_findings(node)] == ["good"]
    write_one_tenant(range(1000, 120_000))
    _, (severity, text, remedy) = shard_findings(node)
    assert severity == "warning"
    assert re.match(r"rows are skewed: shard \d+, one of 12, holds 100% of the rows", text)
    assert "partition key" in remedy


class ScriptedNode(flight.FlightServerBase):
    """A node that reports a given state, for states that a real cluster leaves at once."""

    def __init__(self, endpoint, answer):
        super().__init__(f"grpc://{endpoint}")
        self.endpoint = endpoint
        self.answer = answer

    def do_action(self, context, action):
        return [json.dumps(self.answer(action.type)).encode()]


@pytest.fixture
def scripted():
    """Starts three nodes with a healthy root, and returns the first.

    `leaders` has each shard's leader, or None. `behind` maps (node, shard) to a lag. `rows` has each
    shard's rows. Node `witness` is a witness, and node `down` isn't started. `later` replaces `leaders` after one sample.
    """
    stack = ExitStack()

    def start(leaders, behind=(), rows=(), witness=None, down=None, later=None):
        endpoints = {n: f"127.0.0.1:{port}" for n, port in enumerate(free_ports(3), start=1)}
        members = [
            {"node_id": n, "endpoint": endpoint, "kind": "voter", "witness": n == witness}
            for n, endpoint in endpoints.items()
        ]
        sampled = {n: threading.Event() for n in endpoints}

        def group(node, number, leader, index):
            return {
                "group": number,
                "role": "leader" if leader == node else "follower",
                "term": 1,
                "leader": leader and {"node_id": leader, "endpoint": endpoints[leader]},
                "commit_index": index,
                "applied_index": index,
                "last_index": index,
                "members": members,
            }

        def answer(node, action):
            if action == "health":
                return {"healthy": True, "ready": True, "components": {}}
            if action == "metrics":
                samples = [
                    {"name": "shard_rows", "labels": {"shard": str(shard)}, "value": count}
                    for shard, count in enumerate(rows)
                ]
                return {"metrics": samples}
            current = later if later and sampled[node].is_set() else leaders
            sampled[node].set()
            shards = [
                group(node, shard + 2, leader, 5000 - dict(behind).get((node, shard), 0))
                | {"shard": shard}
                for shard, leader in enumerate(current)
            ]
            return {"cluster_id": "c", "node_id": node, "groups": [group(node, 1, 1, 9), *shards]}

        nodes = [
            stack.enter_context(ScriptedNode(endpoint, lambda action, n=n: answer(n, action)))
            for n, endpoint in endpoints.items()
            if n != down
        ]
        return nodes[0]

    with stack:
        yield start


def test_a_shard_without_a_leader_makes_the_cluster_unhealthy(scripted):
    node = scripted([1, 2, 3, None, 2, 3, 1, None, 3, 1, 2, 3])
    problem = "shards 3, 7 have no leader, so writes to partitioned tables wait or fail"
    report = status(node)
    assert not report["healthy"]
    assert report["problems"] == [f"{problem}; run marble doctor"]
    assert [each["shard"] for each in report["shards"] if each["leader"] is None] == [3, 7]
    assert "10 of 12 shards have a leader" in marble("status", node).stdout
    ((severity, text, remedy),) = shard_findings(node)
    assert (severity, text) == ("problem", problem)
    assert "majority" in remedy


def test_shards_that_all_lack_a_leader_are_not_listed(scripted):
    node = scripted([None] * SHARD_COUNT)
    report = status(node)
    assert not report["healthy"]
    assert any(each.startswith("no shard has a leader") for each in report["problems"])
    assert [severity for severity, _, _ in shard_findings(node)] == ["problem"]


def test_the_shards_are_healthy_without_a_node_that_is_down(scripted):
    node = scripted([1, 2] * 6, down=3)
    report = status(node)
    assert report["healthy"]
    assert [each.get("shard_leaders") for each in report["nodes"]] == [6, 6, None]
    assert column(marble("status", node).stdout, "SHARDS LED") == ["6", "6", "-"]
    assert [severity for severity, _, _ in shard_findings(node)] == ["good"]


def test_a_leadership_transfer_is_not_reported_as_a_problem(scripted):
    node = scripted([1, None, 3] * 4, later=[1, 2, 3] * 4)
    assert status(node)["healthy"]


def test_a_node_that_lags_in_a_shard_is_named(scripted):
    node = scripted([1, 2, 3] * 4, behind={(3, 4): 1500, (3, 6): 20, (2, 0): 3})
    lag = "node 3 is 1500 entries behind in shard 4"
    report = status(node)
    assert report["healthy"] and report["problems"] == [lag]
    assert [each["shard_lag"] for each in report["nodes"]] == [0, 3, 1500]
    assert column(marble("status", node).stdout, "SHARD LAG") == ["0", "3", "1500"]
    assert column(top(node), "SHARD LAG") == ["0", "3", "1500"]
    assert [each[:2] for each in shard_findings(node)[1:]] == [("warning", lag)]


def test_doctor_warns_of_uneven_leaders(scripted):
    _, (severity, text, _) = shard_findings(scripted([1] * 5 + [2] * 4 + [3] * 3))
    assert severity == "warning"
    assert text.endswith("all nodes are healthy: 5 on node 1, 4 on node 2, 3 on node 3")


@pytest.mark.parametrize(
    "state",
    [
        {"leaders": [1, 2, 3] * 5 + [1]},
        {"leaders": [1, 2] * 6, "witness": 3},
        {"leaders": [1, 2, 3] * 4, "rows": [2_000_000] + [1_000_000] * 11},
    ],
    ids=["one more leader", "a witness leads nothing", "mild skew"],
)
def test_doctor_accepts_ordinary_differences(scripted, state):
    assert [severity for severity, _, _ in shard_findings(scripted(**state))] == ["good"]
