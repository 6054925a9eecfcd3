"""`marble import` remembers its files after the cluster has evicted their write sessions."""

import json

import pyarrow as pa
import pytest
from import_files import Files
from pyarrow import flight
from rig.client import act, connected, read, read_system, write
from rig.commands import at, marble
from rig.grants import SharedCluster

# More than the 4,096 sessions that a cluster retains.
SESSION_COUNT = 4200


@pytest.fixture
def files(make_cluster, table, tmp_path):
    return Files(make_cluster(size=1).nodes[0], table, tmp_path)


def write_in_sessions(node, table, ids, sessions):
    batch = pa.record_batch({"id": ids})
    with connected(node) as client:
        writer, _ = client.do_put(flight.FlightDescriptor.for_path(table), batch.schema)
        for session, sequence in sessions:
            writer.write_with_metadata(batch, json.dumps({"session": session, "sequence": sequence}).encode())
        writer.close()


def evict_sessions(node):
    write_in_sessions(node, "other", [0], [(f"job {number}", 0) for number in range(SESSION_COUNT)])
    assert act(node, "session", {"session": "job 0"})["last_sequence"] is None


def restart_from_snapshot(node, *flags):
    marble("store", "discard-log", *at(node), *flags)
    node.kill()
    node.start()


def session_of_three_rows(files):
    """The session of a file with the ids 1, 2 and 3. Releases since 0.3.0 use this name."""
    tables = read_system(files.node, "tables").to_pylist()
    (index,) = (row["created_index"] for row in tables if row["table"] == files.table)
    return f"import {index} 437f8079b53607 0"


def test_complete_and_interrupted_files_are_remembered(files):
    files.add("in/a.csv", "id\n9\n")
    files.add("in/b.csv", "id\n1\n2\n3\n")
    files.load("in")
    # A second import of b.csv, which is interrupted after two rows.
    session = session_of_three_rows(files)
    sequence = act(files.node, "session", {"session": session})["last_sequence"] + 2**44 - 1
    write_in_sessions(files.node, files.table, [1, 2], [(session, sequence)])
    evict_sessions(files.node)
    restart_from_snapshot(files.node)

    files.add("in/c.csv", "id\n4\n")
    report = files.load("in")
    assert ("of which 2 were in the table" in report, "warning" in report) == (True, False)
    assert files.column("id") == [9, 1, 2, 3, 1, 2, 3, 4]


def test_a_file_is_remembered_across_a_change_of_type(files):
    name = files.add("a.csv", "id\n1\n")
    files.load(name)
    files.sql("alter table TABLE alter column id type int")
    evict_sessions(files.node)
    code, report = files.run("import", files.table, name)
    assert (code, "--resume" in report) == (1, True)
    files.load(name, "--resume")
    assert files.column("id") == [1]


def test_a_file_is_remembered_across_a_change_of_type_and_a_rename(files):
    name = files.add("a.csv", "id\n1\n")
    files.load(name)
    files.sql("alter table TABLE alter column id type int")
    files.sql("alter table TABLE rename to renamed")
    files.table = "renamed"
    restart_from_snapshot(files.node)
    code, report = files.run("import", files.table, name)
    assert (code, "--resume" in report) == (1, True)
    files.load(name, "--resume")
    assert files.column("id") == [1]


def test_the_files_of_a_caller_with_grants_are_remembered(tmp_path):
    cluster = SharedCluster(tmp_path, size=1)
    cluster.token("ann", "writer", "main.events")
    with cluster:
        (node,) = cluster.nodes
        root = cluster.caller("root", node)
        write(root, "events", pa.table({"id": [0]}))
        files = Files(node, "Events", tmp_path)
        arguments = files.add("a.csv", "id\n1\n"), "--token-file", files.add("token", cluster.tokens["ann"])
        assert "warning" not in files.load(*arguments)
        evict_sessions(root)
        assert "imported before" in files.load(*arguments)
        assert read(root, "events")["id"].to_pylist() == [0, 1]


def test_a_downgrade_can_forget_the_imports(files):
    files.load(files.add("a.csv", "id\n1\n2\n3\n"))
    session = {"session": session_of_three_rows(files)}
    evict_sessions(files.node)
    marble("store", "discard-log", *at(files.node))
    assert act(files.node, "session", session)["retained"]
    restart_from_snapshot(files.node, "--forget-imports")
    assert act(files.node, "session", session)["last_sequence"] is None


@pytest.mark.slow
def test_a_folder_with_more_files_than_sessions_is_imported_once(files):
    for number in range(SESSION_COUNT):
        files.add(f"in/{number:04}.csv", f"id\n{number}\n")
    for _ in range(2):
        files.load("in")
    assert sorted(files.column("id")) == list(range(SESSION_COUNT))
