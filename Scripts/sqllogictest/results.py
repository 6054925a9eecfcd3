"""Results as text. DuckDB prints the values, so they look the same whichever engine or protocol returned them."""

import functools
from dataclasses import dataclass

import duckdb
import pyarrow as pa

ESCAPES = str.maketrans({"\t": r"\t", "\n": r"\n", "\r": r"\r", "\0": r"\0"})


@dataclass(frozen=True)
class Result:
    #: For each column, I for integers, R for other numbers, and T for all other types.
    types: str
    #: The names of the columns, separated by tabs.
    names: str
    #: The values of each row, separated by tabs.
    rows: tuple[str, ...]


@functools.cache
def _printer() -> duckdb.DuckDBPyConnection:
    printer = duckdb.connect(config={"threads": 1})
    printer.execute("set timezone = 'UTC'")
    return printer


def _letter(kind: pa.DataType) -> str:
    if pa.types.is_integer(kind) or (pa.types.is_decimal(kind) and kind.scale == 0):
        return "I"
    return "R" if pa.types.is_floating(kind) or pa.types.is_decimal(kind) else "T"


def _line(values: tuple[str | None, ...]) -> str:
    return "\t".join("NULL" if each is None else each.translate(ESCAPES) or "(empty)" for each in values)


def printed(table: pa.Table, rounds_floats: bool = False) -> Result:
    """With `rounds_floats`, the order of a summation and the sign of a zero make no difference."""
    columns = [f"c{number}" for number in range(table.num_columns)]
    texts = [
        f"printf('%.9g', round({column}, 9) + 0.0)" if rounds_floats and pa.types.is_floating(kind) else f"{column}::text"
        for column, kind in zip(columns, table.schema.types, strict=True)
    ]
    # Renaming the columns of a table would discard the metadata that carries their SQL types.
    fields = [field.with_name(column) for field, column in zip(table.schema, columns, strict=True)]
    renamed = pa.Table.from_arrays(table.columns, schema=pa.schema(fields))
    rows = _printer().from_arrow(renamed).project(", ".join(texts)).fetchall() if table.num_rows else []
    return Result("".join(map(_letter, table.schema.types)), _line(table.column_names), tuple(map(_line, rows)))
