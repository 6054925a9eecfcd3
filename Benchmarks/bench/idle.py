"""The same rows in few and in many partitioned tables on four nodes: idle CPU, and the repair after a node fails."""

import tempfile
import time

from rig import many_tables, placement
from rig.cluster import Cluster
from rig.processes import ROOT, wait_until

from .cells import Goal, column, markdown, ratio_row
from .results import Parts

TABLE_COUNTS = (10, 1000)
ROW_COUNT = 100_000
SECONDS = 10
GOALS = {
    "idle_cores": ("Idle CPU of three nodes, cores", Goal("≤", 1.5, "×")),
    "repair_seconds": ("Repair of a killed node's replicas, including a 6 s delay, s", Goal("≤", 3, "×")),
}


def measure(table_count: int) -> dict[str, float]:
    flags = ["--election-timeout-ms", "3000", "--repair-after-ms", "6000"]
    with (
        tempfile.TemporaryDirectory(dir=ROOT / "bench-results") as folder,
        Cluster(folder, size=4, flags=flags) as cluster,
    ):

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


def run(rounds: int) -> list[dict[str, dict[str, float]]]:
    """Returns the values of each round, by the number of tables."""
    return [{str(count): measure(count) for count in TABLE_COUNTS} for _ in range(rounds)]


def table(parts: Parts) -> str:
    runs, counts = parts["idle"]["runs"], TABLE_COUNTS[::-1]
    rows = []
    for key, (title, goal) in GOALS.items():
        many, few = (column(runs, str(count), key) for count in counts)
        rows.append(ratio_row(title, many, few, goal))
    return markdown(["Measure", *(f"{count:,} tables" for count in counts), "Ratio", "Goal"], rows)
