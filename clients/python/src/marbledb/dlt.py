"""Adapts dlt's destination `sqlalchemy` to MarbleDB. Importing this module is sufficient."""

from typing import Any

from dlt.destinations.impl.sqlalchemy.dialect import DialectCapabilities, register_dialect_capabilities

from .errors import Error, TableNotFoundError


class MarbleCapabilities(DialectCapabilities):
    """dlt would otherwise know no SQL dialect for the queries of a dataset, and classify errors by their messages."""

    @property
    def sqlglot_dialect(self) -> str:
        return "duckdb"

    def adjust_capabilities(self, caps: Any, dialect: Any) -> None:
        caps.supports_ddl_transactions = False

    def is_undefined_relation(self, e: Exception) -> bool | None:
        cause = getattr(e, "orig", e)
        return isinstance(cause, TableNotFoundError) or isinstance(cause, Error) and cause.reason == "object_not_found"


register_dialect_capabilities("marbledb", MarbleCapabilities)
