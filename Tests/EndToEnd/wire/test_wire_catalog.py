"""The catalog that PostgreSQL's clients read."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor

import asyncpg
import psycopg
import pyarrow as pa
import pytest
import wire
from adbc_driver_postgresql import dbapi
from rig.commands import marble
from rig.security import add_token
from rig.sql import sql as flight

pytestmark = pytest.mark.cluster(size=1)


@pytest.fixture
def session(cluster):
    with psycopg.connect(wire.url(cluster.nodes[0], "ann"), dbname="shop", autocommit=True) as connection:
        yield connection


def rows(session, sql, *parameters):
    return session.execute(sql, parameters or None).fetchall()


def test_functions_describe_the_connection(session):
    cursor = session.execute("select current_user, current_database(), pg_backend_pid(), pg_catalog.version()")
    *values, version = cursor.fetchone()
    assert values == ["ann", "shop", session.info.backend_pid]
    assert version.startswith("PostgreSQL 15.0 (MarbleDB")
    assert [column.name for column in cursor.description] == ["current_user", "current_database", "pg_backend_pid", "version"]


def test_a_definition_cannot_depend_on_the_user(session):
    for statement in "create view mine as select current_user", "create table mine (who text default session_user)":
        with pytest.raises(psycopg.errors.FeatureNotSupported):
            session.execute(statement)


def test_idioms_of_catalog_queries(session):
    query = "select exists (select from pg_namespace where nspname like 'pg\\_c%'), 'numeric(3, 1)'::regtype::oid"
    assert rows(session, query) == [(True, 1700)]


def test_public_is_main(session):
    for statement in [
        "create schema if not exists public",
        "create sequence public.ids",
        "create type public.size as enum ('s')",
        "create table shop.public.t (id int primary key default nextval('public.ids'::regclass), user text, s public.size)",
        "create table public.child (id int references public.t (id) not enforced)",
        "create index i on public.t (user)",
        "drop index public.i",
        "alter table public.t add column version int",
        "create materialized view public.m as select count(*) from public.t",
        "create temp table t as select current_user as who",
        "insert into public.t (user) select who || '!' from pg_temp.t",
        "update public.t set version = 2 where public.t.id = 1",
    ]:
        session.execute(statement)
    assert rows(session, 'select "public".t.id, user, version from shop.public.t') == [(1, "ann!", 2)]
    assert rows(session, "select public.who from t public") == [("ann",)]
    assert rows(session, "select 't'::regclass = 'public.t'::regclass, 'main.t'::regclass") == [(False, "public.t")]
    with session.cursor().copy("copy public.t (id) to stdout") as copy:
        assert list(copy.rows()) == [("1",)]


def test_the_catalog_has_the_types_of_results(session):
    types = "tinyint uinteger ubigint hugeint decimal(9,2) real text blob uuid json timetz timestamp_ns interval bit"
    types = [*types.split(), "enum('a')", "int[][]", "uuid[]", "struct(a int)", "map(int, int)"]
    session.execute(f"create table typed ({', '.join(f'c{number} {name}' for number, name in enumerate(types))})")
    session.execute("create view viewed as from typed")
    query = "select atttypid, atttypmod from pg_attribute join pg_type on oid = atttypid where attrelid = %s::regclass order by attnum"
    for name in "typed", "viewed":
        result = session.execute(f"from {name}").pgresult
        assert rows(session, query, name) == [(result.ftype(column), result.fmod(column)) for column in range(len(types))]


def test_information_schema_has_the_constraints(session):
    session.execute("create table parent (a int, b int, constraint pk primary key (b, a))")
    session.execute("create table kid (x int, y int, constraint fk foreign key (x, y) references parent (b, a) not enforced)")
    query = """select k.column_name, p.table_schema, p.column_name from information_schema.table_constraints
        join information_schema.referential_constraints r using (constraint_name)
        join information_schema.key_column_usage k using (constraint_name)
        join shop.information_schema.key_column_usage p on p.constraint_name = r.unique_constraint_name
            and p.ordinal_position = k.position_in_unique_constraint
        where constraint_type = 'FOREIGN KEY' and k.table_name = 'kid' order by 1"""
    assert rows(session, query) == [("x", "public", "b"), ("y", "public", "a")]


def test_names_need_no_plain_spelling(session):
    name = '''"It's ""@x"" \\ pgwire__user ü"'''
    session.execute(f"create table {name} ({name} int primary key)")
    query = "select conrelid::regclass, pg_get_constraintdef(oid) from pg_constraint where conrelid = %s::regclass"
    assert rows(session, query, name) == [(name, f"PRIMARY KEY ({name})")]
    assert rows(session, "select to_regclass('missing'), null::regclass") == [(None, None)]


def test_missing_objects_have_their_sqlstates(session):
    for value, state in {"'x'::regclass": "42P01", "'x'::regtype": "42704", "'x'::regnamespace": "3F000", "current_setting('x')": "42704"}.items():
        with pytest.raises(psycopg.Error) as caught:
            session.execute(f"select {value}")
        assert caught.value.sqlstate == state


def test_an_applications_names_keep_their_meaning(cluster, session):
    session.execute(r"""create table words as select 'u' as user, 's' as current_schema, 'r' as current_role, 'k' as indkey,
        4 as tableoid, 'i' as typinput, {a: 5} as public, 'a\b' as name""")
    session.execute("create view worded as from words")
    tables = ["pg_user", "information_schema_tables", "pgwire_types"]
    for name in tables:
        session.execute(f"create table {name} as select 7 as a")
    for query in [
        *(f"from {name}" for name in tables),
        "select current_schema, current_role, public.a, indkey from words",
        "select current_role from worded",
        "select user, indkey, tableoid, upper(typinput), format('{}', 1) from words where exists (from pg_tables)",
        "select public.x from (select 1 x) public",
        "select 1 user, user + 1",
        "select {user: 1}.user, list_transform([1], lambda user: user + 1)",
        "select current_role, version.current_role + 1 from (values (1)) version(current_role)",
        "with version(a) as materialized (select 1) from version",
        "select count(*) from duckdb_tables() where database_name = current_database() and schema_name = current_schema()",
    ]:
        assert rows(session, query) == flight(cluster.leader(), query), query
    assert rows(session, "select public.a, public.words.name[1], usename from public.words, pg_catalog.pg_user") == [(5, "a", "ann")]
    assert rows(session, "insert into words (current_role) values (current_role || '!') returning current_role") == [("ann!",)]
    assert session.execute("select indkey from words").description[0].type_display == "text"


def test_the_definitions_of_orms_and_pg_dump(session):
    session.execute("create table if not exists public.dumped (id serial not null, serial text)")
    session.execute("alter table dumped add column big bigserial")
    session.execute("alter table only public.dumped add constraint dumped_pkey primary key (id)")
    session.execute("create index dumped_serial on public.dumped using btree (serial)")
    session.execute('create index dumped_like on dumped (id, "serial" varchar_pattern_ops desc)')
    assert rows(session, "insert into dumped (serial) values ('a') returning *") == [(1, "a", 1)]


def test_adbc_appends_to_a_table(cluster, session):
    with dbapi.connect(wire.url(cluster.nodes[0]), autocommit=True) as connection, connection.cursor() as cursor:
        for mode in "create", "append":
            cursor.adbc_ingest("ingested", pa.table({"a": [1]}), mode=mode)
    assert rows(session, "from ingested") == [(1,), (1,)]


def test_index_keys_are_vectors_in_both_formats(cluster, session):
    session.execute("create table paired (a int, b int, primary key (b, a))")
    query = "select indkey from pg_index where indrelid = 'paired'::regclass"
    cursor = session.execute(query, prepare=True)
    assert (cursor.description[0].type_code, cursor.fetchall()) == (22, [("2 1",)])
    with asyncio.Runner() as runner:
        connection = runner.run(asyncpg.connect(wire.url(cluster.nodes[0])))
        assert runner.run(connection.fetchval(query)) == [2, 1]
        runner.run(connection.close())


def test_the_nodes_sessions_are_listed(cluster, session):
    assert int(rows(session, "show max_connections")[0][0]) > 0
    query = "select usename, application_name, state from pg_stat_activity where pid = %s"
    assert rows(session, query, session.info.backend_pid) == [("ann", "", "active")]
    with psycopg.connect(wire.url(cluster.nodes[0], "bob"), application_name="job") as other:
        assert rows(session, query, other.info.backend_pid) == [("bob", "job", "idle")]
        other.execute("select 1")
        assert rows(session, query, other.info.backend_pid) == [("bob", "job", "idle in transaction")]


def test_sessions_have_their_times_and_last_statement(cluster, session):
    columns = "backend_start, xact_start, query_start, state_change, query"
    with psycopg.connect(wire.url(cluster.nodes[0], "bob"), autocommit=True) as other:

        def listed():
            return rows(session, f"select {columns} from pg_stat_activity where pid = %s", other.info.backend_pid)[0]

        connected, transaction, statement, changed, query = listed()
        assert (transaction, statement, query) == (None, None, None) and changed is not None
        other.execute("begin")
        _, begun, *_ = listed()
        other.execute("select 1")
        again, transaction, statement, changed, query = listed()
        assert (again, transaction, query) == (connected, begun, "select 1")
        assert connected < transaction < statement < changed
        other.execute("commit")
        assert listed()[1] is None
        other.execute("begin")
        stop = "select pg_terminate_backend(pid) from pg_stat_activity where state = 'idle in transaction' and pid = %s"
        for age, expected in ("1 hour", []), ("-1 hour", [(True,)]):
            assert rows(session, f"{stop} and state_change < now() - interval '{age}'", other.info.backend_pid) == expected
        # Leaving the block would commit, which races with the termination.
        other.close()
    own = "select xact_start <= query_start, state_change = query_start from pg_stat_activity where pid = pg_backend_pid()"
    assert rows(session, own) == [(True, True)]


def test_common_queries_for_locks_and_sizes_work(session, table):
    assert rows(session, "select pid from pg_stat_activity where cardinality(pg_blocking_pids(pid)) > 0") == []
    session.execute(f"create table {table} as select 1 as id")
    query = "select pg_total_relation_size(relid) > 0 from pg_catalog.pg_statio_user_tables where relname = %s"
    assert rows(session, query, table) == [(True,)]


def test_the_catalog_has_what_dbeaver_reads(session):
    assert rows(session, "select pg_stat_get_numscans(oid), proargdefaults from pg_proc, pg_aggregate, pg_policies") == []


def test_a_caller_sees_only_its_grants(make_cluster, tmp_path):
    path = tmp_path / "access-list"
    marble("password", "root", "--role", "admin", "--file", path, input="correct horse\n")
    marble("password", "ann", "--role", "reader", "--on", "main.open", "--file", path, input="correct horse\n")
    cluster = make_cluster(start=False, size=1, flags=["--auth-tokens-path", path])
    cluster.tokens = {"admin": add_token(path, "admin", "admin")}
    cluster.nodes[0].start()
    root, ann = (
        psycopg.connect(wire.url(cluster.nodes[0], user), password="correct horse", autocommit=True) for user in ("root", "ann")
    )
    with root, ann:
        root.execute("create schema secrets; create type secret_kind as enum ('secret'); create sequence secret_ids")
        root.execute("create table secret (secret int primary key); create view secret_view as from secret")
        root.execute("create table open (id int references secret (secret) not enforced)")
        for relation in "class attribute namespace type enum constraint views indexes sequences".split():
            assert "secret" in str(rows(root, f"table pg_{relation}"))
            assert "secret" not in str(rows(ann, f"table pg_{relation}"))
        query = "select 'open'::regclass::oid, has_table_privilege('open', 'insert'), to_regclass('secret')"
        [(oid, *others)] = rows(root, query)
        assert others == [True, "secret"] and oid < 2**31
        assert rows(ann, query) == [(oid, False, None)]
        query = "select usename from pg_stat_activity order by 1"
        assert (rows(root, query), rows(ann, query)) == ([("ann",), ("root",)], [("ann",)])


def test_a_schema_named_public_takes_precedence(make_cluster):
    with psycopg.connect(wire.url(make_cluster(size=1).nodes[0]), autocommit=True) as session:
        session.execute("create table t as select 1")
        assert session.execute("from public.t", prepare=True).fetchall() == [(1,)]
        session.execute("create schema memory.public")
        session.execute('create table public.t as select 2 as "1"')
        assert session.execute("from public.t", prepare=True).fetchall() == [(2,)]
        assert rows(session, "select schemaname from pg_tables order by 1") == [("main",), ("public",)]


def test_a_catalog_query_keeps_its_description_while_others_change_the_catalog(cluster, session):
    session.execute("create table steady (n int); create view steady_view as from steady")
    query = "select atttypid, atttypmod from pg_attribute join pg_type on oid = atttypid where attrelid = %s::regclass order by attnum"
    is_done = threading.Event()

    def churn():
        while not is_done.is_set():
            with psycopg.connect(wire.url(cluster.nodes[0], "ann"), autocommit=True) as other:
                other.execute("create temp table passing (n int); create table passed (n int); drop table passed")

    with ThreadPoolExecutor(1) as pool:
        changes = pool.submit(churn)
        try:
            for _ in range(6):
                assert session.execute(query, ["steady"], prepare=False).fetchall() == [(23, -1)]
        finally:
            is_done.set()
        changes.result()
