"""A sink never looks healthy while its view, or an upstream one, can't be refreshed."""

import pytest
from destinations import IcebergTable, KafkaTopic, PostgresTable
from lakes import Lake
from rig.client import act
from rig.commands import at, marble
from rig.kafka import Kafka
from rig.processes import wait_until
from rig.sql import REFUSED, sql

pytestmark = pytest.mark.cluster(size=1)
SLOW = pytest.mark.slow
OUTDATED = "its rows are outdated"


@pytest.fixture
def destination(request, cluster, table, tmp_path):
    node = cluster.nodes[0]
    sql(node, f"create table {table}_rows (id int primary key, note varchar)")
    sql(node, f"insert into {table}_rows values (1, '1')")
    sql(node, f"create materialized view {table}_parsed as select id, note::int as n from {table}_rows")
    sql(node, f"create materialized view {table} as from {table}_parsed")
    if request.param == "kafka":
        with Kafka() as kafka:
            yield KafkaTopic(kafka, table)
    elif request.param == "postgres":
        yield PostgresTable(request.getfixturevalue("server"), table)
    else:
        yield IcebergTable(Lake(tmp_path / "lake"), table, request.param)


def fail(node, table):
    sql(node, f"insert into {table}_rows values (2, 'bad')")
    with pytest.raises(REFUSED):
        sql(node, f"refresh materialized view {table}")
    failed = f"from marble.materialized_views where view = '{table}_parsed' and state = 'failed'"
    wait_until(lambda: sql(node, failed), 60, "the view has failed")


def repair(node, table):
    sql(node, f"update {table}_rows set note = '2' where id = 2")
    sql(node, f"refresh materialized view {table}")


def health(node, name):
    (sink,) = (each for each in act(node, "sinks")["sinks"] if each["sink"] == name)
    return sink["state"], [each["kind"] for each in sink["problems"]]


@pytest.mark.parametrize("destination", ["postgres", pytest.param("changes", marks=SLOW)], indirect=True)
def test_a_running_sink_is_degraded_until_the_repair(cluster, table, destination):
    node = cluster.nodes[0]
    fail(node, table)
    with destination.sink(cluster) as sink:
        sink.wait_state("following")
        assert health(node, sink.name) == ("degraded", ["failed_view"])
        sink.wait_until(lambda: OUTDATED in sink.output(), "the sink logs a warning")
        assert f'sink "{sink.name}" has outdated rows' in marble("doctor", *at(node), code=2).stdout
        repair(node, table)
        assert health(node, sink.name) == ("following", [])
        sink.wait_until(lambda: len(destination.rows()) == 2, "the sink catches up")
        sql(node, f"alter materialized view {table}_parsed pause")
        assert health(node, sink.name) == ("degraded", ["paused_view"])


@pytest.mark.parametrize(
    "destination",
    ["postgres", *(pytest.param(each, marks=SLOW) for each in ("kafka", "changes", "upsert"))],
    indirect=True,
)
def test_a_single_run_delivers_the_old_rows_and_fails(cluster, table, destination):
    for step, code, count in ((fail, 1, 1), (repair, 0, 2)):
        step(cluster.nodes[0], table)
        with destination.sink(cluster, "--once") as sink:
            assert (OUTDATED in sink.wait_exit(code)) == (step is fail)
        assert len(destination.rows()) == count
