"""Views of `TUMBLE`, `HOP` and `SESSION`, and the watermarks that close them.

They have their own random generator, and no other view reads them, so they rarely change what else a seed draws.
"""

from dataclasses import dataclass, field
from datetime import datetime, timedelta

from .relations import Table, with_clause
from .times import HOUR

#: Punctual rows are within three hours of each other, and at most two hours ahead of the clock.
DELAY = 3 * HOUR
WATERMARK = "watermark for taken as taken - interval '3' hour"
#: Each hour has a longer pause between its rows, so an open session never delays expiry.
GAP = timedelta(minutes=15)
#: No window is longer.
SIZE_MAX = timedelta(minutes=90)

_EPOCH = "timestamptz '1970-01-01 00:00+00'"
#: By name: the call, and the same rows in plain SQL.
CALLS = {
    "tumbling": (
        "tumble({0}, taken, interval '1' hour)",
        f"(select *, time_bucket(interval 1 hour, taken, {_EPOCH}) as window_start, "
        "window_start + interval 1 hour as window_end from {0})",
    ),
    "hopping": (
        "hop({0}, taken, interval '30' minute, interval '90' minute)",
        f"(select *, time_bucket(interval 30 minute, taken, {_EPOCH}) - to_minutes(shift) as window_start, "
        "window_start + interval 90 minute as window_end from {0}, range(0, 90, 30) shifts(shift))",
    ),
    "sessions": (
        "session({0} partition by site, taken, interval '15' minute)",
        "(with firsts as (select distinct site, taken from {0} a where not exists (from {0} b "
        "where b.site is not distinct from a.site and b.taken < a.taken and b.taken >= a.taken - interval 15 minute)) "
        "select *, max(taken) over (partition by site, window_start) + interval 15 minute as window_end "
        "from (select *, (select max(taken) from firsts f where f.site is not distinct from r.site "
        "and f.taken <= r.taken) as window_start from {0} r))",
    ),
}
#: The quantities are so small that a sketch of them is exact.
_AGGREGATES = ["sum({})", "max({})", "count(distinct {})", "approx_quantile({}, 0.75)"]


@dataclass(eq=False)
class WindowView:
    name: str
    table: Table
    #: A key of `CALLS`.
    call: str
    aggregate: str
    is_final: bool
    is_partitioned: bool
    is_lagging: bool
    is_paused: bool = False
    #: The final results that a check has seen. They must never change.
    seen: list = field(default_factory=list)
    #: The watermark at the last check.
    watermark: datetime | None = None

    def query(self, is_plain=False):
        total = self.aggregate.format(self.table.quantity)
        if is_plain:
            total = total.replace("approx_quantile", "quantile_disc")
        return (
            f"select window_start as start, window_end as ended, site, count(*) as n, {total}::bigint as total "
            f"from {CALLS[self.call][is_plain].format(self.table.name)} group by window_start, window_end, site"
        )

    def definition(self, verb="create"):
        options = with_clause({"refresh_interval": "10 days" if self.is_lagging else "1 second"})
        start = f"{verb} materialized view {self.name}{' partitioned by (*)' * self.is_partitioned}{options}"
        return f"{start} as {self.query()}{' emit on window close' * self.is_final}"

    def is_closed(self, row, watermark):
        return row["ended"] < watermark if self.call == "sessions" else row["ended"] <= watermark

    def is_affected(self, row, time):
        """Whether a change at this time can affect the result `row`."""
        if self.call == "sessions":
            return row["start"] - GAP <= time <= row["ended"]
        return row["start"] <= time < row["ended"]


def draw_window_views(random, tables, views):
    """One view shows its open windows. Another has final results, unless a watermark would change a rollup's clock."""
    free = [table for table in tables if not any(each.is_rollup and table in each.sources for each in views)]
    drawn = []
    for name, candidates in (("open", tables), ("closed", free)):
        if candidates:
            call = random.choice(list(CALLS))
            drawn.append(
                WindowView(
                    f"{name}_{call}",
                    random.choice(candidates),
                    call,
                    random.choice(_AGGREGATES),
                    is_final=name == "closed",
                    is_partitioned=random.random() < 0.2,
                    is_lagging=random.random() < 0.3,
                )
            )
    return drawn
