"""CPU time of a node and its SQL process when one dimension of a statement or of a table definition grows tenfold."""

import ctypes
import itertools
import statistics
import sys
import tempfile
import time
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Any

from adbc_driver_flightsql import dbapi
from rig.cluster import Cluster
from rig.processes import ROOT

from .cells import Goal, capitalized, column, markdown, ratio_row, ratios
from .dimension_loads import DIMENSIONS, Load, Step
from .results import Parts

sys.path.insert(0, str(ROOT / "clients/python/src"))

import marbledb  # noqa: E402

FACTOR = 10
#: Linear growth, with a margin for noise.
GOAL = Goal("≤", 15, "×")


def cpu_seconds(node: int) -> float:
    """Of a process and its children. Linux only: /proc counts ticks of 10 ms, which exceed most statements."""
    children: set[int] = set()
    for file in Path(f"/proc/{node}/task").glob("*/children"):
        # A thread can exit after it was listed.
        with suppress(FileNotFoundError, ProcessLookupError):
            children.update(map(int, file.read_text().split()))
    total = 0.0
    for pid in (node, *children):
        clock = ctypes.c_int()
        if ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)) != 0:
            raise ProcessLookupError(f"process {pid} has exited")
        total += time.clock_gettime(clock.value)
    return total


def measure(load: Load, size: int) -> dict[str, float]:
    """The CPU milliseconds of each named step, on a new node."""
    with tempfile.TemporaryDirectory() as folder, Cluster(folder, size=1) as cluster:
        node = cluster.nodes[0]
        with (
            marbledb.connect(cluster.endpoints, autocommit=True) as db,
            dbapi.connect(f"grpc://{node.endpoint}", autocommit=True) as driver,
            driver.cursor() as preparer,
        ):

            def perform(step: Step) -> None:
                if step.is_prepared:
                    preparer.adbc_prepare(step.sql)
                elif step.is_many:
                    db.cursor().executemany(step.sql, step.params)
                else:
                    db.sql(step.sql, list(step.params))

            # Starts the SQL process.
            db.sql("from information_schema.columns")
            costs = {}
            for step in load(size):
                before = cpu_seconds(node.process.pid)
                perform(step)
                if step.name is not None:
                    costs[step.name] = 1000 * (cpu_seconds(node.process.pid) - before)
            return costs


def run(rounds: int, names: Iterable[str] = DIMENSIONS) -> list[dict[str, Any]]:
    """Returns the costs of each statement in each round."""
    rows = []
    for name in names:
        print(f"  {name}", file=sys.stderr)
        load, size = DIMENSIONS[name]
        usual, large = ([measure(load, each) for _ in range(rounds)] for each in (size, FACTOR * size))
        for step in usual[0]:
            costs = {"usual_ms": column(usual, step), "large_ms": column(large, step)}
            rows.append({"dimension": name, "size": size, "statement": step, **costs})
    return rows


def growth(statement: dict[str, Any]) -> list[float]:
    return ratios(statement["large_ms"], statement["usual_ms"])


def table(parts: Parts) -> str:
    """For each dimension the statement that grows most, and all others that miss the goal."""
    rows = []
    for name, group in itertools.groupby(parts["dimensions"]["rows"], lambda each: each["dimension"]):
        worst, *others = sorted(group, key=lambda each: -statistics.median(growth(each)))
        for each in (worst, *(each for each in others if not GOAL.is_reached(growth(each)))):
            title = f"{capitalized(name)} ({each['size']:,}): {each['statement']}"
            rows.append(ratio_row(title, each["large_ms"], each["usual_ms"], GOAL))
    sizes = [f"CPU at {FACTOR}× the size, ms", "At the usual size, ms"]
    return markdown(["Dimension (usual size): statement", *sizes, "Ratio", "Goal"], rows)
