"""A view stays paused over the events of a round, and so while buckets freeze and rows expire."""


def pause_view(pipeline, random):
    if pipeline.paused_view or random.random() < 0.5:
        return
    pipeline.paused_view = random.choice(pipeline.design.views)
    pipeline.record.reach("paused view")
    pipeline.sql.run(f"alter materialized view {pipeline.paused_view.name} pause")


def resume_view(pipeline):
    """First checks that the readers of the paused view are warned."""
    if not (paused := pipeline.paused_view):
        return
    sql = pipeline.sql
    for view in pipeline.design.readers(paused):
        sql.query(f"select count(*) from {view.name}")
        pipeline.record.expect(sql.warnings, f"{paused.name} is paused, but a query of {view.name} has no warning")
    error = sql.error(f"refresh materialized view {paused.name}")
    pipeline.record.expect("is paused" in str(error), f"{paused.name} is paused, but REFRESH returns: {error}")
    sql.run(f"alter materialized view {paused.name} resume")
    pipeline.paused_view = None
