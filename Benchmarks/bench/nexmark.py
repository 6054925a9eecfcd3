"""Nexmark on one node and on Flink: events per CPU second, and both results against DuckDB's."""

import argparse
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from functools import cache
from pathlib import Path
from typing import Any

import duckdb
import pyarrow as pa
from rig.process_tree import process_tree

from . import flink, tables
from .nexmark_events import CYCLE, SHARES, columns_of, generate
from .nexmark_queries import QUERIES, Query
from .view_case import (
    ERRORS,
    ON_REQUEST,
    RESULTS,
    Failure,
    cpu_seconds,
    describe,
    new_case,
    print_header,
    print_row,
)

#: Flink's sides, and their state backends.
BACKENDS = {"flink": "hashmap", "rocksdb": "rocksdb"}
SIDES = ("marble", *BACKENDS)
#: RocksDB keeps its state outside the heap.
ROCKSDB_HEAP_GIB = 3
#: So many of the widest rows fit into one message.
RESULT_BATCH_ROWS = 10_000


def event_count(text: str) -> int:
    if int(text) <= 0 or int(text) % CYCLE:
        raise argparse.ArgumentTypeError(f"must be a positive multiple of {CYCLE}")
    return int(text)


def add_options(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("views: nexmark")
    group.add_argument("--queries", nargs="+", type=int, choices=list(QUERIES), default=list(QUERIES), metavar="0..23")
    group.add_argument("--sides", nargs="+", choices=SIDES, default=SIDES)
    group.add_argument("--events", type=event_count, default=2_000_000)
    group.add_argument("--step", type=event_count, default=50_000, help="events per refresh, and rows per mini-batch")
    group.add_argument("--flink-heap-gib", type=int, default=6, help="for state on the heap")


def digest(sql: str, inputs: dict[str, pa.Table], ignored: tuple[str, ...]) -> tuple[int, int]:
    """The number of rows and the sum of their hashes, as FlinkPeer.java computes them."""
    with duckdb.connect() as connection:
        for name, table in inputs.items():
            connection.register(name, table)
        rows = connection.sql(sql)
        as_number = {"TIMESTAMP": "epoch_ms({})", "DATE": "{} - date '1970-01-01'"}
        columns = zip(rows.columns, map(str, rows.types), strict=True)
        values = ", ".join(
            as_number.get(kind, "{}").format(f'"{name}"') for name, kind in columns if name not in ignored
        )
        row_hash = f"('0x' || left(md5(concat_ws('|', {values})), 16))::ubigint"
        [(count, total)] = rows.aggregate(f"count(*), sum({row_hash})").fetchall()
    return count, (total or 0) % 2**64


@cache
def events_of(event_count: int) -> dict[str, pa.Table]:
    return generate(event_count)


@cache
def expected_digest(query: Query, event_count: int) -> tuple[int, int]:
    return digest(query.sql, events_of(event_count), query.tied_columns)


def measure_view(
    query: Query, events: dict[str, pa.Table], options: argparse.Namespace, watermark: str = ""
) -> dict[str, Any]:
    """`watermark` follows each table's columns. The last step also loads any rows beyond `options.events`."""
    with new_case(1, options.limit_seconds) as case:
        for table in query.tables:
            columns = columns_of(events[table], "varchar", "timestamp", "primary key")
            case.execute(f"create table {table} ({columns}{watermark})")
            if table not in SHARES:
                case.load(table, events[table])
        try:
            case.create_view("result", query.sql, ON_REQUEST)
        except pa.ArrowNotImplementedError as error:
            return {"refusal": describe(error)}
        step_rows = {table: options.step // CYCLE * SHARES[table] for table in query.tables if table in SHARES}
        # If a SQL process were replaced, reading its clock would fail the case instead of losing its time.
        sql_pids = list(process_tree(case.pids[0]))[1:]
        began, used, sql_used = time.perf_counter(), case.cpu_seconds(), sum(map(cpu_seconds, sql_pids))
        refreshes = []
        for step, done in enumerate(range(0, options.events, options.step)):
            try:
                is_last = done + options.step >= options.events
                for table, count in step_rows.items():
                    case.load(table, events[table].slice(step * count, None if is_last else count))
                before = case.cpu_seconds()
                case.refresh("result")
                refreshes.append(case.cpu_seconds() - before)
            except pa.ArrowException as error:
                raise Failure(f"after {done:,} events: {describe(error)}") from error
        tables.rest(case.cluster)
        times = {
            "cpu_seconds": case.cpu_seconds() - used,
            "sql_cpu_seconds": sum(map(cpu_seconds, sql_pids)) - sql_used,
            "refresh_cpu_seconds": refreshes,
            "seconds": time.perf_counter() - began,
        }
        status, rows = case.status("result"), case.fetch(table="result")
    if status["builds"] > 1:
        raise Failure("the view was rebuilt instead of refreshed")
    return {**times, **status, "digest": digest("from result", {"result": rows}, query.tied_columns)}


def measure_storing(query: Query, events: dict[str, pa.Table], options: argparse.Namespace) -> float:
    """The events per CPU second for only storing them and the finished result in plain tables."""
    streams = [table for table in query.tables if table in SHARES]
    with duckdb.connect() as connection:
        for name, rows in events.items():
            connection.register(name, rows)
        result = connection.sql(query.sql).to_arrow_table().combine_chunks()
    with new_case(1, options.limit_seconds) as case:
        for table in streams:
            case.execute(f"create table {table} ({columns_of(events[table], 'varchar', 'timestamp', 'primary key')})")
        used = case.cpu_seconds()
        for table in streams:
            case.write(table, events[table].schema, events[table].to_batches(options.step // CYCLE * SHARES[table]))
        case.write("result", result.schema, result.to_batches(min(options.step, RESULT_BATCH_ROWS)))
        tables.rest(case.cluster)
        return float(options.events / (case.cpu_seconds() - used))


def compare(
    query: Query,
    events: dict[str, pa.Table],
    peer: Callable[[str], flink.Flink],
    options: argparse.Namespace,
) -> dict[str, Any]:
    """A side with an error or a wrong result has a `failure` instead of measurements."""
    row: dict[str, Any] = {side: {} for side in SIDES}
    for side in options.sides:
        try:
            if side == "marble":
                result = measure_view(query, events, options)
            elif query.flink_omission or (side == "rocksdb" and not query.has_state):
                continue
            else:
                result = peer(side).measure(query, options.step)
            if "digest" in result:
                expected = expected_digest(query, options.events)
                if result["digest"] != expected:
                    raise Failure(f"the row count and hash are {result['digest']}, but DuckDB's are {expected}")
                result["rate"], row["rows"] = options.events / result["cpu_seconds"], expected[0]
            row[side] = result
        except ERRORS as error:
            row[side] = {"failure": describe(error)}
    if "rate" in row["marble"] and "rate" in row["rocksdb"]:
        row["rocksdb_ratio"] = row["marble"]["rate"] / row["rocksdb"]["rate"]
    if "rate" in row["marble"] and "rate" in row["flink"]:
        row["ratio"] = row["marble"]["rate"] / row["flink"]["rate"]
        row["ratio_limit"] = measure_storing(query, events, options) / row["flink"]["rate"]
    return row


def report(number: int, row: dict[str, Any]) -> None:
    ours, details = row["marble"], ["", "", ""]
    if "rate" in ours:
        shares = (sum(ours["refresh_cpu_seconds"]), ours["sql_cpu_seconds"])
        details = [ours["refreshes"], *(f"{each / ours['cpu_seconds']:.0%}" for each in shares)]
    correct = f"{row['rows']:,} rows, as in DuckDB" if "rows" in row else ""
    print_row(
        f"q{number}: {QUERIES[number].title}",
        *(f"{row[side]['rate']:,.0f}" if "rate" in row[side] else "" for side in SIDES),
        *(f"{row[key]:.2f}×" if key in row else "" for key in ("ratio", "rocksdb_ratio")),
        *details,
        "; ".join(f"FAILED: {side}: {row[side]['failure']}" for side in SIDES if "failure" in row[side])
        or ours.get("refusal", correct),
    )


def measure_rounds(options: argparse.Namespace) -> list[dict[str, Any]]:
    """Returns each round's rows by query. A query's rounds are consecutive, so that Flink warms up only once for them."""
    events = events_of(options.events)
    runs: list[dict[str, Any]] = [{} for _ in range(options.rounds)]
    peers: dict[str, flink.Flink] = {}
    print(f"Events per CPU second, for {options.events:,} events in steps of {options.step:,}; one row per round.\n")
    with ExitStack() as stack:

        def peer(side: str) -> flink.Flink:
            # A query that ends the JVM must not make the later ones fail.
            if side not in peers or peers[side].process.poll() is not None:
                folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=RESULTS)))
                heap_gib = options.flink_heap_gib if side == "flink" else ROCKSDB_HEAP_GIB
                jvm = flink.started(folder, events, BACKENDS[side], heap_gib, options.limit_seconds)
                peers[side] = stack.enter_context(jvm)
            return peers[side]

        rates = ("MarbleDB", "Flink, heap", "Flink, RocksDB", "Ratio, heap", "Ratio, RocksDB")
        print_header("Query", *rates, "Refreshes", "CPU in refreshes", "CPU in DuckDB", "Result")
        for number in options.queries:
            row: dict[str, Any] = {"marble": {}}
            for rows in runs:
                # After a failure of MarbleDB, the report is invalid, and each further round could last until the time limit.
                if "failure" not in row["marble"]:
                    row = compare(QUERIES[number], events, peer, options)
                    report(number, row)
                rows[str(number)] = row
    print()
    return runs


def run(options: argparse.Namespace) -> dict[str, Any]:
    """Only MarbleDB's failures invalidate the result. The table names those of Flink."""
    if BACKENDS.keys() & options.sides:
        flink.install()
    runs = measure_rounds(options)
    ours = [(number, row["marble"]) for rows in runs for number, row in rows.items()]
    failures = list(dict.fromkeys(f"q{number}: {each['failure']}" for number, each in ours if "failure" in each))
    omissions = [f"q{number}" for number in QUERIES if number not in options.queries]
    for key, name in (("ratio", "Flink"), ("rocksdb_ratio", "Flink with RocksDB")):
        if not any(all(key in each[number] for each in runs) for number in runs[0]):
            omissions.append(f"the comparison with {name}")
    return {"rounds": len(runs), "runs": runs, "failures": failures, "omissions": omissions}
