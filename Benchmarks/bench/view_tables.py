"""The goals of the views benchmark, and the table of each scenario."""

import statistics
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from .cells import Goal, column, factor, markdown, ratio_row, ratios, scaled, spread, verdict
from .nexmark_queries import QUERIES
from .results import Part, Parts
from .view_events import COUNTERS, LOADS

COST_GOALS = {
    "sums": ("A rollup", Goal("≤", 10)),
    "joined": ("A join", Goal("≤", 12)),
    "extremes": ("`min` and `max`", Goal("≤", 25)),
    "top_three": ("Top 3", Goal("≤", 25)),
    "rollups": ("50 rollups of one table, with the write", Goal("≤", 250)),
}
COST_FLOORS = {"insert": "Floor: an `INSERT` of one row, without a view", "unchanged": "Floor: a `REFRESH` without changes"}
SCALING_GOAL = Goal("≤", 1.2, "×")
STATE_GOAL, WRITE_GOAL, QUERY_GOAL = Goal("≤", 2, "×"), Goal("≤", 2, "×"), Goal("≤", 2.5, "×")
#: On the largest cluster, the least share of the rate without a view.
SHARE_GOALS = {"rollup": 0.4, "twenty": 0.1, "per-user": 0.16, "enriched": 0.4, "latest": 0.16}
#: The busiest node's CPU time relative to the median node's, and the traffic relative to the smallest cluster's.
SKEW_GOAL, TRAFFIC_GOAL = Goal("≤", 1.7, "×"), Goal("≤", 1.5, "×")
P50_GOAL_MS, P99_GOAL_MS = Goal("≤", 100), Goal("≤", 500)
BASELINE_GOAL = Goal("≤", 0.5, "×")
#: The latency counts only if the writer achieves this share of its rate.
RATE_SHARE_GOAL = 0.98
SINGLE_INGESTION_GOAL, INGESTION_GOAL = Goal("≥", 0.45, "×"), Goal("≥", 0.7, "×")
HEAP_GOAL, ROCKSDB_GOAL = Goal("≥", 0.6, "×"), Goal("≥", 2, "×")
INCREMENTAL_GOAL = Goal("≥", 16)
#: The rate with window functions, relative to plain SQL.
WINDOW_GOAL, SESSION_GOAL = Goal("≥", 1, "×"), Goal("≥", 3, "×")
IDLE_GOAL_PERCENT = Goal("<", 1, "%")


def cost(part: Part) -> Iterator[str]:
    rows = []
    floors = {name: (title, None) for name, title in COST_FLOORS.items() if name in part["runs"][0]}
    for view, (title, goal) in (COST_GOALS | floors).items():
        used, unit = (column(part["runs"], view, key) for key in ("cpu_ms", "unit_ms"))
        units = ratios(used, unit)
        rows.append([title, spread(used), spread(unit), spread(units), goal.cell(units) if goal else ""])
    yield markdown(["Refresh of 1,000 changes", "CPU, ms", "Unit, ms", "Units", "Goal"], rows)


def growth_rows(runs: Sequence[dict[str, Any]], goal: Goal = SCALING_GOAL) -> list[list[str]]:
    """The cost of each view on a small and on a large table."""
    rows = []
    for view in runs[0]:
        sides = [column(runs, view, size) for size in ("small", "large")]
        small, large = (column(side, "cpu_ms") for side in sides)
        growth = ratios(large, small)
        counts = " and ".join(f"{statistics.median(column(side, 'rows')):,.0f}" for side in sides)
        rows.append([f"`{view}`", spread(small), spread(large), counts, factor(growth), goal.cell(growth)])
    return rows


def scaling(part: Part) -> Iterator[str]:
    times = (f"CPU with {size:,} rows, ms" for size in part["sizes"])
    yield markdown(["View", *times, "Rows examined", "Ratio", "Goal"], growth_rows(part["runs"]))


def sliding(part: Part) -> Iterator[str]:
    times = (f"CPU with {history}, ms/s" for history in ("two hours", "one day"))
    header = ["View of the last hour", *times, "Rows examined per refresh", "Ratio", "Goal"]
    yield markdown(header, growth_rows(part["runs"]))
    sizes = " and ".join(f"{each:,}" for each in part["sizes"])
    yield f"Each second, {part['rate']:,} rows enter the view and as many leave it. The tables start with {sizes} rows."
    if part["thinning"] > 1:
        yield f"The history is thinned to one row in {part['thinning']:,}, except around the rows that leave during the run."


def state(part: Part) -> Iterator[str]:
    times = (f"CPU with {size:,} rows, ms" for size in part["sizes"])
    rows = [
        [f"{view}, {int(count):,} updates", *cells]
        for count, runs in part["runs"].items()
        for view, *cells in growth_rows(runs, STATE_GOAL)
    ]
    yield markdown(["Refresh", *times, "Rows examined", "Ratio", "Goal"], rows)


def writes(part: Part) -> Iterator[str]:
    viewed, plain = (column(part["runs"], side) for side in ("view", "no_view"))
    row = ratio_row("Updates of random rows", viewed, plain, WRITE_GOAL)
    yield markdown(["CPU per row, µs", "A view of 40 groups", "No view", "Ratio", "Goal"], [row])


def queries(part: Part) -> Iterator[str]:
    runs = part["runs"]
    rows = [ratio_row(each, column(runs, each, "marble"), column(runs, each, "duckdb"), QUERY_GOAL) for each in runs[0]]
    yield markdown(["CPU per query, ms", "MarbleDB", "DuckDB", "Ratio", "Goal"], rows)


def pipelines(part: Part) -> Iterator[str]:
    """A ratio compares the largest cluster with the smallest."""
    sizes = [str(size) for size in part["sizes"]]
    loads = part["runs"][0][sizes[0]]

    def by_size(load: str, value: Callable[[dict[str, Any]], float]) -> list[list[float]]:
        return [list(map(value, column(part["runs"], size, load))) for size in sizes]

    def rate(run: dict[str, Any]) -> float:
        return float(run["rows"] / max(run["cpu_seconds"]))

    rate_rows, traffic_rows, balance_rows, notes = [], [], [], []
    for load in loads:
        title, largest = LOADS[load].title, column(part["runs"], sizes[-1], load)
        rates = by_size(load, rate)
        share_cells = ["", ""]
        if load in SHARE_GOALS:
            shares = ratios(rates[-1], by_size("none", rate)[-1]) if "none" in loads else []
            share_cells = [factor(shares), Goal("≥", SHARE_GOALS[load], "×").cell(shares)]
        rate_rows.append([title, *map(spread, rates), factor(ratios(rates[-1], rates[0])), *share_cells])
        traffic = by_size(load, lambda run: run["sent_bytes"] / run["rows"])
        growth = ratios(traffic[-1], traffic[0])
        traffic_rows.append([title, *map(spread, traffic), factor(growth), TRAFFIC_GOAL.cell(growth)])
        skews = [max(each) / statistics.median(each) for each in column(largest, "cpu_seconds")]
        counts = (f"{sum(column(largest, name)):,.0f}" for name in COUNTERS)
        balance_rows.append([title, factor(skews), SKEW_GOAL.cell(skews), *counts])
        if (positions := max(map(max, by_size(load, lambda run: run["positions"])))) > 1:
            notes.append(f"{title}: the group ended with up to {positions} different positions.")
    clusters = [f"{size} nodes" for size in sizes]
    share = f"Relative to no view, {clusters[-1]}"
    yield markdown(["Rows per CPU second of the busiest node", *clusters, "Ratio", share, "Goal"], rate_rows)
    yield markdown(["Bytes between nodes per row", *clusters, "Ratio", "Goal"], traffic_rows)
    counters = (f"`{name}`, all rounds" for name in COUNTERS)
    yield markdown([f"On {clusters[-1]}", "CPU of the busiest node, relative to the median", "Goal", *counters], balance_rows)
    yield from notes


def latency(part: Part) -> Iterator[str]:
    rows = []
    for title, key, goal in (
        ("Written rows/s", "rate", Goal("≥", RATE_SHARE_GOAL * part["rate"])),
        ("p50, ms", "p50_ms", P50_GOAL_MS),
        ("p99, ms", "p99_ms", P99_GOAL_MS),
        ("Longest, ms", "longest_ms", None),
    ):
        values = column(part["runs"], key)
        rows.append([title, spread(values), goal.cell(values) if goal else ""])
    baseline = column(part.get("baseline_runs", []), "p50_ms")
    shares = ratios(column(part["runs"], "p50_ms"), baseline) if baseline else []
    rows.append(["p50 of release 0.4.0, ms", spread(baseline), ""])
    rows.append(["p50, relative to release 0.4.0", factor(shares), BASELINE_GOAL.cell(shares)])
    yield markdown(["From the acknowledgment to the view", "Result", "Goal"], rows)


def ingestion(part: Part) -> Iterator[str]:
    rows = []
    for title, runs, key, goal in (
        ("One node: per CPU second", "single_runs", "cpu", SINGLE_INGESTION_GOAL),
        ("Three nodes: per CPU second", "runs", "cpu", INGESTION_GOAL),
        ("Three nodes: per second, until the last acknowledgment", "runs", "acknowledged", None),
        ("Three nodes: per second, until the view is current", "runs", "current", None),
    ):
        plain, rollup = (column(part.get(runs, []), side, key) for side in ("no_view", "rollup"))
        shares = ratios(rollup, plain)
        rows.append([title, spread(plain), spread(rollup), factor(shares), goal.cell(shares) if goal else ""])
    yield markdown(["Ingested rows", "No view", "One rollup", "Ratio", "Goal"], rows)


def wide(part: Part) -> Iterator[str]:
    rows = []
    for title, key in (("Per CPU second", "cpu"), ("Per second, until the view is current", "current")):
        plain, viewed = (column(part["runs"], side, key) for side in ("no_view", "view"))
        rows.append([title, spread(plain), spread(viewed), factor(ratios(viewed, plain))])
    yield markdown(["Upserted rows on three nodes", "No view", "A view of 40 groups", "Ratio"], rows)


def clickhouse(part: Part) -> Iterator[str]:
    rows = []
    for size in part["runs"][0]:
        for side, title in (("no_view", "no view"), ("rollup", "one rollup")):
            ours, theirs = (column(part["runs"], size, side, system) for system in ("marble", "clickhouse"))
            rows.append([f"Batches of {int(size):,}, {title}", spread(ours), spread(theirs), factor(ratios(ours, theirs))])
    yield markdown(["Rows per CPU second", "MarbleDB", "ClickHouse", "Ratio"], rows)


def nexmark(part: Part) -> Iterator[str]:
    """A query is compared only if it has a ratio in every round."""
    queries = {int(number): column(part["runs"], number) for number in part["runs"][0]}
    compared = {number: runs for number, runs in queries.items() if all("ratio" in each for each in runs)}

    def means(numbers: Sequence[int], key: str = "ratio") -> list[float]:
        by_round = zip(*(column(queries[number], key) for number in numbers), strict=True)
        return [statistics.geometric_mean(each) for each in by_round]

    rows = []
    if ranked := sorted(compared, key=lambda number: statistics.median(means([number]))):
        stateful = [number for number in ranked if QUERIES[number].has_state]
        rows = [
            [f"Heap: geometric mean of {len(ranked)} queries", factor(means(ranked)), HEAP_GOAL.cell(means(ranked))],
            [f"Heap: geometric mean of the {len(stateful)} stateful queries", factor(means(stateful)), ""],
            [f"Heap: lowest ratio, q{ranked[0]}", factor(means(ranked[:1])), ""],
            [f"Heap: highest ratio, q{ranked[-1]}", factor(means(ranked[-1:])), ""],
            ["Heap: only storing the events and the result, without a view", factor(means(ranked, "ratio_limit")), ""],
        ]
    on_disk = [number for number, runs in queries.items() if all("rocksdb_ratio" in each for each in runs)]
    shares = means(on_disk, "rocksdb_ratio")
    rows.append([f"RocksDB: geometric mean of {len(on_disk)} stateful queries", factor(shares), ROCKSDB_GOAL.cell(shares)])
    correct = sum(all("rate" in each["marble"] for each in runs) for runs in queries.values())
    count = f"{correct} of {len(queries)}"
    rows.append(["Queries that are incremental and correct", count, INCREMENTAL_GOAL.cell([correct])])
    yield markdown(["Events per CPU second, relative to Flink", "Result", "Goal"], rows)
    reasons = []
    for number, runs in queries.items():
        if any("refusal" in each["marble"] for each in runs):
            reasons.append(f"* q{number} is not compared, because MarbleDB refuses it.")
        elif omission := QUERIES[number].flink_omission:
            reasons.append(f"* q{number} is not compared: {omission}.")
        elif failed := sum("failure" in each["flink"] for each in runs):
            reasons.append(f"* q{number} is not compared, because Flink failed in {failed} of {len(runs)} rounds.")
        if failed := sum("failure" in each.get("rocksdb", {}) for each in runs):
            reasons.append(f"* q{number} is not compared with RocksDB, because Flink failed in {failed} of {len(runs)} rounds.")
    if reasons:
        yield "\n".join(reasons)


def windows(part: Part) -> Iterator[str]:
    if runs := part["runs"].get("nexmark"):
        rows = []
        for query in runs[0]:
            plain, goal = column(runs, query, "plain", "rate"), SESSION_GOAL if query == "q11" else WINDOW_GOAL
            for side, title in (("functions", "updated"), ("final", "`EMIT ON WINDOW CLOSE`")):
                rows.append(ratio_row(f"{query}, {title}", column(runs, query, side, "rate"), plain, goal))
        yield markdown(["Events per CPU second", "Window functions", "Plain SQL", "Ratio", "Goal"], rows)
    if runs := part["runs"].get("history"):
        rows = []
        for window in runs[0]:
            for key, title, unit in (("cpu_us", "CPU per event, µs", 1), ("state_bytes", "peak state, MiB", 2**-20)):
                large, small = (scaled(column(runs, window, size, key), unit) for size in ("large", "small"))
                rows.append(ratio_row(f"`{window}`: {title}", large, small, SCALING_GOAL))
        histories = (f"After {each * part['history_rows']:,} events" for each in (10, 1))
        yield markdown(["Final results with retention", *histories, "Ratio", "Goal"], rows)
    if runs := part["runs"].get("refreshes"):
        times = (f"CPU with {days} days, ms" for days in ("100", "1,000"))
        yield markdown(["Refresh of 1,000 changes", *times, "Rows examined", "Ratio", "Goal"], growth_rows(runs))
    if runs := part["runs"].get("flink"):
        counts = ([each["seed"], each["events"], each["gap_pairs"], *each["results"].values()] for each in runs)
        results = (f"`{window}`: results equal to Flink's" for window in runs[0]["results"])
        yield markdown(["Seed", "Events", "Pairs one gap apart", *results], ([f"{n:,}" for n in row] for row in counts))


def memory(part: Part) -> Iterator[str]:
    by_round = column(part["runs"], "phases")
    rows = []
    for phase in zip(*by_round, strict=True):
        peaks = [each / 2**20 for each in column(phase, "anonymous_bytes")]
        goal = Goal("≤", part["budget_bytes"] >> 20).cell(peaks)
        rows.append([phase[0]["phase"], spread(column(phase, "seconds")), spread(peaks, places=0), goal])
    yield markdown(["Phase", "Time, s", "Peak anonymous memory, MiB", "Goal"], rows)
    limit = f"a hard limit of {part['limit_bytes'] >> 20:,} MiB" if part["limit_bytes"] else "no memory limit"
    yield f"The source and the view total {part['data_bytes'] >> 20:,} MiB, and the node has {limit}."
    for omission in part["omissions"]:
        yield f"The goal is undecided, because it requires {omission}."


def idle(part: Part) -> Iterator[str]:
    sides = [column(part["runs"], side) for side in ("no_views", "views")]
    entries = [column(side, "entries") for side in sides]
    busiest = [[100 * max(cores) for cores in column(side, "cores")] for side in sides]
    rows = [
        ["Log entries", *(spread(each, places=0) for each in entries), verdict("0", not any(entries[1]))],
        ["Busiest node's share of a core", *(spread(each, "%", 2) for each in busiest), IDLE_GOAL_PERCENT.cell(busiest[1])],
    ]
    yield markdown(["Idle cluster", "No views", f"{part['views']:,} views", "Goal"], rows)


TABLES = {
    each.__name__: each
    for each in (
        *(cost, scaling, sliding, state, writes, queries, pipelines),
        *(latency, ingestion, wide, clickhouse, nexmark, windows, memory, idle),
    )
}


def table(parts: Parts) -> str:
    """The tables of the scenarios that have run to their end."""
    return "\n\n".join(text for name, part in parts.items() if "runs" in part for text in TABLES[name](part))
