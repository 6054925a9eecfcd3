"""Distributed shards as an operator sees them: balance, health, doctor, draining, and recovery from lost nodes."""

import contextlib
import json
import re
import ssl
import struct
import subprocess
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pyarrow as pa
import pytest
from pyarrow import flight
from rig import placement
from rig.client import act, connected, keyed, read, status_of, write
from rig.commands import at, command_line, marble, try_marble
from rig.placement import ShardMap, balance_of, change_setting, running, wait_settled
from rig.processes import wait_until
from rig.security import SecureCluster
from rig.shards import partitioned, shards_of
from rig.sql import sql

SCHEMA = partitioned(keyed(pa.schema([("id", pa.int64())]), "id"))
IDS = list(range(600))


def rows(ids):
    return pa.table({"id": ids}, schema=SCHEMA)


def stored_ids(node, table="orders", **scan):
    return sorted(read(node, table, timeout=30, **scan)["id"].to_pylist())


def findings(node, subject):
    """What `marble doctor` finds about a subject, by text."""
    report = json.loads(try_marble("doctor", "--json", *at(node)).stdout)
    return {each["text"]: each for each in report["findings"] if each["subject"] == subject}


def finding(node, subject, words):
    """Waits for the finding, because a node learns the state of the others from their periodic reports."""

    def matching():
        return [each for text, each in findings(node, subject).items() if words in text]

    (found,) = wait_until(matching, 60, f'doctor reports "{words}" for {subject}')
    return found


def gauge(node, name, **labels):
    (sample,) = (each for each in act(node, "metrics")["metrics"] if (each["name"], each["labels"]) == (name, labels))
    return sample["value"]


def shard_health(node):
    return act(node, "health")["components"]["shards"]


def listed(noun, numbers):
    return f"{noun}{'' if len(numbers) == 1 else 's'} {', '.join(map(str, numbers))}"


def wait_for_problem(node, condition, nodes):
    def found():
        problems = balance_of(node)["problems"]
        return next((each for each in problems if (each["condition"], each["nodes"]) == (condition, nodes)), None)

    return wait_until(found, 30, f"node {node.number} reports {condition} because of nodes {nodes}")


def wait_for_state(node, other, state):
    def states():
        return {each["node_id"]: each["state"] for each in balance_of(node)["nodes"]}

    wait_until(lambda: states()[other.number] == state, 30, f"node {other.number} is {state}")


def distribute(cluster, size):
    """Grows the cluster, and writes the table `orders` to all of its replicas."""
    placement.distribute(cluster, size)
    write(cluster.leader(), "orders", rows(IDS))
    cluster.wait_applied()

    def counted():
        balance = wait_settled(cluster)
        return sum(each["rows"] for each in balance["nodes"]) == balance["shard_replicas"] * len(IDS) and balance

    return wait_until(counted, 30, "all replicas report their rows")


# A healthy cluster


@pytest.fixture(scope="module")
def healthy(distributed_cluster):
    distribute(distributed_cluster, 5)
    return distributed_cluster


def test_every_node_describes_the_whole_cluster(healthy):
    expected = wait_settled(healthy)
    shard_map = ShardMap(expected["shard_count"])
    counts = [sum(shard_map.shard(key) == shard for key in IDS) for shard in range(expected["shard_count"])]
    columns = ("shard", "leader", "replicas", "learners", "holders", "rows", "healthy", "reason")
    for node in healthy.nodes:
        with urllib.request.urlopen(f"http://{node.endpoint}/balance", timeout=10) as answer:
            balance = json.load(answer)
        assert balance["view_current"] and balance["problems"] == [] and not balance["paused"]
        assert [each["client_endpoint"] for each in balance["nodes"]] == [each.endpoint for each in healthy.nodes]
        assert all(0 < each["disk_free_bytes"] < each["disk_total_bytes"] for each in balance["nodes"])
        assert [each["rows"] for each in balance["shards"]] == counts
        assert [[row[name] for name in columns] for row in shards_of(node)] == [
            [each[name] for name in columns] for each in expected["shards"]
        ]
        own = [each["shard"] for each in expected["shards"] if node.number in each["replicas"]]
        assert [group["shard"] for group in status_of(node)["groups"][1:]] == own
        assert gauge(node, "shard_local_replicas") == len(own)
        assert gauge(node, "shard_leaderless") == gauge(node, "shards_under_replicated") == 0
        assert act(node, "health")["healthy"]


def test_the_commands_show_a_balanced_cluster(healthy):
    node = healthy.nodes[4]
    balance = json.loads(marble("balance", "--wait", "--json", *at(node)).stdout)
    summary = f"{balance['shard_count']} shards with 3 replicas each: balanced"
    text = marble("balance", "--shards", *at(node)).stdout
    assert text.splitlines()[0] == summary
    assert text.count(" live ") == 5 and text.count(" healthy\n") == balance["shard_count"]
    status = json.loads(marble("status", "--json", *at(node)).stdout)
    assert status["problems"] == []
    assert [each["shard_replicas"] for each in status["nodes"]] == [each["replicas"] for each in balance["nodes"]]
    assert marble("status", *at(node)).stdout.splitlines()[-1] == summary
    assert summary in marble("top", "--count", 1, "--interval", 0.1, *at(node)).stdout
    assert [each["severity"] for each in findings(node, "shards").values()] == ["good"]
    assert list(findings(node, "balance")) == [summary]


def test_recovery_refuses_nodes_that_are_not_lost(healthy):
    node = healthy.nodes[3]
    assert "nodes 4, 5 are running" in marble("recover", *at(node), "--lost", "4,5", "--yes", code=1).stderr
    assert "the cluster has no node 9" in marble("recover", *at(node), "--lost", 9, "--yes", code=1).stderr
    for lost in ([], ["4"], [-1], 4):
        with pytest.raises(pa.ArrowInvalid, match="array of one or more node IDs"):
            act(node, "recover_shards", {"lost": lost})
    assert len(act(node, "members")["members"]) == 5


def test_a_holder_that_lags_behind_the_receiver_catches_up_before_it_captures_a_shard(healthy):
    holder = healthy.nodes[0]
    shard = next(each["shard"] for each in balance_of(holder)["shards"] if holder.number in each["replicas"])
    ahead = write(holder, "orders", rows([1]))[0]["index"] + 20
    request = flight.Action("marble.capture_shard", struct.pack("<3Q", shard, 8, ahead))
    with connected(holder) as client, ThreadPoolExecutor(1) as pool:
        answer = pool.submit(lambda: list(client.do_action(request)))
        while write(holder, "orders", rows([1]))[0]["index"] < ahead:
            pass
        _lease, _length, index, _size = struct.unpack("<4Q", answer.result()[0].body.to_pybytes())
    assert index >= ahead


@pytest.mark.parametrize(
    "arguments, message",
    [
        (["recover"], "specify either"),
        (["recover", "directory", "--endpoint", "127.0.0.1:1"], "specify either"),
        (["recover", "--endpoint", "127.0.0.1:1"], "requires --lost"),
        (["recover", "directory", "--lost", "4,,5"], "node IDs separated by commas"),
        (["recover", "directory", "--lost", "4", "--discard-missing-shards"], "can't be combined"),
        (["balance", "--endpoint", "127.0.0.1:1", "--timeout", "5"], "requires --wait"),
    ],
)
def test_contradictory_arguments_are_refused(arguments, message):
    assert message in marble(*arguments, code=64).stderr


@pytest.mark.parametrize(
    "flag, value, message",
    [
        ("--shard-replicas", "8", "shard_replicas must be from 1 to 7"),
        ("--repair-after-ms", "0", "repair_after_ms must be from 1"),
        ("--zone", "eu west", "without spaces"),
    ],
)
def test_invalid_placement_settings_are_refused(make_cluster, flag, value, message):
    (node,) = make_cluster(start=False, size=1, flags=[flag, value]).nodes
    assert message in marble(*node.arguments()[1:], code=1).stderr


def test_balance_describes_a_cluster_that_is_not_distributed(make_cluster):
    (node,) = make_cluster(size=1, flags=["--zone", "a"]).nodes
    balance = balance_of(node)
    assert (balance["distributed"], balance["balanced"], balance["shards"]) == (False, True, [])
    assert [(each["state"], each["zone"]) for each in balance["nodes"]] == [("live", "a")]
    assert "has no shards" in marble("balance", "--wait", *at(node)).stdout
    assert "has no shards" in marble("balance", "pause", *at(node), code=1).stderr

    write(node, "orders", rows(IDS))
    assert marble("balance", "--wait", *at(node)).stdout.startswith("every node has all 12 shards")
    shards = balance_of(node)["shards"]
    assert sum(each["rows"] for each in shards) == len(IDS)
    assert all(each["replicas"] == each["holders"] == [1] for each in shards)
    assert "not distributed" in marble("recover", *at(node), "--lost", 2, code=1).stderr


def test_a_reader_may_see_the_balance_and_only_an_admin_may_change_it(tmp_path):
    with SecureCluster(tmp_path, size=1) as cluster:
        (node,) = cluster.nodes
        context = ssl.create_default_context(cafile=cluster.authority.root)
        request = urllib.request.Request(f"https://{node.endpoint}/balance")
        with pytest.raises(urllib.error.HTTPError, match="401"):
            urllib.request.urlopen(request, context=context, timeout=10)
        request.add_header("Authorization", f"Bearer {cluster.tokens['reader']}")
        with urllib.request.urlopen(request, context=context, timeout=10) as answer:
            assert json.load(answer)["shard_count"] == 0
        with connected(node, cluster.access_of("writer")) as client:
            for action in ("pause_balance", "resume_balance", "recover_shards"):
                with pytest.raises(flight.FlightUnauthorizedError, match="needs the role admin"):
                    list(client.do_action(flight.Action(action, b"{}")))


PEER_ACTIONS = [
    *("open_cut", "fix_cut", "renew_cut", "close_cut", "hold_changes", "report", "check"),
    *("park", "commit_pieces", "hold_pieces", "capture_shard", "read_shard", "release_shard"),
    *("read_log", "read_members", "verify_log", "upkeep", "clock"),
]


def test_only_peers_may_use_the_calls_between_the_nodes_of_shards(tmp_path):
    with SecureCluster(tmp_path, size=1) as cluster:
        (node,) = cluster.nodes
        write(node, "orders", rows(IDS))
        context = ssl.create_default_context(cafile=cluster.authority.root)
        shard_read = flight.FlightCallOptions(headers=[(b"marble-shard-read", b"1")])
        for role in ("reader", "writer", "admin"):
            headers = {"Authorization": f"Bearer {cluster.tokens[role]}", "Content-Type": "application/json"}
            with connected(node, cluster.access_of(role)) as client:
                for action in (f"marble.{each}" for each in PEER_ACTIONS):
                    with pytest.raises(flight.FlightUnauthorizedError, match="needs the role peer"):
                        list(client.do_action(flight.Action(action, b"{}")))
                    body = json.dumps({"type": action}).encode()
                    request = urllib.request.Request(f"https://{node.endpoint}/api/flight/do_action", body, headers)
                    with pytest.raises(urllib.error.HTTPError, match="403"):
                        urllib.request.urlopen(request, context=context, timeout=10)
                for ticket in (b"marble.changes/", b"marble.backup_sections/", b"marble.pieces/"):
                    with pytest.raises(flight.FlightUnauthorizedError, match="needs the role peer"):
                        client.do_get(flight.Ticket(ticket)).read_all()
                with pytest.raises(flight.FlightUnauthorizedError, match="needs the role peer"):
                    client.do_get(flight.Ticket(b'{"table": "orders"}'), shard_read).read_all()
                if role != "admin":
                    with pytest.raises(flight.FlightUnauthorizedError, match="needs the role admin"):
                        client.do_get(flight.Ticket(b"raft.file/1/0/a")).read_all()


# Failures


def test_shards_without_a_quorum_are_named_and_recovered(make_cluster):
    cluster = make_cluster(flags=placement.FLAGS)
    before = distribute(cluster, 5)
    first, _, _, *lost = cluster.nodes
    # The two nodes have more replicas than there are shards, so they share some.
    broken = [each["shard"] for each in before["shards"] if {4, 5} <= set(each["replicas"])]
    intact = [each["shard"] for each in before["shards"] if each["shard"] not in broken]
    shard_map = ShardMap(before["shard_count"])
    expected = list(IDS)
    for node in lost:
        node.kill()

    text = wait_for_problem(first, "no_quorum", [4, 5])["text"]
    assert text.startswith(f"{listed('shard', broken)} have no quorum")
    assert text.endswith(f"nodes 4 ({lost[0].endpoint}), 5 ({lost[1].endpoint}) are down")
    for node in running(cluster):
        wait_for_problem(node, "no_quorum", [4, 5])
        assert text in shard_health(node)["reason"] and node.is_serving()
        assert gauge(node, "shards_unavailable") == len(broken)
        keys = [key for shard in intact for key in shard_map.keys(shard, start=1000 * node.number)]
        write(node, "orders", rows(keys))
        expected += keys
        assert stored_ids(node) == sorted(expected)
    with pytest.raises(flight.FlightUnavailableError, match=rf"shard {broken[0]}\b.*\b4\b.*\b5\b"):
        write(first, "orders", rows(shard_map.keys(broken[0], start=9000)))
    assert text in marble("status", *at(first), code=2).stdout
    found = findings(first, "shards")[text]
    assert found["severity"] == "problem" and found["remedy"].endswith("--lost 4,5")
    assert listed("shard", broken) in finding(first, "shards", "logs are retained")["text"]

    assert marble("recover", *at(first), "--lost", 4).stdout.count("depends on node 5") == len(broken)
    report = marble("recover", *at(first), "--lost", "4,5").stdout
    assert re.findall(r"^(\d+) .* lost +current copy on node [123]", report, re.M) == list(map(str, broken))
    assert "DATA LOSS" not in report and len(act(first, "members")["members"]) == 5

    assert "nodes 4, 5 are removed" in marble("recover", *at(first), "--lost", "4,5", "--yes").stdout
    keys = [key for shard in broken for key in shard_map.keys(shard, start=10_000)]
    write(first, "orders", rows(keys))
    marble("balance", "--wait", "--timeout", 120, *at(first))
    assert all(each["holders"] == [1, 2, 3] for each in wait_settled(cluster)["shards"])
    for node in running(cluster):
        assert stored_ids(node) == sorted(expected + keys)


@pytest.mark.slow
def test_a_small_commit_without_a_shard_s_quorum_survives_the_loss_of_its_last_replica(make_cluster):
    cluster = make_cluster(flags=placement.FLAGS)
    before = distribute(cluster, 5)
    shard = next(each for each in before["shards"] if {4, 5} <= set(each["replicas"]))
    last, *stopped = (cluster.nodes[number - 1] for number in sorted(shard["replicas"]))
    for node in stopped:
        node.kill()
    assert "so streams and large commits to" in wait_for_problem(last, "no_quorum", [4, 5])["text"]
    assert "waiting for nodes 4, 5 to recover or be replaced" in marble("status", *at(last), code=2).stdout
    sql(last, "insert into orders from range(1000, 2000)")
    last.kill()
    for node in stopped:
        node.start()

    def has_all_rows():
        with contextlib.suppress(flight.FlightUnavailableError):
            return stored_ids(stopped[0]) == IDS + list(range(1000, 2000))

    wait_until(has_all_rows, 120, "the returned replicas have the commit")


@pytest.mark.parametrize("is_replaying", [False, True])
def test_a_stale_copy_is_named_and_recovered_with_its_loss_reported(make_cluster, is_replaying):
    """While the node replays its log, it waits for the write that it lacks, and still reports a current copy."""
    cluster = make_cluster(size=1, flags=placement.FLAGS)
    before = distribute(cluster, 4)
    shard = next(each for each in before["shards"] if each["replicas"] == [2, 3, 4])
    behind, *lost = (cluster.nodes[number - 1] for number in shard["replicas"])
    other = cluster.nodes[0]
    behind.kill()
    index = write(other, "orders", rows(ShardMap(before["shard_count"]).keys(shard["shard"], start=1000)))[0]["index"]
    for node in lost:
        node.kill()
    wait_for_problem(other, "no_holder", shard["replicas"])
    refusal = marble("recover", *at(other), "--lost", "3,4", "--yes", code=1).stderr
    assert f"node {behind.number} is down and may have its best copy" in refusal

    behind.start(wait=not is_replaying)
    if is_replaying:
        wait_for_state(other, behind, "live")
    else:
        wait_until(lambda: gauge(behind, "shard_stale_copies") == 1, 60, "the copy is stale")
        assert f"this node's copy of shard {shard['shard']} is stale, and no live" in shard_health(behind)["reason"]
        assert f"node {behind.number} ({behind.endpoint}) has a stale copy" in finding(other, "shards", "reads")["text"]
    report = marble("recover", *at(other), "--lost", "3,4", "--yes").stdout
    assert f"stale copy on node {behind.number}: writes from index {index} on may be lost" in report
    assert f"DATA LOSS in shard {shard['shard']}:" in report
    for node in running(cluster):
        assert stored_ids(node) == IDS


def test_shards_without_any_copy_are_reported_as_lost(make_cluster):
    cluster = make_cluster(size=1, flags=[*placement.FLAGS, "--shard-replicas", "1"])
    before = distribute(cluster, 2)
    first, second = cluster.nodes
    missing = [each["shard"] for each in before["shards"] if each["replicas"] == [2]]
    shard_map = ShardMap(before["shard_count"])
    second.kill()
    assert wait_for_problem(first, "no_holder", [2])["shards"] == missing
    with pytest.raises(flight.FlightUnavailableError, match=r"shards? \d.*node 2"):
        stored_ids(first)
    # With an empty directory, the node would join as a new member and replace the only copies.
    second.wipe()
    assert "marble recover" in marble(*second.arguments()[1:], code=1).stderr

    report = marble("recover", *at(first), "--lost", 2, "--yes").stdout
    assert f"DATA LOSS in {listed('shard', missing)}:" in report
    for repetition in ([], ["--yes"]):
        repeated = marble("recover", *at(first), "--lost", 2, *repetition).stdout
        assert f"DATA LOSS in {listed('shard', missing)}:" in repeated and "POSSIBLE" not in repeated
    kept = [key for key in IDS if shard_map.shard(key) not in missing]
    assert sum(map(int, re.findall(r"all rows are lost \((\d+) ", report))) == len(IDS) - len(kept)
    assert stored_ids(first) == kept
    write(first, "orders", rows(IDS))
    assert stored_ids(first) == IDS

    first.kill()
    first.start()
    for repetition in ([], ["--yes"]):
        repeated = marble("recover", *at(first), "--lost", 2, *repetition).stdout
        assert "POSSIBLE DATA LOSS: node 2 was removed earlier" in repeated


def test_a_dead_node_is_repaired_within_its_zone_once_balancing_resumes(make_cluster):
    cluster = make_cluster(start=False, flags=placement.FLAGS)
    for node, zone in zip(cluster.nodes, "abc", strict=True):
        node.flags = ["--zone", zone]
    cluster.start()
    first = cluster.nodes[0]
    fourth, fifth = placement.join(cluster, 2, flags=["--zone", "a"])
    before = distribute(cluster, 5)
    assert all(each["replicas"].count(2) == each["replicas"].count(3) == 1 for each in before["shards"])
    assert findings(first, "zones") == {}

    marble("balance", "pause", *at(fourth))
    change_setting(cluster, "repair_after_ms", 3000)
    fifth.kill()
    wait_for_state(first, fifth, "dead")
    affected = [each["shard"] for each in before["shards"] if 5 in each["replicas"]]
    assert f"{listed('shard', affected)} are under-replicated: node 5" in shard_health(first)["reason"]
    assert gauge(first, "shards_under_replicated") == gauge(first, "shard_moves", state="planned") == len(affected)
    held = marble("balance", "--wait", *at(first), code=2)
    assert "marble balance resume" in held.stderr
    assert sorted(map(int, re.findall(r"^(\d+) +5 +[14] +repair +planned", held.stdout, re.M))) == affected
    assert finding(first, "balance", "paused")["severity"] == "warning"
    assert f"{len(affected)} shard replicas" in finding(first, "node 5", "considered dead")["text"]

    marble("balance", "resume", *at(first))
    after = json.loads(marble("balance", "--wait", "--timeout", 120, "--json", *at(first)).stdout)
    assert {tuple(each["holders"]) for each in after["shards"]} == {(1, 2, 3), (2, 3, 4)}
    marble("members", "remove", 5, *at(first))
    assert stored_ids(fourth) == IDS


def test_removal_shows_its_progress_and_outlasts_a_change_of_the_leader(make_cluster):
    cluster = make_cluster(flags=[*placement.FLAGS, "--zone", "a"])
    distribute(cluster, 4)
    leaving = cluster.nodes[3]
    assert 'in zone "a"' in finding(leaving, "zones", "one zone")["text"]
    act(leaving, "change_setting", {"setting": "shard_replicas", "value": 2})
    assert "2 on node 4" in finding(leaving, "settings", "shard_replicas differs")["text"]

    marble("balance", "pause", *at(leaving))
    assert "balancing is paused" in marble("members", "remove", 4, *at(leaving), code=1).stderr
    marble("balance", "resume", *at(leaving))

    change_setting(cluster, "move_bytes_per_second", 200)
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
    with subprocess.Popen(command_line("members", "remove", 4, *at(leaving)), **pipes) as removal:
        try:
            wait_for_state(leaving, leaving, "draining")
            assert finding(leaving, "node 4", "being drained")["severity"] == "warning"
            assert re.match(r"draining node 4: \d replicas? left; \d moves? running", removal.stderr.readline())
            act(leaving, "transfer_leadership")
            change_setting(cluster, "move_bytes_per_second", 0)
            output, errors = removal.communicate(timeout=120)
        finally:
            removal.kill()
    assert removal.returncode == 0, errors
    assert re.findall(r"^(\d) +127", output, re.M) == ["1", "2", "3"]
    assert stored_ids(cluster.nodes[0]) == IDS


@pytest.mark.parametrize(
    ("voter_count", "lost", "too_few"), [(2, "2", "3"), pytest.param(3, "2,3", "2,4", marks=pytest.mark.slow)]
)
def test_survivors_keep_their_shards_when_the_root_has_lost_its_quorum(make_cluster, voter_count, lost, too_few):
    cluster = make_cluster(size=voter_count, flags=[*placement.FLAGS, "--shard-replicas", str(voter_count)])
    before = distribute(cluster, 2 * voter_count - 1)
    (first, *others), learners = cluster.nodes[:voter_count], cluster.nodes[voter_count:]
    for node in others:
        node.kill()
    for node in (first, *learners):
        wait_until(lambda node=node: not balance_of(node)["view_current"], 30, "the view is outdated")
        balance = balance_of(node)
        assert balance["view_age_ms"] >= 3000 and not balance["balanced"]
        assert [each["live"] for each in balance["nodes"]] == [each not in others for each in cluster.nodes]
    assert "recover a data directory" in marble("recover", *at(first), "--lost", lost, code=1).stderr
    for node in (first, *learners):
        node.kill()

    directory = first.data_directory
    missing = listed("shard", [each["shard"] for each in before["shards"] if 1 not in each["replicas"]])
    assert f"DATA LOSS: this node has no copy of {missing}," in marble("recover", directory).stdout
    assert f"node 1 doesn't have {missing}," in marble("recover", directory, "--yes", code=1).stderr
    for named, message in [("1,2", "owns this directory"), ("2,9", "node 9 is not"), (too_few, "are a majority")]:
        assert message in marble("recover", directory, "--lost", named, "--yes", code=1).stderr
    assert "DATA LOSS" not in marble("recover", directory, "--lost", lost, "--yes").stdout

    for node in (first, *learners):
        node.start()
    survivors = [node.number for node in (first, *learners)]
    assert all(each["holders"] == survivors for each in wait_settled(cluster)["shards"])
    for node in learners:
        marble("members", "promote", node.number, *at(first))
    write(learners[0], "orders", rows([len(IDS)]))
    for node in running(cluster):
        assert stored_ids(node) == [*IDS, len(IDS)]


def test_a_directory_is_recovered_alone_with_consent_to_lose_the_other_shards(make_cluster):
    cluster = make_cluster(size=1, flags=[*placement.FLAGS, "--shard-replicas", "1"])
    before = distribute(cluster, 2)
    first, second = cluster.nodes
    shard_map = ShardMap(before["shard_count"])
    first.kill()
    second.terminate()
    marble("recover", second.data_directory, "--yes", "--discard-missing-shards")
    second.start()
    marble("balance", "--wait", "--timeout", 60, *at(second))
    assert stored_ids(second) == [key for key in IDS if before["shards"][shard_map.shard(key)]["replicas"] == [2]]
