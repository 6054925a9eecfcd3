"""Fills a cluster with many small partitioned tables."""

from concurrent.futures import ThreadPoolExecutor

import pyarrow as pa

from rig.client import write
from rig.cluster import Node


def create(node: Node, table_count: int, row_count: int) -> list[str]:
    """Creates tables of `row_count` rows each, and returns their names."""
    rows = pa.table({"id": range(row_count)}, metadata={"marble.primary_key": "id", "marble.partition_by": "id"})
    names = [f"t{number}" for number in range(table_count)]
    # The first table creates the shards.
    write(node, names[0], rows)
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda name: write(node, name, rows), names[1:]))
    return names
