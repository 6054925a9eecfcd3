"""Who leads, and what a leader may answer by itself."""

import pytest
from data import events
from rig.client import act, read, status_of, write
from rig.processes import wait_until

FAST = ["--election-timeout-ms", "600", "--heartbeat-interval-ms", "100"]


def ids(node):
    return sorted(read(node, "rows").column("id").to_pylist())


def leader_by(node):
    leader = status_of(node)["groups"][0]["leader"]
    return leader and leader["node_id"]


def test_the_node_with_the_highest_priority_leads_after_a_restart_and_after_a_change(make_cluster):
    cluster = make_cluster(flags=FAST, start=False)
    preferred = cluster.nodes[2]
    preferred.flags = ["--leader-priority", "10"]
    cluster.start()
    wait_until(lambda: cluster.leader() is preferred, 30, "the preferred node leads")
    write(cluster.nodes[0], "rows", events(0, 5))
    preferred.kill()
    write(cluster.nodes[0], "rows", events(5, 5))
    preferred.start()
    wait_until(lambda: cluster.leader() is preferred, 30, "the preferred node leads again")
    assert ids(preferred) == list(range(10))
    raised = cluster.nodes[0]
    act(raised, "change_setting", {"setting": "leader_priority", "value": 20})
    wait_until(lambda: cluster.leader() is raised, 30, "the node whose priority was raised leads")


@pytest.mark.parametrize("rounds", [1, pytest.param(3, marks=pytest.mark.slow)])
def test_a_leader_with_a_lease_that_stood_still_misses_no_write(make_cluster, rounds):
    cluster = make_cluster(flags=[*FAST, "--lease-reads"])
    first = 0
    for _ in range(rounds):
        leader = cluster.leader()
        write(leader, "rows", events(first, 1))
        assert ids(leader) == list(range(first + 1))
        leader.pause()
        other = next(node for node in cluster.nodes if node is not leader)
        wait_until(
            lambda other=other, old=leader: leader_by(other) not in (None, old.number),
            30, "another one leads",
        )
        write(other, "rows", events(first + 1, 1))
        leader.resume()
        assert ids(leader) == list(range(first + 2))
        first += 2


def test_a_killed_leader_is_replaced_long_before_the_election_timeout(make_cluster):
    cluster = make_cluster(flags=["--election-timeout-ms", "60000", "--heartbeat-interval-ms", "100"])
    cluster.leader().kill()
    successor = cluster.leader(seconds=30)
    write(successor, "rows", events(0, 1))
    assert ids(successor) == [0]
