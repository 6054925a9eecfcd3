"""The queries of views. `View.query` fills in the templates.

A relation's kind determines which shapes can read it:

* `table` and `rows` have the columns id, taken, site, amount and quantity. Each row of `rows` derives from one of a table.
* `buckets` is a rollup, with the columns start, site, n and total.
* `final` has the frozen buckets of a rollup.
* `sites` has the columns site and n.
* `other` ends a chain.
"""

from dataclasses import dataclass

ROWS = ("table", "rows")
HOURLY_BUCKETS = ["date_trunc('hour', {})", "time_bucket(interval 1 hour, {})", "time_bucket(interval 30 minutes, {})"]
DAILY_BUCKETS = ["date_trunc('day', {})", "time_bucket(interval 1 day, {})"]


@dataclass(frozen=True)
class Shape:
    name: str
    weight: int
    #: For each source, the kinds that it can have.
    reads: list
    kind: str
    template: str
    freeze_hours: int | None = None


_BUCKETS = "select {bucket} as start, site, count(*) as n, sum({amount})::bigint as total from {0} group by all"

SHAPES = [
    Shape("parsed", 5, [ROWS], "rows", "select id, taken, site, {amount} as amount, {quantity[0]} as quantity from {0}"),
    Shape(
        "filtered", 2, [ROWS], "rows",
        "select id, taken, site, amount, {quantity[0]} as quantity from {0} where id % {constant} <> 0",
    ),
    Shape(
        "merged", 1, [("table",), ("table",)], "rows",
        "select id, taken, site, amount, {quantity[0]} as quantity from {0} "
        "union all select id, taken, site, amount, {quantity[1]} from {1}",
    ),
    Shape("rollup", 6, [ROWS], "buckets", _BUCKETS, freeze_hours=2),
    Shape(
        "peaks", 2, [ROWS], "buckets",
        "select {bucket} as start, site, count(distinct {quantity[0]}) as n, max({amount}) as total from {0} group by all",
        freeze_hours=2,
    ),
    Shape(
        "coarser", 3, [("buckets",)], "buckets",
        "select {bucket} as start, site, sum(n)::bigint as n, sum(total)::bigint as total from {0} group by all",
        freeze_hours=4,
    ),
    Shape("final", 4, [("buckets",)], "final", "select * from {0} where start < now() - interval 30 hours"),
    Shape("windows", 1, [ROWS], "other", _BUCKETS),
    Shape(
        "totals", 2, [ROWS], "sites",
        "select site, count(*) as n, sum({amount})::bigint as total, min({quantity[0]}) as low from {0} group by site",
    ),
    Shape("priced", 2, [("table",)], "sites", "select site, sum({price})::bigint as n from {0} group by site"),
    Shape("overall", 3, [("buckets", "sites")], "other", "select sum(n)::bigint * {constant} as n from {0}"),
    Shape(
        "joined", 3, [ROWS, ("sites",)], "other",
        "select a.id, a.site, b.n from {0} a left join {1} b on a.site = b.site",
    ),
    Shape(
        "latest", 1, [ROWS], "other",
        "select id, site, taken from {0} "
        "qualify row_number() over (partition by site order by taken desc, id) <= {constant}",
    ),
    Shape(
        "recent", 1, [ROWS], "sites",
        "select site, count(*) as n from {0} where taken > now() - interval {constant} hours group by site",
    ),
    Shape(
        "guarded", 2, [ROWS], "other",
        "select id, case when try_cast(amount as int) is null then 'unknown' "
        "when taken + to_hours({amount}) > now() then 'open' else 'closed' end as state from {0}",
    ),
]  # fmt: skip
