"""An appending sink gets each row once, although a source copies a table whose rows have expired."""

import json
import random
import re
import time
from contextlib import nullcontext

import pytest
from postgres_pipeline import shared_pipeline, single_node  # noqa: F401
from rig.client import act
from rig.commands import try_marble
from rig.commits import repeating
from rig.kafka import Kafka
from rig.processes import wait_until
from rig.sink import Sink

slow = pytest.mark.slow


class Archive:
    """The table `t` has retention in MarbleDB, and a topic keeps its rows."""

    def __init__(self, pipeline, kafka, key, kind, is_view, period, partitions=""):
        self.pipeline, self.kafka, self.topic = pipeline, kafka, kafka.create_topic()
        columns, target = f"(id int {key}, placed {kind}, n int)", pipeline.target("t")
        pipeline.sql(f"create schema {pipeline.schema}")
        options = f"retention = '{period}', retention_column = 'placed', keep_changes = '1 day'"
        pipeline.sql(f"create table {target} {columns} with ({options})")
        if is_view:
            pipeline.sql(f"create materialized view {pipeline.target('m')} as select id, placed from {target}")
        if partitions:
            pipeline.follow(f"create table t {columns} {partitions}", tables="t", options="with (publish_via_partition_root)")
        else:
            pipeline.follow(f"create table t {columns}; alter table t replica identity full")
        kafka.create_topic(f"marble-sink.{self.topic}.{pipeline.name}")
        options = ["--table", f"{pipeline.schema}.{'m' if is_view else 't'}", *(["--ignore-deletes"] * is_view)]
        self.sink = Sink(
            pipeline.cluster, pipeline.name, "kafka", kafka.brokers, "--topic", self.topic, "--envelope", "append", *options
        )
        pipeline.commands.insert(0, self.sink)
        self.sink.wait_state("following")
        self.count = 0

    def insert(self, *days):
        for each in days:
            self.count += 1
            self.pipeline.upstream(f"insert into t values ({self.count}, current_date + {each})")

    def expire(self):
        self.pipeline.catch_up()
        due = f"from {self.pipeline.target('t')} where placed < current_date - 2"
        wait_until(lambda: not self.pipeline.sql(due), 60, "the old rows have expired")

    def ids(self):
        return sorted(json.loads(each.value())["id"] for each in self.kafka.consume(self.topic))

    def check(self):
        self.pipeline.catch_up()
        self.insert(9)
        self.sink.wait_until(lambda: self.count in self.ids(), "the last row is delivered")
        self.sink.wait_delivered()
        assert self.ids() == sorted(each for (each,) in self.pipeline.expected("t", "id"))


@pytest.fixture
def kafka():
    with Kafka() as running:
        yield running


@pytest.mark.parametrize(
    ("key", "kind", "is_view"),
    [
        ("primary key", "timestamptz", False),
        pytest.param("", "date", False, marks=slow),
        pytest.param("primary key", "date", True, marks=slow),
        pytest.param("", "timestamp", True, marks=slow),
    ],
)
def test_a_copy_neither_repeats_expired_rows_nor_loses_late_ones(pipeline, kafka, key, kind, is_view):
    chance = random.Random(f"{key} {kind}")
    archive = Archive(pipeline, kafka, key, kind, is_view, "1 minute")
    archive.insert(-5, -6, 5, "null::int")
    archive.expire()
    with pipeline.stopped():
        archive.insert(-5, *chance.choices([-7, -6, -5, 5], k=4))
        archive.insert(5)
        pipeline.upstream(f"update t set n = 1, placed = current_date - 5 where id = {archive.count}")
        pipeline.upstream("alter table t " + ("add gift boolean default false" if key else "alter n type int using n + 0"))
        archive.insert(*chance.choices([-7, -6, -5, 5], k=4))
    archive.check()
    pipeline.command.stop()
    pipeline.start("--recopy")
    archive.check()
    pipeline.problem("omitted rows", kind="inexact_sinks")
    assert "omitted rows" in try_marble("doctor", "--endpoint", pipeline.cluster.endpoints).stdout
    assert "beyond the retention" in pipeline.verify()
    assert act(pipeline.node, "positions", {"names": [f"{pipeline.schema}.t"]})["positions"] == []


@slow
@pytest.mark.parametrize("key", ["primary key", ""])
def test_rows_that_become_due_during_copies_are_delivered_once(pipeline, kafka, key):
    archive = Archive(pipeline, kafka, key, "timestamptz", False, "1 second")
    pipeline.upstream("create sequence ids start 1000")
    insertion = "insert into t values (nextval('ids'), now()); select pg_sleep(0.02)"
    with pipeline.database.connect() as writer, repeating(lambda _: writer.execute(insertion, prepare=False)):
        while pipeline.upstream("select count(*) from t")[0][0] < 500:
            pipeline.upstream("alter table t alter n type int using n + 0")
            pipeline.catch_up()
    archive.check()


@slow
def test_a_swapped_in_table_repeats_no_expired_rows(pipeline, kafka):
    archive = Archive(pipeline, kafka, "primary key", "timestamptz", False, "1 minute")
    archive.insert(-5, 5)
    archive.expire()
    pipeline.upstream("create table new (like t including all); insert into new table t", "alter table t rename to old")
    pipeline.catch_up()
    pipeline.upstream("alter table new rename to t")
    archive.check()


def test_only_a_current_lease_pauses_expiry(pipeline):
    seconds = {"held": 250, "ended": -1, "excessive": 10_000}
    pipeline.sql(f"create schema {pipeline.schema}")
    for table, left in seconds.items():
        value = f"marble.expiry_paused_until={int((time.time() + left) * 1e6)}"
        act(pipeline.node, "write_tables", {"positions": [{"name": f"{pipeline.schema}.{table}", "value": value}]})
        pipeline.sql(f"create table {pipeline.target(table)} as select date '2000-01-01' as day")
        pipeline.sql(f"alter table {pipeline.target(table)} set (retention = '1 minute', retention_column = 'day')")
    wait_until(lambda: pipeline.rows("ended") == pipeline.rows("excessive") == [], 60, "the other tables have expired")
    assert len(pipeline.rows("held")) == 1


@pytest.mark.quick_cases("primary key-streamed")
@pytest.mark.parametrize("way", ["streamed", "copied"])
@pytest.mark.parametrize("key", ["primary key", ""])
def test_an_update_restores_no_expired_row_and_is_reported(pipeline, kafka, key, way):
    chance = random.Random(f"{key} {way}")
    archive = Archive(pipeline, kafka, key, "date", False, "1 minute")
    archive.insert(-5, -6, -7, 5)
    archive.expire()
    with pipeline.stopped() if way == "copied" else nullcontext():
        update = "update t set n = coalesce(n, 0) + 1 where id = {}".format
        for _ in range(3):
            pipeline.upstream(";".join(map(update, chance.choices([1, 2, 3], k=3))))
        pipeline.upstream(f"insert into t values (100, current_date - 9); {update(100)}; {update(100)}")
        if way == "copied":
            pipeline.upstream("alter table t alter n type int using n + 0")
    archive.check()
    pipeline.problem("were updated", kind="inexact_sinks")


@slow
@pytest.mark.parametrize("key", ["primary key", ""])
def test_a_row_that_an_update_moves_into_the_retention_returns_with_a_lasting_report(pipeline, kafka, key):
    archive = Archive(pipeline, kafka, key, "timestamptz", False, "1 minute")
    archive.insert(-5)
    archive.expire()
    pipeline.upstream("update t set placed = current_date + 5")
    pipeline.check(columns="id")
    pipeline.command.kill()
    command = pipeline.start()
    command.wait_until(lambda: "both versions" in command.output(), "the report survives a crash")


@pytest.mark.parametrize("change", ["set (retention = '30 days')", pytest.param("reset (retention)", marks=slow)])
def test_only_a_requested_copy_restores_the_rows_of_a_longer_retention(pipeline, kafka, change):
    archive = Archive(pipeline, kafka, "primary key", "timestamptz", False, "1 minute")
    archive.insert(-5, 5)
    archive.expire()
    pipeline.sql(f"alter table {pipeline.target('t')} {change}")
    archive.insert(-6)
    pipeline.upstream("alter table t alter n type int using n + 0")
    archive.check()
    pipeline.command.stop()
    pipeline.start("--recopy")
    pipeline.check(columns="id")
    pipeline.problem("twice", kind="inexact_sinks")


@pytest.mark.parametrize("is_view", [False, pytest.param(True, marks=slow)])
def test_a_copy_omits_the_rows_of_a_retention_that_the_source_never_saw(pipeline, kafka, is_view):
    archive = Archive(pipeline, kafka, "primary key", "timestamptz", is_view, "30 days")
    archive.insert(-5, 5)
    pipeline.catch_up()
    pipeline.command.stop()
    pipeline.sql(f"alter table {pipeline.target('t')} set (retention = '1 minute')")
    wait_until(lambda: len(pipeline.rows()) == 1, 60, "the old row has expired")
    pipeline.sql(f"alter table {pipeline.target('t')} set (retention = '30 days')")
    pipeline.upstream("alter table t alter n type int using n + 0")
    pipeline.start()
    archive.check()


@slow
def test_a_rollup_counts_an_updated_expired_row_once(pipeline):
    pipeline.follow("create table t (id int primary key, placed timestamptz, n int); insert into t values (1, '2001-01-01', 0)")
    table, rollup = pipeline.target("t"), pipeline.target("m")
    query = f"select time_bucket(interval 1 hour, placed) as start, count(*) as n from {table} group by all"
    pipeline.sql(f"create materialized view {rollup} with (freeze_after = '1 hour') as {query}")
    pipeline.sql(f"alter table {table} set (retention = '1 day', retention_column = 'placed')")
    wait_until(lambda: pipeline.rows() == [], 60, "the row has expired")
    pipeline.upstream("update t set n = 1")
    pipeline.catch_up()
    pipeline.sql(f"refresh materialized view {rollup}")
    assert pipeline.rows("m", "n") == [(1,)]


@slow
def test_only_a_sink_that_appends_makes_a_table_archived(pipeline, kafka):
    pipeline.sql(f"create schema {pipeline.schema}")
    for table, key in {"keyed": "primary key", "bag": ""}.items():
        name = f"{pipeline.schema}.{table}"
        pipeline.sql(f"create table {name} (day date {key}) with (retention = '1 day', retention_column = 'day')")
        with Sink(pipeline.cluster, table, "kafka", kafka.brokers, "--topic", kafka.create_topic(), "--table", name, "--once") as sink:
            sink.wait_exit(0)
        (found,) = (each for each in act(pipeline.node, "tables", {"usage": True})["tables"] if each["name"] == name)
        assert found["usage"]["archived"] == (not key)


@slow
def test_a_reload_of_expired_rows_is_reported(pipeline, kafka):
    archive = Archive(pipeline, kafka, "primary key", "date", False, "1 minute")
    archive.insert(-5)
    archive.expire()
    pipeline.upstream("truncate t; insert into t values (1, current_date - 5)")
    pipeline.problem("was truncated", kind="inexact_sinks")


def test_a_copy_reports_that_it_may_repeat_a_row_that_had_a_future_time(pipeline, kafka):
    """The log is gone, so the source cannot tell whether the row had its present time before the interruption."""
    archive = Archive(pipeline, kafka, "primary key", "timestamptz", False, "1 second")
    archive.insert(-5)
    archive.expire()
    pipeline.command.stop()
    pipeline.upstream("update t set placed = now()")
    wait_until(lambda: pipeline.expected("t", "placed < now() - interval '1 second'") == [(True,)], 60, "the row is due")
    pipeline.start("--recopy")
    pipeline.problem("ahead of their time", kind="inexact_sinks")


def caveats(pipeline):
    """After `Archive.check`, whose last row follows the copy."""
    stored = act(pipeline.node, "positions", {"names": [f"{pipeline.name}.source_tables"]})["positions"]
    return {name for each in stored for found in re.findall(r'"caveats":({.*?})', each["value"]) for name in json.loads(found)}


@pytest.mark.quick_cases("placed")
@pytest.mark.parametrize("column", ["placed", "n"])
def test_a_migration_that_may_move_an_expired_row_into_the_retention_is_reported(pipeline, kafka, column):
    archive = Archive(pipeline, kafka, "primary key", "date", False, "1 minute")
    archive.insert(-5)
    archive.expire()
    pipeline.upstream(f"alter table t alter {column} type {'int' if column == 'n' else 'date'} using {column} + 10")
    if column == "placed":
        pipeline.problem("has moved into the retention", kind="inexact_sinks")
    else:
        archive.check()
        assert caveats(pipeline) == set()


def test_only_an_attached_partition_with_rows_is_reported(pipeline, kafka):
    partitions = "partition by range (id); create table first partition of t for values from (0) to (10)"
    archive = Archive(pipeline, kafka, "primary key", "date", False, "1 minute", partitions)
    archive.insert(-5)
    archive.expire()
    pipeline.upstream("create table blank (like t including all)", "alter table t attach partition blank for values from (10) to (20)")
    archive.check()
    pipeline.upstream("insert into t values (10, current_date + 9)", "alter table t alter n type int using n + 0")
    archive.check()
    assert caveats(pipeline) == set()
    pipeline.upstream("create table filled (like t including all)", "insert into filled values (20, current_date - 5)")
    pipeline.upstream("alter table t attach partition filled for values from (20) to (30)")
    pipeline.problem("arrived with a partition", kind="inexact_sinks")
    assert caveats(pipeline) == {"omitted"}


@slow
@pytest.mark.parametrize("key", ["primary key", ""])
def test_a_requested_copy_is_reported_only_if_it_may_bring_back_a_row(pipeline, kafka, key):
    archive = Archive(pipeline, kafka, key, "date", False, "1 minute")
    archive.insert(-5, 5, 6)
    archive.expire()
    pipeline.upstream("delete from t where id = 1" if key else "select")
    pipeline.catch_up()
    pipeline.command.stop()
    command = pipeline.start("--recopy")
    pipeline.catch_up()
    assert caveats(pipeline) == (set() if key else {"omitted"})
    command.stop()
    pipeline.upstream("delete from t where id < 3", "insert into t values (1, current_date + 5)")
    pipeline.start("--recopy")
    pipeline.problem("has moved into the retention", kind="inexact_sinks")
