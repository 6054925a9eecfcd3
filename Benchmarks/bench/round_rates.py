"""The open-loop loads of the `rounds` benchmark, on MarbleDB and on the floor of three bare processes."""

import os
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from rig.processes import Process, free_ports

from .peers import floor_peer
from .sides import MarbleCommits, Side

MEMORY = Path("/dev/shm")
#: How the floor's leader syncs. Which is faster depends on the disk and the load.
FLOORS = {"floor, inline sync": "inline", "floor, sync thread": "thread"}
SIDES = (MarbleCommits.name, *FLOORS)
WARM_UP_S = 1


@dataclass(frozen=True)
class RateLoad:
    name: str
    value_bytes: int
    rate: int
    #: Upper limits, by metric. A metric with `None` is only reported.
    goals: dict[str, float | None]
    #: The disk can make a goal unreachable, so loads that depend on it may come close to the floor instead.
    accepts_floor: bool = False
    is_in_memory: bool = False


class Floor(Side):
    """Three processes that only forward, write and sync. They serve one load."""

    def __init__(self, value_bytes: int, sync: str) -> None:
        self._value_bytes = value_bytes
        self._sync = sync
        self._processes: list[Process] = []
        self._port, *self._follower_ports = free_ports(3)

    def start(self) -> None:
        first, second = self._follower_ports
        self._serve("follower", first)
        self._serve("follower", second)
        self._serve("leader", self._port, "--first", first, "--second", second, "--sync", self._sync)

    def _serve(self, role: str, port: int, *options: object) -> None:
        file = self.directory / f"{role}{port}"
        command = [floor_peer(), role, "--port", port, "--file", file, "--payload", self._value_bytes, *options]
        self._processes.append(Process(command, file.with_suffix(".log")))
        self._processes[-1].wait_for_line("listening")

    def stop(self) -> None:
        for process in self._processes:
            process.kill()

    def servers(self) -> list[Process]:
        return self._processes

    def load(self, arguments: Sequence[object]) -> list[object]:
        return [floor_peer(), "client", "--port", self._port, *arguments[1:]]


def measure(load: RateLoad, side_name: str, seconds: float, parent: Path) -> dict[str, float]:
    """Runs the load on new servers."""
    side = Floor(load.value_bytes, FLOORS[side_name]) if side_name in FLOORS else MarbleCommits()
    schedule = ("--rate", load.rate, "--seconds", seconds, "--warm-up", WARM_UP_S)
    with tempfile.TemporaryDirectory(prefix="marble-rounds-", dir=MEMORY if load.is_in_memory else parent) as directory:
        side.directory = Path(directory)
        try:
            side.start()
            os.sync()  # what the previous run has left to write
            result = side.measure(("latency", "--payload", load.value_bytes, *schedule))
        finally:
            side.stop()
    if result["errors"]:
        raise RuntimeError(f"{load.name}: {result['errors']} entries failed: {result.get('first_error')}")
    return {
        "entries_per_s": result["entries_per_s"],
        "p50_ms": result["p50_us"] / 1e3,
        "p99_ms": result["p99_us"] / 1e3,
        "cores": result["server_cpu_seconds"] / (WARM_UP_S + result["seconds"]),
        "cpu_us": result["server_cpu_seconds"] / result["completed_total"] * 1e6,
    }
