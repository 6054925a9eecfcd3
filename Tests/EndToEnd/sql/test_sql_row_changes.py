"""UPDATE and DELETE without a primary key, updates of key columns, and MERGE."""

import decimal
from concurrent.futures import ThreadPoolExecutor

import adbc_driver_flightsql.dbapi as adbc
import pyarrow as pa
import pytest
from data import KEYLESS, TYPES, column_with_nulls, keyless_column
from rig.client import act, read, read_system, write
from rig.processes import wait_until
from rig.sql import REFUSED, begin, changes, copy_by_changes, sql
from row_changes import compare_with_duckdb

KEEP = " with (keep_changes = '1 hour')"


@pytest.fixture
def node(cluster):
    return cluster.followers()[0]


@pytest.mark.parametrize(
    ("seed", "step_count", "shape"),
    [
        (4, 10, {}),
        (5, 10, {"is_keyed": True}),
        pytest.param(0, 25, {}, marks=pytest.mark.slow),
        pytest.param(1, 25, {"partition_by": "*", "options": KEEP}, marks=pytest.mark.slow),
        pytest.param(2, 25, {"is_keyed": True}, marks=pytest.mark.slow),
        pytest.param(3, 25, {"is_keyed": True, "partition_by": "a"}, marks=pytest.mark.slow),
    ],
)
def test_random_statements_agree_with_duckdb_on_all_replicas(cluster, table, seed, step_count, shape):
    compare_with_duckdb(cluster.nodes, table, seed, step_count, **shape)


def test_values_that_duckdb_cannot_represent_identify_rows_and_are_kept(node, table):
    wide = decimal.Decimal("1" * 50)
    rows = pa.table(
        {
            "n": [1, 1, 2, 3],
            "span": pa.array([1001, 1002, 1003, None], pa.duration("ns")),
            "wide": pa.array([wide, wide, None, 5], pa.decimal256(60, 0)),
            "real": [-0.0, 0.0, float("nan"), None],
            "nested": pa.array([[7], [8], [], None], pa.list_(pa.duration("ns"))),
            "nothing": pa.nulls(4),
        }
    )
    write(node, table, rows)
    assert sql(node, f"update {table} set n = n + 10, span = span, wide = wide where true") == [(4,)]
    assert sql(node, f"delete from {table} where isnan(real)") == [(1,)]
    found, expected = read(node, table), rows.take([0, 1, 3])
    assert found["n"].to_pylist() == [11, 11, 13]
    assert found.drop_columns("n").equals(expected.drop_columns("n"))
    assert repr(found["real"].to_pylist()) == "[-0.0, 0.0, None]"


def test_rows_with_columns_of_all_types_are_found_in_memory_and_in_files(node, table):
    columns = {name: column_with_nulls(name) for name in TYPES} | {name: keyless_column(name) for name in KEYLESS}
    columns = {name: pa.concat_arrays([column] * 20).slice(0, 60) for name, column in columns.items()}
    # DuckDB 1.5 can't import 64-bit run ends.
    run_end = pa.int32() if sql(node, "select version() like 'v1.%'") == [(True,)] else pa.int64()
    columns["runs"] = pa.RunEndEncodedArray.from_arrays(pa.array([2, 5, 60], run_end), ["a", None, "b"])
    columns["union"] = pa.UnionArray.from_sparse(pa.array([0, 1] * 30, pa.int8()), [columns["int8"], columns["utf8"]])
    rows = pa.table({"n": range(60), **columns})
    write(node, table, rows)
    assert sql(node, f"update {table} set n = n + 100 where n < 30") == [(30,)]
    act(node, "compact", {"table": table})
    wait_until(lambda: table in read_system(node, "sstables")["table"].to_pylist(), 30, "the rows are in a file")
    assert sql(node, f"update {table} set n = n + 100 where n < 60") == [(30,)]
    found = read(node, table)
    assert found["n"].to_pylist() == list(range(100, 160))
    assert found.drop_columns("n").equals(rows.drop_columns("n"))


@pytest.mark.parametrize("partitioning", ["", "partitioned by (*)"])
def test_a_volatile_condition_deletes_only_some_of_equal_rows(node, table, partitioning):
    sql(node, f"create table {table} (a int) {partitioning}")
    for _ in range(4):
        sql(node, f"insert into {table} select 1 from range(50)")
    ((count,),) = sql(node, f"delete from {table} where random() < 0.5")
    assert 0 < count < 200
    assert read(node, table).num_rows == 200 - count == len(copy_by_changes(node, table))


def test_parameters_work_in_tickets_and_through_a_driver(node, table):
    sql(node, f"create table {table} as select range::int a, 0 b from range(3)")
    merge = (
        f"merge into {table} t using (select ? a, ? b) s on t.a = s.a "
        "when not matched then insert when matched then update set b = s.b + ?"
    )
    assert sql(node, merge + " returning merge_action, b * ?", 1, 5, 100, 2) == [("UPDATE", 210)]
    assert sql(node, f"delete from {table} where a = $2 or b = $1", 77, 0) == [(1,)]
    with adbc.connect(node.location, autocommit=True) as connection, connection.cursor() as cursor:
        cursor.executemany(merge, [(7, 1, 10), (7, 2, 10)])
        cursor.executemany(f"update {table} set b = ? where a = ?", [(3, 2), (4, 2)])
        cursor.execute(merge + " returning *, merge_action", (8, 8, 0))
        assert cursor.fetchall() == [(8, 8, "INSERT")]
    assert sql(node, f"from {table}") == [(1, 105), (2, 4), (7, 12), (8, 8)]


def test_of_two_transactions_that_change_a_row_one_fails_and_others_succeed(cluster, node, table):
    sql(node, f"create table {table} as select range a, 0 b from range(3)")
    first, second, third = ({"transaction": begin(node)} for _ in range(3))
    sql(node, f"update {table} set b = 1 where a = 0", **first)
    sql(node, f"delete from {table} where a = 0", **second)
    sql(node, f"update {table} set b = 3 where a = 1", **third)
    write(cluster.leader(), table, pa.table({"a": [5], "b": [5]}))
    sql(node, "commit", **first)
    with pytest.raises(REFUSED, match="has changed since"):
        sql(node, "commit", **second)
    sql(node, "commit", **third)
    assert sql(node, f"from {table}") == [(0, 1), (1, 3), (2, 0), (5, 5)]


@pytest.mark.parametrize("is_partitioned_later", [False, True])
def test_a_transaction_never_deletes_an_equal_row_that_was_added_to_another_shard(node, table, is_partitioned_later):
    sql(node, f"create table {table} (a int)" + ("" if is_partitioned_later else " partitioned by (*)"))
    sql(node, f"insert into {table} select 1 from range(50)")
    within = {"transaction": begin(node)}
    sql(node, f"delete from {table} where random() < 0.5", **within)
    if is_partitioned_later:
        sql(node, f"alter table {table} set partitioned by (*)")
    else:
        sql(node, f"insert into {table} values (1)")
    with pytest.raises(REFUSED, match="Retry the transaction"):
        sql(node, "commit", **within)
    assert read(node, table).num_rows == 51 - is_partitioned_later


def test_concurrent_updates_and_streams_lose_nothing(cluster, table):
    write(cluster.nodes[0], table, pa.table({"a": [0], "n": [0]}))

    def count(node):
        for _ in range(8):
            assert sql(node, f"update {table} set n = n + 1 where a % 100 = 0") == [(1,)]

    with ThreadPoolExecutor() as pool:
        stream = pool.submit(write, cluster.nodes[1], table, [pa.record_batch({"a": [1], "n": [0]})] * 200)
        list(pool.map(count, cluster.nodes))
        stream.result()
    assert sql(cluster.nodes[0], f"select a, count(*), max(n) from {table} group by a") == [(0, 1, 24), (1, 200, 0)]


@pytest.mark.parametrize("options", ["", KEEP])
def test_a_change_feed_has_the_whole_deleted_row(node, table, options):
    sql(node, f"create table {table} (a int, b int){options}")
    sql(node, f"insert into {table} values (1, 1), (2, 2)")
    sql(node, f"update {table} set b = 5 where a = 1")
    found = [(row["_operation"], row["a"], row["b"]) for row in changes(node, table).to_pylist()]
    assert found[2:] == [("delete", 1, 1), ("upsert", 1, 5)]
    assert copy_by_changes(node, table, where="b < 3") == [(2, 2)]


def test_streams_still_cannot_delete_without_a_key(node, table):
    write(node, table, pa.table({"a": [1]}))
    with pytest.raises(REFUSED, match="no primary key"):
        write(node, table, pa.table({"a": [1]}), "delete")


@pytest.mark.slow
def test_rows_in_files_with_former_columns_stay_deleted_after_a_restart(make_cluster, table):
    (node,) = make_cluster(size=1).nodes
    sql(node, f"create table {table} as select range a, 'text ' || range % 9 b, range c from range(70000)")
    act(node, "compact", {"table": table})
    wait_until(lambda: read_system(node, "sstables").num_rows, 30, "the rows are in a file")
    sql(node, f"alter table {table} drop column c")
    sql(node, f"alter table {table} add column d int default 4")
    assert sql(node, f"update {table} set d = 5 where a in (3, 69000)") == [(2,)]
    assert sql(node, f"delete from {table} where a between 100 and 199 or d = 5 and a = 3") == [(101,)]
    expected = read(node, table)
    assert expected.num_rows == 69899
    assert expected.slice(69898).to_pylist() == [{"a": 69000, "b": "text 6", "d": 5}]
    for stop in (node.kill, node.terminate):
        stop()
        node.start()
        assert read(node, table).equals(expected)
        act(node, "compact", {"table": table})
    sql(node, f"delete from {table} where a >= 0")
    wait_until(lambda: not read_system(node, "sstables").num_rows, 30, "the files without live rows are gone")


def test_a_statement_that_returns_too_much_changes_nothing(make_cluster, table):
    (node,) = make_cluster(size=1, flags=["--max-message-bytes", "1048576"]).nodes
    sql(node, f"create table {table} as select range a, repeat('x', 1000) b from range(900)")
    with pytest.raises(REFUSED, match="limit for one statement"):
        sql(node, f"update {table} set a = -1 returning b || b")
    assert sql(node, f"update {table} set a = -1 where a >= 0") == [(900,)]
