"""Clusters on slow links: large batches cause no election, and reads don't wait for them."""

import itertools
import json
import random
from concurrent.futures import ThreadPoolExecutor

import pyarrow as pa
import pytest
from pyarrow import flight
from rig.client import TIMEOUT, connected, create_table, read, status_of, write
from rig.network import Link
from rig.placement import applied_index
from rig.processes import wait_until

MIB = 1 << 20
SCHEMA = pa.schema([("id", pa.int64()), ("value", pa.binary())])


def random_rows(byte_count, first=0):
    """Rows that don't compress, so that they occupy a link for a known time."""
    source = random.Random(first)
    ids = range(first, first + byte_count // 1024)
    return pa.record_batch([list(ids), [source.randbytes(1024) for _ in ids]], schema=SCHEMA)


def assert_has_rows(node, table, *batches, **scan):
    found = read(node, table, **scan).sort_by("id")
    assert found.to_pydict() == pa.Table.from_batches(batches).to_pydict()


def start(make_wan_cluster, link, **settings):
    """Three nodes with two empty tables."""
    cluster = make_wan_cluster(link, **settings)
    for table in ("large", "small"):
        create_table(cluster.leader(), table, SCHEMA, ["id"])
    return cluster


@pytest.mark.slow
@pytest.mark.parametrize("through", ["leader", "follower"])
def test_a_batch_that_takes_several_election_timeouts_to_send_causes_no_election(make_wan_cluster, through):
    cluster = start(make_wan_cluster, Link(round_trip_ms=100, megabits=10))
    node, term = cluster.leader() if through == "leader" else cluster.followers()[0], cluster.term()
    batch = random_rows(6 * MIB)

    (result,) = write(node, "large", batch)

    assert result["rows"] == len(batch)
    assert cluster.term() == term
    for each in cluster.nodes:
        assert_has_rows(each, "large", batch)


@pytest.mark.parametrize("megabits", [4, pytest.param(10, marks=pytest.mark.slow)])
def test_reads_complete_while_a_large_batch_is_in_transit(make_wan_cluster, megabits):
    cluster = start(make_wan_cluster, Link(round_trip_ms=80, megabits=megabits))
    leader, followers, term = cluster.leader(), cluster.followers(), cluster.term()
    small, large = random_rows(1024), random_rows(megabits * 3 * MIB // 2)
    write(leader, "small", small)

    def received():
        return [cluster.network.delivered_bytes(leader.number, each.number) for each in followers]

    with ThreadPoolExecutor(1) as pool:
        writing = pool.submit(write, leader, "large", large)
        wait_until(lambda: min(received()) > large.nbytes // 30, 30, "both followers are receiving the batch")
        for node in cluster.nodes:
            assert_has_rows(node, "small", small)
        assert max(received()) < large.nbytes
        cluster.network.shape(Link())
        assert [each["rows"] for each in writing.result()] == [len(large)]
    assert cluster.term() == term


def leaders_until(node, is_done):
    """The leaders that a starting node reports from its first one on, until `is_done` accepts its applied index."""
    wait_until(lambda: status_of(node), 60, "the node answers")
    leaders = []
    with connected(node) as client:

        def has_caught_up():
            (result,) = client.do_action(flight.Action("status", b""), TIMEOUT)
            root = json.loads(result.body.to_pybytes())["groups"][0]
            leaders.append(root["leader"] and root["leader"]["node_id"])
            return is_done(root["applied_index"])

        wait_until(has_caught_up, 60, "the node has caught up")
    return set(itertools.dropwhile(lambda each: each is None, leaders))


@pytest.mark.slow
def test_a_long_transfer_to_a_running_and_a_restarted_follower_causes_no_election(make_wan_cluster):
    cluster = start(make_wan_cluster, Link(round_trip_ms=100, megabits=10))
    leader, (behind, running), term = cluster.leader(), cluster.followers(), cluster.term()
    behind.kill()
    batch = random_rows(6 * MIB)

    with ThreadPoolExecutor(1) as pool:
        writing = pool.submit(write, leader, "large", batch)
        wait_until(lambda: cluster.network.delivered_bytes(leader.number, running.number) > MIB // 4, 30, "the transfer runs")
        behind.start(wait=False)
        assert leaders_until(behind, lambda index: writing.done() and index >= writing.result()[0]["index"]) == {leader.number}

    assert [each["rows"] for each in writing.result()] == [len(batch)]
    assert cluster.term() == term
    assert_has_rows(behind, "large", batch, consistency="stale")
    assert_has_rows(running, "large", batch)


@pytest.mark.slow
def test_a_node_keeps_its_leader_while_it_catches_up_over_a_slow_link(make_wan_cluster):
    cluster = start(make_wan_cluster, Link())
    leader, behind = cluster.leader(), cluster.followers()[0]
    behind.kill()
    batch = random_rows(6 * MIB)
    write(leader, "large", batch)
    index, term = applied_index(leader), cluster.term()
    cluster.network.shape(Link(round_trip_ms=100, megabits=10), behind.number)
    behind.start(wait=False)

    assert leaders_until(behind, lambda applied: applied >= index) == {leader.number}
    assert_has_rows(behind, "large", batch, consistency="stale")
    assert cluster.term() == term
