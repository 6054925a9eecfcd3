"""The ways of writing a table. A method returns once its write is acknowledged."""

import http.client
import itertools
import json

import pyarrow as pa
from pyarrow import flight
from rig.client import connected
from rig.reasons import put

from ..model.rows import literal, to_json
from ..record import require
from .session import attempts
from .sources import KafkaSource


class SQLInput:
    """The other inputs fall back on SQL for what their protocol cannot express."""

    #: The command that loads the writes, if they do not go to MarbleDB directly.
    source = None

    def __init__(self, pipeline, table):
        self.pipeline = pipeline
        self.table = table

    def insert(self, rows):
        name = self.table.name
        values = ", ".join(f"({', '.join(map(literal, row.values()))})" for row in rows)
        start = f"insert into {name} ({', '.join(rows[0])})"
        unless_present = f"where not exists (from {name} where id = {rows[0]['id']})"
        self._execute(f"{start} values {values}", f"{start} select * from (values {values}) {unless_present}")

    def update(self, row):
        assignments = ", ".join(f"{name} = {literal(value)}" for name, value in row.items() if name != "id")
        self._execute(f"update {self.table.name} set {assignments} where id = {row['id']}")

    def delete(self, row):
        self._execute(f"delete from {self.table.name} where id = {row['id']}")

    def alter(self, action):
        self.pipeline.sql.run(f"alter table {self.table.name} {action}")

    def _execute(self, statement, repetition=None):
        self.pipeline.sql.query(statement, repetition=repetition)


class UpsertingInput(SQLInput):
    def update(self, row):
        if self.table.has_key:
            self.insert([row])
        else:
            super().update(row)


class FlightInput(UpsertingInput):
    first_session = None

    def __init__(self, pipeline, table):
        super().__init__(pipeline, table)
        self._session = self.first_session or table.name
        self._sequences = itertools.count()

    def insert(self, rows):
        self._put(self.table.arrow(rows), "upsert")

    def delete(self, row):
        if self.table.has_key:
            self._put(self.table.arrow([row]).select(["id"]), "delete")
        else:
            super().delete(row)

    def _put(self, rows, operation):
        options = {"operation": operation, "sequence": next(self._sequences)}
        for may_retry in attempts():
            try:
                with connected(self.pipeline.deployment.next_node()) as client:
                    return put(self.table.name, rows.to_batches()[0], session=self._session, **options)(client)
            except (flight.FlightUnavailableError, flight.FlightTimedOutError):
                if not may_retry:
                    raise
            except pa.ArrowInvalid as error:
                if "session" not in str(error) or self._session == self.table.name:
                    raise
                self.pipeline.record.reach("reused session")
                self._session = self.table.name


class CommonSessionInput(FlightInput):
    """These producers start with the same session name, like copies of one script, and change it if it is refused."""

    first_session = "loader"


class HTTPInput(UpsertingInput):
    def __init__(self, pipeline, table):
        super().__init__(pipeline, table)
        self._keys = itertools.count()

    def insert(self, rows):
        headers = {"Content-Type": "application/json", "Idempotency-Key": str(next(self._keys))}
        for may_retry in attempts():
            connection = http.client.HTTPConnection(self.pipeline.deployment.next_node().endpoint, timeout=60)
            try:
                connection.request("POST", f"/api/tables/{self.table.name}", to_json(rows), headers)
                response = connection.getresponse()
                answer = json.load(response)
                if response.status == 200:
                    return
                require(may_retry and response.status in (503, 504), f"a valid POST returns {answer}")
            except (OSError, http.client.HTTPException):
                if not may_retry:
                    raise
            finally:
                connection.close()


class PostgresInput(SQLInput):
    def __init__(self, pipeline, table):
        super().__init__(pipeline, table)
        self.source = pipeline.postgres_source
        self._execute(table.plain_definition())
        if not table.has_key:
            self._execute(f"alter table {table.name} replica identity full")

    def alter(self, action):
        self.source.run_upstream(f"alter table {self.table.name} {action}")

    def _execute(self, statement, repetition=None):
        self.source.database.sql(statement)


class KafkaInput(UpsertingInput):
    def __init__(self, pipeline, table):
        super().__init__(pipeline, table)
        self.source = KafkaSource(pipeline, table)

    def insert(self, rows):
        self.source.produce([(row["id"], to_json(row)) for row in rows])

    def delete(self, row):
        if self.table.has_key:
            self.source.produce([(row["id"], None)])
        else:
            super().delete(row)

    def alter(self, action):
        # The messages with the old fields must be loaded first.
        self.source.catch_up()
        super().alter(action)


INPUTS = {
    "sql": SQLInput,
    "do_put": FlightInput,
    "do_put with a common session": CommonSessionInput,
    "http": HTTPInput,
    "postgres": PostgresInput,
    "kafka": KafkaInput,
}
