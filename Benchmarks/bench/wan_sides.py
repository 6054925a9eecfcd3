"""MarbleDB and etcd on an emulated network, behind one interface, and plain TCP over the same link."""

import contextlib
import itertools
import json
import struct
import subprocess
import sys
import threading
import time
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any, Protocol

import grpc
import numpy as np
import pyarrow as pa
from pyarrow import flight
from rig.client import OPTIONS, create_table
from rig.etcd import EtcdCluster
from rig.network import Link, Network, TCPSettings
from rig.placement import CALL_ERRORS, applied_index
from rig.processes import ROOT, Process, wait_until
from rig.wan import WanCluster

MIB = 1 << 20
BATCH_BYTES = 15 * MIB
#: etcd is designed for requests of at most 1.5 MiB, so it receives the bytes of a batch as several values.
ETCD_VALUE_BYTES = MIB
#: MarbleDB's default election timeout, and a heartbeat of about one round trip, as etcd's tuning guide advises.
ETCD_FLAGS = ("--election-timeout", "1500", "--heartbeat-interval", "100", "--pre-vote")
PATIENCE_S = 60
ERRORS = (*CALL_ERRORS, grpc.RpcError)
SMALL_ROW = pa.record_batch({"id": [1], "value": [bytes(100)]})


def trades() -> pa.RecordBatch:
    """Typical rows: ascending times, symbols with skewed frequencies, prices in cents, and round lots."""
    count = BATCH_BYTES // 45
    source = np.random.default_rng(1)
    symbols = np.array(["".join(each) for each in source.choice(list("ABCDEFGHIJKLMNOPQRSTUVWXYZ"), (500, 4))])
    symbol = (source.zipf(1.3, count) - 1) % len(symbols)
    columns = {
        "id": np.arange(count),
        "at": pa.array(1_700_000_000_000_000 + source.integers(0, 2_000, count).cumsum(), pa.timestamp("us")),
        "symbol": pa.array(symbols[symbol], pa.utf8()),
        "price": (source.integers(1_000, 50_000, len(symbols))[symbol] + source.integers(-20, 20, count)) / 100,
        "quantity": 100 * source.geometric(0.3, count),
        "side": pa.array(np.array(["B", "S"])[source.integers(0, 2, count)], pa.utf8()),
    }
    return pa.record_batch(columns)


def noise() -> pa.RecordBatch:
    """Incompressible rows: a key and 1 KiB of random bytes."""
    width = 1_024
    count = BATCH_BYTES // (8 + width)
    values = pa.py_buffer(np.random.default_rng(2).bytes(count * width))
    return pa.record_batch({"id": np.arange(count), "value": pa.Array.from_buffers(pa.binary(width), count, [None, values])})


@dataclass
class Writes:
    """The outcome of a series of writes."""

    #: When each successful write was acknowledged, by `time.perf_counter`.
    acknowledged: list[float] = field(default_factory=list)
    byte_count: int = 0
    errors: list[str] = field(default_factory=list)


class Side(Protocol):
    """Three members of one system, numbered from 0. Member `i` runs on host `i + 1` of the network."""

    name: str
    network: Network

    def __init__(self, directory: Path, link: Link, paths: int, tcp: TCPSettings) -> None: ...
    def start(self) -> None: ...
    def stop(self) -> None: ...
    def leader(self) -> int: ...
    def term(self) -> int: ...
    def process(self, member: int) -> Process: ...
    def restart(self, member: int) -> None: ...
    def applied_index(self, member: int) -> int | None: ...

    def write(self, member: int) -> None:
        """Writes one small row."""

    def read(self, member: int) -> None:
        """Reads the small row, linearizably."""

    def stream(self, member: int, batch: pa.RecordBatch, in_flight_bytes: int, turns: Iterator[object]) -> Writes:
        """Writes the batch once per element of `turns`, with new keys and at least two requests in flight."""


class Marble:
    """MarbleDB with its default settings."""

    name = "MarbleDB"

    def __init__(self, directory: Path, link: Link, paths: int, tcp: TCPSettings) -> None:
        self._cluster = WanCluster(directory, link, paths=paths, tcp=tcp)
        self.network = self._cluster.network
        self._nodes = self._cluster.nodes
        self._clients = [flight.FlightClient(node.location, generic_options=OPTIONS) for node in self._nodes]
        self._options = flight.FlightCallOptions(timeout=PATIENCE_S)
        self._next_key = 0

    def start(self) -> None:
        self._cluster.start()
        create_table(self._cluster.leader(), "small", SMALL_ROW.schema, ["id"])

    def stop(self) -> None:
        for client in self._clients:
            client.close()
        self._cluster.stop()

    def leader(self) -> int:
        return self._nodes.index(self._cluster.leader())

    def term(self) -> int:
        return self._cluster.term()

    def process(self, member: int) -> Process:
        process: Process | None = self._nodes[member].process
        assert process is not None
        return process

    def restart(self, member: int) -> None:
        self._nodes[member].start(wait=False)

    def applied_index(self, member: int) -> int | None:
        return applied_index(self._nodes[member])

    def write(self, member: int) -> None:
        descriptor = flight.FlightDescriptor.for_path("small")
        writer, reader = self._clients[member].do_put(descriptor, SMALL_ROW.schema, self._options)
        with writer:
            writer.write_batch(SMALL_ROW)
            writer.done_writing()
            reader.read()

    def read(self, member: int) -> None:
        rows = self._clients[member].do_get(flight.Ticket(b'{"table": "small"}'), self._options).read_all().num_rows
        if rows != 1:
            raise AssertionError(f"the table has {rows} rows, not 1")

    def stream(self, member: int, batch: pa.RecordBatch, in_flight_bytes: int, turns: Iterator[object]) -> Writes:
        writes = Writes()
        window = threading.Semaphore(max(2, in_flight_bytes // batch.nbytes))
        schema = batch.schema.with_metadata({"marble.primary_key": "id"})

        def receive(reader: flight.FlightMetadataReader) -> None:
            try:
                while reader.read() is not None:
                    writes.acknowledged.append(time.perf_counter())
                    writes.byte_count += batch.nbytes
                    window.release()
            finally:
                window.release()

        # A connection of its own, so that the client's other calls don't queue behind the batches.
        with flight.FlightClient(self._nodes[member].location, generic_options=OPTIONS) as client:
            try:
                writer, reader = client.do_put(flight.FlightDescriptor.for_path("stream"), schema, self._options)
                with writer, ThreadPoolExecutor(1) as pool:
                    receiving = pool.submit(receive, reader)
                    while window.acquire() and not receiving.done() and next(turns, None) is not None:
                        keys = pa.array(np.arange(self._next_key, self._next_key + len(batch)))
                        self._next_key += len(batch)
                        writer.write_batch(pa.RecordBatch.from_arrays([keys, *batch.columns[1:]], schema=schema))
                    writer.done_writing()
            except CALL_ERRORS as error:
                writes.errors.append(str(error))
        return writes


def protobuf(*fields: bytes) -> bytes:
    """Encodes a message whose fields 1, 2, … are byte strings."""
    parts = []
    for number, value in enumerate(fields, start=1):
        header, length = [number << 3 | 2], len(value)
        while length >= 0x80:
            header.append(length & 0x7F | 0x80)
            length >>= 7
        parts += [bytes([*header, length]), value]
    return b"".join(parts)


class Etcd:
    """etcd, called over gRPC. With several paths, each member has a peer URL on each."""

    name = "etcd"

    def __init__(self, directory: Path, link: Link, paths: int, tcp: TCPSettings) -> None:
        self.network = Network(link, paths, tcp)
        self._cluster = EtcdCluster(directory, flags=ETCD_FLAGS, network=self.network)
        self._channels = [self._connect(member) for member in range(3)]
        self._keys = itertools.count()

    def _connect(self, member: int) -> grpc.Channel:
        return grpc.insecure_channel(f"127.0.0.1:{self._cluster.client_ports[member]}", OPTIONS)

    def start(self) -> None:
        self._cluster.start()

    def stop(self) -> None:
        for channel in self._channels:
            channel.close()
        # A graceful stop would wait for a leadership transfer.
        for process in self._cluster.processes:
            process.kill()
        self.network.close()

    def _status(self, member: int) -> dict[str, Any]:
        """Empty if the member doesn't answer."""
        url = f"http://127.0.0.1:{self._cluster.client_ports[member]}/v3/maintenance/status"
        try:
            with urllib.request.urlopen(url, b"{}", timeout=5) as answer:
                return dict(json.load(answer))
        except OSError:
            return {}

    def leader(self) -> int:
        def leaders() -> list[int]:
            statuses = enumerate(map(self._status, range(3)))
            return [member for member, each in statuses if each and each.get("leader") == each["header"]["member_id"]]

        return int(wait_until(leaders, PATIENCE_S, "etcd has a leader")[0])

    def term(self) -> int:
        return max(int(self._status(member).get("raftTerm", 0)) for member in range(3))

    def process(self, member: int) -> Process:
        process: Process = self._cluster.processes[member]
        return process

    def restart(self, member: int) -> None:
        self._cluster.restart(member)

    def applied_index(self, member: int) -> int | None:
        index = self._status(member).get("raftAppliedIndex")
        return None if index is None else int(index)

    def write(self, member: int) -> None:
        put = self._channels[member].unary_unary("/etcdserverpb.KV/Put")
        put(protobuf(b"small", bytes(100)), timeout=PATIENCE_S)

    def read(self, member: int) -> None:
        self._channels[member].unary_unary("/etcdserverpb.KV/Range")(protobuf(b"small"), timeout=PATIENCE_S)

    def stream(self, member: int, batch: pa.RecordBatch, in_flight_bytes: int, turns: Iterator[object]) -> Writes:
        writes = Writes()
        data = batch.serialize().to_pybytes()
        values = [data[start : start + ETCD_VALUE_BYTES] for start in range(0, len(data), ETCD_VALUE_BYTES)]
        in_flight = max(2, in_flight_bytes // len(values[0]))
        window = threading.Semaphore(in_flight)

        def finish(byte_count: int, call: grpc.Future) -> None:
            if error := call.exception():
                writes.errors.append(str(error))
            else:
                writes.acknowledged.append(time.perf_counter())
                writes.byte_count += byte_count
            window.release()

        with self._connect(member) as channel:
            put = channel.unary_unary("/etcdserverpb.KV/Put")
            for value in (value for _ in turns for value in values):
                window.acquire()
                call = put.future(protobuf(struct.pack(">Q", next(self._keys)), value), timeout=PATIENCE_S)
                call.add_done_callback(partial(finish, len(value)))
            for _ in range(in_flight):
                window.acquire()
        return writes


@contextlib.contextmanager
def running(kind: type[Side], directory: Path, link: Link, paths: int, tcp: TCPSettings) -> Iterator[Side]:
    """A started cluster that holds the small row."""
    side = kind(directory, link, paths, tcp)
    try:
        side.start()
        side.write(side.leader())
        yield side
    finally:
        side.stop()


def plain_tcp(link: Link, tcp: TCPSettings, mode: str) -> float:
    """Runs peers/tcp_link.py between two hosts, and returns its result for a mode."""
    program = [sys.executable, str(ROOT / "Benchmarks" / "peers" / "tcp_link.py"), mode]
    with Network(link, tcp=tcp) as network:
        network.add(1)
        network.add(2)
        with subprocess.Popen([*network.launcher(1), *program], stdout=subprocess.PIPE, text=True) as server:
            assert server.stdout is not None
            port = server.stdout.readline().strip()
            try:
                client = [*network.launcher(2), *program, network.address(1), port]
                return float(subprocess.check_output(client, timeout=PATIENCE_S))
            finally:
                server.kill()
