"""Hung, slow, failing and full disks. Give a node its disk before it starts."""

import errno
import os
import stat
import subprocess
from collections.abc import Sequence
from pathlib import Path

from .cluster import Node

UNSHARE = ["unshare", "--map-root-user", "--mount"]


class FaultyDisk:
    """Delays or fails a node's `sync`, `write` or `read` calls, but not its reads of mapped files.

    A healthy sync takes `sync_ms` longer. With 0, the event loop may sync by itself, and a hang then freezes the whole node.
    """

    def __init__(self, node: Node, sync_ms: int = 1) -> None:
        directory = node.cluster.directory
        directory.mkdir(parents=True, exist_ok=True)
        library = directory / "disks.so"
        if not library.exists():
            subprocess.run(["clang", "-shared", "-fPIC", "-o", library, Path(__file__).with_suffix(".c")], check=True)
        self._fault = directory / f"node{node.number}.fault"
        self._name = node.data_directory.name
        self._sync_ms = sync_ms
        node.wrapper += ["env", f"LD_PRELOAD={library}", f"DISK_FAULT={self._fault}"]
        self.heal()

    def slow(self, milliseconds: int, operations: Sequence[str] = ("sync",), folder: str = "") -> None:
        """Replaces the previous fault. `folder` is in the data directory, such as `tables`."""
        link = self._fault.with_suffix(".next")
        link.symlink_to(f"{','.join(operations)} {milliseconds} {Path('/', self._name, folder)}")
        link.replace(self._fault)

    def hang(self, operations: Sequence[str] = ("sync",), folder: str = "") -> None:
        self.slow(-1, operations, folder)

    def fail(self, operations: Sequence[str], folder: str = "") -> None:
        self.slow(-2, operations, folder)

    @staticmethod
    def make_unreadable(path: Path) -> None:
        """Reads fail with EIO. The mark is the sticky bit, which like a bad sector stays with the file and not its name."""
        path.chmod(path.stat().st_mode | stat.S_ISVTX)

    def heal(self) -> None:
        self.slow(self._sync_ms)


class SmallDisk:
    """A file system in memory for one node. Its contents end with the node's process."""

    def __init__(self, node: Node, megabytes: int = 300) -> None:
        self._node = node
        mount = node.cluster.directory / f"disk{node.number}"
        mount.mkdir(parents=True)
        node.data_directory = mount / node.data_directory.name
        node.wrapper += [*UNSHARE, "sh", "-c", f'mount -t tmpfs -o size={megabytes}m tmpfs "$0" && exec "$@"', mount]

    @staticmethod
    def is_available() -> bool:
        return subprocess.run([*UNSHARE, "true"], check=False).returncode == 0

    @property
    def _filler(self) -> Path:
        assert self._node.process is not None
        return Path(f"/proc/{self._node.process.pid}/root{self._node.data_directory.parent}/other")

    def fill(self, free_bytes: int = 0) -> None:
        """Another program takes the free space."""
        try:
            with self._filler.open("ab", buffering=0) as file:
                while True:
                    file.write(bytes(1 << 20))
        except OSError as error:
            if error.errno != errno.ENOSPC:
                raise
        os.truncate(self._filler, max(self._filler.stat().st_size - free_bytes, 0))

    def heal(self) -> None:
        self._filler.unlink()
