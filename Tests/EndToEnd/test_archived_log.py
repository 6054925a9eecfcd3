"""States between backups, made of one and the archived log."""

import re
import shutil
import signal
import subprocess
from datetime import datetime, timedelta
from time import sleep

import pytest
from data import EVENTS, events
from rig import sparse_files
from rig.client import act, create_table, read, write
from rig.commits import last_archived
from rig.processes import Process, binary, free_ports, wait_until


def marble(*arguments):
    return subprocess.run(
        [binary("marble"), *map(str, arguments)],
        check=True,
        capture_output=True,
        text=True,
        timeout=120,
    ).stdout


def test_a_state_between_backups_is_restored_from_the_archived_log(make_cluster, tmp_path):
    cluster = make_cluster(size=1, cluster_id="old")
    node, directory = cluster.nodes[0], tmp_path / "backups"
    create_table(node, "events", EVENTS)
    write(node, "events", events(0, 10))
    at_node = ["--endpoint", node.endpoint]
    marble("backup", directory, *at_node)
    archive = [binary("marble"), "archive", directory, *at_node, "--every", "1"]
    process = Process(archive, tmp_path / "archive.log")
    write(node, "events", events(10, 10))
    index = act(node, "status")["groups"][0]["commit_index"]
    write(node, "events", events(20, 10))

    wait_until(lambda: last_archived(directory) > index, 30, "entries are archived")
    process.signal(signal.SIGTERM)
    assert process.wait(30) == 0, process.output()
    assert "can be restored" in marble("verify", directory)

    wrong = [
        binary("marble"),
        "restore",
        directory,
        "--data-dir",
        tmp_path / "wrong",
        "--cluster-id",
        "x",
    ]
    malformed = "--at requires an ISO 8601 time"
    for time, message in (
        ("2026-02-30T00:00:00Z", malformed),
        ("2026-12-23T23:75:10Z", malformed),
        ("2026-12-23 23:10", malformed),
        ("1999-01-01T00:00:00Z", "no backup from before"),
    ):
        refused = subprocess.run(
            [*wrong, "--at", time], check=False, capture_output=True, text=True, timeout=30
        )
        assert refused.returncode != 0, time
        assert message in refused.stderr

    restored = make_cluster(start=False, size=1, cluster_id="restored")
    data = restored.nodes[0].data_directory
    new = ["--data-dir", data, "--cluster-id", "restored"]
    marble("restore", directory, *new, "--at-index", index)
    restored.start()
    assert read(restored.nodes[0], "events").num_rows == 20
    write(restored.nodes[0], "events", events(20, 5))
    assert read(restored.nodes[0], "events")["id"].to_pylist() == list(range(25))


def test_the_log_of_a_cluster_that_went_back_is_kept_apart(make_cluster, tmp_path):
    cluster = make_cluster(size=1)
    node, directory = cluster.nodes[0], tmp_path / "backups"
    create_table(node, "events", EVENTS)
    write(node, "events", events(0, 10))
    node.terminate()
    sparse_files.copy_tree(node.data_directory, tmp_path / "copy")
    node.start()
    at_node = ["--endpoint", node.endpoint]
    marble("backup", directory, *at_node)
    archive = [binary("marble"), "archive", directory, *at_node, "--every", "1"]
    process = Process(archive, tmp_path / "archive.log")
    for first in range(10, 50, 10):
        write(node, "events", events(first, 10))
    end = act(node, "status")["groups"][0]["commit_index"]
    wait_until(lambda: last_archived(directory) >= end, 30, "entries are archived")
    node.terminate()
    shutil.rmtree(node.data_directory)
    shutil.move(tmp_path / "copy", node.data_directory)
    node.start()
    assert process.wait(60) != 0
    assert "into a new location" in process.output()
    for first in range(100, 200, 10):
        write(node, "events", events(first, 10))
    assert act(node, "status")["groups"][0]["commit_index"] > end
    for command in (archive, [binary("marble"), "backup", directory, *at_node]):
        refused = subprocess.run(command, check=False, capture_output=True, text=True, timeout=60)
        assert refused.returncode != 0
        assert f"at or before entry {end}," in refused.stderr
    marble("backup", tmp_path / "new", *at_node)


def test_an_archive_waits_for_its_node(make_cluster, tmp_path):
    cluster = make_cluster(size=1)
    node, directory = cluster.nodes[0], tmp_path / "backups"
    create_table(node, "events", EVENTS)
    marble("backup", directory, "--endpoint", node.endpoint)
    node.terminate()
    archive = [binary("marble"), "archive", directory, "--endpoint", node.endpoint, "--every", "1"]
    process = Process(archive, tmp_path / "archive.log")
    backup = [binary("marble"), "backup", directory, "--endpoint", node.endpoint]
    late = Process(backup, tmp_path / "backup.log")
    for waiting in (process, late):
        waiting.wait_for_line("retrying")
    node.start()
    # The archive begins after the newest backup, which could otherwise contain the write.
    process.wait_for_line("archiving the log")
    write(node, "events", events(0, 10))
    assert late.wait(60) == 0, late.output()
    wait_until(lambda: list(directory.glob("log/*")), 30, "entries are archived")
    assert process.output().count("retrying") == 1
    node.terminate()
    wait_until(lambda: process.output().count("retrying") == 2, 30, "it waits again")
    resumed = process.output().count("resuming")
    node.start()
    wait_until(lambda: process.output().count("resuming") > resumed, 30, "it resumes again")
    process.signal(signal.SIGTERM)
    assert process.wait(30) == 0, process.output()


@pytest.mark.parametrize("count", [2, pytest.param(3, marks=pytest.mark.slow)])
def test_an_archive_waits_for_its_directory_and_leaves_no_gap(make_cluster, tmp_path, count):
    node = make_cluster(size=1, cluster_id="archived").nodes[0]
    directory, away = tmp_path / "backups", tmp_path / "away"
    create_table(node, "events", EVENTS)
    at_node = ["--endpoint", node.endpoint]
    archive = [binary("marble"), "archive", directory, *at_node, "--every", "1"]
    process = Process(archive, tmp_path / "archive.log")
    process.wait_for_line("the location has no backups")
    assert not directory.exists()
    marble("backup", directory, *at_node)
    process.wait_for_line("archiving the log")

    def wait_archived(what):
        index = act(node, "status")["groups"][0]["commit_index"]
        wait_until(
            lambda: any(int(path.name.split("-")[1]) >= index for path in directory.glob("log/*.arrow")), 30, what
        )

    def nothing():
        pass

    def another_file():
        directory.write_text("not mounted")

    def another_place():
        marble("backup", directory, *at_node)

    for number, replace in enumerate([nothing, another_place, another_file][:count]):
        write(node, "events", events(number * 30, 10))
        wait_archived("entries are archived")
        directory.rename(away)
        replace()
        write(node, "events", events(number * 30 + 10, 10))
        wait_until(
            lambda number=number: process.output().count("directory is unavailable") > number,
            30,
            "it says that the directory is away",
        )
        write(node, "events", events(number * 30 + 20, 10))
        assert directory.exists() == (replace != nothing)
        assert not (directory / "log").exists()
        if directory.exists():
            directory.rename(tmp_path / f"replaced {number}")
        away.rename(directory)
        wait_archived("what came meanwhile is archived")
    assert process.output().count("retrying") == count + 1

    # One that was killed while the directory was away, and started again before it was back.
    directory.rename(away)
    write(node, "events", events(90, 10))
    process.kill()
    process = Process(archive, tmp_path / "second archive.log")
    process.wait_for_line("the location has no backups")
    away.rename(directory)
    wait_archived("the rest is archived")
    process.signal(signal.SIGTERM)
    assert process.wait(30) == 0, process.output()
    listed = marble("backup", directory, "--list")
    assert "can be restored: entries" in listed
    assert "cannot be replayed" not in listed


@pytest.mark.slow
def test_the_time_before_an_archive_began_is_told(make_cluster, tmp_path):
    node, directory = make_cluster(size=1, cluster_id="late").nodes[0], tmp_path / "backups"
    create_table(node, "events", EVENTS)
    at_node = ["--endpoint", node.endpoint]
    marble("backup", directory, *at_node)
    write(node, "events", events(0, 10))
    # Less than that is no matter.
    sleep(6)
    archive = [binary("marble"), "archive", directory, *at_node, "--every", "1"]
    process = Process(archive, tmp_path / "archive.log")
    wait_until(lambda: list(directory.glob("log/*.arrow")), 30, "entries are archived")
    process.signal(signal.SIGTERM)
    assert process.wait(30) == 0, process.output()
    listed = marble("backup", directory, "--list")
    told, end = re.search(r"(the log was not being archived from \S+ to (\S+)):", listed).groups()
    before = datetime.fromisoformat(end) - timedelta(seconds=1)
    refused = subprocess.run(
        [binary("marble"), "restore", directory, "--data-dir", tmp_path / "data"]
        + ["--cluster-id", "new", "--at", before.strftime("%Y-%m-%dT%H:%M:%SZ")],
        check=False,
        capture_output=True,
        text=True,
        timeout=30,
    )
    assert refused.returncode == 1
    assert told in refused.stderr


def test_an_archive_that_waits_can_be_stopped(tmp_path):
    endpoint = f"127.0.0.1:{free_ports(1)[0]}"
    archive = [binary("marble"), "archive", tmp_path / "backups", "--endpoint", endpoint]
    process = Process(archive, tmp_path / "archive.log")
    process.wait_for_line("retrying")
    process.signal(signal.SIGTERM)
    assert process.wait(30) == 0, process.output()
