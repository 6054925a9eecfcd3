"""How the work for the views of a partitioned table is divided among the nodes, in CPU time and network bytes."""

import argparse
import sys
import time
from collections.abc import Sequence
from contextlib import ExitStack
from typing import Any

import numpy as np
from numpy.typing import NDArray
from pyarrow import flight
from rig import placement
from rig.client import connected
from rig.shards import wait_balanced

from .view_case import ON_REQUEST, Case, cpu_seconds, new_case
from .view_events import COUNTERS, CREATE_EVENTS, CREATE_SHOPS, LOADS, Views, events

SIZES = (3, 10)
#: Smaller batches would measure the fixed cost of each shard's piece.
BATCH_ROWS, BATCHES_PER_STEP = 50_000, 2
IDLE_SECONDS = 4
#: Ten busy nodes on two cores must not take each other for dead.
FLAGS = ("--election-timeout-ms", "10000")


def add_options(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("views: pipelines")
    group.add_argument("--pipeline-loads", nargs="+", choices=list(LOADS), default=list(LOADS))
    group.add_argument(
        "--pipeline-sizes", nargs="+", type=int, choices=range(3, 11), default=list(SIZES), metavar="NODES"
    )
    group.add_argument(
        "--pipeline-steps", type=int, default=10, help=f"the steps of {BATCHES_PER_STEP * BATCH_ROWS:,} rows in a load"
    )


class Meter:
    """Measures each node's CPU seconds, followed by the bytes that all nodes have sent to each other."""

    def __init__(self, case: Case) -> None:
        self.case = case
        sent = self._sent_bytes()
        self.before = np.array([*map(cpu_seconds, case.pids), sent])
        self.began = time.perf_counter()

    def _sent_bytes(self) -> float:
        return self.case.metric("link_bytes_before_compression_total")

    def read(self) -> tuple[float, NDArray[np.float64]]:
        """The elapsed seconds and the usage. The CPU time excludes the requests for metrics."""
        seconds = time.perf_counter() - self.began
        return seconds, np.array([*map(cpu_seconds, self.case.pids), self._sent_bytes()]) - self.before


def measure_load(nodes: Sequence[Case], views: Views, steps: int, idle_rates: NDArray[np.float64]) -> dict[str, Any]:
    """`nodes` has a client of each node. The first step is a warm-up."""
    first = nodes[0]
    first.execute(CREATE_EVENTS)
    views.create(first, ON_REQUEST)
    descriptor, schema = flight.FlightDescriptor.for_path("events"), events(0, 1).schema
    with ExitStack() as stack:
        streams = [each.client.do_put(descriptor, schema, each.call_options()) for each in nodes]
        for writer, _ in streams:
            stack.enter_context(writer)

        def step(number: int) -> None:
            for batch in range(BATCHES_PER_STEP * number, BATCHES_PER_STEP * (number + 1)):
                writer, results = streams[batch % len(streams)]
                writer.write_batch(events(batch, BATCH_ROWS))
                results.read()
            views.refresh(first)
            # A read waits until its node has applied all commits.
            for each in nodes:
                each.execute("from shops where id = 1")

        step(0)
        counts = {name: first.metric(name) for name in COUNTERS}
        meter = Meter(first)
        for number in range(steps):
            step(1 + number)
        seconds, used = meter.read()
    *cpu, sent = (used - idle_rates * seconds).tolist()
    counts = {name: first.metric(name) - before for name, before in counts.items()}
    positions = first.execute("select distinct position from marble.materialized_views").num_rows
    views.check(first)
    first.execute("drop table events cascade")
    rows = steps * BATCHES_PER_STEP * BATCH_ROWS
    return {"rows": rows, "cpu_seconds": cpu, "sent_bytes": sent, "positions": positions, **counts}


def measure_cluster(size: int, options: argparse.Namespace) -> dict[str, Any]:
    with new_case(size, options.limit_seconds, FLAGS) as case, ExitStack() as stack:
        cluster = case.cluster
        nodes = [Case(cluster, stack.enter_context(connected(each)), options.limit_seconds) for each in cluster.nodes]
        for text in CREATE_SHOPS:
            case.execute(text)
        # Starts each node's SQL process.
        for each in nodes:
            each.execute("select sum(id) from shops")
        placement.create_shards(cluster)
        if size > 3:
            placement.wait_settled(cluster)
        else:
            wait_balanced(cluster, 120)
        meter = Meter(case)
        time.sleep(IDLE_SECONDS)
        seconds, idle = meter.read()
        loads = {}
        for name in options.pipeline_loads:
            print(f"    {size} nodes: {name}", file=sys.stderr)
            loads[name] = measure_load(nodes, LOADS[name], options.pipeline_steps, idle / seconds)
    return loads


def run(options: argparse.Namespace) -> dict[str, Any]:
    """Each round starts a new cluster of every size. The order of the sizes alternates."""
    sizes = sorted(set(options.pipeline_sizes))
    runs = []
    for number in range(options.rounds):
        print(f"  round {number + 1}", file=sys.stderr)
        runs.append({str(size): measure_cluster(size, options) for size in (sizes[::-1] if number % 2 else sizes)})
    omissions = [f"{size} nodes" for size in SIZES if size not in sizes]
    omissions += [f"the load {name}" for name in LOADS if name not in options.pipeline_loads]
    return {"sizes": sizes, "omissions": omissions, "runs": runs}
