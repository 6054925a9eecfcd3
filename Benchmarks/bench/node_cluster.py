"""The cluster of the `nodes` benchmark: real nodes with equal CPU quotas, and what each of them uses."""

import contextlib
import re
import subprocess
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from rig import placement
from rig.client import act
from rig.cluster import Cluster, Node
from rig.processes import ROOT, Process, wait_until
from rig.shards import wait_balanced

from .quotas import Quotas, writable_parent
from .view_case import cpu_seconds

VOTERS = 3
#: A node that is throttled and has a backlog must not be taken for dead.
FLAGS = ["--election-timeout-ms", "3000", "--heartbeat-interval-ms", "600"]
SOCKET = re.compile(r"(\S+\s+\S+)\s+users:.*?pid=(\d+)(.*)")
SOCKET_BYTES = re.compile(r"\bbytes_(?:sent|received):(\d+)")


def process_of(node: Node) -> Process:
    if node.process is None:
        raise RuntimeError(f"node {node.number} was not started")
    return node.process  # type: ignore[no-any-return]


def socket_bytes() -> dict[tuple[int, str], int]:
    """The bytes that each open loopback connection has sent and received, by process and addresses."""
    command = ["ss", "--tcp", "--numeric", "--processes", "--info", "--oneline", "src", "127.0.0.1"]
    listing = subprocess.run(command, capture_output=True, check=True, text=True).stdout
    return {
        (int(pid), " ".join(addresses.split())): sum(map(int, SOCKET_BYTES.findall(details)))
        for addresses, pid, details in SOCKET.findall(listing)
    }


@dataclass
class Usage:
    """What was used during an interval. The lists have one value per node."""

    seconds: float
    client_cpu_seconds: float
    cpu_seconds: list[float]
    #: Sent and received, on the connections that are still open at the end.
    network_bytes: list[int]


class Meter:
    """Measures the usage since its creation. A node's CPU time includes its SQL process."""

    def __init__(self, cluster: Cluster) -> None:
        self.processes = [process_of(node) for node in cluster.nodes]
        self.sockets = socket_bytes()
        self.cpu_seconds = [cpu_seconds(process.pid) for process in self.processes]
        self.client_cpu_seconds = time.process_time()
        self.began = time.perf_counter()

    def read(self) -> Usage:
        seconds = time.perf_counter() - self.began
        client = time.process_time() - self.client_cpu_seconds
        cpu = [cpu_seconds(each.pid) - before for each, before in zip(self.processes, self.cpu_seconds, strict=True)]
        network = dict.fromkeys((process.pid for process in self.processes), 0)
        for (pid, addresses), count in socket_bytes().items():
            if pid in network:
                network[pid] += count - self.sockets.get((pid, addresses), 0)
        return Usage(seconds, client, cpu, list(network.values()))


class LimitedCluster:
    """A cluster with shards. Its quotas are lifted except during measurements."""

    def __init__(self, cluster: Cluster, quotas: Quotas) -> None:
        self.cluster = cluster
        self.quotas = quotas
        for node in cluster.nodes:
            quotas.add(process_of(node).pid)

    def add_node(self) -> Node:
        """Joins a learner, which is subject to the quota from the moment that it listens."""
        node: Node = self.cluster.add(through=self.cluster.nodes[0])
        self.quotas.add(process_of(node).pid)
        wait_until(node.is_serving, 120, f"{node.endpoint} serves clients")
        return node

    @contextlib.contextmanager
    def limited(self, cores: float) -> Iterator[None]:
        self.quotas.limit(cores)
        try:
            yield
        finally:
            self.quotas.limit(None)

    def wait_applied(self, index: int) -> None:
        """Waits until every node has applied an entry of the root. Polling costs quota, so it is infrequent."""
        deadline = time.monotonic() + 300
        behind = list(self.cluster.nodes)
        while behind := [node for node, each in zip(behind, applied_indexes(behind), strict=True) if each < index]:
            if time.monotonic() > deadline:
                raise TimeoutError(f"nodes {[node.number for node in behind]} have not applied index {index}")
            time.sleep(0.05)


def applied_indexes(nodes: list[Node]) -> list[int]:
    with ThreadPoolExecutor(len(nodes)) as pool:
        return list(pool.map(lambda node: int(act(node, "status")["groups"][0]["applied_index"]), nodes))


@contextlib.contextmanager
def limited_cluster(size: int) -> Iterator[LimitedCluster]:
    """Three voters and `size - 3` learners, with balanced shards."""
    folder = ROOT / "bench-results"
    folder.mkdir(exist_ok=True)
    with (
        Quotas(writable_parent()) as quotas,
        tempfile.TemporaryDirectory(dir=folder) as directory,
        Cluster(Path(directory), size=VOTERS, flags=FLAGS) as cluster,
    ):
        limited = LimitedCluster(cluster, quotas)
        for _ in range(size - VOTERS):
            limited.add_node()
        placement.create_shards(cluster)
        if size > VOTERS:
            placement.wait_settled(cluster)
        else:
            wait_balanced(cluster)
        yield limited
