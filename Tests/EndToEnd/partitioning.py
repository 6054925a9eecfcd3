"""Runs tests that were written for ordinary tables with partitioned tables: `make test-partitioned`.

With `MARBLE_TEST_PARTITIONED=1`, every table that a test creates through pyarrow or with `CREATE TABLE` through ADBC is
partitioned by its primary key, or by `*` if it has none. Tables that other programs create, such as `marble import`, and
those of ADBC's bulk ingestion remain ordinary.
"""

import base64
import contextlib
import json
import os

import pyarrow as pa
from adbc_driver_manager import dbapi
from pyarrow import flight
from rig.shards import PARTITION_BY, partitioned, partitioned_statement

IS_ON = os.environ.get("MARBLE_TEST_PARTITIONED") == "1"

#: The tests that can't apply, by reason: a file, or a function in a file.
NOT_APPLICABLE = {
    "chooses the kind of each table itself": [
        "test_add_unique.py",
        "test_client_routing.py",
        "test_distributed.py",
        "test_key_reservations.py",
        "test_large_changes.py",
        "test_long_transactions.py",
        "test_partitions.py",
        "test_partitions_operations.py",
        "test_partitions_sql.py",
        "test_positions.py",
        "test_version_column.py",
        "test_view_lifecycle.py",
        "test_view_operation.py",
        "test_view_results.py",
        "test_workload.py",
    ],
    "expects each table to have a single file": ["test_compressed_files.py"],
    "runs servers that have no partitioned tables": ["test_mixed_versions.py", "test_peers.py"],
    "simulates a member of the first release, which a cluster with shards can't have": [
        "test_streams.py::test_members_of_the_first_release_get_nothing_that_they_cannot_read",
    ],
    "expects a table without a key to keep the order of different streams or sessions": [
        "test_archived_log.py::test_a_state_between_backups_is_restored_from_the_archived_log",
        "test_writing.py::test_a_numbered_write_that_is_sent_again_gets_the_first_outcome",
        "test_writing.py::test_a_table_without_a_key_keeps_rows_in_log_order",
    ],
}


def reason_to_skip(file, function):
    for reason, names in NOT_APPLICABLE.items():
        if file in names or f"{file}::{function}" in names:
            return f"with partitioned tables: {reason}"
    return None


def partitioned_request(body):
    """The JSON of a ticket or an action, with a partition key if it creates a table. Malformed JSON stays as it is."""
    with contextlib.suppress(ValueError, TypeError, KeyError, OSError, RecursionError):
        request = json.loads(body)
        if "sql" in request:
            changed = {"sql": partitioned_statement(request["sql"])}
        else:
            schema = pa.ipc.read_schema(pa.py_buffer(base64.b64decode(request["schema"])))
            schema = partitioned(schema, *request.get("primary_key", ()))
            changed = {"schema": base64.b64encode(schema.serialize()).decode()}
        if request | changed != request:
            return json.dumps(request | changed).encode()
    return body


class PartitioningClient(flight.FlightClient):
    """A client that adds a partition key to the calls that create a table."""

    def do_put(self, descriptor, schema, options=None):
        if descriptor.path and PARTITION_BY not in (schema.metadata or {}) and self._is_missing(descriptor):
            schema = partitioned(schema)
        return super().do_put(descriptor, schema, options)

    def do_get(self, ticket, options=None):
        return super().do_get(flight.Ticket(partitioned_request(ticket.ticket)), options)

    def do_action(self, action, options=None):
        if isinstance(action, tuple):
            action = flight.Action(*action)
        if isinstance(action, flight.Action) and action.type in ("create_table", "sql"):
            action = flight.Action(action.type, partitioned_request(action.body.to_pybytes()))
        return super().do_action(action, options)

    def _is_missing(self, descriptor):
        """A stream to an existing table need not name the primary key, so its partition key can't be derived."""
        try:
            self.get_schema(descriptor, flight.FlightCallOptions(timeout=2))
        except (flight.FlightError, pa.ArrowException, OSError) as error:
            return isinstance(error, KeyError)
        return False


def install(monkeypatch):
    execute = dbapi.Cursor.execute
    monkeypatch.setattr(flight, "FlightClient", PartitioningClient)
    monkeypatch.setattr(flight, "connect", PartitioningClient)
    monkeypatch.setattr(
        dbapi.Cursor,
        "execute",
        lambda self, sql, *more, **named: execute(
            self, partitioned_statement(sql) if isinstance(sql, str) else sql, *more, **named
        ),
    )
