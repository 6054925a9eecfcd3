"""Adapts dlt's destination `sqlalchemy` to MarbleDB. Importing this module is sufficient."""

from typing import Any

import sqlalchemy
from dlt.destinations.impl.sqlalchemy.dialect import DialectCapabilities, register_dialect_capabilities
from dlt.destinations.impl.sqlalchemy.type_mapper import SqlalchemyTypeMapper

from .errors import Error, TableNotFoundError


class _TypeMapper(SqlalchemyTypeMapper):
    def db_type_from_decimal_type(self, column: Any, table: Any) -> Any:
        """Without hints, the column has dlt's default type, but the dialect refuses to round a value to it."""
        return sqlalchemy.Numeric(column.get("precision"), column.get("scale"))


class MarbleCapabilities(DialectCapabilities):
    """dlt would otherwise know no SQL dialect for the queries of a dataset, and classify errors by their messages."""

    @property
    def sqlglot_dialect(self) -> str:
        return "duckdb"

    def type_mapper_class(self) -> Any:
        return _TypeMapper

    def adjust_capabilities(self, caps: Any, dialect: Any) -> None:
        caps.supports_ddl_transactions = False

    def is_undefined_relation(self, e: Exception) -> bool | None:
        cause = getattr(e, "orig", e)
        return isinstance(cause, TableNotFoundError) or isinstance(cause, Error) and cause.reason == "object_not_found"


register_dialect_capabilities("marbledb", MarbleCapabilities)
