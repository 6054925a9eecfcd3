"""Fixtures for `marble ingest postgres`: an upstream database, its schema in MarbleDB, and the commands between them."""

import contextlib
import itertools
import re

import psycopg
import pytest
from rig.client import act, read, read_system
from rig.cluster import Cluster
from rig.ingest import Ingest
from rig.postgres import Postgres
from rig.processes import wait_until
from rig.sql import REFUSED, sql

TABLE = "create table t (id int primary key, v text); insert into t values (1, 'one'), (2, 'two')"
_numbers = itertools.count(1)


def quoted(name):
    return '"' + name.replace('"', '""') + '"'


def literal(text):
    return "null" if text is None else "'" + text.replace("'", "''") + "'"


class Pipeline:
    """The source, the upstream database and the target schema have the same name. The publication is `p`."""

    def __init__(self, cluster, server, options=""):
        self.cluster, self.server, self.name = cluster, server, f"source{next(_numbers)}"
        self.database = server.create_database(self.name, options)
        self._session = self.database.connect()
        self.url, self.publication, self.schema = self.database.url, "p", self.name
        self.options, self.environment, self.commands = [], {}, []
        #: The command copies a table if it can't apply a change, which would hide a bug from most tests.
        self.may_fall_back = False
        self.upstream("create table marker (n int primary key); insert into marker values (0)")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._session.close()
        for command in self.commands:
            command.kill()
            print(command.log.read_text(errors="replace"))

    @property
    def node(self):
        return next(each for each in self.cluster.nodes if each.running)

    @property
    def command(self):
        return self.commands[-1]

    def upstream(self, *texts):
        """Like `Database.sql`, but in one session while the server runs, because a new one costs more than most statements."""
        try:
            self._session.execute("")
        except psycopg.OperationalError:
            self._session.close()
            self._session = self.database.connect()
        for text in texts:
            cursor = self._session.execute(text.encode(), prepare=False)
        return cursor.fetchall() if cursor.description else []

    def publish(self, *statements, tables=None, options=""):
        members = "all tables" if tables is None else f"table marker, {tables}"
        self.upstream(*statements, f"create publication {quoted(self.publication)} for {members} {options}")

    def start(self, *options):
        schema = ["--schema", self.schema] if self.schema else []
        arguments = [self.url, "--publication", self.publication, *schema, *self.options, *options]
        self.commands.append(Ingest(self.cluster, self.name, "postgres", *arguments, environment=self.environment))
        return self.command

    def follow(self, *statements, **publication):
        """Publishes the tables that the statements create, and waits for their snapshot."""
        self.publish(*statements, **publication)
        self.start()
        self.catch_up()

    @contextlib.contextmanager
    def stopped(self):
        """The command finds the changes of the block as a backlog."""
        self.command.stop()
        yield
        self.start()

    def target(self, table):
        return f"{quoted(self.schema or 'main')}.{quoted(table)}"

    def sql(self, statement):
        return sql(self.node, statement)

    def rows(self, table="t", columns="*"):
        """None if the table or a column doesn't exist yet, or if the node is unavailable."""
        with contextlib.suppress(*REFUSED):
            return self.sql(f"select {columns} from {self.target(table)}")

    def mark(self):
        """Returns a function that reports whether all upstream transactions before this call are visible."""
        number = next(_numbers)
        self.upstream(f"update marker set n = {number}")

        def is_visible():
            with contextlib.suppress(*REFUSED):
                return read(self.node, f"{self.schema}.marker" if self.schema else "marker")["n"].to_pylist() == [number]

        return is_visible

    def catch_up(self, seconds=60):
        self.command.wait_until(self.mark(), "the source has caught up", seconds)
        assert self.may_fall_back or "copied again" not in self.command.output()

    def expected(self, table, columns="*"):
        return sorted(self.upstream(f"select {columns} from {quoted(table)}"), key=repr)

    def check(self, *tables, columns="*", seconds=60):
        """The tables, by default `t`, equal the upstream's as soon as a later transaction is visible."""
        self.catch_up(seconds)
        for table in tables or ["t"]:
            assert self.rows(table, columns) == self.expected(table, columns), table

    def wait_rows(self, rows=None, table="t"):
        """For changes that only the catalog shows. By default, it waits for the upstream's rows."""
        rows = self.expected(table) if rows is None else rows
        with contextlib.suppress(TimeoutError):
            self.command.wait_until(lambda: self.rows(table) == rows, f"{table} is copied")
        self.catch_up()
        assert self.rows(table) == rows

    def fails(self, *words):
        output = self.command.wait_exit(1)
        assert [each for each in words if each not in output] == [], output
        return output

    def problem(self, *words, kind="stopped_table"):
        """Waits until the running command reports a problem with all the words, and returns its message."""

        found = []

        def find():
            messages = (each["message"] for each in self.command.status().get("problems", []) if each["kind"] == kind)
            found.extend(message for message in messages if all(word in message for word in words))
            return found

        self.command.wait_until(find, f"a problem with {words} is reported")
        return found[0]

    def wait_healthy(self):
        self.command.wait_until(lambda: (found := self.command.status()) and "problems" not in found, "no problem remains")

    def apply_remedy(self, *words, has_exited=False):
        """Runs the statement that ends a problem's message. Only a command that has exited is started again."""
        message = self.fails(*words).splitlines()[-1] if has_exited else self.problem(*words)
        self.sql(re.findall(r"(?:ALTER|CREATE OR REPLACE|DROP|TRUNCATE) TABLE [^;]*", message)[-1])
        if has_exited:
            self.start()

    def copy_count(self, table="t"):
        return self.command.output().count(f'copying "public"."{table}"')

    def verify(self, code=0):
        with Ingest(self.cluster, self.name, "postgres", self.url, "--verify", environment=self.environment) as command:
            return command.wait_exit(code)

    def key(self, table):
        (found,) = (each for each in act(self.node, "tables")["tables"] if each["name"] == f"{self.schema}.{table}")
        return found["primary_key"]

    def report(self):
        return next((row for row in read_system(self.node, "sources").to_pylist() if row["source"] == self.name), {})

    def slots(self, condition="true"):
        query = f"select slot_name from pg_replication_slots where database = current_database() and {condition}"
        return [name for (name,) in self.upstream(query)]

    def idle_slot(self):
        wait_until(lambda: not self.slots("active"), 60, "the slot is released")
        (slot,) = self.slots()
        return slot


@pytest.fixture(scope="module", name="cluster")
def single_node(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("cluster"), size=1) as running:
        yield running


@pytest.fixture(name="pipeline")
def shared_pipeline(cluster, server):
    with Pipeline(cluster, server) as pipeline:
        yield pipeline
    # Deleting its files takes much longer once they have reached the disk.
    with contextlib.suppress(psycopg.errors.ObjectInUse):
        server.database.sql(f"drop database {pipeline.name} with (force)")


@pytest.fixture(name="isolated")
def isolated_pipeline(cluster, tmp_path):
    """A pipeline whose PostgreSQL server the test may damage."""
    with Postgres(tmp_path, fsync="off") as server, Pipeline(cluster, server) as pipeline:
        yield pipeline
