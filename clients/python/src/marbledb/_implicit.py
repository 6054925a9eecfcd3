"""The transaction that the cursors of a connection share (PEP 249)."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

import pyarrow as pa

from ._cluster import Backoff, Cluster
from ._parameters import concatenated, many_rows
from ._sql_text import tokens
from ._statements import Kind, Result, Statement
from ._transaction import Isolation, TemporaryInputs, Transaction, after_definition, begin_statement, has_lasting_effect
from .errors import Error, NotSupportedError, OperationalError, ProgrammingError, SessionLostError, TransactionLostError

_NAME = r'(?:\w+|"(?:[^"]|"")*+")'
# Reads nothing, and inserts one row for each row of parameters.
_PLAIN_INSERT = re.compile(
    rf"\s*insert\s+into\s+{_NAME}(?:\.{_NAME})*\s*(?:\(\s*{_NAME}(?:\s*,\s*{_NAME})*\s*\))?"
    r"\s*values\s*\([\s\d?$,]+\)[\s;]*",
    re.IGNORECASE,
)
_OPTIONAL_DROP: re.Pattern[str] = re.compile(
    r'drop (sequence|table|(?:materialized )?view) if exists ((?:"[^"]*"| \. |\S)+)', re.IGNORECASE
)


class ImplicitTransaction:
    """Begins with the first statement, and ends with `commit` or `rollback`.

    While a node of 0.3.0 or earlier is in the cluster, a transaction holds only 16 MiB of changes, and a single
    statement holds more. If the only changes are rows of one plain INSERT and the transaction rejects their size, they
    wait here, and `commit` sends them as one statement, which is equally atomic. In an upgraded cluster,
    `max_transaction_bytes` limits both.
    """

    def __init__(self, cluster: Cluster, autocommit: bool, isolation: Isolation) -> None:
        self._cluster = cluster
        self.autocommit = autocommit
        self.isolation = isolation
        self._reset()

    def _reset(self) -> None:
        self._transaction: Transaction | None = None
        #: The statements that made all changes so far; None unless they are the same plain INSERT.
        self._inserts: list[Statement] | None = []
        self._is_deferred = False
        #: Whether DDL has taken effect since the last commit or rollback, and before the node's transaction began.
        self._has_definition: bool = False
        self._inputs: TemporaryInputs = TemporaryInputs()

    @property
    def is_open(self) -> bool:
        return self._transaction is not None

    @property
    def has_changes(self) -> bool:
        return self._is_deferred or self._transaction is not None and self._transaction._has_changes

    @contextmanager
    def _guarding_retries(self) -> Iterator[None]:
        """Keeps the program's own retry loop from repeating DDL."""
        transaction = self._transaction
        has_definition = self._has_definition and not self.autocommit
        try:
            yield
        except Error as error:
            is_partial = has_definition or transaction is not None and transaction._forbids_retry(error)
            if is_partial and (replacement := after_definition(error)) is not error:
                raise replacement from error
            raise

    def run(self, statement: Statement) -> Result:
        with self._guarding_retries():
            result = self._run(statement)
        if not self.autocommit:
            self._has_definition |= self._inputs.note(statement, is_in_transaction=self.is_open)
        return result

    def _run(self, statement: Statement) -> Result:
        kind = statement.kind
        if kind.controls_transaction:
            self._control(statement)
            return Result(None, -1)
        if self._is_deferred:
            return self._defer(statement)
        if self._transaction is None and (self.autocommit or kind in (Kind.DEFINITION, Kind.REFRESH, Kind.SETTING)):
            # Only a session has temporary objects or a search path, with which one object can hide another.
            has_session = self._cluster.cookies.token is not None
            result = statement.run(self._cluster)
            if kind is Kind.DEFINITION and not self.autocommit and not self._has_definition:
                self._has_definition = has_lasting_effect(statement) or has_session and self._has_uncovered(statement)
            return result
        try:
            result = self._begin_with(statement) if self._transaction is None else self._transaction._run(statement)
        except Error as error:
            if error.reason != "resource_exhausted" or not self._continues_inserts(statement):
                raise
            result = self._defer(statement)
            assert self._transaction is not None
            self._transaction._rollback()
            return result
        if self._inserts is not None and self._continues_inserts(statement):
            self._inserts.append(statement)
        elif kind is Kind.SAVEPOINT or kind is not Kind.QUERY and self.has_changes:
            self._inserts = None
        return result

    def _has_uncovered(self, statement: Statement) -> bool:
        """Whether the name that `DROP … IF EXISTS` has dropped may now stand for an object that a retry would drop."""
        if not (found := _OPTIONAL_DROP.match(" ".join(each[0] for each in tokens(statement.text)))):
            return False
        kind, name = found.groups()
        if kind.lower() == "sequence":
            return True
        try:
            Statement(f"SELECT 1 FROM {name} LIMIT 0", []).run(self._cluster)
        except SessionLostError:
            raise
        except Error as error:
            return error.reason not in ("table_not_found", "object_not_found")
        return True

    def _begin_with(self, statement: Statement) -> Result:
        """The caller has seen nothing of the transaction yet, so it can begin again on another node."""
        backoff = Backoff(self._cluster.settings.retry_seconds)
        while True:
            self._transaction = Transaction(self._cluster, begin_statement(self.isolation))
            if self.isolation != "snapshot":
                self._inserts = None  # Only the server's transaction can validate its reads.
            try:
                return self._transaction._run(statement)
            except TransactionLostError:
                history = self._has_definition, self._inputs
                self.rollback()
                self._has_definition, self._inputs = history
                if not backoff.wait():
                    raise

    def _continues_inserts(self, statement: Statement) -> bool:
        if self._transaction is None or self._inserts is None or not statement.parameters:
            return False
        return (
            statement.text == self._inserts[0].text if self._inserts else bool(_PLAIN_INSERT.fullmatch(statement.text))
        )

    def _defer(self, statement: Statement) -> Result:
        if self._inserts is None or not self._continues_inserts(statement):
            raise OperationalError(
                "the inserted rows exceed the size limit of a transaction, so no other statement can follow them;"
                " commit or roll back first",
                "resource_exhausted",
            )
        self._inserts.append(statement)
        self._is_deferred = True
        return Result(None, _rows_of(statement).num_rows)

    def _control(self, statement: Statement) -> None:
        if statement.kind is Kind.BEGIN:
            if self._transaction is not None:
                raise ProgrammingError(
                    "a transaction is already open; commit it or roll it back", "failed_precondition"
                )
            self._transaction, self._inserts = Transaction(self._cluster, statement.text), None
            self._has_definition, self._inputs = False, TemporaryInputs()
        elif _options_of(statement) not in ([], ["transaction"], ["work"]):
            raise NotSupportedError("COMMIT and ROLLBACK accept no options; AND CHAIN isn't supported")
        elif statement.kind is Kind.COMMIT:
            self.commit()
        else:
            self.rollback()

    def commit(self) -> None:
        with self._guarding_retries():
            self._commit()

    def _commit(self) -> None:
        transaction, inserts, is_deferred = self._transaction, self._inserts, self._is_deferred
        self._reset()
        if transaction is not None and is_deferred and inserts:
            transaction._check_process()
            rows = concatenated([_rows_of(each) for each in inserts])
            replace(inserts[0], parameters=rows, is_many=True).run(self._cluster)
        elif transaction is not None:
            transaction._commit()

    def rollback(self) -> None:
        transaction = self._transaction
        self._reset()
        if transaction is not None:
            transaction._rollback()


def _options_of(statement: Statement) -> list[str]:
    """The tokens after the first word."""
    return [each[0].lower() for each in tokens(statement.text) if each[0] != ";"][1:]


def _rows_of(statement: Statement) -> pa.Table:
    return many_rows([statement.parameters]) if isinstance(statement.parameters, list) else statement.parameters
