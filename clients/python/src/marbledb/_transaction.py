"""Transactions, which exist on one node, and the loop that retries them."""

import os
import re
import warnings
from collections.abc import Callable, Iterable, Sequence
from typing import Any, Literal, TypeVar

import pyarrow as pa

from . import errors
from ._cluster import Backoff, Cluster, Node
from ._parameters import many_rows, one_row
from ._reading import encode
from ._sql_text import tokens
from ._statements import Kind, Result, Statement
from ._status import is_transient, may_have_taken_effect
from .errors import (
    ConflictError,
    Error,
    ForkError,
    InterfaceError,
    OperationalError,
    OutcomeUnknownError,
    ProgrammingError,
    TransactionLostError,
    UnavailableError,
)

T = TypeVar("T")
_TEMPORARY_CREATION: re.Pattern[str] = re.compile(
    r"create (or replace )?temp(orary)? (table|view) (?P<optional>if not exists )?(\S+ \. )*(?P<name>\S+) "
)
Isolation = Literal["snapshot", "serializable"]


def begin_statement(isolation: Isolation, read_only: bool = False) -> str:
    if isolation not in ("snapshot", "serializable"):
        raise InterfaceError(f'isolation must be "snapshot" or "serializable", not {isolation!r}')
    return f"BEGIN ISOLATION LEVEL {isolation}{' READ ONLY' if read_only else ''}"


def refuse_control(statement: Statement) -> Statement:
    if statement.kind.controls_transaction:
        raise ProgrammingError("sql() can't begin or end a transaction; use transact() or a cursor")
    return statement


def has_lasting_effect(statement: Statement) -> bool:
    """Whether it is DDL that a retry must not run again, judged by its text."""
    if statement.kind is not Kind.DEFINITION:
        return False
    words = [each[0].lower() for each in tokens(statement.text)]
    if words[1:3] == ["or", "replace"] and words[3:4] in (["temp"], ["temporary"]):
        # It lasts if the query reads the table that it replaces.
        names = [each.strip('"') for each in words[5:]]
        return bool(names) and names[0] in names[1:]
    if words[0] == "drop":
        return " if exists" not in " ".join(words[:5])
    return words[1:2] not in (["temp"], ["temporary"]) and " if not exists" not in " ".join(words[:12])


class TemporaryInputs:
    """The names that `CREATE TEMP` has read before the node's transaction began, judged by its text."""

    def __init__(self) -> None:
        self._inputs: set[str] = set()
        self._created: set[str] = set()

    def note(self, statement: Statement, *, is_in_transaction: bool) -> bool:
        """Returns whether the statement has replaced one of them, so that a retry would read other rows."""
        if statement.kind is not Kind.DEFINITION:
            return False
        text = " ".join(each[0].lower().strip('"') for each in tokens(statement.text))
        if not (found := _TEMPORARY_CREATION.match(text)):
            return False
        is_overwritten = found["name"] in self._inputs
        if not is_in_transaction:
            self._inputs |= set(text[found.end() - 1 :].partition(" as ")[2].split()) - self._created
            if not found["optional"]:
                self._created.add(found["name"])
        return is_overwritten


def after_definition(error: Error) -> Error:
    """Replaces an error that invites a retry of a transaction in which DDL has taken effect."""
    if isinstance(error, TransactionLostError | UnavailableError) or error.reason == "overloaded":
        return OutcomeUnknownError(
            "the transaction was lost, but CREATE, ALTER or DROP has taken effect, and may have committed earlier"
            " changes; check before you repeat it"
        )
    if isinstance(error, ConflictError) or error.reason == "table_altered":
        return OperationalError(
            "the transaction was committed only in part: CREATE, ALTER or DROP had already taken effect, and its"
            " remaining statements conflict with a concurrent write. Roll back, and repeat only those statements",
            "failed_precondition",
        )
    return error


class Transaction:
    """An open transaction, as `Connection.transact` passes it to its function."""

    def __init__(self, cluster: Cluster, begin: str) -> None:
        def attempt(node: Node) -> tuple[Node, str]:
            return node, Statement(begin, []).send(node, None, commits=False).table()[0][0].as_py()

        self._cluster = cluster
        self._node, self._name = cluster.retrying(attempt)
        self._process_id: int = os.getpid()
        self._is_open = True
        self._loss: Error | None = None
        self._has_changes = False
        #: Whether a definition has followed a change, and so may have committed it.
        self._may_have_committed: bool = False
        self._has_lasting_definition: bool = False
        #: The last error that the node has returned for this transaction.
        self._refusal: Error | None = None

    def sql(self, statement: str, params: Sequence[Any] | None = None) -> pa.Table:
        """Runs a statement in the transaction. A change returns its count in the column `rows`."""
        return self._run(refuse_control(Statement(statement, one_row(params)))).table()

    def executemany(self, statement: str, params: Iterable[Sequence[Any]]) -> int:
        """Runs a change once for each row of parameters, and returns the number of changed rows."""
        rows = many_rows(params)
        return self._run(refuse_control(Statement(statement, rows, is_many=True))).row_count if rows.num_rows else 0

    def _run(self, statement: Statement) -> Result:
        kind = statement.kind
        # A definition commits the preceding statements.
        result = self._request(kind, lambda node, name: statement.send(node, name, commits=kind is Kind.DEFINITION))
        self._has_lasting_definition |= has_lasting_effect(statement)
        return result

    def _forbids_retry(self, error: Error) -> bool:
        """The node judges its own conflicts exactly. It can't judge a transaction that it has lost."""
        if isinstance(error, TransactionLostError):
            return self._has_lasting_definition or self._may_have_committed
        return self._has_lasting_definition and error is not self._refusal

    def _request(self, kind: Kind, send: Callable[[Node, str], Result]) -> Result:
        """Calls `send` with the transaction's node and name, and records whether the transaction can still commit."""
        self._check_usable()
        self._check_process()
        try:
            result = send(self._node, self._name)
        except Error as error:
            self._refusal = error
            if is_transient(error):
                self._cluster.leave(self._node)
            if isinstance(error, OutcomeUnknownError | TransactionLostError):
                self._loss = error
            elif error.reason == "prepared_statement_not_found":
                # The statement was just prepared in this transaction, and has been lost with it.
                self._loss = _lost(error)
                raise self._loss from None
            elif is_transient(error) or may_have_taken_effect(error) and kind is not Kind.QUERY:
                # The node may have the statement's changes, so the transaction must not commit.
                self._loss = _lost(error)
                raise self._loss from None
            raise
        except BaseException:
            self._loss = TransactionLostError("a statement of the transaction was interrupted; roll back")
            raise
        self._may_have_committed |= self._has_changes and kind is Kind.DEFINITION
        self._has_changes |= kind is Kind.CHANGE
        return result

    def _check_usable(self) -> None:
        self._cluster.check_open()
        if not self._is_open:
            raise InterfaceError("the transaction has ended")
        if self._loss is not None:
            raise self._loss

    def _check_process(self) -> None:
        if self._process_id != os.getpid():
            raise ForkError(
                "the transaction began before this process was forked, and belongs to its parent; open a new connection,"
                " or call rollback(), which doesn't affect the parent"
            )

    def _commit(self) -> None:
        try:
            self._check_usable()
            if self._has_changes:
                self._check_process()
                self._send_commit()
                self._is_open = False
        finally:
            # This also ends a transaction without changes, which therefore succeeds even if its node has failed.
            self._rollback()

    def _send_commit(self) -> None:
        try:
            self._node.probe()
            Statement("COMMIT", []).send(self._node, self._name, commits=True)
        except Error as error:
            self._refusal = error
            if not is_transient(error):
                raise
            self._cluster.leave(self._node)
            raise error if isinstance(error, OutcomeUnknownError) else _lost(error) from None

    def _rollback(self) -> None:
        # An exception would interrupt the cleanup of SQLAlchemy or dbt, and hide the error that has caused it.
        if partial := self._end():
            warnings.warn(str(partial), errors.Warning, stacklevel=4)

    def _end(self) -> Error | None:
        """Rolls back, and returns the node's error if a definition had committed changes."""
        was_open, self._is_open = self._is_open, False
        if was_open and self._process_id == os.getpid():
            try:
                self._node.action("sql", encode({"sql": "ROLLBACK", "transaction": self._name}), timeout=5)
            except Error as error:
                # A transaction that the node doesn't hear from expires.
                if self._has_changes and error.reason == "failed_precondition":
                    return error
        return None


def _lost(cause: Error) -> TransactionLostError:
    return TransactionLostError(f"the transaction was lost; roll back and run it again. Cause: {cause}")


def transact(cluster: Cluster, function: Callable[[Transaction], T], begin: str) -> T:
    backoff = Backoff(cluster.settings.retry_seconds)
    while True:
        transaction = Transaction(cluster, begin)
        try:
            result = function(transaction)
            transaction._commit()
            return result
        except Error as error:
            can_succeed = isinstance(error, ConflictError | TransactionLostError) or error.reason == "table_altered"
            if not can_succeed:
                raise
            # Another attempt would repeat the changes that a definition has committed.
            if partial := transaction._end():
                raise partial from error
            if transaction._forbids_retry(error):
                raise after_definition(error) from error
            if not backoff.wait():
                raise
        finally:
            transaction._rollback()
