"""The package marbledb while the node that it uses is killed."""

import itertools
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import marbledb
import numpy as np
import pyarrow as pa
import pytest
from marbledb import _cluster, _stream, _writing
from rig.client import read_system
from rig.cluster import Cluster
from rig.processes import wait_until

FAST = ["--election-timeout-ms", "600", "--heartbeat-interval-ms", "100"]
# More than the socket buffers and flow control windows hold, so that a stream is still open after its first batch.
LARGE = pa.table({"id": np.arange(400_000), "text": pa.repeat("x" * 100, 400_000)})


@pytest.fixture(scope="module")
def three_nodes(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("failover"), flags=FAST) as running:
        yield running


@pytest.fixture
def cluster(three_nodes):
    """The nodes that earlier tests have killed run again."""
    for node in three_nodes.nodes:
        if not node.running:
            node.start()
    for node in three_nodes.nodes:
        wait_until(node.is_serving, 60, "the node serves clients")
    return three_nodes


def connect(cluster, first, **options):
    return marbledb.connect(f"{first.endpoint},{cluster.endpoints}", **options)


@pytest.mark.parametrize(
    ("through", "window"),
    [("leader", 16), *(pytest.param(x, _writing._WINDOW_BATCHES, marks=pytest.mark.slow) for x in ("leader", "follower"))],
)
def test_a_write_is_applied_exactly_once_when_the_leader_dies(cluster, table, monkeypatch, through, window):
    monkeypatch.setattr(_writing, "_WINDOW_BATCHES", window)
    leader, count = cluster.leader(), 3 * window

    def frames():
        for number in range(count):
            if number == count // 2:
                leader.kill()
            yield pa.record_batch({"id": [number]})

    with connect(cluster, leader if through == "leader" else cluster.followers()[0]) as db:
        assert db.write(table, frames()).rows == count
        assert db.read(table)["id"].to_pylist() == list(range(count))


def test_reads_begin_again_and_a_lost_transaction_runs_again_or_is_reported(cluster, table):
    node = cluster.followers()[0]
    db, manual, reading, querying, fetching = (connect(cluster, node) for _ in range(5))
    reading.write(table, {"id": [1, 2, 3], "n": [0, 0, 0]}, primary_key="id")
    update = f"update {table} set n = n + 1 where id = ?"
    manual.cursor().execute(update, [3])

    def increment(transaction):
        transaction.sql(update, [1])
        node.kill()
        assert reading.read(table).num_rows == 3
        assert querying.sql(f"select * from {table} where ? is not null", [b"typed"]).num_rows == 3
        assert fetching.cursor().execute(f"select count(*) from {table}").fetchall() == [(3,)]
        transaction.sql(update, [2])

    db.transact(increment)
    for call in (lambda: manual.cursor().execute(update, [3])), manual.commit:
        with pytest.raises(marbledb.TransactionLostError):
            call()
    assert manual.read(table)["n"].to_pylist() == [1, 1, 0]


@pytest.mark.parametrize("restarts", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_a_statement_for_a_lost_temporary_table_does_not_reach_the_table_that_it_hid(cluster, table, restarts):
    node = cluster.followers()[0]
    db = connect(cluster, node)
    db.write(table, {"id": [1]})
    db.sql(f"create temp table {table} as select 2 as id")
    db.cursor().execute(f"from {table}")
    node.kill()
    if restarts:
        node.start()
    db.rollback()
    with pytest.raises(marbledb.SessionLostError):
        db.cursor().execute(f"delete from {table}")
    assert db.sql(f"from {table}").to_pydict() == {"id": [1]}
    db.sql(f"create temp table {table} as select 3 as id")
    assert db.sql(f"from {table}").to_pydict() == {"id": [3]}


def test_an_interrupted_change_is_not_repeated_but_one_on_an_idle_connection_fails_over(cluster, table, monkeypatch):
    node = cluster.followers()[0]
    db, idle = connect(cluster, node), connect(cluster, node)
    db.write(table, {"id": [1]})
    with ThreadPoolExecutor() as pool:
        endless = pool.submit(db.sql, f"insert into {table} select max(hash(range) % 9) from range(100000000000)")
        wait_until(lambda: read_system(node, "statements").num_rows, 30, "the statement runs")
        node.kill()
        with pytest.raises(marbledb.OutcomeUnknownError):
            endless.result(60)
    monkeypatch.setattr(_cluster, "_RECENT_SECONDS", 0)
    idle.sql(f"insert into {table} values (2)")
    assert db.read(table)["id"].to_pylist() == [1, 2]


def test_a_write_gives_up_when_no_node_returns(make_cluster):
    single = make_cluster(size=1)
    db = marbledb.connect(single.endpoints, retry_seconds=0.2)

    def frames():
        yield {"id": [1]}
        single.stop()
        yield {"id": [2]}

    with pytest.raises(marbledb.OutcomeUnknownError):
        db.write("t", frames())
    with pytest.raises(marbledb.UnavailableError):
        db.read("t")


@pytest.mark.slow
def test_a_read_leaves_a_node_that_hangs(cluster, table):
    node = cluster.followers()[0]
    with connect(cluster, node) as db:
        db.write(table, {"id": [1]})
        node.pause()
        try:
            assert db.read(table).num_rows == 1
        finally:
            node.resume()


def rows_until(condition, monkeypatch):
    """Like a slow source, which takes long to fill the window of unacknowledged batches."""
    monkeypatch.setattr(_writing, "_WINDOW_BATCHES", sys.maxsize)
    deadline = time.monotonic() + 60
    for number in itertools.count():
        if condition(number):
            return
        assert time.monotonic() < deadline, "the write has not noticed the end of its stream"
        yield pa.record_batch({"id": [number]})
        time.sleep(0.1)


def test_a_write_from_a_slow_source_fails_over_before_the_source_ends(cluster, table, monkeypatch):
    node, other = cluster.followers()

    def has_resumed(number):
        if number == 3:
            node.kill()
        return number > 3 and observer.read(table).num_rows > 5

    with connect(cluster, node) as db, connect(cluster, other) as observer:
        db.sql(f"create table {table} (id bigint)")
        result = db.write(table, rows_until(has_resumed, monkeypatch))
        assert db.read(table)["id"].to_pylist() == list(range(result.rows))


def test_a_rejected_batch_ends_a_write_from_a_slow_source(cluster, table, monkeypatch):
    with connect(cluster, cluster.leader()) as db:
        db.sql(f"create table {table} (id bigint check (id < 2))")
        with pytest.raises(marbledb.CheckViolationError):
            db.write(table, rows_until(lambda _: False, monkeypatch))
        assert db.read(table)["id"].to_pylist() == [0, 1]


# The tests with many rows come last, because each later restart would replay their rows.
def test_a_subscription_repeats_no_row_of_an_interrupted_commit(cluster, table, monkeypatch):
    node = cluster.followers()[0]
    messages = _stream.Stream.__iter__

    def killing(stream):
        for batch, metadata in messages(stream):
            if batch.num_rows > 1000 and node.running:
                node.kill()
            yield batch, metadata

    monkeypatch.setattr(_stream.Stream, "__iter__", killing)
    with connect(cluster, cluster.leader()) as writer, connect(cluster, node) as db:
        writer.write(table, LARGE.slice(0, 1))
        with db.subscribe(table, after=0) as subscription:
            received = [next(subscription).rows]
            last = writer.write(table, LARGE.slice(1, 250_000), batch_bytes=64 << 20).index
            while subscription.index < last:
                received.append(next(subscription).rows)
    assert not node.running
    assert pa.concat_tables(received)["id"].to_pylist() == list(range(250_001))


def test_a_scan_continues_at_the_same_row_and_an_initial_snapshot_begins_again(cluster, table):
    node = cluster.followers()[0]
    with connect(cluster, node) as db, connect(cluster, node) as subscriber:
        db.write(table, LARGE, primary_key="id")
        reader = db.scan(table, offset=5, limit=399_990)
        unordered = db.scan(table, order="none")
        first = reader.read_next_batch()
        unordered.read_next_batch()
        db.write(table, {"id": [0, 399_000]}, operation="delete")
        with subscriber.subscribe(table, snapshot=True, where="id >= ?", params=[10]) as subscription:
            assert next(subscription).index is None
            node.kill()
            assert pa.Table.from_batches([first, *reader]).equals(LARGE.slice(5, 399_990))
            with pytest.raises(marbledb.UnavailableError):
                unordered.read_all()
            while next(subscription).rows["_operation"][0].as_py() != "truncate":
                pass
            received = [next(subscription).rows]
            last = db.write(table, {"id": [5, 399_000, 400_000], "text": ["", "", ""]}).index
            while (subscription.index or 0) < last:
                received.append(next(subscription).rows)
    assert np.array_equal(np.sort(pa.concat_tables(received)["id"]), np.arange(10, 400_001))
