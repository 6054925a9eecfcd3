"""Secondary indexes: lookups read few rows and find the same ones as a scan, and index files look after themselves."""

import json

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
import pytest
from pyarrow import flight
from rig.client import TIMEOUT, act, connected, keyed, read, read_system, write
from rig.cluster import Cluster
from rig.processes import wait_until
from rig.shards import partitioned
from rig.table_files import name_files_in_snapshots

ROWS = 6000


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("single"), size=1) as running:
        yield running.nodes[0]


def sql(node, statement, *params):
    with connected(node) as client:
        result = client.do_get(flight.Ticket(json.dumps({"sql": statement, "params": params})), TIMEOUT).read_all()
    return [tuple(row.values()) for row in result.to_pylist()]


def metric(node, name):
    return sum(each["value"] for each in act(node, "metrics")["metrics"] if each["name"] == name)


def code(key):
    """Scattered, so that no batch's statistics exclude it."""
    return key * 7919 % 100_003


def batch(keys):
    ids = np.array(keys)
    codes = code(ids)
    words = pc.binary_join_element_wise("word", pa.array(codes, mask=codes % 10 == 0).cast(pa.string()), " ")
    return pa.table({"id": ids, "code": codes, "word": words, "kind": ids % 3})


def flush(node, table):
    act(node, "compact", {"table": table})
    count = sql(node, f"select count(*) from {table}")[0][0]

    def is_in_files():
        files = [each for each in read_system(node, "sstables").to_pylist() if each["table"] == table]
        return sum(each["live_rows"] for each in files) == count == sum(each["rows"] for each in files)

    wait_until(is_in_files, 30, "the rows are in files")


def create(node, table, kind="keyed"):
    """Two thirds of the rows are in files, and the others in memory."""
    schema = batch([1]).schema
    schema = {"keyed": keyed(schema, "id"), "keyless": schema, "partitioned": partitioned(keyed(schema, "id"), "id")}[kind]
    write(node, table, batch(list(range(ROWS * 2 // 3))).cast(schema))
    flush(node, table)
    write(node, table, batch(list(range(ROWS * 2 // 3, ROWS))).cast(schema))


def wait_built(node):
    wait_until(lambda: metric(node, "table_index_files_pending") == 0, 30, "the index files are built")


def lookup(node, table, where, **scan):
    """The IDs that a ticket finds, and how many rows it has scanned."""
    with connected(node) as client:
        ticket = flight.Ticket(json.dumps({"table": table, "where": where, **scan}))
        *chunks, last = client.do_get(ticket, TIMEOUT)
    ids = [key for chunk in [*chunks, last] if chunk.data is not None for key in chunk.data["id"].to_pylist()]
    return ids, json.loads(last.app_metadata.to_pybytes())["rows_scanned"]


def index_files(node):
    return set(node.data_directory.glob("tables/*.index"))


@pytest.mark.parametrize("kind", ["keyed", "keyless", "partitioned"])
def test_a_lookup_reads_only_its_rows(node, table, kind):
    create(node, table, kind)
    assert lookup(node, table, f"code = {code(7)}")[1] > ROWS / 2
    sql(node, f"create index {table}_code on {table} (code)")
    sql(node, f"create index {table}_pair on {table} (word, kind)")
    wait_built(node)
    # A shard's rows in memory are too few to be indexed.
    unindexed = ROWS // 3 if kind == "partitioned" else 0
    consecutive = [key for key in range(ROWS) if 500 <= code(key) < 600]
    for where, ids in {
        f"code = {code(7)}": [7],
        f"code = {code(ROWS - 1)} and kind < 5": [ROWS - 1],
        f"code in ({code(5000)}, {code(3)}, {code(2999)}, -1)": [3, 2999, 5000],
        f"code in ({', '.join(map(str, range(500, 600)))})": consecutive,
        f"kind in (1, 2) and word = 'word {code(4)}'": [4],
        "code = -1": [],
    }.items():
        found, scanned = lookup(node, table, where)
        assert (found, scanned <= len(ids) + unindexed) == (ids, True), where
        assert sql(node, f"select id from {table} where {where} order by id") == [(key,) for key in ids]
    assert read(node, table, where=f"code = {code(7)}").to_pylist() == batch([7]).to_pylist()
    assert len(lookup(node, table, f"code <> {code(7)}")[0]) == ROWS - 1
    assert len(lookup(node, table, f"code = {code(7)} or kind = 0")[0]) == ROWS // 3 + 1


def test_rows_come_in_the_requested_order_and_frequent_values_are_found(node, table):
    create(node, table)
    sql(node, f"create index {table}_code on {table} (code)")
    sql(node, f"create index {table}_kind on {table} (kind)")
    wait_built(node)
    for keys in ([5999, 10, 4500, 2], list(range(0, ROWS, 40))):
        where = f"code in ({', '.join(str(code(key)) for key in keys)})"
        assert lookup(node, table, where, order="-key") == (sorted(keys, reverse=True), len(keys))
        assert lookup(node, table, where, columns=["word", "id"], offset=1, limit=2)[0] == sorted(keys)[1:3]
    assert lookup(node, table, "kind = 1")[0] == list(range(1, ROWS, 3))
    assert sorted(sql(node, f"select id from {table} where kind = 1")) == [(key,) for key in range(1, ROWS, 3)]


def test_sql_uses_the_index_with_and_without_duckdb(node, table):
    create(node, table)
    sql(node, f"create index {table}_code on {table} (code)")
    wait_built(node)
    for statement in ("select id from {} where code = ?", "select max(id) from {} where code in (?, -1)"):
        before = metric(node, "table_index_skipped_batches_total")
        assert sql(node, statement.format(table), code(9)) == [(9,)]
        assert metric(node, "table_index_skipped_batches_total") > before, statement
    sql(node, f"update {table} set code = ? where id in (10, 5000)", code(9))
    assert sorted(sql(node, f"select id from {table} where code = ?", code(9))) == [(9,), (10,), (5000,)]
    assert sql(node, f"select id from {table} where code = ?", code(10)) == []
    assert sql(node, f"delete from {table} where code = ?", code(9)) == [(3,)]
    assert lookup(node, table, f"code = {code(9)}")[0] == []


def test_an_index_follows_changes_of_columns_without_a_rebuild(node, table):
    create(node, table)
    sql(node, f"create index {table}_word on {table} (word)")
    wait_built(node)
    written = metric(node, "table_index_files_written_total")
    sql(node, f"alter table {table} drop column code")
    sql(node, f"alter table {table} rename column word to name")
    assert lookup(node, table, f"name = 'word {code(7)}'") == ([7], 1)
    assert metric(node, "table_index_files_written_total") == written
    sql(node, f"alter table {table} add column late int default 4")
    sql(node, f"create index {table}_late on {table} (late)")
    sql(node, f"update {table} set late = 5 where id = 1")
    assert lookup(node, table, "late = 5")[0] == [1]
    assert len(lookup(node, table, "late = 4")[0]) == ROWS - 1


def test_both_zeros_and_all_nans_are_found(node, table):
    values = [0.0, -0.0, float("nan"), -float("nan"), *(float(each) for each in range(1, 1000))]
    write(node, table, pa.table({"id": range(len(values)), "value": values}))
    sql(node, f"create index {table}_value on {table} (value)")
    assert lookup(node, table, "value = 0") == ([0, 1], 2)
    assert sql(node, f"select id from {table} where value = 'nan'") == [(2,), (3,)]


def test_index_files_are_rebuilt_and_removed(make_cluster):
    cluster = make_cluster(size=1, flags=["--snapshot-distance", "5"])
    node = cluster.nodes[0]
    names = ("damaged", "missing", "intact")
    for name in names:
        create(node, name)
        sql(node, f"create index {name}_code on {name} (code)")
    wait_built(node)
    first = {each["table"]: each["file"] for each in read_system(node, "sstables").to_pylist() if each["rows"] > ROWS / 2}
    damaged, missing, intact = (node.data_directory / f"tables/{first[name]}.1.index" for name in names)
    content = damaged.read_bytes()

    # While it is mapped.
    with damaged.open("r+b") as file:
        file.seek(24)
        file.write(bytes(len(content) - 24))
    assert lookup(node, "damaged", f"code = {code(7)}")[0] == [7]
    wait_until(lambda: damaged.read_bytes() == content, 30, "the file is rebuilt")

    name_files_in_snapshots(cluster)
    node.terminate()
    damaged.write_bytes(content[:-100] + bytes(100))
    missing.unlink()
    node.start()
    for name in names:
        wait_until(lambda name=name: lookup(node, name, f"code = {code(7)}") == ([7], 1), 30, f"{name} is indexed")
    assert (damaged.read_bytes(), missing.exists(), intact.exists()) == (content, True, True)
    assert metric(node, "table_index_files_written_total") == 2

    sql(node, "drop index intact_code")
    wait_until(lambda: not intact.exists(), 30, "the index file is removed")
    sql(node, "drop table missing")
    wait_until(lambda: not missing.exists(), 60, "the index file is removed with its table")


def test_an_action_adds_a_unique_index(node, table):
    sql(node, f"create table {table} (a int)")
    act(node, "alter_table", {"table": table, "add_unique_index": {"name": f"{table}_i", "columns": ["a"]}})
    listed = f"select table_name, is_unique from duckdb_indexes() where index_name = '{table}_i'"
    assert sql(node, listed) == [(table, True)]
