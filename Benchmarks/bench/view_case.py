"""What the scenarios of the views and sources benchmarks share: a new cluster, its client and its CPU clock."""

import argparse
import json
import shutil
import signal
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pyarrow as pa
from pyarrow import flight
from rig.client import act, read_system
from rig.cluster import Cluster
from rig.process_tree import process_tree
from rig.processes import ROOT


RESULTS = ROOT / "bench-results"
#: Leaves the refreshes to REFRESH statements.
ON_REQUEST = "30 days"


class Failure(Exception):
    """A case has a wrong result, or none."""


ERRORS = (pa.ArrowException, OSError, Failure)


def describe(error: Exception) -> str:
    return " ".join(str(error).split(". Detail:")[0].split(". gRPC client debug")[0].split())


def print_row(*cells: object) -> None:
    print("| " + " | ".join(map(str, cells)) + " |", flush=True)


def print_header(*cells: str) -> None:
    print_row(*cells)
    print("|---" * len(cells) + "|")


def cpu_seconds(pid: int) -> float:
    """The CPU time of a process and its descendants, from their clocks as in clock_getcpuclockid(3)."""
    return sum(time.clock_gettime((~each << 3) | 2) for each in process_tree(pid))


class Case:
    """The client of one new cluster, which calls the leader. All its calls share one deadline."""

    def __init__(self, cluster: Cluster, client: flight.FlightClient, limit_seconds: float) -> None:
        self.cluster, self.client = cluster, client
        self.pids: list[int] = [node.process.pid for node in cluster.nodes if node.process]
        self.deadline = time.monotonic() + limit_seconds

    def call_options(self) -> flight.FlightCallOptions:
        return flight.FlightCallOptions(timeout=max(self.deadline - time.monotonic(), 0.001))

    def cpu_seconds(self) -> float:
        return sum(map(cpu_seconds, self.pids))

    def fetch(self, **ticket: Any) -> pa.Table:
        return self.client.do_get(flight.Ticket(json.dumps(ticket).encode()), self.call_options()).read_all()

    def execute(self, text: str) -> pa.Table:
        return self.fetch(sql=text)

    def write(self, table: str, schema: pa.Schema, batches: Iterable[pa.RecordBatch]) -> list[float]:
        """Sends one stream, and returns the time of each batch's acknowledgment."""
        writer, results = self.client.do_put(flight.FlightDescriptor.for_path(table), schema, self.call_options())

        def receive() -> list[float]:
            times = []
            while results.read() is not None:
                times.append(time.perf_counter())
            return times

        with writer, ThreadPoolExecutor(1) as pool:
            times = pool.submit(receive)
            try:
                for batch in batches:
                    writer.write_batch(batch)
            finally:
                writer.done_writing()
            return times.result()

    def load(self, table: str, rows: pa.Table) -> None:
        self.write(table, rows.schema, rows.to_batches(65_536))

    def load_in_turn(self, table: str, rows: pa.Table, batch_rows: int) -> None:
        """Sends each batch after the previous one's acknowledgment, so that no batches share a commit."""
        writer, results = self.client.do_put(flight.FlightDescriptor.for_path(table), rows.schema, self.call_options())
        with writer:
            for batch in rows.to_batches(batch_rows):
                writer.write_batch(batch)
                results.read()

    def metric(self, *endings: str) -> float:
        """The sum of all nodes' metrics whose names have one of these endings."""
        samples = (each for node in self.cluster.nodes for each in act(node, "metrics")["metrics"])
        return float(sum(each["value"] for each in samples if each["name"].endswith(endings)))

    def wait_for_files(self) -> None:
        """Waits for flushes, compactions and index builds."""
        while self.metric("table_sealed_bytes", "table_merging_bytes", "table_index_files_pending"):
            if time.monotonic() > self.deadline:
                raise Failure("the nodes do not finish writing their files")
            time.sleep(0.5)

    def create_view(self, view: str, query: str, interval: str = "1 second", is_partitioned: bool = False) -> None:
        layout = " partitioned by (*)" if is_partitioned else ""
        self.execute(f"create materialized view {view}{layout} with (refresh_interval = '{interval}') as {query}")

    def refresh(self, view: str) -> None:
        self.execute(f"refresh materialized view {view}")

    def statement_seconds(self, text: str) -> float:
        """The CPU time of one statement, including the cleanup after its response."""
        began = self.cpu_seconds()
        self.execute(text)
        time.sleep(0.02)
        return self.cpu_seconds() - began

    def refresh_seconds(self, view: str) -> float:
        """The same for a refresh that has changes to apply."""
        count = self.status(view)["refreshes"]
        used = self.statement_seconds(f"refresh materialized view {view}")
        if self.status(view)["refreshes"] != count + 1:
            raise Failure(f"{view} was refreshed outside the measurement")
        return used

    def status(self, view: str) -> dict[str, Any]:
        rows = read_system(self.cluster.nodes[0], "materialized_views").to_pylist()
        row = next(each for each in rows if each["view"] == view)
        return {key: row[key] for key in ("strategy", "refreshes", "builds", "rows_examined")}

    def check(self, view: str, query: str) -> None:
        """Compares the row count and a hash of all values."""
        digest = "select count(*) as rows, sum(hash(r))::varchar as hash from ({}) r"
        found, expected = (self.execute(digest.format(each)).to_pylist() for each in (f"from {view}", query))
        if found != expected:
            raise Failure(f"the view {view} has {found}, but its query returns {expected}")


@contextmanager
def new_case(
    size: int,
    limit_seconds: float,
    flags: Sequence[str] = (),
    launcher: Sequence[str] = (),
    name: str = "views",
    program: Path | None = None,
) -> Iterator[Case]:
    """Another release's `program` uses the DuckDB beside it, because it would ignore this build's scan library."""
    with tempfile.TemporaryDirectory(dir=RESULTS) as folder:
        cluster = Cluster(Path(folder), size=size, flags=flags, launcher=launcher)
        if program:
            for node in cluster.nodes:
                node.program, node.flags = str(program), ["--sql-library-path", str(program.with_name("libduckdb.so"))]
        try:
            with cluster, flight.connect(cluster.leader().location) as client:
                yield Case(cluster, client, limit_seconds)
        finally:
            for log in Path(folder).glob("*.log"):
                shutil.copy(log, RESULTS / f"{name}-{log.name}")


def repeat(measure: Callable[[argparse.Namespace], dict[str, Any]], options: argparse.Namespace) -> list[dict[str, Any]]:
    """Measures once in each round."""
    runs = []
    for number in range(options.rounds):
        print(f"  round {number + 1}", file=sys.stderr)
        runs.append(measure(options))
    return runs


def run_scenarios(
    scenarios: Mapping[str, tuple[str, Callable[[argparse.Namespace], dict[str, Any]]]],
    options: argparse.Namespace,
    errors: tuple[type[Exception], ...] = ERRORS,
) -> dict[str, Any]:
    """Returns one part for each selected scenario. One of `errors` fails only its scenario."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    RESULTS.mkdir(exist_ok=True)
    parts: dict[str, dict[str, Any]] = {}
    for name in options.scenarios:
        title, measure = scenarios[name]
        print(f"### {title}\n", flush=True)
        began = time.perf_counter()
        try:
            parts[name] = {"rounds": options.rounds, **measure(options)}
        except errors as error:
            parts[name] = {"rounds": options.rounds, "failures": [describe(error)]}
            print(f"\nFAILED: {describe(error)}")
        parts[name]["seconds"] = time.perf_counter() - began
        print(flush=True)
    return {"parts": parts, "failures": [name for name, part in parts.items() if part.get("failures")]}
