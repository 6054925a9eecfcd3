"""The connection: tables, SQL, transactions and subscriptions."""

import os
import weakref
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any, Self, TypeVar

import pyarrow as pa

from ._atomic_write import PositionChanges, Writes, write_tables
from ._cluster import Cluster
from ._cursor import Cursor
from ._frames import BATCH_BYTES, batches_of, is_chunked
from ._implicit import ImplicitTransaction
from ._parameters import one_row
from ._reading import Pin, encode, scan, ticket_of
from ._settings import PEM, Settings
from ._sql_text import quoted_name
from ._statements import Statement
from ._subscription import Subscription
from ._transaction import Isolation, Transaction, begin_statement, refuse_control, transact
from ._writing import Session, Writer, WriteResult, column_names, is_missing, table_metadata
from .errors import InterfaceError, ProgrammingError

T = TypeVar("T")

# A session writes to one shard of a partitioned table without a key, so it isn't reused indefinitely.
_SESSION_BYTES = 64 << 20


def connect(
    nodes: str | Sequence[str],
    *,
    token: str | Callable[[], str] | None = None,
    user: str | None = None,
    password: str | None = None,
    tls: bool | None = None,
    tls_root_certs: PEM | None = None,
    tls_cert: PEM | None = None,
    tls_key: PEM | None = None,
    timeout: float | None = None,
    retry_seconds: float = 30,
    autocommit: bool = False,
    isolation: Isolation = "snapshot",
) -> "Connection":
    """Connects to the first node that responds. Requests fail over to the others.

    Args:
        nodes: `HOST:PORT` addresses, as a list or separated by commas.
        token: A bearer token, or a function that returns the current one for each call.
        user: With `password`, an alternative to `token`.
        tls: Whether to use TLS. The other TLS options and the scheme `grpc+tls://` imply it.
        tls_root_certs: The CA certificates, as a path or as PEM data.
        tls_cert: With `tls_key`, the client certificate for mutual TLS.
        timeout: The deadline of each call in seconds. Doesn't apply to `write`, `scan` and `subscribe`.
        retry_seconds: How long a request is retried without progress before it fails.
        autocommit: Whether cursors commit each statement by itself.
        isolation: The isolation level of the cursors' transactions, and the default for `transact`.
    """
    settings = Settings.of(
        nodes,
        token=token,
        user=user,
        password=password,
        tls=tls,
        tls_root_certs=tls_root_certs,
        tls_cert=tls_cert,
        tls_key=tls_key,
        timeout=timeout,
        retry_seconds=retry_seconds,
    )
    return Connection(settings, autocommit, isolation)


class Connection:
    """A connection to a cluster, created by `connect`.

    Cursors, `commit` and `rollback` follow PEP 249, and share one transaction that one thread may use at a time. The
    other methods are thread-safe and independent of that transaction. `read`, `scan`, `write`, `write_tables`, `sql`
    and `transact` refuse to run while it has uncommitted changes.

    The name of a table outside the schema `main` is `schema.table`, without quotes. Only SQL can read ordinary views
    and temporary tables.
    """

    def __init__(self, settings: Settings, autocommit: bool, isolation: Isolation) -> None:
        self._cluster = Cluster(settings)
        self._implicit = ImplicitTransaction(self._cluster, autocommit, isolation)
        self.isolation = isolation
        # The cluster retains a limited number of sessions, so consecutive writes share one.
        self._idle_sessions: deque[Session] = deque()
        self._cluster.connect()
        weakref.finalize(self, self._cluster.end_session)

    def write(
        self,
        table: str,
        data: Any,
        *,
        primary_key: str | Sequence[str] | None = None,
        partition_by: str | Sequence[str] | None = None,
        table_options: Mapping[str, str] | None = None,
        operation: str = "upsert",
        session: str | None = None,
        batch_bytes: int = BATCH_BYTES,
        **batch_options: Any,
    ) -> WriteResult:
        """Writes each row exactly once, even if nodes fail, and creates the table if necessary.

        The data is sent in batches of about `batch_bytes`. Each batch is atomic; after an error, earlier batches
        remain committed.

        Args:
            data: An Arrow table, batch or reader, a pandas or Polars frame, a dict of columns, any object with Arrow's
                PyCapsule interface, or an iterable of these. A pandas index is written as columns, except for unnamed
                integers, which number the rows. Another unnamed index is the column `index`.
            primary_key: The key columns of a new table.
            partition_by: The partition columns of a new table, or `"*"`.
            table_options: Other `marble.` options of a new table, without that prefix, such as `version_column`.
            operation: `"upsert"`, `"insert"`, `"delete"`, or another operation of the server.
            session: A unique name for this data. Repeating the call with the same name and the same batches, for
                example after a crash, writes only the batches that are missing.
            batch_options: Further options for each batch, such as `unchanged_since`.
        """
        self._check_committed()
        if batch_bytes <= 0 or "sequence" in batch_options:
            raise InterfaceError("batch_bytes must be positive, and write() assigns the sequence numbers itself")
        metadata = table_metadata(primary_key, partition_by, table_options)
        state = self._take_session() if session is None else Session(session)
        is_new: bool = is_chunked(data) and is_missing(self._cluster, table)
        writer = Writer(self._cluster, table, state, metadata, {"operation": operation, **batch_options}, is_new=is_new)
        batches = batches_of(data, batch_bytes, lambda: column_names(self._cluster, table))
        result = writer.write(batches, resumes=session is not None)
        if session is None and state.byte_count < _SESSION_BYTES:
            self._idle_sessions.append(state)
        return result

    def _take_session(self) -> Session:
        try:
            session = self._idle_sessions.pop()
        except IndexError:
            return Session()
        # After a fork, the cluster would discard the batches of one process as duplicates of the other's.
        return session if session.process_id == os.getpid() else Session()

    def write_tables(
        self,
        writes: Writes = (),
        *,
        truncate: str | Sequence[str] = (),
        positions: PositionChanges | None = None,
        batch_bytes: int = BATCH_BYTES,
    ) -> int:
        """Changes existing tables and named positions in one atomic commit, and returns the number of changed rows.

        Data above `batch_bytes` is streamed into a transaction. That can raise `ConflictError` or
        `TransactionLostError`, which mean that nothing was written. An interrupted commit raises
        `OutcomeUnknownError`, and isn't retried. In each case, a consumer reads its position and resumes from there.

        Args:
            writes: A dict from table names to data to upsert, or an iterable of `(table, data)` and
                `(table, data, operation)`, applied in order. The data is anything that `write` accepts. The operation
                is `"upsert"`, `"insert"` or `"delete"`.
            truncate: Tables to empty before the writes.
            positions: A pair `(expected, new)` of strings for each name; None stands for a position that doesn't
                exist. Unless all have their expected values, `PositionMismatchError` is raised and nothing is written.
            batch_bytes: The approximate size of a message. Keep it below half of the nodes' `max_message_bytes`.
        """
        self._check_committed()
        if batch_bytes <= 0:
            raise InterfaceError("batch_bytes must be positive")
        return write_tables(self._cluster, writes, truncate, positions or {}, batch_bytes)

    def positions(self, *names: str) -> dict[str, str]:
        """The values of the named positions that exist; without names, of all readable positions. Linearizable."""
        result: Any = self._cluster.action("positions", {"names": names} if names else {})
        return {each["name"]: each["value"] for each in result["positions"]}

    def read(
        self,
        table: str,
        *,
        columns: Sequence[str] | None = None,
        where: str | None = None,
        params: Sequence[Any] = (),
        **ticket: Any,
    ) -> pa.Table:
        """Reads a table into memory. Further arguments are ticket keys, such as `order`, `limit` and `as_of`."""
        self._check_committed()
        request = encode(ticket_of("table", table, columns, where, params, ticket))
        return self._cluster.retrying(lambda node: node.get(request))

    def scan(
        self,
        table: str,
        *,
        columns: Sequence[str] | None = None,
        where: str | None = None,
        params: Sequence[Any] = (),
        **ticket: Any,
    ) -> pa.RecordBatchReader:
        """Like `read`, but streams the rows.

        If its node fails, the scan continues on another node, at the same snapshot and row. That requires a pin and a
        row order, so a scan with `consistency` or `order="none"` raises `UnavailableError` instead.
        """
        self._check_committed()
        return scan(self._cluster, ticket_of("table", table, columns, where, params, ticket))

    @contextmanager
    def snapshot(self, seconds: int = 3600) -> Iterator[int]:
        """Pins the state of all tables, and provides its log index for `as_of` and `after`."""
        pin = Pin.create(self._cluster, seconds)
        try:
            yield pin.index
        finally:
            pin.release(self._cluster)

    def subscribe(
        self,
        table: str,
        *,
        after: int | None = None,
        columns: Sequence[str] | None = None,
        where: str | None = None,
        params: Sequence[Any] = (),
        heartbeats: bool = False,
        **ticket: Any,
    ) -> Subscription:
        """Subscribes to the changes of a table, and resumes after failures and column changes.

        Args:
            after: Begin after this log index; 0 for the table's creation. By default, only future changes.
            heartbeats: Whether to also yield `Changes` without rows, about every five seconds on an idle table.
            ticket: Further ticket keys, such as `follow=False`, or `keyed=True` for a materialized view's changes by key.
        """
        request = ticket_of("changes", table, columns, where, params, {"after": after, **ticket})
        return Subscription(self._cluster, request, heartbeats)

    def sql(self, statement: str, params: Sequence[Any] | None = None) -> pa.Table:
        """Runs one statement and commits it. A change returns its count in the column `rows`.

        A query is retried on another node. A change that a failure interrupts raises `OutcomeUnknownError`.
        """
        self._check_committed()
        return refuse_control(Statement(statement, one_row(params))).run(self._cluster).table()

    def transact(
        self, function: Callable[[Transaction], T], *, isolation: Isolation | None = None, read_only: bool = False
    ) -> T:
        """Calls the function in a transaction, commits, and returns the function's result.

        After a conflict or the loss of the node, the function is called again, for up to `retry_seconds`. It should
        therefore have no other effects. It isn't called again once `CREATE`, `ALTER` or `DROP` has taken effect. If the
        commit itself is interrupted, `OutcomeUnknownError` is raised.
        """
        self._check_committed()
        return transact(self._cluster, function, begin_statement(isolation or self.isolation, read_only))

    def tables(self) -> list[dict[str, Any]]:
        """The result of the action `tables`: `name`, `rows`, `bytes`, `primary_key`, `partition_by` and `columns`."""
        return list(self._cluster.action("tables", {})["tables"])

    def materialized_views(self) -> list[dict[str, Any]]:
        """The rows of the system flight `materialized_views`: `view`, `state`, `lag_seconds`, `error` and more.

        A view that is being replaced has a second row, whose state is `building`.
        """
        request = encode({"system": "materialized_views"})
        return list(self._cluster.retrying(lambda node: node.get(request)).to_pylist())

    def refresh(self, view: str) -> None:
        """Waits until a materialized view reflects all acknowledged writes, or raises the view's error."""
        self.sql(f"refresh materialized view memory.main.{quoted_name(view)}")

    def schema(self, table: str) -> pa.Schema:
        """The Arrow schema of a table."""
        return self._cluster.retrying(lambda node: node.schema(encode({"table": table})))

    def _catalog(self, query: str, *params: str) -> list[dict[str, Any]]:
        """Queries the catalog, which isn't transactional, without beginning or joining the cursors' transaction."""
        return list(Statement(query, list(params)).run(self._cluster).table().to_pylist())

    def _check_committed(self) -> None:
        if self._implicit.has_changes:
            raise ProgrammingError(
                "a cursor has made changes that this method can't see or join; commit or roll back first",
                "failed_precondition",
            )

    def cursor(self) -> Cursor:
        self._cluster.check_open()
        return Cursor(self)

    def commit(self) -> None:
        """Commits the cursors' transaction, which ends even if the commit fails."""
        self._cluster.check_open()
        self._implicit.commit()

    def rollback(self) -> None:
        self._cluster.check_open()
        self._implicit.rollback()

    @property
    def autocommit(self) -> bool:
        """Whether cursors commit each statement by itself."""
        return self._implicit.autocommit

    @autocommit.setter
    def autocommit(self, value: bool) -> None:
        if value != self._implicit.autocommit:
            self._check_no_transaction("autocommit")
        self._implicit.autocommit = value

    @property
    def isolation(self) -> Isolation:
        """The isolation level of the next transaction."""
        return self._implicit.isolation

    @isolation.setter
    def isolation(self, value: Isolation) -> None:
        begin_statement(value)
        if value != self._implicit.isolation:
            self._check_no_transaction("isolation")
        self._implicit.isolation = value

    def _check_no_transaction(self, setting: str) -> None:
        if self._implicit.is_open:
            raise ProgrammingError(f"{setting} can't change in a transaction; end it first", "failed_precondition")

    @property
    def closed(self) -> bool:
        return self._cluster.is_closed

    def close(self) -> None:
        """Rolls back the cursors' transaction, drops the temporary tables, and closes the connection."""
        try:
            self._implicit.rollback()
        finally:
            self._cluster.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, error_type: type[BaseException] | None, *_: object) -> None:
        """Commits unless the block raised an exception, and closes the connection."""
        try:
            if error_type is None and not self.closed:
                self.commit()
        finally:
            self.close()
