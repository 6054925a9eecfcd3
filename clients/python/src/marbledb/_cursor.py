"""The cursor of PEP 249."""

import datetime
import itertools
from collections.abc import Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, Any, Self

import pyarrow as pa

from ._parameters import many_rows, one_row
from ._statements import Result, Statement
from .errors import InterfaceError, ProgrammingError

if TYPE_CHECKING:
    from ._connection import Connection

Row = tuple[Any, ...]
#: Name, Arrow type, display size, internal size, precision, scale, and whether the column is nullable.
Column = tuple[str, pa.DataType, None, None, int | None, int | None, bool]

_CONVERTED_ROWS = 4096


class Cursor:
    """Runs statements in the connection's transaction. Holds a result as Arrow data, and converts rows on demand."""

    def __init__(self, connection: "Connection") -> None:
        self.connection = connection
        #: The default number of rows for `fetchmany`.
        self.arraysize = 1
        self._is_closed = False
        self._show(Result(None, -1))

    def _show(self, result: Result) -> None:
        #: The number of rows that the last statement returned or changed.
        self.rowcount = result.row_count
        self._table = result.rows
        self._position = 0
        self._rows: Iterator[Row] = iter(()) if result.rows is None else _rows_of(result.rows)

    @property
    def description(self) -> list[Column] | None:
        """The columns of the result; None if the statement returns no rows."""
        if self._table is None:
            return None
        return [
            (
                each.name,
                each.type,
                None,
                None,
                getattr(each.type, "precision", None),
                getattr(each.type, "scale", None),
                each.nullable,
            )
            for each in self._table.schema
        ]

    def execute(self, operation: str, parameters: Sequence[Any] | None = None) -> Self:
        """Runs one statement, with a value for each `?` or `$1`, `$2`, …."""
        self._clear()
        self._show(self.connection._implicit.run(Statement(operation, one_row(parameters))))
        return self

    def executemany(self, operation: str, seq_of_parameters: Iterable[Sequence[Any]]) -> Self:
        """Runs a change atomically for all rows of parameters, which can also be an Arrow table or a data frame."""
        self._clear()
        rows = many_rows(seq_of_parameters)
        statement = Statement(operation, rows, is_many=True)
        self._show(self.connection._implicit.run(statement) if rows.num_rows else Result(None, 0))
        return self

    def fetchone(self) -> Row | None:
        rows = self.fetchmany(1)
        return rows[0] if rows else None

    def fetchmany(self, size: int | None = None) -> list[Row]:
        self._result()
        rows = list(itertools.islice(self._rows, self.arraysize if size is None else size))
        self._position += len(rows)
        return rows

    def fetchall(self) -> list[Row]:
        return self.fetchmany(self._result().num_rows)

    def fetch_arrow_table(self) -> pa.Table:
        """The remaining rows, without conversion."""
        rest = self._result().slice(self._position)
        self._position += rest.num_rows
        self._rows = iter(())
        return rest

    def _result(self) -> pa.Table:
        self._check_open()
        if self._table is None:
            raise ProgrammingError("there are no rows to fetch; execute a query first")
        return self._table

    def _clear(self) -> None:
        self._check_open()
        self._show(Result(None, -1))

    def _check_open(self) -> None:
        self.connection._cluster.check_open()
        if self._is_closed:
            raise InterfaceError("the cursor is closed")

    def setinputsizes(self, sizes: object) -> None:
        """Has no effect, as PEP 249 permits."""

    def setoutputsize(self, size: int, column: int | None = None) -> None:
        """Has no effect, as PEP 249 permits."""

    def close(self) -> None:
        self._is_closed = True
        self._show(Result(None, self.rowcount))

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Row:
        if (row := self.fetchone()) is None:
            raise StopIteration
        return row

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def _rows_of(table: pa.Table) -> Iterator[Row]:
    return itertools.chain.from_iterable(
        zip(*map(_values_of, batch.columns), strict=True) for batch in table.to_batches(_CONVERTED_ROWS)
    )


def _values_of(column: pa.Array) -> list[Any]:
    values: list[Any] = column.to_pylist()
    if not pa.types.is_interval(column.type):
        return values
    # A timedelta can't represent months.
    return [
        each if each is None or each.months else datetime.timedelta(each.days, microseconds=each.nanoseconds // 1000)
        for each in values
    ]
