"""Reads of partitioned tables whose shards are on subsets of the nodes."""

import itertools
import json
import random
import threading
from concurrent.futures import ThreadPoolExecutor

import pyarrow as pa
import pytest
from data import EVENTS, all_types, by_id, events, events_with_ids
from pyarrow import flight
from rig import placement
from rig.client import TIMEOUT, act, connected, keyed, read, read_system, status_of, write
from rig.processes import wait_until
from rig.reasons import get, reason_of
from rig.shards import partitioned

KEYED = partitioned(keyed(EVENTS, "id"))
UNKEYED = partitioned(EVENTS)
ROWS = 6000


def ids(node, table, **scan):
    return read(node, table, **scan)["id"].to_pylist()


def summary(node, table, **scan):
    with connected(node) as client:
        *_, last = client.do_get(flight.Ticket(json.dumps({"table": table, **scan})), TIMEOUT)
    return json.loads(last.app_metadata.to_pybytes())


def info(node, table, **scan):
    with connected(node) as client:
        return client.get_flight_info(flight.FlightDescriptor.for_command(json.dumps({"table": table, **scan})), TIMEOUT)


def fetch(node, endpoint):
    with connected(node) as client:
        return client.do_get(endpoint.ticket, TIMEOUT).read_all()


def pinned(node):
    return read_system(node, "pins")["index"].to_pylist()


def fill(node):
    """Writes the table `keyed` in random order, and the table `unkeyed` on 20 streams, which go to different shards."""
    shuffled = random.Random(1).sample(range(ROWS), ROWS)
    write(node, "keyed", [events_with_ids(shuffled[at : at + 1000]).cast(KEYED) for at in range(0, ROWS, 1000)])
    for first in range(0, 2000, 100):
        write(node, "unkeyed", [events(first, 50).cast(UNKEYED), events(first + 50, 50).cast(UNKEYED)])


@pytest.fixture(scope="module")
def nodes(spread_cluster):
    fill(spread_cluster.nodes[0])
    spread_cluster.wait_applied()
    for node in spread_cluster.nodes:
        placement.wait_placed(node)
    return spread_cluster.nodes


@pytest.fixture(scope="module")
def shard_map(nodes):
    return placement.ShardMap.of(nodes[0], "keyed")


@pytest.mark.parametrize("consistency", ["linearizable", "stale"])
def test_every_node_returns_all_rows_in_key_order(nodes, consistency):
    expected = pa.Table.from_batches([events(0, ROWS)])
    for node in nodes:
        assert read(node, "keyed", consistency=consistency).equals(expected)
        assert by_id(read(node, "keyed", order="none", consistency=consistency)).equals(expected)


@pytest.mark.parametrize(
    ("scan", "expected"),
    [
        ({"order": "-key"}, range(ROWS - 1, -1, -1)),
        ({"limit": 0}, []),
        ({"limit": 7}, range(7)),
        ({"offset": 4000, "limit": 1500}, range(4000, 5500)),
        ({"offset": ROWS - 2}, [ROWS - 2, ROWS - 1]),
        ({"offset": 2**63 - 1, "limit": 2**63 - 1}, []),
        ({"order": "-key", "offset": 10, "limit": 3}, [ROWS - 11, ROWS - 12, ROWS - 13]),
        ({"where": "id >= ? and id < 3000", "params": [2900], "offset": 5}, range(2905, 3000)),
        ({"where": "id in (5, 900, 1801, 2702, 3603, 4504, 9999)"}, [5, 900, 1801, 2702, 3603, 4504]),
    ],
)
def test_conditions_and_pages_are_the_same_on_every_node(nodes, scan, expected):
    for node in nodes:
        assert ids(node, "keyed", **scan) == list(expected)


def test_rows_are_merged_by_a_key_that_is_not_returned(nodes):
    for node in nodes:
        found = read(node, "keyed", columns=["value", "name"], offset=100, limit=2000)
        assert found.equals(pa.Table.from_batches([events(100, 2000)]).select(["value", "name"]))


def test_all_column_types_are_merged(nodes):
    rows = all_types()
    rows = rows.set_column(0, "id", pa.array(range(0, rows.num_rows * 8, 8), pa.int64()))
    write(nodes[0], "types", rows.replace_schema_metadata(partitioned(keyed(rows.schema, "id")).metadata))
    write(nodes[0], "ordinary_types", rows.replace_schema_metadata(keyed(rows.schema, "id").metadata))
    # Unlike the values, their text is equal for NaN too.
    expected = str(read(nodes[0], "ordinary_types", order="-key").to_pydict())
    for node in nodes:
        assert str(read(node, "types", order="-key").to_pydict()) == expected


def test_files_and_memory_are_merged_by_a_composite_key(nodes):
    """Each node sends several batches, because the table exceeds the size of a message many times."""
    schema = pa.schema([("filler", pa.utf8()), ("id", pa.int64()), ("tenant", pa.utf8())])
    schema = partitioned(keyed(schema, "tenant", "id"), "tenant")
    keys = [(f"a tenant with a long name {each % 97}", each) for each in range(12_000)]
    for part in (keys[:9000], keys[6000:]):
        tenants, numbers = zip(*part, strict=True)
        write(nodes[1], "wide", pa.record_batch([["x" * 2000] * len(part), numbers, tenants], schema=schema))
        if len(part) == 9000:
            act(nodes[1], "compact", {"table": "wide"})
    expected = [number for _, number in sorted(keys)]
    assert ids(nodes[-2], "wide") == expected
    assert ids(nodes[-1], "wide", order="-key", offset=5000) == expected[::-1][5000:]
    for node in nodes:
        assert ids(node, "wide", where="tenant = ?", params=[keys[3][0]]) == list(range(3, 12_000, 97))


def test_an_unordered_page_has_the_requested_number_of_distinct_rows(nodes):
    for node in nodes:
        assert len(set(ids(node, "keyed", order="none", offset=100, limit=3000))) == 3000


def test_every_node_looks_up_the_keys_of_every_shard(nodes, shard_map):
    for node, shard in itertools.product(nodes, range(shard_map.shard_count)):
        (key,) = shard_map.keys(shard)
        assert ids(node, "keyed", where="id = ?", params=[key]) == [key]


def test_a_lookup_sees_the_write_before_it_on_any_node(nodes):
    for round_, (writer, reader) in enumerate(itertools.product(nodes, nodes)):
        write(writer, "recent", events(round_ * 8, 1).cast(KEYED))
        assert ids(reader, "recent", where=f"id = {round_ * 8}") == [round_ * 8]
        assert read(reader, "recent").num_rows == round_ + 1


def test_a_table_without_a_key_has_one_order_on_all_nodes(nodes):
    whole = ids(nodes[0], "unkeyed")
    assert sorted(whole) == list(range(2000))
    for first in range(0, 2000, 100):
        assert [each for each in whole if first <= each < first + 100] == list(range(first, first + 100))
    for node in nodes:
        assert ids(node, "unkeyed") == whole
        assert ids(node, "unkeyed", offset=450, limit=1111) == whole[450:1561]
        assert ids(node, "unkeyed", order="none", offset=1990) == whole[1990:]
        assert ids(node, "unkeyed", where="id >= 700", offset=50, limit=900) == [i for i in whole if i >= 700][50:950]


def test_the_summary_adds_up_the_shards(nodes):
    for node in nodes:
        found = summary(node, "keyed", where="value < 100")
        assert (found["rows"], found["rows_scanned"]) == (sum(i % 11 != 0 for i in range(400)), ROWS)
        explained = summary(node, "keyed", explain=True)
        assert (explained["rows"], explained["rows_scanned"]) == (0, ROWS)
        assert summary(node, "unkeyed", explain=True)["rows_scanned"] == 2000


def test_counts_include_all_shards(nodes):
    for node in nodes:
        assert info(node, "keyed").total_records == ROWS
        assert info(node, "keyed", offset=ROWS - 5).total_records == 5
        assert info(node, "keyed", where="id > 5").total_records == -1
        with connected(node) as client:
            listed = {each.descriptor.path[0]: each.total_records for each in client.list_flights()}
        assert (listed[b"keyed"], listed[b"unkeyed"]) == (ROWS, 2000)
        assert {each["name"]: each["rows"] for each in act(node, "tables")["tables"]}["keyed"] == ROWS
        assert ("keyed", ROWS) in zip(*read_system(node, "tables").select([0, 2]).to_pydict().values(), strict=True)


def test_a_listing_survives_concurrent_renames(nodes):
    write(nodes[0], "moving_0", events(0, 500).replace_schema_metadata(KEYED.metadata))

    def rename():
        for number in range(20):
            act(nodes[0], "alter_table", {"table": f"moving_{number}", "rename_to": f"moving_{number + 1}"})

    with ThreadPoolExecutor(1) as pool, connected(nodes[1]) as client:
        renames = pool.submit(rename)
        while not renames.done():
            assert [each.total_records for each in client.list_flights(b"moving_", TIMEOUT)] in ([500], [-1])
        renames.result()
        listed = [(each.descriptor.path, each.total_records) for each in client.list_flights(b"moving_", TIMEOUT)]
        assert listed == [([b"moving_20"], 500)]
    act(nodes[0], "drop_table", {"table": "moving_20"})


def test_tickets_select_shards(nodes, shard_map):
    count = shard_map.shard_count
    for shards in [0], [1, 4, count - 1]:
        expected = [key for key in range(ROWS) if shard_map.shard(key) in shards]
        for node in nodes:
            assert ids(node, "keyed", shards=shards, shard_count=count) == expected
            assert info(node, "keyed", shards=shards, shard_count=count).total_records == len(expected)


def test_errors_are_the_same_wherever_the_shards_are(nodes):
    for node in nodes:
        for scan in ({}, {"where": "id = 1"}):
            with pytest.raises(pa.ArrowInvalid, match='no column "absent"'):
                read(node, "keyed", columns=["absent"], **scan)
        assert reason_of(node, get(table="unkeyed", order="key")) == "no_primary_key"
        assert reason_of(node, get(table="keyed", as_of=1)) == "pin_not_found"


def test_malformed_requests_between_nodes_are_refused(nodes):
    as_peer = flight.FlightCallOptions(timeout=60, headers=[(b"marble-shard-read", b"1")])
    with connected(nodes[0]) as client:
        for ticket in (b"", b'{"table": "keyed"}', bytes([9]) + bytes(15), bytes([2]) + bytes(15)):
            with pytest.raises(pa.ArrowInvalid, match="malformed"):
                client.do_get(flight.Ticket(ticket), as_peer).read_all()
    with pytest.raises(pa.ArrowInvalid, match="malformed"):
        act(nodes[0], "marble.open_cut", {"cut": -1})
    with pytest.raises(flight.FlightUnavailableError, match="has expired"):
        act(nodes[0], "marble.fix_cut", {"cut": 1, "index": 1})


def test_a_pinned_snapshot_is_read_on_every_node(nodes):
    write(nodes[0], "pinned", events(0, 500).cast(KEYED))
    index = act(nodes[0], "pin")["index"]
    write(nodes[0], "pinned", events(500, 500).cast(KEYED))
    for node in nodes:
        assert ids(node, "pinned", as_of=index) == list(range(500))
        assert ids(node, "pinned", as_of=index, where="id = 700") == []
        assert info(node, "pinned", as_of=index).total_records == 500
    act(nodes[0], "unpin", {"index": index})


def test_a_flight_has_an_endpoint_per_shard_at_its_replicas(spread_cluster, nodes, shard_map):
    write(nodes[0], "divided", events(0, 1000).cast(KEYED))
    found = info(nodes[-2], "divided", endpoints=256)
    write(nodes[0], "divided", events(1000, 1000).cast(KEYED))
    # Each node registers the pin when it applies the entry.
    spread_cluster.wait_applied()
    assert (len(found.endpoints), found.total_records, found.ordered) == (shard_map.shard_count, 1000, False)
    tickets = [json.loads(each.ticket.ticket) for each in found.endpoints]
    rows = []
    for endpoint, ticket, node in zip(found.endpoints, tickets, itertools.cycle(nodes)):
        (shard,) = ticket["shards"]
        replicas = placement.replicas_of(spread_cluster, shard)
        assert {each.uri.decode().split("://")[1] for each in endpoint.locations} == {r.endpoint for r in replicas}
        assert ticket["as_of"] in pinned(node)
        rows += fetch(node, endpoint)["id"].to_pylist()
    assert sorted(rows) == list(range(1000))
    wait_until(lambda: tickets[0]["as_of"] not in pinned(nodes[0]), 30, "the pin is released")


def test_a_flight_groups_shards_and_omits_those_that_are_not_needed(nodes, shard_map):
    grouped = info(nodes[-1], "keyed", endpoints=3)
    assert len(grouped.endpoints) == 3
    assert sorted(key for each in grouped.endpoints for key in fetch(nodes[1], each)["id"].to_pylist()) == [*range(ROWS)]
    keys = [*shard_map.keys(0), *shard_map.keys(5)]
    pruned = info(nodes[-1], "keyed", endpoints=256, where="id in (?, ?)", params=keys)
    assert sorted(fetch(nodes[-3], each)["id"].to_pylist() for each in pruned.endpoints) == sorted([key] for key in keys)
    wait_until(lambda: not pinned(nodes[0]), 30, "the pins are released")
    for scan in ({"limit": 5}, {"offset": 5}, {"order": "key"}):
        assert len(info(nodes[-1], "keyed", endpoints=256, **scan).endpoints) == 1


def test_scans_see_whole_batches_during_writes(nodes):
    """Every batch gives all 200 rows one version, so a scan must return one version, and no earlier one than before."""
    schema = partitioned(keyed(pa.schema([("id", pa.int64()), ("version", pa.int64())]), "id"))
    done = threading.Event()

    def batch(version):
        return pa.record_batch([range(200), [version] * 200], schema=schema)

    def keep_writing():
        for first in itertools.takewhile(lambda _: not done.is_set(), itertools.count(1, 20)):
            write(nodes[first // 20 % len(nodes)], "versions", [batch(version) for version in range(first, first + 20)])

    write(nodes[0], "versions", batch(0))
    with ThreadPoolExecutor() as pool:
        writing = pool.submit(keep_writing)
        seen = [0]
        try:
            for node in itertools.cycle(nodes):
                versions = read(node, "versions")["version"].to_pylist()
                assert versions == [versions[0]] * 200
                assert versions[0] >= seen[-1]
                seen.append(versions[0])
                if len(set(seen)) > 10 or writing.done():
                    break
        finally:
            done.set()
        writing.result()


def test_reads_continue_without_a_holder_and_fail_only_for_a_lost_shard(make_cluster):
    cluster = make_cluster(flags=[*placement.FLAGS, "--shard-replicas", "2"])
    balance = placement.distribute(cluster, 5)
    *voters, fourth, fifth = cluster.nodes
    (other,) = next(set(each["replicas"]) for each in balance["shards"] if 5 in each["replicas"]) - {5}
    gateway = next(each for each in voters if each.number != other)
    fill(gateway)
    cluster.wait_applied()
    shard_map = placement.ShardMap.of(gateway, "keyed")
    keys = [shard_map.keys(shard)[0] for shard in range(shard_map.shard_count)]

    def check(**scan):
        assert ids(gateway, "keyed", **scan) == list(range(ROWS))
        assert [ids(gateway, "keyed", where=f"id = {key}", **scan) for key in keys] == [[key] for key in keys]

    fourth.pause()
    check()
    fourth.resume()
    # A read waits only briefly for a node that still counts as down.
    placement.wait_settled(cluster)
    fifth.kill()
    check()
    check(consistency="stale")
    with connected(gateway) as client:
        feed = client.do_get(flight.Ticket(json.dumps({"changes": "keyed", "after": 0, "follow": False})), TIMEOUT)
        assert sorted(feed.read_all()["id"].to_pylist()) == list(range(ROWS))

    # With the other replica of one of its shards gone too, the root still has a majority.
    placement.node_with_id(cluster, other).kill()
    cluster.leader()
    lost = [each["shard"] for each in balance["shards"] if set(each["replicas"]) == {5, other}]
    assert reason_of(gateway, get(table="keyed")) == "shard_unavailable"
    with pytest.raises(flight.FlightUnavailableError, match=rf"shards? {lost[0]}\b"):
        read(gateway, "keyed", where=f"id = {keys[lost[0]]}")
    left = [each for each in range(shard_map.shard_count) if each not in lost]
    found = ids(gateway, "keyed", shards=left, shard_count=shard_map.shard_count)
    assert found == [key for key in range(ROWS) if shard_map.shard(key) in left]
    assert info(gateway, "keyed").total_records == -1
    (table,) = (each for each in act(gateway, "tables")["tables"] if each["name"] == "keyed")
    assert (table["rows"], table["uncounted_shards"]) == (len(found), lost)

    for voter in voters:
        if voter is not gateway and voter.running:
            voter.kill()
    up = {node.number for node in placement.running(cluster)}
    left = [each["shard"] for each in balance["shards"] if up & set(each["replicas"])]
    found = ids(gateway, "keyed", shards=left, shard_count=shard_map.shard_count, consistency="stale")
    assert found == [key for key in range(ROWS) if shard_map.shard(key) in left]


@pytest.mark.slow
def test_a_pinned_snapshot_outlasts_moves_and_a_split(make_cluster):
    cluster = make_cluster(flags=[*placement.FLAGS, "--snapshot-distance", "10"])
    shard_count = placement.distribute(cluster, 4)["shard_count"]
    first = cluster.nodes[0]
    write(first, "moved", events(0, 500).cast(KEYED))
    index = act(first, "pin")["index"]
    # The new nodes start from a snapshot, which has no pins.
    write(first, "moved", [events(500 + each, 1).cast(KEYED) for each in range(100)])

    def are_trimmed():
        return all(status_of(node, 30)["groups"][0]["first_index"] > index for node in cluster.nodes)

    wait_until(are_trimmed, 60, "the pin has left the logs")
    *_, last = placement.join(cluster, 3)
    wait_until(lambda: placement.wait_settled(cluster)["shard_count"] > shard_count, 120, "the shards are split")
    assert index not in pinned(last)
    for node in cluster.nodes:
        assert ids(node, "moved", as_of=index) == list(range(500))
        assert ids(node, "moved") == list(range(600))
    endpoints = info(first, "moved", as_of=index, endpoints=256).endpoints
    assert len(endpoints) == shard_count
    found = [key for each in endpoints for key in fetch(each.locations[0].uri.decode(), each)["id"].to_pylist()]
    assert sorted(found) == list(range(500))
