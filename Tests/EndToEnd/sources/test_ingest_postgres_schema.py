"""`marble ingest postgres` notices the changes that PostgreSQL's log lacks: of tables, partitions and publications."""

import contextlib
import random

import pytest
from keepalive_relay import KeepaliveRelay
from postgres_pipeline import TABLE, shared_pipeline, single_node  # noqa: F401

VIA_ROOT = "with (publish_via_partition_root)"
PARTITIONED = """create table t (id int primary key, v text) partition by range (id);
    create table low partition of t for values from (0) to (10);
    create table high (v text, id int not null); alter table t attach partition high for values from (10) to (20);
    insert into t values (1, 'a'), (2, 'b'), (11, 'c')"""
NEW_PARTITION = "create table new partition of t for values from (20) to (30); insert into t values (21, 'd')"
LOADED = "create table new (like t); insert into new values (21, 'd')"
ATTACH = "alter table t attach partition new for values from (20) to (30)"


def cases(changes, quick):
    return [
        pytest.param(each, id=name, marks=[] if name in quick else pytest.mark.slow) for name, each in changes.items()
    ]


TABLE_CHANGES = {
    "default": ["alter table t add c int default 7", "alter table t alter c drop default"],
    "volatile default": ["alter table t add c serial"],
    "default and rewrite": ["alter table t add c int default 7", "vacuum full t"],
    "same type": ["alter table t alter v type text using upper(v)"],
    "shorter type": ["alter table t alter v type varchar(2) using left(v, 2)"],
    "column replaced": ["alter table t drop v, add v text"],
    "column added twice": [
        "alter table t add c int; update t set c = 1; alter table t drop c; alter table t add c int"
    ],
    "brief column": ["alter table t add c int; update t set c = 1, v = 'x'; alter table t drop c"],
    "table replaced": [
        "create table n (like t including all); insert into n values (5); drop table t; alter table n rename to t"
    ],
    "tables swapped": ["alter table t rename to old; create table t (like old including all); update old set v = 'x'"],
    "brief table": ["create table n as select 1 as a; delete from t where id = 1; drop table n"],
    "identity": ["alter table t replica identity full", "update t set id = -id"],
    "deletes omitted": [
        "alter publication p set (publish = 'insert'); delete from t where id = 1;"
        "alter publication p set (publish = 'insert, update, delete, truncate')"
    ],
    "publication replaced": ["drop publication p; delete from t where id = 1; create publication p for all tables"],
}


@pytest.mark.parametrize("is_stopped", [True, pytest.param(False, marks=pytest.mark.slow)])
@pytest.mark.parametrize("change", cases(TABLE_CHANGES, quick=["default", "same type", "deletes omitted"]))
def test_a_table_is_equal_after_a_migration(pipeline, change, is_stopped):
    pipeline.may_fall_back = True
    pipeline.follow(TABLE)
    with pipeline.stopped() if is_stopped else contextlib.nullcontext():
        pipeline.upstream("insert into t values (3, 'c')", *change, "insert into t values (4, 'd')")
    if not is_stopped:
        pipeline.wait_rows()
    pipeline.check()


PARTITION_CHANGES = {
    "attach": [LOADED, ATTACH],
    "attach at once": [f"{LOADED}; {ATTACH}"],
    "detach": ["alter table t detach partition low"],
    "drop": ["drop table low"],
    "truncate": ["truncate low"],
    "truncate root": ["truncate t"],
    "new and truncated": [NEW_PARTITION, "truncate new"],
    "new and dropped": [NEW_PARTITION, "drop table new"],
    "attach again": [
        "alter table t detach partition low",
        "delete from low where id = 1",
        "alter table t attach partition low for values from (0) to (10)",
    ],
    "default": ["alter table t add c int default 7"],
}


@pytest.mark.parametrize("change", cases(PARTITION_CHANGES, quick=["attach at once", "new and dropped"]))
def test_a_partitioned_table_is_equal_after_its_partitions_change(pipeline, change):
    pipeline.may_fall_back = True
    pipeline.follow(PARTITIONED, tables="t", options=VIA_ROOT)
    with pipeline.stopped():
        pipeline.upstream(*change, "insert into t values (15, 'e')")
    pipeline.check()


@pytest.mark.parametrize("change", cases(PARTITION_CHANGES, quick=["new and dropped"]))
def test_a_keepalive_between_any_two_messages_changes_nothing(pipeline, change):
    pipeline.may_fall_back = True
    with contextlib.closing(KeepaliveRelay(f"127.0.0.1:{pipeline.database.port}")) as relay:
        pipeline.url = f"postgresql://postgres@{relay.endpoint}/{pipeline.name}?sslmode=disable&gssencmode=disable"
        pipeline.follow(PARTITIONED, tables="t", options=VIA_ROOT)
        with pipeline.stopped():
            pipeline.upstream(*change, "insert into t values (15, 'e')")
        pipeline.check()
        assert relay.keepalive_count > 0


def test_new_partitions_and_columns_without_a_default_need_no_copy(pipeline):
    pipeline.follow(PARTITIONED, options=VIA_ROOT)
    pipeline.upstream(
        NEW_PARTITION,
        "update t set id = 12 where id = 2; alter table t add c date; update t set c = now() where id = 1",
    )
    pipeline.check()
    assert pipeline.copy_count() == 1


@pytest.mark.slow
def test_maintenance_needs_no_copy(pipeline):
    pipeline.follow(TABLE)
    with pipeline.stopped():
        pipeline.upstream(
            "vacuum full freeze analyze", "create index on t (v)", "reindex table t", "grant select on t to public"
        )
    pipeline.check()
    assert pipeline.copy_count() == 0


@pytest.mark.slow
def test_partitions_are_separate_tables_by_default(pipeline):
    pipeline.follow(PARTITIONED)
    pipeline.upstream("update t set id = 12 where id = 2", NEW_PARTITION)
    pipeline.check("low", "high", "new")
    assert "publish_via_partition_root" in pipeline.command.output()
    pipeline.upstream("alter publication p set (publish_via_partition_root)")
    pipeline.wait_rows()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("flaw", "remedy"),
    [
        ("alter table t replica identity full; alter table part add primary key (id)", "REPLICA IDENTITY"),
        ("alter table part set unlogged", "LOGGED"),
    ],
)
def test_a_partition_whose_changes_would_be_incomplete_is_refused(pipeline, flaw, remedy):
    tables = "create table t (id int, v text) partition by list (id); create table part partition of t default"
    pipeline.publish(tables, flaw, options=VIA_ROOT)
    pipeline.start()
    pipeline.fails("part", remedy)


def test_a_table_joins_leaves_and_joins_again(pipeline):
    pipeline.follow(TABLE, "create table u as select 1 as n", tables="t")
    pipeline.upstream("alter publication p add table u", "insert into u values (2); delete from t where id = 1")
    pipeline.check("t", "u")
    with pipeline.stopped():
        pipeline.upstream("insert into u values (3)", "alter publication p drop table u", "insert into u values (4)")
    pipeline.check()
    assert pipeline.rows("u") == [(1,), (2,), (3,)]
    pipeline.problem('"u"', "no longer followed")
    pipeline.upstream("alter publication p add table u", "insert into u values (5)")
    pipeline.check("u")
    with pipeline.stopped():
        pipeline.upstream("alter publication p drop table u", "truncate u", "alter publication p add table u")
    pipeline.check("u")


@pytest.mark.slow
def test_a_changed_row_filter_or_column_list_applies_to_existing_rows(pipeline):
    pipeline.follow(TABLE, tables="t (id) where (id = 1)")
    pipeline.upstream("alter publication p set table marker, t (id) where (id = 2)")
    pipeline.wait_rows([(2,)])
    pipeline.upstream("alter publication p set table marker, t (id, v) where (id = 2)")
    pipeline.wait_rows([(2, "two")])


@pytest.mark.slow
@pytest.mark.parametrize(
    ("column", "change"),
    [
        ("int generated always as (id * 2) stored", "alter table t alter c drop expression"),
        ("mood default 'sad'", "alter type mood rename value 'sad' to 'blue'"),
    ],
)
def test_values_that_change_through_the_catalog_arrive(pipeline, column, change):
    pipeline.follow(f"create type mood as enum ('sad'); create table t (id int, c {column}); insert into t values (1)")
    with pipeline.stopped():
        pipeline.upstream(change)
    pipeline.check()


def test_only_targets_that_were_emptied_while_the_command_was_stopped_are_copied(pipeline):
    pipeline.follow(TABLE, *(f"create table {name} as table t" for name in ("u", "kept")))
    with pipeline.stopped():
        pipeline.sql(f"drop table {pipeline.target('t')}")
        pipeline.sql(f"create table {pipeline.target('t')} (id int primary key, v varchar)")
        pipeline.sql(f"truncate {pipeline.target('u')}")
        pipeline.sql(f"create index by_v on {pipeline.target('kept')} (v)")
    pipeline.check("t", "u", "kept")
    assert 'copying "public"."kept"' not in pipeline.command.output()
    pipeline.upstream("truncate t, u")
    pipeline.wait_rows([])
    with pipeline.stopped():
        pipeline.upstream("insert into t values (3, 'c')")
    pipeline.check("t", "u", "kept")
    assert "copying" not in pipeline.command.output()


def test_a_large_copy_fills_a_target_with_another_column_order(pipeline):
    name = 'Odd."name'
    rows = "select i as id, nullif(repeat(i || E'\\t', i % 200), '') as v from generate_series(1, 20000) i"
    pipeline.sql(f"create schema {pipeline.schema}")
    pipeline.sql(f"create table {pipeline.target(name)} (v varchar, id int)")
    pipeline.follow(f'create table "Odd.""name" as {rows}')
    pipeline.check(name, columns="id, md5(v)")


@pytest.mark.slow
def test_a_dropped_target_is_copied_again_and_recopy_fills_a_replaced_one(pipeline):
    pipeline.follow(TABLE)
    pipeline.sql(f"drop table {pipeline.target('t')}")
    pipeline.upstream("insert into t values (3, 'c')")
    pipeline.check()
    pipeline.command.stop()
    pipeline.sql(f"drop table {pipeline.target('t')}")
    pipeline.sql(f"create table {pipeline.target('t')} (id int primary key, v varchar) partitioned by (id)")
    pipeline.start("--recopy")
    pipeline.check()
    pipeline.upstream("update t set id = -id")
    pipeline.check()


def test_only_recopy_replaces_the_rows_of_an_existing_table(pipeline):
    pipeline.sql(f"create schema {pipeline.schema}")
    pipeline.sql(f"create table {pipeline.target('t')} (v varchar, id int primary key)")
    pipeline.sql(f"insert into {pipeline.target('t')} values ('mine', 9)")
    pipeline.publish(TABLE)
    pipeline.start()
    pipeline.fails("--recopy")
    assert pipeline.rows() == [("mine", 9)] and not pipeline.slots()
    pipeline.start("--recopy")
    pipeline.catch_up()
    pipeline.upstream("update t set id = 3 where id = 1")
    pipeline.check(columns="id, v")


@pytest.mark.parametrize("is_stopped", [True, False])
def test_changed_partitions_cost_only_their_own_rows(pipeline, is_stopped):
    pipeline.follow(PARTITIONED, tables="t", options=VIA_ROOT)
    for change in [LOADED, ATTACH], ["drop table low"], ["truncate new"]:
        with pipeline.stopped() if is_stopped else contextlib.nullcontext():
            pipeline.upstream("update t set v = v || 'x'", *change, "update t set v = v || 'y'")
        pipeline.wait_rows()
    assert sum(each.output().count('copying "public"."t"') for each in pipeline.commands) == 1


@pytest.mark.parametrize("seed", [1, *(pytest.param(each, marks=pytest.mark.slow) for each in range(2, 8))])
def test_random_maintenance_of_partitions_under_writes(pipeline, seed):
    generator, attached = random.Random(seed), {0}

    def bounds(number):
        return f"for values from ({number * 10}) to ({number * 10 + 10})"

    pipeline.may_fall_back = True
    pipeline.follow(
        "create table t (id int primary key, v int) partition by range (id)",
        *(f"create table p{number} (like t including all)" for number in range(5)),
        f"alter table t attach partition p0 {bounds(0)}",
        tables="t",
        options=VIA_ROOT,
    )
    for _ in range(4):
        with pipeline.stopped() if generator.random() < 0.5 else contextlib.nullcontext():
            for step in range(12):
                number = generator.randrange(5)
                key = number * 10 + generator.randrange(3)
                choices = [f"insert into p{number} values ({key}, {step}) on conflict (id) do update set v = {step}"] * 4
                choices += [f"delete from p{number} where id = {key}", "update t set v = v + 100", f"truncate p{number}"]
                if number and generator.random() < 0.3:
                    action = f"detach partition p{number}" if number in attached else f"attach partition p{number} {bounds(number)}"
                    choices = [f"alter table t {action}"]
                    attached ^= {number}
                pipeline.upstream(generator.choice(choices))
        pipeline.wait_rows()
