"""Schemas, views, temporary tables and a session's default schema."""

import json
import re
import signal
import subprocess

import adbc_driver_flightsql.dbapi as adbc
import duckdb
import pyarrow as pa
import pytest
from pyarrow import flight
from rig.client import TIMEOUT, act, connected, read, write
from rig.processes import Process, binary, wait_until
from rig.sql import REFUSED
from sql_sessions import COOKIES, driver, execute, logged, session


def listed(node):
    return [table["name"] for table in act(node, "tables")["tables"]]


@pytest.fixture
def node(cluster):
    """A follower, whose changes travel to the leader."""
    return cluster.followers()[0]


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

SETUP = """
create schema s; create schema "U 2"; create table t as select 'main' a; create table m as select 'm' a;
create table s.t as select 's' a, {'c': 1} t2, 5 n; create table "U 2".t as select 'u' a, 1 b;
create table s.k (id int primary key, n int); insert into s.k values (1, 1), (2, 2);
create table s.s as select {'t': {'a': 'field'}} s, {'a': 'struct'} t, date '2020-01-02' d, ' x ' w;
create view s.v as from t; create view s.w as from m; create view v (z) as from t; create view s.x as from main.t;
create view s.nested as select v.a, w.a as b, (select max(id) from k) from v, w;
create recursive view counted (n) as select 1 union all select n + 1 from counted where n < 3
"""
STATEMENTS = """
from s.t; from memory.s.t; from "u 2".T; from memory.t; from memory.main.t; from main.t; table s.t; from x: s.t select x.a
from s.t t(z); from s.t"x" select x.a; select t.a, t from s.t; select t.* from s.t; from nowhere.t; from other.s.t; from s.nothing; select s.t.* from s.t
select s.t.a, memory.s.t.a, memory.t.a, s.t.t2.c from s.t; select memory.main.t.a, main.t.a from t
select s.t.a, t.n from s.t; select s.t.a, "U 2".t.a from s.t, "U 2".t; select t.b from s.t, "U 2".t; select t.a from s.t, "U 2".t
from s.t full join "U 2".t using (a) order by a; from s.t natural full join t order by a; from (s.t cross join "U 2".t), t; from s.t join s.t using (a)
select t from s.t union all select t from s.t; select (select t from "U 2".t) x, t from s.t; select t from s.t, "U 2".t; select *, s.t.n from s.t, "U 2".t
create table "U 2".k as select 2 id, 7 n; merge into "U 2".k using s.k using (id) when not matched then insert; from "U 2".k order by id
merge into "U 2".k using s.k using (id) when matched then update when not matched then insert by name; from "U 2".k order by id
create table k as select 3 id, 3 n; merge into k using s.k using (id) when not matched then insert; from k order by id; drop table k; drop table "U 2".k
select s.t.a from s.t x; select s.t.a from "U 2".t; select s.t.a from s.s; select (select s.t.a from (select 1 a) t) x from s.t
select s.t.n + 1, (select a from s.t), (select x.a from s.t x) from s.t; select extract(year from s.d) y, trim(from s.w) w from s.s
select 1 from s.s where 'a' is distinct from s.w; from (s.t join "U 2".t u on true), m; from s.t left join lateral (from s.k where id = 1) on true
from m, (values (1), (2)) l(i), s.t order by i; from s.t union all by name from "U 2".t order by a; select exists(from s.k), array(from s.k select id order by 1) l
with t as (select 'cte') from t, s.t x, memory.t y; with t as (from t) from t; with t as (select 'cte') from v, s.v y; with "s.t" as (select 1) from s.t
pivot s.k on id in (1, 2) using sum(n); from s.k pivot (sum(n) for id in (1, 2)); unpivot s.k on id, n; select min from (summarize s.k)
describe s.k; describe v; from query('from s.t'); from query_table('s.v'); from query_table(['s.v', 's.w']); from histogram_values(s.k, n)
from s.v; from s.w; from v; from s.x; from s.nested; from counted; select count(*) from s.k; select n from s.k where id = 2
with recursive r(i, n) using key (i) as (select 1, 1 union select r.i, q.n + 1 from r, recurring.r q where r.n < 3) from r; from recurring.r
with recursive r(i, n) using key (i) as (select 1, 1 union select r.i, q.n + 1 from r, query('from Recurring.r') q where r.n < 3) from r
create schema recurring; create table recurring.r as select 7 i; with recursive r(i) as (from recurring.r union select i + 1 from r where i < 8) from r, recurring.r x order by all; drop schema recurring cascade
select nearest.id from s.t join s.k nearest on id = 1; select 1from s.t; select 1 as as from s.t; select x.as from (select 1 as as) x, s.t; from (select 1 as as) x, s.t select x.as as as
from query($$from s.t$$); from query(E'from s.t'); from query_table($q$s.t$q$); from query_table(array['s.t']); from histogram_values(col_name := n, source := s.k)
create type s.e as enum ('s', 'x'); select s.e 's'::text z; use s; from t pivot (sum(n) for a in e); pivot t on a in e using sum(n); reset search_path; drop type s.e
use s; with recursive k as (select 1 id, 1 n union select 9, 9 except from k) from k; with recursive k as (select 9 id union by name from k) from k order by id; reset search_path
use s; describe tables; describe tables from "U 2"; reset search_path
select * from s.k a, s.k b where a.id = 1 order by b.id; insert into s.k values (3, 3) returning k.n; insert into s.k from s.k select id + 10, n
update s.k set n = s.k.n + 1 where s.k.id = 1; update memory.s.k set n = k.n + t.n from s.t where id = 2; update s.k set n = n + 1 where id = 3
insert into s.k values (1, 7) on conflict do update set n = k.n + excluded.n; delete from s.k using m, s.t where id = t.n + 6
merge into s.k using s.t on k.id = t.n when not matched then insert values (t.n, 0); delete from s.k where id = 12; from s.k order by id
create temp table t as select 'temp' a; from t; from main.t; from memory.t; from temp.t; from temp.main.t; from v; from s.v; from s.x
select temp.t.a, memory.t.a from t, memory.t; select (select a from t); from 't'; from query('from t'); from query_table(t)
with t as (select 'cte') from t; with a as (from t), t as (select 'cte') from a, t; with recursive t as (from t union select 'r' from t) from t order by 1
update t set a = a || '!'; insert into t from memory.t; from t order by 1; from memory.t; show tables; alter table t rename to renamed; from t; from renamed order by 1
create temp view tv as from t; create table temp.q (i int); create temp table s.q (i int); create temp table main.q (i int); drop table q; drop table renamed
use s; from t; from m; from v; from main.v; from tv; from memory.t; select current_schema(); show tables; select name from pragma_table_info('t')
create table made as from t; delete from t; from s.made; from s.t; from main.t; use nowhere; set schema = 'main'; from t; set search_path = '"U 2",s'; from t; from made; reset search_path
drop view t; drop table v; drop table if exists v; drop table if exists nowhere.t; drop view if exists nowhere.t; alter view t rename to t2; alter table s.k rename to main.k2
create or replace table v (i int); create or replace view t as select 1; create table if not exists v (i int); create view if not exists t as select 1; create view v as select 1
create view c (a, b) as select 1; create view c as select ?; create view c as from nothing; create view c as select 1 a, 2 a; from c; insert into c values (1, 2); delete from c
create schema s; create schema if not exists S; create schema main; create schema if not exists main; drop schema main; drop schema s; create or replace schema s; create table nowhere.t (i int)
alter table s.k rename to k2; from s.k; from s.k2 order by id; from s.nested; alter view s.w rename to w2; from s.w2; drop schema s cascade; from s.k2; drop schema s; drop schema if exists s
"""


def outcome(call):
    try:
        rows = call()
    except (duckdb.Error, *REFUSED) as error:
        return None, error
    return (rows.column_names, [column.to_pylist() for column in rows.columns]), None


@pytest.mark.filterwarnings("ignore:Arrow output")
def test_names_resolve_as_in_duckdb(make_cluster):
    with duckdb.connect() as reference, session(make_cluster(size=1).nodes[0]) as sql:
        reference.execute(SETUP)
        sql.run(SETUP)
        differences = []
        for text in re.split(r"[;\n]\s*", STATEMENTS.strip()):
            wanted, refusal = outcome(lambda text=text: reference.execute(text).to_arrow_table())
            got, error = outcome(lambda text=text: sql.table(text))
            is_query = not re.match("create|drop|alter|use|set|reset|insert|update|delete|merge", text)
            if (refusal is None) != (error is None) or is_query and wanted != got:
                differences.append(f"{text}: {wanted or refusal} != {got or error}")
        assert not differences, "\n".join(differences)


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


def test_flight_reaches_a_table_of_a_schema_by_its_stored_name(cluster, node, sql, s):
    write(node, f"{s}.put", pa.table({"a": [1]}))
    assert read(cluster.leader(), f"{s}.t").num_rows == 3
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


def test_every_node_sees_a_change_of_names_at_once(cluster, s):
    with session(cluster.leader()) as leader, session(cluster.followers()[1]) as follower:
        for number in range(10):
            leader(f"create or replace view {s}.v as select {number}")
            assert follower(f"from {s}.v") == [(number,)]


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


def test_a_read_through_a_view_is_validated(sql, s):
    sql.run(f"create view {s}.total as select sum(n) total from t; create table {s}.sums (total int)")
    [(transaction,)] = sql("begin isolation level serializable")
    sql(f"insert into {s}.sums from {s}.total", transaction=transaction)
    sql(f"insert into {s}.t values (4, 40)")
    sql.refuses("commit", "has changed", transaction=transaction)


def test_a_transaction_keeps_the_views_of_its_snapshot(sql, s):
    sql(f"create view {s}.v as select 1")
    [(transaction,)] = sql("begin")
    assert sql(f"from {s}.v", transaction=transaction) == [(1,)]
    sql(f"create or replace view {s}.v as select 2")
    assert sql(f"from {s}.v", transaction=transaction) == [(1,)]
    sql("rollback", transaction=transaction)


def test_a_transaction_cannot_update_a_table_that_got_a_key_since_its_snapshot(node, sql, table):
    sql.run(f"create table {table} (id int, n int); insert into {table} values (1, 1), (2, 2)")
    [(name,)] = sql("begin")
    sql(f"from {table}", transaction=name)
    with session(node) as other:
        other(f"alter table {table} add primary key (id)")
    sql.refuses(f"update {table} set n = 5 where n = 1", "has changed since", transaction=name)
    sql("rollback", transaction=name)


def test_views_and_columns_find_the_types_of_their_own_schema(sql, s):
    m = f"{s}_m"
    sql.run(f"create type {m} as enum ('main'); create type {s}.{m} as enum ('own')")
    sql.run(f"create view {s}.v as select enum_first(null::{m}); create view {s}_v as select enum_first(null::{m})")
    sql(f"create table {s}.u (a {m}, b text)")
    sql.run(f"alter table {s}.u add column c {m}; alter table {s}.u alter b type {m}")
    assert sql(f"select distinct column_type from (describe {s}.u)") == [("ENUM('own')",)]
    for schema, label in (("main", "main"), (s, "own")):
        sql(f"use {schema}")
        assert sql(f"select *, enum_first(null::{m}) from {s}.v, {s}_v") == [("own", "main", label)]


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


def test_a_view_is_checked_when_it_is_created(sql, s):
    sql.refuses(f"create view {s}.v as from read_csv('missing.csv')", "isn't available")
    sql.refuses(f"create view {s}.v as select nothing from t", "nothing")
    sql.run(f"create view {s}.a as from t; create view {s}.b as from a")
    sql.refuses(f"create or replace view {s}.a as from b", "refers to itself")
    sql(f"create view {s}.listing as select table_name from information_schema.views where table_schema = '{s}'")
    assert sql(f"from {s}.listing order by 1") == [("a",), ("b",), ("listing",)]
    sql(f"drop table {s}.t")
    sql.refuses(f"from {s}.b", f"{s}.a")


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


def test_a_session_has_a_limited_number_of_temporary_objects(cluster):
    with driver(cluster.leader()) as connection, connection.cursor() as cursor:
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
        for _ in range(20):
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
