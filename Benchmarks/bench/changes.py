"""Statements that change more rows than fit in memory, and ADD UNIQUE, beside a client that writes single rows."""

import argparse
import itertools
import json
import shutil
import signal
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa
from pyarrow import flight
from rig import memory_limits, placement, shards
from rig.client import act
from rig.cluster import Cluster
from rig.processes import ROOT

from . import index, sql, tables
from .cells import Goal, column, factor, markdown, ratios, spread, verdict
from .results import Parts

RATIO_GOAL = Goal("≤", 3, "×")
PAUSE_GOAL = Goal("≤", 1)
WRITE_INTERVAL_SECONDS = 0.01
SAMPLE_INTERVAL_SECONDS = 0.1
BATCH_ROWS = 32_768
NOTE_BYTES = 110
#: Two integers, the note and its offset.
ROW_BYTES = 8 + 8 + NOTE_BYTES + 4
SCHEMA = pa.schema([("id", pa.int64()), ("revision", pa.int64()), ("note", pa.string())])
RESULTS = ROOT / "bench-results"
LAYOUTS = ("keyed", "unkeyed")
SCENARIOS = ("statements", "unique")
#: Several statements form one transaction.
STATEMENTS = {
    "merge": [
        "merge into target t using source s on t.id = s.id "
        "when matched then update set revision = s.revision, note = s.note"
    ],
    "replace": ["delete from target where id in (select id from source)", "insert into target from source"],
}
SMALL_COLUMNS = "id bigint primary key, code bigint, amount integer"


class WrongResult(Exception):
    """A table has other rows than it should."""


@dataclass(frozen=True)
class Sample:
    seconds: float
    pause_seconds: float
    failed_writes: int
    elections: int
    #: Each node's peak, with its SQL process.
    anonymous_bytes: list[int]
    disk_bytes: int


#: The samples of a case, as they are measured: its `load` if it has one, and its `change`.
Samples = Iterator[tuple[str, Sample]]


def add_options(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("changes")
    group.add_argument("--scenarios", nargs="+", choices=SCENARIOS, default=SCENARIOS)
    group.add_argument("--layouts", nargs="+", choices=LAYOUTS, default=LAYOUTS)
    group.add_argument("--statements", nargs="+", choices=list(STATEMENTS), default=list(STATEMENTS))
    group.add_argument("--gib", type=float, default=5, help="the size of the changed rows")
    group.add_argument("--rows", type=int, default=100_000_000, help="the number of rows for ADD UNIQUE")
    group.add_argument("--nodes", type=int, default=3, help="nodes beyond three join as learners")
    group.add_argument("--partitioned", action="store_true", help="partition the large tables")
    group.add_argument("--keep-changes", action="store_true", help="give the changed table a journal")
    group.add_argument("--memory-gib", type=float, default=2, help="the memory limit of each node")
    parser.set_defaults(rounds=3)


def batches(row_count: int, revision: int) -> Iterator[pa.RecordBatch]:
    """A note is a random string written twice, so LZ4 about halves the rows."""
    random = np.random.default_rng(revision)
    for start in range(0, row_count, BATCH_ROWS):
        count = min(BATCH_ROWS, row_count - start)
        halves = np.frombuffer(random.bytes(count * NOTE_BYTES // 2), np.uint8).reshape(count, -1)
        text = np.tile((halves & 63) + ord("0"), 2)
        offsets = np.arange(count + 1, dtype=np.int32) * NOTE_BYTES
        notes = pa.Array.from_buffers(pa.string(), count, [None, pa.py_buffer(offsets), pa.py_buffer(text)])
        yield pa.record_batch([np.arange(start, start + count), np.full(count, revision), notes], schema=SCHEMA)


class Case:
    """The client of one new cluster, which calls the leader."""

    def __init__(self, cluster: Cluster, client: flight.FlightClient) -> None:
        self.cluster, self.client = cluster, client
        self.used_bytes = shutil.disk_usage(RESULTS).used
        #: The acknowledged single rows, which have the keys -1, -2 and so on.
        self.written_count = 0

    def query(self, text: str, **ticket: str) -> list[Any]:
        """The values of the first row."""
        result = index.fetch(self.client, {"sql": text, **ticket})
        return [column[0].as_py() for column in result.columns if len(column)]

    def expect(self, text: str, expected: list[Any]) -> None:
        if (found := self.query(text)) != expected:
            raise WrongResult(f"`{text}` returned {found} instead of {expected}")

    def execute(self, statements: list[str]) -> None:
        if len(statements) == 1:
            self.query(statements[0])
            return
        transaction = self.query("begin")[0]
        for text in (*statements, "commit"):
            self.query(text, transaction=transaction)

    def load(self, table: str, row_count: int, revision: int) -> None:
        writer, results = self.client.do_put(flight.FlightDescriptor.for_path(table), SCHEMA)

        def receive() -> None:
            while results.read() is not None:
                pass

        receiver = threading.Thread(target=receive, daemon=True)
        receiver.start()
        for batch in batches(row_count, revision):
            writer.write_batch(batch)
        writer.done_writing()
        receiver.join()
        writer.close()

    def wait_for_change(self, table: str, after: int) -> None:
        """The first change of a large commit arrives once its journal is written."""
        feed = self.client.do_get(flight.Ticket(json.dumps({"changes": table, "after": after})))
        while not feed.read_chunk().data.num_rows:
            pass
        feed.cancel()

    def terms(self) -> int:
        """The sum of the latest terms of all Raft groups."""
        latest: dict[int, int] = {}
        for node in self.cluster.nodes:
            for group in act(node, "status")["groups"]:
                latest[group["group"]] = max(latest.get(group["group"], 0), group["term"])
        return sum(latest.values())

    def write_rows(self, location: str, table: str, stop: threading.Event) -> tuple[float, int]:
        """Returns the longest time without an acknowledgment, and the number of failed writes."""
        times, failures = [time.perf_counter()], 0
        descriptor, options = flight.FlightDescriptor.for_path(table), flight.FlightCallOptions(timeout=60)
        with flight.connect(location) as client:
            while not stop.wait(WRITE_INTERVAL_SECONDS):
                key = -1 - self.written_count
                try:
                    writer, results = client.do_put(descriptor, index.SCHEMA, options)
                    with writer:
                        writer.write_batch(pa.record_batch([[key], [key], [0]], schema=index.SCHEMA))
                        writer.done_writing()
                        results.read()
                except (pa.ArrowException, OSError):
                    failures += 1
                else:
                    self.written_count += 1
                    times.append(time.perf_counter())
        return max(b - a for a, b in itertools.pairwise([*times, time.perf_counter()])), failures

    def watch_usage(self, stop: threading.Event) -> tuple[list[int], int]:
        """Returns the peaks of each node's anonymous memory, and of the disk space that this case has added."""
        pids = [node.process.pid for node in self.cluster.nodes if node.process]
        peaks, disk = [0] * len(pids), 0
        while not stop.wait(SAMPLE_INTERVAL_SECONDS):
            with suppress(FileNotFoundError, ProcessLookupError):
                peaks = list(map(max, peaks, map(memory_limits.anonymous_bytes, pids)))
            disk = max(disk, shutil.disk_usage(RESULTS).used - self.used_bytes)
        return peaks, disk

    def observe(self, work: Callable[[], object], written_table: str) -> Sample:
        """Times the work on a cluster at rest, while single rows are written to a table."""
        self.cluster.wait_applied(600)
        tables.rest(self.cluster)
        sql.settle(self.cluster)
        terms, stop = self.terms(), threading.Event()
        with ThreadPoolExecutor() as pool:
            writes = pool.submit(self.write_rows, self.cluster.leader().location, written_table, stop)
            usage = pool.submit(self.watch_usage, stop)
            try:
                began = time.perf_counter()
                work()
                seconds = time.perf_counter() - began
                # Followers apply the commit, and all nodes remove replaced files, after the client has its result.
                time.sleep(2 * PAUSE_GOAL.limit)
            finally:
                stop.set()
        count = self.written_count
        self.expect(f"select count(*) from {written_table} where id between {-count} and -1", [count])
        return Sample(seconds, *writes.result(), self.terms() - terms, *usage.result())


@contextmanager
def new_case(options: argparse.Namespace) -> Iterator[Case]:
    flags = ["--sql-spill-bytes", str(int(max(8 * options.gib, 8) * 2**30))]
    with (
        tempfile.TemporaryDirectory(dir=RESULTS) as folder,
        memory_limits.launcher(memory_limits.writable_parent(), int(options.memory_gib * 2**30)) as launcher,
        Cluster(Path(folder), size=min(options.nodes, 3), flags=flags, launcher=launcher) as cluster,
    ):
        try:
            if options.nodes > 3:
                placement.distribute(cluster, options.nodes)
            elif options.partitioned:
                placement.create_shards(cluster)
                shards.wait_balanced(cluster)
            with flight.connect(cluster.leader().location) as client:
                yield Case(cluster, client)
        finally:
            for log in Path(folder).glob("*.log"):
                shutil.copy(log, RESULTS / f"changes-{log.name}")


def statement_case(layout: str, statement: str, gib: float, keeps_changes: bool = False) -> str:
    return f"{statement.capitalize()}, {layout}, {gib:g} GiB" + ", `keep_changes`" * keeps_changes


def unique_case(row_count: int) -> str:
    return f"ADD UNIQUE, {row_count:,} rows"


def table(parts: Parts) -> str:
    def row(title: str, samples: list[Sample], loads: list[Sample]) -> list[str]:
        seconds, pauses = [each.seconds for each in samples], [each.pause_seconds for each in samples]
        shares = ratios(seconds, (each.seconds for each in loads)) if loads else []
        elections = sum(each.elections for each in samples)
        return [
            title,
            spread(seconds, places=1),
            verdict(factor(shares), RATIO_GOAL.is_reached(shares)) if shares else "",
            verdict(spread(pauses, places=2), PAUSE_GOAL.is_reached([max(pauses)])),
            verdict(str(elections), not elections),
            str(sum(each.failed_writes for each in samples)),
            spread((max(each.anonymous_bytes) / 2**20 for each in samples), places=0),
            spread((each.disk_bytes / 2**30 for each in samples), places=1),
        ]

    rows = []
    for name, part in parts.items():
        loads = [Sample(**each["load"]) for each in part["runs"] if "load" in each]
        if loads:
            rows.append(row("Bulk load", loads, []))
        if part["runs"]:
            rows.append(row(name, [Sample(**each) for each in column(part["runs"], "change")], loads))
    goals = [f"Against the bulk load (goal {RATIO_GOAL})", f"Longest pause, s (goal {PAUSE_GOAL})"]
    header = ["Case", "Time, s", *goals, "Elections (goal 0)", "Failed writes", "Peak of a node, MiB", "Peak disk, GiB"]
    is_limited = all(part["memory_is_limited"] for part in parts.values())
    return markdown(header, rows) + ("" if is_limited else "\n\nThe nodes ran without a memory limit.")


def measure_statement(layout: str, statement: str, case: Case, options: argparse.Namespace) -> Samples:
    count = max(1, int(options.gib * 2**30 / ROW_BYTES))
    key, partition_key = ("primary key", "id") if layout == "keyed" else ("", "*")
    partitioning = f"partitioned by ({partition_key})" if options.partitioned else ""
    case.query(f"create table small ({SMALL_COLUMNS})")
    for table in ("target", "source"):
        case.query(f"create table {table} (id bigint {key}, revision bigint, note varchar) {partitioning}")
    load = case.observe(partial(case.load, "target", count, 0), "small")
    case.expect("select count(*) from target", [count])
    yield "load", load
    case.load("source", count, 1)
    if options.keep_changes:
        case.query("alter table target set (keep_changes = '1 day')")
    start = act(case.cluster.leader(), "status")["groups"][0]["applied_index"]

    def work() -> None:
        case.execute(STATEMENTS[statement])
        if options.keep_changes:
            case.wait_for_change("target", start)

    change = case.observe(work, "small")
    digest = "bit_xor(hash(id, revision, note))"
    expected = [count, 1, *case.query(f"select {digest} from source")]
    case.expect(f"select count(*), min(revision), {digest} from target", expected)
    yield "change", change


def measure_unique(case: Case, options: argparse.Namespace) -> Samples:
    # A constraint of a partitioned table must include the partition key.
    partitioning, columns = ("partitioned by (id)", "code, id") if options.partitioned else ("", "code")
    case.query(f"create table events ({SMALL_COLUMNS}) {partitioning}")
    index.load(case.client, options.rows)
    sample = case.observe(partial(case.query, f"alter table events add unique ({columns})"), "events")
    case.expect("select count(*) from events where id >= 0", [options.rows])
    if not options.partitioned:
        try:
            case.query(f"insert into events values ({options.rows}, {index.code_of(0)}, 0)")
        except pa.ArrowException as error:
            if "unique" not in str(error).lower():
                raise
        else:
            raise WrongResult("the table has accepted a duplicate code")
    yield "change", sample


def run(options: argparse.Namespace) -> dict[str, Any]:
    """Returns one part for each case. A failure ends its case, but does not stop the others."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    RESULTS.mkdir(exist_ok=True)
    cases: dict[str, Callable[[Case, argparse.Namespace], Samples]] = {}
    is_limited = memory_limits.writable_parent() is not None
    limit = f"{options.memory_gib:g} GiB each" if is_limited else "NOT limited, as no memory control group is writable"
    print(f"Nodes: {options.nodes}. Memory: {limit}. Tables: {'partitioned' if options.partitioned else 'ordinary'}.")
    if "statements" in options.scenarios:
        print(f"Statements change {options.gib:g} GiB in rows of {ROW_BYTES} bytes, which LZ4 about halves.")
        for layout, statement in itertools.product(options.layouts, options.statements):
            name = statement_case(layout, statement, options.gib, options.keep_changes)
            cases[name] = partial(measure_statement, layout, statement)
    if "unique" in options.scenarios:
        cases[unique_case(options.rows)] = measure_unique
    print(flush=True)
    parts: Parts = {name: {"rounds": options.rounds, "runs": [], "memory_is_limited": is_limited} for name in cases}
    for _, (name, measure) in itertools.product(range(options.rounds), cases.items()):
        part = parts[name]
        if "failures" in part:
            continue
        with new_case(options) as case:
            try:
                phases: dict[str, dict[str, Any]] = {}
                for phase, sample in measure(case, options):
                    phases[phase] = asdict(sample)
                    print(f"  {name}: {phase}: {sample.seconds:.1f} s", file=sys.stderr)
                part["runs"].append(phases)
            except (pa.ArrowException, OSError, WrongResult) as error:
                exits = "".join(f"node {node.number} has exited; " for node in case.cluster.nodes if not node.running)
                part["failures"] = [exits + " ".join(str(error).split())]
                print(f"{name} FAILED: {part['failures'][0]}", flush=True)
    return {"parts": parts, "failures": [name for name, part in parts.items() if "failures" in part]}
