"""The same statements in the dialect `postgresql` and in the default one, on one node."""

import itertools
import random
import statistics
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

import psycopg
from rig.cluster import Cluster
from rig.processes import ROOT

from .cells import Goal, column, markdown, ratio_row
from .results import Parts

ROWS, SECONDS = 2_000_000, 1.0
DIALECTS = ("postgresql", "duckdb")
GOAL = Goal("≤", 1.2, "×")
FILL = f"""insert into sales select i, 'shop ' || i % 100, i * 7919 % 50, i * 104729 % 100000 * 0.01,
    timestamptz '2026-01-01' + to_seconds(i), json_object('n', i % 1000, 'os', 'system ' || i % 7, 'list', [i, 2, 3])
    from range({ROWS}) t(i)"""
BY_HOUR = "select date_trunc('hour', taken) as hour, count(*) as n, sum(qty) as qty, avg(price) as price from {} group by 1"
#: In a statement, `{dialect}` stands for the session's dialect, and `{id}` for a random key.
STATEMENTS = {
    "Prepared lookup": "select shop, qty from sales where id = %s",
    "Lookup": "select shop, qty from sales where id = {id}",
    "Update by key": "update counters set n = n + 1 where id = {id}",
    "Insert of 1,000 rows": "insert into log values " + ", ".join(f"({n}, 'line {n}', '2026-01-01 10:00:00')" for n in range(1000)),
    "Range of times": "select count(*), sum(qty) from sales where taken >= '2026-01-10' and taken < date '2026-01-10' + 1",
    "Latest rows": "select id, shop from sales order by taken desc limit 10",
    "Sums and averages by hour": BY_HOUR.format("sales"),
    "Revenue by shop": "select shop, sum(price * qty), round(sum(price) / count(*), 2) from sales group by 1 order by 2 desc",
    "Integer division of each row": "select sum(id / 60) from sales",
    "Decimal division of each row by 100": "select sum(price / 100) from sales",
    "Decimal division of each row by 3": "select sum(price / 3) from sales",
    "A member of JSON": "select doc ->> 'os', count(*) from sales group by 1",
    "An array within JSON": "select count(doc -> 'list') from sales",
    "Building JSON": "select count(json_build_object('id', id, 'shop', shop, 'qty', qty)) from sales",
    "Rows by hour of the day": "select extract(hour from taken), count(*) from sales group by 1",
    "A regular expression": "select count(*) from sales where shop ~ '[1-3]7$'",
    "Refresh after 10,000 rows": "insert into events_{dialect} select * from sales where id < 10000; refresh materialized view hourly_{dialect}",
}

Session = psycopg.Connection[tuple[object, ...]]


def create_tables(sessions: dict[str, Session]) -> None:
    default = sessions["duckdb"]
    default.execute("create table sales (id bigint primary key, shop text, qty int, price numeric(10, 2), taken timestamptz, doc jsonb)")
    default.execute(FILL.encode())
    default.execute("create table counters (id bigint primary key, n bigint)")
    default.execute("insert into counters select id, 0 from sales")
    default.execute("create table log (id int, line text, taken timestamp)")
    for dialect, session in sessions.items():
        default.execute(f"create table events_{dialect} as from sales limit 0".encode())
        query = BY_HOUR.format(f"events_{dialect}")
        session.execute(f"create materialized view hourly_{dialect} with (refresh_interval = '1 hour') as {query}".encode())


def execution(session: Session, dialect: str, statement: str) -> Callable[[], object]:
    if "%s" in statement:
        return lambda: session.execute(statement.encode(), [random.randrange(ROWS)], prepare=True)
    texts = [statement.format(dialect=dialect, id=random.randrange(ROWS)) for _ in range(10_000 if "{id}" in statement else 1)]
    parts = itertools.cycle([each.encode() for each in text.split("; ")] for text in texts)
    return lambda: [session.execute(part, prepare=False) for part in next(parts)]


def milliseconds(executions: dict[str, Callable[[], object]]) -> dict[str, float]:
    """The median time of each side. The sides alternate, so that both meet the same state of the node."""
    times: dict[str, list[float]] = {dialect: [] for dialect in executions}
    end = time.monotonic() + 2 * SECONDS
    while time.monotonic() < end or len(times["duckdb"]) < 5:
        for dialect, execute in executions.items():
            began = time.perf_counter()
            execute()
            times[dialect].append(1000 * (time.perf_counter() - began))
    return {dialect: statistics.median(values) for dialect, values in times.items()}


def run(rounds: int) -> list[dict[str, dict[str, float]]]:
    """Returns the milliseconds of each statement in each dialect, by round."""
    with tempfile.TemporaryDirectory(dir=ROOT / "bench-results") as path, Cluster(Path(path), size=1) as cluster:
        url = f"postgresql://bench@{cluster.leader().endpoint}/marble"
        sessions = {each: psycopg.connect(url, options=f"-cmarble.dialect={each}", autocommit=True) for each in DIALECTS}
        create_tables(sessions)
        return [
            {
                title: milliseconds({dialect: execution(session, dialect, statement) for dialect, session in sessions.items()})
                for title, statement in STATEMENTS.items()
            }
            for _ in range(rounds)
        ]


def table(parts: Parts) -> str:
    runs = parts["dialect"]["runs"]
    rows = [ratio_row(title, column(runs, title, DIALECTS[0]), column(runs, title, DIALECTS[1]), GOAL) for title in STATEMENTS]
    return markdown(["Milliseconds", "`postgresql`", "`duckdb`", "Ratio", "Goal"], rows)
