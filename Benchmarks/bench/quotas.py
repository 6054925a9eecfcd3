"""CPU quotas for single processes, through control groups of version 1 or 2."""

import os
from functools import partial
from pathlib import Path

from rig.control_groups import Parent, parents
from rig.process_tree import process_tree
from rig.processes import wait_until

#: A process that has used its quota is stopped for the rest of the period, so the period bounds its pauses.
PERIOD_US = 25_000
#: The kernel accepts no quota below one millisecond per period.
CORES_MIN = 1_000 / PERIOD_US


class QuotasUnavailable(Exception):
    """This process can't create control groups with a CPU quota."""


def writable_parent() -> Parent:
    for parent in parents():
        if os.access(parent.directory, os.W_OK):
            return parent
    raise QuotasUnavailable(
        "can't set CPU quotas, because no control group with the cpu controller is writable. "
        "Run the benchmark as root on Linux, with /sys/fs/cgroup mounted read-write."
    )


def is_empty(group: Path) -> bool:
    return not (group / "cgroup.procs").read_text()


class Quotas:
    """One control group per process, all with the same quota. The processes must exit before the context does."""

    def __init__(self, parent: Parent) -> None:
        self.parent = parent
        self.groups: list[Path] = []
        self.cores: float | None = None

    def __enter__(self) -> "Quotas":
        return self

    def __exit__(self, *_: object) -> None:
        while self.groups:
            group = self.groups.pop()
            # A SQL process exits shortly after its node.
            wait_until(partial(is_empty, group), 30, f"{group} has no processes")
            group.rmdir()

    def add(self, pid: int) -> None:
        """Moves a process, with its threads and descendants, into a new group that has the current quota."""
        group = self.parent.directory / f"marble-bench-{os.getpid()}-{pid}"
        group.mkdir()
        self.groups.append(group)
        self._write_quota(group)
        for each in process_tree(pid):
            (group / "cgroup.procs").write_text(str(each))

    def limit(self, cores: float | None) -> None:
        """Sets the quota of every process; None lifts it."""
        self.cores = cores
        for group in self.groups:
            self._write_quota(group)

    def _write_quota(self, group: Path) -> None:
        quota_us = None if self.cores is None else round(self.cores * PERIOD_US)
        if self.parent.version == 1:
            (group / "cpu.cfs_period_us").write_text(str(PERIOD_US))
            (group / "cpu.cfs_quota_us").write_text(str(quota_us or -1))
        else:
            (group / "cpu.max").write_text(f"{quota_us or 'max'} {PERIOD_US}")
