"""The types and the catalog that a client sees in the dialect `postgresql`."""

import psycopg
import pytest
from rig.sql import sql
from wire import SYNC, Raw, bind, execute, parse, url

pytestmark = pytest.mark.cluster(size=1)
JSON, JSONB, JSONB_ARRAY = 114, 3802, 3807


@pytest.fixture
def db(cluster):
    with psycopg.connect(url(cluster.nodes[0]), options="-cmarble.dialect=postgresql", autocommit=True) as connection:
        yield connection


@pytest.fixture
def documents(db, table):
    db.execute(f"create table {table} (id int primary key, body jsonb, items jsonb[])")
    db.execute(f"insert into {table} values (1, '[1]', array['2'::jsonb])")
    return table


def types(cursor):
    return [column.type_code for column in cursor.description]


@pytest.mark.parametrize("binary", [False, True])
def test_json_is_jsonb(db, documents, binary):
    query = f"select body, items, body::json as plain from {documents}"
    with db.transaction(), db.cursor("named") as named:
        for cursor in db.cursor(), named:
            assert cursor.execute(query, binary=binary).fetchall() == [([1], [2], [1])]
            assert types(cursor) == [JSONB, JSONB_ARRAY, JSON]
    assert types(db.execute(f"declare c cursor with hold for {query}").execute("fetch c")) == [JSONB, JSONB_ARRAY, JSON]
    assert db.execute(f"update {documents} set id = 2 returning body", binary=binary).fetchall() == [([1],)]


def test_parameters_copy_subscriptions_and_the_catalog_have_jsonb(db, documents):
    db.pgconn.prepare(b"add", f"insert into {documents} values (2, $1, $2)".encode())
    assert [db.pgconn.describe_prepared(b"add").param_type(n) for n in (0, 1)] == [JSONB, JSONB_ARRAY]
    db.pgconn.exec_prepared(b"add", [b"\x01[3]", b"{4}"], [1, 0])
    with db.cursor().copy(f"copy {documents} to stdout (format binary)") as copy:
        data = b"".join(copy)
    assert b"\x01[3]" in data
    db.execute(f"truncate {documents}")
    with db.cursor().copy(f"copy {documents} from stdin (format binary)") as copy:
        copy.write(data)
    assert db.execute(f"select * from {documents} order by id").fetchall() == [(1, [1], [2]), (2, [3], [4])]
    with db.transaction(), db.cursor("changes") as changes:
        assert changes.execute(f"subscribe {documents}", binary=True).fetchone()[1] in ([1], [3])
        assert types(changes)[1] == JSONB
    listing = f"select udt_name from information_schema.columns where table_name = '{documents}' and ordinal_position > 1"
    assert db.execute(listing).fetchall() == [("jsonb",), ("_jsonb",)]
    db.execute("set marble.dialect = duckdb")
    assert db.execute(listing).fetchall() == [("json",), ("_json",)]


def test_nanoseconds_are_truncated(cluster, db, table):
    db.execute(f"create table {table} (t timestamp_ns, c time_ns)")
    sql(cluster.nodes[0], f"insert into {table} values ('1969-12-31 23:59:59.000864951', '01:02:03.000000999')")
    for binary in False, True:
        row = db.execute(f"select t, c from {table}", binary=binary).fetchone()
        assert list(map(str, row)) == ["1969-12-31 23:59:59.000864", "01:02:03"]


def test_prepared_lookups_follow_a_change_of_the_dialect(cluster, db, documents):
    db.execute(f"alter table {documents} add t timestamp_ns")
    sql(cluster.nodes[0], f"update {documents} set t = '2024-01-01 00:00:00.000001002'")
    with Raw(cluster.nodes[0]) as client:
        client.ask(*(parse(f"select {name} from {documents} where id = $1", name) for name in ("t", "body")), SYNC)
        for dialect, fraction, body in ("duckdb", "000001002", "D [1]"), ("postgresql", "000001", "E 0A000"):
            client.ask(parse(f"set marble.dialect = {dialect}"), bind(), execute(), SYNC)
            for _ in range(3):
                assert f"D 2024-01-01 00:00:00.{fraction}" in client.ask(bind([b"1"], "t"), execute(), SYNC)
                assert body in client.ask(bind([b"1"], "body"), execute(), SYNC)


def test_only_the_default_dialect_has_materialized_views_in_the_information_schema(db, documents):
    db.execute(f"create materialized view {documents}_m as select id from {documents}")
    for dialect, count in ("postgresql", 0), ("duckdb", 1):
        db.execute(f"set marble.dialect = {dialect}")
        for view in "tables", "columns":
            assert db.execute(f"select 1 from information_schema.{view} where table_name = '{documents}_m'").rowcount == count


@pytest.mark.parametrize("dialect", ["duckdb", "postgresql"])
def test_each_type_has_its_functions(db, dialect):
    def column(text):
        return [row[0] for row in db.execute(text)]

    db.execute(f"set marble.dialect = {dialect}")
    names = column("select typname from pg_type order by 1")
    for function in "typinput", "typoutput", "typreceive", "typsend":
        assert column(f"select typname from pg_type t join pg_proc p on p.oid = t.{function} order by 1") == names
    arrays = column("select typname from pg_type where typinput = 'array_in(cstring,oid,integer)'::regprocedure order by 1")
    assert arrays == [name for name in names if name.startswith("_")]
    results = dict(db.execute("select proname, prorettype::regtype::text from pg_proc").fetchall())
    assert None not in results.values()
    assert (results["int4in"], results["int4send"], results["lower"]) == ("integer", "bytea", "text")
