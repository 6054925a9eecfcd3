"""The system flights as the SQL tables of the schema `marble`."""

import json

import pytest
from rig.client import connected, drop_table, read_system, write
from rig.grants import DENIED, ROW, SharedCluster
from rig.sql import REFUSED, begin, query, sql

LAG = "select view, state, lag_seconds from marble.materialized_views where view = ?"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    shared = SharedCluster(tmp_path_factory.mktemp("system"), size=1)
    shared.token("ann", "reader", "shop.*")
    with shared:
        for schema in ["shop", "hr"]:
            for statement in [
                f"create schema {schema}",
                f"create table {schema}.items as select range as id from range(3)",
                f"create materialized view {schema}.total as select count(*) as n from {schema}.items",
            ]:
                sql(shared.nodes[0], statement)
        yield shared


@pytest.fixture
def root(cluster):
    return cluster.caller("root", cluster.nodes[0])


@pytest.fixture
def ann(cluster):
    return cluster.caller("ann", cluster.nodes[0])


@pytest.mark.parametrize("user", ["root", "ann"])
def test_every_flight_that_a_caller_may_read_is_a_table_with_the_same_columns(cluster, user):
    caller = cluster.caller(user, cluster.nodes[0])
    with connected(caller) as client:
        flights = {each.descriptor.path[1].decode(): each.schema for each in client.list_flights() if each.descriptor.path[0] == b"system"}
    assert caller.sql("show tables from marble") == caller.sql("show tables from memory.MARBLE") == [(name,) for name in sorted(flights)]
    for name, schema in flights.items():
        assert query(caller, f"from marble.{name}").schema.names == schema.names
        assert [(row[0], row[2] == "YES") for row in caller.sql(f"describe marble.{name}")] == [(each.name, each.nullable) for each in schema]
    for name in ["tables", "materialized_views"]:
        assert query(caller, f"from marble.{name}").to_pylist() == read_system(caller, name).to_pylist()


def test_a_view_reports_its_lag_through_every_interface(ann):
    expected = [("shop.total", "current", 0)]
    assert sql(ann, LAG, "shop.total") == expected
    reply = json.loads(ann.http("/api/flight/do_action", {"type": "sql", "body": {"sql": LAG, "params": ["shop.total"]}}))
    assert "current" in str(reply)
    with ann.cursor(autocommit=False) as cursor:
        cursor.adbc_prepare(LAG)
        for view, rows in [("shop.total", expected), ("hr.total", [])]:
            cursor.execute(LAG, [view])
            assert cursor.fetchall() == rows


@pytest.mark.parametrize(
    "statement",
    [
        "select count(*) from marble.members",
        "select marble.members.node_id from marble.members",
        'select members.node_id from Memory."Marble".MEMBERS',
        "select id from shop.items join marble.members on id = node_id",
        "select id from shop.items where id in (select node_id from marble.members)",
        "with members as (from marble.members) select node_id from members",
        "select node_id from query_table('marble.members')",
        "select node_id from query('from marble.members')",
        "select node_id from marble.members, information_schema.schemata where schema_name = 'shop'",
        "select count(*) from marble.statements a join marble.statements b using (id, seconds) where a.sql like '%this one%'",
    ],
)
def test_a_system_table_reads_like_any_other(ann, statement):
    assert ann.sql(statement) == [(1,)]


def test_descriptions_and_plans_know_a_system_table(ann):
    assert ann.sql("show marble.pins") == ann.sql("describe marble.pins")
    assert [row[1] for row in ann.sql("pragma table_info('marble.pins')")] == ["index", "purpose", "remaining_seconds"]
    assert "\x1f" not in ann.sql("explain from marble.pins")[0][1]


def test_grants_apply_also_through_a_view(root, ann):
    root.sql('create view shop.names as select "table" from marble.tables')
    root.sql("create view shop.entries as from marble.log")
    assert ("hr.items",) in sql(root, "from shop.names")
    assert sql(ann, "from shop.names") == [("shop.items",), ("shop.total",)]
    series = "from marble.metrics where labels like '%hr.items%'"
    assert root.sql(series) and not ann.sql(series)
    transaction = begin(root)
    assert root.sql("from marble.transactions") and not ann.sql("""from marble.transactions where "user" = 'root'""")
    root.sql("rollback", transaction=transaction)
    for statement in ["select count(*) from marble.log", "describe marble.log", "from shop.entries", "from query_table('marble.log')"]:
        assert root.sql(statement)
        with pytest.raises(DENIED, match=r'system table "marble\.log"'):
            ann.sql(statement)
    with pytest.raises(DENIED, match=r'for table "hr\.items", which'):
        ann.sql('from marble.tables, "hr.items"')
    with pytest.raises(REFUSED, match="missing") as error:
        ann.sql("from marble.tables, shop.missing")
    assert not isinstance(error.value, DENIED)


def test_changes_read_system_tables_and_a_transaction_sees_them_live(root):
    root.sql("create table nodes as select node_id, kind from marble.members")
    transaction = begin(root, "serializable")
    for statement in [
        "update nodes set kind = m.endpoint from marble.members m where m.node_id = nodes.node_id",
        "merge into nodes using marble.members m on m.node_id = nodes.node_id when matched then update set kind = m.kind",
        "delete from nodes where node_id in (select node_id from marble.members)",
    ]:
        assert root.sql(statement, transaction=transaction) == [(1,)]
    copy = """insert into nodes select "rows", "table" from marble.tables where "table" = 'later'"""
    assert root.sql(copy, transaction=transaction) == [(0,)]
    root.sql("create table later as select 1 as id")
    assert root.sql(copy, transaction=transaction) == [(1,)]
    root.sql("commit", transaction=transaction)
    root.sql(copy)
    assert root.sql("from nodes") == [(1, "later")] * 2


@pytest.mark.parametrize(
    "statement",
    [
        "insert into marble.pins values (1, 'client', 1)",
        "update marble.pins set purpose = ''",
        "delete from marble.pins",
        "merge into marble.pins using shop.items on true when matched then delete",
        "truncate marble.pins",
        "drop table marble.pins",
        "drop table if exists marble.pins",
        "alter table marble.pins add column n int",
        "create index i on marble.pins (purpose)",
        "create or replace table marble.pins (n int)",
        "create view marble.pins as select 1",
    ],
)
def test_a_change_is_refused(root, statement):
    with pytest.raises(REFUSED, match=r'"marble\.pins" is in a system schema'):
        root.sql(statement)


@pytest.mark.parametrize(
    "statement",
    [
        *(f"drop {kind} if exists marble.x" for kind in ["table", "view", "materialized view", "index", "sequence", "type"]),
        "drop type if exists marble.pins",
        "alter table if exists memory.marble.x add column n int",
        "alter table if exists marble.x rename to y",
        "alter view if exists marble.x rename to y",
        "alter sequence if exists marble.x restart",
    ],
)
def test_if_exists_skips_a_missing_object_of_the_schema(root, statement):
    root.sql(statement)
    with pytest.raises(REFUSED):
        root.sql(statement.replace("if exists", ""))


def test_if_exists_does_not_reach_a_table_of_main(root):
    write(root, "marble.own", ROW.to_batches())
    with pytest.raises(REFUSED, match="is in a system schema"):
        root.sql("drop table if exists marble.own")
    drop_table(root, "marble.own")


def test_other_refusals_have_a_remedy(root):
    root.sql("create view pinned as from marble.pins")
    for statement, remedy in [
        ("create materialized view m as from marble.pins", r"marble\.pins.*use an ordinary view"),
        ("create materialized view m with (refresh = 'full') as from pinned", r"marble\.pins.*use an ordinary view"),
        ("from marble.missing", "SHOW TABLES FROM marble"),
        ("use marble", "qualify its tables"),
    ]:
        with pytest.raises(REFUSED, match=remedy):
            root.sql(statement)


def test_listings_of_all_objects_omit_them(root):
    for listing in ["show all tables", "from information_schema.tables", "from information_schema.schemata", "from pg_namespace"]:
        assert not any("marble" in row for row in root.sql(listing))
    with root.cursor() as cursor:
        assert "marble" not in str(cursor.connection.adbc_get_objects(depth="tables").read_all().to_pylist())


def test_a_table_whose_stored_name_begins_with_the_schema_is_separate(root):
    write(root, "marble.members", ROW.to_batches())
    root.sql("""update "marble.members" set note = 'own'""")
    assert root.sql('select note, kind from "marble.members" join marble.members on id = node_id') == [("own", "voter")]
    drop_table(root, "marble.members")


def test_a_condition_on_the_log_index_loses_no_entry(root):
    entries = read_system(root, "log").to_pylist()
    indexes = [each["index"] for each in entries]
    assert query(root, "from marble.log where index <= ?", indexes[-1]).to_pylist() == entries
    for condition in ["index == 3", "index > 3", "index >= 3", "index < 3", "index in (2, 5)", "index < 2 or index > 5", "index > -1", "index != 3"]:
        expected = sql(root, f"from unnest({indexes}) t(index) where {condition}")
        assert sql(root, f"select index from marble.log where ({condition}) and index <= {indexes[-1]}") == expected


@pytest.mark.slow
def test_every_node_of_a_distributed_cluster_joins_them_with_remote_rows(distributed_cluster):
    nodes = distributed_cluster.nodes
    sql(nodes[0], "create table spread (id bigint primary key) partitioned by (id)")
    sql(nodes[0], "insert into spread from range(1000)")
    for node in nodes:
        assert sql(node, """select "rows" from marble.tables where "table" = 'spread'""") == [(1000,)]
        assert sql(node, "select count(*) from spread join marble.members on id = node_id") == [(len(nodes),)]
        assert sql(node, """select sum("rows") from marble.log where "table" = 'spread'""") == [(1000,)]
