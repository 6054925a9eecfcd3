"""Transfers between accounts: three MarbleDB nodes against PostgreSQL with a synchronous standby.

Both sides acknowledge a commit once it is on two disks, use snapshot isolation (REPEATABLE READ),
and are driven by the same program through ADBC's DB-API, with one process for each client.
"""

import contextlib
import importlib
import multiprocessing
import os
import random
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor
from contextlib import AbstractContextManager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pyarrow as pa
from rig.cluster import Cluster
from rig.processes import ROOT, free_ports

from .cells import Goal, factor, markdown, ratios, spread
from .results import Parts

ACCOUNTS = 10_000
UPDATE = "update accounts set balance = balance + $1 where id = $2"
#: The stream appends unrelated rows to the same table.
STREAM_BATCHES_PER_S, STREAM_BATCH_ROWS = 100, 100
RATIO_GOAL, ABORT_GOAL = Goal("≥", 0.5, "×"), Goal("≤", 2, "%")
WARM_UP_S = 1.0


@dataclass(frozen=True)
class Load:
    name: str
    clients: int
    has_stream: bool = False
    #: `executemany` is ADBC's call for statements without a result. `execute` also opens a result
    #: stream, which is expensive in the Flight SQL driver.
    uses_execute: bool = False


LOADS = [
    Load("1 client", 1),
    Load("16 clients", 16),
    Load("16 clients beside a stream", 16, has_stream=True),
    Load("1 client, with `execute`", 1, uses_execute=True),
    Load("16 clients, with `execute`", 16, uses_execute=True),
]
#: One for each client, and one for the stream.
PROCESSES = max(load.clients for load in LOADS) + 1


@dataclass(frozen=True)
class Server:
    """How clients reach one side."""

    driver: str
    uri: str
    #: The phrase by which the side reports a serialization conflict.
    conflict: str

    def connect(self, autocommit: bool = False) -> Any:
        module = importlib.import_module(f"{self.driver}.dbapi")
        return module.connect(self.uri, autocommit=autocommit)

    def execute(self, sql: str) -> list[tuple[Any, ...]]:
        with self.connect(autocommit=True) as connection, connection.cursor() as cursor:
            cursor.execute(sql)
            return list(cursor.fetchall()) if sql.startswith("select") else []


@contextlib.contextmanager
def marbledb(directory: Path) -> Iterator[Server]:
    with Cluster(directory) as cluster:
        yield Server("adbc_driver_flightsql", cluster.leader().location, "has changed since")


@contextlib.contextmanager
def postgresql(directory: Path) -> Iterator[Server]:
    versions = sorted(Path("/usr/lib/postgresql").glob("*/bin"), key=lambda p: int(p.parent.name))
    if not versions:
        raise FileNotFoundError("PostgreSQL is missing: run `Scripts/setup.sh bench`")
    # PostgreSQL refuses to run as root. Its user may be unable to reach the directory by its full
    # path, so the paths are relative.
    user = "postgres" if os.geteuid() == 0 else None
    if user is not None:
        shutil.chown(directory, user)

    def run(program: str, *arguments: object) -> None:
        command = [str(each) for each in (versions[-1] / program, *arguments)]
        subprocess.run(command, cwd=directory, user=user, check=True, stdout=subprocess.DEVNULL)

    def start(name: str, port: int, stack: contextlib.ExitStack, *settings: str) -> None:
        common = (f"port={port}", "listen_addresses=127.0.0.1", "unix_socket_directories=")
        options = " ".join(f"-c {each}" for each in (*common, *settings))
        run("pg_ctl", "start", "--wait", "-D", name, "-l", f"{name}.log", "-o", options)
        stack.callback(run, "pg_ctl", "stop", "--wait", "-m", "immediate", "-D", name)

    primary, standby = free_ports(2)
    with contextlib.ExitStack() as stack:
        run("initdb", "-D", "primary", "-U", "postgres", "--auth=trust")
        with open(directory / "primary/postgresql.conf", "a") as configuration:
            configuration.write("default_transaction_isolation = 'repeatable read'\n")
            configuration.write("synchronous_standby_names = '*'\n")
        start("primary", primary, stack)
        source = ("-h", "127.0.0.1", "-p", primary, "-U", "postgres")
        run("pg_basebackup", *source, "-D", "standby", "--write-recovery-conf", "--checkpoint=fast")
        start("standby", standby, stack)
        uri = f"postgresql://postgres@127.0.0.1:{primary}/postgres"
        yield Server("adbc_driver_postgresql", uri, "could not serialize")


SIDES: dict[str, Callable[[Path], AbstractContextManager[Server]]] = {
    "MarbleDB": marbledb,
    "PostgreSQL": postgresql,
}


def transfer(server: Server, load: Load, seed: int, begin: float, end: float) -> tuple[int, int]:
    """Transfers until `end`, and returns the commits and aborts from `begin` on."""
    choices = random.Random(seed)
    commits = aborts = 0
    while time.monotonic() < end:
        with server.connect() as connection, connection.cursor() as cursor:
            while time.monotonic() < end:
                amount = choices.randint(-50, 50)
                # In the order of their keys, so that PostgreSQL's row locks don't deadlock.
                first, second = sorted(choices.sample(range(ACCOUNTS), 2))
                is_committing = False
                try:
                    for change in ((-amount, first), (amount, second)):
                        if load.uses_execute:
                            cursor.execute(UPDATE, change)
                        else:
                            cursor.executemany(UPDATE, [change])
                    is_committing = True
                    connection.commit()
                    commits += begin <= time.monotonic() < end
                except connection.Error as error:
                    if server.conflict not in str(error):
                        raise
                    aborts += begin <= time.monotonic() < end
                    if is_committing:
                        # After a refused commit, the Flight SQL driver needs a new connection.
                        break
                    connection.rollback()
    return commits, aborts


def stream(server: Server, begin: float, end: float) -> int:
    """Appends batches at a fixed rate, and returns how many were written from `begin` on."""
    batches, key = 0, ACCOUNTS
    with server.connect(autocommit=True) as connection, connection.cursor() as cursor:
        due = time.monotonic()
        while (now := time.monotonic()) < end:
            time.sleep(max(due - now, 0))
            due += 1 / STREAM_BATCHES_PER_S
            keys = range(key, key + STREAM_BATCH_ROWS)
            key += STREAM_BATCH_ROWS
            rows = pa.table({"id": keys, "balance": [0] * len(keys)})
            cursor.adbc_ingest("accounts", rows, mode="append")
            batches += begin <= time.monotonic() < end
    return batches


def warm_up(server: Server, barrier: Any) -> None:
    """Loads the driver and what it imports on first use. The barrier gives each process one call."""
    with server.connect(autocommit=True) as connection, connection.cursor() as cursor:
        cursor.execute("select cast($1 as bigint)", (1,))
        cursor.fetchall()
    barrier.wait()


def measure(server: Server, load: Load, pool: ProcessPoolExecutor, seconds: float) -> dict[str, float]:
    server.execute("drop table if exists accounts")
    server.execute("create table accounts (id bigint primary key, balance bigint)")
    server.execute(f"insert into accounts select i, 0 from generate_series(0, {ACCOUNTS - 1}) t(i)")
    begin = time.monotonic() + WARM_UP_S
    end = begin + seconds
    streaming = pool.submit(stream, server, begin, end) if load.has_stream else None
    workers = [pool.submit(transfer, server, load, seed, begin, end) for seed in range(load.clients)]
    commits, aborts = (sum(each) for each in zip(*(w.result() for w in workers), strict=True))
    batches = streaming.result() if streaming else 0
    [(total,)] = server.execute("select cast(sum(balance) as bigint) from accounts")
    if total != 0:
        raise AssertionError(f"the balances add up to {total}, not 0")
    return {
        "commits_per_s": commits / seconds,
        "abort_share": aborts / max(commits + aborts, 1),
        "stream_batches_per_s": batches / seconds,
    }


def run(rounds: int, seconds: float = 5) -> list[dict[str, Any]]:
    """Returns the measurements of each load, by side and round."""
    runs: dict[tuple[str, str], list[dict[str, float]]] = {}
    results = ROOT / "bench-results"
    results.mkdir(exist_ok=True)
    context = multiprocessing.get_context("spawn")
    with ProcessPoolExecutor(PROCESSES, context) as pool, context.Manager() as manager:
        barrier = manager.Barrier(PROCESSES)
        for number in range(rounds):
            for side in list(SIDES)[:: 1 if number % 2 == 0 else -1]:
                with tempfile.TemporaryDirectory(dir=results) as path, SIDES[side](Path(path)) as server:
                    list(pool.map(warm_up, [server] * PROCESSES, [barrier] * PROCESSES))
                    for load in LOADS:
                        measured = measure(server, load, pool, seconds)
                        runs.setdefault((load.name, side), []).append(measured)
                        print(f"  round {number + 1}: {side}: {load.name}: {measured}", file=sys.stderr)
    return [{"name": load.name, **{side: runs[load.name, side] for side in SIDES}} for load in LOADS]


def table(parts: Parts) -> str:
    commits, aborts = [], []
    for load in parts["transactions"]["rows"]:
        rates = [[each["commits_per_s"] for each in load[side]] for side in SIDES]
        shares = ratios(*rates)
        commits.append([load["name"], *map(spread, rates), factor(shares), RATIO_GOAL.cell(shares)])
        percents = [[100 * each["abort_share"] for each in load[side]] for side in SIDES]
        aborts.append([load["name"], *(spread(each, "%", 1) for each in percents), ABORT_GOAL.cell(percents[0])])
    return "\n\n".join(
        [markdown(["Commits/s", *SIDES, "Ratio", "Goal"], commits), markdown(["Aborts", *SIDES, "Goal"], aborts)]
    )
