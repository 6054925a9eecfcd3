"""The `marble sink` commands of a pipeline, and their destinations."""

import psycopg
from psycopg.rows import dict_row
from rig.sink import Sink

from ..model.rows import difference, from_json, in_utc, subtract
from ..record import PATIENCE_SECONDS, eventually, require
from .consumer import Consumer
from .session import attempts


class CommandSink(Consumer):
    #: The disruptions after which the manual permits this kind of sink to stop.
    stops_after = {"restore"}
    command = None

    def arguments(self):
        raise NotImplementedError

    def kill(self):
        if self.command:
            self.command.kill()
        self.command = None

    def reports_failure(self):
        (report,) = (each for each in self.pipeline.deployment.act("sinks")["sinks"] if each["sink"] == self.name)
        return any(each["kind"] == "failed_view" for each in report["problems"])

    def _launch(self, *options):
        self.command = self.pipeline.launch(Sink, self.name, *self.arguments(), "--table", self.relation.name, *options)

    def _completes(self):
        """Waits for a run with `--once`. It may report an interrupted expiry, but `verify` still requires every row."""
        return self.command.process.wait(PATIENCE_SECONDS) == 0 or "All other changes were delivered" in self.command.output()

    def _recover(self):
        output = self.command.output().strip()
        require(self.disruptions & self.stops_after, f"{self.label} has stopped without a cause: {output}")
        require("--recopy" in output, f"{self.label} has stopped without a remedy: {output}")
        self.pipeline.record.log(f"{self.name} is run with --recopy after: {output}")
        self._recopy()

    def _recopy(self):
        self._launch("--recopy", "--once")
        require(self._completes(), f"{self.label} has failed: {self.command.output()}")


class PostgresSink(CommandSink):
    """Runs continuously."""

    @property
    def database(self):
        return self.pipeline.services.downstream

    @property
    def target(self):
        return self.name

    def arguments(self):
        return ["postgres", self.database.url, "--target", self.target]

    def start(self):
        if not self.command:
            self._launch()

    def verify(self):
        expected = self.pipeline.oracle.rows(self.relation)

        def problem():
            if not self.command.process.alive:
                self._recover()
                self._launch()
            # After a restore, the target can have the right rows although the command is about to stop.
            if "restore" in self.disruptions and not self._is_following():
                return f"is not following: {self.command.output()}"
            try:
                with self.database.connect() as connection:
                    found = connection.cursor(row_factory=dict_row).execute(f"select * from {self.target}").fetchall()
            except psycopg.errors.UndefinedTable:
                return "has no target"
            return difference([in_utc(each) for each in found], expected)

        eventually(problem, self.label)

    def _is_following(self):
        return "following" in self.command.output()


class UpstreamSink(PostgresSink):
    """Delivers to the database that the PostgreSQL source follows, if possible under the relation's own name."""

    @property
    def database(self):
        return self.pipeline.services.upstream

    @property
    def target(self):
        rivals = [each for each in self.pipeline.consumers if type(each) is type(self) and each.relation is self.relation]
        return self.relation.name if rivals[0] is self else self.name


class KafkaSink(CommandSink):
    """Runs with `--once`, and is never killed, because the mock broker also returns the messages of aborted transactions."""

    def __init__(self, pipeline, output):
        super().__init__(pipeline, output)
        self.kafka = pipeline.services.kafka
        self._create_topic()

    def arguments(self):
        return ["kafka", self.kafka.brokers, "--topic", self.topic]

    def start(self):
        self._launch("--once")

    def finish(self):
        if not self._completes():
            self._recover()
        for may_retry in attempts():
            output = self.command.output()
            if not (self.kafka.mock and "retrying" in output):
                return
            require(may_retry, f"{self.label} retries in every run: {output}")
            self.pipeline.record.log(f"{self.name} starts over, because it may have aborted a transaction: {output}")
            self._verify_despite_abort()
            self._recopy()

    def _verify_despite_abort(self):
        """Checks what a new copy would hide."""

    def _create_topic(self):
        self.topic = self.kafka.create_topic(partitions=2)
        if self.kafka.mock:
            self.kafka.create_topic(f"marble-sink.{self.topic}.{self.name}")


class KeyedKafkaSink(KafkaSink):
    def verify(self):
        compacted = {each.key(): each.value() for each in self.kafka.consume(self.topic)}
        expected = self.pipeline.oracle.rows(self.relation)
        # A new column without a default changes no row, so earlier messages lack it.
        added = dict.fromkeys(self.relation.unfilled if self.relation.kind == "table" else ())
        problem = difference([added | from_json(each) for each in compacted.values() if each], expected)
        require(not problem, f"{self.label} {problem}")


class AppendingKafkaSink(KafkaSink):
    """The topic must have each row of the relation's history once."""

    stops_after = {"restore", "migration", "recomputation"}

    def __init__(self, pipeline, output):
        super().__init__(pipeline, output)
        #: The rows that may have expired before the copy into the current topic.
        self._before_copy = []

    def arguments(self):
        return [*super().arguments(), "--envelope", "append", *["--ignore-deletes"] * (self.relation.kind != "final")]

    def verify(self, may_repeat=False):
        found = self._comparable(from_json(each.value()) for each in self.kafka.consume(self.topic))
        history = self._comparable(self.pipeline.oracle.history(self.relation))
        omitted = set().union(*(table.omitted for table in self.relation.tables))
        required = [row for row in subtract(history, self._before_copy) if row.get("id") not in omitted]
        reloaded = [each for table in self.relation.tables for each in table.reloaded]
        repeated = [row for each in reloaded for row in history if row.get("id") == each]
        problem = difference(found, required, optional=found if may_repeat else subtract(history, required) + repeated)
        require(not problem, f"{self.label} {problem}")

    def _verify_despite_abort(self):
        self.verify(may_repeat=True)

    def _recover(self):
        is_rewritten = "rewrite" in self.disruptions and not self.disruptions & self.stops_after
        if not is_rewritten or "--append-rewrites" not in self.command.output():
            return super()._recover()
        # No values have changed, so a rebuild or a copy has only combined deletes with new rows.
        self.pipeline.record.log(f"{self.name} is run with --append-rewrites")
        self._launch("--append-rewrites", "--once")
        require(self._completes(), f"{self.label} has failed: {self.command.output()}")
        return None

    def _recopy(self):
        oracle = self.pipeline.oracle
        self._before_copy = self._comparable(subtract(oracle.history(self.relation), oracle.rows(self.relation)))
        self._create_topic()
        super()._recopy()

    def _comparable(self, rows):
        """Omits the bad rows that were deleted, and the columns that migrations change, because messages keep both."""
        deleted = set().union(*(table.deleted for table in self.relation.tables))
        kept = [row for row in rows if row.get("id") not in deleted]
        if self.relation.kind != "table":
            return kept
        return [{name: row[name] for name in ("id", "taken", "site", "amount")} for row in kept]


class FinalKafkaSink(KafkaSink):
    """The topic must have each result of a view with EMIT ON WINDOW CLOSE once. Only a restore may stop the sink."""

    def arguments(self):
        return [*super().arguments(), "--envelope", "append"]

    def verify(self):
        found = [from_json(each.value()) for each in self.kafka.consume(self.topic)]
        # A source's bound may have closed further windows since the view's check.
        later = self.pipeline.sql.query(f"select * from {self.relation.name}")
        problem = difference(found, self.relation.seen, optional=subtract(later, self.relation.seen))
        require(not problem, f"{self.label} {problem}")

    def _recopy(self):
        self._create_topic()
        super()._recopy()
