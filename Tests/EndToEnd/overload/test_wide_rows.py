"""Replicas survive small writes that copy wide rows, although the proposer lacks those rows and so reserves nothing."""

import json
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pyarrow as pa
import pytest
from pyarrow import flight
from rig import placement
from rig.client import act, connected, read_system, write
from rig.cluster import Cluster
from rig.commits import last_index
from rig.memory_limits import GIB, limited, writable_parent
from rig.monitoring import lines, metrics_of, value
from rig.processes import wait_until
from rig.sql import sql

MIB = 1 << 20
COLUMNS = "(id bigint primary key, views bigint, body varchar)"
DAMAGE = "the disk has damaged rows in a temporary file"


def load(node, keys, byte_count):
    step = max(8 * MIB // byte_count, 1)
    for start in range(0, len(keys), step):
        own = keys[start : start + step]
        write(node, "documents", [pa.record_batch({"id": own, "views": [0] * len(own), "body": ["x" * byte_count] * len(own)})])


def buffered(node, place):
    return value(metrics_of(node), "memory_buffer_bytes", place=place)


def has_overflow_files(node):
    return buffered(node, "files") > 0 or "/overflow (deleted)" in Path(f"/proc/{node.process.pid}/maps").read_text()


def damage_overflow_files(node):
    """Changes a byte of a row in each overflow file, as a disk would in an evicted page. The files have no names."""
    with open(f"/proc/{node.process.pid}/mem", "r+b", buffering=0) as memory:
        for line in Path(f"/proc/{node.process.pid}/maps").read_text().splitlines():
            if line.endswith("/overflow (deleted)"):
                start = memory.seek(int(line.split("-")[0], 16))
                if (position := memory.read(4096).find(b"x" * 64)) >= 0:
                    memory.seek(start + position)
                    memory.write(b"y")


class Documents:
    """A distributed table whose rows are all in one shard, and a node that lacks this shard."""

    def __init__(self, cluster, count, byte_count, clauses=""):
        placement.distribute(cluster, 4)
        self.cluster, leader = cluster, cluster.leader()
        sql(leader, f"create table documents {COLUMNS} partitioned by (id) {clauses}")
        shards = placement.ShardMap.of(leader, "documents")
        shard = next(each for each in range(shards.shard_count) if leader not in placement.replicas_of(cluster, each))
        self.gateway, self.holders = leader, placement.replicas_of(cluster, shard)
        self.keys = shards.keys(shard, count)
        load(self.gateway, self.keys, byte_count)

    def merge(self, keys, views):
        write(self.gateway, "documents", [pa.record_batch({"id": keys, "views": views})], "merge", timeout=300)

    def check(self, query, expected, is_damaged=False):
        self.cluster.wait_applied(300)
        wait_until(lambda: not any(map(has_overflow_files, self.holders)), 300, "the temporary files are freed")
        assert [sql(each, query) for each in self.holders] == [[expected]] * 3
        # A node that restarts keeps its process, so only the log shows a false alarm.
        assert bool(lines(self.cluster, "node", DAMAGE)) == is_damaged


@pytest.fixture
def cluster(tmp_path):
    with limited(Cluster(tmp_path, 3, flags=placement.FLAGS), GIB) as watch:
        yield watch.cluster
        print("peaks in MiB:", [peak >> 20 for peak in watch.peaks.values()])


@pytest.mark.quick_cases("450")
@pytest.mark.parametrize("count", [450, 4096])
def test_a_merge_that_repeats_a_wide_row_overflows_to_files(cluster, count):
    documents = Documents(cluster, 1, MIB)
    documents.merge(documents.keys * count, range(count))
    documents.check("select views, length(body) from documents", (count - 1, MIB))
    assert len(lines(cluster, "node", "overflow to temporary files")) == 3


@pytest.mark.slow
def test_a_journal_has_every_row_of_a_merge_that_copies_over_a_gibibyte(cluster):
    documents = Documents(cluster, 1, MIB, "with (keep_changes = '1 hour')")
    # A journal refuses a merge by the mean size of its table's rows.
    load(documents.gateway, range(-1000, 0), 1)
    ticket = {"changes": "documents", "after": last_index(documents.gateway), "follow": False, "columns": ["views"], "commit_time": True}
    documents.merge(documents.keys * 1100, range(1100))
    documents.check("select max(views) from documents", (1099,))
    with connected(documents.holders[0]) as client:
        assert client.do_get(flight.Ticket(json.dumps(ticket))).read_all()["views"].to_pylist() == list(range(1100))


def test_merged_rows_leave_the_memory_although_their_batches_are_small(cluster):
    def stored_count(node):
        return sum(read_system(node, "sstables")["live_rows"].to_pylist())

    documents = Documents(cluster, 500, 100_000)
    act(documents.gateway, "compact", {"table": "documents"})
    wait_until(lambda: all(stored_count(each) == 500 for each in documents.holders), 60, "the rows are in files")
    for _ in range(4):
        documents.merge(documents.keys, [1] * 500)
    documents.check("select sum(views), min(length(body)) from documents", (500, 100_000))
    wait_until(lambda: all(stored_count(each) == 500 for each in documents.holders), 60, "the merged rows are in files")
    wait_until(lambda: all(buffered(each, "heap") < 100 * MIB for each in documents.holders), 60, "the history is within its limit")


@pytest.mark.slow
@pytest.mark.parametrize("operation", ["merge", "upsert"])
def test_replicas_copy_more_rows_than_they_have_memory(cluster, operation):
    count, width = 4000, 300_000
    documents = Documents(cluster, count, width)
    if operation == "merge":
        documents.merge(documents.keys, [1] * count)
    else:
        sql(documents.gateway, "alter table documents set (keep_changes = '1 hour')")
        rows = pa.record_batch({"id": documents.keys, "views": [1] * count, "body": [""] * count})
        write(documents.gateway, "documents", [rows], timeout=300)
    # This replica applies the write again when it starts.
    documents.holders[0].kill()
    documents.holders[0].start()
    documents.check("select count(*), sum(views) from documents", (count, count))
    last = sql(documents.holders[0], f"select length(body) from documents where id = {documents.keys[-1]}")
    assert last == [(width if operation == "merge" else 0,)]


@pytest.mark.slow
def test_damage_to_an_overflow_file_is_reported_and_never_stored(cluster):
    count = 600
    documents = Documents(cluster, count, MIB)
    replica = documents.holders[0]
    cluster.wait_applied(300)
    with ThreadPoolExecutor(1) as pool:
        merge = pool.submit(documents.merge, documents.keys, [1] * count)
        wait_until(lambda: buffered(replica, "files") > 100 * MIB, 120, "rows overflow")
        replica.pause()
        damage_overflow_files(replica)
        replica.resume()
        merge.result()
    wait_until(lambda: DAMAGE in replica.process.output(), 120, "the damage is reported")
    wait_until(lambda: replica.process.output().count("ready endpoint=") == 2, 300, "the replica has restarted")
    documents.check("select sum(views), count(*) filter (contains(body, 'y')) from documents", (count, 0), is_damaged=True)


@pytest.mark.slow
@pytest.mark.skipif(writable_parent() is None, reason="needs a control group, from which a node learns its free memory")
def test_a_replica_without_memory_and_temporary_files_waits(cluster):
    def is_waiting():
        return "fit neither in memory nor in a temporary file" in replica.process.output()

    count = 4000
    documents = Documents(cluster, count, 300_000)
    replica = documents.holders[0]
    cluster.wait_applied(300)
    # A folder with the files' name fails their creation, as a full disk does.
    obstacle = replica.data_directory / "overflow"
    obstacle.mkdir()
    documents.merge(documents.keys, [1] * count)
    wait_until(is_waiting, 120, "the replica waits")
    assert buffered(replica, "files") == 0
    assert "fit neither in memory" in act(replica, "health")["components"]["tables"].get("reason", "")
    for _ in "while it runs", "while it starts":
        assert replica.terminate(60) == 0
        replica.start(wait=False)
        wait_until(is_waiting, 120, "the replica waits again when it repeats the write")
    obstacle.rmdir()
    replica.wait_ready(300)
    documents.check("select count(*), sum(views) from documents", (count, count))
    assert act(replica, "health")["components"]["tables"]["healthy"]


@pytest.mark.slow
def test_a_compaction_passes_more_than_two_gibibytes_of_wide_rows_after_narrow_ones(tmp_path):
    def is_compacted():
        assert not lines(watch.cluster, "node", "failed to write table files")
        files = read_system(node, "sstables")
        return len(files["run"].unique()) == 1 and sum(files["live_rows"].to_pylist()) == 2264

    with limited(Cluster(tmp_path, 1), GIB) as watch:
        [node] = watch.cluster.nodes
        sql(node, f"create table documents {COLUMNS}")
        load(node, range(64), 1)
        load(node, range(64, 2264), MIB)
        act(node, "compact", {"table": "documents"}, timeout=300)
        wait_until(is_compacted, 300, "the table has one run")
        assert sql(node, "select length(body) from documents where id in (63, 64, 2263) order by id") == [(1,), (MIB,), (MIB,)]
