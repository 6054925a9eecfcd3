"""Prints the CPU time in which three nodes load and read 300,000 rows: demo_cost.py PROGRAM…

Use it to compare builds of `marble` before you add a module to MARBLE_UNOPTIMIZED. The programs take turns, and each
figure is the median of three rounds. It includes the nodes' SQL processes and the import command.
"""

import resource
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

import pyarrow as pa
import pyarrow.csv
from rig.client import keyed, read, write
from rig.cluster import Cluster
from rig.sql import query

ROW_COUNT = 300_000
BATCH_ROW_COUNT = 10_000
ROUND_COUNT = 3
IDS = range(ROW_COUNT)
ROWS = pa.table({"id": IDS, "sensor": [f"sensor {each % 100}" for each in IDS], "degrees": [each / 8 for each in IDS]})


def tree_seconds(pid: int) -> float:
    """The CPU time of the running threads of a process and its descendants."""
    seconds = 0.0
    for task in Path(f"/proc/{pid}/task").iterdir():
        try:
            seconds += int((task / "schedstat").read_text().split()[0]) / 1e9
            seconds += sum(tree_seconds(int(child)) for child in (task / "children").read_text().split())
        except (FileNotFoundError, ProcessLookupError):
            continue
    return seconds


def measure(program: Path, folder: Path) -> Iterator[tuple[str, float]]:
    cluster = Cluster(folder)
    for each in cluster.nodes:
        each.program = program
    pyarrow.csv.write_csv(ROWS, folder / "rows.csv")

    def seconds() -> float:
        commands = resource.getrusage(resource.RUSAGE_CHILDREN)
        nodes = [tree_seconds(each.process.pid) for each in cluster.nodes if each.process]
        return commands.ru_utime + commands.ru_stime + sum(nodes)

    with cluster:
        node = cluster.leader()
        query(node, "select 1")
        command = [str(program), "import", "imported", str(folder / "rows.csv"), "--endpoint", node.endpoint]
        steps: dict[str, Callable[[], object]] = {
            "write": lambda: write(node, "plain", ROWS.to_batches(BATCH_ROW_COUNT)),
            "write with a key": lambda: write(node, "t", ROWS.cast(keyed(ROWS.schema, "id")).to_batches(BATCH_ROW_COUNT)),
            "import CSV": lambda: subprocess.run(command, check=True, capture_output=True),
            "CREATE TABLE AS": lambda: query(node, "create table copied as from t"),
            "read": lambda: read(node, "t"),
            "SELECT *": lambda: query(node, "from t"),
            "GROUP BY": lambda: query(node, "select sensor, max(degrees) from t group by sensor"),
        }
        for name, step in steps.items():
            before = seconds()
            step()
            cluster.wait_applied()
            yield name, seconds() - before


def main(programs: list[Path]) -> None:
    rounds: list[list[dict[str, float]]] = [[] for _ in programs]
    for _ in range(ROUND_COUNT):
        for program, results in zip(programs, rounds, strict=True):
            with tempfile.TemporaryDirectory() as folder:
                steps = dict(measure(program, Path(folder)))
            results.append(steps | {"total": sum(steps.values())})
    for name in rounds[0][0]:
        medians = [statistics.median(steps[name] for steps in results) for results in rounds]
        print(f"{name:<18}", *(f"{each * 1000:7.0f} ms {each / medians[0]:5.2f}×" for each in medians))


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    main([Path(each).resolve() for each in sys.argv[1:]])
