"""What callers other than nodes can do with the further addresses, the multi-path handshake and the network's settings."""

import contextlib
import json
import os
import select
import socket
import struct
import threading

import pytest
from pyarrow import flight
from rig.client import TIMEOUT, connected
from rig.processes import free_ports
from rig.security import SecureCluster

PREFACE = b"MARBLEMP\x01"
SEGMENT, ACKNOWLEDGEMENT, PROBE = 1, 2, 3
ACCEPTED, UNKNOWN_SESSION, WRONG_NODE = 0, 1, 2


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """Two nodes with TLS, tokens, zones, two paths and compression."""
    secure = SecureCluster(tmp_path_factory.mktemp("rights"), size=2)
    for node, port in zip(secure.nodes, free_ports(2), strict=True):
        node.further_port = port
        node.flags = ["--peer-addresses", f"127.0.0.1:{port}", "--zone", f"zone-{node.number}"]
        node.flags += ["--peer-compression", "always"]
    with secure:
        yield secure


def receive(connection, count):
    data = b""
    while len(data) < count:
        if not (part := connection.recv(count - len(data))):
            raise EOFError
        data += part
    return data


def open_subflow(node, endpoint=None, instance=0):
    """Returns the connection and the status of the node's reply."""
    name = 0xCBF29CE484222325
    for byte in (endpoint or node.endpoint).encode():
        name = (name ^ byte) * 0x100000001B3 % (1 << 64)
    connection = socket.create_connection(("127.0.0.1", node.further_port), timeout=30)
    connection.sendall(PREFACE + struct.pack(">Q16sQBI", name, os.urandom(16), instance, 0, 1))
    return connection, receive(connection, 18)[9]


class Tunnel:
    """Carries one TCP connection to a node as a multi-path stream with one path."""

    def __init__(self, node):
        self.subflow, status = open_subflow(node)
        assert status == ACCEPTED
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.location = f"grpc+tls://127.0.0.1:{self.listener.getsockname()[1]}"
        #: The highest credit that the node has granted.
        self.credit = 0
        threading.Thread(target=self._run, daemon=True).start()

    def _run(self):
        with contextlib.suppress(EOFError, OSError), self.subflow, self.listener, self.listener.accept()[0] as client:
            sent = received = 0
            while True:
                if client in select.select([client, self.subflow], [], [])[0]:
                    if not (data := client.recv(16384)):
                        return
                    self.subflow.sendall(struct.pack(">BHQ", SEGMENT, len(data), sent) + data)
                    sent += 1
                    continue
                (kind,) = receive(self.subflow, 1)
                if kind == SEGMENT:
                    length, _ = struct.unpack(">HQ", receive(self.subflow, 10))
                    client.sendall(receive(self.subflow, length))
                elif kind == ACKNOWLEDGEMENT:
                    self.credit = struct.unpack(">QQ", receive(self.subflow, 16))[1]
                if kind in (SEGMENT, PROBE):
                    received += 1
                    self.subflow.sendall(struct.pack(">BQQ", ACKNOWLEDGEMENT, received, 1 << 30))


def call(client, action, body=b"", options=TIMEOUT):
    return [json.loads(each.body.to_pybytes()) for each in client.do_action(flight.Action(action, body), options)]


@pytest.mark.parametrize("route", ["address", "tunnel"])
def test_every_route_requires_the_same_roles(cluster, route):
    node = cluster.nodes[0]

    def client_of(role):
        location = Tunnel(node).location if route == "tunnel" else f"grpc+tls://127.0.0.1:{node.further_port}"
        return connected(location, cluster.access_of(role))

    with client_of(None) as client:
        for action in ["status", "health", "metrics", "settings"]:
            with pytest.raises(flight.FlightUnauthenticatedError):
                call(client, action)
    with client_of("reader") as client:
        assert call(client, "status")[0]["network"]["zone"] == "zone-1"
        with pytest.raises(flight.FlightUnauthorizedError, match="needs the role admin"):
            call(client, "change_setting", b'{"setting": "leader_zone", "value": "zone-2"}')
    with client_of("admin") as client:
        # A greeting is the only way to announce addresses or a zone.
        with pytest.raises(flight.FlightUnauthorizedError, match="needs the role peer"):
            call(client, "raft.message")
        as_peer = flight.FlightCallOptions(timeout=60, headers=[(b"marble-cluster-bin", cluster.cluster_id.encode())])
        with pytest.raises(flight.FlightUnauthorizedError, match="needs the role peer"):
            call(client, "status", options=as_peer)


def test_a_subflow_needs_the_nodes_name_and_a_known_session(cluster):
    node, other = cluster.nodes
    for arguments, expected in [({"endpoint": other.endpoint}, WRONG_NODE), ({"instance": 7}, UNKNOWN_SESSION)]:
        connection, status = open_subflow(node, **arguments)
        with connection:
            assert (status, connection.recv(1)) == (expected, b"")


@pytest.mark.parametrize("role", [None, "reader", "admin", "peer"])
def test_only_a_peer_gets_large_multipath_buffers(cluster, role):
    tunnel = Tunnel(cluster.nodes[0])
    with connected(tunnel.location, cluster.access_of(role)) as client:
        # The node acknowledges the second request after it has authenticated the first.
        for _ in range(2):
            with pytest.raises(flight.FlightUnauthenticatedError) if role is None else contextlib.nullcontext():
                call(client, "health")
    assert tunnel.credit >> 20 == (64 if role == "peer" else 0)
