"""Reads and writes Ray datasets."""

import functools
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

import pyarrow as pa
import ray.data
from ray.data.block import BlockAccessor, BlockMetadata
from ray.data.expressions import BinaryExpr, ColumnExpr, LiteralExpr, UnaryExpr

from . import _pushdown
from ._parallel_read import SNAPSHOT_SECONDS, ParallelRead, Split
from ._parallel_write import ParallelWrite
from ._settings import Settings

_COMPARISONS = {"eq": "=", "ne": "<>", "lt": "<", "le": "<=", "gt": ">", "ge": ">="}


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
    """A dataset of the table as it is now, with one read task per endpoint.

    `select_columns` and the comparisons in `filter(expr=…)` are pushed down.

    Args:
        as_of: The index of a `Connection.snapshot`, to read several tables at the same state.
        partitions: The maximum number of read tasks, up to 256. The default depends on the table's size.
        snapshot_seconds: How long the dataset remains readable without being executed.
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
    return ray.data.read_datasource(_MarbleDatasource(read))


def write_table(
    dataset: Any,
    nodes: str | Sequence[str],
    table: str,
    *,
    primary_key: str | Sequence[str] | None = None,
    partition_by: str | Sequence[str] | None = None,
    table_options: Mapping[str, str] | None = None,
    operation: str = "upsert",
    **connection: Any,
) -> int:
    """Writes the dataset in parallel, and returns the number of rows. The options are those of `Connection.write`."""
    job = ParallelWrite(
        Settings.of(nodes, **connection),
        table,
        primary_key=primary_key,
        partition_by=partition_by,
        table_options=table_options,
        operation=operation,
    )
    sink = _MarbleDatasink(job)
    dataset.write_datasink(sink)
    return sink.row_count


class _MarbleDatasource(ray.data.Datasource):
    def __init__(self, read: ParallelRead) -> None:
        super().__init__()
        self._read = read
        self._projection_map: dict[str, str] | None = None

    def get_name(self) -> str:
        return "MarbleDB"

    def supports_projection_pushdown(self) -> bool:
        return True

    def supports_predicate_pushdown(self) -> bool:
        return True

    def estimate_inmemory_data_size(self) -> int:
        return self._read.byte_count

    def get_read_tasks(self, parallelism: int, per_task_row_limit: int | None = None, **_: Any) -> list[Any]:
        schema = self._read.schema
        # A count selects no columns, but Ray loses the rows of blocks without columns.
        columns = schema.names if self._projection_map is None else list(self._projection_map) or schema.names[:1]
        predicate = self.get_current_predicate()
        condition = None if predicate is None else _condition(predicate, schema)
        tested = [] if predicate is None else _columns_of(predicate, schema)
        splits = self._read.splits([condition] if condition else [])
        expression = None if predicate is None else predicate.to_pyarrow()
        metadata = BlockMetadata(
            num_rows=None, size_bytes=self._read.byte_count // len(splits), input_files=None, exec_stats=None
        )
        return [
            ray.data.ReadTask(
                functools.partial(_blocks, each.select(list(dict.fromkeys(columns + tested))), expression, columns),
                metadata,
                schema=pa.schema([schema.field(name) for name in columns]),
                per_task_row_limit=per_task_row_limit,
            )
            for each in splits
        ]


def _blocks(split: Split, expression: Any, columns: list[str]) -> Iterator[pa.Table]:
    for batch in split.batches():
        rows = pa.Table.from_batches([batch])
        yield (rows if expression is None else rows.filter(expression)).select(columns)


def _columns_of(expression: Any, schema: pa.Schema) -> list[str]:
    """The columns that an expression may refer to."""
    if isinstance(expression, ColumnExpr):
        return [expression.name]
    if isinstance(expression, LiteralExpr):
        return []
    if isinstance(expression, UnaryExpr):
        return _columns_of(expression.operand, schema)
    if isinstance(expression, BinaryExpr):
        return _columns_of(expression.left, schema) + _columns_of(expression.right, schema)
    return list(schema.names)


def _condition(expression: Any, schema: pa.Schema) -> str | None:
    """A condition that all matching rows meet. Negations stay in Ray, which treats NaN and null differently."""
    if isinstance(expression, UnaryExpr) and isinstance(expression.operand, ColumnExpr):
        # Ray's is_null can also match NaN.
        is_not_null = expression.op.value == "is_not_null"
        return f"not {_pushdown.is_null(schema.field(expression.operand.name))}" if is_not_null else None
    if not isinstance(expression, BinaryExpr):
        return None
    operator, left, right = expression.op.value, expression.left, expression.right
    if operator in ("and", "or"):
        first, second = _condition(left, schema), _condition(right, schema)
        if first and second:
            return f"({first} {operator} {second})"
        return first or second if operator == "and" else None
    if not (isinstance(left, ColumnExpr) and isinstance(right, LiteralExpr)):
        return None
    if operator == "in" and isinstance(right.value, list):
        return _pushdown.is_in(schema.field(left.name), right.value)
    if operator in _COMPARISONS:
        return _pushdown.compare(schema.field(left.name), _COMPARISONS[operator], right.value)
    return None


class _MarbleDatasink(ray.data.Datasink):
    def __init__(self, job: ParallelWrite) -> None:
        self._job = job
        self.row_count = 0

    def get_name(self) -> str:
        return "MarbleDB"

    def write(self, blocks: Iterable[Any], ctx: Any) -> None:
        tables = (BlockAccessor.for_block(each).to_arrow() for each in blocks)
        # An empty block can lack its columns.
        self._job.write(ctx.task_idx, (each for each in tables if each.num_columns))

    def on_write_complete(self, write_result: Any) -> None:
        self.row_count = int(write_result.num_rows)
