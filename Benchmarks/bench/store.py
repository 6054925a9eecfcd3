"""The storage engine in one process, beside RocksDB with the same rows: no log, no network, no compression.

MarbleDB's side is `marble-bench store`, RocksDB's its own `db_bench`; both write 16-byte keys and 100-byte values in
batches of 1,000, with random keys, and read them in order and one by one.
"""

import json
import re
import subprocess
import tempfile
from pathlib import Path

from rig.processes import ROOT, binary

from .cells import Goal, factor, markdown, ratios, spread
from .results import Parts

ROWS = 2_000_000
READS = 100_000
# What each is called by db_bench, and how many times faster than RocksDB it should be.
WORK = {
    "fillrandom": ("Insert", 3),
    "overwrite": ("Overwrite", 3),
    "readseq": ("Scan in key order", 5),
    "readrandom": ("Point read", 1),
}


def ours(directory: Path) -> dict[str, float]:
    command = [binary("marble-bench"), "store", "--rows", str(ROWS), "--reads", str(READS)]
    output = subprocess.run(
        [*command, "--directory", directory], capture_output=True, text=True, check=True
    ).stdout
    lines = [json.loads(line) for line in output.splitlines()]
    return {name: line["rows_per_s"] for name, line in zip(WORK, lines, strict=True)}


def rocksdb(directory: Path) -> dict[str, float]:
    output = subprocess.run(
        [
            "db_bench", f"--benchmarks={','.join(WORK)}", f"--num={ROWS}", f"--db={directory}",
            "--key_size=16", "--value_size=100", "--batch_size=1000", f"--reads={READS}",
            "--disable_wal=1", "--compression_type=none",
        ],
        capture_output=True, text=True, check=True,
    ).stdout  # fmt: skip
    rates = dict(re.findall(r"^(\w+) +: .*? (\d+) ops/sec", output, re.MULTILINE))
    return {name: float(rates[name]) for name in WORK}


def run(rounds: int) -> list[dict[str, dict[str, float]]]:
    """Returns the rates of both sides in each round."""
    folder = ROOT / "bench-results"
    folder.mkdir(exist_ok=True)
    runs = []
    for number in range(rounds):
        sides = {"ours": ours, "rocksdb": rocksdb}
        if number % 2:
            sides = dict(reversed(sides.items()))
        with tempfile.TemporaryDirectory(dir=folder) as directory:
            runs.append({name: side(Path(directory, name)) for name, side in sides.items()})
    return runs


def table(parts: Parts) -> str:
    rows = []
    for name, (meaning, goal) in WORK.items():
        rates = [[each[side][name] for each in parts["store"]["runs"]] for side in ("ours", "rocksdb")]
        gains = ratios(*rates)
        rows.append([meaning, *map(spread, rates), factor(gains), Goal("≥", goal, "×").cell(gains)])
    return markdown(["Operation", "MarbleDB, rows/s", "RocksDB, rows/s", "Ratio", "Goal"], rows)
