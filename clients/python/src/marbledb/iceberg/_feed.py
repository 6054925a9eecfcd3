"""A sink's change stream, read slightly ahead of the target."""

import bisect
import json
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from typing import Any

import pyarrow as pa

from .._cluster import Cluster
from .._reading import encode
from .._stream import Stream
from ._progress import log

WINDOW_BYTES = 2 << 20
_TICK_SECONDS = 0.1


def count_through(rows: pa.RecordBatch, index: int) -> int:
    """The number of rows that belong to commits up to the index."""
    return bisect.bisect_right(rows["_index"], index, key=lambda each: each.as_py())


class Feed:
    def __init__(self, cluster: Cluster, ticket: dict[str, Any]) -> None:
        self._stream = cluster.retrying(lambda node: Stream(node, encode(ticket)))
        self._reader = ThreadPoolExecutor(1)
        schema = self._stream.schema
        #: The table's own columns.
        self.columns: list[pa.Field] = list(schema)[: -4 if ticket.get("previous") else -3]
        self.has_key = b"marble.key" in (schema.metadata or {})
        #: Whether the stream has ended because the columns changed.
        self.columns_changed = False
        #: Why the view's rows are outdated; None if they aren't.
        self.view_warning: str | None = None
        #: The current commits whose inserts may be existing rows with new values.
        self.rewrites: list[int] = []
        #: The current commits that deleted unexpired rows while they replaced all rows.
        self.removals: list[int] = []
        self._follows: bool = ticket["follow"]

    def __iter__(self) -> Iterator[pa.RecordBatch | int]:
        """Yields rows, and an index whenever they form whole commits. That index repeats while the stream is idle."""
        messages = iter(self._stream)
        upcoming = self._reader.submit(next, messages, None)
        reached: int | None = None
        last_row_index = 0
        while not self.columns_changed:
            while not wait([upcoming], _TICK_SECONDS).done:
                if reached is not None and reached >= last_row_index:
                    yield reached
            if (message := upcoming.result()) is None:
                return
            upcoming = self._reader.submit(next, messages, None)
            rows, metadata = message
            progress = json.loads(metadata.to_pybytes()) if metadata else {}
            warning = next(iter(progress.get("notices", [])), None)
            if warning and warning != self.view_warning and self._follows:
                log(f"warning: {warning}")
            # A stream that ends may not reach the rows of a repair.
            if warning or self._follows:
                self.view_warning = warning
            self.rewrites = progress.get("rewrites", [])
            self.removals = progress.get("removals", [])
            self.columns_changed = "columns_changed" in progress
            reached = progress.get("columns_changed", progress.get("index"))
            if reached is not None and reached >= last_row_index:
                if rows and (count := count_through(rows, reached)):
                    yield rows.slice(0, count)
                    rows = rows.slice(count)
                yield reached
            if rows:
                last_row_index = rows["_index"][-1].as_py()
                yield rows

    def close(self) -> None:
        self._stream.cancel()
        self._reader.shutdown()
