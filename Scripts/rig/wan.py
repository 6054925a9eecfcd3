"""Clusters whose nodes reach each other over an emulated network, while clients reach every node directly."""

from collections.abc import Sequence
from pathlib import Path
from typing import Any

from .client import act
from .cluster import CLUSTER_ID, Cluster, Node
from .network import Link, Network, TCPSettings
from .processes import free_ports


class WanNode(Node):
    """A node on the network's host with the node's number.

    Other nodes use `endpoint` and `peer_addresses`, which exist only inside the network. Clients use `client_endpoint`.
    """

    cluster: "WanCluster"

    def __init__(self, cluster: "WanCluster", number: int, joined: Node | None = None) -> None:
        (port,) = free_ports(1)
        network = cluster.network
        network.add(number)
        network.expose(number, port)
        endpoint, *self.peer_addresses = (f"{network.address(number, path)}:{port}" for path in range(network.paths))
        self.client_endpoint = f"127.0.0.1:{port}"
        super().__init__(cluster, number, endpoint, joined)

    @property
    def location(self) -> str:
        return f"{self.cluster.scheme}://{self.client_endpoint}"

    @property
    def launcher(self) -> list[str]:
        """The prefix of a command that runs on this node's host."""
        return self.cluster.network.launcher(self.number)

    def arguments(self) -> list[Any]:
        addresses = ["--peer-addresses", ",".join(self.peer_addresses)] if self.peer_addresses else []
        listening = ["--listen-host", "0.0.0.0", "--advertised-endpoint", self.client_endpoint]
        return [*self.launcher, *super().arguments(), *listening, *addresses]


class WanCluster(Cluster):
    """A `Cluster` with `paths` links between every two nodes. `network` changes, silences and measures the links."""

    nodes: list[WanNode]  # type: ignore[assignment]

    def __init__(
        self,
        directory: Path,
        link: Link,
        size: int = 3,
        paths: int = 1,
        flags: Sequence[str] = (),
        cluster_id: str = CLUSTER_ID,
        tcp: TCPSettings | None = None,
    ) -> None:
        super().__init__(directory, size=0, flags=flags, cluster_id=cluster_id)
        self.network = Network(link, paths, tcp)
        self.nodes = [self.new_node() for _ in range(size)]

    def new_node(self, joined: Node | None = None) -> WanNode:
        """Creates a node with the next number, without starting it or adding it to `nodes`."""
        self.last_number += 1
        return WanNode(self, self.last_number, joined)

    def add(self, through: Node | None = None, flags: Sequence[str] = (), wait: bool = True) -> WanNode:
        node = self.new_node(through or self.leader())
        node.flags = list(flags)
        self.nodes.append(node)
        node.start(wait)
        return node

    def term(self) -> int:
        """The highest term of the root group on the running nodes. Every election raises it."""
        return max(int(act(node, "status")["groups"][0]["term"]) for node in self.nodes if node.running)

    def stop(self) -> None:
        """Stops the nodes and the network. The cluster can't be started again."""
        super().stop()
        self.network.close()
