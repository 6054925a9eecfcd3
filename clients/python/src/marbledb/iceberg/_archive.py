"""The rules by which an append-only target receives each row once."""

import hashlib
import sqlite3
from collections.abc import Iterable, Iterator

import pyarrow as pa
import pyarrow.compute as pc

from ._columns import map_primitives
from ._hold import Hold
from ._request import Request, SinkError


def _comparable(field: pa.Field) -> pa.DataType:
    """Python's dates have a smaller range than Arrow's."""
    return pa.type_for_alias(f"int{field.type.bit_width}") if pa.types.is_temporal(field.type) else field.type


def _digests(rows: pa.RecordBatch, schema: pa.Schema) -> list[bytes]:
    columns = [
        rows[each.name].cast(each.type).cast(map_primitives(each, _comparable).type).to_pylist() for each in schema
    ]

    return [
        hashlib.blake2b(repr(each).encode(), digest_size=16).digest()
        for each in zip([None] * len(rows), *columns, strict=True)
    ]


def _parts(rows: pa.RecordBatch) -> Iterable[pa.RecordBatch]:
    """Limits the number of Python objects."""
    return (rows.slice(start, 4096) for start in range(0, len(rows), 4096))


def having(rows: pa.RecordBatch, *operations: str) -> pa.RecordBatch:
    matches = pc.is_in(rows["_operation"], pa.array(operations))
    return rows.filter(matches) if matches.false_count else rows


def inexpressible(index: int, is_delete: bool = False) -> SinkError:
    verb, remedy = "updates", "Use"
    if is_delete:
        verb = "deletes"
        remedy = (
            "A view also deletes rows when they expire in its source. Add --ignore-deletes to keep them in the target "
            "and continue. Otherwise, use"
        )
    return SinkError(
        f"the commit at index {index} {verb} rows, which --mode append cannot express. {remedy} --mode changes "
        "or --mode upsert with --recopy and another --target, or only --recopy to keep the old rows and add the new ones"
    )


def first_refusal(rows: pa.RecordBatch, request: Request, rewrites: list[int]) -> tuple[int, SinkError] | None:
    """The first commit among the rows that an archive cannot accept, and the error that reports it."""
    if refused := having(rows, *(["update"] if request.ignores_deletes else ["update", "delete"])):
        index = refused["_index"][0].as_py()
        return index, inexpressible(index, is_delete=refused["_operation"][0].as_py() == "delete")
    if request.appends_rewrites or not rewrites:
        return None
    if not (found := set(rewrites).intersection(rows["_index"].unique().to_pylist())):
        return None
    return min(found), SinkError(
        f"the commit at index {min(found)} replaces rows in a migration, copy or rebuild, and without a key, changed "
        "rows can't be told from new ones. To deliver each row once, run the command once with --recopy and another "
        "--target; to append all those rows to this target, run it once with --append-rewrites"
    )


def removal_warning(rows: pa.RecordBatch, request: Request, removals: list[int]) -> str | None:
    """A warning if the rows include the ignored deletes of a commit after which rows are often loaded again."""
    if not request.ignores_deletes or request.appends_rewrites or not removals:
        return None
    if not (found := set(removals).intersection(having(rows, "delete")["_index"].unique().to_pylist())):
        return None
    return (
        f"the commit at index {min(found)} deletes rows in a truncation, replacement or full refresh, so the target "
        "repeats any of them that are inserted again, even with another key or other values. If you have reloaded rows, "
        "run the command once with --recopy and another --target"
    )


def append_warnings(hold: Hold, has_key: bool, ignores_deletes: bool) -> Iterator[str]:
    """What the operator should know at the start."""
    if ignores_deletes and not has_key:
        yield (
            f'"{hold.table}" has no key, so --ignore-deletes appends an updated row again, and skips a new row if an '
            "equal one leaves in the same commit; specify --mode append "
            "with --key to stop at updates"
        )
    elif hold.updates:
        yield (
            f'view "{hold.table}" can update its rows, which will stop this sink; deliver a view of only the final '
            "rows, or use --mode changes or --mode upsert"
        )
    if hold.deletes and not ignores_deletes:
        yield (
            f'view "{hold.table}" deletes rows as they expire in its source or leave its time window, which will stop '
            "this sink; add --ignore-deletes to keep them in the target"
        )


class ArchivedRows:
    """The multiset of a target's rows, in a temporary file, so that a new snapshot repeats none of them."""

    def __init__(self, batches: Iterable[pa.RecordBatch], compared: pa.Schema) -> None:
        self._compared = compared
        self._store = sqlite3.connect("")
        self._store.execute("create table seen (digest blob primary key, copies int) without rowid")
        add = "insert into seen values (?, 1) on conflict (digest) do update set copies = copies + 1"
        for rows in batches:
            for part in _parts(rows):
                self._store.executemany(add, zip(_digests(part, compared)))

    def subtract_from(self, rows: pa.RecordBatch) -> pa.RecordBatch:
        take = "update seen set copies = copies - 1 where digest = ? and copies > 0"
        digests = (each for part in _parts(rows) for each in _digests(part, self._compared))
        return rows.filter([self._store.execute(take, (each,)).rowcount == 0 for each in digests])

    def close(self) -> None:
        self._store.close()


class Backfill:
    """The commit that added columns. An archive passes over its updates if they changed none of the other columns."""

    def __init__(self, index: int, compared: pa.Schema, has_key: bool, ignores_deletes: bool) -> None:
        self.index = index
        self.has_updates = False
        self._compared = compared
        self._has_key = has_key
        self._ignores_deletes = ignores_deletes
        self._balance = 0

    def new_rows(self, rows: pa.RecordBatch) -> pa.RecordBatch:
        """Receives the commit's rows, whose removals come first."""
        deleted, updated, inserted = (having(rows, each) for each in ("delete", "update", "insert"))
        # Without a key, the deletes are the old halves of the updates.
        if self._has_key and deleted:
            if not self._ignores_deletes:
                raise inexpressible(self.index, is_delete=True)
            deleted = deleted.slice(0, 0)
        self.has_updates |= bool(deleted or updated)
        self._balance -= self._sum(deleted)
        if updated:
            self._balance += self._sum(updated) - self._sum(pa.RecordBatch.from_struct_array(updated["_previous"]))
        if self._has_key or not self.has_updates:
            return inserted
        self._balance += self._sum(inserted)
        return inserted.slice(0, 0)

    def check(self) -> None:
        """Follows the commit's last row."""
        if self._balance:
            raise inexpressible(self.index)

    def _sum(self, rows: pa.RecordBatch) -> int:
        return sum(int.from_bytes(each) for part in _parts(rows) for each in _digests(part, self._compared))
