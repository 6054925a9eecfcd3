"""A constant stream into a table with retention, for ten periods: disk use, memory, file count and latency must stay flat.

Three nodes take 100 batches per second from one pyarrow stream. A batch's latency counts from when it was due.
"""

import json
import statistics
import tempfile
import threading
import time
from dataclasses import dataclass
from typing import Any

import numpy as np
import pyarrow as pa
from pyarrow import flight
from rig.client import act, connected
from rig.cluster import Cluster, Node
from rig.processes import ROOT

from .cells import Goal, factor, markdown, spread
from .results import Parts

PERIOD_COUNT = 10
BATCHES_PER_SECOND = 100
# The first periods fill the table, the log and the change history.
WARM_PERIOD_COUNT = 4
# How much the mean of the last three periods may exceed that of the three before them.
GROWTH_GOAL = Goal("≤", 1.2, "×")
VALUE_COLUMN_COUNT = 10
TABLES: dict[str, dict[str, str]] = {
    "without a key": {},
    "with a key, partitioned": {"marble.primary_key": "id", "marble.partition_by": "id"},
}
# Each measure: its title, and the unit in which it is printed.
MEASURES: dict[str, tuple[str, float]] = {
    "rows": ("Rows", 1),
    "disk_bytes": ("Disk, MiB", 2**20),
    "table_file_bytes": ("Table files, MiB", 2**20),
    "files": ("Files", 1),
    "resident_bytes": ("Memory, MiB", 2**20),
    "p99_seconds": ("p99 of a batch, ms", 1e-3),
}


@dataclass(frozen=True)
class Load:
    period_seconds: int = 20
    batch_rows: int = 1000


def sample(node: Node) -> dict[str, float]:
    metrics: dict[str, float] = {}
    for each in act(node, "metrics")["metrics"]:
        metrics[each["name"]] = metrics.get(each["name"], 0) + each.get("value", 0)
    return {
        "rows": metrics.get("table_rows", 0),
        "disk_bytes": sum(metrics.get(name, 0) for name in ("table_files_bytes", "log_bytes", "snapshots_bytes")),
        "table_file_bytes": metrics.get("table_files_bytes", 0),
        "files": metrics.get("table_files", 0),
        "resident_bytes": metrics["process_resident_memory_bytes"],
    }


def stream(node: Node, metadata: dict[str, str], load: Load) -> list[dict[str, float]]:
    """Writes for all periods, and returns for each the means of one sample per second, and the p99 of its batches."""
    random = np.random.default_rng(1)
    values = {f"value_{number}": random.random(load.batch_rows) for number in range(VALUE_COLUMN_COUNT)}
    options = {**metadata, "marble.retention": f"{load.period_seconds} seconds", "marble.retention_column": "at"}

    def batch(number: int) -> pa.RecordBatch:
        ids = np.arange(number * load.batch_rows, (number + 1) * load.batch_rows)
        times = pa.array(np.full(load.batch_rows, time.time_ns() // 1000), pa.timestamp("us", "UTC"))
        shifted = {name: column + number for name, column in values.items()}
        return pa.RecordBatch.from_pydict({"id": ids, "at": times, **shifted}, metadata=options)

    second_count = PERIOD_COUNT * load.period_seconds
    batch_count = second_count * BATCHES_PER_SECOND
    latencies: list[float] = []
    samples: list[dict[str, float]] = []
    with connected(node) as client:
        writer, reader = client.do_put(flight.FlightDescriptor.for_path("retention"), batch(0).schema)
        began = time.monotonic()

        def collect_results() -> None:
            while (result := reader.read()) is not None:
                if json.loads(result.to_pybytes())["rows"] == load.batch_rows:
                    latencies.append(time.monotonic() - began - len(latencies) / BATCHES_PER_SECOND)

        def collect_samples() -> None:
            for second in range(second_count):
                time.sleep(max(began + second + 0.5 - time.monotonic(), 0))
                samples.append(sample(node))

        threads = [threading.Thread(target=work, daemon=True) for work in (collect_results, collect_samples)]
        for thread in threads:
            thread.start()
        for number in range(batch_count):
            time.sleep(max(began + number / BATCHES_PER_SECOND - time.monotonic(), 0))
            writer.write_batch(batch(number))
        writer.done_writing()
        for thread in threads:
            thread.join()
        writer.close()
    if len(latencies) != batch_count or len(samples) != second_count:
        raise RuntimeError(f"{len(latencies)} of {batch_count} batches were written, with {len(samples)} samples")
    periods: list[dict[str, float]] = []
    for number, own_latencies in enumerate(np.array_split(latencies, PERIOD_COUNT)):
        own = samples[number * load.period_seconds : (number + 1) * load.period_seconds]
        means = {name: statistics.fmean(each[name] for each in own) for name in own[0]}
        periods.append({**means, "p99_seconds": float(np.percentile(own_latencies, 99))})
    return periods


def run(load: Load, rounds: int) -> dict[str, Any]:
    """`tables` has the periods of each round, by table."""
    runs: dict[str, list[list[dict[str, float]]]] = {title: [] for title in TABLES}
    for _ in range(rounds):
        for title, metadata in TABLES.items():
            with tempfile.TemporaryDirectory(dir=ROOT / "bench-results") as directory, Cluster(directory) as cluster:
                runs[title].append(stream(cluster.leader(), metadata, load))
    rate = load.batch_rows * BATCHES_PER_SECOND
    return {"rounds": rounds, "period_seconds": load.period_seconds, "rows_per_s": rate, "tables": runs}


def table(parts: Parts) -> str:
    """Compares the means of the later and the earlier half of the steady periods."""
    middle = (WARM_PERIOD_COUNT + PERIOD_COUNT) // 2
    texts = []
    for title, runs in parts["retention"]["tables"].items():
        rows = []
        for key, (name, unit) in MEASURES.items():
            earlier, later = (
                [statistics.fmean(each[key] for each in periods[half]) / unit for periods in runs]
                for half in (slice(WARM_PERIOD_COUNT, middle), slice(middle, None))
            )
            growth = [b / a if a else float("inf") if b else 1.0 for a, b in zip(earlier, later, strict=True)]
            rows.append([name, spread(later), factor(growth), GROWTH_GOAL.cell(growth)])
        texts.append(markdown([f"Table {title}", "Periods 8–10", "Relative to periods 5–7", "Goal"], rows))
    return "\n\n".join(texts)
