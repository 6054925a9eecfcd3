"""The PostgreSQL databases and the Kafka broker of a run, each created at its first use."""

import uuid
from functools import cached_property

from rig.kafka import Kafka

from ..record import eventually


class Services:
    def __init__(self, server, cleanup):
        self._server = server
        self._cleanup = cleanup

    @cached_property
    def kafka(self):
        return self._cleanup.enter_context(Kafka())

    @cached_property
    def upstream(self):
        return self._create_database()

    @cached_property
    def downstream(self):
        return self._create_database()

    def _create_database(self):
        database = self._server.create_database(f"d{uuid.uuid4().hex}")
        self._cleanup.callback(self._drop, database.name)
        return database

    def _drop(self, name):
        sql = self._server.database.sql
        stop = f"select pg_terminate_backend(active_pid) from pg_replication_slots where database = '{name}' and active"
        eventually(lambda: sql(stop), "PostgreSQL has active slots:")
        sql(f"drop database {name} with (force)")
