"""How long nobody can write once the leader was killed: MarbleDB beside etcd, with the same timeouts.

A client calls a node that lives on. It begins a write every 20 ms; the first one that is acknowledged counts.
"""

import base64
import json
import statistics
import tempfile
import threading
import time
import urllib.request
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

import pyarrow as pa
from rig.client import create_table, write
from rig.cluster import Cluster
from rig.etcd import EtcdCluster
from rig.processes import ROOT, wait_until

from .cells import Goal, factor, markdown, ratios, spread
from .results import Parts

ELECTION_TIMEOUT_MS = 1000
HEARTBEAT_MS = 100
KILLS = 5
SCHEMA = pa.schema([("id", pa.int64())])


def seconds_until_written(kill: Callable[[], None], attempt: Callable[[], object]) -> float:
    written: list[float] = []
    first = threading.Event()

    def one() -> None:
        try:
            attempt()
        except (OSError, pa.ArrowException):
            return
        written.append(time.perf_counter())
        first.set()

    with ThreadPoolExecutor(128) as pool:
        began = time.perf_counter()
        kill()
        while not first.is_set():
            pool.submit(one)
            first.wait(0.02)
    return min(written) - began


def marble(directory: Path) -> Iterator[float]:
    flags = ["--election-timeout-ms", ELECTION_TIMEOUT_MS, "--heartbeat-interval-ms", HEARTBEAT_MS]
    with Cluster(directory, flags=flags) as cluster:
        create_table(cluster.leader(), "rows", SCHEMA)
        row = pa.record_batch([pa.array([1])], schema=SCHEMA)
        for _ in range(KILLS):
            leader, other = cluster.leader(), cluster.followers()[0]
            write(other, "rows", row)
            yield seconds_until_written(leader.kill, partial(write, other, "rows", row, timeout=2))
            leader.start()
            cluster.wait_applied()


def etcd(directory: Path) -> Iterator[float]:
    flags = ["--election-timeout", ELECTION_TIMEOUT_MS, "--heartbeat-interval", HEARTBEAT_MS]
    with EtcdCluster(directory, flags=flags) as cluster:

        def call(member: int, path: str, **body: str) -> dict[str, Any]:
            url = f"http://127.0.0.1:{cluster.client_ports[member]}/v3/{path}"
            with urllib.request.urlopen(url, json.dumps(body).encode(), timeout=2) as answer:
                return json.load(answer)

        def put(member: int) -> None:
            text = base64.b64encode(b"key").decode()
            call(member, "kv/put", key=text, value=text)

        def leader() -> int | None:
            """The member that all take for the leader."""
            try:
                answers = [call(member, "maintenance/status") for member in range(3)]
            except OSError:
                return None
            ids = [answer["header"]["member_id"] for answer in answers]
            known = {answer.get("leader") for answer in answers}
            return ids.index(known.pop()) if len(known) == 1 and known <= set(ids) else None

        for _ in range(KILLS):
            wait_until(lambda: leader() is not None, 30, "all members know the leader")
            killed = leader()
            assert killed is not None
            other = (killed + 1) % 3
            put(other)
            yield seconds_until_written(cluster.processes[killed].kill, partial(put, other))
            cluster.restart(killed)


def run(rounds: int) -> dict[str, list[float]]:
    """Returns all times."""
    folder = ROOT / "bench-results"
    folder.mkdir(exist_ok=True)
    times: dict[str, list[float]] = {"MarbleDB": [], "etcd": []}
    for _ in range(rounds):
        for name, side in (("MarbleDB", marble), ("etcd", etcd)):
            with tempfile.TemporaryDirectory(dir=folder) as directory:
                times[name] += side(Path(directory) / "data")
    return times


def table(parts: Parts) -> str:
    """The times are those of all failovers, and a ratio compares the medians of one round."""
    times = parts["failover"]["runs"]
    medians = ([statistics.median(each[at : at + KILLS]) for at in range(0, len(each), KILLS)] for each in times.values())
    shares = ratios(*medians)
    row = [f"{len(times['etcd'])} failovers", *map(spread, times.values()), factor(shares), Goal("≤", 1, "×").cell(shares)]
    return markdown(["Time until the next write", "MarbleDB, s", "etcd, s", "Ratio", "Goal"], [row])
