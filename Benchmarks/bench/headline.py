"""The README's figures. They are quoted from the benchmark page, so the two agree after any partial run."""

import re
import textwrap
from collections.abc import Mapping

from .excerpts import median_of, rows_of

QUOTED = ("views ingestion", "views wide", "views latency", "views nexmark", "nodes views", "reference")
MACHINE = re.compile(r"^\*.*; ([^;]+, \d+ cores)[;.]", re.MULTILINE)


def figure(block: str, title: str, column: str) -> str:
    """The median in the block's first table, in the one row whose title matches a pattern."""
    header, *rows = rows_of(block.strip().split("\n\n")[0])
    [row] = (each for each in rows if re.fullmatch(title, each[0]))
    return median_of(row[header.index(column)])


def number(text: str) -> float:
    return float(text.replace(",", ""))


def render(blocks: Mapping[str, str]) -> str:
    """`blocks` has the text of the page's blocks by name."""
    ingestion, wide, latency, nexmark, scaling, transport = (blocks[name] for name in QUOTED)
    machines = dict.fromkeys(each for name in QUOTED for each in MACHINE.findall(blocks[name]))
    rate = number(figure(ingestion, "Three nodes: per second, until the view is current", "One rollup"))
    upserts = number(figure(wide, "Per second, until the view is current", "A view of 40 groups"))
    load, p50, p99 = (figure(latency, title, "Result") for title in ("Written rows/s", "p50, ms", "p99, ms"))
    heap = figure(nexmark, r"Heap: geometric mean of \w+ queries", "Result")
    rocksdb = figure(nexmark, r"RocksDB: geometric mean of \w+ stateful queries", "Result")
    rounds = re.findall(r", (\d+ rounds?);", nexmark)[0]
    rollup, totals = (figure(scaling, f"Batches under {each}", "10 nodes") for each in ("a rollup", "totals per user"))
    ring = "1 KiB, 10 nodes: Pipeline on the loop"
    messages, tail = (figure(transport, ring, column) for column in ("Messages/s", "p99, ms"))
    items = (
        f"**Ingestion with a view:** {rate / 1e6:.1f} million rows/s on three nodes, with an aggregate view, refreshed "
        "every second. The table has three columns and no primary key, and a batch has 65,536 rows.",
        f"**A wide stream with a key:** {round(upserts, -3):,.0f} rows/s on three nodes, with such a view. The table has "
        "15 columns and a random UUID key, and half of the rows replace earlier ones.",
        f"**From an acknowledged write to the view:** p50 {p50} ms and p99 {p99} ms, at {round(number(load), -3):,.0f} "
        "rows/s on three nodes. The refresh interval is 20 ms; the default is 1 s.",
        f"**Nexmark, in events per CPU second:** {rocksdb} Flink with RocksDB on the stateful queries, and {heap} Flink "
        f"with heap state on all compared queries (one node, a refresh every 50,000 events, {rounds}).",
        f"**Scaling:** with the same CPU quota for each node, ten nodes ingest {rollup} as many rows as three under a "
        f"rollup, and {totals} under a partitioned view of totals per user.",
        f"**Transport:** a ring of ten nodes sustains {round(number(messages), -3):,.0f} pipelined 1 KiB messages/s, "
        f"with p99 {tail} ms.",
    )
    return "\n\n".join(
        [
            f"All nodes and clients share one machine ({' or '.join(machines)}).",
            "\n".join(textwrap.fill(each, 120, initial_indent="* ", subsequent_indent="  ") for each in items),
            "[Benchmarks](docs/internals/benchmarks.md) has the methods and the other comparisons.",
        ]
    )
