"""Partitioned tables, and the shards that store them."""

import re
from collections import Counter
from typing import Any

import pyarrow as pa

from .client import act, read_system
from .cluster import Cluster, Node
from .processes import wait_until

PARTITION_BY = b"marble.partition_by"

_NAME = r'(?:"[^"]*"|\w++)+'
_CREATE = re.compile(
    rf"\s*create (?:or replace )?(?:table|materialized view) (?:if not exists )?{_NAME}(?:\.{_NAME})*\s*", re.I
)
_TABLE_KEY = re.compile(r"primary key\s*\(([^)]*)\)", re.I)
_COLUMN_KEY = re.compile(rf"[(,]\s*({_NAME})\s(?:[^,(]|\([^)]*\))*primary key", re.I)


def partitioned(schema: pa.Schema, *columns: str) -> pa.Schema:
    """The schema of a table that is partitioned by the columns; by default by its primary key, if it has one."""
    metadata = schema.metadata or {}
    value = ",".join(columns).encode() or metadata.get(b"marble.primary_key") or b"*"
    return schema.with_metadata({**metadata, PARTITION_BY: value})


def partitioned_statement(sql: str) -> str:
    """Partitions the table or materialized view that a statement creates, by its primary key or else by `*`."""
    create = _CREATE.match(sql)
    if create is None or re.search(r"partitioned by|partition_by", sql, re.I):
        return sql
    end, depth = create.end(), 0
    if sql.startswith("(", end):
        for token in re.compile(r"""'[^']*'|"[^"]*"|[()]""").finditer(sql, end):
            depth += (token[0] == "(") - (token[0] == ")")
            if depth == 0:
                end = token.end()
                break
    columns = sql[create.end() : end]
    key = _TABLE_KEY.search(columns) or _COLUMN_KEY.search(columns)
    return f"{sql[:end]} partitioned by ({key[1] if key else '*'}) {sql[end:]}"


def shards_of(node: Node) -> list[dict[str, Any]]:
    """The rows of the node's system flight `shards`."""
    return list(read_system(node, "shards").to_pylist())


def wait_balanced(cluster: Cluster, seconds: float = 60) -> Counter[int]:
    """Waits until the running voters that store tables agree on the shard leaders, and lead equal shares.

    Returns the number of shards that each of these nodes leads.
    """
    members = act(cluster.leader(), "members")["members"]
    voters = {each["node_id"] for each in members if each["kind"] == "voter" and not each.get("witness")}
    nodes = [node for node in cluster.nodes if node.running and node.number in voters]

    def balanced() -> Counter[int] | None:
        views = [[shard["leader"] for shard in shards_of(node)] for node in nodes]
        counts = Counter(views[0])
        if any(view != views[0] for view in views) or counts.keys() != {node.number for node in nodes}:
            return None
        return counts if max(counts.values()) - min(counts.values()) <= 1 else None

    return Counter(wait_until(balanced, seconds, "the shard leaders are spread evenly"))
