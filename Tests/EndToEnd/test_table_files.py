"""Tables whose rows lie in files: what the files are, and what a node does that lacks some."""

import json
import pathlib
import random
import shutil
import subprocess

import pyarrow as pa
import pyarrow.compute as pc
import pytest
from data import KEYLESS, all_types, keyless_column
from pyarrow import flight, ipc
from rig.client import (
    TIMEOUT,
    act,
    connected,
    create_table,
    drop_table,
    read,
    read_system,
    status_of,
    write,
)
from rig.cluster import Cluster
from rig.processes import binary, wait_until
from rig.table_files import compact, name_files_in_snapshots, newest_snapshot, wait_written

# So many bytes of rows are sealed and written to files.
SEALED_BYTES = 64 << 20
SCHEMA = pa.schema([("id", pa.int64()), ("text", pa.string()), ("filler", pa.binary())])
ROWS = 1000
FLAGS = ["--snapshot-distance", "5"]

pytestmark = pytest.mark.cluster(size=1)


def marble(*arguments, check=True):
    return subprocess.run([binary("marble"), *map(str, arguments)], capture_output=True, text=True, check=check)


def rows(first, version, filler=None):
    ids = range(first, first + ROWS)
    source = random.Random(first + version)
    fillers = [filler or source.randbytes(300) for _ in ids]
    return pa.table(
        [list(ids), [f"row {id} of {version}" for id in ids], fillers], schema=SCHEMA
    )


def files(node):
    return sorted(pathlib.Path(node.data_directory, "tables").glob("*.arrow"))


def fill(cluster):
    """Stores a table in a file, and returns its rows. Rows in memory overwrite some of the file's rows, and add others."""
    create_table(cluster.nodes[0], "rows", SCHEMA, ["id"])
    stored = pa.concat_tables(rows(first, 1) for first in range(0, 2 * ROWS, ROWS))
    write(cluster.nodes[0], "rows", stored)
    compact(cluster, "rows", len(stored))
    first = len(stored) - ROWS // 2
    write(cluster.nodes[0], "rows", rows(first, 2))
    return pa.concat_tables([stored.slice(0, first), rows(first, 2)])


@pytest.fixture(scope="module")
def filled(tmp_path_factory):
    """Three nodes whose snapshots name the table's file. A test leaves the nodes running, with the same rows."""
    with Cluster(tmp_path_factory.mktemp("filled"), flags=FLAGS) as cluster:
        expected = fill(cluster)
        name_files_in_snapshots(cluster)
        yield cluster, expected


def check(cluster, expected):
    for node in cluster.nodes:
        assert read(node, "rows").equals(expected)


def check_files(cluster):
    """The replicas have the same bytes, which are Arrow files in key order."""
    names = [{path.name for path in files(node)} for node in cluster.nodes]
    common = names[0] & names[1] & names[2]
    assert common
    for name in common:
        paths = [pathlib.Path(node.data_directory, "tables", name) for node in cluster.nodes]
        assert len({path.read_bytes() for path in paths}) == 1
        with pa.memory_map(str(paths[0])) as source:
            table = ipc.open_file(source).read_all()
        # A file may store a column in a narrower type, and then names the table's.
        types = [(field.metadata or {}).get(b"marble.type", str(field.type).encode()).decode() for field in table.schema]
        assert (table.schema.names, types) == (SCHEMA.names, [str(each) for each in SCHEMA.types])
        assert table.num_rows > 0
        ids = table["id"]
        assert pc.all(pc.less(ids[:-1], ids[1:])).as_py()


def test_files_are_arrow_files_that_all_replicas_have_alike(filled):
    cluster, expected = filled
    check(cluster, expected)
    check_files(cluster)


@pytest.mark.slow
def test_full_memtables_become_the_same_files_on_all_replicas_and_fill_an_empty_node(make_cluster):
    cluster = make_cluster(flags=FLAGS)
    create_table(cluster.nodes[0], "rows", SCHEMA, ["id"])
    for version in (1, 2):
        filler = bytes([version]) * (SEALED_BYTES // ROWS // 4)
        batches = [rows(first, version, filler) for first in range(0, 5 * ROWS, ROWS)]
        for batch in batches:
            write(cluster.nodes[0], "rows", batch)
    for node in cluster.nodes:
        wait_until(lambda node=node: files(node), 60, f"files of {node.endpoint}")
    expected = pa.concat_tables(batches)
    check(cluster, expected)
    wait_written(cluster)
    # Each node removes replaced files in its own time.
    for node in cluster.nodes:
        node.terminate()
    check_files(cluster)
    cluster.start()
    cluster.nodes[0].terminate()
    cluster.nodes[0].wipe()
    cluster.nodes[0].start()
    check(cluster, expected)


def test_a_node_that_lacks_files_gets_them_from_the_others(filled):
    cluster, expected = filled
    node = cluster.nodes[1]
    node.terminate()
    shutil.rmtree(pathlib.Path(node.data_directory, "tables"))
    node.start()
    assert files(node)
    check(cluster, expected)


@pytest.mark.slow
def test_nodes_that_lack_each_others_files_start_together(make_cluster):
    cluster = make_cluster(flags=FLAGS)
    expected = fill(cluster)
    small = pa.table({"id": range(ROWS)})
    for table in ("second", "third"):
        create_table(cluster.nodes[0], table, small.schema, ["id"])
        write(cluster.nodes[0], table, small)
        compact(cluster, table, ROWS)
    name_files_in_snapshots(cluster)
    for node in cluster.nodes:
        node.terminate()
    # No node has a file that all have had; each of them is left on one.
    common = set.intersection(*({path.name for path in files(node)} for node in cluster.nodes))
    assert len(common) > 2
    for number, name in enumerate(sorted(common)):
        for position, node in enumerate(cluster.nodes):
            if position != number % 3:
                pathlib.Path(node.data_directory, "tables", name).unlink()
    cluster.start()
    check(cluster, expected)
    for node in cluster.nodes:
        for table in ("second", "third"):
            assert read(node, table)["id"].to_pylist() == list(range(ROWS))


def test_a_damaged_file_is_named_and_replaced_by_another_nodes(filled):
    cluster, expected = filled
    node = cluster.nodes[2]
    node.terminate()
    for path in files(node):
        content = bytearray(path.read_bytes())
        content[len(content) // 2] ^= 1
        path.write_bytes(content)
    node.start()
    with pytest.raises(pa.ArrowException, match=r"batch \d+ in the table file t\d+-r\d+-"):
        read(node, "rows", consistency="stale")

    def is_mended():
        try:
            return read(node, "rows", consistency="stale").equals(expected)
        except pa.ArrowException:
            return False

    wait_until(is_mended, 60, "good files from the other nodes")
    check(cluster, expected)


def test_a_pinned_state_is_read_from_all_nodes_in_parts(filled):
    cluster, expected = filled
    # Reads spread over the nodes within 10 ms. Heartbeats keep the leader's measurements current, while the idle link
    # between two followers may have only a sample from their start.
    node = cluster.leader()

    def are_peers_near():
        peers = status_of(node)["network"]["peers"]
        return sum(each.get("round_trip_ms") is not None and each["round_trip_ms"] < 10 for each in peers) == 2

    wait_until(are_peers_near, 60, "the leader has measured both peers as near")
    numbers = pa.table({"id": range(200_000)}, metadata={"marble.primary_key": "id"})
    with connected(node) as client:
        writer, _ = client.do_put(flight.FlightDescriptor.for_path("numbers"), numbers.schema)
        writer.write_table(numbers)
        writer.close()
        command = {"table": "numbers", "endpoints": 4, "where": "id >= 0"}
        descriptor = flight.FlightDescriptor.for_command(json.dumps(command))
        info = client.get_flight_info(descriptor, TIMEOUT)
        alone = client.get_flight_info(flight.FlightDescriptor.for_path("numbers"), TIMEOUT)
    assert len(info.endpoints) == 4
    assert len(alone.endpoints) == 1
    assert len({endpoint.locations[0].uri for endpoint in info.endpoints}) == 3
    drop_table(node, "numbers")
    parts = []
    for endpoint in info.endpoints:
        with connected(endpoint.locations[0]) as client:
            parts.append(client.do_get(endpoint.ticket, TIMEOUT).read_all())
    assert min(part.num_rows for part in parts) > 20_000
    assert pa.concat_tables(parts)["id"].to_pylist() == list(range(200_000))

    pinned = act(cluster.nodes[1], "pin", {"seconds": 60})
    write(node, "rows", rows(0, 9).slice(0, 1))
    for each in cluster.nodes:
        assert read(each, "rows", as_of=pinned["index"]).equals(expected)
        assert not read(each, "rows").equals(expected)
    act(cluster.nodes[2], "unpin", {"index": pinned["index"]})
    write(node, "rows", expected.slice(0, 1))

    def is_released():
        try:
            read(node, "rows", as_of=pinned["index"])
        except pa.ArrowException as error:
            assert "has no pinned snapshot at index" in str(error)
            return True
        return False

    # The nodes learn of it one after another.
    wait_until(is_released, 30, "the node lets go of the state")


def one_small_file(make_cluster, row_count):
    """A node whose table lies in a file that no snapshot names."""
    (node,) = make_cluster(size=1).nodes
    table = pa.table({"id": range(row_count)})
    create_table(node, "rows", table.schema, ["id"])
    write(node, "rows", table)
    act(node, "compact", {"table": "rows"})
    wait_until(lambda: len(read_system(node, "sstables")), 60, "a file")
    assert newest_snapshot(node) == 0
    return node


def test_files_that_no_snapshot_names_yet_are_verified_too(make_cluster):
    node = one_small_file(make_cluster, 10_000)
    assert "1 files are intact" in marble("store", "verify", node.data_directory).stdout
    node.kill()
    (path,) = files(node)
    content = bytearray(path.read_bytes())
    content[len(content) // 2] ^= 1
    path.write_bytes(content)
    verified = marble("store", "verify", node.data_directory, check=False)
    assert verified.returncode == 1 and path.name in verified.stdout
    assert read(node.start(), "rows")["id"].to_pylist() == list(range(10_000))
    wait_until(lambda: len(read_system(node, "sstables")), 60, "a file")
    marble("store", "verify", node.data_directory)
    assert not list(path.parent.glob("*.damaged"))


def test_what_lies_behind_a_limit_counts_as_skipped(make_cluster):
    node = one_small_file(make_cluster, 400_000)
    with connected(node) as client:

        def counts(**ticket):
            ticket = flight.Ticket(json.dumps({"table": "rows", **ticket}))
            *_, last = client.do_get(ticket, TIMEOUT)
            found = json.loads(last.app_metadata.to_pybytes())
            return [found[key] for key in ("batches", "batches_skipped", "files", "files_skipped")]

        assert counts() == counts(limit=1, explain=True) == [7, 0, 1, 0]
        assert counts(limit=0) == [0, 7, 0, 1]
        assert counts(limit=1, order="none") == [1, 6, 1, 0]
        assert counts(limit=1)[0] <= 2 >= counts(limit=1, order="-key")[0]
        for order, is_ordered in (("key", True), ("none", False)):
            command = json.dumps({"table": "rows", "order": order})
            info = client.get_flight_info(flight.FlightDescriptor.for_command(command), TIMEOUT)
            assert info.ordered == is_ordered


def test_a_length_of_time_can_be_given_in_nanoseconds(cluster, table):
    lengths = pa.table({"length": pa.array([1, 2**63 - 1], pa.duration("ns"))})
    write(cluster.nodes[0], table, lengths)
    found = read(cluster.nodes[0], table, where="length = ?", params=[f"{2**63 - 1} ns"])
    assert found == lengths.slice(1)


def test_the_storage_says_what_it_has_and_can_be_checked_and_compacted(make_cluster):
    cluster = make_cluster(flags=FLAGS)
    expected = fill(cluster)
    name_files_in_snapshots(cluster)
    node = cluster.nodes[1]
    listed = read_system(node, "sstables").filter(pc.field("table") == "rows")
    assert set(listed["file"].to_pylist()) <= {path.name for path in files(node)}
    assert sum(listed["live_rows"].to_pylist()) <= len(expected)
    assert read_system(node, "compactions").num_rows > 0

    inspected = json.loads(marble("store", "inspect", node.data_directory, "--json").stdout)
    assert {table["table"] for table in inspected["tables"]} == {"rows", "others"}
    assert "files are intact" in marble("store", "verify", node.data_directory).stdout
    node.terminate()
    inspected = json.loads(marble("store", "inspect", node.data_directory, "--json").stdout)
    listed = [file for table in inspected["tables"] for file in table["files"]]
    name = max(listed, key=lambda file: file["bytes"])["file"]
    path = pathlib.Path(node.data_directory, "tables", name)
    content = bytearray(path.read_bytes())
    content[len(content) // 2] ^= 1
    path.write_bytes(content)
    verified = marble("store", "verify", node.data_directory, check=False)
    assert verified.returncode == 1
    assert path.name in verified.stdout
    node.start()
    check(cluster, expected)

    marble("store", "compact", "rows", "--endpoint", node.endpoint)

    def is_compact():
        listed = read_system(node, "sstables").filter(pc.field("table") == "rows")
        return (
            len(set(listed["run"].to_pylist())) == 1
            and sum(listed["rows"].to_pylist()) == sum(listed["live_rows"].to_pylist()) == len(expected)
        )

    wait_until(is_compact, 60, "one run")
    check(cluster, expected)
    # Though nobody writes, what isn't needed any more leaves the disk.
    head = read_system(node, "sstables").filter(pc.field("table") == "rows")["file"][0].as_py()
    head = head.split("-")[0] + "-"

    def are_gone(of):
        return not any(path.name.startswith(head) for path in files(of))

    assert not are_gone(node)
    drop_table(node, "rows")
    for each in cluster.nodes:
        wait_until(lambda each=each: are_gone(each), 60, f"files of {each.endpoint} to go")


def test_an_empty_node_is_filled_with_snapshot_and_files(filled):
    """The node loses its vote, so this is the last test that uses the shared cluster."""
    cluster, expected = filled
    node = cluster.nodes[0]
    node.terminate()
    node.wipe()
    node.start()
    check(cluster, expected)
    assert files(node)


def rows_of_all_types(first):
    types = pa.Table.from_batches([all_types()]).drop(["id"])
    count = types.num_rows
    for name in KEYLESS:
        column = keyless_column(name)
        values = column.to_pylist()
        repeated = [values[row % len(values)] for row in range(count)]
        types = types.append_column(name, pa.array(repeated, column.type))
    return types.add_column(0, "id", pa.array(range(first, first + count), pa.int64()))


@pytest.mark.parametrize("key", [[], ["id"]])
def test_all_types_come_back_from_files(cluster, table, key):
    count = all_types().num_rows
    written = [rows_of_all_types(first) for first in range(0, 5 * count, count)]
    create_table(cluster.nodes[0], table, written[0].schema, key)
    # The second compaction merges two runs, and the last rows stay in memory.
    for number, part in enumerate(written, start=1):
        write(cluster.nodes[0], table, part)
        if number % 2 == 0:
            compact(cluster, table, number * count)
    expected = pa.concat_tables(written).to_pylist()
    assert read(cluster.nodes[0], table).to_pylist() == expected
