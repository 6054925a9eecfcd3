"""What can happen to a running pipeline.

An event is a function of the pipeline and a random generator. It does nothing if the pipeline lacks the parts that it needs.
Its choices depend only on the model, so that a seed always has the same events.
"""

from random import Random

from . import migrations, outages, pauses, recopies, views, writes

#: The events and their weights.
AT_ANY_TIME = {
    writes.change_rows: 8,
    writes.write_bad_row: 8,
    writes.send_malformed_message: 1,
    views.change_lag: 3,
    views.replace_view: 3,
    migrations.add_column: 2,
    migrations.rename_column: 2,
    migrations.widen_column: 2,
    migrations.drop_column: 2,
    migrations.convert_prices: 2,
    recopies.recopy_source: 2,
    recopies.swap_table: 2,
    outages.kill_node: 3,
    outages.kill_source: 2,
    outages.kill_sink: 2,
}
#: A rollup reports late rows for only a day, so the clock must not advance between them and the check.
BEFORE_A_CHECK = AT_ANY_TIME | {writes.write_late_rows: 8, outages.restore: 2}
#: These replace or check views, which a pause would prevent.
_ENDING_A_PAUSE = {views.replace_view, migrations.drop_column, outages.restore}


def run_some(pipeline, random, weights):
    """Runs a few events, and an insert into each table, in any order."""
    drawn = random.choices(list(weights), list(weights.values()), k=3) + [writes.insert_rows]
    random.shuffle(drawn)
    for event in drawn:
        if event in _ENDING_A_PAUSE:
            pauses.resume_view(pipeline)
        event(pipeline, Random(random.random()))
