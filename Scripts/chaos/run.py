"""One run: a cluster, its clients, the faults, and what is checked at the end."""

import argparse
import os
import random
import shutil
import signal
import sys
import time
from collections import Counter
from collections.abc import Callable
from itertools import pairwise
from pathlib import Path

import pyarrow as pa
from pyarrow import flight
from rig import placement
from rig.client import connected, create_table
from rig.processes import ROOT, wait_until
from rig.shards import partitioned, shards_of

from . import batches, repairs
from .clients import PARTITIONED_TABLE, SCHEMA, TABLES, TIMEOUT, Client, read_rows, seen
from .faults import KINDS, Faults, Planned, schedule
from .history import READ, WRITE, Operation, report, save, violation
from .liveness import PERMANENT_KINDS, Liveness
from .nodes import IsolatedCluster, IsolatedNode, run
from .resizing import Resizing
from .stalls import StallWatch
from .swift import SwiftClient
from .transactions import (
    ORDINARY,
    PARTITIONED,
    FinalState,
    Outcome,
    Tables,
    TransactionClient,
    anomalies,
    execute,
)

CLIENTS = [Client] * 5 + [SwiftClient] * 2
#: For each set of tables.
TRANSACTION_CLIENTS = 3
#: The partitioned tables that receive numbered batches, with their primary keys.
BATCH_TABLES = {"inserted_batches": batches.KEY, "appended_batches": []}
#: Seconds that the cluster has to recover once everything is mended.
RECOVERY = 120


class Failure(Exception):
    """What the database did wrong."""


def arguments(words: list[str] | None = None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="chaos", description=__doc__)
    parser.add_argument("--duration", type=float, default=60, help="seconds with faults")
    parser.add_argument("--nodes", type=int, choices=(3, 5), default=3)
    parser.add_argument(
        "--paths", type=int, choices=(1, 2, 3), default=2, help="network paths between two nodes"
    )
    parser.add_argument(
        "--grow-to",
        type=int,
        default=7,
        metavar="NODES",
        help="learners join up to this size and leave again, so that shards move and split; 0 for none",
    )
    parser.add_argument("--seed", type=int, help="of the schedule; else any, which is printed")
    parser.add_argument(
        "--faults",
        nargs="+",
        choices=KINDS,
        default=list(KINDS),
        help=f"only these: {', '.join(KINDS)}",
        metavar="KIND",
    )
    parser.add_argument(
        "--permanent",
        nargs="*",
        choices=PERMANENT_KINDS,
        default=list(PERMANENT_KINDS),
        help=f"how the last phase may break a minority for good: {', '.join(PERMANENT_KINDS)}; an empty list skips it",
        metavar="KIND",
    )
    parser.add_argument(
        "--stale",
        action="store_true",
        help="read stale rows: this must fail, or the check is blind",
    )
    parser.add_argument(
        "--results", type=Path, default=ROOT / ".build" / "chaos", help="where logs are kept"
    )
    chosen = parser.parse_args(words)
    if chosen.seed is None:
        chosen.seed = random.randrange(1_000_000)
    return chosen


class Run:
    """Keeps what the summary says."""

    def __init__(self, options: argparse.Namespace) -> None:
        self.options = options
        self.directory = options.results.resolve() / f"seed-{options.seed}"
        shutil.rmtree(self.directory, ignore_errors=True)
        self.directory.mkdir(parents=True)
        self.began = time.monotonic()
        self.cluster = IsolatedCluster(self.directory, options.nodes, options.paths)
        self.faults = Faults(self.cluster, self.say)
        self.resizing = Resizing(self.cluster, self.faults, options.grow_to, options.seed, self.say)
        #: At the start and at the end.
        self.shard_counts: list[int] = []
        consistency = "stale" if options.stale else "linearizable"
        self.clients = [
            kind(number, self.cluster, options.seed, consistency)
            for number, kind in enumerate(CLIENTS)
        ]
        self.history: list[Operation] = []
        self.sql_clients = [
            TransactionClient(number, self._nodes, options.seed, TIMEOUT, tables)
            for number, tables in enumerate([ORDINARY, PARTITIONED] * TRANSACTION_CLIENTS)
        ]
        self.batch_workloads = [
            batches.BatchWorkload(table, self._nodes, options.seed, TIMEOUT)
            for table in BATCH_TABLES
        ]
        self.stalls = StallWatch(self.directory, self._nodes, self._last_write, self.say)

    def _nodes(self) -> list[IsolatedNode]:
        return list(self.cluster.nodes)

    def _last_write(self) -> float:
        """When a register's write was last acknowledged, or the clients started."""
        times = [self.began]
        for client in self.clients:
            ends = (each.end for each in reversed(client.history) if each.kind == WRITE and not each.failed)
            times.append(next(filter(None, ends), 0) / 1e9)
        return max(times)

    @property
    def now(self) -> float:
        return time.monotonic() - self.began

    def say(self, text: str) -> None:
        print(f"{self.now:7.1f} s  {text}", flush=True)

    def execute(self) -> int:
        try:
            self.cluster.start()
            self._create_tables()
            self._count_shards()
            self.began = time.monotonic()
            for client in (*self.clients, *self.sql_clients):
                client.start()
            for workload in self.batch_workloads:
                workload.start()
            self.stalls.start()
            self._make_trouble()
            self._recover()
            self._check_cold_tables()
            if self.options.permanent:
                liveness = Liveness(self.faults, self.options.seed, RECOVERY, self._look_after_nodes)
                liveness.check(self.options.permanent)
                self._check_cold_tables()
            self._stop_clients()
            self._check_batches()
            self._check_transactions()
            for table in TABLES:
                self._compare(table)
            problem = None
        except (Failure, TimeoutError, flight.FlightError, pa.ArrowException) as error:
            problem = str(error)
        finally:
            self.stalls.stopping.set()
            for client in (*self.clients, *self.sql_clients):
                client.stopping.set()
            for workload in self.batch_workloads:
                workload.stop()
            self.cluster.stop()
            for client in self.clients:
                if client.ident is not None:
                    client.join(RECOVERY)
        return self._judge(problem)

    def _create_tables(self) -> None:
        node = self.cluster.nodes[0]
        for table in TABLES:
            schema = partitioned(SCHEMA, "key") if table == PARTITIONED_TABLE else SCHEMA
            create_table(node, table, schema, ["key"])
        for table, key in BATCH_TABLES.items():
            create_table(node, table, partitioned(batches.SCHEMA, *key), key)
        repairs.create_cold_tables(node)
        with connected(node) as connection:
            for statement in (*ORDINARY.setup(), *PARTITIONED.setup()):
                execute(connection, statement)

    def _count_shards(self) -> None:
        shards = wait_until(lambda: shards_of(self.cluster.nodes[0]), RECOVERY, "the cluster has shards")
        self.shard_counts.append(len(shards))

    # While it runs

    def _make_trouble(self) -> None:
        options = self.options
        plan = schedule(
            options.seed, options.duration, options.nodes // 2 + 1, kinds=options.faults
        )
        mends: dict[Planned, Callable[[], None]] = {}
        moments = [(each.start, each) for each in plan] + [(each.end, each) for each in plan]
        for moment, planned in sorted(moments, key=lambda each: each[0]):
            self._wait(moment)
            if planned in mends:
                mends.pop(planned)()
            else:
                mends[planned] = self.faults.begin(planned)
        self._wait(options.duration)

    def _wait(self, until: float) -> None:
        while self.now < until:
            self._look_after_nodes()
            self.resizing.step()
            time.sleep(min(0.2, max(0.0, until - self.now)))

    def _look_after_nodes(self) -> None:
        """A node that no fault has ended must run. One that can't join yet may give up."""
        for node in list(self.cluster.nodes):
            if node.running or node in self.faults.hit or node is self.faults.leaving:
                continue
            code = node.process.child.returncode
            if node not in self.cluster.nodes or code == -signal.SIGKILL:
                continue
            if node is self.resizing.leaving and code == 1:
                continue
            if node is self.faults.damaged and code == 1:
                # Other faults can hide the peers that a repair needs. A service manager would restart the node.
                self.say(f"node {node.number} is restarted after: {last_words(node)}")
                node.start(wait=False)
                continue
            if node.node_id is not None or code != 1:
                raise Failure(f"node {node.number} ended with {code}: {last_words(node)}")
            self.say(f"node {node.number} tries to join again after: {last_words(node)}")
            node.joined = self.faults.sponsor()
            node.start(wait=False)

    # At the end

    def _recover(self) -> None:
        """Waits until all nodes serve, with intact files and healthy shards."""
        deadline = self.now + RECOVERY
        self.resizing.is_stopping = True
        replacement = self.faults.replacement
        while replacement is not None and replacement.is_alive():
            self._wait(self.now + 0.2)
            if self.now > deadline:
                raise Failure(
                    f"after {RECOVERY} s node {replacement.new.number} has still not replaced "
                    f"node {replacement.gone.number}: {replacement.reason}"
                )
        while self.resizing.activity is not None:
            self._wait(self.now + 0.2)
            if self.now > deadline and self.resizing.activity is not None:
                raise Failure(f"after {RECOVERY} s the cluster is still being resized: {self.resizing.activity}")
        while node := self.faults.damaged:
            if self.now > deadline:
                raise Failure(f"after {RECOVERY} s node {node.number} is not repaired: {self.faults.repair.state}")
            self._wait(self.now + 0.2)
        for node in self.cluster.nodes:
            wait_until(lambda node=node: self._serves(node), RECOVERY, f"node {node.number} serves")
        self.say("all nodes serve")
        if self.resizing.joined:
            self._wait_for_balance()
        self._count_shards()
        for node in self.cluster.nodes:
            wait_until(
                lambda node=node: all(shard["healthy"] for shard in shards_of(node)),
                RECOVERY,
                f"the shards of node {node.number} are healthy",
            )

    def _check_cold_tables(self) -> None:
        for node in self.cluster.nodes:
            if not repairs.has_cold_rows(node):
                raise Failure(f"node {node.number} returns wrong rows of the cold tables")
            if not repairs.has_cold_changes(node):
                raise Failure(f"node {node.number} returns wrong changes of the cold tables")

    def _stop_clients(self) -> None:
        """Each client must first complete further operations."""
        written = [len(each.history) for each in self.clients]
        for client, before in zip(self.clients, written, strict=True):
            wait_until(
                lambda client=client, before=before: (
                    len(client.history) > before + 10 or not client.is_alive()
                ),
                RECOVERY,
                f"client {client.number} goes on",
            )
        self.stalls.stopping.set()
        for client in self.clients:
            client.stopping.set()
            client.join(RECOVERY)

    def _wait_for_balance(self) -> None:
        deadline = self.now + RECOVERY
        for node in self.cluster.nodes:
            while not self.resizing.settled_balance(node):
                if self.now > deadline:
                    raise Failure(f"after {RECOVERY} s the shards are not balanced: {placement.balance_of(node)}")
                self._wait(self.now + 0.5)
        self.say(f"the shards are balanced over {len(self.cluster.nodes)} nodes")

    def _serves(self, node: IsolatedNode) -> bool:
        self._look_after_nodes()
        try:
            return bool(node.is_serving())
        except (flight.FlightError, pa.ArrowException):
            return False

    def _check_batches(self) -> None:
        """The clients must resume after the faults, and every node must have all batches."""
        clients = [each for workload in self.batch_workloads for each in workload.clients]
        for client, before in [(each, each.count) for each in clients]:
            wait_until(
                lambda client=client, before=before: client.count > before,
                RECOVERY,
                f"client {client.number} of {client.table} resumes",
            )
        for workload in self.batch_workloads:
            found = workload.finish(RECOVERY)
            written = sum(each.count for each in workload.writers)
            self.say(f"{workload.table}: {written} batches, {workload.reader.count} reads")
            if found:
                raise Failure("\n".join(found[:10]))

    def _check_transactions(self) -> None:
        for client in self.sql_clients:
            client.stopping.set()
        for client in self.sql_clients:
            client.join(RECOVERY)
            if not client.has_finished:
                raise Failure(f"SQL client {client.number} has not finished")
        for tables in (ORDINARY, PARTITIONED):
            self._check_isolation(tables)

    def _check_isolation(self, tables: Tables) -> None:
        with connected(self.cluster.nodes[0]) as connection:
            final = FinalState.read(connection, tables)
        clients = [each for each in self.sql_clients if each.tables == tables]
        history = [each for client in clients for each in client.history]
        outcomes = Counter(each.outcome for each in history)
        counts = ", ".join(f"{outcomes[o]} {o.value}" for o in Outcome)
        kind = "partitioned" if tables.is_partitioned else "ordinary"
        self.say(f"transactions on {kind} tables: {counts}")
        found = anomalies(history, final)
        if found or not any(final.lists.values()):
            raise Failure("\n".join(found[:10]) or "no transaction has committed")

    def _compare(self, table: str) -> None:
        """All nodes must have the same rows; what they say belongs to the history."""
        self.cluster.wait_applied(RECOVERY)
        contents = {}
        for node in self.cluster.nodes:
            with connected(node) as client:
                start = time.monotonic_ns()
                rows = read_rows(client, table, "linearizable", timeout=60)
                self.history += seen(rows, TABLES[table], start, f"the end, node {node.number}")
                contents[node.number] = read_rows(client, table, "stale", timeout=60)
        if any(each != rows for each in contents.values()):
            lines = [f"  node {number}: {rows}" for number, rows in contents.items()]
            raise Failure("\n".join(["the nodes have different rows:", *lines]))

    def _judge(self, problem: str | None) -> int:
        history = [*self.history, *(each for client in self.clients for each in client.history)]
        history.sort(key=lambda each: each.start)
        save(history, self.directory / "history.jsonl")
        errors = sum((client.errors for client in self.clients), Counter[str]())
        lines = [f"{count:6} {text}\n" for text, count in errors.most_common()]
        (self.directory / "errors.txt").write_text("".join(lines))
        evidence = violation(history)
        problems = [report(evidence)] if evidence else []
        if problem is not None:
            problems.append(problem)
        for client in self.clients:
            if client.ident is not None and not client.has_finished:
                problems.append(f"client {client.number} has not finished")
        problems += sorted({text for client in self.clients for text in client.surprises})[:10]
        for workload in self.batch_workloads:
            problems += [each for each in workload.problems[:10] if each not in (problem or "")]
        self._summarise(history)
        if not problems:
            print("verdict      good: linearizable, atomic, isolated, and all nodes have the same rows")
            return 0
        print(f"verdict      FAILED with --seed {self.options.seed}")
        print("\n".join(problems))
        for node in (*self.cluster.nodes, *self.cluster.abandoned):
            kept = self.directory / f"node{node.number}-data"
            run("cp", "--archive", "--sparse=always", node.data_directory, kept)
        print(f"history, logs and data directories: {self.directory}")
        return 1

    def _summarise(self, history: list[Operation]) -> None:
        writes = [each for each in history if each.kind == WRITE]
        open_ones = sum(each.end is None for each in writes)
        refused = sum(each.failed for each in writes)
        reads = sum(each.kind == READ for each in history)
        print(
            f"operations   {len(writes)} writes ({open_ones} open, {refused} refused), {reads} reads"
        )
        faults = Counter(each.name for each in self.faults.past)
        print(f"faults       {', '.join(f'{name} {count}' for name, count in faults.items())}")
        damaged = self.faults.damaged_file_counts
        print(f"damaged      {', '.join(f'{kind} {count}' for kind, count in damaged.items())}")
        print(
            f"resizing     {self.resizing.joined} nodes joined, {self.resizing.removed} left; "
            f"{', then '.join(map(str, self.shard_counts)) or 'no'} shards"
        )
        commits = sorted(each.end / 1e9 for each in writes if each.end and not each.failed)
        if len(commits) > 1:
            start, end = max(pairwise(commits), key=lambda pair: pair[1] - pair[0])
            during = [
                each.text for each in self.faults.past if each.began < end and each.ended > start
            ]
            print(
                f"no commit    for {end - start:.1f} s at most, from {start - self.began:.1f} s on: "
                f"{'; '.join(during) or 'without a fault'}"
            )


def last_words(node: IsolatedNode) -> str:
    """Why it ended: the line before a crash's backtrace, or its last one."""
    lines: list[str] = node.process.output().partition("*** Signal")[0].split("\n")
    return next((line for line in reversed(lines) if line.strip()), "it said nothing")


def main() -> int:
    if os.getpid() != 1:
        print("this is for namespaces of its own: run `python -m chaos`", file=sys.stderr)
        return 2
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(130))
    signal.signal(signal.SIGINT, lambda *_: sys.exit(130))
    return Run(arguments()).execute()


if __name__ == "__main__":
    sys.exit(main())
