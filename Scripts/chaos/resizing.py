"""Grows and shrinks the cluster over and over, so that faults meet shards that move and split."""

import random
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

from rig import placement
from rig.client import act

from .faults import Faults
from .nodes import IsolatedCluster, IsolatedNode

#: The first node joins after this time, so that faults also meet a cluster that has every shard on every node.
DELAY_S = 6
#: The cluster shrinks after this time even if faults have kept it from becoming balanced.
BALANCE_PATIENCE_S = 20
#: Longer at first, so that a run of the default duration includes a split.
FIRST_BALANCE_PATIENCE_S = 60


class Removal(threading.Thread):
    """Requests the removal of a member until it has been drained and removed."""

    def __init__(self, cluster: IsolatedCluster, node: IsolatedNode) -> None:
        super().__init__(daemon=True)
        self.cluster = cluster
        self.node = node
        self.node_id = node.node_id
        self.refusal = "it is being drained"

    def run(self) -> None:
        while True:
            through = random.choice([each for each in self.cluster.nodes if each is not self.node])
            try:
                # After a linearizable read, the node knows every committed membership.
                act(through, "tables", timeout=5)
                if all(each["node_id"] != self.node_id for each in act(through, "members", timeout=5)["members"]):
                    return
                act(through, "remove_member", {"node_id": self.node_id}, timeout=10)
                return
            except placement.CALL_ERRORS as error:
                self.refusal = str(error)
                time.sleep(0.3)


class Resizing:
    """Adds learners up to a size, waits for balance, and removes them again.

    The thread that injects the faults calls `step`, so a node never disappears under a fault that has it.
    """

    def __init__(self, cluster: IsolatedCluster, faults: Faults, size: int, seed: int, say: Callable[[str], None]):
        self.cluster = cluster
        self.faults = faults
        self.say = say
        self.learner_count = max(size - len(cluster.nodes), 0)
        self.random = random.Random(f"{seed}/resizing")
        self.joined = self.removed = 0
        self.removal: Removal | None = None
        #: Once set, only the current growth or removal is completed.
        self.is_stopping = False
        #: What it waits for; None when it has stopped.
        self.activity: str | None = "it has not begun"
        self._steps = self._cycles()

    def step(self) -> None:
        self.activity = next(self._steps, None)

    @property
    def leaving(self) -> IsolatedNode | None:
        return self.removal.node if self.removal else None

    def settled_balance(self, node: IsolatedNode) -> dict[str, Any] | None:
        """The node's result of `balance`, if it shows all nodes with their shares."""
        node_ids = [each.node_id for each in self.cluster.nodes]
        try:
            balance = placement.balance_of(node, timeout=0.5)
        except placement.CALL_ERRORS:
            return None
        is_settled = None not in node_ids and placement.is_settled(balance, filter(None, node_ids))
        return balance if is_settled else None

    def _cycles(self) -> Iterator[str]:
        if not self.learner_count:
            return
        yield from self._pause(DELAY_S)
        while True:
            yield from self._grow()
            deadline = time.monotonic() + (BALANCE_PATIENCE_S if self.removed else FIRST_BALANCE_PATIENCE_S)
            while time.monotonic() < deadline and not self.is_stopping:
                if balance := self.settled_balance(self.random.choice(self.cluster.nodes)):
                    self.say(f"{balance['shard_count']} shards are balanced over {len(self.cluster.nodes)} nodes")
                    break
                yield from self._pause(1)
            while self.cluster.learners and not self.is_stopping:
                yield from self._remove(self.random.choice(self.cluster.learners))
            if self.is_stopping:
                return

    def _pause(self, seconds: float) -> Iterator[str]:
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            yield "it pauses"

    def _grow(self) -> Iterator[str]:
        for _ in range(self.learner_count):
            node = self.cluster.add_learner(self.faults.sponsor())
            self.joined += 1
            self.say(f"node {node.number} joins")
            yield from self._pause(self.random.uniform(0, 2))
        for node in self.cluster.learners:
            while node.node_id is None:
                yield f"node {node.number} has not joined"

    def _remove(self, node: IsolatedNode) -> Iterator[str]:
        self.say(f"node {node.number} is drained")
        self.removal = Removal(self.cluster, node)
        self.removal.start()
        while self.removal.is_alive() or node in self.faults.hit:
            yield f"node {node.number} has not been removed: {self.removal.refusal}"
        self.cluster.nodes.remove(node)
        self.cluster.learners.remove(node)
        node.remove()
        self.removal = None
        self.removed += 1
        self.say(f"node {node.number} has left")
