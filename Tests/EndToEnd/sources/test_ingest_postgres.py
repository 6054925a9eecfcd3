"""`marble ingest postgres` applies each kind of row change exactly once."""

import random

import pyarrow as pa
import pytest
from postgres_pipeline import TABLE, quoted, shared_pipeline, single_node  # noqa: F401
from rig.client import act
from rig.commits import encoded, repeating
from rig.sql import REFUSED, begin, sql

#: Values above 2 kB are stored out of line, and PostgreSQL omits them from updates that don't change them.
TOASTED = """create table {0} (id int not null, n int, a text, b bytea);
    alter table {0} alter a set storage external, alter b set storage external;"""
IDENTITIES = {
    "keyed": "alter table keyed add primary key (id)",
    "keyed_full": "alter table keyed_full add primary key (id), replica identity full",
    "indexed": "create unique index i on indexed (id); alter table indexed replica identity using index i",
    "keyless": "alter table keyless replica identity full",
}
DIGESTS = "id, n, md5(a), md5(b)"


def large_rows(first, last):
    return f"select i, 0, repeat(md5(i::text), 99), repeat(md5('b' || i), 99)::bytea from generate_series({first}, {last}) i"


def in_each_table(statement):
    return ";".join(statement.format(table) for table in IDENTITIES)


@pytest.fixture
def toasted(pipeline):
    pipeline.follow(in_each_table(TOASTED), *IDENTITIES.values(), in_each_table("insert into {} " + large_rows(1, 9)))
    return pipeline


def test_changes_follow_the_snapshot(pipeline):
    pipeline.follow(TABLE, "create table u (a int references t, b text, primary key (b, a))")
    assert (pipeline.key("t"), pipeline.key("u")) == (["id"], ["b", "a"])
    for change in [
        "insert into t values (3, null), (4, '')",
        "update t set id = id + 10",
        "update t set id = 0 where id = 11; update t set id = 11 where id = 12; update t set id = 12 where id = 0",
        "delete from t where id = 13; insert into t values (13, 'again'), (5, 'brief'); delete from t where id = 5",
        "begin; update t set v = 'kept'; savepoint s; delete from t; rollback to s; commit",
        "begin; truncate t cascade; rollback",
        "insert into u values (11, 'x'), (12, 'x'); update u set b = 'y' where a = 12",
        "insert into t values (6, 'before'); truncate t cascade; insert into t values (7, 'after')",
        "select pg_logical_emit_message(true, 'a', 'b'), pg_logical_emit_message(false, 'a', 'b')",
        "vacuum full t",
        "select pg_replication_origin_create('o'); select pg_replication_origin_session_setup('o'); update t set v = 'o'",
    ]:
        pipeline.upstream(change)
        pipeline.check("t", "u")


def test_transactions_that_began_before_the_position_arrive_when_they_commit(pipeline):
    pipeline.follow("create table t (v text)")
    with pipeline.database.connect() as early:
        early.execute("begin; insert into t values ('early')")
        pipeline.upstream("begin; insert into t values ('prepared'); prepare transaction 'x'")
        try:
            pipeline.upstream("insert into t values ('late')")
            pipeline.check()
            pipeline.command.kill()
        finally:
            pipeline.upstream("commit prepared 'x'")
        early.execute("commit")
    pipeline.start()
    pipeline.check()


def test_a_table_without_a_key_keeps_its_duplicates(pipeline):
    rows = "insert into t select nullif(i % 3, 0), nullif(repeat('x', i % 3), 'x') from generate_series(1, 12) i"
    one = "ctid = (select min(ctid) from t where a is null)"
    pipeline.follow("create table t (a int, b text); alter table t replica identity full", rows)
    for change in [
        f"delete from t where {one}",
        f"update t set b = null where {one}",
        "update t set a = a",
        f"{rows}; delete from t where a = 1; {rows}; update t set a = a + 1",
        f"delete from t where {one}; truncate t; {rows}; delete from t where {one}",
    ]:
        pipeline.upstream(change)
        pipeline.check()


def test_the_key_is_the_replica_identity_and_is_never_deferrable(pipeline):
    pipeline.follow(
        "create table t (id int primary key deferrable, v int); alter table t replica identity full",
        "create table u (id int primary key, v int not null); create unique index i on u (v) include (id)",
        "alter table u replica identity using index i",
        "insert into t values (1, 1), (2, 2), (3, 3); insert into u table t",
    )
    assert (pipeline.key("t"), pipeline.key("u")) == ([], ["v"])
    pipeline.upstream(
        "update t set id = id + 1; update u set id = -id; update u set v = -v; delete from u where v = -1"
    )
    pipeline.check("t", "u")


def test_unchanged_large_values_survive_updates(toasted):
    for change in [
        "update {0} set n = 1",
        "update {0} set id = id + 100; update {0} set id = id + 100 where id < 105",
        "update {0} set id = 0 where id = 105; update {0} set id = 105 where id = 106; update {0} set id = 106 where id = 0",
        "update {0} set a = a || 'x'; update {0} set b = null where id = 107; update {0} set n = 2",
        "update {0} set id = 1 where id = 108; insert into {0} " + large_rows(108, 108) + "; update {0} set n = 3",
        "update {0} set n = 4; truncate {0}; insert into {0} " + large_rows(1, 2) + "; update {0} set id = -id",
    ]:
        toasted.upstream(in_each_table(change))
        toasted.check(*IDENTITIES, columns=DIGESTS)


def test_a_key_can_be_a_large_value(pipeline):
    pipeline.follow(TOASTED.format("t"), "alter table t add primary key (a)")
    pipeline.upstream("insert into t values (1, 0, repeat('k', 2500), repeat('b', 9000)::bytea)")
    for change in ["update t set n = 1", "update t set a = a || 'x'; update t set n = 2", "delete from t"]:
        pipeline.catch_up()
        pipeline.upstream(change)
        pipeline.check(columns=DIGESTS)


@pytest.mark.slow
def test_a_backlog_of_random_changes_gives_equal_tables(toasted):
    choices = random.Random(1)

    def change():
        old, new = choices.sample(range(12), 2)
        absent = f"not exists (select from {{0}} where id = {new})"
        weights = {
            f"insert into {{0}} {large_rows(new, new)} where {absent}": 30,
            f"update {{0}} set id = {new} where id = {old} and {absent}": 60,
            f"update {{0}} set n = n + 1 where id between {old} and {new}": 20,
            f"update {{0}} set a = a || {new} where id = {old}": 20,
            f"delete from {{0}} where id = {old}": 20,
            "truncate {0}": 1,
        }
        return in_each_table(choices.choices(list(weights), list(weights.values()))[0])

    for _ in range(4):
        with toasted.stopped():
            toasted.upstream(*(change() for _ in range(50)))
        toasted.check(*IDENTITIES, columns=DIGESTS)


@pytest.mark.slow
def test_a_large_transaction_reads_its_own_large_values_and_appears_at_once(toasted):
    counts = " + ".join(f"(select count(*) from {toasted.target(table)})" for table in IDENTITIES)
    changes = "; update {0} set id = -id; update {0} set n = 1 where id % 3 = 0; delete from {0} where id % 2 = 0"
    with repeating(lambda _: toasted.sql(f"select {counts}")[0][0]) as seen:
        toasted.upstream(in_each_table("insert into {0} " + large_rows(10, 4000) + changes))
        toasted.check(*IDENTITIES, columns=DIGESTS, seconds=300)
    assert set(seen) == {36, 8000}


def test_row_filters_column_lists_and_generated_columns_limit_what_arrives(pipeline):
    pipeline.follow(
        "create table t (id int primary key, secret text, v text); insert into t values (1, 's', 'a'), (11, 's', 'b')",
        "create table u (gone int, id int primary key, twice int generated always as (id * 2) stored, v int)",
        "alter table u drop gone; insert into u (id, v) values (1, 5)",
        tables="t (id, v) where (id > 10), u",
    )
    assert pipeline.rows() == [(11, "b")]
    pipeline.upstream("update t set id = 13 - id; insert into u (id, v) values (2, 6)")
    pipeline.catch_up()
    assert (pipeline.rows(), pipeline.rows("u")) == ([(12, "a")], [(1, 5), (2, 6)])
    assert "twice" in pipeline.command.output()


@pytest.mark.slow
def test_a_row_that_enters_the_row_filter_brings_its_large_values(pipeline):
    """PostgreSQL sends the update as an insert, which lacks the unchanged values."""
    rows = f"alter table t add primary key (id); insert into t {large_rows(1, 1)}"
    pipeline.follow(TOASTED.format("t"), rows, tables="t where (id > 10)")
    pipeline.may_fall_back = True
    pipeline.upstream("update t set id = 11")
    pipeline.check(columns=DIGESTS)


def test_inherited_rows_arrive_only_in_their_own_table(pipeline):
    pipeline.follow(TABLE, "create table child (primary key (id)) inherits (t); insert into child values (3, 'c')")
    pipeline.upstream("update t set v = 'x'")
    pipeline.check("child")
    assert pipeline.rows() == [(1, "x"), (2, "x")]


def test_names_and_keys_stay_text(pipeline):
    names = ['a"; drop table marker; --', "it's \\", "select", "Mixed Case", "a,b", "$1 ? %s", "日本語", '"\u0301x']
    pipeline.publication = 'P\'s "odd", \\name'
    for name in map(quoted, names):
        pipeline.upstream(
            f"create table {name} ({name} text primary key, v text); alter table {name} alter v set storage external",
            f"insert into {name} select k, repeat(k, 3000) from unnest(array[''') --\\', '''\u0301', '\u00e9', 'e\u0301']) k",
        )
    pipeline.follow()
    pipeline.upstream(*(f"update {name} set {name} = {name} || '?'" for name in map(quoted, names)))
    pipeline.check(*names)


def test_schemas_keep_their_names_except_public(pipeline):
    pipeline.schema = None
    pipeline.follow(TABLE, 'create schema "Odd ""s"; create table "Odd ""s".t as select 7 as n')
    pipeline.check()
    assert pipeline.sql('from "Odd ""s".t') == [(7,)]


@pytest.mark.parametrize("other", ["create schema s; create table s.t", 'create table "T"'])
def test_two_tables_never_share_a_target(pipeline, other):
    pipeline.publish(TABLE, f"{other} (id int primary key, v text)")
    pipeline.start()
    pipeline.fails("public")
    assert not pipeline.rows() and not pipeline.slots()


def delete_identical(node, table, rows, **keys):
    return act(node, "write_tables", {"writes": [encoded(table, pa.table(rows), "delete_identical")], **keys})


def test_delete_identical_removes_one_row_for_each_row(cluster, table):
    node = cluster.nodes[0]
    sql(node, f"create table {table} (a bigint, b varchar)")
    sql(node, f"insert into {table} values (1, 'x'), (1, 'x'), (1, 'x'), (1, null), (1, '')")
    transaction = begin(node)
    sql(node, f"insert into {table} values (2, 'new'), (2, 'new')", transaction=transaction)
    delete_identical(node, table, {"a": [1, 1, 1, 2], "b": ["x", None, "x", "new"]}, transaction=transaction)
    assert len(sql(node, f"from {table}")) == 5
    assert sql(node, f"from {table}", transaction=transaction) == [(1, ""), (1, "x"), (2, "new")]
    sql(node, "commit", transaction=transaction)
    assert sql(node, f"from {table}") == [(1, ""), (1, "x"), (2, "new")]


def test_delete_identical_of_absent_rows_changes_no_view(cluster, table):
    """A source sends such deletes for rows that have expired."""
    node = cluster.nodes[0]
    sql(node, f"create table {table} as select range as a from range(10)")
    query = f"select count(*) as n, sum(a) as total from {table}"
    sql(node, f"create materialized view {table}_view as {query}")
    for values in [50], [1, 1, 60, 2], [1, 2]:
        transaction = begin(node)
        delete_identical(node, table, {"a": values}, transaction=transaction)
        sql(node, "commit", transaction=transaction)
        sql(node, f"refresh materialized view {table}_view")
        assert sql(node, f"from {table}_view") == sql(node, query)


def test_a_write_in_a_transaction_refuses_unchanged_since(cluster, table):
    node = cluster.nodes[0]
    sql(node, f"create table {table} (a bigint)")
    with pytest.raises(REFUSED, match="unchanged_since"):
        delete_identical(node, table, {"a": [1]}, transaction=begin(node), unchanged_since=1)


def test_delete_identical_of_an_absent_row_spares_a_later_insert(cluster, table):
    node = cluster.nodes[0]
    sql(node, f"create table {table} as select 1::bigint as a")
    transaction = begin(node)
    delete_identical(node, table, {"a": [1, 1, 2, 3]}, transaction=transaction)
    sql(node, f"insert into {table} values (2)", transaction=transaction)
    assert sql(node, f"select count(*) from {table}", transaction=transaction) == [(1,)]
    sql(node, "commit", transaction=transaction)
    assert sql(node, f"from {table}") == [(2,)]


@pytest.mark.parametrize(
    ("definition", "rows"),
    [
        ("(a bigint primary key, b bigint)", {"a": [1], "b": [1]}),
        ("(a bigint, b bigint) partitioned by (*)", {"a": [1], "b": [1]}),
        ("(a bigint, b bigint)", {"a": [1]}),
        ("(a bigint, b bigint)", {"b": [1], "a": [1]}),
        ("(a bigint, b bigint)", {"a": [1], "b": [[1]]}),
    ],
)
def test_delete_identical_requires_a_transaction_and_whole_rows_of_a_plain_table(cluster, table, definition, rows):
    node = cluster.nodes[0]
    sql(node, f"create table {table} {definition}")
    with pytest.raises(REFUSED, match="transaction"):
        delete_identical(node, table, rows)
    with pytest.raises(REFUSED, match="column"):
        delete_identical(node, table, rows, transaction=begin(node))
