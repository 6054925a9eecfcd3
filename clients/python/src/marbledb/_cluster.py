"""Calls to single nodes, and failover between them."""

import json
import random
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import Any, TypeVar

import pyarrow as pa
from pyarrow import flight

from ._channel import Channel, Lease, check_usable, reset_after_forks
from ._cookies import Cookies
from ._notices import warn_of_result
from ._settings import Settings
from ._status import FAILURES, Call, TrailerCollector, is_transient
from .errors import ChangesUnavailableError, Error, InterfaceError, SnapshotExpiredError, UnavailableError

T = TypeVar("T")

_PROBE_SECONDS = 5
# A node that has been silent for longer is probed before a write that can't be retried.
_RECENT_SECONDS = 1
# Detects a node that hangs, or whose machine has failed, during a call without a deadline.
_KEEPALIVE = [
    ("grpc.keepalive_time_ms", 5_000),
    ("grpc.keepalive_timeout_ms", 10_000),
    ("grpc.http2.ping_timeout_ms", 10_000),
    ("grpc.http2.max_pings_without_data", 0),
]


def _connect(address: str, settings: Settings) -> flight.FlightClient:
    window = [("grpc.http2.bdp_probe", 0), ("grpc.http2.lookahead_bytes", settings.window_bytes)]
    proxy = ("grpc.enable_http_proxy", int(settings.allows_proxy))
    try:
        return flight.FlightClient(
            f"{'grpc+tls' if settings.tls else 'grpc'}://{address}",
            tls_root_certs=settings.tls_root_certs,
            cert_chain=settings.tls_cert,
            private_key=settings.tls_key,
            middleware=[TrailerCollector()],
            generic_options=[*_KEEPALIVE, proxy, *(window if settings.window_bytes else [])],
        )
    except FAILURES as error:
        raise InterfaceError(f"can't connect to {address}: {error}") from None


class Node:
    """The connection to one node. Its methods raise the package's exceptions, and never retry."""

    def __init__(self, address: str, settings: Settings, cookies: Cookies) -> None:
        self.address = address
        self.cookies = cookies
        self._settings = settings
        self._last_response = float("-inf")
        self.channel: Channel = Channel(lambda: _connect(address, settings))

    @property
    def client(self) -> flight.FlightClient:
        """Valid within `call`, or with a lease of the channel."""
        return self.channel.client

    def options(self, timeout: float | None = None) -> flight.FlightCallOptions:
        headers = [*self._settings.headers(), self.cookies.header(), (b"marble-rollback", b"strict")]
        return flight.FlightCallOptions(timeout=timeout, headers=headers)

    @contextmanager
    def call(self, timeout: float | None = None) -> Iterator[flight.FlightCallOptions]:
        """Surrounds one complete call, and provides its options."""
        options = self.options(timeout or self._settings.timeout)
        lease: Lease = self.channel.lease(is_stream=False)
        call = Call(self.address, self.cookies)
        try:
            yield options
        except FAILURES as cause:
            raise call.error(cause) from None
        finally:
            del lease
        self._last_response = time.monotonic()

    def probe(self) -> None:
        """Raises `UnavailableError` unless the node has responded recently or responds now."""
        if time.monotonic() - self._last_response < _RECENT_SECONDS:
            return
        try:
            health = json.loads(self.action("health", b"", _PROBE_SECONDS))
        except Error as error:
            if error.reason != "deadline_exceeded":
                raise
            raise UnavailableError(f"{self.address} didn't respond within {_PROBE_SECONDS} seconds") from None
        if health.get("witness"):
            raise UnavailableError(f"{self.address} is a witness; connect to the nodes that store tables")

    def action(self, name: str, body: bytes, timeout: float | None = None) -> bytes:
        with self.call(timeout) as options:
            return b"".join(each.body.to_pybytes() for each in list(self.client.do_action((name, body), options)))

    def get(self, ticket: bytes) -> pa.Table:
        with self.call() as options:
            rows = self.client.do_get(flight.Ticket(ticket), options).read_all()
        warn_of_result(rows.schema)
        return rows

    def schema(self, command: bytes) -> pa.Schema:
        with self.call() as options:
            return self.client.get_schema(flight.FlightDescriptor.for_command(command), options).schema

    def info(self, command: bytes) -> flight.FlightInfo:
        with self.call() as options:
            return self.client.get_flight_info(flight.FlightDescriptor.for_command(command), options)


class Backoff:
    """Spaces the attempts of one request, up to a time limit."""

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self.reset()

    def reset(self) -> None:
        self._deadline: float | None = None
        self._delay = 0.005

    def wait(self) -> bool:
        """Sleeps before the next attempt; returns False once the time since the first failure is used up."""
        now = time.monotonic()
        if self._deadline is None:
            self._deadline = now + self._seconds
        if now >= self._deadline:
            return False
        time.sleep(random.uniform(0, self._delay))
        self._delay = min(2 * self._delay, 0.5)
        return True


class Cluster:
    """Uses one node until it fails, and then the next. Thread-safe."""

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self.cookies = Cookies()
        self.is_closed = False
        #: Returns the cause if no node will ever respond again. Only the owner of a private node can know that.
        self.permanent_failure: Callable[[], str | None] = lambda: None
        self._lock = threading.Lock()
        self._position = 0
        self._node: Node | None = None
        reset_after_forks(self)

    def reset_after_fork(self) -> None:
        """Another thread of the parent may have held the lock."""
        self._lock = threading.Lock()
        self.cookies.reset_after_fork()

    def check_open(self) -> None:
        if self.is_closed:
            raise InterfaceError("the connection is closed")

    def node(self) -> Node:
        """The current node; a new one is probed first."""
        check_usable()
        with self._lock:
            self.check_open()
            if self._node is None:
                node = Node(self.settings.addresses[self._position], self.settings, self.cookies)
                try:
                    node.probe()
                except UnavailableError:
                    self._advance()
                    raise
                self._node = node
            return self._node

    def connect(self) -> None:
        """Tries each node once."""
        failures = []
        for _ in self.settings.addresses:
            try:
                self.node()
                return
            except UnavailableError as error:
                failures.append(f"\n  {error}")
        raise UnavailableError("no node is reachable; check the addresses and the TLS options:" + "".join(failures))

    def leave(self, node: Node | None) -> None:
        """Fails over, unless another thread has already left this node."""
        with self._lock:
            if node is not None and node is self._node:
                self._advance()

    def _advance(self) -> None:
        # The channel closes with its last call. A new channel doesn't inherit gRPC's reconnection delay.
        self._node = None
        self._position = (self._position + 1) % len(self.settings.addresses)

    def end_session(self) -> None:
        """Drops the temporary tables now, instead of when they expire. Takes no lock, because a finalizer calls it."""
        if (node := self._node) is not None and self.cookies.owns_session:
            with suppress(Error):
                node.action("CloseSession", b"", _PROBE_SECONDS)

    def close(self) -> None:
        self.end_session()
        with self._lock:
            self.is_closed = True
            self._node = None

    def retrying(self, attempt: Callable[[Node], T]) -> T:
        """Runs an idempotent request."""
        return Failover(self).run(attempt)

    def action(self, name: str, body: Mapping[str, Any]) -> Any:
        """Runs an idempotent action."""
        return json.loads(self.retrying(lambda node: node.action(name, json.dumps(body).encode())))


class Failover:
    """Decides whether and where one request continues after an error."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._backoff = Backoff(cluster.settings.retry_seconds)
        self._lacking: Error | None = None
        self._asked_count = 0

    def run(self, attempt: Callable[[Node], T]) -> T:
        while True:
            node = None
            try:
                node = self._cluster.node()
                return attempt(node)
            except Error as error:
                self.recover(node, error)

    def progressed(self) -> None:
        """Restarts the time limit, which applies to each outage."""
        self._backoff.reset()
        self._lacking = None
        self._asked_count = 0

    def recover(self, node: Node | None, error: Error) -> None:
        """Returns when the request should be sent again, and raises otherwise."""
        is_lacking = isinstance(error, ChangesUnavailableError | SnapshotExpiredError)
        if not is_lacking and not is_transient(error):
            raise error
        if isinstance(error, UnavailableError) and (cause := self._cluster.permanent_failure()):
            self._cluster.check_open()
            raise UnavailableError(cause) from None
        if error.reason != "overloaded":
            self._cluster.leave(node)
        if is_lacking:
            self._lacking = error
        if self._lacking is not None:
            # Nodes retain different changes and pins, so each is asked once.
            self._asked_count += 1
            if self._asked_count >= len(self._cluster.settings.addresses):
                raise self._lacking
        elif not self._backoff.wait():
            raise error
