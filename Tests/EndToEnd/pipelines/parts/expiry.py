"""Makes the leader look for expired rows.

The leader schedules that search by its monotonic clock, which a run does not advance. It also searches as soon as a
table's retention has changed, so each request lengthens the periods by a millisecond.
"""

import itertools

from ..record import eventually, require


class Expiry:
    def __init__(self, pipeline):
        self._pipeline = pipeline
        self._milliseconds = itertools.count(1)
        pipeline.sql.query("create table canary (taken timestamptz) with (retention = '1 hour', retention_column = 'taken')")

    def search(self):
        """Returns after the search. Expiry may wait for a view, so a table without views shows when it has happened."""
        sql = self._pipeline.sql
        tables = [each for each in self._pipeline.design.tables if each.live_rows(self._pipeline.now) != each.rows]
        if not tables:
            return
        for table in tables:
            self._request(table.name, table.retention_hours)
        sql.query("insert into canary values ('2000-01-01')")
        self._request("canary", 1)
        eventually(lambda: sql.query("select * from canary"), "a table without views keeps the expired rows")

    def _request(self, name, hours):
        error = self._pipeline.sql.error(f"alter table {name} set (retention = '{hours} hours {next(self._milliseconds)} ms')")
        require(not error, f"table {name} has lost its retention, or refuses a longer one: {error}")
