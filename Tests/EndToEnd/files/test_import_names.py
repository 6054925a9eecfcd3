"""The commands find a table by any name that SQL resolves to it, and create no second one."""

import pyarrow as pa
import pytest
from import_files import Files
from rig.client import act, read, write
from rig.cluster import Cluster
from rig.commands import at, try_marble
from rig.processes import wait_until
from rig.sql import sql


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("cluster"), size=1) as cluster:
        yield cluster.nodes[0]


@pytest.fixture
def files(node, table, tmp_path):
    return Files(node, table, tmp_path)


def names(node):
    return {each["name"] for each in act(node, "tables", {})["tables"]}


def load(files, name, number):
    return files.run("import", name, files.add("a.csv", f"id\n{number}\n"))


def test_every_spelling_of_sql_writes_to_the_existing_table(files, node):
    sql(node, "create table orders (id bigint)")
    sql(node, "create schema shop")
    sql(node, "create table shop.items (id bigint)")
    before = names(node)
    spellings = ["Orders", "main.orders", 'memory.MAIN."orders"', "memory.orders", "SHOP.items", "memory.shop.Items"]
    for number, name in enumerate(spellings):
        code, report = load(files, name, number)
        assert (code, "the stored name" in report) == (0, True), report
    assert names(node) == before
    assert read(node, "orders")["id"].to_pylist() == [0, 1, 2, 3]
    assert read(node, "shop.items")["id"].to_pylist() == [4, 5]
    assert "imported before" in load(files, "shop.items", 5)[1]


def test_a_new_table_of_main_has_no_prefix(files, node, table):
    assert load(files, f"main.{table}", 1)[0] == 0
    assert sql(node, f"select id from main.{table}") == [(1,)]
    assert files.run("export", f"main.{table}", "b.csv")[0] == 0
    assert (files.folder / "b.csv").read_text() == "id\n1\n"


def test_a_new_table_has_no_quotes_in_its_name(files, node):
    before = names(node)
    assert load(files, '"New Orders"', 1)[0] == 0
    assert names(node) - before == {"New Orders"}


def test_a_view_gets_no_table_beside_it(files, node, table):
    sql(node, f"create view {table} as select 1 as id")
    before = names(node)
    code, report = load(files, f"main.{table.upper()}", 1)
    assert (code, "is a view" in report, names(node)) == (1, True, before)


def test_flight_keeps_tables_apart_that_differ_in_case(files, node):
    for name in "twin", "TWIN":
        write(node, name, pa.table({"id": [0]}))
    wait_until(lambda: "misleading in SQL" in node.process.output(), 30, "the warning")
    assert '"TWIN" and "twin" are separate tables' in try_marble("doctor", *at(node)).stdout
    assert load(files, "TWIN", 1)[0] == load(files, "main.twin", 2)[0] == 0
    code, report = load(files, "Twin", 3)
    assert (code, "exact case" in report) == (1, True)
    assert [read(node, name)["id"].to_pylist() for name in ("TWIN", "twin")] == [[0, 1], [0, 2]]
