"""What a node reports of itself: metrics, readiness and log lines."""

import json
import re
import urllib.error
import urllib.request
from typing import Any

from .cluster import Cluster, Node


def fetch(url: str) -> tuple[Any, str]:
    with urllib.request.urlopen(url, timeout=30) as answer:
        return answer.headers, answer.read().decode()


def metrics_of(node: Node) -> str:
    return fetch(f"http://{node.endpoint}/metrics")[1]


def value(text: str, name: str, **labels: str) -> float | None:
    """The value of one sample; None where it isn't there."""
    for line in text.splitlines():
        found = re.fullmatch(r"(\w+)(?:\{(.*)\})? (\S+)", line)
        if found and found[1] == name:
            own = dict(re.findall(r'(\w+)="([^"]*)"', found[2] or ""))
            if own == labels:
                return float(found[3])
    return None


def readiness(node: Node) -> tuple[int, Any]:
    """The status and the answer of `/health/ready`."""
    try:
        with urllib.request.urlopen(f"http://{node.endpoint}/health/ready", timeout=30) as answer:
            return answer.status, json.load(answer)
    except urllib.error.HTTPError as error:
        return error.code, json.load(error)


def lines(cluster: Cluster, component: str, *texts: str) -> list[str]:
    found = [line for node in cluster.nodes if node.process for line in node.process.output().splitlines()]
    return [line for line in found if component in line and all(text in line for text in texts)]
