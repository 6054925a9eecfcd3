"""Moves a table's changes to a target, and keeps the hold around the target's index."""

import time
from collections.abc import Collection
from contextlib import ExitStack, closing

import pyarrow as pa

from .._cluster import Cluster
from ..errors import Error, UnavailableError
from ._archive import ArchivedRows, Backfill, append_warnings, first_refusal, having, removal_warning
from ._checkpoint import Checkpoint
from ._columns import LOG_COLUMNS, stored_schema
from ._feed import Feed, count_through
from ._hold import Hold, Holds
from ._progress import Progress, log
from ._request import Request, SinkError
from ._target import Target

#: An empty commit releases retained changes that cancelled each other, as those of a full refresh can.
_IDLE_COMMIT_SECONDS = 600
#: How often an idle sink looks for a rollback.
_CHECK_SECONDS = 10
_CONFIRMATION_SECONDS = 1
#: Each full refresh can cause the warning about a removal.
_REMOVAL_WARNING_SECONDS = 3600


class Delivery:
    """pyiceberg can delete rows only by rewriting files, so the mode `upsert` answers changes with a new snapshot."""

    _schema: pa.Schema
    _last_feed: Feed

    def __init__(
        self, request: Request, cluster: Cluster, holds: Holds, hold: Hold, target: Target, progress: Progress
    ) -> None:
        self._request = request
        self._cluster = cluster
        self._holds = holds
        self._hold = hold
        self._is_declared = False
        self._target = target
        self._progress = progress
        self._unfilled = set(target.checkpoint.unfilled if target.checkpoint else ())
        self._has_changes = False
        self._commit_time = time.monotonic()
        self._next_check = self._commit_time + _CHECK_SECONDS
        self._next_removal_warning = self._commit_time

    def run(self, resumes: bool) -> None:
        """Returns only if the request doesn't follow."""
        while True:
            if not resumes:
                self._copy()
                if not self._request.follows:
                    break
            if self._follow():
                break
            resumes = self._request.mode != "upsert"
        self._confirm()
        if warning := self._last_feed.view_warning:
            raise SinkError(f"{warning}. The target has those rows; run the sink again after the repair")
        if warning := self._holds.new_warning:
            raise SinkError(f"{warning}. All other changes were delivered")

    def _open(self, **keys: object) -> Feed:
        if self._request.key is not None:
            keys["key"] = self._request.key
        ticket = {"changes": self._hold.table, "sink": self._request.name, "follow": self._request.follows, **keys}
        self._last_feed = Feed(self._cluster, ticket)
        return self._last_feed

    def _prepare(self, feed: Feed) -> None:
        self._schema = stored_schema(feed.columns + (LOG_COLUMNS if self._request.mode == "changes" else []))
        self._target.prepare(self._schema)
        if not self._is_declared:
            self._holds.declare(self._hold.id, appends=self._request.mode != "upsert")
            self._is_declared = True
        if self._request.mode == "append":
            # The result of an advance, with which a retry begins, doesn't describe the view.
            hold = self._holds.current() or self._hold
            for warning in append_warnings(hold, feed.has_key, self._request.ignores_deletes):
                self._progress.warn_once(warning)
        if self._request.mode == "append" and (stored := self._target.checkpoint):
            new, existing = set(self._schema.names), set(self._target.column_names)
            added, dropped = new - existing, existing.intersection(stored.columns) - new
            if added and dropped:
                raise SinkError(
                    f"the table has the columns {sorted(added)} instead of {sorted(dropped)}; rename them in the "
                    "target too, or add the new ones there"
                )
            if lost := added.intersection(stored.columns):
                log(f"warning: the target has lost the columns {sorted(lost)}, which are added again for new rows")
            self._unfilled |= lost | dropped

    def _columns_in(self, names: Collection[str]) -> pa.Schema:
        return pa.schema(each for each in self._schema if each.name in names)

    def _copy(self) -> None:
        with ExitStack() as stack:
            feed = stack.enter_context(closing(self._open(snapshot=True, follow=False)))
            self._prepare(feed)
            if self._progress.state != "following":
                self._progress.state = "copying"
                log(f'copying "{self._hold.table}"')
            archived, count = None, 0
            if self._request.mode == "append" and self._request.recopies and self._target.has_rows():
                self._unfilled |= set(self._schema.names) - set(self._target.column_names)
                if compared := self._columns_in(set(self._schema.names) - self._unfilled):
                    archived = stack.enter_context(closing(ArchivedRows(self._target.rows(), compared)))
            for item in feed:
                if isinstance(item, int):
                    self._commit(item, replaces=self._request.mode == "upsert")
                    if self._progress.state == "copying":
                        log(f"copied {count} rows at index {item}")
                    return
                self._progress.row_count += len(item)
                rows = archived.subtract_from(item) if archived else item
                count += len(rows)
                self._target.write(rows)
        raise UnavailableError("the node has ended the snapshot")

    def _follow(self) -> bool:
        """Reads one stream, and returns whether the request is complete."""
        stored = self._target.checkpoint
        assert stored is not None
        with ExitStack() as stack:
            feed = stack.enter_context(closing(self._open(after=stored.index)))
            self._prepare(feed)
            if self._progress.state != "following":
                self._progress.state = "following"
                log(f'following "{self._hold.table}" after index {stored.index}')
            if self._request.mode == "upsert":
                is_complete = not (self._target.is_evolving or self._await_change(feed))
            else:
                backfill = None
                if self._request.mode == "append" and set(self._schema.names) - set(stored.columns):
                    compared = self._columns_in(stored.columns)
                    backfill = Backfill(stored.index + 1, compared, feed.has_key, self._request.ignores_deletes)
                    if feed.has_key:
                        feed.close()
                        feed = stack.enter_context(closing(self._open(after=stored.index, previous=True)))
                self._has_changes = self._schema.names != stored.columns
                self._append(feed, stored, backfill)
                is_complete = not feed.columns_changed
        if is_complete and self._request.follows:
            raise UnavailableError("the node has ended the change stream")
        return is_complete

    def _await_change(self, feed: Feed) -> bool:
        """Returns True when the next snapshot is due, and False if the stream ends without a change."""
        reached = 0
        for item in feed:
            if not isinstance(item, int):
                self._note_change(item)
                break
            if feed.columns_changed:
                break
            self._commit_if_due(reached := item)
        else:
            self._commit_if_new(reached)
            return False
        feed.close()
        if self._request.follows:
            time.sleep(max(0, self._commit_time + self._request.commit_seconds - time.monotonic()))
        return True

    def _append(self, feed: Feed, stored: Checkpoint, backfill: Backfill | None) -> None:
        # The written rows form whole commits if none of them is beyond the index that the stream has reached.
        reached = written = stored.index
        items = iter(feed)
        while True:
            try:
                item = next(items, None)
            except Error:
                if self._has_changes and reached >= written:
                    self._commit_if_new(reached)
                raise
            if item is None:
                assert reached >= written
                return self._commit_if_new(reached)
            if backfill:
                if not isinstance(item, int):
                    count, written = count_through(item, backfill.index), backfill.index
                    self._target.write(backfill.new_rows(item.slice(0, count)))
                    item = item.slice(count)
                if item < backfill.index if isinstance(item, int) else not item:
                    continue
                self._end_backfill(backfill, stored)
                backfill = None
            if isinstance(item, int):
                self._commit_if_due(reached := item)
            else:
                self._write(item, written)
                written = item["_index"][-1].as_py()

    def _end_backfill(self, backfill: Backfill, stored: Checkpoint) -> None:
        backfill.check()
        # A rename also arrives as updates, but the target's column has the values.
        if backfill.has_updates and set(stored.columns) <= set(self._target.column_names):
            added = set(self._schema.names) - set(stored.columns)
            self._unfilled |= added
            log(f"warning: the rows that were already appended have null in the new columns {sorted(added)}")

    def _write(self, rows: pa.RecordBatch, written: int) -> None:
        """`written` is the index of the preceding row."""
        self._note_change(rows)
        self._progress.row_count += len(rows)
        changes = ["update"] if self._request.ignores_deletes else ["update", "delete"]
        if self._request.mode == "append" and (refusal := first_refusal(rows, self._request, self._last_feed.rewrites)):
            index, error = refusal
            if written < index:
                self._target.write(having(rows.slice(0, count_through(rows, index - 1)), "insert"))
                self._commit_if_new(index - 1)
            raise error
        now = time.monotonic()
        if now >= self._next_removal_warning and (text := removal_warning(rows, self._request, self._last_feed.removals)):
            self._next_removal_warning = now + _REMOVAL_WARNING_SECONDS
            log(f"warning: {text}")
        self._target.write(having(rows, "insert", *changes))

    def _note_change(self, rows: pa.RecordBatch) -> None:
        self._has_changes = True
        if self._progress.pending_time is None and (microseconds := rows["_commit_time"][0].value):
            self._progress.pending_time = microseconds / 1e6

    def _commit_if_due(self, index: int) -> None:
        now = time.monotonic()
        if not self._has_changes:
            self._progress.pending_time = None
        if now - self._commit_time >= max(
            self._request.commit_seconds, 0 if self._has_changes else _IDLE_COMMIT_SECONDS
        ):
            self._commit_if_new(index)
        elif now >= self._next_check:
            self._next_check = now + _CHECK_SECONDS
            self._confirm()

    def _commit_if_new(self, index: int) -> None:
        assert self._target.checkpoint is not None
        if index > self._target.checkpoint.index:
            self._commit(index)

    def _commit(self, index: int, replaces: bool = False) -> None:
        if index < self._hold.delivered:
            raise UnavailableError("the node is behind the target")
        self._confirm(offered=index)
        checkpoint = Checkpoint(self._hold.id, index, self._request.mode, self._schema.names, sorted(self._unfilled))
        self._target.commit(checkpoint, replaces)
        self._progress.index, self._progress.pending_time, self._has_changes = index, None, False
        self._commit_time = time.monotonic()
        self._next_check = self._commit_time + _CONFIRMATION_SECONDS

    def _confirm(self, offered: int = 0) -> None:
        """Releases the changes that the target is seen to have. Some catalogs acknowledge both of two racing commits."""
        self._target.refresh()
        stored = self._target.checkpoint
        delivered = stored.index if stored and stored.id == self._hold.id else 0
        if offered or delivered > self._hold.delivered:
            self._hold = self._holds.advance(self._hold.id, delivered, max(offered, delivered))
        if self._hold.warning:
            self._progress.warn_once(self._hold.warning)
