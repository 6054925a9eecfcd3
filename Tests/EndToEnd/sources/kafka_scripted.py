"""A read-only Kafka broker with one topic, whose log a test edits.

It has what librdkafka's mock cluster lacks: transaction markers, lookups by time, new partitions, recreation, compaction, TLS and SASL.
"""

import contextlib
import dataclasses
import io
import socketserver
import struct
import threading
import time

PRODUCE, FETCH, LIST_OFFSETS, METADATA, API_VERSIONS = 0, 1, 2, 3, 18
JOIN_GROUP, SASL_HANDSHAKE, DESCRIBE_CONFIGS, SASL_AUTHENTICATE = 11, 17, 32, 36
# librdkafka uses record batches only if Produce supports them too.
VERSIONS = {PRODUCE: 3, FETCH: 4, LIST_OFFSETS: 2, METADATA: 2, API_VERSIONS: 0}
VERSIONS |= {JOIN_GROUP: 0, SASL_HANDSHAKE: 1, DESCRIBE_CONFIGS: 0, SASL_AUTHENTICATE: 0}
OFFSET_OUT_OF_RANGE, UNKNOWN_TOPIC, UNSUPPORTED_VERSION, AUTHENTICATION_FAILED = 1, 3, 35, 58
TRANSACTIONAL, CONTROL = 0x10, 0x20
PRODUCER_ID = 7
TOPIC = "scripted"


def pack(layout, *values):
    return struct.pack(">" + layout, *values)


def take(stream, layout):
    return struct.unpack(">" + layout, stream.read(struct.calcsize(">" + layout)))


def string(text):
    return pack("h", len(text)) + text.encode()


def array(items):
    return pack("i", len(items)) + b"".join(items)


def sized(content):
    """The length is a zigzag varint of up to two bytes."""
    high, low = divmod(2 * len(content), 128)
    assert high < 128
    return bytes([low | 128, high] if high else [low]) + content


def crc32c(content):
    crc = 0xFFFFFFFF
    for byte in content:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return crc ^ 0xFFFFFFFF


@dataclasses.dataclass
class Log:
    """A partition, with one record in each batch."""

    batches: list = dataclasses.field(default_factory=list)
    times: list = dataclasses.field(default_factory=list)
    aborted: list = dataclasses.field(default_factory=list)
    start: int = 0
    open_since: int | None = None

    def append(self, value, timestamp=0, key=b"", flags=0):
        flags |= 0 if self.open_since is None else TRANSACTIONAL
        body = pack("hiqqqhii", flags, 0, timestamp, timestamp, PRODUCER_ID, 0, 0, 1)
        body += sized(bytes(3) + sized(key) + sized(value) + bytes(1))
        self.times.append(timestamp)
        self.batches.append(pack("qiibI", len(self.batches), len(body) + 9, 0, 2, crc32c(body)) + body)

    def end(self, is_committed):
        return self.open_since if is_committed and self.open_since is not None else len(self.batches)


class ScriptedKafka(socketserver.ThreadingTCPServer):
    daemon_threads = True

    def __init__(self):
        super().__init__(("127.0.0.1", 0), None)
        self.brokers, self.cluster_id, self.logs = f"127.0.0.1:{self.server_address[1]}", "first", []
        self.lock, self.fetch_count, self.lookup_count = threading.Lock(), 0, 0
        self.tls, self.password = None, None
        self.settings = {"cleanup.policy": "delete", "delete.retention.ms": "86400000"}
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def create_topic(self, partitions):
        self.logs = [Log() for _ in range(partitions)]
        return TOPIC

    def produce(self, _, messages, partition=0, timestamp=0):
        with self.lock:
            for message in messages:
                self.logs[partition].append(message, timestamp)

    @contextlib.contextmanager
    def transaction(self, commits):
        log = self.logs[0]
        log.open_since = len(log.batches)
        yield
        with self.lock:
            if not commits:
                log.aborted.append((log.open_since, len(log.batches)))
            log.append(bytes(6), key=pack("hh", 0, commits), flags=CONTROL)
            log.open_since = None

    def get_request(self):
        connection, address = super().get_request()
        return self.tls.wrap_socket(connection, server_side=True) if self.tls else connection, address

    def finish_request(self, connection, _):
        answers = {
            FETCH: self.fetch,
            LIST_OFFSETS: self.list_offsets,
            METADATA: self.metadata,
            API_VERSIONS: self.versions,
            SASL_HANDSHAKE: self.mechanisms,
            DESCRIBE_CONFIGS: self.describe,
            SASL_AUTHENTICATE: self.authenticate,
        }
        with contextlib.suppress(OSError), connection.makefile("rb") as stream:
            while size := stream.read(4):
                request = io.BytesIO(stream.read(int.from_bytes(size)))
                key, version, number, name_size = take(request, "hhih")
                request.read(name_size)
                if key == FETCH:
                    time.sleep(0.02)
                with self.lock:
                    body = answers[key](request) if version == VERSIONS[key] else pack("hi", UNSUPPORTED_VERSION, 0)
                connection.sendall(pack("ii", len(body) + 4, number) + body)

    def versions(self, _):
        return pack("h", 0) + array([pack("hhh", key, 0, version) for key, version in VERSIONS.items()])

    def describe(self, _):
        entries = [string(name) + string(value) + bytes(3) for name, value in self.settings.items()]
        return pack("i", 0) + array([pack("hhb", 0, -1, 2) + string(TOPIC) + array(entries)])

    def mechanisms(self, _):
        return pack("h", 0) + array([string("PLAIN")])

    def authenticate(self, request):
        password = request.read().rpartition(b"\0")[2].decode()
        if password == self.password:
            return pack("hhi", 0, -1, 0)
        return pack("h", AUTHENTICATION_FAILED) + string(f"{password} is wrong") + pack("i", 0)

    def metadata(self, _):
        broker = pack("i", 1) + string("127.0.0.1") + pack("ih", self.server_address[1], -1)
        partitions = [pack("hii", 0, number, 1) + array([pack("i", 1)]) * 2 for number in range(len(self.logs))]
        topic = pack("h", 0 if self.logs else UNKNOWN_TOPIC) + string(TOPIC) + pack("b", 0) + array(partitions)
        return array([broker]) + string(self.cluster_id) + pack("i", 1) + array([topic])

    def each_partition(self, request, layout, answer):
        request.read(take(request, "ih")[1])
        asked = [take(request, layout) for _ in range(*take(request, "i"))]
        partitions = [pack("i", number) + answer(self.logs[number], value) for number, value, *_ in asked]
        return pack("i", 0) + array([string(TOPIC) + array(partitions)])

    def list_offsets(self, request):
        _, is_committed = take(request, "ib")
        self.lookup_count += is_committed

        def answer(log, moment):
            first = next((offset for offset, each in enumerate(log.times) if each >= moment), -1)
            return pack("hqq", 0, -1, {-2: log.start, -1: log.end(is_committed)}.get(moment, first))

        return self.each_partition(request, "iq", answer)

    def fetch(self, request):
        *_, is_committed = take(request, "iiiib")
        self.fetch_count += 1

        def answer(log, offset):
            error = 0 if log.start <= offset <= len(log.batches) else OFFSET_OUT_OF_RANGE
            records = b"" if error else b"".join(log.batches[offset : log.end(is_committed)])
            aborted = [pack("qq", PRODUCER_ID, first) for first, last in log.aborted if is_committed and last >= offset]
            return (
                pack("hqq", error, len(log.batches), log.end(True)) + array(aborted) + pack("i", len(records)) + records
            )

        return self.each_partition(request, "iqi", answer)
