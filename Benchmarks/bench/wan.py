"""Three nodes that are 80 ms apart, beside etcd and plain TCP on the same emulated links."""

import argparse
import contextlib
import itertools
import signal
import statistics
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

import pyarrow as pa
from rig.network import Link, TCPSettings, unavailable_reason
from rig.processes import CLOCK_TICKS, ROOT, wait_until

from .wan_sides import ERRORS, MIB, SMALL_ROW, Etcd, Marble, Side, noise, plain_tcp, running, trades

ROUND_TRIP_MS = 80
SLOW, FAST = Link(ROUND_TRIP_MS, 100), Link(ROUND_TRIP_MS, 1_000)
LARGE_BUFFER_BYTES = 64 * MIB
SIDES: dict[str, type[Side]] = {"marble": Marble, "etcd": Etcd}
LATENCY_SAMPLES = 11
WARM_UP_S = 2
SILENCE_S, HEALED_S, WRITE_INTERVAL_S = 2, 2, 0.01
CATCH_UP_BATCHES = 16

#: What one system achieved in one scenario, by the name of the measurement.
Results = dict[str, float]
#: The results of one round of a scenario, by system.
Round = dict[str, Results]

ELECTIONS, FAILED_CALLS = "elections", "failed calls"


def for_seconds(seconds: float, interval_s: float = 0) -> Iterator[bool]:
    """Yields until the time is over, at most once per interval."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        yield True
        time.sleep(interval_s)


def timed(operation: Callable[[], object]) -> float:
    began = time.perf_counter()
    operation()
    return time.perf_counter() - began


def cpu_seconds(side: Side) -> list[float]:
    """The CPU time of each member, that of the emulated network, and the machine's idle time."""
    network = Path(f"/proc/{side.network.pid}/stat").read_text().rpartition(")")[2].split()
    idle, io_wait = Path("/proc/stat").read_text().split()[4:6]
    members = [float(side.process(member).cpu_seconds()) for member in range(3)]
    return [*members, (int(network[11]) + int(network[12])) / CLOCK_TICKS, (int(idle) + int(io_wait)) / CLOCK_TICKS]


class Reader:
    """Reads the small row on one member, one read after the other."""

    def __init__(self, side: Side, member: int) -> None:
        self._read = partial(side.read, member)
        self.seconds: list[float] = []
        self.errors: list[str] = []

    def run(self, stop: threading.Event) -> None:
        while not stop.wait(0.02):
            self.seconds.append(timed(self._attempt))

    def _attempt(self) -> None:
        try:
            self._read()
        except ERRORS as error:
            self.errors.append(str(error))


def count_errors(side: Side, errors: list[str]) -> int:
    if errors:
        print(f"  {side.name}: first failure: {' '.join(errors[0].split())[:300]}", file=sys.stderr)
    return len(errors)


class Scenarios:
    """Each scenario starts a new cluster of each system."""

    def __init__(self, options: argparse.Namespace) -> None:
        self._sides = [SIDES[name] for name in options.systems]
        self._seconds: float = options.seconds
        self._tcp = TCPSettings(options.congestion_control)

    @contextlib.contextmanager
    def _cluster(self, kind: type[Side], link: Link, paths: int = 1, tcp: TCPSettings | None = None) -> Iterator[Side]:
        folder = ROOT / "bench-results"
        folder.mkdir(exist_ok=True)
        with (
            tempfile.TemporaryDirectory(dir=folder) as directory,
            running(kind, Path(directory) / "data", link, paths, tcp or self._tcp) as side,
        ):
            yield side

    def latency(self) -> Round:
        link = Link(ROUND_TRIP_MS)
        round_trip = plain_tcp(link, self._tcp, "round-trip")
        results = {}
        for kind in self._sides:
            with self._cluster(kind, link) as side:
                leader = side.leader()
                follower = (leader + 1) % 3
                operations = {
                    "commit on the leader": partial(side.write, leader),
                    "commit through a follower": partial(side.write, follower),
                    "read on the leader": partial(side.read, leader),
                    "read on a follower": partial(side.read, follower),
                }
                results[side.name] = {
                    name: statistics.median(timed(operation) for _ in range(LATENCY_SAMPLES)) / round_trip
                    for name, operation in operations.items()
                }
        return results

    def compressible(self) -> Round:
        return self._bulk(SLOW, self._tcp, trades())

    def gigabit(self) -> Round:
        return self._bulk(FAST, TCPSettings(self._tcp.congestion_control, LARGE_BUFFER_BYTES), noise())

    def gigabit_nearby(self) -> Round:
        """What the machine's CPU and disk allow, for comparison with `gigabit`."""
        return self._bulk(Link(0, 1_000), TCPSettings(self._tcp.congestion_control, LARGE_BUFFER_BYTES), noise())

    def gigabit_untuned(self) -> Round:
        return self._bulk(FAST, self._tcp, noise())

    def _bulk(self, link: Link, tcp: TCPSettings, batch: pa.RecordBatch) -> Round:
        reference = plain_tcp(link, tcp, "stream")
        results = {}
        for kind in self._sides:
            with self._cluster(kind, link, tcp=tcp) as side:
                results[side.name] = self._load(side, batch, reference)
        return results

    def _load(self, side: Side, batch: pa.RecordBatch, reference: float) -> Results:
        """Writes batches to the leader, while a client reads on the leader and another on a follower."""
        leader, term = side.leader(), side.term()
        # Enough to keep the link busy while earlier requests are being synced and applied.
        in_flight_bytes = round(10 * reference * ROUND_TRIP_MS / 1e3)
        warm_up = side.stream(leader, batch, in_flight_bytes, for_seconds(WARM_UP_S))
        readers = [Reader(side, leader), Reader(side, (leader + 1) % 3)]
        stop = threading.Event()
        with ThreadPoolExecutor(len(readers)) as pool:
            reading = [pool.submit(reader.run, stop) for reader in readers]
            try:
                cpu_before, bytes_before = cpu_seconds(side), side.network.delivered_bytes(leader + 1)
                began = time.perf_counter()
                writes = side.stream(leader, batch, in_flight_bytes, for_seconds(self._seconds))
                seconds = time.perf_counter() - began
                cores = [(after - before) / seconds for before, after in zip(cpu_before, cpu_seconds(side), strict=True)]
                link_bytes = (side.network.delivered_bytes(leader + 1) - bytes_before) / 2
            finally:
                stop.set()
            for each in reading:
                each.result()
        reads = [each for reader in readers for each in reader.seconds]
        errors = [*warm_up.errors, *writes.errors, *(each for reader in readers for each in reader.errors)]
        return {
            "committed, MB/s": writes.byte_count / seconds / 1e6,
            "ratio to plain TCP": writes.byte_count / seconds / reference,
            "mean traffic to a follower, MB/s": link_bytes / seconds / 1e6,
            "median read, ms": 1e3 * statistics.median(reads),
            "longest read, ms": 1e3 * max(reads),
            "CPU of the leader, cores": cores[leader],
            "CPU of both followers, cores": sum(cores[:3]) - cores[leader],
            "CPU of the emulated network, cores": cores[3],
            "idle CPU, cores": cores[4],
            ELECTIONS: side.term() - term,
            FAILED_CALLS: count_errors(side, errors),
        }

    def silent_path(self) -> Round:
        results = {}
        for kind in self._sides:
            with self._cluster(kind, SLOW, paths=2) as side, ThreadPoolExecutor(1) as pool:
                leader, term = side.leader(), side.term()
                paths = (0, 1, 0)
                turns = for_seconds(WARM_UP_S + len(paths) * (SILENCE_S + HEALED_S), WRITE_INTERVAL_S)
                writing = pool.submit(side.stream, leader, SMALL_ROW, MIB, turns)
                time.sleep(WARM_UP_S)
                began = time.perf_counter()
                for path in paths:
                    side.network.silence(path=path)
                    time.sleep(SILENCE_S)
                    side.network.heal()
                    time.sleep(HEALED_S)
                writes = writing.result()
                times = [began, *(each for each in writes.acknowledged if each > began), time.perf_counter()]
                results[side.name] = {
                    "longest pause, ms": 1e3 * max(b - a for a, b in itertools.pairwise(sorted(times))),
                    ELECTIONS: side.term() - term,
                    FAILED_CALLS: count_errors(side, writes.errors),
                }
        return results

    def catch_up(self) -> Round:
        batch = noise()
        results = {}
        for kind in self._sides:
            (one, one_elections), (two, two_elections) = (self._catch_up(kind, paths, batch) for paths in (1, 2))
            results[kind.name] = {
                "one path, MB/s": one / 1e6,
                "two paths, MB/s": two / 1e6,
                "ratio": two / one,
                ELECTIONS: one_elections + two_elections,
            }
        return results

    def _catch_up(self, kind: type[Side], paths: int, batch: pa.RecordBatch) -> tuple[float, int]:
        """The bytes per second from the follower's start until it has applied everything, and the elections."""
        with self._cluster(kind, Link(), paths) as side:
            follower = (side.leader() + 1) % 3
            side.process(follower).kill()
            writes = side.stream(side.leader(), batch, 0, itertools.repeat(True, CATCH_UP_BATCHES))
            if writes.errors:
                raise RuntimeError(f"{side.name} failed to store the rows: {writes.errors[0]}")
            index, term = side.applied_index(side.leader()), side.term()
            assert index is not None
            side.network.shape(SLOW, follower + 1)
            began = time.perf_counter()
            side.restart(follower)
            wait_until(lambda: (side.applied_index(follower) or 0) >= index, 120, "the follower has caught up")
            return writes.byte_count / (time.perf_counter() - began), side.term() - term


SCENARIOS: dict[str, Callable[[Scenarios], Round]] = {
    "latency": Scenarios.latency,
    "compressible": Scenarios.compressible,
    "gigabit": Scenarios.gigabit,
    "gigabit-nearby": Scenarios.gigabit_nearby,
    "gigabit-untuned": Scenarios.gigabit_untuned,
    "silent-path": Scenarios.silent_path,
    "catch-up": Scenarios.catch_up,
}


def add_options(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("wan")
    names = list(SCENARIOS)
    group.add_argument("--scenarios", nargs="+", choices=names, default=names, metavar="NAME", help=", ".join(names))
    group.add_argument("--systems", nargs="+", choices=SIDES, default=list(SIDES), help="measure only these")
    group.add_argument("--seconds", type=float, default=8, help="how long batches are written")
    group.add_argument("--congestion-control", help="TCP's algorithm, such as cubic or bbr; default: the machine's")
    parser.set_defaults(rounds=3)


def run(options: argparse.Namespace) -> dict[str, Any]:
    """Returns one part for each scenario."""
    if reason := unavailable_reason():
        sys.exit(f"wan: {reason}")
    # Stops the nodes, as Ctrl-C does.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    algorithm = options.congestion_control or Path("/proc/sys/net/ipv4/tcp_congestion_control").read_text().strip()
    scenarios = Scenarios(options)
    omissions = [name for name in SIDES if name not in options.systems]
    parts = {}
    for name in options.scenarios:
        runs = []
        for number in range(options.rounds):
            runs.append(SCENARIOS[name](scenarios))
            print(f"  round {number + 1}: {name}: {runs[-1]}", file=sys.stderr)
        parts[name] = {"rounds": options.rounds, "omissions": omissions, "congestion_control": algorithm, "runs": runs}
    return {"parts": parts}
