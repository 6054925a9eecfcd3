"""The same rows in few and in many partitioned tables on four nodes: idle CPU, and the repair after a node fails."""

import tempfile
import time

from rig import many_tables, placement
from rig.cluster import Cluster
from rig.processes import wait_until

TABLE_COUNTS = (10, 1000)
ROW_COUNT = 100_000
SECONDS = 10
GOALS = {"idle_cores": 1.5, "repair_seconds": 3}


def measure(table_count: int) -> dict[str, float]:
    flags = ["--election-timeout-ms", "3000", "--repair-after-ms", "6000"]
    with tempfile.TemporaryDirectory() as folder, Cluster(folder, size=4, flags=flags) as cluster:

        def cpu_seconds() -> float:
            return float(sum(node.process.cpu_seconds() for node in cluster.nodes[:3]))

        many_tables.create(cluster.nodes[0], table_count, ROW_COUNT // table_count)
        time.sleep(SECONDS)
        before = cpu_seconds()
        time.sleep(SECONDS)
        idle = (cpu_seconds() - before) / SECONDS
        cluster.nodes[3].kill()
        began = time.monotonic()
        wait_until(lambda: placement.balance_of(cluster.nodes[0])["nodes"][3]["replicas"] == 0, 600, "the repair")
        return {"tables": table_count, "idle_cores": idle, "repair_seconds": time.monotonic() - began}


def run() -> list[dict[str, float]]:
    few, many = runs = [measure(count) for count in TABLE_COUNTS]
    print("| tables | idle cores of three nodes | repair, s |\n|---|---|---|")
    for each in runs:
        print(f"| {each['tables']:,} | {each['idle_cores']:.3f} | {each['repair_seconds']:.1f} |")
    for name, goal in GOALS.items():
        ratio = many[name] / few[name] if few[name] else float("nan")
        print(f"\n{name}: {ratio:.2f}×; goal ≤ {goal}×: {'reached' if ratio <= goal else 'NOT reached'}")
    return runs
