"""`--verify` succeeds only if it has compared rows, or if there are none."""

import pytest
from postgres_pipeline import TABLE, shared_pipeline, single_node  # noqa: F401
from rig.commits import repeating


def test_a_table_whose_rows_all_have_pending_changes_is_not_verified(pipeline):
    pipeline.follow(TABLE, "create table u as table t; create table e (n int); create table empty (n int)")
    with pipeline.stopped():
        pipeline.upstream("update t set v = 'x'; truncate u; insert into u values (3); insert into e values (1)")
        output = pipeline.verify(1)
    assert [each for each in "tue" if f".{each}: not compared" not in output] == []
    pipeline.catch_up()
    assert "5 of 5 tables are equal" in pipeline.verify()


@pytest.mark.parametrize(
    "change", ["delete from t; truncate marker", pytest.param("alter publication p drop table t, marker", marks=pytest.mark.slow)]
)
def test_a_comparison_of_no_rows_fails(pipeline, change):
    pipeline.follow(TABLE, tables="t")
    pipeline.command.stop()
    pipeline.upstream(change)
    assert "no rows were compared" in pipeline.verify(1)


def test_rows_that_change_constantly_are_compared_while_the_source_runs(pipeline):
    pipeline.follow(TABLE)
    change = "update t set v = random(), id = id + (id > 1)::int; select pg_sleep(0.002)"
    with pipeline.database.connect() as writer, repeating(lambda _: writer.execute(change, prepare=False)):
        assert ".t: equal, 2 rows\n" in pipeline.verify()
