"""Changes of a cluster's members, and nodes that belong elsewhere."""

import subprocess
from pathlib import Path

from .cluster import Cluster, Node
from .commands import at, try_marble
from .processes import wait_until

FAST = ["--election-timeout-ms", "600", "--heartbeat-interval-ms", "100"]
SNAPSHOTS = [*FAST, "--snapshot-distance", "200"]


def command(node: Node, *arguments: object) -> subprocess.CompletedProcess[str]:
    """`marble members` as an operator types it."""
    return try_marble("members", *arguments, *at(node))


def recover(node: Node, *flags: str) -> subprocess.CompletedProcess[str]:
    return try_marble("recover", node.data_directory, *flags)


def replace(cluster: Cluster, gone: Node, new: Node, asked: Node | None = None) -> None:
    """Has `new` take the place of `gone`, as soon as it has caught up."""
    asked = asked or new

    def done() -> bool:
        result = command(asked, "replace", gone.number, new.number)
        assert result.returncode == 0 or "lacks" in result.stderr, result.stderr
        return result.returncode == 0

    wait_until(done, 60, f"node {new.number} takes the place of node {gone.number}")
    cluster.nodes.remove(gone)


class Foreigner(Cluster):
    """A cluster of one running process, whose node list names the nodes of another cluster too."""

    def __init__(self, directory: Path, other: Cluster, cluster_id: str) -> None:
        super().__init__(directory, size=1, flags=FAST, cluster_id=cluster_id)
        self.own = self.nodes[0]
        self.nodes = [self.own, *other.nodes]
