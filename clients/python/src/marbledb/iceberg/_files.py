"""The data files of one commit."""

import tempfile
import uuid
from collections.abc import Callable, Iterator
from contextlib import closing, suppress
from typing import TypeVar

import pyarrow as pa
import pyarrow.parquet as pq
from pyiceberg.io import FileIO
from pyiceberg.io import pyarrow as iceberg
from pyiceberg.io.fileformat import FileFormatFactory
from pyiceberg.manifest import DataFile, DataFileContent, FileFormat
from pyiceberg.partitioning import PartitionKey
from pyiceberg.schema import Schema, sanitize_column_names
from pyiceberg.table.locations import load_location_provider
from pyiceberg.table.metadata import TableMetadata
from pyiceberg.typedef import Record

from ._request import SinkError

T = TypeVar("T")

_SAMPLE_ROWS = 4096
_ROW_GROUP_BYTES = 6 << 20
#: The temporary file of a partitioned table's commit is emptied at this size.
_SPOOL_BYTES_MAX = 1 << 30


def _with_metrics(metadata: TableMetadata, attempt: Callable[[TableMetadata], T]) -> T:
    """pyiceberg computes a file's bounds with Python's dates, which end at the year 9999. Bounds are optional."""
    try:
        return attempt(metadata)
    except (OverflowError, ValueError):
        kept = {key: value for key, value in metadata.properties.items() if ".metadata.metrics." not in key}
        return attempt(metadata.model_copy(update={"properties": kept | {"write.metadata.metrics.default": "counts"}}))


def _is_distinct(column: pa.ChunkedArray) -> bool:
    """Whether Parquet would probably build a dictionary for each row group in vain."""
    return not column.type.num_fields and len(column[:_SAMPLE_ROWS].unique()) == _SAMPLE_ROWS


def _unbounded_paths(footer: pq.FileMetaData) -> Iterator[str]:
    """Parquet omits a row group's bounds if a value is long. pyiceberg would take the other groups' for the file's."""
    for group in map(footer.row_group, range(footer.num_row_groups)):
        for column in map(group.column, range(group.num_columns)):
            if column.is_stats_set and column.statistics.num_values and not column.statistics.has_min_max:
                yield column.path_in_schema


class _OpenFile:
    """A Parquet file that grows by row groups. pyiceberg would hold all of its rows in memory."""

    def __init__(self, metadata: TableMetadata, io: FileIO, sample: pa.Table, partition: PartitionKey | None) -> None:
        self._metadata = metadata
        self._partition = partition
        self._schema = sanitize_column_names(metadata.schema())
        self._source_schema = iceberg.pyarrow_to_schema(sample.schema, metadata.schema().name_mapping)
        sample = self._projected(sample[:_SAMPLE_ROWS])
        plain = {name for name in sample.column_names if _is_distinct(sample[name])}
        self._paths = iceberg.parquet_path_to_id_mapping(self._schema)
        locations = load_location_provider(metadata.location, metadata.properties)
        self._output = io.new_output(locations.new_data_location(f"{uuid.uuid4()}.parquet", partition))
        self._stream: pa.NativeFile = self._output.create(overwrite=True)
        self._writer = pq.ParquetWriter(
            self._stream,
            sample.schema,
            store_decimal_as_integer=True,
            use_dictionary=[each for each in self._paths if each not in plain],
            # A page ends only between these batches, so pyiceberg's 20,000 wide rows would need large buffers.
            **iceberg._get_parquet_writer_kwargs(metadata.properties) | {"write_batch_size": 1024},
        )

    def _projected(self, rows: pa.Table) -> pa.Table:
        model = FileFormatFactory.get(FileFormat.PARQUET)
        return pa.Table.from_batches(
            iceberg._to_requested_schema(
                self._schema, self._source_schema, each, include_field_ids=True, format_model=model
            )
            for each in rows.to_batches()
        )

    def write(self, rows: pa.Table) -> int:
        """Returns the file's size."""
        self._writer.write(self._projected(rows))
        # Otherwise, the parts of a slow upload would accumulate in memory.
        self._stream.flush()
        return int(self._stream.tell())

    def close(self) -> DataFile:
        with self._stream:
            self._writer.close()
        statistics = _with_metrics(
            self._metadata,
            lambda metadata: iceberg.data_file_statistics_from_parquet_metadata(
                self._writer.writer.metadata,
                iceberg.compute_statistics_plan(self._schema, metadata.properties),
                self._paths,
            ),
        )
        for path in _unbounded_paths(self._writer.writer.metadata):
            statistics.column_aggregates.pop(self._paths[path], None)
        return DataFile.from_args(
            content=DataFileContent.DATA,
            file_path=self._output.location,
            file_format=FileFormat.PARQUET,
            partition=self._partition.partition if self._partition else Record(),
            file_size_in_bytes=len(self._output),
            spec_id=self._metadata.default_spec_id,
            **statistics.to_serialized_dict(),
        )


class _Spool:
    """Collects rows by partition in a temporary file, so that each partition needs one data file, and none stays open."""

    def __init__(self, schema: pa.Schema) -> None:
        self._schema = schema
        self._file = tempfile.TemporaryFile()  # noqa: SIM115
        self._partitions: dict[str, tuple[PartitionKey, list[tuple[int, int]]]] = {}

    def add(self, key: PartitionKey, rows: pa.Table) -> int:
        """Returns the file's size."""
        _, places = self._partitions.setdefault(repr([each.value for each in key.field_values]), (key, []))
        for batch in rows.to_batches():
            places.append((self._file.tell(), self._file.write(batch.serialize())))
        return self._file.tell()

    def row_groups(self) -> Iterator[tuple[PartitionKey, Iterator[pa.Table]]]:
        for key, places in self._partitions.values():
            yield key, self._read(places)

    def _read(self, places: list[tuple[int, int]]) -> Iterator[pa.Table]:
        batches, byte_count = [], 0
        for number, (offset, length) in enumerate(places, 1):
            self._file.seek(offset)
            batches.append(pa.ipc.read_record_batch(self._file.read(length), self._schema))
            byte_count += length
            if byte_count >= _ROW_GROUP_BYTES or number == len(places):
                yield pa.Table.from_batches(batches).combine_chunks()
                batches, byte_count = [], 0

    def close(self) -> None:
        self._file.close()


class DataFiles:
    """One thread uses it at a time."""

    def __init__(self, metadata: TableMetadata, io: FileIO) -> None:
        self._metadata = metadata
        self._io = io
        self._open: _OpenFile | None = None
        self._spool: _Spool | None = None
        self._closed: list[DataFile] = []

    def write(self, rows: pa.Table) -> None:
        if self._metadata.spec().fields:
            self._divide(rows)
        else:
            self._append(rows, None)

    def _append(self, rows: pa.Table, partition: PartitionKey | None) -> None:
        self._open = self._open or _OpenFile(self._metadata, self._io, rows, partition)
        if self._open.write(rows) >= int(self._metadata.properties.get("write.target-file-size-bytes", 128 << 20)):
            self._close()

    def _close(self) -> None:
        file, self._open = self._open, None
        if file is not None:
            self._closed.append(file.close())

    def _divide(self, rows: pa.Table) -> None:
        # Partition transforms require aligned buffers, which gRPC doesn't provide.
        sources = {each.source_id for each in self._metadata.spec().fields}
        for position, field in enumerate(rows.schema):
            if sources & Schema(self._metadata.schema().find_field(field.name)).field_ids:
                rows = rows.set_column(position, field, pa.concat_arrays(rows[position].chunks))
        self._spool = self._spool or _Spool(rows.schema)
        count = byte_count = 0
        for part in iceberg._determine_partitions(self._metadata.spec(), self._metadata.schema(), rows):
            count += len(part.arrow_table_partition)
            byte_count = self._spool.add(part.partition_key, part.arrow_table_partition)
        if count != len(rows):
            raise SinkError("pyiceberg cannot assign every row to one partition, as with NaN; change the partitioning")
        if byte_count >= _SPOOL_BYTES_MAX:
            self.finish()

    def finish(self) -> list[DataFile]:
        spool, self._spool = self._spool, None
        if spool is not None:
            with closing(spool):
                for partition, groups in spool.row_groups():
                    for rows in groups:
                        self._append(rows, partition)
                    self._close()
        self._close()
        return self._closed

    def discard(self) -> None:
        """Deletes the files if the storage allows it."""
        spool, self._spool = self._spool, None
        with suppress(Exception):
            if spool is not None:
                spool.close()
            for file in self.finish():
                self._io.delete(file.file_path)
