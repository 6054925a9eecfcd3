"""Nodes with damaged Raft files, and the rows that show whether they have recovered."""

from collections.abc import Callable
from typing import Any

import pyarrow as pa

from . import placement
from .client import create_table, read, status_of, write
from .cluster import Cluster, Node
from .placement import CALL_ERRORS
from .processes import wait_until
from .shards import partitioned

SCHEMA = pa.schema([("id", pa.int64())])
FLAGS = [*placement.FLAGS, "--snapshot-distance", "5"]
REGAINED = "regained its vote"
SHARD_SNAPSHOTS = "shards/*/*[0-9]"


def ids(first: int, end: int) -> pa.Table:
    return pa.table({"id": range(first, end)}, schema=SCHEMA)


def last_words(node: Node) -> str:
    wait_until(lambda: not node.running, 60, "the node ends")
    assert node.process and node.process.child.returncode == 1
    return str(node.process.output())


def group(node: Node) -> dict[str, Any]:
    return dict(status_of(node)["groups"][0])


def kind(cluster: Cluster, node: Node) -> str:
    members = group(cluster.leader())["members"]
    return next(str(each["kind"]) for each in members if each["node_id"] == node.number)


def damage(node: Node, pattern: str, offset: int | None = None) -> None:
    damaged = 0
    for path in node.data_directory.glob(pattern):
        try:
            file = path.open("r+b")
        except FileNotFoundError:
            # A node that runs removes its older snapshots.
            continue
        with file:
            place = file.seek(offset or file.seek(0, 2) // 2)
            byte = file.read(1)[0]
            file.seek(place)
            file.write(bytes([byte ^ 1]))
        damaged += 1
    assert damaged


def eventually(call: Callable[[], object], what: str) -> None:
    def succeeds() -> object:
        try:
            return call()
        except CALL_ERRORS:
            return False

    wait_until(succeeds, 90, what)


def put(node: Node, first: int, end: int) -> None:
    eventually(lambda: [write(node, "rows", ids(first, end))], "a write")


def fill(cluster: Cluster, node: Node, shard_count: int = 3) -> None:
    """Writes 200 rows, again and again, until a node has trimmed the logs of some shards."""
    wait_until(lambda: all(kind(cluster, each) == "voter" for each in cluster.nodes[:3]), 60, "voters")
    create_table(cluster.leader(), "rows", partitioned(SCHEMA, "id"), ["id"])

    def is_trimmed() -> bool:
        put(cluster.nodes[0], 0, 200)
        return len({path.parent for path in node.data_directory.glob(SHARD_SNAPSHOTS)}) >= shard_count

    wait_until(is_trimmed, 90, "snapshots of shards")


def check_without(gone: Node, node: Node) -> None:
    """The groups of the stopped node have a quorum only if all their other members vote."""
    gone.kill()
    put(node, 200, 400)
    eventually(lambda: read(node, "rows").sort_by("id")["id"].equals(pa.chunked_array([range(400)])), "all rows")
