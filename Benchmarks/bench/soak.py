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

PERIOD_COUNT = 10
BATCHES_PER_SECOND = 100
# The first periods fill the table, the log and the change history.
WARM_PERIOD_COUNT = 4
# How much the mean of the last three periods may exceed that of the three before them.
GROWTH_MAX = 1.2
VALUE_COLUMN_COUNT = 10
TABLES: dict[str, dict[str, str]] = {
    "without a key": {},
    "with a key, partitioned": {"marble.primary_key": "id", "marble.partition_by": "id"},
}
# Each column of the report: its heading, and the unit in which it is printed.
COLUMNS: dict[str, tuple[str, float]] = {
    "rows": ("rows", 1),
    "disk_bytes": ("disk, MB", 1e6),
    "table_file_bytes": ("of which tables, MB", 1e6),
    "files": ("files", 1),
    "resident_bytes": ("memory, MB", 1e6),
    "p99_seconds": ("p99, ms", 1e-3),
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
        writer, reader = client.do_put(flight.FlightDescriptor.for_path("soak"), batch(0).schema)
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


def growth(periods: list[dict[str, float]]) -> dict[str, float]:
    """For each column, the mean of the later half of the steady periods divided by that of the earlier half."""
    middle = (WARM_PERIOD_COUNT + PERIOD_COUNT) // 2
    ratios: dict[str, float] = {}
    for name in COLUMNS:
        earlier, later = (sum(each[name] for each in half) for half in (periods[WARM_PERIOD_COUNT:middle], periods[middle:]))
        ratios[name] = later / earlier if earlier else float("inf") if later else 1.0
    return ratios


def report(title: str, periods: list[dict[str, float]], ratios: dict[str, float]) -> str:
    lines = [f"**A table {title}** (on the leader)", ""]
    lines.append("| period | " + " | ".join(heading for heading, _ in COLUMNS.values()) + " |")
    lines.append("|" + "---|" * (len(COLUMNS) + 1))
    for number, period in enumerate(periods, start=1):
        lines.append(f"| {number} | " + " | ".join(f"{period[name] / unit:,.1f}" for name, (_, unit) in COLUMNS.items()) + " |")
    lines.append("| 8–10 ÷ 5–7 | " + " | ".join(f"{ratios[name]:.2f}×" for name in COLUMNS) + " |")
    growing = [COLUMNS[name][0] for name, ratio in ratios.items() if ratio > GROWTH_MAX]
    verdict = f"NOT reached ({'; '.join(growing)})" if growing else "reached"
    return "\n".join([*lines, "", f"goal ≤ {GROWTH_MAX}×: {verdict}", ""])


def run(load: Load) -> dict[str, Any]:
    results: dict[str, Any] = {}
    (ROOT / "bench-results").mkdir(exist_ok=True)
    for title, metadata in TABLES.items():
        with tempfile.TemporaryDirectory(dir=ROOT / "bench-results") as directory, Cluster(directory) as cluster:
            periods = stream(cluster.leader(), metadata, load)
        ratios = growth(periods)
        print(report(title, periods, ratios), flush=True)
        results[title] = {"periods": periods, "growth": ratios}
    return {"period_seconds": load.period_seconds, "rows_per_s": load.batch_rows * BATCHES_PER_SECOND, "tables": results}
