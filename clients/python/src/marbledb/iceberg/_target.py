"""An Iceberg table, whose commits compare and set the sink's checkpoint."""

import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace

import pyarrow as pa
from pyiceberg.catalog import Catalog
from pyiceberg.exceptions import CommitFailedException, NoSuchTableError, ValidationError
from pyiceberg.expressions import AlwaysTrue
from pyiceberg.io.pyarrow import ArrowScan, _read_all_delete_files
from pyiceberg.manifest import DataFile
from pyiceberg.serializers import FromInputFile
from pyiceberg.table import Table, Transaction
from pyiceberg.table.metadata import TableMetadata
from pyiceberg.table.snapshots import Snapshot
from pyiceberg.table.update import RemoveSnapshotsUpdate

from ._checkpoint import PREFIX, Checkpoint
from ._columns import converted, evolve
from ._files import DataFiles
from ._history import age_limit, delete_files, due_snapshots, without_history
from ._progress import log
from ._request import REMEDY, Outdated, Request, SinkError, Superseded

#: One buffer fills while another is written.
_BUFFER_BYTES = 6 << 20
#: Small batches are joined in groups of this size, because pyiceberg's cost depends on their number.
_LOOSE_COUNT_MAX = 256
_COMMIT_ATTEMPTS = 8
#: From so many snapshots on, reading and writing the table's metadata is most of a commit's cost.
_SLOW_SNAPSHOT_COUNT = 2000
_NEW_PROPERTIES = {"commit.manifest-merge.enabled": "true", "write.metadata.delete-after-commit.enabled": "true"}


def _versions(table: Table) -> Iterator[TableMetadata]:
    """The table's metadata, newest first, as far as its earlier files are retained and readable."""
    yield table.metadata
    with suppress(OSError, ValueError, ValidationError):
        for entry in reversed(table.metadata.metadata_log):
            yield FromInputFile.table_metadata(table.io.new_input(entry.metadata_file))


class Target:
    """Each stream calls `prepare`, and then `write` and `commit`."""

    _table: Table
    _schema: pa.Schema
    #: The table's metadata with the columns that the next commit adds.
    _staged: TableMetadata

    def __init__(self, catalog: Catalog, request: Request) -> None:
        self._catalog = catalog
        self._request = request
        self._key = PREFIX + request.name
        self._writer = ThreadPoolExecutor(1)
        self._writing: Future[None] | None = None
        self._loose: list[pa.RecordBatch] = []
        self._joined: list[pa.RecordBatch] = []
        self._byte_count = 0
        self._files: DataFiles | None = None
        self._exists = False
        self._has_warned = False
        self.checkpoint: Checkpoint | None = None
        self.is_rolled_back = False
        self.has_committed = False
        #: The checkpoint of the last commit that may have succeeded.
        self.attempted: Checkpoint | None = None
        with suppress(NoSuchTableError):
            self._table, self._exists = catalog.load_table(request.target), True
            self.checkpoint, self.is_rolled_back = self._state_of(self._table)

    def _state_of(self, table: Table) -> tuple[Checkpoint | None, bool]:
        checkpoint = Checkpoint.read(table.metadata, self._key)
        if checkpoint is None:
            return None, False
        known = {self._table.metadata.current_snapshot_id: self.is_rolled_back} if checkpoint == self.checkpoint else {}
        is_rolled_back = checkpoint.is_rolled_back(table.metadata.current_snapshot_id, _versions(table), known)
        if is_rolled_back is None and not self._request.recopies:
            log(
                "warning: can't verify that the target still has the sink's last commit, because the snapshots since "
                f"then have expired. If the target was rolled back, {REMEDY}"
            )
        return checkpoint, bool(is_rolled_back)

    @property
    def storage_properties(self) -> dict[str, str]:
        return self._table.io.properties if self._exists else {}

    @property
    def column_names(self) -> list[str]:
        return [each.name for each in self._table.schema().fields]

    @property
    def is_evolving(self) -> bool:
        """Whether the next commit changes the columns."""
        return self._staged.schema() != self._table.schema()

    def has_rows(self) -> bool:
        return self._exists and any(True for _ in self._table.scan().plan_files())

    def rows(self) -> Iterator[pa.RecordBatch]:
        """Reads one batch at a time, whereas pyiceberg's public readers load all files at once."""
        scan = ArrowScan(self._table.metadata, self._table.io, self._table.schema(), AlwaysTrue())
        for task in self._table.scan().plan_files():
            yield from scan._record_batches_from_scan_tasks_and_deletes(
                [task], _read_all_delete_files(self._table.io, [task])
            )

    def prepare(self, schema: pa.Schema) -> None:
        """Creates or checks the table. Its columns change only with the next commit."""
        assert not (self._byte_count or self._writing or self._files)
        if not self._exists:
            namespace = Catalog.namespace_from(self._request.target)
            if not self._catalog.namespace_exists(namespace):
                try:
                    self._catalog.create_namespace(namespace)
                except Exception:
                    # Catalogs report a concurrent creation in different ways.
                    if not self._catalog.namespace_exists(namespace):
                        raise
            self._table = self._catalog.create_table_if_not_exists(
                self._request.target, schema, properties=dict(_NEW_PROPERTIES)
            )
            self._exists = True
        if self._table.format_version != 2:
            raise SinkError(f"the target has format version {self._table.format_version}, but the sink requires 2")
        required = {each.name for each in self._table.schema().fields if each.required}
        self._schema = pa.schema(each.with_nullable(each.name not in required) for each in schema)
        self._staged = self._begin().table_metadata
        age_limit(self._table.metadata, self._request.snapshot_seconds)

    def refresh(self) -> None:
        """Accepts the commits of others, such as compactions, unless they affect the checkpoint."""
        try:
            table = self._catalog.load_table(self._request.target)
        except NoSuchTableError:
            raise Outdated("the target was dropped") from None
        is_same = table.metadata.table_uuid == self._table.metadata.table_uuid
        checkpoint, is_rolled_back = self._state_of(table)
        if checkpoint and checkpoint.index > (self.checkpoint.index if self.checkpoint else 0):
            raise Superseded
        if not is_same or (checkpoint, is_rolled_back) != (self.checkpoint, self.is_rolled_back):
            raise Outdated("the target's record of this sink has changed")
        self._table = table

    def _begin(self) -> Transaction:
        is_upsert = self._request.mode == "upsert"
        for key in self._table.properties:
            other = Checkpoint.read(self._table.metadata, key) if key.startswith(PREFIX) else None
            if other and key != self._key and (is_upsert or other.mode != self._request.mode):
                raise SinkError(f"another sink writes to the target; use another, or remove its property {key}")
        transaction = without_history(self._table).transaction()
        evolve(transaction, self._schema, self.checkpoint.columns if self.checkpoint and is_upsert else ())
        return transaction

    def write(self, rows: pa.RecordBatch) -> None:
        """Blocks while both buffers are full."""
        if not rows:
            return
        self._loose.append(converted(rows, self._schema))
        # The columns keep their whole message in memory.
        self._byte_count += max(rows.nbytes, self._loose[-1].nbytes)
        if self._byte_count >= _BUFFER_BYTES:
            self._flush()
        elif len(self._loose) >= _LOOSE_COUNT_MAX:
            self._joined += pa.Table.from_batches(self._loose).combine_chunks().to_batches()
            self._loose = []

    def _flush(self) -> None:
        self._await_writer()
        if batches := self._joined + self._loose:
            self._joined, self._loose, self._byte_count = [], [], 0
            self._files = self._files or DataFiles(self._staged, self._table.io)
            self._writing = self._writer.submit(self._files.write, pa.Table.from_batches(batches))

    def _await_writer(self) -> None:
        writing, self._writing = self._writing, None
        if writing is not None:
            writing.result()

    def commit(self, checkpoint: Checkpoint, replaces: bool) -> None:
        """Adds the written rows, or replaces all others with them, in one snapshot."""
        self._flush()
        self._await_writer()
        files = self._files.finish() if self._files else []
        for _ in range(_COMMIT_ATTEMPTS):
            self.refresh()
            checkpoint = replace(checkpoint, sequence=self._table.metadata.next_sequence_number())
            transaction = self._stage(files, checkpoint, replaces)
            before, expired = self._table.metadata, self._due_snapshots()
            if expired:
                ids = [each.snapshot_id for each in expired]
                transaction._stage((RemoveSnapshotsUpdate.model_validate({"snapshot-ids": ids}),))
            transaction._table = self._table
            # From here on, the table may refer to the files whatever the catalog responds.
            self._files, self.attempted = None, checkpoint
            try:
                transaction.commit_transaction()
            except CommitFailedException:
                continue
            except ValueError:
                # pyiceberg raises this if another process has just expired one of the snapshots.
                if expired:
                    continue
                raise
            self.checkpoint, self.is_rolled_back, self.has_committed = checkpoint, False, True
            delete_files(before, expired, self._table)
            return
        raise Outdated("other writers keep changing the target")

    def _due_snapshots(self) -> list[Snapshot]:
        metadata = self._table.metadata
        if (limit := age_limit(metadata, self._request.snapshot_seconds)) is not None:
            return due_snapshots(metadata, limit, int(time.time() * 1000))
        if len(metadata.snapshots) >= _SLOW_SNAPSHOT_COUNT and not self._has_warned:
            self._has_warned = True
            log(
                f"warning: the target has {len(metadata.snapshots)} snapshots, which slow each commit; expire them, set "
                "its property history.expire.max-snapshot-age-ms, or specify --expire-snapshots-after"
            )
        return []

    def _stage(self, files: list[DataFile], checkpoint: Checkpoint, replaces: bool) -> Transaction:
        transaction = self._begin()
        metadata = transaction.table_metadata
        if metadata.schema() != self._staged.schema() or metadata.spec() != self._staged.spec():
            raise Outdated("the target's columns or partitioning have changed")
        summary = {self._key: checkpoint.as_summary()}
        update = transaction.update_snapshot(summary)
        with update.overwrite() if replaces else transaction._append_snapshot_producer(summary) as snapshot:
            for task in self._table.scan().plan_files() if replaces else ():
                snapshot.delete_data_file(task.file)
            for file in files:
                snapshot.append_data_file(file)
        # After a conflict, pyiceberg would repeat the commit without reading the checkpoint. It would also delete the
        # manifests, although the conflict can be the response to a repeated request that has succeeded.
        transaction._snapshot_producers.clear()
        return transaction.set_properties({self._key: checkpoint.as_property()})

    def close(self) -> None:
        """Tries to delete the files that no commit was attempted with."""
        self._writer.shutdown()
        if self._files:
            self._files.discard()
