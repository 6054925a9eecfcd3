"""Clients that write numbered batches to a partitioned table, and clients that check the batches.

Each writer has a session, and repeats every batch until it is acknowledged. Every read must therefore return each batch
whole and once, without gaps in a writer's numbers, and at least up to the last acknowledged one.

In a table with a key, a batch spans the shards, and a second effect of an insert would be refused as a duplicate. In a
table without a key, a second effect would double the rows.
"""

import json
import random
import threading
from collections.abc import Callable, Mapping, Sequence

import pyarrow as pa
from pyarrow import flight
from rig.client import connected, read
from rig.cluster import Node

SCHEMA = pa.schema([pa.field(name, pa.int64(), nullable=False) for name in ("writer", "batch", "row")])
KEY = SCHEMA.names
#: Enough for a batch to have rows in every shard.
ROWS = 200
IN_FLIGHT_MAX = 4
#: Readers check only the latest batches, so that a read stays quick in a long run.
RECENT_BATCHES = 50


def rows_of(writer: int, batch: int) -> pa.RecordBatch:
    return pa.record_batch([[writer] * ROWS, [batch] * ROWS, list(range(ROWS))], schema=SCHEMA)


def violations(rows: pa.Table, acknowledged: Mapping[int, int], first: int = 0) -> list[str]:
    """Checks a read of the batches from number `first` on.

    `acknowledged` has the number of each writer's batches that were acknowledged before the read began.
    """
    found = []
    present: dict[int, set[int]] = {writer: set() for writer in acknowledged}
    # Acero requires aligned buffers, which Flight doesn't guarantee. `take` copies the rows.
    groups = rows.take(pa.array(range(rows.num_rows), pa.int64())).group_by(["writer", "batch"])
    for each in groups.aggregate([("row", "count"), ("row", "count_distinct")]).to_pylist():
        name = f"batch {each['batch']} of writer {each['writer']}"
        present.setdefault(each["writer"], set()).add(each["batch"])
        if each["row_count_distinct"] != ROWS:
            found.append(f"partial batch: {name} has {each['row_count_distinct']} of {ROWS} rows")
        elif each["row_count"] != ROWS:
            found.append(f"duplicate batch: {name} has {each['row_count']} rows instead of {ROWS}")
    for writer, batches in present.items():
        end = max(acknowledged.get(writer, 0), max(batches, default=0))
        if missing := sorted(set(range(first, end)) - batches):
            found.append(f"missing batches: {missing[:10]} of writer {writer}")
    return found


class BatchClient(threading.Thread):
    """Calls random nodes until `stopping` is set."""

    def __init__(self, table: str, number: int, nodes: Callable[[], Sequence[Node]], seed: int, timeout: float) -> None:
        super().__init__(daemon=True)
        self.table = table
        self.number = number
        #: Acknowledged batches, or checked reads.
        self.count = 0
        #: Violations, and errors that no fault explains.
        self.problems: list[str] = []
        self.stopping = threading.Event()
        self.has_finished = False
        self._nodes = nodes
        self._timeout = timeout
        self._random = random.Random(f"{seed}/{table}/{number}")

    def run(self) -> None:
        while not self.stopping.wait(self._random.uniform(0, 0.1)):
            node = self._random.choice(self._nodes())
            try:
                found = self._call(node)
            except (flight.FlightUnavailableError, flight.FlightTimedOutError):
                continue
            except (flight.FlightError, pa.ArrowException) as error:
                is_disk_full = isinstance(error, pa.ArrowInvalid) and "disk" in str(error)
                found = [] if is_disk_full else [f"{type(error).__name__}: {error}"]
            self.problems += [f"{self.table}, node {node.number}: {each}" for each in found]
        self.has_finished = True

    def _call(self, node: Node) -> list[str]:
        """Makes one call, and returns its violations."""
        raise NotImplementedError


class BatchWriter(BatchClient):
    """Sends a few batches on each stream, beginning with the first that is not acknowledged."""

    def _call(self, node: Node) -> list[str]:
        numbers = range(self.count, self.count + self._random.randint(1, IN_FLIGHT_MAX))
        counts = []
        with connected(node) as client:
            options = flight.FlightCallOptions(timeout=self._timeout)
            writer, results = client.do_put(flight.FlightDescriptor.for_path(self.table), SCHEMA, options)
            with writer:
                for number in numbers:
                    metadata = {"operation": "insert", "session": f"{self.table} {self.number}", "sequence": number}
                    writer.write_with_metadata(rows_of(self.number, number), json.dumps(metadata).encode())
                writer.done_writing()
                while (result := results.read()) is not None:
                    counts.append(json.loads(result.to_pybytes())["rows"])
                    self.count += 1
        return [] if counts == [ROWS] * len(numbers) else [f"the results of batches {numbers} count {counts} rows"]


class BatchReader(BatchClient):
    """Reads and checks the latest batches of the writers."""

    writers: Sequence[BatchWriter] = ()

    def _call(self, node: Node) -> list[str]:
        acknowledged = {each.number: each.count for each in self.writers}
        first = max(0, min(acknowledged.values()) - RECENT_BATCHES)
        scan = self._random.choice([{}, {"order": "none"}])
        rows = read(node, self.table, self._timeout, where="batch >= ?", params=[first], **scan)
        self.count += 1
        return violations(rows, acknowledged, first)


class BatchWorkload:
    """Two writers and a reader of one table, which must exist with `SCHEMA`."""

    def __init__(self, table: str, nodes: Callable[[], Sequence[Node]], seed: int, timeout: float) -> None:
        self.table = table
        self.writers = [BatchWriter(table, number, nodes, seed, timeout) for number in range(2)]
        self.reader = BatchReader(table, len(self.writers), nodes, seed, timeout)
        self.reader.writers = self.writers
        self.clients: list[BatchClient] = [*self.writers, self.reader]
        self._nodes = nodes

    def start(self) -> None:
        for client in self.clients:
            client.start()

    def stop(self) -> None:
        for client in self.clients:
            client.stopping.set()

    @property
    def problems(self) -> list[str]:
        """The distinct problems that the clients have found so far."""
        return list(dict.fromkeys(each for client in self.clients for each in client.problems))

    def finish(self, seconds: float) -> list[str]:
        """Stops the clients, reads the whole table on every node, and returns all problems."""
        self.stop()
        for client in self.clients:
            client.join(seconds)
        found = self.problems
        for client in self.clients:
            if not client.has_finished or client.count == 0:
                found.append(f"{self.table}: client {client.number} has not finished, or has completed no call")
        acknowledged = {each.number: each.count for each in self.writers}
        for node in self._nodes():
            rows = read(node, self.table, seconds)
            found += [f"{self.table}, node {node.number} at the end: {each}" for each in violations(rows, acknowledged)]
        return found
