"""A statement examines, fetches and conflicts on only the rows that it needs. In-process DuckDB has the right results."""

import contextlib
import datetime as dt
import json
import os
from collections import Counter
from dataclasses import dataclass
from pathlib import Path

import adbc_driver_flightsql.dbapi as adbc
import duckdb
import numpy as np
import pyarrow as pa
import pytest
from rig import placement
from rig.client import act, keyed, write
from rig.cluster import Cluster
from rig.shards import partitioned
from rig.sql import REFUSED, begin, query, sql
from rig.table_files import compact, wait_written

LIBRARY = Path(os.environ["MARBLE_SQL_LIBRARY_PATH"])
HOOKS = "libmarble-duckdb-scans.so"
ROWS, RECENT = 500_000, 1000
#: Scans skip whole batches of up to 65,536 rows, and a short range can cross into a second batch.
TWO_BATCHES = 2 * 65_536
#: Less than a tenth of one 8-byte column of the remote shards.
FEW_BYTES = 100_000

NOW = dt.datetime.now(dt.UTC).replace(microsecond=0)
#: No row is between one hour and two days old, so the last day has the same rows throughout the run.
YESTERDAY = NOW - dt.timedelta(days=1)
EARLIER_DAY = (NOW - dt.timedelta(days=9)).date()
SUM = "select count(*), sum(value) from"
LAST_DAY = "time > now() - interval 1 day"


def events():
    """Rows in time order. `code` is scattered, so that no batch's bounds exclude a value."""
    ids = np.arange(ROWS)
    age = np.where(ids < ROWS - RECENT, 2 * 86_400 + (ROWS - ids) * 10, ROWS - ids)
    return pa.table(
        {
            "id": ids,
            "device": (ids * 7 % 1000).astype("int32"),
            "time": pa.array((int(NOW.timestamp()) - age) * 10**6, pa.timestamp("us", "UTC")),
            "kind": pa.array([f"kind-{each}" for each in range(8)]).take(ids % 8),
            "code": ids * 7919 % 1_000_003,
            "value": ids * 31 % 4001 / 4,
        }
    )


def load(run, store):
    """Creates the tables with `store(name, rows, key)`, and the other objects with `run(statement)`."""
    rows = events()
    store("events", rows, ["id"])
    store("readings", rows.select(["device", "time", "value"]), ["device", "time"])
    # The ten events of a batch are spread over the whole table.
    run("create table alerts (event bigint primary key, batch int)")
    run("insert into alerts select range * 100, range % 500 from range(5000)")
    run("create view all_events as select * from events")


def load_node(node, is_partitioned=False):
    def store(name, rows, key):
        schema = keyed(rows.schema, *key)
        schema = partitioned(schema, key[0]) if is_partitioned else schema
        write(node, name, rows.replace_schema_metadata(schema.metadata).to_batches(25_000))

    load(lambda statement: sql(node, statement), store)


@dataclass(frozen=True)
class Scans:
    """The sum of a statement's scans of `events` and `readings`."""

    paths: set[str]
    rows: int
    bytes: int
    paragraphs: list[dict[str, str]]

    @classmethod
    def of(cls, explanation):
        (plan,) = explanation["explain_value"].to_pylist()
        text = plan[plan.find("\nTable: ") :]
        every = [dict(line.split(": ", 1) for line in each.splitlines() if ": " in line) for each in text.split("\n\n")]
        large = [each for each in every if each.get("Table") in ("events", "readings")]
        return cls(
            {each["Access path"] for each in large},
            sum(int(each["Rows examined"]) for each in large),
            sum(int(each["Bytes from other nodes"]) for each in large),
            large,
        )


def scans(node, statement, *params):
    return Scans.of(query(node, f"explain analyze {statement}", *params))


def values(result):
    """The rows in their order, with timestamps as integers."""
    columns = [each.cast(pa.int64()) if pa.types.is_timestamp(each.type) else each for each in result.columns]
    return list(zip(*(each.to_pylist() for each in columns), strict=True))


def compare(node, peer, statement, *params):
    ours, theirs = values(query(node, statement, *params)), values(peer.sql(statement, params=params).to_arrow_table())
    order = list if "order by" in statement else sorted
    assert theirs and theirs != [(0, None)]
    assert order(ours) == order(theirs)


def checked(node, peer, statement, *params):
    """The scans of a query, whose result must be DuckDB's."""
    compare(node, peer, statement, *params)
    return scans(node, statement, *params)


@pytest.fixture(scope="module")
def peer():
    with duckdb.connect(config={"threads": 1}) as connection:
        connection.execute("set TimeZone = 'UTC'")
        load(connection.execute, lambda name, rows, _: connection.from_arrow(rows).create(name))
        yield connection


@pytest.fixture(scope="module")
def single(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("single"), size=1) as running:
        yield running


@pytest.fixture(scope="module")
def any_node(single):
    """A node with any version of DuckDB. No test commits a change to its `events` or `readings`."""
    load_node(single.nodes[0])
    sql(single.nodes[0], "create index by_code on events (code)")
    wait_written(single)
    return single.nodes[0]


@pytest.fixture(scope="module")
def hooks(single):
    """Only the version is checked: with the tested DuckDB, missing hooks must fail the tests."""
    if sql(single.nodes[0], "select version() like 'v1.%'") == [(True,)]:
        pytest.skip("DuckDB 1 has no scan hooks")


@pytest.fixture(scope="module")
def node(hooks, any_node):
    return any_node


# Queries


def test_a_full_scan_reports_every_row(any_node, peer):
    (scan,) = checked(any_node, peer, f"{SUM} events").paragraphs
    assert (scan["Access path"], scan["Filter"], scan["Rows examined"]) == ("scan", "none", str(ROWS))
    assert (scan["Files skipped"], scan["Bytes from other nodes"]) == ("0", "0")


def test_a_plan_in_json_has_the_scans_as_a_member(any_node):
    ((_, plan),) = sql(any_node, "explain (analyze, format json) select * from events where id = 5")
    assert "Rows examined: 1\n" in json.loads(plan)["scans"]


RANGES = {
    "now() - interval": f"{SUM} events where {LAST_DAY}",
    "ISO text": f"{SUM} events where time > '{YESTERDAY:%FT%TZ}'",
    "ISO text with an offset": f"{SUM} events where time > '{YESTERDAY:%FT%T}+05:30'",
    "view": f"{SUM} all_events where {LAST_DAY}",
    "CTE": f"with e as (select * from events) {SUM} e where {LAST_DAY}",
    "subquery": f"{SUM} (select time as t, value from events) where t > now() - interval 1 day",
    "second key column": f"{SUM} readings where {LAST_DAY}",
    "date_trunc": f"{SUM} events where date_trunc('day', time) = '{EARLIER_DAY}'",
    "cast to date": f"{SUM} events where time::date = '{EARLIER_DAY}'",
    "time_bucket": f"{SUM} events where time_bucket(interval 1 hour, time) = '{EARLIER_DAY} 03:00'",
    "date_trunc in a list": f"{SUM} events where date_trunc('day', time) in ('{EARLIER_DAY}', '2001-01-01')",
    "age": f"{SUM} events where now() - time < interval 1 day",
    "column + interval": f"{SUM} events where time + interval 1 day > now()",
    "date_diff": f"{SUM} events where date_diff('minute', time, now()) < 600",
    "epoch": f"{SUM} events where epoch(time) > {YESTERDAY.timestamp()}",
    "epoch_ms": f"{SUM} events where epoch_ms(time) > {int(YESTERDAY.timestamp()) * 1000}",
    "AT TIME ZONE": f"{SUM} events where time at time zone 'Europe/Berlin' > '{YESTERDAY:%F %T}'",
    "row comparison": f"select * from events where (id, device) > ({ROWS - 100}, 0) order by id, device limit 20",
    "OR": f"{SUM} events where id < 10 or id > {ROWS - 10}",
    "scalar subquery": f"{SUM} events where id > (select max(id) - 10 from events)",
    "latest rows": "select * from events order by time desc limit 10",
    "latest rows of a kind": "select * from all_events where kind = 'kind-3' order by time desc limit 10",
    "two sort columns": "select * from events order by time desc, id limit 10",
    "offset": "select * from events order by id limit 10 offset 1000",
    "next page": "select * from events where id > 250000 order by id limit 50",
    "min and max": "select min(time), max(time), min(id), max(id), count(*) from events",
}


@pytest.mark.parametrize("name", RANGES)
def test_a_range_examines_only_its_batches(node, peer, name):
    assert checked(node, peer, RANGES[name]).rows <= TWO_BATCHES


def key_list(count, of=lambda key: key):
    return ", ".join(str(of(each * (ROWS // count))) for each in range(count))


#: A query, and the number of its keys.
LOOKUPS = {
    "view": ("select * from all_events where id = 77", 1),
    "CTE": ("with e as (select * from events) select * from e where id = 77", 1),
    "subquery": ("select * from (select id as k, value from events) where k = 77", 1),
    "OR": ("select * from events where id = 77 or id = 400000", 2),
    "UNION ALL": ("select * from events where id = 77 union all select * from events where id = 400000", 2),
    "ANY": ("select * from events where id = any([77, 200000, 400000])", 3),
    "join": ("select id, value from events join alerts on id = event where batch = 7", 10),
    "left join": ("select event, value from alerts left join events on id = event where batch = 7", 10),
    "join with VALUES": ("select * from events join (values (77), (400000), (-1), (null)) v(id) using (id)", 3),
    "IN (subquery)": ("select * from events where id in (select event from alerts where batch = 7)", 10),
    "EXISTS": ("select * from events where exists (from alerts where event = id and batch = 7)", 10),
    "65 keys": (f"{SUM} events where id in ({key_list(65)})", 65),
    "5,000 keys": (f"{SUM} events where id in ({key_list(5000)})", 5000),
    "65 join keys": (f"{SUM} events where id in (select range * 7000 from range(65))", 65),
    "1,000 join keys": (f"{SUM} events join alerts on id = event where batch < 100", 1000),
    # Each of the 65 keys is looked up in both tables.
    "composite join keys": (f"{SUM} readings join (select device, time from events where id in ({key_list(65)})) using (device, time)", 130),
}


@pytest.mark.parametrize("name", LOOKUPS)
def test_keys_are_looked_up(node, peer, name):
    statement, key_count = LOOKUPS[name]
    found = checked(node, peer, statement)
    assert found.paths == {"key lookup"}
    assert 0 < found.rows <= key_count


@pytest.mark.parametrize("spelling", ["IN", "OR"])
def test_composite_keys_are_looked_up(node, peer, spelling):
    keys = peer.sql("select device, time::varchar from events where id % 7001 = 0").fetchall()
    condition = {
        "IN": "(device, time) in (" + ", ".join(f"({device}, timestamptz '{time}')" for device, time in keys) + ")",
        "OR": " or ".join(f"(device = {device} and time = '{time}')" for device, time in keys),
    }[spelling]
    found = checked(node, peer, f"select * from readings where {condition}")
    assert (found.paths, found.rows) == ({"key lookup"}, len(keys))


@pytest.mark.parametrize(
    "codes", [key_list(1250, lambda key: key * 7919 % 1_000_003), "select range * 400 * 7919 % 1000003 from range(1250)"], ids=["list", "subquery"]
)
def test_many_indexed_values_are_looked_up(node, peer, codes):
    found = checked(node, peer, f"select * from events where code in ({codes})")
    assert (found.paths, found.rows) == ({"index lookup"}, 1250)


def test_a_join_on_many_scattered_values_finds_exactly_their_rows(node, peer):
    checked(node, peer, f"{SUM} events join alerts on code = event")
    checked(node, peer, f"{SUM} events where code in (select event from alerts)")


@pytest.mark.parametrize("stored", [["A", "N", "R"], ["", "a", None], ["é", "z"], ["fifteen letters", "a\0"]])
def test_string_statistics_cover_files_and_memory(single, any_node, table, stored):
    def add(texts):
        rows = pa.record_batch({"id": range(len(every), len(every) + len(texts)), "text": pa.array(texts, pa.string())})
        write(any_node, table, [rows.replace_schema_metadata(keyed(rows.schema, "id").metadata)])
        every.extend(texts)

    every = []
    add(stored * 10_000)
    act(any_node, "compact", {"table": table})
    wait_written(single)
    for text in [stored[0], "!", "zz", None, "€", "a text that is too long for statistics"]:
        add([text])
        assert dict(sql(any_node, f"select text, count(*) from {table} group by text")) == Counter(every)
        found = query(any_node, f"select count(*) from {table} where text is not distinct from ?", text)
        assert values(found) == [(every.count(text),)]


def test_most_keys_of_a_table_are_scanned(node, peer):
    assert checked(node, peer, f"{SUM} events where id in (select range from range({ROWS - 10}))").paths == {"scan"}


def test_parameters_of_a_ticket_narrow_a_scan(node, peer):
    assert checked(node, peer, f"{SUM} all_events where time > ?", f"{YESTERDAY:%FT%TZ}").rows <= TWO_BATCHES
    assert checked(node, peer, f"{SUM} events where time > now() - ?::interval", "1 day").rows <= TWO_BATCHES
    assert checked(node, peer, "select * from events where $1 is null or id = $1", 77).rows == 1


@pytest.mark.parametrize(
    ("condition", "parameter", "row_count", "examined_max"),
    [
        ("time > ?", YESTERDAY, RECENT, TWO_BATCHES),
        ("id = ?", 77, 1, 1),
        ("id = any(?::bigint[])", [77, 200_000, 400_000], 3, 3),
        ("id in (select unnest(?::bigint[]))", [77, 200_000, 400_000], 3, 3),
    ],
    ids=["timestamp", "key", "ANY", "unnest"],
)
def test_parameters_of_a_driver_narrow_a_scan(node, condition, parameter, row_count, examined_max):
    statement = f"select count(*) from all_events where {condition}"
    with adbc.connect(node.location, autocommit=True) as connection, connection.cursor() as cursor:
        cursor.execute(statement, [parameter])
        assert cursor.fetchall() == [(row_count,)]
        cursor.execute(f"explain analyze {statement}", [parameter])
        assert 0 < Scans.of(cursor.fetch_arrow_table()).rows <= examined_max


@pytest.fixture(scope="module")
def archived(single, node, peer):
    """A copy of `events` in table files, whose rows DuckDB filters instead of the node."""
    rows = events()
    write(node, "archived", rows.replace_schema_metadata(keyed(rows.schema, "id").metadata).to_batches(25_000))
    compact(single, "archived", ROWS)
    peer.execute("create view archived as from events")


def test_the_few_matches_of_many_scanned_chunks_arrive_in_few_batches(node, archived):
    result = query(node, "select id, kind from archived where value > 990")
    assert result.num_rows == np.count_nonzero(events()["value"].to_numpy() > 990)
    # Every chunk of 2,048 scanned rows has a match.
    assert len(result.to_batches()) < ROWS / 2048 / 8


def test_chunks_are_merged_only_up_to_256_kib(node, archived):
    result = query(node, "select repeat(kind, 1000) from archived where value > 990")
    # The last chunk, of about 120 kB, can exceed the limit.
    assert max(each.nbytes for each in result.to_batches()) < 512 << 10


@pytest.mark.parametrize(
    "condition",
    [
        # The run of consecutive rows is longer than a chunk.
        pytest.param("id % 1001 = 0 or id % 400000 > 397500", id="one run"),
        pytest.param("value > 990", id="sparse", marks=pytest.mark.slow),
        pytest.param("id % 100 = 0 or id % 100000 > 96000", id="uneven", marks=pytest.mark.slow),
    ],
)
def test_merged_chunks_keep_their_values(node, peer, archived, condition):
    columns = """id, nullif(device, 7), repeat(kind, id % 5), if(id % 3 = 0, null, range(id % 4)), [id, code]::bigint[2],
        {'kind': kind, 'codes': [code]}, map {kind: value}, if(id % 2 = 0, 'even', 'odd')::enum('odd', 'even'),
        if(id % 2 = 0, id::union(n bigint, s text), kind::union(n bigint, s text)), code::decimal(30, 2), null::int"""
    compare(node, peer, f"select {columns} from archived where {condition}")


def test_an_error_after_merged_chunks_fails_the_query(node, archived):
    with pytest.raises(REFUSED, match="the last rows"):
        query(node, f"select if(id < {ROWS - 2048}, id, error('the last rows')) from archived where value > 990")


# Changes

#: Changes of table {0} with the rows of {1}, and whether they insert absent keys.
CHANGES = {
    "UPDATE FROM": ("update {0} t set value = t.value + s.value from ({1}) s where t.id = s.id", False),
    "MERGE": (
        "merge into {0} t using ({1}) s on t.id = s.id when matched then update set value = t.value + s.value "
        "when not matched then insert (id, value) values (s.id, s.value)",
        True,
    ),
    "ON CONFLICT": ("insert into {0} (id, value) {1} on conflict (id) do update set value = value + excluded.value", True),
}
#: 100 keys over the whole of `events`; the first one is absent.
EVENT_CHANGES = "select range * 5000 - 1 as id, 0.5::double as value from range(100)"


@pytest.mark.parametrize("name", CHANGES)
def test_a_change_looks_up_its_keys(node, name):
    template, inserts = CHANGES[name]
    statement = template.format("events", EVENT_CHANGES)
    found = scans(node, statement)
    assert found.paths == {"key lookup"}
    assert all(0 < int(each["Rows examined"]) <= 100 for each in found.paragraphs)
    ((count, total),), transaction = sql(node, f"{SUM} events"), begin(node, "serializable")
    assert sql(node, statement, transaction=transaction) == [(99 + inserts,)]
    assert sql(node, f"{SUM} events", transaction=transaction) == [(count + inserts, total + (99 + inserts) / 2)]
    sql(node, "rollback", transaction=transaction)


@pytest.fixture
def evens(any_node, table):
    """The even keys below 20,000, each with itself as the value."""
    sql(any_node, f"create table {table} (id bigint primary key, value double)")
    sql(any_node, f"insert into {table} select range * 2, range * 2 from range(10000)")
    return table


def commit(node, transaction, conflicts):
    with pytest.raises(REFUSED, match="has changed") if conflicts else contextlib.nullcontext():
        sql(node, "commit", transaction=transaction)


#: 100 keys. The multiples of 101 that are odd are absent.
EVEN_CHANGES = "select range * 101 as id, 0.5::double as value from range(100)"
#: A concurrent write, and whether it has one of these keys.
WRITES = {
    "update between the keys": ("update {} set value = -1 where id = 204", False),
    "insert between the keys": ("insert into {} values (203, -1)", False),
    "delete between the keys": ("delete from {} where id = 204", False),
    "update of a key": ("update {} set value = -1 where id = 202", True),
    "delete of a key": ("delete from {} where id = 202", True),
    "insert of an absent key": ("insert into {} values (303, -1)", True),
}


@pytest.mark.parametrize(
    ("name", "other"),
    [
        pytest.param(name, other, marks=() if name == "MERGE" or other.startswith("insert") else pytest.mark.slow)
        for name in CHANGES
        for other in WRITES
    ],
)
def test_a_change_conflicts_only_on_its_keys(node, evens, name, other):
    (template, inserts), (concurrent, conflicts) = CHANGES[name], WRITES[other]
    changed_count, transaction = 100 if inserts else 50, begin(node, "serializable")
    assert sql(node, template.format(evens, EVEN_CHANGES), transaction=transaction) == [(changed_count,)]
    assert sql(node, concurrent.format(evens)) == [(1,)]
    commit(node, transaction, conflicts)
    assert sql(node, f"select count(*) from {evens} where value % 1 = 0.5") == [(0 if conflicts else changed_count,)]


@pytest.mark.parametrize(
    ("statement", "concurrent"),
    [
        ("select max(id) from {}", "insert into {} values (30000, 1)"),
        ("select max(id) from {}", "delete from {} where id = 19998"),
        ("select min(id) from {}", "insert into {} values (-1, 1)"),
        ("select min(value), max(value) from {}", "update {} set value = 1e9 where id = 5000"),
        ("select id from {} where id = (select max(id) from {})", "insert into {} values (30000, 1)"),
        ("select id from {} order by id desc limit 3", "insert into {} values (19997, 1)"),
        ("select id from {} order by id desc limit 3", "delete from {} where id = 19994"),
        ("select id from {} order by value limit 3", "update {} set value = -1 where id = 5000"),
        ("select id from {} order by value limit 3", "update {} set value = 1e9 where id = 2"),
        ("select id from {} order by id limit 3 offset 100", "delete from {} where id = 0"),
        ("select count(*) from (from {} limit 10000)", "delete from {} where id = 5000"),
    ],
)
def test_extremes_conflict_with_a_write_that_changes_them(any_node, evens, statement, concurrent):
    statement, transaction = statement.replace("{}", evens), begin(any_node, "serializable")
    before = sql(any_node, statement, transaction=transaction)
    sql(any_node, concurrent.format(evens))
    assert sql(any_node, statement) != before
    assert sql(any_node, statement, transaction=transaction) == before
    sql(any_node, f"insert into {evens} values (7001, 7001)", transaction=transaction)
    commit(any_node, transaction, conflicts=True)


@pytest.mark.parametrize("number", ["max(id) + 1", "count(*)"])
def test_each_run_of_an_insert_sees_the_rows_before_it_despite_statistics(any_node, table, number):
    sql(any_node, f"create table {table} as select range as id, 0 as value from range(20000)")
    with adbc.connect(any_node.location, autocommit=False) as connection, connection.cursor() as cursor:
        cursor.executemany(f"insert into {table} select {number}, ? from {table}", [[1], [2], [3]])
        connection.commit()
    assert sql(any_node, f"select id from {table} where value > 0 order by value") == [(20000,), (20001,), (20002,)]


def test_a_change_may_have_more_keys_than_a_ticket_holds(any_node, table):
    keys = "select repeat('k', 1000) || range as id, 1 as value from range(52000)"
    sql(any_node, f"create table {table} (id varchar primary key, value int)")
    sql(any_node, f"insert into {table} values (repeat('k', 1000) || 1, 0)")
    assert sql(any_node, f"update {table} t set value = s.value from ({keys}) s where t.id = s.id") == [(1,)]
    assert f"\nTable: {table}" in sql(any_node, f"explain analyze insert into {table} {keys} on conflict do nothing")[0][1]


@pytest.mark.parametrize(
    "change",
    ["update {} set a = 2", "delete from {} where a = 1", "merge into {} using (select 1 a) s using (a) when matched then delete"],
)
def test_a_driver_explains_a_change_of_a_table_without_a_key(any_node, table, change):
    sql(any_node, f"create table {table} as select 1 as a")
    with adbc.connect(any_node.location, autocommit=True) as connection, connection.cursor() as cursor:
        cursor.execute(f"explain analyze {change.format(table)}")
        assert "Rows examined: 1" in cursor.fetchall()[0][1]
    assert sql(any_node, f"from {table}") == [(1,)]


EXPLAINED = {
    "INSERT": "insert into {0} values (1, 1)",
    "INSERT SELECT": "insert into {0} select id + 1, value from {0}",
    "INSERT OR REPLACE": "insert or replace into {0} {1}",
    "INSERT OR IGNORE": "insert or ignore into {0} {1}",
    "UPDATE": "update {0} set value = -1 where id < 100 returning id",
    "DELETE": "delete from {0} where id = 2",
    "DELETE USING": "delete from {0} t using ({1}) s where t.id = s.id",
    "DELETE of all rows": "delete from {0}",
    "CREATE TABLE AS": "create table {0}_copy as select * from {0}",
    "CREATE OR REPLACE TABLE AS": "create or replace table {0} as select 1 as id, 2 as value",
    **{name: template for name, (template, _) in CHANGES.items()},
}
#: Further forms of statements that the quick tier explains.
VARIANTS = ("INSERT OR IGNORE", "DELETE USING", "UPDATE FROM", "CREATE OR REPLACE TABLE AS")


@pytest.mark.parametrize("name", [pytest.param(each, marks=pytest.mark.slow if each in VARIANTS else ()) for each in EXPLAINED])
def test_explain_writes_nothing(single, any_node, evens, name):
    def state():
        return sql(any_node, f"{SUM} {evens}"), sql(any_node, "show tables"), act(single.leader(), "status")["groups"][0]["last_index"]

    statement, before = EXPLAINED[name].format(evens, EVEN_CHANGES), state()
    transaction = begin(any_node, "serializable")
    for within in {}, {"transaction": transaction}:
        ((_, plan),), ((_, analysis),) = (sql(any_node, f"{each} {statement}", **within) for each in ("explain", "explain analyze"))
        assert plan and "Rows examined" not in plan
        assert "Rows examined" in analysis or "No table was scanned" in analysis
        # Whether an autocommitted DELETE of all rows scans depends on DuckDB's version.
        if within or name != "DELETE of all rows":
            assert ("Rows examined" in analysis) == (name not in {"INSERT", "INSERT OR REPLACE", "CREATE OR REPLACE TABLE AS"})
        assert sql(any_node, f"{SUM} {evens}", **within) == before[0]
    commit(any_node, transaction, conflicts=False)
    assert state() == before


# Without the hooks


@pytest.fixture(scope="module")
def node_without_hooks(tmp_path_factory):
    folder = tmp_path_factory.mktemp("duckdb")
    # The loader finds a library's dependencies, and the node finds the hooks, next to the link.
    for each in {LIBRARY, *LIBRARY.parent.glob("*duckdb*")}:
        if each.name != HOOKS:
            (folder / each.name).symlink_to(each)
    launcher = ["env", f"MARBLE_SQL_LIBRARY_PATH={folder / LIBRARY.name}"]
    with Cluster(tmp_path_factory.mktemp("unhooked"), size=1, launcher=launcher) as running:
        load_node(running.nodes[0])
        yield running.nodes[0]


@pytest.mark.parametrize(
    ("ranges", "lookups"),
    [
        pytest.param(["view", "OR", "latest rows", "min and max"], ["UNION ALL", "join", "65 keys"], id="some"),
        pytest.param(RANGES, LOOKUPS, id="all", marks=pytest.mark.slow),
    ],
)
def test_without_hooks_results_are_the_same(node_without_hooks, peer, ranges, lookups):
    for statement in *(RANGES[name] for name in ranges), *(LOOKUPS[name][0] for name in lookups):
        compare(node_without_hooks, peer, statement)
    # Only the hooks pass join keys, so this proves that the node has none.
    assert scans(node_without_hooks, LOOKUPS["join"][0]).rows == ROWS


def test_without_hooks_literal_conditions_narrow_a_scan(node_without_hooks, peer):
    assert checked(node_without_hooks, peer, f"{SUM} events where time > '{YESTERDAY:%F %T}'").rows <= TWO_BATCHES
    found = checked(node_without_hooks, peer, "select * from events where id in (77, 400000)")
    assert (found.paths, found.rows) == ({"key lookup"}, 2)


# Remote shards. These tests come last, because their five nodes use CPU time until the file ends.


@pytest.fixture(scope="module")
def coordinator(hooks, distributed_cluster):
    """One of five nodes, which lacks some shards of `events` and `readings`."""
    node = distributed_cluster.nodes[0]
    load_node(node, is_partitioned=True)
    placement.wait_placed(node)
    return node


def test_rows_from_other_nodes_are_counted(coordinator, peer):
    found = checked(coordinator, peer, "select sum(a.value * b.range) from events a, range(2) b where a.code % 2 = b.range")
    assert found.rows == ROWS
    assert found.bytes > 10 * FEW_BYTES


#: A query, and the most rows that all nodes together may examine.
REDUCED = {
    "filter": (f"select * from all_events where {LAST_DAY}", TWO_BATCHES),
    "filter on a scattered column": ("select * from events where value = 77.25", ROWS),
    "expression": ("select * from events where code % 1000 = 7 and upper(kind) like '%-3'", ROWS),
    "expression of two columns": ("select * from events where (id + code) % 1001 = 0", ROWS),
    "join keys": (LOOKUPS["join"][0], 10),
    "IN (subquery)": (LOOKUPS["IN (subquery)"][0], 10),
    "65 keys": (f"select * from events where id in ({key_list(65)})", 65),
    "5,000 join keys": ("select count(*) from events join alerts on id = event", 5000),
    "join on a key prefix": ("select * from readings join (values (7), (500)) v(device) using (device)", ROWS),
    "latest rows": (RANGES["latest rows"], ROWS // 2),
    "largest values": ("select * from events order by value desc, id limit 10", ROWS),
    "GROUP BY": ("select kind, count(*), sum(value), avg(value), min(code) from events group by kind", ROWS),
    "GROUP BY an expression": ("select date_trunc('day', time), count(*) from events group by all", ROWS),
    "min, max and count": ("select min(time), max(time), count(*) from events", ROWS),
    "DISTINCT ON": ("select distinct on (device) device, value from readings order by device, time desc", ROWS),
    "arg_max": ("select device, max(time), arg_max(value, time) from readings group by device", ROWS),
}


@pytest.mark.parametrize("name", REDUCED)
def test_other_nodes_send_few_bytes(coordinator, peer, name):
    statement, examined_max = REDUCED[name]
    found = checked(coordinator, peer, statement)
    assert found.bytes < FEW_BYTES
    assert found.rows <= examined_max


def test_the_query_of_other_nodes_is_reported(coordinator):
    (scan,) = scans(coordinator, REDUCED["GROUP BY"][0]).paragraphs
    assert "group by" in scan["Query on other nodes"].lower()
    assert int(scan["Bytes from other nodes"]) > 0


@pytest.mark.parametrize("name", CHANGES)
def test_a_change_fetches_only_its_keys(coordinator, name):
    found = scans(coordinator, CHANGES[name][0].format("events", EVENT_CHANGES))
    assert found.paths == {"key lookup"}
    assert 0 < found.bytes < FEW_BYTES
