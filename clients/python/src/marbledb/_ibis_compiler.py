"""Ibis's DuckDB compiler, without the places where it rounds."""

from typing import Any

import sqlglot
from ibis.backends.sql.compilers.duckdb import DuckDBCompiler
from ibis.backends.sql.datatypes import DuckDBType

from ._arithmetic import PRECISION, SCALE, floor_division


class _Types(DuckDBType):
    @classmethod
    def _from_ibis_Decimal(cls, dtype: Any) -> Any:
        """A plain decimal has the type that Ibis gives it in Arrow, instead of (18, 3)."""
        if dtype.precision is None:
            dtype = dtype.copy(precision=PRECISION, scale=SCALE if dtype.scale is None else dtype.scale)
        return super()._from_ibis_Decimal(dtype)


class Compiler(DuckDBCompiler):
    type_mapper = _Types

    def visit_FloorDivide(self, op: Any, *, left: Any, right: Any) -> Any:
        types = op.left.dtype, op.right.dtype
        if not all(each.is_integer() or each.is_decimal() for each in types):
            return super().visit_FloorDivide(op, left=left, right=right)
        template = floor_division("$a", "$b", has_decimals=any(each.is_decimal() for each in types))
        quotient = sqlglot.exp.replace_placeholders(sqlglot.parse_one(template, read="duckdb"), a=left, b=right)
        return self.cast(quotient, op.dtype)

    def visit_NonNullLiteral(self, op: Any, *, value: Any, dtype: Any) -> Any:
        if dtype.is_decimal() and value.is_finite():
            # With an exponent, DuckDB would read a double.
            text = f"{value:f}"
            if dtype.scale is None:
                dtype = dtype.copy(precision=PRECISION, scale=len(text.partition(".")[2]))
            return self.cast(text, dtype)
        return super().visit_NonNullLiteral(op, value=value, dtype=dtype)
