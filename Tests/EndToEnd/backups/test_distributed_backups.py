"""Backups, log archives and restores of clusters whose shards are on subsets of the nodes."""

import json
import os
import subprocess
from contextlib import contextmanager

import pyarrow as pa
import pytest
from pyarrow import flight
from rig import placement
from rig.client import act, connected, create_table, drop_table, read, read_system, write
from rig.processes import Process, binary, wait_until
from rig.security import SecureCluster
from rig.shards import partitioned

COLUMNS = pa.schema([("id", pa.int64()), ("text", pa.utf8())])
KEYED = partitioned(COLUMNS, "id")


def marble(*arguments, **environment):
    line = [binary("marble"), *map(str, arguments)]
    done = subprocess.run(line, check=False, capture_output=True, text=True, timeout=120, env=os.environ | environment)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def put(node, table, model, ids, text, operation="upsert"):
    """Writes one batch to a table and to its model, and returns the batch's index."""
    rows = pa.table({"id": list(ids), "text": [f"{text} {each}" for each in ids]}, schema=COLUMNS)
    if operation == "delete":
        rows = rows.select(["id"])
        for each in ids:
            del model[table][each]
    else:
        model.setdefault(table, {}).update((each, f"{text} {each}") for each in ids)
    return write(node, table, rows, operation)[0]["index"]


def copy_of(model):
    return {table: dict(rows) for table, rows in model.items()}


def assert_rows(nodes, model):
    for node in nodes:
        for table, expected in model.items():
            rows = read(node, table)
            assert sorted(zip(rows["id"].to_pylist(), rows["text"].to_pylist(), strict=True)) == sorted(
                expected.items()
            )


def compact(cluster, table):
    """Moves a table's rows into files."""
    act(cluster.nodes[0], "compact", {"table": table})

    def has_files(node):
        return any(file["table"] == table for file in read_system(node, "sstables").to_pylist())

    wait_until(lambda: all(map(has_files, cluster.nodes)), 60, "the table is compacted")


def back_up(directory, node):
    """Returns the manifest of a new, verified backup."""
    name = marble("backup", directory, "--endpoint", node.endpoint).split()[1]
    assert "are intact" in marble("verify", directory)
    return json.loads((directory / name / "manifest.json").read_text())


def file_names(manifest):
    return [file["name"] for table in manifest["tables"] for file in table["files"]]


def files_on(node):
    return {path.name for path in (node.data_directory / "tables").iterdir()}


def restore(make_cluster, directory, name, *flags):
    cluster = make_cluster(start=False, size=1, cluster_id=name, flags=placement.FLAGS)
    marble("restore", directory, "--data-dir", cluster.nodes[0].data_directory, "--cluster-id", name, *flags)
    return cluster.start()


def archive_command(directory, node):
    return [binary("marble"), "archive", directory, "--endpoint", node.endpoint, "--every", "1"]


def last_archived(directory):
    return max((int(path.name.split("-")[1]) for path in directory.glob("log/*")), default=0)


@contextmanager
def archiving(directory, node):
    """Runs `marble archive`, and yields a function that waits until an entry is archived."""

    def wait_for(index):
        def is_archived():
            assert process.alive, process.output()
            return last_archived(directory) >= index

        wait_until(is_archived, 60, f"entry {index} is archived")

    process = Process(archive_command(directory, node), directory.parent / "archive.log")
    try:
        yield wait_for
        assert process.terminate() == 0, process.output()
    finally:
        process.kill()
    assert "missing" not in process.output()


def read_log(node, first, last):
    request = {"system": "log", "from": first, "limit": last - first + 1}
    with connected(node) as client:
        return client.do_get(flight.Ticket(json.dumps(request)), flight.FlightCallOptions(timeout=60)).read_all()


def start_with_single_replicas(make_cluster):
    """Three nodes with the table `rows`. The first keeps its log, and the others soon discard theirs."""
    cluster = make_cluster(start=False, flags=[*placement.FLAGS, "--shard-replicas", "1"])
    for node in cluster.nodes[1:]:
        node.flags = ["--snapshot-distance", "10"]
    placement.distribute(cluster.start(), 3)
    create_table(cluster.nodes[0], "rows", KEYED, ["id"])
    return cluster


def write_until_released(node, model):
    """Writes until the first pieces may be discarded, and returns the indexes of the batches."""
    indexes = []

    def is_released():
        indexes.append(put(node, "rows", model, range(200), f"batch {len(indexes)}"))
        release_count = indexes[-1] - indexes[0] + 1 - len(indexes)
        return release_count >= 3 and len(indexes) >= 60

    wait_until(is_released, 60, "the pieces are released")
    return indexes


def test_a_lease_on_one_node_retains_the_pieces_on_all_and_lost_pieces_are_a_gap(make_cluster, tmp_path):
    first, directory, model = start_with_single_replicas(make_cluster).nodes[0], tmp_path / "backups", {}
    back_up(directory, first)
    act(first, "retain_log", {"archive": "only-one-node", "index": placement.applied_index(first)})
    start, *_, end = write_until_released(first, model)
    assert read_log(first, start, end)["index"].to_pylist() == list(range(start, end + 1))
    act(first, "retain_log", {"archive": "only-one-node", "index": end})

    def is_discarded():
        # Nodes discard released pieces only when they trim their logs.
        put(first, "rows", model, range(200), "later")
        return start not in read_log(first, start, start)["index"].to_pylist()

    wait_until(is_discarded, 60, "the first pieces are discarded")
    end = put(first, "rows", model, range(200), "last")
    assert act(first, "status")["groups"][0]["first_index"] <= start
    archive = Process(archive_command(directory, first), tmp_path / "archive.log")
    try:
        wait_until(lambda: last_archived(directory) >= end, 60, "the archive continues after the gap")
        assert archive.terminate() != 0
    finally:
        archive.kill()
    assert f"entries {start} to " in archive.output() and "are missing from the archive" in archive.output()


@pytest.mark.slow
def test_an_archive_continues_across_a_split_and_the_restored_shards_spread_again(make_cluster, tmp_path):
    single_replicas = ["--shard-replicas", "1"]
    cluster = make_cluster(size=1, flags=[*placement.FLAGS, *single_replicas])
    # Five nodes begin with 10 shards, which split at the sixth node.
    placement.distribute(cluster, 5)
    first, directory, model = cluster.nodes[0], tmp_path / "backups", {}
    create_table(first, "rows", KEYED, ["id"])
    put(first, "rows", model, range(200), "in the backup")
    back_up(directory, first)

    def write_more():
        count = len(model["rows"])
        return put(first, "rows", model, range(count - 10, count + 10), f"after {count}")

    def is_split():
        write_more()
        return placement.ShardMap.of(first, "rows").split_count == 1

    with archiving(directory, first) as wait_for:
        wait_for(write_more())
        placement.join(cluster)
        wait_until(is_split, 180, "the shards are split")
        index = write_more()
        wait_for(index)
    cluster.stop()

    replayed = restore(make_cluster, directory, "replayed", "--at-index", index)
    placement.change_setting(replayed, "shard_replicas", 1)
    placement.join(replayed, flags=single_replicas)
    assert [node["replicas"] for node in placement.wait_settled(replayed)["nodes"]] == [10, 10]
    assert_rows(replayed.nodes, model)


def test_nodes_fetch_shards_with_their_own_credentials(make_cluster, tmp_path):
    cluster, directory, model = SecureCluster(tmp_path / "secure"), tmp_path / "backups", {}
    cluster.flags += [*placement.FLAGS, "--shard-replicas", "1"]
    with cluster:
        placement.distribute(cluster, 3)
        first = cluster.nodes[0]
        create_table(first, "rows", KEYED, ["id"])
        index = put(first, "rows", model, range(1000), "secret")
        compact(cluster, "rows")
        assert read_log(first, index, index)["payload"][0].as_py().count(b"secret") == 1000
        with connected(first, cluster.access_of("reader")) as client:
            changes = client.do_get(flight.Ticket('{"changes": "rows", "after": 0, "follow": false}')).read_all()
            assert sorted(changes["id"].to_pylist()) == list(range(1000))
            with pytest.raises(flight.FlightUnauthorizedError, match="needs the role admin"):
                client.do_get(flight.Ticket(f"raft.file/1/0/{min(files_on(cluster.nodes[1]))}")).read_all()
        with connected(first, cluster.access_of("admin")) as client:
            for ticket in ("marble.changes/", "marble.backup_sections/", "marble.pieces/"):
                with pytest.raises(flight.FlightUnauthorizedError, match="needs the role peer"):
                    client.do_get(flight.Ticket(ticket)).read_all()
            with pytest.raises(flight.FlightUnauthorizedError, match="needs the role peer"):
                list(client.do_action(flight.Action("marble.hold_changes", b"")))
        flags = ["--endpoint", first.endpoint, "--tls-root", cluster.authority.root]
        marble("backup", directory, *flags, MARBLE_TOKEN=cluster.tokens["admin"])
    assert_rows(restore(make_cluster, directory, "restored").nodes, model)


@pytest.fixture
def empty_cluster(distributed_cluster):
    """The shared cluster, without the tables of other tests."""
    leader = distributed_cluster.leader()
    for table in act(leader, "tables")["tables"]:
        drop_table(leader, table["name"])
    return distributed_cluster


def test_a_backup_through_any_node_is_complete_and_incremental(distributed_cluster, make_cluster, tmp_path):
    nodes, directory, model = distributed_cluster.nodes, tmp_path / "backups", {}
    create_table(nodes[0], "keyed", KEYED, ["id"])
    create_table(nodes[0], "unkeyed", partitioned(COLUMNS))
    put(nodes[0], "ordinary", model, range(100), "ordinary")
    put(nodes[1], "keyed", model, range(5000), "in files")
    compact(distributed_cluster, "keyed")
    put(nodes[2], "keyed", model, range(4000, 6000), "in memory")
    put(nodes[3], "keyed", model, range(0, 6000, 7), "", "delete")
    for number, node in enumerate(nodes):
        put(node, "unkeyed", model, range(number * 100, number * 100 + 100), "unkeyed")

    first = back_up(directory, nodes[4])
    counts = {table["name"]: table["rows"] for table in first["tables"]}
    assert {table: counts[table] for table in model} == {table: len(rows) for table, rows in model.items()}
    assert set(file_names(first)) - files_on(nodes[4])
    copied = {path.name: path.stat().st_mtime_ns for path in (directory / "tables").iterdir()}
    assert sorted(copied) == sorted(file_names(first))

    put(nodes[0], "keyed", model, range(6000, 6500), "later", "insert")
    second = back_up(directory, nodes[1])
    assert sorted(file_names(second)) == sorted(copied)
    assert {path.name: path.stat().st_mtime_ns for path in (directory / "tables").iterdir()} == copied

    # The flag rewrites the snapshot, which has shards from several nodes.
    restored = restore(make_cluster, directory, "restored", "--suspend-expiry")
    assert act(restored.nodes[0], "status")["expiry_suspended"]
    assert_rows(restored.nodes, model)
    put(restored.nodes[0], "keyed", model, range(6400, 7000), "restored")
    assert_rows(restored.nodes, model)


def memtable_scale(node):
    return next(each["value"] for each in act(node, "metrics")["metrics"] if each["name"] == "table_memtable_scale")


def test_a_restored_cluster_without_partitioned_tables_resets_the_memtable_scale(empty_cluster, make_cluster, tmp_path):
    node, directory = empty_cluster.nodes[0], tmp_path / "backups"
    wait_until(lambda: memtable_scale(node) > 1, 90, "the memtables are scaled")
    assert back_up(directory, node)["tables"] == []
    restored = restore(make_cluster, directory, "restored").nodes[0]
    wait_until(lambda: memtable_scale(restored) == 1, 30, "the scale is reset")


def test_every_node_returns_the_same_inlined_log(distributed_cluster, table):
    nodes, model = distributed_cluster.nodes, {}
    create_table(nodes[0], table, KEYED, ["id"])
    first = put(nodes[0], table, model, range(3000), "x" * 1000)
    for key in range(0, 800, 20):
        put(nodes[key % 3], table, model, [key], "single")
    put(nodes[3], table, model, range(3000, 3500), "inserted", "insert")
    last = put(nodes[4], table, model, range(100), "", "delete")
    distributed_cluster.wait_applied()
    log, *others = (read_log(node, first, last) for node in nodes)
    assert log["index"].to_pylist() == list(range(first, last + 1))
    writes = [row for row in log.to_pylist() if row["table"] == table]
    assert [(row["kind"], row["rows"]) for row in writes] == [
        ("upsert", 3000),
        *[("upsert", 1)] * 40,
        ("insert", 500),
        ("delete", 100),
    ]
    assert writes[0]["payload"].count(b"x" * 1000) == 3000
    assert all(other == log for other in others)


def test_a_file_that_no_node_has_is_not_found(distributed_cluster):
    with connected(distributed_cluster.nodes[0]) as client, pytest.raises(KeyError, match="no node has"):
        client.do_get(flight.Ticket("raft.file/1/0/t1-s99-r1-0-00000000.arrow")).read_all()


@pytest.mark.slow
def test_a_table_that_was_partitioned_online_is_backed_up(distributed_cluster, make_cluster, tmp_path):
    nodes, directory, model = distributed_cluster.nodes, tmp_path / "backups", {}
    create_table(nodes[0], "online", COLUMNS, ["id"])
    put(nodes[0], "online", model, range(5000), "in files")
    compact(distributed_cluster, "online")
    back_up(directory, nodes[0])
    with archiving(directory, nodes[3]) as wait_for:
        put(nodes[0], "online", model, range(4900, 5100), "ordinary")
        act(nodes[1], "alter_table", {"table": "online", "partition_by": "id"})
        put(nodes[2], "online", model, range(0, 5000, 50), "", "delete")
        index, at_index = put(nodes[2], "online", model, range(5050, 5200), "partitioned"), copy_of(model)
        wait_for(put(nodes[2], "online", model, range(100), "later"))
    names = file_names(back_up(directory, nodes[4]))
    assert len(set(names)) == len(names)
    assert_rows(restore(make_cluster, directory, "restored").nodes, model)
    assert_rows(restore(make_cluster, directory, "replayed", "--at-index", index).nodes, at_index)


@pytest.mark.slow
def test_a_backup_of_three_nodes_is_restored_into_five(make_cluster, tmp_path):
    old, directory, model = make_cluster(), tmp_path / "backups", {}
    create_table(old.nodes[0], "rows", KEYED, ["id"])
    put(old.nodes[0], "rows", model, range(5000), "in files")
    compact(old, "rows")
    put(old.nodes[0], "rows", model, range(4000, 6000), "in memory")
    back_up(directory, old.nodes[1])
    old.stop()

    restored = restore(make_cluster, directory, "restored")
    placement.join(restored, 4)
    balance = placement.wait_settled(restored)
    assert all(len(shard["holders"]) == 3 for shard in balance["shards"])
    assert sorted(node["replicas"] for node in balance["nodes"]) == [7, 7, 7, 7, 8]
    put(restored.nodes[4], "rows", model, range(5500, 6500), "restored")
    assert_rows(restored.nodes, model)


@pytest.mark.slow
def test_the_archive_continues_across_moves_a_split_and_a_failure(make_cluster, tmp_path):
    cluster = make_cluster(flags=[*placement.FLAGS, "--snapshot-distance", "50"])
    first, directory, model = cluster.nodes[0], tmp_path / "backups", {}
    create_table(first, "rows", KEYED, ["id"])
    put(first, "rows", model, range(5000), "in files")
    compact(cluster, "rows")
    back_up(directory, first)

    def write_more():
        start = max(model["rows"]) + 1
        put(first, "rows", model, range(start - 100, start + 50), f"before {start}")
        put(first, "rows", model, range(start + 50, start + 100), "inserted", "insert")
        return put(first, "rows", model, range(start - 150, start - 140), "", "delete")

    def is_split_and_settled():
        write_more()
        balance = placement.balance_of(first)
        return balance["shard_count"] == 24 and placement.is_settled(balance, range(1, 8))

    with archiving(directory, first) as wait_for:
        for _ in range(4):
            placement.join(cluster)
            write_more()
        wait_until(is_split_and_settled, 180, "the shards are split and balanced")
        cluster.nodes[4].kill()
        index, at_index = write_more(), copy_of(model)
        wait_for(write_more())

    back_up(directory, cluster.nodes[6])
    cluster.stop()

    replayed = restore(make_cluster, directory, "replayed", "--at-index", index)
    assert_rows(replayed.nodes, at_index)
    put(replayed.nodes[0], "rows", at_index, range(1000), "replayed")
    assert_rows(replayed.nodes, at_index)
    replayed.stop()

    restored = restore(make_cluster, directory, "restored")
    placement.join(restored, 4)
    assert placement.wait_settled(restored)["shard_count"] == 24
    put(restored.nodes[3], "rows", model, range(1000), "restored")
    assert_rows(restored.nodes, model)


def test_a_backup_continues_when_nodes_that_supply_it_fail(empty_cluster, make_cluster, tmp_path):
    cluster = empty_cluster
    first, directory, model = cluster.nodes[0], tmp_path / "backups", {}
    # Uncompressed, so that the backup takes several seconds.
    create_table(first, "rows", KEYED.with_metadata({**KEYED.metadata, b"marble.compression": b"none"}), ["id"])
    put(first, "rows", model, range(6000), "x" * 1000)
    compact(cluster, "rows")
    command = [binary("marble"), "backup", directory, "--endpoint", first.endpoint, "--rate", "1"]
    backup = Process(command, tmp_path / "backup.log")
    try:
        wait_until(lambda: list(directory.glob("tables/*.arrow")), 60, "the first file is copied")
        for node in cluster.nodes[3:]:
            node.kill()
        assert backup.wait(120) == 0, backup.output()
    finally:
        backup.kill()
        for node in cluster.nodes:
            if not node.running:
                wait_until(node.start().is_serving, 60, "the node serves again")
    assert "are intact" in marble("verify", directory)
    assert_rows(restore(make_cluster, directory, "restored").nodes, model)
