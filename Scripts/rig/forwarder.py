"""The process that implements `rig.network`: it owns the hosts' network namespaces and carries their IP packets.

Each host has one TUN device per path. The forwarder reads a packet from the sender's device, holds it for the time that
the link would need, and writes it to the receiver's device, so TCP behaves as it does on a real link. The kernel's own
facility for this, netem, is missing from many kernels. The devices accept TCP segmentation offload: one packet stands
for up to 64 KiB of segments, which is what lets Python carry gigabits.

Requests and replies are lines of JSON on standard input and output. The process exits when its input is closed.
"""

import contextlib
import ctypes
import errno
import fcntl
import heapq
import itertools
import json
import os
import random
import select
import socket
import struct
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

CLONE_NEWUSER, CLONE_NEWNET = 0x1000_0000, 0x4000_0000
TUNSETIFF, TUNSETOFFLOAD = 0x4004_54CA, 0x4004_54D0
IFF_TUN, IFF_NO_PI, IFF_VNET_HDR = 0x0001, 0x1000, 0x4000
TUN_F_CSUM, TUN_F_TSO4 = 0x01, 0x02

#: A packet starts with a `virtio_net_hdr`, which is followed by the IPv4 header.
OFFLOAD_HEADER_BYTES = 10
SEGMENT_SIZE = slice(4, 6)
ADDRESSES = slice(OFFLOAD_HEADER_BYTES + 12, OFFLOAD_HEADER_BYTES + 20)
#: The IPv4 and TCP headers of each segment, with timestamps.
SEGMENT_HEADER_BYTES = 52
PACKET_BYTES_MAX = OFFLOAD_HEADER_BYTES + (1 << 16)
READS_PER_TURN = 64
RELAY_BYTES = 1 << 18


def unshare(flags: int) -> None:
    """Moves the calling thread into new namespaces."""
    if ctypes.CDLL(None, use_errno=True).unshare(flags) != 0:
        raise OSError(ctypes.get_errno(), f"can't create a namespace: {os.strerror(ctypes.get_errno())}")


def become_root_of_user_namespace() -> None:
    """Acquires the right to create and configure network namespaces, and no other."""
    user, group = os.getuid(), os.getgid()
    unshare(CLONE_NEWUSER)
    Path("/proc/self/setgroups").write_text("deny")
    Path("/proc/self/uid_map").write_text(f"0 {user} 1")
    Path("/proc/self/gid_map").write_text(f"0 {group} 1")


def open_device(name: str) -> int:
    """Creates a TUN device in the calling thread's namespace."""
    device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TUN | IFF_NO_PI | IFF_VNET_HDR))
    fcntl.ioctl(device, TUNSETOFFLOAD, TUN_F_CSUM | TUN_F_TSO4)
    return device


class Host:
    """A network namespace. Its thread stays inside, and the threads that it starts inherit the namespace."""

    def __init__(self, addresses: list[str], congestion_control: str | None, buffer_bytes: int | None) -> None:
        self._thread = ThreadPoolExecutor(max_workers=1)
        self.devices: dict[str, int] = {}
        self._listeners: list[socket.socket] = []
        self.namespace = self._thread.submit(self._create, addresses, congestion_control, buffer_bytes).result()

    def _create(self, addresses: list[str], congestion_control: str | None, buffer_bytes: int | None) -> str:
        unshare(CLONE_NEWNET)
        if buffer_bytes:
            for setting in (Path("/proc/sys/net/ipv4/tcp_rmem"), Path("/proc/sys/net/ipv4/tcp_wmem")):
                least, initial, _ = setting.read_text().split()
                setting.write_text(f"{least} {initial} {buffer_bytes}")
        commands = ["link set lo up"]
        for path, address in enumerate(addresses):
            name, subnet = f"path{path}", address.rpartition(".")[0] + ".0/24"
            self.devices[address] = open_device(name)
            commands += [
                f"address add {address}/32 dev {name}",
                f"link set {name} txqueuelen 10000 up",
                f"route add {subnet} dev {name}" + (f" congctl {congestion_control}" if congestion_control else ""),
            ]
        environment = {"PATH": f"{os.environ['PATH']}:/usr/sbin:/sbin"}
        subprocess.run(["ip", "-batch", "-"], input="\n".join(commands), text=True, env=environment, check=True)
        return f"/proc/{os.getpid()}/task/{threading.get_native_id()}/ns/net"

    def expose(self, port: int) -> None:
        """Relays connections to a loopback port of the machine to the same port of this host."""
        listener = socket.create_server(("127.0.0.1", port), backlog=1024)
        self._listeners.append(listener)
        self._thread.submit(lambda: threading.Thread(target=accept, args=(listener, port), daemon=True).start())

    def close(self) -> None:
        for listener in self._listeners:
            listener.shutdown(socket.SHUT_RDWR)
        for device in self.devices.values():
            os.close(device)
        self._thread.shutdown()


def accept(listener: socket.socket, port: int) -> None:
    """Relays connections until the listener is shut down."""
    with listener:
        while True:
            try:
                client, _ = listener.accept()
            except OSError as error:
                if error.errno == errno.EINVAL:
                    return
                raise
            threading.Thread(target=relay, args=(client, port), daemon=True).start()


def relay(client: socket.socket, port: int) -> None:
    with client, contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port)) as server:
        for each in (client, server):
            each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        replies = threading.Thread(target=copy, args=(server, client), daemon=True)
        replies.start()
        copy(client, server)
        replies.join()


def copy(source: socket.socket, sink: socket.socket) -> None:
    """Copies one direction of a connection, and passes its end on."""
    buffer = memoryview(bytearray(RELAY_BYTES))
    how = socket.SHUT_WR
    try:
        while count := source.recv_into(buffer):
            sink.sendall(buffer[:count])
    except OSError:
        how = socket.SHUT_RDWR
    with contextlib.suppress(OSError):
        sink.shutdown(how)


@dataclass(slots=True)
class Wire:
    """One direction of a link: a FIFO queue with tail drop, a transmitter, and a propagation delay."""

    receiver: int
    delay_s: float = 0
    seconds_per_byte: float = 0
    queue_s: float = 0
    loss: float = 0
    is_silent: bool = False
    #: When the transmitter has sent everything that is queued.
    idle_at: float = 0
    delivered_bytes: int = 0

    def admit(self, byte_count: int, now: float) -> float | None:
        """Queues a packet, and returns the time of its arrival; None if the packet is lost."""
        if self.is_silent or self.idle_at - now > self.queue_s or (self.loss and random.random() < self.loss):
            return None
        self.idle_at = max(self.idle_at, now) + byte_count * self.seconds_per_byte
        return self.idle_at + self.delay_s


def wire_bytes(packet: bytes) -> int:
    """The size of the IP packets that a network card would send for this one."""
    size = len(packet) - OFFLOAD_HEADER_BYTES
    segment_size = int.from_bytes(packet[SEGMENT_SIZE], sys.byteorder)
    if not segment_size:
        return size
    return size + (size - SEGMENT_HEADER_BYTES - 1) // segment_size * SEGMENT_HEADER_BYTES


class Forwarder:
    """The hosts, the wires between them, and the packets in transit."""

    def __init__(self) -> None:
        self._hosts: dict[int, Host] = {}
        self._devices: dict[str, int] = {}
        #: By source and destination address, as they appear in an IPv4 header.
        self._wires: dict[bytes, Wire] = {}
        #: A heap by time of arrival.
        self._in_transit: list[tuple[float, int, Wire, bytes, int]] = []
        self._sequence = itertools.count()

    def add(self, host: int, addresses: list[str], congestion_control: str | None, buffer_bytes: int | None) -> str:
        self._hosts[host] = Host(addresses, congestion_control, buffer_bytes)
        self._devices |= self._hosts[host].devices
        return self._hosts[host].namespace

    def remove(self, host: int) -> None:
        removed = self._hosts.pop(host)
        for address in removed.devices:
            del self._devices[address]
        for wire in self._wires.values():
            wire.is_silent |= wire.receiver in removed.devices.values()
        removed.close()

    def expose(self, host: int, port: int) -> None:
        self._hosts[host].expose(port)

    def configure(self, wires: list[tuple[str, str, dict[str, Any]]]) -> None:
        for source, destination, settings in wires:
            key = socket.inet_aton(source) + socket.inet_aton(destination)
            wire = self._wires.setdefault(key, Wire(self._devices[destination]))
            for name, value in settings.items():
                setattr(wire, name, value)

    def delivered_bytes(self, wires: list[tuple[str, str]]) -> int:
        return sum(self._wires[b"".join(map(socket.inet_aton, each))].delivered_bytes for each in wires)

    def run(self) -> None:
        requests = sys.stdin.fileno()
        while True:
            pause = max(0.0, self._in_transit[0][0] - time.monotonic()) if self._in_transit else None
            # Unlike poll and epoll, select has a resolution of microseconds. Requests come last: they can close devices.
            for ready in select.select([*self._devices.values(), requests], [], [], pause)[0]:
                if ready != requests:
                    self._receive(ready)
                elif line := sys.stdin.readline():
                    name, arguments = json.loads(line)
                    print(json.dumps(getattr(self, name)(**arguments)), flush=True)
                else:
                    return
            self._deliver()

    def _receive(self, device: int) -> None:
        for _ in range(READS_PER_TURN):
            try:
                packet = os.read(device, PACKET_BYTES_MAX)
            except BlockingIOError:
                return
            if wire := self._wires.get(packet[ADDRESSES]):
                byte_count = wire_bytes(packet)
                if (arrival := wire.admit(byte_count, time.monotonic())) is not None:
                    heapq.heappush(self._in_transit, (arrival, next(self._sequence), wire, packet, byte_count))

    def _deliver(self) -> None:
        now = time.monotonic()
        while self._in_transit and self._in_transit[0][0] <= now:
            _, _, wire, packet, byte_count = heapq.heappop(self._in_transit)
            if not wire.is_silent:
                wire.delivered_bytes += byte_count
                os.write(wire.receiver, packet)


if __name__ == "__main__":
    # A real link does not wait for a processor. Only root may raise the priority.
    with contextlib.suppress(PermissionError):
        os.nice(-10)
    become_root_of_user_namespace()
    Forwarder().run()
