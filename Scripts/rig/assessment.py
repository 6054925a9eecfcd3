"""The assessment of a cluster's redundancy, which all tools must present alike."""

import json
import re
from collections.abc import Iterable

from .cluster import Node
from .commands import at, try_marble
from .monitoring import metrics_of
from .placement import balance_of
from .processes import wait_until


def gauges(node: Node) -> dict[str, float]:
    return {name: float(value) for name, value in re.findall(r"^(\w+) (\S+)$", metrics_of(node), re.M)}


def counts(text: str) -> tuple[int, int] | None:
    """The fewest copies, and the failures tolerated."""
    found = re.search(r"current copies: (.*); further node failures tolerated: (\d+)", text)
    return (min(map(int, re.findall(r"\d+", found[1]))), int(found[2])) if found else None


def agree(
    nodes: Iterable[Node], copies: int, tolerated: int, names: str = "", advice: str = "", healthy: bool = True
) -> None:
    """Waits until all tools report this through each of the nodes. The web page shows the result of `balance`."""

    def holds(node: Node) -> bool:
        assessment, metrics = balance_of(node)["assessment"], gauges(node)
        print(node.number, assessment)
        keys = ("copies", "failures_tolerated", "healthy")
        expected = [copies, tolerated, healthy]
        if not expected == [assessment[key] for key in keys] == [metrics.get(f"cluster_{key}") for key in keys]:
            return False
        status, doctor, balance = (try_marble(each, *at(node)) for each in ("status", "doctor", "balance"))
        print(status.stdout, doctor.stdout, balance.stdout)
        return (
            status.returncode == (0 if healthy else 2)
            and all(counts(each.stdout) == (copies, tolerated) for each in (status, doctor, balance))
            and all(re.search(names, each.stdout) for each in (status, doctor, balance))
            and all(re.search(advice, each) for each in (doctor.stdout, balance.stdout, json.dumps(assessment)))
        )

    for node in nodes:
        wait_until(lambda node=node: holds(node), 90, f"all tools agree through node {node.number}")
