"""Writers that know exactly what their part of a partitioned table must contain, whichever nodes fail."""

import contextlib
import json
import random
import threading

import pyarrow as pa
from load import RETRIED
from pyarrow import flight
from rig.client import connected, create_table, read
from rig.placement import running
from rig.processes import wait_until
from rig.shards import partitioned

TABLE = "ledger"
SCHEMA = pa.schema([pa.field("id", pa.int64(), nullable=False), ("value", pa.int64())])
KEYS_PER_WRITER = 3_000
TIMEOUT_S = 10


class Writer(threading.Thread):
    """Upserts, inserts, deletes and reads a key range of its own, on random nodes.

    It repeats each write under its session until it has an outcome, so `rows` is exact between two writes.
    """

    def __init__(self, cluster, number):
        super().__init__(daemon=True)
        self.cluster = cluster
        self.number = number
        self.keys = range(number * KEYS_PER_WRITER, (number + 1) * KEYS_PER_WRITER)
        self.random = random.Random(number)
        self.rows = {}
        self.sequence = 0
        #: How often it has performed every kind of operation.
        self.rounds = 0
        self.stopping = threading.Event()
        self.is_abandoned = False
        self.last_error = None
        self.failure = None

    def run(self):
        try:
            while not self.stopping.wait(0.05):
                for operation in (self.upsert, self.insert, self.insert_a_duplicate, self.delete, self.check):
                    operation()
                self.rounds += 1
        except BaseException as failure:
            self.failure = failure

    def sample(self):
        """Keys in one shard, in a few, or in all."""
        return self.random.sample(self.keys, self.random.choice((1, 5, 200)))

    def upsert(self):
        rows = dict.fromkeys(self.sample(), self.sequence)
        assert self.write("upsert", rows) == len(rows)
        self.rows |= rows

    def insert(self):
        rows = {key: self.sequence for key in self.sample() if key not in self.rows}
        assert self.write("insert", rows) == len(rows)
        self.rows |= rows

    def insert_a_duplicate(self):
        keys = [key for key in self.sample() if key not in self.rows]
        rows = dict.fromkeys([*keys, self.random.choice(list(self.rows))], -1)
        try:
            count = self.write("insert", rows)
        except pa.ArrowException as error:
            assert "already" in str(error), error
        else:
            raise AssertionError(f"{count} rows were inserted, although the last of these keys exists: {list(rows)}")

    def delete(self):
        keys = self.sample()
        present = [key for key in keys if key in self.rows]
        count = self.write("delete", dict.fromkeys(keys))
        assert count == len(present), f"{count} rows were deleted, but these existed: {present}"
        for key in present:
            del self.rows[key]

    def check(self):
        scan = {"where": "id >= ? and id < ?", "params": [self.keys.start, self.keys.stop]}
        self.on_any_node(lambda node: assert_rows(read(node, TABLE, TIMEOUT_S, **scan), self.rows, node))

    def write(self, operation, rows):
        """Returns the row count that the cluster reports."""
        batch = pa.record_batch([list(rows), list(rows.values())], schema=SCHEMA)
        if operation == "delete":
            batch = batch.select(["id"])
        self.sequence += 1
        options = json.dumps({"operation": operation, "session": f"writer {self.number}", "sequence": self.sequence})

        def send(node):
            with connected(node) as client:
                timeout = flight.FlightCallOptions(timeout=TIMEOUT_S)
                writer, results = client.do_put(flight.FlightDescriptor.for_path(TABLE), batch.schema, timeout)
                with writer:
                    writer.write_with_metadata(batch, options.encode())
                    writer.done_writing()
                    result = results.read()
            return json.loads(result.to_pybytes())["rows"]

        return self.on_any_node(send)

    def on_any_node(self, call):
        while not self.is_abandoned:
            try:
                return call(self.random.choice(running(self.cluster) or self.cluster.nodes))
            except RETRIED as error:
                self.last_error = error
                threading.Event().wait(0.05)
        raise TimeoutError(f"writer {self.number} was abandoned after: {self.last_error}")


def assert_rows(found, expected, node):
    """Compares a result in key order with values by key."""
    rows = list(zip(found["id"].to_pylist(), found["value"].to_pylist(), strict=True))
    if rows != sorted(expected.items()):
        missing, unexpected = sorted(expected.items() - set(rows)), sorted(set(rows) - expected.items())
        raise AssertionError(
            f"node {node.number} returned {len(rows)} rows for {len(expected)}; "
            f"missing: {missing[:10]}; unexpected: {unexpected[:10]}"
        )


class Ledger:
    """The table, and its writers."""

    def __init__(self, cluster, count):
        self.writers = [Writer(cluster, number) for number in range(count)]

    @property
    def rows(self):
        """The table's rows, once the writers have stopped."""
        return {key: value for writer in self.writers for key, value in writer.rows.items()}

    def raise_failure(self):
        for writer in self.writers:
            if writer.failure is not None:
                raise writer.failure

    def wait_for_progress(self):
        """Waits until every writer has begun and completed a round."""
        for writer, goal in [(each, each.rounds + 2) for each in self.writers]:
            try:
                wait_until(lambda each=writer, goal=goal: self.raise_failure() or each.rounds >= goal, 90, "progress")
            except TimeoutError as error:
                raise TimeoutError(f"writer {writer.number} is stuck after: {writer.last_error}") from error


@contextlib.contextmanager
def writing(cluster, count=2):
    """Creates the table, and writes to it until the context ends."""
    create_table(cluster.leader(), TABLE, partitioned(SCHEMA, "id"), ["id"])
    ledger = Ledger(cluster, count)
    for writer in ledger.writers:
        writer.start()
    try:
        ledger.wait_for_progress()
        yield ledger
        ledger.wait_for_progress()
        for writer in ledger.writers:
            writer.stopping.set()
        for writer in ledger.writers:
            writer.join(60)
            assert not writer.is_alive(), f"writer {writer.number} is stuck after: {writer.last_error}"
        ledger.raise_failure()
    finally:
        for writer in ledger.writers:
            writer.is_abandoned = True
