"""The durable change feed (`marble.keep_changes`), the options of its ticket, and resuming from the log."""

import datetime
import json
import random
import subprocess

import adbc_driver_flightsql.dbapi as adbc
import pyarrow as pa
import pytest
from data import KEYLESS, TYPES, column_with_nulls, keyless_column
from pyarrow import flight
from rig import placement
from rig.client import act, connected, create_table, drop_table, read, read_system, write
from rig.cluster import Cluster
from rig.processes import Process, binary, wait_until

COLUMNS = pa.schema([("id", pa.int64()), ("price", pa.int64()), ("text", pa.utf8())])
TIMEOUT = flight.FlightCallOptions(timeout=120)
LAYOUTS = pytest.mark.parametrize("layout", [{}, {"partition_by": "id"}], ids=["ordinary", "partitioned"])


@pytest.fixture(scope="module", params=[1, pytest.param(3, marks=pytest.mark.slow)])
def cluster(request, tmp_path_factory):
    """Tests write through the first node, and subscribe to the last."""
    with Cluster(tmp_path_factory.mktemp("cluster"), size=request.param) as running:
        yield running


def create(node, table, key=("id",), columns=COLUMNS, **options):
    options = {"keep_changes": "1 hour", **options}
    metadata = {f"marble.{name}": value for name, value in options.items() if value is not None}
    create_table(node, table, columns.with_metadata(metadata), key)


def rows(prices, text="x"):
    """Rows from pairs of key and price."""
    pairs = list(prices.items() if isinstance(prices, dict) else prices)
    values = {"id": [key for key, _ in pairs], "price": [price for _, price in pairs], "text": [text] * len(pairs)}
    return pa.table(values, schema=COLUMNS)


def put(node, table, prices, operation=None, text="x"):
    return write(node, table, rows(prices, text), operation)[-1]["index"]


def delete(node, table, keys):
    return write(node, table, pa.table({"id": pa.array(keys, pa.int64())}), "delete")[-1]["index"]


def sql(node, statement):
    return act(node, "sql", {"sql": statement})


def ticket(table, **keys):
    return flight.Ticket(json.dumps({"changes": table, **keys}))


def changes(node, table, **keys):
    if "snapshot" not in keys:
        keys.setdefault("after", 0)
    with connected(node) as client:
        return client.do_get(ticket(table, follow=False, **keys), TIMEOUT).read_all()


def brief(table):
    return [(row["_operation"], row["id"], row["price"]) for row in table.to_pylist()]


def next_rows(reader, count):
    found = []
    while len(found) < count:
        found += brief(reader.read_chunk().data)
    return found


def restart(cluster):
    for node in cluster.nodes:
        node.kill()
    cluster.start()


class Copy:
    """A subscriber that rebuilds a table, and checks each change's previous values against its own rows."""

    def __init__(self, table):
        self.table, self.index, self.rows, self.last_time = table, 0, {}, None

    def catch_up(self, node):
        with connected(node) as client:
            keys = {"after": self.index, "follow": False, "previous": True, "commit_time": True}
            for chunk in client.do_get(ticket(self.table, **keys), TIMEOUT):
                for change in chunk.data.to_pylist():
                    self.apply(change)
                self.index = json.loads(chunk.app_metadata.to_pybytes())["index"]
        assert self.rows == {row["id"]: row for row in read(node, self.table).to_pylist()}

    def apply(self, change):
        operation, previous, time = change.pop("_operation"), change.pop("_previous"), change.pop("_commit_time")
        assert change.pop("_index") > self.index
        assert time >= (self.last_time or time)
        self.last_time = time
        if operation == "truncate":
            self.rows.clear()
            return
        assert previous == self.rows.pop(change["id"], None)
        if operation == "delete":
            assert previous is not None
        else:
            self.rows[change["id"]] = change


def churn(node, table, generator, count=6, key_count=1500):
    for _ in range(count):
        keys = [generator.randrange(key_count) for _ in range(generator.choice([1, 30, key_count // 2]))]
        put(node, table, [(key, generator.randrange(100)) for key in keys], text=str(generator.random()))
        delete(node, table, [generator.randrange(key_count) for _ in range(40)])
    merged = pa.table({"id": generator.sample(range(key_count + 100), 50), "price": [-1] * 50})
    write(node, table, merged, "merge")
    sql(node, f"UPDATE {table} SET price = price + 1 WHERE id % 7 = 0")


@pytest.mark.parametrize(("count", "key_count"), [(3, 150), pytest.param(6, 1500, marks=pytest.mark.slow)])
def test_a_subscriber_rebuilds_tables_across_restarts_of_all_nodes(make_cluster, tmp_path, count, key_count):
    cluster = make_cluster(flags=["--snapshot-distance", "10"])
    nodes, generator = cluster.nodes, random.Random(1)
    create(nodes[0], "ordinary")
    create(nodes[0], "partitioned", partition_by="id")
    copies = [Copy("ordinary"), Copy("partitioned")]
    for copy in copies:
        churn(nodes[0], copy.table, generator, count, key_count)
        copy.catch_up(nodes[1])
        churn(nodes[1], copy.table, generator, count // 3, key_count)
        sql(nodes[0], f"TRUNCATE {copy.table}")
        churn(nodes[2], copy.table, generator, count, key_count)
        act(nodes[0], "compact", {"table": copy.table})
        churn(nodes[2], copy.table, generator, count // 3, key_count)
    restart(cluster)
    for copy in copies:
        copy.catch_up(nodes[2])
        first, *others = (changes(node, copy.table, previous=True, commit_time=True) for node in nodes)
        assert all(other.equals(first) for other in others)

    backups = tmp_path / "backups"
    subprocess.run([binary("marble"), "backup", backups, "--endpoint", nodes[0].endpoint], check=True)
    cluster.stop()
    restored = make_cluster(start=False, size=1, cluster_id="restored")
    directory = restored.nodes[0].data_directory
    subprocess.run([binary("marble"), "restore", backups, "--data-dir", directory, "--cluster-id", "restored"], check=True)
    restored.start()
    for copy in copies:
        Copy(copy.table).catch_up(restored.nodes[0])


@LAYOUTS
def test_previous_values_and_commit_times(cluster, table, layout):
    node = cluster.nodes[0]
    create(node, table, **layout)
    before = datetime.datetime.now(datetime.UTC)
    put(node, table, [(1, 10), (1, 11)])
    put(node, table, {2: 20}, "insert")
    with pytest.raises(pa.ArrowException, match="exists already"):
        put(node, table, {2: 21}, "insert")
    delete(node, table, [9, 1, 1])
    after = datetime.datetime.now(datetime.UTC)
    found = changes(cluster.nodes[-1], table, columns=["id", "price"], previous=True, commit_time=True)
    assert found.column_names == ["id", "price", "_previous", "_commit_time", "_operation", "_index"]
    assert brief(found) == [("upsert", 1, 10), ("upsert", 1, 11), ("insert", 2, 20), ("delete", 1, None)]
    assert found["_previous"].to_pylist() == [None, {"id": 1, "price": 10}, None, {"id": 1, "price": 11}]
    times = found["_commit_time"].to_pylist()
    assert before <= times[0] == times[1] < times[2] < times[3] <= after


@LAYOUTS
def test_columns_of_all_types_have_previous_values(cluster, table, layout):
    node = cluster.nodes[0]
    columns = {name: column_with_nulls(name) for name in TYPES} | {name: keyless_column(name) for name in KEYLESS}
    count = min(map(len, columns.values()))
    values = pa.table({"key": range(count), **{name: column[:count] for name, column in columns.items()}})
    create(node, table, ["key"], values.schema, **{name: "key" for name in layout})
    write(node, table, values.slice(1))
    stored = read(node, table)
    act(node, "compact", {"table": table})
    write(node, table, values)
    write(node, table, values.select(["key"]), "delete")
    found = changes(cluster.nodes[-1], table, previous=True, where="key > 0")
    assert found.num_rows == 3 * stored.num_rows
    for step in (1, 2):
        part = found.slice(step * stored.num_rows, stored.num_rows)
        previous = pa.Table.from_struct_array(part["_previous"]).to_pylist()
        assert repr(sorted(previous, key=lambda row: row["key"])) == repr(stored.to_pylist())


def test_a_large_scattered_write_has_all_its_previous_values(make_cluster):
    node, count = make_cluster(size=1).nodes[0], 10_000
    create(node, "wide")
    # The rows that the write replaces take 20 MB, and are decoded in steps of 16 MiB.
    put(node, "wide", {key: key for key in range(count)}, text="x" * 2000)
    act(node, "compact", {"table": "wide"})
    index, expected, latest = put(node, "wide", {-1: 0}), [], {key: key for key in range(count)}
    keys = random.Random(1).choices(range(count + 1000), k=2 * count)
    for price, key in enumerate(keys):
        expected.append({"id": key, "price": latest[key]} if key in latest else None)
        latest[key] = price
    put(node, "wide", [(key, price) for price, key in enumerate(keys)])
    assert changes(node, "wide", after=index, columns=["id", "price"], previous=True)["_previous"].to_pylist() == expected


@LAYOUTS
def test_a_condition_keeps_a_copy_of_the_matching_rows(cluster, table, layout):
    node = cluster.nodes[0]
    create(node, table, **layout)
    put(node, table, {1: 100, 2: 5})
    keys = {"where": "price > ?", "params": [50], "columns": ["id", "price"]}
    with connected(cluster.nodes[-1]) as client:
        reader = client.do_get(ticket(table, snapshot=True, **keys), TIMEOUT)
        chunk = reader.read_chunk()
        assert brief(chunk.data) == [("snapshot", 1, 100)]
        start = chunk.data["_index"][0].as_py()
        assert json.loads(chunk.app_metadata.to_pybytes()) == {"snapshot": start}
        assert json.loads(reader.read_chunk().app_metadata.to_pybytes()) == {"index": start}
        for prices in ({2: 6}, {2: 60}, {1: 7}, {3: 8}):
            put(node, table, prices)
        delete(node, table, [3])
        delete(node, table, [2])
        expected = [("upsert", 2, 60), ("delete", 1, None), ("delete", 2, None)]
        assert next_rows(reader, 3) == expected
        reader.cancel()
    assert brief(changes(node, table, after=start, **keys)) == expected
    assert changes(node, table, after=start, where="price > 50", columns=["id"])["id"].to_pylist() == [2, 1, 2]


def test_options_that_a_table_cannot_serve_are_refused(cluster, table):
    node = cluster.nodes[0]
    create(node, table, keep_changes=None)
    put(node, table, {1: 10})
    put(node, table, {2: 20})
    for keys in ({"previous": True}, {"commit_time": True}, {"where": "price > 1"}):
        with pytest.raises(pa.ArrowException, match="requires the option keep_changes"):
            changes(node, table, **keys)
    with pytest.raises(pa.ArrowException, match="can't be combined"):
        changes(node, table, snapshot=True, after=0)
    with pytest.raises(pa.ArrowException, match="nope"):
        changes(node, table, where="nope = 1")
    assert brief(changes(node, table, where="id = 2")) == [("upsert", 2, 20)]
    assert brief(changes(node, table, snapshot=True)) == [("snapshot", 1, 10), ("snapshot", 2, 20)]


@pytest.mark.parametrize("layout", [{}, {"partition_by": "*"}], ids=["ordinary", "partitioned"])
def test_a_table_without_a_key_keeps_its_changes(cluster, table, layout):
    node = cluster.nodes[0]
    create(node, table, key=(), **layout)
    for key in range(4):
        put(node, table, {key: key})
    with adbc.connect(node.location) as connection, connection.cursor() as cursor:
        cursor.execute(f"DELETE FROM {table}")
        cursor.execute(f"INSERT INTO {table} VALUES (3, 3, 'x')")
        connection.commit()
    expected = [("upsert", key, key) for key in range(4)] + [("truncate", None, None), ("insert", 3, 3)]
    found = changes(cluster.nodes[-1], table, commit_time=True)
    assert brief(found) == expected and found["_index"][4] == found["_index"][5]
    with pytest.raises(pa.ArrowException, match="no primary key"):
        changes(node, table, previous=True)


def test_a_subscription_continues_while_the_option_is_turned_on_and_off(cluster, table):
    node = cluster.nodes[0]
    create(node, table, keep_changes=None)
    with connected(cluster.nodes[-1]) as client:
        reader = client.do_get(ticket(table, after=0), TIMEOUT)
        put(node, table, {1: 1})
        start = act(node, "alter_table", {"table": table, "set": {"keep_changes": "1 hour"}})["index"]
        put(node, table, {1: 2})
        assert changes(node, table, after=start, previous=True)["_previous"][0]["price"].as_py() == 1
        with pytest.raises(pa.ArrowInvalid, match=f"keeps only its changes after index {start}"):
            changes(node, table, previous=True)
        act(node, "alter_table", {"table": table, "partition_by": "id"})
        put(node, table, {1: 3})
        assert brief(changes(node, table)) == [("upsert", 1, price) for price in (1, 2, 3)]
        act(node, "alter_table", {"table": table, "reset": ["keep_changes"]})
        put(node, table, {1: 4})
        assert next_rows(reader, 4) == [("upsert", 1, price) for price in (1, 2, 3, 4)]
        reader.cancel()


def test_changes_survive_column_changes_and_renames(make_cluster):
    cluster = make_cluster(size=1, flags=["--snapshot-distance", "5"])
    node = cluster.nodes[0]
    create(node, "first")
    create(node, "other")
    before = put(node, "other", {7: 7})
    put(node, "first", {1: 1})
    sql(node, "ALTER TABLE first DROP COLUMN text")
    write(node, "first", rows({1: 2}).select(["id", "price"]))
    sql(node, "ALTER TABLE first RENAME TO second")
    for key in range(20):
        put(node, "other", {key: key})
    restart(cluster)
    found = []
    with connected(node) as client, pytest.raises(pa.ArrowInvalid, match="columns of table"):
        for chunk in client.do_get(ticket("second", after=0), TIMEOUT):
            found += chunk.data.select(COLUMNS.names).to_pylist()
            progress = json.loads(chunk.app_metadata.to_pybytes())
    assert found == [{"id": 1, "price": 1, "text": "x"}]
    later = changes(node, "second", after=progress["columns_changed"], previous=True)
    assert (brief(later), later["_previous"].to_pylist()) == ([("upsert", 1, 2)], [{"id": 1, "price": 1}])

    # A subscriber of the dropped table must not continue with the one that takes its name.
    drop_table(node, "other")
    sql(node, "ALTER TABLE second RENAME TO other")
    with pytest.raises(pa.ArrowInvalid, match="keeps only its changes after"):
        changes(node, "other", after=before)

    with connected(node) as client:
        paths = [info.descriptor.path for info in client.list_flights()]
        assert [path for path in paths if len(path) == 1] == [[b"other"]]
        shown = client.do_get(flight.Ticket(json.dumps({"sql": "SHOW TABLES"}))).read_all()
    assert shown.column(0).to_pylist() == ["other"]
    with pytest.raises(pa.ArrowException, match="reserved for change journals"):
        create(node, "marble.changes.2")


def test_a_column_is_unknown_at_positions_before_it_was_added(cluster, table):
    node = cluster.nodes[0]
    create(node, table)
    put(node, table, {1: 10})
    sql(node, f'ALTER TABLE "{table}" ADD COLUMN note VARCHAR')
    with pytest.raises(pa.ArrowInvalid, match='has no column "note"') as refusal:
        changes(node, table, after=0, columns=["id", "note"])
    assert "Unicode" not in str(refusal.value)


def is_expired(node, table, after):
    try:
        changes(node, table, after=after)
    except pa.ArrowInvalid as error:
        assert "keeps only its changes after" in str(error)
        return True
    return False


def test_changes_expire_by_age_and_by_size(cluster, table):
    node, large = cluster.nodes[0], f"{table}_large"
    create(node, table, keep_changes="1 second", partition_by="id")
    create(node, large, keep_changes_bytes="500000")
    last = put(node, table, dict.fromkeys(range(100), 1))
    indexes = [put(node, large, {key: key}, text="x" * 200_000) for key in range(5)]
    wait_until(lambda: is_expired(node, table, 0), 60, "the old changes have expired")
    wait_until(lambda: is_expired(node, large, indexes[1]), 60, "the excess has expired")
    for each in cluster.nodes:
        assert changes(each, table, after=last).num_rows == 0
        assert changes(each, large, after=indexes[2])["id"].to_pylist() == [3, 4]
    assert read(node, table).num_rows == 100


def test_expired_rows_are_one_change(cluster, table):
    node, columns = cluster.nodes[0], pa.schema([("id", pa.int64()), ("at", pa.timestamp("s"))])
    create(node, table, columns=columns, retention="10 minutes", retention_column="at")
    write(node, table, pa.table({"id": [1, 2], "at": [0, 1]}, schema=columns))
    wait_until(lambda: read(node, table).num_rows == 0, 60, "the rows have expired")
    *_, last = changes(node, table, where="id = 1", commit_time=True).to_pylist()
    assert (last["_operation"], last["id"]) == ("expire", None)
    age = last["_commit_time"].replace(tzinfo=None) - last["at"]
    assert datetime.timedelta(minutes=9) < age < datetime.timedelta(minutes=11)


def test_a_batch_in_parts_is_recorded_in_files_that_go_with_the_table(make_cluster):
    node = make_cluster(size=1).nodes[0]
    create(node, "large")
    for text in ("a", "b"):
        put(node, "large", dict.fromkeys(range(2500), 1), text=text * 10_000)
    wait_until(lambda: read_system(node, "sstables").num_rows, 60, "the changes are in files")
    found = changes(node, "large", previous=True)
    assert found["id"].to_pylist() == [*range(2500)] * 2
    texts = [previous and previous["text"][0] for previous in found["_previous"].to_pylist()]
    assert texts == [None] * 2500 + ["a"] * 2500
    drop_table(node, "large")
    wait_until(lambda: not list(node.data_directory.glob("tables/*")), 60, "the files are deleted")


def test_watch_prints_the_table_and_then_its_changes(cluster, table, tmp_path):
    node = cluster.nodes[0]
    create(node, table)
    put(node, table, {1: 100, 2: 5})
    options = ["--snapshot", "--where", "price > 50", "--previous", "--commit-time"]
    watch = Process([binary("marble"), "watch", table, *options, "--endpoint", node.endpoint], tmp_path / "watch.log")
    try:
        wait_until(lambda: watch.output().count("\n") == 1, 30, "the table is shown")
        put(node, table, {1: 200})
        wait_until(lambda: watch.output().count("\n") == 2, 30, "the change is shown")
        first, second = map(json.loads, watch.output().splitlines())
    finally:
        watch.kill()
    assert (first["_operation"], first["price"], first["_commit_time"]) == ("snapshot", 100, None)
    assert (second["price"], second["_previous"]["price"]) == (200, 100) and second["_commit_time"]


def write_in_session(node, table, prices, sequence):
    with connected(node) as client:
        writer, _ = client.do_put(flight.FlightDescriptor.for_path(table), COLUMNS)
        metadata = json.dumps({"session": table, "sequence": sequence}).encode()
        writer.write_with_metadata(rows(prices).to_batches()[0], metadata)
        writer.close()


def test_without_the_option_a_subscriber_resumes_from_the_log(make_cluster):
    cluster = make_cluster(size=1, flags=["--snapshot-distance", "200"])
    node, expected = cluster.nodes[0], {}
    for table, layout in (("ordinary", {}), ("partitioned", {"partition_by": "id"})):
        create(node, table, keep_changes=None, **layout)
        put(node, table, dict.fromkeys(range(40), 1))
        with pytest.raises(pa.ArrowException, match="exists already"):
            put(node, table, {1: 2}, "insert")
        write_in_session(node, table, {50: 3}, 1)
        write_in_session(node, table, {51: 4}, 1)
        delete(node, table, [99])
        delete(node, table, [2])
        sql(node, f"UPDATE {table} SET price = 5 WHERE id = 3")
        expected[table] = changes(node, table)
        assert expected[table].num_rows == 43
        # These upserts are merges, which need no stored value until they meet an existing row.
        for name in (f"{table}_new", f"{table}_kept"):
            columns = "id bigint primary key, n bigint generated always as identity, price bigint, text varchar"
            sql(node, f"CREATE TABLE {name} ({columns}) {'PARTITIONED BY (id)' if layout else ''}")
        put(node, f"{table}_new", dict.fromkeys(range(20), 1))
        put(node, f"{table}_kept", {1: 1})
        put(node, f"{table}_kept", {1: 2, 2: 2})
        put(node, f"{table}_new", {20: 1})
        expected[f"{table}_kept"] = changes(node, f"{table}_kept")
        expected[f"{table}_new"] = changes(node, f"{table}_new")
        assert sorted(expected[f"{table}_new"]["n"].to_pylist()) == list(range(1, 22))
    create(node, "merged", keep_changes=None)
    merged = write(node, "merged", rows({1: 1}).select(["id", "price"]), "merge")[0]["index"]
    last = write(node, "filler", [rows({1: 1}).to_batches()[0]] * (200 - merged))[-1]["index"]

    def has_snapshot():
        names = (path.name for path in node.data_directory.glob("snapshots/snapshot-*[0-9]"))
        return any(merged < int(name.split("-")[1]) <= last for name in names)

    wait_until(has_snapshot, 30, "the node has a later snapshot")
    restart(cluster)
    for table, found in expected.items():
        assert changes(node, table).equals(found)
    with pytest.raises(pa.ArrowInvalid, match="no longer retains"):
        changes(node, "merged")

    node.kill()
    (node.data_directory / "effective-entries").unlink()
    node.start()
    with pytest.raises(pa.ArrowInvalid, match="no longer retains"):
        changes(node, "ordinary")


@pytest.mark.slow
def test_changes_move_and_split_with_their_shards(make_cluster):
    cluster = make_cluster(flags=[*placement.FLAGS, "--snapshot-distance", "50"])
    first, generator, copy = cluster.nodes[0], random.Random(2), Copy("moved")
    create(first, "moved", partition_by="id")
    churn(first, "moved", generator)

    def is_split_and_settled():
        put(first, "moved", [(generator.randrange(1500), 1) for _ in range(100)])
        balance = placement.balance_of(first)
        return balance["shard_count"] == 24 and placement.is_settled(balance, range(1, 8))

    placement.join(cluster, 4)
    wait_until(is_split_and_settled, 300, "the shards are split and balanced")
    churn(first, "moved", generator)
    copy.catch_up(cluster.nodes[6])
    churn(first, "moved", generator, count=2)
    restart(cluster)
    placement.wait_settled(cluster)
    cluster.nodes[4].kill()
    copy.catch_up(cluster.nodes[5])
    one, *others = (changes(node, "moved", previous=True, commit_time=True) for node in placement.running(cluster))
    assert all(other.equals(one) for other in others)
    assert changes(first, "moved", snapshot=True).select(COLUMNS.names).equals(read(first, "moved"))
