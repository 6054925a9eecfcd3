"""The programs of earlier releases, which `make upgrade` builds, and the rows that those releases stored."""

import json
import os
from pathlib import Path
from typing import Any

from .client import read
from .cluster import Node

EARLIER = [Path(each) for each in os.environ.get("MARBLE_EARLIER", "").split(":") if each]
#: The commits of version 0.1.0 and of the build after it, which lack changes by SQL, changes of the members, and backups.
COMMITS_BEFORE_0_2: tuple[str, ...] = ("dd6f2b5", "90a4a4a")
#: The commits without partitioned tables.
COMMITS_BEFORE_0_3: tuple[str, ...] = (*COMMITS_BEFORE_0_2, "4c91bd0")
#: The commits of the releases with sinks.
COMMITS_SINCE_0_5: tuple[str, ...] = ("1befa78",)
#: The commits of the releases with materialized views.
COMMITS_SINCE_0_4: tuple[str, ...] = ("9d654d8", *COMMITS_SINCE_0_5)
#: The commits of the releases that place shards on subsets of the nodes.
COMMITS_SINCE_0_3: tuple[str, ...] = ("0177f23", *COMMITS_SINCE_0_4)


def name(program: Path) -> str:
    return program.parent.name


def rows_as_json(node: Node, table: str) -> Any:
    """The rows as JSON has them; what JSON doesn't have, as Python shows it."""
    return json.loads(json.dumps(read(node, table).to_pylist(), default=repr))
