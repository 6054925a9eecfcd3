"""A node stops at a committed command that it doesn't know, and no call can commit one."""

import os
import struct
import subprocess

import pyarrow as pa
import pytest
from pyarrow import flight
from rig.client import TIMEOUT, connected, read, write
from rig.processes import binary

MARK = "the entry to change"
#: Offsets in a log record: its entry kind, the operation and flags of its command, and the kind of its trailer.
KIND, OPERATION, FLAGS, TRAILER = 13, 41, 42, -4


def rows(key, text, is_partitioned):
    metadata = {"marble.primary_key": "id"} | ({"marble.partition_by": "id"} if is_partitioned else {})
    # A smaller piece would be inlined in its record, and bypass the shard's log.
    filler = bytes(17 << 10 if is_partitioned else 0)
    return pa.record_batch({"id": [key], "text": [text], "filler": [filler]}, metadata=metadata)


def crc32c(seed, data):
    crc = seed ^ 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return crc ^ 0xFFFFFFFF


def flip_bit(directory, offset, selects=lambda record: MARK.encode() in record):
    """Changes records of a log with one segment, and corrects its checksums (docs/formats/log.md)."""
    (path,) = directory.rglob("*.segment")
    with path.open("r+b") as file:
        data = bytearray(file.read(1 << 20))
        salt, batch, (chain,) = crc32c(0, data[24:32] + data[16:24]), 64, struct.unpack_from("<I", data, 48)
        while data[batch + 4 : batch + 8] == b"MBAT":
            start, previous = batch + 48, chain
            for _ in range(*struct.unpack_from("<I", data, batch + 32)):
                end = start + 40 + struct.unpack_from("<I", data, start + 8)[0]
                if selects(data[start:end]):
                    data[(start if offset >= 0 else end) + offset] ^= 32
                    struct.pack_into("<I", data, start + 4, crc32c(0, data[start + 8 : end]))
                chain = crc32c(chain, data[start + 4 : start + 8])
                struct.pack_into("<I", data, start, chain)
                start = end + -end % 8
            struct.pack_into("<II", data, batch + 36, previous, chain)
            struct.pack_into("<I", data, batch, crc32c(salt, data[batch + 4 : batch + 48]))
            batch = start
        file.seek(0)
        file.write(data)


def killed_after_writes(make_cluster, is_partitioned):
    """A node, and the index of the second of its three writes."""
    node = make_cluster(size=1).leader()
    indexes = [write(node, "t", rows(key, text, is_partitioned))[0]["index"] for key, text in enumerate(["before", MARK, "after"])]
    node.kill()
    return node, indexes[1]


@pytest.mark.quick_cases("root", "shard")
@pytest.mark.parametrize(("is_partitioned", "offset"), [(False, OPERATION), (True, FLAGS), (True, TRAILER)], ids=["root", "shard", "links"])
def test_a_node_exits_at_an_unknown_command_and_loses_nothing(make_cluster, is_partitioned, offset):
    node, index = killed_after_writes(make_cluster, is_partitioned)

    def selects(record):
        return record[KIND] == 5 and struct.unpack_from("<Q", record, 24) == (index,) if offset == TRAILER else MARK.encode() in record

    flip_bit(node.data_directory, offset, selects)
    assert node.start(wait=False).process.wait() == 1
    assert f"log entry {index} has a command that this version doesn't know" in node.process.output()
    assert "upgrade this node" in node.process.output()

    flip_bit(node.data_directory, offset, selects)
    assert read(node.start(), "t").sort_by("id")["text"].to_pylist() == ["before", MARK, "after"]


def test_a_node_does_not_start_with_an_unknown_entry_kind(make_cluster):
    node, index = killed_after_writes(make_cluster, is_partitioned=False)
    flip_bit(node.data_directory, KIND)
    assert node.start(wait=False).process.wait() == 1
    assert f"kind 33 at index {index}, which this version doesn't know" in node.process.output()


def test_an_embedded_database_with_an_unknown_command_does_not_open(make_cluster):
    node, index = killed_after_writes(make_cluster, is_partitioned=False)
    flip_bit(node.data_directory, OPERATION)
    environment = {**os.environ, "SWIFT_BACKTRACE": "enable=no"}
    done = subprocess.run([binary("notes"), node.data_directory], env=environment, input="\n", capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode != 0
    assert f"log entry {index} has a command" in done.stderr.partition("Error raised at top level")[2]


def test_the_actions_of_shards_commit_no_unknown_command(make_cluster):
    node = make_cluster(size=1).leader()
    trailer = struct.pack("<QII", write(node, "t", rows(1, "before", True))[0]["term"], 0, 0)
    for start in ([9, 1, 64], [1, 200, 0], [1, 1, 96], [1, 8, 1]):
        command = bytes(start).ljust(32, b"\0")
        for action, item in (("marble.park", command), ("marble.commit_pieces", command + trailer)):
            with connected(node) as client:
                (result,) = client.do_action(flight.Action(action, struct.pack("<QQ", 0, len(item)) + item), TIMEOUT)
            assert b"nothing was written, because the command" in result.body.to_pybytes()
    write(node, "t", rows(2, "after", True))
    assert read(node, "t").num_rows == 2
