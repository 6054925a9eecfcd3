"""A view of the last hour, on a table of two hours and on one of a day. All times are in microseconds."""

import argparse
import statistics
import time
from collections.abc import Iterator, Sequence
from typing import Any

import numpy as np
import pyarrow as pa

from . import tables
from .view_case import Case, Failure, new_case
from .view_loads import SENSORS

SECOND = 1_000_000
HOUR = 3600 * SECOND
HISTORIES = {"small": 2 * HOUR, "large": 24 * HOUR}
#: The time for loading the last hour, and for building and checking the views.
SETUP = 180 * SECOND
WRITES_PER_SECOND = 5
WARM_UP_SECONDS = 3
BATCH_ROWS = 65_536
#: The costs are comparable only if each view has at least this share of the other's refreshes.
REFRESH_SHARE_MIN = 0.8

EVENTS = pa.schema([("taken", pa.timestamp("us", "UTC")), ("sensor", pa.int32())])
#: Each query, and how many events its rows stand for.
VIEWS = {
    "totals": ("select sensor, count(*) as n from events where taken > {} group by sensor", "sum(n)::bigint"),
    "recent": ("from events where taken > {}", "count(*)"),
}


def add_options(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("views: sliding")
    group.add_argument("--sliding-rate", type=int, default=10_000, help="the rows per second that enter and that leave")
    group.add_argument("--sliding-seconds", type=int, default=10, help="the length of a round")
    group.add_argument(
        "--thinning", type=int, default=10, help="keep one in so many rows of the history that no round crosses"
    )


def now() -> int:
    return time.time_ns() // 1000


def events(start: int, end: int, step: int) -> Iterator[pa.RecordBatch]:
    """A row for each multiple of `step` in a range."""
    for first in range(start + -start % step, end, step * BATCH_ROWS):
        times = np.arange(first, min(end, first + step * BATCH_ROWS), step)
        sensors = (times // step % SENSORS).astype(np.int32)
        yield pa.record_batch([pa.array(times).view(EVENTS.types[0]), sensors], schema=EVENTS)


def load(cases: Sequence[Case], step: int, thinning: int, duration: int) -> int:
    """Returns the time until which rows leave at the full rate. The slow part comes first, so that it doesn't use up that time."""
    began = now()
    for case, history in zip(cases, HISTORIES.values(), strict=True):
        case.execute("create table events (taken timestamptz, sensor int)")
        case.write("events", EVENTS, events(began - history, began - HOUR - SETUP, step * thinning))
        tables.rest(case.cluster)
    end = now()
    dense_end = end if thinning == 1 else min(end, end - HOUR + SETUP + duration)
    for case in cases:
        case.write("events", EVENTS, events(began - HOUR - SETUP, dense_end, step))
        case.write("events", EVENTS, events(dense_end, end, step * thinning))
    return dense_end + HOUR


def stream(cases: Sequence[Case], view: str, step: int, seconds: int) -> dict[str, dict[str, float]]:
    """Writes to all tables at once, so that a change of the machine's speed affects them equally."""
    counts = {size: case.status(view)["refreshes"] for size, case in zip(HISTORIES, cases, strict=True)}
    began, used, period = now(), [case.cpu_seconds() for case in cases], SECOND // WRITES_PER_SECOND
    samples = []
    for second in range(began, began + seconds * SECOND, SECOND):
        for start in range(second, second + SECOND, period):
            time.sleep(max(0, start + period - now()) / SECOND)
            for case in cases:
                case.write("events", EVENTS, events(start, start + period, step))
        samples.append([case.status(view) for case in cases])
    elapsed = (now() - began) / SECOND
    if elapsed > seconds + 1:
        raise Failure(f"the writes of {seconds} s took {elapsed:.1f} s")
    return {
        size: {
            "cpu_ms": 1000 * (case.cpu_seconds() - before) / elapsed,
            "rows": statistics.mean(each["rows_examined"] for each in statuses),
            "refreshes": statuses[-1]["refreshes"] - counts[size],
        }
        for size, case, before, statuses in zip(HISTORIES, cases, used, zip(*samples, strict=True), strict=True)
    }


def check_refreshes(view: str, counts: Sequence[float]) -> None:
    """A stalled view costs nothing. Equally frequent refreshes can differ by one within a round."""
    if min(counts) < max(1, min(max(counts) - 1, REFRESH_SHARE_MIN * max(counts))):
        raise Failure(f"the view {view} has stalled: its refreshes in a round were {counts}")


def check(case: Case, view: str, step: int) -> None:
    """The view keeps moving. Its number of events shows the time at which it must equal its query."""
    query, count = VIEWS[view]

    def digest(rows: str) -> Any:
        return case.execute(f"select {count} as events, sum(hash(r))::varchar as hash from ({rows}) r").to_pylist()[0]

    def expected(moment: int) -> Any:
        return digest(query.format(f"make_timestamptz({moment - HOUR})"))

    earliest = now() - SECOND
    case.refresh(view)
    found, latest = digest(f"from {view}"), now()
    moment = earliest + step * (expected(earliest)["events"] - found["events"])
    if not earliest <= moment <= latest + step or found != expected(moment):
        raise Failure(f"the view {view} has {found}, which its query returns at no time since the refresh")
    if case.status(view)["builds"] != 1:
        raise Failure(f"the view {view} was rebuilt")


def run(options: argparse.Namespace) -> dict[str, Any]:
    step = SECOND // options.sliding_rate
    duration = len(VIEWS) * (WARM_UP_SECONDS + options.rounds * options.sliding_seconds) * SECOND
    runs: list[dict[str, Any]] = [{} for _ in range(options.rounds)]
    with new_case(1, options.limit_seconds) as small, new_case(1, options.limit_seconds) as large:
        cases = (small, large)
        deadline = load(cases, step, options.thinning, duration)
        sizes = [case.execute("select count(*) from events")[0][0].as_py() for case in cases]
        for view, (query, _) in VIEWS.items():
            for case in cases:
                case.create_view(view, query.format("now() - interval 1 hour"))
                tables.rest(case.cluster)
            stream(cases, view, step, WARM_UP_SECONDS)
            for each in runs:
                each[view] = stream(cases, view, step, options.sliding_seconds)
                check_refreshes(view, [size["refreshes"] for size in each[view].values()])
            for case in cases:
                if now() > deadline:
                    raise Failure("the setup took so long that rows no longer leave at the full rate")
                check(case, view, step)
                case.execute(f"drop materialized view {view}")
    return {"rate": SECOND // step, "thinning": options.thinning, "sizes": sizes, "runs": runs}
