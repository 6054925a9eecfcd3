"""SQLAlchemy's dialect test suite."""

import itertools
import re

import pytest
import sqlalchemy as sa
from sqlalchemy.testing.suite import *  # noqa: F403


@sa.event.listens_for(sa.Column, "after_parent_attach")
def number_rows(column, table):
    """Many tests of other features rely on generated keys, which MarbleDB lacks; the client generates them instead."""
    if column.primary_key and isinstance(column.type, sa.Integer) and column.default is None and column.autoincrement:
        numbers = itertools.count(1)
        sa.ColumnDefault(lambda: next(numbers))._set_parent_with_dispatch(column)


@sa.event.listens_for(sa.Table, "before_create")
def omit_foreign_keys(table, connection, **kw):
    """The tables of many other tests have foreign keys, whatever the requirements are."""
    for constraint in table.constraints:
        if isinstance(constraint, sa.ForeignKeyConstraint):
            constraint.ddl_if(callable_=lambda *_, **__: False)


#: The tests that no requirement rules out, by limit of the server.
EXCLUDED = {
    "no sequences or generated keys": "test_autoclose_on_insert_implicit_returning|test_insert_from_select_autoinc",
    "the length of a string type isn't stored": "test_string_length_reflection|test_reflect_table_temp_table",
    "DuckDB reads a JSON number as a double": r"test_(index|path)_typed_(access|comparison)\[_decimal1",
    "DuckDB divides decimals as doubles": r"test_truediv_divisor\[numeric_many_decimals",
}


@pytest.fixture(autouse=True)
def exclude(request):
    for limit, pattern in EXCLUDED.items():
        if re.match(pattern, request.node.name):
            pytest.skip(limit)
