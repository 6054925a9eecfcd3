"""The two followers of a PostgreSQL publication that the sources benchmark compares, and their upstream."""

import io
import socket
import subprocess
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

import pyarrow as pa
from pyarrow import compute, csv
from rig.ingest import Ingest
from rig.postgres import Database, Postgres

from .source_meter import Sample, poll, tree_cpu_seconds
from .view_case import Case, Failure, new_case

#: No background work during a measurement, and no pause before a subscription's worker starts.
POSTGRES_SETTINGS = {
    "shared_buffers": "512MB",
    "max_wal_size": "16GB",
    "checkpoint_timeout": "1h",
    "autovacuum": "off",
    "wal_retrieve_retry_interval": "10ms",
}
PGBENCH_TABLES = [f"pgbench_{name}" for name in ("accounts", "branches", "tellers", "history")]
#: Transactions arrive in commit order, so a follower that shows a mark has all earlier transactions.
CREATE_MARKS = "create table marks (id int primary key, mark bigint)"
BARE_READ_SECONDS = 0.08


def run_program(command: Sequence[object], seconds: float) -> str:
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True, timeout=seconds, check=False)
    if done.returncode:
        raise Failure(f"{command[0]} exited with {done.returncode}: {done.stderr}")
    return done.stdout


def exported(database: Database, table: str, schema: pa.Schema) -> pa.Table:
    """A table's rows, through CSV."""
    text = io.BytesIO()
    with database.connect() as session, session.cursor().copy(f"copy {table} to stdout csv header".encode()) as copy:
        text.writelines(copy)
    options = csv.ConvertOptions(column_types=schema, strings_can_be_null=True, quoted_strings_can_be_null=False)
    options.true_values, options.false_values = ["t"], ["f"]
    return csv.read_csv(pa.BufferReader(text.getvalue()), convert_options=options)


def require_equal(found: pa.Table, expected: pa.Table, table: str) -> None:
    order = [(name, "ascending") for name in expected.column_names]
    if not found.cast(expected.schema).sort_by(order).equals(expected.sort_by(order)):
        raise Failure(f"the {len(found):,} rows of {table} differ from the {len(expected):,} expected ones")


def require_running(ingest: Ingest) -> None:
    if not ingest.process.alive:
        raise Failure(f"marble ingest exited: {ingest.output()}")


def usage_of(ingest: Ingest) -> Sample:
    """Since the command started."""
    return {"client": tree_cpu_seconds(ingest.process.pid), "peak_mib": ingest.process.peak_resident_bytes() / 2**20}


class MarbleFollower:
    name = "marble ingest"

    def __init__(self, case: Case, ingest: Ingest) -> None:
        self.case, self.ingest, self.pid = case, ingest, case.pids[0]

    def start(self) -> None:
        self.ingest.start()

    def stop(self) -> None:
        self.ingest.stop()

    def mark(self) -> int:
        require_running(self.ingest)
        return int(self.case.fetch(table="marks")["mark"][0].as_py())

    def usage(self) -> Sample:
        return usage_of(self.ingest)

    def check(self, upstream: Database, table: str) -> None:
        found = self.case.fetch(table=table)
        expected = exported(upstream, table, found.schema)
        # The source removes the padding of char(n).
        if (place := expected.schema.get_field_index("filler")) >= 0:
            expected = expected.set_column(place, "filler", compute.utf8_rtrim(expected["filler"], " "))
        require_equal(found, expected, table)


class Subscriber:
    """PostgreSQL's own logical replication, on a second server."""

    name = "PostgreSQL subscriber"

    def __init__(self, server: Postgres, upstream: Database, seconds: float) -> None:
        self.database, self.pid, self.seconds = server.database, server.process.pid, seconds
        run_program(self.database.pgbench("--initialize", "--init-steps=tp"), seconds)
        self.database.sql(CREATE_MARKS, f"create subscription bench connection '{upstream.url}' publication bench")
        self.session = self.database.connect()
        self._wait("select bool_and(srsubstate = 'r') from pg_subscription_rel", "the subscriber has the snapshot")
        self.database.sql("vacuum analyze")

    def _wait(self, query: str, what: str) -> None:
        poll(lambda: self.session.execute(query.encode()).fetchall()[0][0], self.seconds, what)

    def start(self) -> None:
        self.session.execute("alter subscription bench enable")

    def stop(self) -> None:
        self.session.execute("alter subscription bench disable")
        self._wait("select count(pid) = 0 from pg_stat_subscription", "the subscriber stops")

    def mark(self) -> int:
        return int(self.session.execute("select mark from marks").fetchall()[0][0])

    def usage(self) -> Sample:
        """The worker is part of the server."""
        return {"client": 0}

    def check(self, upstream: Database, table: str) -> None:
        digest = f"select count(*), sum(hashtextextended(r::text, 0)) from {table} r"
        if self.database.sql(digest) != upstream.sql(digest):
            raise Failure(f"the subscriber's rows of {table} differ from the upstream's")


Follower = MarbleFollower | Subscriber


def discard_backlog(upstream: Database, slot: str, seconds: float) -> None:
    """Reads a slot up to its first mark, without decoding. Rare reads minimize the WAL sender's work."""

    def framed(text: str) -> bytes:
        return (len(text) + 5).to_bytes(4) + text.encode() + b"\0"

    deadline, received = time.monotonic() + seconds, b""
    with socket.create_connection(("127.0.0.1", upstream.port), seconds) as link:
        startup = f"\0\3\0\0user\0{upstream.user}\0database\0{upstream.name}\0replication\0database\0"
        startup += "wal_sender_timeout\0" + "0\0"
        query = f"START_REPLICATION SLOT {slot} LOGICAL 0/0 (proto_version '1', publication_names 'bench')"
        link.sendall(framed(startup) + b"Q" + framed(query))
        # The stream describes a table just before its first change.
        while b"public\0marks\0" not in received:
            time.sleep(BARE_READ_SECONDS)
            if not (more := link.recv(16 << 20)) or time.monotonic() > deadline:
                raise Failure(f"the slot {slot} sent no mark; its last bytes were {received[-200:]!r}")
            received = received[-200:] + more


@contextmanager
def pgbench_followers(scale: int, seconds: float) -> Iterator[tuple[Postgres, list[Follower]]]:
    """A new upstream with pgbench's tables, and two stopped followers that have copied them."""
    with (
        new_case(1, seconds, name="sources") as case,
        Postgres(case.cluster.directory, **POSTGRES_SETTINGS) as upstream,
        Postgres(case.cluster.directory, **POSTGRES_SETTINGS, wal_level="replica") as server,
    ):
        database = upstream.database
        run_program(database.pgbench("--initialize", f"--scale={scale}"), seconds)
        database.sql(CREATE_MARKS, "insert into marks values (1, 0)")
        database.sql("alter table pgbench_history replica identity full", "create publication bench for all tables")
        with Ingest(case.cluster, "bench", "postgres", database.url, "--publication", "bench") as ingest:
            subscriber = Subscriber(server, database, seconds)
            with subscriber.session:
                ingest.wait_state("following", seconds)
                followers: list[Follower] = [MarbleFollower(case, ingest), subscriber]
                for follower in followers:
                    follower.stop()
                yield upstream, followers
