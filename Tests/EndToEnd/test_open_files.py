"""Nodes that may have few files open: clients are refused with words, the node goes on."""

import json
import os
import shutil
import subprocess

import pyarrow as pa
import pytest
from data import events
from pyarrow import flight
from rig.client import OPTIONS, act, connected, read, write
from rig.monitoring import metrics_of, value
from rig.processes import wait_until

pytestmark = pytest.mark.skipif(shutil.which("prlimit") is None, reason="needs prlimit")

FEW = ["prlimit", "--nofile=80:80"]
#: More than one segment of the log, in batches of some megabytes.
SEGMENT_BATCHES = (64 << 20) // (4 << 20) + 2


@pytest.fixture
def crowd():
    """Clients that stay connected until the test ends."""
    clients = []
    yield clients
    for client in clients:
        client.close()


def join(crowd, node):
    """Connects another client, which makes a call; its error if it is refused."""
    client = flight.FlightClient(node.location, generic_options=OPTIONS)
    try:
        list(client.list_actions(flight.FlightCallOptions(timeout=20)))
    except flight.FlightError as error:
        client.close()
        return error
    crowd.append(client)
    return None


def fill_up(crowd, node):
    """Connects clients until one is refused; returns how it was."""
    for _ in range(80):
        error = join(crowd, node)
        if error is not None:
            return error
    raise AssertionError("80 clients have got in where 80 files may be open")


def write_inside(crowd, count):
    """Clients that are connected already write and read batches of 4 MiB."""
    rows = pa.record_batch({"text": pa.array([b"x" * (4 << 20)], pa.binary())})
    writer, reader = crowd[0].do_put(flight.FlightDescriptor.for_path("big"), rows.schema)
    for _ in range(count):
        writer.write_batch(rows)
        reader.read()
    writer.close()
    ticket = flight.Ticket(b'{"table": "big", "columns": ["text"]}')
    assert crowd[1].do_get(ticket).read_all().num_rows == count


@pytest.mark.parametrize("count", [1, pytest.param(SEGMENT_BATCHES, marks=pytest.mark.slow)])
def test_clients_over_the_limit_are_refused_and_the_log_goes_on(make_cluster, crowd, count):
    cluster = make_cluster(launcher=FEW)
    leader = cluster.leader()
    follower = cluster.followers()[0]
    error = fill_up(crowd, leader)
    assert isinstance(error, flight.FlightUnavailableError)
    assert "connections, which is its limit" in str(error)
    assert "ulimit -n" in str(error)
    assert "clients are refused" in leader.process.output()

    write_inside(crowd, count)

    # The node can still be asked what is wrong.
    text = metrics_of(leader)
    assert value(text, "process_max_fds") == 80
    assert value(text, "process_open_fds") <= 80
    assert value(text, "flight_server_connections_refused_total") >= 1
    assert len(crowd) <= value(text, "flight_server_connections_max") < 80

    # A peer that was away gets in.
    follower.kill()
    follower.start()
    wait_until(
        lambda: read_rows(follower) == count, 60, "the follower is back in the full cluster"
    )

    while crowd:
        crowd.pop().close()
    wait_until(lambda: join(crowd, leader) is None, 30, "there is room again")
    write(leader, "rows", events(0, 10))
    assert read(follower, "rows").num_rows == 10


def read_rows(node):
    try:
        return read(node, "big", timeout=5).num_rows
    except (flight.FlightError, pa.ArrowException, KeyError):
        return None


def test_a_full_node_says_so_in_its_health_and_starts_a_new_log_segment(make_cluster, crowd):
    (node,) = make_cluster(size=1, launcher=FEW).nodes
    health = act(node, "health")
    assert health["components"]["connections"] == {"healthy": True}
    fill_up(crowd, node)

    def health_inside():
        (result,) = crowd[0].do_action(flight.Action("health", b""))
        return json.loads(result.body.to_pybytes())

    assert "new clients are refused" in health_inside()["components"]["connections"]["reason"]
    wait_until(lambda: health_inside()["ready"], 30, "it is ready for those inside")
    write_inside(crowd, SEGMENT_BATCHES)


def set_limit(node, count):
    """Changes how many files a running node may have open."""
    command = ["prlimit", f"--pid={node.process.pid}", f"--nofile={count}:"]
    subprocess.run(command, check=True, timeout=30)


def test_a_node_whose_files_are_used_up_refuses_clients_at_once(make_cluster, crowd):
    (node,) = make_cluster(size=1).nodes
    before = value(metrics_of(node), "process_max_fds")
    # The limit is about the numbers of files, and the lowest free one is taken.
    highest = max(int(each) for each in os.listdir(f"/proc/{node.process.pid}/fd"))
    set_limit(node, highest + 3)
    for _ in range(3):
        error = fill_up(crowd, node)
        assert isinstance(error, flight.FlightUnavailableError)
    set_limit(node, int(before))
    wait_until(lambda: join(crowd, node) is None, 30, "clients get in again")
    assert value(metrics_of(node), "flight_server_connections_refused_total") >= 3


def test_a_node_raises_its_soft_limit(make_cluster):
    (node,) = make_cluster(size=1, launcher=["prlimit", "--nofile=40:200"]).nodes
    assert value(metrics_of(node), "process_max_fds") == 200
    with connected(node) as client:
        assert list(client.list_actions())


def test_tunnels_count_against_the_connections_of_a_relay(make_cluster):
    cluster = make_cluster(launcher=FEW)
    relay, ends = cluster.leader(), cluster.followers()

    def open_tunnel(client, source, target):
        names = b"marble-cluster-bin", b"marble-relay-from", b"marble-relay-to-bin"
        values = (str(each).encode() for each in (cluster.cluster_id, source.number, target.endpoint))
        options = flight.FlightCallOptions(timeout=60, headers=list(zip(names, values, strict=True)))
        return client.do_exchange(flight.FlightDescriptor.for_path("tunnel"), options)

    errors = []

    def attempt(call, *arguments):
        try:
            return call(*arguments)
        except flight.FlightUnavailableError as error:
            errors.append(str(error))

    with connected(relay) as client:
        tunnels = [attempt(open_tunnel, client, *pair) for pair in [ends, ends[::-1]] * 40]
        for writer, _ in filter(None, reversed(tunnels)):
            attempt(writer.close)
    assert any("the relay has too many connections" in each for each in errors), errors
