"""Lookups of rare values through a secondary index, beside lookups by the primary key, on one node."""

import argparse
import json
import random
import statistics
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.compute as pc
from pyarrow import flight
from rig.client import act, keyed
from rig.cluster import Cluster, Node
from rig.processes import ROOT, wait_until

from . import sql, tables
from .cells import Goal, markdown, ratio_row
from .results import Parts

GOAL = Goal("≤", 5, "×")
BATCH_ROWS = 65_536
LOOKUPS = 2000
#: Odd, so that every key has another code. The codes are scattered, so that statistics exclude no batch.
MULTIPLIER = 0x9E3779B97F4A7C15 % (1 << 63)
CODE_MASK = (1 << 48) - 1
SCHEMA = keyed(pa.schema([("id", pa.int64()), ("code", pa.int64()), ("amount", pa.int32())]), "id")

#: The ticket that finds the rows with a value in a column.
Lookup = Callable[[str, int], dict[str, Any]]
WAYS: dict[str, Lookup] = {
    "SQL": lambda column, value: {"sql": f"select * from events where {column} = ?", "params": [value]},
    "Ticket": lambda column, value: {"table": "events", "where": f"{column} = ?", "params": [value]},
}


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--rows", type=int, default=100_000_000, help="the number of rows in the table")


def code_of(key: int) -> int:
    return key * MULTIPLIER & CODE_MASK


def load(client: flight.FlightClient, row_count: int) -> None:
    writer, results = client.do_put(flight.FlightDescriptor.for_path("events"), SCHEMA)

    def receive() -> None:
        while results.read() is not None:
            pass

    receiver = threading.Thread(target=receive)
    receiver.start()
    offsets = pa.array(range(BATCH_ROWS), pa.int64())
    amounts = pc.bit_wise_and(offsets, 1023).cast(pa.int32())
    for start in range(0, row_count, BATCH_ROWS):
        keys = pc.add(offsets, start)
        codes = pc.bit_wise_and(pc.multiply(keys, MULTIPLIER), CODE_MASK)
        writer.write_batch(pa.record_batch([keys, codes, amounts], schema=SCHEMA).slice(0, row_count - start))
    writer.done_writing()
    receiver.join()
    writer.close()


def metric(node: Node, name: str) -> float:
    return float(sum(each["value"] for each in act(node, "metrics")["metrics"] if each["name"] == name))


def fetch(client: flight.FlightClient, ticket: dict[str, Any]) -> pa.Table:
    return client.do_get(flight.Ticket(json.dumps(ticket).encode())).read_all()


def lookup_ms(client: flight.FlightClient, way: Lookup, column: str, keys: list[int]) -> float:
    """The median time of finding each row by a column."""
    times = []
    for key in keys:
        ticket = way(column, key if column == "id" else code_of(key))
        began = time.perf_counter()
        rows = fetch(client, ticket)
        times.append(1000 * (time.perf_counter() - began))
        if rows["id"].to_pylist() != [key]:
            sys.exit(f"{ticket} returned {rows.to_pylist()}")
    return statistics.median(times)


def measure(cluster: Cluster, client: flight.FlightClient, row_count: int, rounds: int) -> dict[str, Any]:
    node = cluster.nodes[0]
    found: dict[str, Any] = {"rounds": rounds, "rows": row_count}
    began = time.perf_counter()
    load(client, row_count)
    tables.rest(cluster)
    sql.settle(cluster)
    print(f"  loaded in {time.perf_counter() - began:.0f} s", file=sys.stderr)
    chance = random.Random(1)
    found["scan_ms"] = lookup_ms(client, WAYS["Ticket"], "code", chance.choices(range(row_count), k=3))
    found["table_bytes"] = metric(node, "table_files_bytes")
    began = time.perf_counter()
    fetch(client, {"sql": "create index events_code on events (code)"})
    wait_until(lambda: metric(node, "table_index_files_pending") == 0, 3600, "the index is built")
    found["build_seconds"] = time.perf_counter() - began
    found["index_bytes"] = metric(node, "table_index_bytes")
    for name, way in WAYS.items():
        found[name] = {"id": [], "code": []}
        for _ in range(rounds):
            for column, times in found[name].items():
                times.append(lookup_ms(client, way, column, chance.choices(range(row_count), k=LOOKUPS)))
    began = time.perf_counter()
    fetch(client, {"sql": "alter table events add unique (code)"})
    found["unique_seconds"] = time.perf_counter() - began
    return found


def table(parts: Parts) -> str:
    found = parts["index"]
    rows = [ratio_row(name, found[name]["code"], found[name]["id"], GOAL) for name in WAYS]
    return (
        markdown([f"Lookup among {found['rows']:,} rows", "By index, ms", "By key, ms", "Ratio", "Goal"], rows)
        + f"\n\nThe table is loaded and indexed once. Without the index, a lookup takes {found['scan_ms']:,.0f} ms. "
        f"The index is built in {found['build_seconds']:.1f} s,\nand takes {found['index_bytes'] / 2**20:,.0f} MiB "
        f"beside {found['table_bytes'] / 2**20:,.0f} MiB of table files. "
        f"With the index, `ADD UNIQUE` takes {found['unique_seconds']:.1f} s."
    )


def run(options: argparse.Namespace) -> dict[str, Any]:
    results = ROOT / "bench-results"
    results.mkdir(exist_ok=True)
    with (
        tempfile.TemporaryDirectory(dir=results) as folder,
        Cluster(Path(folder, "cluster"), size=1) as cluster,
        flight.connect(cluster.nodes[0].location) as client,
    ):
        return measure(cluster, client, options.rows, options.rounds)
