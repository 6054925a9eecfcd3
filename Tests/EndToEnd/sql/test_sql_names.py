"""Schemas, views, temporary tables and a session's default schema."""

import json
import signal
import subprocess

import adbc_driver_flightsql.dbapi as adbc
import pyarrow as pa
import pytest
from pyarrow import flight
from rig.client import TIMEOUT, act, connected, read, write
from rig.cluster import Cluster
from rig.processes import Process, binary, wait_until
from rig.sql import REFUSED
from sql_sessions import COOKIES, driver, execute, logged, session


def listed(node):
    return [table["name"] for table in act(node, "tables")["tables"]]


@pytest.fixture(scope="module", params=["leader", pytest.param("follower", marks=pytest.mark.slow)])
def node(request, tmp_path_factory):
    """A single node, or a follower, whose changes travel to the leader."""
    with Cluster(tmp_path_factory.mktemp("cluster"), size=3 if request.param == "follower" else 1) as cluster:
        yield (cluster.followers() or cluster.nodes)[0]


@pytest.fixture
def sql(node):
    with session(node) as own:
        yield own


@pytest.fixture
def s(sql, table):
    """A schema with the table t."""
    sql.run(f"create schema {table}_s; create table {table}_s.t (id int primary key, n int)")
    sql(f"insert into {table}_s.t values (1, 10), (2, 20), (3, 30)")
    return f"{table}_s"


# Resolution


def test_names_resolve_in_the_syntax_of_duckdb_2(sql, s):
    if sql("select version() like 'v1.%'") == [(True,)]:
        pytest.skip("this syntax requires DuckDB 2.0")
    assert sql(f"select t.id from range(21, 22) r(n) join {s}.t nearest 1 by distance abs(t.n - r.n)") == [(2,)]
    assert sql(f"select t.id from range(1) join {s}.t approx nearest by similarity t.n") == [(3,)]
    assert sql(f"select i from range(2) r(i) join by (type semi) {s}.t on t.id = i") == [(1,)]
    sql(f"use {s}")
    counted = "with recursive t as (select 7 id, 1 n union select * except (n), 2 from t) from t order by n"
    assert sql(counted) == [(7, 1), (7, 2)]


# Schemas


def test_flight_reaches_a_table_of_a_schema_by_its_stored_name(node, sql, s):
    write(node, f"{s}.put", pa.table({"a": [1]}))
    assert read(node.cluster.leader(), f"{s}.t").num_rows == 3
    assert sql(f"from {s}.put") == [(1,)]
    sql.refuses(f'create table "{s}.other" (a int)', "name in the schema")


def test_a_schema_does_not_take_over_tables_of_main(node, sql, table):
    write(node, f"{table}.t", pa.table({"a": [1]}))
    sql.refuses(f"create schema {table}", "would then belong to it")
    sql.refuses(f"drop table {table}.t", "no schema")
    assert sql(f'from "{table}.t"') == [(1,)]
    for name in ("temp", "marble", "Information_Schema", '"a.b"'):
        sql.refuses(f"create schema {name}", "can't be a schema's name")


def test_dropping_a_schema_ends_its_feeds_and_conflicts_with_its_writers(node, sql, s):
    sql.run(f"create table {s}.kept (id int primary key) with (keep_changes = '1 hour'); insert into {s}.kept values (1)")
    [(transaction,)] = sql("begin")
    sql(f"update {s}.t set n = 0 where id = 1", transaction=transaction)
    with connected(node) as client:
        feed = client.do_get(flight.Ticket(json.dumps({"changes": f"{s}.kept"})), TIMEOUT)
        sql(f"drop schema {s} cascade")
        with pytest.raises(REFUSED, match="dropped"):
            feed.read_all()
    sql.refuses("commit", "dropped", transaction=transaction)
    assert not [name for name in listed(node) if name.startswith(s)]
    sql(f"create schema {s}")


def test_the_statements_of_dbt(node, s):
    name = f'"memory"."{s}"'
    with driver(node) as connection:
        for kind in ("view", "table", "view"):
            for text in (
                f"create schema if not exists {name}",
                f'create {kind} {name}."x__dbt_tmp" as (\n select * from {name}."t"\n);',
                f'alter {kind} {name}."x__dbt_tmp" rename to "x"',
                f'create temporary table "x__new" as (select * from {name}."x" where id > 1)',
            ):
                execute(connection, f'/* {{"app": "dbt"}} */ {text}')
            assert execute(connection, 'select count(*) from "x__new" where n > ?', 0) == [(2,)]
            execute(connection, f'drop {kind} if exists {name}."x" cascade')
            execute(connection, 'drop table if exists "x__new" cascade')


def test_ingestion_goes_to_its_schema_or_session(node, sql, s, table):
    with driver(node) as connection:
        for value, place in enumerate([{"temporary": True}, {"db_schema_name": s}, {}]):
            with connection.cursor() as cursor:
                for mode in ("create", "replace", "append"):
                    cursor.adbc_ingest(table, pa.table({"a": [value]}), mode=mode, **place)
        assert execute(connection, f"from {table}") == [(0,), (0,)]
        assert sql(f"from {table} union all from {s}.{table} order by a") == [(1,), (1,), (2,), (2,)]


def test_a_table_is_not_published_in_a_schema_that_was_dropped_meanwhile(node, sql, s):
    def batches():
        yield pa.record_batch({"a": [1]})
        wait_until(lambda: len(logged(node, "create_table")) > creations, 30, "the rows are staged")
        sql(f"drop schema {s} cascade")

    sql(f"from {s}.t")
    creations = len(logged(node, "create_table"))
    rows = pa.RecordBatchReader.from_batches(pa.schema({"a": pa.int64()}), batches())
    with driver(node) as connection, connection.cursor() as cursor, pytest.raises(adbc.Error, match="no schema"):
        cursor.adbc_ingest("t", rows, mode="replace", db_schema_name=s)
    assert f"{s}.t" not in listed(node)


# Views


def test_a_condition_does_not_narrow_the_scan_of_a_view(sql, s):
    sql(f"create view {s}.total as select sum(n)::int total from t")
    sql(f"create view {s}.first as from t where id = 1")
    assert sql(f"select n, (from {s}.total) from {s}.t where id = ?", 2) == [(20, 60)]
    assert sql(f"select sum(t.n)::int from {s}.t, {s}.first") == [(60,)]


def test_defaults_and_checks_keep_their_own_copies_of_types(node, sql, table):
    sql("create temp type m as enum ('z', 'a')")
    sql(f"create table {table} (id int, a text default enum_first(null::m), b text check (b::m < 'a'::m), c text)")
    sql.run(f"alter table {table} alter c set default 'a'::m; alter table {table} add column d text default enum_last(null::m)")
    sql("drop type m")
    write(node, table, pa.table({"id": [1], "b": ["z"]}))
    with session(node) as other:
        other("create temp type m as enum ('other')")
        other(f"insert into {table} (id) values (2)")
        other.refuses(f"insert into {table} (b) values ('a')", "CHECK")
    assert sql(f"select a, c, d from {table}") == [("z", "a", "a")] * 2


def test_a_view_is_refused_where_a_table_is_needed(node, sql, s):
    sql(f"create view {s}.v as from t")
    for text in ("insert into {} values (9, 9)", "update {} set n = 0", "truncate {}", "drop table {}", "alter table {} drop n"):
        sql.refuses(text.format(f"{s}.v"), "is a view")
    for call in (
        lambda: read(node, f"{s}.v"),
        lambda: write(node, f"{s}.v", pa.table({"id": [1]})),
        lambda: act(node, "drop_table", {"table": f"{s}.v"}),
    ):
        with pytest.raises(REFUSED, match="is a view"):
            call()
    sql.refuses(f"alter table {s}.t rename to v", "exists already")
    sql(f"alter table {s}.v rename to w")
    assert sql(f"select count(*) from {s}.w") == [(3,)]


# Sessions


def test_a_temporary_table_is_invisible_to_others_and_ends_with_its_connection(node, sql, table):
    with session(node) as owner:
        owner.run(f"create temp table {table} (id int primary key); insert into {table} values (1)")
        owner.refuses(f"insert into {table} values (1)", f'"{table}"')
        catalog = f"select table_catalog, table_type from information_schema.tables where table_name like '%{table}'"
        assert (owner(catalog), sql(catalog)) == ([("temp", "LOCAL TEMPORARY")], [])
        assert not [name for name in listed(node) if table in name]
        [stored] = [name for name in logged(node, "create_table") if name.endswith(f".{table}")]
        for text in (f"from {table}", f'from "{stored}"', f'drop table "{stored.lower()}"', f"""from query_table('"' || '{stored}"')"""):
            with pytest.raises(REFUSED, match="no table|does not exist"):
                sql(text)
        with pytest.raises(REFUSED, match="no table"):
            read(node, stored)
        [(transaction,)] = owner("begin")
        owner(f"insert into {table} values (2)", transaction=transaction)
        owner("commit", transaction=transaction)
        assert owner(f"select count(*) from {table}") == [(2,)]
    wait_until(lambda: stored.split(".")[2] in logged(node, "drop_object"), 30, "the session's tables are dropped")


def test_a_session_with_cookies_has_its_own_schema_and_tables(node, s):
    with driver(node, **COOKIES) as first, driver(node, **COOKIES) as second:
        first.adbc_current_db_schema = s
        execute(first, "create temp table own as from t")
        assert (first.adbc_current_catalog, first.adbc_current_db_schema) == ("memory", s)
        assert second.adbc_current_db_schema == "main"
        assert execute(first, "select n from own where id = ?", 2) == [(20,)]
        with pytest.raises(adbc.Error, match="does not exist"):
            execute(second, "from own")
        with pytest.raises(adbc.Error, match="invalid value"):
            second.adbc_current_db_schema = "nowhere"
        [stored] = [name for name in logged(node, "publish_table") if name.endswith(".own")]
    wait_until(lambda: stored.split(".")[2] in logged(node, "drop_object"), 30, "the session's tables are dropped")


def test_an_ingestion_into_the_catalog_temp_does_not_replace_a_permanent_table(node):
    with driver(node) as connection, connection.cursor() as cursor:
        cursor.adbc_ingest("spared", pa.table({"a": [1]}))
        with pytest.raises(adbc.Error, match='no temporary table "spared"'):
            cursor.adbc_ingest("spared", pa.table({"a": [2]}), mode="replace", catalog_name="temp")
        execute(connection, "drop table spared")


def test_a_session_has_a_limited_number_of_temporary_objects(node):
    with driver(node.cluster.leader()) as connection, connection.cursor() as cursor:
        for number in range(200):
            cursor.adbc_ingest(f"t{number}", pa.table({"a": [1]}), temporary=True)
        with pytest.raises(adbc.Error, match="which is the limit"):
            execute(connection, "create temp view v as select 1")
        execute(connection, "create or replace temp table t0 (b int)")


# Durability


def marble(*arguments):
    subprocess.run([binary("marble"), *map(str, arguments)], check=True, capture_output=True, timeout=120)


def test_a_restart_keeps_schemas_and_views_and_reports_a_lost_session(make_cluster):
    [node] = make_cluster(size=1, flags=["--snapshot-distance", "5"]).nodes
    with driver(node, **COOKIES) as connection:
        for text in ("create schema s", "create table t as select 1 a", "create view s.v as from t", "create temp table t (a int)"):
            execute(connection, text)
        for _ in range(6):
            execute(connection, "insert into t values (2)")
        wait_until(lambda: list(node.data_directory.glob("snapshots/*")), 30, "a snapshot")
        node.kill()
        node.start()

        def is_reported():
            with pytest.raises(adbc.Error) as refusal:
                execute(connection, "delete from t")
            return "temporary tables and default schema are gone" in str(refusal.value)

        wait_until(is_reported, 30, "the driver has reconnected")
        assert execute(connection, "from s.v") == [(1,)]
    wait_until(lambda: logged(node, "drop_object"), 30, "the orphaned table is dropped")


def test_a_backup_and_the_archived_log_restore_schemas_and_views(make_cluster, tmp_path):
    [node] = make_cluster(size=1, cluster_id="old").nodes
    directory, endpoint = tmp_path / "backups", ["--endpoint", node.endpoint]
    with session(node) as sql:
        sql.run("create schema s; create table s.t as select 1 a; create view s.v as from t; create schema u; create table u.t (a int)")
        marble("backup", directory, *endpoint)
        archiver = Process([binary("marble"), "archive", directory, *endpoint, "--every", "1"], tmp_path / "archive.log")
        try:
            sql.run("alter view s.v rename to w; drop schema u cascade")
            index = act(node, "status")["groups"][0]["commit_index"]
            wait_until(lambda: any(int(path.name.split("-")[1]) >= index for path in directory.glob("log/*")), 30, "the archive")
        finally:
            archiver.signal(signal.SIGTERM)
            archiver.wait(30)
    restored = make_cluster(start=False, size=1, cluster_id="restored")
    marble("restore", directory, "--data-dir", restored.nodes[0].data_directory, "--cluster-id", "restored", "--at-index", index)
    with session(restored.start().nodes[0]) as sql:
        assert sql("from s.w") == [(1,)]
        sql.refuses("use u", "no schema")
