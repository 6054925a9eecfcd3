"""`make bench [NAME=…]`: runs the benchmarks, prints tables, writes bench-results/NAME.json.

Each round starts one side, runs all rows against it, ends it, and does the same with the other; the
sides take turns at going first. The data is under bench-results/, on the working tree's disk.
"""

import argparse
import os
import platform
import signal
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "Scripts"))
sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "clients/python/src"))

from bench import changes, cost, declared, dialect, dimensions, failover, files, idle, index, keys, memory, nodes, page, partitions, pauses, postgres, provenance, python_client, reference, results, retention, round_goals, scale, shapes, sinks, soak, source_tables, sources, space, sql, store, suite, tables, transactions, views, wan  # noqa: E402
from bench.report import ratio_of, summarise, table  # noqa: E402
from bench.rows import BENCHMARKS  # noqa: E402
from rig.processes import ROOT  # noqa: E402

RESULTS = ROOT / "bench-results"


@dataclass(frozen=True)
class Entry:
    """One benchmark. `run` takes the parsed arguments and returns the JSON report."""

    name: str
    summary: str
    run: Callable
    #: Adds the benchmark's own options to a parser.
    options: Callable | None = None
    #: Whether it runs when no benchmark is named.
    default: bool = False
    #: Takes the report, and returns a message if the run must fail.
    failure: Callable | None = None
    #: Takes the report after it is stored, and prints the details that the tables of bench/page.py omit.
    details: Callable | None = None


def measure(benchmark, rounds):
    """For each row the runs of both sides, and for each probe its runs, in order of the rounds."""
    loads = {"ours": benchmark.ours, "peer": benchmark.peer}
    runs = {row.name: {"ours": [], "peer": []} for row in benchmark.rows}
    probes = {probe: [] for probe in benchmark.probes}
    RESULTS.mkdir(exist_ok=True)
    for number in range(rounds):
        for probe, results in probes.items():
            os.sync()  # what the previous round has left to write
            results.append(probe.measure(RESULTS))
        order = ["ours", "peer"] if number % 2 == 0 else ["peer", "ours"]
        for which in order:
            with loads[which]() as side:
                for row in benchmark.rows:
                    result = side.measure(getattr(row, which))
                    runs[row.name][which].append(result)
                    print(f"  round {number + 1}: {side.name}: {row.name}", file=sys.stderr)
    return runs, probes


def compare(name, rounds):
    benchmark = BENCHMARKS[name]
    began = time.monotonic()
    runs, probes = measure(benchmark, rounds)
    report = {"machine": machine(), "rounds": rounds, "sides": [benchmark.ours.name, benchmark.peer.name], "rows": [], "failures": []}
    for row in benchmark.rows:
        ours, peer = (summarise(runs[row.name][which]) for which in ("ours", "peer"))
        ratio, ratios = ratio_of(row, ours, peer)
        if ours["errors"] or not all(each["completed"] for each in ours["runs"]):
            report["failures"].append(f"{row.name}: {ours['errors']:,} errors, or a round without a result")
        report["rows"].append(
            {
                "name": row.name,
                "metric": row.metric,
                "goal": row.goal,
                "ratio": ratio,
                "ratios": ratios,
                "reached": row.reached(ratio),
                benchmark.ours.name: ours,
                benchmark.peer.name: peer,
            }
        )
    report["probes"] = [{"probe": type(probe).__name__, **vars(probe), "runs": runs} for probe, runs in probes.items()]
    report["seconds"] = time.monotonic() - began
    return report


def print_comparison(report):
    benchmark = BENCHMARKS[report["benchmark"]]
    for row, measured in zip(benchmark.rows, report["rows"], strict=True):
        print(table(row, report["sides"], *(measured[side] for side in report["sides"])))
    for probe, measured in zip(benchmark.probes, report["probes"]):
        print(probe.table(measured["runs"]))


def comparison(name):
    """The entry of a benchmark that bench/rows.py defines."""
    return Entry(name, BENCHMARKS[name].title, lambda given: compare(name, given.rounds), default=True, details=print_comparison)


def few_rounds(given):
    return min(given.rounds, 3)


def failed(what, separator):
    return lambda report: report["failures"] and f"These {what} failed: {separator.join(report['failures'])}"


def wrong_results(report):
    wrong = [name for part in report["parts"].values() for name in part["failures"]]
    return wrong and f"Results differ from DuckDB's: {'; '.join(wrong)}"


def exceeded_thresholds(report):
    advice = "If this is intended, run `make bench NAME=cost ARGS=--update-thresholds`."
    return report["exceeded"] and "\n".join([*report["exceeded"], advice])


# The default run has this order.
ENTRIES = {entry.name: entry for entry in [
    comparison("flight"),
    Entry("memory", "Memory of a Flight server", lambda given: {"rounds": few_rounds(given), "runs": memory.run(few_rounds(given))}, default=True),
    Entry("tables", "Writes, reads and recovery of a table", lambda given: {"rounds": few_rounds(given), "runs": tables.run(few_rounds(given))}, default=True),
    Entry("partitions", "Partitioned tables, beside ordinary tables", lambda given: {"rounds": given.rounds, "runs": partitions.run(given.rounds)}, default=True),
    Entry("sql", "SQL, beside DuckDB on a Parquet file", lambda given: {"rounds": few_rounds(given), "runs": sql.run(few_rounds(given))}, default=True),
    Entry("import", "CSV import, beside DuckDB", lambda given: {"rounds": few_rounds(given), "runs": files.run(few_rounds(given))}, default=True),
    Entry("keys", "Generated keys, beside keys from the client", lambda given: {"rounds": given.rounds, "runs": keys.run(given.rounds)}, default=True),
    Entry("transactions", "Transactions, beside PostgreSQL", lambda given: {"rounds": few_rounds(given), "rows": transactions.run(few_rounds(given))}, default=True),
    Entry("dialect", "The dialect postgresql, beside the default one", lambda given: {"rounds": few_rounds(given), "runs": dialect.run(few_rounds(given))}),
    Entry("postgres", "PostgreSQL's protocol, beside PostgreSQL", lambda given: {"rounds": few_rounds(given), "runs": postgres.run(few_rounds(given))}, default=True),
    Entry("python", "The Python client, beside plain pyarrow", lambda given: {"rounds": given.rounds, "rows": python_client.run(given.rounds)}, default=True),
    Entry("failover", "Failover, beside etcd", lambda given: {"rounds": few_rounds(given), "runs": failover.run(few_rounds(given))}, default=True),
    Entry("retention", "A stream with retention", lambda given: retention.run(retention.Load(), few_rounds(given)), default=True),
    Entry("idle", "Many idle tables", lambda given: {"rounds": few_rounds(given), "runs": idle.run(few_rounds(given))}, default=True),
    Entry("dimensions", "Large statements and table definitions", lambda given: {"rounds": few_rounds(given), "rows": dimensions.run(few_rounds(given))}, default=True),
    *(comparison(name) for name in BENCHMARKS if name != "flight"),
    Entry("store", "The storage engine, beside RocksDB (requires micromamba)", lambda given: {"rounds": few_rounds(given), "runs": store.run(few_rounds(given))}),
    Entry("scale", "Tables of up to 100 million rows (10 GiB of disk)", lambda given: {"rounds": few_rounds(given), "runs": scale.run(few_rounds(given))}),
    Entry("pauses", "Pauses of writes after failures (requires network namespaces)", lambda given: {"rounds": few_rounds(given), "runs": pauses.run(few_rounds(given))}),
    Entry("nodes", "Throughput by cluster size (requires root)", nodes.run, nodes.add_options),
    Entry("wan", "Slow links and several paths (requires network namespaces)", wan.run, wan.add_options),
    Entry("cost", "Cost of a committed entry, checked against its thresholds", cost.run, cost.add_options, failure=exceeded_thresholds, details=cost.print_differences),
    Entry("space", "Compressed files, beside DuckDB and ClickHouse", space.run, space.add_options),
    Entry("index", "Secondary indexes on 100 million rows", index.run, index.add_options),
    Entry("shapes", "Everyday statements, beside DuckDB", shapes.run, shapes.add_options, failure=wrong_results, details=shapes.print_statements),
    Entry("reference", "The transport at the rates of its reference design, beside bare TCP", reference.run, reference.add_options),
    Entry("rounds", "Cost of a consensus round, beside three bare processes", round_goals.run, round_goals.add_options),
    Entry("changes", "Statements larger than memory, and ADD UNIQUE (tens of GiB of disk)", changes.run, changes.add_options, failure=failed("cases", "; ")),
    Entry("views", "Materialized views, with Nexmark beside Flink", views.run, views.add_options, failure=failed("scenarios", ", ")),
    Entry("sinks", "Sinks and HTTP ingestion", lambda given: {"rounds": few_rounds(given), "runs": sinks.run(few_rounds(given))}),
    Entry("sources", "Following PostgreSQL and Kafka with `marble ingest`", sources.run, sources.add_options, failure=failed("scenarios", ", "), details=source_tables.print_costs),
    Entry("declared", "Declared sources and sinks, beside the commands", declared.run, declared.add_options, failure=failed("scenarios", ", ")),
    Entry("soak", "Growth of a whole pipeline (two hours)", soak.run, soak.add_options, failure=failed("checks", "; ")),
]}


def machine():
    return {"cpus": os.cpu_count(), "system": platform.platform(), "load": os.getloadavg()}


def listing():
    lines = ["benchmarks (* marks the default run):"]
    lines += [f"  {'*' if entry.default else ' '} {entry.name:<13}{entry.summary}" for entry in ENTRIES.values()]
    lines.append(f"    {'all':<13}Every benchmark, except for the reports that this build already has")
    return "\n".join([*lines, "", "For a benchmark's own options, name it: make bench NAME=cost ARGS=--help"])


def main():
    parser = argparse.ArgumentParser(
        description=__doc__.splitlines()[0], epilog=listing(), formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("names", nargs="*", metavar="NAME", help="the benchmarks to run")
    parser.add_argument("--rounds", type=int, default=5, help="runs of each row and side")
    # Benchmarks share option names, such as --seconds, so only the named ones add theirs.
    for entry in ENTRIES.values():
        if entry.options and entry.name in sys.argv:
            try:
                entry.options(parser)
            except argparse.ArgumentError as error:
                parser.error(f"{error.argument_name} is an option of {entry.name} and of another benchmark; run them separately")
    arguments = parser.parse_args()
    if arguments.rounds < 1:
        parser.error("--rounds must be at least 1")
    RESULTS.mkdir(exist_ok=True)
    if "all" in arguments.names:
        if len(sys.argv) > 2:
            parser.error("`all` accepts no other benchmarks or options")
        failures = suite.run(suite.STEPS, RESULTS, provenance.build_id())
        sys.exit("\n  ".join(["These runs failed:", *failures]) if failures else 0)
    unknown = set(arguments.names) - set(ENTRIES)
    if unknown:
        parser.error(f"no benchmark {', '.join(unknown)}; there are {', '.join(ENTRIES)}")
    for name in arguments.names or [entry.name for entry in ENTRIES.values() if entry.default]:
        entry = ENTRIES[name]
        print(f"\n## {entry.summary}\n")
        origin = provenance.record(parser, arguments)
        report = {"benchmark": name, "machine": machine(), **entry.run(arguments)}
        results.write(RESULTS, report, origin)
        if entry.details:
            entry.details(report)
        print(page.TABLES[name](results.parts_of(report)), flush=True)
        if entry.failure and (message := entry.failure(report)):
            sys.exit(message)


if __name__ == "__main__":
    # Stops the servers, as Ctrl-C does.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    main()
