"""A table has exactly its acknowledged rows, until they expire."""

import psycopg

from ..model.rows import difference, subtract
from ..record import eventually, require
from .views import refresh


def await_table(pipeline, table):
    """Waits for the table's source, if it has one, and compares the rows. Those that are due may have expired."""
    live = table.live_rows(pipeline.now)
    query = f"select * from {table.name}"

    def problem():
        try:
            return difference(pipeline.sql.query(query), live, optional=subtract(table.rows, live))
        except psycopg.errors.UndefinedTable:
            return "does not exist"

    if source := pipeline.inputs[table].source:
        source.catch_up()
    if table.input == "postgres":
        # The copy after a migration can follow later changes of other tables.
        eventually(problem, f"table {table.name}")
    else:
        found = problem()
        require(not found, f"table {table.name} {found}")


def await_expiry(pipeline):
    """Once no view lags or fails, all rows that are due must expire."""
    for table in pipeline.design.tables:

        def problem(table=table):
            if found := difference(pipeline.sql.query(f"select * from {table.name}"), table.live_rows(pipeline.now)):
                for view in pipeline.design.views + pipeline.design.window_views:
                    refresh(pipeline, view)
                pipeline.expiry.search()
            return found

        if table.retention_hours:
            eventually(problem, f"table {table.name}")
