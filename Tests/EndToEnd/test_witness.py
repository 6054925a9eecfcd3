"""Two nodes with tables, and a witness, which votes and keeps none."""

import json
import subprocess

import pytest
from data import events
from event_rows import SHORT_LOG, fill, ids
from load import check_rows, start_writers, wait_for_progress
from pyarrow import flight
from rig.client import act, connected, read, read_system, status_of, write
from rig.members import command, replace
from rig.processes import Process, binary, wait_until
from rig.source_reports import report, store


def start(make_cluster):
    """Nodes 1 and 2 with tables, and witness 3, which votes."""
    cluster = make_cluster(size=2, flags=SHORT_LOG)
    fill(cluster.nodes[0], 0, 10)
    witness = cluster.add(flags=["--witness"])
    promoted = command(witness, "promote", witness.number)
    assert promoted.returncode == 0, promoted.stderr
    return cluster, witness


def first_index(node):
    return status_of(node)["groups"][0]["first_index"]


def test_writes_go_on_without_the_leader(make_cluster):
    cluster, witness = start(make_cluster)
    # They write through the witness, too.
    writers = start_writers(cluster, "load", 2)
    wait_for_progress(writers, 500)
    gone = cluster.leader()
    assert gone is not witness
    gone.kill()
    fill(witness, 10, 50)
    for writer in writers:
        writer.stop()
    gone.start()
    check_rows(cluster, "load", writers)
    stored = {each.name for each in witness.data_directory.iterdir()}
    assert "tables" not in stored and stored >= {"log", "snapshots"}
    snapshots = (witness.data_directory / "snapshots").iterdir()
    assert sum(each.stat().st_size for each in snapshots) < 5000


def test_only_the_witness_has_the_newest_rows(make_cluster):
    cluster, witness = start(make_cluster)
    away, leader = sorted(cluster.nodes[:2], key=lambda node: node is cluster.leader())
    away.kill()
    fill(leader, 10, 90)
    before = first_index(witness)
    leader.kill()
    # The witness brings it up to date, though it has made snapshots since, and lets it lead.
    away.start()
    assert ids(away) == list(range(100))
    fill(away, 100, 10)
    leader.start()
    cluster.wait_applied()
    fill(away, 110, 50)
    assert ids(leader) == list(range(160))
    # Now both have the rows, and the witness needn't keep them.
    wait_until(lambda: first_index(witness) > before + 90, 30, "the witness's log is cut")
    witness.kill()
    witness.start()
    fill(witness, 160, 5)


def test_a_witness_is_filled_without_the_tables(make_cluster):
    cluster = make_cluster(size=2, flags=SHORT_LOG)
    fill(cluster.nodes[0], 0, 90)
    wait_until(lambda: min(map(first_index, cluster.nodes)) > 30, 30, "the logs are cut")
    witness = cluster.add(flags=["--witness"])
    promoted = command(witness, "promote", witness.number)
    assert promoted.returncode == 0, promoted.stderr
    assert first_index(witness) > 30
    cluster.leader().kill()
    fill(witness, 90, 10)


def test_a_witness_says_that_it_is_one_and_passes_on_reads_backups_and_the_archive(make_cluster, tmp_path):
    cluster, witness = start(make_cluster)
    # The other nodes can commit the promotion before the witness has it.
    cluster.wait_applied()
    first = cluster.nodes[0]
    shown = command(first)
    assert "3 voters, of which 2 are needed" in shown.stdout
    assert "2 voters keep the data" in shown.stdout
    status = [binary("marble"), "status", "--endpoint", witness.endpoint]
    assert " witness " in subprocess.check_output(status, text=True, timeout=30)
    listing = json.loads(subprocess.check_output([*status, "--json"], timeout=30))
    assert listing["healthy"] and listing["problems"] == []
    assert [each.get("witness", False) for each in listing["nodes"]] == [False, False, True]
    assert act(witness, "health")["witness"] and "witness" not in act(first, "health")
    assert read_system(first, "members").column("witness").to_pylist() == [False, False, True]

    # What can be read at the leader is, and no flight leads back here.
    assert ids(witness, where="id < 5") == list(range(5))
    assert [each["name"] for each in act(witness, "tables")["tables"]] == ["rows"]
    store(first, {"shop": report()})
    assert read_system(witness, "sources")["source"].to_pylist() == ["shop"]
    assert [each["source"] for each in act(witness, "sources")["sources"]] == ["shop"]
    store(first, {"app": report()}, suffix=".sink_status")
    assert read_system(witness, "sinks")["sink"].to_pylist() == [each["sink"] for each in act(witness, "sinks")["sinks"]] == ["app"]
    for asked in cluster.nodes:
        with connected(asked) as client:
            info = client.get_flight_info(flight.FlightDescriptor.for_path("rows"))
            places = [each.uri.decode() for each in info.endpoints[0].locations]
            assert not any(witness.endpoint in place for place in places), places
            assert len([place for place in places if "127.0.0.1" in place]) == 2
            assert len(list(client.list_flights())) == 17
    backup = [binary("marble"), "backup", tmp_path / "backups", "--endpoint", witness.endpoint]
    assert "1 table, 10 rows" in subprocess.check_output(backup, text=True, timeout=60)
    with pytest.raises(flight.FlightUnavailableError, match=r"a witness, .* node 1 \("):
        act(witness, "sql", {"sql": "SELECT 1"})
    with pytest.raises(flight.FlightUnavailableError, match="a change subscription must use node 1"):
        read_changes(witness)

    archive = [binary("marble"), "archive", tmp_path / "backups", "--endpoint", witness.endpoint]
    process = Process([*archive, "--every", "1"], tmp_path / "archive.log")
    fill(first, 10, 5)
    wait_until(lambda: list(tmp_path.glob("backups/log/*")), 30, "entries are archived")
    process.terminate()
    subprocess.run(backup, check=True, timeout=60)


def read_changes(node):
    with connected(node) as client:
        return client.do_get(flight.Ticket(b'{"changes": "rows", "after": 0}')).read_all()


def test_a_refused_change_names_a_step_that_works(make_cluster):
    cluster, witness = start(make_cluster)
    leader = cluster.leader()
    gone = next(node for node in cluster.nodes[:2] if node is not leader)
    gone.kill()
    replaced = command(leader, "replace", leader.number, witness.number)
    assert replaced.returncode != 0 and "only a new node can" in replaced.stderr
    removed = command(leader, "remove", leader.number)
    assert removed.returncode != 0 and "replace the unavailable nodes first" in removed.stderr
    new = cluster.add()
    replace(cluster, gone, new, asked=leader)
    replaced = command(leader, "replace", leader.number, witness.number)
    assert f"just remove node {leader.number}" in replaced.stderr
    assert command(leader, "remove", leader.number).returncode == 0
    cluster.nodes.remove(leader)
    last = command(new, "remove", new.number)
    assert last.returncode != 0 and "replace the voter with a new node that has tables" in last.stderr
    newest = cluster.add(through=new)
    replace(cluster, new, newest)
    assert ids(newest) == list(range(10))


def test_a_witness_that_starts_alone_is_no_learner(make_cluster):
    cluster, witness = start(make_cluster)
    # The other nodes can commit the promotion before the witness has it.
    cluster.wait_applied()

    def is_durable():
        group = status_of(witness)["groups"][0]
        own = next(each for each in group["members"] if each["node_id"] == witness.number)
        return own["match_index"] >= group["applied_index"]

    wait_until(is_durable, 30, "the witness has synced its promotion")
    for node in cluster.nodes:
        node.kill()
    witness.start(wait=False)
    status = [binary("marble"), "status", "--endpoint", witness.endpoint]

    def shown():
        return subprocess.run(
            status, capture_output=True, text=True, timeout=30, check=False
        ).stdout

    text = wait_until(shown, 30, "the witness answers")
    assert " witness " in text and "learner" not in text
    assert "the cluster can't accept writes: it needs a leader, and 2 of its 3 voters" in text


def test_what_would_leave_too_little_is_refused(make_cluster):
    cluster, witness = start(make_cluster)
    first, second = cluster.nodes[:2]
    transfer = command(first, "transfer", witness.number)
    assert transfer.returncode != 0 and "is a witness" in transfer.stderr
    other = cluster.add(flags=["--witness"])
    promoted = command(first, "promote", other.number)
    assert promoted.returncode != 0 and "can have only one voting witness" in promoted.stderr
    replaced = command(first, "replace", witness.number, other.number)
    assert replaced.returncode == 0, replaced.stderr
    assert witness.process.wait(30) == 1
    cluster.nodes.remove(witness)
    assert command(first, "remove", second.number).returncode == 0
    last = command(first, "remove", first.number)
    assert last.returncode != 0 and "the last voter that has tables" in last.stderr
    write(other, "rows", events(10, 5))
    assert read(other, "rows").num_rows == 15

    # A node stays what it is.
    second.process.wait(30)
    first.terminate()
    first.flags = ["--witness"]
    first.start(wait=False)
    assert first.process.wait(30) == 1
    assert "has tables and can't become a witness" in first.process.output()
    founder = make_cluster(size=1, flags=["--witness"], start=False).nodes[0]
    founder.start(wait=False)
    assert founder.process.wait(30) == 1 and "needs join" in founder.process.output()
