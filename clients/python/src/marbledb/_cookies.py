"""The cookies by which a node finds a connection's SQL session: its settings, temporary tables and default schema."""

import os
import threading
import uuid

from .errors import SessionLostError

_CLIENT = "arrow_flight_session_id"
_TOKEN = "marble_session"


class Cookies:
    """Shared by all nodes of a connection, so that a node without the session refuses the next statement. Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._process_id = os.getpid()
        # Without this cookie, the session would belong to a network connection, which gRPC shares within the process.
        self._client = str(uuid.uuid4())
        #: Identifies the session; None until a statement has needed one.
        self.token: str | None = None
        #: Why the session was lost, until that has been reported.
        self._loss: str | None = None

    def reset_after_fork(self) -> None:
        """Leaves the session to the parent."""
        self._lock = threading.Lock()
        self._process_id = os.getpid()
        self._client = str(uuid.uuid4())
        if self.token is not None:
            self.token, self._loss = None, "this process was forked and they belong to its parent"

    @property
    def owns_session(self) -> bool:
        return self.token is not None and self._process_id == os.getpid()

    def header(self) -> tuple[bytes, bytes]:
        token = self.token
        return b"cookie", (f"{_CLIENT}={self._client}" + (f"; {_TOKEN}={token}" if token else "")).encode()

    def receive(self, cookie: str) -> None:
        """Handles a header `set-cookie`."""
        name, _, value = cookie.partition(";")[0].partition("=")
        if name != _TOKEN or not value.isprintable():
            return
        with self._lock:
            if not value and self.token is not None:
                self._loss = "their node failed or they were unused for an hour"
                # The session's node may still have it, and must not return to it after another failover.
                self._client = str(uuid.uuid4())
            self.token = value or None

    def check(self) -> None:
        """Raises once for each session that was lost."""
        with self._lock:
            loss, self._loss = self._loss, None
        if loss is not None:
            raise SessionLostError(
                f"the connection's settings, temporary tables and default schema were lost, because {loss}."
                " The statement wasn't run; set them up again"
            )
