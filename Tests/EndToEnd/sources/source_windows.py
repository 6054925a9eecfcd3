"""A view of final windows over a source's target, whose columns are `id` and `taken`. Times are seconds since 1970."""

import time
from collections import Counter
from datetime import UTC, datetime

from rig.processes import wait_until

#: A multiple of every window's size.
START = 1_700_000_400
FAR_FUTURE = 4_070_908_800
DELAY = 5
WATERMARK = f"watermark for taken as taken - interval '{DELAY}' second"
#: These options let the clock close a window within seconds.
IDLE = "watermark_column = 'taken', watermark_delay = '500 ms', idle_after = '100 ms'"


def stamp(seconds):
    return datetime.fromtimestamp(seconds, UTC).isoformat()


class Windows:
    """Creates the view. `sql` runs a statement, and the table must have a watermark."""

    def __init__(self, sql, table, size=10):
        self.sql, self.table, self.size, self.view = sql, table, size, f"{table}_final"
        sql(
            f"create materialized view {self.view} as select window_start, count(*) as n "
            f"from tumble({table}, taken, interval '{size}' second) group by window_start emit on window close"
        )

    def report(self, column):
        ((value,),) = self.sql(f"""select {column} from marble.watermarks where "table" = '{self.table}'""")
        return value

    @property
    def watermark(self):
        return self.report("coalesce(epoch(watermark), 0)")

    def wait_watermark(self, seconds):
        try:
            wait_until(lambda: self.watermark >= seconds, 60, f"the watermark reaches {stamp(seconds)}")
        except TimeoutError as error:
            raise TimeoutError(f"{error}; it is {stamp(self.watermark)}, held by {self.report('held_by')}") from None

    def check(self, times, until, may_report=False):
        """The watermark reaches `until`, no row is late, and each window that has ended by then counts all its rows."""
        self.wait_watermark(until)
        self.sql(f"refresh materialized view {self.view}")
        found = self.sql(f"select epoch(window_start), n from {self.view} where epoch(window_start) <= {until - self.size}")
        starts = (each // self.size * self.size for each in times)
        expected = Counter(each for each in starts if each + self.size <= until)
        assert sorted(found) == sorted(expected.items()), (found, expected)
        late = self.sql(f"select ignored_changes, late_from from marble.materialized_views where view = '{self.view}'")
        assert may_report or late == [(0, None)], late

    def outlast_idleness(self):
        """Returns once the clock has closed the current window of a new table without a source."""
        now, name = time.time(), f"{self.table}_idle"
        self.sql(f"create table {name} (id int, taken timestamptz) with ({IDLE})")
        control = Windows(self.sql, name, self.size)
        self.sql(f"insert into {name} values (0, '{stamp(START)}')")
        control.wait_watermark(now + self.size)
        self.sql(f"drop materialized view {control.view}")
        self.sql(f"drop table {name}")
