"""Tables whose columns change while they are written: ALTER TABLE, `marble.add_columns`, and the operation `merge`."""

import json
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pyarrow as pa
import pytest
from pyarrow import flight
from rig.client import TIMEOUT, act, connected, read, read_system, write
from rig.processes import binary, wait_until

REFUSED = (pa.ArrowException, flight.FlightError)
KINDS = pytest.mark.parametrize("partitioned", [False, True], ids=["ordinary", "partitioned"])


def sql(node, statement):
    with connected(node) as client:
        result = client.do_get(flight.Ticket(json.dumps({"sql": statement})), TIMEOUT).read_all()
    return list(zip(*result.to_pydict().values(), strict=True))


def create(node, table, columns, partitioned, **options):
    metadata = {"marble.primary_key": "id", **{f"marble.{name}": value for name, value in options.items()}}
    if partitioned:
        metadata["marble.partition_by"] = "id"
    write(node, table, pa.table(columns, metadata=metadata))


def files(node, table):
    return {row["file"]: row["rows"] for row in read_system(node, "sstables").to_pylist() if row["table"] == table}


def create_in_files(node, table, row_count):
    columns = {"id": range(row_count), "a": ["a"] * row_count, "b": ["b"] * row_count, "c": [1] * row_count}
    create(node, table, columns, False)
    act(node, "compact", {"table": table})
    wait_until(lambda: sum(files(node, table).values()) == row_count, 60, "the rows are in files")


def test_sql_reads_unchanged_files_through_changed_columns(cluster, table):
    node = cluster.leader()
    create_in_files(node, table, 10_000)
    before = files(node, table)
    assert sql(node, f"select a, b, count(*) from {table} group by all") == [("a", "b", 10_000)]
    for change in ("rename a to x", "rename b to a", "rename x to b", "drop column c", "add column c bigint"):
        sql(node, f"alter table {table} {change}")
    sql(node, f"alter table {table} add column d varchar default 'new'")
    for each in cluster.nodes:
        assert sql(each, f"select a, b, count(*) from {table} group by all") == [("b", "a", 10_000)]
        assert sql(each, f"select count(c), count(*) from {table} where d = 'new'") == [(0, 10_000)]
        assert read(each, table, where="id = 7").to_pylist() == [{"id": 7, "b": "a", "a": "b", "c": None, "d": "new"}]
    assert files(node, table) == before


@KINDS
def test_an_open_stream_continues_across_changes(cluster, table, partitioned):
    node = cluster.followers()[0]
    create(node, table, {"id": [0], "a": [0], "b": [0]}, partitioned)
    changes = ("add column c int default 5", "rename a to z", "drop column b", "add column b bigint")
    with connected(node) as client:
        schema = pa.schema({"id": pa.int64(), "a": pa.int64(), "b": pa.int64()})
        writer, reader = client.do_put(flight.FlightDescriptor.for_path(table), schema, TIMEOUT)
        for number, change in enumerate((*changes, None), start=1):
            writer.write_batch(pa.record_batch([[number]] * 3, schema=schema))
            reader.read()
            if change:
                sql(cluster.leader(), f"alter table {table} {change}")
        writer.close()
    assert read(node, table).to_pylist() == [{"id": n, "z": n, "c": 5, "b": 5 if n == 5 else None} for n in range(6)]


def test_an_open_stream_keeps_its_columns_when_the_leader_changes(cluster, table):
    node, successor = cluster.followers()
    create(node, table, {"id": [0], "a": [0]}, False, add_columns="true")
    with connected(node) as client:
        batches = [pa.record_batch({"id": [n], "a": [n]}) for n in (1, 2)]
        writer, reader = client.do_put(flight.FlightDescriptor.for_path(table), batches[0].schema, TIMEOUT)
        writer.write_batch(batches[0])
        reader.read()
        sql(node, f"alter table {table} rename a to z")
        act(node, "transfer_leadership", {"node_id": successor.number})
        writer.write_batch(batches[1])
        writer.close()
    assert read(node, table).to_pydict() == {"id": [0, 1, 2], "z": [0, 1, 2]}


@KINDS
def test_concurrent_writers_and_statements_add_their_columns(cluster, table, partitioned):
    create(cluster.nodes[0], table, {"id": [-1]}, partitioned, add_columns="true")

    def add(number):
        node = cluster.nodes[number % 3]
        write(node, table, pa.table({"id": [number], "shared": ["s"], f"own{number}": [number]}))
        if number % 6 == 0:
            sql(node, f"alter table {table} add column altered{number} int")

    with ThreadPoolExecutor(6) as pool:
        list(pool.map(add, range(12)))
    rows = read(cluster.nodes[1], table).to_pylist()[1:]
    assert [{name: value for name, value in row.items() if value is not None} for row in rows] == [
        {"id": number, "shared": "s", f"own{number}": number} for number in range(12)
    ]
    assert {"altered0", "altered6"} < set(rows[0])


def test_a_refused_batch_adds_no_column(cluster, table):
    node = cluster.followers()[0]
    create(node, table, {"id": [1]}, False, add_columns="true")
    with pytest.raises(REFUSED, match="holds nulls"):
        write(node, table, pa.table({"id": [2, None], "more": [1, 2]}))
    with pytest.raises(REFUSED, match="a column without a name"):
        write(node, table, pa.table({"id": [2], "": [1]}))
    assert read(node, table).column_names == ["id"]


def test_a_statement_adds_no_column(cluster, table):
    node = cluster.followers()[0]
    # DuckDB gives the column without a name another one, which the table lacks.
    create(node, table, {"id": [1], "v": [1], "": [1]}, False, add_columns="true")
    sql(node, f"update {table} set v = v * 2")
    assert read(node, table).to_pydict() == {"id": [1], "v": [2], "": [1]}


@KINDS
def test_a_merge_keeps_the_other_columns_and_subscribers_get_whole_rows(cluster, table, partitioned):
    node = cluster.followers()[0]
    create(node, table, {"id": [1, 2], "a": ["x", "y"], "b": [1, 2]}, partitioned, add_columns="true")
    (result,) = write(node, table, pa.table({"c": [True, False], "id": [2, 3]}), operation="merge")
    merged = [{"id": 2, "a": "y", "b": 2, "c": True}, {"id": 3, "a": None, "b": None, "c": False}]
    assert read(node, table).to_pylist() == [{"id": 1, "a": "x", "b": 1, "c": None}, *merged]
    ticket = flight.Ticket(json.dumps({"changes": table, "after": result["index"] - 1, "follow": False}))
    with connected(node) as client:
        changes = client.do_get(ticket, TIMEOUT).read_all().sort_by("id")
    assert changes.to_pylist() == [{**row, "_operation": "upsert", "_index": result["index"]} for row in merged]


@pytest.mark.slow
def test_merges_reach_shards_on_other_nodes(distributed_cluster, table):
    nodes = distributed_cluster.nodes
    sql(nodes[0], f"create table {table} (id bigint primary key, a int not null, b int) partitioned by (id)")
    sql(nodes[0], f"insert into {table} select range, 1, 1 from range(6000)")
    with pytest.raises(REFUSED, match='needs a value for column "a"'):
        write(nodes[1], table, pa.table({"id": range(5900, 6001), "b": [9] * 101}), operation="merge")
    sql(nodes[2], f"alter table {table} add column c int default 3")
    write(nodes[3], table, pa.table({"id": range(5000), "b": [2] * 5000}), operation="merge")
    (result,) = write(nodes[4], table, pa.table({"id": range(200), "a": [2] * 200}), operation="merge")
    ticket = flight.Ticket(json.dumps({"changes": table, "after": result["index"] - 1, "follow": False}))
    for node in nodes:
        assert sql(node, f"select sum(a), sum(b), sum(c) from {table}") == [(6200, 11_000, 18_000)]
        with connected(node) as client:
            changes = client.do_get(ticket, TIMEOUT).read_all().sort_by("id").select(["id", "a", "b", "c"])
        assert changes.to_pylist() == [{"id": n, "a": 2, "b": 2, "c": 3} for n in range(200)]


def test_files_with_former_columns_survive_a_restart_and_a_backup(make_cluster, tmp_path):
    def marble(*arguments):
        done = subprocess.run([binary("marble"), *arguments], capture_output=True, text=True, timeout=120, check=False)
        assert done.returncode == 0, done.stderr

    (node,) = make_cluster(size=1).nodes
    create_in_files(node, "rows", 100)
    for change in ("drop column a", "rename b to a", "add column b varchar default 'new'"):
        sql(node, f"alter table rows {change}")
    write(node, "rows", pa.table({"id": [0], "c": [2]}), operation="merge")
    expected = [{"id": n, "a": "b", "c": 1 if n else 2, "b": "new"} for n in range(100)]
    marble("backup", tmp_path / "backups", "--endpoint", node.endpoint)
    node.terminate()
    node.start()
    assert read(node, "rows").to_pylist() == expected
    restored = make_cluster(start=False, size=1, cluster_id="restored")
    marble("restore", tmp_path / "backups", "--data-dir", restored.nodes[0].data_directory, "--cluster-id", "restored")
    restored.start()
    assert read(restored.nodes[0], "rows").to_pylist() == expected
