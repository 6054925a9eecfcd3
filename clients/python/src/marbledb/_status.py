"""Translates pyarrow's exceptions by the trailer `marble-reason`."""

import re
import threading
from typing import Any

import pyarrow as pa
from pyarrow import flight

from . import errors
from ._cookies import Cookies

#: What a pyarrow call raises for a gRPC status.
FAILURES = (pa.ArrowException, OSError)

# The reasons without a class of their own.
_SHARED_CLASSES: dict[type[errors.Error], str] = {
    errors.InternalError: "data_loss internal sql_engine_failed table_damaged",
    errors.OperationalError: """aborted cancelled deadline_exceeded disk_full out_of_memory out_of_range overloaded
        resource_exhausted sequence_too_old session_race statement_cancelled statement_timeout table_altered
        upgrade_required""",
    errors.ProgrammingError: """already_exists failed_precondition invalid_argument no_primary_key not_found
        object_exists object_in_use object_not_found read_only_transaction syntax_error""",
    errors.UnavailableError: "no_leader shard_unavailable unavailable witness",
    errors._NodeStateError: "member_removed prepared_statement_not_found second_cluster",
}

_CLASSES: dict[str, type[errors.Error]] = {
    each.reason: each
    for each in (
        errors.AuthenticationError,
        errors.ChangesUnavailableError,
        errors.CheckViolationError,
        errors.ConflictError,
        errors.DuplicateKeyError,
        errors.InvalidValueError,
        errors.NotNullViolationError,
        errors.NotSupportedError,
        errors.OutcomeUnknownError,
        errors.PermissionDeniedError,
        errors.PositionMismatchError,
        errors.SchemaMismatchError,
        errors.SequenceExhaustedError,
        errors.SnapshotExpiredError,
        errors.TableExistsError,
        errors.TableNotFoundError,
        errors.TransactionLostError,
    )
} | {reason: error for error, reasons in _SHARED_CLASSES.items() for reason in reasons.split()}

# For a missing reason, or one of a later release: pyarrow's class for the status, the most specific first.
_STATUSES: list[tuple[type[Exception], type[errors.Error], str]] = [
    (flight.FlightUnavailableError, errors.UnavailableError, "unavailable"),
    (flight.FlightTimedOutError, errors.OperationalError, "deadline_exceeded"),
    (flight.FlightUnauthenticatedError, errors.AuthenticationError, "unauthenticated"),
    (flight.FlightUnauthorizedError, errors.PermissionDeniedError, "permission_denied"),
    (flight.FlightCancelledError, errors.OperationalError, "cancelled"),
    (flight.FlightInternalError, errors.InternalError, "internal"),
    (pa.ArrowNotImplementedError, errors.NotSupportedError, "unimplemented"),
    (pa.ArrowKeyError, errors.ProgrammingError, "not_found"),
    (pa.ArrowInvalid, errors.ProgrammingError, "invalid_argument"),
]

# gRPC reports a connection that breaks during a call with one of these, or as UNKNOWN.
_BROKEN = (flight.FlightInternalError, flight.FlightCancelledError, flight.FlightServerError, OSError)

# What pyarrow puts around the server's message.
_DECORATION = re.compile(
    r"^(?:Unknown(?: error)?: )?(?:gRPC|Flight) [\w -]+, with message: |\. (?:gRPC client debug|Client) context: .*",
    re.DOTALL,
)

_starting = threading.local()


class Call:
    """One Flight call. Create it just before the call starts, on the same thread."""

    def __init__(self, address: str, cookies: Cookies) -> None:
        self._address = address
        self._trailers = _starting.trailers = _Trailers(cookies)

    def error(self, cause: Exception) -> errors.Error:
        """The package's exception for what the call has raised."""
        reason = self._trailers.reason
        message = _DECORATION.sub("", str(cause))
        if reason is None and isinstance(cause, (flight.FlightUnavailableError, *_BROKEN)):
            return errors.UnavailableError(f"the connection to {self._address} failed: {message}")
        if reason is not None and reason in _CLASSES:
            return _CLASSES[reason](message, reason)
        for status, error, general in _STATUSES:
            if isinstance(cause, status):
                return error(message, reason or general)
        return errors.DatabaseError(message, reason)


class _Trailers(flight.ClientMiddleware):
    def __init__(self, cookies: Cookies) -> None:
        self._cookies = cookies
        self.reason: str | None = None

    def received_headers(self, headers: dict[str, list[str]]) -> None:
        for cookie in headers.get("set-cookie", ()):
            self._cookies.receive(cookie)
        for reason in headers.get("marble-reason", ()):
            self.reason = reason


class TrailerCollector(flight.ClientMiddlewareFactory):
    """Connects each call to its `Call`. pyarrow exposes trailers only to middleware."""

    def start_call(self, info: Any) -> Any:
        return _starting.trailers


def is_transient(error: errors.Error) -> bool:
    """Whether an idempotent request can succeed later or on another node."""
    return isinstance(error, errors.UnavailableError | errors.OutcomeUnknownError) or error.reason == "overloaded"


def may_have_taken_effect(error: errors.Error) -> bool:
    """Whether a write that failed with this error can still be committed."""
    return error.reason in ("unavailable", "outcome_unknown", "deadline_exceeded", "cancelled")
