"""Shards on subsets of the nodes: clusters that grow, shrink, restart and lose nodes keep every row."""

import json
import os
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import ledgers
import numpy as np
import pyarrow as pa
import pytest
from data import EVENTS, events
from rig import placement, sparse_files
from rig.client import act, drop_table, keyed, read, status_of, write
from rig.placement import balance_of, wait_settled
from rig.processes import wait_until
from rig.releases import rows_as_json
from rig.shards import partitioned
from rig.table_files import compact_fully

FLAGS = [*placement.FLAGS, "--snapshot-distance", "100"]
FIRST_SHARD_COUNT, REPLICAS = 12, 3
BULK_ROWS = 60_000


def bulk_rows():
    """Rows that nothing changes, so that they move in table files."""
    values = np.random.default_rng(1).integers(0, 2**62, BULK_ROWS)
    table = pa.table({"id": np.arange(BULK_ROWS), "value": values})
    return table.replace_schema_metadata(partitioned(keyed(table.schema, "id")).metadata)


def start_with_bulk_rows(make_cluster, flags=FLAGS, size=3):
    """Nodes that have the table `bulk` in files."""
    cluster = make_cluster(size=size, flags=flags)
    write(cluster.nodes[0], "bulk", bulk_rows())
    compact_fully(cluster, "bulk", BULK_ROWS)
    return cluster


def assert_all_rows(cluster, ledger):
    """Compares every row and row count on every node. Each node reads its own copies, so all replicas are compared."""
    counts = {"bulk": BULK_ROWS, ledgers.TABLE: len(ledger.rows)}
    bulk = bulk_rows()
    for node in placement.running(cluster):
        ledgers.assert_rows(read(node, ledgers.TABLE), ledger.rows, node)
        assert read(node, "bulk").columns == bulk.columns, f"node {node.number}"
        listed = {each["name"]: each["rows"] for each in act(node, "tables")["tables"]}
        assert {name: listed[name] for name in counts} == counts, f"node {node.number}"

    def are_reported():
        balance = balance_of(cluster.leader())
        by_shard = sum(each["rows"] or 0 for each in balance["shards"])
        by_node = sum(each["rows"] or 0 for each in balance["nodes"] if each["state"] == "live")
        return (by_shard, by_node) == (sum(counts.values()), REPLICAS * sum(counts.values()))

    wait_until(are_reported, 30, "balance reports every row once per shard, and once per replica")


def assert_even(balance):
    live = [each for each in balance["nodes"] if each["state"] == "live"]
    for kind, total in (("replicas", REPLICAS * balance["shard_count"]), ("leaders", balance["shard_count"])):
        counts = [each[kind] for each in live]
        assert sum(counts) == total and max(counts) - min(counts) <= 1, (kind, counts)


def replicas(balance):
    return [each["replicas"] for each in balance["shards"]]


def restart(*nodes):
    for node in nodes:
        node.kill()
    for node in nodes:
        node.start(wait=False)
    for node in nodes:
        node.wait_ready()


def wait_for_a_move(cluster):
    """Returns a move that is in progress."""

    def running_move():
        moves = balance_of(cluster.leader())["moves"]
        return next((each for each in moves if each["state"] != "planned" and each["to"] is not None), None)

    return wait_until(running_move, 60, "a shard is being moved")


@pytest.mark.slow
@pytest.mark.parametrize("size", [7, 10])
def test_a_cluster_grows_and_shrinks_under_load_and_kills(make_cluster, size):
    cluster = start_with_bulk_rows(make_cluster)
    with ledgers.writing(cluster) as ledger:
        joined = placement.join(cluster, size - 3)
        restart(placement.node_with_id(cluster, wait_for_a_move(cluster)["to"]))
        ledger.wait_for_progress()
        restart(cluster.leader())
        grown = wait_settled(cluster, 240)
        assert grown["shard_count"] > FIRST_SHARD_COUNT
        assert_even(grown)
        ledger.wait_for_progress()
        for node in cluster.nodes:
            assert read(node, "bulk").columns == bulk_rows().columns, f"node {node.number}"

        with ThreadPoolExecutor(1) as pool:
            removal = pool.submit(placement.remove, cluster, *joined)
            wait_for_a_move(cluster)
            restart(cluster.leader())
            removal.result()
        shrunk = wait_settled(cluster)
    assert replicas(shrunk) == [[1, 2, 3]] * grown["shard_count"]
    assert_all_rows(cluster, ledger)


def test_the_first_new_nodes_receive_only_their_own_shards(make_cluster):
    cluster = start_with_bulk_rows(make_cluster)
    leader = cluster.leader()
    wait_until(lambda: all(each["rows"] for each in balance_of(leader)["nodes"]), 30, "the nodes have reported")
    act(leader, "pause_balance")
    joined = [cluster.add(through=leader, wait=False) for _ in range(2)]
    for node in joined:
        node.wait_ready()
        wait_until(node.is_serving, 60, "the new node serves clients")
        assert read(node, "bulk").columns == bulk_rows().columns
        assert not list((node.data_directory / "tables").rglob("*.arrow"))
    log = leader.process.output()
    assert log.index("shards are placed") < log.index("learner")


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has a nice value per thread")
def test_flushes_yield_to_requests(make_cluster):
    pid = start_with_bulk_rows(make_cluster, size=1).nodes[0].process.pid
    nice = {}
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with suppress(OSError):
            nice[(thread / "comm").read_text().strip()] = os.getpriority(os.PRIO_PROCESS, int(thread.name))
    usual = os.getpriority(os.PRIO_PROCESS, pid)
    assert (nice["marble-apply"], nice["marble-seal"]) == (usual, min(usual + 5, 19))


@pytest.mark.parametrize("size", [4, pytest.param(5, marks=pytest.mark.slow)])
def test_moves_free_disk_space_and_survive_a_restart_of_all_nodes(make_cluster, size):
    def file_bytes(node):
        total = 0
        for each in (node.data_directory / "tables").rglob("*"):
            try:
                total += each.stat().st_size if each.is_file() else 0
            except FileNotFoundError:
                continue
        return total

    cluster = start_with_bulk_rows(make_cluster)
    whole = wait_until(lambda: min(map(file_bytes, cluster.nodes)), 30, "the table has files")
    placement.distribute(cluster, size)
    share = REPLICAS / size
    wait_until(
        lambda: all(abs(file_bytes(node) / whole - share) < 0.2 for node in cluster.nodes),
        60,
        f"every node has about {share:.0%} of {whole} bytes",
    )
    before = balance_of(cluster.leader())
    with ledgers.writing(cluster) as ledger:
        restart(*cluster.nodes)
        ledger.wait_for_progress()
    assert replicas(wait_settled(cluster)) == replicas(before)
    assert_all_rows(cluster, ledger)


@pytest.mark.slow
@pytest.mark.parametrize("changes_placement", [False, True])
def test_a_replica_that_was_down_past_the_start_of_the_logs_copies_its_shards(make_cluster, changes_placement):
    """A later placement keeps the node from replacing its shards' logs at once, so it misses pieces of the steady writes."""
    cluster = start_with_bulk_rows(make_cluster)
    before = placement.distribute(cluster, 4)
    absent, others = cluster.nodes[-1], cluster.nodes[:-1]

    def groups_of_others():
        return [group for node in others for group in status_of(node, 30)["groups"]]

    with ledgers.writing(cluster) as ledger:
        absent.kill()
        ends = {}
        for group in groups_of_others():
            ends[group["group"]] = max(ends.get(group["group"], 0), group["last_index"])

        def are_trimmed():
            ledger.raise_failure()
            write(others[0], "filler", [events(0, 1).cast(keyed(EVENTS, "id"))] * 50)
            return all(group["first_index"] > ends[group["group"]] + 1 for group in groups_of_others())

        wait_until(are_trimmed, 90, "the logs of the root and of all shards are trimmed")
        rows = bulk_rows().slice(0, 3000)
        write(others[0], "steady", rows)
        if changes_placement:
            write(others[0], "steady", rows)
            act(others[0], "pause_balance")
            act(others[0], "resume_balance")
        absent.start(wait=False)

        def has_caught_up():
            write(others[0], "steady", rows)
            with suppress(*placement.CALL_ERRORS):
                return placement.is_settled(balance_of(absent), [node.number for node in cluster.nodes])
            return False

        wait_until(has_caught_up, 90, "the node holds its shards while all of them are written")
        drop_table(others[0], "steady")
        after = wait_settled(cluster)
    assert replicas(after) == replicas(before)
    assert_all_rows(cluster, ledger)


@pytest.mark.slow
def test_the_replicas_of_a_lost_node_are_rebuilt(make_cluster):
    cluster = start_with_bulk_rows(make_cluster, [*FLAGS, "--repair-after-ms", "3000"])
    before = placement.distribute(cluster, 4)
    lost = cluster.nodes[0]
    assert any(lost.number in each for each in replicas(before))
    with ledgers.writing(cluster) as ledger:
        lost.kill()
        lost.wipe()
        repaired = wait_settled(cluster)
    assert replicas(repaired) == [[2, 3, 4]] * before["shard_count"]
    assert_all_rows(cluster, ledger)


@pytest.mark.slow
def test_partitioned_tables_of_a_released_directory_are_distributed(make_cluster, tmp_path):
    sparse_files.extract(Path(__file__).parents[1] / "released/77b5527.tar.xz", tmp_path / "released")
    expected = json.loads((tmp_path / "released/expected.json").read_text())
    cluster = make_cluster(start=False, cluster_id="released", flags=FLAGS)
    cluster.directory.mkdir(parents=True)
    for node in cluster.nodes:
        (tmp_path / f"released/node-{node.number}").rename(node.data_directory)
    cluster.start()
    placement.join(cluster)
    assert_even(wait_settled(cluster))
    for node in cluster.nodes[0], cluster.nodes[3]:
        assert {table: rows_as_json(node, table) for table in expected} == expected, f"node {node.number}"

    # Deletes find the rows only if keys still hash to the shards that the release chose.
    for table, key in (("by_key", ["id"]), ("by_name", ["name", "id"])):
        keys = read(cluster.nodes[3], table, columns=key).combine_chunks().replace_schema_metadata()
        assert [each["rows"] for each in write(cluster.nodes[2], table, keys, "delete")] == [len(expected[table])]
        assert read(cluster.nodes[0], table).num_rows == 0


def test_small_upserts_share_commits_only_with_group_commit(make_cluster):
    cluster = make_cluster(size=1, flags=[*placement.FLAGS, "--shard-replicas", "1"])
    placement.distribute(cluster, 2)
    for is_grouped, count in (False, 210), (True, 700):
        table = f"grouped_{is_grouped}"
        schema = partitioned(keyed(pa.schema([("id", pa.int64()), ("value", pa.int64())]), "id"))
        schema = schema.with_metadata({**schema.metadata, "marble.group_commit": json.dumps(is_grouped)})
        batches = [pa.record_batch([[number % 7], [number]], schema=schema) for number in range(count)]
        indexes = [each["index"] for each in write(cluster.nodes[1], table, batches)]
        assert len(indexes) == len(batches) and indexes == sorted(indexes)
        assert (len(set(indexes)) < len(indexes)) == is_grouped
        for node in cluster.nodes:
            assert read(node, table).to_pydict() == {"id": list(range(7)), "value": list(range(count - 7, count))}
