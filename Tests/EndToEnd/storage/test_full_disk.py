"""A node whose disk is full still accepts the commands that free space."""

import contextlib
import errno
import json
import os
import shutil
import subprocess
from pathlib import Path

import pyarrow as pa
import pytest
from pyarrow import flight
from rig.client import TIMEOUT, act, connected, drop_table, keyed, read, read_system, write
from rig.processes import wait_until
from rig.sql import begin, sql

UNSHARE = ["unshare", "--map-root-user", "--mount"]
SCHEMA = keyed(pa.schema([("id", pa.int64()), ("value", pa.binary())]), "id")
ROWS = 500

pytestmark = pytest.mark.skipif(
    subprocess.run([*UNSHARE, "true"], check=False).returncode != 0,
    reason="needs a mount namespace for a small disk",
)


def rows(number):
    """5 MB."""
    ids = range(number * ROWS, (number + 1) * ROWS)
    return pa.table([ids, [os.urandom(10_000)] * ROWS], schema=SCHEMA)


def start_on_small_disks(make_cluster, size):
    """Each node has its own file system of 600 MB."""
    cluster = make_cluster(start=False, size=size)
    cluster.directory.mkdir()
    disk = cluster.directory / "disk"
    disk.mkdir()
    script = 'mount -t tmpfs -o size=600m tmpfs "$0" && exec "$@"'
    cluster.launcher = [*UNSHARE, "sh", "-c", script, disk]
    for node in cluster.nodes:
        node.data_directory = disk / "data"
    return cluster.start()


def disk_of(node):
    return Path(f"/proc/{node.process.pid}/root{node.data_directory.parent}")


def fill(node):
    """Another program takes all free space."""
    with open(disk_of(node) / "other", "ab", buffering=0) as file, pytest.raises(OSError) as full:
        # Allocating is quicker than writing, but a request that is too large gets nothing.
        with contextlib.suppress(OSError):
            os.posix_fallocate(file.fileno(), file.tell(), shutil.disk_usage(disk_of(node)).free - (1 << 20))
        while True:
            file.write(bytes(1 << 20))
    assert full.value.errno == errno.ENOSPC


def write_until_refused(node, table):
    """Returns how many batches were accepted."""
    for number in range(200):
        try:
            write(node, table, rows(number))
        except pa.ArrowException as refusal:
            assert "is full" in str(refusal)
            return number
    raise AssertionError("the disk accepts more than its size")


def write_until_in_doubt(leader, followers, table):
    """Returns how many batches were accepted. Another program takes whatever space the followers free."""
    for number in range(200):
        for node in followers:
            fill(node)
        try:
            write(leader, table, rows(number))
        except pa.ArrowException as failure:
            assert "may still take effect" in str(failure)
            return number
    raise AssertionError("the disks accept more than their size")


def wait_until_writable(node):
    def is_written():
        with contextlib.suppress(pa.ArrowException):
            return write(node, "after", rows(0))

    wait_until(is_written, 60, "writes are accepted again")


def drop(node):
    drop_table(node, "large")


def drop_in_transaction(node):
    sql(node, "drop table large", transaction=begin(node))


def truncate(node):
    act(node, "truncate_table", {"table": "large"})


def delete(node):
    write(node, "large", pa.table({"id": range(16 * ROWS)}), operation="delete")
    act(node, "compact", {"table": "large"})


def delete_by_sql(node):
    ticket = flight.Ticket(json.dumps({"sql": "delete from large where id >= 0"}))
    with connected(node) as client:
        client.do_get(ticket, TIMEOUT).read_all()
    act(node, "compact", {"table": "large"})


def slow(*values):
    return pytest.param(*values, marks=pytest.mark.slow)


@pytest.mark.quick_cases("delete")
@pytest.mark.parametrize("free", [slow(drop), slow(drop_in_transaction), truncate, delete])
def test_space_is_freed_on_a_disk_that_another_program_filled(make_cluster, free):
    (node,) = start_on_small_disks(make_cluster, 1).nodes
    write(node, "kept", rows(0))
    for number in range(16):
        write(node, "large", rows(number))
    wait_until(lambda: len(read_system(node, "sstables")), 60, "the table has a file")
    fill(node)
    count = max(write_until_refused(node, "kept"), 1)

    free(node)
    wait_until_writable(node)
    assert read(node, "kept", columns=["id"])["id"].to_pylist() == list(range(count * ROWS))
    assert (disk_of(node) / "data/reserve").stat().st_size > 0


@pytest.mark.parametrize(("size", "free"), [(2, delete_by_sql), *(slow(3, each) for each in (drop, drop_in_transaction, truncate, delete, delete_by_sql))])
def test_the_followers_disks_are_freed_while_a_write_is_in_doubt(make_cluster, size, free):
    cluster = start_on_small_disks(make_cluster, size)
    write(cluster.leader(), "kept", rows(0))
    for number in range(16):
        write(cluster.leader(), "large", rows(number))
    cluster.wait_applied()
    wait_until(lambda: all(len(read_system(each, "sstables")) for each in cluster.nodes), 60, "the table has a file")
    leader = cluster.leader()
    count = write_until_in_doubt(leader, cluster.followers(), "kept")

    free(leader)
    wait_until_writable(leader)
    assert read(leader, "kept", columns=["id"]).num_rows >= count * ROWS
    assert free in (drop, drop_in_transaction) or read(leader, "large").num_rows == 0


@pytest.mark.slow
def test_the_table_that_filled_the_disk_is_dropped(make_cluster):
    (node,) = start_on_small_disks(make_cluster, 1).nodes
    write(node, "kept", rows(0))
    assert write_until_refused(node, "large") > 16
    drop(node)
    wait_until_writable(node)
    assert read(node, "kept").num_rows == ROWS
    wait_until(lambda: not list(disk_of(node).glob("data/tables/*")), 30, "its files are removed")


def test_a_dropped_table_is_removed_if_only_the_snapshot_lacks_space(make_cluster):
    (node,) = start_on_small_disks(make_cluster, 1).nodes
    write(node, "kept", rows(0))
    for number in range(16):
        write(node, "large", rows(number))
    wait_until(lambda: len(read_system(node, "sstables")), 60, "the table has a file")
    # The snapshot keeps the file on the disk. The log's preallocated segments have room for the drop.
    index = act(node, "discard_log", {})["index"]
    wait_until(lambda: act(node, "discard_log", {"index": index})["discarded"], 60, "a snapshot names the file")
    fill(node)
    drop(node)
    wait_until(lambda: not list(disk_of(node).glob("data/tables/*")), 30, "its files are removed")
    wait_until_writable(node)
    assert read(node, "kept").num_rows == ROWS


@pytest.mark.slow
def test_rows_that_a_rollup_lacks_expire_on_a_full_disk(make_cluster):
    (node,) = start_on_small_disks(make_cluster, 1).nodes
    sql(node, "create table t (taken timestamptz) with (retention = '10 minutes', retention_column = 'taken')")
    sql(node, "create materialized view copied with (refresh_interval = '30 days') as from t")
    counts = "select date_trunc('second', taken) as start, count(*) as c from copied group by 1"
    sql(node, f"create materialized view v with (freeze_after = '1 second') as {counts}")
    sql(node, "insert into t values (now() - interval 585 seconds)")
    write(node, "large", rows(0))

    def is_expired():
        # The node frees some space by itself.
        fill(node)
        write_until_refused(node, "large")
        return sql(node, "from t") == []

    wait_until(is_expired, 60, "the late row expires")
    wait_until(lambda: "rows expire although a materialized view lacks" in node.process.output(), 60, "the leader warns")


@pytest.mark.slow
def test_rows_that_the_view_of_a_sink_has_seen_expire_on_a_full_disk(make_cluster):
    (node,) = start_on_small_disks(make_cluster, 1).nodes
    sql(node, "create table t (id int primary key, taken timestamptz) with (retention = '15 seconds', retention_column = 'taken')")
    sql(node, "insert into t values (1, now())")
    sql(node, "create materialized view v with (refresh_interval = '30 days') as from t")
    act(node, "hold_changes", {"name": "log", "table": "v"})
    sql(node, "insert into t values (2, null)")
    write(node, "large", rows(0))
    fill(node)
    write_until_refused(node, "large")
    wait_until(lambda: sql(node, "select id from t") == [(2,)], 60, "the old row expires")
