"""Files that only scrubbing reads, and the check that a node has repaired its files."""

import json
import threading
import time
from collections.abc import Callable

import pyarrow as pa
from pyarrow import flight
from rig import damage
from rig.client import TIMEOUT, act, connected, create_table, read, write
from rig.cluster import Node
from rig.placement import CALL_ERRORS
from rig.processes import wait_until
from rig.shards import partitioned

from .nodes import IsolatedCluster, IsolatedNode

COLD_ROWS = pa.table({"id": range(10_000), "name": [f"name {each}" for each in range(10_000)]})
COLD_SCHEMA = COLD_ROWS.schema.with_metadata({"marble.keep_changes": "24h"})
COLD_TABLES = {"cold": COLD_SCHEMA, "partitioned_cold": partitioned(COLD_SCHEMA, "id")}
JOURNALED_TABLE = "cold_events"
#: Compaction doesn't flush a journal, but exactly this many changes do.
JOURNALED_ROWS = pa.Table.from_batches([pa.record_batch({"value": pa.array([*range(128)] * 512, pa.int8())})] * 16)


def create_cold_tables(node: Node) -> None:
    """Gives every node table, index and journal files."""
    for table, schema in COLD_TABLES.items():
        create_table(node, table, schema, ["id"])
        act(node, "alter_table", {"table": table, "add_index": {"name": f"{table}_names", "columns": ["name"]}})
        write(node, table, COLD_ROWS)
        act(node, "compact", {"table": table})
    create_table(node, JOURNALED_TABLE, JOURNALED_ROWS.schema.with_metadata(COLD_SCHEMA.metadata))
    write(node, JOURNALED_TABLE, JOURNALED_ROWS)
    wait_until(lambda: damage.files(node, "journal"), 60, "a journal is in a file")


def has_cold_rows(node: Node) -> bool:
    return all(
        read(node, table).sort_by("id").columns == COLD_ROWS.columns
        and read(node, table, where="name = 'name 77'")["id"].to_pylist() == [77]
        for table in COLD_TABLES
    )


def has_cold_changes(node: Node) -> bool:
    return _changes(node, JOURNALED_TABLE)["value"] == JOURNALED_ROWS["value"] and all(
        _changes(node, table).select(COLD_ROWS.column_names).sort_by("id").columns == COLD_ROWS.columns
        for table in COLD_TABLES
    )


def _changes(node: Node, table: str) -> pa.Table:
    ticket = flight.Ticket(json.dumps({"changes": table, "after": 0, "follow": False}))
    with connected(node) as client:
        return client.do_get(ticket, TIMEOUT).read_all()


class RepairWatch(threading.Thread):
    """Runs until a node votes and its own scrubbing finds no damage. It requests no repair."""

    def __init__(self, cluster: IsolatedCluster, node: IsolatedNode, say: Callable[[str], None]) -> None:
        super().__init__(daemon=True)
        self.cluster = cluster
        self.node = node
        self.say = say
        #: The latest evidence against a repair.
        self.state: object = "it has not answered"
        #: Stays false if the thread ends with an exception, which must not pass for a repair.
        self.is_done = False

    def run(self) -> None:
        clean_passes: set[int] = set()
        # The first pass may have ended before the damage, and the second one may have begun before it.
        while len(clean_passes) < 3:
            if self.node not in self.cluster.nodes:
                self.is_done = True
                return
            time.sleep(0.5)
            number = self._clean_pass()
            clean_passes = set() if number is None else clean_passes | {number}
        self.say(f"node {self.node.number} has repaired its files")
        self.is_done = True

    def _clean_pass(self) -> int | None:
        try:
            self.state = scrub, health = act(self.node, "scrub", timeout=5), act(self.node, "health", timeout=5)
        except CALL_ERRORS as error:
            self.state = error
            return None
        if not health["ready"]:
            return None
        is_whole = not any(health["condition"][each] for each in ("damaged_files", "lost_vote", "regaining_vote"))
        is_clean = is_whole and scrub["last"] and not scrub["last"]["damaged_files"]
        return int(scrub["passes"]) if is_clean else None
