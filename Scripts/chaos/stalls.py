"""Saves the state of every node while the cluster acknowledges no write."""

import json
import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from rig.client import act
from rig.cluster import Node
from rig.placement import CALL_ERRORS

#: Seconds without an acknowledged write before the first report, and between further reports.
STALL_S = 10
ACTIONS = ("status", "health", "metrics")
TIMEOUT_S = 3


class StallWatch(threading.Thread):
    """Repeats its report while a stall lasts, so that the counters show what still makes progress."""

    def __init__(
        self,
        directory: Path,
        nodes: Callable[[], Sequence[Node]],
        last_write: Callable[[], float],
        say: Callable[[str], None],
    ) -> None:
        """`last_write` returns the time of the latest acknowledgment on the monotonic clock."""
        super().__init__(daemon=True)
        self.directory = directory
        self.nodes = nodes
        self.last_write = last_write
        self.say = say
        self.stopping = threading.Event()
        self._report_count = 0
        self._reported_at = float("-inf")

    def run(self) -> None:
        while not self.stopping.wait(0.5):
            self.check(time.monotonic())

    def check(self, now: float) -> None:
        """Saves a report if one is due."""
        last_write = self.last_write()
        if now - max(last_write, self._reported_at) < STALL_S:
            return
        self._reported_at = now
        self._report_count += 1
        nodes = self.nodes()
        with ThreadPoolExecutor(len(nodes)) as pool:
            states = {str(node.number): state for node, state in zip(nodes, pool.map(state_of, nodes), strict=True)}
        path = self.directory / f"stall-{self._report_count}.json"
        path.write_text(json.dumps({"seconds_without_write": now - last_write, "nodes": states}, indent=1))
        self.say(f"no write was acknowledged for {now - last_write:.0f} s; the state of the nodes is in {path}")


def state_of(node: Node) -> dict[str, Any]:
    """The result of each action, or its error."""
    state = {}
    for action in ACTIONS:
        try:
            state[action] = act(node, action, timeout=TIMEOUT_S)
        except CALL_ERRORS as error:
            state[action] = {"error": str(error)}
    return state
