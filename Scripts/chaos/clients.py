"""Clients that write and read registers on any node, and remember what they saw."""

import json
import random
import re
import threading
import time
from collections import Counter
from collections.abc import Iterable
from itertools import count
from typing import Any

import pyarrow as pa
from pyarrow import flight
from rig.client import OPTIONS

from .history import READ, WRITE, Operation
from .nodes import IsolatedCluster, IsolatedNode

PARTITIONED_TABLE = "partitioned_registers"
#: The keys of each table. No key is in both, so one history covers both tables.
TABLES = {"registers": range(8), PARTITIONED_TABLE: range(8, 16)}
KEYS = [key for keys in TABLES.values() for key in keys]
KEY_SCHEMA = pa.schema([pa.field("key", pa.int64(), nullable=False)])
SCHEMA = KEY_SCHEMA.append(pa.field("value", pa.int64()))
#: Seconds that one call may take, and for which a node is left alone after it has failed.
TIMEOUT, PAUSE = 4.0, 1.0


class Refused(Exception):
    """The call has surely had no effect."""


class Unanswered(Exception):
    """The call may have had its effect, or may still have it."""


class Connections:
    """One client's connections to all nodes."""

    def __init__(self) -> None:
        self._clients: dict[str, flight.FlightClient] = {}

    def __getitem__(self, node: IsolatedNode) -> flight.FlightClient:
        if node.endpoint not in self._clients:
            client = flight.FlightClient(node.location, generic_options=OPTIONS)
            self._clients[node.endpoint] = client
        return self._clients[node.endpoint]

    def drop(self, node: IsolatedNode) -> None:
        client = self._clients.pop(node.endpoint, None)
        if client is not None:
            client.close()

    def close(self) -> None:
        for each in self._clients.values():
            each.close()


def table_of(key: int) -> str:
    return next(table for table, keys in TABLES.items() if key in keys)


def read_rows(
    client: flight.FlightClient,
    table: str,
    consistency: str,
    key: int | None = None,
    timeout: float = TIMEOUT,
) -> dict[int, int]:
    """Reads all rows, or those with this key, as values by key."""
    ticket: dict[str, Any] = {"table": table, "consistency": consistency}
    if key is not None:
        ticket |= {"where": "key = ?", "params": [key]}
    options = flight.FlightCallOptions(timeout=timeout)
    rows = client.do_get(flight.Ticket(json.dumps(ticket).encode()), options).read_all()
    values = dict(zip(rows["key"].to_pylist(), rows["value"].to_pylist(), strict=True))
    if len(values) != rows.num_rows or (key is not None and values.keys() - {key}):
        raise AssertionError(f"asked for key {key or 'any'}, got {rows.to_pylist()}")
    return values


def write_batch(
    client: flight.FlightClient, table: str, batch: pa.RecordBatch, metadata: dict[str, Any]
) -> None:
    """Writes a batch, and returns once it is committed."""
    options = flight.FlightCallOptions(timeout=TIMEOUT)
    descriptor = flight.FlightDescriptor.for_path(table)
    writer, reader = client.do_put(descriptor, batch.schema, options)
    result = None
    try:
        writer.write_with_metadata(batch, json.dumps(metadata).encode())
        writer.done_writing()
        result = reader.read()
    except (flight.FlightError, pa.ArrowException):
        # What went wrong, `close` says better.
        pass
    try:
        writer.close()
    except (flight.FlightError, pa.ArrowException):
        if result is None:
            raise
    if result is None:
        raise AssertionError("a stream of writes ended well, but without a result")


class Client(threading.Thread):
    """One operation after the other. Each value is written once.

    After an error that leaves open whether a write has happened, half of them are repeated under
    the same sequence, with which they happen once; the outcome of the others stays unknown.
    """

    def __init__(self, number: int, cluster: IsolatedCluster, seed: int, consistency: str) -> None:
        super().__init__(daemon=True)
        self.number = number
        self.cluster = cluster
        self.consistency = consistency
        self.random = random.Random(f"{seed}/{number}")
        self.values = count(100 + number, 100)
        self.sequences = count()
        self.history: list[Operation] = []
        #: Errors by their text, without its numbers.
        self.errors: Counter[str] = Counter()
        #: What no fault explains.
        self.surprises: list[str] = []
        self.stopping = threading.Event()
        self.has_finished = False
        self._connections = Connections()
        self._left_alone: dict[str, float] = {}

    def run(self) -> None:
        try:
            while not self.stopping.wait(self.random.uniform(0, 0.04)):
                draw = self.random.random()
                key = self.random.choice(KEYS)
                if draw < 0.5:
                    self._read(table_of(key), key if draw < 0.48 else None)
                else:
                    self._write(key, None if draw < 0.55 else next(self.values))
            self.has_finished = True
        finally:
            self._connections.close()

    def _read(self, table: str, key: int | None) -> None:
        node = self._choose()
        start = time.monotonic_ns()
        try:
            rows = self._answered(node, read_rows, table, self.consistency, key)
        except (Refused, Unanswered):
            return
        keys = TABLES[table] if key is None else [key]
        self.history += seen(rows, keys, start, f"client {self.number}, node {node.number}")

    def _write(self, key: int, value: int | None) -> None:
        metadata = {
            "operation": "delete" if value is None else "upsert",
            "session": f"client {self.number}",
            "sequence": next(self.sequences),
        }
        if value is None:
            batch = pa.RecordBatch.from_pylist([{"key": key}], KEY_SCHEMA)
        else:
            batch = pa.RecordBatch.from_pylist([{"key": key, "value": value}], SCHEMA)
        asked: list[str] = []
        end, failed = None, False
        start = time.monotonic_ns()
        for _ in range(self.random.choice((1, 8))):
            node = self._choose()
            asked.append(str(node.number))
            try:
                self._answered(node, write_batch, table_of(key), batch, metadata)
            except Unanswered:
                continue
            except Refused:
                # What was tried before may still happen.
                failed = len(asked) == 1
                if not failed:
                    break
            end = time.monotonic_ns()
            break
        seen_by = f"client {self.number}, node {', then '.join(asked)}"
        self.history.append(Operation(key, WRITE, value, start, end, failed, seen_by))

    def _choose(self) -> IsolatedNode:
        """Any node, but rather one that has not just failed."""
        nodes = list(self.cluster.nodes)
        now = time.monotonic()
        good = [each for each in nodes if self._left_alone.get(each.endpoint, 0) < now]
        if not good:
            self.stopping.wait(PAUSE / 4)
        return self.random.choice(good or nodes)

    def _answered(self, node: IsolatedNode, call: Any, *arguments: Any) -> Any:
        """What the call returns; errors as what they mean for its effect (docs/reference/errors.md)."""
        try:
            return call(self._connections[node], *arguments)
        except (flight.FlightError, pa.ArrowException) as error:
            kind = type(error).__name__
            text = re.sub(r"\d+", "N", str(error).partition(". Detail:")[0])
            self.errors[f"{kind}: {text}"] += 1
            self._left_alone[node.endpoint] = time.monotonic() + PAUSE
            if isinstance(error, pa.ArrowInvalid):
                if "disk" not in str(error):
                    self.surprises.append(f"node {node.number}: {kind}: {error}")
                raise Refused from error
            self._connections.drop(node)
            if not isinstance(error, flight.FlightUnavailableError | flight.FlightTimedOutError):
                self.surprises.append(f"node {node.number}: {kind}: {error}")
            raise Unanswered from error


def seen(rows: dict[int, int], keys: Iterable[int], start: int, by: str) -> list[Operation]:
    """The reads of these keys that returned the rows, and end now."""
    end = time.monotonic_ns()
    return [Operation(key, READ, rows.get(key), start, end, seen_by=by) for key in keys]
