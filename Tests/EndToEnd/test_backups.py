"""Backups of a cluster that works on, their proof, and new clusters made of them."""

import filecmp
import json
import os
import random
import re
import shutil
import signal
import subprocess
import threading

import pyarrow as pa
import pytest
from data import EVENTS, all_types, events
from pyarrow import flight
from rig.client import (
    TIMEOUT,
    act,
    connected,
    create_table,
    keyed,
    read,
    read_system,
    write,
)
from rig.cluster import Cluster
from rig.processes import Process, binary, free_ports, wait_until
from rig.table_files import compact

# Each has one file. A backup requests a file of more than 1 MiB only after it has copied the previous one.
TABLES_IN_FILES = ("rows", "more rows", "last rows")
SCHEMA = pa.schema(
    [
        pa.field("id", pa.int64(), metadata={"unit": "one"}),
        ("text", pa.string()),
        ("filler", pa.binary()),
    ],
    metadata={"source": "a test"},
)
ROWS = 500


def marble(*arguments, check=True):
    done = subprocess.run(
        [binary("marble"), *map(str, arguments)],
        check=False,
        capture_output=True,
        text=True,
        timeout=120,
    )
    assert done.returncode == 0 or not check, done.stderr
    return done


def rows(first, version, byte_count=ROWS):
    ids = range(first, first + ROWS)
    # Incompressible, because tests depend on the size of the files.
    source = random.Random(version)
    fillers = [source.randbytes(byte_count // ROWS) for _ in ids]
    return pa.table([list(ids), [f"row {id} of {version}" for id in ids], fillers], schema=SCHEMA)


def back_up(cluster, directory, *flags, node=0):
    """Makes a backup, and returns its name, its entry, and what the command says of its size."""
    said = marble("backup", directory, "--endpoint", cluster.nodes[node].endpoint, *flags).stdout
    name = re.search(r"^backup (\S+) of the cluster \"test-cluster\"$", said, re.MULTILINE)[1]
    return name, said


def manifest(directory, name):
    return json.loads((directory / name / "manifest.json").read_text())


def files(directory):
    return {path.name: path.stat().st_ino for path in (directory / "tables").glob("*.arrow")}


class Counter(threading.Thread):
    """Writes the numbers from 0 on to two tables in turns, one by one."""

    def __init__(self, node):
        super().__init__(daemon=True)
        self.node = node
        self.acknowledged = 0
        self.stopping = threading.Event()

    def run(self):
        with connected(self.node) as client:
            streams = [
                client.do_put(flight.FlightDescriptor.for_path(name), EVENTS, TIMEOUT)
                for name in ("counted first", "counted second")
            ]
            while not self.stopping.is_set():
                for writer, reader in streams:
                    writer.write_batch(events(self.acknowledged, 1))
                    reader.read()
                self.acknowledged += 1
            for writer, _ in streams:
                writer.close()


@pytest.fixture(
    scope="module",
    params=[pytest.param(5 << 18, id="small"), pytest.param(40 << 20, id="large", marks=pytest.mark.slow)],
)
def file_bytes(request):
    """The size of each table file."""
    return request.param


@pytest.fixture
def slowly(file_bytes):
    """The flags with which a file takes more than a second."""
    return ["--rate", str(file_bytes * 4 // 5 >> 20)]


@pytest.fixture(scope="module")
def filled(file_bytes, tmp_path_factory):
    """Tables with rows in files, of which some were overwritten, and with all types in memory."""
    with Cluster(tmp_path_factory.mktemp("cluster")) as cluster:
        node = cluster.nodes[0]
        create_table(node, "types", all_types().schema, ["id"])
        create_table(node, "empty", keyed(EVENTS, "name", "id"), ["name", "id"])
        for name in ("counted first", "counted second"):
            create_table(node, name, EVENTS)
        for name in TABLES_IN_FILES:
            create_table(node, name, SCHEMA, ["id"])
            write(node, name, rows(0, 1, file_bytes))
            compact(cluster, name, ROWS)
        write(node, "rows", rows(ROWS - 10, 2))
        write(node, "types", all_types())
        yield cluster


@pytest.fixture(scope="module")
def kept(filled, tmp_path_factory):
    """A directory with a backup, which no test changes."""
    directory = tmp_path_factory.mktemp("kept") / "backups"
    back_up(filled, directory)
    return directory


@pytest.fixture
def backups(kept, tmp_path):
    """The same for one test, which replaces files instead of changing them."""
    return shutil.copytree(kept, tmp_path / "backups", copy_function=os.link)


def described(node):
    return read_system(node, "tables").drop(["rows"]).sort_by("table")


def test_a_cluster_under_writes_is_backed_up_and_a_new_one_made_of_it(
    filled, make_cluster, tmp_path
):
    node = filled.nodes[0]
    options = {"session": "a client", "sequence": 7}
    with connected(node) as client:
        writer, reader = client.do_put(flight.FlightDescriptor.for_path("once"), EVENTS, TIMEOUT)
        writer.write_with_metadata(events(0, 3), json.dumps(options).encode())
        reader.read()
        writer.close()
    counter = Counter(node)
    counter.start()
    wait_until(lambda: counter.acknowledged > 20, 30, "numbers are written")
    before = counter.acknowledged
    name, _ = back_up(filled, tmp_path / "backups", node=1)
    wait_until(lambda: counter.acknowledged > before + 20, 30, "more numbers are written")
    counter.stopping.set()
    counter.join(30)

    restored = make_cluster(start=False, size=1, cluster_id="restored")
    data = restored.nodes[0].data_directory
    marble("restore", tmp_path / "backups", "--data-dir", data, "--cluster-id", "restored")
    restored.start().add()
    restored.wait_applied()
    counts = {}
    for each in restored.nodes:
        assert described(each).equals(described(node))
        for table in (*TABLES_IN_FILES, "types", "empty", "once"):
            assert read(each, table).equals(read(node, table), check_metadata=True)
        for table in ("counted first", "counted second"):
            ids = read(each, table)["id"].to_pylist()
            assert ids == list(range(len(ids)))
            counts[table] = len(ids)
    # One entry for both tables: not before the backup began, and not after its end.
    assert before <= counts["counted second"] <= counts["counted first"] < counter.acknowledged
    assert counts["counted first"] - counts["counted second"] <= 1
    tables = {
        table["name"]: table["rows"] for table in manifest(tmp_path / "backups", name)["tables"]
    }
    assert tables["counted first"] == counts["counted first"]

    # A client that didn't hear of its write sends it again.
    with connected(restored.nodes[1]) as client:
        writer, reader = client.do_put(flight.FlightDescriptor.for_path("once"), EVENTS, TIMEOUT)
        writer.write_with_metadata(events(0, 3), json.dumps(options).encode())
        reader.read()
        writer.close()
    assert read(restored.nodes[0], "once").num_rows == 3
    write(restored.nodes[0], "rows", rows(0, 3))
    assert read(restored.nodes[1], "rows").num_rows == 2 * ROWS - 10


def test_a_killed_backup_goes_on_and_the_next_one_copies_what_is_new(filled, file_bytes, slowly, tmp_path):
    directory = tmp_path / "backups"
    slow = ["backup", directory, "--endpoint", filled.nodes[0].endpoint, *slowly]
    process = Process([binary("marble"), *slow], tmp_path / "backup.log")
    wait_until(lambda: files(directory), 60, "a file is copied")
    process.kill()
    copied = files(directory)
    assert "no complete backup" in marble("verify", directory, check=False).stderr
    first, _ = back_up(filled, directory)
    # The same files on the disk, not the same again.
    assert copied.items() <= files(directory).items()
    assert len(files(directory)) > len(copied)

    before = files(directory)
    write(filled.nodes[0], "counted first", events(10**6, 1))
    second, said = back_up(filled, directory, "--keep", "2")
    assert files(directory) == before
    new = directory / second / f"snapshot-{manifest(directory, second)['index']}"
    size = next(new.parent.glob(new.name + "-*")).stat().st_size
    assert size < file_bytes
    assert re.search(r"of which [\d.]+ (B|KiB|MiB) are new$", said, re.MULTILINE)
    listed = marble("backup", directory, "--list").stdout.splitlines()
    assert [line.split()[0] for line in listed] == ["BACKUP", first, second]
    third, said = back_up(filled, directory, "--keep", "1")
    assert said.splitlines()[-2:] == [f"removed {first}", f"removed {second}"]
    assert "are intact" in marble("verify", directory).stdout
    assert "no backup" in marble("backup", directory, "--remove", first, check=False).stderr
    marble("backup", directory, "--remove", third)
    assert not files(directory)


def test_a_backup_fails_when_its_directory_goes_away(filled, slowly, tmp_path):
    directory, away = tmp_path / "backups", tmp_path / "away"
    slow = ["backup", directory, "--endpoint", filled.nodes[0].endpoint, *slowly]
    process = Process([binary("marble"), *slow], tmp_path / "backup.log")
    wait_until(lambda: files(directory), 60, "a file is copied")
    directory.rename(away)
    assert process.wait(60) == 1, process.output()
    assert f"{directory}: the backup directory is unavailable" in process.output()
    assert not directory.exists()
    away.rename(directory)
    copied = files(directory)
    back_up(filled, directory)
    assert copied.items() <= files(directory).items()
    assert "are intact" in marble("verify", directory).stdout


def test_damage_is_found_refused_and_mended_by_the_next_backup(filled, backups, tmp_path):
    (name,) = (path.parent.name for path in backups.glob("*/manifest.json"))
    paths = {
        table["name"]: backups / "tables" / file["name"]
        for table in manifest(backups, name)["tables"]
        for file in table["files"]
    }
    flipped, missing = paths["rows"], paths["more rows"]
    content = bytearray(flipped.read_bytes())
    content[len(content) // 3] ^= 4
    flipped.unlink()
    flipped.write_bytes(content)
    missing.unlink()
    verified = marble("verify", backups, check=False)
    assert verified.returncode == 1
    assert (
        f"tables/{flipped.name} is corrupt; tables: rows; backups: {name}"
        in verified.stdout
    )
    assert f"tables/{missing.name} is missing; tables: more rows; backups: {name}" in verified.stdout
    data = tmp_path / "data"
    refused = marble(
        "restore", backups, "--data-dir", data, "--cluster-id", "restored", check=False
    )
    assert refused.returncode == 1
    assert flipped.name in refused.stderr
    # What a refused restore has left is no node's directory.
    endpoint = f"127.0.0.1:{free_ports(1)[0]}"
    serve = ["serve", "--endpoint", endpoint, "--nodes", endpoint, "--data-dir", data]
    started = marble(*serve, "--cluster-id", "restored", check=False)
    assert "run marble restore again" in started.stderr
    back_up(filled, backups)
    assert "are intact" in marble("verify", backups).stdout
    marble("restore", backups, "--data-dir", data, "--cluster-id", "restored")
    again = marble("restore", backups, "--data-dir", data, "--cluster-id", "restored", check=False)
    assert "is not empty" in again.stderr


def test_an_encrypted_backup_tells_nothing_and_is_restored_with_its_key(filled, kept, tmp_path):
    directory, key, data = tmp_path / "backups", tmp_path / "key", tmp_path / "data"
    at_node = ["--endpoint", filled.nodes[0].endpoint]
    missing = marble("backup", directory, "--key-file", key, *at_node, check=False)
    command = re.search(r"generate a key with: (.*)$", missing.stderr, re.MULTILINE)[1]
    subprocess.run(["sh", "-c", command], check=True)
    back_up(filled, directory, "--key-file", key)
    _, said = back_up(filled, directory, "--key-file", key)
    assert re.search(r"of which [\d.]+ (B|KiB|MiB) are new$", said, re.MULTILINE)
    for path in directory.rglob("*"):
        assert ".arrow" not in path.name
        assert path.is_dir() or b"row 1 of 1" not in path.read_bytes()
    assert "are intact" in marble("verify", directory, "--key-file", key).stdout
    assert "specify its key with --key-file" in marble("verify", directory, check=False).stderr
    plain = marble("backup", kept, "--list", "--key-file", key, check=False)
    assert "is not encrypted" in plain.stderr
    restore = ["restore", directory, "--data-dir", data, "--cluster-id", "restored"]
    marble(*restore, "--key-file", key)
    # Files of the same name have the same rows.
    names = [path.name for path in (kept / "tables").glob("*.arrow")]
    assert names
    assert filecmp.cmpfiles(kept / "tables", data / "tables", names, shallow=False)[0] == names


def test_a_restored_node_does_not_mix_with_the_old_cluster(filled, kept, tmp_path):
    data = tmp_path / "data"
    same = marble(
        "restore", kept, "--data-dir", data, "--cluster-id", filled.cluster_id, check=False
    )
    assert "--cluster-id must differ" in same.stderr
    marble("restore", kept, "--data-dir", data, "--cluster-id", "restored")
    endpoint = f"127.0.0.1:{free_ports(1)[0]}"
    serve = ["serve", "--endpoint", endpoint, "--data-dir", data]
    old = marble(*serve, "--nodes", endpoint, "--cluster-id", filled.cluster_id, check=False)
    assert 'belongs to cluster "restored"' in old.stderr
    joining = [*serve, "--join", filled.nodes[0].endpoint, "--cluster-id", "restored"]
    assert "bootstraps a new cluster" in marble(*joining, check=False).stderr


def test_a_full_disk_is_named_and_the_copied_files_stay(filled, file_bytes, tmp_path):
    directory = tmp_path / "backups"
    directory.mkdir()
    script = (
        f'mount -t tmpfs -o size={2 * file_bytes} tmpfs "$1" || exit 77; '
        '"$0" backup "$1" --endpoint "$2"; code=$?; ls "$1/tables"; exit $code'
    )
    done = subprocess.run(
        ["unshare", "--map-root-user", "--mount", "sh", "-c", script]
        + [binary("marble"), directory, filled.nodes[0].endpoint],
        check=False,
        capture_output=True,
        text=True,
        timeout=120,
    )
    if done.returncode == 77 or done.stderr.startswith("unshare:"):
        pytest.skip("this machine allows no mounts of one's own")
    assert done.returncode == 1
    assert re.search(r"^marble: error: .*No space left on device; free space", done.stderr)
    assert ".arrow" in done.stdout


def test_a_backup_survives_the_node_that_it_is_copied_from(filled, slowly, tmp_path):
    directory = tmp_path / "backups"
    slow = ["backup", directory, "--endpoint", filled.nodes[2].endpoint, *slowly]
    process = Process([binary("marble"), *slow], tmp_path / "backup.log")
    wait_until(lambda: files(directory), 60, "a file is copied")
    filled.nodes[2].process.signal(signal.SIGKILL)
    filled.nodes[2].process.wait()
    assert process.wait(60) == 0, process.output()
    filled.nodes[2].start()
    assert "are intact" in marble("verify", directory).stdout
    assert act(filled.nodes[0], "status")
