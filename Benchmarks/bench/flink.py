"""Apache Flink from PyPI, in one JVM on loopback, driven through peers/flink/FlinkPeer.java."""

import itertools
import json
import shutil
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import pyarrow as pa
from pyarrow import csv
from rig.processes import ROOT

from .nexmark_events import TIME, columns_of
from .nexmark_queries import Query
from .view_case import RESULTS, Failure, cpu_seconds

VERSION = "2.3.0"
HOME = ROOT / ".build" / f"flink-{VERSION}"
SOURCE = ROOT / "Benchmarks/peers/flink/FlinkPeer.java"
CLASSES = HOME / "classes"
CLASS_PATH = f"{CLASSES}:{HOME}/pyflink/lib/*"
LOG = RESULTS / "views-flink.log"
ADDRESSES = (
    "jobmanager.rpc.address jobmanager.bind-host taskmanager.host taskmanager.bind-host rest.address rest.bind-address"
)
SETTINGS = {
    **dict.fromkeys(ADDRESSES.split(), "127.0.0.1"),
    "rest.bind-port": "0",
    # The measure is CPU time, to which more subtasks only add.
    "parallelism.default": "1",
    # After this time, a job fails instead of waiting for the slot of the previous job.
    "resourcemanager.standalone.start-up-time": "1 d",
    "pipeline.object-reuse": "true",
    "restart-strategy.type": "none",
    "taskmanager.memory.managed.size": "1 gb",
    "execution.checkpointing.mode": "EXACTLY_ONCE",
    # Nexmark's setting. Flink also takes a checkpoint at the end of the input.
    "execution.checkpointing.interval": "180 s",
    # Otherwise the first periodic checkpoint starts at a random time.
    "execution.checkpointing.min-pause": "180 s",
    "execution.checkpointing.incremental": "true",
    "table.local-time-zone": "UTC",
}
#: A job that needs more than this multiple of the other's CPU time in the first round is not repeated.
CLEARLY_SLOWER = 1.25
#: The JVM needs about this long to compile a query's code. Before that, a short job can take four times its final CPU time.
WARM_UP_SECONDS = 10
JVM_FLAGS = [
    "-XX:+UseParallelGC",
    "-XX:+AlwaysPreTouch",
    "-XX:+UseTransparentHugePages",
    "-XX:NewRatio=1",
    # The compiler's threads must not exit, because their CPU time is subtracted.
    "-XX:-UseDynamicNumberOfCompilerThreads",
    "-Xlog:disable",
    "-Dlog4j2.level=OFF",
    "--add-opens=java.base/java.lang=ALL-UNNAMED",
    "--add-opens=java.base/java.util=ALL-UNNAMED",
]


def install() -> None:
    """Installs the JAR files of `apache-flink`, which are a package of their own, and compiles the driver."""
    if not shutil.which("javac"):
        raise Failure("Flink needs a JDK, version 17 or later. Install one, or pass `--sides marble`.")
    if not (HOME / "pyflink/lib").exists():
        pip = [sys.executable, "-m", "pip", "install", "--quiet", "--no-deps", "--target", str(HOME)]
        subprocess.run([*pip, f"apache-flink-libraries=={VERSION}"], check=True)
    factories = CLASSES / "META-INF/services/org.apache.flink.table.factories.Factory"
    if not factories.exists() or factories.stat().st_mtime < SOURCE.stat().st_mtime:
        factories.parent.mkdir(parents=True, exist_ok=True)
        subprocess.run(["javac", "-proc:none", "-cp", CLASS_PATH, "-d", CLASSES, SOURCE], check=True)
        factories.write_text("FlinkPeer$Connector\n")


class Flink:
    def __init__(
        self,
        process: subprocess.Popen[str],
        settings: dict[str, str],
        folder: Path,
        events: dict[str, pa.Table],
        limit_seconds: float,
    ) -> None:
        self.process, self.settings, self.folder, self.events = process, settings, folder, events
        self.limit_seconds = limit_seconds
        #: For each measured query and step, the result's digest and the sizes of mini-batches to repeat; 0 means none.
        self.prepared: dict[tuple[Query, int], tuple[tuple[int, int], list[int]]] = {}

    def call(self, request: dict[str, Any]) -> dict[str, Any]:
        """Kills the JVM if it exceeds the time limit."""
        assert self.process.stdout
        print(json.dumps(request), file=self.process.stdin, flush=True)
        watchdog = threading.Timer(self.limit_seconds, self.process.kill)
        watchdog.start()
        try:
            line = self.process.stdout.readline()
        finally:
            watchdog.cancel()
        if not line:
            self.process.kill()
            self.process.wait()
        response: dict[str, Any] = json.loads(line or '{"error": "the JVM has exited or exceeded the time limit"}')
        if "error" in response:
            raise Failure(f"Flink: {response['error']} (see {LOG.name})")
        return response

    def compiler_seconds(self) -> float:
        """The CPU time of the just-in-time compiler, which a job that runs for hours no longer pays."""
        nanoseconds = 0
        for thread in Path(f"/proc/{self.process.pid}/task").iterdir():
            with suppress(FileNotFoundError, ProcessLookupError):
                if (thread / "comm").read_text().startswith(("C1 Compiler", "C2 Compiler", "Sweeper")):
                    nanoseconds += int((thread / "schedstat").read_text().split()[0])
        return nanoseconds / 1e9

    def definition(self, table: str, query: Query) -> str:
        rows = self.events[table]
        columns = columns_of(rows, "string", "timestamp(3)", "primary key not enforced")
        if query.needs_watermarks:
            columns += f", watermark for created as created - interval '{query.delay_ms / 1000}' second"
        options = f"'connector' = 'peer', 'path' = '{self.folder / table}', 'rows' = '{len(rows)}'"
        return f"create table {table} ({columns}) with ({options})"

    def run(self, query: Query, sink: dict[str, str], mini_batch_rows: int) -> dict[str, Any]:
        settings = dict(self.settings)
        if mini_batch_rows:
            settings |= {
                "table.exec.mini-batch.enabled": "true",
                "table.exec.mini-batch.allow-latency": "2 s",
                "table.exec.mini-batch.size": str(mini_batch_rows),
                "table.optimizer.agg-phase-strategy": "TWO_PHASE",
            }
        tables = [self.definition(table, query) for table in query.tables]
        self.call({"settings": settings, "tables": tables, "query": query.flink or query.sql, "sink": sink})
        began, compiler, used = time.perf_counter(), self.compiler_seconds(), cpu_seconds(self.process.pid)
        result = self.call({})
        used, compiler = cpu_seconds(self.process.pid) - used, self.compiler_seconds() - compiler
        if not result["checkpoints"]:
            raise Failure("Flink has completed no checkpoint")
        times = {"cpu_seconds": used - compiler, "compiler_seconds": compiler, "seconds": time.perf_counter() - began}
        return {**result, **times, "mini_batch_rows": mini_batch_rows}

    def warm_up(self, query: Query, step: int) -> tuple[int, int]:
        """Runs jobs until they total at least `WARM_UP_SECONDS`, and returns the digest of the first one's result."""
        first = self.run(query, {"connector": "peer", "ignored": ",".join(query.tied_columns)}, step)
        seconds, sizes = first["seconds"], itertools.cycle((0, step))
        while seconds < WARM_UP_SECONDS:
            seconds += self.run(query, {"connector": "blackhole"}, next(sizes))["seconds"]
        return first["rows"], first["hash"] % 2**64

    def measure(self, query: Query, step: int) -> dict[str, Any]:
        """One round of a query: a job without and a job with mini-batches, of which the one with less CPU time counts.

        The first round begins with a warm-up. Later rounds omit a clearly slower job.
        """
        if (query, step) in self.prepared:
            digest, sizes = self.prepared[query, step]
        else:
            digest, sizes = self.warm_up(query, step), [0, step]
        runs = [self.run(query, {"connector": "blackhole"}, rows) for rows in sizes]
        best = min(each["cpu_seconds"] for each in runs)
        contenders = [each["mini_batch_rows"] for each in runs if each["cpu_seconds"] <= CLEARLY_SLOWER * best]
        self.prepared.setdefault((query, step), (digest, contenders))
        return {"cpu_seconds": best, "digest": digest, "runs": runs}


@contextmanager
def started(folder: Path, events: dict[str, pa.Table], state: str, heap_gib: int, limit_seconds: float) -> Iterator[Flink]:
    for name, rows in events.items():
        columns = [
            each.cast(pa.timestamp("ms")).cast(pa.int64()) if each.type == TIME else each for each in rows.columns
        ]
        plain = csv.WriteOptions(include_header=False, quoting_style="none")
        csv.write_csv(pa.table(columns, rows.column_names), folder / name, plain)
    settings = SETTINGS | {"state.backend.type": state, "execution.checkpointing.dir": (folder / "state").as_uri()}
    flags = [*JVM_FLAGS, f"-Xms{heap_gib}g", f"-Xmx{heap_gib}g", f"-Djava.io.tmpdir={folder}"]
    command = ["java", *flags, "-cp", CLASS_PATH, "FlinkPeer", json.dumps(settings)]
    with (
        LOG.open("a") as log,
        subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True) as process,
    ):
        try:
            yield Flink(process, settings, folder, events, limit_seconds)
        finally:
            process.kill()
            # A request to a JVM that had exited is still in the buffer.
            assert process.stdin
            with suppress(BrokenPipeError):
                process.stdin.close()
