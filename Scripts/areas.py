"""The areas of the tests, which Tests/areas.toml defines.

Usage: areas.py paths AREA, for its pytest paths in Tests/EndToEnd; areas.py modules AREA, for its Swift test modules.
"""

import sys
import tomllib
import xml.etree.ElementTree as ElementTree
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

TESTS = Path(__file__).resolve().parent.parent / "Tests"


@dataclass(frozen=True)
class Area:
    name: str
    about: str
    files: list[str] = field(default_factory=list)
    modules: list[str] = field(default_factory=list)

    @property
    def paths(self) -> list[str]:
        return [self.name, *self.files]


AREAS = {name: Area(name, **keys) for name, keys in tomllib.loads((TESTS / "areas.toml").read_text("utf-8")).items()}


def area_of(test_class: str) -> str | None:
    """The area of a test, from its `classname` in a JUnit file. That begins with a folder, a file or a Swift module."""
    first = test_class.partition(".")[0]
    for area in AREAS.values():
        if first == area.name or f"{first}.py" in area.files or first in area.modules:
            return area.name
    return None


def cases_that_ran(reports: Iterable[Path]) -> Iterator[ElementTree.Element]:
    """The tests that were not skipped, from the complete ones of some JUnit files."""
    for report in reports:
        try:
            cases = ElementTree.parse(report).iter("testcase")
        except (FileNotFoundError, ElementTree.ParseError):
            continue
        yield from (case for case in cases if case.find("skipped") is None)


def slowest(reports: Iterable[Path], count: int = 5) -> Iterator[str]:
    """A line for each of the tests that took longest, including the fixtures that they started or stopped."""
    timed = [(float(case.get("time", 0)), f"{case.get('classname')}: {case.get('name')}") for case in cases_that_ran(reports)]
    for seconds, name in sorted(timed, reverse=True)[:count]:
        yield f"slowest: {seconds:5.1f} s  {name}"


def table(reports: Iterable[Path]) -> Iterator[str]:
    """A line for each area that ran, from the complete ones of some JUnit files.

    The time is the sum of its end-to-end tests, of which several run at once. Unit tests have no meaningful time of
    their own, because they share their threads.
    """
    unit_counts: Counter[str] = Counter()
    end_to_end_counts: Counter[str] = Counter()
    milliseconds: Counter[str] = Counter()
    for case in cases_that_ran(reports):
        test_class = case.get("classname", "")
        area = area_of(test_class) or "no area"
        if test_class.startswith("Marble"):
            unit_counts[area] += 1
        else:
            end_to_end_counts[area] += 1
            milliseconds[area] += round(float(case.get("time", 0)) * 1000)
    yield f"{'area':<14}{'unit':>6}{'end-to-end':>12}{'seconds':>9}"
    for area in sorted(unit_counts | end_to_end_counts):
        yield f"{area:<14}{unit_counts[area]:>6}{end_to_end_counts[area]:>12}{milliseconds[area] / 1000:>9.0f}"


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["paths", name] if name in AREAS:
            print(*AREAS[name].paths)
        case ["modules", name] if name in AREAS:
            print(*AREAS[name].modules)
        case ["paths" | "modules", name]:
            listed = "".join(f"\n  {area.name:<14}{area.about}" for area in AREAS.values())
            sys.exit(f"There is no area named {name}. The areas are:{listed}")
        case _:
            sys.exit(__doc__)
