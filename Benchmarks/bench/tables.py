"""A table of 10 million rows in a cluster of three nodes: written, read, overwritten, and there again after a kill.

The peer has the same rows in memory and sends them over C++ Flight. The client is pyarrow on both sides.
"""

import itertools
import json
import math
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from pyarrow import flight
from rig.client import read_system
from rig.cluster import Cluster
from rig.processes import ROOT

from .cells import Goal, capitalized, column, markdown, measure_row, ratio_row, scaled, spread
from .results import Parts

ROWS = 10_000_000
BATCH_ROWS = 50_000
SCHEMA = pa.schema(
    [
        ("id", pa.int64()),
        ("symbol", pa.string()),
        ("price", pa.float64()),
        ("at", pa.timestamp("us")),
    ],
    metadata={"marble.primary_key": "id"},
)
PEER = Path(__file__).resolve().parent.parent / "peers" / "table_peer.py"
READS: dict[str, dict[str, Any]] = {
    "all rows, by key": {},
    "all rows, in any order": {"order": "none"},
    "one column, in any order": {"columns": ["price"], "order": "none"},
    "one row from the middle": {"offset": ROWS // 2, "limit": 1},
    "one row by its key": {"where": "id = ?", "params": [777_777]},
    "0.02 % of the rows by a value": {"where": "price > 4999000"},
}


def batches(ids: np.ndarray) -> list[pa.RecordBatch]:
    parts = [ids[start : start + BATCH_ROWS] for start in range(0, len(ids), BATCH_ROWS)]
    return [
        pa.record_batch(
            [pa.array(part), pa.array(["ABCD"] * len(part)), pa.array(part * 0.5),
             pa.array(part * 1000, pa.timestamp("us"))],
            schema=SCHEMA,
        )
        for part in parts
    ]  # fmt: skip


def write(
    location: str,
    rows: Iterable[pa.RecordBatch],
    rows_per_s: float = math.inf,
) -> dict[str, float]:
    """Writes without waiting for results, and says how long the longest pause between two of them was.

    At a given rate, the longest time from a batch that is due to its result counts.
    """
    with flight.connect(location) as client:
        writer, results = client.do_put(flight.FlightDescriptor.for_path("trades"), SCHEMA)
        times = [time.perf_counter()]
        due = []

        def receive() -> None:
            while results.read() is not None:
                times.append(time.perf_counter())

        receiver = threading.Thread(target=receive)
        receiver.start()
        count = 0
        for batch in rows:
            due.append(times[0] + count / rows_per_s)
            time.sleep(max(0, due[-1] - time.perf_counter()))
            writer.write_batch(batch)
            count += batch.num_rows
        writer.done_writing()
        receiver.join()
        writer.close()
    return {
        "rows_per_s": count / (times[-1] - times[0]),
        "longest_pause_ms": 1000 * max(b - a for a, b in itertools.pairwise(times)),
        "longest_wait_ms": 1000 * max(b - a for a, b in zip(due, times[1:], strict=True)),
    }


def read(location: str, ticket: bytes) -> float:
    """Seconds until the last row; the client keeps none."""
    with flight.connect(location) as client:
        began = time.perf_counter()
        for _ in client.do_get(flight.Ticket(ticket)):
            pass
        return time.perf_counter() - began


def read_all(location: str) -> dict[str, float]:
    return {
        name: statistics.median(
            read(location, json.dumps({"table": "trades", **scan}).encode()) for _ in range(3)
        )
        for name, scan in READS.items()
    }


def rest(cluster: Cluster) -> float:
    """Waits until all nodes have written and merged their files, and says how many seconds that took."""
    began = time.perf_counter()
    for node in cluster.nodes:
        while pc.any(pc.not_equal(read_system(node, "compactions")["state"], "done")).as_py():
            time.sleep(0.1)
    return time.perf_counter() - began


def restart(cluster: Cluster) -> float:
    """Kills all nodes, and says how many seconds pass from their start to the first answer."""
    for node in cluster.nodes:
        node.kill()
    began = time.perf_counter()
    for node in cluster.nodes:
        node.start(wait=False)
    while True:
        try:
            read(cluster.nodes[0].location, b'{"table": "trades", "limit": 1}')
            return time.perf_counter() - began
        except pa.ArrowException:
            time.sleep(0.02)


def measure() -> dict[str, Any]:
    random = np.random.default_rng(1)
    rows = batches(np.arange(ROWS))
    some = batches(random.integers(0, ROWS, ROWS // 10))
    with subprocess.Popen(
        [sys.executable, PEER], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as peer:
        assert peer.stdout and peer.stdin
        location = f"grpc://127.0.0.1:{int(peer.stdout.readline())}"
        with flight.connect(location) as client:
            writer, _ = client.do_put(flight.FlightDescriptor.for_path("trades"), SCHEMA)
            for batch in rows:
                writer.write_batch(batch)
            writer.close()
        peer_seconds = statistics.median(read(location, b"") for _ in range(3))
        peer.stdin.close()
    folder = ROOT / "bench-results"
    folder.mkdir(exist_ok=True)
    with (
        tempfile.TemporaryDirectory(dir=folder) as directory,
        Cluster(Path(directory)) as cluster,
    ):
        paced = write(cluster.leader().location, rows, rows_per_s=1e6)
    with (
        tempfile.TemporaryDirectory(dir=folder) as directory,
        Cluster(Path(directory)) as cluster,
    ):
        location = cluster.leader().location
        return {
            "paced": paced,
            "peer_seconds": peer_seconds,
            "written": write(location, rows),
            "rest_seconds": rest(cluster),
            "read": read_all(location),
            "overwritten": write(location, some),
            "rest_after_seconds": rest(cluster),
            "read_after": read_all(location),
            "restart_seconds": restart(cluster),
        }


def run(rounds: int) -> list[dict[str, Any]]:
    return [measure() for _ in range(rounds)]


def table(parts: Parts) -> str:
    runs = parts["tables"]["runs"]
    writes = []
    for title, key, rest_key in ("Inserts", "written", "rest_seconds"), ("Overwrites", "overwritten", "rest_after_seconds"):
        writes += [
            measure_row(f"{title}, rows/s", column(runs, key, "rows_per_s")),
            measure_row(f"{title}: longest stall, ms", column(runs, key, "longest_pause_ms")),
            measure_row(f"{title}: remaining flushes and compactions, s", column(runs, rest_key), places=1),
        ]
    writes += [
        measure_row("Slowest batch at 1 million rows/s, ms", column(runs, "paced", "longest_wait_ms"), Goal("≤", 50)),
        measure_row("Restart of all nodes after a kill, s", column(runs, "restart_seconds"), Goal("≤", 2)),
    ]
    reads = []
    for name, scan in READS.items():
        after, before = (scaled(column(runs, key, name), 1e3) for key in ("read_after", "read"))
        is_single_row = "limit" in scan or "params" in scan
        reads.append(ratio_row(capitalized(name), after, before, None if is_single_row else Goal("≤", 1.5, "×")))
    return "\n\n".join([
        markdown(["Measure", "Result", "Goal"], writes),
        markdown(["Read", "After the overwrites, ms", "Before, ms", "Ratio", "Goal"], reads),
        f"C++ Flight sends all rows from memory in {spread(scaled(column(runs, 'peer_seconds'), 1e3))} ms.",
    ])
