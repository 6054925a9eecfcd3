"""A table in MarbleDB, and its copy in a PostgreSQL database of its own."""

import uuid
from collections import Counter

import pytest
from rig.cluster import Cluster
from rig.postgres import Postgres
from rig.sink import Sink
from rig.sql import Row, sql


class Mirror:
    """`@` in a statement stands for the name that the table, the sink and the database share."""

    def __init__(self, cluster: Cluster, server: Postgres) -> None:
        self.cluster, self.name = cluster, f"t{uuid.uuid4().hex[:10]}"
        self.database = server.create_database(self.name)
        self.url = self.database.url

    def marble(self, *statements: str) -> list[Row]:
        return [sql(self.cluster.leader(), each.replace("@", self.name)) for each in statements][-1]

    def postgres(self, *statements: str) -> list[Row]:
        return self.database.sql(*(each.replace("@", self.name) for each in statements))

    def sink(self, *options: str, name: str | None = None) -> Sink:
        return Sink(self.cluster, name or self.name, "postgres", self.url, "--table", self.name, *options)

    def once(self, *options: str, code: int = 0, name: str | None = None) -> str:
        with self.sink("--once", *options, name=name) as sink:
            return sink.wait_exit(code, 300)

    def is_equal(self, columns: str = "*") -> bool:
        query = f"select {columns} from @"
        exists = self.postgres("select to_regclass('@')") != [(None,)]
        return exists and Counter(map(repr, self.postgres(query))) == Counter(map(repr, self.marble(query)))

    def deliver(self, *statements: str) -> str:
        """Runs the statements and then the sink, and requires equal tables."""
        self.marble(*statements)
        output = self.once()
        assert self.is_equal(), output
        return output


@pytest.fixture(name="mirror")
def new_mirror(cluster, server):
    yield (mirror := Mirror(cluster, server))
    # Deleting its files takes much longer once they have reached the disk.
    server.database.sql(f"drop database if exists {mirror.name} with (force)")
