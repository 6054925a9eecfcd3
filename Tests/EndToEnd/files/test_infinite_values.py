"""Infinite dates, timestamps and numbers are printed and parsed as such."""

import json

import pyarrow as pa
import pytest
from import_files import Files, slow
from rig.client import act, create_table, read, write
from rig.cluster import Cluster
from rig.commands import at, marble
from rig.sql import sql

DAYS, TICKS = 2**31 - 1, 2**63 - 1


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("cluster"), size=1) as cluster:
        yield cluster.nodes[0]


@pytest.fixture
def files(node, table, tmp_path):
    return Files(node, table, tmp_path)


def infinities():
    """A row of positive and a row of negative infinities."""
    days = pa.array([DAYS, -DAYS], pa.int32()).view(pa.date32())
    columns = {"date32": days, "date64": pa.array([DAYS * 86_400_000, -DAYS * 86_400_000]).view(pa.date64())}
    for unit, zone in [("s", None), ("ms", None), ("us", "UTC"), ("ns", None)]:
        columns[unit] = pa.array([TICKS, -TICKS]).view(pa.timestamp(unit, zone))
    return pa.table({**columns, "list": pa.ListArray.from_arrays([0, 1, 2], days)})


@pytest.mark.parametrize("name", ["a.csv", "a.jsonl"])
def test_infinities_survive_a_round_trip_as_words(files, node, table, name):
    rows = infinities()
    write(node, f"{table}_source", rows)
    assert files.run("export", f"{table}_source", name)[0] == 0
    first, second = (files.folder / name).read_text().splitlines()[-2:]
    assert (first.count("infinity"), first.count("-infinity"), second.count("-infinity")) == (7, 0, 7)
    create_table(node, table, rows.schema)
    files.load(name)
    assert files.rows().equals(rows)


def test_infinities_do_not_decide_the_type_of_a_new_column(files, node, table):
    rows = "d,t,n\nInfinity,-infinity,infinity\n2024-01-31,2024-01-31 10:00:00,1.5\n"
    files.load(files.add("a.csv", rows))
    assert files.rows().schema.types == [pa.date32(), pa.timestamp("us"), pa.float64()]
    assert sql(node, f"select count(*) from {table} where isinf(d) and isinf(t) and isinf(n)") == [(1,)]
    assert read(node, table, where="d = 'infinity' and t = '-infinity'").num_rows == 1


@pytest.mark.parametrize("kind", ["timestamp_s", slow("timestamp")])
def test_an_infinite_date_stays_infinite_in_another_type(files, kind):
    files.sql(f"create table TABLE (date32 {kind})")
    files.load(files.add("a.parquet", infinities().select(["date32"])))
    assert files.rows()["date32"].cast(pa.int64()).to_pylist() == [TICKS, -TICKS]


@pytest.mark.parametrize("unit", ["s", "ms"])
def test_a_write_keeps_an_infinite_date_in_a_timestamp_column(node, table, unit):
    kind = pa.timestamp(unit)
    create_table(node, table, pa.schema({"date32": kind, "date64": kind, "list": pa.list_(kind)}))
    write(node, table, infinities().select(["date32", "date64", "list"]))
    first, second, lists = read(node, table).columns
    for column in first, second, lists.combine_chunks().flatten():
        assert column.cast(pa.int64()).to_pylist() == [TICKS, -TICKS]


@pytest.mark.parametrize("kind", ["timestamp_s", slow("timestamp_ms"), slow("timestamp")])
def test_a_change_of_type_keeps_an_infinite_date(node, table, kind):
    write(node, table, infinities().select(["date32"]))
    sql(node, f"alter table {table} alter column date32 type {kind}")
    assert read(node, table)["date32"].cast(pa.int64()).to_pylist() == [TICKS, -TICKS]


def test_the_terminal_and_the_sql_action_print_them(node):
    query = "select 'infinity'::date as d, ['-infinity'::timestamp] as l, '-inf'::double as i, 'nan'::float as n"
    row = {"d": "infinity", "l": ["-infinity"], "i": "-Infinity", "n": "NaN"}
    assert act(node, "sql", {"sql": query})["rows"] == [row]
    assert json.loads(marble("sql", query, "--format", "json", *at(node)).stdout) == row
    assert marble("sql", query, "--format", "csv", *at(node)).stdout == "d,l,i,n\ninfinity,[-infinity],-inf,nan\n"
    assert marble("sql", query, *at(node)).stdout.split()[-4:] == ["infinity", "[-infinity]", "-inf", "nan"]
