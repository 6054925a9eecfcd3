"""The cluster of a run and its clock, through kills and restores."""

import itertools

from rig import placement
from rig.client import act
from rig.clocks import SharedClock
from rig.cluster import Cluster
from rig.commands import marble
from rig.processes import wait_until

from ..record import PATIENCE_SECONDS
from .session import attempts

_VOTER_COUNT_MAX = 3
#: A cluster of this size runs the sources and sinks itself.
_DECLARING_SIZE = 3


class Deployment:
    """`Ingest` and `Sink` accept it in place of a cluster."""

    def __init__(self, directory, size, now):
        self.directory = directory
        self.size = size
        self.clock = SharedClock(directory)
        self.clock.set(now)
        self.environment = {"LD_PRELOAD": str(self.clock.library)}
        self.declares = size == _DECLARING_SIZE
        self._variables = [f"LD_PRELOAD={self.clock.library}"]
        if self.declares:
            self._variables.append(f"LD_LIBRARY_PATH={self.clock.library_folder()}")
        self._numbers = itertools.count(1)
        self._turns = itertools.count()
        self.cluster = self._new_cluster(min(size, _VOTER_COUNT_MAX))

    @property
    def nodes(self):
        return self.cluster.nodes

    @property
    def endpoints(self):
        return ",".join(each.endpoint for each in self.nodes)

    def logs(self):
        """Those of all nodes, also from before a restore."""
        return sorted(self.directory.glob("cluster*/node*.log"))

    def next_node(self):
        """Clients use the running nodes in turn."""
        nodes = placement.running(self.cluster) or self.nodes
        return nodes[next(self._turns) % len(nodes)]

    def act(self, action, body=None):
        """Calls an idempotent action until it succeeds."""
        for may_retry in attempts():
            try:
                return act(self.next_node(), action, body)
            except placement.CALL_ERRORS:
                if not may_retry:
                    raise

    def start(self):
        self.cluster.start()
        if self.size > _VOTER_COUNT_MAX:
            placement.distribute(self.cluster, self.size)
        else:
            placement.join(self.cluster, self.size - len(self.nodes))

    def stop(self):
        self.cluster.stop()

    def restart_killed(self):
        for node in self.nodes:
            if not node.running:
                assert node.process.wait() == -9, f"node {node.number} has crashed:\n{node.process.output()[-4000:]}"
                node.start()
                wait_until(node.is_serving, PATIENCE_SECONDS, f"node {node.number} serves clients")

    def restart(self, node):
        assert node.terminate(PATIENCE_SECONDS) == 0, f"node {node.number} has not stopped in order:\n{node.process.output()[-4000:]}"
        node.start()
        wait_until(node.is_serving, PATIENCE_SECONDS, f"node {node.number} serves clients")

    def back_up(self):
        location = self.directory / f"backup{next(self._numbers)}"
        marble("backup", location, "--endpoint", self.endpoints)
        return location

    def restore(self, location):
        """Replaces the cluster as docs/operations/restore.md describes."""
        self.stop()
        self.cluster = self._new_cluster(1)
        marble("restore", location, "--data-dir", self.nodes[0].data_directory, "--cluster-id", self.cluster.cluster_id)
        self.start()
        for node in self.nodes[1:_VOTER_COUNT_MAX]:
            self.act("promote_member", {"node_id": node.number})

    def _new_cluster(self, size):
        name = f"cluster{next(self._numbers)}"
        # The pipelines write few rows, and the holders of shards should refresh their views nevertheless.
        flags = ["--shard-refresh-min-bytes", "0", *["--connector-hosts", "127.0.0.1"] * self.declares]
        return Cluster(self.directory / name, size, flags=flags, cluster_id=name, launcher=["env", *self._variables])
