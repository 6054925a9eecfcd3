"""One user's connections to one node, by every protocol, and what their errors mean."""

import contextlib
import enum
import http.client
import json
import socket

import adbc_driver_flightsql.dbapi as adbc
import psycopg
import pyarrow as pa
from pyarrow import flight
from rig.client import OPTIONS, Access
from rig.reasons import Reasons

PASSWORD = "a password of the tests"


class Outcome(enum.Enum):
    DONE = "done"
    BUSY = "busy"
    TOO_LARGE = "too large"
    UNAVAILABLE = "unavailable"
    UNKNOWN = "unknown"
    #: An error that overload does not excuse, or that does not say whether a retry can help.
    FAULT = "fault"


OUTCOMES = {
    **dict.fromkeys(["overloaded", "53000", "53300"], Outcome.BUSY),
    **dict.fromkeys(["out_of_memory", "53200", "413"], Outcome.TOO_LARGE),
    **dict.fromkeys(["no_leader", "shard_unavailable", "57P03"], Outcome.UNAVAILABLE),
    **dict.fromkeys(["outcome_unknown", "08007"], Outcome.UNKNOWN),
}


class Refusal(Exception):
    """A reason or a status, and a message."""


class Client(contextlib.ExitStack):
    """Its connections stay open until it is closed."""

    def __init__(self, node, user):
        super().__init__()
        self.node, self.user = node, user
        self.token = getattr(node.cluster, "tokens", {}).get(user)
        self.reasons = Reasons()

    def postgres(self):
        try:
            session = psycopg.connect(
                f"postgresql://{self.user}@{self.node.endpoint}/marble",
                password=PASSWORD,
                autocommit=True,
                application_name="psql" if self.user == "root" else "application",
            )
        except psycopg.OperationalError as error:
            # libpq reports no SQLSTATE for a failed login.
            if "try again" in str(error) or "which is its limit" in str(error):
                raise Refusal("53300", str(error)) from error
            raise
        self.callback(session.close)
        return session

    def flight(self):
        middleware = [self.reasons, *Access(token=self.token).settings.get("middleware", [])]
        # Otherwise gRPC enlarges its window, and accepts a whole result that the program does not read.
        options = [*OPTIONS, ("grpc.http2.bdp_probe", 0)]
        return self.enter_context(flight.connect(self.node.location, middleware=middleware, generic_options=options))

    def get(self, **ticket):
        reader = self.flight().do_get(flight.Ticket(json.dumps(ticket)))
        self.callback(reader.cancel)
        return reader

    def flight_sql(self):
        """A cursor of ADBC."""
        options = {"adbc.flight.sql.client_option.with_max_msg_size": str(1 << 30)}
        if self.token:
            options["adbc.flight.sql.authorization_header"] = f"Bearer {self.token}"
        connection = self.enter_context(adbc.connect(self.node.location, db_kwargs=options, autocommit=True))
        return self.enter_context(connection.cursor())

    def http(self, path, body=None):
        """The response, whose body is still unread."""
        # Without authentication, a node tells callers apart by their hosts. The other drivers cannot choose an address.
        host = "127.0.0.2" if self.user == "modest" else "127.0.0.1"
        connection = http.client.HTTPConnection(self.node.endpoint, source_address=(host, 0))
        self.callback(connection.close)
        headers = {"authorization": f"Bearer {self.token}"} if self.token else {}
        connection.connect()
        connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 17)
        # A node can refuse a request before it has read the body.
        with contextlib.suppress(ConnectionError):
            connection.request("GET" if body is None else "POST", path, body, headers)
        response = self.enter_context(connection.getresponse())
        if response.status != 200:
            error = json.load(response)["error"]
            raise Refusal("413" if response.status == 413 else error["reason"], error["message"])
        return response

    def http_sql(self, sql):
        return self.http("/api/flight/do_action", json.dumps({"type": "sql", "body": {"sql": sql}}).encode())

    def code_of(self, error):
        """The reason or SQLSTATE of this client's latest error, if it has one."""
        match error:
            case Refusal():
                return error.args[0]
            case psycopg.Error():
                return error.sqlstate
            case adbc.Error():
                return next(
                    (value.decode() for key, value in error.details if key in ("marble-reason", b"marble-reason")), None
                )
            case pa.ArrowException() | flight.FlightError() if self.reasons.seen:
                return self.reasons.seen[-1]
        return None

    def outcome_of(self, error):
        # A request that may have partly taken effect has no specific reason, so that clients don't repeat it.
        if self.code_of(error) == "resource_exhausted" and "may have been written" in str(error):
            return Outcome.UNKNOWN
        return OUTCOMES.get(self.code_of(error), Outcome.FAULT)
