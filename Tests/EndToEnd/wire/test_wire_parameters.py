"""The parameters of PostgreSQL's drivers, and the literals that some of them send instead."""

import asyncio
import contextlib
import datetime as dt
import uuid
from decimal import Decimal

import asyncpg
import psutil
import psycopg
import psycopg2
import pytest
from wire import FLUSH, SYNC, Raw, bind, execute, parse, url

pytestmark = pytest.mark.cluster(size=1)

ID = uuid.UUID(int=7)
NOON = dt.datetime(2024, 1, 1, 12, tzinfo=dt.UTC)
COLUMNS = "n int8, d numeric(12, 2), f float8, s text, u uuid, b bytea, j json, z timestamptz, e date, a int[]"
ROW = f"1, 10, 1.25, 0.5, 'abc', '{ID}', '\\x00ff', '{{}}', '{NOON}', '2024-01-01', '{{1,2}}'"


@pytest.fixture(scope="module")
def urls(cluster, server):
    """Those of a node and of PostgreSQL, which have the same tables."""
    both = [url(cluster.nodes[0]), server.create_database("wire_parameters").url]
    for each in both:
        with psycopg.connect(each, autocommit=True) as connection:
            for name, key in (("t", "primary key"), ("keyless", "")):
                connection.execute(f"create table {name} (id int {key}, {COLUMNS})")
                connection.execute(f"insert into {name} values ({ROW})")
            connection.execute("create table defaults (b bytea not null default '\\x00ff', a int[] default '{}', j jsonb)")
    return both


INFERRED = [
    ("select $1", "a"),
    ("select $1 + 1, 2.5 * $2", 1, Decimal("0.12345")),
    ("select $1::int + $2", 1, 2),
    ("select $2::int, $1::text, $2", "a", 2),
    ("select $1::numeric, $2::float, $3::jsonb", Decimal("1.234567890123456789012"), 0.1, "[1]"),
    ("select cast($1 as numeric) * 2, $2::numeric[]", Decimal("0.00001"), [Decimal("1.23456")]),
    ("select $1::int[], $2::uuid[], $3::timetz", [1, None], [ID], NOON.timetz()),
    ("select $1::int[], $2::text[], $3::int[], $4::date[]", [[1], [2]], [["a", None]], None, []),
    ("select id from t where u = $1 and b = $2 and d > $3", ID, b"\0\xff", Decimal("1.249")),
    ("select id from t where id = any($1) and u = any($2) and s <> all($3)", [1], [ID], ["x"]),
    ("select id from t where id in ($1, $2, $3, $4) limit $5 offset $6", 1, 2, 3, 4, 5, 0),
    ("select id from t where z between $1 and $2 and s like $3", NOON, NOON, "a%"),
    ("select id from t where s ilike '%' || $1 || '%' and $2", "B", True),
    ("select id from t where $1::int is null or id = $1", None),
    ("select id from t where id = $1 or $1 is null", 1),
    ("select n + $1, d * $2, f / $3, z + $4, z - $5 from t", 2**60, Decimal("1.005"), 0.1, dt.timedelta(1), NOON),
    ("select id from t where z > now() - $1::interval and n % $2 = $3", dt.timedelta(99_999), 3, 1),
    ("select z - $1::float * interval '1 hour' from t where d > $2", 1.5, 0.1),
    ("select $1 - id * f, f * id * $2, b || $3 from t", 0.5, 0.5, b"\0\1"),
    ("select id from t where (id, n) < ($1, $2) and (u, b) in (($3, $4), ($5, $6))", 1, 2**60, ID, b"", ID, b"\0\xff"),
    ("select coalesce($1, n), case when id = $2 then $3 else d end from t", None, 1, Decimal("0.125")),
    ("select round(d, $1), lower($2), date_trunc($3, z) from t", 1, "A", "day"),
    ("select id + $1 from t group by id + $1 having count(*) > $2", 1, 0),
    ("select * from generate_series(1, $1::int)", 2),
    ("select * from generate_series(1::int8, $1)", 2),
    ("select x + 1 from unnest($1::float8[]) as u (x) where x > $2", [1.5, 2.5], 2.25),
    ("select id from t where a @> $1 and $2 = any(a)", [1], 2),
    ("update t set n = n + $2, u = $3, a = $4, d = d - $5 where id = $1 returning *", 1, 2**60, ID, [3], Decimal("0.1")),
    ("update keyless set e = $1, b = $2, j = $3 where n = $4 returning *", NOON.date(), b"\\", "[]", 10),
    ("insert into t (id, n) values ($1, $2) on conflict (id) do update set f = $3, n = t.n + $2 returning n, f", 1, 2, 0.1),
    ("insert into t (id, u) select $1, $2 returning u, id + $3", 2, ID, 1),
    ("delete from t where e < $1 returning id", dt.date(2025, 1, 1)),
]


@pytest.mark.parametrize("case", INFERRED, ids=lambda case: case[0])
def test_parameters_are_inferred_as_in_postgresql(urls, case):
    async def run(address):
        connection = await asyncpg.connect(address)
        try:
            await connection.execute("begin")
            statement = await connection.prepare(case[0])
            return [each.name for each in statement.get_parameters()], [tuple(row) for row in await statement.fetch(*case[1:])]
        finally:
            await connection.close()

    assert asyncio.run(run(urls[0])) == asyncio.run(run(urls[1]))


VALUES = [
    ("select %s, %s, %s, %s, %s", 1, 2**70, Decimal("-1.2345678901234567890"), "a\\'b", None),
    ("select %s, %s, %s, %s", b"\0\xff\\", float("inf"), NOON, dt.timedelta(-1, 1, 1)),
    ("select %s::numeric, cast(%s as numeric), %s::float", Decimal("1.23456"), Decimal("-0.00001"), 0.1),
    ("select %s::numeric, %s::numeric[], %s::float[]", "1.23456", [Decimal("1.23456")], [0.1]),
    ("select %s::numeric, %s::numeric, %s::text", 0.123456, 7, 7),
    ("select %s, %s::int[], %s::text[], %s", [[1, 2], [3, 4]], [], ["a,b", None], [b"\0\1"]),
    ("select id from t where id = any(%s) or id = any(%s) or s = any(%s)", [], [1], ["x"]),
    ("select round(d * %s, %s), e + %s, substr(s, %s) from t limit %s", Decimal("1.005"), 4, 1, 2, 1),
    ("select id from t where d > %s and id < %s and z = %s", Decimal("1.249"), 1.5, "2024-01-01 13:00+01"),
    ("select * from generate_series(1, %s)", 2),
    ("select round(d, %s), round(d, %s), b || %s from t", 1, 2, "\\x0102"),
    ("select * from (values (%s, %s), (%s, %s)) as v", 1, "a", 2**40, None),
    ("select %s union all select %s order by 1", 1, Decimal("1.00001")),
    ("update t set b = %s, a = %s, s = %s, j = %s returning b, a, s, j", "\\x0102", "{3}", "\\x0102", "{}"),
    (
        "insert into t (id, f, d) select 2, p0::float, p1::numeric from (values (%s, %s)) as imp_sen (p0, p1) returning f, d",
        *(0.1, Decimal("1.0049")),
    ),
    ("insert into defaults (j) values (%s::jsonb) returning *", "[1]"),
    (r"select E'\u00e9\ud83d\ude00\101\x41\n''\'', bytea '\x0102', numeric '1.23456', ('1.23456')::numeric, 1e-5::numeric",),
    ("select '2020-01-01 10:00+2'::timestamptz, timestamp with time zone '2020-01-01 10:00:00 -0230', '00:00-10:00'::timetz",),
    ("select id from t where z = '2024-01-01 14:00:00 +02:00'",),
    ("""select 'é'::bytea, '[1]'::"jsonb", jsonb '2', %s::numeric[]""", ["1.23456"]),
    ("select interval 'P1DT2H', '2020-01-01 +02'::date, '0044-03-15 10:00 BC'::timestamp < '0001-01-01'",),
    ("select (f / 5)::float, cast(f / 5 as float), array[f / 5]::float[], float '0.1', '{0.1}'::float[] from t",),
    ("select (d * 0.0001)::numeric, cast(n * 100000000000000000 as decimal), round((f / 3)::numeric, 6) from t",),
    ("select 'a_b' like %s, 'axb' like %s, 'A%%' ilike %s, 'a_' not like %s, %s like %s", *[r"a\_%"] * 2, r"a\%", r"a\_", "\\", r"\\"),
    *(("select id from t where s || '_' like %s and upper(s::text) like upper(%s) || '%%'", each, "a") for each in (r"%c\_", r"%b\__", "a%")),
    (r"select ('a_' ~~ E'a\\_'::text), 'a_'!~~'a\_', 'A_' ~~* 'a\_', 'A_' !~~* 'a\_', 'a_' operator(pg_catalog.~~) $$a\_$$",),
    (r"select 'abc_' like t.s || '\_' a, '_' like '\_'::character varying(9) = true, '_' like (array['\_'])[1] is true from t",),
    (r"select '_' like case when '_' like '\_' then '\_' end and true, '_' like (select '\_') as like, '_' like text '\_'",),
    (r"select '_' like max('\_') filter (where true) over (), '\a' like '\_' escape '', '\_' like '\#_' escape '#'",),
    (r"update t set n = 0 where s || '_' like 'abc\_' returning n",),
]


@pytest.mark.parametrize("case", VALUES, ids=lambda case: case[0])
def test_bound_and_interpolated_values_mean_what_they_do_in_postgresql(urls, case):
    def run(address, driver, **options):
        with contextlib.closing(driver.connect(address)) as connection, connection.cursor(**options) as cursor:
            cursor.execute(case[0], case[1:])
            return cursor.fetchall()

    for driver, options in ((psycopg, {}), (psycopg, {"binary": True}), (psycopg2, {})):
        assert run(urls[0], driver, **options) == run(urls[1], driver, **options), (driver.__name__, options)


def test_values_are_never_mistaken_for_strings(urls):
    with psycopg.connect(urls[0], autocommit=True) as db:
        db.execute("create temp table lists (flat text[], deep text[][])")
        for sql, *values in (
            ("select '{{a}}'::text[]",),
            ("insert into lists (flat) values ('{{a}}')",),
            ("insert into lists (flat) values (%b)", [["a"]]),
            ("update lists set flat = %s", [["a"]]),
        ):
            with pytest.raises(psycopg.errors.FeatureNotSupported, match="2 dimensions"):
                db.execute(sql, values)
        db.execute("insert into lists (deep) values (%b), ('{{a}}'), ('{{a}}'::text[][]), (%s::text[][])", [[["a"]]] * 2)
        assert db.execute("select deep from lists").fetchall() == [([["a"]],)] * 4
        for sql in ("select %s > %s", "select greatest(%s, %s)"):
            with pytest.raises(psycopg.errors.NumericValueOutOfRange):
                db.execute(sql, [10**40, 9 * 10**39])
        assert db.execute("select %s::bignum > %s", [10**40, 9 * 10**39]).fetchone() == (True,)
        assert db.execute("select %b::numeric[]", [["1e-5"]], binary=True).fetchone() == ([Decimal("0.00001")],)
        with pytest.raises(psycopg.DataError):
            db.execute("select %b::numeric[]", [["a"]], binary=True)


def test_two_fields_of_an_interval_are_minutes_and_seconds_if_they_have_a_fraction(urls):
    for address in urls:
        with psycopg.connect(address) as db:
            row = db.execute("select %s::interval, %s::interval", ["-1:30.5", "1:30"]).fetchone()
            assert row == (dt.timedelta(seconds=-90.5), dt.timedelta(minutes=90))


@pytest.mark.parametrize("creation", ["create table if not exists", "create or replace temp table"])
def test_definitions_accept_postgresqls_names_of_types(urls, table, creation):
    with psycopg.connect(urls[0], autocommit=True) as db:
        db.execute(f"{creation} {table} (id SERIAL NOT NULL, serial bigserial, jsonb jsonb, primary key (id))")
        db.execute(f"alter table if exists {table} add column other jsonb")
        assert db.execute(f"insert into {table} (jsonb) values ('[]') returning *").fetchall() == [(1, 1, [], None)]


def test_a_column_is_named_without_the_casts_that_describe_it(urls):
    with psycopg.connect(urls[0]) as db:
        (column,) = db.execute("select greatest(%s, %s, %s)", ["a", "b", "c"]).description
        assert column.name == "greatest($1, $2, $3)"


def test_parameters_may_be_unused_and_numerics_have_any_size(cluster):
    with Raw(cluster.nodes[0]) as client:
        assert "D c,1" in client.ask(parse("select $3, $1", types=[23, 0, 0, 16]), bind([b"1", b"b", b"c", None]), execute(), SYNC)
        for text in ("NaN", "-Infinity", "1" * 60 + ".50", "0.000"):
            assert f"D {text}" in client.ask(parse("select $1::numeric"), bind([text.encode()]), execute(), SYNC)


@pytest.mark.parametrize("types", [[], [21, 20]], ids=["untyped", "typed"])
def test_lookups_and_simple_changes_run_without_the_sql_process(make_cluster, table, types):
    # The shared node drops earlier tests' temporary tables in the background, and then describes each statement again.
    (node,) = make_cluster(size=1).nodes
    statements = {
        f"insert into {table} values ($2, $1)": "C INSERT 0 1",
        f"update {table} set n = n + $1 where id = $2": "C UPDATE 1",
        f"select n from {table} where id = $2": "D 10",
        f"select total from {table}_totals where n = $1": "D 3",
        f"delete from {table} where id = $2": "C DELETE 1",
    }
    with Raw(node) as client:
        client.ask(f"create table {table} (id int primary key, n int)")
        client.ask(f"create table {table}_source as select 3 as id, 5 as n")
        client.ask(f"create materialized view {table}_totals as select n, sum(id) as total from {table}_source group by n")
        for number, sql in enumerate(statements):
            assert client.ask(parse(sql, f"s{number}", types or [0, 0]), SYNC) == ["1", "Z I"]
        (process,) = (child for child in psutil.Process(node.process.pid).children() if "queries" in child.cmdline())
        process.suspend()
        try:
            for number, expected in enumerate(statements.values()):
                assert expected in client.ask(bind([b"5", b"1"], f"s{number}"), execute(), SYNC)
        finally:
            process.resume()


@pytest.mark.parametrize(
    ("name", "change", "expected"),
    [
        ("kept", "create table {}_other (n int)", ["D NaN", "D NaN"]),
        ("kept", "alter table {} add m int", ["E 0A000", "E 0A000"]),
        ("", "alter table {} add m int", ["E 40001", "E 0A000"]),
    ],
)
def test_only_a_change_of_its_columns_fails_a_bound_statement(cluster, table, name, change, expected):
    with Raw(cluster.nodes[0]) as client, Raw(cluster.nodes[0]) as other:
        client.ask(f"create table {table} as select 1 as n")
        client.send(parse(f"select $1::numeric, * exclude (n) from {table}", name), bind([b"NaN"], name), FLUSH)
        assert [client.read()[0], client.read()[0]] == ["1", "2"]
        assert other.ask(change.format(table))[0].startswith("C ")
        assert client.ask(execute(), SYNC)[0] == expected[0]
        assert expected[1] in client.ask(bind([b"NaN"], name), execute(), SYNC)


def test_changed_columns_do_not_invite_a_retry_of_committed_ddl(cluster, table):
    with Raw(cluster.nodes[0]) as client, Raw(cluster.nodes[0]) as other:
        assert client.ask(f"begin; create table {table} (n int)")[-1] == "Z T"
        assert client.ask(parse(f"select * from {table}"), SYNC) == ["1", "Z T"]
        assert other.ask(f"alter table {table} add m int")[0] == "C ALTER TABLE"
        assert client.ask(bind(), execute(), SYNC) == ["E 0A000", "Z E"]
