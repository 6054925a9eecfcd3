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
    f"from information_schema.columns where {OURS}",
    "from information_schema.schemata",
    "from information_schema.table_constraints",
    "from information_schema.key_column_usage",
    "from information_schema.check_constraints",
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
    "show songs",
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


@pytest.mark.parametrize("statement", QUERIES, ids=lambda statement: statement[:70])
def test_the_catalog_is_that_of_duckdb_with_the_same_objects(client, reference, statement):
    if rows(client, "select version()") != reference.execute("select version()").fetchall():
        statement = statement.replace(IDS, "columns('^(database|schema|table|view|index|column|type)_name$|^data_type$')")
    found, wanted = query(client, statement), reference.execute(statement).to_arrow_table()
    assert found.schema.names == wanted.schema.names
    order = list if statement.startswith(("show", "describe", "pragma")) else lambda each: sorted(each, key=repr)
    assert order(tuples(found)) == order(tuples(wanted))
