"""Backups, archives and restores when files are damaged, options are wrong, or the cluster changes."""

import base64
import contextlib
import os
import re
import shutil
import subprocess
from datetime import datetime, timedelta, timezone

import pyarrow as pa
import pytest
from data import EVENTS, events
from rig import sparse_files
from rig.client import Access, act, create_table, read, write
from rig.cluster import Cluster
from rig.processes import Process, binary, wait_until

UNSHARE = ["unshare", "--map-root-user", "--mount"]


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("cluster"), size=1) as cluster:
        yield cluster.nodes[0]


def marble(*arguments, code=0):
    """Returns standard output and standard error."""
    command = [binary("marble"), *map(str, arguments)]
    done = subprocess.run(command, check=False, capture_output=True, text=True, timeout=50)
    assert done.returncode == code, done.stdout + done.stderr
    return done.stdout + done.stderr


def back_up(node, directory, *flags):
    output = marble("backup", directory, "--endpoint", node.endpoint, *flags)
    return re.search(r"^backup (\S+)", output, re.MULTILINE)[1]


@contextlib.contextmanager
def archiver(node, directory, *flags):
    command = [binary("marble"), "archive", directory, "--endpoint", node.endpoint, *flags]
    process = Process(command, directory.parent / "archive.log")
    try:
        process.wait_for_line("archiving the log")
        yield process
    finally:
        process.kill()


def archive(node, directory, *flags):
    """Archives all committed entries, and returns the last index."""
    with archiver(node, directory, *flags) as process:
        assert process.terminate() == 0, process.output()
        return int(re.search(r"archived up to entry (\d+)", process.output())[1])


def corrupt(path):
    content = bytearray(path.read_bytes())
    content[len(content) // 2] ^= 1
    path.write_bytes(content)


def names(directory):
    return {path.parent.name for path in directory.glob("*/manifest.json")}


def new_key(tmp_path):
    (tmp_path / "key").write_bytes(base64.b64encode(os.urandom(32)))
    return ["--key-file", tmp_path / "key"]


def into(data_directory):
    return ["--data-dir", data_directory, "--cluster-id", "new"]


def test_a_corrupt_encrypted_segment_blocks_neither_backups_nor_the_archiver(node, table, tmp_path):
    directory, key = tmp_path / "backups", new_key(tmp_path)
    back_up(node, directory, *key)
    write(node, table, events(0, 10))
    archive(node, directory, *key)
    (segment,) = directory.glob("log/*")
    corrupt(segment)

    newest = back_up(node, directory, *key)
    archive(node, directory, *key)
    assert newest in marble("backup", directory, "--list", *key)
    assert "damaged: log/" in marble("verify", directory, *key, code=1)
    marble("verify", directory, newest, *key)


def test_an_unreadable_backup_neither_counts_as_kept_nor_loses_its_log(node, table, tmp_path):
    directory = tmp_path / "backups"
    oldest, good, damaged = (back_up(node, directory) for _ in range(3))
    manifest = directory / damaged / "manifest.json"
    content = manifest.read_bytes()
    corrupt(manifest)
    write(node, table, events(0, 10))
    index = archive(node, directory)
    newest = back_up(node, directory, "--keep", 2)
    assert names(directory) == {good, damaged, newest} and oldest not in names(directory)

    marble("backup", directory, "--remove", good)
    manifest.write_bytes(content)
    marble("restore", directory, "--at-index", index, *into(tmp_path / "data"))


def test_an_earlier_backup_and_the_log_replace_a_corrupt_one(node, table, make_cluster, tmp_path):
    directory = tmp_path / "backups"
    earlier = back_up(node, directory)
    write(node, table, events(0, 10))
    archive(node, directory)
    later = back_up(node, directory)
    write(node, table, events(10, 10))
    index = archive(node, directory)
    assert f"specify --at-index {index}" in marble("restore", directory, *into(tmp_path / "data"))

    corrupt(next((directory / later).glob("snapshot-*")))
    restored = make_cluster(start=False, size=1, cluster_id="new")
    restore = ["restore", directory, "--at-index", index, *into(restored.nodes[0].data_directory)]
    assert "select it with --backup" in marble(*restore, code=1)
    marble(*restore, "--backup", earlier)
    restored.start()
    assert read(restored.nodes[0], table).to_pylist() == events(0, 20).to_pylist()


@pytest.mark.parametrize(
    "loss, is_encrypted",
    [("manifest", False), ("folder", True), pytest.param("manifest", True, marks=pytest.mark.slow)],
)
def test_a_complete_backup_that_is_lost_fails_until_it_is_removed(node, tmp_path, loss, is_encrypted):
    directory, key = tmp_path / "backups", new_key(tmp_path) if is_encrypted else []
    older, lost = back_up(node, directory, *key), back_up(node, directory, *key)
    if loss == "folder":
        shutil.rmtree(directory / lost)
    else:
        for path in (directory / lost).iterdir():
            # Encrypted names don't reveal which file is the manifest.
            if is_encrypted or path.name == "manifest.json":
                path.unlink()
    damage = f"damaged: {lost}/manifest.json is missing"
    assert damage in marble("verify", directory, *key, code=1)
    marble("verify", directory, older, *key)
    assert re.search(rf"^{lost} +damaged", marble("backup", directory, "--list", *key), re.MULTILINE)
    restore = ["restore", directory, *key, *into(tmp_path / "data")]
    assert "although the backup was complete" in marble(*restore, code=1)
    marble(*restore, "--backup", older)

    # The lost backup neither displaces the older one, nor is it cleaned up like an interrupted one.
    output = marble("backup", directory, "--endpoint", node.endpoint, "--keep", 2, *key)
    assert f"the backup {lost} is unreadable" in output
    assert (directory / older).exists()
    assert damage in marble("verify", directory, *key, code=1)
    marble("backup", directory, *key, "--remove", lost)
    marble("verify", directory, *key)


def test_a_backup_without_a_completion_record_gets_one_from_the_next_backup(node, tmp_path):
    directory = tmp_path / "backups"
    earlier = back_up(node, directory)
    # Releases up to 0.4.0 write no records.
    shutil.rmtree(directory / "complete")
    marble("verify", directory)
    back_up(node, directory)
    (directory / earlier / "manifest.json").unlink()
    assert f"{earlier}/manifest.json is missing" in marble("verify", directory, code=1)


def test_an_old_backup_that_a_script_prunes_causes_only_a_warning(node, tmp_path):
    directory = tmp_path / "backups"
    oldest = back_up(node, directory)
    back_up(node, directory)
    shutil.rmtree(directory / oldest)
    warning = f"the old backup {oldest} was deleted by another program"
    assert warning in marble("verify", directory)
    assert warning in marble("backup", directory, "--endpoint", node.endpoint)
    assert "warning" not in marble("verify", directory)


@pytest.mark.parametrize("is_encrypted", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_an_archive_that_has_lost_its_newest_segment_has_a_gap(node, table, tmp_path, is_encrypted):
    directory, key = tmp_path / "backups", new_key(tmp_path) if is_encrypted else []
    back_up(node, directory, *key)
    first = archive(node, directory, *key)
    kept = set(directory.glob("log/*"))
    write(node, table, events(0, 10))
    last = archive(node, directory, *key)
    for path in set(directory.glob("log/*")) - kept:
        path.unlink()
    gap = f"entries {first + 1} to {last} are missing"
    assert gap in marble("verify", directory, *key, code=1)
    assert gap in marble("restore", directory, *key, *into(tmp_path / "data"))
    # The node still has the entries.
    archive(node, directory, *key)
    marble("verify", directory, *key)


def test_a_time_is_understood_completely_or_rejected(node, tmp_path):
    directory = tmp_path / "backups"
    name = back_up(node, directory)
    # The earliest time that a backup restores.
    start = datetime.strptime(name[:18], "%Y-%m-%dT%H%M%S%z") + timedelta(seconds=2)
    for number, offset in enumerate([0, 330, -180]):
        time = start.astimezone(timezone(timedelta(minutes=offset))).isoformat()
        marble("restore", directory, "--at", time, *into(tmp_path / str(number)))
    restore = ["restore", directory, *into(tmp_path / "data"), "--at"]
    assert "ends before the target" in marble(*restore, f"{start:%FT%T}.5Z", code=1)
    for suffix in ("Z+02:00", "Z PST", ""):
        assert "--at requires" in marble(*restore, f"{start:%FT%T}{suffix}", code=64)


def test_only_the_temporary_files_of_backups_are_removed(node, tmp_path):
    directory = tmp_path / "backups"
    back_up(node, directory)
    foreign, own = directory / "notes/draft.tmp", directory / "tables/t1.arrow.part"
    for path in (foreign, own):
        path.parent.mkdir(exist_ok=True)
        path.write_text("text")
    back_up(node, directory)
    assert (foreign.exists(), own.exists()) == (True, False)


def test_a_location_is_repaired_with_the_files_of_another_one(node, tmp_path):
    directory, donor, key = tmp_path / "backups", tmp_path / "donor", new_key(tmp_path)
    back_up(node, directory, *key)
    (directory / "backups.json").unlink()
    assert "backups.json is missing" in marble("verify", directory, *key, code=1)
    back_up(node, donor, *key)
    for name in ("backups.json", "encryption.json"):
        shutil.copy(donor / name, directory)
    marble("verify", directory, *key)


def test_a_location_of_a_later_release_is_not_modified(node, tmp_path):
    (tmp_path / "backups.json").write_text('{"cluster_id": "test-cluster", "version": 2}')
    assert "later release" in marble("backup", tmp_path, "--endpoint", node.endpoint, code=1)
    assert names(tmp_path) == set()


def test_endpoints_of_different_clusters_are_rejected(node, make_cluster, tmp_path):
    other = make_cluster(size=1, cluster_id="other").nodes[0]
    endpoints = f"{node.endpoint},{other.endpoint}"
    output = marble("backup", tmp_path / "backups", "--endpoint", endpoints, code=1)
    assert "specify nodes of one cluster" in output


@pytest.mark.parametrize("has_archive", [False, True])
def test_a_backup_is_not_continued_by_the_log_of_a_rolled_back_cluster(
    make_cluster, tmp_path, has_archive
):
    node, directory = make_cluster(size=1).nodes[0], tmp_path / "backups"
    create_table(node, "events", EVENTS)
    if has_archive:
        back_up(node, directory)
        archive(node, directory)
    node.terminate()
    sparse_files.copy_tree(node.data_directory, tmp_path / "copy")
    node.start()
    write(node, "events", events(0, 1))
    name = back_up(node, directory)
    node.kill()
    node.wipe()
    shutil.move(tmp_path / "copy", node.data_directory)
    node.start()
    write(node, "events", [events(id, 1) for id in range(100, 110)])

    if has_archive:
        # The archive ends before the rollback, so the archiver cannot notice it.
        index = archive(node, directory)
        assert f"does not continue {name}" in marble("verify", directory, code=1)
        restore = ["restore", directory, "--at-index", index, *into(tmp_path / "data")]
        assert "does not continue" in marble(*restore, code=1)
    else:
        assert "has diverged" in marble("archive", directory, "--endpoint", node.endpoint, code=1)


def test_an_archiver_whose_token_is_revoked_exits(make_cluster, tmp_path):
    access, directory = tmp_path / "access-list", tmp_path / "backups"
    for role in ("admin", "peer", "reader"):
        command = [binary("marble"), "token", role, "--role", role, "--file", access]
        (tmp_path / role).write_bytes(subprocess.check_output(command))
    flags = ["--auth-tokens-path", access, "--auth-peer-token-path", tmp_path / "peer"]
    cluster = make_cluster(start=False, size=1, flags=flags)
    cluster.access = Access(token=(tmp_path / "admin").read_text().strip())
    (node,) = cluster.start().nodes
    back_up(node, directory, "--token-file", tmp_path / "admin")
    with archiver(node, directory, "--token-file", tmp_path / "reader") as process:
        lines = access.read_text().splitlines(keepends=True)
        access.write_text("".join(line for line in lines if "reader" not in line))
        assert process.wait(45) == 1
        assert "token" in process.output().splitlines()[-1]


@pytest.mark.skipif(
    subprocess.run([*UNSHARE, "true"], check=False).returncode != 0,
    reason="needs a mount namespace for a small disk",
)
def test_a_replay_onto_a_full_disk_fails(make_cluster, tmp_path):
    node, directory = make_cluster(size=1).nodes[0], tmp_path / "backups"
    back_up(node, directory)
    write(node, "large", pa.record_batch({"value": [os.urandom(2 << 20)]}))
    # The replay of this entry writes a table file.
    act(node, "compact", {"table": "large"})
    index = archive(node, directory)
    disk = tmp_path / "disk"
    disk.mkdir()
    script = 'mount -t tmpfs -o size=1m tmpfs "$0" && exec "$@"'

    def restore(*options):
        command = [*UNSHARE, "sh", "-c", script, disk, binary("marble"), "restore", directory, *options, *into(disk)]
        return subprocess.run(command, check=False, capture_output=True, text=True, timeout=50)

    done = restore()
    assert done.returncode == 0, f"the backup alone must fit: {done.stderr}"
    done = restore("--at-index", str(index))
    assert (done.returncode, "No space left on device" in done.stderr) == (1, True), done.stderr


def test_a_lost_volume_is_diagnosed_and_replaced_as_on_kubernetes(make_cluster):
    cluster = make_cluster()
    leader, (pod, _) = cluster.leader(), cluster.followers()
    at_leader = ["--endpoint", leader.endpoint]
    write(leader, "events", events(0, 10))

    def restart(*environment):
        cluster.launcher = ["env", *environment]
        pod.start()
        wait_until(pod.is_serving, 30, "the pod is ready")

    def votes():
        metrics = act(pod, "metrics")["metrics"]
        return next(each["value"] for each in metrics if each["name"] == "raft_voter") == 1

    pod.kill()
    pod.wipe()
    restart()
    assert not votes()
    assert re.search(rf"PROBLEM .*node {pod.number} ", marble("doctor", *at_leader, code=2))

    pod.kill()
    pod.wipe()
    restart(f"MARBLE_JOIN={leader.endpoint}")
    marble("members", "replace", pod.number, 4, *at_leader)
    pod.terminate()
    restart()
    wait_until(votes, 30, "the pod votes")
    assert act(pod, "status")["node_id"] == 4
    assert read(pod, "events").num_rows == 10
