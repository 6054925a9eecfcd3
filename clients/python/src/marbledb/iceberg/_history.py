"""Keeps the cost of a commit independent of a table's old snapshots, and expires them on request."""

from collections.abc import Iterator
from contextlib import suppress

from pyiceberg.io import FileIO
from pyiceberg.manifest import ManifestEntryStatus
from pyiceberg.table import Table
from pyiceberg.table.metadata import TableMetadata
from pyiceberg.table.refs import SnapshotRefType
from pyiceberg.table.snapshots import Snapshot

from ._request import SinkError

_AGE = "history.expire.max-snapshot-age-ms"
_COUNT = "history.expire.min-snapshots-to-keep"
_DEFAULT_MILLISECONDS = 5 * 86_400_000
#: A long history expires over several commits, because each snapshot has files to read and delete.
_EXPIRED_COUNT_MAX = 1000


def without_history(table: Table) -> Table:
    """The table with only the heads of its branches and tags. pyiceberg copies all snapshots at each step of a commit."""
    heads = {each.snapshot_id for each in table.metadata.refs.values()} | {table.metadata.current_snapshot_id}
    snapshots = [each for each in table.metadata.snapshots if each.snapshot_id in heads]
    metadata = table.metadata.model_copy(update={"snapshots": snapshots, "snapshot_log": [], "metadata_log": []})
    return Table(table.name(), metadata, table.metadata_location, table.io, table.catalog, table.config)


def _number(metadata: TableMetadata, name: str, default: int) -> int:
    text = metadata.properties.get(name, str(default))
    if not text.isdecimal():
        raise SinkError(f"the target's property {name} must be a number; correct it")
    return int(text)


def age_limit(metadata: TableMetadata, seconds: float | None) -> int | None:
    """The milliseconds for which snapshots remain; None unless `seconds` or the table's properties request expiry."""
    if metadata.properties.get("gc.enabled", "true").lower() != "true":
        if seconds is not None:
            raise SinkError("the target's property gc.enabled forbids expiry; omit --expire-snapshots-after")
        return None
    if seconds is not None:
        return int(seconds * 1000)
    return _number(metadata, _AGE, _DEFAULT_MILLISECONDS) if {_AGE, _COUNT} & metadata.properties.keys() else None


def _ancestors(snapshots: dict[int, Snapshot], head: int | None) -> Iterator[Snapshot]:
    while head is not None and head in snapshots:
        yield snapshots[head]
        head = snapshots[head].parent_snapshot_id


def due_snapshots(metadata: TableMetadata, milliseconds: int, now: int) -> list[Snapshot]:
    """The oldest snapshots that Iceberg's retention policy no longer keeps. Branches and tags never expire."""
    snapshots = {each.snapshot_id: each for each in metadata.snapshots}
    kept = {each.snapshot_id for each in metadata.refs.values()} | {metadata.current_snapshot_id}
    in_branches = set()
    for ref in metadata.refs.values():
        if ref.snapshot_ref_type != SnapshotRefType.BRANCH:
            continue
        count = ref.min_snapshots_to_keep or _number(metadata, _COUNT, 1)
        cutoff = now - (ref.max_snapshot_age_ms or milliseconds)
        is_recent = True
        for rank, each in enumerate(_ancestors(snapshots, ref.snapshot_id)):
            in_branches.add(each.snapshot_id)
            if is_recent := is_recent and (rank < count or each.timestamp_ms >= cutoff):
                kept.add(each.snapshot_id)
    due = [
        each
        for each in metadata.snapshots
        if each.snapshot_id not in kept and (each.snapshot_id in in_branches or each.timestamp_ms < now - milliseconds)
    ]
    return sorted(due, key=lambda each: each.sequence_number or 0)[:_EXPIRED_COUNT_MAX]


def _unused_paths(before: TableMetadata, expired: list[Snapshot], io: FileIO) -> Iterator[str]:
    gone = {each.snapshot_id for each in expired}
    kept = [each for each in before.snapshots if each.snapshot_id not in gone]
    line = list(_ancestors({each.snapshot_id: each for each in before.snapshots}, before.current_snapshot_id))
    # In a single line of snapshots, a file that the oldest remaining one lacks is in no later one either.
    if kept and {each.snapshot_id for each in line[: len(kept)]} == {each.snapshot_id for each in kept}:
        seen = {each.manifest_path for each in line[len(kept) - 1].manifests(io)}
        removed = set()
        for snapshot in line[len(kept) :]:
            for manifest in snapshot.manifests(io):
                if manifest.added_snapshot_id == snapshot.snapshot_id and manifest.deleted_files_count != 0:
                    for entry in manifest.fetch_manifest_entry(io, discard_deleted=False):
                        if entry.status == ManifestEntryStatus.DELETED and entry.snapshot_id == snapshot.snapshot_id:
                            removed.add(entry.data_file.file_path)
                if manifest.manifest_path not in seen:
                    seen.add(manifest.manifest_path)
                    yield manifest.manifest_path
        # Another writer can add a removed file again.
        for manifest in line[0].manifests(io) if removed else []:
            removed -= {entry.data_file.file_path for entry in manifest.fetch_manifest_entry(io)}
        yield from removed
    yield from {each.manifest_list for each in expired} - {each.manifest_list for each in kept}


def delete_files(before: TableMetadata, expired: list[Snapshot], after: Table) -> None:
    """Deletes what only the expired snapshots have used, as far as the storage allows it."""
    added = {each.snapshot_id for each in after.metadata.snapshots} - {each.snapshot_id for each in before.snapshots}
    # Another writer's snapshot may use the files.
    if not expired or len(added) > 1:
        return
    with suppress(OSError):
        for path in list(_unused_paths(before, expired, after.io)):
            with suppress(OSError):
                after.io.delete(path)
