"""Partitioned tables: what clients write and read, and what happens when nodes fail, join and leave."""

import base64
import contextlib
import json
import random
import shutil
import signal
import struct
import subprocess
from concurrent.futures import ThreadPoolExecutor
from itertools import accumulate, pairwise

import partitioning
import pyarrow as pa
import pytest
from chaos import batches
from data import EVENTS, all_types, events, events_with_ids
from pyarrow import flight
from rig.client import TIMEOUT, act, connected, create_table, drop_table, keyed, read, read_system, status_of, write
from rig.commands import marble
from rig.commits import last_archived
from rig.members import FAST, command, recover, replace
from rig.placement import wait_settled
from rig.processes import Process, binary, wait_until
from rig.reasons import action, put, reason_of
from rig.shards import PARTITION_BY, partitioned, shards_of, wait_balanced
from rig.table_files import compact_fully

KEYED = partitioned(keyed(EVENTS, "id"))
SHARDS = 12
SNAPSHOTS = [*FAST, "--snapshot-distance", "50"]
REFUSED = (pa.ArrowException, flight.FlightError)


def rows(ids):
    """A batch of the events with these IDs, whose schema creates a partitioned table."""
    return events_with_ids(ids).cast(KEYED)


def batch_of(columns, key, by=()):
    batch = pa.record_batch(columns)
    return batch.replace_schema_metadata(partitioned(keyed(batch.schema, *key), *by).metadata)


def keys(ids):
    return pa.record_batch([list(ids)], schema=pa.schema([EVENTS.field("id")]))


def ids(node, table, **scan):
    return read(node, table, **scan)["id"].to_pylist()


def encoded(schema):
    return base64.b64encode(schema.serialize()).decode()


def send(node, table, *writes):
    """Writes pairs of a batch and its options on one stream, and returns the results."""
    with connected(node) as client:
        writer, reader = client.do_put(flight.FlightDescriptor.for_path(table), writes[0][0].schema, TIMEOUT)
        with writer:
            for batch, options in writes:
                writer.write_with_metadata(batch, json.dumps(options).encode())
            writer.done_writing()
            results = []
            while (result := reader.read()) is not None:
                results.append(json.loads(result.to_pybytes()))
    return results


def statistics(node, table, **scan):
    with connected(node) as client:
        *_, last = client.do_get(flight.Ticket(json.dumps({"table": table, **scan})), TIMEOUT)
    return json.loads(last.app_metadata.to_pybytes())


def partition_keys(node):
    return {each["name"]: each["partition_by"] for each in act(node, "tables")["tables"]}


def rows_added_by_shard(cluster, table, batch):
    """Writes the batch, and returns how many rows each shard has gained."""
    node = cluster.nodes[0]
    write(node, table, batch.slice(0, 0))
    wait_until(lambda: shards_of(node), 30, "the node has shards")
    cluster.wait_applied()
    before = shards_of(node)
    write(node, table, batch)
    cluster.wait_applied()
    return [new["rows"] - old["rows"] for old, new in zip(before, shards_of(node), strict=True)]


# Creation


def test_a_stream_and_the_action_create_partitioned_tables(cluster, table):
    node = cluster.nodes[0]
    write(node, f"{table}_put", rows([1]))
    create_table(node, f"{table}_action", partitioned(EVENTS, "name"), ["id", "name"])
    create_table(node, f"{table}_keyless", partitioned(EVENTS))
    create_table(node, f"{table}_ordinary", EVENTS, ["id"])
    names = [f"{table}_{each}" for each in ("put", "action", "keyless", "ordinary")]
    for node in cluster.nodes:
        assert [partition_keys(node)[name] for name in names] == [["id"], ["name"], ["*"], None]
        listed = {each["table"]: each["partition_by"] for each in read_system(node, "tables").to_pylist()}
        assert [listed[name] for name in names] == ["id", "name", "*", None]
        assert read(node, names[0]).schema.metadata[PARTITION_BY] == b"id"


def test_an_invalid_partition_key_creates_no_table_and_no_shards(make_cluster):
    (node,) = make_cluster(size=1).nodes
    invalid = [(["id"], by) for by in ("missing", "name", "id,name", "id,id", "id,", "", "*", "*,id")]
    for key, by in [*invalid, ([], "id"), ([], "")]:
        metadata = {PARTITION_BY: by} | ({"marble.primary_key": ",".join(key)} if key else {})
        batch = events(0, 1).replace_schema_metadata(metadata)
        create = action("create_table", table="rows", schema=encoded(batch.schema), primary_key=key)
        assert [reason_of(node, put("rows", batch)), reason_of(node, create)] == ["invalid_argument"] * 2, (key, by)
    create_table(node, "ordinary", EVENTS, ["id"])
    assert partition_keys(node) == {"ordinary": None}
    assert shards_of(node) == []
    assert len(status_of(node)["groups"]) == 1

    write(node, "rows", rows(range(100)))
    assert [each["shard"] for each in shards_of(node)] == list(range(SHARDS))
    assert ids(node, "rows") == list(range(100))


def test_a_stream_may_omit_the_partition_key_but_not_change_it(cluster, table):
    node = cluster.nodes[1]
    columns = {"id": [1], "part": [2]}
    write(node, table, batch_of(columns, ["id", "part"], ["part"]))
    write(node, table, pa.record_batch({"id": [2], "part": [2]}))
    write(node, f"{table}_ordinary", pa.record_batch(columns, metadata={"marble.primary_key": "id,part"}))
    for name in (table, f"{table}_ordinary"):
        with pytest.raises(pa.ArrowInvalid, match="(?is)precondition.*partition|partition.*precondition"):
            write(node, name, batch_of({"id": [3], "part": [2]}, ["id", "part"], ["id"]))
    assert (ids(node, table), ids(node, f"{table}_ordinary")) == ([1, 2], [1])


def test_the_switch_for_other_tests_partitions_their_tables(cluster, table, monkeypatch):
    partitioning.install(monkeypatch)
    node = cluster.nodes[0]
    write(node, f"{table}_0", events(0, 1))
    write(node, f"{table}_1", events(0, 1).cast(keyed(EVENTS, "id")))
    write(node, f"{table}_1", events(1, 1))
    create_table(node, f"{table}_2", EVENTS, ["id"])
    act(node, "sql", {"sql": f"create table {table}_3 (price decimal(9, 2), id int primary key)"})
    act(node, "sql", {"sql": f"create table {table}_4 (a int, b int, primary key (a, b))"})
    found = partition_keys(node)
    assert [found[f"{table}_{number}"] for number in range(5)] == [["*"], ["id"], ["id"], ["id"], ["a", "b"]]


# Writing and reading


def test_rows_are_spread_over_all_shards(cluster, table):
    count = 60_000
    added = rows_added_by_shard(cluster, table, batch_of({"id": pa.array(range(count))}, ["id"]))
    assert len(added) == SHARDS and sum(added) == count
    assert count / SHARDS / 2 < min(added) <= max(added) < count / SHARDS * 2
    views = [[(each["rows"], each["replicas"]) for each in shards_of(node)] for node in cluster.nodes]
    assert views[0] == views[1] == views[2]
    assert all(replicas == [1, 2, 3] for _, replicas in views[0])


def test_a_numbered_batch_spans_all_shards(cluster, table):
    batch = batches.rows_of(0, 0).cast(partitioned(keyed(batches.SCHEMA, *batches.KEY)))
    assert min(rows_added_by_shard(cluster, table, batch)) > 0


def test_every_node_accepts_writes_that_every_node_returns(cluster, table):
    indexes = []
    for number, node in enumerate(cluster.nodes):
        first = 200 * number
        results = write(node, table, [rows(range(first, first + 150)), rows(range(first + 150, first + 200))])
        assert [each["rows"] for each in results] == [150, 50]
        indexes += [each["index"] for each in results]
        for reader in cluster.nodes:
            assert read(reader, table).to_pylist() == events(0, first + 200).to_pylist()
    assert indexes == sorted(set(indexes))
    for node in cluster.nodes:
        assert read(node, table, consistency="stale", index=indexes[-1]).num_rows == 600


@pytest.mark.parametrize(
    "storage", ["both", *(pytest.param(each, marks=pytest.mark.slow) for each in ("memory", "files"))]
)
def test_reads_merge_the_shards_in_key_order(cluster, table, storage):
    expected = list(range(-15_000, 15_000, 5))
    shuffled = random.Random(1).sample(expected, len(expected))
    node = cluster.nodes[1]
    write(node, table, rows(shuffled[:4000]))
    if storage == "both":
        compact_fully(cluster, table, 4000)
    write(node, table, rows(shuffled[3000:]))
    if storage == "files":
        compact_fully(cluster, table, len(expected))

    assert read(node, table).to_pylist() == rows(expected).to_pylist()
    assert ids(node, table, order="-key") == expected[::-1]
    assert sorted(ids(node, table, order="none")) == expected
    assert read(node, table, columns=["name"])["name"].to_pylist() == rows(expected)["name"].to_pylist()
    for offset, limit in [(0, 1), (0, 0), (7, 20), (2990, 2000), (5995, 10), (6000, 10)]:
        page = slice(offset, offset + limit)
        assert ids(node, table, offset=offset, limit=limit) == expected[page]
        assert ids(node, table, order="-key", offset=offset, limit=limit) == expected[::-1][page]
        assert len(set(ids(node, table, order="none", offset=offset, limit=limit))) == len(expected[page])
    conditions = {
        "id = 35": lambda key: key == 35,
        "id = 36": lambda key: False,
        "id <> 35": lambda key: key != 35,
        "not (id = 35)": lambda key: key != 35,
        "id in (-10000, 5, 6, 14000)": lambda key: key in (-10_000, 5, 14_000),
        "id = 5 or id = 9000": lambda key: key in (5, 9000),
        "id = 5 or name = 'name 9000'": lambda key: key in (5, 9000),
        "id >= -2000 and id < 2000": lambda key: -2000 <= key < 2000,
        "name is null": lambda key: key % 7 == 0,
    }
    for condition, matches in conditions.items():
        assert ids(node, table, where=condition) == list(filter(matches, expected)), condition
    last = ids(node, table, where="name is null", order="-key", offset=3, limit=5)
    assert last == [key for key in expected[::-1] if key % 7 == 0][3:8]


def test_a_part_of_the_key_keeps_its_rows_in_one_shard_and_a_lookup_scans_only_that(cluster, table):
    def readings(sensors):
        pairs = [(at, sensor) for at in range(20) for sensor in sensors]
        columns = {"at": [at for at, _ in pairs], "sensor": [sensor for _, sensor in pairs]}
        return batch_of(columns, ["at", "sensor"], ["sensor"])

    sensors = [f"sensor {number:03}" for number in range(200)]
    own = rows_added_by_shard(cluster, table, readings(sensors[:1]))
    assert sorted(own) == [0] * (SHARDS - 1) + [20]
    others = rows_added_by_shard(cluster, table, readings(sensors[1:]))
    node = cluster.nodes[2]
    assert read(node, table).to_pylist() == readings(sensors).to_pylist()

    # The sensor is not a prefix of the key, so only the partitioning can narrow this scan.
    lookup = {"where": "sensor = ?", "params": sensors[:1]}
    assert read(node, table, **lookup).to_pylist() == readings(sensors[:1]).to_pylist()
    assert statistics(node, table, **lookup)["rows_scanned"] <= 20 + others[own.index(20)] < 1000
    assert read(node, table, where="at = 3")["sensor"].to_pylist() == sensors


@pytest.mark.quick_cases("string", "float32", "uint64")
@pytest.mark.parametrize(
    ("kind", "values"),
    [
        (pa.string(), ["", *(f"key {number:03}" for number in range(40)), "x" * 5000, "é"]),
        (pa.float64(), [-1e300, *(number / 4 for number in range(-20, 20)), 1e300]),
        (pa.float32(), [number / 4 for number in range(-20, 20)]),
        (pa.int8(), list(range(-128, 128, 15))),
        (pa.uint64(), [number << 59 for number in range(32)]),
    ],
    ids=["string", "float64", "float32", "int8", "uint64"],
)
def test_keys_of_other_types_are_ordered_found_and_replaced(cluster, table, kind, values):
    node = cluster.nodes[0]
    write(node, table, [batch_of({"id": pa.array(each, kind)}, ["id"]) for each in (values[::-1], values)])
    assert ids(node, table) == values
    with connected(node) as client:
        for value in values:
            lookup = flight.Ticket(json.dumps({"table": table, "where": "id = ?", "params": [value]}))
            assert client.do_get(lookup, TIMEOUT).read_all()["id"].to_pylist() == [value]


def test_a_lookup_of_zero_finds_the_same_float_keys_as_in_an_ordinary_table(cluster, table):
    node = cluster.nodes[0]
    batch = batch_of({"id": [0.0, -0.0, 1.0, float("nan")]}, ["id"])
    write(node, table, batch)
    write(node, f"{table}_ordinary", batch.replace_schema_metadata({"marble.primary_key": "id"}))

    def bits(name, **scan):
        return [struct.pack("d", each) for each in ids(node, name, **scan)]

    assert len(bits(table)) == 4
    for scan in ({}, *({"where": each} for each in ("id = 0", "id = -0.0", "id = 1", "id in (0.0, 1.0)"))):
        assert bits(table, **scan) == bits(f"{table}_ordinary", **scan), scan


def test_an_insert_with_one_existing_key_writes_to_no_shard(cluster, table):
    write(cluster.nodes[0], table, rows([77_777]))
    spanning = range(0, 200_000, 1000)
    for node in cluster.nodes:
        with pytest.raises(REFUSED, match="77777"):
            write(node, table, rows([*spanning, 77_777]), operation="insert")
        assert reason_of(node, put(table, rows([*spanning, 5000]), operation="insert")) == "duplicate_key"
        assert ids(node, table) == [77_777]
    write(cluster.nodes[1], table, rows(spanning), operation="insert")
    assert ids(cluster.nodes[2], table) == sorted([*spanning, 77_777])


def test_a_delete_counts_the_rows_of_all_shards_also_when_it_is_repeated(cluster, table):
    write(cluster.nodes[0], table, rows(range(0, 30_000, 100)))
    doomed = keys(range(0, 60_000, 200))
    options = {"operation": "delete", "session": table, "sequence": 0}
    results = [send(node, table, (doomed, options))[0] for node in cluster.nodes]
    assert results[0]["rows"] == 150 and results[0] == results[1] == results[2]
    assert write(cluster.nodes[1], table, doomed, operation="delete")[0]["rows"] == 0
    assert ids(cluster.nodes[2], table) == list(range(100, 30_000, 200))


@pytest.mark.parametrize(
    ("schema", "count"),
    [(KEYED, 100), (partitioned(EVENTS), 100), (partitioned(EVENTS), 2500)],
    ids=["keyed", "keyless inlined", "keyless parked"],
)
def test_a_sessions_batch_takes_effect_once_through_any_node(cluster, table, schema, count):
    def write_batch(node, sequence, first):
        batch = events(first, count).cast(schema)
        return send(node, table, (batch, {"session": table, "sequence": sequence}))[0]

    originals = [write_batch(node, number, count * number) for number, node in enumerate(cluster.nodes)]
    for node in cluster.nodes:
        assert [write_batch(node, number, 10_000) for number in range(3)] == originals
        assert ids(node, table) == list(range(3 * count))
    assert act(cluster.nodes[0], "session", {"session": table})["last_sequence"] == 2


def test_a_stream_writes_nothing_after_a_refused_batch(cluster, table):
    for node in cluster.nodes:
        name = f"{table}_{node.number}"
        sent = [rows(range(100)), rows([100]), rows([200, 5]), *(rows([key]) for key in range(1000, 50_000, 1000))]
        with pytest.raises(REFUSED, match=r"batch 2 \(counted from 0\)"):
            write(node, name, sent, operation="insert")
        write(node, name, rows([101]))
        assert ids(node, name) == list(range(102))


def test_pipelined_batches_take_effect_in_the_order_of_their_stream(cluster, table):
    # Batches of different sizes go to different shards, and can be parked out of order.
    sent = [
        batch_of({"id": [0, *range(1000, 1000 * size, 1000)], "version": [version] * size}, ["id"])
        for version, size in enumerate([200, 1, 2, 1] * 25)
    ]
    indexes = [each["index"] for each in write(cluster.followers()[0], table, sent)]
    assert indexes == sorted(set(indexes))
    assert read(cluster.nodes[0], table)["version"].to_pylist() == [99, 98] + [96] * 198


def test_a_change_in_any_shard_fails_a_conditional_write(cluster, table):
    (created,) = write(cluster.nodes[0], table, rows([0]))
    (changed,) = send(cluster.nodes[1], table, (rows([1000]), {"unchanged_since": created["index"]}))
    for key in range(2000, 8000, 1000):
        assert reason_of(cluster.nodes[2], put(table, rows([key]), unchanged_since=created["index"])) == "conflict"
    write(cluster.nodes[0], f"{table}_other", rows([0]))
    send(cluster.nodes[2], table, (rows([9000]), {"unchanged_since": changed["index"]}))
    assert ids(cluster.nodes[0], table) == [0, 1000, 9000]


def test_a_table_without_a_key_keeps_the_order_of_each_stream(cluster, table):
    schema = partitioned(pa.schema([("stream", pa.int64()), ("id", pa.int64())]))
    create_table(cluster.nodes[0], table, schema)
    # The small batches can be inlined in their records, and the large ones are parked.
    bounds = list(accumulate(([3] * 9 + [1100]) * 5, initial=0))

    def stream(number):
        sent = [
            pa.record_batch([[number] * (end - first), range(first, end)], schema=schema)
            for first, end in pairwise(bounds)
        ]
        write(cluster.nodes[number % 3], table, sent)

    with ThreadPoolExecutor() as pool:
        list(pool.map(stream, range(6)))
    found = [read(node, table).to_pylist() for node in cluster.nodes]
    assert found[0] == found[1] == found[2]
    for number in range(6):
        assert [each["id"] for each in found[0] if each["stream"] == number] == list(range(bounds[-1]))


@pytest.mark.parametrize("by", [pytest.param("id", marks=pytest.mark.slow), "part"], ids=["all shards", "one shard"])
def test_a_batch_above_16_mib_is_atomic(cluster, table, by):
    count = 2000
    columns = {"id": range(count), "part": [0] * count, "filler": [b"%10000d" % each for each in range(count)]}
    large = batch_of(columns, ["id", "part"], [by])
    node = cluster.followers()[0]
    write(node, table, large.slice(count - 1))
    assert reason_of(node, put(table, large, operation="insert")) == "duplicate_key"
    assert ids(node, table) == [count - 1]
    assert [each["rows"] for each in write(node, table, large)] == [count]
    assert read(cluster.leader(), table).equals(pa.table(large))
    drop_table(node, table)


def test_columns_of_all_types_are_split_and_merged(cluster, table):
    batch = all_types()
    batch = batch.set_column(0, "id", pa.array(range(0, 10_000 * batch.num_rows, 10_000)))
    create_table(cluster.nodes[0], table, partitioned(batch.schema, "id"), ["id"])
    write(cluster.nodes[1], table, batch, compression="zstd")
    assert read(cluster.nodes[2], table).equals(pa.table(batch))


def test_a_key_has_the_same_shard_in_every_representation(cluster, table):
    numbers = list(range(0, 100_000, 1000))
    words = [f"word {each}" for each in numbers]
    write(cluster.nodes[0], table, batch_of({"id": numbers, "word": words, "version": [0] * 100}, ["id", "word"]))
    representations = [
        (pa.array(numbers, pa.int32()), pa.array(words).dictionary_encode()),
        (pa.array(numbers).dictionary_encode(), pa.array(words, pa.large_string())),
        (pa.array(numbers, pa.uint64()), pa.array(words, pa.string_view())),
    ]
    for version, (node, (id_, word)) in enumerate(zip(cluster.nodes, representations, strict=True), start=1):
        write(node, table, pa.record_batch({"version": [version] * 100, "word": word, "id": id_}))
        assert read(node, table).to_pydict() == {"id": numbers, "word": words, "version": [version] * 100}
    doomed = pa.record_batch({"word": representations[0][1], "id": representations[0][0]})
    assert write(cluster.nodes[0], table, doomed, operation="delete")[0]["rows"] == 100


def test_a_null_column_adopts_a_type_in_all_shards(cluster, table):
    old = list(range(0, 100_000, 1000))
    write(cluster.nodes[0], table, batch_of({"id": old, "note": pa.nulls(100)}, ["id"]))
    write(cluster.nodes[1], table, pa.record_batch({"id": [-1], "note": ["first"]}))
    write(cluster.nodes[2], table, pa.record_batch({"id": [-2], "note": pa.nulls(1)}))
    for node in cluster.nodes:
        found = read(node, table)
        assert found.schema.field("note").type == pa.string()
        assert found.to_pydict() == {"id": [-2, -1, *old], "note": [None, "first"] + [None] * 100}
    assert partition_keys(cluster.nodes[0])[table] == ["id"]


def test_a_pin_keeps_the_state_of_all_shards(cluster, table):
    old = list(range(0, 100_000, 500))
    write(cluster.nodes[0], table, rows(old))
    index = act(cluster.nodes[1], "pin")["index"]
    write(cluster.nodes[2], table, keys(old[::2]), operation="delete")
    write(cluster.nodes[2], table, rows(range(1, 100_000, 500)))
    compact_fully(cluster, table, 300)
    for node in cluster.nodes:
        assert ids(node, table, as_of=index) == old
        assert ids(node, table, as_of=index, where="id = 1000") == [1000]
    act(cluster.nodes[0], "unpin", {"index": index})


@pytest.mark.parametrize("key", [["id"], []], ids=["keyed", "keyless"])
def test_the_endpoints_of_a_flight_return_one_state_in_row_order(cluster, table, key):
    # A table with fewer than 65,536 rows has one endpoint.
    count = 140_000
    schema = partitioned(pa.schema([("id", pa.int64())]), *key)
    create_table(cluster.nodes[0], table, schema, key)
    for number, node in enumerate(cluster.nodes):
        write(node, table, pa.record_batch([range(number, count, 3)], schema=schema))
    expected = ids(cluster.nodes[0], table)
    assert sorted(expected) == list(range(count))
    with connected(cluster.nodes[1]) as client:
        descriptor = flight.FlightDescriptor.for_command(json.dumps({"table": table, "endpoints": 4}))
        endpoints = client.get_flight_info(descriptor, TIMEOUT).endpoints
    write(cluster.nodes[0], table, pa.record_batch([[-1, count]], schema=schema))
    found = []
    for endpoint in endpoints:
        with connected(endpoint.locations[0].uri.decode()) as client:
            found += client.do_get(endpoint.ticket, TIMEOUT).read_all()["id"].to_pylist()
    assert len(endpoints) > 1
    assert found == expected


def test_a_table_is_altered_renamed_truncated_and_dropped(cluster, table):
    first, second, third = cluster.nodes
    numbers = list(range(0, 100_000, 500))
    write(first, table, batch_of({"id": numbers, "count": pa.array(numbers, pa.int32()), "old": numbers}, ["id"]))
    altered = pa.schema([("note", pa.string()), ("key", pa.int64()), ("count", pa.int64())])
    act(second, "alter_table", {"table": table, "schema": encoded(altered), "renamed": {"key": "id"}})
    renamed = f"{table}_renamed"
    act(third, "alter_table", {"table": table, "rename_to": renamed})
    assert partition_keys(first)[renamed] == ["key"] and table not in partition_keys(first)
    assert read(first, renamed).schema.metadata[PARTITION_BY] == b"key"
    write(first, renamed, pa.record_batch({"key": numbers[:100], "note": ["new"] * 100}))
    expected = {"note": ["new"] * 100 + [None] * 100, "key": numbers, "count": [None] * 100 + numbers[100:]}
    for node in cluster.nodes:
        assert read(node, renamed).to_pydict() == expected

    assert act(second, "truncate_table", {"table": renamed})["rows"] == 200
    write(third, renamed, pa.record_batch({"key": [500], "count": [1]}), operation="insert")
    assert read(first, renamed)["key"].to_pylist() == [500]
    assert partition_keys(first)[renamed] == ["key"]

    drop_table(second, renamed)
    write(third, renamed, events(0, 1))
    assert ids(first, renamed) == [0]
    assert partition_keys(first)[renamed] is None


def test_widening_the_partition_column_keeps_its_rows_reachable(cluster, table):
    node = cluster.nodes[0]
    numbers = list(range(-50_000, 50_000, 1000))
    narrow = batch_of({"id": pa.array(numbers, pa.int32())}, ["id"])
    write(node, table, narrow)
    write(node, f"{table}_ordinary", narrow.replace_schema_metadata({"marble.primary_key": "id"}))

    def widen(name):
        act(node, "alter_table", {"table": name, "schema": encoded(pa.schema([("id", pa.int64())]))})
        return read(node, name).schema.field("id").type

    assert widen(table) == widen(f"{table}_ordinary") == pa.int64()
    assert ids(node, table, where="id = -7000") == [-7000]
    write(node, table, pa.record_batch({"id": numbers}))
    assert ids(node, table) == numbers


@pytest.mark.parametrize("name", ["truncate_table", "drop_table"])
def test_a_stream_does_not_outlive_its_table(cluster, table, name):
    node = cluster.followers()[0]
    with connected(node) as client, pytest.raises(KeyError, match=r"batch 1 \(counted from 0\)"):
        writer, results = client.do_put(flight.FlightDescriptor.for_path(table), KEYED, TIMEOUT)
        with writer:
            writer.write_batch(rows(range(100)))
            assert results.read() is not None
            act(node, name, {"table": table})
            writer.write_batch(rows(range(100)))
    left = [each["rows"] for each in act(node, "tables")["tables"] if each["name"] == table]
    assert left == ([0] if name == "truncate_table" else [])


def test_the_change_feed_has_each_batch_at_its_index(cluster, table):
    numbers = list(range(0, 100_000, 500))
    (upsert,) = write(cluster.nodes[0], table, rows(numbers))
    (delete,) = write(cluster.nodes[1], table, keys(numbers[:50]), operation="delete")
    assert reason_of(cluster.nodes[2], put(table, rows(numbers), operation="insert")) == "duplicate_key"
    (insert,) = write(cluster.nodes[2], table, rows(numbers[:20]), operation="insert")
    expected = [
        *((upsert["index"], "upsert", key) for key in numbers),
        *((delete["index"], "delete", key) for key in numbers[:50]),
        *((insert["index"], "insert", key) for key in numbers[:20]),
    ]

    def changes(node, after):
        with connected(node) as client:
            ticket = flight.Ticket(json.dumps({"changes": table, "after": after, "follow": False}))
            found = client.do_get(ticket, TIMEOUT).read_all().to_pylist()
        assert [each["_index"] for each in found] == sorted(each["_index"] for each in found)
        return sorted((each["_index"], each["_operation"], each["id"]) for each in found)

    for node in cluster.nodes:
        assert changes(node, 0) == expected
        assert changes(node, upsert["index"]) == expected[200:]


def test_rows_in_runs_and_scattered_rows_are_merged_in_key_order(make_cluster):
    node = make_cluster(size=1).nodes[0]
    scattered = random.Random(1).sample(range(10_000, 10**9), 5_000)
    wanted = [-(2**63), *range(-3_000, 3_000), *scattered, *range(2**63 - 200, 2**63)]
    write(node, "merged", batch_of({"id": wanted}, ["id"]))
    deleted = range(-2_000, 2_000, 7)
    write(node, "merged", batch_of({"id": deleted}, ["id"]), operation="delete")
    expected = sorted(set(wanted) - set(deleted))
    assert ids(node, "merged") == expected
    assert ids(node, "merged", order="-key") == expected[::-1]


def one_value_in_all_rows(row_count, byte_count):
    run = pa.RunEndEncodedArray.from_arrays(pa.array([row_count], pa.int32()), pa.array(["z" * byte_count]))
    return batch_of({"id": range(row_count), "text": run}, ["id"])


def test_a_value_that_rows_share_is_logged_once_per_shard(make_cluster):
    node = make_cluster(size=1).nodes[0]
    write(node, "shared", one_value_in_all_rows(48, 2 << 20))
    # 48 consecutive keys fall into at most six shards.
    assert max(read_system(node, "log")["bytes"].to_pylist()) < 7 * (2 << 20)
    assert ids(node, "shared", columns=["id"]) == list(range(48))


def test_a_batch_that_its_shared_values_would_inflate_is_refused(make_cluster):
    node = make_cluster(size=1, flags=["--max-message-bytes", str(32 << 20)]).nodes[0]
    with pytest.raises(REFUSED, match="values that its rows share"):
        write(node, "shared", one_value_in_all_rows(1000, 12 << 20))
    write(node, "shared", one_value_in_all_rows(1, 12 << 20))
    assert ids(node, "shared", columns=["id"]) == [0]


def test_the_parts_of_a_large_ordinary_batch_do_not_repeat_a_shared_value_for_each_row(make_cluster):
    node = make_cluster(size=1).nodes[0]
    batch = one_value_in_all_rows(100, 3 << 20).append_column("filler", pa.array(["f" * (200 << 10)] * 100))
    write(node, "parts", batch.replace_schema_metadata({"marble.primary_key": "id"}))
    parts = [each for each in read_system(node, "log").to_pylist() if each["table"] == "parts" and each["rows"]]
    assert 1 < len(parts) < 50
    assert ids(node, "parts", columns=["id"]) == list(range(100))


# Failures and operations


def fill(node, first, count):
    """Writes `count` batches of the table `rows`, and returns the number of the next."""
    write(node, "rows", [batches.rows_of(0, number) for number in range(first, first + count)], operation="insert")
    return first + count


def start(make_cluster, **settings):
    """A cluster with the partitioned table `rows` for numbered batches."""
    cluster = make_cluster(**{"flags": SNAPSHOTS, **settings})
    create_table(cluster.nodes[0], "rows", partitioned(batches.SCHEMA, *batches.KEY), batches.KEY)
    return cluster


def assert_batches(nodes, count):
    for node in nodes:
        found = read(node, "rows")
        assert batches.violations(found, {0: count}) == []
        assert found.num_rows == count * batches.ROWS


def fill_until_trimmed(nodes, count):
    """Writes until the nodes have discarded all that their shards' logs have now. Returns the batch count."""
    ends = [max(each) for each in zip(*([s["commit_index"] for s in shards_of(node)] for node in nodes), strict=True)]
    count = fill(nodes[0], count, 2)

    def is_trimmed():
        # The root's log must be trimmed first.
        write(nodes[0], "filler", [events(0, 1).cast(keyed(EVENTS, "id"))] * 3)
        shards = (group for node in nodes for group in status_of(node, 30)["groups"][1:])
        return all(shard["first_index"] > ends[shard["shard"]] + 1 for shard in shards)

    wait_until(is_trimmed, 90, "the shards' logs are trimmed")
    return count


@contextlib.contextmanager
def checked_writes(cluster):
    """Writes and checks batches on all nodes. Yields a function that waits for each client's progress."""
    workload = batches.BatchWorkload("rows", lambda: list(cluster.nodes), seed=1, timeout=3)

    def wait_for_progress():
        goals = [(client, client.count + 2) for client in workload.clients]
        wait_until(lambda: workload.problems or all(each.count >= goal for each, goal in goals), 60, "clients resume")
        assert workload.problems == []

    workload.start()
    try:
        wait_for_progress()
        yield wait_for_progress
        wait_for_progress()
    finally:
        workload.stop()
    assert workload.finish(60) == []


def promote(node):
    wait_until(lambda: command(node, "promote", node.number).returncode == 0, 60, f"node {node.number} votes")


def wait_for_replicas(cluster):
    expected = [[node.number for node in cluster.nodes]] * SHARDS

    def have_followed():
        return all([sorted(each["replicas"]) for each in shards_of(node)] == expected for node in cluster.nodes)

    wait_until(have_followed, 60, "all shards have the root's members")


def test_the_checker_of_batches_finds_each_kind_of_violation():
    def check(*parts, acknowledged=2):
        return [each.partition(":")[0] for each in batches.violations(pa.Table.from_batches(parts), {0: acknowledged})]

    first, second, third = (batches.rows_of(0, number) for number in range(3))
    assert check(first, second) == check(first, second, third) == []
    assert check(first, second, third.slice(1)) == ["partial batch"]
    assert check(first, second, second.slice(0, 1)) == ["duplicate batch"]
    assert check(first) == check(first, third, acknowledged=1) == ["missing batches"]


def test_leaders_are_spread_evenly_and_return_after_a_failure(make_cluster):
    cluster = start(make_cluster)
    assert wait_balanced(cluster) == {1: 4, 2: 4, 3: 4}
    gone = cluster.leader()
    with checked_writes(cluster) as wait_for_progress:
        gone.kill()
        assert sorted(wait_balanced(cluster).values()) == [6, 6]
        wait_for_progress()
        gone.start()
        assert wait_balanced(cluster) == {1: 4, 2: 4, 3: 4}


@pytest.mark.parametrize("moment", ["before", pytest.param("after", marks=pytest.mark.slow)])
def test_the_first_partitioned_table_needs_only_a_majority(make_cluster, moment):
    cluster = make_cluster(flags=FAST)
    cluster.wait_applied()
    gone, kept = cluster.leader(), cluster.followers()
    if moment == "before":
        gone.kill()
    create_table(cluster.leader(), "rows", partitioned(batches.SCHEMA, *batches.KEY), batches.KEY)
    gone.kill()
    wait_balanced(cluster)
    count = fill(kept[0], 0, 3)
    gone.start()
    assert wait_balanced(cluster) == {1: 4, 2: 4, 3: 4}
    assert_batches(cluster.nodes, count)


def test_a_promoted_node_counts_in_every_shard_at_once_and_former_members_leave_all_shards(make_cluster):
    cluster = start(make_cluster, size=2, flags=[*SNAPSHOTS, "--shard-replicas", "5"])
    count = fill(cluster.nodes[0], 0, 3)
    promote(cluster.add())
    cluster.nodes[0].kill()
    assert wait_balanced(cluster) == {2: 6, 3: 6}
    count = fill(cluster.nodes[2], count, 3)
    assert_batches(cluster.nodes[1:], count)

    replace(cluster, cluster.nodes[0], cluster.add())
    wait_for_replicas(cluster)
    gone = cluster.nodes[0]
    marble("members", "remove", gone.number, "--endpoint", cluster.nodes[-1].endpoint)
    assert gone.process.wait(30) == 1
    cluster.nodes.remove(gone)
    wait_for_replicas(cluster)
    assert_batches(cluster.nodes, fill(cluster.nodes[-1], count, 3))


@pytest.mark.slow
def test_batches_are_whole_and_written_once_while_nodes_are_killed_and_frozen(make_cluster):
    cluster = start(make_cluster)
    with checked_writes(cluster) as wait_for_progress:
        for node in (cluster.followers()[0], cluster.leader()):
            node.kill()
            wait_for_progress()
            node.start()
        frozen = cluster.leader()
        terms = [each["term"] for each in status_of(frozen)["groups"]]
        frozen.pause()
        other = next(node for node in cluster.nodes if node is not frozen)
        wait_until(lambda: status_of(other)["groups"][0]["term"] > terms[0], 60, "the root has an election")
        frozen.resume()
        wait_for_progress()
        cluster.stop()
        cluster.start()


@pytest.mark.parametrize("stop_count", [1, pytest.param(2, marks=pytest.mark.slow)], ids=["leader", "also a follower"])
def test_a_graceful_stop_fails_no_write_on_other_nodes(make_cluster, stop_count):
    cluster = start(make_cluster, flags=[])
    count = 0
    for choose in (cluster.leader, lambda: cluster.followers()[0])[:stop_count]:
        wait_balanced(cluster)
        stopping = choose()
        gateway = next(node for node in cluster.nodes if node is not stopping)
        with connected(gateway) as client:
            writer, results = client.do_put(flight.FlightDescriptor.for_path("rows"), batches.SCHEMA, TIMEOUT)
            with writer:
                first, rounds_after_exit = count, 0
                while rounds_after_exit < 2:
                    for number in range(count, count + 4):
                        writer.write_with_metadata(batches.rows_of(0, number), b'{"operation": "insert"}')
                    if count == first + 4:
                        stopping.process.signal(signal.SIGTERM)
                    assert all(results.read() is not None for _ in range(4))
                    count += 4
                    rounds_after_exit += not stopping.running
        assert stopping.process.wait() == 0
        stopping.start()
    assert_batches(cluster.nodes, count)


def test_logs_shrink_and_nodes_catch_up_and_restart_from_snapshots_and_files(make_cluster):
    cluster = start(make_cluster)
    count = fill(cluster.nodes[0], 0, 20)
    compact_fully(cluster, "rows", count * batches.ROWS)
    away = cluster.followers()[0]
    away.kill()
    others = [node for node in cluster.nodes if node is not away]
    wait_balanced(cluster)
    count = fill_until_trimmed(others, fill(others[0], count, 5))
    away.start()
    assert_batches([away], count)

    # Every shard now needs the node that caught up for its quorum.
    others[0].kill()
    wait_balanced(cluster)
    count = fill(away, count, 5)
    cluster.stop()
    cluster.start()
    assert_batches(cluster.nodes, count)
    assert "rows" in read_system(away, "sstables")["table"].to_pylist()
    assert reason_of(away, put("rows", batches.rows_of(0, 3), operation="insert")) == "duplicate_key"
    assert_batches([away], fill(away, count, 1))


def test_a_backup_and_the_archive_restore_partitioned_tables(make_cluster, tmp_path):
    cluster = start(make_cluster, size=1, cluster_id="old")
    (node,) = cluster.nodes
    directory, at_node = tmp_path / "backups", ["--endpoint", node.endpoint]
    compact_fully(cluster, "rows", fill(node, 0, 5) * batches.ROWS)
    fill(node, 5, 5)
    marble("backup", directory, *at_node)

    def restore(name, *flags):
        restored = make_cluster(start=False, size=1, cluster_id=name)
        marble("restore", directory, "--data-dir", restored.nodes[0].data_directory, "--cluster-id", name, *flags)
        return restored.start().nodes[0]

    from_backup = restore("from-backup")
    archive = Process([binary("marble"), "archive", directory, *at_node, "--every", "1"], tmp_path / "archive.log")
    try:
        fill(node, 10, 5)
        write(node, "later", rows(range(100)))
        index = status_of(node)["groups"][0]["commit_index"]
        fill(node, 15, 5)
        wait_until(lambda: last_archived(directory) > index, 30, "the entries are archived")
        assert archive.terminate() == 0, archive.output()
    finally:
        archive.kill()
    assert "can be restored" in marble("verify", directory).stdout
    from_archive = restore("from-archive", "--at-index", index)
    assert partition_keys(from_archive) == {"rows": batches.KEY, "later": ["id"]}
    assert ids(from_archive, "later") == list(range(100))
    for restored, count in ((from_backup, 10), (from_archive, 15)):
        assert_batches([restored], count)
        assert reason_of(restored, put("rows", batches.rows_of(0, 3), operation="insert")) == "duplicate_key"
        assert_batches([restored], fill(restored, count, 2))
        assert sum(each["rows"] for each in shards_of(restored)) >= count * batches.ROWS


@pytest.mark.slow
def test_a_witness_keeps_the_shards_available_without_one_data_node(make_cluster):
    cluster = start(make_cluster, size=2)
    witness = cluster.add(flags=["--witness"])
    promote(witness)
    wait_for_replicas(cluster)
    assert wait_balanced(cluster) == {1: 6, 2: 6}
    count = fill(witness, 0, 5)
    away, kept = cluster.nodes[:2]
    away.kill()
    assert wait_balanced(cluster) == {kept.number: SHARDS}
    count = fill(witness, fill(kept, count, 60), 5)

    # Of the running nodes, only the witness has the latest batches.
    kept.kill()
    away.start()
    assert wait_balanced(cluster) == {away.number: SHARDS}
    count = fill(away, count, 5)
    kept.start()
    assert_batches(cluster.nodes, count)
    assert not (witness.data_directory / "tables").exists()


@pytest.mark.slow
@pytest.mark.parametrize(("replicas", "wait_placed"), [(5, wait_for_replicas), (3, wait_settled)])
def test_members_are_added_replaced_and_removed_under_writes(make_cluster, replicas, wait_placed):
    cluster = start(make_cluster, flags=[*SNAPSHOTS, "--shard-replicas", str(replicas)])
    with checked_writes(cluster) as wait_for_progress:
        promote(cluster.add())
        assert wait_balanced(cluster) == {1: 3, 2: 3, 3: 3, 4: 3}
        gone = cluster.nodes[0]
        gone.kill()
        replace(cluster, gone, cluster.add())
        wait_placed(cluster)
        try:
            while len(cluster.nodes) > 1:
                wait_for_progress()
                gone = cluster.nodes[0]
                removed = command(cluster.nodes[-1], "remove", gone.number)
                assert removed.returncode == 0, removed.stderr
                assert gone.process.wait(30) == 1
                cluster.nodes.remove(gone)
        finally:
            gone.kill()
        wait_for_replicas(cluster)
        assert wait_balanced(cluster) == {5: SHARDS}


def test_a_cluster_is_recovered_from_one_of_three_disks(make_cluster):
    cluster = start(make_cluster)
    count = fill(cluster.nodes[1], 0, 70)
    cluster.wait_applied()
    cluster.stop()
    kept = cluster.nodes[0]
    cluster.nodes = [kept]
    recovered = recover(kept, "--yes")
    assert recovered.returncode == 0, recovered.stderr
    kept.start()
    assert_batches([kept], count)
    count = fill(kept, count, 5)
    cluster.last_number += 100
    promote(cluster.add())
    assert wait_balanced(cluster) == {1: 6, 104: 6}
    assert_batches(cluster.nodes, fill(cluster.nodes[1], count, 5))


@pytest.mark.slow
def test_a_single_node_rewrites_shard_snapshots_that_are_corrupt_or_missing(make_cluster):
    cluster = start(make_cluster, size=1)
    node = cluster.nodes[0]
    count = fill_until_trimmed([node], fill(node, 0, 5))
    node.kill()
    for file in (node.data_directory / "shards" / "3").iterdir():
        content = bytearray(file.read_bytes())
        content[len(content) // 2] ^= 255
        file.write_bytes(content)
    shutil.rmtree(node.data_directory / "shards" / "4")
    verify = [binary("marble"), "store", "verify", node.data_directory]
    damaged = subprocess.run(verify, capture_output=True, text=True, timeout=60, check=False)
    assert damaged.returncode == 1
    assert "shard 3" in damaged.stdout
    node.start()
    wait_until(node.is_serving, 30, "the node serves")
    assert_batches([node], fill(node, count, 5))
    assert "are intact" in marble(*verify[1:]).stdout


@pytest.mark.slow
def test_a_cluster_is_recovered_from_a_disk_without_shard_snapshots(make_cluster):
    cluster = start(make_cluster)
    count = fill_until_trimmed(cluster.nodes, fill(cluster.nodes[0], 0, 5))
    cluster.wait_applied()
    cluster.stop()
    kept = cluster.nodes[0]
    cluster.nodes = [kept]
    shutil.rmtree(kept.data_directory / "shards")
    recovered = recover(kept, "--yes")
    assert recovered.returncode == 0, recovered.stderr
    kept.start()
    wait_until(kept.is_serving, 30, "the node serves")
    assert_batches([kept], fill(kept, count, 5))
