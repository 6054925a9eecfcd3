"""Table options, rows that expire, and disk space that comes back without a manual compaction."""

import datetime
import json
import os
import subprocess
import time

import pyarrow as pa
import pytest
from adbc_driver_flightsql import dbapi
from pyarrow import flight
from rig.client import TIMEOUT, act, connected, create_table, read, read_system, write
from rig.processes import binary, wait_until

REFUSED = (pa.ArrowException, flight.FlightError)
DAY = 86_400
TYPES = [pa.timestamp("s"), pa.timestamp("ms", "UTC"), pa.timestamp("us", "+02:00"), pa.timestamp("ns"), pa.date32(), pa.date64()]
LAYOUTS = [{}, {"primary_key": "id"}, {"partition_by": "*"}, {"primary_key": "id", "partition_by": "id"}]


def sql(node, statement):
    with connected(node) as client:
        result = client.do_get(flight.Ticket(json.dumps({"sql": statement})), TIMEOUT).read_all()
    return list(zip(*result.to_pydict().values(), strict=True))


def rows(ages, kind=TYPES[1], **options):
    """One row for each age in days; None for a null time."""
    seconds = [None if age is None else int(time.time() - age * DAY) for age in ages]
    times = pa.array(seconds, pa.timestamp("s")).cast(kind, safe=False)
    return pa.table({"id": range(len(ages)), "at": times}, metadata={f"marble.{name}": text for name, text in options.items()})


def ids(node, table, **scan):
    return sorted(read(node, table, **scan)["id"].to_pylist())


def options_of(node, table):
    return next(each for each in act(node, "tables")["tables"] if each["name"] == table).get("options")


def metric(node, name):
    return sum(each["value"] for each in act(node, "metrics")["metrics"] if each["name"] == name)


def table_files(node):
    """The node's table files that occupy the disk, including deleted ones that it still maps."""
    with open(f"/proc/{node.process.pid}/maps") as maps:
        mapped = {os.path.basename(line.split()[5]) for line in maps if ".arrow" in line}
    return mapped | {each.name for each in node.data_directory.glob("tables/*.arrow")}


def noise(first, count, **options):
    """Rows of 1,000 bytes that no compression shrinks."""
    values = pa.FixedSizeBinaryArray.from_buffers(pa.binary(1000), count, [None, pa.py_buffer(os.urandom(1000 * count))])
    metadata = {f"marble.{name}": text for name, text in options.items()}
    return pa.table({"id": range(first, first + count), "value": values}, metadata=metadata).to_batches(1000)


def flush(node, table, row_count):
    act(node, "compact", {"table": table})

    def stored():
        return sum(row["rows"] for row in read_system(node, "sstables").to_pylist() if row["table"] == table)

    wait_until(lambda: stored() == row_count, 60, "the rows are in files")


def test_rows_expire_on_all_nodes_by_each_kind_of_column(cluster, table):
    node = cluster.followers()[0]
    names = [f"{table}_{number}" for number in range(len(TYPES))]
    for name, kind, layout in zip(names, TYPES, LAYOUTS * 2, strict=False):
        write(node, name, rows([40, 1, None, 12, -5], kind, retention="100 days", retention_column="at", **layout))
        # A changed period is checked at once. Otherwise the first check could precede the rows, and the next be hours later.
        act(node, "alter_table", {"table": name, "set": {"retention": "10 days"}})
    for name in names:
        wait_until(lambda name=name: ids(node, name) == [1, 2, 4], 30, f"the old rows of {name} have expired")
        assert [ids(each, name) for each in cluster.nodes] == [[1, 2, 4]] * 3


def test_shortening_reports_its_rows_and_spares_pins_subscribers_and_transactions(cluster, table):
    node = cluster.followers()[0]
    created = write(node, table, rows([9, 5, 1], primary_key="id", retention="30 days", retention_column="at"))
    flush(node, table, 3)
    pin = act(node, "pin")["index"]
    change = {"table": table, "set": {"retention": "1 week"}, "dry_run": True}
    assert act(node, "alter_table", change) == {"table": table, "index": None, "rows": 1}
    assert options_of(node, table)["retention"] == "30 days"
    with dbapi.connect(node.location) as connection, connection.cursor() as cursor:
        cursor.execute(f"select count(*) from {table}")
        assert cursor.fetchall() == [(3,)]
        cursor.execute(f"insert into {table} values (7, date_trunc('second', now()))")
        cursor.fetchall()
        assert sql(node, f"alter table {table} set (retention = '3 days')") == [(2,)]
        wait_until(lambda: ids(node, table) == [2], 30, "the old rows have expired")
        connection.commit()
    assert sql(node, f"select id from {table} order by id") == [(2,), (7,)]
    assert ids(node, table, as_of=pin) == [0, 1, 2]
    with connected(node) as client:
        ticket = flight.Ticket(json.dumps({"changes": table, "after": created[0]["index"]}))
        expiry = next(row for chunk in client.do_get(ticket, TIMEOUT) for row in chunk.data.to_pylist())
    assert (expiry["_operation"], expiry["id"]) == ("expire", None)
    assert round((datetime.datetime.now(datetime.UTC) - expiry["at"]) / datetime.timedelta(days=1)) == 3


def test_a_copy_of_the_rows_does_not_inherit_the_retention(cluster, table):
    node = cluster.leader()
    write(node, table, rows([1], retention="1 week", retention_column="at"))
    write(node, f"{table}_archive", read(node, table))
    assert options_of(node, f"{table}_archive") is None


def test_sql_sets_and_resets_options(cluster, table):
    node = cluster.followers()[0]
    sql(node, f"create table {table} (id int primary key, Seen timestamp) with (retention = '1 day', retention_column = 'seen')")
    sql(node, f"alter table {table} rename seen to last_seen")
    sql(node, f"alter table {table} set (compression = 'none')")
    assert options_of(node, table) == {"retention": "1 day", "retention_column": "last_seen", "compression": "none"}
    for statement, words in [
        ("drop column last_seen", "retention column"),
        ("alter last_seen type varchar", "retention column"),
        ("set (retention = 'never')", "specify an interval"),
        ("set (retention_column = 'id')", "timestamp or date column"),
    ]:
        with pytest.raises(REFUSED, match=words):
            sql(node, f"alter table {table} {statement}")
    sql(node, f"alter table {table} reset (retention)")
    with connected(node) as client:
        metadata = client.get_schema(flight.FlightDescriptor.for_path(table)).schema.metadata
    assert metadata == {b"marble.compression": b"none"}
    sql(node, f"create or replace table {table} with (retention = '1 h', retention_column = 't') as select now() as t")
    assert options_of(node, table) == {"retention": "1 h", "retention_column": "t"}


def test_every_way_to_create_a_table_checks_its_options(cluster, table):
    node = cluster.followers()[0]
    wrong, right = (rows([1], retention="1 week", retention_column=column) for column in ("id", "at"))
    with dbapi.connect(node.location, autocommit=True) as connection, connection.cursor() as cursor:
        ways = [
            lambda name, data: write(node, name, data),
            lambda name, data: create_table(node, name, data.schema),
            cursor.adbc_ingest,
        ]
        for number, create in enumerate(ways):
            with pytest.raises((*REFUSED, dbapi.Error), match="has the type int64"):
                create(f"{table}_{number}", wrong)
            create(f"{table}_{number}", right)
            assert options_of(node, f"{table}_{number}") == {"retention": "1 week", "retention_column": "at"}
    for body, words in [({"set": {"ttl": "1 day"}}, "unknown"), ({"set": []}, "an object"), ({"reset": []}, "at least one")]:
        with pytest.raises(REFUSED, match=words):
            act(node, "alter_table", {"table": f"{table}_0", **body})


def test_dead_files_go_from_an_idle_table_and_a_stalled_reader_cannot_keep_them(make_cluster):
    (node,) = make_cluster(size=1).nodes
    write(node, "t", noise(0, 28_000, primary_key="id"))
    flush(node, "t", 28_000)
    before = table_files(node)
    # Without a window that grows, the client's library buffers little.
    with flight.connect(node.location, generic_options=[("grpc.http2.bdp_probe", 0)]) as client:
        reader = client.do_get(flight.Ticket(json.dumps({"table": "t"})))
        assert reader.schema.names == ["id", "value"]
        write(node, "t", pa.table({"id": range(27_990)}), operation="delete")
        # This is the long wait, and polling the directory costs less than polling the metrics.
        paths = [node.data_directory / "tables" / name for name in before]
        wait_until(lambda: not any(path.exists() for path in paths), 60, "the old file is deleted")
        wait_until(lambda: metric(node, "reads_stalled") == 1, 30, "the read is stalled")
        wait_until(lambda: metric(node, "table_files_held_bytes") > 28e6, 60, "only the reader has the old file")
        doctor = [binary("marble"), "doctor", "--endpoint", node.endpoint]
        assert "stalled reads: 1" in " ".join(subprocess.run(doctor, check=False, capture_output=True, text=True).stdout.split())
        act(node, "change_setting", {"setting": "stalled_read_timeout_ms", "value": 1000})
        wait_until(lambda: not table_files(node) & before, 60, "the old file is gone")
        # `read_all` would turn the cancellation into a KeyboardInterrupt.
        with pytest.raises((pa.ArrowCancelled, flight.FlightCancelledError)):
            list(reader)
    assert ids(node, "t") == list(range(27_990, 28_000))


@pytest.mark.slow
@pytest.mark.parametrize("layout", [{}, {"partition_by": "*"}], ids=["ordinary", "partitioned"])
def test_an_idle_node_releases_the_log_of_a_bulk_load(make_cluster, layout):
    (node,) = make_cluster(size=1).nodes
    write(node, "t", noise(0, 300_000, **layout), timeout=300)
    # The current segment and the spare remain.
    wait_until(lambda: metric(node, "log_bytes") < 140e6, 120, "the log is released")
    node.kill()
    node.start()
    assert read(node, "t", columns=["id"]).num_rows == 300_000


@pytest.mark.slow
def test_a_distributed_table_expires_and_frees_files_on_every_holder(distributed_cluster):
    nodes = distributed_cluster.nodes
    write(nodes[4], "t", rows([9, 1] * 500, primary_key="id", partition_by="id"))
    act(nodes[4], "compact", {"table": "t"})
    wait_until(lambda: all(map(table_files, nodes)), 60, "the rows are in files")
    change = {"table": "t", "set": {"retention": "1 week", "retention_column": "at"}}
    assert act(nodes[3], "alter_table", change)["rows"] == 500
    wait_until(lambda: all(ids(node, "t") == list(range(1, 1000, 2)) for node in nodes), 60, "the old rows have expired")
    write(nodes[0], "t", pa.table({"id": range(1000)}), operation="delete")
    wait_until(lambda: not any(map(table_files, nodes)), 90, "no node has a file")


@pytest.mark.slow
def test_a_backup_restores_the_options(cluster, table, make_cluster, tmp_path):
    node = cluster.leader()
    write(node, table, rows([9, 1, 5]))
    flush(node, table, 3)
    act(node, "alter_table", {"table": table, "set": {"retention": "1 week", "retention_column": "at"}})
    wait_until(lambda: ids(node, table) == [1, 2], 30, "the old row has expired")
    subprocess.run([binary("marble"), "backup", "--endpoint", node.endpoint, tmp_path / "backup"], check=True)
    restored = make_cluster(size=1, start=False, cluster_id="restored")
    (copy,) = restored.nodes
    place = ["--data-dir", copy.data_directory]
    subprocess.run([binary("marble"), "restore", tmp_path / "backup", *place, "--cluster-id", "restored"], check=True)
    restored.start()
    assert ids(copy, table) == [1, 2]
    assert options_of(copy, table) == {"retention": "1 week", "retention_column": "at"}
