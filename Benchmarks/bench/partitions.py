"""A partitioned table against an ordinary table, on the same three nodes.

Each round starts a cluster and runs every workload on both kinds of table, which take turns at going first. The client
is pyarrow, connected to the root's leader unless the workload's name says otherwise.
"""

import json
import os
import statistics
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa
from pyarrow import flight
from rig.client import create_table, drop_table
from rig.cluster import Cluster, Node
from rig.processes import ROOT, Process
from rig.shards import partitioned, wait_balanced

from . import tables
from .cells import Goal, column, markdown, ratio_row, spread
from .results import Parts

ROWS = 4_000_000
COMMITS, PIPELINED_BATCHES, LOOKUPS, SCANS = 2_000, 50_000, 2_000, 20
IDLE_S = 5.0
IDLE_CPU_PERCENT_GOAL = Goal("<", 2)
SCHEMAS = {"ordinary": tables.SCHEMA, "partitioned": partitioned(tables.SCHEMA)}

#: The value of each measure for one kind of table in one round.
Values = dict[str, float]

#: The title of each measure, and the goal for the ratio of the partitioned table's value to the ordinary table's.
MEASURES = {
    "ascending_rows_per_s": ("Bulk load, ascending keys, rows/s", Goal("≥", 0.8, "×")),
    "random_rows_per_s": ("Bulk load, random keys, rows/s", Goal("≥", 0.8, "×")),
    "commit_p50_us": ("One-row commit, p50 µs", Goal("≤", 2.2, "×")),
    "unordered_rows_per_s": ("Unordered scan, rows/s", Goal("≥", 0.9, "×")),
    "ordered_rows_per_s": ("Scan in key order, rows/s", Goal("≥", 0.5, "×")),
    "lookup_p50_us": ("Key lookup, p50 µs", Goal("≤", 1.3, "×")),
    "pipelined_batches_per_s": ("Pipelined one-row batches per second", None),
    "pipelined_cpu_us": ("CPU per pipelined batch on all nodes, µs", None),
    "pipelined_leader_cpu_us": ("CPU per pipelined batch on the root's leader, µs", None),
    "ordering_leader_cpu_us": ("CPU to order an empty batch on the root's leader, µs", None),
    "ordering_follower_cpu_us": ("CPU to order an empty batch on a follower, µs", None),
    "idle_threads": ("Threads of an idle node", None),
}


def processes(cluster: Cluster) -> list[Process]:
    return [node.process for node in cluster.nodes if node.process is not None]


def cpu_seconds(cluster: Cluster) -> list[float]:
    return [process.cpu_seconds() for process in processes(cluster)]


def idle(cluster: Cluster) -> Values:
    """The CPU share and the thread count of the node that uses most, while no client is connected."""
    before, began = cpu_seconds(cluster), time.perf_counter()
    time.sleep(IDLE_S)
    used = max(b - a for a, b in zip(before, cpu_seconds(cluster), strict=True))
    return {
        "idle_cpu_percent": 100 * used / (time.perf_counter() - began),
        "idle_threads": max(len(os.listdir(f"/proc/{process.pid}/task")) for process in processes(cluster)),
    }


def one_row_batches(count: int) -> list[pa.RecordBatch]:
    return [batch.slice(row, 1) for batch in tables.batches(np.arange(count)) for row in range(batch.num_rows)]


def count_results(results: flight.FlightMetadataReader) -> int:
    count = 0
    while results.read() is not None:
        count += 1
    return count


def p50_us(call: Callable[[Any], None], arguments: Sequence[Any]) -> float:
    """The median latency of the call. The first tenth of the calls is the warm-up."""
    seconds = []
    for argument in arguments:
        began = time.perf_counter()
        call(argument)
        seconds.append(time.perf_counter() - began)
    return 1e6 * statistics.median(seconds[len(seconds) // 10 :])


class Workloads:
    """The workloads for one kind of table. Each returns its values."""

    def __init__(self, cluster: Cluster, kind: str) -> None:
        self.cluster = cluster
        self.kind = kind
        self.leader = cluster.leader()

    def create(self, name: str) -> str:
        table = f"{self.kind}_{name}"
        create_table(self.leader, table, SCHEMAS[self.kind], ["id"])
        return table

    def stream(self, table: str, batches: Sequence[pa.RecordBatch], gateway: Node | None = None) -> float:
        """Writes without waiting for results, and returns the seconds until the last result."""
        with flight.connect((gateway or self.leader).location) as client, ThreadPoolExecutor(1) as pool:
            writer, results = client.do_put(flight.FlightDescriptor.for_path(table), tables.SCHEMA)
            with writer:
                began = time.perf_counter()
                receiving = pool.submit(count_results, results)
                for batch in batches:
                    writer.write_batch(batch)
                writer.done_writing()
                acknowledged = receiving.result()
                seconds = time.perf_counter() - began
        if acknowledged != len(batches):
            raise AssertionError(f"{table}: {acknowledged} of {len(batches)} batches were acknowledged")
        return seconds

    def settle(self) -> None:
        """Keeps the background work that one workload causes out of the next."""
        self.cluster.wait_applied()
        tables.rest(self.cluster)

    def load_ascending(self) -> Values:
        return {"ascending_rows_per_s": ROWS / self.stream(self.create("trades"), tables.batches(np.arange(ROWS)))}

    def load_random(self) -> Values:
        table = self.create("random")
        seconds = self.stream(table, tables.batches(np.random.default_rng(1).permutation(ROWS)))
        drop_table(self.leader, table)
        return {"random_rows_per_s": ROWS / seconds}

    def commit(self) -> Values:
        with flight.connect(self.leader.location) as client:
            writer, results = client.do_put(flight.FlightDescriptor.for_path(self.create("commits")), tables.SCHEMA)

            def commit_one(batch: pa.RecordBatch) -> None:
                writer.write_batch(batch)
                if results.read() is None:
                    raise AssertionError("the stream ended without a result")

            with writer:
                return {"commit_p50_us": p50_us(commit_one, one_row_batches(COMMITS))}

    def pipeline(self) -> Values:
        table, batches = self.create("pipelined"), one_row_batches(PIPELINED_BATCHES)
        before = cpu_seconds(self.cluster)
        seconds = self.stream(table, batches)
        self.cluster.wait_applied()
        used_us = [1e6 * (b - a) / len(batches) for a, b in zip(before, cpu_seconds(self.cluster), strict=True)]
        return {
            "pipelined_batches_per_s": len(batches) / seconds,
            "pipelined_cpu_us": sum(used_us),
            "pipelined_leader_cpu_us": used_us[self.cluster.nodes.index(self.leader)],
        }

    def order(self) -> Values:
        """The root's cost per batch. An empty batch has no pieces, and the gateway's work falls on another node."""
        gateway, follower = (node for node in self.cluster.nodes if node is not self.leader)
        table, batches = self.create("empty"), [one_row_batches(1)[0].slice(0, 0)] * PIPELINED_BATCHES
        before = cpu_seconds(self.cluster)
        self.stream(table, batches, gateway)
        self.cluster.wait_applied()
        used_us = [1e6 * (b - a) / len(batches) for a, b in zip(before, cpu_seconds(self.cluster), strict=True)]
        return {
            "ordering_leader_cpu_us": used_us[self.cluster.nodes.index(self.leader)],
            "ordering_follower_cpu_us": used_us[self.cluster.nodes.index(follower)],
        }

    def read(self, client: flight.FlightClient, expected_rows: int, **scan: object) -> None:
        ticket = flight.Ticket(json.dumps({"table": f"{self.kind}_trades", **scan}).encode())
        rows = sum(chunk.data.num_rows for chunk in client.do_get(ticket))
        if rows != expected_rows:
            raise AssertionError(f"{ticket} returned {rows} rows, not {expected_rows}")

    def scan(self) -> Values:
        with flight.connect(self.leader.location) as client:
            unordered_us = p50_us(lambda _: self.read(client, ROWS, order="none"), range(SCANS))
            ordered_us = p50_us(lambda _: self.read(client, ROWS), range(SCANS))
        return {"unordered_rows_per_s": 1e6 * ROWS / unordered_us, "ordered_rows_per_s": 1e6 * ROWS / ordered_us}

    def look_up(self) -> Values:
        keys = np.random.default_rng(2).integers(0, ROWS, LOOKUPS).tolist()
        with flight.connect(self.leader.location) as client:
            return {"lookup_p50_us": p50_us(lambda key: self.read(client, 1, where="id = ?", params=[key]), keys)}


#: The reads use the table that `load_ascending` writes.
ORDER = [
    Workloads.commit,
    Workloads.pipeline,
    Workloads.order,
    Workloads.load_ascending,
    Workloads.scan,
    Workloads.look_up,
    Workloads.load_random,
]


def measure(number: int) -> dict[str, Values]:
    """The values of one round, by the kind of table."""
    folder = ROOT / "bench-results"
    folder.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory(dir=folder) as directory, Cluster(Path(directory)) as cluster:
        ordinary, sharded = (Workloads(cluster, kind) for kind in SCHEMAS)
        ordinary.create("idle")
        values = {ordinary.kind: idle(cluster)}
        sharded.create("idle")
        wait_balanced(cluster)
        values[sharded.kind] = idle(cluster)
        for workload in ORDER:
            for side in (ordinary, sharded) if number % 2 == 0 else (sharded, ordinary):
                measured = workload(side)
                side.settle()
                values[side.kind] |= measured
                print(f"  round {number + 1}: {side.kind}: {measured}", file=sys.stderr)
    return values


def run(rounds: int) -> list[dict[str, Values]]:
    return [measure(number) for number in range(rounds)]


def table(parts: Parts) -> str:
    def sides(key: str) -> tuple[list[float], list[float]]:
        runs = parts["partitions"]["runs"]
        return column(runs, "partitioned", key), column(runs, "ordinary", key)

    rows = [ratio_row(title, *sides(key), goal) for key, (title, goal) in MEASURES.items()]
    shares = sides("idle_cpu_percent")
    cells = (spread(each, places=1) for each in shares)
    rows.append(["Busiest idle node, % of a core", *cells, "", IDLE_CPU_PERCENT_GOAL.cell(shares[0])])
    return markdown(["Workload", "Partitioned", "Ordinary", "Ratio", "Goal"], rows)
