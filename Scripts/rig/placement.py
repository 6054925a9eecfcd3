"""Clusters whose shards are on subsets of the nodes: joining, leaving, balance, and which shard a key belongs to."""

import itertools
import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

import pyarrow as pa
from pyarrow import flight

from .client import act, create_table, drop_table, status_of
from .cluster import Cluster, Node
from .processes import wait_until
from .shards import partitioned

#: The planner acts on reports, which nodes send twice per election timeout.
FLAGS = ["--election-timeout-ms", "1000", "--heartbeat-interval-ms", "200"]
#: What a call raises if the node refuses it or doesn't answer.
CALL_ERRORS = (flight.FlightError, pa.ArrowException, OSError)
POLL_S = 0.2

GOLDEN_RATIO = 0x9E3779B97F4A7C15
MASK = 2**64 - 1


def running(cluster: Cluster) -> list[Node]:
    return [node for node in cluster.nodes if node.running]


def change_setting(cluster: Cluster, setting: str, value: object) -> None:
    for node in running(cluster):
        act(node, "change_setting", {"setting": setting, "value": value})


def node_with_id(cluster: Cluster, node_id: int) -> Node:
    (node,) = (node for node in cluster.nodes if node.number == node_id)
    return node


def balance_of(node: Node, timeout: float = 10) -> dict[str, Any]:
    return dict(act(node, "balance", timeout=timeout))


def replicas_of(cluster: Cluster, shard: int) -> list[Node]:
    """The nodes that vote in a shard, according to the root's leader."""
    return [node_with_id(cluster, each) for each in balance_of(cluster.leader())["shards"][shard]["replicas"]]


def join(cluster: Cluster, count: int = 1, flags: Sequence[str] = ()) -> list[Node]:
    """Adds nodes as learners of the root, and waits until they serve clients. Their shards arrive later."""
    nodes = [cluster.add(flags=flags) for _ in range(count)]
    for node in nodes:
        wait_until(node.is_serving, 60, f"{node.endpoint} serves clients")
    return nodes


def remove(cluster: Cluster, *nodes: Node, seconds: float = 180) -> None:
    """Removes members one after the other, each once it has been drained, and stops their processes.

    The request is repeated if it fails, because leaders may change or crash while a node is drained.
    """
    for node in nodes:
        deadline = time.monotonic() + seconds
        for attempt in itertools.count():
            others = [each for each in running(cluster) if each is not node]
            through = others[attempt % len(others)]
            try:
                if all(each["node_id"] != node.number for each in act(through, "members", timeout=10)["members"]):
                    break
                act(through, "remove_member", {"node_id": node.number}, timeout=max(deadline - time.monotonic(), 1))
                break
            except CALL_ERRORS as error:
                if time.monotonic() > deadline:
                    raise TimeoutError(f"node {node.number} is still a member after {seconds} s") from error
                time.sleep(POLL_S)
        cluster.nodes.remove(node)
        if node.running:
            node.kill()


def is_settled(balance: dict[str, Any], node_ids: Iterable[int]) -> bool:
    """Whether these nodes are the live ones, no move is left, and every shard has its leader and its copies."""
    live = [each for each in balance["nodes"] if each["state"] == "live"]
    leaders = [each["leaders"] for each in live]
    return bool(
        balance["distributed"]
        and balance["balanced"]
        and not balance["moves"]
        and {each["node_id"] for each in live} == set(node_ids)
        and sum(leaders) == balance["shard_count"]
        and max(leaders) - min(leaders) <= 1
        and all(each["healthy"] and sorted(each["holders"]) == sorted(each["replicas"]) for each in balance["shards"])
    )


def wait_settled(cluster: Cluster, seconds: float = 120) -> dict[str, Any]:
    """Waits until every running node reports the same balanced placement, and returns that result of `balance`.

    The cluster must have shards and more than three data nodes, or have had them, and no witness.
    """
    deadline = time.monotonic() + seconds
    while True:
        nodes = running(cluster)
        node_ids = [node.number for node in nodes]
        seen: object
        try:
            seen = first = balance_of(nodes[0])
            if is_settled(first, node_ids):
                seen = views = [balance_of(node) for node in nodes[1:]]
                replicas = [[each["replicas"] for each in view["shards"]] for view in (first, *views)]
                if all(is_settled(view, node_ids) for view in views) and all(each == replicas[0] for each in replicas):
                    return first
        except (flight.FlightUnavailableError, flight.FlightTimedOutError) as error:
            seen = error
        if time.monotonic() > deadline:
            raise TimeoutError(f"the shards are not balanced after {seconds} s: {seen}")
        time.sleep(POLL_S)


def wait_placed(node: Node) -> None:
    """Waits until only its replicas hold each shard. Other nodes briefly hold the shards of a new table."""
    row_count = sum(each["rows"] for each in act(node, "tables")["tables"] if each["partition_by"])

    def is_placed() -> bool:
        balance = balance_of(node)
        held = sum(each["rows"] or 0 for each in balance["nodes"])
        return held == row_count * balance["shard_replicas"] and all(
            sorted(each["holders"]) == sorted(each["replicas"]) for each in balance["shards"]
        )

    wait_until(is_placed, 60, "only replicas hold the shards")


def create_shards(cluster: Cluster) -> None:
    """Creates the pool of shards, and leaves no table behind."""
    leader = cluster.leader()
    create_table(leader, "creates_shards", partitioned(pa.schema([("id", pa.int64())])))
    drop_table(leader, "creates_shards")


def distribute(cluster: Cluster, size: int = 5) -> dict[str, Any]:
    """Grows a running cluster to `size` nodes with shards, and returns the result of `balance` once it has settled."""
    join(cluster, size - len(cluster.nodes))
    create_shards(cluster)
    return wait_settled(cluster)


def applied_index(node: Node) -> int | None:
    """The root's applied index on a node; None if the node doesn't answer."""
    status = status_of(node)
    return int(status["groups"][0]["applied_index"]) if status else None


def _mix(value: int) -> int:
    value = (value + GOLDEN_RATIO) & MASK
    value = ((value ^ (value >> 30)) * 0xBF58476D1CE4E5B9) & MASK
    value = ((value ^ (value >> 27)) * 0x94D049BB133111EB) & MASK
    return value ^ (value >> 31)


def encode_key(*values: int | str) -> bytes:
    """The encoding of `int64` and `utf8` key columns (docs/formats/keys.md)."""
    return b"".join(
        each.encode().replace(b"\0", b"\0\xff") + b"\0\0" if isinstance(each, str) else (each + 2**63).to_bytes(8)
        for each in values
    )


@dataclass(frozen=True)
class ShardMap:
    """The hash of docs/formats/shards.md, for tables whose partition columns are `int64` or `utf8`."""

    shard_count: int
    #: How often the shards have been doubled.
    split_count: int = 0
    #: Whether the partition key is the whole primary key.
    is_whole_key: bool = True

    @classmethod
    def of(cls, node: Node, table: str) -> "ShardMap":
        found = act(node, "shard_map", {"table": table})
        return cls(found["shard_count"], found["split_count"], found["partition_by"] == found["primary_key"])

    def shard(self, *values: int | str) -> int:
        """The shard of the rows whose partition columns, in primary key order, have these values."""
        key = encode_key(*values)
        *words, last = (int.from_bytes(key[start : start + 8]) for start in range(0, len(key), 8))
        hashed = len(key)
        for word in words:
            hashed = _mix(hashed ^ word)
        if self.is_whole_key:
            hashed = (_mix(hashed ^ (last >> 16)) + ((last & 0xFFFF) >> 3) * GOLDEN_RATIO) & MASK
        else:
            hashed = _mix(hashed ^ last)
        first_count = self.shard_count >> self.split_count
        shard, rest = divmod(hashed * first_count, 2**64)
        for split in range(self.split_count):
            shard += (rest >> (63 - split) & 1) * (first_count << split)
        return shard

    def keys(self, shard: int, count: int = 1, start: int = 0) -> list[int]:
        """The first `int64` keys of a shard from `start` on."""
        if not 0 <= shard < self.shard_count:
            raise ValueError(f"there is no shard {shard} among {self.shard_count}")
        return list(itertools.islice((key for key in itertools.count(start) if self.shard(key) == shard), count))
