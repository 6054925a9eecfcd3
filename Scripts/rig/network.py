"""An emulated network: hosts in network namespaces, joined by links with a delay and a bandwidth limit.

Hosts are numbered from 1 and paths from 0. Every pair of hosts has one link per path, and each direction of a link has
one FIFO queue that all connections share. The network needs Linux with user namespaces, /dev/net/tun, `ip` and
`nsenter`. It does not need root, and it changes nothing in the machine's own network.
"""

import contextlib
import functools
import itertools
import json
import os
import shutil
import subprocess
import sys
import threading
from collections.abc import Iterator
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any, Self


class NetworkError(RuntimeError):
    """The emulated network could not be created, or has failed."""


@dataclass(frozen=True)
class Link:
    """The properties of a link, which apply to each of its directions."""

    round_trip_ms: float = 0
    #: In Mbit/s of IP packets, of which TCP's payload is 96.5%; None for no limit.
    megabits: float | None = None
    #: A packet that would wait longer for the transmitter is dropped.
    queue_ms: float = 250
    #: The fraction of packets that is lost at random.
    loss: float = 0


@dataclass(frozen=True)
class TCPSettings:
    """The kernel settings of every host. None stands for the machine's own setting."""

    congestion_control: str | None = None
    #: The maximum of `tcp_rmem` and `tcp_wmem`. With Linux's default, a connection sends about 3 MB per round trip.
    buffer_bytes: int | None = None


@dataclass(frozen=True)
class Selection:
    """The links between hosts `a` and `b` on `path`, where None matches all."""

    a: int | None = None
    b: int | None = None
    path: int | None = None
    #: Whether only the direction from `a` to `b` is selected.
    one_way: bool = False

    def matches(self, sender: int, receiver: int, path: int) -> bool:
        forward = self.a in (None, sender) and self.b in (None, receiver)
        backward = self.a in (None, receiver) and self.b in (None, sender)
        return self.path in (None, path) and (forward or (backward and not self.one_way))


@dataclass(frozen=True, eq=False)
class Shape:
    """The properties of some links."""

    selection: Selection
    link: Link


class Network:
    """The hosts and their links."""

    def __init__(self, link: Link, paths: int = 1, tcp: TCPSettings | None = None) -> None:
        self.paths = paths
        self._tcp = tcp or TCPSettings()
        self._namespaces: dict[int, str] = {}
        #: Later entries take precedence.
        self._shapes = [Shape(Selection(), link)]
        self._silences: list[Selection] = []
        self._lock = threading.RLock()
        self._forwarder = subprocess.Popen(
            [sys.executable, "-I", Path(__file__).with_name("forwarder.py")],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )

    @property
    def pid(self) -> int:
        """The process that carries the packets."""
        return self._forwarder.pid

    @staticmethod
    def address(host: int, path: int = 0) -> str:
        return f"10.77.{path}.{host}"

    def add(self, host: int) -> None:
        """Creates a host with an address on each path."""
        addresses = [self.address(host, path) for path in range(self.paths)]
        with self._lock:
            self._namespaces[host] = self._call("add", host=host, addresses=addresses, **asdict(self._tcp))
            self._configure()

    def remove(self, host: int) -> None:
        """Removes a host whose processes have exited. Its number can't be used again."""
        with self._lock:
            del self._namespaces[host]
            self._call("remove", host=host)

    def expose(self, host: int, port: int) -> None:
        """Makes 127.0.0.1:`port` of a host reachable at the same address on the machine, without any link."""
        self._call("expose", host=host, port=port)

    def launcher(self, host: int) -> list[str]:
        """The prefix of a command that runs on a host."""
        user = f"/proc/{self.pid}/ns/user"
        return ["nsenter", f"--user={user}", f"--net={self._namespaces[host]}", "--preserve-credentials"]

    def shape(
        self, link: Link, a: int | None = None, b: int | None = None, path: int | None = None, one_way: bool = False
    ) -> Shape:
        """Changes the selected links, including those of hosts that are added later.

        Open TCP connections remember their shortest round trip, and take many seconds to fill a link that got longer.
        """
        shape = Shape(Selection(a, b, path, one_way), link)
        with self._lock:
            self._shapes.append(shape)
            self._configure()
        return shape

    def revert(self, shape: Shape) -> None:
        """Undoes a call of `shape`."""
        with self._lock:
            self._shapes.remove(shape)
            self._configure()

    def silence(
        self, a: int | None = None, b: int | None = None, path: int | None = None, one_way: bool = False
    ) -> Selection:
        """Drops all packets of the selected links, including those in transit, until `heal` is called."""
        selection = Selection(a, b, path, one_way)
        with self._lock:
            self._silences.append(selection)
            self._configure()
        return selection

    def heal(self, *silences: Selection) -> None:
        """Ends the given results of `silence`, or all of them."""
        with self._lock:
            for each in silences or list(self._silences):
                self._silences.remove(each)
            self._configure()

    @contextlib.contextmanager
    def broken(self, a: int, b: int, one_way: bool = False, refuses: bool = False) -> Iterator[None]:
        """Breaks all links between two hosts. They drop packets, and new connections fail at once if `refuses` is set."""
        silence = self.silence(a, b, one_way=one_way)
        wires = [each for each in self._wires() if refuses and silence.matches(*each)]
        environment = {"PATH": f"{os.environ['PATH']}:/usr/sbin:/sbin"}

        def change_routes(verb: str) -> None:
            for sender, receiver, path in wires:
                route = ["ip", "route", verb, "prohibit", self.address(receiver, path)]
                subprocess.run([*self.launcher(sender), *route], env=environment, check=True)

        change_routes("add")
        try:
            yield
        finally:
            change_routes("delete")
            self.heal(silence)

    def delivered_bytes(self, sender: int | None = None, receiver: int | None = None, path: int | None = None) -> int:
        """The size of all IP packets that have arrived over the selected links, in one direction."""
        selection = Selection(sender, receiver, path, one_way=True)
        with self._lock:
            wires = [self._ends(*each) for each in self._wires() if selection.matches(*each)]
            return int(self._call("delivered_bytes", wires=wires))

    def close(self) -> None:
        if self._forwarder.returncode is None:
            self._forwarder.kill()
            self._forwarder.communicate()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _wires(self) -> list[tuple[int, int, int]]:
        return [(*pair, path) for pair in itertools.permutations(self._namespaces, 2) for path in range(self.paths)]

    def _ends(self, sender: int, receiver: int, path: int) -> tuple[str, str]:
        return self.address(sender, path), self.address(receiver, path)

    def _configure(self) -> None:
        wires = []
        for wire in self._wires():
            link = next(each.link for each in reversed(self._shapes) if each.selection.matches(*wire))
            settings = {
                "delay_s": link.round_trip_ms / 2e3,
                "seconds_per_byte": 8e-6 / link.megabits if link.megabits else 0,
                "queue_s": link.queue_ms / 1e3,
                "loss": link.loss,
                "is_silent": any(each.matches(*wire) for each in self._silences),
            }
            wires.append((*self._ends(*wire), settings))
        self._call("configure", wires=wires)

    def _call(self, name: str, **arguments: object) -> Any:
        requests, replies = self._forwarder.stdin, self._forwarder.stdout
        assert requests is not None and replies is not None
        with self._lock:
            try:
                print(json.dumps([name, arguments]), file=requests, flush=True)
                reply = replies.readline()
            except BrokenPipeError:
                reply = ""
            if not reply:
                raise NetworkError(f"the packet forwarder has exited:\n{self._forwarder.communicate()[1].strip()}")
        return json.loads(reply)


@functools.cache
def unavailable_reason() -> str | None:
    """Why this machine can't emulate a network; None if it can."""
    if sys.platform != "linux" or shutil.which("nsenter") is None:
        return "an emulated network requires Linux and nsenter"
    network = Network(Link())
    try:
        network.add(1)
    except NetworkError as error:
        cause = str(error).splitlines()[-1]
        return f"an emulated network requires user namespaces, /dev/net/tun and iproute2 ({cause})"
    network.close()
    return None
