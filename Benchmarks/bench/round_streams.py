"""The closed-loop loads of the `rounds` benchmark: streams of 1 KiB entries through all nodes."""

import random
import selectors
import tempfile
import time
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

import pyarrow as pa
from rig import placement
from rig.client import act, create_table
from rig.cluster import Cluster
from rig.processes import wait_until
from rig.shards import partitioned, wait_balanced

from .lock_step import TIMEOUT_S, PutStream, flight_data
from .node_clients import ENTRY_BYTES, ENTRY_SCHEMA
from .node_cluster import VOTERS, Meter

TABLE = "entries"
WARM_UP_S = 1


@dataclass(frozen=True)
class StreamLoad:
    name: str
    streams: int
    in_flight: int
    #: The most CPU per entry of a partitioned table, relative to an ordinary table.
    cpu_ratio_goal: float | None = None
    #: The most calls between nodes per entry of a partitioned table.
    calls_goal: float | None = None


class Entries:
    """Messages with random keys and values. They are built from a template, to leave the CPU to the nodes."""

    def __init__(self) -> None:
        self._random = random.Random(1)
        values = [self._random.randbytes(ENTRY_BYTES) for _ in range(8192)]
        key = b"the key."
        template = flight_data(pa.record_batch([[int.from_bytes(key, "little")], values[:1]], schema=ENTRY_SCHEMA))
        self._head, tail = template.split(key)
        self._tails = [tail.replace(values[0], value) for value in values]
        self.count = 0

    def take(self, count: int) -> list[bytes]:
        numbers = range(self.count, self.count + count)
        self.count += count
        return [self._head + self._random.randbytes(8) + self._tails[each % len(self._tails)] for each in numbers]


def measure(load: StreamLoad, is_partitioned: bool, size: int, seconds: float, parent: Path) -> dict[str, float]:
    """Runs the load on a new cluster, so that it pays for no other table's shards or compactions."""
    with (
        tempfile.TemporaryDirectory(dir=parent) as directory,
        Cluster(directory, size=VOTERS, flags=["--log-level", "error"]) as cluster,
    ):
        _prepare(cluster, is_partitioned, size)
        nodes = [cluster.leader(), *cluster.followers()]
        streams = [PutStream(nodes[each % size].endpoint, TABLE, ENTRY_SCHEMA) for each in range(load.streams)]
        entries = Entries()
        _write(streams, entries, load.in_flight, WARM_UP_S)
        cluster.wait_applied()
        count_before, calls_before = entries.count, _peer_calls(cluster)
        meter = Meter(cluster)
        elapsed = _write(streams, entries, load.in_flight, seconds)
        cluster.wait_applied()
        usage = meter.read()
        count, calls = entries.count - count_before, _peer_calls(cluster) - calls_before
        for stream in streams:
            stream.finish()
        wait_until(
            lambda: [each["rows"] for each in act(nodes[0], "tables")["tables"]] == [entries.count],
            30,
            f"the table has the {entries.count} rows that were acknowledged",
        )
    return {
        "entries_per_s": count / elapsed,
        "cpu_us": sum(usage.cpu_seconds) / count * 1e6,
        "client_cpu_us": usage.client_cpu_seconds / count * 1e6,
        "cores": sum(usage.cpu_seconds) / usage.seconds,
        "calls": calls / count,
    }


def _prepare(cluster: Cluster, is_partitioned: bool, size: int) -> None:
    for _ in range(size - VOTERS):
        node = cluster.add()
        wait_until(node.is_serving, TIMEOUT_S, f"{node.endpoint} serves clients")
    create_table(cluster.leader(), TABLE, partitioned(ENTRY_SCHEMA) if is_partitioned else ENTRY_SCHEMA, ["id"])
    if is_partitioned and size > VOTERS:
        placement.wait_settled(cluster)
    elif is_partitioned:
        wait_balanced(cluster)
    cluster.wait_applied()


def _write(streams: Sequence[PutStream], entries: Entries, in_flight: int, seconds: float) -> float:
    """Keeps the windows full for a time, and returns the seconds until the last result."""
    began = time.monotonic()

    def refill(stream: PutStream) -> None:
        # Results can arrive while `send` waits for flow control.
        while stream.outstanding < in_flight and time.monotonic() < began + seconds:
            stream.send(entries.take(in_flight - stream.outstanding))

    with selectors.DefaultSelector() as selector:
        for stream in streams:
            selector.register(stream, selectors.EVENT_READ, stream)
            refill(stream)
        while (remaining := began + seconds - time.monotonic()) > 0:
            for key, _ in selector.select(remaining):
                key.data.receive()
                refill(key.data)
    for stream in streams:
        stream.wait_for_results()
    return time.monotonic() - began


def _peer_calls(cluster: Cluster) -> float:
    """The actions that the nodes have called on each other. The metric has no label for the name of an action."""
    return sum(
        float(each["value"])
        for node in cluster.nodes
        for each in act(node, "metrics")["metrics"]
        if each["name"] == "flight_client_calls_total" and each["labels"]["method"] == "DoAction"
    )
