"""The process of a private node."""

import hashlib
import json
import os
import secrets
import select
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import weakref
from collections.abc import Mapping
from contextlib import ExitStack, suppress
from importlib.util import find_spec
from pathlib import Path
from typing import Any

from ._channel import reset_after_forks
from ._local_folder import LOG, STOP_SECONDS, claim
from .errors import InterfaceError, OperationalError

USER = "owner"
_HOST = "127.0.0.1"
#: The prefixes of the settings that decide where the node is and who can reach it.
_RESERVED = tuple(
    "advertised_endpoint auth_ data_dir enable_ssl endpoint join listen_host node_endpoints peer_addresses rdma tls_".split()
)
#: Runs the node, waits until its owner has gone, and deletes the folder. This also works if the owner is killed.
_TEMPORARY = '"$@"; exec >&-; read -r _; command -p rm -rf "$0"'
#: The node that this process last started in each folder.
_latest: "weakref.WeakValueDictionary[str, LocalNode]" = weakref.WeakValueDictionary()


class LocalNode:
    """A running `marble serve`. It stops at the end of its standard input, whose other end only this process holds."""

    def __init__(self, folder: Path | None, settings: Mapping[str, Any]) -> None:
        if reserved := [key for key in settings if key.startswith(_RESERVED)]:
            raise InterfaceError(f"a private node can't have the setting {reserved[0]}; use `marble serve` instead")
        self.token: str = secrets.token_hex(32)
        self.endpoint: str = ""
        self._owner: int = os.getpid()
        self._is_temporary: bool = folder is None
        self._folder: Path = folder or Path(tempfile.mkdtemp(prefix="marbledb-"))
        self._descriptors: ExitStack = ExitStack()
        self._process: subprocess.Popen[bytes] | None = None
        self._lifeline: socket.socket
        self._folder_status: os.stat_result
        reset_after_forks(self)
        try:
            self._start(settings)
        except OSError as error:
            self.stop()
            raise self._failure(str(error)) from error
        except BaseException:
            self.stop()
            raise

    def _start(self, settings: Mapping[str, Any]) -> None:
        program, environment = _find_program()
        real_path = os.path.realpath(self._folder)
        # A dead node still has the lock. A node whose folder was deleted has none, and would write into the new folder.
        if (previous := _latest.get(real_path)) and (previous._has_exited() or previous._has_lost_folder()):
            previous.stop()
        log = claim(self._folder, self._descriptors)
        self._folder_status = self._folder.stat()
        log_start = log.seek(0, os.SEEK_END)
        self.endpoint = f"{_HOST}:{self._reserve_port()}"
        access_list, configuration = self._folder / "local.access-list", self._folder / "local.json"
        access_list.write_text(self._access_list(program, environment))
        values = {
            "cluster_id": "local",
            "endpoint": self.endpoint,
            "node_endpoints": [self.endpoint],
            "data_dir": self._folder,
            "auth_tokens_path": access_list,
            "connector_hosts": ["localhost", "127.0.0.1", "[::1]"],
            "secrets_dir": self._folder / "secrets",
            **settings,
        }
        configuration.write_text(json.dumps(values, default=os.fspath))

        command = [program, "serve", "--config", str(configuration), "--stop-with-input"]
        if self._is_temporary:
            command = ["/bin/sh", "-c", _TEMPORARY, str(self._folder), *command]
        # Unlike a pipe, a socket can be shut down while a forked process still has a copy of it.
        self._lifeline, input_end = map(self._descriptors.enter_context, socket.socketpair())
        input_end.setblocking(True)
        # In its own session, the node doesn't receive the Ctrl-C that interrupts a query.
        self._process = subprocess.Popen(
            command,
            stdin=input_end.fileno(),
            stdout=subprocess.PIPE,
            stderr=log,
            env=environment,
            bufsize=0,
            start_new_session=True,
        )
        assert self._process.stdout is not None
        if not self._descriptors.enter_context(self._process.stdout).readline():
            log.seek(log_start)
            raise self._failure(log.read().decode(errors="replace").strip().rpartition("\n")[2])
        _latest[real_path] = self

    def _reserve_port(self) -> int:
        """On Linux, the node can listen on a port that is only bound, but the kernel assigns it to no other socket."""
        reservation = self._descriptors.enter_context(socket.socket())
        reservation.bind((_HOST, 0))
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        port: int = reservation.getsockname()[1]
        if sys.platform != "linux":
            reservation.close()
        return port

    def _access_list(self, program: str, environment: Mapping[str, str]) -> str:
        """The token is also a password, because PostgreSQL's clients can't send a token without TLS."""
        command = [program, "password", USER, "--role", "admin"]
        user = subprocess.run(command, input=self.token, env=environment, capture_output=True, text=True)
        if user.returncode != 0:
            raise self._failure(user.stderr.strip())
        return f"token {USER} admin sha256:{hashlib.sha256(self.token.encode()).hexdigest()}\n{user.stdout}"

    def _failure(self, cause: str) -> OperationalError:
        return OperationalError(f"can't start a node in {self._folder}: {cause}", "failed_precondition")

    def _has_lost_folder(self) -> bool:
        return not self._folder.exists() or not os.path.samestat(self._folder.stat(), self._folder_status)

    def _has_exited(self) -> bool:
        """Checks for the end of the node's output, because the shell of a temporary node outlives the node."""
        assert self._process is not None and self._process.stdout is not None
        output = select.poll()
        try:
            output.register(self._process.stdout, select.POLLHUP)
        except ValueError:
            return True  # `stop` has closed the output.
        return bool(output.poll(0))

    def permanent_failure(self) -> str | None:
        """The message for a request to a node that has exited. A forked process can't detect that."""
        if os.getpid() != self._owner or not self._has_exited():
            return None
        return f"the private node has stopped; see {self._folder / LOG}, and call marbledb.local() again"

    def reset_after_fork(self) -> None:
        """A forked process must not keep the node running, or the folder locked."""
        self._descriptors.close()

    def stop(self) -> None:
        """Waits until the node has stopped. Does nothing in a forked process."""
        if os.getpid() != self._owner:
            return
        with self._descriptors:
            if self._process is not None:
                with suppress(OSError):
                    self._lifeline.shutdown(socket.SHUT_WR)
                try:
                    self._process.wait(STOP_SECONDS)
                except subprocess.TimeoutExpired:
                    os.killpg(self._process.pid, signal.SIGKILL)
                    self._process.wait()
        if self._is_temporary:
            shutil.rmtree(self._folder, ignore_errors=True)


def _find_program() -> tuple[str, dict[str, str]]:
    """`marble` and its environment, which omits the settings that are meant for other nodes."""
    if find_spec("marbledb_server") is not None:
        import marbledb_server

        try:
            program, environment = str(marbledb_server.PROGRAM), marbledb_server.environment()
        except ImportError as error:
            raise InterfaceError(str(error)) from None
    elif found := shutil.which("marble"):
        program, environment = found, dict(os.environ)
    else:
        raise InterfaceError("marbledb.local() requires the server; install the wheel marbledb-server, or put marble in PATH")
    return program, {
        name: value
        for name, value in environment.items()
        if name.startswith(("MARBLE_SQL_LIBRARY_PATH", "MARBLE_LIB")) or not name.startswith("MARBLE_")
    }
