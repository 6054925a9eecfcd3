"""Helpers for tests of commits: small limits, `write_tables`, the log, restarts and restores."""

import base64
import contextlib
import json
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pyarrow as pa
from pyarrow import flight
from .client import TIMEOUT, act, connected
from .cluster import Cluster, Node
from .commands import marble
from .processes import Process, binary, wait_until

#: Changes above about 20 kB are committed in parts, and spill above four times that. The log keeps its entries.
SMALL_ENTRIES = ["--max-message-bytes", "65536", "--snapshot-distance", "1000000"]


def encoded(table: str, rows: pa.Table, operation: str = "upsert") -> dict[str, str]:
    """An element of the `writes` of `write_tables`."""
    sink = pa.BufferOutputStream()
    with pa.ipc.new_stream(sink, rows.schema) as writer:
        writer.write_table(rows)
    return {"table": table, "operation": operation, "rows": base64.b64encode(sink.getvalue()).decode()}


def last_index(node: Node) -> int:
    """An index that the node has applied, and that covers all acknowledged writes."""
    act(node, "positions", {"names": []})
    index = int(act(node, "status")["groups"][0]["commit_index"])
    # Shards add entries of their own, which the first barrier need not cover.
    wait_until(lambda: act(node, "status")["groups"][0]["applied_index"] >= index, 30, f"index {index} is applied")
    return index


def logged(node: Node, kind: str, after: int) -> list[dict[str, Any]]:
    """The entries of one kind after an index."""
    last_index(node)
    ticket = flight.Ticket(json.dumps({"system": "log", "from": after + 1, "columns": ["index", "kind", "table"]}))
    with connected(node) as client:
        return [each for each in client.do_get(ticket, TIMEOUT).read_all().to_pylist() if each["kind"] == kind]


@contextlib.contextmanager
def in_parts(node: Node) -> Iterator[None]:
    """Asserts that the block commits through staging tables."""
    start = last_index(node)
    yield
    assert logged(node, "prepare_commit", start), "the change was not committed in parts"


@contextlib.contextmanager
def setting(node: Node, name: str, value: int) -> Iterator[None]:
    (before,) = (each["value"] for each in act(node, "settings")["settings"] if each["setting"] == name)
    act(node, "change_setting", {"setting": name, "value": value})
    try:
        yield
    finally:
        act(node, "change_setting", {"setting": name, "value": before})


@contextlib.contextmanager
def repeating(step: Callable[[int], object]) -> Iterator[list[object]]:
    """Calls `step` with 0, 1, … before, during and after the block, and collects its results."""
    results, done = [step(0)], threading.Event()

    def repeat() -> None:
        while not done.is_set():
            results.append(step(len(results)))
        results.append(step(len(results)))

    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(repeat)
        try:
            yield results
        finally:
            done.set()
        running.result()


def restart(cluster: Cluster) -> None:
    """Kills all nodes, and starts them again."""
    cluster.stop()
    cluster.start()


def last_archived(directory: Path) -> int:
    """The last log index that an archive holds."""
    return max((int(path.name.split("-")[1]) for path in directory.glob("log/*")), default=0)


@contextlib.contextmanager
def archiving(node: Node, directory: Path) -> Iterator[None]:
    """Takes a backup, and archives the log of the block."""
    marble("backup", directory, "--endpoint", node.endpoint)
    command = [binary("marble"), "archive", directory, "--endpoint", node.endpoint, "--every", "1"]
    process = Process(command, directory.with_suffix(".log"))
    try:
        yield
        end = last_index(node)
        wait_until(lambda: last_archived(directory) >= end, 30, "the entries are archived")
    finally:
        process.terminate()


def restored(make_cluster: Callable[..., Cluster], directory: Path, *options: object) -> Node:
    cluster = make_cluster(start=False, size=1, cluster_id="restored")
    node: Node = cluster.nodes[0]
    marble("restore", directory, "--data-dir", node.data_directory, "--cluster-id", "restored", *options)
    cluster.start()
    return node
