"""Random statements return what plain DuckDB returns for the same rows, whichever rows the scans skip.

`SEED=n` selects other rows and statements, and `QUERY_COUNT=n` the number of queries, of which the layout `small` runs a
quarter. The tests of one layout share their tables and change them, so repeat a failure with all of them, as in
`-k ordinary`.
"""

import contextlib
import math
import os
import random
from collections import Counter

import duckdb
import marbledb
import pyarrow as pa
import pytest
from differential_data import History
from differential_statements import Generator, Statement
from rig import placement
from rig.client import act, read_system
from rig.cluster import Cluster
from rig.processes import wait_until

pytestmark = pytest.mark.filterwarnings("ignore:Arrow output on a DB-API result")

SEED = int(os.environ.get("SEED", "1"))
QUERY_COUNT = int(os.environ.get("QUERY_COUNT", "200"))
ZONES = ["UTC", "America/New_York", "Europe/Berlin", "Australia/Lord_Howe", "America/Sao_Paulo", "Asia/Kolkata"]
#: The optimizations by which DuckDB avoids evaluating a condition on every row.
SKIPPING = "filter_pushdown,statistics_propagation,join_filter_pushdown,top_n,row_group_pruner"
REFERENCE_SETTINGS = {
    "threads": 1,
    "autoinstall_known_extensions": False,
    # DuckDB 2.0.1 can ignore an IN list on a key column when it looks up the keys of a join in its index.
    "index_scan_max_count": 0,
    "index_scan_percentage": 0,
}
#: What DuckDB raises for a statement that is invalid, or invalid for some value.
REJECTED = (duckdb.DataError, duckdb.ProgrammingError, duckdb.NotSupportedError)


def values_of(column):
    """Python's types lack infinite times and nanoseconds. Which zero or NaN represents a group is unspecified."""
    if pa.types.is_temporal(column.type):
        return column.cast(pa.int32() if column.type.bit_width == 32 else pa.int64()).to_pylist()
    if pa.types.is_floating(column.type):
        return [each if each is None else "NaN" if math.isnan(each) else each + 0.0 for each in column.to_pylist()]
    return column.to_pylist()


def rows_of(result, is_ordered):
    rows = list(zip(*map(values_of, result.columns), strict=True))
    return rows if is_ordered else sorted(rows, key=repr)


def are_same(found, expected, statement):
    """Only the aggregates that round may differ, by the order in which they add."""
    if found == expected:
        return True
    if not any(name in statement.text for name in ("avg(", "stddev(", "var_pop(")) or len(found) != len(expected):
        return False
    return all(
        a == b or isinstance(a, float) and isinstance(b, float) and math.isclose(a, b, abs_tol=1e-9)
        for ours, theirs in zip(found, expected, strict=True)
        for a, b in zip(ours, theirs, strict=True)
    )


def difference(found, expected):
    missing, extra = (list((Counter(a) - Counter(b)).elements()) for a, b in ((expected, found), (found, expected)))
    if not missing and not extra:
        return f"another order: {found[:10]} instead of {expected[:10]}"
    return f"{len(missing)} of {len(expected)} rows are missing: {missing[:5]}\n{len(extra)} are extra: {extra[:5]}"


class Twins:
    """A session on a node, and a DuckDB database with the same tables."""

    def __init__(self, layout, cluster, db, reference):
        self.layout, self.cluster, self.db, self.reference = layout, cluster, db, reference
        #: Runs a statement on the node, in the open transaction if there is one.
        self.ours = db.sql
        self.tables = {}
        self.query_count = QUERY_COUNT // 4 if layout == "small" else QUERY_COUNT
        self.set_zone("UTC")

    def run(self, text):
        self.reference.execute(text)
        self.ours(text)

    def set_zone(self, zone):
        self.zone = zone
        self.run(f"set TimeZone = '{zone}'")

    def compact(self, names):
        """Moves all rows of the tables to files, on every node."""
        is_distributed = len(self.cluster.nodes) > 1
        if is_distributed:
            placement.wait_placed(self.cluster.nodes[-1])
        for name in names:
            act(self.cluster.nodes[-1], "compact", {"table": name})
        row_count = sum(self.reference.execute(f"select count(*) from {each}").fetchone()[0] for each in names)

        def are_in_files():
            files = [each for node in self.cluster.nodes for each in read_system(node, "sstables").to_pylist()]
            return sum(each["live_rows"] for each in files if each["table"] in names) >= row_count * (3 if is_distributed else 1)

        wait_until(are_in_files, 120, "the rows are in table files")

    def wait_for_second_run(self, name):
        def runs():
            return {each["run"] for each in read_system(self.cluster.nodes[0], "sstables").to_pylist() if each["table"] == name}

        wait_until(lambda: len(runs()) > 1, 120, f"{name} has two runs")

    def expire(self, name, condition):
        self.reference.execute(f"delete from {name} where {condition}")
        count = f"select count(*) from {name}"
        (remaining,) = self.reference.execute(count).fetchone()
        wait_until(lambda: self.ours(count)[0][0].as_py() <= remaining, 120, f"the old rows of {name} expire")

    def expected(self, statement):
        """DuckDB's rows, or None if it rejects the statement."""
        try:
            result = self.reference.execute(statement.text, statement.parameters).to_arrow_table()
        except REJECTED:
            return None
        return rows_of(result, statement.is_ordered)

    def expected_without_skipping(self, statement):
        self.reference.execute(f"set disabled_optimizers = '{SKIPPING}'")
        try:
            return self.expected(statement)
        finally:
            self.reference.execute("reset disabled_optimizers")

    def report(self, statement, problem):
        return f"SEED={SEED} QUERY_COUNT={QUERY_COUNT}, in the time zone {self.zone}:\n{statement}\n{problem}"

    def mismatch(self, statement, expected):
        """A report if the node's result is wrong.

        DuckDB's own statistics can spare it a cast that fails, and in rare cases change its result. The node may then
        also do what DuckDB does without them.
        """
        try:
            found = rows_of(self.ours(statement.text, statement.parameters), statement.is_ordered)
        except marbledb.Error as error:
            is_excused = isinstance(error, marbledb.DataError | marbledb.ProgrammingError)
            if is_excused and self.expected_without_skipping(statement) is None:
                return None
            return self.report(statement, repr(error))
        if are_same(found, expected, statement):
            return None
        other = self.expected_without_skipping(statement)
        if other is not None and are_same(found, other, statement):
            return None
        return self.report(statement, difference(found, expected))

    def check_queries(self, generator, count, vary_zone=True):
        reports, compared = [], 0
        for number in range(count):
            if vary_zone and number % 10 == 0:
                self.set_zone(generator.pick(ZONES))
            statement = generator.query()
            if (expected := self.expected(statement)) is not None:
                compared += 1
                reports += filter(None, [self.mismatch(statement, expected)])
        if reports:
            pytest.fail(f"{len(reports)} of {count} queries differ.\n\n" + "\n\n".join(sorted(reports, key=len)[:10]), False)
        assert count < 50 or compared > count * 0.7, "DuckDB rejects too many of the generated queries"

    def check_table(self, table, cause="loading"):
        """Compares a hash of all values in each range of 16 rows, or of 1,024 in a large table."""
        size = 16 if table.row_count < 10_000 else 1024
        groups = f"select id // {size}, count(*), sum(hash({table.names}) % 1000003) from {table.name} group by all"
        statement = Statement(groups, [])
        if report := self.mismatch(statement, self.expected(statement)):
            pytest.fail(f"{report}\nafter: {cause}", False)

    def check_change(self, generator, table):
        statement, condition = generator.change(table)
        # A change that only one side makes would spoil all later comparisons.
        matches = self.expected(condition)
        if matches is None or matches != self.expected_without_skipping(condition):
            return
        if (count := self.expected(statement)) is None:
            return
        try:
            found = rows_of(self.ours(statement.text, statement.parameters), False)
        except marbledb.Error as error:
            pytest.fail(self.report(statement, repr(error)), False)
        if found != count:
            pytest.fail(self.report(statement, f"changed {found} rows instead of {count}"), False)
        self.check_table(table, statement)

    def generator(self, purpose):
        return Generator(random.Random(f"{SEED} {self.layout} {purpose}"), self.tables, self.reference)

    @property
    def changeable(self):
        """New rows of `expiring` would expire at an unknown time."""
        return [each for each in self.tables.values() if each.name != "expiring"]


@pytest.fixture(
    scope="module",
    params=["small", pytest.param("ordinary", marks=pytest.mark.slow), pytest.param("distributed", marks=pytest.mark.slow)],
)
def twins(request, tmp_path_factory):
    """Small or large tables on one node, or partitioned tables through a node that lacks two fifths of their shards."""
    is_distributed = request.param == "distributed"
    with contextlib.ExitStack() as stack:
        if is_distributed:
            cluster = request.getfixturevalue("distributed_cluster")
        else:
            cluster = stack.enter_context(Cluster(tmp_path_factory.mktemp(request.param), size=1))
        db = stack.enter_context(marbledb.connect(cluster.nodes[-1].endpoint, timeout=120))
        reference = stack.enter_context(duckdb.connect(config=REFERENCE_SETTINGS))
        made = Twins(request.param, cluster, db, reference)
        history = History(made, f"{SEED} {request.param}", is_distributed, is_small=request.param == "small")
        history.write()
        made.tables = history.tables
        yield made


def test_the_tables_have_the_same_rows(twins):
    for table in twins.tables.values():
        twins.check_table(table)


def test_queries_return_the_same_rows(twins):
    twins.check_queries(twins.generator("queries"), twins.query_count)


def test_changes_leave_the_same_rows(twins):
    generator = twins.generator("changes")
    for _ in range(max(1, twins.query_count // 15)):
        twins.set_zone(generator.pick(ZONES))
        twins.check_change(generator, generator.pick(twins.changeable))
    twins.check_queries(generator, twins.query_count // 10)


def test_a_transaction_reads_its_own_writes(twins):
    generator = twins.generator("transactions")

    def change_and_read(transaction):
        twins.ours = transaction.sql
        try:
            for table in generator.favourites:
                for _ in range(3):
                    twins.check_change(generator, table)
            twins.check_queries(generator, min(25, twins.query_count // 5), vary_zone=False)
        finally:
            twins.ours = twins.db.sql

    for _ in range(max(1, twins.query_count // 100)):
        twins.set_zone(generator.pick(ZONES))
        generator.favourites = generator.chance.sample(twins.changeable, 2)
        twins.db.transact(change_and_read, isolation=generator.pick(("snapshot", "serializable")))
        for table in generator.favourites:
            twins.check_table(table, "commit")
