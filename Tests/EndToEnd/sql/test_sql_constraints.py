"""DEFAULT, CHECK, NOT NULL and ADD PRIMARY KEY, for SQL and for every other way to write rows."""

import base64
import datetime
import decimal
import json
import threading
from concurrent.futures import ThreadPoolExecutor

import adbc_driver_flightsql.dbapi as adbc
import duckdb
import pyarrow as pa
import pytest
from pyarrow import flight
from rig.client import TIMEOUT, act, connected, create_table, read, write
from rig.cluster import Cluster
from rig.processes import wait_until

pytestmark = pytest.mark.cluster(size=1)

REFUSED = (pa.ArrowException, flight.FlightError)
KINDS = pytest.mark.parametrize("clause", ["", "partitioned by (id)"], ids=["ordinary", "partitioned"])
# The node evaluates the first itself, and DuckDB the second.
POSITIVE = pytest.mark.parametrize("positive", ["n > 0", "abs(n) = n"], ids=["simple", "evaluated"])


@pytest.fixture(scope="module")
def node(cluster):
    return cluster.nodes[0]


@pytest.fixture(scope="module")
def follower(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("replicated")) as running:
        yield running.followers()[0]


def sql(node, statement, *params, **others):
    ticket = flight.Ticket(json.dumps({"sql": statement, "params": params, **others}))
    with connected(node) as client:
        result = client.do_get(ticket, TIMEOUT).read_all()
    return list(zip(*[column.to_pylist() for column in result.columns], strict=True))


def batch(**columns):
    return pa.record_batch(columns)


def checks(*expressions):
    return {"marble.checks": json.dumps([{"expression": each} for each in expressions])}


def declared(node, table, option="checks"):
    return json.loads((read(node, table).schema.metadata or {}).get(f"marble.{option}".encode(), b"[]"))


def encoded(rows):
    sink = pa.BufferOutputStream()
    with pa.ipc.new_stream(sink, rows.schema) as stream:
        stream.write_batch(rows)
    return base64.b64encode(sink.getvalue()).decode()


def write_in_session(node, table, rows, sequence):
    with connected(node) as client:
        writer, reader = client.do_put(flight.FlightDescriptor.for_path(table), rows.schema, TIMEOUT)
        with writer:
            writer.write_with_metadata(rows, json.dumps({"session": table, "sequence": sequence}).encode())
            writer.done_writing()
            result = reader.read()
    return json.loads(result.to_pybytes())


# Defaults


@KINDS
def test_omitted_columns_get_their_defaults_and_explicit_nulls_stay(node, table, clause):
    sql(
        node,
        f"""create table {table} (id int primary key, note text, n int default -7, s text not null default 'it''s',
        price decimal(6, 2) default 1.5, ok bool default true, day date default date '2026-01-31',
        token text default uuid(), made timestamp default current_timestamp) {clause}""",
    )
    sql(node, f"insert into {table} (id) values (1)")
    write(node, table, [batch(id=[2, 3], note=["a", "b"]), batch(id=[4], note=["c"])])
    write(node, table, batch(id=[5], n=pa.array([None], pa.int32()), token=pa.array([None], pa.string())))
    act(node, "write_tables", {"writes": [{"table": table, "rows": encoded(batch(id=[6], note=["d"]))}]})
    assert sql(node, f"select distinct s, price, ok, day, made is null from {table}") == [
        ("it's", decimal.Decimal("1.50"), True, datetime.date(2026, 1, 31), False)
    ]
    assert sql(node, f"select id from {table} where n is distinct from -7 or token is null") == [(5,)]
    assert sql(node, f"select count(distinct token), count(n) from {table}") == [(5, 5)]
    write(node, table, batch(id=[1, 2]), "delete")
    assert sql(node, f"select count(*) from {table}") == [(4,)]


def test_a_default_can_supply_the_key_but_not_find_a_row(node, table):
    sql(node, f"create table {table} (id text primary key default uuid(), n int)")
    write(node, table, batch(n=[1, 2, 3]))
    for operation in ("delete", "merge"):
        with pytest.raises(REFUSED, match="primary key is missing"):
            write(node, table, batch(n=[1]), operation)
    assert sql(node, f"select count(distinct id) from {table}") == [(3,)]


@KINDS
def test_a_merge_gives_defaults_only_to_new_rows(node, table, clause):
    sql(node, f"create table {table} (id int primary key, a int, n int not null default 7, r int default 1+1) {clause}")
    sql(node, f"insert into {table} values (1, 0, 0, null), (3, 0, 3, 3)")
    write(node, table, batch(id=[4, 1, 2], a=[4, 1, 2]), "merge")
    assert sql(node, f"from {table} order by id") == [(1, 1, 0, None), (2, 2, 7, 2), (3, 0, 3, 3), (4, 4, 7, 2)]


def test_defaults_and_not_null_can_be_changed(node, table):
    sql(node, f"create table {table} (id int primary key, a int, n int)")
    sql(node, f"alter table {table} alter column N set default 2 * 3")
    write(node, table, batch(id=[1], a=[0]))
    sql(node, f"alter table {table} alter n drop default")
    write(node, table, batch(id=[2], a=[0]))
    with pytest.raises(REFUSED, match="null"):
        sql(node, f"alter table {table} alter n set not null")
    sql(node, f"alter table {table} alter a set not null")
    with pytest.raises(REFUSED, match="null"):
        sql(node, f"insert into {table} (id) values (3)")
    sql(node, f"alter table {table} alter a drop not null")
    sql(node, f"alter table {table} add column k int not null default 9")
    sql(node, f"alter table {table} add column u text default uuid()")
    sql(node, f"insert into {table} (id) values (3)")
    assert sql(node, f"select id, a, n, k from {table} order by id") == [(1, 0, 6, 9), (2, 0, None, 9), (3, None, None, 9)]
    assert sql(node, f"select count(distinct u) from {table}") == [(3,)]
    for text, message in (
        ("alter k set default a", "cannot contain column names"),
        ("alter id drop not null", "belongs to the primary key"),
        ("alter nothing drop default", 'no column "nothing"'),
        ("add z int not null", "is not nullable"),
    ):
        with pytest.raises(REFUSED, match=message):
            sql(node, f"alter table {table} {text}")


# Checks


@KINDS
@POSITIVE
def test_a_violating_batch_ends_its_stream_after_the_batches_before_it(node, table, clause, positive):
    sql(node, f"create table {table} (id int primary key, n int constraint positive check ({positive})) {clause}")
    batches = [batch(id=[2 * i, 2 * i + 1], n=[1, -5 if i == 30 else None]) for i in range(60)]
    with pytest.raises(pa.ArrowInvalid, match='batch 30 .* n = -5 violates the CHECK constraint "positive"'):
        write(node, table, batches)
    assert sql(node, f"select count(*), max(id) from {table}") == [(60, 59)]


@POSITIVE
def test_every_way_to_write_is_checked(follower, table, positive):
    node = follower
    sql(node, f"create table {table} (id int primary key, n int check ({positive}))")
    sql(node, f"insert into {table} values (1, 1)")
    bad = batch(id=[1], n=[-1])
    [(name,)] = sql(node, "begin")
    with adbc.connect(node.location, autocommit=True) as connection, connection.cursor() as cursor:
        for attempt in (
            lambda: sql(node, f"insert into {table} values (2, -1)"),
            lambda: sql(node, f"insert into {table} select 2, 0 - 1"),
            lambda: sql(node, f"insert into {table} values (1, 1) on conflict do update set n = -1"),
            lambda: sql(node, f"update {table} set n = n - ? where id = ?", 2, 1),
            lambda: sql(node, f"update {table} set n = -n"),
            lambda: sql(node, f"update {table} set id = 5, n = -1"),
            lambda: sql(node, f"update {table} set n = -1 where id = 1", transaction=name),
            lambda: write(node, table, bad, "merge"),
            lambda: write(node, table, bad, compression="zstd"),
            lambda: write_in_session(node, table, bad, 1),
            lambda: act(node, "write_tables", {"writes": [{"table": table, "rows": encoded(bad)}]}),
            lambda: cursor.adbc_ingest(table, bad, mode="append"),
        ):
            with pytest.raises((*REFUSED, adbc.Error), match=f'CHECK constraint "{table}_n_check"'):
                attempt()
    sql(node, f"insert into {table} values (2, 2)", transaction=name)
    sql(node, "commit", transaction=name)
    write(node, table, batch(id=[9], n=[-1]), "delete")
    assert sql(node, f"from {table} order by id") == [(1, 1), (2, 2)]


def test_a_batch_in_parts_is_checked_as_a_whole(node, table):
    sql(node, f"create table {table} (id int primary key, s text check (length(s) > 1), r double default random())")
    texts = ["x" * 100_000] * 180
    with pytest.raises(REFUSED, match="batch 1 .*CHECK"):
        write(node, table, [batch(id=range(180), s=texts), batch(id=[-1], s=["x"]), batch(id=[-2], s=["xx"])])
    assert sql(node, f"select count(distinct r), min(id) from {table}") == [(180, 0)]
    sql(node, f"drop table {table}")


def test_a_merge_is_refused_if_a_check_needs_written_and_omitted_columns(node, table):
    sql(node, f"create table {table} (id int primary key, a int, b int, c int, constraint ordered check (a < b))")
    sql(node, f"insert into {table} values (1, 1, 2, 0)")
    with pytest.raises(REFUSED, match='merge can\'t enforce the CHECK constraint "ordered"'):
        write(node, table, batch(id=[1], a=[5]), "merge")
    write(node, table, batch(id=[1], c=[5]), "merge")
    assert sql(node, f"from {table}") == [(1, 1, 2, 5)]
    sql(node, f"create or replace table {table} (id int primary key, a int check (a is not null), c int)")
    with pytest.raises(REFUSED, match="a = NULL violates"):
        write(node, table, batch(id=[1], c=[5]), "merge")


def test_a_retry_gets_its_first_outcome_although_the_check_now_fails(node, table):
    sql(node, f"create table {table} (n int check (abs(n) = n), token text default uuid())")
    first = write_in_session(node, table, batch(n=[1]), 1)
    assert write_in_session(node, table, batch(n=[1]), 1) == first
    assert write_in_session(node, table, batch(n=[-1]), 1) == first
    assert sql(node, f"select n from {table}") == [(1,)]


def test_checks_follow_their_columns(node, table):
    sql(
        node,
        f"""create table {table} (year int check ({table}.year > 0), d date, "B c" int,
        check (extract(year from d) >= year), check (abs("b C") < 9))""",
    )
    sql(node, f'alter table {table} rename year to "first ""year"""')
    for text in ("drop d", "alter d type varchar"):
        with pytest.raises(REFUSED, match="constraint.* depends on it"):
            sql(node, f"alter table {table} {text}")
    sql(node, f'alter table {table} drop "B c"')
    assert [each["columns"] for each in declared(node, table)] == [['first "year"'], ["d", 'first "year"']]
    sql(node, f"insert into {table} values (2020, '2021-01-01')")
    for values in ("(0, null)", "(2022, '2021-01-01')"):
        with pytest.raises(REFUSED, match="violates"):
            sql(node, f"insert into {table} values {values}")
    write(node, f"{table}_copy", read(node, table, columns=['first "year"']))
    assert len(declared(node, f"{table}_copy")) == 1
    with pytest.raises(REFUSED, match="can't be added"):
        act(node, "alter_table", {"table": table, "set": checks("d is not null")})
    act(node, "alter_table", {"table": table, "reset": ["checks"]})
    sql(node, f"insert into {table} values (0, null)")


def accepts_only_the_good_row(node, table, good, bad):
    sql(node, f"insert into {table} values ({good})")
    with pytest.raises(REFUSED, match="violates"):
        sql(node, f"insert into {table} values ({bad})")


@pytest.mark.parametrize("create", [write, pytest.param(create_table, marks=pytest.mark.slow)], ids=["stream", "action"])
@pytest.mark.parametrize(
    ("column", "expression"),
    [
        ("zone", "zone <> ''"),
        ("zone", "zone <> '' and (timestamp '2020-01-01' at time zone 'UTC') is not null"),
        ("zone", "'é' || zone.lower() <> 'é'"),
        ("n", "len([x for x in ['a'] if n <> '']) = 1"),
        ("n", "len([x for x in [n] if x <> '']) = 1"),
        ("n", "{x: n}.x <> ''"),
        ("n", "n <> '' and null::map(bigint, date) is null"),
        ("n", "lower(to_json({'k': n}) -> 'k') <> '\"\"'"),
        ("n", " || ".join(["n"] * 100) + " <> ''"),
    ],
    ids=["keyword", "both", "method", "filter", "parameter", "field", "type", "arrow", "deep"],
)
def test_a_check_has_the_columns_that_duckdb_parses(node, table, create, column, expression):
    rows = pa.table({column: ["a"], "x": [1], "date": [1]}, metadata=checks(expression))
    create(node, table, rows if create is write else rows.schema)
    assert [(each["name"], each["columns"]) for each in declared(node, table)] == [
        (f"{table}_{column}_check", [column])
    ]
    for change in ("drop x", "drop date", f"rename {column} to first", "rename first to second"):
        sql(node, f"alter table {table} {change}")
        assert len(declared(node, table)) == 1
    accepts_only_the_good_row(node, table, "'a'", "''")


def test_a_field_of_a_type_is_not_a_column_of_a_check(node, table):
    sql(node, f"create table {table} (x int, j text check ((j::json::struct(x int)).x > 0))")
    assert [each["columns"] for each in declared(node, table)] == [["j"]]
    for change in ("rename x to y", "drop y", "rename j to k"):
        sql(node, f"alter table {table} {change}")
    accepts_only_the_good_row(node, table, """'{"x": 1}'""", """'{"x": 0}'""")


@pytest.mark.parametrize(
    ("expression", "name"),
    [
        ("(x::json::struct(x int)).x > 0", "other"),
        ("""to_json(x::json::struct(x int)) <> '{"x":0}'""", "other"),
        ("len([y for y in ['a'] if (x) not like '%0%']) = 1", "y"),
        ("x not like '%0%' and current_date is not null", "current_date"),
    ],
    ids=["unbound field", "other field", "captured by a lambda", "captures a function"],
)
def test_a_rename_that_would_change_a_check_is_refused(node, table, expression, name):
    create_table(node, table, pa.schema([("x", pa.string())], metadata=checks(expression)))
    with pytest.raises(REFUSED, match="would change the meaning of the CHECK constraint"):
        sql(node, f'alter table {table} rename x to "{name}"')
    accepts_only_the_good_row(node, table, """'{"x": 1}'""", """'{"x": 0}'""")


@pytest.mark.parametrize(
    "expression",
    [
        "true) or (true",
        "n > 0; drop table x",
        "n > 0 -- ",
        "n in (select 1)",
        "n in (\u00a0select n from other)",
        "sum(n) > 0",
        "missing > 0",
        "write_log('x') is null",
        "n > ?",
    ],
)
def test_an_expression_in_metadata_is_validated_when_it_is_declared(node, table, expression):
    with pytest.raises(REFUSED, match="CHECK"):
        write(node, table, pa.table({"n": [1]}, metadata=checks(expression)))
    with pytest.raises(REFUSED, match="CHECK"):
        create_table(node, table, pa.schema([("n", pa.int64())], metadata=checks(expression)))
    with pytest.raises(REFUSED, match="DEFAULT"):
        create_table(node, table, pa.schema([pa.field("n", pa.int64(), metadata={"marble.default": expression})]))
    assert table not in [each["name"] for each in act(node, "tables")["tables"]]


def test_without_duckdb_simple_rules_mean_the_same_and_others_are_refused(make_cluster):
    cluster = make_cluster(size=1)
    node = cluster.nodes[0]
    sql(node, "create table evaluated (n int check (abs(n) = n))")
    sql(node, "create table volatile (n int, r double default random())")
    sql(node, "create table constant (n int, b bool default true, s text default 'x', check (n not in (1, -2)))")
    node.terminate()
    cluster.flags = [*cluster.flags, "--sql-library-path", "/nowhere/libduckdb.so"]
    node.start()
    for table in ("evaluated", "volatile"):
        with pytest.raises(REFUSED, match="can't be evaluated"):
            write(node, table, batch(n=[1]))
    write(node, "constant", batch(n=[3]))
    sql(node, "insert into constant (n) values (4)")
    assert read(node, "constant").to_pydict() == {"n": [3, 4], "b": [True, True], "s": ["x", "x"]}

    values = pa.table(
        {
            "i": [0, -1, 2**63 - 1, None, 3],
            "f": [float("nan"), -0.0, 0.1, float("inf"), None],
            "s": ["", "a", "é", None, "B"],
            "d": pa.array([decimal.Decimal(each) for each in ("0", "0.10", "-1.50", "9.99", "1")], pa.decimal128(3, 2)),
        }
    )
    for number, expression in enumerate(
        ["i >= 1", "f > 0", "f = 0.1 or i != 0", "not (s < 'a') and i is not null", "d between -1.5 and 0.1"]
    ):
        create_table(node, f"t{number}", values.schema.with_metadata(checks(expression)))
        for row in values.to_batches(1):
            [(is_violated,)] = duckdb.from_arrow(row).project(f"({expression}) is false").fetchall()
            if is_violated:
                with pytest.raises(REFUSED, match="violates"):
                    write(node, f"t{number}", row)
            else:
                write(node, f"t{number}", row)


# Primary keys


@pytest.mark.parametrize("clause", ["", "partitioned by (*)"], ids=["ordinary", "partitioned"])
def test_a_primary_key_is_added_only_if_the_rows_allow_it(node, table, clause):
    sql(node, f"create table {table} (id int, a int, n int default 4 check (n > 0)) {clause} with (compression = 'none')")
    sql(node, f"insert into {table} values (1, 1, 1), (2, 1, null)")
    for column, flaw in (("a", "key"), ("n", "null"), ("nothing", "no column")):
        with pytest.raises(REFUSED, match=flaw):
            sql(node, f"alter table {table} add primary key ({column})")
    assert sql(node, f"from {table} order by id") == [(1, 1, 1), (2, 1, None)]
    sql(node, f"alter table {table} add constraint pk primary key (ID)")
    [listed] = [each for each in act(node, "tables")["tables"] if each["name"] == table]
    assert (listed["primary_key"], listed["partition_by"]) == (["id"], ["id"] if clause else None)
    assert set(listed["options"]) == {"compression", "checks"}
    write(node, table, batch(id=[2], a=[2]))
    assert sql(node, f"from {table} order by id") == [(1, 1, 1), (2, 2, 4)]
    with pytest.raises(REFUSED, match="only one"):
        sql(node, f"alter table {table} add primary key (a)")


def test_metadata_that_names_a_missing_column_is_refused_with_a_remedy(node, table):
    rows = pa.table({"id": [1]}, metadata={"marble.unique": '[{"columns": ["gone"]}]'})
    with pytest.raises(REFUSED, match="remove the entry from the schema's metadata"):
        write(node, table, rows)


def test_adding_a_primary_key_loses_no_concurrent_write(node, table):
    sql(node, f"create table {table} as select -i - 1 as id from range(20000) r(i)")
    written, is_done = [], threading.Event()

    def insert():
        while not is_done.is_set():
            sql(node, f"insert into {table} values (?)", len(written))
            written.append(1)

    with ThreadPoolExecutor() as pool:
        inserts = pool.submit(insert)
        try:
            wait_until(lambda: written, 30, "the inserts have begun")
            sql(node, f"alter table {table} add primary key (id)")
        finally:
            is_done.set()
        inserts.result()
    assert sql(node, f"select count(*) from {table}") == [(20000 + len(written),)]


@pytest.mark.parametrize("action", ["alter id set not null", "add primary key (id)"])
def test_an_open_stream_obeys_an_added_constraint(node, table, action):
    sql(node, f"create table {table} (id bigint)")
    with connected(node) as client:
        writer, reader = client.do_put(flight.FlightDescriptor.for_path(table), batch(id=[1]).schema, TIMEOUT)
        writer.write_batch(batch(id=[1]))
        reader.read()
        sql(node, f"alter table {table} {action}")
        with pytest.raises(REFUSED, match=r"batch 1 .*null"), writer:
            writer.write_batch(batch(id=pa.array([None], pa.int64())))
    assert sql(node, f"from {table}") == [(1,)]
