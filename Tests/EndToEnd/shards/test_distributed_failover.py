"""Long reads of a distributed table, while a node that supplies shards fails or isn't needed."""

import contextlib
import json
from concurrent.futures import ThreadPoolExecutor

import pyarrow as pa
import pytest
from pyarrow import flight
from rig import placement
from rig.client import TIMEOUT, act, connected, keyed, read, write
from rig.cluster import Cluster
from rig.processes import wait_until
from rig.shards import partitioned
from rig.sql import sql

COLUMNS = pa.schema([("filler", pa.utf8()), ("name", pa.utf8()), ("id", pa.int64())])
KEYED = partitioned(keyed(COLUMNS, "name", "id"))
#: A third of the rows is on other nodes, which is several times what flow control lets them send ahead.
ROWS = 24_000
FILLER = "x" * 3000


def rows(ids, schema):
    return pa.record_batch([[FILLER] * len(ids), [f"name {each % 7}" for each in ids], ids], schema=schema)


def sent_bytes(node):
    """What a node has returned to `do_get` calls."""
    metrics = act(node, "metrics")["metrics"]
    sent = (each for each in metrics if each["name"] == "flight_server_bytes_sent_total")
    return sum(each["value"] for each in sent if each["labels"]["method"] == "DoGet")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """Three nodes, of which each shard is on two."""
    with Cluster(tmp_path_factory.mktemp("failover"), flags=[*placement.FLAGS, "--shard-replicas", "2"]) as running:
        placement.distribute(running, 3)
        node = running.nodes[0]
        for first in range(0, ROWS, 1000):
            write(node, "keyed", rows(range(first, first + 1000), KEYED))
            write(node, "unkeyed", rows(range(first, first + 1000), partitioned(COLUMNS)))
            if first == ROWS // 2:
                act(node, "compact", {"table": "keyed"})
        placement.wait_placed(node)
        yield running


@contextlib.contextmanager
def killed(cluster, node):
    node.kill()
    try:
        yield
    finally:
        node.start()
        placement.wait_settled(cluster)


def test_a_limit_that_local_rows_satisfy_reads_no_other_node(cluster):
    gateway, *others = cluster.nodes
    before = [sent_bytes(node) for node in others]
    for statement in ("select * from keyed limit 10", "select * from unkeyed where id % 2 = 0 limit 10"):
        assert len(sql(gateway, statement)) == 10
    assert sql(gateway, "select count(*) from (select id from keyed limit 100)") == [(100,)]
    assert [sent_bytes(node) for node in others] == before
    assert len(set(sql(gateway, f"select id from keyed limit {ROWS - 1}"))) == ROWS - 1


@pytest.mark.parametrize(
    ("number", "rank", "scan_count"),
    [(1, 0, 2), pytest.param(2, 0, 5, marks=pytest.mark.slow), pytest.param(3, 1, 5, marks=pytest.mark.slow)],
    ids=["two scans", "the busier node", "the other node"],
)
def test_scans_continue_at_their_snapshot_on_another_replica(cluster, number, rank, scan_count):
    gateway, *others = cluster.nodes
    scans = [
        {"table": "keyed"},
        {"table": "unkeyed", "offset": 10, "limit": ROWS - 100},
        {"table": "keyed", "order": "-key", "columns": ["id", "filler"], "offset": 10, "limit": ROWS - 100},
        {"table": "keyed", "where": "name <> 'name 3'", "as_of": act(gateway, "pin")["index"]},
        {"table": "unkeyed", "where": "name <> 'name 3'", "order": "none"},
    ][:scan_count]
    expected = [read(gateway, **{**scan, "columns": ["id"]})["id"].to_pylist() for scan in scans]
    before = {node: sent_bytes(node) for node in others}
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(connected(gateway)) for _ in scans]
        readers = [c.do_get(flight.Ticket(json.dumps(scan)), TIMEOUT) for c, scan in zip(clients, scans, strict=True)]
        starts = [reader.read_chunk().data["id"].to_pylist() for reader in readers]
        later = range(ROWS * number, ROWS * number + 200)
        write(gateway, "keyed", rows(later, KEYED))
        write(gateway, "unkeyed", rows(later, COLUMNS))
        cluster.wait_applied()
        holders = sorted(others, key=lambda node: before[node] - sent_bytes(node))
        with killed(cluster, holders[rank]):
            found = [start + reader.read_all()["id"].to_pylist() for start, reader in zip(starts, readers, strict=True)]
    assert found[:4] == expected[:4]
    assert sorted(found[-1]) == sorted(expected[-1])


def test_a_query_that_has_returned_nothing_runs_again_without_the_failed_node(cluster):
    gateway, *others = cluster.nodes
    # The hash makes the query slower than the nodes that send its rows.
    statement = f"select count(distinct id), count(sha256(repeat(filler, 2))) from keyed where id < {ROWS}"
    before = {node: sent_bytes(node) for node in others}
    with ThreadPoolExecutor(1) as pool:
        result = pool.submit(sql, gateway, statement)
        holder = wait_until(lambda: next((n for n in others if sent_bytes(n) > before[n]), None), 60, "rows are sent")
        with killed(cluster, holder):
            assert result.result() == [(ROWS, ROWS)]
