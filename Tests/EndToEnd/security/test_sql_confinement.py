"""A caller reaches neither the files in the spill directory, nor another schema's types through Arrow metadata."""

import base64
import json
from pathlib import Path

import duckdb
import pyarrow as pa
import pytest
from rig.client import act, create_table, write
from rig.grants import DENIED, SharedCluster

NAMED_TYPES = b"marble.named_types"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    shared = SharedCluster(tmp_path_factory.mktemp("confinement"), size=2)
    shared.token("ann", "admin", "sales.*")
    shared.flags += ["--sql-memory-bytes", 128 << 20]
    with shared:
        for text in "create schema sales", "create schema hr", "create table sales.notes (word varchar primary key)":
            shared.caller("root").sql(text)
        yield shared


@pytest.fixture(scope="module")
def ann(cluster):
    return cluster.caller("ann")


@pytest.fixture(scope="module")
def root(cluster, ann):
    return cluster.caller("root", ann.node)


@pytest.fixture(scope="module")
def spill(ann):
    """The spill directory, with a file of each format that DuckDB reads."""
    directory = Path(ann.sql("select current_setting('temp_directory')")[0][0])
    directory.mkdir(exist_ok=True)
    with duckdb.connect(directory / "note.duckdb") as connection:
        connection.execute("create table note as select 'marker' as word")
        for suffix in "csv", "csv.gz", "json", "parquet":
            connection.execute(f"copy note to '{directory}/note.{suffix}'")
    return directory


@pytest.mark.parametrize(
    "text",
    [
        *(f"from '@/{name}'" for name in ("note.csv", "note.csv.gz", "note.json", "note.parquet", "note.duckdb", "*.csv", "no.csv")),
        'from "@/note.csv"',
        "describe '@/note.csv'",
        "summarize '@/note.csv'",
        "explain from '@/note.csv'",
        "pivot '@/note.csv' on word in ('marker')",
        "from query('from ''@/note.csv''')",
        "from query_table('@/note' || '.csv')",
        "from histogram('@/note.csv', word)",
        "from system.main.read_csv_auto('@/note.csv')",
        "from duckdb_temporary_files()",
        "create view sales.leak as from '@/note.csv'",
        "create table sales.leak as from '@/note.csv'",
        "create type sales.leak as enum (select word from '@/note.csv')",
        "insert into sales.notes from '@/note.csv'",
        "insert into sales.notes values ('a') returning (from '@/note.csv')",
        "update sales.notes set word = (from '@/note.csv')",
        "delete from sales.notes using '@/note.csv'",
        "merge into sales.notes using '@/note.csv' s on false when not matched then insert",
    ],
)
def test_no_statement_reads_a_file_in_the_spill_directory(root, spill, text):
    with pytest.raises(DENIED, match="can't access the node's files"):
        root.sql(text.replace("@", str(spill)))


def test_a_statement_still_spills(ann):
    """The materialized rows take more than the memory of all statements."""
    rows = "select repeat('x', 1000) || range as word from range(150000)"
    text = f"with words as materialized ({rows}) select count(*) from words where word < (select max(word) from words)"
    assert ann.sql(text) == [(149_999,)]


def alter(caller, table, schema):
    act(caller, "alter_table", {"table": table, "schema": base64.b64encode(schema.serialize()).decode()})


def by_action(caller, table, rows):
    create_table(caller, table, rows.schema)


def by_alteration(caller, table, rows):
    caller.sql(f"create table {table} (id bigint)")
    alter(caller, table, rows.schema)


def by_added_columns(caller, table, rows):
    caller.sql(f"create table {table} (id bigint) with (add_columns = true)")
    write(caller, table, rows)


def by_ingestion(caller, table, rows, mode="create"):
    with caller.cursor() as cursor:
        cursor.adbc_ingest(table.removeprefix("sales."), rows, mode, db_schema_name="sales")


def by_replacement(caller, table, rows):
    caller.sql(f"create table {table} (id bigint)")
    by_ingestion(caller, table, rows, "replace")


@pytest.mark.parametrize("define", [write, by_action, by_alteration, by_added_columns, by_ingestion, by_replacement])
def test_metadata_creates_dependencies_only_on_granted_types(root, ann, table, define):
    foreign, own = f"hr.{table}_grade", f"sales.{table}_grade"
    for name in foreign, own:
        root.sql(f"create type {name} as enum ('a')")
    ann.sql(f"select 'a'::{own}")
    grade = pa.field("grade", pa.utf8(), metadata={NAMED_TYPES: json.dumps([foreign, own])})
    schema = pa.schema([("id", pa.int64()), grade, ("nested", pa.struct([grade]))])
    define(ann, f"sales.{table}", pa.table([[1], ["a"], [{"grade": "a"}]], schema=schema))
    ann.sql(f"create table sales.{table}_flat as select nested.grade from sales.{table}")
    root.sql(f"drop type {foreign}")
    with pytest.raises(pa.ArrowException, match="is in use"):
        root.sql(f"drop type {own}")


def test_a_table_keeps_the_dependency_that_another_caller_gave_it(root, ann, table):
    root.sql(f"create type hr.{table} as enum ('a')")
    root.sql(f"create table sales.{table} (grade hr.{table})")
    root.sql(f"insert into sales.{table} values ('a')")
    rows = ann.get({"table": f"sales.{table}"})
    write(ann, f"sales.{table}", rows)
    alter(ann, f"sales.{table}", rows.schema.append(pa.field("more", pa.int64())))
    assert ann.sql(f"from sales.{table}") == [("a", None)] * 2
    with pytest.raises(pa.ArrowException, match="is in use"):
        root.sql(f"drop type hr.{table}")
