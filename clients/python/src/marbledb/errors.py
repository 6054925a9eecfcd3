"""The exceptions of PEP 249, with a subclass for each reason that programs commonly handle."""

import builtins


class Warning(builtins.Warning):
    """Reports data that a write leaves out, changes that a rollback can't undo, or the outdated rows of a failed view."""


class Error(Exception):
    """The base of all errors.

    `reason` is the server's stable word for the cause, such as `duplicate_key`. Test it or the class, not the message.
    """

    reason: str = "unknown"

    def __init__(self, message: str, reason: str | None = None) -> None:
        super().__init__(message)
        if reason is not None:
            self.reason = reason


class InterfaceError(Error):
    """The package was used incorrectly, for example after the connection was closed."""

    reason = "invalid_argument"


class ForkError(InterfaceError):
    """A forked process can't use what it has inherited from its parent. The message names the remedy."""

    reason = "forked"


class DatabaseError(Error):
    """An error that the cluster reported, or a failure to reach it."""


class DataError(DatabaseError):
    """The data is invalid, or doesn't fit the table."""

    reason = "invalid_argument"


class OperationalError(DatabaseError):
    """The request is valid, but the cluster couldn't complete it."""


class IntegrityError(DatabaseError):
    """The write violates a constraint."""


class InternalError(DatabaseError):
    """The node failed; its log has the details."""


class ProgrammingError(DatabaseError):
    """The request or the statement is invalid."""

    reason = "invalid_argument"


class NotSupportedError(DatabaseError):
    """MarbleDB doesn't support the request."""

    reason = "unimplemented"


class UnavailableError(OperationalError):
    """No node could serve the request in time, and the request had no effect."""

    reason = "unavailable"


class OutcomeUnknownError(OperationalError):
    """The write may or may not have taken effect. Retry it only if it is idempotent."""

    reason = "outcome_unknown"


class ConflictError(OperationalError):
    """A concurrent write changed data that this write depends on."""

    reason = "conflict"


class PositionMismatchError(OperationalError):
    """A named position doesn't have the expected value, so nothing was written. Read it, and resume from there."""

    reason = "position_mismatch"


class TransactionLostError(OperationalError):
    """The transaction has expired or its node has failed. It had no effect."""

    reason = "transaction_not_found"


class SessionLostError(OperationalError):
    """The connection's settings, temporary tables and default schema are gone. The statement wasn't run."""

    reason = "session_lost"


class ChangesUnavailableError(OperationalError):
    """No node has the requested changes. Read the table, then subscribe after the index of that read."""

    reason = "changes_unavailable"


class SnapshotExpiredError(OperationalError):
    """The pinned snapshot has expired or was released."""

    reason = "pin_not_found"


class AuthenticationError(OperationalError):
    """The credentials are missing, unknown or expired."""

    reason = "unauthenticated"


class PermissionDeniedError(OperationalError):
    """The caller's role doesn't permit the request."""

    reason = "permission_denied"


class DuplicateKeyError(IntegrityError):
    """A value of the primary key or of a UNIQUE constraint exists, or occurs twice."""

    reason = "duplicate_key"


class CheckViolationError(IntegrityError):
    """A row violates a CHECK constraint."""

    reason = "check_violation"


# In the next three classes, the first base is PEP 249's. The others are what earlier releases raised for the same
# cause, and keep existing `except` clauses working.


class NotNullViolationError(IntegrityError, DataError, ProgrammingError):
    """A row has a null in a NOT NULL column, or in its primary key."""

    reason = "not_null_violation"


class InvalidValueError(DataError, ProgrammingError):
    """A value is malformed, or out of range for its type."""

    reason = "invalid_value"


class _NodeStateError(OperationalError, ProgrammingError):
    """The node has lost a prepared statement, or its membership of the cluster."""


class SequenceExhaustedError(DataError):
    """A sequence or an identity column has reached its limit."""

    reason = "sequence_exhausted"


class SchemaMismatchError(DataError):
    """The written columns don't match the table's."""

    reason = "schema_mismatch"


class TableNotFoundError(ProgrammingError):
    """The table doesn't exist."""

    reason = "table_not_found"


class TableExistsError(ProgrammingError):
    """The table already exists."""

    reason = "table_exists"
