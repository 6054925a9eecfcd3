"""`make bench NAME=reference`: messages of `ArrowFlightTransport` at a fixed rate, beside bare TCP processes."""

import argparse
import json
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from rig.processes import binary, free_ports

from .cells import Goal, column, markdown, ratios, spread, verdict
from .peers import mesh_peer
from .results import Parts
from .sides import self_signed_certificate


@dataclass(frozen=True)
class Load:
    nodes: int
    payload_bytes: int
    #: Messages per second and node.
    rate: int
    p50_ms: float
    p99_ms: float


LOADS = {
    "1 KiB, 3 nodes": Load(3, 1024, 10_000, 1, 5),
    "1 MiB, 3 nodes": Load(3, 1 << 20, 100, 10, 50),
    "1 KiB, 5 nodes": Load(5, 1024, 10_000, 1, 5),
    "1 KiB, 10 nodes": Load(10, 1024, 10_000, 1, 5),
}
PATTERNS = ("ring", "mesh")
TASKS, BARE = "Empty tasks", "Bare TCP"
#: The flags of `marble-bench transport`, and whether it uses TLS.
FORMS: dict[str, tuple[list[str], bool]] = {
    "`send`": ([], False),
    "`send`, TLS": ([], True),
    "`send` on the loop": (["--event-loop"], False),
    "Pipeline on the loop": (["--event-loop", "--pipeline"], False),
    "Pipeline on the loop, TLS": (["--event-loop", "--pipeline"], True),
    TASKS: (["--tasks-only"], False),
}
SIDES = (*FORMS, BARE)
#: The share of the scheduled messages that must arrive within the measured time.
RATE_SHARE_MIN = 0.98
MESH_RATIO_GOAL = Goal("≤", 1.5, "×")
CPU_GOAL = Goal("≤", 10, " µs")
#: The goal for the CPU time applies only if the bare processes need at most this.
BARE_CPU_US_MAX = 7

#: The metrics of each round, by side.
Runs = dict[str, list[dict[str, float]]]


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--patterns", nargs="+", choices=PATTERNS, default=list(PATTERNS), help="who sends to whom")
    parser.add_argument("--seconds", type=int, choices=range(1, 61), metavar="1-60", default=3, help="the measured time")
    parser.set_defaults(rounds=3)


def _sides(load: Load, pattern: str) -> list[str]:
    """The cost of tasks matters only with small messages, and most on the largest cluster."""
    omitted = set() if load.nodes == 10 and pattern == "ring" else {TASKS, "`send` on the loop"}
    if load.payload_bytes > 1024:
        omitted |= {side for side, (flags, _) in FORMS.items() if flags}
    return [side for side in SIDES if side not in omitted]


def _commands(load: Load, pattern: str, side: str, seconds: int, folder: Path) -> Iterator[list[object]]:
    options: list[object] = ["--payload", load.payload_bytes, "--rate", load.rate, "--seconds", seconds]
    flags, uses_tls = FORMS.get(side, ([], False))
    options += flags
    if uses_tls:
        certificate, key = self_signed_certificate(folder)
        options += ["--tls-cert", certificate, "--tls-key", key]
    ports = free_ports(load.nodes)
    for number, port in enumerate(ports):
        others = ports[number + 1 :] + ports[:number]
        peers = others[:1] if pattern == "ring" else others
        if side == BARE:
            yield [mesh_peer(), port, load.payload_bytes, load.rate, seconds, *peers]
        else:
            yield [binary("marble-bench"), "transport", "--port", port, *options, "--peers", *peers]


def _expect(nodes: list[subprocess.Popen[str]], line: str) -> None:
    for node in nodes:
        if not node.stdout or node.stdout.readline().strip() != line:
            raise RuntimeError(f"{node.args!r} failed before it printed {line!r}")


def measure(load: Load, pattern: str, side: str, seconds: int) -> dict[str, float]:
    """Runs one process per node. A latency is that of the slowest receiver."""
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="marble-reference-")))
        nodes = []
        for command in _commands(load, pattern, side, seconds, folder):
            node = subprocess.Popen(list(map(str, command)), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
            nodes.append(stack.enter_context(node))
            stack.callback(node.kill)
            watchdog = threading.Timer(seconds + 120, node.kill)
            watchdog.start()
            stack.callback(watchdog.cancel)
        _expect(nodes, "listening")
        # Independent nodes do not tick at the same instant.
        start, tick = time.monotonic_ns() + 300_000_000, max(10**6, 10**9 // load.rate)
        for number, node in enumerate(nodes):
            print(start + tick * number // load.nodes, file=node.stdin, flush=True)
        _expect(nodes, "sent")
        reports = [json.loads(node.communicate()[0]) for node in nodes]
    if side == TASKS:
        return {"cpu_us": sum(column(reports, "cpu_seconds")) / (load.nodes * load.rate * seconds) * 1e6}
    received = sum(column(reports, "received"))
    return {
        "messages_per_s": received / seconds,
        "p50_ms": max(column(reports, "p50_us")) / 1e3,
        "p99_ms": max(column(reports, "p99_us")) / 1e3,
        "cpu_us": sum(column(reports, "cpu_seconds")) / received * 1e6,
    }


def run(options: argparse.Namespace) -> dict[str, Any]:
    """Returns one part for each pattern. The sides take turns at going first."""
    parts: Parts = {}
    for pattern in options.patterns:
        runs: dict[str, Runs] = {name: {side: [] for side in _sides(load, pattern)} for name, load in LOADS.items()}
        for number in range(options.rounds):
            for name, load in LOADS.items():
                print(f"  round {number + 1}: {pattern}: {name}", file=sys.stderr)
                for side in _sides(load, pattern)[:: -1 if number % 2 else 1]:
                    runs[name][side].append(measure(load, pattern, side, options.seconds))
        parts[pattern] = {"rounds": options.rounds, "runs": runs}
    return {"parts": parts}


def _goals(load: Load, pattern: str, side: str, runs: Runs) -> Iterator[str]:
    def holds(metric: str, limit: float) -> bool:
        ours, bare = column(runs[side], metric), column(runs[BARE], metric)
        return Goal("<", limit).is_reached(ours) or (pattern == "mesh" and MESH_RATIO_GOAL.is_reached(ratios(ours, bare)))

    total = load.nodes * load.rate
    yield verdict(f"{total:,}/s", Goal("≥", total * RATE_SHARE_MIN).is_reached(column(runs[side], "messages_per_s")))
    latency = f"< {load.p50_ms} / {load.p99_ms} ms" + (f" or {MESH_RATIO_GOAL}" if pattern == "mesh" else "")
    yield verdict(latency, holds("p50_ms", load.p50_ms) and holds("p99_ms", load.p99_ms))
    if statistics.median(column(runs[BARE], "cpu_us")) <= BARE_CPU_US_MAX:
        yield CPU_GOAL.cell(column(runs[side], "cpu_us"))


def table(parts: Parts) -> str:
    """One table per pattern. Its rows are the reference's two message sizes, and then its larger clusters."""
    metrics = {"messages_per_s": "Messages/s", "p50_ms": "p50, ms", "p99_ms": "p99, ms", "cpu_us": "CPU per message, µs"}

    def cell(runs: list[dict[str, float]], metric: str) -> str:
        return spread(column(runs, metric)) if metric in runs[0] else ""

    tables = []
    for pattern, part in parts.items():
        rows = [
            [
                f"{name}: {side}",
                *(cell(part["runs"][name][side], metric) for metric in metrics),
                "" if side in (TASKS, BARE) else "; ".join(_goals(load, pattern, side, part["runs"][name])),
            ]
            for name, load in LOADS.items()
            for side in _sides(load, pattern)
        ]
        tables.append(markdown([pattern.capitalize(), *metrics.values(), "Goal"], rows))
    return "\n\n".join(tables)
