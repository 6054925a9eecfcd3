"""`make bench NAME=cost`: instructions, allocations and system calls per committed entry, counted by callgrind."""

import argparse
import random
import shutil
import statistics
import sys
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pyarrow as pa
from rig.client import create_table, status_of
from rig.cluster import Cluster, Node
from rig.processes import ROOT, binary, wait_until
from rig.shards import partitioned, wait_balanced

from . import callgrind, cost_thresholds
from .callgrind import Profile
from .cells import column, markdown, spread
from .lock_step import PutStream, flight_data
from .results import Parts

DATA = ROOT / "bench-results" / "data"
PROFILES = ROOT / "bench-results" / "callgrind"
SCHEMA = pa.schema([pa.field("value", pa.binary(), nullable=False)])
FLAGS = [
    *("--log-level", "error"),
    # Nodes start with real clocks, and are too slow then for the default timeouts.
    *("--election-timeout-ms", "6000"),
    *("--heartbeat-interval-ms", "2000"),
    # `auto` decides by measured speeds.
    *("--peer-compression", "off"),
]
METRICS = ("instructions", "allocations", "system_calls")
#: A count is the median of this many intervals, which excludes rare work such as a timer or a new log segment.
INTERVALS = 9
PATIENCE_S = 300
#: From this round trip on, a peer counts as distant, and receives every round; see RaftPeerLink.swift.
DISTANT_MS = 2
#: A node passes its measured round trips to Raft at least this often.
UPKEEP_S = 1
#: The part of a larger entry that the leader receives first.
FIRST_PART_BYTES = 64 << 10


@dataclass(frozen=True)
class Load:
    name: str
    value_bytes: int
    entries_per_round: int
    warm_up_rounds: int
    rounds_per_interval: int
    is_partitioned: bool = False
    #: The counts that are repeatable enough to have thresholds.
    checked_metrics: tuple[str, ...] = METRICS

    @property
    def entries_per_interval(self) -> int:
        return self.entries_per_round * self.rounds_per_interval


#: The warm-up of single entries outlasts the 32 entries after which a leader begins thrifty rounds.
LOADS = (
    Load("single", 1024, entries_per_round=1, warm_up_rounds=40, rounds_per_interval=50),
    # The first two loads must write less than 8 MiB together. After that, a timer writes zeros ahead of the log, and its
    # system calls would count in several intervals; see SegmentFiller.swift.
    Load("pipelined", 1024, entries_per_round=64, warm_up_rounds=10, rounds_per_interval=9),
    # Timing decides how many reads and writes move 1 MiB through a socket.
    Load("large", 1 << 20, entries_per_round=1, warm_up_rounds=4, rounds_per_interval=6, checked_metrics=METRICS[:1]),
    # The nodes take turns only at the start of the first of two consensus rounds.
    Load(
        "partitioned",
        1024,
        entries_per_round=64,
        warm_up_rounds=8,
        rounds_per_interval=8,
        is_partitioned=True,
        checked_metrics=METRICS[:2],
    ),
    Load(
        "partitioned-single",
        1024,
        entries_per_round=1,
        warm_up_rounds=40,
        rounds_per_interval=30,
        is_partitioned=True,
        checked_metrics=METRICS[:2],
    ),
)


def add_options(parser: argparse.ArgumentParser) -> None:
    names = [load.name for load in LOADS]
    choice = parser.add_mutually_exclusive_group()
    choice.add_argument("--loads", nargs="+", choices=names, default=names, help="the loads to measure")
    choice.add_argument(
        "--profile",
        choices=names,
        help="measure only this load, print its most expensive functions, and keep bench-results/callgrind/",
    )
    parser.add_argument(
        "--functions", type=int, default=40, metavar="COUNT", help="functions in each list of --profile"
    )
    parser.add_argument("--update-thresholds", action="store_true", help="store the measured counts as the thresholds")


def run(options: argparse.Namespace) -> dict[str, Any]:
    """Returns one part for each load, and under `exceeded` the counts above their thresholds."""
    loads = [load for load in LOADS if load.name in ([options.profile] if options.profile else options.loads)]
    if options.profile:
        shutil.rmtree(PROFILES, ignore_errors=True)
        PROFILES.mkdir(parents=True)
    intervals: dict[str, list[dict[str, dict[str, float]]]] = {}
    # Shards change the work of a node, so ordinary tables are measured in a cluster without them.
    for is_partitioned in (False, True):
        if group := [load for load in loads if load.is_partitioned == is_partitioned]:
            with _counted_cluster(group) as nodes:
                for load in group:
                    print(f"  {load.name}", file=sys.stderr)
                    profiles = _measure(load, nodes, PROFILES if options.profile else DATA)
                    intervals[load.name] = [_per_entry(load, each) for each in profiles]
                    if options.profile:
                        _print_profile(load, profiles, options.functions)
    counts = {name: _medians(each) for name, each in intervals.items()}
    checked = {
        load.name: {
            role: {metric: counts[load.name][role][metric] for metric in load.checked_metrics}
            for role in ("leader", "follower")
        }
        for load in loads
    }
    thresholds = previous = cost_thresholds.read(cost_thresholds.PATH)
    if options.update_thresholds:
        cost_thresholds.update(cost_thresholds.PATH, checked)
        thresholds = cost_thresholds.read(cost_thresholds.PATH)
        print(f"Updated {cost_thresholds.PATH}.")
    return {
        "parts": {name: {"rounds": len(each), "intervals": each} for name, each in intervals.items()},
        "counts": counts,
        "thresholds": previous,
        "exceeded": cost_thresholds.failures(checked, thresholds),
    }


def table(parts: Parts) -> str:
    rows = []
    for name, part in parts.items():
        for role in ("leader", "follower"):
            instructions, *others = (column(part["intervals"], role, metric) for metric in METRICS)
            rows.append([f"`{name}`, {role}", spread(instructions), *(spread(each, places=2) for each in others)])
    return markdown(["Per entry", "Instructions", "Allocations", "System calls"], rows)


@contextmanager
def _counted_cluster(loads: Sequence[Load]) -> Iterator[list[Node]]:
    """Three nodes under callgrind, the leader first, with a table for each load."""
    shutil.rmtree(DATA, ignore_errors=True)
    DATA.mkdir(parents=True)
    cluster = Cluster(DATA, flags=FLAGS, cluster_id="benchmark", launcher=callgrind.launcher(DATA))
    program = callgrind.readable_copy(binary("marble"), DATA)
    try:
        for node in cluster.nodes:
            node.program = program
            node.start(wait=False)
        for node in cluster.nodes:
            node.wait_ready(PATIENCE_S)
        for node in cluster.nodes:
            wait_until(node.is_serving, PATIENCE_S, f"{node.endpoint} serves clients")
        for load in loads:
            create_table(cluster.leader(), load.name, partitioned(SCHEMA) if load.is_partitioned else SCHEMA)
        if any(load.is_partitioned for load in loads):
            wait_balanced(cluster, PATIENCE_S)
        nodes = [cluster.leader(), *cluster.followers()]
        # Valgrind's start delays the first measurements, and with slow clocks they would not be repeated in time.
        wait_until(lambda: all(map(_has_near_peers, nodes)), PATIENCE_S, "the nodes measure short round trips")
        time.sleep(2 * UPKEEP_S)
        callgrind.slow_clocks(DATA)
        callgrind.instrument(_pids(nodes))
        yield nodes
    finally:
        cluster.stop()
    shutil.rmtree(DATA)


def _pids(nodes: Sequence[Node]) -> list[int]:
    return [node.process.pid for node in nodes]  # type: ignore[union-attr]


def _has_near_peers(node: Node) -> bool:
    status = status_of(node, PATIENCE_S)
    trips = [peer.get("round_trip_ms", DISTANT_MS) for peer in status["network"]["peers"]] if status else [DISTANT_MS]
    return max(trips) < DISTANT_MS


def _measure(load: Load, nodes: Sequence[Node], directory: Path) -> list[list[Profile]]:
    """The profile of each node in each interval. Their files are left in `directory`."""
    values = random.Random(1)
    stream = PutStream(nodes[0].endpoint, load.name, SCHEMA)

    def next_round() -> list[bytes]:
        batches = (
            pa.record_batch([[values.randbytes(load.value_bytes)]], SCHEMA) for _ in range(load.entries_per_round)
        )
        return [flight_data(batch) for batch in batches]

    for _ in range(load.warm_up_rounds):
        _commit(stream, next_round(), nodes)
    commit = _commit
    if load.entries_per_round > 1:
        commit = _commit_in_turns
    elif load.value_bytes > FIRST_PART_BYTES:
        commit = _commit_in_two_parts
    intervals = []
    for interval in range(1, INTERVALS + 1):
        callgrind.zero(_pids(nodes))
        for _ in range(load.rounds_per_interval):
            commit(stream, next_round(), nodes)
        profiles = []
        for role, path in zip(("leader", "follower1", "follower2"), callgrind.dump(_pids(nodes), DATA), strict=True):
            with path.rename(directory / f"{load.name}.{role}.{interval}").open() as file:
                profiles.append(callgrind.parse(file))
        intervals.append(profiles)
    stream.finish()
    return intervals


def _commit(stream: PutStream, messages: Sequence[bytes], nodes: Sequence[Node]) -> None:
    stream.send(messages)
    stream.wait_for_results()
    _wait_idle(nodes)


def _commit_in_two_parts(stream: PutStream, messages: Sequence[bytes], nodes: Sequence[Node]) -> None:
    """Limits the size of the leader's first read, which it copies. It reads the rest of the message into place."""
    (message,) = messages
    with stream.sending_in_two_parts(message, FIRST_PART_BYTES):
        _wait_idle(nodes)
    stream.wait_for_results()
    _wait_idle(nodes)


def _commit_in_turns(stream: PutStream, messages: Sequence[bytes], nodes: Sequence[Node]) -> None:
    """Runs the leader and the followers in turns, so that timing doesn't decide how a round is split into batches."""
    leader, followers = nodes[:1], nodes[1:]
    _pause(nodes)
    stream.send(messages)
    _resume(leader)
    _pause(leader)
    _resume(followers)
    _resume(leader)
    stream.wait_for_results()
    _wait_idle(nodes)


def _pause(nodes: Sequence[Node]) -> None:
    for node in nodes:
        node.pause()
    _wait_idle(nodes)


def _resume(nodes: Sequence[Node]) -> None:
    for node in nodes:
        node.resume()
    _wait_idle(nodes)


def _wait_idle(nodes: Sequence[Node]) -> None:
    """Waits until no thread is runnable or waits for the disk, and none has run between two looks."""
    deadline = time.monotonic() + PATIENCE_S
    previous = None
    while (switches := _context_switches(nodes)) is None or switches != previous:
        if time.monotonic() > deadline:
            raise TimeoutError(f"the nodes are still busy {PATIENCE_S} s after a request; see their logs in {DATA}")
        previous = switches
        time.sleep(0.002)


def _context_switches(nodes: Sequence[Node]) -> int | None:
    """The context switches of all threads so far, or None while a thread is busy."""
    total = 0
    for pid in _pids(nodes):
        for thread in Path(f"/proc/{pid}/task").iterdir():
            try:
                status = (thread / "status").read_text()
            except (FileNotFoundError, ProcessLookupError):
                return None
            if "State:\tR" in status or "State:\tD" in status:
                return None
            total += sum(int(part.split(maxsplit=1)[0]) for part in status.split("ctxt_switches:")[1:])
    return total


def _per_entry(load: Load, profiles: Sequence[Profile]) -> dict[str, dict[str, float]]:
    leader, *followers = totals = [profile.totals() for profile in profiles]
    if not leader["allocations"]:
        raise RuntimeError("no allocation was counted; add the allocator's entry points to ALLOCATOR in callgrind.py")
    entries = load.entries_per_interval
    return {
        "leader": {metric: leader[metric] / entries for metric in METRICS},
        "follower": {metric: statistics.mean(each[metric] for each in followers) / entries for metric in METRICS},
        "cluster": {metric: sum(each[metric] for each in totals) / entries for metric in METRICS},
    }


def _medians(intervals: Sequence[dict[str, dict[str, float]]]) -> dict[str, dict[str, float]]:
    return {
        role: {metric: statistics.median(each[role][metric] for each in intervals) for metric in METRICS}
        for role in intervals[0]
    }


def print_differences(report: dict[str, Any]) -> None:
    counts, thresholds = report["counts"], report["thresholds"]
    print("Per entry; in parentheses the difference from the threshold.\n")
    print("| load | node | instructions | allocations | system calls |\n|---|---|---|---|---|")
    for load, roles in counts.items():
        for role, metrics in roles.items():
            cells = []
            for metric, count in metrics.items():
                threshold = thresholds.get(load, {}).get(role, {}).get(metric)
                difference = f" ({count / threshold - 1:+.1%})" if threshold else ""
                cells.append(f"{count:,.{0 if metric == 'instructions' else 2}f}{difference}")
            print(f"| {load} | {role} | {' | '.join(cells)} |")
    print(flush=True)


def _print_profile(load: Load, intervals: Sequence[Sequence[Profile]], function_count: int) -> None:
    roles = {"leader": [each[0] for each in intervals], "follower": [one for each in intervals for one in each[1:]]}
    for role, profiles in roles.items():
        entries = load.entries_per_interval * len(profiles)
        calls = sum((each.calls for each in profiles), Counter[str]())
        lists = {
            "inclusive instructions": [each.inclusive_instructions for each in profiles],
            "self instructions": [each.instructions for each in profiles],
            "allocations by caller": [each.allocation_sites for each in profiles],
            "system calls (a blocking call may be attributed to another thread)": [
                each.system_calls for each in profiles
            ],
        }
        for title, counters in lists.items():
            top = sum(counters, Counter[str]()).most_common(function_count)
            print(f"### {load.name}, {role}: {title}\n\n{'per entry':>12} {'calls':>8}  function")
            for (function, cost), name in zip(top, callgrind.demangled([each for each, _ in top]), strict=True):
                print(f"{cost / entries:12,.2f} {calls[function] / entries:8.2f}  {name}")
            print()
    print(f"The callgrind files are in {PROFILES}, each for {load.entries_per_interval:,} entries.\n")
