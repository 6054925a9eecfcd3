"""Fixtures for the sources and sinks that a cluster runs: servers on loopback, secrets, and a session that knows both."""

import itertools
from pathlib import Path

import psycopg
import pytest
from rig.cluster import Cluster
from rig.kafka import Kafka
from rig.postgres import Postgres
from rig.process_tree import process_tree
from rig.processes import wait_until

PASSWORD = "correct-horse-battery"
_numbers = itertools.count(1)


def flags(secrets, hosts="127.0.0.1"):
    return ["--connector-hosts", hosts, "--secrets-dir", str(secrets)]


@pytest.fixture(scope="module")
def secrets(tmp_path_factory):
    folder = tmp_path_factory.mktemp("secrets")
    (folder / "shop").write_text(PASSWORD + "\n")
    (folder / "wrong").write_text("not-the-right-password")
    return folder


@pytest.fixture(scope="module")
def postgres(tmp_path_factory):
    with Postgres(tmp_path_factory.mktemp("postgres"), max_replication_slots=50, max_wal_senders=50) as server:
        server.database.sql(f"create role app superuser login password '{PASSWORD}'")
        yield server


@pytest.fixture(scope="module")
def kafka():
    with Kafka() as broker:
        yield broker


@pytest.fixture(scope="module")
def single(tmp_path_factory, secrets):
    with Cluster(tmp_path_factory.mktemp("single"), size=1, flags=flags(secrets)) as cluster:
        yield cluster


@pytest.fixture
def shop(single, postgres):
    own = Shop(single, postgres)
    yield own
    for role, name in own.sql("select role, name from marble.connectors"):
        own.sql(f'drop {role} "{name}" force')


class Shop:
    """An upstream database with a table `orders`. In statements, `$n` is a name of its own, and `$pg` the options that reach it."""

    def __init__(self, cluster, server):
        self.cluster, self.server, self.name = cluster, server, f"shop{next(_numbers)}"
        self.database = server.create_database(self.name)
        self.database.sql(
            "create table orders (id int primary key, city text, amount int)",
            "insert into orders values (1, 'Oslo', 10), (2, 'Rome', 5)",
            "create publication p for table orders",
        )
        self.url = self.database.url.replace("postgres@", "app@")
        self.node = cluster.nodes[0]
        self.notices = []

    def sql(self, *texts):
        with psycopg.connect(f"postgresql://{self.node.endpoint}/marble", autocommit=True) as connection:
            connection.add_notice_handler(lambda notice: self.notices.append(notice.message_primary))
            for text in texts:
                cursor = connection.execute(text.replace("$pg", f"url = '{self.url}', password = secret shop").replace("$n", self.name))
            return cursor.fetchall() if cursor.description else []

    def refuses(self, text, cause):
        with pytest.raises(psycopg.Error, match=cause) as caught:
            self.sql(text)
        return str(caught.value)

    def create_source(self):
        self.sql("create source $n from postgres ($pg, publication = 'p', schema = '$n')")

    def wait(self, query, rows, seconds=30):
        wait_until(lambda: self.sql(query) == rows, seconds, f"{query} returns {rows}")

    def wait_upstream(self, query, rows, seconds=30):
        def matches():
            try:
                return self.database.sql(query) == rows
            except psycopg.errors.UndefinedTable:
                return False

        wait_until(matches, seconds, f"{query} returns {rows} in PostgreSQL")

    def slots(self):
        return [name for (name,) in self.database.sql(f"select slot_name from pg_replication_slots where database = '{self.name}'")]

    def copy_count(self):
        """How often a node has run a copy of `orders`."""
        lines = "".join(node.process.output() for node in self.cluster.nodes).splitlines()
        return sum('copying "public"."orders"' in line and f"source={self.name} " in line for line in lines)

    def owner(self, role):
        [(number,)] = self.sql(f"select node from marble.connectors where name = '$n' and role = '{role}'")
        return next((node for node in self.cluster.nodes if node.number == number), None)

    def process(self, role):
        """The ID of the process that runs the source or sink; None if there is none."""
        for pid in process_tree(self.owner(role).process.pid):
            try:
                if Path(f"/proc/{pid}/cmdline").read_text().split("\0")[1:5] == ["connector", role, "--", self.name]:
                    return pid
            except (FileNotFoundError, ProcessLookupError):
                continue
        return None
