"""Breaks a minority of the voters for good, and requires that writes resume and redundancy returns."""

import random
import time
from collections.abc import Callable
from functools import partial

import pyarrow as pa
from rig.client import write
from rig.placement import CALL_ERRORS, balance_of

from .faults import Faults
from .nodes import IsolatedNode

#: The faults after which a node's replicas must be rebuilt elsewhere.
PERMANENT_KINDS = ("kill", "freeze", "isolate", "mute", "deafen", "hang", "fill", "unwritable")
COPY_COUNT = 3
ROWS = pa.table({"id": range(500)}, metadata={"marble.primary_key": "id"})
PROBES = {
    "probes": ROWS,
    "partitioned_probes": ROWS.replace_schema_metadata({**ROWS.schema.metadata, "marble.partition_by": "id"}),
}


class Liveness:
    """Breaks one node at a time, because two at once could be the majority of a shard."""

    def __init__(self, faults: Faults, seed: int, seconds: float, supervise: Callable[[], None]) -> None:
        self.faults = faults
        self.cluster = faults.cluster
        self.random = random.Random(f"{seed}/liveness")
        self.seconds = seconds
        self.supervise = supervise

    def check(self, kinds: list[str]) -> None:
        """Raises `TimeoutError` if the cluster doesn't heal. The broken nodes move to `cluster.abandoned`."""
        minority = (len(self.cluster.nodes) - len(self.cluster.learners) - 1) // 2
        while len(self.cluster.nodes) < COPY_COUNT + minority:
            spare = self.cluster.add_learner(self.faults.sponsor())
            self._require(f"node {spare.number} has joined as a spare", partial(self._write, [spare]))
        for _ in range(minority):
            broken = self.faults.break_voter(self.random.choice(kinds))
            healthy = [each for each in self.cluster.nodes if each is not broken]
            self._require("writes resume through every healthy node", partial(self._write, healthy))
            self._require(f"every shard has {COPY_COUNT} healthy copies", partial(self._degraded_shards, healthy))
            self._require("writes continue", partial(self._write, healthy))
            self.cluster.nodes.remove(broken)
            self.cluster.abandoned.append(broken)

    def _require(self, goal: str, obstacle: Callable[[], object]) -> None:
        deadline = time.monotonic() + self.seconds
        while True:
            self.supervise()
            try:
                found = obstacle()
            except CALL_ERRORS as error:
                found = error
            if not found:
                self.faults.say(goal)
                return
            if time.monotonic() > deadline:
                raise TimeoutError(f"after {self.seconds} s still not: {goal}: {found}")
            time.sleep(0.3)

    @staticmethod
    def _write(nodes: list[IsolatedNode]) -> None:
        for node in nodes:
            for table, rows in PROBES.items():
                write(node, table, rows, timeout=10)

    @staticmethod
    def _degraded_shards(nodes: list[IsolatedNode]) -> list[object]:
        node_ids = {each.node_id for each in nodes}
        return [
            shard
            for shard in balance_of(nodes[0])["shards"]
            if not shard["healthy"] or len(node_ids.intersection(shard["replicas"], shard["holders"])) < COPY_COUNT
        ]
