"""`marble import` of a CSV file into one node, against DuckDB reading the same file once."""

import os
import subprocess
import tempfile
import time
from pathlib import Path

import duckdb
from rig.client import read_system
from rig.cluster import Cluster
from rig.processes import ROOT, binary

from .cells import Goal, capitalized, column, factor, markdown, ratios, spread
from .results import Parts

#: About 1 GiB.
ROWS = int(os.environ.get("MARBLE_BENCH_IMPORT_ROWS", "10000000"))
#: The import may take this many times as long as DuckDB's read.
GOAL = Goal("≤", 1.5, "×")
MODES = {"check only (--preview)": ["--preview"], "table without a key": [], "table with a key": ["--key", "id"]}


def generate(path: Path) -> None:
    """Integers, prices, full-precision doubles, timestamps, short text, and text that needs quotes."""
    duckdb.connect().execute(
        f"""copy (
            select range as id, 'S' || hash(range) % 500 as symbol, hash(range, 1) % 1000000 / 100 as price,
                hash(range, 2) / 2 ** 64 as ratio, timestamp '2024-01-01' + to_milliseconds(range * 7) as at,
                'order ' || hash(range, 3) || if(range % 10 = 0, ', "urgent"', ' from the web') as note
            from range({ROWS})
        ) to '{path}'"""
    )


def read_once(path: Path) -> float:
    """Seconds in which DuckDB, with its defaults and all cores, parses every column and hands the rows over as Arrow."""
    began = time.perf_counter()
    with duckdb.connect() as connection:
        reader = connection.read_csv(str(path)).to_arrow_reader(100_000)
        count = sum(batch.num_rows for batch in reader)
    if count != ROWS:
        raise RuntimeError(f"DuckDB read {count} of {ROWS} rows")
    return time.perf_counter() - began


def import_once(path: Path, options: list[str]) -> tuple[float, float]:
    """The seconds and the peak resident MiB of the command. The node shares the machine's cores with it."""
    with tempfile.TemporaryDirectory(dir=path.parent) as directory, Cluster(Path(directory), size=1) as cluster:
        node = cluster.leader()
        command = [str(binary("marble")), "import", "rows", str(path), "--endpoint", node.endpoint, *options]
        began = time.perf_counter()
        with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as process:
            peak = 0
            while process.poll() is None:
                peak = max(peak, peak_kilobytes(process.pid))
                time.sleep(0.02)
            seconds = time.perf_counter() - began
            report = process.communicate()[1]
        counts = read_system(node, "tables")["rows"].to_pylist()
        if process.returncode != 0 or counts != ([] if "--preview" in options else [ROWS]):
            raise RuntimeError(f"the import left {counts} rows: {report}")
        return seconds, peak / 1024


def peak_kilobytes(pid: int) -> int:
    """0 once the process has exited. `getrusage` would include the memory of this process, from before `exec`."""
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return next((int(line.split()[1]) for line in lines if line.startswith("VmHWM:")), 0)


def run(rounds: int) -> list[dict[str, float]]:
    """Returns the values of each round."""
    folder = ROOT / "bench-results"
    folder.mkdir(exist_ok=True)
    runs = []
    with tempfile.TemporaryDirectory(dir=folder) as directory:
        path = Path(directory, "rows.csv")
        generate(path)
        size = path.stat().st_size
        for _ in range(rounds):
            found = {"bytes": float(size), "DuckDB, s": read_once(path)}
            for mode, options in MODES.items():
                found[f"{mode}, s"], found[f"{mode}, MiB"] = import_once(path, options)
            runs.append(found)
    return runs


def table(parts: Parts) -> str:
    runs = parts["import"]["runs"]
    peer = column(runs, "DuckDB, s")
    rows = [["DuckDB only parses the file", spread(peer), "", "", ""]]
    for mode, options in MODES.items():
        seconds = column(runs, f"{mode}, s")
        shares = ratios(seconds, peer)
        goal = "" if "--preview" in options else GOAL.cell(shares)
        rows.append([capitalized(mode), spread(seconds), factor(shares), goal, spread(column(runs, f"{mode}, MiB"))])
    return markdown([f"{runs[0]['bytes'] / 2**20:,.0f} MiB of CSV", "Time, s", "Ratio", "Goal", "Peak memory, MiB"], rows)
