"""The version of the DuckDB in Python. For the tests that use this module, `Scripts/test.sh` selects that of the nodes."""

import duckdb

IS_DUCKDB_1: bool = duckdb.__version__.startswith("1.")


def has_types(sql: str) -> bool:
    """Whether DuckDB has all the types that some SQL names."""
    return not (IS_DUCKDB_1 and "timestamptz_ns" in sql)
