"""The version of the DuckDB that tests compare with. `Scripts/test.sh` selects that of the nodes."""

import duckdb

IS_DUCKDB_1: bool = duckdb.__version__.startswith("1.")


def has_types(sql: str) -> bool:
    """Whether DuckDB has all the types that some SQL names."""
    return not (IS_DUCKDB_1 and "timestamptz_ns" in sql)
