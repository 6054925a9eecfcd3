"""A value means the same as a literal, as a parameter, in `executemany` and in a write. DuckDB is the reference."""

import contextlib
import datetime as dt
import json
import os
import random
import uuid
from decimal import Decimal

import duckdb
import marbledb
import numpy as np
import pandas as pd
import pyarrow as pa
import pytest
from adbc_driver_flightsql import dbapi
from duckdb_version import has_types
from rig.commits import setting

pytestmark = pytest.mark.cluster(size=1)
SEED = os.environ.get("SEED", "1")
#: How many values each column type gets. 1000 tries all.
VALUE_COUNT = int(os.environ.get("VALUE_COUNT", "6"))

COLUMN_TYPES = [
    "boolean", "tinyint", "smallint", "integer", "bigint", "hugeint", "utinyint", "usmallint", "uinteger", "ubigint",
    "uhugeint", "bignum", "float", "double", "decimal(9, 2)", "decimal(38, 10)", "varchar", "blob", "bit", "uuid",
    "json", "enum('a', '1')", "date", "time", "time_ns", "timetz", "timestamp_s", "timestamp_ms", "timestamp",
    "timestamp_ns", "timestamptz", "timestamptz_ns", "interval", "integer[]", "double[2]", "varchar[]",
    "timestamp_ns[]", "struct(a integer, b varchar)", "map(varchar, integer)", "union(n integer, s varchar)",
    "geometry",
]  # fmt: skip
#: One type of each family. The other types are slow tests.
QUICK_TYPES = ["bigint", "double", "decimal(9, 2)", "varchar", "blob", "timestamp_ns", "struct(a integer, b varchar)"]
NANOS = "2026-01-01 00:00:00.123456789"
#: The column types that hold fewer digits of a second.
COARSE_TYPES = ["date", "time", "timetz", "timestamp_s", "timestamp_ms", "timestamp", "timestamptz"]
#: For some column types, values of different classes that one write must accept, each with its literal.
MIXED_COLUMNS = {
    "bigint": [(1, "1"), (np.int8(2), "2"), (2**53 + 1, str(2**53 + 1))],
    "double": [(1, "1"), (2.5, "2.5"), (np.float32(0.25), "0.25")],
    "decimal(9, 2)": [(Decimal("0.1"), "0.1"), (Decimal("7.25"), "7.25"), (3, "3")],
    "varchar": [("a", "'a'"), (np.str_("b"), "'b'")],
    "timestamp": [(dt.date(2026, 1, 1), "'2026-01-01'"), (dt.datetime(2026, 1, 1, 12), "'2026-01-01 12:00:00'")],
    "timestamp_ns": [(dt.datetime(2026, 1, 1), "'2026-01-01'"), (pd.Timestamp(NANOS), f"'{NANOS}'")],
    "timestamp_ns[]": [([dt.date(2026, 1, 1)], "['2026-01-01']"), ((pd.Timestamp(NANOS),), f"['{NANOS}']")],
    "timetz": [(dt.time(1, tzinfo=dt.timezone(dt.timedelta(hours=2))), "'01:00:00+02'"), (None, "null")],
}


@pytest.fixture(scope="module")
def db(cluster):
    with marbledb.connect(cluster.endpoints, autocommit=True) as connection:
        yield connection


@pytest.fixture(scope="module")
def driver(cluster):
    with dbapi.connect(f"grpc://{cluster.nodes[0].endpoint}", autocommit=True) as connection:
        with connection.cursor() as cursor:
            yield cursor


@pytest.fixture(scope="module")
def reference():
    with duckdb.connect() as connection:
        yield connection.execute("set TimeZone = 'UTC'")


def numbers(rng):
    small, real = rng.randrange(2, 100), rng.uniform(-99, 99)
    for each in 0, 1, -small, *(2**bits + small for bits in (31, 53, 70, 127)), 2**127 - 1, -(2**70):
        yield each, str(each)
    yield 2**63 + small, f"{2**63 + small}::ubigint"
    for name in "int8", "int16", "int32", "int64", "uint8", "uint16", "uint32", "uint64":
        yield rng.choice([np.dtype(name).type(small), pa.scalar(small, name)]), str(small)
    for each in 1.0, 2.5, -0.0, real, 1e300, 5e-324, float("inf"), float("nan"), np.float64(real), Decimal("NaN"):
        yield each, f"'{each}'::double"
    for each in np.float32(real), pa.scalar(real, "float32"):
        yield each, f"'{real}'::float"
    for each in np.float16(1.5), pa.scalar(np.float16(1.5)):
        yield each, "1.5::float"
    for each in "0.05", "2.5", "2.50", f"{real:.7f}", f"{rng.getrandbits(80)}.125":
        yield Decimal(each), each
    for each in Decimal("1E+3"), pa.scalar(Decimal(1000), pa.decimal128(2, -2)):
        yield each, "1000::decimal(4, 0)"
    for each in pa.decimal32(5, 2), pa.decimal64(12, 2), pa.decimal256(50, 2):
        yield pa.scalar(Decimal("19.99"), each), "19.99"
    for each in True, np.True_, pa.scalar(True), pa.scalar(1, pa.bool8()):
        yield each, "true"


def strings(rng):
    token = uuid.UUID(int=rng.getrandbits(128))
    for each in "", "a", "1", "2.50", "it's é 🙂", NANOS, '{"a": 1}', "[1, 2]", "1 day", "POINT (1 2)", token:
        yield each, "'" + str(each).replace("'", "''") + "'"
    yield pa.scalar(token.bytes, pa.uuid()), f"'{token}'"
    for each in pa.large_string(), pa.string_view(), pa.json_(), pa.dictionary(pa.int8(), pa.string()):
        yield pa.scalar("1", each), "'1'"
    yield np.str_("a"), "'a'"
    for each in bytes, bytearray, memoryview, np.bytes_, lambda data: pa.scalar(data, pa.binary(2)):
        yield each(b"\x00\xff"), r"'\x00\xff'::blob"


def times(rng):
    """A second literal applies where DuckDB has no cast for the first."""
    second = dt.datetime(1950, 1, 1) + dt.timedelta(seconds=rng.randrange(3 * 10**9))
    micro = second.replace(microsecond=rng.randrange(1, 10**6))
    nano = pd.Timestamp(micro).replace(nanosecond=rng.randrange(1, 1000))
    zoned = micro.replace(tzinfo=dt.timezone(dt.timedelta(minutes=30 * rng.randrange(-20, 20))))
    for each in second.date(), np.datetime64(second.date()), pa.scalar(second.date(), "date64"):
        yield each, f"date '{second.date()}'"
    for each in (
        micro,
        dt.datetime.max,
        pd.Timestamp(micro),
        np.datetime64(second, "s"),
        pa.scalar(second, "timestamp[ms]"),
    ):
        yield each, f"timestamp '{each}'"
    for each in nano, nano.to_datetime64(), pa.scalar(nano, "timestamp[ns]"):
        yield each, f"'{nano}'::timestamp_ns", f"'{nano.isoformat()}'"
    yield zoned, f"timestamptz '{zoned}'"
    yield nano.tz_localize("UTC").tz_convert("Asia/Tokyo"), f"'{nano}Z'::timestamptz_ns", f"'{nano.isoformat()}Z'"
    for each in micro.time(), pa.scalar(second.time(), "time32[s]"):
        yield each, f"time '{each}'"
    yield pa.scalar(1_123_456_789, "time64[ns]"), "'00:00:01.123456789'::time_ns", "'00:00:01.123456789'"
    yield zoned.timetz(), f"'{zoned.timetz()}'"
    count = rng.randrange(-(10**12), 10**12)
    span = dt.timedelta(microseconds=count)
    for each in span, pd.Timedelta(span), np.timedelta64(count * 1000, "ns"), pa.scalar(span):
        yield each, f"to_microseconds({count})"
    yield pa.MonthDayNano([1, 2, 3000]), "interval '1 month 2 days 3 microseconds'"


def nested(rng):
    n = rng.randrange(100)
    for each in [n, 2], (n, 2), np.array([n, 2]), [np.int8(n), pa.scalar(2)], pa.array([n, 2]):
        yield each, f"[{n}, 2]"
    for each in pa.large_list(pa.int8()), pa.list_(pa.int32(), 2), pa.list_view(pa.int64()):
        yield pa.scalar([n, None], each), f"[{n}, null]"
    yield [], "[]"
    yield [None], "[null]"
    yield [n, 2.5], f"[{n}, 2.5e0]"
    yield [Decimal("0.5"), n], f"[0.5, {n}]"
    yield [2**63, -1], f"[{2**63}::decimal(20, 0), -1]"
    yield [[n], [], None], f"[[{n}], [], null]"
    yield [uuid.UUID(int=n), "a"], f"['{uuid.UUID(int=n)}', 'a']"
    yield [dt.date(2026, 1, 2), pd.Timestamp(NANOS)], f"[date '2026-01-02', '{NANOS}'::timestamp_ns]"
    yield [pd.Timestamp(NANOS, tz="UTC"), pd.Timestamp(0, tz="UTC")], f"['{NANOS}Z', '1970-01-01']::timestamptz_ns[]"
    for each in {"a": n}, {"b": n}, {"a": 1, "b": "2"}, {"b": "2", "a": 1}, {"a": {"b": [n]}}, [{"a": 1}, {"b": 2}]:
        yield each, repr(each)
    yield {"a": None}, "{a: null}"
    yield {"a": 2.5}, "{a: 2.5e0}"
    yield {"a": np.datetime64(NANOS)}, f"{{a: '{NANOS}'::timestamp_ns}}"
    yield pa.scalar({"a": n}), f"{{a: {n}}}"
    for each in {}, {1: n}, {"a": 1, "A": 2}, {"": n}:
        yield each, f"map {each!r}"
    yield pa.scalar([("a", n)], pa.map_(pa.string(), pa.int8())), f"map {{'a': {n}}}"


def examples(rng):
    """Values, each with its literals, in random order."""
    null = rng.choice([None, pd.NA, pd.NaT, np.datetime64("NaT", "ns"), pa.scalar(None, "int8")])
    found = [*numbers(rng), *strings(rng), *times(rng), *nested(rng), (null, "null")]
    found = [each for each in found if has_types(each[1])]
    return rng.sample(found, len(found))


def literals_for(column_type, value, literals):
    """The literals that a value stands for in a column, in order of preference."""
    if column_type in ("time", "time_ns") and isinstance(value, dt.time) and value.tzinfo:
        return []
    if column_type.startswith("struct") and literals == ["map {}"]:
        return ["'{}'"]
    if column_type in COARSE_TYPES and literals[0].endswith("_ns"):
        return [literals[0].removesuffix("_ns"), *literals[1:]]
    return literals


def succeeds(function, *arguments):
    try:
        function(*arguments)
    except (duckdb.Error, marbledb.DataError, marbledb.ProgrammingError, marbledb.NotSupportedError):
        return False
    except UnicodeDecodeError:  # DuckDB's message quotes a BLOB.
        assert isinstance(function.__self__, duckdb.DuckDBPyConnection)
        return False
    return True


def texts(cursor, table):
    return dict(cursor.execute(f"select id, v::varchar from {table}").fetchall())


@pytest.mark.parametrize(
    "column_type",
    [pytest.param(each, marks=() if each in QUICK_TYPES else pytest.mark.slow) for each in COLUMN_TYPES if has_types(each)],
)
def test_every_path_stores_what_duckdb_stores_for_the_literal(db, reference, table, column_type):
    cursor, insert = db.cursor(), f"insert into {table} values (?, ?)"
    for each in cursor, reference:
        each.execute(f"create table {table} (id integer primary key, v {column_type})")
    rows, statements, refused = [], [], []
    for key, (value, *literals) in enumerate(examples(random.Random(SEED + column_type))):
        own = literals_for(column_type, value, literals)
        candidates = (f"insert into {table} values ({key}, {each})" for each in own)
        if statement := next((each for each in candidates if succeeds(reference.execute, each)), None):
            rows.append((key, value))
            statements.append(statement)
        else:
            refused.append((key, value))
        if len(rows) == VALUE_COUNT:
            break
    expected = texts(reference, table)

    def check(path, rows=rows):
        stored = texts(cursor, table)
        wrong = [(value, stored.get(key), expected[key]) for key, value in rows if stored.get(key, 0) != expected[key]]
        assert not wrong, f"{path}: {wrong}"
        assert cursor.execute(f"truncate {table}").rowcount == len(rows)

    for statement in statements:
        cursor.execute(statement)
    check("literals")
    for row in rows:
        succeeds(cursor.execute, insert, row)
    check("execute")
    assert [row for row in refused[: VALUE_COUNT // 4] if succeeds(cursor.execute, insert, row)] == []
    assert not (refused and succeeds(cursor.executemany, insert, rows + refused[:1]))
    cursor.executemany(insert, rows)
    native = db.read(table)
    check("executemany")
    db.write(table, native)
    check("write of the column's own type")
    cursor.executemany(insert, [(key, None) for key, _ in rows])
    # Without the cast, an integer becomes the 64 bits of a BIGINT.
    assigned = "$2::bit" if column_type == "bit" else "$2"
    cursor.executemany(f"update {table} set v = {assigned} where id = $1", rows)
    check("executemany of an update")
    # A write takes bytes as the stored form of a BIT, and stores a UUID in a BLOB as its 16 bytes.
    if column_type in ("bit", "blob"):
        rows = [row for row in rows if column_type == "blob" and not isinstance(row[1], uuid.UUID | pa.UuidScalar)]
    # A write refuses conversions that can lose something.
    written = [row for row in rows if succeeds(db.write, table, {"id": [row[0]], "v": [row[1]]})]
    check("write", written)


@pytest.mark.parametrize("column_type", MIXED_COLUMNS)
def test_a_write_keeps_all_values_of_a_mixed_column(db, reference, table, column_type):
    values, literals = zip(*MIXED_COLUMNS[column_type], strict=True)
    expected = [reference.execute(f"select {each}::{column_type}::varchar").fetchone()[0] for each in literals]
    cursor = db.cursor().execute(f"create table {table} (id integer, v {column_type})")
    keys, series = list(range(len(values) + 1)), pd.Series([*values, np.nan], dtype=object)
    for data in {"id": keys, "v": [*values, None]}, {"id": keys, "v": series}, pd.DataFrame({"id": keys, "v": series}):
        db.write(table, data)
        assert texts(cursor, table) == dict(enumerate([*expected, None]))
        cursor.execute(f"truncate {table}")


@pytest.mark.parametrize("value", [pd.Timestamp("2026-12-31"), pd.Timestamp("1960-12-31", tz="UTC")], ids=str)
@pytest.mark.parametrize("column_type", ["timestamp", pytest.param("timestamptz", marks=pytest.mark.slow), "date"])
def test_nanoseconds_are_truncated_like_those_of_a_string(db, table, column_type, value):
    value += pd.Timedelta("23:59:59.999999999")
    cursor = db.cursor().execute(f"create table {table} (id integer primary key, v {column_type})")
    cursor.execute(f"insert into {table} values (0, '{value}'), (1, null), (2, ?)", [value])
    cursor.execute(f"update {table} set v = ? where id = 1", [value])
    cursor.executemany(f"insert into {table} values (?, ?)", [(3, value), (4, str(value))])
    stored = texts(cursor, table)
    assert stored == dict.fromkeys(range(5), stored[0])
    assert db.sql(f"from {table} where v = ?", [value]).num_rows == (0 if column_type == "date" else 5)


@pytest.mark.parametrize("call", ["year(?)", "extract(day from ?)", "date_trunc('month', ?)", "date_diff('day', date '2026-01-01', ?)"])
def test_a_calendar_function_does_not_round_nanoseconds(db, call):
    value = pd.Timestamp("2026-12-31 23:59:59.999999999")
    literal = call.replace("?", f"timestamp '{value}'")
    assert db.sql(f"select {call} = {literal} as same, epoch_ns(?) as n", [value, value]).to_pylist() == [{"same": True, "n": value.value}]


def test_nested_nanoseconds_are_truncated_only_where_they_do_not_fit(db, table):
    value = pd.Timestamp("2026-12-31 23:59:59.999999999")
    db.sql(f"create table {table} (v struct(a timestamp[], b timestamp_ns, c map(integer, date)))")
    db.sql(f"insert into {table} values (?)", [{"b": value, "A": [value], "c": {1: value}}])
    assert db.read(table)["v"].to_pylist() == [{"a": [value.floor("us")], "b": value, "c": [(1, value.date())]}]


def test_an_empty_dictionary_is_a_struct_of_nulls(db, table):
    cursor = db.cursor().execute(f"create table {table} (id integer, v struct(a integer))")
    cursor.executemany(f"insert into {table} values (?, ?)", [(0, {"a": 1}), (1, {})])
    cursor.execute(f"insert into {table} values (?, ?)", (2, {}))
    assert texts(cursor, table) == {0: "{'a': 1}", 1: "{'a': NULL}", 2: "{'a': NULL}"}


@pytest.mark.parametrize("column_type", ["time", "time_ns"])
def test_a_time_that_would_lose_its_offset_is_refused(db, table, column_type):
    value = dt.time(1, tzinfo=dt.timezone(dt.timedelta(hours=2)))
    cursor = db.cursor().execute(f"create table {table} (v {column_type})")
    for rows in [[value]], [["02:00:00"], [value]]:
        with pytest.raises(marbledb.Error, match="has an offset"):
            cursor.executemany(f"insert into {table} values (?)", rows)
    with pytest.raises(marbledb.DataError):
        db.write(table, pd.DataFrame({"v": [value]}))
    assert db.read(table).num_rows == 0
    assert cursor.execute("select ?::timetz::varchar", [value]).fetchall() == [("01:00:00+02",)]


def test_lists_in_a_json_parameter_have_the_common_type_of_a_literal(db, reference):
    expected = reference.execute("select {l: [{a: 1}, {b: 2}], n: [1, 2.5e0]}::json::varchar").fetchall()
    value = {"l": [{"a": 1}, {"b": 2}], "n": [1, 2.5]}
    assert db.cursor().execute("select ?::json::varchar", [value]).fetchall() == expected


def test_executemany_keeps_all_values_of_a_mixed_column(db, reference, table):
    values, literals = zip(*(each[:2] for each in examples(random.Random(SEED))), strict=True)
    expected = reference.execute("select " + ", ".join(f"({each})::varchar" for each in literals)).fetchone()
    cursor = db.cursor().execute(f"create table {table} (id integer, v varchar)")
    cursor.executemany(f"insert into {table} values (?, ?)", enumerate(values))
    assert texts(cursor, table) == dict(enumerate(expected))


@pytest.mark.parametrize("container", [list, pd.DataFrame])
def test_dictionaries_keep_their_own_keys(db, table, container):
    rows = [(each, {f"key {each % 140}": each}) for each in range(150)]
    cursor = db.cursor().execute(f"create table {table} (id integer, v json)")
    cursor.executemany(f"insert into {table} values (?, ?)", container(rows))
    assert {key: json.loads(text) for key, text in texts(cursor, table).items()} == dict(rows)


def test_inserts_above_the_limit_of_a_transaction_keep_their_types(cluster, table):
    with marbledb.connect(cluster.endpoints) as connection:
        cursor = connection.cursor().execute(f"create table {table} (id integer, v varchar, padding varchar)")
        insert = f"insert into {table} values (?, ?, ?)"
        # As in release 0.3.0, the transaction refuses rows that the client can then commit as one statement.
        with contextlib.ExitStack() as limits:
            for node in cluster.nodes:
                limits.enter_context(setting(node, "max_transaction_bytes", 16 << 20))
            cursor.executemany(insert, [(0, None, "x" * 2**20)] * 17)
        cursor.execute(insert, (1, 1, None))
        cursor.execute(insert, (2, 2.5, None))
        cursor.executemany(insert, [(3, True, None), (4, Decimal("0.50"), None)])
        connection.commit()
        assert texts(cursor, table) == {0: None, 1: "1", 2: "2.5", 3: "true", 4: "0.50"}


@pytest.mark.parametrize(
    ("expression", "parameters", "expected"),
    [
        ("round(1.2345::double, ?)", [2], "1.23"),
        ("round(1.2345, ?)", [2], "1.23"),
        ("date '2026-01-10' - ?", [2], "2026-01-08"),
        ("? + ? * ?", [dt.date(2026, 1, 10), 2, 7], "2026-01-24"),
        ("lpad(?, ?, '0') || ?", ["a", 2, 2**40], f"0a{2**40}"),
        ("regexp_extract('a7', '(a)(7)', ?)", [2], "7"),
        (f"{2**127}::uhugeint > ?", [1], "true"),
        ("100000::integer * ?", [10**5], str(10**10)),
        ("? * ?", [10**5, 10**5], str(10**10)),
    ],
)
def test_an_integer_has_the_width_that_its_expression_requires(db, driver, expression, parameters, expected):
    for cursor in db.cursor(), driver:
        assert cursor.execute(f"select ({expression})::varchar", parameters).fetchall() == [(expected,)]


def test_integers_in_changes(db, table):
    cursor = db.cursor().execute(f"create table {table} as select ? as id, date '2026-01-10' as v", [1])
    assert db.schema(table).field("id").type == pa.int64()
    cursor.executemany(f"update {table} set v = v + ? where id = ?", [(1, 1), (2, 1)])
    cursor.executemany(f"insert into {table} values ($1, date '2026-02-01' + $1)", [(2,), (3,)])
    assert cursor.execute(f"delete from {table} where id = ? returning day(v - ?)", [3, 1]).fetchall() == [(3,)]
    assert texts(cursor, table) == {1: "2026-01-13", 2: "2026-02-03"}
    assert cursor.execute("select (? // 3)::varchar", [2**100]).fetchall() == [(str(2**100 // 3),)]


@pytest.mark.parametrize("value", [pd.Timestamp(NANOS), pd.Timestamp(NANOS, tz="Asia/Tokyo"), pd.Timedelta(-1500)])
def test_a_value_with_nanoseconds_finds_its_row(db, table, value):
    db.write(table, {"v": [value]})
    assert db.read(table, where="v = ?", params=[value])["v"].to_pylist() == [value]
    assert [db.sql(f"from {table} where v {sign} ?", [value]).num_rows for sign in "<=>"] == [0, 1, 0]


def test_a_duration_keeps_its_nanoseconds_or_is_refused(db, table):
    db.write(table, {"v": pa.array([1], "duration[ns]")})
    db.cursor().executemany(f"insert into {table} values (?)", [[pd.Timedelta(2)], [pd.Timedelta(3000)]])
    with pytest.raises(marbledb.Error, match="nanoseconds"):
        db.cursor().executemany(f"insert into {table} values (?)", [[pd.Timedelta(4)], ["1 day"]])
    assert sorted(db.read(table)["v"].cast("int64").to_pylist()) == [1, 2, 3000]


def test_a_written_list_keeps_its_times_or_is_refused(db, table):
    noon = dt.datetime(2026, 1, 1, 12)
    db.write(table, {"v": [noon.date(), noon]})
    for other in 5, noon.replace(tzinfo=dt.UTC):
        with pytest.raises(marbledb.DataError):
            db.write(table, {"v": [noon, other]})
    assert sorted(db.read(table)["v"].to_pylist()) == [dt.datetime(2026, 1, 1), noon]


@pytest.mark.parametrize(
    ("column", "expected"),
    [
        (pa.array([dt.date(2026, 1, 2)]).dictionary_encode(), "2026-01-02"),
        (pa.RunEndEncodedArray.from_arrays([1], [dt.date(2026, 1, 2)]), "2026-01-02"),
        (pa.array([uuid.UUID(int=7).bytes], pa.uuid()), str(uuid.UUID(int=7))),
        (pa.array([1], pa.bool8()), "true"),
    ],
)
def test_an_encoded_column_of_parameters_has_its_values(db, driver, table, column, expected):
    db.sql(f"create table {table} (id integer, v varchar)")
    for key, cursor in enumerate([db.cursor(), driver]):
        cursor.executemany(f"insert into {table} values (?, ?)", pa.table({"id": [key], "v": column}))
    assert texts(db.cursor(), table) == {0: expected, 1: expected}


@pytest.mark.parametrize(
    "value",
    [
        2**128,
        Decimal("0." + "1" * 40),
        [Decimal(2**127)],
        [True, 2.5],
        ["a", b"b"],
        pa.scalar(2**62, "timestamp[s]"),
        pa.scalar([("a", 1), ("a", 2)], pa.map_(pa.string(), pa.int8())),
        dt.timedelta.max,
        np.timedelta64(1, "M"),
        np.complex64(1j),
        object(),
    ],
    ids=lambda each: type(each).__name__,
)
def test_a_value_that_would_change_is_refused(db, value):
    with pytest.raises(marbledb.Error, match="parameter 1"):
        db.sql("select ?::varchar", [value])
