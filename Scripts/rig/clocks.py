"""Processes whose calendar time differs from the machine's."""

import mmap
import subprocess
import time
from datetime import datetime
from pathlib import Path

from .cluster import Node


def _compile(library: Path, definition: str) -> None:
    library.parent.mkdir(parents=True, exist_ok=True)
    source = Path(__file__).with_suffix(".c")
    subprocess.run(["clang", "-shared", "-fPIC", f"-D{definition}", "-o", library, source], check=True)


def set_ahead(node: Node, seconds: int) -> None:
    """Takes effect at the node's next start."""
    library = node.cluster.directory / f"clock{node.number}.so"
    _compile(library, f"AHEAD={seconds}")
    node.wrapper += ["env", f"LD_PRELOAD={library}"]


class SharedClock:
    """The calendar time of all processes that preload `library`. Their monotonic clocks are unaffected."""

    def __init__(self, directory: Path) -> None:
        self.library: Path = directory / "shared-clock.so"
        path = directory / "shared-clock"
        _compile(self.library, f'AHEAD_FILE="{path}"')
        path.write_bytes(bytes(8))
        with path.open("r+b") as file:
            self._seconds_ahead: memoryview = memoryview(mmap.mmap(file.fileno(), 8)).cast("q")

    def set(self, now: datetime) -> None:
        """Moves the clock to a time in the machine's future, from which it keeps running."""
        seconds = round(now.timestamp() - time.time())
        assert seconds > 0
        self._seconds_ahead[0] = seconds
