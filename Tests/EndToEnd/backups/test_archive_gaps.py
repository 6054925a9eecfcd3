"""Nodes retain their log for a running archiver, and a gap never goes unnoticed."""

import contextlib
import signal

import pytest
from data import EVENTS, events
from rig.client import act, create_table, read, write
from rig.commands import try_marble
from rig.processes import Process, binary, wait_until

SNAPSHOTS = ["--snapshot-distance", "10"]


def group(node):
    return act(node, "status")["groups"][0]


def metric(node, name):
    values = [each["value"] for each in act(node, "metrics")["metrics"] if each["name"] == name]
    return values[0] if values else None


def archived(directory):
    return max((int(path.name.split("-")[1]) for path in directory.glob("log/*.arrow")), default=0)


@contextlib.contextmanager
def archiving(cluster, directory):
    """Backs up an empty table, and runs an archiver that has reported to every node."""
    node = cluster.nodes[0]
    create_table(node, "events", EVENTS)
    at_node = ["--endpoint", node.endpoint]
    assert try_marble("backup", directory, *at_node).returncode == 0
    command = [binary("marble"), "archive", directory, *at_node, "--every", "1"]
    process = Process(command, directory.parent / "archive.log")
    try:
        process.wait_for_line("archiving the log")
        wait_until(
            lambda: all(metric(each, "archive_lag_seconds") is not None for each in cluster.nodes),
            30,
            "the archiver has reported",
        )
        yield process
    finally:
        process.kill()


@pytest.mark.parametrize("size", [pytest.param(1, marks=pytest.mark.slow), 3])
def test_a_burst_is_retained_until_the_archiver_has_it(make_cluster, tmp_path, size):
    cluster, directory = make_cluster(size=size, flags=SNAPSHOTS), tmp_path / "backups"
    node = cluster.nodes[-1]
    with archiving(cluster, directory) as archiver:
        archiver.signal(signal.SIGSTOP)
        for first in range(0, 200, 20):
            write(node, "events", [events(id, 1) for id in range(first, first + 20)])
        cluster.wait_applied()
        last = group(node)["commit_index"]
        wait_until(lambda: metric(node, "raft_snapshots_made_total") > 1, 30, "snapshots")
        if size > 1:
            # The archiver's own node fails, so the entries must come from another one.
            cluster.nodes[0].kill()
        archiver.signal(signal.SIGCONT)
        wait_until(lambda: archived(directory) >= last, 60, "the burst is archived")
        wait_until(lambda: group(node)["first_index"] > 100, 30, "the log is trimmed again")
        assert archiver.terminate() == 0, archiver.output()
    assert try_marble("verify", directory).returncode == 0

    restored = make_cluster(start=False, size=1, cluster_id="new")
    target = ["--data-dir", restored.nodes[0].data_directory, "--cluster-id", "new"]
    assert try_marble("restore", directory, "--at-index", last, *target).returncode == 0
    restored.start()
    assert read(restored.nodes[0], "events").to_pylist() == events(0, 200).to_pylist()


def test_a_gap_beyond_the_limit_is_reported_until_a_backup_closes_it(make_cluster, tmp_path):
    cluster = make_cluster(size=1, flags=[*SNAPSHOTS, "--archive-log-bytes", str(1 << 20)])
    node, directory = cluster.nodes[0], tmp_path / "backups"
    create_table(node, "rewritten", EVENTS, ["id"])

    def overflow():
        start = group(node)["commit_index"]

        def is_trimmed():
            write(node, "rewritten", [events(0, 2000)] * 15)
            return group(node)["first_index"] > start + 10

        wait_until(is_trimmed, 60, "the node discards entries beyond the limit")

    with archiving(cluster, directory) as archiver:
        archiver.signal(signal.SIGSTOP)
        overflow()
        archiver.signal(signal.SIGCONT)
        archiver.wait_for_line("are missing from the archive")
        wait_until(lambda: metric(node, "archive_missing_entries") > 0, 30, "the gap is reported")
        verified = try_marble("verify", directory, "--allow-closed-gaps")
        assert verified.returncode == 1
        assert "all later points in time cannot be restored" in verified.stdout
        assert "has a gap; run marble backup" in verified.stderr

        newest = try_marble("backup", directory, "--endpoint", node.endpoint).stdout.split()[1]
        wait_until(lambda: metric(node, "archive_missing_entries") == 0, 30, "the gap is closed")
        assert "has a gap before a later backup" in try_marble("verify", directory).stderr
        assert try_marble("verify", directory, "--allow-closed-gaps").returncode == 0
        assert try_marble("verify", directory, newest).returncode == 0

        archiver.signal(signal.SIGSTOP)
        overflow()
        archiver.signal(signal.SIGCONT)
        assert archiver.terminate() == 1
        assert "are missing; run marble backup" in archiver.output()


def test_the_time_of_the_last_backup_survives_a_restart(make_cluster, tmp_path):
    node = make_cluster(size=1).nodes[0]
    name = "backup_last_success_timestamp_seconds"
    assert metric(node, name) is None
    before = act(node, "status")["unix_time_ms"] // 1000
    assert try_marble("backup", tmp_path / "backups", "--endpoint", node.endpoint).returncode == 0
    recorded = metric(node, name)
    assert before <= recorded <= act(node, "status")["unix_time_ms"] / 1000
    node.kill()
    node.start()
    assert metric(node, name) == recorded


def test_a_lease_and_its_metrics_survive_a_restart_of_the_node(make_cluster, tmp_path):
    cluster, directory = make_cluster(size=1, flags=SNAPSHOTS), tmp_path / "backups"
    node = cluster.nodes[0]
    with archiving(cluster, directory) as archiver:
        archiver.signal(signal.SIGSTOP)
        node.terminate()
        node.start()
        assert metric(node, "archive_lag_seconds") > 0
        for first in range(0, 100, 20):
            write(node, "events", [events(id, 1) for id in range(first, first + 20)])
        wait_until(lambda: metric(node, "raft_snapshots_made_total") > 1, 30, "snapshots")
        last = group(node)["commit_index"]
        archiver.signal(signal.SIGCONT)
        wait_until(lambda: archived(directory) >= last, 60, "the burst is archived")
        assert archiver.terminate() == 0, archiver.output()
    assert try_marble("verify", directory).returncode == 0
