"""A cluster whose nodes have a namespace and a small disk each, and can be replaced."""

import re
import shutil
import subprocess
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pyarrow as pa
from pyarrow import flight
from rig.client import act, status_of
from rig.cluster import Node
from rig.disks import FaultyDisk
from rig.network import Link
from rig.wan import WanCluster, WanNode

DISK_BYTES = 1 << 30
#: Elections and snapshots come often, so that faults meet them.
FLAGS = (
    "--election-timeout-ms", "600", "--heartbeat-interval-ms", "100", "--snapshot-distance", "200",
    # A fault that lasts longer has the node's replicas rebuilt elsewhere.
    "--repair-after-ms", "6000",
    "--scrub-interval-ms", "1000", "--scrub-bytes-per-second", "100000000",
)  # fmt: skip


def run(*command: object) -> None:
    """Runs a command, whose complaint is the error's message if it fails."""
    words = [str(each) for each in command]
    result = subprocess.run(words, capture_output=True, text=True, check=False)
    if result.returncode != 0:
        raise RuntimeError(f"`{' '.join(words)}` failed: {result.stderr.strip()}")


class IsolatedNode(WanNode):
    """A node in a namespace of its own. Its data directory is a file system of its own."""

    def __init__(self, cluster: "IsolatedCluster", number: int, joined: Node | None = None) -> None:
        super().__init__(cluster, number, joined)
        self.data_directory.mkdir(parents=True)
        run("mount", "-t", "tmpfs", "-o", f"size={DISK_BYTES}", "tmpfs", self.data_directory)
        # A node syncs on its event loop only if the disk is fast, and faults should meet both ways.
        self.disk = FaultyDisk(self, sync_ms=number % 2)

    @property
    def node_id(self) -> int | None:
        """Its ID in the cluster, once it has one."""
        if self.joined is None:
            return self.number
        ready = re.search(r"^ready endpoint=.* node=(\d+)", self.log.read_text(), re.MULTILINE)
        return int(ready[1]) if ready else None

    @property
    def log(self) -> Path:
        return self.cluster.directory / f"node{self.number}.log"

    def fill_disk(self) -> None:
        """Leaves no room beside what is there."""
        for attempts_left in reversed(range(100)):
            used = shutil.disk_usage(self.data_directory).used
            try:
                self._resize(max(used, 4096))
                return
            except RuntimeError:
                # The node has written more meanwhile.
                if attempts_left == 0:
                    raise

    def free_disk(self) -> None:
        self._resize(DISK_BYTES)

    def _resize(self, size: int) -> None:
        run("mount", "-o", f"remount,size={size}", self.data_directory)

    def remove(self) -> None:
        """Ends the node, and its disk and network with it."""
        if self.running:
            self.kill()
        run("umount", self.data_directory)
        self.data_directory.rmdir()
        self.cluster.network.remove(self.number)


class IsolatedCluster(WanCluster):
    """The nodes of `rig.wan.WanCluster`, each an `IsolatedNode`."""

    nodes: list[IsolatedNode]

    def __init__(self, directory: Path, size: int, paths: int) -> None:
        run("ip", "link", "set", "lo", "up")
        super().__init__(directory, Link(), size=0, paths=paths, flags=FLAGS, cluster_id="chaos")
        self.numbers = iter(range(1, 255))
        self.nodes = [IsolatedNode(self, next(self.numbers)) for _ in range(size)]
        #: The nodes that have joined only to take shards, and don't vote in the root.
        self.learners: list[IsolatedNode] = []
        #: The members that are broken for good, and no longer in `nodes`.
        self.abandoned: list[IsolatedNode] = []
        self.founders = ",".join(node.endpoint for node in self.nodes)

    @property
    def endpoints(self) -> str:
        """What stands in the settings of the first members, whoever is a member now."""
        return self.founders

    def add_learner(self, through: IsolatedNode) -> IsolatedNode:
        """Starts a node, without waiting for it to join."""
        node = IsolatedNode(self, next(self.numbers), through)
        node.start(wait=False)
        self.learners.append(node)
        self.nodes.append(node)
        return node

    def stop(self) -> None:
        for node in self.abandoned:
            node.kill()
        super().stop()

    def present_leader(self) -> IsolatedNode | None:
        """The node that leads now, if one does."""
        leaders = []
        for node in list(self.nodes):
            status = status_of(node, timeout=1) if node.running else None
            if status and status["groups"][0]["role"] == "leader":
                leaders.append((status["groups"][0]["term"], node.number, node))
        return max(leaders)[2] if leaders else None


class Replacement(threading.Thread):
    """Has a new node take another one's place, however long the cluster needs for it."""

    def __init__(
        self,
        cluster: IsolatedCluster,
        gone: IsolatedNode,
        through: IsolatedNode,
        say: Callable[[str], None],
    ) -> None:
        super().__init__(daemon=True)
        self.say = say
        self.cluster = cluster
        self.gone = gone
        self.new = IsolatedNode(cluster, next(cluster.numbers), joined=through)
        #: The last refusal.
        self.reason = "it has not joined yet"
        self._removal = threading.Lock()

    def restart_gone(self) -> None:
        """Starts the old node again, unless it has been replaced."""
        with self._removal:
            if self.gone in self.cluster.nodes and not self.gone.running:
                self.gone.start(wait=False)

    def run(self) -> None:
        self.new.start(wait=False)
        self.cluster.nodes.append(self.new)
        while self.new.node_id is None or not self._is_done():
            time.sleep(0.5)
        with self._removal:
            self.cluster.nodes.remove(self.gone)
            self.gone.remove()
        self.say(f"node {self.new.number} has replaced node {self.gone.number}")

    def _is_done(self) -> bool:
        for node in list(self.cluster.nodes):
            if node is self.gone or not node.running:
                continue
            try:
                members = {each["node_id"]: each["kind"] for each in self._ask(node, "members")}
                if self.gone.node_id not in members and members.get(self.new.node_id) == "voter":
                    return True
                change = {"node_id": self.gone.node_id, "by": self.new.node_id}
                self._ask(node, "replace_member", change)
                return True
            except (flight.FlightError, pa.ArrowException, OSError) as refusal:
                self.reason = str(refusal)
        return False

    @staticmethod
    def _ask(node: Node, action: str, body: dict[str, Any] | None = None) -> list[dict[str, Any]]:
        return act(node, action, body, timeout=10)["members"]
