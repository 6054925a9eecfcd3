"""Sources and sinks that a node runs, each beside the command with the same options."""

import argparse
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import psycopg
import pyarrow as pa
from confluent_kafka import Consumer, TopicPartition
from rig.ingest import Ingest
from rig.kafka import Kafka
from rig.postgres import Database, Postgres
from rig.sink import Sink

from .cells import Goal, column, markdown, ratio_row
from .results import Parts
from .sink_kafka import PARTITIONS
from .source_followers import POSTGRES_SETTINGS, require_running
from .source_meter import Sample, measured, poll, run_round
from .sources import CREATE_EVENTS, FILL_ORDERS, ORDER_COLUMNS, event_line, fill_topic, positive
from .view_case import ERRORS, RESULTS, Case, Failure, new_case, run_scenarios

DECLARED, COMMAND = "declared", "command"
GOAL = Goal("≥", 0.9, "×")
NAME = "bench"
FILL_EVENTS = """insert into events select range, range * 7919 % 100000, range * 104729 % 1000000 / 100,
    timestamp '2026-01-01' + to_seconds(range % 3600), md5(range::varchar) from range({})"""


@dataclass(frozen=True)
class Flow:
    """The same connector as a statement and as a command."""

    statement: str
    command: type[Ingest]
    arguments: list[str]
    is_complete: Callable[[], bool]


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.set_defaults(rounds=3)
    group = parser.add_argument_group("declared")
    group.add_argument("--scenarios", nargs="+", choices=list(SCENARIOS), default=list(SCENARIOS))
    group.add_argument("--limit-seconds", type=positive, default=600, help="a case fails if it runs longer")
    group.add_argument("--rows", type=positive, default=3_000_000, help="the rows that each connector moves")


def move(case: Case, side: str, flow: Flow, seconds: float) -> Sample:
    """From the statement, or the start of the command, until all rows have arrived."""

    def is_complete() -> bool:
        if side == COMMAND:
            require_running(command)
        return flow.is_complete()

    with ExitStack() as stack, measured() as sample:
        if side == COMMAND:
            command = stack.enter_context(flow.command(case.cluster, NAME, *flow.arguments))
        else:
            case.execute(flow.statement)
        poll(is_complete, seconds, "all rows have arrived")
    return {"seconds": sample["seconds"]}


def has_rows(case: Case, table: str, count: int) -> bool:
    return any(each["table"] == table and each["rows"] >= count for each in case.fetch(system="tables").to_pylist())


def has_copy(connection: psycopg.Connection[tuple[Any, ...]]) -> bool:
    """The sink creates its target in the transaction that copies the rows."""
    return connection.execute("select to_regclass('events') is not null").fetchall() == [(True,)]


def require(found: object, expected: object) -> None:
    if found != expected:
        raise Failure(f"the destination has {found} instead of {expected}")


def digest(case: Case, table: str) -> tuple[int, int]:
    rows: pa.Table = case.execute(f"select count(*) as count, sum(id)::bigint as sum from {table}")
    return rows["count"][0].as_py(), rows["sum"][0].as_py()


def compare(options: argparse.Namespace, side_of: Callable[[Case, str], Sample]) -> dict[str, Any]:
    """Each run has a new node, whose SQL process has started."""

    def run_side(side: str) -> Sample:
        with new_case(1, options.limit_seconds, ["--connector-hosts", "127.0.0.1"], name="declared") as case:
            case.execute(CREATE_EVENTS)
            return side_of(case, side)

    sides = {side: partial(run_side, side) for side in (DECLARED, COMMAND)}
    return {"count": options.rows, "runs": [run_round(number, sides) for number in range(options.rounds)]}


@contextmanager
def new_database() -> Iterator[Database]:
    with tempfile.TemporaryDirectory(dir=RESULTS) as folder, Postgres(Path(folder), **POSTGRES_SETTINGS, max_replication_slots=100) as server:
        yield server.database


def from_postgres(options: argparse.Namespace) -> dict[str, Any]:
    def side_of(case: Case, side: str) -> Sample:
        statement = f"create source {NAME} from postgres (url = '{database.url}', publication = 'bench')"
        arguments = ["postgres", database.url, "--publication", "bench"]
        flow = Flow(statement, Ingest, arguments, lambda: has_rows(case, "orders", options.rows))
        sample = move(case, side, flow, options.limit_seconds)
        require(digest(case, "orders"), (options.rows, sum(range(options.rows + 1))))
        return sample

    with new_database() as database:
        database.sql(f"create table orders ({ORDER_COLUMNS})", FILL_ORDERS.format(options.rows))
        database.sql("vacuum freeze analyze orders", "create publication bench for table orders", "checkpoint")
        return compare(options, side_of)


def from_kafka(options: argparse.Namespace) -> dict[str, Any]:
    def side_of(case: Case, side: str) -> Sample:
        statement = f"create source {NAME} from kafka (brokers = '{kafka.brokers}', topic = '{topic}') into events"
        arguments = ["kafka", kafka.brokers, "--topic", topic, "--table", "events"]
        flow = Flow(statement, Ingest, arguments, lambda: has_rows(case, "events", options.rows))
        sample = move(case, side, flow, options.limit_seconds)
        require(digest(case, "events"), (options.rows, sum(range(options.rows))))
        return sample

    with Kafka(None) as kafka:
        topic, _ = fill_topic(kafka, list(map(event_line, range(options.rows))))
        return compare(options, side_of)


def into_postgres(options: argparse.Namespace) -> dict[str, Any]:
    def side_of(case: Case, side: str) -> Sample:
        case.execute(FILL_EVENTS.format(options.rows))
        case.wait_for_files()
        with new_database() as database, database.connect() as reader:
            statement = f"create sink {NAME} from events into postgres (url = '{database.url}')"
            flow = Flow(statement, Sink, ["postgres", database.url, "--table", "events"], partial(has_copy, reader))
            sample = move(case, side, flow, options.limit_seconds)
            require(database.sql("select count(*), sum(id) from events"), [digest(case, "events")])
        return sample

    return compare(options, side_of)


def message_count(consumer: Consumer, topic: str) -> int:
    """Includes the messages that the mock no longer retains."""
    return sum(consumer.get_watermark_offsets(TopicPartition(topic, each), 60)[1] for each in range(PARTITIONS))


def into_kafka(options: argparse.Namespace) -> dict[str, Any]:
    def side_of(case: Case, side: str) -> Sample:
        case.execute(FILL_EVENTS.format(options.rows))
        case.wait_for_files()
        settings = {"group.id": "unused", "log_level": 0}
        with Kafka(None) as kafka, closing(Consumer({"bootstrap.servers": kafka.brokers, **settings})) as reader:
            topic = kafka.create_topic(partitions=PARTITIONS)
            statement = f"create sink {NAME} from events into kafka (brokers = '{kafka.brokers}', topic = '{topic}', envelope = 'append')"
            arguments = ["kafka", kafka.brokers, "--topic", topic, "--table", "events", "--envelope", "append"]
            flow = Flow(statement, Sink, arguments, lambda: message_count(reader, topic) >= options.rows)
            sample = move(case, side, flow, options.limit_seconds)
            require(message_count(reader, topic), options.rows)
        return sample

    return compare(options, side_of)


SCENARIOS = {
    "from-postgres": ("A snapshot from PostgreSQL", from_postgres),
    "from-kafka": ("JSON from Kafka", from_kafka),
    "into-postgres": ("A snapshot into PostgreSQL", into_postgres),
    "into-kafka": ("JSON into Kafka", into_kafka),
}


def run(options: argparse.Namespace) -> dict[str, Any]:
    return run_scenarios(SCENARIOS, options, (*ERRORS, RuntimeError, psycopg.Error, subprocess.SubprocessError))


def table(parts: Parts) -> str:
    """The scenarios that have run to their end."""
    rows = []
    for name, part in parts.items():
        if "runs" in part:
            ours, peer = ([part["count"] / each for each in column(part["runs"], side, "seconds")] for side in (DECLARED, COMMAND))
            rows.append(ratio_row(SCENARIOS[name][0], ours, peer, GOAL))
    return markdown(["Rows/s", "Declared", "Command", "Ratio", "Goal"], rows)
