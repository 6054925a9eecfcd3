"""How throughput grows with the number of nodes, when every node has the same CPU quota.

The quotas let ten nodes and their clients share a small machine. The results are ratios and costs per row; latencies
under a quota mean nothing.
"""

import argparse
import contextlib
import functools
import itertools
import random
import shutil
import signal
import statistics
import sys
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass, field
from typing import Any, TypeVar

import pyarrow as pa
from rig.client import act, connected, create_table, drop_table, write
from rig.cluster import Node
from rig.placement import ShardMap
from rig.processes import wait_until
from rig.shards import partitioned

from . import node_growth, node_views, tables
from .cells import Goal, factor, markdown, ratios, spread
from .node_clients import BATCH_ROWS, Stream, entry_batches, look_up, lookup_ticket, row_batches
from .node_cluster import VOTERS, LimitedCluster, Meter, Usage, limited_cluster
from .quotas import CORES_MIN, QuotasUnavailable, writable_parent
from .results import Part, Parts
from .view_events import LOADS, Views, events

#: The least ratio to the rate of three nodes, for a partitioned table.
GOALS = {5: 1.5, 10: 2.7}
BATCH_GOALS = {5: 1.6, 10: 3}
GROWTH = "growth"
BATCHES_IN_FLIGHT, ENTRIES_IN_FLIGHT, LOOKUPS_IN_FLIGHT = 8, 512, 8
LOOKUP_TABLE_BATCHES, LOOKUP_KEYS = 200, 20_000
#: Upper bounds on what one core of quota takes per second, which size the pre-built batches.
BATCHES_PER_CORE_S, ENTRIES_PER_CORE_S = 400, 20_000
GROUPED_ENTRIES_PER_CORE_S = 40_000
GROWTH_BATCHES_PER_CORE_S = 120

Result = TypeVar("Result")


@dataclass(frozen=True)
class Run:
    """One scenario on one cluster."""

    rows: int
    cores: float
    usage: Usage
    #: The increase of metrics, summed over the nodes.
    counters: dict[str, float] = field(default_factory=dict)

    @property
    def rate(self) -> float:
        return self.rows / self.usage.seconds


def run_for(seconds: float, workers: Sequence[Callable[[threading.Event], Result]]) -> list[Result]:
    """Runs each worker on a thread, signals them to stop after a time, and returns their results."""
    stop = threading.Event()
    with ThreadPoolExecutor(len(workers)) as pool:
        try:
            running = [pool.submit(worker, stop) for worker in workers]
            time.sleep(seconds)
        finally:
            stop.set()
        return [each.result() for each in running]


class Workloads:
    """The workloads for one kind of table. Each measures from an idle cluster until all its work is done."""

    def __init__(self, limited: LimitedCluster, options: argparse.Namespace, is_partitioned: bool) -> None:
        self.limited = limited
        self.nodes: list[Node] = limited.cluster.nodes
        self.options = options
        self.is_partitioned = is_partitioned
        self.table = "partitioned" if is_partitioned else "ordinary"

    def create(self, schema: pa.Schema) -> None:
        schema = partitioned(schema) if self.is_partitioned else schema
        self.limited.wait_applied(create_table(self.nodes[0], self.table, schema, ["id"])["index"])

    def drop(self) -> None:
        self.limited.wait_applied(drop_table(self.nodes[0], self.table)["index"])

    def core_seconds(self, cores: float) -> float:
        """The CPU time that the largest cluster can use during a measurement."""
        return float(cores * max(self.options.sizes) * (self.options.seconds + 2))

    def write_seconds(self, batch_rows: int) -> float:
        """A table is flushed after every million rows, so smaller clusters get the time for as many large batches."""
        is_scaled = self.is_partitioned and batch_rows > 1
        return float(self.options.seconds * (max(*GOALS, len(self.nodes)) / len(self.nodes) if is_scaled else 1))

    def write(
        self,
        batches: Sequence[pa.RecordBatch],
        in_flight: int,
        cores: float,
        options: dict[str, str] | None = None,
        metadata: bytes = b"",
    ) -> Run:
        schema = batches[0].schema
        self.create(schema.with_metadata({**(schema.metadata or {}), **(options or {})}))
        unsent = iter(batches)
        first_rows = self.warm_up(self.table, unsent)
        streams = [Stream(node, self.table, unsent, in_flight, metadata) for node in self.nodes]
        rows, usage = self.measure(streams, self.write_seconds(batches[0].num_rows), cores)
        self.check_row_count(first_rows + rows)
        self.drop()
        return Run(rows, cores, usage)

    def warm_up(self, table: str, batches: Iterator[pa.RecordBatch]) -> int:
        """Opens the connections between the nodes with one batch through each, and returns the number of rows."""
        return sum(write(node, table, next(batches))[0]["rows"] for node in self.nodes)

    def measure(
        self, streams: Sequence[Stream], seconds: float, cores: float, finish: Callable[[], None] = lambda: None
    ) -> tuple[int, Usage]:
        """The acknowledged rows, and the usage until all nodes have applied them and `finish` has returned."""
        with self.limited.limited(cores):
            meter = Meter(self.limited.cluster)
            run_for(seconds, [stream.run for stream in streams])
            if errors := [error for stream in streams for error in stream.errors]:
                raise AssertionError(f"{len(errors)} streams failed: {errors[0]}")
            self.limited.wait_applied(max(stream.last_index() for stream in streams))
            finish()
            usage = meter.read()
        rows = sum(rows for stream in streams for _, rows in stream.acknowledged())
        for stream in streams:
            stream.client.close()
        return rows, usage

    def check_row_count(self, expected: int) -> None:
        def is_complete() -> bool:
            return [each["rows"] for each in act(self.nodes[-1], "tables")["tables"]] == [expected]

        wait_until(is_complete, 30, f"the table has the {expected} rows that were acknowledged")

    def write_batches(self, metadata: bytes = b"") -> Run:
        cores = self.options.cores
        batches = row_batches(round(BATCHES_PER_CORE_S * self.core_seconds(cores)))
        return self.write(batches, BATCHES_IN_FLIGHT, cores, metadata=metadata)

    def write_under_views(self, views: Views, time_share: float = 1) -> Run:
        """`time_share` shortens the writes for views that need about as long again for their backlog."""
        cores, seconds = self.options.cores, time_share * self.write_seconds(BATCH_ROWS)
        # Unlike a generator, a map can be shared by the streams' threads.
        unsent = map(functools.partial(events, row_count=BATCH_ROWS), itertools.count())
        with node_views.new_pipeline(self.limited, views) as pipeline:
            first_rows = self.warm_up(node_views.TABLE, unsent)
            pipeline.catch_up()
            before = pipeline.counters()
            streams = [Stream(node, node_views.TABLE, unsent, BATCHES_IN_FLIGHT) for node in self.nodes]
            rows, usage = self.measure(streams, seconds, cores, pipeline.catch_up)
            counters = {name: count - before[name] for name, count in pipeline.counters().items()}
            pipeline.check(first_rows + rows)
        return Run(rows, cores, usage, counters)

    def write_entries(self) -> Run:
        cores = self.options.small_cores
        return self.write(entry_batches(round(ENTRIES_PER_CORE_S * self.core_seconds(cores))), ENTRIES_IN_FLIGHT, cores)

    def write_grouped_entries(self) -> Run:
        cores = self.options.small_cores
        batches = entry_batches(round(GROUPED_ENTRIES_PER_CORE_S * self.core_seconds(cores)))
        return self.write(batches, ENTRIES_IN_FLIGHT, cores, {"marble.group_commit": "true"})

    def keys_by_node(self, keys: list[int], is_routed: bool) -> list[list[int]]:
        """The keys that each node is asked for: any, or those of the shards that it is a replica of."""
        chooser = random.Random(3)
        found: dict[int, list[int]] = {node.number: [] for node in self.nodes}
        if is_routed:
            shard_map = ShardMap.of(self.nodes[0], self.table)
            shards = act(self.nodes[0], "shard_map", {"table": self.table})["shards"]
        for key in keys:
            found[chooser.choice(shards[shard_map.shard(key)]["nodes"] if is_routed else list(found))].append(key)
        return list(found.values())

    def look_up(self, is_routed: bool = False) -> Run:
        batches = row_batches(LOOKUP_TABLE_BATCHES)
        self.create(tables.SCHEMA)
        self.limited.wait_applied(write(self.nodes[0], self.table, batches)[-1]["index"])
        tables.rest(self.limited.cluster)
        keys = [key for batch in batches for key in batch["id"][: LOOKUP_KEYS // len(batches)].to_pylist()]
        with contextlib.ExitStack() as stack:
            workers = []
            for node, own in zip(self.nodes, self.keys_by_node(keys, is_routed), strict=True):
                client = stack.enter_context(connected(node))
                tickets = [lookup_ticket(self.table, key) for key in own]
                workers += [
                    functools.partial(look_up, client, tickets[first::LOOKUPS_IN_FLIGHT])
                    for first in range(LOOKUPS_IN_FLIGHT)
                ]
            run_for(0.3, workers)
            with self.limited.limited(self.options.small_cores):
                meter = Meter(self.limited.cluster)
                count = sum(run_for(self.options.seconds / 2, workers))
                usage = meter.read()
        self.drop()
        return Run(count, self.options.small_cores, usage)


@dataclass(frozen=True)
class Scenario:
    title: str
    workload: Callable[[Workloads], Run]
    is_partitioned: bool = True


SCENARIOS = {
    "batches": Scenario(f"Batches of {BATCH_ROWS:,} rows", Workloads.write_batches),
    "inserts": Scenario(f"Inserts of {BATCH_ROWS:,} rows", lambda each: each.write_batches(b'{"operation": "insert"}')),
    "entries": Scenario("1 KiB entries", Workloads.write_entries),
    "grouped-entries": Scenario("1 KiB entries, group commit", Workloads.write_grouped_entries),
    "routed-lookups": Scenario("Key lookups at a replica", lambda each: each.look_up(is_routed=True)),
    "lookups": Scenario("Key lookups at any node", Workloads.look_up),
    "ordinary-batches": Scenario(f"Ordinary table, batches of {BATCH_ROWS:,} rows", Workloads.write_batches, False),
    "ordinary-entries": Scenario("Ordinary table, 1 KiB entries", Workloads.write_entries, False),
    "ordinary-lookups": Scenario("Ordinary table, key lookups", Workloads.look_up, False),
    "rollup": Scenario("Batches under a rollup", lambda each: each.write_under_views(LOADS["rollup"])),
    "per-user": Scenario(
        "Batches under totals per user", lambda each: each.write_under_views(LOADS["per-user"], time_share=0.5)
    ),
}


def add_options(parser: argparse.ArgumentParser) -> None:
    def size(text: str) -> int:
        if int(text) < VOTERS:
            raise argparse.ArgumentTypeError(f"a cluster has at least {VOTERS} nodes")
        return int(text)

    def cores(text: str) -> float:
        if not float(text) >= CORES_MIN:
            raise argparse.ArgumentTypeError(f"the least quota is {CORES_MIN} cores")
        return float(text)

    group = parser.add_argument_group("nodes")
    names = [*SCENARIOS, GROWTH]
    group.add_argument("--scenarios", nargs="+", choices=names, default=names, metavar="NAME", help=", ".join(names))
    group.add_argument(
        "--sizes", nargs="+", type=size, default=[VOTERS, *GOALS], help="node counts; growth ends at the highest"
    )
    group.add_argument("--seconds", type=float, default=10, help="how long streams write; lookups run half as long")
    group.add_argument("--cores", type=cores, default=0.12, help="each node's CPU quota for batches, views and growth")
    group.add_argument(
        "--small-cores",
        type=cores,
        default=0.08,
        help="each node's CPU quota for entries and lookups, where the Python client needs more of the machine",
    )
    parser.set_defaults(rounds=3)


def goals_of(scenario: str) -> dict[int, float]:
    return {} if not SCENARIOS[scenario].is_partitioned else BATCH_GOALS if scenario == "batches" else GOALS


def runs_by_size(part: Part) -> dict[int, list[Run]]:
    return {
        int(size): [Run(each["rows"], each["cores"], Usage(**each["usage"]), each.get("counters", {})) for each in runs]
        for size, runs in part["runs"].items()
    }


def speedups(part: Part) -> dict[int, list[float]]:
    """For each size, the rate of each round relative to that of three nodes in the same round."""
    rates = {size: [each.rate for each in runs] for size, runs in runs_by_size(part).items()}
    return {size: ratios(each, rates[VOTERS]) for size, each in rates.items()} if VOTERS in rates else {}


def usage_cells(runs: Sequence[Run]) -> list[str]:
    """The medians that show whether the nodes or the client have limited a load."""
    quota = statistics.median(max(each.usage.cpu_seconds) / each.usage.seconds / each.cores for each in runs)
    cpu = statistics.median(1e6 * max(each.usage.cpu_seconds) / each.rows for each in runs)
    network = statistics.median(max(each.usage.network_bytes) / each.rows for each in runs)
    client = statistics.median(each.usage.client_cpu_seconds / each.usage.seconds for each in runs)
    return [f"{quota:.0%}", spread([cpu]), f"{network:,.0f}", f"{client:.2f}"]


def table(parts: Parts) -> str:
    texts = []
    for name, part in parts.items():
        if name == GROWTH:
            texts.append(node_growth.table(part))
            continue
        rows = []
        counters: list[str] = []
        for size, runs in runs_by_size(part).items():
            gains = speedups(part).get(size) if size != VOTERS else None
            limit = goals_of(name).get(size)
            goal = Goal("≥", limit, "×").cell(gains) if gains and limit else ""
            rates = spread(each.rate for each in runs)
            counters = list(runs[0].counters)
            counts = (f"{sum(each.counters[counter] for each in runs):,.0f}" for counter in counters)
            rows.append([f"{size} nodes", rates, factor(gains) if gains else "", goal, *usage_cells(runs), *counts])
        usage = ["Quota used", "CPU per row, µs", "Bytes per row", "Client's cores"]
        usage += [f"`{counter}`, all rounds" for counter in counters]
        texts.append(markdown([SCENARIOS[name].title, "Rows/s", "Ratio", "Goal", *usage], rows))
    return "\n\n".join(texts)


def measure_rounds(names: Sequence[str], options: argparse.Namespace) -> Parts:
    """Each round starts a new cluster of every size. The order of the sizes alternates."""
    sizes = sorted(set(options.sizes))
    omissions = [f"{size} nodes" for size in (VOTERS, *GOALS) if size not in sizes]
    parts: Parts = {
        name: {"rounds": options.rounds, "omissions": omissions, "runs": {str(size): [] for size in sizes}}
        for name in names
    }
    for number in range(options.rounds):
        for size in reversed(sizes) if number % 2 else sizes:
            with limited_cluster(size) as limited:
                for name in names:
                    scenario = SCENARIOS[name]
                    done = scenario.workload(Workloads(limited, options, scenario.is_partitioned))
                    parts[name]["runs"][str(size)].append(asdict(done))
                    used = " ".join(f"{each / done.usage.seconds / done.cores:.0%}" for each in done.usage.cpu_seconds)
                    result = f"{done.rate:,.0f} rows/s; quotas used: {used}"
                    print(f"  round {number + 1}: {size} nodes: {name}: {result}", file=sys.stderr)
    return parts


def run(options: argparse.Namespace) -> dict[str, Any]:
    """Returns one part for each scenario."""
    try:
        writable_parent()
    except QuotasUnavailable as error:
        sys.exit(f"nodes: {error}")
    if shutil.which("ss") is None:
        sys.exit("nodes: can't count network bytes without the program ss. Install the package iproute2.")
    largest = max(options.sizes)
    if GROWTH in options.scenarios and largest == VOTERS:
        sys.exit(f"nodes: growth needs a size above {VOTERS}. Add one to --sizes, or select other --scenarios.")
    # Stops the nodes and removes their control groups, as Ctrl-C does.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    names = [name for name in SCENARIOS if name in options.scenarios]
    parts = measure_rounds(names, options) if names else {}
    if GROWTH in options.scenarios:
        count = round(GROWTH_BATCHES_PER_CORE_S * options.cores * largest * node_growth.GROWTH_S_MAX)
        batches = row_batches(count)
        runs = [node_growth.measure(largest, options.cores, batches, BATCHES_IN_FLIGHT) for _ in range(options.rounds)]
        parts[GROWTH] = {"rounds": options.rounds, "runs": runs}
    return {"parts": parts}
