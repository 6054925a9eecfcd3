"""The goals of the wan benchmark, and its table."""

from .cells import Goal, column, markdown, spread, verdict
from .results import Parts
from .wan import ELECTIONS, FAILED_CALLS, ROUND_TRIP_MS
from .wan_sides import Marble

ONE_ROUND_TRIP = Goal("≤", 1.15)
RATE, RATIO = "committed, MB/s", "ratio to plain TCP"
#: For each scenario its rows: a title, the key of the measurement, and MarbleDB's goal.
ROWS: dict[str, list[tuple[str, str, Goal | None]]] = {
    "latency": [
        ("Commit on the leader, round trips", "commit on the leader", ONE_ROUND_TRIP),
        ("Commit through a follower, round trips", "commit through a follower", Goal("≤", 2.15)),
        ("Read on the leader, round trips", "read on the leader", ONE_ROUND_TRIP),
        ("Read on a follower, round trips", "read on a follower", ONE_ROUND_TRIP),
    ],
    "compressible": [
        ("100 Mbit/s, typical rows, MB/s", RATE, None),
        ("Relative to plain TCP", RATIO, Goal("≥", 2)),
        ("Longest read during that load, ms", "longest read, ms", Goal("≤", 400)),
    ],
    "gigabit-untuned": [
        ("1 Gbit/s, incompressible rows, MB/s", RATE, None),
        ("Relative to plain TCP", RATIO, Goal("≥", 0.8)),
    ],
    "gigabit": [
        ("1 Gbit/s, 64 MiB socket buffers, MB/s", RATE, None),
        ("Relative to plain TCP", RATIO, Goal("≥", 0.8)),
        ("Idle cores during that load", "idle CPU, cores", None),
    ],
    "gigabit-nearby": [("1 Gbit/s, 64 MiB socket buffers, no delay, MB/s", RATE, None)],
    "silent-path": [
        ("Pause when one of two paths goes silent, ms", "longest pause, ms", Goal("≤", 100 + 2 * ROUND_TRIP_MS))
    ],
    "catch-up": [
        ("Catch-up over two paths, MB/s", "two paths, MB/s", None),
        ("Relative to one path", "ratio", Goal("≥", 1.7)),
    ],
}


def table(parts: Parts) -> str:
    all_runs = [each for part in parts.values() for each in part["runs"]]
    systems = list(all_runs[0])
    rows = []
    for name, part in parts.items():
        for title, key, goal in ROWS[name]:
            values = {system: column(part["runs"], system, key) for system in systems}
            cell = goal.cell(values[Marble.name]) if goal and Marble.name in values else ""
            rows.append([title, *map(spread, values.values()), cell])
    for title, key in ("Elections", ELECTIONS), ("Failed calls", FAILED_CALLS):
        totals = {system: sum(each[system].get(key, 0) for each in all_runs) for system in systems}
        cell = verdict("0", not totals[Marble.name]) if Marble.name in totals else ""
        rows.append([f"{title} in all scenarios and rounds", *(f"{each:,}" for each in totals.values()), cell])
    algorithms = " and ".join(sorted({f"`{part['congestion_control']}`" for part in parts.values()}))
    return markdown(["Measure", *systems, "Goal"], rows) + f"\n\nTCP's congestion control is {algorithms}."
