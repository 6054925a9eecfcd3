"""Moves rows to table files, and waits until snapshots name those files."""

import pathlib

import pyarrow as pa
import pyarrow.compute as pc

from .client import act, create_table, read_system, write
from .cluster import Cluster, Node
from .processes import wait_until


def newest_snapshot(node: Node) -> int:
    names = pathlib.Path(node.data_directory, "snapshots").glob("snapshot-*-*[0-9]")
    return max((int(path.name.split("-")[1]) for path in names), default=0)


def wait_written(cluster: Cluster) -> None:
    """Waits until every node has finished the flushes and merges of all committed writes."""

    def is_done(node: Node) -> bool:
        return set(read_system(node, "compactions")["state"].to_pylist()) <= {"done"}

    cluster.wait_applied()
    wait_until(lambda: all(map(is_done, cluster.nodes)), 60, "all files are written")


def compact(cluster: Cluster, table: str, row_count: int) -> None:
    """Moves all rows of a table to files, on every node."""

    def is_done(node: Node) -> bool:
        listed = read_system(node, "sstables").filter(pc.field("table") == table)
        return sum(listed["live_rows"].to_pylist()) == row_count

    act(cluster.nodes[0], "compact", {"table": table})
    wait_until(lambda: all(map(is_done, cluster.nodes)), 60, f"the rows of {table} are in files")
    wait_written(cluster)


def name_files_in_snapshots(cluster: Cluster) -> None:
    """Writes until each node has made two more snapshots: the second one was begun after this was called."""
    row = pa.table({"id": [0]})
    create_table(cluster.nodes[0], "others", row.schema)
    # A lagging node's next snapshots could end before the last rows.
    cluster.wait_applied()
    for _ in range(2):
        before = [newest_snapshot(node) for node in cluster.nodes]

        def all_made(before: list[int] = before) -> bool:
            # Only a snapshot with more than 1 MiB of rows would wait for more bytes.
            write(cluster.nodes[0], "others", row)
            now = [newest_snapshot(node) for node in cluster.nodes]
            return all(new > old for new, old in zip(now, before, strict=True))

        wait_until(all_made, 60, "a snapshot on each node")


def compact_fully(cluster: Cluster, table: str, row_count: int) -> None:
    """Compacts the table, and waits until the files of every node hold exactly its rows."""
    act(cluster.nodes[0], "compact", {"table": table})

    def is_compacted(node: Node) -> bool:
        files = [each for each in read_system(node, "sstables").to_pylist() if each["table"] == table]
        return sum(each["rows"] for each in files) == sum(each["live_rows"] for each in files) == row_count

    wait_until(lambda: all(map(is_compacted, cluster.nodes)), 60, "the table is compacted")
