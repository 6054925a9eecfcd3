"""Changes of views."""

from .choices import pick


def change_lag(pipeline, random):
    """A lagging view has such a long interval that normally only a check refreshes it."""
    view = random.choice(pipeline.design.views)
    view.is_lagging = not view.is_lagging
    pipeline.sql.run(f"alter materialized view {view.name} set (refresh_interval = '{view.refresh_interval}')")


def can_rebuild(pipeline, relation):
    """Whether no bad row prevents the views that depend on the relation from being rebuilt."""
    return not any(pipeline.oracle.fails(each, expires=False) for each in pipeline.design.readers(relation))


def replace_view(pipeline, random):
    if not (view := pick(random, (each for each in pipeline.design.views if can_rebuild(pipeline, each)))):
        return
    # Rollups and appending sinks keep the results of the old query, so the views that they can read keep their meaning.
    if view.kind != "rows":
        view.constant += 1
    pipeline.record.reach("replaced view")
    pipeline.disrupt(view, "rewrite")
    pipeline.sql.run(view.definition("create or replace"), view.zone)
