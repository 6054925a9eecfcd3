"""The storage engine in one process, beside RocksDB with the same rows: no log, no network, no compression.

MarbleDB's side is `marble-bench store`, RocksDB's is in peers/rocksdb; both write 16-byte keys and 100-byte values in
batches of 1,000, with random keys, and read them in order and one by one.
"""

import json
import subprocess
import tempfile
from pathlib import Path

from rig.processes import ROOT, binary

from .cells import Goal, factor, markdown, ratios, spread
from .peers import rocksdb_peer
from .results import Parts

ROWS = 2_000_000
READS = 100_000
# The loads in the order of their output, and how many times faster than RocksDB it should be.
WORK = {
    "fillrandom": ("Insert", 3),
    "overwrite": ("Overwrite", 3),
    "readseq": ("Scan in key order", 5),
    "readrandom": ("Point read", 1),
}


def rates_of(*command: str | Path) -> dict[str, float]:
    output = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout
    return {name: json.loads(line)["rows_per_s"] for name, line in zip(WORK, output.splitlines(), strict=True)}


def ours(directory: Path) -> dict[str, float]:
    return rates_of(binary("marble-bench"), "store", "--rows", str(ROWS), "--reads", str(READS), "--directory", directory)


def rocksdb(directory: Path) -> dict[str, float]:
    return rates_of(rocksdb_peer(), directory, str(ROWS), str(READS))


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
