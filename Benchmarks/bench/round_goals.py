"""`make bench NAME=rounds`: the cost of small writes when few of them share a consensus round, against its goals."""

import argparse
import signal
import statistics
import sys
from collections.abc import Callable, Sequence
from typing import Any

from rig.processes import ROOT

from . import round_rates, round_streams
from .round_rates import FLOORS, RateLoad
from .round_streams import StreamLoad
from .sides import MarbleCommits

RESULTS = ROOT / "bench-results"
LOADS: tuple[StreamLoad | RateLoad, ...] = (
    StreamLoad("64x1", streams=64, in_flight=1, cpu_ratio_goal=1.5, calls_goal=0.15),
    StreamLoad("64x8", streams=64, in_flight=8),
    StreamLoad("1x512", streams=1, in_flight=512),
    RateLoad("cpu", 1024, rate=1_000, goals={"cores": 0.3}),
    RateLoad("memory", 1024, rate=10_000, goals={"p50_ms": 0.7}, is_in_memory=True),
    RateLoad("disk", 1024, rate=10_000, goals={"p50_ms": 1, "p99_ms": 5}, accepts_floor=True),
    RateLoad("large", 1 << 20, rate=100, goals={"p50_ms": 10, "p99_ms": 50}, accepts_floor=True),
)
FLOOR_RATIO_GOAL = 1.5
#: The title and the decimal places of each metric.
COLUMNS = {
    "entries_per_s": ("entries/s", 0),
    "cpu_us": ("node CPU µs per entry", 1),
    "client_cpu_us": ("client CPU µs per entry", 1),
    "cores": ("cores of all nodes", 2),
    "calls": ("calls between nodes per entry", 3),
    "p50_ms": ("p50 ms", 2),
    "p99_ms": ("p99 ms", 2),
}

#: The metrics of each run, by side.
Runs = dict[str, list[dict[str, float]]]


def add_options(parser: argparse.ArgumentParser) -> None:
    def duration(text: str) -> float:
        if not 0.1 <= float(text) <= 60:
            raise argparse.ArgumentTypeError("must be between 0.1 and 60")
        return float(text)

    names = [load.name for load in LOADS]
    parser.add_argument("--loads", nargs="+", choices=names, default=names, help="the loads to measure")
    parser.add_argument("--seconds", type=duration, default=4, help="the measured time of each run")
    parser.add_argument("--nodes", type=int, choices=(3, 5), default=3, help="cluster size for 64x1, 64x8 and 1x512")
    parser.set_defaults(rounds=3)


def run(options: argparse.Namespace) -> dict[str, Any]:
    """Prints the medians and the goals, and returns all measurements."""
    # Stops the servers and removes their data, as Ctrl-C does.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    RESULTS.mkdir(exist_ok=True)
    loads = {}
    for load in LOADS:
        if load.name in options.loads:
            loads[load.name] = _run_streams(load, options) if isinstance(load, StreamLoad) else _run_rate(load, options)
            print(flush=True)
    return {"seconds": options.seconds, "loads": loads}


def _run_streams(load: StreamLoad, options: argparse.Namespace) -> dict[str, Any]:
    runs = _compare(
        f"**{load.name}** (streams × entries in flight, {options.nodes} nodes)",
        ("ordinary", "partitioned"),
        options.rounds,
        lambda side: round_streams.measure(load, side == "partitioned", options.nodes, options.seconds, RESULTS),
    )
    cpu, rate = (_ratio(runs, metric, "partitioned", "ordinary") for metric in ("cpu_us", "entries_per_s"))
    calls = _median(runs, "calls", "partitioned")
    print(f"* partitioned against ordinary: {cpu:.2f}× the CPU per entry, {rate:.2f}× the entries/s")
    goals = []
    for name, value, limit in (("CPU ratio", cpu, load.cpu_ratio_goal), ("calls per entry", calls, load.calls_goal)):
        if limit is not None:
            print(f"* {name}: {value:.3f}; goal ≤ {limit}: {_verdict(value <= limit)}")
            goals.append({"metric": name, "value": value, "goal": limit, "reached": value <= limit})
    return {"nodes": options.nodes, "cpu_ratio": cpu, "rate_ratio": rate, "goals": goals, "runs": runs}


def _run_rate(load: RateLoad, options: argparse.Namespace) -> dict[str, Any]:
    storage = "in memory" if load.is_in_memory else "on disk"
    runs = _compare(
        f"**{load.name}** ({load.value_bytes >> 10:,} KiB at {load.rate:,}/s {storage}, 3 nodes)",
        round_rates.SIDES,
        options.rounds,
        lambda side: round_rates.measure(load, side, options.seconds, RESULTS),
    )
    goals = []
    for metric, limit in load.goals.items():
        value = _median(runs, metric, MarbleCommits.name)
        ratio = max(_ratio(runs, metric, MarbleCommits.name, floor) for floor in FLOORS)
        reached = value <= limit or (load.accepts_floor and ratio <= FLOOR_RATIO_GOAL)
        goal = f"≤ {limit}" + (f", or ≤ {FLOOR_RATIO_GOAL}× the floor" if load.accepts_floor else "")
        print(f"* {COLUMNS[metric][0]}: {value:.3f}, {ratio:.2f}× the lower floor; goal {goal}: {_verdict(reached)}")
        goals.append({"metric": metric, "value": value, "goal": limit, "floor_ratio": ratio, "reached": reached})
    return {"goals": goals, "runs": runs}


def _compare(title: str, sides: Sequence[str], rounds: int, measure: Callable[[str], dict[str, float]]) -> Runs:
    """Measures the sides in alternating order, and prints their medians."""
    print(f"{title}\n", flush=True)
    runs: Runs = {side: [] for side in sides}
    for number in range(rounds):
        for side in reversed(sides) if number % 2 else sides:
            print(f"  round {number + 1}: {side}", file=sys.stderr)
            runs[side].append(measure(side))
    metrics = list(runs[sides[0]][0])
    print(f"| side | {' | '.join(COLUMNS[metric][0] for metric in metrics)} |\n|---|{'---|' * len(metrics)}")
    for side in sides:
        cells = (f"{_median(runs, metric, side):,.{COLUMNS[metric][1]}f}" for metric in metrics)
        print(f"| {side} | {' | '.join(cells)} |")
    print()
    return runs


def _median(runs: Runs, metric: str, side: str) -> float:
    return statistics.median(each[metric] for each in runs[side])


def _ratio(runs: Runs, metric: str, side: str, baseline: str) -> float:
    pairs = zip(runs[side], runs[baseline], strict=True)
    return statistics.median(left[metric] / right[metric] if right[metric] else float("inf") for left, right in pairs)


def _verdict(reached: bool) -> str:
    return "reached" if reached else "NOT reached"
