"""Damages the files of a node, whether it runs or not."""

import contextlib
import os
import random
from collections.abc import Callable
from pathlib import Path

from .cluster import Node

#: What a node repairs without an operator, which excludes `identity.json`.
FILES = {
    "table": ("tables/*.arrow",),
    # The table files whose table ID is 2**62 plus a log index.
    "journal": ("tables/t4611686018*.arrow",),
    "index": ("tables/*.index",),
    "snapshot": ("snapshots/*[0-9]",),
    "shard snapshot": ("shards/*/*[0-9]",),
    "log": ("log/*.segment",),
    "auxiliary": ("reserve", "effective-entries", "scrub*"),
}


def _position(path: Path, source: random.Random) -> int:
    """An offset within the written bytes; a log segment is preallocated with zeros."""
    with path.open("rb") as file:
        return source.randrange(len(file.read(8 << 20).rstrip(b"\0")) or 1)


def flip(path: Path, source: random.Random) -> None:
    position = _position(path, source)
    with path.open("r+b", buffering=0) as file:
        for byte in os.pread(file.fileno(), 1, position):
            os.pwrite(file.fileno(), bytes([byte ^ 1 << source.randrange(8)]), position)


def truncate(path: Path, source: random.Random) -> None:
    os.truncate(path, _position(path, source))


def remove(path: Path, _: random.Random) -> None:
    path.unlink()


def files(node: Node, kind: str) -> list[Path]:
    return sorted(path for pattern in FILES[kind] for path in node.data_directory.glob(pattern))


def damage(node: Node, kind: str, how: Callable[[Path, random.Random], None], source: random.Random) -> int:
    """Damages some of the node's files of a kind, and returns their number."""
    paths = files(node, kind)
    count = 0
    for path in source.sample(paths, source.randint(min(len(paths), 1), len(paths))):
        with contextlib.suppress(FileNotFoundError):
            how(path, source)
            count += 1
    return count
