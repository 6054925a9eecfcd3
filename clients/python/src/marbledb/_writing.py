"""Exactly-once writes: numbered batches of a session, sent again until they are acknowledged."""

import json
import logging
import os
import uuid
from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

import pyarrow as pa
from pyarrow import flight

from ._channel import Lease, check_usable, is_usable
from ._cluster import Cluster, Failover, Node
from ._frames import empty_batch
from ._inferred_types import TypeReconciler
from ._reading import encode
from ._status import FAILURES, Call, is_transient
from .errors import DataError, Error, InterfaceError, OutcomeUnknownError, TableNotFoundError, UnavailableError

_WINDOW_BYTES = 64 << 20
# The cluster detects duplicates among the last 1,024 batches of a session.
_WINDOW_BATCHES = 512


@dataclass(frozen=True)
class WriteResult:
    """What a write has committed."""

    #: The rows written, or for a delete, the rows that existed. Excludes batches that a resumed session skipped.
    rows: int
    #: The log index of the last batch; None if there were no rows.
    index: int | None


@dataclass
class Session:
    """A write session, and the number of its next batch."""

    name: str = field(default_factory=lambda: f"python-{uuid.uuid4()}")
    sequence: int = 0
    byte_count: int = 0
    process_id: int = field(default_factory=os.getpid)


def table_metadata(
    primary_key: str | Sequence[str] | None,
    partition_by: str | Sequence[str] | None,
    table_options: Mapping[str, str] | None,
) -> dict[bytes, bytes]:
    """The schema metadata that configures a new table."""
    options = dict(table_options or {})
    for name, columns in ("primary_key", primary_key), ("partition_by", partition_by):
        if columns:
            options[name] = columns if isinstance(columns, str) else ",".join(columns)
    if not all(isinstance(each, str) for each in options.values()):
        raise InterfaceError('the values of table_options must be strings, such as "true"')
    return {f"marble.{name.removeprefix('marble.')}".encode(): value.encode() for name, value in options.items()}


def column_names(cluster: Cluster, table: str) -> list[str] | None:
    """None if the table doesn't exist."""
    try:
        return list(cluster.retrying(lambda node: node.schema(encode({"table": table}))).names)
    except TableNotFoundError:
        return None


def is_missing(cluster: Cluster, table: str) -> bool:
    """Whether the table is known not to exist."""
    try:
        return column_names(cluster, table) is None
    except Error as error:
        if is_transient(error):
            raise
        return False  # The write reports its own errors.


class _Put:
    """One `do_put`."""

    def __init__(self, node: Node, table: str, schema: pa.Schema) -> None:
        options = node.options()
        self._lease: Lease | None = node.channel.lease(is_stream=True)
        self._call = Call(node.address, node.cookies)
        self._failure: Exception | None = None
        try:
            self._writer, self._results = node.client.do_put(flight.FlightDescriptor.for_path(table), schema, options)
        except FAILURES as cause:
            self._lease = None
            raise self._call.error(cause) from None
        self._lease.keep((self._writer, self._results))

    def send(self, batch: pa.RecordBatch, options: bytes) -> None:
        """A failure is raised by `result`, after the results that the server has already sent."""
        check_usable()
        if self._failure is None:
            try:
                self._writer.write_with_metadata(batch, options)
            except FAILURES as cause:
                self._failure = cause
                self.end()

    @property
    def has_failed(self) -> bool:
        return self._failure is not None

    def end(self) -> None:
        check_usable()
        with suppress(*FAILURES):
            self._writer.done_writing()

    def result(self) -> Any:
        try:
            result = self._results.read()
        except FAILURES as cause:
            raise self._call.error(cause) from None
        if result is not None:
            return json.loads(result.to_pybytes())
        self.close()
        if self._failure is not None:
            raise self._call.error(self._failure)
        raise UnavailableError("the node ended the stream before it acknowledged all batches")

    def close(self) -> None:
        """Waits for the end of the call, and frees it."""
        try:
            if self._lease is not None and is_usable():
                self._writer.close()
        except FAILURES as cause:
            raise self._call.error(cause) from None
        finally:
            self._writer = self._results = self._lease = None


class Writer:
    """Writes batches to one table. Retains only the batches that await their result."""

    def __init__(
        self,
        cluster: Cluster,
        table: str,
        session: Session,
        metadata: dict[bytes, bytes],
        options: Mapping[str, Any],
        *,
        is_new: bool,
    ) -> None:
        """`is_new` permits widening the columns of a table that this call or job creates."""
        can_alter: bool = options["operation"] != "delete" and "unchanged_since" not in options
        self._types: TypeReconciler = TypeReconciler(
            cluster, table, session.sequence, can_alter=can_alter, is_new=is_new
        )
        self._cluster = cluster
        self._table = table
        self._session = session
        self._metadata = metadata
        self._options = options
        self._failover = Failover(cluster)
        self._schema: pa.Schema | None = None
        self._put: _Put | None = None
        self._node: Node | None = None
        self._pending: deque[tuple[pa.RecordBatch, bytes, int]] = deque()
        self._pending_bytes = 0
        self._has_sent = False
        self._row_count = 0
        self._index: int | None = None

    def write(self, batches: Iterable[pa.RecordBatch], *, resumes: bool) -> WriteResult:
        """With `resumes`, skips the batches that the session has already committed."""
        committed = -1
        if resumes:
            status = self._session_status()
            if status["last_sequence"] is not None:
                committed, self._index = status["last_sequence"], status["index"]
        try:
            for batch in batches:
                if batch.num_rows and self._session.sequence <= committed:
                    self._session.sequence += 1
                    continue
                self._submit(batch)
            self._submit(None)
        finally:
            self._discard_stream()
        return WriteResult(self._row_count, self._index)

    def _session_status(self) -> Any:
        """Raises if the session has written to another table."""
        request = {"session": self._session.name}
        try:
            return self._cluster.action("session", {**request, "table": self._table})
        except Error as error:
            if error.reason != "invalid_argument":
                raise
            # Releases up to 0.5.0 don't know the key "table".
            return self._cluster.action("session", request)

    def _submit(self, batch: pa.RecordBatch | None) -> None:
        """None ends the stream. Batches that were rejected for their types are sent again, with the same numbers."""
        queue: deque[pa.RecordBatch | None] = deque([batch])
        while queue:
            try:
                batch = None if queue[0] is None else self._types.fitted(queue[0])
                if batch is None or self._schema is None or batch.schema != self._schema:
                    self._flush()
                    self._schema = None if batch is None else batch.schema
                queue.popleft()
                if batch is not None and batch.num_rows:
                    self._send(batch)
            except Error as error:
                assert self._schema is not None
                rejected: list[pa.RecordBatch] = [each[0] for each in self._pending] or [empty_batch(self._schema)]
                self._session.sequence -= len(self._pending)
                # By itself, a frame without rows declares its types.
                is_chunk: bool = bool(self._pending) or self._index is not None or any(queue)
                if not (is_chunk and self._types.resolve(error, rejected, self._session.name, self._session.sequence)):
                    raise
                queue.extendleft(reversed(rejected))
                self._pending.clear()
                self._pending_bytes, self._schema = 0, None

    def _send(self, batch: pa.RecordBatch) -> None:
        session = self._session
        options = json.dumps({**self._options, "session": session.name, "sequence": session.sequence}).encode()
        byte_count = pa.ipc.get_record_batch_size(batch)
        session.sequence += 1
        session.byte_count += byte_count
        self._pending.append((batch, options, byte_count))
        self._pending_bytes += byte_count
        if self._put is not None:
            self._put.send(batch, options)
        self._advance(finishes=False)

    def _flush(self) -> None:
        if self._schema is not None:
            self._advance(finishes=True)

    def _advance(self, *, finishes: bool) -> None:
        """Reads results until the window has room, or until the stream has ended. Fails over as necessary."""
        is_retry = False
        while True:
            try:
                put = self._put or self._open(is_retry)
                if finishes:
                    put.end()
                # Only a result proves that a retry's stream works, and restarts the time limit for the next outage.
                while self._pending and (finishes or is_retry or put.has_failed or self._is_window_full()):
                    self._acknowledge(put.result())
                if finishes:
                    put.close()
                    self._put = None
                return
            except Error as error:
                self._discard_stream()
                self._recover(error)
                is_retry = True

    def _is_window_full(self) -> bool:
        return self._pending_bytes > _WINDOW_BYTES or len(self._pending) >= _WINDOW_BATCHES

    def _open(self, is_retry: bool) -> _Put:
        assert self._schema is not None
        self._node = self._cluster.node()
        if is_retry and self._pending and self._index is not None:
            self._warn_if_session_is_lost(self._node)
        schema = self._schema.with_metadata((self._schema.metadata or {}) | self._metadata)
        self._put = _Put(self._node, self._table, schema)
        self._has_sent = True
        for batch, options, _ in self._pending:
            self._put.send(batch, options)
        return self._put

    def _warn_if_session_is_lost(self, node: Node) -> None:
        """An error would make a scheduler repeat the whole write, and so duplicate the acknowledged batches too."""
        try:
            state = json.loads(node.action("session", encode({"session": self._session.name})))
        except Error as error:
            if is_transient(error):
                raise
            # The connection's timeout applies to this call, but must not end a write.
            return
        if state["last_sequence"] is None:
            logging.getLogger("marbledb").warning(
                f"the write to {self._table!r} resends {sum(each[0].num_rows for each in self._pending)} rows after"
                f" index {self._index}, but its session was evicted, or the caller has gained or lost the field on= in"
                " the access list; check the table for duplicates"
            )

    def _acknowledge(self, result: Any) -> None:
        self._pending_bytes -= self._pending.popleft()[2]
        self._row_count += result["rows"]
        self._index = result["index"]
        self._failover.progressed()

    def _recover(self, error: Error) -> None:
        node, self._node = self._node, None
        if error.reason == "invalid_argument" and not isinstance(error, InterfaceError):
            raise DataError(str(error)) from None
        try:
            self._failover.recover(node, error)
        except Error:
            if not (is_transient(error) and self._has_sent):
                raise
            raise OutcomeUnknownError(
                f"the write to {self._table!r} was interrupted after {self._row_count} acknowledged rows, and later"
                f" rows may also be committed; to make such a write resumable, specify a session. Cause: {error}"
            ) from None

    def _discard_stream(self) -> None:
        put, self._put = self._put, None
        if put is not None:
            with suppress(Error):
                put.close()
