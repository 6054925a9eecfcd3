"""Sends values of every type through a real PostgreSQL and through a node, in both formats. SEED selects other values."""

import json
import os
import random
import struct
import uuid
from decimal import Decimal

import psycopg
import pyarrow as pa
import pytest
from psycopg.pq import DiagnosticField
from rig.client import create_table, write
from rig.sql import query
from wire import url

pytestmark = pytest.mark.cluster(size=1)

SEED = int(os.environ.get("SEED", "1"))
VALUE_COUNT = int(os.environ.get("VALUE_COUNT", "20"))
TEXT, BINARY = 0, 1
ZONES = ["America/New_York", "Asia/Kathmandu", "Australia/Lord_Howe", "Europe/Berlin"]


def integers(low, high):
    return [low, high, 0, " +1 "], lambda r: r.randint(low, high) >> r.randrange(high.bit_length())


def decimals(precision, scale):
    def make(r):
        return f"{Decimal(f'{r.randint(-(10**precision), 10**precision) >> r.randrange(3 * precision)}e-{scale + 1}'):f}"

    return ["0", "-0.0", ".5", "1e-2", f"-{'9' * precision}e-{scale}"], make


def floats(exponent, *edges):
    # PostgreSQL prints some large integers with more digits than they need.
    def make(r):
        if r.random() < 0.5:
            return f"{r.uniform(-1, 1) * 10 ** r.randint(-4, 6):.{r.randrange(18)}f}"
        return f"{r.uniform(-1, 1):.{r.randrange(17)}f}e{r.choice([r.randint(-6, 7), r.randint(-exponent, 0)])}"

    return ["NaN", "inf", "-Infinity", "-0", "1e6", "999999", "1e15", "1e-4", "1e-5", "123456789012345", *edges], make


def words(r):
    return "".join(r.choices(["a", "é", "😀", " ", '"', "'", "\\", ",", "{", "}", "\n", "NULL"], k=r.randrange(5)))


def day(r):
    return f"{r.choice([r.randint(1, 4000), r.randint(1990, 2040)]):04}-{r.randint(1, 12):02}-{r.randint(1, 28):02}"


def clock(r):
    return f"{r.randrange(24):02}:{r.randrange(60):02}:{r.randrange(60):02}.{r.randrange(10 ** r.randrange(7))}"


def offset(r):
    return r.choice(["Z", "+02", "-0330", "+05:45", "-15:59:59"])


def era(r):
    return r.choice(["", "", " BC"])


def span(r):
    parts = [f"{r.randint(-40, 40) / r.choice([1, 1, 4]):g} {unit}" for unit in ("years", "mons", "days") if r.random() < 0.6]
    return " ".join([*parts, r.choice("+-") + clock(r)])


DAYS = ["infinity", "-infinity", "0001-12-31 BC", "4713-01-01 BC", "20000229", "200000-01-01"]
INSTANTS = [*DAYS, "2024-03-10 02:30", "2024-11-03T01:30", "2024-07-01 12:00 Europe/Berlin", "1999-12-31 23:59:59.9999996"]
# Our type: PostgreSQL's type, some edge cases, and a generator.
TYPES = {
    "bool": ("bool", ["TRUE", "off", " y ", "0"], lambda r: r.choice("tf")),
    "tinyint": ("int2", *integers(-128, 127)),
    "utinyint": ("int2", *integers(0, 255)),
    "smallint": ("int2", *integers(-(2**15), 2**15 - 1)),
    "usmallint": ("int4", *integers(0, 2**16 - 1)),
    "int": ("int4", *integers(-(2**31), 2**31 - 1)),
    "uinteger": ("int8", *integers(0, 2**32 - 1)),
    "bigint": ("int8", *integers(-(2**63), 2**63 - 1)),
    "ubigint": ("numeric", *integers(0, 2**64 - 1)),
    "hugeint": ("numeric", *integers(-(2**127), 2**127 - 1)),
    "uhugeint": ("numeric", *integers(0, 2**128 - 1)),
    "bignum": ("numeric", *integers(-(10**200), 10**200)),
    **{f"decimal{each}": (f"numeric{each}", *decimals(*each)) for each in [(4, 1), (18, 6), (38, 0), (38, 10), (38, 38)]},
    "real": ("float4", *floats(30, "3.4028235e38", "1e-45")),
    "double": ("float8", *floats(300, "1.7976931348623157e308", "5e-324")),
    "varchar": ("text", ["", "null", "\\x00ff", "{1,2}", "P1D", "0001-01-01 BC"], words),
    "enum('a', 'b c')": ("text", [], lambda r: r.choice(["a", "b c"])),
    "blob": ("bytea", ["", "a\\\\b\\001", "\\x00 FF"], lambda r: "\\x" + r.randbytes(r.randrange(9)).hex()),
    "bit": ("varbit", [], lambda r: "".join(r.choices("01", k=r.randint(1, 20)))),
    "uuid": ("uuid", ["{A0EEBC999C0B4EF8BB6D6BB9BD380A11}"], lambda r: uuid.UUID(int=r.getrandbits(128))),
    "json": ("json", ["null", "{}", " [1.10 ] ", '"a"'], lambda r: json.dumps({words(r): [r.random(), None]})),
    "date": ("date", [*DAYS, "2020-01-01 +02"], lambda r: day(r) + era(r)),
    "time": ("time", ["0:00", "23:59:59.999999", "24:00", "10:00+02"], clock),
    "timetz": ("timetz", ["24:00+00"], lambda r: clock(r) + offset(r)),
    "timestamp": ("timestamp", INSTANTS, lambda r: f"{day(r)} {clock(r)}{era(r)}"),
    "timestamptz": ("timestamptz", INSTANTS, lambda r: f"{day(r)} {clock(r)}{r.choice(['', offset(r)])}{era(r)}"),
    "timestamp_s": ("timestamp", DAYS[:2], lambda r: f"{day(r)} {clock(r)[:8]}"),
    "timestamp_ms": ("timestamp", DAYS[:2], lambda r: f"{day(r)} {clock(r)[:12]}"),
    "timestamp_ns": ("timestamp", DAYS[:2], lambda r: f"{r.randint(1700, 2200)}-01-01 {clock(r)}"),
    "interval": ("interval", ["0", "P1Y2M3DT4H5M6.5S", "@ 1 day 2 mins ago", "1-2 3 4:05:06", "-1 day", "2000000:00"], span),
}
FURTHER_WIDTHS = {"utinyint", "usmallint", "decimal(18, 6)", "decimal(38, 0)", "decimal(38, 38)", "timestamp_ms"}


@pytest.fixture(scope="module")
def postgres(server):
    return server.create_database("wire_types")


@pytest.fixture
def theirs(postgres):
    with postgres.connect() as connection:
        yield connection


@pytest.fixture
def ours(cluster):
    with psycopg.connect(url(cluster.nodes[0]), autocommit=True) as connection:
        yield connection


def run(connection, sql, values=(), oid=0, sent=TEXT, received=TEXT):
    """The type and modifier of the result's first column, and the bytes of its values."""
    result = connection.pgconn.exec_params(sql.encode(), values, [oid] * len(values), [sent] * len(values), received)
    if state := result.error_field(DiagnosticField.SQLSTATE):
        raise psycopg.errors.lookup(state.decode())(f"{sql[:200]}: {result.error_message.decode()}")
    return result.nfields and ((result.ftype(0), result.fmod(0)), [result.get_value(row, 0) for row in range(result.ntuples)])


def array(items):
    quoted = (b"NULL" if each is None else b'"%s"' % each.replace(b"\\", b"\\\\").replace(b'"', b'\\"') for each in items)
    return b"{%s}" % b", ".join(quoted)


def copied(connection, table, options=""):
    with connection.cursor().copy(f"copy {table} to stdout {options}") as copy:
        return b"".join(copy)


def copy_into(connection, table, data, options=""):
    with connection.cursor().copy(f"copy {table} from stdin {options}") as copy:
        copy.write(data)


@pytest.mark.quick_cases(*(f"{name}-" for name in TYPES if name not in FURTHER_WIDTHS), "bool-*", "int-*", "varchar-*", "timestamptz-*")
@pytest.mark.parametrize("suffix", ["", "[]"])
@pytest.mark.parametrize("name", TYPES)
def test_values_have_the_same_bytes_as_in_postgresql(ours, theirs, table, name, suffix):
    r = random.Random(f"{SEED}{name}{suffix}")
    other, edges, make = TYPES[name]
    values = [str(each).encode() for each in edges + [make(r) for _ in range(VALUE_COUNT)]] + [None]
    if suffix:
        values = [None, b"{}", array(values), *(array(r.choices(values, k=3)) for _ in range(VALUE_COUNT // 5))]
    zone = r.choice(ZONES)
    for connection, type_name in ((ours, name), (theirs, other)):
        connection.execute(f"set timezone = '{zone}'")
        connection.execute(f"create table {table} (id int primary key, v {type_name}{suffix})")

    def insert(items):
        return f"insert into {table} values " + ", ".join(f"({row}, {item})" for row, item in enumerate(items))

    def check(way):
        assert run(ours, select) == expected[TEXT], way
        ours.execute(f"delete from {table}")

    bound, select = insert(f"${row + 1}" for row in range(len(values))), f"select v from {table} order by id"
    for connection in (theirs, ours):
        run(connection, bound, values)
    expected = [run(theirs, select, received=each) for each in (TEXT, BINARY)]
    (oid, _), texts = expected[TEXT]
    assert run(ours, select, received=BINARY) == expected[BINARY]
    assert run(ours, f"select v from {table} where id = $1", [b"2"]) == (expected[TEXT][0], texts[2:3])
    assert run(ours, f"update {table} set v = $1 where id = 2 returning v", values[2:3])[1] == texts[2:3]
    check("untyped text")
    for sent, options in ((TEXT, ""), (BINARY, "(format binary)")):
        given = expected[sent][1]
        assert run(ours, bound + " returning v", given, oid, sent, sent) == expected[sent]
        assert run(ours, "select $1", given[2:3], oid, sent, sent) == ((oid, -1), given[2:3])
        check(f"declared in format {sent}")
        copy_into(ours, table, copied(theirs, table, options), options)
        check(f"copy {options}")
    ours.execute(insert(psycopg.sql.quote(each if each is None else each.decode(), ours) for each in texts))
    check("literals")


@pytest.mark.parametrize("name", ["jsonb", "oid", "varchar", "jsonb[]", "oid[]", "varchar[]"])
def test_a_selected_parameter_keeps_a_type_that_no_column_has(ours, theirs, name):
    sql, values = f"select $1::{name} as v", [b"{1}" if "[" in name else b"1"]
    (oid, _), binary = expected = run(theirs, sql, values, received=BINARY)
    assert run(ours, sql, values, received=BINARY) == run(ours, "select $1", binary, oid, BINARY, BINARY) == expected


INVALID = {
    "int2": [b"", b"1.5", b"32768", b"1 2", b"9" * 30],
    "float4": [b"1e39", b"1e-50", b".", b"1x"],
    "numeric(4, 1)": [b"999.95", b"1e", b"1e999999999", b"--1"],
    "bool": [b"2"],
    "bytea": [b"\\9"],
    "uuid": [b"a0eebc99"],
    "date": [b"2023-02-29", b"0000-01-01", b"x", b"99999999-01-01"],
    "time": [b"24:00:01", b"10:60"],
    "interval": [b"1 parsec", b"P"],
    "int[]": [b"{1,}", b"{1", b"{1}x", b"{a}"],
}


@pytest.mark.parametrize("name", INVALID)
def test_invalid_values_have_the_errors_of_postgresql(ours, theirs, table, name):
    for connection in (ours, theirs):
        connection.execute(f"create table {table} (v {name})")
    for value in INVALID[name]:
        with pytest.raises(psycopg.DataError) as expected:
            copy_into(theirs, table, b'"%s"\n' % value, "csv")
        with pytest.raises(expected.type):
            copy_into(ours, table, b'"%s"\n' % value, "csv")


def test_damaged_values_never_end_the_connection(ours, theirs, table):
    r = random.Random(SEED)
    ours.execute(f"create table {table} ({', '.join(f'c{index} {name}[]' for index, name in enumerate(TYPES))})")
    for index, (other, edges, make) in enumerate(TYPES.values()):
        for sent in [TEXT, BINARY] * (VALUE_COUNT // 10):
            value = str(r.choice([*edges, make(r)])).encode()
            data = bytearray(run(theirs, f"select array[$1::{other}]", [value], received=sent)[1][0])
            data[-r.randint(1, len(data)) // r.randint(1, 3)] = r.choice(b"\x01\x7f\x80\xff-9e.")
            ours.pgconn.exec_params(f"insert into {table} (c{index}) values ($1)".encode(), [bytes(data)], [0], [sent])
    assert copied(ours, table)


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("int[][]", [[1], [], None, [2, None]]),
        ("struct(a text, b double[], c blob, d json)", {"a": 'é"\n\\', "b": [0.1, "NaN"], "c": "\\x00ff", "d": {"e": [1]}}),
        ("struct(h hugeint, b bit, t timestamptz)[]", [{"h": 2**127 - 1, "b": "101", "t": "2020-01-01 00:00:00+00"}, None]),
        ("map(int, bool)", {"1": True, "2": None}),
        ("union(n int, s text)", {"s": "1"}),
    ],
)
def test_other_nested_values_are_json(ours, table, name, value):
    ours.execute(f"create table {table} (v {name})")
    text = json.dumps(value).encode()
    run(ours, f"insert into {table} values ($1)", [text])
    run(ours, f"insert into {table} values ($1) returning v", [b"\1" + text], 3802, BINARY)
    copy_into(ours, table, copied(ours, table))
    for binary in (False, True):
        assert ours.execute(f"from {table}", binary=binary).fetchall() == [(value,)] * 4


def test_nanoseconds_are_printed_and_never_dropped(ours):
    sql = "select '2020-01-01 00:00:00.123456789'::timestamp_ns"
    assert run(ours, sql)[1] == [b"2020-01-01 00:00:00.123456789"]
    with pytest.raises(psycopg.errors.DatetimeFieldOverflow, match="nanoseconds"):
        run(ours, sql, received=BINARY)


def test_arrow_types_that_sql_cannot_create_survive_a_copy(cluster, ours, table):
    columns = {
        b"a": pa.array(["a"]).dictionary_encode(),
        b"b": pa.array(["b"], pa.string_view()),
        b"7": pa.RunEndEncodedArray.from_arrays([1], [7]),
        b"1.5": pa.Array.from_buffers(pa.float16(), 1, [None, pa.py_buffer(struct.pack("<e", 1.5))]),
        b"1.25": pa.array([Decimal("1.25")], pa.decimal256(20, 2)),
        b"1970-01-02": pa.array([86_400_000], pa.date64()),
        b"00:00:01": pa.array([1], pa.time32("s")),
        b"25:00:00": pa.array([90_000], pa.duration("s")),
        b"1970-01-01 00:00:01+00": pa.array([1000], pa.timestamp("ms", "Asia/Tokyo")),
        b"\\\\x6162": pa.array([b"ab"], pa.binary(2)),
        b"{1,2}": pa.array([[1, 2]], pa.list_(pa.int8(), 2)),
        b"{c}": pa.array([["c"]], pa.large_list(pa.large_string())),
    }
    rows = pa.table({f"c{index}": each for index, each in enumerate(columns.values())})
    create_table(cluster.nodes[0], table, rows.schema)
    write(cluster.nodes[0], table, rows)
    for options in ("", "(format binary)"):
        copy_into(ours, table, copied(ours, table, options), options)
    assert copied(ours, table) == (b"\t".join(columns) + b"\n") * 4


def test_flight_keeps_its_own_types_for_the_same_statement(cluster, ours):
    sql = "select '10:00:00+02'::timetz"
    for _ in range(2):
        assert run(ours, sql) == ((1266, -1), [b"10:00:00+02"])
        assert query(cluster.nodes[0], sql).schema.types == [pa.time64("us")]
