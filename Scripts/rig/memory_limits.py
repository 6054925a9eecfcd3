"""Memory limits for nodes, through control groups of version 1 or 2."""

import os
import signal
import threading
import uuid
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from .cluster import Cluster, Node
from .control_groups import Parent, parents
from .process_tree import process_tree
from .processes import wait_until

GIB = 1 << 30
#: A node derives its budgets from the limit, so it must be in its group before it starts.
LAUNCH = 'mkdir "$0$$" && echo "$2" > "$0$$/$1" && echo $$ > "$0$$/cgroup.procs" && shift 2 && exec "$@"'


def writable_parent() -> Parent | None:
    if os.environ.get("MARBLE_TEST_NO_CGROUPS"):
        return None
    return next((each for each in parents(controller="memory") if os.access(each.directory, os.W_OK)), None)


@contextmanager
def launcher(parent: Parent | None, byte_count: int) -> Iterator[list[str]]:
    """A command prefix that runs a program in a new group with this limit; empty without a parent."""
    if parent is None:
        yield []
        return
    prefix = f"marble-{uuid.uuid4().hex}-"
    limit_file = "memory.limit_in_bytes" if parent.version == 1 else "memory.max"

    def remove_groups() -> bool:
        for group in parent.directory.glob(f"{prefix}*"):
            # A SQL process exits shortly after its node.
            with suppress(OSError):
                group.rmdir()
        return not any(parent.directory.glob(f"{prefix}*"))

    try:
        yield ["sh", "-c", LAUNCH, str(parent.directory / prefix), limit_file, str(byte_count)]
    finally:
        wait_until(remove_groups, 60, "the control groups are removed")


def anonymous_bytes(pid: int) -> int:
    """The resident anonymous memory of a process and its descendants."""
    total = 0
    for each in process_tree(pid):
        with suppress(FileNotFoundError, ProcessLookupError):
            lines = Path(f"/proc/{each}/status").read_text().splitlines()
            total += sum(int(line.split()[1]) << 10 for line in lines if line.startswith("RssAnon:"))
    return total


def equivalent_flags(byte_count: int) -> list[str]:
    """The settings that a node derives from this limit."""
    budget, sql = max(byte_count // 4, 512 << 20), max(byte_count // 4, 256 << 20)
    return ["--memory-budget-bytes", str(budget), "--sql-memory-bytes", str(sql)]


def kill_like_the_kernel(pid: int) -> None:
    """Kills the process with the highest OOM score among a node and its SQL processes."""
    with suppress(FileNotFoundError, ProcessLookupError):
        victim = max(process_tree(pid), key=lambda each: int(Path(f"/proc/{each}/oom_score").read_text()))
        os.kill(victim, signal.SIGKILL)


class MemoryWatch:
    """The peak anonymous memory of each node of a cluster, including its SQL processes."""

    def __init__(self, cluster: Cluster, byte_count: int, is_enforced: bool) -> None:
        self.cluster = cluster
        self.byte_count = byte_count
        #: Whether the kernel enforces the limit. Otherwise, the watch kills a process of a node that exceeds it.
        self.is_enforced = is_enforced
        self.peaks: dict[Node, int] = {}

    def sample_until(self, stopped: threading.Event) -> None:
        while not stopped.wait(0.1):
            for node in self.cluster.nodes:
                if node.process and node.running:
                    used = anonymous_bytes(node.process.pid)
                    self.peaks[node] = max(self.peaks.get(node, 0), used)
                    if used > self.byte_count and not self.is_enforced:
                        kill_like_the_kernel(node.process.pid)

    def check(self) -> None:
        """Fails unless every node is running."""
        for node in self.cluster.nodes:
            assert node.running, (
                f"node {node.number} exited with {node.process and node.process.child.returncode}; "
                f"it used up to {self.peaks.get(node, 0) >> 20} of {self.byte_count >> 20} MiB"
            )


@contextmanager
def limited(cluster: Cluster, byte_count: int = GIB) -> Iterator[MemoryWatch]:
    """Starts a cluster with a memory limit for each node. At the end, checks that all nodes still run, and stops them.

    Without writable control groups, the nodes get the equivalent settings, unless the cluster's flags override them.
    """
    parent, stopped = writable_parent(), threading.Event()
    watch = MemoryWatch(cluster, byte_count, is_enforced=parent is not None)
    if parent is None:
        cluster.flags = [*equivalent_flags(byte_count), *cluster.flags]
    with launcher(parent, byte_count) as prefix:
        cluster.launcher = [*prefix, *cluster.launcher]
        with cluster:
            sampler = threading.Thread(target=watch.sample_until, args=[stopped])
            sampler.start()
            try:
                yield watch
            finally:
                stopped.set()
                sampler.join()
                # A killed node explains a client's error better than that error does.
                watch.check()
