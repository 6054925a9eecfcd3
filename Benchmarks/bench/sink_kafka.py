"""A snapshot as JSON to Kafka, beside a C program that sends the finished messages with the same library and settings."""

import struct
import subprocess
import time
from pathlib import Path

from rig.cluster import Node
from rig.kafka import Kafka
from rig.processes import ROOT, binary
from rig.sql import sql

PARTITIONS = 8
# The mock retains 5 MiB of each partition, so the untimed run that captures the messages needs more of them.
CAPTURE_PARTITIONS = 128
# Those of KafkaProducer.swift.
SETTINGS = {
    "partitioner": "murmur2_random",
    "queue.buffering.max.kbytes": "32768",
    "socket.nagle.disable": "true",
    "transaction.timeout.ms": "900000",
    "message.timeout.ms": "60000",
}


def sink_seconds(node: Node, table: str, kafka: Kafka, topic: str) -> float:
    """From the start of the command to its exit."""
    command = [binary("marble"), "sink", "kafka", kafka.brokers, "--topic", topic, "--name", "kafka", "--endpoint", node.endpoint]
    began = time.monotonic()
    subprocess.check_output([*command, "--table", table, "--once"])
    seconds = time.monotonic() - began
    subprocess.check_output([*command, "--remove"])
    return seconds


def capture(node: Node, table: str, file: Path) -> int:
    """Stores the sink's messages with their partitions interleaved, and returns their number."""
    with Kafka() as kafka:
        topic = kafka.create_topic(partitions=CAPTURE_PARTITIONS)
        sink_seconds(node, table, kafka, topic)
        messages = sorted((each.offset(), each.key() or b"", each.value() or b"") for each in kafka.consume(topic))
    with file.open("wb") as output:
        output.writelines(struct.pack("II", len(key), len(value)) + key + value for _, key, value in messages)
    return len(messages)


def bare_seconds(kafka: Kafka, topic: str, file: Path) -> float:
    program, loader = file.with_name("kafka-producer"), ROOT / "Sources/Connectors/CMarbleKafka"
    sources = [ROOT / "Benchmarks/peers/kafka/producer.c", loader / "CMarbleKafka.c"]
    subprocess.run(["clang", "-O2", f"-I{loader}/include", *sources, "-ldl", "-o", program], check=True)
    settings = {**SETTINGS, "bootstrap.servers": kafka.brokers, "transactional.id": topic}
    return float(subprocess.check_output([program, file, topic, *(word for pair in settings.items() for word in pair)]))


def measure(node: Node, table: str, directory: Path) -> tuple[float, float]:
    """Rows per second of the sink, and of the bare producer."""
    file = directory / "kafka-messages"
    count = capture(node, table, file)
    if sql(node, f"select count(*) from {table}") != [(count,)]:
        raise AssertionError("the topic doesn't have one message for each row")
    with Kafka() as kafka:
        ours = sink_seconds(node, table, kafka, kafka.create_topic(partitions=PARTITIONS))
        bare = min(bare_seconds(kafka, kafka.create_topic(partitions=PARTITIONS), file) for _ in range(3))
    file.unlink()
    return count / ours, count / bare
