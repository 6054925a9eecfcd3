"""Files that only scrubbing reads, and the check that a node has repaired its files."""

import threading
import time
from collections.abc import Callable

import pyarrow as pa
from rig.client import act, create_table, read, write
from rig.cluster import Node
from rig.placement import CALL_ERRORS
from rig.shards import partitioned

from .nodes import IsolatedCluster, IsolatedNode

COLD_ROWS = pa.table({"id": range(10_000), "name": [f"name {each}" for each in range(10_000)]})
COLD_SCHEMA = COLD_ROWS.schema.with_metadata({"marble.keep_changes": "24h"})
COLD_TABLES = {"cold": COLD_SCHEMA, "partitioned_cold": partitioned(COLD_SCHEMA, "id")}


def create_cold_tables(node: Node) -> None:
    """Gives every node table and index files. The journals are too small for files, and stay in the snapshots."""
    for table, schema in COLD_TABLES.items():
        create_table(node, table, schema, ["id"])
        act(node, "alter_table", {"table": table, "add_index": {"name": f"{table}_names", "columns": ["name"]}})
        write(node, table, COLD_ROWS)
        act(node, "compact", {"table": table})


def has_cold_rows(node: Node) -> bool:
    return all(
        read(node, table).sort_by("id").columns == COLD_ROWS.columns
        and read(node, table, where="name = 'name 77'")["id"].to_pylist() == [77]
        for table in COLD_TABLES
    )


class RepairWatch(threading.Thread):
    """Runs until a node votes and its own scrubbing finds no damage. It requests no repair."""

    def __init__(self, cluster: IsolatedCluster, node: IsolatedNode, say: Callable[[str], None]) -> None:
        super().__init__(daemon=True)
        self.cluster = cluster
        self.node = node
        self.say = say
        #: The latest evidence against a repair.
        self.state: object = "it has not answered"

    def run(self) -> None:
        clean_passes: set[int] = set()
        # The first pass may have ended before the damage, and the second one may have begun before it.
        while len(clean_passes) < 3:
            if self.node not in self.cluster.nodes:
                return
            time.sleep(0.5)
            number = self._clean_pass()
            clean_passes = set() if number is None else clean_passes | {number}
        self.say(f"node {self.node.number} has repaired its files")

    def _clean_pass(self) -> int | None:
        try:
            self.state = scrub, health = act(self.node, "scrub", timeout=5), act(self.node, "health", timeout=5)
        except CALL_ERRORS as error:
            self.state = error
            return None
        is_whole = not any(health["condition"][each] for each in ("damaged_files", "lost_vote", "regaining_vote"))
        is_clean = health["ready"] and is_whole and scrub["last"] and not scrub["last"]["damaged_files"]
        return int(scrub["passes"]) if is_clean else None
