"""Reads and writes Dask data frames."""

from collections.abc import Mapping, Sequence
from typing import Any

import dask
import dask.dataframe
import pandas
import pyarrow as pa

from ._parallel_read import SNAPSHOT_SECONDS, ParallelRead, Split
from ._parallel_write import ParallelWrite
from ._settings import Settings

# With NumPy's types, only the partitions that contain a null would have floats or objects.
_NULLABLE = {
    pa.bool_(): pandas.BooleanDtype(),
    **{getattr(pa, f"int{bits}")(): getattr(pandas, f"Int{bits}Dtype")() for bits in (8, 16, 32, 64)},
    **{getattr(pa, f"uint{bits}")(): getattr(pandas, f"UInt{bits}Dtype")() for bits in (8, 16, 32, 64)},
    **{each: pandas.ArrowDtype(each) for each in (pa.date32(), pa.date64())},
}


def read_table(
    nodes: str | Sequence[str],
    table: str,
    *,
    columns: Sequence[str] | None = None,
    where: str | None = None,
    params: Sequence[Any] = (),
    as_of: int | None = None,
    partitions: int | None = None,
    snapshot_seconds: int = SNAPSHOT_SECONDS,
    **connection: Any,
) -> Any:
    """A data frame of the table as it is now, with one partition per endpoint.

    Dask pushes column selections down. To filter on the server, specify `where`.

    Args:
        as_of: The index of a `Connection.snapshot`, to read several tables at the same state.
        partitions: The maximum number of partitions, up to 256. The default depends on the table's size.
        snapshot_seconds: How long the frame remains readable without being computed.
        connection: Options of `marbledb.connect`, which are sent to the workers.
    """
    read = ParallelRead(
        Settings.of(nodes, **connection),
        table,
        columns=columns,
        where=where,
        params=params,
        as_of=as_of,
        partitions=partitions,
        snapshot_seconds=snapshot_seconds,
    )
    meta = _to_pandas(pa.Table.from_batches([], read.schema))
    # Dask would otherwise convert every object column, such as decimals and lists, to strings.
    with dask.config.set({"dataframe.convert-string": False}):
        return dask.dataframe.from_map(_read, read.splits(), meta=meta, label="read-marbledb", enforce_metadata=False)


def _read(split: Split, columns: Sequence[str] | None = None) -> Any:
    return _to_pandas((split if columns is None else split.select(columns)).read())


def _to_pandas(rows: pa.Table) -> Any:
    return rows.to_pandas(types_mapper=_NULLABLE.get)


def write_table(
    frame: Any,
    nodes: str | Sequence[str],
    table: str,
    *,
    primary_key: str | Sequence[str] | None = None,
    partition_by: str | Sequence[str] | None = None,
    table_options: Mapping[str, str] | None = None,
    operation: str = "upsert",
    compute: bool = True,
    **connection: Any,
) -> Any:
    """Writes each partition in a task, and returns the number of rows. The options are those of `Connection.write`.

    With `compute=False`, returns a delayed value. Computing it again, as after a failure, writes only what is missing.
    """
    job = ParallelWrite(
        Settings.of(nodes, **connection),
        table,
        primary_key=primary_key,
        partition_by=partition_by,
        table_options=table_options,
        operation=operation,
    )
    write = dask.delayed(job.write)
    total = dask.delayed(sum)([write(number, each) for number, each in enumerate(frame.to_delayed())])
    return total.compute() if compute else total
