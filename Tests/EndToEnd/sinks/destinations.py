"""One interface to all destinations. Each receives one table with a column `id`, as its rows or as a log of changes."""

import contextlib
import json

import psycopg
from rig.kafka import Kafka
from rig.sink import Sink


def replayed(changes):
    """The rows after a series of (operation, row). A repeated or misplaced change fails."""
    rows = {}
    for operation, row in changes:
        old = rows.pop(row["id"], None)
        assert (old is None) == (operation in ("snapshot", "insert")), (operation, row, old)
        if operation != "delete":
            assert old != row
            rows[row["id"]] = row
    return list(rows.values())


class Destination:
    #: Whether it ignores expiry.
    is_log = False
    #: Whether it hides the writes of an interrupted or fenced transaction.
    is_transactional = True
    #: Whether `rows` reads one snapshot.
    reads_atomically = True

    def prepare_crash(self):
        """Spares a shared server the recovery of what earlier tests have written."""

    def crash(self):
        """Kills the server, if there is one, and starts it again."""


class IcebergTable(Destination):
    def __init__(self, lake, table, mode):
        self.lake, self.table, self.mode, self.is_log = lake, table, mode, mode == "changes"

    def sink(self, cluster, *options):
        return self.lake.sink(cluster, self.table, "--mode", self.mode, *options)

    def rows(self):
        rows = self.lake.rows(self.table)
        if not self.is_log:
            return rows
        start = max((row["_index"] for row in rows if row["_operation"] == "snapshot"), default=0)
        rows.sort(key=lambda row: (row["_index"], row["_operation"] != "delete"))
        return replayed(
            (row["_operation"], {name: value for name, value in row.items() if name[0] != "_"})
            for row in rows
            if row["_index"] >= start
        )

    def crash(self):
        if hasattr(self.lake, "process"):
            self.lake.process.kill()
            self.lake.start()

    @contextlib.contextmanager
    def restored_afterwards(self):
        snapshot = self.lake.load(self.table).current_snapshot()
        yield
        self.lake.load(self.table).manage_snapshots().rollback_to_snapshot(snapshot.snapshot_id).commit()


class PostgresTable(Destination):
    def __init__(self, server, table):
        self.server, self.table, self.database = server, table, server.create_database(f"shared_{table}")

    def sink(self, cluster, *options):
        return Sink(cluster, self.table, "postgres", self.database.url, "--table", self.table, *options)

    def rows(self):
        try:
            return [row for (row,) in self.database.sql(f"select to_json(t) from {self.table} t")]
        except psycopg.errors.UndefinedTable:
            return []

    def prepare_crash(self):
        self.database.sql("checkpoint")

    def crash(self):
        self.server.crash()
        self.server.start()

    @contextlib.contextmanager
    def restored_afterwards(self):
        backup = self.server.create_database(f"{self.database.name}_backup", f"template {self.database.name}")
        yield
        self.database = backup


class KafkaTopic(Destination):
    reads_atomically = False

    def __init__(self, kafka: Kafka, table):
        self.kafka, self.table, self.topic = kafka, table, kafka.create_topic(partitions=2)
        self.is_transactional = not kafka.mock

    def sink(self, cluster, *options):
        arguments = [self.kafka.brokers, "--table", self.table, "--topic", self.topic]
        return Sink(cluster, self.table, "kafka", *arguments, *options)

    def rows(self):
        compacted = {each.key(): each.value() for each in self.kafka.consume(self.topic)}
        return [json.loads(value) for value in compacted.values() if value]

    def crash(self):
        if self.kafka.mock:
            self.kafka.mock.call("broker_set_down", 1)
            self.kafka.mock.call("broker_set_up", 1)

    @contextlib.contextmanager
    def restored_afterwards(self):
        backup = self.kafka.create_topic(partitions=2)
        for each in self.kafka.consume(self.topic):
            self.kafka.produce(backup, [(each.key(), each.value())], each.partition())
        yield
        self.topic = backup
