"""Times one side of the sources benchmark, and attributes the CPU time to its parties."""

import os
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path

from rig.process_tree import process_tree
from rig.processes import CLOCK_TICKS

from .view_case import Failure

POLL_SECONDS = 0.01

#: `seconds`, the CPU seconds of each party, and further values of one run.
Sample = dict[str, float]


def tree_cpu_seconds(pid: int) -> float:
    """Includes descendants that have exited, as PostgreSQL's backends do."""
    while True:
        with suppress(FileNotFoundError, ProcessLookupError):
            tree = list(process_tree(pid))
            stats = [Path(f"/proc/{each}/stat").read_text().rpartition(")")[2].split() for each in tree]
            return float(sum(int(ticks) for fields in stats for ticks in fields[11:15]) / CLOCK_TICKS)
        os.kill(pid, 0)


@contextmanager
def measured(**pids: int) -> Iterator[Sample]:
    """Fills the sample at the end of the block. Unless `client` is given, it is the commands that exited meanwhile."""

    def clocks() -> Sample:
        own = os.times()
        return {
            "seconds": time.perf_counter(),
            "client": own.children_user + own.children_system,
            "harness": own.user + own.system,
            **{party: tree_cpu_seconds(pid) for party, pid in pids.items()},
        }

    sample: Sample = {}
    before = clocks()
    yield sample
    sample.update({name: value - before[name] for name, value in clocks().items()})


def poll(condition: Callable[[], object], seconds: float, what: str) -> None:
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            raise Failure(f"timed out after {seconds:g} s, waiting until {what}")
        time.sleep(POLL_SECONDS)


def run_round(number: int, sides: Mapping[str, Callable[[], Sample]]) -> dict[str, Sample]:
    """Runs each side once, in reverse order in every second round."""
    samples = {}
    for side in list(sides)[:: -1 if number % 2 else 1]:
        os.sync()
        samples[side] = sides[side]()
    return {side: samples[side] for side in sides}
