"""A node repairs damaged table files that its peers have compacted away, and its process never exits."""

import json
import shutil

import pyarrow as pa
import pytest
from pyarrow import flight
from rig.client import act, connected, create_table, read, read_system, status_of, write
from rig.placement import CALL_ERRORS, distribute, running, wait_settled
from rig.processes import wait_until
from rig.shards import partitioned

FLAGS = ["--election-timeout-ms", "2000", "--heartbeat-interval-ms", "200", "--snapshot-distance", "50"]
SCHEMA = pa.schema([("id", pa.int64()), ("value", pa.int64())], {"marble.compression": "none"})
ROWS = pa.table({"id": range(0, 72_000, 3), "value": range(24_000)}, schema=SCHEMA)


def retried(call, what):
    def attempt():
        try:
            return call()
        except CALL_ERRORS:
            return None

    return wait_until(attempt, 120, what)


def sql(node, text):
    with connected(node) as client:
        return client.do_get(flight.Ticket(json.dumps({"sql": text}))).read_all()


def files(node):
    return [node.data_directory / "tables" / name for name in read_system(node, "sstables")["file"].to_pylist()]


def compact(cluster):
    retried(lambda: [act(cluster.leader(), "compact", {"table": "rows"})], "compact")


def fill(cluster, schema=SCHEMA, key=("id",)):
    """Stores the rows in files that every node's snapshot names."""
    leader = cluster.leader()
    create_table(leader, "rows", schema, key)
    create_table(leader, "others", SCHEMA, ["id"])
    write(leader, "rows", ROWS)
    compact(cluster)
    index = status_of(leader)["groups"][0]["last_index"]

    def is_covered(node):
        return any(int(each.name.split("-")[1]) > index for each in node.data_directory.glob("snapshots/*[0-9]"))

    def are_covered():
        write(leader, "others", ROWS.slice(0, 20).to_batches(1))
        return all(is_covered(node) and files(node) for node in cluster.nodes)

    retried(are_covered, "snapshots")
    cluster.wait_applied()


def flip(path, percent):
    """At 25 percent a file has keys, and at 65 percent values."""
    with path.open("r+b") as file:
        place = file.seek((path.stat().st_size - 1) * percent // 100)
        byte = file.read(1)[0]
        file.seek(place)
        file.write(bytes([byte ^ 1]))


def compact_away(cluster, paths):
    retried(lambda: write(cluster.leader(), "rows", ROWS.slice(0, 16_000)), "the write")
    compact(cluster)
    copies = [node.data_directory / "tables" / path.name for node in running(cluster) for path in paths]
    wait_until(lambda: not any(each.exists() for each in copies), 90, "the peers remove the files")


def wait_repaired(node, expected=ROWS):
    def is_repaired():
        assert node.running
        assert read(node, "rows", timeout=20).equals(expected)
        return not list(node.data_directory.glob("tables/*.damaged"))

    retried(is_repaired, f"{node.endpoint} is repaired")


#: By what finds the damage.
DAMAGE = {
    "start": lambda paths: shutil.rmtree(paths[0].parent),
    "replay": lambda paths: [flip(path, 25) for path in paths],
    "compaction": lambda paths: [flip(path, 65) for path in paths],
}


@pytest.mark.quick_cases("replay")
@pytest.mark.parametrize("finder", [pytest.param("start", marks=pytest.mark.slow), "replay", "compaction"])
def test_a_newer_snapshot_replaces_files_that_no_peer_has(make_cluster, finder):
    cluster = make_cluster(flags=FLAGS)
    fill(cluster)
    node = cluster.followers()[0]
    paths = files(node)
    node.kill()
    DAMAGE[finder](paths)
    compact_away(cluster, paths)
    node.start(wait=False)
    wait_repaired(node)
    # The node has kept its vote.
    next(each for each in cluster.nodes if each is not node).terminate()
    retried(lambda: write(node, "others", ROWS.slice(0, 1)), "a write with two nodes")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("finder", "is_partitioned"),
    [("compaction", True), ("start", True), ("replay", True), ("start", False)],
)
def test_a_distributed_database_regains_all_copies(make_cluster, finder, is_partitioned):
    cluster = make_cluster(flags=FLAGS)
    distribute(cluster, 4)
    create_table(cluster.leader(), "intact", partitioned(SCHEMA, "id"), ["id"])
    write(cluster.leader(), "intact", ROWS.slice(0, 500))
    fill(cluster, partitioned(SCHEMA, "id") if is_partitioned else SCHEMA)
    node = cluster.followers()[0]
    paths = files(node)[:2]
    node.terminate()
    DAMAGE[finder](paths)
    compact_away(cluster, paths)
    node.start(wait=False)
    wait_repaired(node)
    wait_settled(cluster)
    wait_repaired(node)
    assert read(node, "intact").equals(ROWS.slice(0, 500))


def test_a_replica_does_not_skip_a_delete_that_reads_a_damaged_file(make_cluster):
    cluster = make_cluster(flags=FLAGS)
    fill(cluster, key=())
    node = cluster.followers()[0]
    act(node, "change_setting", {"setting": "repair_after_ms", "value": 7_200_000})
    act(node, "set_log_level", {"component": "raft", "level": "notice"})
    settings = act(node, "settings")
    flip(files(node)[0], 25)
    sql(cluster.leader(), "delete from rows where id = 0")
    wait_repaired(node, ROWS.slice(1))
    # The repair has restarted the node.
    assert act(node, "settings") == settings


def test_reads_can_be_retried_and_a_leader_survives_damage(make_cluster):
    cluster = make_cluster(flags=FLAGS)
    fill(cluster)
    node = cluster.leader()
    (path,) = files(node)
    flip(path, 65)
    with pytest.raises(flight.FlightUnavailableError, match=path.name):
        read(node, "rows")
    wait_repaired(node)
    # Only SQL opens the file again.
    flip(path, 100)
    query = "select sum(value)::bigint as n from rows"
    with pytest.raises(flight.FlightUnavailableError, match=path.name):
        sql(node, query)
    wait_repaired(node)
    assert sql(node, query)["n"].to_pylist() == [sum(range(24_000))]
    flip(path, 25)
    retried(lambda: write(node, "rows", ROWS), "the write")
    wait_repaired(node)


@pytest.mark.slow
def test_the_last_copies_are_kept_although_they_are_damaged(make_cluster):
    cluster = make_cluster(flags=FLAGS)
    fill(cluster)
    for node in cluster.nodes:
        flip(files(node)[0], 65)
    for node in cluster.nodes:
        with pytest.raises(pa.ArrowException):
            read(node, "rows")
    for node in cluster.nodes:
        wait_until(lambda node=node: node.process.output().count("no other node can provide") > 2, 60, "attempts")
        assert read(node, "rows", columns=["id"]).equals(ROWS.select(["id"]))
        assert "restarting" not in node.process.output()
