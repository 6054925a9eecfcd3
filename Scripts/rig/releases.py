"""The programs of earlier releases, which `make upgrade` builds, and the rows that those releases stored."""

import json
import os
from pathlib import Path
from typing import Any

from .client import read
from .cluster import Node

EARLIER = [Path(each) for each in os.environ.get("MARBLE_EARLIER", "").split(":") if each]


def name(program: Path) -> str:
    return program.parent.name


def rows_as_json(node: Node, table: str) -> Any:
    """The rows as JSON has them; what JSON doesn't have, as Python shows it."""
    return json.loads(json.dumps(read(node, table).to_pylist(), default=repr))
