"""gRPC channels that survive a fork.

gRPC's threads don't exist in a forked process, and its sockets and epoll set are shared with the parent. A child that
uses or frees anything of a running gRPC hangs, and can break the parent's calls. pyarrow's build doesn't recover with
GRPC_ENABLE_FORK_SUPPORT either.

However, gRPC shuts down with its last channel. So all channels are closed before a fork, and each process opens its own
on demand. If that is impossible, the child refuses all calls, and never frees what it has inherited.
"""

import atexit
import ctypes
import os
import threading
import time
import weakref
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Protocol, TypeVar

import pyarrow as pa
from pyarrow import flight

from .errors import ForkError

T = TypeVar("T")

#: How long a fork waits for the calls of other threads, and then for gRPC's threads.
_WAIT_SECONDS: float = 2
_THREADS: Path = Path("/proc/self/task")
#: With the gRPC 1.51 of older wheels, a restart around a fork can hang or crash either process.
_CAN_RESTART: bool = _THREADS.exists() and int(pa.__version__.partition(".")[0]) >= 23
_GRPC_THREAD_NAMES: tuple[bytes, ...] = tuple(b"event_engine lifeguard timer_manager grpc_ default-exec resolver-exec".split())


class Inheritable(Protocol):
    """State of which a forked process must replace a part."""

    def reset_after_fork(self) -> None:
        """Runs in the child."""


class Lease:
    """Keeps a channel open, and owns pyarrow's objects of a call. Drop it explicitly, or a traceback will retain it."""

    def __init__(self, client: flight.FlightClient, is_stream: bool) -> None:
        self.is_stream: bool = is_stream
        # A list frees its last item first. pyarrow's readers and writers don't keep their client alive.
        self._objects: list[object] = [client]

    def keep(self, value: T) -> T:
        """Protects the value from being freed in a forked process."""
        self._objects.append(value)
        return value


class Channel:
    """A Flight client that is opened on demand. Thread-safe."""

    def __init__(self, connect: Callable[[], flight.FlightClient]) -> None:
        self._connect: Callable[[], flight.FlightClient] = connect
        #: Valid while a lease exists.
        self.client: flight.FlightClient = None

    def lease(self, *, is_stream: bool) -> Lease:
        """Waits for a fork that is in progress. A fork in turn waits for the lease, unless it is for a stream."""
        check_usable()
        with _process.lock:
            if self.client is None:
                self.client = _process.open(self._connect)
                _process.channels.add(self)
            lease: Lease = Lease(self.client, is_stream)
            _process.leases.add(lease)
            return lease


class _Process:
    """The state of pyarrow's gRPC in this process."""

    def __init__(self) -> None:
        # Reentrant, because finalizers make calls.
        self.lock: threading.RLock = threading.RLock()
        self.channels: weakref.WeakSet[Channel] = weakref.WeakSet()
        self.leases: weakref.WeakSet[Lease] = weakref.WeakSet()
        self.inheritables: weakref.WeakSet[Inheritable] = weakref.WeakSet()
        #: What kept gRPC running when this process was forked.
        self.obstacle: str | None = None
        self._id: int = os.getpid()
        self._has_opened: bool = False
        #: These belong to the program's own Flight clients, or to another copy of gRPC, such as grpcio's.
        self._foreign_threads: set[str] = set()
        #: The threads that existed before gRPC started.
        self._earlier_threads: set[str] = set()
        self._must_verify: bool = False

    def open(self, connect: Callable[[], flight.FlightClient]) -> flight.FlightClient:
        """Requires the lock."""
        if self._has_opened:
            return connect()
        self._earlier_threads = _threads()
        self._foreign_threads = _grpc_threads()
        client: flight.FlightClient = connect()
        # pyarrow starts one thread for a client. A gRPC that starts no pool of threads is relying on the parent's.
        if self._must_verify and not self._foreign_threads and len(_threads() - self._earlier_threads) < 3:
            _leak(client)
            self.obstacle = "another pyarrow.flight client or server was open"
            check_usable()
        self._has_opened, self._must_verify = True, False
        return client

    def prepare_fork(self) -> None:
        """Shuts gRPC down if possible, and blocks new calls until the fork is complete."""
        self.notice_fork()
        self.lock.acquire()
        if self.obstacle is not None or self.channels and not _CAN_RESTART or any(x.is_stream for x in self.leases):
            return
        if self._has_opened and _wait_until(lambda: not self.leases):
            for channel in list(self.channels):
                channel.client = None
            self.channels.clear()
            self._has_opened = False
            _wait_until(self._is_shut_down)
        self._foreign_threads = self._foreign_threads if self._has_opened else _grpc_threads()

    def _is_shut_down(self) -> bool:
        """Whether gRPC's threads have exited. A thread names itself, so one that has only just started may be gRPC's."""
        threads: set[str] = _threads()
        unknown: set[str] = threads - self._earlier_threads - {str(each.native_id) for each in threading.enumerate()}
        # A thread can start another and exit between these checks.
        return all(map(_is_asleep, unknown)) and _grpc_threads() <= self._foreign_threads and _threads() <= threads

    def notice_fork(self) -> None:
        """Also precedes each call, because a server that forks in C, such as uWSGI, can skip Python's handlers."""
        if self._id == os.getpid():
            return
        self._id = os.getpid()
        self.lock = threading.RLock()
        self._has_opened = False
        self._must_verify |= bool(self._foreign_threads)
        if self.leases or self.channels:
            _leak([*self.leases, *self.channels])
            is_busy: bool = _CAN_RESTART and bool(self.leases)
            self.obstacle = "a query, scan, subscription or write was running" if is_busy else "a connection was open"
        for each in self.inheritables:
            each.reset_after_fork()


def is_usable() -> bool:
    """Whether this process can use gRPC."""
    _process.notice_fork()
    return _process.obstacle is None


def check_usable() -> None:
    """Raises `ForkError` where gRPC would hang."""
    if not is_usable():
        raise ForkError(
            f"this process can't use MarbleDB, because it was forked while {_process.obstacle} in its parent. Finish or"
            ' close that before the fork, or start workers with multiprocessing\'s method "spawn" or "forkserver"'
        )


def reset_after_forks(state: Inheritable) -> None:
    """Registers the state for as long as it exists."""
    _process.notice_fork()
    _process.inheritables.add(state)


def _leak(value: object) -> None:
    """A global variable would be freed when the interpreter exits."""
    ctypes.pythonapi.Py_IncRef(ctypes.py_object(value))


def _threads() -> set[str]:
    """Empty except on Linux."""
    try:
        return {each.name for each in _THREADS.iterdir()}
    except OSError:
        return set()


def _grpc_threads() -> set[str]:
    found: set[str] = set()
    for thread in _threads():
        with suppress(OSError):
            if (_THREADS / thread / "comm").read_bytes().startswith(_GRPC_THREAD_NAMES):
                found.add(thread)
    return found


def _is_asleep(thread: str) -> bool:
    try:
        return (_THREADS / thread / "stat").read_bytes().rpartition(b") ")[2].startswith(b"S")
    except OSError:
        return False


def _wait_until(condition: Callable[[], bool]) -> bool:
    deadline: float = time.monotonic() + _WAIT_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.002)
    return True


_process: _Process = _Process()
atexit.register(_process.notice_fork)
if hasattr(os, "register_at_fork"):
    os.register_at_fork(
        before=_process.prepare_fork, after_in_parent=lambda: _process.lock.release(), after_in_child=_process.notice_fork
    )
