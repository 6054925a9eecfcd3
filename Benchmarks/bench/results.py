"""The reports in bench-results/. A report consists of parts, such as scenarios, which can come from separate runs.

Beside its measurements, a part has these keys:

* `provenance`: what produced it;
* `rounds`: how often it was measured;
* `rounds_min`, optional: how many rounds suffice, if fewer than usual;
* `failures`, optional: why its measurements are invalid;
* `omissions`, optional: what the options left out, although a goal depends on it.

A report without the key `parts` is a single part, which has the name of the benchmark.
"""

import json
from pathlib import Path
from typing import Any

Part = dict[str, Any]
Parts = dict[str, Part]


def parts_of(report: dict[str, Any]) -> Parts:
    parts: Parts = report.get("parts", {report["benchmark"]: report})
    return parts


def read(folder: Path, benchmark: str) -> Parts:
    """The stored parts that have a provenance. A damaged report has none."""
    try:
        parts = parts_of(json.loads((folder / f"{benchmark}.json").read_text()))
    except (FileNotFoundError, json.JSONDecodeError, KeyError):
        return {}
    return {name: part for name, part in parts.items() if "provenance" in part}


def write(folder: Path, report: dict[str, Any], provenance: dict[str, Any]) -> None:
    """Stores a report, and keeps those parts of the previous report that it lacks."""
    for part in parts_of(report).values():
        part["provenance"] = provenance
    if "parts" in report:
        report = {**report, "parts": read(folder, report["benchmark"]) | report["parts"]}
    folder.mkdir(exist_ok=True)
    (folder / f"{report['benchmark']}.json").write_text(json.dumps(report, indent=1) + "\n")
