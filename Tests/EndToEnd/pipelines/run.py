"""Runs one seed: builds its pipeline, and then alternates events and checks."""

import contextlib
import traceback
from random import Random

import pytest

from . import events
from .checks import check
from .events import routine
from .events.outages import restart_in_turn
from .events.passage import advance_clock
from .events.pauses import pause_view, resume_view
from .events.windows import disturb_windows, write_behind_watermark
from .model.design import Design
from .model.windows import WATERMARK
from .pipeline import Pipeline
from .record import Fault, Record

ROUND_COUNT = 3


def run_seed(seed, size, directory, server, until=None):
    """Returns the situations that the run has reached, or fails the test. It ends early once it has checked those in `until`."""
    design = Design(Random(seed), Random(f"{seed} windows"))
    description = str(design)
    record = Record()
    record.situations |= {each.input for each in design.tables} | {each.kind for each in design.outputs}
    with contextlib.ExitStack() as cleanup:
        try:
            pipeline = Pipeline(design, record, directory, size, server, cleanup)
            _build(pipeline, Random(f"{seed} build"))
            for number in range(ROUND_COUNT):
                routine.run_one(pipeline, Random(f"{seed} {number} routine"))
                disturb_windows(pipeline, Random(f"{seed} {number} windows"))
                restart_in_turn(pipeline, Random(f"{seed} {number} restart"))
                _run_round(pipeline, Random(f"{seed} {number}"), Random(f"{seed} {number} pauses"))
                if until and until <= record.situations:
                    break
            else:
                write_behind_watermark(pipeline, Random(f"{seed} late"))
        except Fault as fault:
            record.faults.append(str(fault))
        except Exception as error:
            record.log(traceback.format_exc())
            record.faults.append(f"{type(error).__name__}: {error}")
    print("Pipeline:", description, "", "Events:", *record.lines, "", f"Situations: {sorted(record.situations)}", sep="\n")
    if record.faults:
        advice = f"Repeat it with `make pipelines SEED={seed} COUNT=1 NODES={size}`. The logs are in {directory}."
        pytest.fail("\n".join([*(f"Seed {seed}: {each}" for each in dict.fromkeys(record.faults)), advice]), pytrace=False)
    return record.situations


def _build(pipeline, random):
    pipeline.record.log(f"the time is {pipeline.now}")
    for table in pipeline.design.tables:
        pipeline.writer.insert(table, pipeline.writer.draw_rows(random, table, ages=range(8)))
        # No row is late for a view that does not exist yet.
        table.changes.clear()
    for source in pipeline.sources:
        source.catch_up()
    for view in pipeline.design.views:
        pipeline.sql.query(view.definition(), view.zone)
    for view in pipeline.design.window_views:
        if view.is_final:
            pipeline.sql.run(f"alter table {view.table.name} add {WATERMARK}")
        pipeline.sql.query(view.definition(), pipeline.design.zone)
    check(pipeline, random)


def _run_round(pipeline, random, pauses):
    pause_view(pipeline, pauses)
    events.run_some(pipeline, random, events.AT_ANY_TIME)
    advance_clock(pipeline, random)
    events.run_some(pipeline, random, events.BEFORE_A_CHECK)
    resume_view(pipeline)
    check(pipeline, random)
