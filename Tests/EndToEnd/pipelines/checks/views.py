"""A view without bad rows refreshes, and equals its query."""

import psycopg

from ..model.rows import difference
from ..record import eventually, require
from .rollups import repair_late_buckets


def refresh(pipeline, view):
    error = pipeline.sql.error(f"refresh materialized view {view.name}")
    require(not error, f"view {view.name} fails although no bad row remains: {error}")


def await_background_refreshes(pipeline):
    """Views must also continue without REFRESH."""
    names = {
        view.name
        for view in pipeline.design.views
        if not any(each.is_lagging for each in view.upstream_views)
    }

    def outdated():
        reports = pipeline.sql.query("select view, state, error from marble.materialized_views where state <> 'current'")
        return [each for each in reports if each["view"] in names]

    eventually(outdated, "these views are not current:")


def check_view(pipeline, view):
    refresh(pipeline, view)
    if view.is_rollup:
        repair_late_buckets(pipeline, view)
    expected = pipeline.oracle.rows(view)
    problem = difference(pipeline.sql.query(f"select * from {view.name}"), expected)
    require(not problem, f"view {view.name} {problem}")
    if pipeline.sql.warnings:
        eventually(lambda: pipeline.sql.error(f"from {view.name}") or pipeline.sql.warnings, f"view {view.name} still warns:")
    if not view.is_rollup:
        _check_definition(pipeline, view, expected)


def _check_definition(pipeline, view, expected):
    (shown,) = pipeline.sql.query(f"select definition from pg_matviews where matviewname = '{view.name}'")
    try:
        problem = difference(pipeline.sql.query(shown["definition"], view.zone), expected)
    except psycopg.Error as error:
        problem = f"fails: {error}"
    pipeline.record.expect(not problem, f"the definition of {view.name} in pg_matviews {problem}")
