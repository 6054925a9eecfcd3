"""A TCP relay between a client and a server."""

import contextlib
import socket
import threading
import time


class Relay:
    """Passes a client's bytes on to the server at `target`, and breaks its connections on request."""

    def __init__(self, target: str, delay_seconds: float = 0) -> None:
        self.target: str = target
        self.delay_seconds: float = delay_seconds
        self.sockets: list[socket.socket] = []
        self.listener: socket.socket = socket.create_server(("127.0.0.1", 0))
        self.endpoint: str = f"127.0.0.1:{self.listener.getsockname()[1]}"
        self.location: str = f"grpc://{self.endpoint}"
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                client, _ = self.listener.accept()
                host, port = self.target.rsplit(":", 1)
                server = socket.create_connection((host, int(port)))
                self.sockets += [client, server]
                for copy, ends in (self.copy, (client, server)), (self.copy_responses, (server, client)):
                    ends[0].setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    threading.Thread(target=copy, args=ends, daemon=True).start()

    def copy(self, source: socket.socket, target: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                time.sleep(self.delay_seconds)
                target.sendall(data)

    def copy_responses(self, server: socket.socket, client: socket.socket) -> None:
        """A subclass can change what the client receives."""
        self.copy(server, client)

    def cut(self) -> None:
        sockets, self.sockets = self.sockets, []
        for each in sockets:
            with each, contextlib.suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        with self.listener, contextlib.suppress(OSError):
            self.listener.shutdown(socket.SHUT_RDWR)
        self.cut()
