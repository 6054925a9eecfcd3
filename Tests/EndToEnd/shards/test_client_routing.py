"""The action `shard_map`, and the Swift client that routes by it."""

import base64
import contextlib
import json
import subprocess

import pyarrow as pa
import pytest
from chaos.clients import SCHEMA
from rig import placement
from rig.client import act, create_table, read, write
from rig.placement import ShardMap
from rig.processes import binary, wait_until
from rig.shards import partitioned


@contextlib.contextmanager
def swift_client(node, table):
    """Yields a function that has a `MarbleDatabase`, which knows only this node, perform an operation."""
    command = [binary("marble-bench"), "registers"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:

        def perform(operation, key=0, value=None):
            row = {"key": key, "value": value}
            request = {"endpoints": [node.endpoint], "table": table, "operation": operation, "row": row}
            print(json.dumps(request), file=process.stdin, flush=True)
            answer = json.loads(process.stdout.readline())
            assert "code" not in answer, answer
            return [(each["key"], each["value"]) for each in answer["rows"]]

        yield perform


def create_registers(cluster, table, count):
    create_table(cluster.nodes[0], table, partitioned(SCHEMA, "key"), ["key"])
    write(cluster.nodes[0], table, pa.record_batch([range(count), range(count)], schema=SCHEMA))


def callees(cluster, method, calls):
    """The number of calls of a method while a function runs, by the ID of each node that receives any."""

    def counts():
        return {
            node.number: sum(
                each["value"]
                for each in act(node, "metrics")["metrics"]
                if each["name"] == "flight_server_calls_total" and each["labels"]["method"] == method
            )
            for node in placement.running(cluster)
        }

    before = counts()
    calls()
    return {number: count - before[number] for number, count in counts().items() if count > before[number]}


def test_the_map_names_the_nodes_that_store_a_key(distributed_cluster, table):
    cluster = distributed_cluster
    create_registers(cluster, table, 500)
    balance = placement.wait_settled(cluster)
    for node in cluster.nodes:
        found = act(node, "shard_map", {"table": table})
        assert (found["node_id"], found["distributed"], found["table"]) == (node.number, True, table)
        assert (found["primary_key"], found["partition_by"]) == (["key"], ["key"])
        assert pa.ipc.read_schema(pa.py_buffer(base64.b64decode(found["schema"]))).equals(SCHEMA)
        assert [each["client_endpoint"] for each in found["nodes"]] == [each.endpoint for each in cluster.nodes]
        assert len({each["incarnation"] for each in found["nodes"]} - {None}) == len(cluster.nodes)
        assert found["shards"] == [{"shard": each["shard"], "nodes": each["replicas"]} for each in balance["shards"]]
    shard_map = ShardMap.of(cluster.nodes[0], table)
    for shard in range(shard_map.shard_count):
        rows = read(cluster.nodes[0], table, shards=[shard], shard_count=shard_map.shard_count)
        assert rows["key"].to_pylist() == [key for key in range(500) if shard_map.shard(key) == shard]


def test_the_map_of_a_cluster_that_has_every_shard_on_every_node(make_cluster):
    cluster = make_cluster(size=1)
    (node,) = cluster.nodes
    create_table(node, "ordinary", SCHEMA, ["key"])
    found = act(node, "shard_map", {"table": "ordinary"})
    assert (found["distributed"], found["partition_by"], found["shard_count"], found["shards"]) == (False, None, 0, [])
    create_registers(cluster, "partitioned", 1)
    found = act(node, "shard_map")
    assert "table" not in found and not found["distributed"]
    assert [each["nodes"] for each in found["shards"]] == [[1]] * 12
    with pytest.raises(KeyError, match="missing"):
        act(node, "shard_map", {"table": "missing"})
    with pytest.raises(pa.ArrowInvalid, match="tabel"):
        act(node, "shard_map", {"tabel": "ordinary"})


def test_the_swift_client_sends_lookups_to_replicas_and_spreads_writes(distributed_cluster, table):
    cluster = distributed_cluster
    create_registers(cluster, table, 500)
    shard_map, seed = ShardMap.of(cluster.nodes[0], table), cluster.nodes[0]
    shards = act(seed, "shard_map")["shards"]
    with swift_client(seed, table) as perform:

        def look_up(key):
            for _ in range(9):
                assert perform("read", key) == [(key, key)]

        def are_routed(shard):
            (key,) = shard_map.keys(shard["shard"])
            return callees(cluster, "DoGet", lambda: look_up(key)).keys() == set(shard["nodes"])

        for shard in shards[:2]:
            wait_until(lambda shard=shard: are_routed(shard), 30, f"lookups go to the replicas of {shard}")

        def write_and_read():
            for value in range(20):
                perform("write", 7, value)
                assert perform("read", 7) == [(7, value)]

        wait_until(lambda: len(callees(cluster, "DoPut", write_and_read)) == 5, 30, "writes go to all nodes")


def test_the_swift_client_reads_all_shards_in_parallel(distributed_cluster, table):
    create_registers(distributed_cluster, table, 5000)
    with swift_client(distributed_cluster.nodes[3], table) as perform:
        rows = []
        calls = callees(distributed_cluster, "DoGet", lambda: rows.extend(perform("scan")))
    assert len(calls) > 2 and sum(calls.values()) == ShardMap.of(distributed_cluster.nodes[0], table).shard_count
    assert sorted(rows) == [(key, key) for key in range(5000)]


def test_the_swift_client_outlives_a_node_that_it_has_discovered(make_cluster):
    cluster = make_cluster(flags=placement.FLAGS)
    placement.distribute(cluster, 4)
    create_registers(cluster, "registers", 100)
    with swift_client(cluster.nodes[0], "registers") as perform:

        def use(value):
            for key in range(0, 100, 8):
                perform("write", key, value)
                assert perform("read", key) == [(key, value)]

        wait_until(lambda: 4 in callees(cluster, "DoPut", lambda: use(0)), 30, "the client calls node 4")
        cluster.nodes[3].kill()
        use(1)
