"""Members that join, vote, leave and take each other's place, while clients go on."""

import json
import subprocess
import threading
import time

import pytest
from data import events
from event_rows import SHORT_LOG, discard_log, fill, ids
from load import check_rows, start_writers, wait_for_progress
from pyarrow import flight
from rig.client import act, read, status_of, write
from rig.commands import at, try_marble
from rig.members import FAST, SNAPSHOTS, command, recover, replace
from rig.processes import binary, free_ports, wait_until


def members(node):
    return {each["node_id"]: each["kind"] for each in act(node, "members")["members"]}


def status(node):
    return subprocess.run(
        [binary("marble"), "status", "--endpoint", node.endpoint],
        capture_output=True,
        check=False,
        text=True,
        timeout=60,
    )


def begin(*nodes):
    """Starts nodes, the first one with the setting by which a majority begins a cluster."""
    nodes[0].flags = ["--new-cluster"]
    for node in nodes:
        node.start(wait=False)
    nodes[0].process.wait_for_line("bootstrapping the cluster without all of its nodes")
    for node in nodes:
        node.wait_ready()
        wait_until(node.is_serving, 30, "the majority begins")


def begin_without_one(make_cluster):
    """Two nodes of three that have begun a cluster and taken a write, and the third."""
    cluster = make_cluster(flags=FAST, start=False)
    begin(*cluster.nodes[:2])
    write(cluster.nodes[0], "rows", events(0, 5))
    return cluster, *cluster.nodes


def test_a_dead_node_is_replaced(make_cluster):
    cluster = make_cluster(flags=SHORT_LOG)
    fill(cluster.nodes[0], 0, 90)
    gone = cluster.leader()
    gone.kill()
    new = cluster.add(through=cluster.followers()[0])
    assert new.process.wait_for_line("ready endpoint=").endswith("node=4 cluster=test-cluster")
    assert members(new)[4] == "learner"
    replace(cluster, gone, new)
    expected = {node.number: "voter" for node in cluster.nodes}
    for node in cluster.nodes:
        wait_until(lambda node=node: members(node) == expected, 30, "all know the members")

    # The new one counts: with it, one of the others may fail.
    cluster.followers()[0].kill()
    fill(new, 90, 10)
    assert ids(new) == list(range(100))


@pytest.mark.slow
@pytest.mark.parametrize("size", [1, pytest.param(3, marks=pytest.mark.slow)])
def test_all_nodes_are_replaced_one_by_one_under_load(make_cluster, size):
    cluster = make_cluster(size=size, flags=SNAPSHOTS)
    founders = list(cluster.nodes)
    writers = start_writers(cluster, "rows", min(size, 2))
    wait_for_progress(writers, 200)
    for gone in founders:
        new = cluster.add()
        replace(cluster, gone, new)
        assert gone.process.wait(30) == 1
        assert f"node {gone.number} was removed from the cluster" in gone.process.output()
        wait_for_progress(writers, 200)
    for writer in writers:
        writer.stop()
    assert members(cluster.nodes[0]) == {size + gone.number: "voter" for gone in founders}
    check_rows(cluster, "rows", writers)
    # They start again without the founders, and know each other.
    for node in cluster.nodes:
        node.kill()
    cluster.start()
    check_rows(cluster, "rows", writers)


def test_an_emptied_node_does_not_vote_among_members_that_have_never_met_it(make_cluster):
    cluster = make_cluster(flags=FAST)
    fill(cluster.nodes[0], 0, 5)
    *replaced, away = cluster.nodes
    arguments = away.arguments()
    away.kill()
    for gone in replaced:
        replace(cluster, gone, cluster.add())
    away.wipe()
    away.arguments = lambda: arguments
    away.start()
    away.process.wait_for_line("its peers have recorded a different one for this node")
    assert ids(away) == list(range(5))


def test_a_removed_learner_hears_so_from_a_member_that_it_has_never_met(make_cluster):
    cluster = make_cluster(size=1, flags=FAST)
    (founder,) = cluster.nodes
    learner = cluster.add()
    learner.kill()
    act(founder, "remove_member", {"node_id": learner.number})
    learner.joined = cluster.add()
    replace(cluster, founder, learner.joined)
    founder.process.wait(30)
    learner.start(wait=False)
    assert learner.process.wait(30) == 1
    assert "node 2 was removed from the cluster" in learner.process.output()


@pytest.mark.slow
def test_a_removed_node_hears_so_from_a_member_that_it_has_never_met(make_cluster):
    cluster = make_cluster(flags=FAST)
    founders = list(cluster.nodes)
    founders[0].kill()
    for gone in founders:
        replace(cluster, gone, cluster.add())
    for gone in founders[1:]:
        gone.process.wait(30)
    returned = founders[0]
    returned.joined = cluster.nodes[0]
    cluster.nodes.append(returned)
    returned.start(wait=False)
    assert returned.process.wait(30) == 1
    assert "node 1 was removed from the cluster" in returned.process.output()


@pytest.mark.slow
def test_a_cluster_of_changed_members_moves(make_cluster):
    cluster = make_cluster(flags=FAST)
    fill(cluster.nodes[0], 0, 20)
    gone = cluster.followers()[0]
    replace(cluster, gone, cluster.add())

    def has_saved_members(node):
        saved = json.loads((node.data_directory / "identity.json").read_text()).get("membership")
        return saved and {each["endpoint"] for each in saved["members"]} == {each.endpoint for each in cluster.nodes}

    # A founder that has saved no change yet refuses to start with the shorter node list.
    wait_until(lambda: all(map(has_saved_members, cluster.nodes)), 30, "all have saved the members")
    for _ in range(2):
        for node in cluster.nodes:
            node.kill()
        for node, port in zip(cluster.nodes, free_ports(3), strict=True):
            node.endpoint = f"127.0.0.1:{port}"
        cluster.start()
        for node in cluster.nodes:
            assert ids(node) == list(range(20))


def test_a_cluster_goes_on_from_one_of_three_disks_and_refuses_a_member_that_it_never_heard_of(make_cluster):
    cluster = make_cluster(flags=SHORT_LOG)
    fill(cluster.nodes[0], 0, 50)
    cluster.wait_applied()
    kept, *lost = cluster.nodes
    refused = recover(kept, "--yes")
    assert refused.returncode == 1 and "in use" in refused.stderr, refused.stderr
    kept.kill()
    unheard = cluster.add(through=lost[0])
    fill(unheard, 1000, 5)
    cluster.stop()
    cluster.nodes.remove(unheard)
    for node in lost:
        node.wipe()
        cluster.nodes.remove(node)
    identity = (kept.data_directory / "identity.json").read_text()
    shown = recover(kept)
    assert shown.returncode == 0 and "other members: 2 (" in shown.stdout, shown
    assert (kept.data_directory / "identity.json").read_text() == identity
    assert recover(kept, "--yes").returncode == 0

    kept.start()
    assert ids(kept) == list(range(50))
    fill(kept, 50, 10)
    cluster.last_number = 103
    for _ in lost:
        new = cluster.add()
        wait_until(lambda new=new: command(kept, "promote", new.number).returncode == 0, 30, "")
    assert members(kept) == {1: "voter", 104: "voter", 105: "voter"}

    unheard.start(wait=False)
    assert unheard.process.wait(60) == 1
    assert "was removed" in unheard.process.output()
    assert "the node is not a member" in recover(unheard).stdout
    assert ids(kept) == ids(new) == list(range(60))

    kept.kill()
    fill(cluster.nodes[1], 60, 10)
    assert ids(cluster.nodes[2]) == list(range(70))


def grown_from_one(make_cluster):
    """Three voters that are all stopped, of which the first began alone."""
    cluster = make_cluster(size=1, flags=FAST)
    (first,) = cluster.nodes
    fill(first, 0, 20)
    for new in (cluster.add(), cluster.add()):
        wait_until(lambda new=new: command(first, "promote", new.number).returncode == 0, 30, "")
    cluster.wait_applied()
    cluster.stop()
    return cluster


@pytest.mark.parametrize("has_learner", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_a_first_node_that_has_lost_its_directory_does_not_mix_two_clusters(
    make_cluster, has_learner
):
    cluster = grown_from_one(make_cluster)
    first, second, third = cluster.nodes
    first.wipe()
    first.start()
    fill(first, 100, 3)
    if has_learner:
        act(first, "add_member", {"endpoint": f"127.0.0.1:{free_ports(1)[0]}"})
    second.start()
    third.start()
    for _ in range(2):
        assert first.process.wait(60) == 1
        assert "there are two clusters" in first.process.output()
        first.start(wait=False)
    first.process.wait(60)
    assert ids(second) == ids(third) == list(range(20))

    # As the message says.
    assert command(second, "remove", first.number).returncode == 0
    first.wipe()
    first.joined = second
    assert ids(first.start()) == list(range(20))


@pytest.mark.slow
def test_a_first_node_goes_on_with_a_member_to_join_in_the_place_of_its_list(make_cluster):
    cluster = grown_from_one(make_cluster)
    first, second, _ = cluster.nodes
    first.joined = second
    first.start()
    second.start()
    assert ids(first) == list(range(20))
    assert members(first) == {1: "voter", 2: "voter", 3: "voter"}
    assert "would bootstrap another cluster" not in first.process.output()


@pytest.mark.slow
def test_of_two_clusters_of_one_name_the_later_one_can_go_on(make_cluster):
    first, second, _ = grown_from_one(make_cluster).nodes
    first.start()
    assert "would bootstrap another cluster" in first.process.output()
    first.kill()
    first.wipe()
    fill(first.start(), 100, 3)
    second.start()
    assert first.process.wait(60) == 1
    assert recover(first, "--yes").returncode == 0
    first.start()
    assert second.process.wait(60) == 1
    assert ids(first) == [100, 101, 102]


def test_a_node_that_was_away_finds_members_that_it_does_not_know(make_cluster):
    cluster = make_cluster(flags=FAST)
    fill(cluster.nodes[0], 0, 20)
    away, *others = cluster.nodes
    away.kill()
    for gone in others:
        replace(cluster, gone, cluster.add(through=gone))
        gone.process.wait(30)
    fill(cluster.nodes[-1], 20, 30)
    away.joined = cluster.nodes[1]
    away.start()
    wait_until(lambda: ids(away) == list(range(50)), 30, "it has caught up")
    cluster.nodes[1].kill()
    fill(away, 50, 5)


def test_a_lone_voter_leads_though_its_learners_are_away(make_cluster):
    cluster = make_cluster(size=1, flags=FAST)
    voter = cluster.nodes[0]
    fill(voter, 0, 5)
    assert command(voter, "add", f"127.0.0.1:{free_ports(1)[0]}").returncode == 0
    voter.terminate()
    voter.start()
    fill(voter, 5, 5)
    assert command(voter, "remove", 2).returncode == 0


@pytest.mark.slow
def test_a_new_node_is_killed_while_it_catches_up(make_cluster):
    cluster = make_cluster(flags=FAST)
    gone = cluster.followers()[0]
    replace(cluster, gone, cluster.add())
    fill(cluster.nodes[0], 0, 3000)
    # A node is ready only once it has caught up.
    new = cluster.add(wait=False)
    wait_until(lambda: status_of(new), 60, "it has joined")
    for _ in range(4):
        new.kill()
        new.start(wait=False)
        time.sleep(0.4)  # Somewhere in the middle; whatever it meets, it must get over it.
    new.wait_ready()
    wait_until(lambda: ids(new) == list(range(3000)), 60, "it has caught up")


def test_a_node_joins_under_a_leader_that_is_younger_than_the_snapshot(make_cluster):
    cluster = make_cluster(size=1, flags=FAST)
    replace(cluster, cluster.nodes[0], cluster.add())
    fill(cluster.nodes[0], 0, 20)
    discard_log(cluster.nodes[0])
    leader = cluster.add()
    replace(cluster, cluster.nodes[0], leader)
    assert cluster.leader() is leader
    new = cluster.add(through=leader)
    wait_until(lambda: leader.number in members(new), 30, "the new node knows its leader")
    assert status_of(new)["groups"][0]["first_index"] > 20
    new.kill()
    new.start()
    assert ids(new) == list(range(20))


def test_a_node_without_its_disk_joins_again_as_a_new_member_and_says_whose_place_to_take(make_cluster):
    cluster = make_cluster(flags=FAST)
    fill(cluster.nodes[0], 0, 50)
    leader, wiped = cluster.leader(), cluster.followers()[0]
    wiped.kill()
    wiped.wipe()
    wiped.joined = leader
    wiped.start()
    for node in (wiped, leader):
        node.process.wait_for_line(f"marble members replace {wiped.number} 4")
    wait_until(lambda: command(leader, "replace", wiped.number, 4).returncode == 0, 60, "it takes its former place")
    assert members(leader) == dict.fromkeys({1, 2, 3, 4} - {wiped.number}, "voter")
    fill(wiped, 50, 10)
    assert ids(wiped) == list(range(60))


def test_a_new_leader_waits_for_the_first_answer_of_a_member_that_a_change_needs(make_cluster):
    cluster = make_cluster(flags=["--election-timeout-ms", "5000"])
    fill(cluster.nodes[0], 0, 5)
    cluster.wait_applied()
    successor, late = cluster.followers()
    former = cluster.leader()
    late.pause()
    assert command(former, "transfer", successor.number).returncode == 0
    threading.Timer(0.5, late.resume).start()
    assert act(successor, "remove_member", {"node_id": former.number, "dry_run": True})["voters"] == 2


def test_a_change_that_would_lose_the_majority_is_refused(make_cluster):
    cluster = make_cluster()
    fill(cluster.nodes[0], 0, 5)
    follower, other = cluster.followers()
    leader = cluster.leader()
    other.kill()
    refused = command(leader, "remove", follower.number)
    assert refused.returncode != 0
    assert "2 voters" in refused.stderr and f"node {other.number} doesn't respond" in refused.stderr
    # It is refused before anything is done for it: the leader stays.
    before = status_of(leader)["groups"][0]
    kept = command(leader, "remove", leader.number)
    assert kept.returncode != 0 and "2 voters" in kept.stderr, kept.stderr
    after = status_of(leader)["groups"][0]
    assert (after["role"], after["term"]) == ("leader", before["term"])
    given = command(leader, "transfer", other.number)
    assert given.returncode != 0 and f"node {other.number} doesn't respond" in given.stderr
    unknown = command(leader, "remove", 17)
    assert unknown.returncode != 0 and "there is no node 17" in unknown.stderr
    # Without the dead one, it is two of two; then one alone.
    assert command(follower, "remove", other.number).returncode == 0
    assert members(leader) == {leader.number: "voter", follower.number: "voter"}
    fill(leader, 5, 5)
    assert command(leader, "remove", follower.number).returncode == 0
    assert follower.process.wait(30) == 1
    fill(leader, 10, 5)
    last = command(leader, "remove", leader.number)
    assert last.returncode != 0 and "last voter" in last.stderr
    assert ids(leader) == list(range(15))


def wait_for_advice(node, remedy):
    wait_until(lambda: remedy in try_marble("doctor", "--json", *at(node)).stdout, 60, f"doctor advises to {remedy}")


def test_a_cluster_grows_from_one_node(make_cluster):
    cluster = make_cluster(size=1, flags=SHORT_LOG)
    first = cluster.nodes[0]
    fill(first, 0, 60)
    second = cluster.add()
    wait_for_advice(first, "grow to three nodes, and promote the learners")
    third = cluster.add()
    wait_for_advice(first, "promote two learners")
    for new in (second, third):
        wait_until(
            lambda new=new: command(first, "promote", new.number).returncode == 0, 30, "promoted"
        )
    first.kill()
    fill(second, 60, 10)
    assert ids(third) == list(range(70))
    # What stands in its configuration is the list of before.
    first.start()
    wait_until(lambda: ids(first) == list(range(70)), 30, "the first one has caught up")
    assert "differs from the cluster's current membership" in first.process.output()
    assert "would bootstrap another cluster" in first.process.output()

    first.kill()
    first.joined = second
    assert ids(first.start()) == list(range(70))
    assert members(first) == {1: "voter", 2: "voter", 3: "voter"}
    assert "would bootstrap another cluster" not in first.process.output()


def check_dry_runs(cluster, new):
    """A dry run reports what a change leads to, and changes nothing. `new` is a learner beside three voters."""
    leader, asked = cluster.leader(), cluster.followers()[0]
    cluster.wait_applied()
    before = members(leader)

    def voters(action, **body):
        answer = act(asked, action, {**body, "dry_run": True})
        return {each["node_id"] for each in answer["members"] if each["kind"] == "voter"}

    assert voters("promote_member", node_id=new.number) == {1, 2, 3, 4}
    assert voters("remove_member", node_id=leader.number) == {1, 2, 3} - {leader.number}
    assert voters("replace_member", node_id=1, by=new.number) == {2, 3, 4}
    with pytest.raises(Exception, match="node 9"):
        voters("remove_member", node_id=9)
    assert members(leader) == before


def test_a_learner_follows_and_does_not_count_even_after_a_dry_run(make_cluster):
    cluster = make_cluster(flags=FAST)
    fill(cluster.nodes[0], 0, 20)
    learner = cluster.add(through=cluster.followers()[0])
    assert ids(learner) == list(range(20))
    fill(learner, 20, 5)
    check_dry_runs(cluster, learner)
    listing = json.loads(
        subprocess.check_output(
            [binary("marble"), "status", "--json", "--endpoint", learner.endpoint], timeout=30
        )
    )
    assert listing["healthy"] and listing["problems"] == []
    assert [each["kind"] for each in listing["nodes"]] == ["voter"] * 3 + ["learner"]
    learner.kill()
    learner.start()
    assert members(learner)[4] == "learner"
    for node in cluster.followers()[:2]:
        if node is not learner:
            node.kill()
            break
    fill(learner, 25, 5)
    next(node for node in cluster.followers() if node is not learner).kill()
    with pytest.raises(flight.FlightError):
        write(learner, "rows", events(100, 1), timeout=5)


def test_the_leader_can_be_removed(make_cluster):
    cluster = make_cluster(flags=FAST)
    fill(cluster.nodes[0], 0, 5)
    leader = cluster.leader()
    done = command(cluster.followers()[0], "remove", leader.number)
    assert done.returncode == 0, done.stderr
    assert done.stdout.startswith("this leads to 2 voters, of which 2 are needed: none may fail")
    assert "2 voters, of which 2 are needed; marble status" in done.stdout
    assert leader.process.wait(30) == 1
    cluster.nodes.remove(leader)
    fill(cluster.nodes[0], 5, 5)
    assert ids(cluster.nodes[1]) == list(range(10))
    # It never comes back under its old number.
    leader.start(wait=False)
    assert leader.process.wait(60) == 1
    assert "was removed" in leader.process.output()
    assert status_of(cluster.nodes[0])["groups"][0]["term"] == status_of(cluster.leader())[
        "groups"
    ][0]["term"]


def test_a_node_that_joins_says_why_it_cannot(make_cluster):
    cluster = make_cluster(size=1, flags=FAST)
    other = make_cluster(size=1, flags=FAST, cluster_id="another", start=False)
    other.nodes[0].joined = cluster.nodes[0]
    other.nodes[0].start(wait=False)
    assert other.nodes[0].process.wait(30) != 0
    assert 'this is cluster "test-cluster", not "another"' in other.nodes[0].process.output()


def test_a_node_that_waits_to_join_can_be_stopped(make_cluster):
    cluster = make_cluster(size=2, flags=FAST, start=False)
    waiting, missing = cluster.nodes
    waiting.joined = missing
    waiting.start(wait=False)
    waiting.process.wait_for_line("can't join yet")
    # It would end by itself after half a minute, with an error.
    assert waiting.terminate(25) == 0


def test_a_founder_that_comes_late_votes(make_cluster):
    cluster, first, second, late = begin_without_one(make_cluster)
    late.start()
    wait_until(late.is_serving, 30, "the late node serves")
    first.kill()
    wait_until(lambda: cluster.leader() in (second, late), 30, "another one leads")
    write(late, "rows", events(5, 5))
    assert read(second, "rows").num_rows == 10
    first.start()
    first.process.wait_for_line("new_cluster is only for a node's first start")


def test_a_founder_that_never_comes_is_replaced(make_cluster):
    cluster, first, second, missing = begin_without_one(make_cluster)
    new = cluster.add()
    replace(cluster, missing, new)
    # The leader and the new node can commit the change before the other voter has it.
    cluster.wait_applied()
    assert members(second) == {1: "voter", 2: "voter", 4: "voter"}
    known = json.loads((cluster.leader().data_directory / "identity.json").read_text())
    own = json.loads((first.data_directory / "identity.json").read_text())
    assert known["membership"]["members"][0]["incarnation"] == own["incarnation"]
    cluster.nodes.insert(2, missing)
    missing.start(wait=False)
    missing.process.wait_for_line("was removed")


def test_a_late_founder_votes_once_the_one_that_never_comes_is_removed(make_cluster):
    cluster = make_cluster(size=5, flags=FAST, start=False)
    *first, late, missing = cluster.nodes
    begin(*first)
    late.flags = ["--new-cluster"]
    late.start()
    wait_until(late.is_serving, 30, "the late node serves")
    assert missing.endpoint in act(late, "health")["components"]["vote"]["reason"]
    assert "3 of 5 voters are healthy" in status(late).stdout
    act(cluster.leader(), "remove_member", {"node_id": missing.number})
    wait_until(lambda: act(late, "health")["components"]["vote"]["healthy"], 30, "it votes")


@pytest.mark.parametrize(
    "case",
    [
        "began with a majority",
        *(pytest.param(each, marks=pytest.mark.slow) for each in ("began with all", "refilled", "removed")),
    ],
)
def test_a_cluster_that_is_begun_again_leaves_the_first_one_alone(make_cluster, case):
    cluster = make_cluster(flags=FAST, start=case != "began with a majority")
    intact, second, third = cluster.nodes
    if not intact.running:
        begin(intact, second)
    write(intact, "rows", events(0, 5))
    if case == "refilled":
        intact.kill()
        intact.wipe()
        intact.start()
    assert ids(intact) == list(range(5))
    cluster.wait_applied()
    for node in cluster.nodes:
        if node.running:
            node.kill()
            if node is not intact:
                node.wipe()
    begin(second, third)
    write(second, "rows", events(100, 2))
    if case == "removed":
        act(second, "remove_member", {"node_id": intact.number})
    intact.start()
    intact.process.wait_for_line("there are two clusters")
    shown = status(intact)
    assert shown.returncode == 2 and "these nodes aren't one cluster" in shown.stdout, shown
    write(third, "rows", events(102, 1))
    assert ids(second) == [100, 101, 102]

    cluster.stop()
    assert recover(intact, "--yes").returncode == 0
    assert ids(intact.start()) == list(range(5))
