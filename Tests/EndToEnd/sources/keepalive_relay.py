"""A relay to PostgreSQL that adds keepalives to a replication stream, wherever the server might send one."""

import contextlib
import socket
import struct

from rig.relay import Relay

#: A CopyData message with a keepalive that reports no progress, and requests no reply.
KEEPALIVE = b"d" + struct.pack(">icqq?", 22, b"k", 0, 0, False)


class KeepaliveRelay(Relay):
    """Sends a keepalive after each message of the log. The client must not negotiate encryption."""

    keepalive_count = 0

    def copy_responses(self, server, client):
        with contextlib.suppress(OSError), server.makefile("rb") as responses:
            is_replicating = False
            while len(header := responses.read(5)) == 5:
                kind, length = struct.unpack(">ci", header)
                body = responses.read(length - 4)
                # CopyBothResponse starts the stream, and XLogData carries a message of the log.
                is_replicating = is_replicating or kind == b"W"
                is_change = is_replicating and kind == b"d" and body.startswith(b"w")
                self.keepalive_count += is_change
                client.sendall(header + body + (KEEPALIVE if is_change else b""))
            client.shutdown(socket.SHUT_RDWR)

    def copy(self, source, target):
        """The server must notice a client's exit, in order to release its slot."""
        super().copy(source, target)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)
