"""What happens to the views of windows."""

from ..checks import check
from ..parts.writer import LATE
from .writes import change_rows


def disturb_windows(pipeline, random):
    """A pause lasts until the next check."""
    for view in pipeline.design.window_views:
        event = random.choice(["pause", "replacement", "none"])
        if event == "pause":
            view.is_paused = True
            pipeline.sql.run(f"alter materialized view {view.name} pause")
        elif event == "replacement":
            view.is_lagging = not view.is_lagging
            pipeline.sql.run(view.definition("create or replace"), pipeline.design.zone)


def write_behind_watermark(pipeline, random):
    """Follows the last round, because these rows would change the choices of later events."""
    for view in (each for each in pipeline.design.window_views if each.is_final):
        pipeline.writer.insert(view.table, pipeline.writer.draw_rows(random, view.table, LATE))
        change_rows(pipeline, random, LATE)
        check(pipeline, random)
