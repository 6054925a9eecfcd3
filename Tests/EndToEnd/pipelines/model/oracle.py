"""Computes each relation with plain DuckDB, from the acknowledged writes."""

import contextlib
import itertools
from collections import defaultdict

import duckdb
import pyarrow as pa

from .rows import in_utc, subtract
from .times import HOUR


class Oracle:
    def __init__(self, now):
        self.now = now
        #: The rollups whose source, a view, can have changed its types since the last check.
        self.retyped = set()
        self._database = duckdb.connect(config={"threads": 1})
        self._fixed_buckets = defaultdict(dict)
        #: By query, time zone and the contents of the sources. Checks repeat most queries on the same rows.
        self._results = {}

    def rows(self, relation):
        """The rows once all that is due has expired."""
        return [in_utc(each) for each in self._evaluate(relation, expires=True).to_pylist()]

    def history(self, relation):
        """The rows if nothing had expired."""
        return [in_utc(each) for each in self._evaluate(relation, expires=False).to_pylist()]

    def windows(self, view):
        """The rows of a `WindowView`, including its open windows. Final results outlive their rows."""
        source = self._evaluate(view.table, expires=not view.is_final)
        result = self._query(view.query(is_plain=True), "UTC", {view.table.name: source})
        return [in_utc(each) for each in result.to_pylist()]

    def fails(self, view, expires):
        """Whether a bad row makes the query of the view or of an upstream view fail."""
        try:
            self._evaluate(view, expires)
        except duckdb.ConversionException:
            return True
        return False

    def late_changes(self, rollup, includes_hidden=False):
        """By bucket, the changes since the last check that were late for this rollup, or for one that it reads.

        A punctual removal is *hidden* if it empties a bucket of a retyped rollup, which can't tell it from a cleanup.
        """
        changes = [each for table in rollup.tables for each in table.changes]
        starts = [each.row["taken"] for each in changes]
        places = set()
        for view in rollup.upstream_views:
            if view.is_rollup:
                limits = self.buckets(view, [each.arrival - view.shape.freeze_hours * HOUR for each in changes])
                starts = self.buckets(view, starts)
                places |= {place for place, limit in enumerate(limits) if starts[place] < limit}
                if includes_hidden and view in self.retyped:
                    places |= self._hidden_places(view, changes, starts, places)
        late = {}
        for place in sorted(places):
            late.setdefault(starts[place], []).append(changes[place])
        return late

    def _hidden_places(self, rollup, changes, starts, late_places):
        """The places of the removals from frozen buckets that have no punctual row left."""
        (limit,) = self.buckets(rollup, [self.now - rollup.shape.freeze_hours * HOUR])
        additions = [changes[place] for place in late_places if not changes[place].is_removal]
        filled = {row["start"] for row in self.ignoring(rollup, additions)}
        return {place for place, start in enumerate(starts) if changes[place].is_removal and start < limit and start not in filled}

    def outliving(self, rollup, changes):
        """Yields the rollup's rows for each subset of the changes that it could have ignored."""
        for count in range(len(changes), 0, -1):
            for ignored in itertools.combinations(changes, count):
                with contextlib.suppress(duckdb.ConversionException):
                    yield self.ignoring(rollup, ignored)

    def ignoring(self, rollup, changes):
        """The rollup's rows if it had ignored some changes."""
        return [in_utc(each) for each in self._evaluate(rollup, False, changes).to_pylist()]

    def fix_bucket(self, rollup, start, rows):
        """Accepts a bucket that has ignored late changes, and cannot be recomputed. It must not change again."""
        self._fixed_buckets[rollup][start] = rows

    def buckets(self, view, times):
        """The start of each time's bucket."""
        source = pa.table({"taken": pa.array(times, pa.timestamp("us", "UTC"))})
        result = self._query(f"select {view.bucket.format('taken')} as start from times", view.zone, {"times": source})
        return [in_utc(each)["start"] for each in result.to_pylist()]

    def _evaluate(self, relation, expires, ignored=()):
        if relation.kind == "table":
            own = [each for each in ignored if each in relation.changes]
            rows = relation.rows + [each.row for each in own if each.is_removal]
            rows = subtract(rows, [each.row for each in own if not each.is_removal])
            return relation.arrow(relation.live_rows(self.now) if expires else rows)
        expires = expires and not relation.is_rollup
        sources = {each.name: self._evaluate(each, expires, ignored) for each in relation.sources}
        result = self._query(relation.query(), relation.zone, sources)
        if fixed := self._fixed_buckets[relation]:
            others = [row for row in map(in_utc, result.to_pylist()) if row["start"] not in fixed]
            return pa.Table.from_pylist(sum(fixed.values(), others), result.schema)
        return result

    def _query(self, query, zone, sources):
        query = query.replace("now()", f"timestamptz '{self.now}'")
        key = (query, zone, *((name, _serialized(rows)) for name, rows in sources.items()))
        if key not in self._results:
            self._results[key] = self._run(query, zone, sources)
        return self._results[key]

    def _run(self, query, zone, sources):
        for name, rows in sources.items():
            self._database.register(name, rows)
        self._database.execute(f"set TimeZone = '{zone}'")
        # An error in a streamed result would arrive as Arrow's OSError.
        self._database.execute(f"create or replace table result as {query}")
        return pa.table(self._database.table("result"))


def _serialized(rows):
    stream = pa.BufferOutputStream()
    with pa.ipc.new_stream(stream, rows.schema) as writer:
        writer.write_table(rows)
    return stream.getvalue().to_pybytes()
