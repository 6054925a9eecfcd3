"""Calls to a node, whose errors carry the reason."""

import base64
import contextlib
import json

import pyarrow as pa
from pyarrow import flight
from rig.client import TIMEOUT
from rig.placement import CALL_ERRORS


class Refusal(Exception):
    def __init__(self, reason, error):
        super().__init__(f"{reason}: {str(error)[:300]}")
        self.reason = reason


class Unavailable(Exception):
    """An election interrupted a call, so the model no longer knows the state."""


class Reason(flight.ClientMiddleware):
    value = None

    def received_headers(self, headers):
        self.value = headers.get("marble-reason", [self.value])[0]


class Reasons(flight.ClientMiddlewareFactory):
    def start_call(self, info):
        self.latest = Reason()
        return self.latest


class Connection:
    """A client for one call at a time."""

    def __init__(self, node):
        self.node, self.reasons = node, Reasons()
        self.client = flight.FlightClient(node.location, middleware=[self.reasons])

    @contextlib.contextmanager
    def calling(self):
        try:
            yield self.client
        except flight.FlightUnavailableError as error:
            raise Unavailable(str(error)) from None
        except CALL_ERRORS as error:
            raise Refusal(self.reasons.latest.value, error) from None

    def open(self, options=TIMEOUT, **ticket):
        with self.calling() as client:
            return client.do_get(flight.Ticket(json.dumps(ticket)), options)

    def get(self, **ticket):
        with self.calling():
            return self.open(**ticket).read_all().to_pylist()

    def scan(self, table):
        """The rows, and the log index at which they were read."""
        with self.calling():
            chunks = list(self.open(table=table))
        rows = [row for chunk in chunks if chunk.data is not None for row in chunk.data.to_pylist()]
        return rows, json.loads(chunks[-1].app_metadata.to_pybytes())["index"]

    def schema(self, table):
        with self.calling() as client:
            return client.get_schema(flight.FlightDescriptor.for_path(table), TIMEOUT).schema

    def act(self, action, **body):
        with self.calling() as client:
            results = list(client.do_action((action, json.dumps(body).encode()), TIMEOUT))
        return json.loads(results[0].body.to_pybytes() or "null") if results else None


def encoded_schema(schema):
    return base64.b64encode(schema.serialize()).decode()


def encoded_batch(batch):
    sink = pa.BufferOutputStream()
    with pa.ipc.new_stream(sink, batch.schema) as writer:
        writer.write_batch(batch)
    return base64.b64encode(sink.getvalue()).decode()
