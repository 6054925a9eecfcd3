"""Printing a parsed statement preserves its meaning."""

from pathlib import Path

import printed_sql
import pytest


@pytest.mark.parametrize("name", ["row_changes", "row_change_syntax", "unique_conflicts"])
def test_duckdb_runs_a_printed_change_like_the_original(name):
    count, difference = printed_sql.compare(Path(__file__).with_name(f"{name}.test"))
    assert difference is None
    assert count > 0
