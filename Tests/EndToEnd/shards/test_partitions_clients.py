"""Partitioned tables with competing clients, and with clients that have few permissions."""

import itertools
import json
from concurrent.futures import ThreadPoolExecutor

import pyarrow as pa
import pytest
from pyarrow import flight
from rig.client import TIMEOUT, act, connected, create_table, keyed, read, write
from rig.security import SecureCluster
from rig.shards import partitioned, shards_of

SCHEMA = partitioned(keyed(pa.schema({"id": pa.int64(), "client": pa.int64()}), "id"))
PROMPT = flight.FlightCallOptions(timeout=60, headers=[(b"marble-prompt", b"1")])


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """Three nodes that require credentials, and that have shards."""
    with SecureCluster(tmp_path_factory.mktemp("secure")) as running:
        create_table(running.leader(), "first", SCHEMA, ["id"])
        yield running


def rows(ids, client=0):
    return pa.record_batch([list(ids), [client] * len(ids)], schema=SCHEMA)


def put(node, role, table, batch):
    with connected(node, node.cluster.access_of(role)) as client:
        writer, _ = client.do_put(flight.FlightDescriptor.for_path(table), batch.schema, TIMEOUT)
        with writer:
            writer.write_batch(batch)


def table_names(node):
    return {each["name"] for each in act(node, "tables")["tables"]}


@pytest.mark.parametrize("role", ["reader", "writer", "admin"])
def test_only_peers_call_the_actions_of_shards(cluster, role):
    actions = ["marble.park", "marble.commit_pieces", "marble.hold_pieces"]
    for node in cluster.nodes:
        with connected(node, cluster.access_of(role)) as client:
            for action, options in itertools.product(actions, [TIMEOUT, PROMPT]):
                with pytest.raises(flight.FlightUnauthorizedError, match="needs the role peer"):
                    list(client.do_action(flight.Action(action, b""), options))


def test_a_prompt_call_refuses_what_it_cannot_answer(make_cluster):
    causes = {"status": "marble-prompt", "marble.check": "marble-prompt", "marble.park": "malformed"}
    node = make_cluster(size=1).leader()
    for action, cause in causes.items():
        with connected(node) as client, pytest.raises(pa.ArrowInvalid, match=cause):
            list(client.do_action(flight.Action(action, b"x"), PROMPT))


def test_a_stream_that_shrinks_its_window_gets_every_result(cluster, table):
    create_table(cluster.leader(), table, SCHEMA, ["id"])
    indexes = []
    with connected(cluster.followers()[0]) as client:
        writer, results = client.do_put(flight.FlightDescriptor.for_path(table), SCHEMA, TIMEOUT)
        with writer:
            for window in [100, 100, 1, 100, 100, 30, 3]:
                for key in range(len(indexes), len(indexes) + window):
                    writer.write_batch(rows([key]))
                indexes += [json.loads(results.read().to_pybytes())["index"] for _ in range(window)]

    assert indexes == sorted(set(indexes))
    assert read(cluster.leader(), table).num_rows == len(indexes)


def test_a_reader_neither_creates_nor_writes_a_partitioned_table(cluster, table):
    statement = {"sql": f"create table {table} (id int primary key) partitioned by (id)"}
    for node in cluster.nodes:
        for name in table, "first":
            with pytest.raises(flight.FlightUnauthorizedError, match="needs the role writer"):
                put(node, "reader", name, rows(range(100)))
        with connected(node, cluster.access_of("reader")) as client:
            with pytest.raises(flight.FlightUnauthorizedError, match="needs the role writer"):
                client.do_get(flight.Ticket(json.dumps(statement)), TIMEOUT).read_all()

    assert table not in table_names(cluster.leader())
    assert read(cluster.leader(), "first").num_rows == 0


def test_a_writer_creates_and_writes_a_partitioned_table_on_every_node(cluster, table):
    for number, node in enumerate([*cluster.followers(), cluster.leader()]):
        put(node, "writer", table, rows(range(number * 200, number * 200 + 200)))

    for node in cluster.nodes:
        assert read(node, table)["id"].to_pylist() == list(range(600))
        assert all(shard["rows"] > 0 for shard in shards_of(node))


def test_exactly_one_of_competing_inserts_takes_effect(cluster, table):
    create_table(cluster.leader(), table, SCHEMA, ["id"])

    def ids(client):
        """One contested key, and keys of the client's own in several shards."""
        return [0, *range(client * 100, client * 100 + 100, 10)]

    def insert(client):
        try:
            write(cluster.nodes[client % 3], table, rows(ids(client), client), "insert")
        except pa.ArrowException as error:
            return str(error)
        return None

    clients = range(1, 7)
    with ThreadPoolExecutor(len(clients)) as pool:
        errors = dict(zip(clients, pool.map(insert, clients), strict=True))

    (winner,) = [client for client, error in errors.items() if error is None]
    assert all("already exists" in error for error in errors.values() if error is not None)
    assert read(cluster.leader(), table).to_pylist() == rows(ids(winner), winner).to_pylist()
