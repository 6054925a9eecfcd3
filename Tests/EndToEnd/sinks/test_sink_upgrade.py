"""Sinks continue from the progress that an earlier release stored in their destinations. `make upgrade` runs this test."""

from operator import itemgetter

import pytest
from destinations import IcebergTable, KafkaTopic, PostgresTable
from lakes import Lake
from rig.kafka import Kafka
from rig.releases import COMMITS_SINCE_0_5, EARLIER, name
from rig.sql import query, sql
from upgrade_stages import stages


@pytest.fixture(params=["postgres", "kafka", "iceberg-changes", "iceberg-upsert"])
def destination(request, table, tmp_path):
    match request.param.split("-"):
        case ["postgres"]:
            yield PostgresTable(request.getfixturevalue("server"), table)
        case ["kafka"]:
            with Kafka() as kafka:
                yield KafkaTopic(kafka, table)
        case ["iceberg", mode]:
            yield IcebergTable(Lake(tmp_path / "lake"), table, mode)


@pytest.mark.parametrize("earlier", [each for each in EARLIER if name(each) in COMMITS_SINCE_0_5], ids=name)
def test_a_sink_continues_without_a_new_copy(make_cluster, destination, table, earlier, monkeypatch):
    cluster = make_cluster(size=1, start=False)
    (node,) = cluster.nodes

    def deliver():
        with destination.sink(cluster, "--once") as sink:
            output = sink.wait_exit(0)
        assert sorted(destination.rows(), key=itemgetter("id")) == query(node, f"from {table} order by id").to_pylist()
        return output

    for stage in stages(cluster, earlier, monkeypatch):
        if stage == 0:
            sql(node, f"create table {table} (id int primary key, n int)")
            sql(node, f"insert into {table} select range, 0 from range(6)")
            assert "copying" in deliver()
        sql(node, f"update {table} set n = n + 1 where id = 5")
        sql(node, f"delete from {table} where id = {stage}")
        assert "copying" not in deliver()
        # The next stage finds this row undelivered.
        sql(node, f"insert into {table} values ({10 + stage}, 0)")
    deliver()

    # The copy had six rows, and each stage made three changes.
    if isinstance(destination, KafkaTopic):
        assert len(list(destination.kafka.consume(destination.topic))) == 15
    elif destination.is_log:
        assert len(destination.lake.rows(table)) == 15
