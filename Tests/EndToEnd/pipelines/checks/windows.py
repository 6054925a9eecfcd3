"""A view of windows equals its query. A final result equals its window's history, unless a change was late, and never changes."""

from random import Random

from ..model.rows import difference, subtract
from ..model.times import HOUR
from ..model.windows import DELAY, SIZE_MAX
from ..record import eventually, require
from .views import refresh


def close_due_windows(pipeline):
    """Inserts a recent row if an open window may have rows that are due, because expiry waits for the watermark.

    That happens if a check directly follows an advance of the clock.
    """
    for table in (each.table for each in pipeline.design.window_views if each.is_final):
        if table.is_due(max(row["taken"] for row in table.rows) - DELAY - SIZE_MAX, pipeline.now):
            pipeline.record.reach("idle table with open windows")
            pipeline.writer.insert(table, [pipeline.writer.draw_row(Random(str(pipeline.now)), table)])


def prepare(pipeline):
    """Lets the views close their windows, for which expiry waits."""
    for view in pipeline.design.window_views:
        if view.is_paused:
            pipeline.sql.run(f"alter materialized view {view.name} resume")
            view.is_paused = False
        if view.is_final:
            _await_watermark(pipeline, view.table)
        refresh(pipeline, view)


def check_view(pipeline, view):
    if view.is_final:
        return _check_final_results(pipeline, view)
    refresh(pipeline, view)
    problem = difference(pipeline.sql.query(f"select * from {view.name}"), pipeline.oracle.windows(view))
    require(not problem, f"view {view.name} {problem}")
    return None


def _watermark(pipeline, table):
    reports = pipeline.sql.query(f"""select watermark, held_by from marble.watermarks where "table" = '{table.name}'""")
    require(reports, f"table {table.name} has lost its watermark")
    return reports[0]


def _await_watermark(pipeline, table):
    """A source may combine a row with its deletion, so only the remaining rows must have advanced the watermark."""
    lowest = max(row["taken"] for row in table.rows) - DELAY
    if table.input in ("postgres", "kafka"):
        # PostgreSQL's bound is never ahead of the clock. Kafka's is only if this run of the source read the row under the watermark.
        lowest = min(lowest, pipeline.now - DELAY)

    def problem():
        report = _watermark(pipeline, table)
        time = report["watermark"]
        require(not time or time <= table.highest - DELAY, f"the watermark of {table.name} is ahead of its rows: {time}")
        return (not time or time < lowest) and f"has not reached {lowest}: {report}"

    eventually(problem, f"the watermark of {table.name}")


def _check_final_results(pipeline, view):
    table = view.table
    # A source's bound can advance the watermark meanwhile.
    before = _watermark(pipeline, table)["watermark"]
    refresh(pipeline, view)
    found = pipeline.sql.query(f"select * from {view.name}")
    after = _watermark(pipeline, table)["watermark"]
    problem = difference(found, view.seen, optional=found)
    require(not problem, f"final results have changed: view {view.name} {problem}")
    early = [row for row in found if not view.is_closed(row, after)]
    require(not early, f"view {view.name} has results after its watermark {after}: {early}")
    bounds = [(row["start"], row["site"]) for row in found]
    require(len(set(bounds)) == len(bounds), f"view {view.name} has a window twice: {found}")

    history = [row for row in pipeline.oracle.windows(view) if view.is_closed(row, before)]
    excuses = table.late_times | {row["taken"] for row in table.rows if row["id"] in table.omitted}

    def punctual(rows):
        return [row for row in rows if not any(view.is_affected(row, time) for time in excuses)]

    problem = difference(punctual(row for row in found if view.is_closed(row, before)), punctual(history))
    require(not problem, f"although no change was late, view {view.name} {problem}")
    _check_report(pipeline, view)
    view.seen, view.watermark = found, before
    if history:
        pipeline.record.reach("final results")
    if any(table.is_due(row["start"], pipeline.now) for row in history):
        pipeline.record.reach("final results of expired rows")


def _check_report(pipeline, view):
    """A row that was added since the last check, and whose first window was final by then, must be reported."""
    if view.call == "sessions" or not view.watermark:
        return
    table = view.table
    added = subtract(*([each.row for each in table.changes if each.is_removal == kind] for kind in (False, True)))
    late = [row["taken"] for row in added if row["taken"] + HOUR <= view.watermark and row["id"] not in table.omitted]
    if late:
        pipeline.record.reach("late rows behind a watermark")
        (report,) = pipeline.sql.query(f"select late_from, late_to from marble.materialized_views where view = '{view.name}'")
        is_reported = report["late_from"] and report["late_from"] <= min(late) and max(late) <= report["late_to"]
        pipeline.record.expect(is_reported, f"view {view.name} reports {report} for the late rows at {late}")
