"""The settings of PostgreSQL's clients."""

import psycopg
import pytest
import wire

pytestmark = pytest.mark.cluster(size=1)


@pytest.fixture
def session(cluster):
    with psycopg.connect(wire.url(cluster.nodes[0]), autocommit=True) as connection:
        yield connection


def value(session, sql, *parameters, **options):
    return session.execute(sql, parameters or None, **options).fetchone()[0]


def hour(session):
    return value(session, "select hour(timestamptz '2024-01-01 12:00:00Z')")


def test_reset_restores_the_startup_values(cluster, session):
    session.execute("create schema started")
    options = r"-c TimeZone=asia/tokyo --search-path=started,public -capp.name=a\ b"
    with psycopg.connect(wire.url(cluster.nodes[0]), options=options, autocommit=True) as other:
        for reset in "reset all", "discard all", "reset timezone; set search_path to default; reset app.name":
            other.execute("set time zone 'UTC'; use main; set app.name = 1")
            assert (hour(other), value(other, "select current_schema")) == (12, "public")
            other.execute(reset)
            assert (hour(other), value(other, "select current_schema")) == (21, "started")
            assert (other.info.parameter_status("TimeZone"), value(other, "show app.name")) == ("Asia/Tokyo", "a b")


@pytest.mark.parametrize(
    ("name", "text", "state"),
    [
        ("client_encoding", "LATIN1", "22023"),
        ("DateStyle", "German", "22023"),
        ("standard_conforming_strings", "off", "22023"),
        ("extra_float_digits", "0", "22023"),
        ("statement_timeout", "9" * 30, "22023"),
        ("TimeZone", "Nowhere", "22023"),
        ("search_path", "a.b.c", "22023"),
        ("IntervalStyle", "sql_standard", "22023"),
        ("server_version", "9", "55P02"),
        ("work_mem", "1GB", "42704"),
        ("role", "other", "42501"),
    ],
)
def test_a_value_that_cannot_be_honored_is_refused(cluster, session, name, text, state):
    with pytest.raises(psycopg.Error) as failure:
        session.execute(f"set {name} = '{text}'")
    assert failure.value.sqlstate == state
    with pytest.raises(psycopg.OperationalError, match="FATAL"):
        psycopg.connect(wire.url(cluster.nodes[0]), options=f"-c{name}={text}")


def test_offsets_have_the_signs_of_postgresql(session):
    for zone, expected in {"-7": 5, "'GMT-02:00'": 14, "'+03:00'": 9, "interval '+03:00' hour to minute": 15}.items():
        session.execute(f"set time zone {zone}")
        assert hour(session) == expected
        assert value(session, "select timestamptz '2024-01-01 12:00:00Z'").hour == expected


def test_settings_follow_transactions(session):
    with session.transaction():
        session.execute("set local timezone = 'Asia/Tokyo'; set application_name = 'kept'")
        with session.transaction(force_rollback=True):
            session.execute("set timezone = 'Europe/Berlin'")
            assert hour(session) == 13
        assert hour(session) == 21
    assert hour(session) == 12
    assert [session.info.parameter_status(name) for name in ("TimeZone", "application_name")] == ["UTC", "kept"]


def test_a_prepared_query_reads_the_current_value(session):
    query = "select current_setting('app.tenant', true)"
    assert value(session, query, prepare=True) is None
    assert value(session, "select pg_catalog.set_config(%s, %s, %s)", "app.tenant", "o'@x", False) == "o'@x"
    value(session, "select set_config('app.tenant', 'local', %s)", True)
    assert value(session, query, prepare=True) == "o'@x"
    assert value(session, "select statement from pg_prepared_statements") == query
    session.execute("set statement_timeout = 120000")
    assert ("statement_timeout", "2min", "") in session.execute("show all").fetchall()
    with pytest.raises(psycopg.Error, match="set_config"):
        session.execute("select set_config('app.tenant', range::text, false) from range(1)")


def test_wait_for_views_reaches_the_session(session):
    session.execute("create table events (id int primary key)")
    session.execute("create materialized view counted with (refresh_interval = '1 hour') as select count(*) from events")
    session.execute("set wait_for_views = true")
    session.execute("insert into events values (1)")
    assert (value(session, "show wait_for_views"), value(session, "from counted")) == ("on", 1)


def test_intervals_in_the_style_of_iso_8601(session):
    texts = {
        "0 seconds": b"PT0S",
        "90 minutes": b"PT1H30M",
        "14 months 3 days": b"P1Y2M3D",
        "-0.5 seconds": b"PT-0.5S",
        "-14 months 3 days -3723.25 seconds": b"P-1Y-2M3DT-1H-2M-3.25S",
    }
    session.pgconn.prepare(b"span", b"select $1::interval")
    assert session.pgconn.exec_prepared(b"span", [b"90 minutes"]).get_value(0, 0) == b"01:30:00"
    session.execute("set intervalstyle = iso_8601")
    assert session.info.parameter_status("IntervalStyle") == "iso_8601"
    for written, text in texts.items():
        for given in written.encode(), text:
            assert session.pgconn.exec_prepared(b"span", [given]).get_value(0, 0) == text


def test_a_missing_schema_in_the_search_path_takes_effect_once_it_is_created(cluster, session, table):
    with psycopg.connect(wire.url(cluster.nodes[0]), options=f"-csearch_path={table}_s,public", autocommit=True) as other:
        other.execute(f"create table {table} as select 1 as n")
        assert (value(other, "select current_schema"), value(other, f"from public.{table}")) == ("public", 1)
        assert value(other, f"from {table}", prepare=True) == 1
        session.execute(f"create schema {table}_s")
        other.execute(f"create table {table} as select 2 as n")
        assert (value(other, "select current_schema"), value(other, f"from {table}", prepare=True)) == (f"{table}_s", 2)
    session.execute("set search_path = missing")
    for text in f"create table {table}_other (n int)", "use missing":
        with pytest.raises(psycopg.Error, match="missing"):
            session.execute(text)


@pytest.mark.parametrize(("names", "other"), [("shop,crm", "duckdb"), ("*", "postgresql")])
def test_the_name_of_the_database_selects_the_initial_dialect(make_cluster, names, other):
    (node,) = make_cluster(size=1, flags=["--postgres-dialect-databases", names]).nodes
    for name, options, dialect in ("crm", "", "postgresql"), ("marble", "", other), ("crm", "-cmarble.dialect=duckdb", "duckdb"):
        with psycopg.connect(wire.url(node), dbname=name, options=options, autocommit=True) as connection:
            assert value(connection, "select 7 / 2") == (3 if dialect == "postgresql" else 3.5)
            connection.execute("set marble.dialect = duckdb; reset all")
            assert value(connection, "show marble.dialect") == dialect
