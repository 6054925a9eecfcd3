"""The users whose work must continue under overload."""

import contextlib
import itertools
import json
import threading

import psycopg

from .client import Client, Outcome


class ModestClient:
    """Writes single rows, reads them, and waits until a small view has them, on each node in turn."""

    def __init__(self, cluster):
        self.nodes = itertools.cycle(cluster.nodes)
        #: Each round inserts one row.
        self.round_count = 0
        self.step = None
        self.refusals = []
        self.failure = None
        self.stopped = threading.Event()
        self.thread = None

    @contextlib.contextmanager
    def running(self):
        self.stopped.clear()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()
        try:
            yield
        finally:
            self.stopped.set()

    def run(self):
        try:
            while not self.stopped.wait(0.2):
                with Client(next(self.nodes), "modest") as client:
                    try:
                        self.run_round(client, self.round_count + 1)
                        self.round_count += 1
                    except Exception as error:
                        if client.outcome_of(error) in (Outcome.FAULT, Outcome.TOO_LARGE):
                            raise
                        self.refusals.append(f"{self.step}: {error!r:.300}")
        except Exception as error:
            self.failure = error

    def run_round(self, client, number):
        self.step = "connecting"
        session = client.postgres()
        self.step = "writing"
        # An earlier attempt at this round may have written the row.
        with contextlib.suppress(psycopg.errors.UniqueViolation):
            session.execute(f"insert into orders values ({number}, 1)")
        client.http("/api/tables/orders", b'{"id": %d, "amount": 2}' % number)
        self.step = "reading"
        assert session.execute("select amount from orders where id = %s", [number]).fetchall() == [(2,)]
        self.step = "querying"
        assert json.load(client.http_sql("select sum(amount)::int n from orders"))[0]["body"]["rows"] == [
            {"n": 2 * number}
        ]
        self.step = "waiting for the view"
        while client.get(table="revenue").read_all()["total"].to_pylist() != [2 * number] and not self.stopped.wait(
            0.2
        ):
            client.close()


class LongReport:
    """A query that begins before a wave, and must run until an operator stops it."""

    def __init__(self, client):
        self.session = client.postgres()
        self.pid = self.session.info.backend_pid
        self.session.pgconn.send_query(b"select pg_sleep(3600) as long_report")

    def error(self):
        """The SQLSTATE and message with which the query has ended; None while it runs."""
        self.session.pgconn.consume_input()
        if self.session.pgconn.is_busy():
            return None
        result = self.session.pgconn.get_result()
        return result.error_field(psycopg.pq.DiagnosticField.SQLSTATE).decode(), result.get_error_message()


def operate(node, statement):
    """Runs an operator's statement on a new connection, without a retry."""
    with Client(node, "root") as client:
        return client.postgres().execute(statement).fetchall()
