"""A whole pipeline with constant live data, for hours: its memory, threads, files and disk space must level off."""

import argparse
import json
import os
import sys
import tempfile
import time
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

from rig.cluster import Cluster
from rig.postgres import Postgres
from rig.process_tree import process_tree
from rig.processes import ROOT
from rig.sink import Sink

from . import soak_trends
from .cells import markdown, verdict
from .results import Parts
from .soak_pipeline import BATCHES_PER_SECOND, Pipeline
from .soak_trends import MEMORY, Sample

SAMPLE_SECONDS = 10
#: A small change history fills within minutes, so that its growth isn't taken for a leak.
FLAGS = ("--changes-memory-bytes", str(8 << 20))


def add_options(parser: argparse.ArgumentParser) -> None:
    # The first half must cover the 70 minutes for which the rollup's state grows.
    parser.add_argument("--minutes", type=float, default=150, help="the duration; only its second half is judged")
    parser.add_argument("--nodes", type=int, default=3, choices=(1, 3, 5), help="the size of the cluster")


def process_usage(pids: list[int]) -> dict[str, float]:
    usage = {MEMORY: 0.0, "threads": 0, "descriptors": 0}
    for pid in pids:
        # The samples' process IDs reveal a process that has exited.
        with suppress(FileNotFoundError, ProcessLookupError, KeyError):
            status = dict(line.split(":", 1) for line in Path(f"/proc/{pid}/status").read_text().splitlines())
            usage[MEMORY] += sum(int(status[key].split()[0]) for key in ("RssAnon", "VmSwap")) / 1024
            usage["threads"] += int(status["Threads"])
            usage["descriptors"] += len(os.listdir(f"/proc/{pid}/fd"))
    return {measure: round(value, 2) for measure, value in usage.items()}


def disk_usage(directory: Path) -> dict[str, float]:
    """Counts allocated blocks, so it includes preallocated space."""
    sizes: dict[Path, float] = {}
    for folder, _, names in os.walk(directory):
        for path in (Path(folder, name) for name in names):
            with suppress(FileNotFoundError):
                sizes[path] = path.lstat().st_blocks / 2048
    log = sum(size for path, size in sizes.items() if path.parent == directory / "log")
    return {"files": len(sizes), "log, MiB": round(log, 1), "other disk, MiB": round(sum(sizes.values()) - log, 1)}


def sample(seconds: float, pipeline: Pipeline, sink: Sink) -> Sample:
    usage = {}
    pids = [sink.process.pid] if sink.process.alive else []
    for node in pipeline.nodes:
        assert node.process
        own, *children = process_tree(node.process.pid)
        usage[f"Node {node.number}"] = process_usage([own]) | disk_usage(node.data_directory)
        usage[f"SQL of node {node.number}"] = process_usage(children)
        pids += [own, *children]
    usage["Sink"] = process_usage([sink.process.pid])
    return {"seconds": round(seconds, 1), "usage": usage, "progress": pipeline.progress(), "pids": pids}


def measure(directory: Path, node_count: int, seconds: float) -> tuple[list[Sample], list[str]]:
    """Returns the samples, and the pipeline's errors and wrong results. A client's error ends the run."""
    samples: list[Sample] = []
    with ExitStack() as stack:
        cluster = stack.enter_context(Cluster(directory, node_count, FLAGS))
        destination = stack.enter_context(Postgres(directory)).database
        pipeline = Pipeline(cluster.nodes, destination)
        sink = stack.enter_context(Sink(cluster, "soak", "postgres", destination.url, "--table", "joined"))
        sink.wait_delivered()
        began = time.monotonic()
        pipeline.start()
        try:
            while time.monotonic() - began < seconds and not pipeline.stopped.wait(min(SAMPLE_SECONDS, seconds)):
                samples.append(sample(time.monotonic() - began, pipeline, sink))
                if len(samples) % (60 // SAMPLE_SECONDS) == 0:
                    print(f"  {samples[-1]['seconds'] / 60:.0f} min: {json.dumps(samples[-1]['usage'])}", file=sys.stderr)
        finally:
            pipeline.stop()
        return samples, list(pipeline.errors) or [f"{name} has wrong rows" for name in pipeline.wrong_results()]


def run(given: argparse.Namespace) -> dict[str, Any]:
    seconds = 60 * given.minutes
    with tempfile.TemporaryDirectory(dir=ROOT / "bench-results") as directory:
        samples, failures = measure(Path(directory), given.nodes, seconds)
    if samples and samples[-1]["progress"]["writer"] < 0.95 * seconds * BATCHES_PER_SECOND:
        failures.append("less than 95% of the batches were written")
    return {"rounds": 1, "rounds_min": 1, "samples": samples, "failures": failures + soak_trends.failures(samples)}


def table(parts: Parts) -> str:
    rows = [
        [f"{each.owner}: {each.measure}", f"{each.earlier:.1f}", f"{each.later:.1f}", verdict(f"≤ {each.limit:.1f}", each.is_level)]
        for each in soak_trends.trends(parts["soak"]["samples"])
    ]
    return markdown(["Measure", "Third quarter", "Last quarter", "Goal"], rows)
