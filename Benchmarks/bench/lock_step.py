"""A `do_put` client that sends a round of entries in one write, and then waits for all of their results.

gRPC libraries split writes depending on timing, which would change the server's work. This client therefore frames
HTTP/2 itself.
"""

import socket
import struct
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

import hpack
import pyarrow as pa

DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
ACK, END_STREAM, END_HEADERS = 1, 1, 4
INITIAL_WINDOW_SIZE, MAX_FRAME_SIZE = 4, 5
DEFAULT_WINDOW, LARGEST_WINDOW = 65_535, (1 << 31) - 1
STREAM = 1
TIMEOUT_S = 120


def _frame(kind: int, flags: int, stream: int, payload: bytes = b"") -> bytes:
    return len(payload).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + payload


def _varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + _varint(number >> 7)


def _field(number: int, value: bytes) -> bytes:
    """A length-delimited Protocol Buffers field."""
    return _varint(number << 3 | 2) + _varint(len(value)) + value


def flight_data(content: pa.Schema | pa.RecordBatch, descriptor: bytes = b"") -> bytes:
    """The gRPC message of a `FlightData`."""
    ipc = pa.ipc.read_message(content.serialize())
    fields = {1: descriptor, 2: ipc.metadata.to_pybytes(), 1000: ipc.body.to_pybytes()}
    message = b"".join(_field(number, value) for number, value in fields.items() if value)
    return struct.pack(">BI", 0, len(message)) + message


class PutStream:
    """One `do_put` stream on its own connection."""

    def __init__(self, endpoint: str, table: str, schema: pa.Schema) -> None:
        host, _, port = endpoint.rpartition(":")
        self._socket = socket.create_connection((host, int(port)), timeout=TIMEOUT_S)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._input = bytearray()
        self._decoder = hpack.Decoder()
        self._settings: dict[int, int] = {INITIAL_WINDOW_SIZE: DEFAULT_WINDOW, MAX_FRAME_SIZE: 16_384}
        #: The bytes granted by WINDOW_UPDATE less those sent, for the connection and for the stream.
        self._credit = {0: 0, STREAM: 0}
        self._responses = bytearray()
        self.outstanding = 0
        self._is_finished = False
        headers = {
            ":method": "POST",
            ":scheme": "http",
            ":path": "/arrow.flight.protocol.FlightService/DoPut",
            ":authority": endpoint,
            "te": "trailers",
            "content-type": "application/grpc",
        }
        self._socket.sendall(
            b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
            + _frame(SETTINGS, 0, 0, struct.pack(">HI", INITIAL_WINDOW_SIZE, LARGEST_WINDOW))
            + _frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", LARGEST_WINDOW - DEFAULT_WINDOW))
            + _frame(HEADERS, END_HEADERS, STREAM, hpack.Encoder().encode(headers.items()))
        )
        # A FlightDescriptor of the type PATH.
        self._send(flight_data(schema, b"\x08\x01" + _field(3, table.encode())))

    def send(self, messages: Sequence[bytes]) -> None:
        """Sends the messages in one write, if flow control allows it."""
        self.outstanding += len(messages)
        self._send(b"".join(messages))

    @contextmanager
    def sending_in_two_parts(self, message: bytes, first_bytes: int) -> Iterator[None]:
        """Sends at most `first_bytes` of a message's frames, runs the caller's block, and then sends the rest."""
        self.outstanding += 1
        allowed = max(self._window(), 0)
        frames = self._data_frames(message[:allowed])
        self._socket.sendall(frames[:first_bytes])
        yield
        self._socket.sendall(frames[first_bytes:])
        self._send(message[allowed:])

    def wait_for_results(self) -> None:
        while self.outstanding:
            self.receive()

    def finish(self) -> None:
        """Ends the stream, waits for its status, and closes the connection."""
        with self._socket:
            self._socket.sendall(_frame(DATA, END_STREAM, STREAM))
            while not self._is_finished:
                self.receive()

    def _window(self) -> int:
        return min(DEFAULT_WINDOW + self._credit[0], self._settings[INITIAL_WINDOW_SIZE] + self._credit[STREAM])

    def _send(self, data: bytes) -> None:
        while data:
            while self._window() <= 0:
                self.receive()
            part, data = data[: self._window()], data[self._window() :]
            self._socket.sendall(self._data_frames(part))

    def _data_frames(self, data: bytes) -> bytes:
        """Frames the data, and subtracts it from the flow-control windows."""
        for stream in self._credit:
            self._credit[stream] -= len(data)
        size = self._settings[MAX_FRAME_SIZE]
        return b"".join(_frame(DATA, 0, STREAM, data[start : start + size]) for start in range(0, len(data), size))

    def fileno(self) -> int:
        return self._socket.fileno()

    def receive(self) -> None:
        """Reads once and handles every complete frame, so that a selector can drive many streams."""
        data = self._socket.recv(1 << 16)
        if not data:
            raise ConnectionError("the node closed the connection")
        self._input += data
        while not self._is_finished and len(self._input) >= (size := 9 + int.from_bytes(self._input[:3], "big")):
            kind, flags, stream = struct.unpack_from(">BBI", self._input, 3)
            payload = bytes(self._input[9:size])
            del self._input[:size]
            self._handle_frame(kind, flags, stream, payload)

    def _handle_frame(self, kind: int, flags: int, stream: int, payload: bytes) -> None:
        if kind == DATA:
            self._count_results(payload)
        elif kind == WINDOW_UPDATE:
            self._credit[stream] += int.from_bytes(payload, "big")
        elif kind == SETTINGS and not flags & ACK:
            self._settings.update(struct.iter_unpack(">HI", payload))
            self._socket.sendall(_frame(SETTINGS, ACK, 0))
        elif kind == PING and not flags & ACK:
            self._socket.sendall(_frame(PING, ACK, 0, payload))
        elif kind == HEADERS:
            headers = dict(self._decoder.decode(payload, raw=True))
            self._is_finished = bool(flags & END_STREAM)
            if self._is_finished and headers.get(b"grpc-status") != b"0":
                raise ConnectionError(f"do_put failed: {headers}")
        elif kind in (RST_STREAM, GOAWAY):
            raise ConnectionError(f"the node aborted do_put with the HTTP/2 frame {kind}: {payload!r}")

    def _count_results(self, data: bytes) -> None:
        self._responses += data
        while len(self._responses) >= (size := 5 + int.from_bytes(self._responses[1:5], "big")):
            del self._responses[:size]
            self.outstanding -= 1
