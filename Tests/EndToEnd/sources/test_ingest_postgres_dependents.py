"""Swapped tables and refused migrations leave a target's views and sinks right, or are reported."""

import random

import pytest
from postgres_pipeline import TABLE, Pipeline, shared_pipeline, single_node  # noqa: F401
from rig.client import act
from rig.commands import try_marble
from rig.grants import SharedCluster
from rig.sink import Sink

slow = pytest.mark.slow
REPLACEMENT = "create table new (like t including all); insert into new values (7, 'seven')"


def define(pipeline, view="m", table="t", columns="id"):
    query = f"select {columns} from {pipeline.target(table)}"
    pipeline.sql(f"create or replace materialized view {pipeline.target(view)} as {query}")


def migrate(pipeline, *steps):
    """The source sees each step separately."""
    for step in steps:
        pipeline.upstream(step)
        pipeline.catch_up()


@pytest.mark.parametrize(
    "steps",
    [
        pytest.param(["alter table new rename to t"], id="two renames"),
        pytest.param(["create table t (like old including all)"], id="created", marks=slow),
        pytest.param(["alter table old rename to older", "alter table new rename to t"], id="twice", marks=slow),
        pytest.param(["alter table new rename to t", "alter table old rename to new"], id="exchanged", marks=slow),
        pytest.param(["alter table old rename to t"], id="undone", marks=slow),
    ],
)
def test_views_and_sinks_read_the_table_that_takes_the_name(pipeline, steps):
    pipeline.follow(TABLE, REPLACEMENT)
    define(pipeline)
    mirror = pipeline.server.create_database(f"{pipeline.name}_mirror")
    options = ["--table", f"{pipeline.schema}.t", "--target", "t"]
    with Sink(pipeline.cluster, pipeline.name, "postgres", mirror.url, *options) as sink:
        sink.wait_state("following")
        migrate(pipeline, "alter table t rename to old", *steps, "insert into t values (8, 'eight')")
        pipeline.wait_rows(pipeline.expected("t", "id"), "m")
        sink.wait_until(lambda: mirror.sql("table t order by id") == pipeline.expected("t"), "the sink has the new rows")
    pipeline.verify()


@pytest.mark.parametrize("doubt", ["later view", *(pytest.param(each, marks=slow) for each in ("alter table new drop v", "drop table old"))])
def test_an_uncertain_swap_is_reported_until_the_view_is_defined_again(pipeline, doubt):
    pipeline.follow(TABLE, REPLACEMENT)
    define(pipeline)
    migrate(pipeline, "alter table t rename to old")
    if doubt == "later view":
        define(pipeline, "later", "old")
    else:
        migrate(pipeline, doubt)
    migrate(pipeline, "alter table new rename to t")
    assert "still read the earlier table" in pipeline.verify(1)
    pipeline.problem("still read the earlier table")
    define(pipeline, table="old" if "drop v" in doubt else "t")
    pipeline.verify()
    assert len(pipeline.rows("old")) == 2


def test_a_replacement_outside_the_publication_is_reported_until_it_is_published(pipeline):
    pipeline.follow(TABLE, REPLACEMENT, tables="t")
    define(pipeline)
    migrate(pipeline, "alter table t rename to old; alter table new rename to t")
    pipeline.verify(1)
    pipeline.problem("Add the new table to the publication")
    migrate(pipeline, "alter publication p add table t")
    pipeline.wait_rows([(7,)], "m")
    pipeline.wait_healthy()


@slow
def test_the_table_that_takes_the_name_inherits_the_options(pipeline):
    pipeline.follow(TABLE, REPLACEMENT)
    pipeline.sql(f"alter table {pipeline.target('t')} set (keep_changes = '1 day')")
    migrate(pipeline, "alter table t rename to old", "alter table new rename to t")
    pipeline.check("t", "old")
    options = {each["name"]: each.get("options") for each in act(pipeline.node, "tables")["tables"]}
    assert options[f"{pipeline.schema}.t"] == {"keep_changes": "1 day"}


REFUSED_ACTIONS = [
    "drop id",
    "alter id type text",
    "drop used",
    "alter used type text",
    "alter used type uuid using null",
]
OTHER_ACTIONS = ["drop a", "alter b type bigint", "rename c to d", "add e int default 1", "alter wider type bigint"]


def check_refused_migrations(pipeline, seed, view_schema):
    chance = random.Random(seed)
    tables = [f"t{number}" for number in range(len(REFUSED_ACTIONS))]
    columns = "a int, b int, c int, wider int, id int primary key, used int"
    pipeline.follow(*(f"create table {each} ({columns}); insert into {each} values (1, 2, 3, 4, 5, 6)" for each in tables))
    statements = []
    for table, refused in zip(tables, REFUSED_ACTIONS, strict=True):
        target, refresh = pipeline.target(table), chance.choice(["incremental", "full"])
        pipeline.sql(f"create index by_{table} on {target} ({'used' if refused == 'drop used' else 'a'})")
        query = f"select id, used, wider from {target}"
        pipeline.sql(f"create materialized view {view_schema}.of_{table} with (refresh = '{refresh}') as {query}")
        others = chance.sample([*OTHER_ACTIONS, f"drop constraint {table}_pkey"], chance.randint(2, 6))
        statements += [f"alter table {table} {action}" for action in [*others, refused]]

    def targets():
        found = {each["name"]: each | {"bytes": None} for each in act(pipeline.node, "tables")["tables"]}
        return [(found[f"{pipeline.schema}.{table}"], pipeline.rows(table)) for table in tables]

    before = targets()
    migrate(pipeline, ";".join(statements))
    for table in tables:
        pipeline.problem(f'"{table}"', "incompatible")
    assert targets() == before, statements
    return tables


def check_recovery(pipeline, tables, view_schema):
    for table in tables:
        pipeline.sql(f"drop materialized view {view_schema}.of_{table}")
    pipeline.apply_remedy("uuid")
    pipeline.wait_healthy()
    pipeline.check(*tables, columns="b, wider")


@pytest.mark.parametrize("seed", [1, *(pytest.param(each, marks=slow) for each in range(2, 5))])
def test_a_migration_that_a_view_refuses_changes_nothing(pipeline, seed):
    check_refused_migrations(pipeline, seed, pipeline.schema)


@slow
def test_a_view_that_the_source_may_not_read_protects_the_target_too(server, tmp_path):
    cluster = SharedCluster(tmp_path / "cluster", size=1)
    with Pipeline(cluster, server) as pipeline:
        (tmp_path / "token").write_text(cluster.token("source", "admin", f"{pipeline.name}.*"))
        pipeline.options = ["--token-file", tmp_path / "token"]
        with cluster:
            pipeline.sql(f"create schema {pipeline.name}")
            check_recovery(pipeline, check_refused_migrations(pipeline, 1, "main"), "main")


@pytest.mark.parametrize("refused", ["alter b type float8", pytest.param("drop b", marks=slow)])
def test_a_refusal_precedes_a_new_name_and_wider_integers(pipeline, refused):
    pipeline.follow("create table t (id int primary key, a int, b int); insert into t values (1, 2, 3)")
    define(pipeline, columns="a, b & 1 as odd")
    migrate(pipeline, f"alter table t alter a type bigint, {refused}; alter table t rename to u")
    pipeline.problem("incompatible")
    assert pipeline.rows("t", "typeof(a), typeof(b)") == [("INTEGER", "INTEGER")]
    define(pipeline, columns="a")
    pipeline.wait_rows(table="u")


@pytest.mark.parametrize("meant", ["v", pytest.param("old", marks=slow)])
def test_a_swapped_column_is_reported_until_the_view_is_defined_again(pipeline, meant):
    pipeline.follow(TABLE, "alter table t add new text default 'new'")
    define(pipeline, columns="v")
    migrate(pipeline, "alter table t rename v to old; alter table t rename new to v")
    warning = f'"{pipeline.schema}.t" still read the renamed "old"'
    pipeline.command.wait_until(lambda: warning in pipeline.command.output(), "the source warns")
    assert warning in pipeline.verify(code=1)
    assert warning in " ".join(try_marble("doctor", "--endpoint", pipeline.cluster.endpoints).stdout.split())
    define(pipeline, columns=f"{meant} as v")
    assert warning not in pipeline.verify()
    pipeline.wait_rows(pipeline.expected("t", meant), "m")
