"""Change feeds of partitioned tables whose shards are on subsets of the nodes."""

import json
import queue
import threading

import pyarrow as pa
import pytest
from pyarrow import flight
from rig import placement
from rig.client import act, connected, create_table, drop_table, read, read_system, status_of, write
from rig.processes import wait_until
from rig.shards import partitioned

COLUMNS = pa.schema([("id", pa.int64()), ("text", pa.utf8())])
KEYED = partitioned(COLUMNS, "id")
TIMEOUT = flight.FlightCallOptions(timeout=120)
ONE_REPLICA = [*placement.FLAGS, "--shard-replicas", "1"]


def rows(ids, text):
    return pa.table({"id": list(ids), "text": [f"{text} {each}" for each in ids]}, schema=COLUMNS)


def put(node, table, ids, text, operation="upsert"):
    """Writes one batch, and returns the changes that it makes as (index, operation, id, text)."""
    is_delete = operation == "delete"
    (result,) = write(node, table, rows(ids, text).select(["id"] if is_delete else COLUMNS.names), operation)
    return [(result["index"], operation, each, None if is_delete else f"{text} {each}") for each in ids]


def ticket(table, **keys):
    return flight.Ticket(json.dumps({"changes": table, **keys}))


def tuples(batch):
    return list(zip(*(batch[name].to_pylist() for name in ("_index", "_operation", "id", "text")), strict=True))


def read_changes(node, table, after=0, **keys):
    with connected(node) as client:
        return client.do_get(ticket(table, after=after, follow=False, **keys), TIMEOUT).read_all()


def assert_feed(found, expected):
    """The entries come in order. Within an entry, the rows come by shard."""
    assert [each[0] for each in found] == [each[0] for each in expected]
    assert sorted(found) == sorted(expected)


def assert_same_feed(nodes, table, expected):
    first, *others = (tuples(read_changes(node, table)) for node in nodes)
    assert_feed(first, expected)
    for other in others:
        assert other == first


def error_of(node, table):
    with pytest.raises(placement.CALL_ERRORS) as raised:
        read_changes(node, table)
    return raised.value


class Subscriber:
    """One subscription, which is never resumed."""

    def __init__(self, node, table):
        self.client = flight.connect(node.location)
        self.reader = self.client.do_get(ticket(table, after=0))
        self.chunks = queue.Queue()
        self.thread = threading.Thread(target=self._read)
        self.thread.start()

    def _read(self):
        try:
            for chunk in self.reader:
                self.chunks.put(chunk.data)
        except placement.CALL_ERRORS as error:
            self.chunks.put(error)

    def expect(self, expected):
        found = []
        while len(found) < len(expected):
            chunk = self.chunks.get(timeout=60)
            if isinstance(chunk, Exception):
                raise chunk
            found += tuples(chunk)
        assert_feed(found, expected)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.reader.cancel()
        self.thread.join()
        self.client.close()


def test_every_node_returns_the_same_complete_feed(spread_cluster, table):
    nodes = spread_cluster.nodes
    create_table(nodes[0], table, KEYED, ["id"])
    expected = put(nodes[0], table, range(3000), "first")
    expected += put(nodes[-2], table, range(3000, 4000), "inserted", "insert")
    expected += put(nodes[-1], table, range(0, 4000, 3), "", "delete")
    for key in range(0, 400, 20):
        expected += put(nodes[key % 3], table, [key], "single")
    assert_same_feed(nodes, table, expected)

    middle = expected[3000][0]
    narrow = read_changes(nodes[-1], table, after=middle, columns=["text"])
    assert narrow.schema.names == ["text", "_operation", "_index"]
    whole = read_changes(nodes[0], table)
    assert narrow == whole.slice(4000).select(narrow.schema.names)


def test_a_table_without_a_key_has_its_changes_across_truncations(spread_cluster, table):
    nodes = spread_cluster.nodes
    create_table(nodes[0], table, partitioned(COLUMNS))
    expected = []
    for round_ in range(2):
        for number, node in enumerate(nodes):
            expected += put(node, table, range(number * 100, number * 100 + 100), f"round {round_}")
        expected.append((act(nodes[1], "truncate_table", {"table": table})["index"], "truncate", None, None))
    for node in nodes:
        assert tuples(read_changes(node, table)) == expected


def test_a_transaction_and_former_columns_are_in_the_feed(spread_cluster, table):
    nodes = spread_cluster.nodes
    create_table(nodes[0], table, KEYED, ["id"])
    expected = put(nodes[0], table, range(500), "first")
    act(nodes[-2], "sql", {"sql": f"UPDATE {table} SET text = 'updated ' || id WHERE id % 2 = 0"})
    index = read_changes(nodes[-2], table)["_index"][-1].as_py()
    expected += [(index, "upsert", each, f"updated {each}") for each in range(0, 500, 2)]
    act(nodes[0], "sql", {"sql": f"ALTER TABLE {table} ADD COLUMN number INTEGER"})
    for node in nodes:
        found = []
        with connected(node) as client, pytest.raises(pa.ArrowInvalid, match="columns of table"):
            for chunk in client.do_get(ticket(table, after=0), TIMEOUT):
                found += tuples(chunk.data)
        assert_feed(found, expected)


def test_a_subscription_ends_when_its_table_is_dropped(spread_cluster, table):
    nodes = spread_cluster.nodes
    create_table(nodes[0], table, KEYED, ["id"])
    with Subscriber(nodes[-1], table) as subscriber:
        subscriber.expect(put(nodes[0], table, range(500), "first"))
        drop_table(nodes[0], table)
        with pytest.raises(KeyError, match="was dropped"):
            subscriber.expect([None])


def test_a_subscriber_keeps_up_with_batches_that_exceed_the_limits(make_cluster):
    cluster = make_cluster(size=1, flags=[*ONE_REPLICA, "--changes-memory-bytes", str(1 << 20)])
    placement.distribute(cluster, 2)
    nodes = cluster.nodes
    create_table(nodes[0], "large", KEYED, ["id"])
    # The log doesn't have the resulting rows of a merge, so only memory can provide this change.
    (merged,) = write(nodes[0], "large", rows([0], "merged").select(["id"]), "merge")
    expected = []
    with Subscriber(nodes[1], "large") as subscriber:
        subscriber.expect([(merged["index"], "upsert", 0, None)])
        # Each node's half of a batch exceeds four times the setting.
        for node in nodes:
            expected += put(node, "large", range(1000), str(node.number) * 10_000)
            subscriber.expect(expected[-1000:])
    assert_feed(tuples(read_changes(nodes[1], "large", merged["index"])), expected)
    error = error_of(nodes[1], "large")
    assert "OUT_OF_RANGE" in str(error) and "read the table" in str(error)


def test_a_subscription_and_a_pin_outlast_a_move_and_a_split(make_cluster):
    cluster = make_cluster(size=1, flags=[*ONE_REPLICA, "--snapshot-distance", "10"])
    # Five nodes begin with 10 shards, which split at the sixth node.
    placement.distribute(cluster, 5)
    first = cluster.nodes[0]
    create_table(first, "rows", KEYED, ["id"])
    expected = put(first, "rows", range(500), "pinned")
    index = act(first, "pin")["index"]

    def write_more():
        changes = put(first, "rows", range(len(expected), len(expected) + 20), "later")
        expected.extend(changes)
        subscriber.expect(changes)

    def is_trimmed():
        write(first, "other", rows(range(10), "other").to_batches(1))
        return status_of(first, 30)["groups"][0]["first_index"] > index

    def is_split_and_settled():
        write_more()
        balance = placement.balance_of(first)
        return balance["shard_count"] == 20 and placement.is_settled(balance, range(1, 7))

    with Subscriber(cluster.nodes[1], "rows") as subscriber:
        subscriber.expect(expected)
        # The new node starts from a snapshot, which has no pins.
        wait_until(is_trimmed, 60, "the pin has left the log")
        (last,) = placement.join(cluster)
        wait_until(is_split_and_settled, 180, "the shards are split and balanced")
        write_more()
    assert_same_feed(cluster.nodes[:2], "rows", expected)
    assert index not in read_system(last, "pins")["index"].to_pylist()
    for node in first, last:
        assert read(node, "rows", as_of=index)["id"].to_pylist() == list(range(500))
        assert read(node, "rows")["id"].to_pylist() == list(range(len(expected)))

    # The pin's endpoints are those of the shards before the split.
    command = json.dumps({"table": "rows", "as_of": index, "endpoints": 256})
    with connected(first) as client:
        endpoints = client.get_flight_info(flight.FlightDescriptor.for_command(command), TIMEOUT).endpoints
    assert len(endpoints) == 10
    found = []
    for endpoint in endpoints:
        with connected(endpoint.locations[0].uri.decode()) as client:
            found += client.do_get(endpoint.ticket, TIMEOUT).read_all()["id"].to_pylist()
    assert sorted(found) == list(range(500))


@pytest.mark.slow
def test_a_feed_continues_across_moves_a_split_and_a_failure(make_cluster):
    cluster = make_cluster(flags=placement.FLAGS)
    first = cluster.nodes[0]
    create_table(first, "rows", KEYED, ["id"])
    expected = []

    def write_more():
        start = len(expected) // 2
        changes = put(first, "rows", range(start, start + 200), f"after {len(expected)}")
        expected.extend(changes)
        subscriber.expect(changes)

    def is_split_and_settled():
        write_more()
        balance = placement.balance_of(first)
        return balance["shard_count"] == 24 and placement.is_settled(balance, range(1, 8))

    with Subscriber(cluster.nodes[1], "rows") as subscriber:
        write_more()
        for _ in range(4):
            placement.join(cluster)
            write_more()
        wait_until(is_split_and_settled, 180, "the shards are split and balanced")
        write_more()
        # The founders have applied every entry. Only they have the rows that were written before the moves.
        assert_same_feed(cluster.nodes[:3], "rows", expected)
        cluster.nodes[4].kill()
        after = expected[-1][0]
        count = len(expected)
        write_more()
        for node in placement.running(cluster):
            assert_feed(tuples(read_changes(node, "rows", after)), expected[count:])


def test_a_feed_fails_instead_of_omitting_a_shard(make_cluster):
    cluster = make_cluster(size=1, flags=[*ONE_REPLICA, "--snapshot-distance", "20"])
    placement.distribute(cluster, 2)
    first, holder = cluster.nodes
    create_table(first, "rows", KEYED, ["id"])
    expected = put(first, "rows", range(1000), "first")
    assert_same_feed(cluster.nodes, "rows", expected)

    holder.pause()
    error = error_of(first, "rows")
    assert isinstance(error, flight.FlightUnavailableError)
    assert "shard" in str(error) and "resume after index 0" in str(error)
    holder.resume()
    placement.wait_settled(cluster)
    assert_same_feed(cluster.nodes, "rows", expected)

    # A node that restarts from a later snapshot has the rows, but not the changes.
    write(first, "other", rows(range(60), "other").to_batches(1))

    def has_later_snapshot():
        names = (path.name for path in holder.data_directory.glob("snapshots/snapshot-*[0-9]"))
        return any(int(name.split("-")[1]) > expected[0][0] for name in names)

    wait_until(has_later_snapshot, 30, "the holder has a later snapshot")
    holder.terminate()
    holder.start()
    placement.wait_settled(cluster)

    def has_trimmed_log():
        write(first, "other", rows([0], "other"))
        return read_system(first, "log")["index"][0].as_py() > expected[0][0]

    wait_until(has_trimmed_log, 60, "the log no longer has the changes either")
    error = error_of(first, "rows")
    assert "OUT_OF_RANGE" in str(error) and "the nodes no longer retain" in str(error)
