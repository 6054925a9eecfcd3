"""A source replaces only rows of its own, and forms no loop with a sink, whichever of them starts first."""

import pytest
from postgres_pipeline import TABLE, shared_pipeline, single_node  # noqa: F401
from rig.commands import try_marble
from rig.ingest import Ingest
from rig.kafka import Kafka
from rig.sink import Sink

slow = pytest.mark.slow


def create_alerts(pipeline, depth=0):
    """Creates the user's table `alerts` and a chain of views, and returns the name of the last."""
    pipeline.sql(f"create schema if not exists {pipeline.schema}")
    pipeline.sql(f"create table {pipeline.target('alerts')} (n int)")
    name = "alerts"
    for level in range(depth):
        pipeline.sql(f"create materialized view {pipeline.target(f'v{level}')} as select n from {pipeline.target(name)}")
        name = f"v{level}"
    return name


def deliver(pipeline, table, target, code=0):
    options = ["--table", f"{pipeline.schema}.{table}", "--target", target, "--once"]
    with Sink(pipeline.cluster, f"{pipeline.name}_{target}", "postgres", pipeline.database.url, *options) as sink:
        return sink.wait_exit(code)


@pytest.mark.parametrize(
    ("first", "depth", "target"),
    [
        ("source", 0, "alerts"),
        pytest.param("sink", 2, "alerts", marks=slow),
        pytest.param("sink", 0, "alerts", marks=slow),
        pytest.param("source", 1, "alerts", marks=slow),
        pytest.param("source", 1, "v0", marks=slow),
        pytest.param("adoption", 0, "alerts", marks=slow),
    ],
)
def test_a_table_that_a_sink_delivers_upstream_keeps_its_rows(pipeline, first, depth, target):
    name = create_alerts(pipeline, depth)
    if first == "sink":
        deliver(pipeline, name, target)
    creation = ["create table alerts (n int)", "alter table alerts replica identity full"]
    pipeline.follow(TABLE, *(creation if first == "adoption" else []))
    deliver(pipeline, name, target)
    pipeline.catch_up()
    pipeline.sql(f"insert into {pipeline.target('alerts')} values (1)")
    pipeline.wait_rows([(1,)], name)
    deliver(pipeline, name, target)
    pipeline.sql(f"insert into {pipeline.target('alerts')} values (2)")
    pipeline.check()
    assert pipeline.rows("alerts") == [(1,), (2,)]
    assert f"{target}: skipped" in pipeline.verify()
    pipeline.wait_healthy()
    pipeline.command.stop()
    pipeline.start("--recopy")
    pipeline.check()
    assert pipeline.rows("alerts") == [(1,), (2,)]


@slow
def test_a_delivered_table_is_followed_unless_it_closes_a_loop(pipeline):
    pipeline.follow(TABLE)
    deliver(pipeline, create_alerts(pipeline), "mirror")
    pipeline.catch_up()
    deliver(pipeline, "mirror", "alerts")
    pipeline.sql(f"insert into {pipeline.target('alerts')} values (1)")
    deliver(pipeline, "alerts", "mirror")
    pipeline.catch_up()
    deliver(pipeline, "mirror", "alerts")
    assert "alerts: skipped" in pipeline.verify()
    assert pipeline.rows("alerts") == pipeline.rows("mirror") == pipeline.expected("alerts") == [(1,)]


def test_a_sink_refuses_the_table_that_its_rows_come_from(pipeline):
    pipeline.follow("create table t (n int)")
    pipeline.sql(f"create materialized view {pipeline.target('m')} as select n from {pipeline.target('t')}")
    for table in "tm":
        assert "loop" in deliver(pipeline, table, "t", code=1)
    pipeline.upstream("insert into t values (1)")
    pipeline.check()


@pytest.mark.parametrize("history", ["adopted", pytest.param("dropped upstream", marks=slow), pytest.param("refused", marks=slow)])
def test_rows_that_a_user_writes_to_an_unused_target_stop_the_table(pipeline, history):
    target, creation = pipeline.target("alerts"), "create table if not exists alerts (n int)"
    create_alerts(pipeline)
    pipeline.follow(TABLE)
    if history == "refused":
        pipeline.upstream("create table alerts (other int)")
        pipeline.problem("exists only in MarbleDB")
        creation = "alter table alerts rename other to n"
    else:
        pipeline.upstream(creation)
    if history == "dropped upstream":
        pipeline.upstream("insert into alerts values (0)")
        pipeline.check("alerts")
        pipeline.upstream("drop table alerts")
        pipeline.problem("no longer followed")
        pipeline.catch_up()
    pipeline.catch_up()
    pipeline.sql(f"insert into {target} values (1)")
    pipeline.upstream(creation, "insert into alerts values (2)")
    pipeline.catch_up()
    assert (1,) in pipeline.rows("alerts")
    pipeline.problem("aren't from this source")
    pipeline.sql(f"alter table {target} rename to mine")
    pipeline.wait_rows(table="alerts")


@slow
def test_a_target_that_a_user_took_over_while_the_source_was_down_keeps_its_rows(pipeline):
    pipeline.follow(TABLE)
    with pipeline.stopped():
        pipeline.upstream("drop table t")
        pipeline.sql(f"insert into {pipeline.target('t')} values (3, 'mine')")
    pipeline.catch_up()
    pipeline.catch_up()
    pipeline.upstream(TABLE)
    pipeline.problem("aren't from this source")
    assert (3, "mine") in pipeline.rows()


@pytest.fixture
def kafka():
    with Kafka() as running:
        yield running


def connect(kind, pipeline, kafka, topic, table, *options):
    arguments = ["kafka", kafka.brokers, "--topic", topic, "--table", f"{pipeline.schema}.{table}", *options]
    return kind(pipeline.cluster, f"{pipeline.name}_{table}", *arguments)


def test_sources_of_different_kinds_share_no_table(pipeline, kafka):
    pipeline.follow(TABLE)
    topic = kafka.create_topic()
    with connect(Ingest, pipeline, kafka, topic, create_alerts(pipeline)) as loader:
        loader.wait_state("following")
    pipeline.upstream("create table alerts as select 1 as n")
    pipeline.catch_up()
    assert pipeline.rows("alerts") == []
    pipeline.problem(f'belongs to source "{loader.name}"')
    with connect(Ingest, pipeline, kafka, topic, "t") as loader:
        assert f'belongs to source "{pipeline.name}"' in loader.wait_exit(1)


@pytest.mark.parametrize("depth", [1, pytest.param(0, marks=slow)])
@pytest.mark.parametrize("first", ["source", "sink"])
def test_the_command_that_would_close_a_loop_through_a_topic_is_refused(pipeline, kafka, first, depth):
    name, topic = create_alerts(pipeline, depth), kafka.create_topic()
    kafka.create_topic(f"marble-sink.{topic}.{pipeline.name}_{name}")
    order = [(Ingest, "alerts"), (Sink, name)]
    (kind, table), (other_kind, other_table) = order if first == "source" else order[::-1]
    with connect(kind, pipeline, kafka, topic, table) as earlier:
        earlier.wait_state("following")
        with connect(other_kind, pipeline, kafka, topic, other_table) as later:
            assert "loop" in later.wait_exit(1)


@slow
def test_a_loop_that_a_replaced_view_closes_is_a_problem_of_the_source(pipeline, kafka):
    table, topic = create_alerts(pipeline), kafka.create_topic()
    definition = f"create or replace materialized view {pipeline.target('m')} as select n from "
    pipeline.sql(f"create table {pipeline.target('other')} (n int)")
    pipeline.sql(definition + pipeline.target("other"))
    with connect(Sink, pipeline, kafka, topic, "m", "--once") as sink:
        sink.wait_exit(0)
    with connect(Ingest, pipeline, kafka, topic, table) as source:
        source.wait_state("following")
    pipeline.sql(definition + pipeline.target(table))
    with connect(Ingest, pipeline, kafka, topic, table) as source:
        source.wait_until(lambda: source.status().get("problemCounts") == {"conflict": 1}, "the loop is reported")
        assert "in a loop" in try_marble("doctor", "--endpoint", pipeline.cluster.endpoints).stdout
