"""A rollup's bucket may differ from its query only if it reports late rows, or outlives rows that were removed late."""

from collections import Counter
from datetime import timedelta

from ..model.rows import difference, subtract
from ..model.shapes import DAILY_BUCKETS
from ..record import require


def repair_late_buckets(pipeline, rollup):
    oracle = pipeline.oracle
    if late := oracle.late_changes(rollup):
        pipeline.record.reach("late rows")
    found, wrong = _compare(pipeline, rollup)
    if not wrong:
        return
    (report,) = pipeline.sql.query(f"select late_from, late_to from marble.materialized_views where view = '{rollup.name}'")
    start, end = report.values()
    # The bucket of a repeated hour starts after its first rows.
    bounds = oracle.buckets(rollup, [start, end - timedelta(microseconds=1)]) if start else []
    reported = [bucket for bucket in wrong if bounds and bounds[0] <= bucket <= bounds[1]]
    # A rollup must report the hidden removals that it misses. The rollups behind it get the repair as a late change.
    for bucket, changes in oracle.late_changes(rollup, includes_hidden=True).items():
        if bucket in reported or rollup not in oracle.retyped:
            late[bucket] = changes
    for bucket in wrong:
        rows = _in_bucket(found, bucket)
        problem = f"rollup {rollup.name} {difference(rows, _in_bucket(oracle.rows(rollup), bucket))}"
        require(bucket in late, f"although no change was late, {problem}")
        if bucket in reported:
            require(_is_within_late_changes(oracle, rollup, bucket, rows, late[bucket]), f"beyond its late changes, {problem}")
        else:
            # The rows that a copy has omitted never reached the table, so their source has reported them instead.
            omitted = set().union(*(table.omitted for table in rollup.tables))
            results = oracle.outliving(rollup, [each for each in late[bucket] if each.is_removal or each.row["id"] in omitted])
            outlives = any(not difference(rows, _in_bucket(each, bucket)) for each in results)
            require(outlives, f"outside the reported late rows ({start} to {end}), {problem}")

    has_skipped = False
    if reported:
        _recompute(pipeline, rollup, start, end)
        has_skipped = any("skipped the oldest buckets" in each for each in pipeline.sql.notices + pipeline.sql.warnings)
        wrong = [bucket for bucket in _compare(pipeline, rollup)[1] if bucket in wrong]
    for bucket in wrong:
        if _may_have_lost_rows(pipeline, rollup, bucket):
            require(has_skipped or bucket not in reported, f"recomputing {rollup.name} skips {bucket} without a notice")
            pipeline.record.log(f"retention prevents the repair of {rollup.name} at {bucket}")
            oracle.fix_bucket(rollup, bucket, _in_bucket(found, bucket))
        elif bucket not in reported:
            _recompute(pipeline, rollup, bucket, bucket + timedelta(seconds=1))


def _is_within_late_changes(oracle, rollup, bucket, rows, changes):
    """Whether each site's count is between the result without the late additions, and that without the late removals."""

    def counts(some):
        return sum((Counter({row["site"]: row["n"]}) for row in _in_bucket(some, bucket)), Counter())

    lowest = counts(oracle.ignoring(rollup, [each for each in changes if not each.is_removal]))
    # A union of a table with itself has each row twice.
    highest = counts(oracle.rows(rollup)) + Counter(each.row["site"] for each in changes if each.is_removal for _ in range(2))
    return lowest <= counts(rows) <= highest


def _in_bucket(rows, bucket):
    return [row for row in rows if row["start"] == bucket]


def _may_have_lost_rows(pipeline, rollup, bucket):
    if rollup.bucket in DAILY_BUCKETS and rollup.sources[0].kind != "table":
        # The manual's tolerance is 4% of the minimum period.
        bucket -= timedelta(hours=25 + rollup.shape.freeze_hours) / 25
    return rollup.sources[0].kind != "buckets" and any(table.is_due(bucket, pipeline.now) for table in rollup.tables)


def _compare(pipeline, rollup):
    """Returns the rollup's rows, and the buckets in which they are wrong."""
    found = pipeline.sql.query(f"select * from {rollup.name}")
    expected = pipeline.oracle.rows(rollup)
    return found, sorted({row["start"] for row in subtract(found, expected) + subtract(expected, found)})


def _recompute(pipeline, rollup, start, end):
    statement = f"refresh materialized view {rollup.name} from '{start}' to '{end}'"
    pipeline.record.log(statement)
    pipeline.disrupt(rollup, "recomputation")
    if error := pipeline.sql.error(statement):
        pipeline.record.log(error)
        require("FORCE" in str(error), f"a range of {rollup.name} cannot be recomputed: {error}")
        pipeline.sql.run(f"{statement} force")
