"""`marble ingest kafka`: the report of many rejections, `--stop-on-rejections` and `--replay`."""

import pytest
from kafka_pipeline import Pipeline, new_pipeline, single_node  # noqa: F401
from kafka_schemas import avro, new_registry, record  # noqa: F401
from rig.kafka import Kafka

GOOD, BAD = {"n": 1}, {"n": 1, "new": 1}
REPAIR = "alter table $t add column new int"


def problems(pipe):
    return [each["kind"] for each in pipe.command.status().get("problems", [])]


def test_over_90_rejections_in_100_messages_are_reported_until_they_end(pipe):
    pipe.sql("create table $t (n int)")
    pipe.start()
    pipe.load(*[BAD] * 90, *[GOOD] * 10, *[BAD] * 90)
    pipe.command.stop()
    assert "90%" not in pipe.command.output()
    pipe.command.start()
    pipe.load(BAD)
    pipe.command.wait_until(lambda: problems(pipe) == ["rejecting"], "the problem is reported")
    assert "over 90% of 100 consecutive messages were rejected (the table has no column new" in pipe.command.output()
    pipe.command.stop()
    pipe.command.start()
    pipe.command.wait_until(lambda: problems(pipe) == ["rejecting"], "the problem survives a restart")
    pipe.load(*[GOOD] * 50)
    pipe.command.wait_until(lambda: not problems(pipe), "the problem ends")


@pytest.mark.parametrize(
    ("run", "repair"),
    [([BAD] * 19 + [GOOD], REPAIR), ([{"n": 0}] * 20, "alter table $t drop constraint positive")],
    ids=["decoding", "constraint"],
)
def test_the_source_can_stop_before_it_commits_many_rejections(pipe, run, repair):
    pipe.sql("create table $t (n int, constraint positive check (n > 0))")
    pipe.send(b"junk", *[GOOD] * 120, *run * 5)
    assert "over 90%" in pipe.start("--stop-on-rejections").wait_exit(1)
    assert pipe.offsets() == [121]
    assert problems(pipe) == ["rejecting"]
    pipe.sql(repair)
    pipe.command.start()
    pipe.load()
    assert pipe.rows("count(*)") == [(220,)]
    pipe.assert_rejected((b"junk", "JSON"))


@pytest.mark.parametrize("is_replayed", [pytest.param(False, marks=pytest.mark.slow), True])
def test_a_stop_withdraws_the_rejections_that_arrived_slowly(pipe, is_replayed):
    pipe.sql("create table $t (n int)")
    pipe.start("--stop-on-rejections")
    pipe.load(*[GOOD] * 20, *[BAD] * 50)
    if is_replayed:
        pipe.replay()
    pipe.send(*[BAD] * 41)
    for _ in range(2):
        assert ("--replay" in pipe.command.wait_exit(1)) == is_replayed
        assert pipe.offsets() == [70 if is_replayed else 20]
        pipe.command.start()
    pipe.command.wait_exit(1)
    pipe.sql(REPAIR)
    assert ("replayed 50 of 50" if is_replayed else "replayed 0 of 0") in pipe.replay()
    pipe.command.start()
    pipe.load()
    assert pipe.rows("count(*)") == [(111,)]
    pipe.assert_rejected()


def test_a_few_rejections_commit_although_the_source_would_stop_at_many(pipe):
    pipe.sql("create table $t (n int)")
    pipe.start("--stop-on-rejections")
    pipe.load(GOOD, BAD, BAD, GOOD, BAD)
    assert pipe.rows("count(*)") == [(2,)]
    pipe.assert_rejected(*[(BAD, "new")] * 3)


def test_a_replay_loads_each_message_once_beside_the_running_source(pipe):
    pipe.sql("create table $t (n int check (n > 0))")
    assert "no source" in pipe.start("--replay").wait_exit(1)
    pipe.start()
    pipe.load(BAD, b"junk", {"n": 0, "new": 1}, BAD, GOOD)
    pipe.sql(REPAIR)
    assert "replayed 2 of 4" in pipe.replay()
    assert "replayed 0 of 2" in pipe.replay()
    pipe.sql("""update $t_errors set value = '{"n": 7}' where value = 'junk'""")
    pipe.replay()
    pipe.load(GOOD)
    assert pipe.rows("count(*), sum(n)") == [(5, 11)]
    pipe.assert_rejected(({"n": 0, "new": 1}, "CHECK"))


def test_a_replay_does_not_undo_later_messages(single):
    with Kafka() as kafka, Pipeline(single, kafka, partitions=2) as pipe:
        pipe.sql("create table $t (id int primary key, n int)")
        old = [{"id": n, **BAD} for n in range(6)]
        pipe.start()
        pipe.load({"id": 3, "n": 0}, {"id": 5, "n": 0, "new": 1}, partition=1, timestamp=1000)
        pipe.load(*old, {"id": "0", "n": 2}, (1, None), {"id": 4, "n": 2, "new": 1}, partition=0, timestamp=2000)
        pipe.load({"id": 2, "n": 2}, partition=1, timestamp=3000)
        pipe.sql(REPAIR)
        pipe.replay()
        assert pipe.rows("id, n") == [(0, 2), (2, 2), (3, 1), (4, 2), (5, 1)]
        pipe.assert_rejected(*[(value, "superseded") for value in old[:3]])
        assert "replayed 0 of 0" in pipe.replay()


def test_a_replay_finds_a_later_message_far_from_the_end_of_another_partition(single):
    """The mock can't search by time. Partition 2 is long too, but has only earlier messages."""
    with Kafka() as kafka, Pipeline(single, kafka, partitions=3) as pipe:
        pipe.sql("create table $t (id int primary key, n int)")
        pipe.start()
        pipe.load(*[{"id": 2, "n": 0}] * 10_001, partition=2, timestamp=1000)
        pipe.load({"id": 1, **BAD}, {"id": 2, **BAD}, partition=0, timestamp=2000)
        pipe.load({"id": 1, "n": 2}, *[{"id": 3, "n": 0}] * 10_000, partition=1, timestamp=3000)
        pipe.sql(REPAIR)
        pipe.replay()
        assert pipe.rows("id, n") == [(1, 2), (2, 1), (3, 0)]


def test_a_replay_respects_truncations_and_both_rows_of_a_changed_key(pipe):
    pipe.sql("create table $t (id int primary key, n int)")
    pipe.start("--envelope", "debezium")
    pipe.load(truncated := {"op": "c", "after": {"id": 0, **BAD}})
    pipe.load(
        {"op": "t"},
        {"op": "c", "after": {"id": 1}},
        {"op": "u", "before": {"id": 1}, "after": {"id": 2, **BAD}},
        {"op": "u", "before": {"id": 2}, "after": {"id": 2, "n": 5}},
    )
    pipe.sql(REPAIR)
    pipe.replay("--envelope", "debezium")
    assert pipe.rows("id, n") == [(2, 5)]
    pipe.assert_rejected((truncated, "superseded"))


def test_a_replay_needs_consent_if_later_messages_have_expired(pipe):
    if not pipe.kafka.mock:
        pytest.skip("only the mock discards messages by size")
    pipe.sql("create table $t (n int primary key, s varchar)")
    pipe.start()
    pipe.load(BAD)
    for _ in range(2):
        pipe.load(*[{"n": 2, "s": "x" * 900_000}] * 4)
    pipe.sql(REPAIR)
    pipe.replay()
    pipe.assert_rejected((BAD, "--skip-expired"))
    pipe.replay("--skip-expired")
    assert pipe.rows("n") == [(1,), (2,)]


def test_a_replay_has_the_schema_headers_even_in_an_old_error_table(pipe, registry):
    pipe.start(*registry.options).wait_state("following")
    for column in ("key_schema_id", "value_schema_id"):
        pipe.sql(f"alter table $t_errors drop column {column}")
    pipe.load_with_headers(None, avro("int", 7), __value_schema_id=(1).to_bytes(5))
    registry.header(record(n="int"))
    pipe.replay(*registry.options)
    assert pipe.rows() == [(7,)]


def test_a_source_that_started_over_does_not_replay_what_it_read_again(pipe):
    pipe.sql("create table $t (n int)")
    pipe.start()
    pipe.load(BAD)
    pipe.command.stop()
    pipe.start("--remove").wait_exit(0)
    pipe.sql(REPAIR)
    pipe.start()
    pipe.load()
    pipe.replay()
    assert pipe.rows() == [(1, 1)]


@pytest.mark.slow
def test_killed_and_competing_replays_load_each_message_once(pipe):
    count = 200_000
    pipe.sql("create table $t (n int)")
    pipe.start()
    for start in range(0, count, 50_000):
        pipe.load(*[{"new": n} for n in range(start, start + 50_000)])
    pipe.sql(REPAIR)
    with pipe.start("--replay") as killed:
        killed.wait_until(lambda: pipe.rows("count(*)") != [(0,)], "a part is replayed")
    for command in [pipe.start("--replay"), pipe.start("--replay")]:
        command.wait_exit(0)
    assert pipe.rows("count(*), count(distinct new)") == [(count, count)]
    pipe.assert_rejected()
