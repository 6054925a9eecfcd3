"""A cluster that grows from three nodes while every node receives a write stream."""

import bisect
import itertools
import sys
import threading
import time
from collections.abc import Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

import pyarrow as pa
from rig import placement
from rig.client import create_table
from rig.cluster import Node
from rig.shards import partitioned

from .cells import Goal, column, markdown, measure_row, verdict
from .node_clients import BATCH_ROWS, Stream
from .node_cluster import VOTERS, LimitedCluster, applied_indexes, limited_cluster
from .results import Part

TABLE = "growing"
#: Throughput is computed over every window of this many samples, which are about a second apart.
WINDOW_SAMPLES = 5
#: The warm-up lasts until the table has files, because writes to a table that is still in memory are faster than any later ones.
WARM_UP_ROWS = 1_500_000
#: Long enough to include a flush.
BEFORE_SAMPLES = 20
THROUGHPUT_GOAL_PERCENT = Goal("≥", 70)
#: The load stops after this time, even if the cluster isn't balanced.
GROWTH_S_MAX = 240


class Load:
    """The streams, and samples of the applied index of each node that has a stream."""

    def __init__(self, pool: ThreadPoolExecutor, batches: Sequence[pa.RecordBatch], in_flight: int) -> None:
        self.pool = pool
        self.batches = iter(batches)
        self.in_flight = in_flight
        self.stop = threading.Event()
        self.nodes: list[Node] = []
        self.streams: list[Stream] = []
        self.writing: list[Future[None]] = []
        self.samples: list[tuple[float, list[int]]] = []

    def add(self, node: Node) -> None:
        stream = Stream(node, TABLE, self.batches, self.in_flight)
        self.streams.append(stream)
        self.writing.append(self.pool.submit(stream.run, self.stop))
        self.nodes.append(node)

    def sample(self) -> None:
        time.sleep(1)
        indexes = applied_indexes(list(self.nodes))
        self.samples.append((time.perf_counter(), indexes))

    def finish(self) -> None:
        self.stop.set()
        for each in self.writing:
            each.result()

    def acknowledged(self) -> list[tuple[float, int]]:
        """The time of each sample, and the number of rows that the clients had results for by then."""
        times = sorted(itertools.chain.from_iterable(stream.result_times for stream in self.streams))
        return [(at, BATCH_ROWS * bisect.bisect_right(times, at)) for at, _ in self.samples]

    def applied(self) -> list[tuple[float, int]]:
        """The time of each sample, and the number of rows that all nodes had applied by then."""
        indexes = sorted(index for stream in self.streams for index, _ in stream.acknowledged())
        return [(at, BATCH_ROWS * bisect.bisect_right(indexes, min(applied))) for at, applied in self.samples]


def rate(first: tuple[float, int], last: tuple[float, int]) -> float:
    return (last[1] - first[1]) / (last[0] - first[0])


def window_rates(samples: list[tuple[float, int]]) -> list[float]:
    return [rate(first, last) for first, last in zip(samples, samples[WINDOW_SAMPLES:], strict=False)]


def grow(limited: LimitedCluster, load: Load, size: int) -> tuple[dict[str, Any], bool]:
    """Joins the nodes one after the other. Returns the last result of `balance`, and whether it has settled."""

    def join() -> None:
        while len(load.nodes) < size and not load.stop.is_set():
            load.add(limited.add_node())

    joining = load.pool.submit(join)
    deadline = time.monotonic() + GROWTH_S_MAX
    while True:
        load.sample()
        if not joining.done():
            continue
        joining.result()
        balance = placement.balance_of(load.nodes[-1], timeout=60)
        is_settled = placement.is_settled(balance, (node.number for node in load.nodes))
        if is_settled or time.monotonic() > deadline:
            return balance, is_settled


def measure(size: int, cores: float, batches: Sequence[pa.RecordBatch], in_flight: int) -> dict[str, Any]:
    with limited_cluster(VOTERS) as limited, ThreadPoolExecutor(size + 1) as pool:
        create_table(limited.cluster.leader(), TABLE, partitioned(batches[0].schema), ["id"])
        load = Load(pool, batches, in_flight)
        with limited.limited(cores):
            try:
                for node in limited.cluster.nodes:
                    load.add(node)
                while BATCH_ROWS * sum(len(stream.results) for stream in load.streams) < WARM_UP_ROWS:
                    for each in load.writing:
                        if each.done():
                            each.result()
                    time.sleep(0.2)
                for _ in range(BEFORE_SAMPLES + 1):
                    load.sample()
                began = time.perf_counter()
                balance, is_settled = grow(limited, load, size)
                seconds = time.perf_counter() - began
                for _ in range(WINDOW_SAMPLES):
                    load.sample()
            finally:
                load.stop.set()
            load.finish()
        for stream in load.streams:
            stream.client.close()
    samples = load.acknowledged()
    errors = [error for stream in load.streams for error in stream.errors]
    for error in errors:
        print(f"  a stream failed: {error}", file=sys.stderr)
    return {
        "nodes": size,
        "cores": cores,
        "seconds": seconds,
        "balanced": is_settled,
        "failed_writes": sum(stream.sent - len(stream.results) for stream in load.streams),
        "errors": errors,
        "rows_per_s_before": rate(samples[0], samples[BEFORE_SAMPLES]),
        "rows_per_s_before_by_window": window_rates(samples[: BEFORE_SAMPLES + 1]),
        "rows_per_s_by_window": window_rates(samples[BEFORE_SAMPLES:]),
        # These also fall when a node that has just joined is still catching up.
        "applied_rows_per_s_by_window": window_rates(load.applied()[BEFORE_SAMPLES:]),
        "shard_count": balance["shard_count"],
        "replicas": [node["replicas"] for node in balance["nodes"]],
        "leaders": [node["leaders"] for node in balance["nodes"]],
    }


def table(part: Part) -> str:
    runs = part["runs"]

    def slowest(key: str, first: int = 0) -> list[float]:
        return [100 * min(each[key][first:]) / each["rows_per_s_before"] for each in runs]

    failed = sum(column(runs, "failed_writes"))
    unbalanced = column(runs, "balanced").count(False)
    window = f"Slowest {WINDOW_SAMPLES} s"
    rows = [
        measure_row("Initial rate, rows/s", column(runs, "rows_per_s_before")),
        measure_row(f"{window} before the growth, % of that rate", slowest("rows_per_s_before_by_window")),
        measure_row(f"{window} during the growth, %", slowest("rows_per_s_by_window"), THROUGHPUT_GOAL_PERCENT),
        measure_row("The same for rows that all nodes have applied, %", slowest("applied_rows_per_s_by_window")),
        measure_row(f"Last {WINDOW_SAMPLES} s, %", slowest("rows_per_s_by_window", first=-1)),
        measure_row("Duration of the growth, s", column(runs, "seconds")),
        [f"Rounds without balance after {GROWTH_S_MAX} s", str(unbalanced), verdict("0", not unbalanced)],
        ["Failed writes in all rounds", f"{failed:,}", verdict("0", not failed and not any(column(runs, "errors")))],
    ]
    for kind in ("replicas", "leaders"):
        differences = [max(each) - min(each) for each in column(runs, kind)]
        rows.append(measure_row(f"Largest difference between the nodes' {kind}", differences, Goal("≤", 1), places=0))
    return markdown([f"From {VOTERS} to {runs[0]['nodes']} nodes", "Result", "Goal"], rows)
