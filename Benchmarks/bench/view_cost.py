"""The CPU time of small refreshes, in units of plain DuckDB's prepared GROUP BY of 1,000 rows."""

import argparse
import statistics
import time
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

import duckdb
import numpy as np
import pyarrow as pa
from rig.client import read_system

from .view_case import Case, Failure, new_case
from .view_loads import ORDER_VIEWS, WARM_UPS, Orders

ROLLUP_COUNT = 50
BATCH_ROWS = 1000
#: A node is at rest while it uses less than this share of a core.
RESTING_SHARE = 0.03
RESTING_SECONDS = 0.5


class Meter:
    """A machine's speed drifts, so the unit is measured just before and after each cost."""

    def __init__(self, plain: duckdb.DuckDBPyConnection, sample: pa.Table) -> None:
        self.plain = plain
        plain.from_arrow(sample).create("orders")
        plain.execute(f"prepare unit as {ORDER_VIEWS['sums'].format('orders')}")

    def unit_seconds(self) -> float:
        times = []
        for _ in range(25):
            began = time.thread_time()
            self.plain.execute("execute unit").fetchall()
            times.append(time.thread_time() - began)
        return statistics.median(times[5:])

    def cost(self, work: Callable[[], float]) -> dict[str, float]:
        """`work` returns its CPU seconds."""
        before, seconds, after = self.unit_seconds(), work(), self.unit_seconds()
        return {"cpu_ms": 1000 * seconds, "unit_ms": 1000 * (before + after) / 2}


def rest(case: Case) -> float:
    """Waits for all background work, and returns the node's CPU time without the final, idle period."""
    used = case.cpu_seconds()
    while time.monotonic() < case.deadline:
        time.sleep(RESTING_SECONDS)
        before, used = used, case.cpu_seconds()
        if used - before < RESTING_SHARE * RESTING_SECONDS:
            return before
    raise Failure("the node does not come to rest")


def single_refreshes(case: Case, orders: Orders, meter: Meter, rounds: int) -> Iterator[dict[str, Any]]:
    orders.create(case)
    case.execute("create table unviewed (id bigint primary key, customer bigint, amount bigint)")
    for number in orders.change(case, rounds):
        rest(case)
        costs = {view: meter.cost(partial(case.refresh_seconds, view)) for view in ORDER_VIEWS}
        floors = {"insert": f"insert into unviewed values ({number}, 1, 1)", "unchanged": "refresh materialized view sums"}
        rest(case)
        yield costs | {name: meter.cost(partial(case.statement_seconds, text)) for name, text in floors.items()}
    orders.check(case)


def shared_refreshes(case: Case, orders: Orders, meter: Meter, rounds: int) -> Iterator[dict[str, float]]:
    """One write, and the background refreshes of rollups that all differ."""

    def write() -> float:
        began = case.cpu_seconds()
        case.load("orders", orders.rows(np.arange(BATCH_ROWS)))
        time.sleep(RESTING_SECONDS)
        while True:
            used = rest(case) - began
            if not any(read_system(case.cluster.nodes[0], "materialized_views")["lag_seconds"].to_pylist()):
                return used

    rollup = "select customer % {} as segment, count(*) as n, sum(amount)::bigint as total from orders group by all"
    queries = {f"view_{number}": rollup.format(100 + number) for number in range(ROLLUP_COUNT)}
    case.execute("create table orders (id bigint, customer bigint, amount bigint)")
    case.load("orders", orders.rows(np.arange(10 * BATCH_ROWS)))
    for view, query in queries.items():
        case.create_view(view, query)
    for _ in range(rounds):
        rest(case)
        yield meter.cost(write)
    for view, query in queries.items():
        case.check(view, query)


def run(options: argparse.Namespace) -> dict[str, Any]:
    orders, rounds = Orders(options.cost_rows), WARM_UPS + options.rounds
    with duckdb.connect(config={"threads": 1}) as plain:
        meter = Meter(plain, orders.rows(np.arange(BATCH_ROWS)))
        with new_case(1, options.limit_seconds) as case:
            single = list(single_refreshes(case, orders, meter, rounds))
        with new_case(1, options.limit_seconds) as case:
            shared = list(shared_refreshes(case, orders, meter, rounds))
    return {"runs": [{**each, "rollups": many} for each, many in zip(single, shared, strict=True)][WARM_UPS:]}
