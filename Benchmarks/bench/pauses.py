"""The longest pause of writes after each kind of failure, in election timeouts.

Each failure hits a new cluster of three nodes, and is never undone. A client of a healthy follower begins a write to each
table every 50 ms; a partitioned write has rows for every shard. A pause is the time between two acknowledgments.
"""

import contextlib
import os
import random
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path
from typing import Any

import pyarrow as pa
from rig import damage, network
from rig.client import act, create_table, write
from rig.disks import FaultyDisk, SmallDisk
from rig.placement import CALL_ERRORS
from rig.processes import ROOT, wait_until
from rig.shards import partitioned, wait_balanced
from rig.wan import WanCluster

from .cells import Goal, capitalized, column, markdown, spread, verdict
from .failover import ELECTION_TIMEOUT_MS, HEARTBEAT_MS
from .results import Parts

TIMEOUT_S = ELECTION_TIMEOUT_MS / 1000
INTERVAL_S = 0.05
#: In election timeouts, as are the next two.
GOAL = 5
#: Outlasts the late responses, which can pause writes too: a slow disk shows after six syncs, and a node with a damaged
#: log may restart after 18 timeouts.
LONG_OBSERVATION = 25
#: How long to wait for the end of a pause that outlasts the observation.
PATIENCE = 10
ROWS = pa.table({"id": range(200)})
TABLES = {"ordinary": ROWS.schema, "partitioned": partitioned(ROWS.schema, "id")}


class Scene:
    """A running cluster with its tables, and the role of each node."""

    def __init__(self, cluster: WanCluster, disk: Callable[..., Any] | None) -> None:
        disks = {node.number: disk(node) for node in cluster.nodes} if disk else {}
        cluster.start()
        for table, schema in TABLES.items():
            create_table(cluster.nodes[0], table, schema, ["id"])
            write(cluster.nodes[0], table, ROWS)
            act(cluster.nodes[0], "compact", {"table": table})
        wait_balanced(cluster)
        self.network = cluster.network
        self.leader = cluster.leader()
        self.gateway, self.follower = (node for node in cluster.nodes if node is not self.leader)
        self.disk: Any = disks.get(self.leader.number)

    def fill_disk(self) -> None:
        """Also uses up the space that the log has preallocated."""
        self.disk.fill()
        ballast = pa.table({"id": [0], "bytes": [os.urandom(4 << 20)]}, metadata={"marble.primary_key": "id"})

        def is_full() -> bool:
            with contextlib.suppress(*CALL_ERRORS):
                write(self.gateway, "ballast", ballast, timeout=GOAL * TIMEOUT_S)
            return not act(self.leader, "health")["components"]["log"]["healthy"]

        wait_until(is_full, 60, "the leader's log is full")

    def damage_files(self, kind: str, how: Callable[[Path, random.Random], None]) -> None:
        wait_until(lambda: damage.damage(self.leader, kind, how, random.Random(0)), 30, f"a {kind} file exists")
        with contextlib.suppress(*CALL_ERRORS):
            act(self.leader, "start_scrub")


@dataclass(frozen=True)
class Failure:
    name: str
    begin: Callable[[Scene], object]
    disk: Callable[..., Any] | None = None
    #: In election timeouts.
    observation: int = 7


FAILURES = (
    Failure("leader killed", lambda s: s.leader.kill()),
    Failure("leader frozen", lambda s: s.leader.pause()),
    Failure("leader can't send", lambda s: s.network.silence(a=s.leader.number, one_way=True)),
    Failure("leader can't receive", lambda s: s.network.silence(b=s.leader.number, one_way=True)),
    Failure("link to the leader broken", lambda s: s.network.silence(s.gateway.number, s.leader.number)),
    Failure("link between followers broken", lambda s: s.network.silence(s.gateway.number, s.follower.number)),
    Failure(
        "leader's syncs take two timeouts", lambda s: s.disk.slow(2 * ELECTION_TIMEOUT_MS), FaultyDisk, LONG_OBSERVATION
    ),
    Failure("leader's disk hangs", lambda s: s.disk.hang(), FaultyDisk, LONG_OBSERVATION),
    Failure("leader's disk full", Scene.fill_disk, SmallDisk),
    Failure("leader's table files truncated", lambda s: s.damage_files("table", damage.truncate), None, LONG_OBSERVATION),
    Failure("leader's log removed", lambda s: s.damage_files("log", damage.remove), None, LONG_OBSERVATION),
)


class Writer(threading.Thread):
    """Doesn't wait for a write before the next one, so that the client's timeout doesn't lengthen a pause."""

    def __init__(self, scene: Scene, table: str) -> None:
        super().__init__(daemon=True)
        self.node = scene.gateway
        self.table = table
        self.acknowledged: list[float] = []
        self.stopping = threading.Event()

    def run(self) -> None:
        with ThreadPoolExecutor(128) as pool:
            while not self.stopping.wait(INTERVAL_S):
                pool.submit(self._write)

    def _write(self) -> None:
        with contextlib.suppress(*CALL_ERRORS):
            write(self.node, self.table, ROWS, timeout=GOAL * TIMEOUT_S)
            self.acknowledged.append(time.monotonic())

    def longest_pause(self, start: float, end: float) -> float | None:
        """In election timeouts, of the pauses that overlap the period; None if the last one hasn't ended."""
        times = sorted(self.acknowledged)
        if times[-1] <= end:
            return None
        return max(after - before for before, after in pairwise(times) if after > start and before <= end) / TIMEOUT_S


def measure(scene: Scene, failure: Failure) -> dict[str, float | None]:
    """The longest pause for each table; None if its writes haven't resumed."""
    writers = [Writer(scene, table) for table in TABLES]
    for writer in writers:
        writer.start()
    try:
        wait_until(lambda: all(each.acknowledged for each in writers), 30, "writes are acknowledged")
        start = time.monotonic()
        failure.begin(scene)
        time.sleep(failure.observation * TIMEOUT_S)
        end = time.monotonic()
        with contextlib.suppress(TimeoutError):
            wait_until(lambda: all(each.acknowledged[-1] > end for each in writers), PATIENCE * TIMEOUT_S, "writes resume")
        return {each.table: each.longest_pause(start, end) for each in writers}
    finally:
        for writer in writers:
            writer.stopping.set()
        for writer in writers:
            writer.join()


def measure_round() -> dict[str, dict[str, float | None]]:
    flags = ["--election-timeout-ms", str(ELECTION_TIMEOUT_MS), "--heartbeat-interval-ms", str(HEARTBEAT_MS)]
    results = {}
    for failure in FAILURES:
        with tempfile.TemporaryDirectory(dir=ROOT / "bench-results") as directory:
            cluster = WanCluster(Path(directory), network.Link(), flags=flags)
            try:
                results[failure.name] = measure(Scene(cluster, failure.disk), failure)
            finally:
                cluster.stop()
        print(f"  {failure.name}: {results[failure.name]}", file=sys.stderr)
    return results


def run(rounds: int) -> list[dict[str, dict[str, float | None]]]:
    """Returns the pauses of each round, by failure and table."""
    if reason := network.unavailable_reason():
        sys.exit(f"pauses: {reason}")
    return [measure_round() for _ in range(rounds)]


def table(parts: Parts) -> str:
    """Writes that do not resume miss the goal, even in a single round."""
    runs, goal = parts["pauses"]["runs"], Goal("≤", GOAL)

    def cell(pauses: list[Any]) -> str:
        stopped = pauses.count(None)
        return f"Not resumed in {stopped} of {len(pauses)} rounds" if stopped else spread(pauses, places=1)

    rows = []
    for failure in runs[0]:
        sides = [column(runs, failure, each) for each in TABLES]
        is_reached = all(None not in each and goal.is_reached(each) for each in sides)
        rows.append([capitalized(failure), *map(cell, sides), verdict(str(goal), is_reached)])
    return markdown(["Longest pause, election timeouts", "Ordinary table", "Partitioned table", "Goal"], rows)
