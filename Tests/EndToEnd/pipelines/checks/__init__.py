"""The property: every output is right, or MarbleDB reports that it is not, and the advised repair makes it right."""

from random import Random

from . import failures, tables, views, windows


def check(pipeline, random):
    """Leaves the pipeline running, repaired and up to date."""
    pipeline.record.log("check")
    pipeline.deployment.restart_killed()
    windows.close_due_windows(pipeline)
    for table in pipeline.design.tables:
        tables.await_table(pipeline, table)
    failures.check_reports(pipeline)
    failures.repair(pipeline, Random(random.random()))
    if random.random() < 0.3:
        views.await_background_refreshes(pipeline)
    windows.prepare(pipeline)
    tables.await_expiry(pipeline)
    for view in pipeline.design.views:
        views.check_view(pipeline, view)
    for view in pipeline.design.window_views:
        windows.check_view(pipeline, view)
    _check_consumers(pipeline)
    # This fails if a node has crashed, which the clients of five nodes would not notice.
    pipeline.deployment.restart_killed()
    for table in pipeline.design.tables:
        table.changes.clear()
    pipeline.oracle.retyped.clear()
    pipeline.record.log("all outputs are right")


def _check_consumers(pipeline):
    for consumer in pipeline.consumers:
        consumer.start()
    for consumer in pipeline.consumers:
        consumer.finish()
        consumer.verify()
        consumer.disruptions.clear()
