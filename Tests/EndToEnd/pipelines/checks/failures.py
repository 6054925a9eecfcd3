"""A view fails only if its query does. Its readers then learn of the failure, and the error identifies the row."""

from ..record import lasting
from .tables import await_table


def check_reports(pipeline):
    expect = pipeline.record.expect
    for view in pipeline.design.views:
        if not any(table.bad_rows for table in view.tables):
            continue
        error = pipeline.sql.error(f"refresh materialized view {view.name}")
        if not pipeline.oracle.fails(view, expires=False):
            expect(not error, f"view {view.name} fails although its query succeeds: {error}")
            continue
        pipeline.record.reach("failed view")
        if error:
            pipeline.record.log(f"{view.name}: {error}")
            _check_message(pipeline, view, str(error))
            _check_readers(pipeline, view)
        elif not any(each.is_rollup and pipeline.oracle.late_changes(each) for each in view.upstream_views):
            expect(not pipeline.oracle.fails(view, expires=True), f"view {view.name} refreshes although its query fails")


def _check_message(pipeline, view, message):
    table = view.sources[0]
    if view.sources == view.tables == [table] and table.has_key:
        has_key = any(str(row["id"]) in message for row in table.bad_rows)
        is_helpful = has_key and table.name in message and "TRY" in message
        pipeline.record.expect(is_helpful, f"the error of {view.name} lacks the table, the key or TRY: {message}")


def _check_readers(pipeline, view):
    sql = pipeline.sql

    def uninformed():
        is_warned = sql.error(f"select * from {view.name}") or sql.warnings
        silent = [each.label for each in pipeline.consumers if each.relation is view and not each.reports_failure()]
        silent += ["a query"] * (not is_warned)
        # The view recovers by itself if its bad row expires.
        return silent and sql.error(f"refresh materialized view {view.name}") and silent

    # The refreshing node commits its report of the failure separately.
    silent = lasting(uninformed)
    pipeline.record.expect(not silent, f"view {view.name} has failed, but these do not show it: {silent}")


def repair(pipeline, random):
    """Applies one of the remedies to each table with bad rows: TRY_CAST in the views, an update, or a delete."""
    for table in pipeline.design.tables:
        if not table.bad_rows:
            continue
        remedy = random.choice(["replacement", "update", "delete", "delete"])
        if remedy == "replacement":
            _replace_failed_views(pipeline, table)
            continue
        for row in table.bad_rows:
            if remedy == "update" and not table.is_append_only and not table.is_due(row["taken"], pipeline.now):
                pipeline.record.reach("repair by update")
                pipeline.writer.update(table, row, row | {"amount": "7"})
            else:
                pipeline.record.reach("repair by delete")
                pipeline.writer.delete(table, row)
        await_table(pipeline, table)


def _replace_failed_views(pipeline, table):
    for view in pipeline.design.readers(table):
        is_failing = [pipeline.oracle.fails(each, expires=False) for each in view.upstream_views]
        if any(is_failing) and not any(is_failing[:-1]):
            pipeline.record.reach("repair by replacement")
            pipeline.disrupt(view, "rewrite")
            view.cast = "try_cast"
            pipeline.sql.run(view.definition("create or replace"), view.zone)
    table.tolerated |= {row["id"] for row in table.bad_rows}
