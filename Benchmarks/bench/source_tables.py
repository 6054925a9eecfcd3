"""The goals of the sources benchmark, and its tables."""

import statistics
from collections.abc import Iterator
from typing import Any

from .cells import Goal, column, markdown, ratio_row, spread
from .results import Part, Parts
from .source_followers import MarbleFollower, Subscriber

GOAL_RATE = 1000
#: pgbench's schedule is random, so its rate varies around the requested one.
RATE_GOAL = Goal("≥", 0.95 * GOAL_RATE)
P50_GOAL_MS = Goal("≤", 100)
#: For each scenario with a rate its rows: a title, the compared side, and the goal for the ratio.
RATES: dict[str, list[tuple[str, str, Goal | None]]] = {
    "snapshot": [
        ("Snapshot against `COPY`, rows/s", "COPY", Goal("≥", 0.7, "×")),
        ("Snapshot against `do_put`, rows/s", "do_put", None),
    ],
    "catch-up": [
        ("Backlog against PostgreSQL's subscriber, transactions/s", Subscriber.name, Goal("≥", 2, "×")),
        ("Backlog against a bare reader, transactions/s", "bare reader", None),
    ],
    "kafka": [("JSON messages against `marble import`, rows/s", "marble import", Goal("≥", 0.7, "×"))],
}
COSTS = {
    **{party: f"{party.capitalize()} CPU, s" for party in ("client", "target", "upstream", "harness")},
    "peak_mib": "Client's peak, MiB",
}


def rate_rows(name: str, part: Part) -> Iterator[list[str]]:
    def rates(side: str) -> list[float]:
        return [part["count"] / each for each in column(part["runs"], side, "seconds")]

    for title, peer, goal in RATES[name]:
        yield ratio_row(title, rates(MarbleFollower.name), rates(peer), goal)


def latency_rows(part: Part) -> Iterator[list[str]]:
    for title, key, goal in (
        ("Latency against PostgreSQL's subscriber, p50 ms", "p50_ms", P50_GOAL_MS),
        ("The same, p99 ms", "p99_ms", None),
        ("Upstream transactions/s meanwhile", "rate", RATE_GOAL),
    ):
        ours, peer = (column(part["runs"], side, key) for side in (MarbleFollower.name, Subscriber.name))
        yield [title, spread(ours), spread(peer), "", goal.cell(ours) if goal else ""]


def table(parts: Parts) -> str:
    """The scenarios that have run to their end."""
    rows: list[list[str]] = []
    for name, part in parts.items():
        if "runs" in part:
            rows += rate_rows(name, part) if name in RATES else latency_rows(part)
    return markdown(["Measure", "`marble ingest`", "Baseline", "Ratio", "Goal"], rows)


def print_costs(report: dict[str, Any]) -> None:
    rows = []
    for name, part in report["parts"].items():
        for side, first in part.get("runs", [{}])[0].items():
            medians = {key: f"{statistics.median(column(part['runs'], side, key)):.2f}" for key in first}
            rows.append([f"{name}: {side}", *(medians.get(key, "") for key in COSTS)])
    print(markdown(["Side", *COSTS.values()], rows), end="\n\n")
