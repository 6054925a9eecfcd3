"""Processes whose calendar time differs from the machine's."""

import mmap
import subprocess
import time
from datetime import datetime
from pathlib import Path

from .cluster import Node


def _compile(library: Path, definition: str, *others: str | Path) -> None:
    library.parent.mkdir(parents=True, exist_ok=True)
    source = Path(__file__).with_suffix(".c")
    subprocess.run(["clang", "-shared", "-fPIC", f"-D{definition}", "-o", library, source, *others], check=True)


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
        self._definition = f'AHEAD_FILE="{path}"'
        _compile(self.library, self._definition)
        path.write_bytes(bytes(8))
        with path.open("r+b") as file:
            self._seconds_ahead: memoryview = memoryview(mmap.mmap(file.fileno(), 8)).cast("q")

    def library_folder(self) -> Path:
        """For LD_LIBRARY_PATH, which a node passes on to its connectors, unlike LD_PRELOAD.

        The folder has the clock under the name of a library that `marble` needs, and the clock loads the real one.
        """
        name, folder = "liblz4.so.1", self.library.with_name("libraries")
        real = Path(subprocess.check_output(["clang", f"-print-file-name={name}"], text=True).strip()).resolve(strict=True)
        # The linker records a dependency by its soname, so this stub makes it record the real library's path.
        _compile(folder / "stub.so", "AHEAD=0", f"-Wl,-soname,{real}")
        _compile(folder / name, self._definition, "-Wl,--no-as-needed", folder / "stub.so")
        return folder

    def set(self, now: datetime) -> None:
        """Moves the clock to a time in the machine's future, from which it keeps running."""
        seconds = round(now.timestamp() - time.time())
        assert seconds > 0
        self._seconds_ahead[0] = seconds
