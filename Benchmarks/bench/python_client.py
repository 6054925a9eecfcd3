"""Reads and writes through the package marbledb, against the same calls with plain pyarrow, on three nodes."""

import itertools
import json
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa
from pyarrow import flight
from rig.cluster import Cluster
from rig.processes import ROOT

from .cells import Goal, capitalized, factor, markdown, ratios, scaled, spread
from .results import Parts

sys.path.insert(0, str(ROOT / "clients/python/src"))

import marbledb  # noqa: E402

ROWS = 4_000_000
BATCH_ROWS = 65_536
SMALL_CALLS = 500
GOAL = Goal("≥", 0.9, "×")

Load = Callable[[], object]


def loads(db: marbledb.Connection, client: flight.FlightClient, row_count: int) -> dict[str, tuple[Load, Load]]:
    """For each row of the report, the same work with the package and with pyarrow."""
    random = np.random.default_rng(1)
    rows = pa.table({"id": np.arange(row_count), **{name: random.random(row_count) for name in "abcdefg"}})
    one = rows.slice(0, 1)
    names = (f"written_{number}" for number in itertools.count())
    db.write("read", rows, primary_key="id")

    def put(table: str, data: pa.Table) -> None:
        writer, _ = client.do_put(flight.FlightDescriptor.for_path(table), data.schema)
        with writer:
            writer.write_table(data, max_chunksize=BATCH_ROWS)

    def get(**ticket: object) -> Any:
        return client.do_get(flight.Ticket(json.dumps(ticket)))

    def repeated(call: Load) -> Load:
        return lambda: [call() for _ in range(SMALL_CALLS)]

    return {
        f"write {rows.nbytes / 2**20:.0f} MiB": (lambda: db.write(next(names), rows), lambda: put(next(names), rows)),
        "read them": (lambda: db.read("read"), lambda: get(table="read").read_all()),
        "stream them": (
            lambda: sum(each.num_rows for each in db.scan("read")),
            lambda: sum(each.data.num_rows for each in get(table="read")),
        ),
        f"{SMALL_CALLS} writes of one row": (
            repeated(lambda: db.write("small", one)),
            repeated(lambda: put("small", one)),
        ),
        f"{SMALL_CALLS} reads by key": (
            repeated(lambda: db.read("read", where="id = ?", params=[7])),
            repeated(lambda: get(table="read", where="id = ?", params=[7]).read_all()),
        ),
    }


def run(rounds: int, row_count: int = ROWS) -> list[dict[str, Any]]:
    """Returns the times of each load. The sides take turns at going first, after one round of warm-up."""
    results = ROOT / "bench-results"
    results.mkdir(exist_ok=True)
    report = []
    with (
        tempfile.TemporaryDirectory(dir=results) as folder,
        Cluster(Path(folder), flags=["--log-level", "error"]) as cluster,
        marbledb.connect(cluster.leader().endpoint) as db,
        flight.connect(cluster.leader().location) as client,
    ):
        for name, sides in loads(db, client, row_count).items():
            seconds: tuple[list[float], list[float]] = [], []
            for number in range(rounds + 1):
                for side in (0, 1) if number % 2 else (1, 0):
                    began = time.perf_counter()
                    sides[side]()
                    seconds[side].append(time.perf_counter() - began)
                    for table in db.tables():
                        if table["name"].startswith("written_"):
                            db.sql(f"drop table {table['name']}")
                    cluster.wait_applied()
            ours, plain = (each[1:] for each in seconds)
            report.append({"name": name, "marbledb_seconds": ours, "pyarrow_seconds": plain})
    return report


def table(parts: Parts) -> str:
    rows = []
    for load in parts["python"]["rows"]:
        ours, plain = (scaled(load[key], 1e3) for key in ("marbledb_seconds", "pyarrow_seconds"))
        speeds = ratios(plain, ours)
        rows.append([capitalized(load["name"]), spread(ours), spread(plain), factor(speeds), GOAL.cell(speeds)])
    return markdown(["Load", "`marbledb`, ms", "pyarrow, ms", "Relative speed", "Goal"], rows)
