"""Judges the samples of a soak. The first half of the run fills the tables, caches and log, so only the second counts."""

import statistics
from collections.abc import Iterator
from dataclasses import dataclass
from typing import TypedDict

MEMORY = "memory, MiB"
#: How much memory may grow during the second half. Its two halves are only half as far apart as its ends.
MEMORY_GROWTH_SHARE = 0.05
#: By how much each measure may rise without a trend. The log grows by segments of 64 MiB, and the reserve by 16 MiB.
ALLOWANCES: dict[str, float] = {MEMORY: 0.5, "threads": 2, "descriptors": 2, "files": 4, "log, MiB": 64, "other disk, MiB": 16}
STALL_SECONDS = 60
SAMPLE_COUNT_MIN = 4


class Sample(TypedDict):
    seconds: float
    #: The measures of each node, of its SQL processes together, and of the sink.
    usage: dict[str, dict[str, float]]
    #: For each stage of the pipeline, a value that changes while the stage works.
    progress: dict[str, int]
    pids: list[int]


@dataclass(frozen=True)
class Trend:
    """One measure in the third and in the last quarter of the run."""

    owner: str
    measure: str
    earlier: float
    later: float

    @property
    def limit(self) -> float:
        relative = self.earlier * MEMORY_GROWTH_SHARE / 2 if self.measure == MEMORY else 0
        return self.earlier + max(relative, ALLOWANCES[self.measure])

    @property
    def is_level(self) -> bool:
        return self.later <= self.limit


def trends(samples: list[Sample]) -> Iterator[Trend]:
    if len(samples) < SAMPLE_COUNT_MIN:
        return
    half = samples[len(samples) // 2 :]
    quarters = half[: len(half) // 2], half[len(half) // 2 :]
    for owner, measures in half[-1]["usage"].items():
        for measure in measures:
            # Memory dips briefly after a flush. The other measures move in steps, between which a median would jump.
            center = statistics.median if measure == MEMORY else statistics.fmean
            earlier, later = (center([each["usage"][owner][measure] for each in quarter]) for quarter in quarters)
            yield Trend(owner, measure, earlier, later)


def stalls(samples: list[Sample]) -> Iterator[str]:
    for stage in samples[0]["progress"]:
        changed = samples[0]
        for sample in samples:
            if sample["progress"][stage] != changed["progress"][stage]:
                changed = sample
            elif sample["seconds"] - changed["seconds"] >= STALL_SECONDS:
                yield f"{stage} stalled after {changed['seconds']:.0f} s"
                break


def failures(samples: list[Sample]) -> list[str]:
    if len(samples) < SAMPLE_COUNT_MIN:
        return ["the run has too few samples"]
    found = [
        f"{each.owner} grew from {each.earlier:.1f} to {each.later:.1f} ({each.measure})"
        for each in trends(samples)
        if not each.is_level
    ]
    if not {pid for each in samples for pid in each["pids"]} <= set(samples[-1]["pids"]):
        found.append("a process exited, which can hide its growth")
    return [*found, *stalls(samples)]
