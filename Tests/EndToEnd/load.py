"""Clients that go on while nodes stop, crash and come back, and remember what was acknowledged."""

import itertools
import json
import random
import threading
import time
from collections import Counter

import pyarrow as pa
import pyarrow.flight as flight
from data import EVENTS, events, events_with_ids
from rig.client import TIMEOUT, connected, read
from rig.processes import wait_until

BATCHES_IN_FLIGHT = 8
# After these a client tries again; any other error is one for its user (docs/reference/errors.md).
RETRIED = (flight.FlightUnavailableError, flight.FlightTimedOutError)


class Writer(threading.Thread):
    """Writes rows with fresh ids to any running node until it is told to stop.

    An id is sent once. So each acknowledged id must be there exactly once, and each other id that
    was sent at most once: it may or may not have been committed before the stream broke.
    """

    def __init__(self, cluster, table, first_id, seed):
        super().__init__(daemon=True)
        self.cluster = cluster
        self.table = table
        self.next_id = first_id
        self.first_id = first_id
        self.random = random.Random(seed)
        self.acknowledged = set()
        self.stopping = threading.Event()
        self.failure = None

    def run(self):
        try:
            while not self.stopping.is_set():
                running = [node for node in self.cluster.nodes if node.running]
                if not running:
                    time.sleep(0.05)
                    continue
                try:
                    self._stream(self.random.choice(running))
                except (flight.FlightError, pa.ArrowException, OSError):
                    time.sleep(0.02)
        except BaseException as failure:
            self.failure = failure

    def _stream(self, node):
        descriptor = flight.FlightDescriptor.for_path(self.table)
        options = flight.FlightCallOptions(timeout=8)
        with connected(node) as client:
            writer, reader = client.do_put(descriptor, EVENTS, options)
            in_flight = []
            try:
                for _ in range(self.random.randint(1, 200)):
                    if self.stopping.is_set():
                        break
                    size = self.random.choice((1, 1, 5, 50))
                    first = self.next_id
                    self.next_id += size
                    writer.write_batch(events(first, size))
                    in_flight.append(range(first, first + size))
                    if len(in_flight) >= BATCHES_IN_FLIGHT:
                        self._acknowledge(reader, in_flight)
                writer.done_writing()
                while in_flight:
                    self._acknowledge(reader, in_flight)
            finally:
                writer.close()

    def _acknowledge(self, reader, in_flight):
        result = reader.read()
        if result is None:
            raise OSError("the stream ended before all batches were answered")
        rows = in_flight.pop(0)
        assert json.loads(result.to_pybytes())["rows"] == len(rows)
        self.acknowledged.update(rows)

    def stop(self):
        self.stopping.set()
        self.join(60)
        assert not self.is_alive(), "a writer hangs"
        if self.failure is not None:
            raise self.failure


def start_writers(cluster, table, count):
    writers = [Writer(cluster, table, number * 10**9, number) for number in range(count)]
    for writer in writers:
        writer.start()
    return writers


def check_rows(cluster, table, writers):
    """Each acknowledged row exactly once, no row twice, all rows whole, on every node alike."""
    acknowledged = set().union(*(writer.acknowledged for writer in writers))
    contents = []
    for node in cluster.nodes:
        result = read(node, table)
        counts = Counter(result.column("id").to_pylist())
        lost = acknowledged - counts.keys()
        assert not lost, f"{len(lost)} acknowledged rows are lost on {node.endpoint}"
        twice = [each for each, count in counts.items() if count > 1]
        assert not twice, f"{len(twice)} rows are there twice on {node.endpoint}"
        for writer in writers:
            sent = range(writer.first_id, writer.next_id)
            counts -= Counter({each: 1 for each in counts.keys() & set(sent)})
        assert not counts, f"rows that nobody wrote on {node.endpoint}"
        contents.append(result.replace_schema_metadata(None).combine_chunks())
    assert all(each.equals(contents[0]) for each in contents[1:])
    sample = contents[0].slice(0, 1000)
    assert sample.to_pylist() == events_with_ids(sample.column("id").to_pylist()).to_pylist()
    return len(acknowledged)


def wait_for_progress(writers, rows, seconds=60):
    """Waits until `rows` more rows are acknowledged."""
    goal = sum(len(writer.acknowledged) for writer in writers) + rows

    def reached():
        return sum(len(writer.acknowledged) for writer in writers) >= goal

    wait_until(reached, seconds, f"{rows} more rows are acknowledged")


class Client(threading.Thread):
    """Makes one call after the other. One that a node can't serve now is made again on the next node; any other
    error ends the client, and `finish` raises it.

    `waits` has how long each call took from its first attempt to its success, in seconds, and the
    node that answered.
    """

    def __init__(self, cluster, number):
        super().__init__(daemon=True)
        self.cluster = cluster
        self.number = number
        self.nodes = itertools.cycle(cluster.nodes[number:] + cluster.nodes[:number])
        self.stopping = threading.Event()
        self.waits = []
        self.failure = None

    def run(self):
        try:
            node = next(self.nodes)
            began = time.monotonic()
            while not self.stopping.is_set():
                with connected(node) as client:
                    try:
                        while not self.stopping.is_set():
                            self.call(client)
                            self.waits.append((time.monotonic() - began, node.number))
                            began = time.monotonic()
                    except RETRIED:
                        node = next(self.nodes)
        except Exception as failure:  # noqa: BLE001 (the main thread raises it)
            self.failure = failure

    def finish(self):
        self.stopping.set()
        self.join(60)
        assert not self.is_alive(), "a client hangs"
        if self.failure is not None:
            raise self.failure


class Writing(Client):
    """Writes one row a call. Session and sequence make it safe to write it again."""

    count = 0

    @property
    def rows(self):
        """The ids of the rows that are acknowledged."""
        return range(self.number * 10**9, self.number * 10**9 + self.count)

    def call(self, client):
        metadata = json.dumps({"session": f"client {self.number}", "sequence": self.count})
        writer, reader = client.do_put(flight.FlightDescriptor.for_path("rows"), EVENTS, TIMEOUT)
        try:
            writer.write_with_metadata(events(self.rows.stop, 1), metadata.encode())
            writer.done_writing()
            assert json.loads(reader.read().to_pybytes())["rows"] == 1
        finally:
            # Says what went wrong better than the calls before it.
            writer.close()
        self.count += 1


class Reading(Client):
    """Reads the newest state, without many rows."""

    def call(self, client):
        client.do_get(flight.Ticket(b'{"table": "rows", "limit": 1}'), TIMEOUT).read_all()


def wait_for_calls(clients, count, seconds=60):
    """Waits until each of the clients has made `count` more calls."""
    goals = [(client, len(client.waits) + count) for client in clients]

    def reached():
        for client in clients:
            if client.failure is not None:
                raise client.failure
        return all(len(client.waits) >= goal for client, goal in goals)

    wait_until(reached, seconds, f"all clients have made {count} more calls")
