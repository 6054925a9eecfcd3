"""Views of orders with 15 columns and random UUID keys: their throughput, their cost to updates, and large state."""

import argparse
import sys
import time
from collections.abc import Iterator
from typing import Any

import duckdb
import numpy as np
import pyarrow as pa
from numpy.typing import NDArray

from .view_case import ON_REQUEST, Case, new_case

COLUMNS = """(
    id uuid primary key, customer uuid, account bigint, status varchar, country varchar, email varchar, address varchar,
    sku varchar, quantity int, amount decimal(12, 2), weight float8, is_gift boolean, created timestamp,
    updated timestamp, note varchar)"""
#: `n` is the number of an order, and `r` is random in each version.
VALUES = """
    id, customer, (hash(n) >> 1)::bigint as account, ['new', 'paid', 'shipped'][r % 3 + 1] as status,
    'C' || n % 40 as country, customer[:8] || '@example.com' as email,
    n % 900 || ' Station Road, Town ' || n % 4999 as address, 'SKU-' || n % 20011 as sku, (r % 9)::int as quantity,
    (r % 99999 / 100)::decimal(12, 2) as amount, n % 977 / 7 as weight, n % 9 = 0 as is_gift,
    make_timestamp(1700000000000000 + n * 1000) as created, make_timestamp({updated_us}) as updated,
    if(n % 4 = 0, 'Leave the parcel at the door, code ' || id[:6], null) as note"""
BATCH_ROWS = 1000

BY_COUNTRY = "select country, count(*) as n, sum(amount) as total from orders group by all"
ROWS_PER_REFRESH = 10_000

STREAM_BATCH_ROWS = 10_000

SMALL_ROWS = 100_000
CHANGE_COUNTS = (1000, 10_000)
#: The placeholder is the size of the tables.
STATE_VIEWS = {
    "sums": "select customer, count(*) as n, sum(amount) as total from orders_{0} group by all",
    "joined": "select o.id, amount, segment from orders_{0} o join customers_{0} c on customer = c.id",
    "latest": "select customer, updated, amount from orders_{0} "
    "qualify row_number() over (partition by customer order by updated desc) = 1",
}


def add_options(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("views: wide, writes and state")
    group.add_argument("--stream-rows", type=int, default=6_000_000, help="wide: the rows of the stream")
    group.add_argument("--order-rows", type=int, default=600_000, help="writes: the rows, of which half are updated")
    group.add_argument("--state-rows", type=int, default=2_000_000, help="state: the rows of the larger tables")


class WideOrders:
    """Generates orders by number. Each order has its own customer, and both keep their UUIDs in every version."""

    def __init__(self) -> None:
        self.random = np.random.default_rng(0)
        self.plain = duckdb.connect(config={"threads": 1})

    def uuids(self, numbers: NDArray[np.int64], salt: int) -> pa.Array:
        hashes = f"hash(n * 4 + {salt}) as high, hash(n * 4 + {salt} + 1) as low"
        halves = self.plain.from_arrow(pa.table({"n": numbers})).select(hashes).fetchnumpy()
        text = np.stack([np.asarray(half) for half in halves.values()], axis=1).tobytes().hex().encode()
        digits = np.insert(np.frombuffer(text, np.uint8).reshape(-1, 32), [8, 12, 16, 20], ord("-"), axis=1)
        return pa.array(np.ascontiguousarray(digits).view("S36").ravel()).cast(pa.string())

    def rows(self, numbers: NDArray[np.int64], version: int = 0) -> pa.Table:
        keys = {"n": numbers, "id": self.uuids(numbers, 0), "customer": self.uuids(numbers, 2)}
        inputs = pa.table({**keys, "r": self.random.integers(0, 2**40, len(numbers))})
        values = VALUES.format(updated_us=(1_800_000_000 + version) * 10**6)
        return pa.table(self.plain.from_arrow(inputs).select(values)).combine_chunks()

    def updates(self, count: int, row_count: int, version: int) -> pa.Table:
        """New versions of distinct, random orders."""
        return self.rows(self.random.choice(row_count, count, replace=False), version)


def update_cost(has_view: bool, inserts: pa.Table, updates: pa.Table, limit_seconds: float) -> float:
    """The CPU microseconds per updated row, including the refreshes, flushes and compactions."""
    with new_case(1, limit_seconds) as case:

        def write(rows: pa.Table) -> None:
            for start in range(0, len(rows), ROWS_PER_REFRESH):
                case.load_in_turn("orders", rows.slice(start, ROWS_PER_REFRESH), BATCH_ROWS)
                if has_view:
                    case.refresh("by_country")
            case.wait_for_files()

        case.execute(f"create table orders {COLUMNS}")
        if has_view:
            case.create_view("by_country", BY_COUNTRY, ON_REQUEST)
        write(inserts)
        began = case.cpu_seconds()
        write(updates)
        used = case.cpu_seconds() - began
        if has_view:
            case.check("by_country", BY_COUNTRY)
    return 1e6 * used / len(updates)


def measure_writes(options: argparse.Namespace) -> dict[str, Any]:
    orders, count = WideOrders(), options.order_rows
    inserts, updates = orders.rows(np.arange(count)), orders.updates(count // 2, count, 1)
    runs = []
    for number in range(options.rounds):
        print(f"  round {number + 1}", file=sys.stderr)
        order = ("view", "no_view") if number % 2 else ("no_view", "view")
        runs.append({side: update_cost(side == "view", inserts, updates, options.limit_seconds) for side in order})
    return {"runs": runs}


def stream_of(orders: WideOrders, row_count: int) -> list[pa.RecordBatch]:
    """Half of each batch are new orders, and the others replace random earlier ones. The first batch has only new orders."""
    half = STREAM_BATCH_ROWS // 2
    tables = [orders.rows(np.arange(STREAM_BATCH_ROWS))]
    for number in range(1, row_count // STREAM_BATCH_ROWS):
        known = (number + 1) * half
        replaced = orders.random.choice(known, half, replace=False)
        tables.append(orders.rows(np.concatenate([np.arange(known, known + half), replaced]), number))
    return [batch for table in tables for batch in table.to_batches()]


def stream_rates(has_view: bool, batches: list[pa.RecordBatch], limit_seconds: float) -> dict[str, float]:
    """Rows per second until the view is current, and per CPU second until the nodes have also written their files."""
    count = sum(map(len, batches))
    with new_case(3, limit_seconds) as case:
        case.execute(f"create table orders {COLUMNS}")
        if has_view:
            case.create_view("by_country", BY_COUNTRY)
        began, used = time.perf_counter(), case.cpu_seconds()
        case.write("orders", batches[0].schema, batches)
        if has_view:
            case.refresh("by_country")
        seconds = time.perf_counter() - began
        case.wait_for_files()
        used = case.cpu_seconds() - used
        if has_view:
            case.check("by_country", BY_COUNTRY)
    return {"current": count / seconds, "cpu": count / used}


def measure_stream(options: argparse.Namespace) -> dict[str, Any]:
    batches = stream_of(WideOrders(), options.stream_rows)
    runs = []
    for number in range(options.rounds):
        print(f"  round {number + 1}", file=sys.stderr)
        order = ("view", "no_view") if number % 2 else ("no_view", "view")
        runs.append({side: stream_rates(side == "view", batches, options.limit_seconds) for side in order})
    return {"runs": runs}


def create_state(case: Case, orders: WideOrders, size: str, row_count: int) -> None:
    case.execute(f"create table orders_{size} {COLUMNS}")
    case.execute(f"create table customers_{size} (id uuid primary key, segment varchar)")
    for start in range(0, row_count, SMALL_ROWS):
        rows = orders.rows(np.arange(start, min(start + SMALL_ROWS, row_count)))
        case.load(f"orders_{size}", rows)
        case.load(f"customers_{size}", pa.table({"id": rows["customer"], "segment": rows["country"]}))
    # With its own interval, each view forms its own group, so no refresh does the work of another.
    for days, (view, query) in enumerate(STATE_VIEWS.items(), start=1):
        case.create_view(f"{view}_{size}", query.format(size), f"{days} days")
    case.wait_for_files()


def state_rounds(
    case: Case, orders: WideOrders, sizes: dict[str, int], change_count: int, rounds: int
) -> Iterator[dict[str, Any]]:
    """Yields the costs by view and size. The sizes alternate, so that a change of the machine's speed affects both."""
    for number in range(rounds):
        costs: dict[str, Any] = {view: {} for view in STATE_VIEWS}
        for size, row_count in sizes.items():
            updates = orders.updates(change_count, row_count, change_count + number)
            case.load_in_turn(f"orders_{size}", updates, BATCH_ROWS)
            case.wait_for_files()
            for view in STATE_VIEWS:
                used = case.refresh_seconds(f"{view}_{size}")
                costs[view][size] = {"cpu_ms": 1000 * used, "rows": case.status(f"{view}_{size}")["rows_examined"]}
        yield costs


def measure_state(options: argparse.Namespace) -> dict[str, Any]:
    orders, sizes = WideOrders(), {"small": SMALL_ROWS, "large": options.state_rows}
    with new_case(1, options.limit_seconds) as case:
        for size, row_count in sizes.items():
            create_state(case, orders, size, row_count)
        # The first round of each count is a warm-up.
        runs = {
            str(count): list(state_rounds(case, orders, sizes, count, 1 + options.rounds))[1:]
            for count in CHANGE_COUNTS
        }
        for size in sizes:
            for view, query in STATE_VIEWS.items():
                case.check(f"{view}_{size}", query.format(size))
    return {"sizes": list(sizes.values()), "runs": runs}
