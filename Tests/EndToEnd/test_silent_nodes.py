"""Nodes that fall silent without ending a connection: calls that need them end all the same.

A process stopped by SIGSTOP is, to the others, a machine that has vanished. The calls have no
deadline of their own: what ends them is the nodes.
"""

import json
import threading
from functools import partial

import pyarrow as pa
import pytest
from data import EVENTS, events
from pyarrow import flight
from rig.client import act, connected, create_table, read, write
from rig.processes import wait_until

FAST = ["--election-timeout-ms", "600", "--heartbeat-interval-ms", "100"]
PATIENCE = 60


class Call(threading.Thread):
    """A call that may hang, without hanging the test."""

    def __init__(self, body):
        super().__init__(daemon=True)
        self.body = body
        self.value = None
        self.error = None
        self.start()

    def run(self):
        try:
            self.value = self.body()
        except (flight.FlightError, pa.ArrowException) as error:
            self.error = error

    def outcome(self):
        """The call's result; its error is raised."""
        self.join(PATIENCE)
        assert not self.is_alive(), f"the call still hangs after {PATIENCE} s"
        if self.error is not None:
            raise self.error
        return self.value


@pytest.fixture
def silenced(make_cluster):
    """A cluster with a table, and what pauses nodes of it; all go on at the end."""
    cluster = make_cluster(flags=FAST)
    create_table(cluster.nodes[0], "rows", EVENTS, ["id"])
    paused = []

    def pause(*nodes):
        for node in nodes:
            node.pause()
            paused.append(node)

    yield cluster, pause
    for node in paused:
        node.resume()


def wait_for_successor(follower, silent):
    """Asks only the follower, because a call to the silent node would last until its deadline."""

    def is_replaced():
        leader = act(follower, "status")["groups"][0]["leader"]
        return leader and leader["node_id"] != silent.number

    wait_until(is_replaced, PATIENCE, "another one leads")


def open_put(client):
    return client.do_put(flight.FlightDescriptor.for_path("rows"), EVENTS)


def answer(writer, reader):
    """The next PutResult. pyarrow has None for a stream that failed, and the error on closing it."""
    result = reader.read()
    if result is None:
        writer.close()
    return result


def act_without_deadline(node, action, body):
    with connected(node) as client:
        return list(client.do_action(flight.Action(action, json.dumps(body).encode())))


def create(node, table):
    return create_table(node, table, EVENTS, ["id"])


def test_a_write_and_an_action_that_were_passed_on_to_a_silent_leader_end_and_say_what_is_known(silenced):
    cluster, pause = silenced
    leader, follower = cluster.leader(), cluster.followers()[0]
    create(follower, "before")
    with connected(follower) as client:
        writer, reader = open_put(client)
        writer.write_batch(events(0, 1))
        assert json.loads(reader.read().to_pybytes())["rows"] == 1
        pause(leader)
        dropped = Call(lambda: act_without_deadline(follower, "drop_table", {"table": "before"}))
        writer.write_batch(events(1, 1))
        with pytest.raises(flight.FlightUnavailableError) as caught:
            Call(lambda: answer(writer, reader)).outcome()
    message = str(caught.value)
    assert "before batch 1 (counted from 0) are committed" in message
    assert "unknown" in message and "session" in message
    with pytest.raises(flight.FlightUnavailableError, match="drop_table took effect is unknown"):
        dropped.outcome()
    assert Call(lambda: create(follower, "after")).outcome()["table"] == "after"
    write(follower, "rows", events(1, 1))
    assert read(follower, "rows").column("id").to_pylist() == [0, 1]


def test_a_change_by_sql_that_a_silent_leader_may_have_made_says_so(silenced):
    cluster, pause = silenced
    leader, follower = cluster.leader(), cluster.followers()[0]

    failed = {}
    is_over = threading.Event()

    def insert(number):
        with connected(follower) as client:
            while not is_over.is_set():
                number += 1
                statement = {"sql": "insert into rows (id) values (?)", "params": [number]}
                try:
                    client.do_get(flight.Ticket(json.dumps(statement).encode())).read_all()
                except flight.FlightUnavailableError as error:
                    failed[number] = str(error)

    calls = [Call(partial(insert, 1_000_000 * number)) for number in range(24)]
    wait_until(lambda: read(follower, "rows").num_rows > 100, 30, "rows are written")
    pause(leader)
    # Which calls were with the leader is chance; with so many, some were.
    is_over.set()
    wait_for_successor(follower, leader)
    for call in calls:
        call.outcome()
    for number in set(read(follower, "rows").column("id").to_pylist()) & set(failed):
        assert "whether the change took effect is unknown" in failed[number]


def test_calls_to_a_leader_that_was_silent_end_when_it_goes_on(silenced):
    cluster, pause = silenced
    leader, follower = cluster.leader(), cluster.followers()[0]
    with connected(leader) as client:
        writer, reader = open_put(client)
        writer.write_batch(events(0, 1))
        reader.read()
        pause(leader)
        writer.write_batch(events(1, 1))
        pending = Call(lambda: answer(writer, reader))
        rows = Call(lambda: read(leader, "rows"))
        wait_for_successor(follower, leader)
        write(follower, "rows", events(2, 1))
        leader.resume()
        # What it has read by the time that it hears of the new leader is refused; the rest goes to that one.
        try:
            pending.outcome()
            written = {0, 1, 2}
        except flight.FlightUnavailableError:
            written = {0, 2}
    assert {0, 2} <= set(rows.outcome().column("id").to_pylist())
    assert written <= set(read(follower, "rows").column("id").to_pylist())


def test_a_node_that_reaches_nobody_refuses_what_needs_a_leader(silenced):
    cluster, pause = silenced
    survivor, *others = cluster.nodes
    pause(*others)
    with connected(survivor) as client:
        ticket = flight.Ticket(b'{"table": "rows"}')
        with pytest.raises(flight.FlightUnavailableError):
            Call(lambda: client.do_get(ticket).read_all()).outcome()
        actions = [("drop_table", {"table": "rows"}), ("transfer_leadership", {})]
        calls = [Call(partial(act_without_deadline, survivor, action, body)) for action, body in actions]
        writer, reader = open_put(client)
        writer.write_batch(events(0, 1))
        for call in [Call(lambda: answer(writer, reader)), *calls]:
            with pytest.raises(flight.FlightUnavailableError):
                call.outcome()
