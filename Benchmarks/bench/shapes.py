"""Everyday statements on a shop's tables, on one node and on five, beside DuckDB on its own database file."""

import argparse
import datetime
import math
import statistics
import sys
import tempfile
import time
import warnings
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

import duckdb
import marbledb
import pyarrow as pa
from rig import placement
from rig.client import act
from rig.cluster import Cluster
from rig.process_tree import process_tree
from rig.processes import ROOT, wait_until

from . import sql, tables
from .cells import Goal, column, factor, markdown, measure_row, ratios, scaled
from .results import Parts

CPU_GOAL = Goal("≤", 2, "×")
#: 5 million bytes, rounded down.
TRAFFIC_GOAL_KIB = Goal("<", 4882)
CLUSTERS = {1: "one node", 5: "five nodes"}
CUSTOMERS = 20_000
#: A prime, which scatters consecutive orders among the customers.
CUSTOMER_STEP = 7919
#: The orders of the last day. They are written after the others have been compacted, so they stay in memory.
FRESH_ROWS = 4000
#: Followers apply a change, and holders end a scan, after the client has its result.
TAIL_SECONDS = 0.03
#: Protects the geometric mean from a sample that the subtraction of idle use has reduced to nothing.
LEAST_CPU_MS = 0.1
#: A busy machine must not cause an election during the load.
FLAGS = ["--election-timeout-ms", "4000"]
ORDER_COLUMNS = (
    "number bigint, customer integer, placed timestamptz, status varchar, total decimal(12, 2), coupon varchar"
)


@dataclass(frozen=True)
class Table:
    name: str
    columns: str
    key: str
    partition_key: str | None
    rows: str
    #: The rows that are written last.
    fresh: str = "false"


@dataclass(frozen=True)
class Shape:
    name: str
    #: `{run}` is the number of the run, so that a change finds other rows each time.
    text: str
    parameters: tuple[Any, ...] = ()


@dataclass(frozen=True)
class Sample:
    wall_ms: float
    cpu_ms: float
    traffic_bytes: float
    duckdb_wall_ms: float
    duckdb_cpu_ms: float


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--orders", type=int, default=3_000_000, help="the number of rows in each large table")
    parser.add_argument("--clusters", type=int, nargs="+", choices=(1, 5), default=[1, 5], help="the numbers of nodes")
    parser.add_argument("--matching", default="", metavar="TEXT", help="only the statements with this text in the name")


def shop(count: int, now: datetime.datetime) -> list[Table]:
    """No order is between half a day and two days old, so the last day has the same orders throughout a run."""
    old = count - FRESH_ROWS
    age = f"case when i < {old} then 172800 + ({old} - i) * 10 else ({count} - i) * 10 end"
    orders = f"""
        select i as number, (i * {CUSTOMER_STEP} % {CUSTOMERS})::integer as customer,
            timestamptz '{now}' - to_seconds({age}) as placed,
            ['paid', 'packed', 'shipped', 'delivered', 'returned'][1 + (hash(i + 1) % 5)::integer] as status,
            (hash(i + 2) % 50000 / 100)::decimal(12, 2) as total,
            case when i % 40 = 0 then 'SAVE-' || i // 40 % 5000 end as coupon
        from range({count}) numbers(i)"""
    customers = f"""
        select i::integer as customer, 'customer' || i || '@example.org' as email, 'town ' || i // 8 as town
        from range({CUSTOMERS}) numbers(i)"""
    refunds = f"select {count // 3} + i * 7 as number, (i // 20)::integer as claim from range(2000) numbers(i)"
    fresh = f"number >= {old}"
    return [
        Table("orders", ORDER_COLUMNS, "number", "number", orders, fresh),
        Table("history", ORDER_COLUMNS, "customer, number", "customer", orders, fresh),
        Table("audit", ORDER_COLUMNS, "", "*", orders, fresh),
        Table("customers", "customer integer, email varchar, town varchar", "customer", None, customers),
        Table("refunds", "number bigint, claim integer", "number", None, refunds),
    ]


def shapes(count: int, now: datetime.datetime) -> list[Shape]:
    middle, since = count // 2, now - datetime.timedelta(days=1)
    day = (now - datetime.timedelta(days=4)).date()
    revenue = "select count(*), sum(total) from"
    last_day = "placed >= now() - interval 1 day"
    listed = ", ".join(str(middle + each * 5) for each in range(2000))
    pairs = ", ".join(f"({each * CUSTOMER_STEP % CUSTOMERS}, {each})" for each in range(middle, middle + 100))
    corrections = f"select {middle} + {{run}} * 500 + i as number, (i / 4)::decimal(12, 2) as total from range(200) t(i)"
    return [
        Shape("last day, from the clock", f"{revenue} orders where {last_day}"),
        Shape("last day, parameter", f"{revenue} orders where placed >= ?", (since,)),
        Shape("last day, view", f"{revenue} kept_orders where {last_day}"),
        Shape("last day, no primary key", f"{revenue} audit where {last_day}"),
        Shape("last day, composite key", f"{revenue} history where {last_day}"),
        Shape("one day, cast to date", f"{revenue} orders where placed::date = date '{day}'"),
        Shape(
            "one day by hour",
            f"select hour(placed), sum(total) from orders where date_trunc('day', placed) = '{day}' group by all",
        ),
        Shape(
            "two periods, one CTE",
            f"""with sales as not materialized (select placed, total from orders)
            select (select sum(total) from sales where {last_day}),
                (select sum(total) from sales where placed >= '{day}' and placed < date '{day}' + 1)""",
        ),
        Shape("one order", "select * from orders where number = ?", (middle,)),
        Shape("one order, view", f"select * from kept_orders where number = {middle}"),
        Shape("two ranges", f"{revenue} orders where number < 100 or number between {middle} and {middle + 100}"),
        Shape("2,000 keys", f"{revenue} orders where number in ({listed})"),
        Shape("100 composite keys", f"{revenue} history where (customer, number) in ({pairs})"),
        Shape("indexed value, view", "select number, total from kept_orders where coupon = 'SAVE-77'"),
        Shape("orders of a town", f"{revenue} history join customers using (customer) where town = 'town 300'"),
        Shape("orders of a claim", "select o.* from refunds join orders o using (number) where claim = 12"),
        Shape("EXISTS, 2,000 keys", f"{revenue} orders o where exists (from refunds r where r.number = o.number)"),
        Shape("newest orders", "select * from orders order by placed desc limit 20"),
        Shape("largest orders", "select number, total from orders order by total desc, number limit 20"),
        Shape("previous page", f"select * from orders where number < {middle} order by number desc limit 25"),
        Shape("a customer's last orders", "select * from history where customer = 4321 order by number desc limit 5"),
        Shape("first and last order", "select min(placed), max(placed), max(number) from orders"),
        Shape("statuses", "select distinct status from orders"),
        Shape("revenue by status", "select status, count(*), sum(total), avg(total) from orders group by status"),
        Shape("best customers", "select customer, sum(total) from history group by 1 order by 2 desc, 1 limit 10"),
        Shape("unselective pattern", f"{revenue} orders where status like '%ed' and total * 2 > 700"),
        Shape(
            "UPDATE FROM, 20 rows",
            "update orders set status = 'returned' from refunds r where orders.number = r.number and claim = {run}",
        ),
        Shape(
            "DELETE USING, 20 rows",
            "delete from orders using refunds r where orders.number = r.number and claim = 99 - {run}",
        ),
        Shape(
            "MERGE, 200 rows",
            f"""merge into orders using ({corrections}) c on orders.number = c.number
            when matched then update set total = c.total
            when not matched then insert (number, total) values (c.number, c.total)""",
        ),
        Shape(
            "ON CONFLICT, 200 rows",
            f"""insert into orders (number, total) {corrections}
            on conflict (number) do update set total = excluded.total + 1""",
        ),
    ]


def duckdb_text(shape: Shape) -> str:
    """DuckDB's tables have no index, which `ON CONFLICT` requires. All of that statement's keys exist."""
    if "on conflict" not in shape.text:
        return shape.text
    source = shape.text[shape.text.index("select") : shape.text.index("on conflict")]
    return f"update orders set total = c.total + 1 from ({source}) c where orders.number = c.number"


class Meter:
    """The CPU time of the nodes and their SQL processes, and the bytes between the nodes."""

    def __init__(self, cluster: Cluster) -> None:
        self.nodes = cluster.nodes
        self.find_processes()
        self.idle_cores = min(self.cores_in_use() for _ in range(4))

    def find_processes(self) -> None:
        self.pids = [pid for node in self.nodes if node.process for pid in process_tree(node.process.pid)]

    def cpu_seconds(self) -> float:
        # Linux's ID of a process's CPU clock, as from clock_getcpuclockid(3). /proc counts only ticks of 10 ms.
        return sum(time.clock_gettime((~pid << 3) | 2) for pid in self.pids)

    def cores_in_use(self) -> float:
        began, used = time.perf_counter(), self.cpu_seconds()
        time.sleep(0.5)
        return (self.cpu_seconds() - used) / (time.perf_counter() - began)

    def traffic_bytes(self) -> float:
        if len(self.nodes) == 1:
            return 0
        metrics = (each for node in self.nodes for each in act(node, "metrics")["metrics"])
        return float(sum(each["value"] for each in metrics if "link_bytes_before_compression" in each["name"]))


def rows_of(result: pa.Table) -> list[tuple[Any, ...]]:
    columns = (each.cast(pa.int64()) if pa.types.is_timestamp(each.type) else each for each in result.columns)
    return list(zip(*(each.to_pylist() for each in columns), strict=True))


def agree(ours: pa.Table, theirs: pa.Table, is_ordered: bool) -> bool:
    found, expected = (rows_of(each) if is_ordered else sorted(rows_of(each), key=repr) for each in (ours, theirs))
    return ours.shape == theirs.shape and all(
        a == b or (isinstance(a, float) and isinstance(b, float) and math.isclose(a, b))
        for row, other in zip(found, expected, strict=True)
        for a, b in zip(row, other, strict=True)
    )


class Comparison:
    """A cluster and a DuckDB database with the same rows."""

    def __init__(self, cluster: Cluster, db: marbledb.Connection, peer: duckdb.DuckDBPyConnection) -> None:
        self.cluster, self.db, self.peer = cluster, db, peer

    def load(self, definitions: list[Table]) -> None:
        for table in definitions:
            key = f", primary key ({table.key})" if table.key else ""
            is_partitioned = table.partition_key and len(self.cluster.nodes) > 1
            partitioning = f" partitioned by ({table.partition_key})" if is_partitioned else ""
            self.db.sql(f"create table {table.name} ({table.columns}{key}){partitioning}")
            self.peer.execute(f"create table {table.name} as {table.rows} order by {table.key or 'number'}")
            self.copy(table, f"not ({table.fresh})")
            act(self.cluster.nodes[-1], "compact", {"table": table.name})
        self.db.sql("create index orders_by_coupon on orders (coupon)")
        self.rest()
        for table in definitions:
            self.copy(table, table.fresh)
        view = "create view kept_orders as select * from orders where status <> 'cancelled'"
        self.db.sql(view)
        self.peer.execute(view)
        self.peer.execute("checkpoint")
        self.rest()

    def copy(self, table: Table, condition: str) -> None:
        self.db.write(table.name, self.peer.sql(f"from {table.name} where {condition}").to_arrow_table())

    def rest(self) -> None:
        def are_indexed() -> bool:
            metrics = (each for node in self.cluster.nodes for each in act(node, "metrics")["metrics"])
            return not any(each["value"] for each in metrics if each["name"] == "table_index_files_pending")

        self.cluster.wait_applied()
        tables.rest(self.cluster)
        sql.settle(self.cluster)
        wait_until(are_indexed, 600, "the index is built")

    def sample(self, meter: Meter, shape: Shape, run: int) -> tuple[Sample, bool]:
        """One run on each side, and whether the results agree."""
        text, peer_text = (each.replace("{run}", str(run)) for each in (shape.text, duckdb_text(shape)))
        # A holder starts its SQL process when it first needs it.
        meter.find_processes()
        traffic = meter.traffic_bytes()
        began, used = time.perf_counter(), meter.cpu_seconds()
        ours = self.db.sql(text, shape.parameters)
        wall = time.perf_counter() - began
        time.sleep(TAIL_SECONDS)
        cpu = meter.cpu_seconds() - used - meter.idle_cores * (time.perf_counter() - began)
        traffic = meter.traffic_bytes() - traffic

        began, used = time.perf_counter(), time.process_time()
        theirs: pa.Table = self.peer.execute(peer_text, shape.parameters).to_arrow_table()
        peer_wall, peer_cpu = time.perf_counter() - began, time.process_time() - used
        sample = Sample(wall * 1e3, max(cpu * 1e3, LEAST_CPU_MS), traffic, peer_wall * 1e3, peer_cpu * 1e3)
        # A change returns its count in the first column.
        return sample, agree(ours.select(range(theirs.num_columns)), theirs, "order by" in text)

    def measure(self, meter: Meter, shape: Shape, rounds: int) -> dict[str, Any]:
        samples, agreements = zip(*(self.sample(meter, shape, run) for run in range(rounds + 1)), strict=True)
        runs = [asdict(each) for each in samples[1:]]
        return {"name": shape.name, "agrees": all(agreements), "runs": runs}

    def have_same_orders(self) -> bool:
        digest = "select count(*), sum(hash(number, customer, status, total) % 1000003) from orders"
        return agree(self.db.sql(digest), self.peer.sql(digest).to_arrow_table(), False)


def measure(folder: Path, size: int, options: argparse.Namespace) -> dict[str, Any]:
    now = datetime.datetime.now(datetime.UTC).replace(microsecond=0)
    with Cluster(folder / "cluster", size=min(size, 3), flags=FLAGS) as cluster:
        if size > 1:
            placement.distribute(cluster, size)
        with (
            marbledb.connect(cluster.nodes[-1].endpoint) as db,
            duckdb.connect(folder / "shop.duckdb", config={"autoinstall_known_extensions": False}) as peer,
        ):
            peer.execute("set TimeZone = 'UTC'; set enable_progress_bar = false")
            comparison = Comparison(cluster, db, peer)
            comparison.load(shop(options.orders, now))
            db.sql("select sum(total) from orders")
            meter = Meter(cluster)
            rows = []
            for shape in shapes(options.orders, now):
                if options.matching in shape.name:
                    rows.append(comparison.measure(meter, shape, options.rounds))
                    print(f"  {size} node(s): {shape.name}", file=sys.stderr)
            wrong = [each["name"] for each in rows if not each["agrees"]]
            wrong += [] if comparison.have_same_orders() else ["the table after the changes"]
    omissions = ["some statements"] if options.matching else []
    return {"rounds": options.rounds, "nodes": size, "statements": rows, "failures": wrong, "omissions": omissions}


def cpu_ratios(statement: dict[str, Any]) -> list[float]:
    return ratios(column(statement["runs"], "cpu_ms"), column(statement["runs"], "duckdb_cpu_ms"))


def traffic_kib(statement: dict[str, Any]) -> list[float]:
    return scaled(column(statement["runs"], "traffic_bytes"), 2**-10)


def table(parts: Parts) -> str:
    rows = []
    for name, part in parts.items():
        statements, is_single = part["statements"], part["nodes"] == 1
        means = [statistics.geometric_mean(each) for each in zip(*map(cpu_ratios, statements), strict=True)]
        title = f"CPU time on {name} relative to DuckDB, geometric mean of {len(statements)} statements"
        rows.append([title, factor(means), CPU_GOAL.cell(means) if is_single else ""])
        worst = max(statements, key=lambda each: statistics.median(cpu_ratios(each)))
        rows.append([f"Highest ratio on {name}: {worst['name']}", factor(cpu_ratios(worst)), ""])
        if not is_single:
            most = max(map(traffic_kib, statements), key=statistics.median)
            rows.append(measure_row(f"Most traffic of a statement between {name}, KiB", most, TRAFFIC_GOAL_KIB))
    return markdown(["Measure", "Result", "Goal"], rows)


def print_statements(report: dict[str, Any]) -> None:
    times = {"wall_ms": "ms", "cpu_ms": "CPU, ms", "duckdb_wall_ms": "DuckDB, ms", "duckdb_cpu_ms": "DuckDB's CPU, ms"}
    for name, part in report["parts"].items():
        rows = [
            [
                each["name"],
                *(f"{statistics.median(column(each['runs'], key)):.1f}" for key in times),
                factor(cpu_ratios(each)),
                f"{statistics.median(traffic_kib(each)):,.0f}",
            ]
            for each in part["statements"]
        ]
        print(markdown([f"Statement on {name}", *times.values(), "CPU ratio", "Between nodes, KiB"], rows), end="\n\n")


def run(options: argparse.Namespace) -> dict[str, Any]:
    """Returns one part for each cluster. Its `failures` are the statements whose results differ from DuckDB's."""
    if options.orders < 100_000:
        sys.exit("--orders must be at least 100000, so that every statement finds its rows")
    if not any(options.matching in each.name for each in shapes(options.orders, datetime.datetime.now(datetime.UTC))):
        sys.exit(f"no statement has {options.matching!r} in its name")
    warnings.filterwarnings("ignore", "Arrow output on a DB-API result")
    results = ROOT / "bench-results"
    results.mkdir(exist_ok=True)
    parts = {}
    for size in options.clusters:
        with tempfile.TemporaryDirectory(dir=results) as folder:
            parts[CLUSTERS[size]] = measure(Path(folder), size, options)
    return {"orders": options.orders, "parts": parts}
