"""The committed thresholds of the `cost` benchmark, and their comparison with a measurement."""

import json
from pathlib import Path

PATH = Path(__file__).resolve().parent.parent / "cost-thresholds.json"
TOLERANCE = 0.10
#: Smaller increases per entry pass. On a loaded machine, timers add up to two system calls to a round of 64 entries.
NOISE = {"system_calls": 0.05}

#: Counts per entry, by load, role and metric.
Counts = dict[str, dict[str, dict[str, float]]]


def read(path: Path) -> Counts:
    thresholds: Counts = json.loads(path.read_text())
    return thresholds


def update(path: Path, measured: Counts) -> None:
    """Replaces the thresholds of the measured loads, and keeps the others."""
    rounded = {
        load: {role: {metric: _rounded(count) for metric, count in counts.items()} for role, counts in roles.items()}
        for load, roles in measured.items()
    }
    path.write_text(json.dumps(read(path) | rounded, indent=2) + "\n")


def _rounded(count: float) -> float:
    return round(count) if count >= 1000 else float(f"{count:.3g}")


def failures(measured: Counts, thresholds: Counts) -> list[str]:
    """A message for each count that has no threshold, or exceeds it by more than the tolerance."""
    messages = []
    for load, roles in measured.items():
        for role, counts in roles.items():
            for metric, count in counts.items():
                threshold = thresholds.get(load, {}).get(role, {}).get(metric)
                subject = f"{load}, {role}: {_rounded(count):,} {metric.replace('_', ' ')} per entry"
                if threshold is None:
                    messages.append(f"{subject} have no threshold")
                elif count - threshold > max(threshold * TOLERANCE, NOISE.get(metric, 0)):
                    messages.append(f"{subject} exceed the threshold of {threshold:,} by more than {TOLERANCE:.0%}")
    return messages
