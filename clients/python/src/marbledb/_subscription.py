"""Change streams that resume after a failure or a schema change."""

import itertools
import json
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, Self

import pyarrow as pa
import pyarrow.compute as pc

from ._cluster import Cluster, Failover, Node
from ._notices import warn
from ._reading import encode
from ._stream import Stream
from .errors import Error


@dataclass(frozen=True)
class Changes:
    """The rows of one or more complete commits, or a part of the initial snapshot."""

    #: The table's columns, `_operation` and `_index`, in commit order.
    rows: pa.Table
    #: All changes up to this log index have been delivered. Pass it as `after` to continue in another process.
    #: None during the initial snapshot.
    index: int | None


class Subscription:
    """An iterator of `Changes` that delivers each change once.

    The server repeats a commit that a failure has interrupted, so rows are held back until their commit is complete.
    An interrupted initial snapshot begins again, after a row with the operation `truncate`.
    """

    def __init__(self, cluster: Cluster, ticket: dict[str, Any], heartbeats: bool) -> None:
        self._ticket = ticket
        self._heartbeats = heartbeats
        self._failover = Failover(cluster)
        self._is_closed = False
        self._is_in_snapshot = False
        self._notices: list[str] = []
        #: The log index up to which the iterator has returned all changes; None until that is known.
        self.index: int | None = ticket.get("after")
        self._failover.run(self._open)

    def _open(self, node: Node) -> None:
        ticket = self._ticket
        if self.index is not None and self.index != ticket.get("after"):
            ticket = {key: value for key, value in ticket.items() if key != "snapshot"} | {"after": self.index}
        self._node, self._stream = node, Stream(node, encode(ticket))
        self._messages: Iterator[tuple[pa.RecordBatch, pa.Buffer | None]] = iter(self._stream)
        if self.index is None:
            # The first message comes at once, and has the index from which the subscription can resume.
            self._messages = itertools.chain(list(itertools.islice(self._messages, 1)), self._messages)
        self._held: list[pa.RecordBatch] = []
        self._must_reopen = False

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Changes:
        while not self._is_closed:
            if self._must_reopen:
                self._failover.run(self._open)
                continue
            try:
                changes = self._receive()
            except Error as error:
                if self._is_closed:
                    break
                self._must_reopen = True
                self._failover.recover(self._node, error)
                changes = self._retract_snapshot()
            if changes is not None and (changes.rows.num_rows or self._heartbeats):
                return changes
        # `close` may have run on another thread while a new stream was being opened.
        self._stream.cancel()
        raise StopIteration

    def _receive(self) -> Changes | None:
        # An exception such as KeyboardInterrupt ends the stream's iterator, which must not look like the stream's end.
        self._must_reopen = True
        batch, metadata = next(self._messages, (None, None))
        self._must_reopen = False
        if batch is None and metadata is None:
            self._is_closed = True
            return None
        self._failover.progressed()
        progress = {} if metadata is None else json.loads(metadata.to_pybytes())
        if (notices := progress.get("notices", [])) != self._notices:
            # A filter can turn the warning into an exception, which must not lose the message.
            self._messages = itertools.chain([(batch, metadata)], self._messages)
            self._notices = notices
            warn(notices)
            return None
        if batch is not None and batch.num_rows:
            self._held.append(batch)
        if "index" not in progress:
            self._is_in_snapshot = True
            rows, self._held = pa.Table.from_batches(self._held, self._stream.schema), []
            return Changes(rows, None)
        self._is_in_snapshot = False
        if "columns_changed" in progress:
            self._stream.cancel()
            self._must_reopen = True
            return self._release(progress["columns_changed"])
        if self._held and progress["index"] == self.index:
            return None
        return self._release(max(self.index or 0, progress["index"]))

    def _release(self, index: int) -> Changes:
        rows = pa.Table.from_batches(self._held, self._stream.schema)
        count = pc.sum(pc.less_equal(rows["_index"], pa.scalar(index, pa.uint64())), min_count=0).as_py()
        self._held = [each for each in rows.slice(count).to_batches() if each.num_rows]
        self.index = index
        return Changes(rows.slice(0, count), index)

    def _retract_snapshot(self) -> Changes | None:
        if not self._is_in_snapshot:
            return None
        self._is_in_snapshot = False
        return Changes(pa.Table.from_pylist([{"_operation": "truncate", "_index": 0}], self._stream.schema), None)

    def close(self) -> None:
        """Ends the iteration. Another thread can call this to interrupt a waiting iterator."""
        self._is_closed = True
        self._stream.cancel()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
