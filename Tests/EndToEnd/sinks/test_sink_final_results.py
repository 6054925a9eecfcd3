"""An appending sink delivers each final result of a view with EMIT ON WINDOW CLOSE exactly once."""

from datetime import datetime

import pytest
from kafka_outlet import new_outlet, single_node  # noqa: F401
from rig.processes import wait_until

# The pinned seeds of the model test cover this in the quick tier.
pytestmark = pytest.mark.slow

START = 1_700_000_400
WINDOWS = {
    "tumble": "tumble($t_in, taken, interval 20 second)",
    "hop": "hop($t_in, taken, interval 10 second, interval 20 second)",
    "session": "session($t_in partition by k, taken, interval 4 second)",
}
QUERIES = {
    name: f"select window_start, window_end, k, count(*) as c, sum(n)::int as total from {call} group by all"
    for name, call in WINDOWS.items()
} | {
    "top": f"select window_start, window_end, k, id from {WINDOWS['tumble']} "
    "qualify row_number() over (partition by window_start order by n desc, id) <= 2"
}


class Results:
    """Every 100 seconds have the same pattern of rows. `$t_all` keeps the rows that expire from `$t_in`."""

    def __init__(self, out, query, layout=""):
        self.out, self.query, self.count = out, query, 0
        columns = "id int primary key, taken timestamptz, k int, n int"
        out.sql(f"create table $t_in ({columns}, watermark for taken as taken - interval '5' second) {layout}")
        out.sql(f"create table $t_all ({columns})")
        self.define("create")

    def define(self, verb, condition=""):
        query = f"from ({self.query}) {condition}"
        self.out.sql(f"{verb} materialized view $t with (refresh_interval = '30 days') as {query} emit on window close")

    def write(self):
        numbers = f"range({self.count}, {self.count + 100}) r(i) where i % 25 < 18 or i % 100 = 99"
        rows = f"select i, to_timestamp({START} + i), i % 2, i * 7 % 11 from {numbers}"
        self.out.sql(f"insert into $t_in {rows}", f"insert into $t_all {rows}")
        self.count += 100

    def deliver(self):
        self.out.sql("refresh materialized view $t")
        assert "warning" not in self.out.once("--envelope", "append")
        watermark = START + self.count - 1 - 5
        closed = f"from ({self.query.replace('$t_in', '$t_all')}) where epoch(window_end) < {watermark}"
        expected = self.out.sql(f"select * exclude (window_start, window_end), epoch(window_start) {closed}")
        found = [(*list(each.values())[2:], seconds(each["window_start"])) for each in self.out.values()]
        assert expected
        assert sorted(found) == sorted(expected)

    def builds(self):
        return self.out.sql("select builds from marble.materialized_views where view = '$t'")[0][0]

    def expire(self):
        """All rows are years old, so only the open windows keep theirs."""
        self.out.sql("alter table $t_in set (retention = '1 day', retention_column = 'taken')")
        old = f"from $t_in where epoch(taken) < {START + self.count - 50}"
        wait_until(lambda: not self.out.sql(old), 60, "the rows of closed windows have expired")


def seconds(text):
    return datetime.fromisoformat(text).timestamp()


@pytest.mark.parametrize("layout", ["", "partitioned by (id)"], ids=["plain", "partitioned"])
@pytest.mark.parametrize("kind", QUERIES)
def test_results_are_appended_once_across_expiry_and_rebuilds(out, kind, layout):
    results = Results(out, QUERIES[kind], layout)
    results.write()
    results.deliver()
    results.write()
    results.deliver()
    results.expire()
    results.deliver()

    # The view has yet to close the windows of these rows when it is rebuilt.
    builds = results.builds()
    results.write()
    out.sql("alter table $t_in alter n type bigint")
    results.deliver()
    assert results.builds() > builds

    results.write()
    results.define("create or replace", "where k >= 0")
    results.deliver()
    results.write()
    results.deliver()


@pytest.mark.parametrize("kind", QUERIES)
def test_a_late_row_and_a_truncation_append_nothing(out, kind):
    results = Results(out, QUERIES[kind])
    results.write()
    results.deliver()
    out.sql(f"insert into $t_in values (-1, to_timestamp({START + 1}), 1, 99)", "delete from $t_in where id = 2")
    results.deliver()
    out.sql("truncate $t_in")
    results.deliver()


def test_a_stopped_sink_receives_the_results_whose_rows_have_expired(out):
    results = Results(out, QUERIES["hop"])
    results.write()
    results.deliver()
    results.write()
    out.sql("refresh materialized view $t")
    results.expire()
    results.define("create or replace", "where k >= 0")
    results.write()
    results.deliver()
