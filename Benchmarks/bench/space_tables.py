"""The goals of the space benchmark, and the tables of each part."""

from collections.abc import Iterator, Sequence

from .cells import Goal, column, factor, markdown, ratio_row, ratios, scaled, spread
from .results import Part, Parts

SIZE_GOAL = Goal("≤", 1, "×")
QUERY_GOAL, ALL_QUERIES_GOAL, SCAN_GOAL = Goal("≤", 1.3, "×"), Goal("≤", 1.2, "×"), Goal("≤", 1.5, "×")
SPEED_GOAL = Goal("≥", 0.8, "×")
SHUFFLED_GOAL = Goal("≤", 1.1, "×")
UPDATES_GOAL = Goal("≤", 3, "×")
SIDES = ("auto", "none", "peer")


def side_row(title: str, sides: Sequence[Sequence[float]], goal: Goal | None) -> list[str]:
    """The values of `SIDES`, and the ratio of `auto` to the peer."""
    shares = ratios(sides[0], sides[2])
    return [title, *map(spread, sides), factor(shares), goal.cell(shares) if goal else ""]


def header(title: str) -> list[str]:
    return [title, "`auto`", "`none`", "Baseline", "`auto` / baseline", "Goal"]


def tpch(part: Part) -> Iterator[str]:
    runs = part["runs"]
    rows = []
    for name, sizes in part["sizes"].items():
        auto, none = (scaled(column(runs[side], name), 2**-20) for side in SIDES[:2])
        for peer in ("DuckDB", "ClickHouse"):
            size = sizes[peer.lower()] / 2**20
            shares = scaled(auto, 1 / size)
            cells = (spread(each, places=1) for each in (auto, none, [size]))
            rows.append([f"`{name}` against {peer}", *cells, factor(shares), SIZE_GOAL.cell(shares)])
    yield markdown(header("Size, MiB"), rows)

    queries = part["queries"]
    rows = [
        side_row(title, [[sum(each[key] for key in keys) for each in runs[side]] for side in SIDES], goal)
        for title, keys, goal in (
            ("Q1", ["Q1"], QUERY_GOAL),
            ("Q6", ["Q6"], QUERY_GOAL),
            (f"All {len(queries)} queries", queries, ALL_QUERIES_GOAL),
            ("Their CPU time", [f"{each} CPU" for each in queries], None),
            ("`do_get` of `lineitem`", ["do_get"], SCAN_GOAL),
        )
    ]
    yield markdown(header("Time, ms"), rows)

    rows = []
    for key, goal in ("bulk load", SPEED_GOAL), ("key lookup", SPEED_GOAL), ("upsert", None):
        auto, none = (column(runs[side], key) for side in SIDES[:2])
        speeds = ratios(none, auto)
        rows.append([key.capitalize(), spread(auto), spread(none), factor(speeds), goal.cell(speeds) if goal else ""])
    yield markdown(["Time, ms", "`auto`", "`none`", "Relative speed of `auto`", "Goal"], rows)


def shuffled(part: Part) -> Iterator[str]:
    rows = []
    for order in ("unordered", "in key order"):
        sides = [part["runs"][key] for key in (f"auto, {order}", f"none, {order}", "peer")]
        rows.append(side_row(order.capitalize(), sides, SHUFFLED_GOAL))
    yield markdown(header(f"`do_get` of {part['rows']:,} shuffled rows, ms"), rows)


def updates(part: Part) -> Iterator[str]:
    row = ratio_row(f"{part['rows']:,} scattered updates", part["runs"]["kept"], part["runs"]["plain"], UPDATES_GOAL)
    yield markdown(["CPU time, ms", "With `keep_changes`", "Without", "Ratio", "Goal"], [row])


TABLES = {each.__name__: each for each in (tpch, shuffled, updates)}


def table(parts: Parts) -> str:
    return "\n\n".join(text for name, part in parts.items() for text in TABLES[name](part))
