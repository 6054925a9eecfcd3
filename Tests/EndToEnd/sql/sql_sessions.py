"""SQL sessions that last for several statements: with tickets, and with ADBC."""

import contextlib
import json
import re

import adbc_driver_flightsql.dbapi as adbc
import pytest
from pyarrow import flight
from rig.client import TIMEOUT, read_system
from rig.sql import REFUSED

COOKIES = {"adbc.flight.sql.rpc.with_cookie_middleware": "true"}


class Session:
    """A connection of its own, on which statements are sent as tickets."""

    def __init__(self, node):
        self.client = flight.connect(node.location, generic_options=[("grpc.use_local_subchannel_pool", 1)])

    def table(self, text, *parameters, **keys):
        ticket = flight.Ticket(json.dumps({"sql": text, "params": parameters, **keys}))
        return self.client.do_get(ticket, TIMEOUT).read_all()

    def __call__(self, text, *parameters, **keys):
        columns = self.table(text, *parameters, **keys).columns
        return list(zip(*(column.to_pylist() for column in columns), strict=True))

    def run(self, script):
        for text in script.split(";"):
            self(text)

    def refuses(self, text, message, **keys):
        with pytest.raises(REFUSED, match=re.escape(message)) as refusal:
            self(text, **keys)
        assert "marble.temp" not in str(refusal.value)

    def close(self):
        self.client.close()


def session(node):
    return contextlib.closing(Session(node))


def driver(node, **options):
    return adbc.connect(node.location, db_kwargs=options, autocommit=True)


def execute(connection, text, *parameters):
    with connection.cursor() as cursor:
        cursor.execute(text, parameters or None)
        return cursor.fetchall() if cursor.description else None


def logged(node, operation):
    """The names in the log's entries of an operation."""
    return [row["table"] for row in read_system(node, "log").to_pylist() if row["kind"] == operation]
