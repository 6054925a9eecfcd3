"""The catalog, as SQL and Flight SQL show it. DuckDB with the same objects of its own is the reference."""

import json

import adbc_driver_flightsql.dbapi as adbc
import duckdb
import pyarrow as pa
import pytest
from pyarrow import flight
from rig.client import TIMEOUT, connected, create_table
from rig.cluster import Cluster

OBJECTS = [
    'create table songs (id int primary key, "order" varchar not null, price decimal(10, 2), tags varchar[])',
    "alter table songs add column rating int default 3",
    "insert into songs values (1, 'a', 1.5, [], 1), (2, 'b', null, null, 2)",
    'create table "Plays ""x""" (song int, "At" timestamptz, detail struct(a int, "b c" date), primary key ("At", song))',
    "create table log (line varchar, took double)",
    """create table checked (id uuid primary key, a int unique, b int default 1 + 2, doc json, kind enum('x', 'y'),
       check (a > b), unique (a, b))""",
    "create schema shop",
    "create schema empty",
    "create type mood as enum ('sad', 'glad')",
    "create type shop.cents as bigint",
    "create table shop.songs (sku bigint primary key, cents shop.cents, feel mood default 'sad', day date, note varchar)",
    "create index by_day on shop.songs (day, cents)",
    "create unique index by_note on shop.songs (note)",
    # These are written as DuckDB prints them.
    "create view shop.cheap (number) as SELECT sku, feel FROM shop.songs",
    "create view titles as SELECT * FROM log",
    "create view listed as SELECT table_name FROM information_schema.\"tables\"",
    "create temp table scratch (n int primary key)",
    "create temp view peek as SELECT n FROM scratch",
]
#: What differs between any two databases.
IDS = "columns(lambda name: name not like '%oid')"
OURS = "table_catalog <> 'system'"
QUERIES = [
    "show tables",
    "show all tables",
    "show databases",
    "show tables from main",
    "show tables from memory",
    "show tables from memory.MAIN",
    "show tables from temp",
    "select count(*) from (show tables from main)",
    "pragma show_tables",
    "pragma show_tables_expanded",
    "from information_schema.tables",
    f"select * exclude (is_generated) from information_schema.columns where {OURS}",
    "from information_schema.schemata",
    "from information_schema.table_constraints",
    "from information_schema.key_column_usage",
    "select distinct * from information_schema.check_constraints",
    "from information_schema.constraint_column_usage",
    "from information_schema.constraint_table_usage",
    "from information_schema.referential_constraints",
    f"from information_schema.views where {OURS}",
    "from system.information_schema.tables",
    f"select {IDS} from duckdb_tables()",
    f"select {IDS} from system.main.duckdb_tables()",
    f"select {IDS} from duckdb_columns",
    f"select {IDS} from duckdb_views",
    f"select {IDS} from duckdb_schemas()",
    f"select {IDS} from duckdb_indexes()",
    f"select {IDS} from duckdb_types() where not internal",
    f"select {IDS} from (select * exclude (constraint_index) from duckdb_constraints())",
    "select function_name from duckdb_functions() where function_name like 'marble%' or database_name = 'temp'",
    "from sqlite_master",
    "from pg_tables",
    "from pg_catalog.pg_indexes",
    """select nspname, relname, relkind, relhaspkey, attname, attnum, attnotnull, format_type(atttypid, atttypmod)
       from pg_class c join pg_namespace n on n.oid = relnamespace join pg_attribute on attrelid = c.oid
       where relname in ('songs', 'log', 'orders')""",
    "select relname, contype, conkey from pg_constraint join pg_class c on c.oid = conrelid",
    "describe songs",
    "describe main.SONGS",
    "describe checked",
    "describe shop.songs",
    "describe memory.shop.cheap",
    "describe scratch",
    "show shop.songs",
    "show schemas",
    "show tables from shop",
    "show tables from empty",
    "from listed",
    "pragma table_info('shop.songs')",
    "pragma table_info('shop.cheap')",
    "pragma table_info('peek')",
    "with d as (from (describe songs)) select column_name, key, id from d, songs",
    "with songs as (select 1 as n) from (describe songs), (select count(*) from main.songs)",
    "from pragma_show('checked')",
    "show songs",
    "describe 'songs'",
    "select column_name, max from (summarize 'songs')",
    'describe "Plays ""x"""',
    "describe select id as n, rating, id + 1, s.\"order\", line from songs s, log where id = 1",
    "select column_name from (describe songs) where key = 'PRI'",
    "from (describe songs), (select count(*) from log)",
    "from (describe songs), (select count(*) from songs)",
    "describe information_schema.tables",
    "select column_name, max from (summarize songs)",
    "pragma table_info('songs')",
    "pragma table_info(songs)",
    "pragma table_info('memory.main.\"Plays \"\"x\"\"\"')",
    "pragma table_info('sqlite_master')",
    "from pragma_table_info('so' || 'ngs')",
    "from pragma_show('songs')",
    "select table_name, id from information_schema.tables, songs where id = 2",
    "from query('select table_name from information_schema.tables')",
    "select table_name, table_type from query_table('information_schema.tables')",
]


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("single"), size=1) as running:
        yield running.nodes[0]


@pytest.fixture(scope="module")
def client(node):
    with connected(node) as each:
        for statement in OBJECTS:
            query(each, statement)
        yield each


@pytest.fixture(scope="module")
def reference():
    with duckdb.connect() as each:
        for statement in OBJECTS:
            each.execute(statement).fetchall()
        yield each


def query(client, statement, *params, **others):
    ticket = flight.Ticket(json.dumps({"sql": statement, "params": params, **others}))
    return client.do_get(ticket, TIMEOUT).read_all()


def tuples(result):
    return list(zip(*[column.to_pylist() for column in result.columns], strict=True))


def rows(client, statement, *params, **others):
    return tuples(query(client, statement, *params, **others))


@pytest.fixture(scope="module")
def has_same_version(client, reference):
    return rows(client, "select version()") == reference.execute("select version()").fetchall()


@pytest.mark.parametrize("statement", QUERIES, ids=lambda statement: statement[:70])
def test_the_catalog_is_that_of_duckdb_with_the_same_objects(client, reference, has_same_version, statement):
    # The node may have another version of DuckDB, whose catalog functions have other columns.
    if not has_same_version:
        statement = statement.replace(IDS, "columns('^(database|schema|table|view|index|column|type)_name$|^data_type$')")
    found, wanted = query(client, statement), reference.sql(statement).to_arrow_table()
    assert found.schema.names == wanted.schema.names
    order = list if statement.startswith(("show", "describe", "pragma")) else lambda each: sorted(each, key=repr)
    assert order(tuples(found)) == order(tuples(wanted))


def test_a_table_name_can_be_a_parameter(client):
    assert [row[1] for row in rows(client, "from pragma_table_info(?)", "log")] == ["line", "took"]
    assert rows(client, "select count(*) from information_schema.columns where table_name = ?", "log") == [(2,)]


def test_object_ids_connect_one_statement_with_the_next(client):
    [(oid,)] = rows(client, "select oid from pg_class where relname = 'log'")
    assert rows(client, "select attname from pg_attribute where attrelid = ? order by attnum", oid) == [("line",), ("took",)]


def test_a_view_has_the_columns_that_its_table_gives_it_now(node, client, table):
    def columns(name):
        listed = "select column_name, data_type from information_schema.columns where table_name = ? order by ordinal_position"
        found = rows(client, listed, name)
        assert [row[1:3] for row in rows(client, "from pragma_table_info(?)", name)] == found
        with adbc.connect(node.location, autocommit=True) as connection:
            assert connection.adbc_get_table_schema(name).names == [column for column, _ in found]
        return found

    query(client, f"create table {table} (a int)")
    query(client, f"create view {table}_inner as from {table}")
    query(client, f"create view {table}_outer as from {table}_inner, (select count(*) as n from duckdb_columns())")
    assert columns(f"{table}_outer") == [("a", "INTEGER"), ("n", "BIGINT")]
    query(client, f"alter table {table} add column b date")
    assert columns(f"{table}_outer") == [("a", "INTEGER"), ("b", "DATE"), ("n", "BIGINT")]
    query(client, f"create or replace view {table}_inner as select b from {table}")
    assert columns(f"{table}_outer") == [("b", "DATE"), ("n", "BIGINT")]
    # A broken view doesn't break the catalog.
    query(client, f"alter table {table} drop column b")
    assert columns(f"{table}_inner") == [("b", "DATE")]
    for statement in (f"drop view {table}_outer", f"drop view {table}_inner", f"drop table {table}"):
        query(client, statement)


def test_another_client_sees_no_temporary_objects(node, client):
    with flight.connect(node.location, generic_options=[("grpc.use_local_subchannel_pool", 1)]) as other:
        assert rows(other, "from duckdb_columns where database_name = 'temp' or table_name like 'marble%'") == []
        assert metadata(other, "GetCatalogs") == [("memory",)]
        with pytest.raises(KeyError):
            query(other, "pragma table_info('scratch')")


def test_every_way_to_ask_agrees_on_a_table_of_arrow_types(node, client, table):
    fields = [("id", pa.uint16()), ("n", pa.float16()), ("N", pa.large_utf8()), ("wide", pa.decimal256(50, 2))]
    fields += [("span", pa.duration("ns")), pa.field("odd", pa.int32(), nullable=False)]
    create_table(node, table, pa.schema(fields), ["id"])
    wanted = [("id", "USMALLINT", "NO"), ("n", "FLOAT", "YES"), ("N_1", "VARCHAR", "YES"), ("wide", "VARCHAR", "YES")]
    wanted += [("span", "INTERVAL", "YES"), ("odd", "INTEGER", "NO")]
    try:
        listed = "select column_name, data_type, is_nullable from information_schema.columns where table_name = ?"
        assert rows(client, f"{listed} order by ordinal_position", table) == wanted
        assert [row[:3] for row in rows(client, f"describe {table}")] == wanted
        assert [row[:3] for row in rows(client, f"from pragma_show('{table}')")] == wanted
        with adbc.connect(node.location, autocommit=True) as connection:
            schema = connection.adbc_get_table_schema(table)
        assert [field.nullable for field in schema] == [nullable == "YES" for _, _, nullable in wanted]
    finally:
        query(client, f"drop table {table}")


def test_the_printed_statement_creates_the_same_table(client, table):
    printed = f"select sql from sqlite_master where name = '{table}'"
    query(
        client,
        f"""create table {table} (id int, "from" timestamp not null, n int default 1 check (n > 0), primary key (id, "from"))
            partitioned by (id) with (retention = '3 days', retention_column = 'from')""",
    )
    [(statement,)] = rows(client, printed)
    query(client, f"drop table {table}")
    query(client, statement)
    again = rows(client, printed)
    query(client, f"drop table {table}")
    assert again == [(statement,)]
    assert all(part in statement for part in ("PARTITIONED BY", "3 days", "CHECK", "DEFAULT"))


# Flight SQL


def metadata(client, name, **fields):
    """The result of a command of Flight SQL, whose string fields are given as `f1`, `f2`…"""

    def field(number, value):
        return bytes([number << 3 | 2, len(value)]) + value

    message = b"".join(field(int(key[1:]), value.encode()) for key, value in fields.items())
    command = field(1, f"type.googleapis.com/arrow.flight.protocol.sql.Command{name}".encode()) + field(2, message)
    info = client.get_flight_info(flight.FlightDescriptor.for_command(command), TIMEOUT)
    return tuples(client.do_get(info.endpoints[0].ticket, TIMEOUT).read_all())


def test_flight_sql_lists_what_information_schema_lists(client):
    assert metadata(client, "GetCatalogs") == [*rows(client, "select current_catalog()"), ("temp",)]
    schemas = "select catalog_name, schema_name from information_schema.schemata where catalog_name <> 'system' order by all"
    assert metadata(client, "GetDbSchemas") == rows(client, schemas)
    tables = rows(
        client, "select table_catalog, table_schema, table_name, replace(table_type, 'BASE ', '') from information_schema.tables"
    )
    assert sorted(metadata(client, "GetTables")) == sorted(tables)
    keys = """select table_catalog, table_schema, table_name, column_name, constraint_name, ordinal_position
              from information_schema.key_column_usage
              where table_schema = ? and table_name = ? and constraint_name like '%pkey' order by ordinal_position"""
    for catalog, schema, name, _ in tables:
        assert metadata(client, "GetPrimaryKeys", f1=catalog, f2=schema, f3=name) == rows(client, keys, schema, name)


def test_flight_sql_takes_empty_names_for_the_default_catalog_and_schema(client):
    assert metadata(client, "GetTables", f1="", f2="") == metadata(client, "GetTables", f1="memory", f2="main") != []
    assert metadata(client, "GetTables", f1="other") == metadata(client, "GetTables", f2="other") == []
    for catalog in ("", "temp"):
        assert [row[3] for row in metadata(client, "GetPrimaryKeys", f1=catalog, f2="", f3="songs")] == ["id"]
