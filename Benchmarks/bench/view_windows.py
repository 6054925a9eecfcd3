"""Windows by event time: Nexmark with window functions, the cost of history, and final results beside Flink's."""

import argparse
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from datetime import timedelta
from itertools import product
from pathlib import Path
from typing import Any

import numpy as np
import psycopg
import pyarrow as pa
from rig.client import act

from . import flink, nexmark, tables
from .nexmark_events import CYCLE, SHARES, START_MILLISECONDS, TIME, columns_of
from .nexmark_queries import QUERIES, WINDOWED, Query
from .view_case import ON_REQUEST, RESULTS, Case, Failure, new_case, repeat

EMIT = " emit on window close"
SIZES = {"small": 1, "large": 10}

#: The stream of `bids`. Its times are multiples of a tick, so many rows are on a window's bound or one gap apart.
TICK_MS, ROWS_PER_TICK, GAP_MS, DELAY_MS = 100, 100, 2000, 3000
ACTIVE_BIDDERS = 2000
STEP_ROWS, MEASURED_STEPS = 20_000, 50
#: Valid in MarbleDB and in Flink.
WINDOWS = {
    name: f"""select bidder, window_start, window_end, count(*) as bids, sum(price) as total, max(price) as highest
    from table({call}) group by bidder, window_start, window_end"""
    for name, call in {
        "tumble": "tumble(table bid, descriptor(created), interval '10' second)",
        "hop": "hop(table bid, descriptor(created), interval '5' second, interval '15' second)",
        "session": f"session(table bid partition by bidder, descriptor(created), interval '{GAP_MS // 1000}' second)",
    }.items()
}
FLINK_SEEDS, FLINK_EVENTS = (1, 2, 3), 200_000

#: In the table `visits`, each visitor has one session per day, with one row in each of ten hours.
VISITORS, VISIT_DAYS = 100, 100
VISIT_VIEWS = {
    "sessions": """select visitor, window_start, window_end, count(*) as n, sum(millis) as total
    from session(visits partition by visitor, taken, interval '90' minute) group by all""",
    "percentiles": "select visitor % 2 as cohort, approx_quantile(millis, 0.95) as p95 from visits group by all",
}
VISIT_REFRESHES = 10


def add_options(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("views: windows (also --events, --step and --sides)")
    group.add_argument("--window-parts", nargs="+", choices=list(PARTS), default=list(PARTS))
    group.add_argument("--history-steps", type=int, default=50, help=f"the shorter history, in steps of {STEP_ROWS} rows")


def watermark(delay_ms: int) -> str:
    return f", watermark for created as created - interval '{delay_ms} milliseconds'"


def closed(rows: pa.Table) -> pa.Table:
    """Appends a row that closes all earlier windows. Its first column is -1."""
    [last] = rows.slice(len(rows) - 1).to_pylist()
    last |= {rows.column_names[0]: -1, "created": last["created"] + timedelta(hours=1)}
    return pa.concat_tables([rows, pa.Table.from_pylist([last], rows.schema)])


def measure_wordings(number: int, options: argparse.Namespace, is_reversed: bool) -> dict[str, Any]:
    query, events = QUERIES[number], nexmark.events_of(options.events)
    sides = [
        ("plain", query.sql, events, ""),
        ("functions", WINDOWED[number], events, ""),
        ("final", WINDOWED[number] + EMIT, {table: closed(events[table]) for table in SHARES}, watermark(1)),
    ]
    row = {}
    for side, sql, rows, clause in sides[::-1] if is_reversed else sides:
        result = nexmark.measure_view(replace(query, sql=sql), rows, options, clause)
        if result.get("digest") != nexmark.expected_digest(query, options.events):
            raise Failure(f"q{number}, {side}: {result.get('refusal', 'the result differs from that of DuckDB')}")
        row[side] = {**result, "rate": options.events / result["cpu_seconds"]}
    return row


def measure_nexmark(options: argparse.Namespace) -> list[dict[str, Any]]:
    return [
        {f"q{number}": measure_wordings(number, options, bool(turn % 2)) for number in WINDOWED}
        for turn in range(options.rounds)
    ]


def bids(first: int, count: int, seed: int) -> pa.Table:
    """The disorder is less than the delay. Bidders come and go, so state that is never freed keeps growing."""
    random, ticks = np.random.default_rng([seed, first]), np.arange(first, first + count) // ROWS_PER_TICK
    times = START_MILLISECONDS + TICK_MS * (ticks - random.integers(0, DELAY_MS // TICK_MS, count))
    bidders = ticks + random.integers(0, ACTIVE_BIDDERS, count)
    return pa.table({"price": random.integers(0, 1000, count), "bidder": bidders, "created": pa.array(1000 * times, TIME)})


@contextmanager
def small_and_large(options: argparse.Namespace) -> Iterator[dict[str, Case]]:
    with new_case(1, options.limit_seconds) as small, new_case(1, options.limit_seconds) as large:
        yield dict(zip(SIZES, (small, large), strict=True))


def await_expiry(case: Case, table: str, rows_max: int) -> None:
    while (count := case.execute(f"select count(*) from {table}")[0][0].as_py()) > rows_max:
        if time.monotonic() + 1 > case.deadline:
            raise Failure(f"{table} still has {count:,} rows, but at most {rows_max:,} should remain")
        time.sleep(0.25)


def state_bytes(case: Case) -> int:
    """The size of the view's stages, which includes deleted rows until their flush or compaction."""
    with psycopg.connect(f"postgresql://{case.cluster.nodes[0].endpoint}/marble", autocommit=True) as session:
        [(size,)] = session.execute("select pg_table_size('result') - pg_relation_size('result')")
    return int(size)


def history_costs(query: str, options: argparse.Namespace) -> dict[str, Any]:
    """All rows are older than the retention, so they expire once their windows close."""
    steps, peaks = dict.fromkeys(SIZES, 0), dict.fromkeys(SIZES, 0)

    def advance(size: str) -> None:
        cases[size].load("bid", bids(steps[size] * STEP_ROWS, STEP_ROWS, 0))
        cases[size].refresh("result")
        steps[size] += 1

    def settle() -> None:
        # An open session keeps all rows since its start.
        time.sleep(2)
        for case in cases.values():
            await_expiry(case, "bid", 3 * STEP_ROWS)
            tables.rest(case.cluster)

    with small_and_large(options) as cases:
        for size, case in cases.items():
            columns = columns_of(bids(0, 1, 0), "varchar", "timestamp", "") + watermark(DELAY_MS)
            case.execute(f"create table bid ({columns}) with (retention = '1 minute', retention_column = 'created')")
            case.create_view("result", query + EMIT, ON_REQUEST)
            for _ in range(SIZES[size] * options.history_steps):
                advance(size)
                peaks[size] = max(peaks[size], state_bytes(case))
        settle()
        used = {size: case.cpu_seconds() for size, case in cases.items()}
        for _ in range(MEASURED_STEPS):
            for size in SIZES:
                advance(size)
        settle()
        used = {size: case.cpu_seconds() - used[size] for size, case in cases.items()}
        costs = {}
        for size, case in cases.items():
            status = case.status("result")
            cpu_us = 1e6 * used[size] / (MEASURED_STEPS * STEP_ROWS)
            costs[size] = {"cpu_us": cpu_us, "state_bytes": peaks[size], **status}
            check_counted(case, query, steps[size] * STEP_ROWS)
    return costs


def check_counted(case: Case, query: str, count: int) -> None:
    """The rows have expired, but each of their windows must have counted them."""
    case.load("bid", closed(bids(count, 1, 0)).slice(1))
    case.refresh("result")
    found, expected = case.execute("select sum(bids)::bigint from result")[0][0].as_py(), count * (3 if "hop(" in query else 1)
    if found != expected or case.status("result")["builds"] != 1:
        raise Failure(f"the windows count {found:,} of {expected:,} rows, or the view was rebuilt")


def measure_history(options: argparse.Namespace) -> list[dict[str, Any]]:
    return repeat(lambda given: {name: history_costs(query, given) for name, query in WINDOWS.items()}, options)


def add_visits(case: Case, origin: float, days: Sequence[int]) -> None:
    """`days` counts backwards. Rows are half an hour off the full hours, at which the retention cuts."""
    case.execute(f"""insert into visits select to_timestamp({origin} - 3600 * (24 * days_ago + hours_ago + 0.5)) as taken,
        visitor, hash(taken, visitor) % 10000 from unnest({list(days)}) d(days_ago), range(10) h(hours_ago),
        range({VISITORS}) v(visitor) order by taken""")


def check_visits(case: Case, view: str) -> None:
    if view == "sessions":
        case.check(view, VISIT_VIEWS[view])
        return
    exact = VISIT_VIEWS[view].replace("approx_quantile", "quantile_disc")
    close = f"select count(*) from {view} v join ({exact}) e using (cohort) where abs(v.p95 / e.p95 - 1) <= 0.01"
    if case.execute(close)[0][0].as_py() != 2:
        raise Failure("an approximate percentile is not within 1% of the exact value")


def refresh_costs(view: str, options: argparse.Namespace) -> Iterator[dict[str, Any]]:
    """Each turn expires a day of rows, up to the middle of a session, and then adds a day. The first turn is a warm-up."""
    origin, turns = time.time(), 1 + VISIT_REFRESHES
    with small_and_large(options) as cases:
        for size, case in cases.items():
            retention = "retention = '10000 days', retention_column = 'taken'"
            case.execute(f"create table visits (taken timestamptz, visitor int, millis int) with ({retention})")
            add_visits(case, origin, range(turns, turns + SIZES[size] * VISIT_DAYS))
            case.create_view(view, VISIT_VIEWS[view], ON_REQUEST)
            # Otherwise the smaller table could be in memory, and only the larger one in files.
            act(case.cluster.leader(), "compact", {"table": "visits"})
        for newest in reversed(range(turns)):
            costs: dict[str, Any] = {}
            for change, (size, case) in product(("expiry", "insert"), cases.items()):
                days = SIZES[size] * VISIT_DAYS
                if change == "expiry":
                    case.execute(f"alter table visits set (retention = '{24 * (newest + days) + 5} hours')")
                    await_expiry(case, "visits", VISITORS * (10 * days - 5))
                else:
                    add_visits(case, origin, [newest])
                tables.rest(case.cluster)
                cost = {"cpu_ms": 1000 * case.refresh_seconds(view), "rows": case.status(view)["rows_examined"]}
                costs.setdefault(f"{view}, {change}", {})[size] = cost
            if newest < VISIT_REFRESHES:
                yield costs
        for case in cases.values():
            check_visits(case, view)


def measure_refreshes(options: argparse.Namespace) -> list[dict[str, Any]]:
    """Each view has its own nodes, because views of one table are refreshed together."""
    sessions, percentiles = (list(refresh_costs(view, options)) for view in VISIT_VIEWS)
    return [one | other for one, other in zip(sessions, percentiles, strict=True)]


def gap_pairs(rows: pa.Table) -> int:
    """The number of a bidder's successive rows that are exactly one gap apart."""
    ordered = rows.sort_by([("bidder", "ascending"), ("created", "ascending")])
    bidders, times = (np.diff(ordered[name].cast(pa.int64())) for name in ("bidder", "created"))
    return int(np.sum((bidders == 0) & (times == 1000 * GAP_MS)))


def compare_with_flink(options: argparse.Namespace) -> list[dict[str, Any]]:
    if "flink" not in options.sides:
        return []
    flink.install()
    given = argparse.Namespace(events=FLINK_EVENTS, step=FLINK_EVENTS // 50, limit_seconds=options.limit_seconds)
    runs = []
    for seed in FLINK_SEEDS:
        events = {"bid": closed(bids(0, FLINK_EVENTS // CYCLE * SHARES["bid"], seed))}
        counts = {}
        with (
            tempfile.TemporaryDirectory(dir=RESULTS) as folder,
            flink.started(Path(folder), events, "hashmap", 1, options.limit_seconds) as peer,
        ):
            for name, sql in WINDOWS.items():
                # At the end of its input, Flink also closes the windows of the last row.
                query = Query(name, sql + EMIT, f"select * from ({sql}) where total >= 0", needs_watermarks=True)
                theirs = peer.run(replace(query, delay_ms=DELAY_MS), {"connector": "peer", "ignored": ""}, 0)
                ours = nexmark.measure_view(query, events, given, watermark(DELAY_MS))
                if ours.get("digest") != (theirs["rows"], theirs["hash"] % 2**64):
                    raise Failure(f"{name}, seed {seed}: MarbleDB has {ours.get('digest', ours)}, but Flink has {theirs}")
                counts[name] = theirs["rows"]
        runs.append({"seed": seed, "events": len(events["bid"]), "gap_pairs": gap_pairs(events["bid"]), "results": counts})
    return runs


PARTS = {"nexmark": measure_nexmark, "history": measure_history, "refreshes": measure_refreshes, "flink": compare_with_flink}


def run(options: argparse.Namespace) -> dict[str, Any]:
    runs = {name: PARTS[name](options) for name in options.window_parts}
    omissions = [f"the part {name}" for name in PARTS if not runs.get(name)]
    return {"history_rows": options.history_steps * STEP_ROWS, "runs": runs, "omissions": omissions}
