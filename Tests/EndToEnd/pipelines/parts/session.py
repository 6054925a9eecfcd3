"""SQL over PostgreSQL's protocol, with the retries that docs/reference/errors.md prescribes."""

import contextlib
import time

import psycopg
from psycopg.rows import dict_row

from ..model.rows import in_utc
from ..record import PATIENCE_SECONDS

CONFLICT = "40001"
_WITHOUT_EFFECT = (CONFLICT, "40000", "57P03")
# An error without a SQLSTATE is a broken connection, and 57P01 precedes the end of one.
_UNKNOWN_OUTCOME = (None, "08007", "57P01")
_EXISTS_OR_IS_MISSING = ("42P07", "42710", "42701", "42703", "42P01")


def attempts():
    """Yields, with pauses, whether another attempt may follow."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        yield time.monotonic() < deadline
        time.sleep(0.1)


def is_temporary(error):
    return isinstance(error, psycopg.OperationalError) and error.sqlstate in _WITHOUT_EFFECT + _UNKNOWN_OUTCOME


class Session:
    def __init__(self, deployment, record):
        self._deployment = deployment
        self._record = record
        #: The warnings of the last statement.
        self.warnings = []
        #: Its other notices.
        self.notices = []
        #: The idle connections, by the process of their node and by time zone.
        self._idle = {}

    def close(self):
        while self._idle:
            self._idle.popitem()[1].close()

    def connect(self, zone="UTC", node=None):
        url = f"postgresql://test@{(node or self._deployment.next_node()).endpoint}/marble?sslmode=disable&gssencmode=disable"
        options = f"-cTimeZone={zone} -cstatement_timeout={max(PATIENCE_SECONDS, 60)}s"
        connection = psycopg.connect(url, autocommit=True, prepare_threshold=None, row_factory=dict_row, options=options)
        connection.add_notice_handler(self._note)
        return connection

    def query(self, statement, zone="UTC", repetition=None):
        """Returns the rows. After an unknown outcome, `repetition` replaces a statement that is not idempotent."""
        may_be_done = False
        for may_retry in attempts():
            self.warnings = []
            self.notices = []
            try:
                with self._borrow(zone) as connection:
                    cursor = connection.execute(repetition if may_be_done and repetition else statement)
                    return [in_utc(each) for each in cursor.fetchall()] if cursor.description else []
            except psycopg.Error as error:
                if may_be_done and error.sqlstate in _EXISTS_OR_IS_MISSING and statement.startswith(("create", "alter")):
                    return []
                if not (may_retry and is_temporary(error)):
                    raise
                may_be_done |= error.sqlstate in _UNKNOWN_OUTCOME

    def run(self, statement, zone="UTC"):
        """Runs a statement that belongs in the list of events."""
        self._record.log(statement)
        self.query(statement, zone)

    def error(self, statement, zone="UTC"):
        """The statement's error, or None if it succeeds."""
        try:
            self.query(statement, zone)
        except psycopg.Error as error:
            return error
        return None

    @contextlib.contextmanager
    def _borrow(self, zone):
        """A connection to the next node. It is reused unless the statement fails."""
        node = self._deployment.next_node()
        key = (node.process, zone)
        connection = self._idle.pop(key, None) or self.connect(zone, node)
        try:
            yield connection
        except BaseException:
            connection.close()
            raise
        self._idle[key] = connection

    def _note(self, notice):
        if notice.severity_nonlocalized == "WARNING":
            self.warnings.append(notice.message_primary)
        else:
            self.notices.append(notice.message_primary)
