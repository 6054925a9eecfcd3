"""Measures a link with one plain TCP connection.

    tcp_link.py MODE              prints a port, and serves one client on it
    tcp_link.py MODE HOST PORT    prints the result

The mode `round-trip` yields the median round trip in seconds, and `stream` the bytes per second after slow start.
"""

import contextlib
import socket
import statistics
import sys
import time

ROUND_TRIPS = 11
WARM_UP_S, STREAM_S = 3, 3
BUFFER = bytearray(1 << 20)


def serve(mode: str) -> None:
    with socket.create_server(("", 0)) as listener:
        print(listener.getsockname()[1], flush=True)
        connection, _ = listener.accept()
    with connection, contextlib.suppress(ConnectionError):
        while mode == "stream":
            connection.sendall(BUFFER)
        while request := connection.recv(1):
            connection.sendall(request)


def round_trip(connection: socket.socket) -> float:
    began = time.perf_counter()
    connection.sendall(b"x")
    connection.recv(1)
    return time.perf_counter() - began


def receive(connection: socket.socket, seconds: float) -> float:
    began, byte_count = time.perf_counter(), 0
    while (elapsed := time.perf_counter() - began) < seconds:
        byte_count += connection.recv_into(BUFFER)
    return byte_count / elapsed


def measure(mode: str, host: str, port: str) -> None:
    with socket.create_connection((host, int(port))) as connection:
        if mode == "stream":
            receive(connection, WARM_UP_S)
            print(receive(connection, STREAM_S))
        else:
            print(statistics.median(round_trip(connection) for _ in range(ROUND_TRIPS)))


if __name__ == "__main__":
    (serve if len(sys.argv) == 2 else measure)(*sys.argv[1:])
