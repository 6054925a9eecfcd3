"""A column keeps the meaning of its SQL type, whichever way its values are written and read."""

import decimal
import itertools
import json
import uuid

import duckdb
import pandas as pd
import pyarrow as pa
import pytest
from pyarrow import flight
from rig.client import TIMEOUT, connected, create_table, read, write

pytestmark = pytest.mark.cluster(size=1)

KEY = "6f9619ff-8b86-d011-b42d-00c04fc964ff"
OTHER = "00000000-0000-0000-0000-000000000001"
LEVEL = "enum('low', 'mid', 'high')"
REFUSED = (pa.ArrowException, KeyError)


@pytest.fixture(scope="module")
def node(cluster):
    return cluster.nodes[0]


@pytest.fixture(scope="module")
def reference():
    with duckdb.connect(config={"threads": 1}) as connection:
        yield connection.execute("set timezone = 'UTC'")


def get(node, **ticket):
    with connected(node) as client:
        return client.do_get(flight.Ticket(json.dumps(ticket)), TIMEOUT).read_all()


def sql(node, statement, *params):
    columns = get(node, sql=statement, params=params).columns
    return list(zip(*[column.to_pylist() for column in columns], strict=True))


VALUES = {
    "uuid": [f"'{KEY.upper()}'", f"'{OTHER}'"],
    "json": ["""'{"a": [1, NaN,]}'""", """'"text"'"""],
    "enum('z', 'it''s', 'BIT')": ["'it''s'", "'z'", "'BIT'"],
    "hugeint": ["'-170141183460469231731687303715884105728'", "'170141183460469231731687303715884105727'", "6"],
    "uhugeint": ["'340282366920938463463374607431768211455'", "0"],
    "bignum": [f"'-{'9' * 70}'", "0", "256"],
    "bit": ["'101'", "'001'", "'111100001'"],
    "timetz": ["'24:00:00-15:59:59'", "'00:00:00.5+05:30'", "'12:00:00+00'"],
    "interval": ["'-3 months 2 days 1 microsecond'", "to_hours(2000000)"],
    "date": ["'infinity'", "'-infinity'", "'2020-01-01'"],
    "timestamp_s": ["'infinity'", "'1969-12-31 23:59:59'"],
    "timestamptz": ["'-infinity'", "'2020-01-01 00:00:00+00'"],
    "union(u uuid, n hugeint)": [f"union_value(u := '{KEY}'::uuid)", "union_value(n := 5::hugeint)"],
    "geometry": ["'POINT (0.1 2)'", "'MULTIPOLYGON (((0 0, 1 0, 1 1, 0 0)))'"],
    "geometry('OGC:CRS84')": ["'POINT (1 2)'"],
}
#: These are stored as a string, a label, a decimal and bytes, and GEOMETRY has no other test. The others are slow tests.
QUICK = ["uuid", "enum('z', 'it''s', 'BIT')", "hugeint", "bit", "geometry('OGC:CRS84')"]


@pytest.mark.parametrize("kind", [pytest.param(each, marks=() if each in QUICK else pytest.mark.slow) for each in VALUES])
def test_a_column_reads_back_as_in_duckdb(node, reference, table, kind):
    if kind.startswith("geometry") and sql(node, "select version() like 'v1.%'") == [(True,)]:
        pytest.skip("DuckDB 1.5 can't export GEOMETRY")
    source = ", ".join(f"({n}, ({value})::{kind})" for n, value in enumerate([*VALUES[kind], "null"]))
    shapes = "v, [v, null, v] as l, {'a b': v, 'n': n} as s, map {n: v} as m, array_value(v, v) as a"
    statements = [
        f"create table {table} as select n, {shapes} from (values {source}) t(n, v)",
        f"alter table {table} add column later {kind}",
        f"insert into {table} select * replace (n + 10 as n, v as later) from {table}",
        f"insert into {table} (n) values (99)",
    ]
    for statement in statements:
        reference.execute(statement)
        sql(node, statement)
    for query in (
        # DuckDB's versions print a fixed array differently.
        f"select typeof(columns(*)), columns(* exclude a)::varchar, a[2]::varchar from {table} order by n",
        f"select n from {table} order by v, n",
        f"select column_type from (describe {table})",
    ):
        assert sql(node, query) == reference.execute(query).fetchall()


def test_the_other_types_read_back_as_in_duckdb(node, reference, table):
    """One table has a plain column of each type, except for GEOMETRY, which DuckDB 1.5 can't export."""
    kinds = [each for each in VALUES if each not in QUICK and not each.startswith("geometry")]
    rows = itertools.zip_longest(*(VALUES[kind] for kind in kinds), fillvalue="null")
    statements = [
        f"create table {table} (n int, {', '.join(f'c{n} {kind}' for n, kind in enumerate(kinds))})",
        f"insert into {table} values {', '.join('(' + ', '.join([str(n), *row]) + ')' for n, row in enumerate(rows))}",
    ]
    for statement in statements:
        reference.execute(statement)
        sql(node, statement)
    query = f"select typeof(columns(*)), columns(*)::varchar from {table} order by n"
    assert sql(node, query) == reference.execute(query).fetchall()


def test_results_and_tickets_have_plain_arrow_types(node, table):
    sql(node, f"create table {table} (id uuid primary key, doc json, level {LEVEL}, total hugeint)")
    returned = get(node, sql=f"insert into {table} values ('{KEY}', '1', 'mid', 6) returning *")
    wanted = [pa.string(), pa.string(), pa.string(), pa.decimal128(38, 0)]
    for result in (returned, get(node, sql=f"from {table}"), read(node, table)):
        assert result.schema.types == wanted
        assert list(result.to_pylist()[0].values()) == [KEY, "1", "mid", decimal.Decimal(6)]
    assert pa.types.is_dictionary(get(node, sql=f"select 'low'::{LEVEL}").schema.types[0])


def test_a_uuid_is_one_key_in_every_spelling(node, table):
    sql(node, f"create table {table} (id uuid primary key, n int)")
    binary = pa.array([uuid.UUID(KEY).bytes], pa.uuid())
    for n, ids in enumerate([[KEY.upper()], [KEY.replace("-", "")], ["{" + KEY + "}"], binary]):
        write(node, table, pa.table({"id": ids, "n": [n]}))
    assert sql(node, f"from {table}") == [(KEY, 3)]
    with pytest.raises(REFUSED, match="exists"):
        sql(node, f"insert into {table} values (?, 1)", KEY.upper())
    assert sql(node, f"update {table} set n = n + 1 where id = ?", KEY.upper()) == [(1,)]
    assert sql(node, f"select n from {table} where id = '{KEY.upper()}'") == [(4,)]
    assert sql(node, f"select n + 0 from {table} where id in ('{KEY.upper()}', '{OTHER}')") == [(4,)]
    assert sql(node, f"select n + 0 from {table} where id <= '{KEY.upper()}'") == [(4,)]
    assert get(node, table=table, where="id = ?", params=[KEY.upper()]).num_rows == 1
    sql(node, f"insert into {table} values ('{KEY.upper()}', 0) on conflict do update set n = 9")
    assert sql(node, f"from {table}") == [(KEY, 9)]
    assert sql(node, f"delete from {table} where id = ?", KEY.upper()) == [(1,)]


def test_do_put_takes_extension_types_and_categoricals(node, table):
    sql(node, f"create table {table} (doc json, level {LEVEL}, ids uuid[], big uhugeint, at_ timetz)")
    ids = pa.ListArray.from_arrays([0, 1], pa.array([uuid.UUID(KEY).bytes], pa.uuid()))
    level = pa.array(pd.Categorical(["high"], categories=["unused", "high"]))
    columns = {"doc": pa.array(['{"a": 1}'], pa.json_()), "level": level, "ids": ids}
    write(node, table, pa.table({**columns, "big": [7], "at_": ["12:00:00.500+02:00"]}))
    assert sql(node, f"select doc.a::int, enum_code(level), ids, big // 2, at_::varchar from {table}") == [
        (1, 2, [KEY], 3, "12:00:00.5+02")
    ]


@pytest.mark.parametrize(
    ("kind", "value"),
    [
        ("uuid", KEY[:-1]),
        ("json", "{a}"),
        (LEVEL, "LOW"),
        ("timetz", "12:00:00"),
        ("uhugeint", -1),
        ("bit", b"101"),
        ("bignum", b"\x80\x00\x02\x01"),
        pytest.param("bignum", b"\x80\x40\x01" + b"\x01" * 0x4001, id="bignum-too-long"),
        ("geometry", b"\x01\x02\x00\x00\x00\xff\xff\xff\xff"),
        ("struct(a uuid[])", {"a": [KEY, "x"]}),
    ],
)
def test_do_put_refuses_what_is_no_value_of_the_type(node, table, kind, value):
    sql(node, f"create table {table} (v {kind})")
    with pytest.raises(pa.ArrowInvalid, match=r'column "v": row 1 .* which is not'):
        write(node, table, pa.table({"v": [None, value]}))
    assert read(node, table).num_rows == 0


def test_json_is_valid_exactly_if_duckdb_says_so(node, table):
    sql(node, f"create table {table} (v json)")
    texts = ["", " 1 ", "01", "1.", "-", "-inf", "NaN", "1e+", "[,]", "[1,]", "[1 2]", "[1]]", '{"a":1,}', '{"a"}']
    texts += ['"\\ud800"', '"\\ud83d\\ude00"', '"\\x"', '"\t"', "nul", "True", "[" * 5000 + "]" * 5000]
    for text in texts:
        try:
            write(node, table, pa.table({"v": [text]}))
            is_taken = True
        except pa.ArrowInvalid:
            is_taken = False
        assert [(is_taken,)] == sql(node, "select json_valid(?::varchar)", text), text


def test_an_enum_has_the_order_of_its_labels(node, table):
    sql(node, f"create table {table} (id int primary key, level {LEVEL})")
    sql(node, f"insert into {table} values (1, 'high'), (2, 'low'), (3, 'mid')")
    assert sql(node, f"select level from {table} order by level") == [("low",), ("mid",), ("high",)]
    assert sql(node, f"select id from {table} where level > 'low'::{LEVEL} order by id") == [(1,), (3,)]
    below = sql(node, f"select id from {table} where level < 'mid' order by id")
    assert [(id,) for id in get(node, table=table, where="level < 'mid'")["id"].to_pylist()] == below
    with pytest.raises(REFUSED, match="Conversion"):
        sql(node, f"update {table} set level = 'none' where id = 1")


def test_what_would_change_its_meaning_is_refused(node, table):
    with pytest.raises(REFUSED, match="VARIANT"):
        sql(node, f"create table {table} (v variant[])")
    sql(node, f"create table {table} (span interval[], u union(a int, b text), b bit)")
    for statement, name in {
        f"alter table {table} add column v variant": "VARIANT",
        f"insert into {table} (span) values ([to_hours(3000000)])": "INTERVAL",
        f"insert into {table} (u) values (union_value(b := null::text))": "UNION",
        "select to_hours(3000000)": "INTERVAL",
        "select '340282366920938463463374607431768211455'::uhugeint": "UHUGEINT",
    }.items():
        with pytest.raises(REFUSED, match=name):
            sql(node, statement)
    with pytest.raises(REFUSED, match="SQL type BIT"):
        get(node, table=table, where="b = '101'")


def test_declarations_take_effect_only_with_the_option(node, table):
    field = pa.field("id", pa.string(), metadata={"marble.sql_type": "UUID"})
    create_table(node, table, pa.schema([field]))
    write(node, table, pa.table({"id": [KEY.upper(), "junk"]}))
    assert sql(node, f"select typeof(id), id from {table} where id = '{KEY.upper()}'") == [("VARCHAR", KEY.upper())]
    write(node, f"{table}_on", pa.table({"id": [KEY.upper()]}, pa.schema([field], {"marble.sql_types": "true"})))
    assert sql(node, f"select typeof(id), id from {table}_on") == [("UUID", KEY)]


@pytest.mark.parametrize("clause", ["", pytest.param("partitioned by (id)", marks=pytest.mark.slow)])
def test_alter_type_uses_the_casts_of_duckdb(node, table, clause):
    columns = "id text primary key, n double not null default 1, s struct(a int), c int check (c > 0)"
    sql(node, f"create table {table} ({columns}) {clause} with (compression = 'none')")
    sql(node, f"insert into {table} values ('{KEY.upper()}', 1.6, row(1), 1), ('{OTHER}', 3, null, 2)")
    before = read(node, table).schema.metadata
    for action in (
        "alter n type int",
        f"alter n type text using {table}.n * 10 + c",
        "alter id type uuid",
        f"add column s.level {LEVEL} default 'mid'::{LEVEL}",
        "rename s.a to b",
    ):
        sql(node, f"alter table {table} {action}")
    wanted = [(OTHER, "32", None, 2), (KEY, "21", {"b": 1, "level": "mid"}, 1)]
    for action, message in (
        ("alter n type date", "Conversion Error"),
        ("alter n type int using null", "may not hold nulls"),
        ("alter c type text", "a constraint or an index depends on it"),
        ("alter id type int using 1", "belongs to the primary key"),
    ):
        with pytest.raises(REFUSED, match=message):
            sql(node, f"alter table {table} {action}")
    sql(node, f"alter table {table} alter s set default {{'b': 1}}")
    with pytest.raises(REFUSED, match="DEFAULT"):
        sql(node, f"alter table {table} rename s.b to a")
    assert sql(node, f"from {table} order by id") == wanted
    assert read(node, table).schema.metadata == {**before, b"marble.sql_types": b"true"}


def test_alter_type_keeps_other_columns_and_all_rows(node, table):
    count = 5000
    spans = pa.array(range(count), pa.duration("ns"))
    write(node, table, pa.table({"n": range(count), "span": spans}))
    sql(node, f"alter table {table} alter n type varchar")
    assert read(node, table).columns == pa.table({"n": [str(n) for n in range(count)], "span": spans}).columns
    sql(node, f"create or replace table {table} (id text primary key)")
    sql(node, f"insert into {table} values ('{KEY}'), ('{KEY.upper()}')")
    with pytest.raises(REFUSED, match="exists|duplicate|twice"):
        sql(node, f"alter table {table} alter id type uuid")
    assert read(node, table).num_rows == 2


def test_types_survive_a_restart(make_cluster, table):
    cluster = make_cluster(size=1)
    node = cluster.nodes[0]
    sql(node, f"create type level as {LEVEL}")
    sql(node, f"create table {table} (n int)")
    sql(node, f"insert into {table} values (1)")
    sql(node, f"alter table {table} add column l level default 'mid'")
    node.terminate()
    node.start()
    cluster.leader()
    assert sql(node, f"select l < 'high'::level from {table}") == [(True,)]
    with pytest.raises(pa.ArrowInvalid, match="not a label"):
        write(node, table, pa.table({"l": ["none"]}))
