"""Materialized views: the cost and the delay of a refresh, ingestion, Flink and ClickHouse, memory, and idle views."""

import argparse
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import Any

import numpy as np
import psycopg
import pyarrow as pa
import pyarrow.compute as pc
from rig import memory_limits
from rig.client import act
from rig.processes import ROOT

from . import (
    nexmark,
    provenance,
    tables,
    view_clickhouse,
    view_cost,
    view_orders,
    view_pipelines,
    view_queries,
    view_sliding,
    view_windows,
)
from .nexmark_events import letters
from .view_case import ERRORS, Case, Failure, cpu_seconds, new_case, repeat, run_scenarios
from .view_loads import CREATE_READINGS, DELETES, INSERTS, ORDER_VIEWS, READINGS, ROLLUP, UPDATES, WARM_UPS, Orders, readings

#: The goal for memory applies to data of this many times the budget.
MEMORY_FACTOR_GOAL = 10

#: The release whose latency is the baseline.
BASELINE_VERSION = "0.4.0"
BASELINE = ROOT / ".build/baseline/marble"
SHORTEST_INTERVAL = "20 milliseconds"
BATCHES_PER_SECOND = 100
POLL_SECONDS = 0.005

#: The least `memory_budget_bytes` is the default under this limit.
ROW_BUDGET, SQL_BUDGET, MEMORY_LIMIT = 512 << 20, 256 << 20, 2 << 30
BUDGET = ROW_BUDGET + SQL_BUDGET
DOCUMENTS = pa.schema([("id", pa.int64()), ("revision", pa.int64()), ("body", pa.string())])
#: Two integers and the body's offset.
DOCUMENT_OVERHEAD_BYTES = 8 + 8 + 4


def add_options(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("views")
    group.add_argument("--scenarios", nargs="+", choices=list(SCENARIOS), default=list(SCENARIOS))
    group.add_argument("--limit-seconds", type=float, default=1800, help="a case fails if its cluster runs longer")
    group.add_argument("--nodes", type=int, choices=(1, 3, 5), default=3, help="latency, idle: the voters")
    group.add_argument("--seconds", type=int, default=20, help="latency, idle: the measured time")
    group.add_argument("--rows", type=int, default=1_000_000, help="scaling: the rows of the smaller table")
    group.add_argument("--cost-rows", type=int, default=600_000, help="cost: the rows of each source")
    group.add_argument(
        "--baseline",
        type=Path,
        default=BASELINE if BASELINE.exists() else None,
        help=f"latency: the `marble` of release {BASELINE_VERSION}, with its DuckDB libraries beside it",
    )
    group.add_argument("--batch-rows", type=int, nargs="+", default=[1000, 10_000, 100_000], help="clickhouse: the sizes")
    group.add_argument("--batches", type=int, default=200, help="clickhouse: the batches of each size")
    group.add_argument("--rate", type=int, default=100_000, help="latency: rows per second")
    group.add_argument("--ingested-rows", type=int, default=50_000_000, help="ingestion: the rows of each round")
    group.add_argument("--memory-factor", type=float, default=MEMORY_FACTOR_GOAL, help="memory: the data, in budgets")
    group.add_argument("--row-bytes", type=int, default=1000, help="memory: the size of a row")
    group.add_argument("--idle-views", type=int, default=100)
    view_sliding.add_options(parser)
    view_orders.add_options(parser)
    view_pipelines.add_options(parser)
    nexmark.add_options(parser)
    view_windows.add_options(parser)
    parser.set_defaults(rounds=3)


def refresh_costs(case: Case, row_count: int, rounds: int) -> Iterator[tuple[str, float, int]]:
    """Yields a view's name, the CPU milliseconds and the rows examined after each refresh that follows the warm-ups."""
    orders = Orders(row_count)
    orders.create(case)
    for number in orders.change(case, WARM_UPS + rounds):
        tables.rest(case.cluster)
        for view in ORDER_VIEWS:
            used = case.refresh_seconds(view)
            if number >= WARM_UPS:
                yield view, 1000 * used, case.status(view)["rows_examined"]
    orders.check(case)


def measure_scaling(options: argparse.Namespace) -> dict[str, Any]:
    sizes = (options.rows, 10 * options.rows)
    with new_case(1, options.limit_seconds) as one, new_case(1, options.limit_seconds) as other:
        # The sizes alternate, so that a change of the machine's speed affects both.
        runs = (refresh_costs(case, size, options.rounds) for case, size in zip((one, other), sizes, strict=True))
        pairs = list(zip(*runs, strict=True))
    costs = [
        (view, {"small": {"cpu_ms": small_ms, "rows": small_rows}, "large": {"cpu_ms": large_ms, "rows": large_rows}})
        for (view, small_ms, small_rows), (_, large_ms, large_rows) in pairs
    ]
    count = len(ORDER_VIEWS)
    return {"sizes": sizes, "runs": [dict(costs[start : start + count]) for start in range(0, len(costs), count)]}


def latency_round(options: argparse.Namespace, program: Path | None) -> dict[str, Any]:
    # The first second is a warm-up.
    batch_rows, batch_count = options.rate // BATCHES_PER_SECOND, (1 + options.seconds) * BATCHES_PER_SECOND

    def paced() -> Iterator[pa.RecordBatch]:
        began = time.perf_counter()
        for number, batch in enumerate(readings(batch_rows * batch_count, batch_rows)):
            time.sleep(max(0, began + number / BATCHES_PER_SECOND - time.perf_counter()))
            yield batch

    with ThreadPoolExecutor(1) as pool, new_case(options.nodes, options.limit_seconds, program=program) as case:
        case.execute(CREATE_READINGS.format("readings"))
        case.create_view("per_minute", ROLLUP.format("readings"), SHORTEST_INTERVAL)
        writes = pool.submit(case.write, "readings", READINGS, paced())
        visible: list[float] = []
        while len(visible) < batch_count and not (writes.done() and writes.exception()):
            counted = pc.sum(case.fetch(table="per_minute", columns=["n"])["n"]).as_py() or 0
            visible += [time.perf_counter()] * (counted // batch_rows - len(visible))
            time.sleep(POLL_SECONDS)
        acknowledged = writes.result()[BATCHES_PER_SECOND:]
        case.check("per_minute", ROLLUP.format("readings"))
        status = case.status("per_minute")
    p50, p99, longest = np.percentile(1000 * np.subtract(visible[BATCHES_PER_SECOND:], acknowledged), [50, 99, 100])
    rate = batch_rows * (len(acknowledged) - 1) / (acknowledged[-1] - acknowledged[0])
    return {"rate": rate, "p50_ms": p50, "p99_ms": p99, "longest_ms": longest, **status}


def check_baseline(program: Path) -> None:
    """Refuses a program that would be slower than the release."""
    version = subprocess.check_output([program, "--version"], text=True).strip()
    if version != f"marble {BASELINE_VERSION}" or not provenance.is_release_build(program):
        raise Failure(f"--baseline must be the release build of marble {BASELINE_VERSION}")
    if not program.with_name(provenance.SCAN_LIBRARY).exists():
        raise Failure(f"--baseline needs its own libduckdb.so and {provenance.SCAN_LIBRARY} beside it")


def measure_latency(options: argparse.Namespace) -> dict[str, Any]:
    sides: list[tuple[str, Path | None]] = [("runs", None)]
    if options.baseline:
        check_baseline(options.baseline.resolve())
        sides.append(("baseline_runs", options.baseline.resolve()))
    part: dict[str, Any] = {"rate": options.rate, "runs": [], "baseline_runs": []}
    for number in range(options.rounds):
        print(f"  round {number + 1}", file=sys.stderr)
        for key, program in sides[::-1] if number % 2 else sides:
            part[key].append(latency_round(options, program))
    return part


def ingest(has_view: bool, size: int, options: argparse.Namespace) -> dict[str, float]:
    count = options.ingested_rows
    with new_case(size, options.limit_seconds) as case:
        case.execute(CREATE_READINGS.format("readings"))
        if has_view:
            case.create_view("per_minute", ROLLUP.format("readings"))
        began, used = time.perf_counter(), case.cpu_seconds()
        acknowledged = case.write("readings", READINGS, readings(count))[-1]
        if has_view:
            case.refresh("per_minute")
        current = time.perf_counter()
        tables.rest(case.cluster)
        used = case.cpu_seconds() - used
        if has_view:
            case.check("per_minute", ROLLUP.format("readings"))
    return {"acknowledged": count / (acknowledged - began), "current": count / (current - began), "cpu": count / used}


def measure_ingestion(options: argparse.Namespace) -> dict[str, Any]:
    runs, single_runs = [], []
    for number in range(options.rounds):
        print(f"  round {number + 1}", file=sys.stderr)
        order = ("rollup", "no_view") if number % 2 else ("no_view", "rollup")
        runs.append({side: ingest(side == "rollup", 3, options) for side in order})
        single_runs.append({side: ingest(side == "rollup", 1, options) for side in order})
    return {"runs": runs, "single_runs": single_runs}


def documents(ids: range, revision: int, row_bytes: int) -> Iterator[pa.RecordBatch]:
    """Batches of 4 MiB. A body is its ID followed by random letters, so no two are equal."""
    batch_rows, id_digits = (4 << 20) // row_bytes, 10
    length = row_bytes - DOCUMENT_OVERHEAD_BYTES - id_digits
    texts = letters(np.random.default_rng(revision), batch_rows, length, length)
    for start in range(0, len(ids), batch_rows):
        keys = pa.array(ids[start : start + batch_rows])
        bodies = pc.binary_join_element_wise(pc.ascii_lpad(keys.cast(pa.string()), id_digits), texts[: len(keys)], "")
        yield pa.record_batch([keys, np.full(len(keys), revision), bodies], schema=DOCUMENTS)


def maintain_large_view(case: Case, row_count: int, row_bytes: int) -> Iterator[str]:
    """Yields the name of each phase before it runs."""
    half, stride = row_count // 2, max(1, row_count // 1000)
    yield "Load half of the rows"
    case.execute("create table documents (id bigint, revision bigint, body varchar)")
    case.write("documents", DOCUMENTS, documents(range(half), 0, row_bytes))
    yield "Create the view"
    case.create_view("latest", "from documents qualify row_number() over (partition by id order by revision desc) = 1")
    yield "Stream the other half"
    case.write("documents", DOCUMENTS, documents(range(half, row_count), 0, row_bytes))
    case.refresh("latest")
    yield "Revise scattered rows"
    case.write("documents", DOCUMENTS, documents(range(0, row_count, stride), 1, row_bytes))
    case.refresh("latest")
    yield "Compare the view with its source"
    case.check("latest", f"from documents where revision = 1 or id % {stride} <> 0")


def memory_round(options: argparse.Namespace) -> dict[str, Any]:
    data_bytes, parent = int(options.memory_factor * BUDGET), memory_limits.writable_parent()
    flags = ["--memory-budget-bytes", str(ROW_BUDGET), "--sql-memory-bytes", str(SQL_BUDGET)]
    flags += ["--sql-spill-bytes", str(max(2 * data_bytes, 4 * SQL_BUDGET))]
    rows: list[dict[str, Any]] = []
    with (
        ThreadPoolExecutor(1) as pool,
        memory_limits.launcher(parent, MEMORY_LIMIT) as launcher,
        new_case(1, options.limit_seconds, flags, launcher) as case,
    ):
        phases = maintain_large_view(case, data_bytes // 2 // options.row_bytes, options.row_bytes)
        name = next(phases)
        while name:
            began, peak, work = time.perf_counter(), 0, pool.submit(lambda: next(phases, ""))
            while not work.done():
                with suppress(FileNotFoundError, ProcessLookupError):
                    peak = max(peak, memory_limits.anonymous_bytes(case.pids[0]))
                time.sleep(0.05)
            rows.append({"phase": name, "seconds": time.perf_counter() - began, "anonymous_bytes": peak})
            print(f"  {name}: {rows[-1]['seconds']:.1f} s, {peak >> 20} MiB", file=sys.stderr)
            name = work.result()
        status = case.status("latest")
    return {"phases": rows, **status}


def measure_memory(options: argparse.Namespace) -> dict[str, Any]:
    is_smaller = options.memory_factor < MEMORY_FACTOR_GOAL
    return {
        "data_bytes": int(options.memory_factor * BUDGET),
        "budget_bytes": BUDGET,
        "limit_bytes": MEMORY_LIMIT if memory_limits.writable_parent() else None,
        "omissions": [f"data of {MEMORY_FACTOR_GOAL} times the budget"] if is_smaller else [],
        "runs": repeat(memory_round, options),
    }


def idle_usage(case: Case, seconds: float) -> dict[str, Any]:
    def entries() -> int:
        return sum(group["commit_index"] for group in act(case.cluster.leader(), "status")["groups"])

    tables.rest(case.cluster)
    time.sleep(2)
    first, began, used = entries(), time.perf_counter(), {pid: cpu_seconds(pid) for pid in case.pids}
    time.sleep(seconds)
    cores = [(cpu_seconds(pid) - used[pid]) / (time.perf_counter() - began) for pid in case.pids]
    return {"cores": cores, "entries": entries() - first}


def idle_round(options: argparse.Namespace) -> dict[str, Any]:
    sources = [f"readings_{number}" for number in range(10)]
    with new_case(options.nodes, options.limit_seconds) as case:
        for table in sources:
            case.execute(CREATE_READINGS.format(table))
        without = idle_usage(case, options.seconds / 2)
        for number in range(options.idle_views):
            case.create_view(f"view_{number}", ROLLUP.format(sources[number % len(sources)]))
        for table in sources:
            case.write(table, READINGS, readings(1000))
        for number in range(options.idle_views):
            case.refresh(f"view_{number}")
        usage = idle_usage(case, options.seconds)
    return {"no_views": without, "views": usage}


def measure_idle(options: argparse.Namespace) -> dict[str, Any]:
    return {"views": options.idle_views, "runs": repeat(idle_round, options)}


SCENARIOS = {
    "cost": ("Units per refresh", view_cost.run),
    "scaling": (f"A refresh of {INSERTS + UPDATES + DELETES:,} changes", measure_scaling),
    "sliding": ("A view of the last hour", view_sliding.run),
    "state": ("Scattered updates with large state", view_orders.measure_state),
    "writes": ("Updates under a view", view_orders.measure_writes),
    "queries": ("Queries on views, beside DuckDB", view_queries.run),
    "pipelines": ("Views of a partitioned table, by cluster size", view_pipelines.run),
    "latency": ("From the acknowledgment to the view", measure_latency),
    "ingestion": ("Ingestion with a rollup", measure_ingestion),
    "wide": ("Ingestion of a wide stream with a key", view_orders.measure_stream),
    "clickhouse": ("A rollup beside ClickHouse", view_clickhouse.run),
    "nexmark": ("Nexmark", nexmark.run),
    "windows": ("Windows by event time", view_windows.run),
    "memory": ("A view larger than memory", measure_memory),
    "idle": ("Idle views", measure_idle),
}


def run(options: argparse.Namespace) -> dict[str, Any]:
    """Returns one part for each scenario. A failed scenario does not stop the others."""
    return run_scenarios(SCENARIOS, options, (*ERRORS, psycopg.Error))
