"""Clusters of real `marble serve` processes on loopback, each node with a directory of its own."""

import os
import shutil
import signal
from pathlib import Path

from . import regions
from .client import act, status_of
from .processes import Process, binary, free_ports, wait_until

CLUSTER_ID = "test-cluster"


class Node:
    """One node: its endpoint, its data directory, and its process while it runs."""

    def __init__(self, cluster, number, endpoint, joined=None):
        self.cluster = cluster
        #: The node through which it joins; None for one of the cluster's first members.
        self.joined = joined
        self.number = number
        self.endpoint = endpoint
        self.data_directory = cluster.directory / f"node{number}"
        self.process = None
        #: For this node's `marble serve` alone.
        self.flags = []
        #: Like the cluster's `launcher`, for this node alone.
        self.wrapper = []
        #: The node's `marble`, where that isn't the build that is tested.
        self.program = None

    @property
    def location(self):
        return f"{self.cluster.scheme}://{self.endpoint}"

    @property
    def access(self):
        return self.cluster.access

    @property
    def running(self):
        return self.process is not None and self.process.alive

    def arguments(self):
        return [
            *self.cluster.launcher, *self.wrapper, self.program or binary("marble"), "serve",
            "--endpoint", self.endpoint,
            *(
                ["--nodes", self.cluster.endpoints]
                if self.joined is None
                else ["--join", self.joined.endpoint]
            ),
            "--cluster-id", self.cluster.cluster_id,
            "--data-dir", self.data_directory,
            *self.cluster.flags,
            *self.flags,
        ]  # fmt: skip

    def start(self, wait=True):
        """Starts the process, and waits for its ready line."""
        log = self.cluster.directory / f"node{self.number}.log"
        # Releases up to 0.3.0 give correct results only in UTC.
        region = {"TZ": "UTC"} if self.program else regions.environment(self.number)
        self.process = Process(self.arguments(), log, region)
        if wait:
            self.wait_ready()
        return self

    def wait_ready(self, seconds=60):
        return self.process.wait_for_line("ready endpoint=", seconds)

    def is_serving(self):
        """Whether the node calls itself ready; nodes of the first release don't say it."""
        return act(self, "health").get("ready", True)

    def kill(self):
        self.process.kill()

    def terminate(self, seconds=30):
        return self.process.terminate(seconds)

    def pause(self):
        """Waits, because the other threads keep answering until one of them has been scheduled to take the signal."""
        self.process.signal(signal.SIGSTOP)
        flags = os.WSTOPPED | os.WNOHANG | os.WNOWAIT
        wait_until(lambda: not self.process.alive or os.waitid(os.P_PID, self.process.pid, flags), 30, "the node is stopped")

    def resume(self):
        self.process.signal(signal.SIGCONT)

    def wipe(self):
        shutil.rmtree(self.data_directory)

    def stored_bytes(self):
        """The size of the node's data, without the disk space that it only reserves."""
        files = (each for each in self.data_directory.rglob("*") if each.name != "reserve")
        return sum(each.stat().st_size for each in files if each.is_file())


class Cluster:
    """Nodes with one cluster ID and one node list; `flags` go to each `marble serve`.

    `launcher` is a command that runs another one, such as `prlimit --nofile=100`.
    """

    #: How clients connect; see `rig.client.connected`.
    scheme = "grpc"
    access = None

    def __init__(self, directory, size=3, flags=(), cluster_id=CLUSTER_ID, launcher=()):
        self.directory = Path(directory)
        self.launcher = list(launcher)
        self.cluster_id = cluster_id
        self.flags = list(flags)
        self.nodes = []
        self.last_number = size
        for number, port in enumerate(free_ports(size), start=1):
            self.nodes.append(Node(self, number, f"127.0.0.1:{port}"))

    @property
    def endpoints(self):
        return ",".join(node.endpoint for node in self.nodes if node.joined is None)

    def add(self, through=None, flags=(), wait=True):
        """Starts one more node, which joins through a running one; `flags` are for it alone."""
        through = through or self.leader()
        # As the cluster counts them: no number is given twice.
        self.last_number += 1
        node = Node(self, self.last_number, f"127.0.0.1:{free_ports(1)[0]}", through)
        node.flags = list(flags)
        self.nodes.append(node)
        return node.start(wait)

    def start(self):
        for node in self.nodes:
            node.start(wait=False)
        for node in self.nodes:
            node.wait_ready()
        self.leader()
        for node in self.nodes:
            wait_until(node.is_serving, 30, f"{node.endpoint} serves clients")
        return self

    def stop(self):
        for node in self.nodes:
            if node.running:
                node.resume()
                node.kill()

    def __enter__(self):
        try:
            return self.start()
        except BaseException:
            self.stop()
            raise

    def __exit__(self, *_):
        self.stop()

    def leader(self, seconds=30):
        """The running node that the group's members take for their leader, once one is known."""
        running = [node for node in self.nodes if node.running]

        def agreed():
            for node in running:
                status = status_of(node)
                group = status["groups"][0] if status else None
                if group and group["role"] == "leader":
                    return node
            return None

        return wait_until(agreed, seconds, "a leader is elected")

    def followers(self):
        leader = self.leader()
        return [node for node in self.nodes if node.running and node is not leader]

    def wait_applied(self, seconds=60):
        """Waits until all running nodes have applied the same index as the leader."""

        def same():
            groups = [status_of(node) for node in self.nodes if node.running]
            if not all(groups):
                return False
            applied = {each["groups"][0]["applied_index"] for each in groups}
            committed = {each["groups"][0]["commit_index"] for each in groups}
            return len(applied | committed) == 1

        wait_until(same, seconds, "all nodes have applied the same index")
