"""The `marble ingest` commands of a pipeline, and their upstream systems."""

import contextlib
import itertools
import json

import psycopg
from rig.ingest import Ingest

from ..record import PATIENCE_SECONDS, eventually, require


class Source:
    def __init__(self, pipeline, name, *arguments):
        self.pipeline = pipeline
        self.name = name
        self.arguments = arguments
        #: None while the source is down.
        self.command = None
        #: Whether an event has given the command a reason to exit and request `--recopy`.
        self.may_stop = False

    def start(self, *options):
        self.kill()
        self.command = self.pipeline.launch(Ingest, self.name, *self.arguments, *options)

    def kill(self):
        if self.command:
            self.command.kill()
        self.command = None

    def problems(self):
        reports = self.pipeline.sql.query(f"select problems from marble.sources where source = '{self.name}'")
        return "".join(each["problems"] or "" for each in reports)

    def catch_up(self):
        """Starts the command if it is down, and waits until it has loaded all earlier writes."""
        if not self.command:
            self.start()
        has_arrived = self._mark()

        def problem():
            if not self.command.process.alive:
                output = self.command.output()
                require(self.may_stop and "--recopy" in output, f"source {self.name} has exited: {output}")
                self.pipeline.record.log(f"{self.name} is restarted with --recopy after: {output.strip()}")
                self.may_stop = False
                self.start("--recopy")
            return not has_arrived() and f"has not caught up: {self.command.output()}"

        eventually(problem, f"source {self.name}")
        self.may_stop = False

    def _mark(self):
        """Returns a function that reports whether all writes before this call have arrived."""
        raise NotImplementedError


class PostgresSource(Source):
    """Follows all tables of a database."""

    def __init__(self, pipeline, database):
        super().__init__(pipeline, "upstream", "postgres", database.url, "--publication", "everything")
        self.database = database
        self._marks = itertools.count()
        database.sql("create table marks (n int primary key)")
        database.sql("create publication everything for all tables with (publish_via_partition_root)")

    def run_upstream(self, statement):
        self.pipeline.record.log(f"in PostgreSQL: {statement}")
        self.database.sql(statement)

    def _mark(self):
        number = next(self._marks)
        self.database.sql(f"insert into marks values ({number})")

        def has_arrived():
            with contextlib.suppress(psycopg.errors.UndefinedTable):
                return self.pipeline.sql.query(f"select n from marks where n = {number}")

        return has_arrived


class KafkaSource(Source):
    def __init__(self, pipeline, table):
        kafka = pipeline.services.kafka
        self._topic = kafka.create_topic(partitions=2)
        super().__init__(pipeline, f"feed_{table.name}", "kafka", kafka.brokers, "--topic", self._topic, "--table", table.name)
        self._producer = kafka.producer({"linger.ms": 0})
        self._producer.list_topics(self._topic, PATIENCE_SECONDS)
        self._message_count = 0

    def produce(self, messages):
        """Sends pairs of a row's ID and a value."""
        for key, value in messages:
            self._producer.produce(self._topic, value, json.dumps({"id": key}))
        assert self._producer.flush(PATIENCE_SECONDS) == 0
        self._message_count += len(messages)

    def _mark(self):
        def has_arrived():
            found = self.pipeline.deployment.act("positions", {"names": [f"{self.name}.source"]})
            partitions = [one for each in found["positions"] for one in json.loads(each["value"])["partitions"]]
            return sum(each["next"] for each in partitions) == self._message_count

        return has_arrived
