"""Compressed table files: what pyarrow and SQL see, and replicas and backups whose copies of a file have different bytes."""

import datetime
import decimal
import json
import shutil
import subprocess
from pathlib import Path

import pyarrow as pa
import pyarrow.compute as pc
import pytest
from pyarrow import flight, ipc
from rig.client import TIMEOUT, act, connected, read, read_system, status_of, write
from rig.cluster import Cluster
from rig.processes import binary, wait_until

ROWS = 20_000
FLAGS = ["--snapshot-distance", "5"]


def make_orders():
    ids = range(ROWS)
    day = datetime.date(2024, 1, 1)

    def decimals(modulus, precision):
        values = [None if id % 13 == 0 else decimal.Decimal(id * 7919 % modulus - 40).scaleb(-2) for id in ids]
        return pa.array(values, pa.decimal128(precision, 2))

    return pa.table(
        {
            "id": ids,
            "count": pa.array([None if id % 5 == 0 else id % 200 - 100 for id in ids], pa.int64()),
            "serial": pa.array([id * 100_000 for id in ids], pa.uint64()),
            "price": decimals(1_000_003, 15),
            "total": decimals(1_000_003, 38),
            "tax": decimals(50, 4),
            "fee": decimals(900, 9),
            "rate": [None if id % 3 == 0 else id % 7 / 8 for id in ids],
            "day": [day + datetime.timedelta(id * 31 % 700) for id in ids],
            "at": pa.array([id // 100 * 10**9 for id in ids], pa.timestamp("us")),
            "mode": [[None, "", "air", "a mode with a long name", "Straße"][id * 7 % 5] for id in ids],
            "city": [f"city {id * 31 % 3000}" for id in ids],
            "note": [None if id % 11 == 0 else f"the note about the order number {id}" for id in ids],
            "tags": [None if id % 4 == 0 else ["one of the tags", None][: id % 3] for id in ids],
            "paid": [[None, True, False][id % 3] for id in ids],
        }
    )


ORDERS = make_orders()


def marble(*arguments):
    done = subprocess.run([binary("marble"), *map(str, arguments)], check=False, capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def sql(node, statement):
    with connected(node) as client:
        return client.do_get(flight.Ticket(json.dumps({"sql": statement})), TIMEOUT).read_all()


def listed(node, table):
    return read_system(node, "sstables").filter(pc.field("table") == table)


def file_of(node, table):
    (name,) = wait_until(lambda: listed(node, table)["file"].to_pylist(), 60, f"a file of {table}")
    return node.data_directory / "tables" / name


def store(node, table, **options):
    options = {"primary_key": "id", **options}
    rows = ORDERS.replace_schema_metadata({f"marble.{name}": value for name, value in options.items()})
    with connected(node) as client:
        writer, _ = client.do_put(flight.FlightDescriptor.for_path(table), rows.schema)
        writer.write_table(rows)
        writer.close()
    act(node, "compact", {"table": table})
    return file_of(node, table)


def damage(path):
    with path.open("r+b") as file:
        file.seek(path.stat().st_size // 2)
        file.write(b"damage" * 100)


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    """One node with the same rows in the tables `encoded` and `plain`."""
    with Cluster(tmp_path_factory.mktemp("compressed"), size=1) as cluster:
        store(cluster.nodes[0], "encoded")
        store(cluster.nodes[0], "plain", compression="none")
        yield cluster.nodes[0]


def test_files_are_compressed_by_default_and_pyarrow_reads_their_true_values(node):
    encoded, plain = file_of(node, "encoded"), file_of(node, "plain")
    assert encoded.stat().st_size < plain.stat().st_size / 2.5
    assert encoded.name.rpartition("-")[2] == plain.name.rpartition("-")[2]
    assert ipc.open_file(plain).read_all().equals(ORDERS)
    stored = ipc.open_file(encoded).read_all()
    stored.validate(full=True)
    assert stored.cast(ORDERS.schema).equals(ORDERS)
    assert stored.schema.field("count").type == pa.int8()
    assert stored.schema.field("count").metadata == {b"marble.type": b"int64"}
    assert stored.schema.field("price").type == pa.decimal32(9, 2)
    assert stored.schema.field("mode").type == pa.dictionary(pa.int8(), pa.string())
    assert "2 files are intact" in marble("store", "verify", node.data_directory)


def test_scans_and_lookups_return_the_tables_types_and_values(node):
    assert read(node, "encoded").equals(ORDERS)
    assert read(node, "encoded", where="id in (0, 7777, 19999)").equals(ORDERS.take([0, 7777, 19999]))
    found = read(node, "encoded", where="mode = 'air'", columns=["note", "tax"])
    assert found.equals(ORDERS.filter(pc.field("mode") == "air").select(["note", "tax"]))


@pytest.mark.parametrize("table", ["encoded", "plain"])
def test_sql_reads_every_column_from_the_file(node, table):
    assert sql(node, f"select * from {table} order by id").cast(ORDERS.schema).equals(ORDERS)
    for condition, rows in [("count > 0", pc.field("count") > 0), ("city = 'city 7'", pc.field("city") == "city 7")]:
        expected = ORDERS.filter(rows).group_by("mode").aggregate([("price", "sum")]).sort_by("mode")
        found = sql(node, f"select mode, sum(price) as price_sum from {table} where {condition} group by 1 order by 1")
        assert found.to_pylist() == expected.to_pylist()


@pytest.fixture
def mixed(node, make_cluster):
    """A cluster whose first node has a plain copy of the file of `rows`, while the others have encoded ones."""
    cluster = make_cluster(flags=FLAGS)
    first = cluster.nodes[0]
    store(first, "rows")
    paths = [file_of(each, "rows") for each in cluster.nodes]
    index = status_of(first)["groups"][0]["last_index"]

    def is_in_snapshots():
        write(first, "others", pa.table({"id": [0]}))
        return all(status_of(each)["groups"][0]["first_index"] > index for each in cluster.nodes)

    wait_until(is_in_snapshots, 60, "snapshots that name the file")
    first.terminate()
    shutil.copyfile(file_of(node, "plain"), paths[0])
    first.start()
    assert paths[0].stat().st_size > paths[1].stat().st_size
    return cluster, paths


def wait_for_rows(node):
    def has_rows():
        try:
            return read(node, "rows").equals(ORDERS)
        except pa.ArrowException:
            return False

    wait_until(has_rows, 60, f"{node.endpoint} has all rows")


def test_replicas_repair_each_other_and_share_backups_although_their_bytes_differ(mixed, tmp_path):
    cluster, paths = mixed
    plain, encoded, third = cluster.nodes
    backups = tmp_path / "backups"
    copy = backups / "tables" / paths[0].name

    # A backup reuses the copy of another node, and replaces it only if it is damaged.
    marble("backup", backups, "--endpoint", encoded.endpoint)
    (oldest,) = (path.parent.name for path in backups.glob("*/manifest.json"))
    assert copy.read_bytes() == paths[1].read_bytes()
    write(plain, "others", pa.table({"id": [1]}))
    marble("backup", backups, "--endpoint", plain.endpoint)
    assert copy.read_bytes() == paths[1].read_bytes()
    copy.unlink()
    write(plain, "others", pa.table({"id": [2]}))
    marble("backup", backups, "--endpoint", plain.endpoint)
    assert copy.read_bytes() == paths[0].read_bytes()
    marble("verify", backups)
    marble("verify", backups, oldest)
    marble("restore", backups, "--backup", oldest, "--data-dir", tmp_path / "restored", "--cluster-id", "restored")
    assert "files are intact" in marble("store", "verify", tmp_path / "restored")

    # The running node replaces its mapped file with the only other copy.
    third.terminate()
    damage(paths[1])
    with pytest.raises(pa.ArrowException, match=paths[1].name):
        read(encoded, "rows", consistency="stale")
    wait_for_rows(encoded)
    assert paths[1].read_bytes() == paths[0].read_bytes()
    assert sql(encoded, "select count(note) as n from rows")["n"].to_pylist() == [ROWS - ORDERS["note"].null_count]

    # The third node's snapshot has the size of the encoded copy.
    # It has also received the start of an encoded copy, which does not continue as the plain one does.
    start = paths[2].read_bytes()[:5000]
    paths[2].unlink()
    paths[2].with_suffix(".arrow.part").write_bytes(start)
    third.start()
    wait_for_rows(third)
    assert "files are intact" in marble("store", "verify", third.data_directory)


def test_sql_notices_damage_in_a_file_that_it_has_read_before(make_cluster):
    (node,) = make_cluster(size=1).nodes
    path = store(node, "orders")
    assert sql(node, "select * from orders order by id").num_rows == ROWS
    damage(path)
    with pytest.raises(pa.ArrowException, match=path.name):
        sql(node, "select * from orders order by id")


def test_the_sql_process_does_not_keep_the_files_of_a_dropped_table(node, table):
    def is_mapped():
        lists = Path(f"/proc/{node.process.pid}/task").glob("*/children")
        children = [child for each in lists for child in each.read_text().split()]
        return any(name in Path(f"/proc/{child}/maps").read_text() for child in children)

    name = store(node, table).name
    wait_until(lambda: sql(node, f"select sum(price) from {table}") and is_mapped(), 30, "the file's mapping")
    sql(node, f"drop table {table}")
    wait_until(lambda: not is_mapped(), 30, "the end of the mapping")
