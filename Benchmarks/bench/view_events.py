"""A table of events that is partitioned by user, and its views. The benchmarks `views` and `nodes` both use them."""

from dataclasses import dataclass

import numpy as np
import pyarrow as pa

from .view_case import Case

USERS, SHOPS = 200_000, 1000
CREATE_EVENTS = (
    "create table events (usr bigint, id bigint, taken timestamp, shop bigint, amount bigint, primary key (usr, id)) "
    "partitioned by (usr)"
)
CREATE_SHOPS = (
    "create table shops (id bigint primary key, region varchar)",
    f"insert into shops select range, 'region ' || range % 50 from range({SHOPS})",
)
TOTALS = "count(*) as n, sum(amount)::bigint as total from events group by all"
#: Counts of the parts that holders have computed, and of the refreshes that one node has computed after a failure.
COUNTERS = ("view_shard_refreshes_total", "view_shard_fallbacks_total")


@dataclass(frozen=True)
class Views:
    """The views of one load. They form one group."""

    title: str
    queries: tuple[str, ...] = ()
    is_partitioned: bool = False

    @property
    def by_name(self) -> dict[str, str]:
        return {f"view_{number}": query for number, query in enumerate(self.queries)}

    def create(self, case: Case, interval: str) -> None:
        for name, query in self.by_name.items():
            case.create_view(name, query, interval, self.is_partitioned)

    def refresh(self, case: Case) -> None:
        for name in self.by_name:
            case.refresh(name)

    def check(self, case: Case) -> None:
        for name, query in self.by_name.items():
            case.check(name, query)


def rollup(kind_count: int) -> str:
    return f"select time_bucket(interval 1 minute, taken) as minute, shop % {kind_count} as kind, {TOTALS}"


LOADS = {
    "none": Views("No view"),
    "rollup": Views("One rollup", (rollup(100),)),
    "twenty": Views("20 rollups", tuple(rollup(100 + number) for number in range(20))),
    "per-user": Views("Totals per user", (f"select usr, {TOTALS}",), is_partitioned=True),
    "enriched": Views(
        "Join with 1,000 shops",
        ("select usr, e.id, taken, amount, region from events e join shops s on shop = s.id",),
        is_partitioned=True,
    ),
    "latest": Views(
        "Latest event per user",
        ("from events qualify row_number() over (partition by usr order by id desc) = 1",),
        is_partitioned=True,
    ),
}


def events(number: int, row_count: int) -> pa.RecordBatch:
    """One of a series of equally large batches. A row has 40 bytes, and follows its predecessor by 10 µs."""
    random, ids = np.random.default_rng(number), row_count * number + np.arange(row_count)
    return pa.record_batch(
        {
            "usr": random.integers(0, USERS, row_count),
            "id": ids,
            "taken": pa.array(1_700_000_000_000_000 + 10 * ids, pa.timestamp("us")),
            "shop": random.integers(0, SHOPS, row_count),
            "amount": random.integers(0, 10**6, row_count),
        }
    )
