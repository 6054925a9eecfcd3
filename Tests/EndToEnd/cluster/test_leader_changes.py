"""Clients don't notice a planned change of leader."""

import contextlib
import json
import threading
from concurrent.futures import ThreadPoolExecutor

import pyarrow as pa
import pytest
from chaos import transactions
from pyarrow import flight
from rig.client import TIMEOUT, act, connected, keyed, read, write

REFUSED = (pa.ArrowException, flight.FlightError)
SCHEMA = pa.schema([("n", pa.int64())])
# A test passes the leadership around, so that any node has every role.
NODES = [0, pytest.param(1, marks=pytest.mark.slow), pytest.param(2, marks=pytest.mark.slow)]


def transfer(cluster, times=1):
    """Passes the leadership on to the next node, and returns that node."""
    leader = cluster.leader()
    for _ in range(times):
        successor = cluster.nodes[leader.number % len(cluster.nodes)]
        act(leader, "transfer_leadership", {"node_id": successor.number})
        leader = cluster.leader()
    return leader


@contextlib.contextmanager
def stream(node, table, schema=SCHEMA, options=TIMEOUT):
    with connected(node) as client:
        writer, results = client.do_put(flight.FlightDescriptor.for_path(table), schema, options)
        yield writer, results
        writer.close()


def numbers(*values, schema=SCHEMA):
    return pa.record_batch([list(values)], schema=schema)


def beside_transfers(cluster, work):
    """Runs `work(node, rounds)` for each node, while every node becomes the leader once.

    Each worker completes a round before the first transfer, and begins one after the last.
    """
    is_done = threading.Event()
    started = threading.Barrier(len(cluster.nodes) + 1, timeout=60)

    def rounds():
        yield
        started.wait()
        while not is_done.is_set():
            yield
        yield

    with ThreadPoolExecutor(len(cluster.nodes)) as pool:
        workers = [pool.submit(work, node, rounds()) for node in cluster.nodes]
        try:
            started.wait()
            transfer(cluster, len(cluster.nodes))
        finally:
            is_done.set()
        return [worker.result() for worker in workers]


def test_pipelined_streams_write_every_batch_once_and_in_order(cluster, table):
    def work(node, rounds):
        terms, count = set(), 0
        with stream(node, f"{table}_{node.number}") as (writer, results):
            for _ in rounds:
                for _ in range(20):
                    writer.write_batch(numbers(count))
                    count += 1
                terms.update(json.loads(results.read().to_pybytes())["term"] for _ in range(20))
        return count, terms

    for node, (count, _) in zip(cluster.nodes, outcomes := beside_transfers(cluster, work), strict=True):
        assert read(node, f"{table}_{node.number}")["n"].to_pylist() == list(range(count))
    assert all(len(terms) > 1 for _, terms in outcomes)


def test_statements_and_actions_wait_for_the_next_leader(cluster, table):
    write(cluster.nodes[0], table, pa.record_batch({"id": [1], "n": [0]}, metadata={"marble.primary_key": "id"}))

    def work(node, rounds):
        count = 0
        with connected(node) as client:
            for _ in rounds:
                transactions.execute(client, f"update {table} set n = n + 1 where id = 1", (), None)
                act(node, "compact", {"table": table})
                count += 1
        return count

    assert sum(beside_transfers(cluster, work)) == read(cluster.nodes[0], table)["n"][0].as_py()


@pytest.mark.quick_cases("0-True")
@pytest.mark.parametrize("deltas", [False, True])
@pytest.mark.parametrize("number", NODES)
def test_a_stream_keeps_its_dictionaries(cluster, table, number, deltas):
    schema = pa.schema([("word", pa.dictionary(pa.int32(), pa.string()))])
    options = flight.FlightCallOptions(timeout=60, write_options=pa.ipc.IpcWriteOptions(emit_dictionary_deltas=deltas))
    batches = [(0, ["a"]), (1, ["a", "b"]), (0, ["a", "b"]), (2, ["a", "b", "c"]), (1, ["a", "b", "c"])]
    with stream(cluster.nodes[number], table, schema, options) as (writer, results):
        for index, words in batches:
            column = pa.DictionaryArray.from_arrays(pa.array([index], pa.int32()), words)
            writer.write_batch(pa.record_batch([column], schema=schema))
            assert results.read() is not None
            transfer(cluster)
    assert read(cluster.nodes[0], table)["word"].to_pylist() == list("abacb")


@pytest.mark.parametrize("number", NODES)
def test_errors_count_batches_from_the_streams_beginning(cluster, table, number):
    schema = keyed(SCHEMA, "n")
    with pytest.raises(REFUSED, match=r"batch 3 \(counted from 0\)"):
        with stream(cluster.nodes[number], table, schema) as (writer, results):
            for key in (1, 2, 3):
                writer.write_batch(numbers(key, schema=schema))
                assert results.read() is not None
                transfer(cluster)
            writer.write_batch(numbers(None, schema=schema))


@pytest.mark.parametrize("action", ["drop_table", "truncate_table"])
def test_a_stream_does_not_outlive_its_table(cluster, table, action):
    node = cluster.followers()[0]
    with pytest.raises(REFUSED, match=r"batch 1 \(counted from 0\).*dropped"):
        with stream(node, table) as (writer, results):
            writer.write_batch(numbers(1))
            assert results.read() is not None
            act(node, action, {"table": table})
            transfer(cluster)
            writer.write_batch(numbers(2))
    left = [each["rows"] for each in act(node, "tables")["tables"] if each["name"] == table]
    assert left == ([0] if action == "truncate_table" else [])


def test_streams_through_other_nodes_survive_the_leaders_shutdown(make_cluster):
    cluster = make_cluster()
    leader, (busy, idle) = cluster.leader(), cluster.followers()
    with stream(busy, "busy") as (writer, results), stream(idle, "idle") as (idle_writer, idle_results):
        idle_writer.write_batch(numbers(0))
        assert idle_results.read() is not None
        count = 0
        with ThreadPoolExecutor(1) as pool:
            stopped = pool.submit(leader.terminate)
            while not stopped.done():
                writer.write_batch(numbers(count))
                assert results.read() is not None
                count += 1
        idle_writer.write_batch(numbers(1))
        assert idle_results.read() is not None
    assert read(busy, "busy")["n"].to_pylist() == list(range(count))
    assert read(busy, "idle")["n"].to_pylist() == [0, 1]
