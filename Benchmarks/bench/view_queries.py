"""The CPU time of a dashboard's queries on views, beside plain DuckDB with tables of the same rows."""

import argparse
import time
from collections.abc import Callable
from typing import Any

import duckdb
import psycopg

from .view_case import Failure, new_case, repeat

CREATE_SALES = (
    "create table sales as select i % 1000 as shop, (i - i % 1000)::bigint as moment, i * 7919 % 10007 as amount "
    "from generate_series(0::bigint, 199999) g(i)"
)
VIEWS = {
    "hourly": "select shop, (moment / 1000)::bigint as slot, count(*) as n, sum(amount)::bigint as total "
    "from sales group by 1, 2",
    "regions": "select shop % 50 as region, count(*) as n from sales group by 1",
}
INDEXES = ("create index by_shop on hourly (shop)", "create index by_slot on hourly (slot)")
QUERIES = {
    "One key": "select total from hourly where shop = {} and slot = 50",
    "A shop's last 20 slots": "select slot, total from hourly where shop = {} and slot > 100 order by slot desc limit 20",
    "A shop's sum": "select sum(n)::bigint, max(total) from hourly where shop = {}",
    "Top 10 of a slot": "select shop, total from hourly where slot = {} order by total desc, shop limit 10",
    "A view of 50 rows": "select region, n from regions where n > {} order by region",
}
EXECUTIONS, WARM_UPS = 100, 5

Session = psycopg.Connection[Any] | duckdb.DuckDBPyConnection


def query_cost(session: Session, clock: Callable[[], float], query: str) -> tuple[float, list[Any]]:
    """The CPU milliseconds per execution, and all results. Each execution has another constant."""
    for number in range(WARM_UPS):
        session.execute(query.format(EXECUTIONS + number)).fetchall()
    began = clock()
    results = [session.execute(query.format(number)).fetchall() for number in range(EXECUTIONS)]
    return 1000 * (clock() - began) / EXECUTIONS, results


def measure_round(options: argparse.Namespace) -> dict[str, Any]:
    costs = {}
    with new_case(1, options.limit_seconds) as case, duckdb.connect(config={"threads": 1}) as plain:
        case.execute(CREATE_SALES)
        plain.execute(CREATE_SALES)
        for view, query in VIEWS.items():
            case.create_view(view, query)
            plain.execute(f"create table {view} as {query}")
        for text in INDEXES:
            case.execute(text)
        case.wait_for_files()
        url = f"postgresql://{case.cluster.nodes[0].endpoint}/marble"
        with psycopg.connect(url, autocommit=True, prepare_threshold=None) as session:
            for title, query in QUERIES.items():
                ours, found = query_cost(session, case.cpu_seconds, query)
                theirs, expected = query_cost(plain, time.thread_time, query)
                if found != expected:
                    raise Failure(f"the results of `{query}` differ from DuckDB's")
                costs[title] = {"marble": ours, "duckdb": theirs}
    return costs


def run(options: argparse.Namespace) -> dict[str, Any]:
    return {"runs": repeat(measure_round, options)}
