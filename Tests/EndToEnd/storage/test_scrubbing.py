"""Nodes find damage in files that nothing reads, and have it repaired."""

import os
import subprocess

import pyarrow as pa
import pytest
from rig.client import act, create_table, read, read_system, write
from rig.placement import distribute
from rig.processes import binary, wait_until
from rig.shards import partitioned

ROWS = pa.table({"id": range(2000), "text": [f"row {number * 7919 % 2003}" for number in range(2000)]})
FAST = ["--scrub-bytes-per-second", str(1 << 30)]


def change(node, setting, value):
    act(node, "change_setting", {"setting": setting, "value": value})


def scrub(node):
    """Runs a pass, and returns its result."""
    act(node, "start_scrub")
    status = wait_until(lambda: (now := act(node, "scrub"))["state"] == "idle" and now, 60, "the end of the pass")
    assert status["error"] is None
    return status["last"]


def scrub_command(node, *flags):
    line = [binary("marble"), "store", "scrub", "--endpoint", node.endpoint, *flags]
    return subprocess.run(line, check=False, capture_output=True, text=True, timeout=120)


def store(cluster, table):
    """Creates a table, and returns the name of its file once all nodes have that."""
    create_table(cluster.nodes[0], table, ROWS.schema, ["id"])
    write(cluster.nodes[0], table, ROWS)
    act(cluster.nodes[0], "compact", {"table": table})

    def names(node):
        return [row["file"] for row in read_system(node, "sstables").to_pylist() if row["table"] == table]

    wait_until(lambda: all(map(names, cluster.nodes)), 60, "the table's file")
    return os.path.basename(names(cluster.nodes[0])[0])


def flip(path, offset=None):
    with open(path, "r+b") as file:
        offset = path.stat().st_size // 2 if offset is None else offset
        os.pwrite(file.fileno(), bytes([os.pread(file.fileno(), 1, offset)[0] ^ 1]), offset)


def truncate(path):
    os.truncate(path, 20)


def metric(node, name):
    return next(each["value"] for each in act(node, "metrics")["metrics"] if name in each["name"])


def test_cold_table_files_and_indexes_are_repaired(make_cluster):
    cluster = make_cluster(size=2, flags=FAST)
    node = cluster.nodes[1]
    folder = node.data_directory / "tables"
    tables = ("flipped", "truncated", "removed", "indexed")
    paths = [folder / store(cluster, table) for table in tables][:3]
    act(node, "alter_table", {"table": "indexed", "add_index": {"name": "by_text", "columns": ["text"]}})
    wait_until(lambda: metric(node, "table_index_bytes"), 60, "the index")
    paths += folder.glob("*.index")
    intact = [path.read_bytes() for path in paths]
    assert scrub_command(node).returncode == 0

    for path, damage in zip(paths, (flip, truncate, os.remove, flip), strict=True):
        damage(path)
    found = scrub_command(node)
    assert found.returncode == 1 and paths[0].name in found.stdout and paths[3].name in found.stdout, found
    wait_until(lambda: [path.exists() and path.read_bytes() for path in paths] == intact, 60, "the repair")
    assert scrub(node)["damage"] == []
    assert metric(node, "scrub_damaged_files") >= 2


@pytest.mark.parametrize("damage", [flip, *(pytest.param(each, marks=pytest.mark.slow) for each in (truncate, os.remove))])
def test_snapshots_are_written_again(make_cluster, damage):
    (node,) = make_cluster(size=1, flags=[*FAST, "--snapshot-distance", "5"]).nodes
    create_table(node, "t", partitioned(ROWS.schema, "id"), ["id"])

    def snapshots(folder):
        return list((node.data_directory / folder).glob("snapshot-*[0-9]"))

    wait_until(lambda: write(node, "t", ROWS[:200]) and snapshots("shards/0"), 120, "a shard's snapshot")

    def is_found():
        # A snapshot that was due anyway may replace a damaged one first.
        try:
            for path in snapshots("snapshots") + snapshots("shards/0"):
                damage(path)
        except FileNotFoundError:
            return False
        return scrub(node)["damaged_files"] == 2

    wait_until(is_found, 60, "both damaged snapshots")
    wait_until(lambda: not scrub(node)["damage"], 60, "new snapshots")
    node.kill()
    node.start()
    assert read(node, "t").num_rows == 200


def oldest_segment(node):
    return min((node.data_directory / "log").glob("*.segment"))


def flip_entry(node):
    """Damages an entry with some of ROWS, and returns its segment."""
    path = oldest_segment(node)
    flip(path, wait_until(lambda: path.read_bytes().find(b"row 19") + 1, 60, "the entry on the disk"))
    return path


def wait_removed(paths):
    wait_until(lambda: not any(path.exists() for path in paths), 90, "the damaged segments are removed")


@pytest.mark.parametrize("layout", ["ordinary", pytest.param("distributed", marks=pytest.mark.slow)])
def test_all_nodes_repair_their_logs_at_once(make_cluster, layout):
    cluster = make_cluster(flags=FAST)
    if layout == "distributed":
        distribute(cluster, 4)
        create_table(cluster.leader(), "t", partitioned(ROWS.schema, "id"), ["id"])
    write(cluster.leader(), "t", ROWS)
    cluster.wait_applied()
    paths = [flip_entry(node) for node in cluster.nodes]
    for node in cluster.nodes:
        act(node, "start_scrub")
    wait_removed(paths)
    for node in cluster.nodes:
        assert scrub(node)["damage"] == []
    for node in cluster.nodes:
        node.kill()
    cluster.start()
    cluster.leader()
    assert {read(node, "t").num_rows for node in cluster.nodes} == {len(ROWS)}


def test_a_single_node_keeps_the_intact_entries_of_a_damaged_segment(make_cluster):
    (node,) = make_cluster(size=1, flags=FAST).nodes
    write(node, "t", ROWS)
    path = oldest_segment(node)
    flip(path, 70)
    (damage,) = scrub(node)["damage"]
    assert path.name in damage and not path.exists()
    assert not list(node.data_directory.glob("snapshots/*[0-9]"))
    node.kill()
    node.start()
    assert read(node, "t").equals(ROWS)


@pytest.mark.slow
def test_a_log_is_abandoned_only_if_a_quorum_has_intact_logs(make_cluster):
    cluster = make_cluster(flags=FAST)
    write(cluster.leader(), "t", ROWS)
    cluster.wait_applied()
    node, other = cluster.followers()
    # The lease keeps a snapshot from replacing the damaged entry.
    act(node, "retain_log", {"archive": "behind", "index": 1})
    path, _ = flip_entry(node), flip_entry(other)
    assert scrub(node)["damaged_files"] == 1
    assert path.exists() and "restarting" not in node.process.output()
    scrub(other)
    act(node, "start_scrub")
    wait_until(lambda: "regained its vote" in node.process.output(), 120, "the node rejoins")
    assert read(node, "t").equals(ROWS)


def test_files_that_compaction_removes_are_not_damaged(make_cluster):
    cluster = make_cluster(
        size=1, flags=["--scrub-bytes-per-second", "300000", "--scrub-interval-ms", "1", "--snapshot-distance", "3"]
    )
    (node,) = cluster.nodes
    store(cluster, "t")
    first = act(node, "scrub")["passes"]

    def compact():
        write(node, "t", ROWS[:10])
        act(node, "compact", {"table": "t"})
        return act(node, "scrub")["passes"] >= first + 3

    wait_until(compact, 120, "three passes")
    assert metric(node, "scrub_damaged_files") == 0


def test_a_pass_and_its_age_survive_a_restart(make_cluster):
    cluster = make_cluster(size=1, flags=FAST)
    (node,) = cluster.nodes
    store(cluster, "t")
    assert act(node, "scrub")["age_ms"] is None
    change(node, "scrub_bytes_per_second", 0)
    assert "turned off" in scrub_command(node).stderr
    assert "scrubbing is off" in scrub_command(node, "--status").stdout

    change(node, "scrub_bytes_per_second", 1)
    act(node, "start_scrub")
    wait_until((node.data_directory / "scrub").exists, 60, "the position of the pass")
    assert act(node, "scrub")["current"]["files"] == 1
    node.kill()
    node.start()
    resumed = wait_until(lambda: act(node, "scrub")["last"], 60, "the rest of the pass")
    assert resumed["files"] < scrub(node)["files"]

    node.kill()
    node.start()
    wait_until(lambda: act(node, "scrub")["age_ms"] is not None, 60, "the stored age")
    assert metric(node, "scrub_age_seconds") >= 0 and metric(node, "scrub_passes") == 0
