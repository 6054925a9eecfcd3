"""The generated blocks of docs/internals/benchmarks.md: which parts of which report each block shows."""

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

from . import (
    changes,
    comparisons,
    cost,
    declared,
    dialect,
    dimensions,
    failover,
    files,
    headline,
    idle,
    index,
    keys,
    memory,
    nodes,
    partitions,
    pauses,
    plots,
    postgres,
    python_client,
    reference,
    results,
    retention,
    round_goals,
    scale,
    shapes,
    sinks,
    soak,
    source_tables,
    space_tables,
    sql,
    store,
    tables,
    transactions,
    view_tables,
    wan_tables,
)
from .excerpts import Excerpt, by_cluster_size
from .results import Part, Parts
from .rows import BENCHMARKS

ROUNDS_MIN = 3
MARKED = re.compile(r"(<!-- figures: (.+?) -->\n)(.*?)(<!-- end of figures -->)", re.DOTALL)
COMMIT = re.compile(r"^\*.* commit `(\w+)`", re.MULTILINE)

#: By benchmark. The runner prints these tables with their goals, and the page shows excerpts of them.
TABLES: dict[str, Callable[[Parts], str]] = {
    **dict.fromkeys(BENCHMARKS, comparisons.table),
    "changes": changes.table,
    "cost": cost.table,
    "declared": declared.table,
    "dialect": dialect.table,
    "dimensions": dimensions.table,
    "failover": failover.table,
    "idle": idle.table,
    "import": files.table,
    "index": index.table,
    "keys": keys.table,
    "memory": memory.table,
    "nodes": nodes.table,
    "partitions": partitions.table,
    "pauses": pauses.table,
    "postgres": postgres.table,
    "python": python_client.table,
    "reference": reference.table,
    "retention": retention.table,
    "rounds": round_goals.table,
    "scale": scale.table,
    "shapes": shapes.table,
    "sinks": sinks.table,
    "soak": soak.table,
    "sources": source_tables.table,
    "space": space_tables.table,
    "sql": sql.table,
    "store": store.table,
    "tables": tables.table,
    "transactions": transactions.table,
    "views": view_tables.table,
    "wan": wan_tables.table,
}


@dataclass(frozen=True)
class Plot:
    file: str
    description: str
    draw: Callable[[Parts], str]


@dataclass(frozen=True)
class Block:
    """An excerpt of a benchmark's tables. It requires all its parts, because it would otherwise lose rows."""

    benchmark: str
    parts: tuple[str, ...]
    excerpt: Callable[[str], str] = Excerpt()
    plot: Plot | None = None
    #: Replaces the benchmark's entry in `TABLES`.
    render: Callable[[Parts], str] | None = None
    #: The options that must have their defaults, because the README states them or the columns depend on them.
    fixed_options: tuple[str, ...] = ()


#: The benchmarks whose report is a single part and fills a single block, with the rows that the block omits.
UNDIVIDED = {
    **dict.fromkeys(("arrow", "failover", "pauses", "python", "sinks", "store", "tcp")),
    "commit": "one in flight: ops/s|etcd's 64 clients",
    "flight": ", 1 in flight: (p99|ops/s)",
    "import": "Check only",
    "latency": "CPU per entry",
    "memory": "after 1 s",
    "partitions": "root's leader|empty batch|idle node",
    "postgres": "idle connections /",
    "scale": "by offset",
    "tables": "Overwrites: remaining|by its key",
    "tls": ", 1 in flight: (p99|ops/s)",
    "transactions": "Aborts / (1 client|.*`execute`)",
}
BLOCKS = {
    **{name: Block(name, (name,), Excerpt(omitted)) for name, omitted in UNDIVIDED.items()},
    "views ingestion": Block("views", ("ingestion",), Excerpt("last acknowledgment")),
    "views wide": Block("views", ("wide",), fixed_options=("--stream-rows",)),
    "views latency": Block("views", ("latency",), Excerpt("release"), fixed_options=("--nodes",)),
    "views nexmark": Block("views", ("nexmark",), fixed_options=("--step",)),
    "views clickhouse": Block("views", ("clickhouse",)),
    "views cost": Block("views", ("cost",), Excerpt("Floor", ("Unit, ms",))),
    "views sliding": Block("views", ("sliding",)),
    "views state": Block("views", ("state",)),
    "views writes": Block("views", ("writes",), fixed_options=("--order-rows",)),
    "views queries": Block("views", ("queries",)),
    "views pipelines": Block("views", ("pipelines",), fixed_options=("--pipeline-sizes", "--pipeline-steps")),
    "views memory": Block("views", ("memory",)),
    "sources": Block("sources", ("snapshot", "catch-up", "latency", "kafka"), Excerpt("Upstream")),
    "declared": Block("declared", tuple(declared.SCENARIOS)),
    "dialect": Block("dialect", ("dialect",)),
    "sql": Block("sql", ("sql",), render=sql.statement_table),
    "sql catalog": Block("sql", ("sql",), Excerpt(r"pragma|missing|\.tables"), render=sql.catalog_table),
    "shapes": Block("shapes", tuple(shapes.CLUSTERS.values()), Excerpt("Most traffic")),
    "space": Block("space", ("tpch", "shuffled"), Excerpt("Their CPU time")),
    "rounds": Block("rounds", ("64x1", "cpu", "memory", "disk", "large"), Excerpt("calls between nodes")),
    "wan": Block("wan", tuple(wan_tables.ROWS), Excerpt("Idle cores|one path|Elections")),
    "nodes": Block(
        "nodes",
        ("batches", "entries"),
        by_cluster_size,
        Plot("scaling.svg", "Throughput by cluster size, against linear scaling", plots.scaling),
        fixed_options=("--sizes",),
    ),
    "nodes variants": Block(
        "nodes",
        (
            *("inserts", "grouped-entries", "routed-lookups", "lookups"),
            *("ordinary-batches", "ordinary-entries", "ordinary-lookups"),
        ),
        by_cluster_size,
        fixed_options=("--sizes",),
    ),
    "nodes views": Block("nodes", ("rollup", "per-user"), by_cluster_size, fixed_options=("--sizes",)),
    "nodes growth": Block("nodes", (nodes.GROWTH,), Excerpt("have applied|Largest difference")),
    "reference": Block(
        "reference",
        reference.PATTERNS,
        Excerpt("Mesh / .* 3 nodes|5 nodes.*TLS|3 nodes.*loop, TLS|`send` on the loop|Empty tasks"),
    ),
}


@dataclass
class Renewal:
    """The page as it should be, and what became of each block."""

    text: str = ""
    #: SVG by file name.
    images: dict[str, str] = field(default_factory=dict)
    generated: list[str] = field(default_factory=list)
    #: The parts that each block lacks.
    missing: dict[str, list[str]] = field(default_factory=dict)
    #: The reasons for each block.
    refused: dict[str, list[str]] = field(default_factory=dict)


def objections(part: Part, fixed_options: tuple[str, ...] = ()) -> Iterator[str]:
    """Why the page must not show a part."""
    if not part["provenance"]["is_release_build"]:
        yield "was not measured with the release build"
    if failures := part.get("failures"):
        yield f"has failures: {'; '.join(failures)}"
    elif part["rounds"] < part.get("rounds_min", ROUNDS_MIN):
        yield f"has {part['rounds']} of at least {ROUNDS_MIN} rounds"
    for omission in part.get("omissions", ()):
        yield f"omits {omission}"
    for option in fixed_options:
        if option in part["provenance"]["options"].split():
            yield f"changes {option}"


def provenance_lines(benchmark: str, parts: Parts) -> str:
    """One line, unless the parts come from runs that differ."""
    origins: dict[str, list[str]] = {}
    for name, part in parts.items():
        origin = part["provenance"]
        command = f"{benchmark} {origin['options']}".strip()
        rounds = f"{part['rounds']} rounds"
        commit = f"commit `{origin['commit']}`{' with uncommitted changes' if origin['is_modified'] else ''}"
        build = f"release build of {origin['version']} at {commit}"
        line = f"`{command}`, {rounds}; {build}; {origin['cpu']}, {origin['cores']} cores; {origin['date']}."
        origins.setdefault(line, []).append(name)
    if len(origins) == 1:
        return f"*{next(iter(origins))}*"
    return "\n".join(f"*For {' and '.join(f'`{each}`' for each in names)}: {line}*" for line, names in origins.items())


def filled(block: re.Match[str], content: str) -> str:
    """A match of `MARKED` with new content."""
    return f"{block[1]}\n{content}\n\n{block[4]}"


def with_headline(readme: str, text: str) -> str:
    """The README, with figures from the text of the page in its block."""
    content = headline.render({match[2]: match[3] for match in MARKED.finditer(text)})
    return MARKED.sub(lambda match: filled(match, content), readme)


def renew(text: str, folder: Path) -> Renewal:
    """Replaces each block for which the folder has acceptable reports."""
    renewal = Renewal()

    def replace(match: re.Match[str]) -> str:
        name, block = match[2], BLOCKS[match[2]]
        stored = results.read(folder, block.benchmark)
        parts = {each: stored[each] for each in block.parts if each in stored}
        if reasons := [f"{each} {why}" for each, part in parts.items() for why in objections(part, block.fixed_options)]:
            renewal.refused[name] = reasons
            return match[0]
        if len(parts) < len(block.parts):
            renewal.missing[name] = [each for each in block.parts if each not in parts]
            return match[0]
        content = block.excerpt((block.render or TABLES[block.benchmark])(parts))
        if block.plot:
            renewal.images[block.plot.file] = block.plot.draw(parts)
            content = f"![{block.plot.description}](../images/{block.plot.file})\n\n{content}"
        renewal.generated.append(name)
        return filled(match, f"{content}\n\n{provenance_lines(block.benchmark, parts)}")

    renewal.text = MARKED.sub(replace, text)
    return renewal


def blocks_by_commit(text: str) -> dict[str, list[str]]:
    """The generated blocks of a page, including those whose reports no longer exist."""
    found: dict[str, list[str]] = {}
    for match in MARKED.finditer(text):
        for commit in dict.fromkeys(COMMIT.findall(match[0])):
            found.setdefault(commit, []).append(match[2])
    return found
