"""COPY over PostgreSQL's protocol, compared with a real PostgreSQL."""

import asyncio
import io
import os
import random
import socket
import struct
import subprocess

import asyncpg
import psycopg
import psycopg2
import pytest
from psycopg import errors
from rig.postgres import program
from wire import url

# With these messages, a change is large from about 350 KiB.
pytestmark = pytest.mark.cluster(size=1, flags=["--max-message-bytes", str(1 << 20)])

SEED = int(os.environ.get("SEED", "1"))
SIGNATURE = b"PGCOPY\n\xff\r\n\0"
HEADER, ROW, TRAILER = SIGNATURE + bytes(8), struct.pack("!hi2si", 2, 2, b"ab", -1), b"\xff\xff"
FORMATS = ["", "(delimiter '|', null '')", "csv", "csv header delimiter as E'\\t' null as 'N' quote '''' escape E'\\\\'"]
INPUTS = {
    "": [
        *(b"", b"a\tb", b"\t\n", b"\n", b"a\n", b"a\tb\tc\n", b"\\N\t\\\\N\n", b"a\\\tb\tc\\\nd\n", b"a\tb\\"),
        *(b"a\tb\r\nc\td\r\n", b"a\tb\rc\td\r", b"a\tb\nc\td\r\n", b"a\tb\r\nc\td\n", b"a\tb\n\\.\nignored", b"a\t\\.b\n"),
        *(b"\\b\\f\\n\\r\\t\\v\\q\t\\1\\1011\\x4a4\\xg\\x\\8\n", b"\\303\\251\t\xc3\xa9\n", b"\\377\tb\n", b"\xff\tb\n"),
    ],
    "csv": [b',""\n', b'a"b,c"d, "e" \n', b'"a\r\nb",""""\r\n', b'a,"b\n', b"a,b\n\\.\n", b'\\.,"\n\\.\n"\n', b"a,b,\n"],
    "(format csv, force_null (a), force_not_null (b))": [b',\n"",""\n'],
    "(format 'csv', header match, encoding 'UTF8')": [b'a,"b"\n1,2\n', b"b,a\n", b"a\n", b"a,b,c\n"],
    "(header 1, delimiter E'\\x01', null $$-$$)": [b"anything\n-\x01\\-\n"],
    "with binary": [
        *(b"", b"a\tb\n", HEADER, HEADER + ROW, HEADER + ROW + ROW + TRAILER, HEADER + ROW[:-1], HEADER + TRAILER + ROW),
        *(SIGNATURE + struct.pack("!ii3s", 1, 3, b"new") + ROW, SIGNATURE + struct.pack("!ii", 1 << 16, 0), HEADER + b"\0\1"),
        *(HEADER + struct.pack("!hi", 2, -2), HEADER + struct.pack("!hi", 2, 1 << 20)),
    ],
}


@pytest.fixture(scope="module")
def real(server):
    with server.create_database("wire_copy").connect() as connection:
        yield connection


@pytest.fixture
def address(cluster):
    return url(cluster.leader())


@pytest.fixture
def db(address):
    with psycopg.connect(address, autocommit=True) as connection:
        yield connection


def load(db, target, data, options="", step=1 << 16):
    with db.cursor() as cursor:
        with cursor.copy(f"copy {target} from stdin {options}") as copy:
            for start in range(0, len(data), step):
                copy.write(data[start : start + step])
        return cursor.rowcount


def dump(db, source, options=""):
    with db.cursor().copy(f"copy {source} to stdout {options}") as copy:
        return [bytes(message) for message in copy]


def outcome(db, table, data, options, step):
    try:
        with db.transaction(force_rollback=True):
            return load(db, table, data, options, step), sorted(dump(db, table))
    except psycopg.DataError as error:
        return error.sqlstate


def count(db, table):
    return db.execute(f"select count(*) from {table}").fetchone()[0]


def numbered(row_count):
    return b"".join(b"%d\t%s\n" % (key, b"x" * 200) for key in range(row_count))


@pytest.mark.parametrize("options", INPUTS)
def test_edge_cases_are_read_as_by_postgresql_wherever_messages_end(db, real, table, options):
    for each in (db, real):
        each.execute(f"create table {table} (a text, b text)")
    for data in INPUTS[options]:
        expected = outcome(real, table, data, options, 1000)
        assert [outcome(db, table, data, options, step) for step in (1, 1000)] == [expected] * 2, data


@pytest.mark.parametrize("options", FORMATS)
@pytest.mark.parametrize("case_count", [30, pytest.param(1000, marks=pytest.mark.slow)])
def test_random_input_is_read_as_by_postgresql(db, real, table, options, case_count):
    chance = random.Random(SEED)
    delimiter = "\t|,\t"[FORMATS.index(options)]
    pieces = [*"\\\\\"'N\r\né", '""', "''", "\\N", "\\x41", "long enough", f'"{delimiter}\n"', delimiter]
    for each in (db, real):
        each.execute(f"create table {table} (a text, b text)")
    for _ in range(case_count):
        ends = [delimiter, chance.choice(["\n", "\r\n", "\r"])] * 2
        data = "".join("".join(chance.choices(pieces, k=chance.randrange(3))) + end for end in ends).encode()
        assert outcome(db, table, data, options, chance.randint(1, 20)) == outcome(real, table, data, options, 1000), data


def test_output_has_the_messages_of_postgresql_and_can_be_loaded(db, real, table):
    texts = [None, "", "N", "\\N", "\\.", "a,b|c", "\"'\\", "\b\t\n\v\f\r\x01", " é😀 and some more text\n"]
    others = "12.50, '2024-02-29 01:02:03.5+00', true, '\\x005c', '{1,NULL}', gen_random_uuid(), '{\"a\": 1}', '1 day 00:00:02'"
    columns = 'id int, t text, "a,b" numeric(9, 2), z timestamptz, f bool, b bytea, l int[], u uuid, j json, i interval'
    for each in (db, real):
        each.execute(f"create table {table} ({columns})")
    real.cursor().executemany(f"insert into {table} values (%s, %s, {others})", list(enumerate(texts)))
    queries = [f"(select * from {table} order by id)", f"(select t from {table} order by id)", f"(select t from {table} limit 0)"]
    for options in [*FORMATS, "(format binary)"]:
        db.execute(f"delete from {table}")
        assert load(db, table, b"".join(dump(real, table, options)), options, step=7) == len(texts)
        assert [dump(db, query, options) for query in queries] == [dump(real, query, options) for query in queries]
    for options in ["(format csv, header, force_quote *)", "csv force quote t, id"]:
        assert dump(db, queries[0], options) == dump(real, queries[0], options)


def test_invalid_statements_are_refused(db, table):
    db.execute(f"create table {table} (a int, b int generated always as (a + 1) stored)")
    unsupported = ["(on_error ignore)", "(default 'x')", "where a > 1", "(quote 'x')", "binary header"]
    refusals = {
        "0A000": ["from 'rows.csv'", "to program 'true'", "to stdout (encoding 'latin1')", *(f"from stdin {each}" for each in unsupported)],
        "42601": ["", "from", "from stdin (", "from stdin (new)", "from stdin csv csv", "from stdin null", "from stdin (header 7)"],
        "22023": ["to stdout (format json)", "to stdout (delimiter 'n')", "to stdout (null E'\\n')", "to stdout csv quote ','"],
        "42703": ["(c) from stdin", "(c) to stdout", "to stdout csv force quote c"],
        "42701": ["(a, A) from stdin"],
        "42P10": ["(b) from stdin"],
    }
    for state, endings in refusals.items():
        for ending in endings:
            with pytest.raises(psycopg.Error) as caught:
                db.execute(f"copy {table} {ending}")
            assert caught.value.sqlstate == state, ending
    with pytest.raises(errors.UndefinedTable):
        load(db, "missing", b"")
    db.execute(f"create materialized view {table}_view as select a from {table}")
    with pytest.raises(psycopg.Error, match="materialized view"):
        load(db, f"{table}_view", b"1\n")
    db.execute("begin read only")
    with pytest.raises(errors.ReadOnlySqlTransaction):
        load(db, table, b"1\n")


@pytest.mark.parametrize("kind", ["", "temp"])
def test_omitted_columns_get_their_values(db, table, kind):
    generated = "twice int generated always as (n * 2) stored"
    db.execute(f"create {kind} table {table} (id int generated always as identity primary key, n int, {generated}, d text default 'd')")
    load(db, f"{table.upper()} (N)", b"5\n")
    load(db, table, b"9\t6\t\\N\n")
    assert dump(db, f"(from {table} order by id)") == [b"1\t5\t10\td\n", b"9\t6\t12\t\\N\n"]
    assert sorted(dump(db, table)) == [b"1\t5\td\n", b"9\t6\t\\N\n"]


def test_a_key_alone_fills_wide_rows(db, table):
    db.execute(f"create table {table} (id int primary key, v real[100], u uuid, e enum('a'), t text default '{'x' * 500}')")
    assert load(db, f"{table} (id)", b"".join(b"%d\n" % key for key in range(5000))) == count(db, table) == 5000
    with pytest.raises(errors.NotNullViolation, match="line 1"):
        load(db, f"{table} (t)", b"no key\n")


def test_views_and_the_catalog_can_be_copied(db, table):
    db.execute(f"create view {table} as select 1")
    assert dump(db, table) == [b"1\n"]
    assert b"public\n" in dump(db, "pg_namespace (nspname)")


def test_pgbench_loads_its_tables(db, address):
    subprocess.run([program("pgbench"), "--initialize", "--quiet", address], check=True, timeout=120)
    assert count(db, "pgbench_accounts") == 100_000


def test_an_error_names_its_line(db, table):
    db.execute(f"create table {table} (id int primary key, n int not null check (n > 0), t text unique, e enum('a'))")
    load(db, table, b"9,1,old,a\n", "csv")
    rows = {b"1,1,,": "23505", b"9,1,,": "23505", b"3,1,old,": "23505", b"3,0,,": "23514", b"3,,,": "23502", b",1,,": "23502"}
    for row, state in {**rows, b"3": "22P04", b"3,1,,b": "22", b"3,x,,": "22P02"}.items():
        with pytest.raises(psycopg.Error) as caught:
            load(db, table, b'header\n1,1,"two\nlines",\n2,1,,\n' + row + b"\n4,1,,\n", "csv header")
        assert caught.value.sqlstate.startswith(state), row
        assert caught.value.diag.context.startswith(f"COPY {table}, line 5"), row
    assert caught.value.diag.context.endswith('column n: "x"')
    with pytest.raises(errors.BadCopyFileFormat, match="follows the end marker"):
        load(db, table, b"\\.\n1,1,,\n", "csv")
    assert count(db, table) == 1


@pytest.mark.parametrize("row_count", [3, 25_000])
def test_all_rows_are_written_or_none(db, address, table, row_count):
    db.execute(f"create table {table} (id int primary key, t text)")
    data = numbered(row_count)
    with pytest.raises(errors.UniqueViolation, match=f"line {row_count + 1}"):
        load(db, table, data + b"1\tagain\n")

    def interrupt(connection, action):
        with connection.cursor().copy(f"copy {table} from stdin") as copy:
            copy.write(data)
            action()

    with pytest.raises(ZeroDivisionError):
        interrupt(db, lambda: 1 / 0)
    with pytest.raises(errors.QueryCanceled):
        interrupt(db, db.cancel)
    with psycopg.connect(address, autocommit=True) as other, socket.socket(fileno=os.dup(other.fileno())) as stream:
        with db.transaction(force_rollback=True):
            load(db, table, data)
            assert (count(db, table), count(other, table)) == (row_count, 0)
        with pytest.raises(psycopg.OperationalError):
            interrupt(other, lambda: stream.shutdown(socket.SHUT_WR))
        other.close()
    assert load(db, table, data) == count(db, table) == row_count
    assert b"".join(dump(db, f"(from {table} order by id)")) == data


def test_a_table_that_is_replaced_meanwhile_gets_no_rows(db, address, table):
    db.execute(f"create table {table} (id int)")

    def replace_during_copy():
        with psycopg.connect(address, autocommit=True) as other, db.cursor().copy(f"copy {table} from stdin") as copy:
            copy.write(b"1\n")
            other.execute(f"create or replace table {table} (id int)")

    with pytest.raises(errors.SerializationFailure):
        replace_during_copy()
    assert count(db, table) == 0


def test_the_extended_protocol_copies_in_both_directions(db, table):
    db.execute(f"create table {table} (id int)")
    libpq = db.pgconn
    for data, tag in [(b"x\n", b""), (b"1\n", b"COPY 1")]:
        libpq.exec_params(f"copy {table} from stdin".encode(), [])
        libpq.put_copy_data(data)
        libpq.put_copy_end()
        assert [result.command_status for result in iter(libpq.get_result, None)] == [tag]
    libpq.exec_params(f"copy {table} to stdout".encode(), [])
    assert [bytes(libpq.get_copy_data(0)[1]) for _ in range(2)] == [b"1\n", b""]
    assert [result.command_status for result in iter(libpq.get_result, None)] == [b"COPY 1"]


def test_other_clients_copy(db, address, table):
    db.execute(f"create table {table} (id int primary key, t text)")
    with psycopg2.connect(address) as connection:
        connection.cursor().copy_from(io.StringIO("1\t\\N\n"), table, columns=["id", "t"])
    connection.close()

    async def with_asyncpg():
        connection = await asyncpg.connect(address)
        await connection.copy_records_to_table(table, records=[(2, "b")], schema_name="public")
        await connection.copy_to_table(table, source=io.BytesIO(b"id,t\n3,c\n"), format="csv", header=True)
        await connection.close()

    asyncio.run(with_asyncpg())
    script = f"COPY public.{table} (id, t) FROM stdin;\n4\td\n\\.\n\\copy {table} from stdin csv\n5,e\n\\.\n"
    script += f"\\copy public.{table} to stdout csv\n"
    output = subprocess.check_output([program("psql"), "-qX", address], input=script, text=True, timeout=60)
    assert sorted(output.split()) == ["1,", "2,b", "3,c", "4,d", "5,e"]


@pytest.mark.parametrize(
    "kind, options, data",
    [
        *(("json", "", each) for each in (b'{"a": [1, {}], "b": null}', b'{"a": 2,}', b"[NaN]", b"[1] 2", b"01", b' "a" ')),
        *(("date", "", each) for each in (b"February 2, 1973", b"31 Jan 2024", b"2024.01.31", b"01/31/2024", b"30 Feb 2024")),
        *(("timestamp", "", each) for each in (b"2024-01-31 1:05:00 PM", b"2024-01-31 12:05:00 AM", b"Jan 31 2024 13:05")),
        ("text", "(encoding 'LATIN1')", b"caf\xe9"),
        ("text", "(format csv, encoding 'WIN1252')", b'"\x80,5"'),
        ("text", "(encoding 'WIN1252')", b"\x81"),
        # The second byte of this character is a backslash.
        ("text", "(encoding 'SJIS')", b"\x95\x5cn"),
        ("text", "(encoding 'SJIS')", b"\\N"),
    ],
)
def test_json_dates_and_encodings_are_read_as_by_postgresql(db, real, table, kind, options, data):
    def result(connection):
        connection.execute(f"create table {table} (v {kind})")
        try:
            load(connection, table, data + b"\n", options, step=1)
        except psycopg.DataError:
            return None
        return connection.execute(f"select v from {table}").fetchall()

    assert result(db) == result(real)


def test_a_date_whose_day_and_month_could_be_exchanged_is_refused(db, table):
    db.execute(f"create table {table} (v date)")
    with pytest.raises(psycopg.DataError):
        load(db, table, b"03/04/2024\n")
