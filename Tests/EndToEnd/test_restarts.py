"""Planned restarts: a node that stops or starts is no reason for a client to wait."""

import contextlib
import re
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from data import EVENTS, events
from load import Reading, Writing, wait_for_calls
from pyarrow import flight
from rig.client import act, connected, create_table, read
from rig.disks import FaultyDisk
from rig.processes import wait_until
from rig.reasons import Reasons, put

ROLE = re.compile(r"\] (leading|following)$", re.MULTILINE)


@pytest.mark.parametrize("restarted", ["leader", pytest.param("all", marks=pytest.mark.slow)])
def test_a_rolling_restart_keeps_no_client_waiting(make_cluster, restarted):
    cluster = make_cluster()
    create_table(cluster.nodes[0], "rows", EVENTS, [])
    nodes = cluster.nodes if restarted == "all" else [cluster.leader()]
    clients = [kind(cluster, node.number - 1) for node in nodes for kind in (Writing, Reading)]
    for client in clients:
        client.start()
    handovers = 0
    for node in nodes:
        wait_for_calls(clients, 20)
        was_leader = node is cluster.leader()
        began = time.monotonic()
        assert node.terminate() == 0
        stopped = time.monotonic()
        if was_leader:
            # Without a handover, the node leads until it exits, and the clients wait for an election.
            assert ROLE.findall(node.process.output())[-1] == "following"
            handovers += 1
        node.start()
        # A restarted node is ready when it says so.
        assert "not ready" not in node.process.output()
        assert read(node, "rows", limit=1).num_rows == 1
        print(f"node {node.number}: stop {stopped - began:.2f} s,", end=" ")
        print(f"start {time.monotonic() - stopped:.2f} s")
    wait_for_calls(clients, 20)
    for client in clients:
        client.finish()
    assert handovers
    for kind in (Writing, Reading):
        waits = sorted(wait for client in clients if type(client) is kind for wait in client.waits)
        longest = [f"{seconds:.2f} s on node {node}" for seconds, node in waits[-3:]]
        print(f"{kind.__name__}: {len(waits)} calls, the longest {', '.join(reversed(longest))}")
        # The goal is 1 s on a quiet machine. This limit only detects a call that hangs.
        assert waits[-1][0] < 10
    written = [client for client in clients if isinstance(client, Writing)]
    expected = {row for client in written for row in client.rows}
    for node in cluster.nodes:
        ids = read(node, "rows").column("id").to_pylist()
        assert len(ids) == len(set(ids))
        assert expected <= set(ids)


def test_streams_that_nobody_uses_do_not_hold_up_a_stop(make_cluster):
    cluster = make_cluster()
    create_table(cluster.nodes[0], "rows", EVENTS, ["id"])
    node = cluster.followers()[0]
    with connected(node) as client:
        writer, reader = client.do_put(flight.FlightDescriptor.for_path("rows"), EVENTS)
        writer.write_batch(events(0, 1))
        reader.read()
        node.process.signal(signal.SIGTERM)
        # pyarrow has the end of a stream here, and its error on closing it.
        assert reader.read() is None
        with pytest.raises(flight.FlightUnavailableError, match="batch 1 .* is stopping"):
            writer.close()
    assert node.process.wait() == 0


def test_a_node_on_its_own_is_listening_but_not_ready(make_cluster):
    cluster = make_cluster(start=False)
    node = cluster.nodes[0].start()
    assert "not ready" in node.process.output()
    assert cluster.nodes[1].endpoint in node.process.output()


def test_writes_to_a_node_that_starts_are_told_to_try_again(make_cluster):
    (node,) = make_cluster(size=1).nodes
    create_table(node, "rows", EVENTS, ["id"])
    node.kill()
    # A node binds its port first, and is starting until it has opened its data directory, which needs a sync.
    disk = FaultyDisk(node)
    disk.hang()
    node.start(wait=False)

    def is_starting():
        try:
            act(node, "tables")
        except flight.FlightError as error:
            return "still starting" in str(error)

    wait_until(is_starting, 60, "the node listens")
    # A refused connection is UNAVAILABLE too, but only the node sends a reason.
    reasons = Reasons()
    with flight.connect(node.location, middleware=[reasons]) as client:
        with pytest.raises(flight.FlightUnavailableError, match="this node is still starting; try again"):
            put("rows", events(0, 1))(client)
        assert reasons.seen == ["no_leader"]

        disk.heal()
        node.wait_ready()
        assert read(node, "rows").num_rows == 0
        put("rows", events(0, 1))(client)
    assert read(node, "rows").num_rows == 1


@pytest.mark.slow
def test_writes_that_race_with_a_start_get_only_retryable_errors(make_cluster):
    cluster = make_cluster()
    create_table(cluster.nodes[0], "rows", EVENTS, ["id"])
    node = cluster.nodes[1]
    is_over = threading.Event()

    def keep_writing():
        while not is_over.is_set():
            with contextlib.suppress(flight.FlightUnavailableError), connected(node) as client:
                writer, _ = client.do_put(flight.FlightDescriptor.for_path("rows"), EVENTS)
                writer.write_batch(events(0, 1))
                writer.close()

    with ThreadPoolExecutor() as pool:
        calls = [pool.submit(keep_writing) for _ in range(6)]
        for _ in range(8):
            node.kill()
            node.start()
        is_over.set()
        for call in calls:
            call.result()
