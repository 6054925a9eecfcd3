"""Nodes whose calendar time is wrong."""

import subprocess
from pathlib import Path

from .cluster import Node


def set_ahead(node: Node, seconds: int) -> None:
    """Takes effect at the node's next start."""
    node.cluster.directory.mkdir(parents=True, exist_ok=True)
    library = node.cluster.directory / f"clock{node.number}.so"
    source = Path(__file__).with_suffix(".c")
    subprocess.run(["clang", "-shared", "-fPIC", f"-DAHEAD={seconds}", "-o", library, source], check=True)
    node.wrapper += ["env", f"LD_PRELOAD={library}"]
