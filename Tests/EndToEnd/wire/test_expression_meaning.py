"""An expression means the same in every kind of statement, and a client sees its own text."""

import os
import random
import re
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from rig.processes import ROOT, wait_until
from rig.sql import sql
from wire import url

pytestmark = pytest.mark.cluster(size=1)

COLUMNS = {"b": "bytea", "tags": "text[]", "ns": "int[]", "s": "text", "d": "date", "ts": "timestamptz", "i": "interval", "x": "float8"}
ROWS = r"""(1, from_hex('00ff'), ['a', 'b'], [1, 2], 'a_b', date '0044-03-15 (BC)', '2024-01-01 00:00+00', interval 1 day, 0.1),
    (2, from_hex('00') || 'ff'::blob, [], [], 'axb', '0044-03-15', '2024-01-01 05:00+00', interval 90 minutes, 0.5),
    (3, from_hex('01'), ['a b'], [3], 'a\_b', '2024-02-29', '2023-12-31 22:00+00', interval 1 month, 1e-10)"""
SHARED = {
    "b": [r"'\x00ff'", r"'\x01'", "'ff'"], "tags": ["['a']"], "ns": ["[1, 2]"], "s": [r"'\x00ff'", "'{a}'"],
    "d": ["'2024-02-29'", "'0044-03-15 (BC)'"], "ts": ["'2024-01-01 02:00+02'"], "i": ["'90 minutes'"], "x": ["0.1::float", "0.5"],
}
OWN = {
    "b": [r"'\000\377'", r"'\x00ff'::bytea"], "tags": ["'{a,b}'", "'{}'", """'{"a b"}'"""], "ns": ["'{1,2}'", "'{}'", "'{3}'::int[]"],
    "d": ["'0044-03-15 BC'"], "s": [r"E'a\x5fb'"], "ts": ["'2024-01-01 00:00 -5'"], "i": ["'P1D'", "'PT1H30M'"], "x": ["1e-10::numeric"],
}


class Client:
    """Runs statements, in which `@` stands for the test's table."""

    def __init__(self, node, way, table):
        self.node, self.table, self.literals = node, table, SHARED
        self.db = None if way == "flight" else psycopg.connect(url(node), autocommit=True)
        self.prepares = way == "extended"
        if self.db:
            self.literals = {name: SHARED[name] + OWN.get(name, []) for name in COLUMNS}

    def __call__(self, *statements):
        for statement in statements:
            text = re.sub(r"@(?!>)", self.table, statement)
            if self.db:
                cursor = self.db.execute(text, prepare=self.prepares, binary=self.prepares)
                rows = cursor.fetchall() if cursor.description else []
            else:
                rows = sql(self.node, text)
        return rows

    def ids(self, *statements):
        return sorted(row[0] for row in self(*statements))

    def accepts(self, statement):
        try:
            self(statement)
        except Exception as error:
            assert "CHECK" in str(error).upper(), error
            return False
        return True


@pytest.fixture(params=["flight", "simple", "extended"])
def run(request, cluster, table):
    columns = ", ".join(f"{name} {kind}" for name, kind in COLUMNS.items())
    sql(cluster.nodes[0], f"create table {table} (id int primary key, {columns})")
    sql(cluster.nodes[0], f"insert into {table} values {ROWS}")
    yield (client := Client(cluster.nodes[0], request.param, table))
    if client.db:
        client.db.close()


def draw_condition(generator, literals, depth=2):
    if depth and generator.random() < 0.7:
        left, right = (draw_condition(generator, literals, depth - 1) for _ in range(2))
        return generator.choice([f"({left} or {right})", f"({left} and not {right})", f"(({left}) <> ({right}))"])
    name = generator.choice(list(COLUMNS))
    value, other = generator.choices(literals[name], k=2)
    forms = [f"{name} = {value}", f"{value} < {name}", f"{name} in ({value}, {other})", f"coalesce(nullif({name}, {value}), {other}) = {name}"]
    forms += {"s": [r"s like 'a\_b'"], "tags": [f"tags @> {value}"]}.get(name, [])
    if literals is not SHARED and name == "s":
        forms += [f"s = any(array[{value}, {other}])", f"s <> all((array[{value}, {other}])::text[])"]
    return f"({generator.choice(forms)})"


FIRST = int(os.environ.get("SEED", "1"))
SEEDS = [FIRST, *(pytest.param(FIRST + each, marks=pytest.mark.slow) for each in range(1, 40))]


@pytest.mark.parametrize("seed", SEEDS)
def test_a_condition_selects_the_same_rows_in_every_statement(run, seed):
    generator = random.Random(seed)
    # The outer comparison makes a wrong meaning of any part visible.
    condition = f"({draw_condition(generator, run.literals)} <> (b = {run.literals['b'][0]}))"
    query, names = f"select id from @ where {condition}", ", ".join(COLUMNS)
    columns = "id int, " + ", ".join(f"{name} {kind}" for name, kind in COLUMNS.items())
    expected = run.ids(query)
    found = {
        "view": run.ids(f"create view @_v as {query}", "from @_v"),
        "materialized": run.ids(f"create materialized view @_m with (refresh_interval = '1 hour') as {query}", "from @_m"),
        "table": run.ids(f"create table @_t as {query}", "from @_t"),
        "insert": run.ids(f"insert into @_t {query} returning id"),
        "update": run.ids(f"update @ set id = id where {condition} returning id"),
        "returning": [key for key, holds in sorted(run(f"update @ set id = id returning id, {condition}")) if holds],
        "merge": run.ids(f"merge into @ using (values (1), (2), (3)) v(k) on id = k when matched and {condition} then update set id = id returning id"),
        "generated": run.ids(
            f"create table @_g ({columns}, holds bool generated always as ({condition}) stored)",
            f"insert into @_g (id, {names}) from @",
            "select id from @_g where holds",
        ),
        "added": run.ids(f"alter table @_g add later bool generated always as ({condition}) stored", "select id from @_g where later"),
        "using": run.ids("create table @_u as select *, 0 as holds from @", f"alter table @_u alter holds type bool using {condition}", "select id from @_u where holds"),
        "delete": run.ids(f"delete from @_u where {condition} returning id"),
    }
    run(f"create table @_c ({columns}, check ({condition}))", f"create table @_a ({columns})", f"alter table @_a add check ({condition})")
    for name in "ca":
        found[f"check {name}"] = [key for key in (1, 2, 3) if run.accepts(f"insert into @_{name} from @ where id = {key}")]
    if run.db:
        found["cursor"] = run.ids(f"declare c cursor with hold for {query}", "fetch all from c")
        found["prepared"] = run.ids(f"prepare p as {query}", "execute p")
        with run.db.cursor().copy(f"copy ({re.sub('@(?!>)', run.table, query)}) to stdout") as copy:
            found["copy"] = sorted(int(key) for (key,) in copy.rows())
    assert found == dict.fromkeys(found, expected), condition


@pytest.mark.parametrize("seed", SEEDS[:8])
def test_a_default_is_the_value_that_an_insert_stores(run, seed):
    generator = random.Random(seed)
    values = {name: generator.choice(run.literals[name]) for name in COLUMNS}
    values["b"] = generator.choice([values["b"], f"({run.literals['b'][0]})"])
    definitions = [f"{name} {kind.replace('bytea', generator.choice(['blob', 'bytea']))} default {values[name]}" for name, kind in COLUMNS.items()]
    run(f"insert into @ values (4, {', '.join(values.values())})")
    run(*(f"alter table @ alter column {name} set default {value}" for name, value in values.items()), "insert into @ (id) values (5)")
    run(f"create table @_c (id int, {', '.join(definitions)})", "insert into @_c (id) values (6)")
    run("create table @_a as select 7 as id", *(f"alter table @_a add {each}" for each in definitions))
    rows = run("select columns(* exclude id)::text from (from @ where id > 3 union all from @_c union all from @_a)")
    assert rows == [rows[0]] * 4, values


@pytest.fixture
def db(cluster):
    with psycopg.connect(url(cluster.nodes[0]), autocommit=True) as connection:
        yield connection


def test_a_literal_in_a_view_has_the_type_of_the_table_in_the_views_schema(db, table):
    db.execute(rf"create schema {table}; create table {table}.{table} as select '\x00ff'::bytea as v; create table {table} (v text)")
    db.execute(rf"create view {table}.own as select count(*) from {table} where v = '\x00ff'")
    assert db.execute(f"table {table}.own").fetchall() == [(1,)]


@pytest.mark.parametrize(
    "query",
    [
        r"select '{a}'::enum('{a}') = '{a}' and b = '\x00ff' from @",
        r"select b = '\x00ff' from @ group by b = '\x00ff'",
        r"select '\x00ff' = b and min(s) = '\x00ff' from @ group by '\x00ff' = b",
        r"select '{a}'::enum('{a}') is not null and b in (" + ", ".join(rf"'\x00{each:02x}'" for each in range(200, 256)) + ") from @",
    ],
    ids=["label", "key", "two types", "many"],
)
def test_a_place_that_takes_no_parameter_does_not_affect_other_literals(db, table, query):
    query = query.replace("@", table)
    db.execute(rf"create table {table} as select from_hex('00ff') as b, '\x00ff' as s; create view {table}_v as {query}")
    assert db.execute(query).fetchall() == db.execute(f"table {table}_v").fetchall() == [(True,)]


ALONE = [
    "select case when id = 1 then ? else ? end from @", "select case when id = 1 then (case id when 1 then ? end) end from @",
    "select coalesce(null, ?)", "select ? union select ?", "select ? as a union all select ? b union all select ? limit 1",
    "(select ?) union (select null where false)", "select v from @ where false union all select ?", "select ? union select v from @ where id = %s",
    "select v from @ intersect select case when true then ? end", "with q as (select ? as v) select ? union select v from @ where false",
]


@pytest.mark.parametrize("query", ALONE)
@pytest.mark.parametrize(("kind", "literal"), [("bytea", r"'\x00ff'"), ("timestamp", "'0044-03-15 00:00:00 BC'"), ("text", r"'\x00ff'")])
def test_a_literal_alone_in_a_branch_has_the_type_of_its_place(db, table, query, kind, literal):
    db.execute(f"create table {table} (id int, v {kind}, vs {kind}[]); insert into {table} (id, v) values (1, {literal})")
    query = query.replace("@", table).replace("?", literal)
    db.execute(f"insert into {table} (v) {query}", [7] if "%s" in query else None)
    db.execute(f"update {table} set vs = array[{literal}, coalesce(null, {literal})]")
    assert db.execute(f"select count(*), count(distinct v), bool_and(vs = [v, v]) from {table}").fetchall() == [(2, 1, True)]
    db.execute(f"create view {table}_v as select id, v from {table} where id = 1 except select 1, {literal}")
    assert db.execute(f"table {table}_v").fetchall() == []


def test_the_checks_and_defaults_of_a_dump_work(db, table):
    db.execute(f"create type {table}_mood as enum ('a', 'b'); create type {table}_bytes as bytea")
    db.execute(
        rf"""create table {table} (moods public.{table}_mood[] default '{{a}}'::public.{table}_mood[], b bytea default '\x00ff'::{table}_bytes,
            s varchar check ((s)::text = any ((array['new'::character varying, 'paid'::character varying])::text[])), n int check (n <> all (array[1, 2])))"""
    )
    assert db.execute(f"insert into {table} (s, n) values ('new', 3) returning moods::text, b").fetchall() == [("[a]", b"\x00\xff")]
    assert db.execute(f"select n from {table} where n = any('{{1,3}}')").fetchall() == [(3,)]
    for values in "'old', 3", "'paid', 2":
        with pytest.raises(psycopg.errors.CheckViolation):
            db.execute(f"insert into {table} (s, n) values ({values})")


def test_the_arguments_of_execute_are_read_only_with_their_transaction(db, table):
    db.execute(f"create sequence {table}; prepare p (bigint) as select $1")
    db.execute("begin read only")
    with pytest.raises(psycopg.errors.ReadOnlySqlTransaction):
        db.execute(f"execute p(nextval('{table}'))")


def test_a_function_has_the_same_name_in_a_view_or_the_view_is_refused(db, table):
    db.execute(f"create view {table} as select json_build_array(1)::text")
    assert db.execute(f"table {table}").fetchall() == [("[1]",)]
    with pytest.raises(psycopg.errors.FeatureNotSupported, match="current_schema in a definition"):
        db.execute(f"create view {table}_other as select current_schema()")


@pytest.mark.parametrize("statement", ["select id::float, nope from public.@ where s like s", "select nope from pg_class", "update public.@ set id = nope::float"])
@pytest.mark.parametrize("prepares", [False, True])
def test_an_error_quotes_what_the_client_has_written(db, table, statement, prepares):
    db.execute(f"create table {table} (id int, s text)")
    statement = statement.replace("@", table)
    with pytest.raises(psycopg.errors.UndefinedColumn) as failure:
        db.execute(statement, prepare=prepares)
    (quoted,) = re.findall(r"LINE 1: (.*)", str(failure.value))
    assert quoted.strip(".") in statement and "pgwire" not in str(failure.value)


def test_listings_show_what_the_client_has_written_without_credentials(cluster, db):
    node, statement = cluster.nodes[0], "select max(range::float) from range(1000000000000) where 'a' not like 'b' || range"
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(db.execute, statement)
        try:
            wait_until(lambda: (statement,) in sql(node, "select sql from marble.statements"), 60, "the statement is listed")
        finally:
            db.cancel()
        assert isinstance(running.exception(), psycopg.errors.QueryCanceled)
    with pytest.raises(psycopg.errors.FeatureNotSupported):
        db.execute("create user ann password 'sesame'")
    with psycopg.connect(url(node)) as other:
        listed = str(other.execute("select query from pg_stat_activity").fetchall() + sql(node, "from marble.activity"))
    assert listed.count("create user ann password …") == 2 and "sesame" not in listed


def test_the_upgrade_notes_find_the_definitions_that_were_misread(cluster, db, table):
    node, page = cluster.nodes[0], (ROOT / "docs/operations/data-checks.md").read_text()
    (query,) = [each for each in re.findall(r"```sql\n(.*?)```", page, re.DOTALL) if "misread" in each]
    # Flight stores a literal as it is written, as 0.5.0 did for all clients.
    for name, run in ("old", lambda text: sql(node, text)), ("new", db.execute):
        own = f"{table}_{name}"
        run(rf"create table {own}_c (b bytea check (b <> '\x00ff'))")
        run(rf"create table {own}_d (b bytea default ('\x00ff'), d date)")
        run(rf"create view {own}_v as from {own}_d where d > '0044-03-15 00:00:00 BC'")
        run(rf"create materialized view {own}_m as from {own}_c where b = '\x00ff'")
    assert sorted(row[0] for row in sql(node, query) if table in row[0]) == [f"{table}_old_{each}" for each in "cdmv"]
