"""The status reports of sources, stored without running a source."""

import json
from collections.abc import Mapping
from datetime import UTC, datetime

from .client import act
from .cluster import Node

SUFFIX = ".source_status"
#: A report of this time stays fresh however slowly a test runs.
FUTURE = datetime(2100, 1, 1, tzinfo=UTC)
FUTURE_MS = int(FUTURE.timestamp()) * 1000


def report(state: str = "following", **others: object) -> str:
    fields = {"kind": "postgres", "state": state, "rows": 0, "rejectedRows": 0, "reportedMilliseconds": FUTURE_MS}
    return json.dumps(fields | others)


def store(node: Node, reports: Mapping[str, str], suffix: str = SUFFIX) -> None:
    """Replaces all positions with these reports, by source."""
    old = {each["name"]: each["value"] for each in act(node, "positions")["positions"]}
    new = {name + suffix: {"value": text} for name, text in reports.items()}
    changes = [{"name": name, "expected": old.get(name), **new.get(name, {"remove": True})} for name in old | new]
    act(node, "write_tables", {"positions": changes})
