"""Runs a plan's waves against nodes with a memory limit, and checks what must hold."""

import os
import re
import resource
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

from rig.cluster import Cluster
from rig.commands import marble
from rig.grants import SharedCluster
from rig.memory_limits import GIB, limited
from rig.processes import wait_until

from .bystanders import LongReport, ModestClient, operate
from .client import PASSWORD, Client, Outcome
from .crowd import CrowdRun
from .greedy import KINDS, PAGE_COUNT
from .ledger import Ledger
from .plan import GREEDY_USERS

PATIENCE = int(os.environ.get("PATIENCE", "180"))
#: The metrics that return to zero without clients.
GAUGES = [
    "memory_reserved_bytes",
    "memory_waiters",
    "sql_statements_running",
    "postgres_sessions",
    "change_subscriptions",
]
USAGE = re.compile(rf"^(\w*(?:{'|'.join(GAUGES)})(?:{{.*}})?) (\S+)$", re.MULTILINE)


def final_outcomes(crowd):
    """What an idle node may answer. Without the distinction by size, a node that refuses everything would pass."""
    return {Outcome.DONE} if crowd.kib <= 256 else {Outcome.DONE, Outcome.TOO_LARGE}


def new_cluster(plan, directory):
    if not plan.has_users:
        return Cluster(directory, plan.node_count)
    cluster = SharedCluster(directory, plan.node_count)
    cluster.flags = cluster.flags[cluster.flags.index("--auth-tokens-path") :]
    for user, role in {"root": "admin", **dict.fromkeys(["modest", *GREEDY_USERS], "writer")}.items():
        marble("password", user, "--role", role, "--file", cluster.list, input=PASSWORD)
        if user not in cluster.tokens:
            cluster.token(user, role)
    return cluster


def run_plan(plan, directory):
    """Returns the outcomes that the greedy clients had."""
    files, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(files, min(files_max, 8192)), files_max))
    print(replace(plan, waves=len(plan.waves)))
    # The nodes stop first, which ends any call that hangs.
    with ThreadPoolExecutor() as pool, limited(new_cluster(plan, directory), plan.limit_gib * GIB) as watch:
        return Run(plan, watch, pool).run()


class Run:
    def __init__(self, plan, watch, pool):
        self.plan, self.watch, self.pool, self.cluster = plan, watch, pool, watch.cluster
        self.ledger = Ledger()
        self.modest = ModestClient(self.cluster)
        self.started = time.monotonic()

    def run(self):
        self.call("the tables are created", self.create_tables)
        outcomes = set()
        for wave in self.plan.waves:
            crowds = self.run_wave(wave)
            self.wait_idle()
            for crowd in crowds:
                outcomes |= crowd.outcomes.keys()
                if crowd.outcomes.keys() - final_outcomes(crowd.crowd) and not KINDS[crowd.crowd.kind].hoards:
                    self.retry_alone(crowd.crowd)
            self.call("the rows are counted", self.check_rows)
        self.cluster.stop()
        self.cluster.start()
        self.call("the rows are counted after a restart", self.check_rows)
        return outcomes

    def wait(self, what, condition, progress=lambda: 0):
        """Returns the condition's first true value. The deadline restarts whenever the value of `progress` changes."""
        result, reached = None, None

        def has_advanced():
            nonlocal result
            self.watch.check()
            if self.modest.failure:
                raise AssertionError(f"the modest client failed while {self.modest.step}") from self.modest.failure
            result = condition()
            return result or progress() != reached

        while not result:
            reached = progress()
            wait_until(has_advanced, PATIENCE, what)
        print(
            f"{time.monotonic() - self.started:5.1f} s, peaks of {[each >> 20 for each in self.watch.peaks.values()]} MiB: {what}"
        )
        return result

    def call(self, what, work, *arguments):
        """Runs blocking work with a deadline."""
        future = self.pool.submit(work, *arguments)
        self.wait(what, future.done)
        return future.result()

    def create_tables(self):
        with Client(self.cluster.nodes[0], "root") as client:
            session = client.postgres()
            session.execute("create table uploads (batch bigint, n bigint, body varchar" + self.plan.layout)
            session.execute("create table pages (id bigint primary key, body varchar)")
            session.execute(f"insert into pages select i, repeat(sha256(i::varchar), 16) from range({PAGE_COUNT}) t(i)")
            session.execute("create table orders (id bigint primary key, amount bigint)")
            session.execute("create materialized view revenue as select sum(amount)::bigint total from orders")

    def run_wave(self, wave):
        with Client(self.cluster.nodes[wave[0].node], "modest") as client, self.modest.running():
            report = LongReport(client)
            self.wait_for_modest_client(1)
            crowds = [CrowdRun(each, self.cluster, self.ledger) for each in wave]
            try:
                end = time.monotonic() + self.plan.wave_seconds
                self.wait(
                    "the wave has arrived", lambda: time.monotonic() > end or not any(each.is_active for each in crowds)
                )
                for crowd in crowds:
                    crowd.stop_growing()
                # The first of these rounds may have begun before the wave.
                self.wait_for_modest_client(1 + len(self.cluster.nodes))
                self.stop_report(report, self.cluster.nodes[wave[-1].node])
                self.finish(crowds)
            finally:
                for crowd in crowds:
                    print(crowd, "(active)" if crowd.is_active else "")
                    crowd.release()
                print(
                    f"The modest client was {self.modest.step}; {len(self.modest.refusals)} refusals:",
                    *self.modest.refusals[-1:],
                )
        self.wait("the modest client has stopped", lambda: not self.modest.thread.is_alive())
        return crowds

    def wait_for_modest_client(self, round_count):
        goal = self.modest.round_count + round_count
        self.wait("the modest client and its view make progress", lambda: self.modest.round_count >= goal)

    def stop_report(self, report, node):
        error = report.error()
        assert error is None, f"another client's query was aborted: {error}"
        listing = "select pid from marble.activity where sql like '%as long_report'"
        listed = self.call("the operator lists the work", operate, node, listing)
        assert listed == [(report.pid,)], f"the operator finds {listed} instead of {report.pid}"
        assert self.call(
            "the operator cancels the report", operate, node, f"select pg_cancel_backend({report.pid})"
        ) == [(True,)]
        state, message = self.wait("the report ends", report.error)
        assert state == "57014", message

    def finish(self, crowds):
        for crowd in crowds:
            crowd.release()
        # DuckDB needs minutes of CPU time for the long statements of one wave.
        self.wait(
            "every greedy client has an answer",
            lambda: not any(each.is_active for each in crowds),
            progress=lambda: sum(each.finished_count for each in crowds),
        )
        faults = [
            f"{each.crowd.kind}: {each.outcomes[Outcome.FAULT][0]}" for each in crowds if Outcome.FAULT in each.outcomes
        ]
        assert not faults, "errors that are no proper refusals:\n" + "\n".join(faults)

    def retry_alone(self, crowd):
        """A request that was told to retry must succeed on an idle node, or be refused for good."""

        def is_decided():
            alone = CrowdRun(replace(crowd, count=1), self.cluster, self.ledger)
            wait_until(lambda: not alone.is_active, PATIENCE, f"{crowd.kind} has an answer")
            self.finish([alone])
            return alone.outcomes.keys() & final_outcomes(crowd)

        self.wait(f"a retry of {crowd.kind} helps", is_decided)

    def usage(self):
        """The metrics that are above their idle values."""
        found = {}
        for node in self.cluster.nodes:
            with Client(node, "root") as client:
                samples = USAGE.findall(client.http("/metrics").read().decode())
            assert all(gauge in str(samples) for gauge in GAUGES), f"a metric is missing from {samples}"
            found |= {(node.number, name): value for name, value in samples if float(value)}
        return found

    def wait_idle(self):
        try:
            self.wait("the nodes are idle", lambda: not self.usage())
        except TimeoutError as error:
            error.add_note(str(self.usage()))
            raise

    def check_rows(self):
        for node in self.cluster.nodes:
            with Client(node, "root") as client:
                self.ledger.check(client)
            count = self.modest.round_count
            assert operate(node, f"select count(*) from orders where id <= {count} and amount = 2") == [(count,)]
