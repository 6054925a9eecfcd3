"""The passage of time, which freezes buckets and expires rows."""

import psycopg

from ..checks.tables import await_table
from ..model.times import HOUR, has_clock_change
from ..parts.session import is_temporary
from .choices import pick


def advance_clock(pipeline, random):
    now = pipeline.now + random.choice([1, 4, 4, 10, 10, 32]) * HOUR
    for table, written_by in pipeline.inputs.items():
        if written_by.source and not written_by.source.command:
            pipeline.record.reach("backlog of a source")
            for change in table.changes:
                change.arrival = now
        else:
            await_table(pipeline, table)
    _note_situations(pipeline, now)
    pipeline.record.log(f"the time is {now}")
    pipeline.oracle.now = now
    pipeline.deployment.clock.set(now)

    tables = [each for each in pipeline.design.tables if each.rows != each.live_rows(now) and not each.is_append_only]
    if table := pick(random, (each for each in tables if not pipeline.inputs[each].source)):
        _delete_during_expiry(pipeline, random, table)
    else:
        pipeline.expiry.search()


def _delete_during_expiry(pipeline, random, table):
    row = pipeline.writer.draw_row(random, table)
    pipeline.writer.insert(table, [row])
    pipeline.record.reach("transaction during expiry")
    try:
        with pipeline.sql.connect() as connection, connection.transaction():
            connection.execute(f"delete from {table.name} where id = {row['id']}")
            pipeline.expiry.search()
    except psycopg.Error as error:
        # With several nodes, an election or a shard move can also abort a transaction.
        is_excused = pipeline.deployment.size > 1 and is_temporary(error)
        pipeline.record.expect(is_excused, f"expiry aborts the delete of a recent row of {table.name}: {error}")
        pipeline.writer.delete(table, row)
    else:
        table.rows = [each for each in table.rows if each != row]


def _note_situations(pipeline, now):
    appended = [each.relation for each in pipeline.design.outputs if each.kind == "appending Kafka sink"]
    for view in pipeline.design.views:
        has_failed = pipeline.oracle.fails(view, expires=False)
        if view.is_rollup and has_clock_change(view.zone, pipeline.now, now):
            pipeline.record.reach("clock change in a rollup")
        if view.is_rollup and has_failed and now - pipeline.now >= 10 * HOUR:
            pipeline.record.reach("rollup that fails for hours")
        are_new_rows_due = any(table.is_due(each.row["taken"], now) for table in view.tables for each in table.changes)
        if view in appended and view.kind == "rows" and are_new_rows_due and (has_failed or view.is_lagging):
            pipeline.record.reach("rows are due before a delivered view has them")
