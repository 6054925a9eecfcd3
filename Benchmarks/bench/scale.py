"""What a node takes for 1, 10 and 100 million rows, and for a condition beside Parquet files of the same rows.

One node, as three would share one disk and two cores. The client is pyarrow.
"""

import json
import statistics
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import duckdb
import numpy as np
import pyarrow as pa
import pyarrow.dataset as ds
import pyarrow.parquet as pq
from pyarrow import flight
from rig.cluster import Cluster
from rig.processes import ROOT

from .cells import column, markdown, spread
from .results import Parts
from .tables import BATCH_ROWS, batches, read, restart, write

COUNTS = (1_000_000, 10_000_000, 100_000_000)
WIDE_ROWS = 10_000_000
WIDE_COLUMNS = 20
TITLES = {
    "rows written a second": "Written, rows/s",
    "longest pause, ms": "Longest stall, ms",
    "memory that isn't files, MiB": "Anonymous memory, MiB",
    "bytes on the disk, a row": "Disk bytes per row",
    "all rows by key, million a second": "Ordered scan, million rows/s",
    "one row by its key, ms": "Key lookup, ms",
    "one row from the middle, ms": "One row by offset, ms",
    "start after a kill, s": "Crash recovery, s",
}


def median_ms(times: int, action: Callable[[], Any]) -> float:
    def once() -> float:
        began = time.perf_counter()
        action()
        return 1000 * (time.perf_counter() - began)

    return statistics.median(once() for _ in range(times))


def ask(location: str, **scan: Any) -> float:
    return read(location, json.dumps({"table": "trades", **scan}).encode())


def measure(count: int) -> dict[str, float]:
    folder = ROOT / "bench-results"
    with (
        tempfile.TemporaryDirectory(dir=folder) as directory,
        Cluster(Path(directory), size=1) as cluster,
    ):
        node = cluster.nodes[0]
        rows = (
            batch
            for start in range(0, count, BATCH_ROWS)
            for batch in batches(np.arange(start, start + BATCH_ROWS))
        )
        written = write(node.location, rows)
        memory = memory_mib(node.process.pid)
        keys = iter(np.random.default_rng(1).integers(0, count, 1000).tolist())
        return {
            "rows written a second": written["rows_per_s"],
            "longest pause, ms": written["longest_pause_ms"],
            "memory that isn't files, MiB": memory,
            "bytes on the disk, a row": node.stored_bytes() / count,
            "all rows by key, million a second": count / 1e6 / ask(node.location),
            "one row by its key, ms": 1000
            * statistics.median(
                ask(node.location, where="id = ?", params=[next(keys)]) for _ in range(50)
            ),
            "one row from the middle, ms": 1000 * ask(node.location, offset=count // 2, limit=1),
            "start after a kill, s": restart(cluster),
        }


def memory_mib(pid: int) -> float:
    """Without pages of files, which the system takes back when it needs them."""
    status = Path(f"/proc/{pid}/status").read_text()
    return next(int(line.split()[1]) for line in status.splitlines() if "RssAnon" in line) / 1024


def wide_batches() -> Iterator[pa.RecordBatch]:
    random = np.random.default_rng(1)
    schema = pa.schema(
        [("id", pa.int64()), *((f"c{n}", pa.float64()) for n in range(1, WIDE_COLUMNS))],
        metadata={"marble.primary_key": "id"},
    )
    for start in range(0, WIDE_ROWS, BATCH_ROWS):
        values = random.random((WIDE_COLUMNS - 1, BATCH_ROWS))
        columns = [np.arange(start, start + BATCH_ROWS), *values]
        yield pa.record_batch([pa.array(column) for column in columns], schema=schema)


def compare() -> dict[str, float]:
    """Two of twenty columns, where a condition on one keeps 1 %."""
    folder = ROOT / "bench-results"
    with (
        tempfile.TemporaryDirectory(dir=folder) as directory,
        Cluster(Path(directory), size=1) as cluster,
        flight.connect(cluster.nodes[0].location) as client,
    ):
        path = Path(directory, "wide.parquet")
        writer: Any = None
        parquet: Any = None
        for batch in wide_batches():
            if writer is None:
                descriptor = flight.FlightDescriptor.for_path("wide")
                writer, _ = client.do_put(descriptor, batch.schema)
                parquet = pq.ParquetWriter(path, batch.schema)
            writer.write_batch(batch)
            parquet.write_batch(batch, row_group_size=BATCH_ROWS * 20)
        parquet.close()
        writer.close()
        scan = {"table": "wide", "columns": ["c3", "c7"], "where": "c3 > 0.99", "order": "none"}
        ticket = flight.Ticket(json.dumps(scan).encode())
        dataset = ds.dataset(path)
        query = f"select c3, c7 from '{path}' where c3 > 0.99"
        sides: dict[str, Callable[[], pa.Table]] = {
            "MarbleDB, over Flight": lambda: client.do_get(ticket).read_all(),
            "pyarrow's dataset, Parquet": lambda: dataset.to_table(
                columns=["c3", "c7"], filter=ds.field("c3") > 0.99
            ),
            "DuckDB, Parquet": lambda: duckdb.sql(query).to_arrow_table(),
        }
        counts = {side().num_rows for side in sides.values()}
        assert len(counts) == 1, counts
        return {name: median_ms(9, side) for name, side in sides.items()}


def run(rounds: int) -> list[dict[str, dict[str, float]]]:
    """Returns the values of each round, by the number of rows."""
    return [{**{str(count): measure(count) for count in COUNTS}, "condition": compare()} for _ in range(rounds)]


def table(parts: Parts) -> str:
    runs = parts["scale"]["runs"]
    sizes = [[title, *(spread(column(runs, str(count), key)) for count in COUNTS)] for key, title in TITLES.items()]
    filters = [[side, spread(column(runs, "condition", side))] for side in runs[0]["condition"]]
    return "\n\n".join([
        markdown(["Measure", *(f"{count // 10**6} million rows" for count in COUNTS)], sizes),
        markdown([f"Two of {WIDE_COLUMNS} columns, 1% of {WIDE_ROWS // 10**6} million rows", "Time, ms"], filters),
    ])
