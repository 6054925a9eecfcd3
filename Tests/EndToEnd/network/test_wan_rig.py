"""The emulated network does what the tests of slow links rely on."""

import subprocess
import sys

import pytest
from rig import network
from rig.forwarder import Wire
from rig.network import Link, Network, Selection

#: Port 9 is closed, so the other host's kernel refuses the connection after one round trip.
CONNECT = """
import socket, sys, time
began = time.monotonic()
try:
    socket.create_connection((sys.argv[1], 9), timeout=float(sys.argv[2]))
except ConnectionRefusedError:
    print(time.monotonic() - began)
except TimeoutError:
    pass
"""


def round_trip_s(hosts, path, timeout_s=30):
    """From host 1 to host 2; None without a response."""
    command = [*hosts.launcher(1), sys.executable, "-c", CONNECT, hosts.address(2, path), str(timeout_s)]
    output = subprocess.check_output(command)
    return float(output) if output else None


def test_a_path_delays_packets_and_goes_silent_without_affecting_another():
    if reason := network.unavailable_reason():
        pytest.skip(reason)
    with Network(Link(round_trip_ms=100), paths=2) as hosts:
        hosts.add(1)
        hosts.add(2)
        silence = hosts.silence(path=0)
        assert round_trip_s(hosts, path=0, timeout_s=0.3) is None
        assert round_trip_s(hosts, path=1) >= 0.1
        assert hosts.delivered_bytes(path=0) == 0 < hosts.delivered_bytes(1, 2, path=1)
        hosts.heal(silence)
        assert round_trip_s(hosts, path=0) >= 0.1


def test_packets_queue_for_the_transmitter_until_the_queue_is_full():
    wire = Wire(receiver=0, delay_s=10, seconds_per_byte=1, queue_s=5)
    assert [wire.admit(3, now=0) for _ in range(3)] == [13, 16, None]
    assert wire.admit(3, now=100) == 113


def test_a_selection_covers_both_directions_unless_it_is_one_way():
    wires = [(1, 2, 0), (2, 1, 0), (2, 3, 0), (1, 2, 1)]
    assert [each for each in wires if Selection(a=1, path=0).matches(*each)] == [(1, 2, 0), (2, 1, 0)]
    assert [each for each in wires if Selection(b=1, one_way=True).matches(*each)] == [(2, 1, 0)]
