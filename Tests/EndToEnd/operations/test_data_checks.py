"""Every section of docs/operations/data-checks.md runs as it stands, and finds the symptom that its case has planted.

The faults themselves are fixed, so a case writes the rows that the fault would have left, beside rows that are intact.
"""

import os
import re
import subprocess
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path

import psycopg
import pyarrow as pa
import pytest
from rig.client import act, create_table, drop_table
from rig.commands import at, marble
from rig.ingest import Ingest
from rig.kafka import Kafka
from rig.postgres import program
from rig.processes import ROOT, build_folder, wait_until
from rig.source_reports import report, store
from rig.sql import sql

pytestmark = pytest.mark.cluster(size=1, flags=["--connector-hosts", "127.0.0.1"])

PAGE = (ROOT / "docs/operations/data-checks.md").read_text()
SECTIONS = dict(re.findall(r"^### ([^\n]*)\n(.*?)(?=^##|\Z)", PAGE, re.MULTILINE | re.DOTALL))
BLOCK = re.compile(r"^```(\w+)\n(.*?)^```", re.MULTILINE | re.DOTALL)

ORDERS = "(1, 'ann', 10), (2, 'bob', 20)"
TOTALS = "create materialized view totals as select customer, sum(amount) as total from orders {} group by customer"
HOURS = "select date_trunc('hour', taken) as hour, count(*) as n from readings {} group by all"
ROLLUP = "create materialized view hourly with (freeze_after = '2 days') as " + HOURS.format("")
READINGS = "(1, '2024-05-01 00:30:00+00'), (3, '2024-05-01 02:30:00+00')"
LATE = "(2, '2024-05-01 01:30:00+00')"
LATE_HOUR = "2024-05-01 01:00:00+00"


def orders(name="orders", rows=ORDERS):
    return f"create table {name} as from (values {rows}) v(id, customer, amount)"


def readings(name="readings", rows=READINGS):
    return f"create table {name} as select id, taken::timestamptz as taken from (values {rows}) v(id, taken)"


def match(rows, patterns):
    return len(rows) == len(patterns) and all(map(fnmatchcase, rows, patterns))


class Operator:
    """Runs the page's blocks, with the test's addresses in place of those of the examples."""

    def __init__(self, cluster, db, directory, request):
        self.cluster, self.node, self.db, self.directory, self.request = cluster, cluster.nodes[0], db, directory, request
        self.addresses = {"/backups/shop": str(directory / "backups")}

    def sql(self, text):
        """The rows of the last statement, as `psql --no-align --tuples-only` prints them."""
        result = self.db.execute(text.encode()).set_result(-1).pgresult
        cells = [[result.get_value(row, column) or b"" for column in range(result.nfields)] for row in range(result.ntuples)]
        return sorted(b"|".join(row).decode() for row in cells)

    def shell(self, text):
        folders = [self.directory, build_folder(), Path(program("psql")).parent, os.environ["PATH"]]
        environment = os.environ | {"PATH": ":".join(map(str, folders)), "MARBLE_CONNECT": self.node.endpoint}
        done = subprocess.run(
            ["bash", "-e", "-o", "pipefail", "-c", text], cwd=self.directory, env=environment, capture_output=True, text=True, timeout=120, check=False
        )
        return f"{done.stdout}{done.stderr}exit {done.returncode}"

    def expect(self, block, expected):
        """A query's rows must match the shell patterns in `expected`, and a command's output must match that regular expression."""
        language, text = block
        for example, address in self.addresses.items():
            text = text.replace(example, address)
        if language == "sh":
            output = self.shell(text)
            assert re.search(expected, output, re.DOTALL), output
        elif isinstance(expected, Eventually):
            wait_until(lambda: match(self.sql(text), expected.rows), 60, f"{text} returns {expected.rows}")
        else:
            rows = self.sql(text)
            assert match(rows, expected), rows

    def write(self, name, text):
        path = self.directory / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(text)
        return path

    def postgres(self, name, *statements):
        """A new database, which stands for the page's database of that name."""
        database = self.request.getfixturevalue("server").create_database(f"checks_{self.directory.name}".lower())
        database.sql(*statements)
        self.addresses[f"postgresql://marble@db.example.com/{name}"] = database.url
        return database


@dataclass
class Eventually:
    """The rows that a query returns once the cluster's background work has finished."""

    rows: list


class Case:
    """`plant` has statements, and functions of the operator. `finds` has the result of each block before the repair.

    If the repair has a block, the last check must afterward return `repaired`.
    """

    def __init__(self, *plant, finds, repaired=()):
        self.plant, self.finds, self.repaired = plant, finds, list(repaired)


def backup(operator):
    marble("backup", operator.directory / "backups", *at(operator.node))


def exported_orders(operator):
    operator.write("orders.csv", "id,customer,amount\n1,ann,10\n2,bob,20\n")


def topic(operator):
    kafka = Kafka(brokers=None)
    operator.request.addfinalizer(lambda: kafka.__exit__())
    kafka.produce(kafka.create_topic("orders"), [b'{"id": 1}', b'{"id": 2}'])
    operator.addresses["broker.example.com:9092"] = kafka.brokers


def failed_refresh(operator):
    with pytest.raises(psycopg.Error, match="bad"):
        operator.sql("refresh materialized view failing")


def sink_of_totals(operator):
    act(operator.node, "hold_changes", {"name": "feed", "table": "totals"})
    act(operator.node, "write_tables", {"positions": [{"name": "feed.sink_status", "value": report(kind="kafka")}]})


def stopped_table(operator):
    problem = {"kind": "stopped_table", "table": "orders", "message": "the remedy"}
    store(operator.node, {"shop": report(problems=[problem]), "intact": report()})
    operator.request.addfinalizer(lambda: store(operator.node, {}))


def diverged_source(operator):
    """Drops a partition while the source is stopped, which leaves its rows in the target."""
    database = operator.postgres(
        "shop",
        "create table orders (id int primary key) partition by list (id)",
        "create table kept partition of orders for values in (1); create table dropped partition of orders for values in (2)",
        "insert into orders values (1), (2)",
        "create publication shop for table orders with (publish_via_partition_root = true)",
    )
    arguments = ("postgres", database.url, "--publication", "shop")
    operator.request.addfinalizer(lambda: marble("ingest", *arguments, "--name", "shop", "--remove", *at(operator.node)))
    with Ingest(operator.cluster, "shop", *arguments) as source:
        source.wait_state("following")
        source.stop()
    database.sql("drop table dropped")


def sink_target(operator):
    operator.postgres(
        "app",
        "create schema reports; create table reports.totals (customer text, total int, note text); create index by_total on reports.totals (total)",
        "insert into reports.totals values ('ann', 10, 'kept'), ('eve', 5, 'original')",
        "create table reports.totals_before as table reports.totals; update reports.totals set note = 'overwritten' where customer = 'eve'",
    )


def damage_in_the_log(operator):
    operator.write("journalctl", "#!/bin/sh\necho ready; echo scrubbing found a damaged file\n").chmod(0o755)


def twin_columns(operator):
    create_table(operator.node, "twins", pa.schema({"t": pa.int32(), "T": pa.int32()}))


def twin_table(operator):
    create_table(operator.node, "Orders", pa.schema({"id": pa.int32()}))


def misread_literal(operator):
    """Flight stores a literal as it is written, as 0.5.0 did for all clients."""
    sql(operator.node, r"create table blobs (b bytea check (b <> '\x00ff'))")
    operator.write("migrations/1.sql", r"create table a as select '\x00ff' as b;" + "\nselect 1;\nselect '0044-03-15 BC';\n")


def local_times(operator):
    create_table(operator.node, "readings", pa.schema({"id": pa.int32(), "taken": pa.timestamp("us", "America/New_York")}))


def dbt_project(operator):
    operator.write("models/weeks.sql", "select {{ dbt.datediff('a', 'b', 'week') }}")
    operator.write("models/days.sql", "select {{ dbt.datediff('a', 'b', 'day') }}")
    operator.write("seeds/rates.csv", "rate\n0.1\n")


CHANGED = orders(rows="(1, 'ann', 10), (2, 'bob', 99)")
EXTRA = orders(rows=ORDERS + ", (3, 'eve', 30)")
MISSING = orders(rows="(1, 'ann', 10)")
ORIGIN, BEFORE = orders("orders_origin"), orders("orders_before")
DIFFERENCES = ["extra|2|bob|99", "missing|2|bob|20"]
REPORTED_TABLE = Case(stopped_table, finds=[["shop|stopped*orders*the remedy"]])
VERIFIED_SOURCE = Case(diverged_source, finds=["orders.*differ.*exit 1"])
SUCCESS = "exit 0$"

CASES = {
    "Copy from a backup": Case(orders(), backup, finds=["orders_before.*exit 0"]),
    "Copy from the origin": Case(orders(), exported_orders, finds=["2 rows.*exit 0"]),
    "Copy from a Kafka topic": Case(topic, finds=[[], Eventually(["2"]), []]),
    "Outdated exports and sinks of a failed view": Case(
        orders(),
        TOTALS.format(""),
        "create materialized view failing as select id, if(id = 3, error('bad'), 1) as n from orders",
        "insert into orders values (3, 'eve', 30)",
        failed_refresh,
        finds=[Eventually(["failing|*"])],
    ),
    "Wrong buckets at a clock change": Case(
        readings(rows="(1, '2024-11-03 03:30:00+00'), (2, '2024-11-03 06:30:00+00'), (3, '2024-11-03 06:40:00+00')"),
        "set TimeZone = 'America/New_York'",
        "create materialized view hourly as " + HOURS.format("where id <> 3"),
        finds=[["2024-11-03 01:00:00-05|1|2"]],
    ),
    "Rollup buckets lost at a truncation": Case(readings(), ROLLUP, f"insert into readings values {LATE}", finds=[[f"{LATE_HOUR}|2024-05-01 02:00:00+00"]]),
    "Incomplete buckets presented as final": Case(
        readings(),
        "create materialized view hourly as " + HOURS.format(""),
        "create materialized view closed with (refresh = 'full') as from hourly where hour < now() - interval 3 day",
        "create table hourly_delivered as select hour, if(hour(hour) = 2, 0, n) as n from hourly",
        finds=[["closed|hourly"], ["2024-05-01 02:00:00+00|0|1"]],
    ),
    "Local times ignored by a rollup": Case(
        readings(), ROLLUP, f"insert into readings values {LATE}", "refresh materialized view hourly", finds=[Eventually(["hourly|2024-05-01 01:30:00+00|*"])]
    ),
    "Rows missed by an appending sink": Case(
        orders(), TOTALS.format(""), sink_of_totals, ORIGIN, orders("orders_delivered", "(1, 'ann', 10)"), finds=[["feed|totals"], ["2|bob|20"]]
    ),
    "Expired rows repeated by an appending sink": Case(orders("orders_delivered", ORDERS + ", (2, 'bob', 20)"), finds=[["2|2"]]),
    "Expired rows subtracted twice": Case(orders(), TOTALS.format("where id <> 2"), finds=[["bob||20"]]),
    "Views and sinks of a table that was swapped out": REPORTED_TABLE,
    "A table overwritten by its own sink": REPORTED_TABLE,
    "Rows of a dropped upstream partition": VERIFIED_SOURCE,
    "Deletes and messages missed by a Kafka source": Case(CHANGED, ORIGIN, finds=[DIFFERENCES]),
    "Indexes lost in a PostgreSQL sink's target": Case(sink_target, finds=["by_total.*Column privileges.*exit 0"]),
    "Values changed in a PostgreSQL sink's target": Case(
        orders(), TOTALS.format(""), sink_target, finds=[SUCCESS, ["extra|eve|5", "missing|bob|20"], r"eve +\| original \| overwritten\n\(1 row\)"]
    ),
    "JSON numbers stored as strings": Case("create table calls as from (values (null), ('9.5'), ('3')) v(ms)", finds=[["2|2"]]),
    "Damaged values copied by an update": Case(damage_in_the_log, CHANGED, BEFORE, finds=["^scrubbing found", ["2|bob|bob|20|99"]]),
    "Rows lost by a recovery": Case(
        orders(rows="(1, 'ann', 9)"),
        BEFORE,
        finds=[["extra|1|ann|9", "missing|1|ann|10", "missing|2|bob|20"]],
        repaired=["extra|1|ann|9", "missing|1|ann|10"],
    ),
    "DDL repeated by a retry": Case(orders(rows="(1, 'ann', 1000), (2, 'bob', 200000)"), BEFORE, finds=[["2|200000|2000"]]),
    "Writes dropped or repeated by a session": Case(CHANGED, ORIGIN, finds=[DIFFERENCES]),
    "The wrong column altered": Case(twin_columns, CHANGED, ORIGIN, finds=[["twins|T_1"], ["2|99|20"]]),
    "Misread literals in definitions": Case(orders(), misread_literal, finds=[["blobs|*"], "^migrations/1.sql:1:[^\n]*\nmigrations/1.sql:3:.*exit 0"]),
    "Rows missed by a rollup on a view": Case(
        readings(), "create table hourly as " + HOURS.format(""), readings("readings_origin", f"{READINGS}, {LATE}"), finds=[[f"{LATE_HOUR}||1"]]
    ),
    "Views with an aliased table function": Case(
        orders(), TOTALS.format(""), "create materialized view spread as select id, range from orders, range(3) g", finds=[["spread"]]
    ),
    "Partial transactions after an ADBC reconnect": Case(CHANGED, BEFORE, "create table order_lines as select 1 as order_id", finds=[["2"], DIFFERENCES]),
    "Changes kept by a rollback": Case(EXTRA, ORIGIN, finds=[["3|eve|30"]]),
    "Rows expired early": Case(
        readings("readings_before", "(1, now()), (2, now() - interval 29 day), (3, now() - interval 31 day)"),
        "create table readings as from readings_before where id = 1",
        finds=[["2"]],
    ),
    "Diverged PostgreSQL sources": VERIFIED_SOURCE,
    "Debezium's deletes lost": Case(EXTRA, ORIGIN, finds=[["3"]]),
    "Identities regenerated by an upsert": Case(
        "create table customers (email varchar primary key, id int generated by default as identity)",
        "insert into customers values ('ann', 1), ('bob', 7)",
        "create table customers_before as from (values ('ann', 1), ('bob', 2)) v(email, id)",
        finds=[["bob|2|7"]],
    ),
    "Identities repeated after an import": Case("create table customers as from (values (1), (2), (1)) v(id)", finds=[["1|3"]]),
    "Options lost to a misspelled metadata key": Case(
        orders(), "create table logs (taken timestamptz primary key) with (retention = '1 day', retention_column = 'taken')", finds=[["orders"], ["main|orders"]]
    ),
    "Files imported twice": Case(orders(rows=ORDERS + ", (2, 'bob', 20)"), finds=[["2|bob|20|2"]]),
    "Tables whose names differ only in case": Case(orders(), ORIGIN, twin_table, finds=[["Orders and orders"]]),
    "Infinite dates made finite": Case(
        "create table contracts as from (values (1, timestamp 'infinity'), (2, '2024-01-01'), (3, '294246-01-01')) v(id, ends)", finds=[["3"]]
    ),
    "Times converted in the machine's zone": Case(
        local_times,
        "insert into readings values (1, '2024-05-01 00:30:00+00'), (3, '2024-05-01 02:30:00 America/New_York')",
        readings("readings_origin"),
        finds=["tz=America/New_York.*exit 0", ["3|04:00:00"]],
    ),
    "Files misread by an import": Case(
        """create table invoices as select date '2024-05-03' as due, '9.5' as amount, 1 as "2024-01-02" """, finds=[["3|1|1"], ["invoices|2024-01-02"]]
    ),
    "Rows lost by `write_tables`": Case(MISSING, ORIGIN, finds=[["2"]]),
    "Missed conflicts": Case(orders(), "create table accounts as from (values ('ann', 10), ('bob', 5)) v(customer, balance)", finds=[["bob|5|20"]]),
    "Wrong defaults from an open stream": Case(
        readings(rows=READINGS + ", (4, '2024-05-01 02:30:00+00')"),
        orders(rows=ORDERS + ", (3, null, 1), (4, 'eve', -1)"),
        finds=[["2024-05-01 02:30:00+00|2"], ["3", "4"]],
    ),
    "Rows missed by a filtered subscription": Case(EXTRA, orders("orders_delivered", "(2, 'bob', 20)"), finds=[["3"]]),
    "Wrong values from JDBC": Case(readings(rows=READINGS + ", (4, '1970-01-20 20:00:00+00')"), CHANGED, ORIGIN, finds=[["4"], ["2|99|20"]]),
    "Values altered by `executemany`": Case(
        """create table calls as from (values (1, '{"a":1}'), (2, '{"a":null,"b":2}')) v(id, details)""",
        """create table calls_origin as from (values (1, '{"a": 1}'), (2, '{"b":2}')) v(id, details)""",
        finds=[['2|{"a":null,"b":2}|{"b":2}']],
    ),
    "Times and indexes lost by Python's `write`": Case(
        "create table readings as select '2024-05-01 00:30:00.000001'::timestamp_ns as taken", finds=[["1|0|1"], ["taken"]]
    ),
    "Decimals rounded by SQLAlchemy": Case("create table invoices (amount decimal(18, 3), tax decimal(9, 2))", finds=[["invoices|amount"]]),
    "Keys created without identities": Case(
        "create table orders (id int primary key)", "create table customers (id int generated by default as identity primary key)", finds=[["orders"]]
    ),
    "Named types used without a grant": Case(
        "create type mood as enum ('calm')", "create table people (id int, mood mood)", finds=[["main|people|mood"]]
    ),
    "Wrong results from dbt": Case(dbt_project, finds=["^models/weeks.sql\nseeds/rates.csv\nexit 0"]),
    "Statements applied twice by the Swift client": Case(CHANGED, ORIGIN, finds=[["2|bob|99"]]),
    "Incomplete imports": Case(MISSING, ORIGIN, finds=[["1"]], repaired=["0"]),
    "Table options without an effect": Case(readings(rows="(1, now()), (2, now() - interval 40 day)"), finds=[["1"]]),
}
#: Sections with the same case and the same blocks run once.
DISTINCT = {(CASES.get(heading), *BLOCK.findall(text)): heading for heading, text in SECTIONS.items()}


@pytest.fixture
def operator(cluster, tmp_path, request):
    """Leaves the node empty, because the sections use the same names."""
    node = cluster.nodes[0]
    with psycopg.connect(f"postgresql://marble@{node.endpoint}/marble", autocommit=True, prepare_threshold=None) as db:
        operator = Operator(cluster, db, tmp_path, request)
        yield operator
        for view in operator.sql("select view from marble.materialized_views"):
            operator.sql(f"drop materialized view if exists {view} cascade")
    for table in act(node, "tables")["tables"]:
        drop_table(node, table["name"])


def test_every_check_says_who_is_affected_and_has_a_query_or_command_and_a_repair():
    assert list(SECTIONS) == list(CASES)
    for heading, text in SECTIONS.items():
        if not heading.startswith("Copy from"):
            assert re.match(r"\s*\*\*Affected:\*\* .*^```(sql|sh)\n.*^\*\*Repair:\*\* ", text, re.MULTILINE | re.DOTALL), heading


@pytest.mark.parametrize("heading", DISTINCT.values(), ids=lambda heading: re.sub(r"\W+", "_", heading.lower()))
def test_check(operator, heading):
    case, (checks, _, repair) = CASES[heading], SECTIONS[heading].partition("**Repair:**")
    for step in case.plant:
        if callable(step):
            step(operator)
        else:
            operator.sql(step)
    checks, repairs = BLOCK.findall(checks), BLOCK.findall(repair)
    for block, expected in zip(checks, case.finds, strict=True):
        operator.expect(block, expected)
    for block in repairs:
        operator.expect(block, [])
    if repairs:
        operator.expect(checks[-1], case.repaired)
