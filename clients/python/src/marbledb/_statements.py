"""Runs SQL statements, and retries those that certainly had no effect."""

import enum
import json
import re
from collections.abc import Callable
from dataclasses import dataclass

import pyarrow as pa

from . import _flight_sql
from ._cluster import Cluster, Failover, Node
from ._parameters import Parameters
from ._sql_text import tokens
from ._status import may_have_taken_effect
from .errors import Error, OutcomeUnknownError

_FIRST_WORD = re.compile(r"(?:[\s(;]++|--[^\n]*+|/\*(?:(?!/\*|\*/).)*+\*/)*+(\w*)", re.DOTALL)
_CHANGING_WORD = re.compile(r"\b(?:insert|update|delete|merge)\b", re.IGNORECASE)
# The result of a change without RETURNING. The columns of a query are always nullable.
_ROW_COUNT = pa.schema([pa.field("rows", pa.int64(), nullable=False)])


class Kind(enum.Enum):
    """What a statement does, judged by its first word. Anything doubtful is a change."""

    QUERY = "select from values table describe desc show summarize explain pragma pivot unpivot with"
    DEFINITION = "create alter drop"
    REFRESH = "refresh"
    SETTING = "set reset use"
    BEGIN = "begin start"
    COMMIT = "commit end"
    ROLLBACK = "rollback abort"
    SAVEPOINT = "savepoint release"
    CHANGE = ""

    @staticmethod
    def of(statement: str) -> "Kind":
        match = _FIRST_WORD.match(statement)
        word = match[1].lower() if match else ""
        if word == "with" and _CHANGING_WORD.search(statement):
            return Kind.CHANGE
        if word == "rollback" and any(each[0].lower() == "to" for each in tokens(statement)):
            return Kind.SAVEPOINT
        return _KINDS.get(word, Kind.CHANGE)

    @property
    def controls_transaction(self) -> bool:
        return self in (Kind.BEGIN, Kind.COMMIT, Kind.ROLLBACK)


_KINDS = {word: kind for kind in Kind for word in kind.value.split()}


@dataclass(frozen=True)
class Result:
    """A statement's rows, if it returns any, and the number of rows that it returned or changed."""

    rows: pa.Table | None
    row_count: int

    def table(self) -> pa.Table:
        return pa.table({"rows": [self.row_count]}, _ROW_COUNT) if self.rows is None else self.rows


@dataclass(frozen=True)
class Statement:
    """A statement with its parameters."""

    text: str
    parameters: Parameters
    #: Whether the statement runs once for each row of parameters, and returns no rows.
    is_many: bool = False

    @property
    def kind(self) -> Kind:
        return Kind.of(self.text)

    def send(self, node: Node, transaction: str | None, *, commits: bool) -> Result:
        """Makes one attempt. With `commits`, an ambiguous failure raises `OutcomeUnknownError`."""
        node.cookies.check()
        try:
            return self._send(node, transaction)
        except _flight_sql.NotStartedError as failure:
            node.cookies.check()
            raise failure.error from None
        except Error as error:
            if commits and may_have_taken_effect(error):
                raise outcome_unknown(error) from None
            node.cookies.check()
            raise

    def _send(self, node: Node, transaction: str | None) -> Result:
        if self.is_many:
            return Result(None, _flight_sql.update(node, self.text, self.parameters, transaction))
        if isinstance(self.parameters, list):
            ticket = {"sql": self.text, "params": self.parameters}
            rows = node.get(json.dumps(ticket | ({"transaction": transaction} if transaction else {})).encode())
        else:
            rows = _flight_sql.query(node, self.text, self.parameters, transaction)
        if rows.schema != _ROW_COUNT:
            return Result(rows, rows.num_rows)
        return Result(None, rows[0][0].as_py())

    def run(self, cluster: Cluster) -> Result:
        """Runs the statement outside a transaction."""
        commits = self.kind not in (Kind.QUERY, Kind.REFRESH, Kind.SETTING)
        return run_at_most_once(cluster, lambda node: self.send(node, None, commits=commits), commits=commits)


def outcome_unknown(cause: Error) -> OutcomeUnknownError:
    """The error for a commit that a failure has interrupted."""
    return OutcomeUnknownError(
        f"the change may or may not have been committed; check before you repeat it. Cause: {cause}"
    )


def run_at_most_once(cluster: Cluster, attempt: Callable[[Node], Result], *, commits: bool) -> Result:
    """Fails over unless an attempt raises `OutcomeUnknownError`. With `commits`, probes each node first."""
    failover = Failover(cluster)
    while True:
        node = None
        try:
            node = cluster.node()
            if commits:
                node.probe()
            return attempt(node)
        except OutcomeUnknownError:
            cluster.leave(node)
            raise
        except Error as error:
            failover.recover(node, error)
