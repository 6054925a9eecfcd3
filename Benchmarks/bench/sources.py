"""`marble ingest`: a snapshot beside COPY, changes beside PostgreSQL's subscriber, and Kafka beside `marble import`."""

import argparse
import random
import re
import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np
import psycopg
import pyarrow as pa
import pyarrow.json
from rig.ingest import Ingest
from rig.kafka import MOCK_PARTITION_BYTES, Kafka
from rig.postgres import Database, Postgres, program
from rig.processes import binary

from .source_followers import (
    PGBENCH_TABLES,
    POSTGRES_SETTINGS,
    Follower,
    MarbleFollower,
    discard_backlog,
    exported,
    pgbench_followers,
    require_equal,
    require_running,
    run_program,
    usage_of,
)
from .source_meter import Sample, measured, poll, run_round
from .source_tables import GOAL_RATE
from .view_case import ERRORS, RESULTS, Case, Failure, new_case, run_scenarios

MARKS_PER_SECOND = 25
PGBENCH_CLIENTS = 4
OURS = MarbleFollower.name

ORDER_COLUMNS = "id bigint primary key, customer int, amount numeric(12, 2), placed timestamptz, paid bool, note text"
ORDERS = pa.schema(
    {
        "id": pa.int64(),
        "customer": pa.int32(),
        "amount": pa.decimal128(12, 2),
        "placed": pa.timestamp("us", "UTC"),
        "paid": pa.bool_(),
        "note": pa.string(),
    }
)
FILL_ORDERS = """insert into orders select n, n * 7919 % 100000, n * 104729 % 1000000 / 100.0,
    timestamptz '2026-01-01 UTC' + n * interval '1234 microseconds', n % 3 = 0, md5(n::text)
    from generate_series(1, {}::bigint) n"""
CREATE_EVENTS = "create table events (id bigint, customer bigint, amount double, placed timestamp, note varchar)"


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError("must be at least 1")
    return int(text)


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.set_defaults(rounds=3)
    group = parser.add_argument_group("sources")
    group.add_argument("--scenarios", nargs="+", choices=list(SCENARIOS), default=list(SCENARIOS))
    group.add_argument("--limit-seconds", type=positive, default=600, help="a case fails if it runs longer")
    group.add_argument("--rows", type=positive, default=3_000_000, help="snapshot: the table's rows")
    group.add_argument("--transactions", type=positive, default=100_000, help="catch-up: the backlog")
    group.add_argument("--scale", type=positive, default=4, help="catch-up, latency: pgbench's scale factor")
    group.add_argument("--rate", type=positive, default=GOAL_RATE, help="latency: transactions per second")
    group.add_argument("--seconds", type=positive, default=15, help="latency: the measured time of each side")
    group.add_argument("--messages", type=positive, default=2_000_000, help="kafka: the topic's messages")


def ingest_table(
    case: Case, table: str, expected: pa.Table, arguments: list[str], seconds: float, **pids: int
) -> Sample:
    """From the start of the command until a reader sees all rows."""

    def is_complete() -> bool:
        require_running(ingest)
        # A snapshot can't be visible before it is read, and polling the node meanwhile would take CPU time from it.
        if arguments[0] == "postgres" and f": {len(expected)} rows" not in ingest.output():
            return False
        tables = case.fetch(system="tables").to_pylist()
        return any(each["table"] == table and each["rows"] >= len(expected) for each in tables)

    with ExitStack() as stack:
        with measured(target=case.pids[0], **pids) as sample:
            ingest = stack.enter_context(Ingest(case.cluster, "bench", *arguments))
            poll(is_complete, seconds, f"{table} has all rows")
        sample |= usage_of(ingest)
        ingest.stop()
    require_equal(case.fetch(table=table), expected, table)
    run_program([*ingest.command, "--remove"], seconds)
    return sample


def measure_snapshot(options: argparse.Namespace) -> dict[str, Any]:
    seconds = options.limit_seconds

    def ingest() -> Sample:
        with new_case(1, seconds, name="sources") as case:
            # Starting the SQL process is no part of a snapshot.
            case.execute("select 1")
            arguments = ["postgres", database.url, "--publication", "bench"]
            return ingest_table(case, "orders", rows, arguments, seconds, upstream=upstream.process.pid)

    def copy() -> Sample:
        with measured(upstream=upstream.process.pid) as sample:
            output = run_program([program("psql"), "-Xc", r"\copy orders to /dev/null", database.url], seconds)
        if output.strip() != f"COPY {options.rows}":
            raise Failure(f"psql printed {output!r}")
        return sample

    def put() -> Sample:
        with new_case(1, seconds, name="sources") as case:
            case.execute(f"create table orders ({ORDER_COLUMNS})")
            with measured(target=case.pids[0]) as sample:
                case.load("orders", rows)
            require_equal(case.fetch(table="orders"), rows, "orders")
            return sample

    with tempfile.TemporaryDirectory(dir=RESULTS) as folder, Postgres(Path(folder), **POSTGRES_SETTINGS) as upstream:
        database = upstream.database
        database.sql(f"create table orders ({ORDER_COLUMNS})", FILL_ORDERS.format(options.rows))
        database.sql("vacuum freeze analyze orders", "create publication bench for table orders", "checkpoint")
        rows = exported(database, "orders", ORDERS).combine_chunks()
        rounds = [run_round(number, {OURS: ingest, "COPY": copy, "do_put": put}) for number in range(options.rounds)]
    return {"count": options.rows, "runs": rounds}


def pgbench(database: Database, *arguments: str) -> list[str]:
    return list(database.pgbench("--no-vacuum", "--protocol=prepared", f"--client={PGBENCH_CLIENTS}", *arguments))


def set_mark(database: Database) -> int:
    return int(database.value("update marks set mark = mark + 1 returning mark"))


def wait_for_mark(follower: Follower, mark: int, seconds: float) -> None:
    poll(lambda: follower.mark() == mark, seconds, f"{follower.name} has caught up")


def stop_and_check(follower: Follower, upstream: Database) -> None:
    follower.stop()
    for table in PGBENCH_TABLES:
        follower.check(upstream, table)


def catch_up(follower: Follower, upstream: Postgres, mark: int, seconds: float) -> Sample:
    with measured(target=follower.pid, upstream=upstream.process.pid) as sample:
        follower.start()
        wait_for_mark(follower, mark, seconds)
    sample |= follower.usage()
    stop_and_check(follower, upstream.database)
    return sample


def read_bare(upstream: Postgres, seconds: float) -> Sample:
    """The time that PostgreSQL needs to send the backlog, which limits every follower."""
    with measured(upstream=upstream.process.pid) as sample:
        discard_backlog(upstream.database, "bare", seconds)
    return sample


def measure_catch_up(options: argparse.Namespace) -> dict[str, Any]:
    per_client, seconds = -(-options.transactions // PGBENCH_CLIENTS), options.limit_seconds
    rounds = []
    for number in range(options.rounds):
        # A used slot would decode a part of the previous backlog again.
        with pgbench_followers(options.scale, seconds) as (upstream, followers):
            upstream.database.sql("select pg_create_logical_replication_slot('bare', 'pgoutput')")
            load = pgbench(upstream.database, f"--transactions={per_client}")
            run_program(["env", "PGOPTIONS=-csynchronous_commit=off", *load], seconds)
            mark = set_mark(upstream.database)
            sides = {each.name: partial(catch_up, each, upstream, mark, seconds) for each in followers}
            rounds.append(run_round(number, {**sides, "bare reader": partial(read_bare, upstream, seconds)}))
    return {"count": per_client * PGBENCH_CLIENTS, "runs": rounds}


def commit_marks(database: Database, count: int, seconds: float) -> list[float]:
    """Commits at random times, regardless of the follower's progress. Returns the times of the acknowledgments."""
    times = []
    with database.connect() as session:
        began = time.perf_counter()
        for offset in sorted(random.uniform(0, seconds) for _ in range(count)):
            time.sleep(max(began + offset - time.perf_counter(), 0))
            session.execute("update marks set mark = mark + 1")
            times.append(time.perf_counter())
    return times


def follow(follower: Follower, upstream: Postgres, options: argparse.Namespace) -> Sample:
    database = upstream.database
    count: int = options.seconds * MARKS_PER_SECOND
    first = set_mark(database)
    seen: list[float] = []

    def sees_all() -> bool:
        new_count = follower.mark() - first - len(seen)
        seen.extend([time.perf_counter()] * new_count)
        return len(seen) == count

    follower.start()
    wait_for_mark(follower, first, options.limit_seconds)
    before = follower.usage()
    with measured(target=follower.pid, upstream=upstream.process.pid) as sample, ThreadPoolExecutor() as pool:
        command = pgbench(database, f"--rate={options.rate}", f"--time={options.seconds}")
        load = pool.submit(run_program, command, options.limit_seconds)
        committed = pool.submit(commit_marks, database, count, options.seconds)
        poll(sees_all, options.limit_seconds, f"{follower.name} shows all marks")
    sample |= follower.usage()
    sample["client"] -= before["client"]
    sample["rate"] = float(re.findall(r"tps = ([\d.]+)", load.result())[0])
    delays = np.maximum(np.subtract(seen, committed.result()), 0) * 1000
    sample |= {f"p{share}_ms": float(np.percentile(delays, share)) for share in (50, 99)}
    wait_for_mark(follower, set_mark(database), options.limit_seconds)
    stop_and_check(follower, database)
    return sample


def measure_latency(options: argparse.Namespace) -> dict[str, Any]:
    rounds = []
    for number in range(options.rounds):
        with pgbench_followers(options.scale, options.limit_seconds) as (upstream, followers):
            rounds.append(run_round(number, {each.name: partial(follow, each, upstream, options) for each in followers}))
    return {"runs": rounds}


def event_line(number: int) -> bytes:
    return b'{"id":%d,"customer":%d,"amount":%.2f,"placed":"2026-01-01T00:%02d:%02d","note":"%032x"}' % (
        number,
        number * 7919 % 100_000,
        number * 104_729 % 1_000_000 / 100,
        *divmod(number % 3600, 60),
        number * 0x9E3779B97F4A7C15F39CC0605CEDC835 % 2**128,
    )


def fill_topic(kafka: Kafka, lines: list[bytes]) -> tuple[str, int]:
    """Returns a new topic with these messages, and its number of partitions."""
    # A quarter of each partition is left for the framing of its messages.
    partitions = (sum(map(len, lines)) + len(lines)) // (MOCK_PARTITION_BYTES * 3 // 4) + 1
    topic = kafka.create_topic(partitions=partitions)
    for partition in range(partitions):
        kafka.produce(topic, lines[partition::partitions], partition)
    return topic, partitions


def measure_kafka(options: argparse.Namespace) -> dict[str, Any]:
    seconds = options.limit_seconds

    def ingest() -> Sample:
        with new_case(1, seconds, name="sources") as case:
            case.execute(CREATE_EVENTS)
            arguments = ["kafka", kafka.brokers, "--topic", topic, "--table", "events"]
            return ingest_table(case, "events", rows, arguments, seconds)

    def import_file() -> Sample:
        with new_case(1, seconds, name="sources") as case:
            case.execute(CREATE_EVENTS)
            with measured(target=case.pids[0]) as sample:
                run_program([binary("marble"), "import", "events", path, "--endpoint", case.cluster.endpoints], seconds)
            require_equal(case.fetch(table="events"), rows, "events")
            return sample

    with tempfile.TemporaryDirectory(dir=RESULTS) as folder, Kafka() as kafka:
        lines, path = list(map(event_line, range(options.messages))), Path(folder, "events.jsonl")
        byte_count = path.write_bytes(b"\n".join(lines) + b"\n")
        rows = pyarrow.json.read_json(path)
        topic, partitions = fill_topic(kafka, lines)
        broker = "librdkafka's mock, in the harness" if kafka.mock else "MARBLE_KAFKA_BROKERS"
        print(f"{byte_count / 2**20:,.0f} MiB; partitions: {partitions}; broker: {broker}\n")
        rounds = [run_round(number, {OURS: ingest, "marble import": import_file}) for number in range(options.rounds)]
    return {"count": options.messages, "runs": rounds, "broker": broker, "partitions": partitions}


SCENARIOS = {
    "snapshot": ("The snapshot of a table", measure_snapshot),
    "catch-up": ("A pgbench backlog", measure_catch_up),
    "latency": ("From the upstream commit to a reader", measure_latency),
    "kafka": ("JSON from Kafka", measure_kafka),
}


def run(options: argparse.Namespace) -> dict[str, Any]:
    """Returns one part for each scenario. A failed scenario does not stop the others."""
    return run_scenarios(SCENARIOS, options, (*ERRORS, RuntimeError, psycopg.Error, subprocess.SubprocessError))
