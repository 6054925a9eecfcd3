"""A query over a few rows of one table uses a kept plan, and returns what an ordinary statement would."""

import contextlib
import datetime
import os
import random
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg
import pytest
from rig.sql import query
from wire import url

pytestmark = pytest.mark.cluster(size=1)

HAS_HOOKS = Path(os.environ["MARBLE_SQL_LIBRARY_PATH"]).with_name("libmarble-duckdb-scans.so").exists()
KEY = "550e8400-e29b-41d4-a716-44665544000"
TIMES = ["2026-03-29 00:30:00", "2026-03-29 01:30:00", "2026-03-29 02:30:00.5", "2026-03-29"]
ODD_TIMES = ["2026-03-29T01:30:00Z", "2026-03-29T00:30:00.000Z", "2026-03-29 01:30:00+02", "2026-03-28 24:00:00"]
BAD_TIMES = ["2026-02-30", "2026-03-29 01:29:60", "0000-01-01", "2026-03-29T01:30Z", "soon"]
MOMENT = datetime.datetime(2026, 3, 29, 1, 30)
TIME_OPERANDS = [*TIMES, *ODD_TIMES, *BAD_TIMES, MOMENT, MOMENT.replace(tzinfo=datetime.UTC), MOMENT.date()]
NUMBERS = [-1, 0, 1, 2, 127, 128, 2**63 - 1, -(2**63), 2**64, 1.5, 1.0, "1", "1.5", "x", True]

# Each column's type, its stored values, and what it is compared with.
COLUMNS = {
    "tiny": ("tinyint", [-1, 0, 1, 127], NUMBERS),
    "big": ("bigint", [0, 1, 2, 2**63 - 1], NUMBERS),
    "wide": ("ubigint", [0, 1, 2**64 - 1], NUMBERS),
    "price": ("decimal(4, 1)", [1, 1.5, 127], NUMBERS),
    "ratio": ("double", [0, 1.5, "nan", 2**63], NUMBERS),
    "flag": ("boolean", [True, False], [True, False, 1, "t"]),
    "name": ("text", ["", "a", "A", "é", "e\u0301", "it's", "1"], ["", "a", "B", "é", "e\u0301", "it's", "a ", 1]),
    "mood": ("enum('sad', 'glad')", ["sad", "glad"], ["sad", "glad", "mad"]),
    "doc": ("json", ["1", "[1]"], ["1", "[1]", "[ 1]", "{"]),
    "uid": ("uuid", [f"{KEY}0", f"{KEY}a"], [f"{KEY}0", f"{KEY}A".upper(), f"{KEY}5", uuid.UUID(f"{KEY}a"), "x"]),
    "day": ("date", ["2026-03-28", "2026-03-29", "infinity"], TIME_OPERANDS),
    "local": ("timestamp", [*TIMES, "-infinity"], TIME_OPERANDS),
    "nanos": ("timestamp_ns", [*TIMES, "2026-03-29 01:30:00.000000001"], TIME_OPERANDS),
    "zoned": ("timestamptz", TIMES, TIME_OPERANDS),
}
OTHER_CONDITIONS = [
    "id % 2 = 0",
    "id < 9 or tiny = 1",
    "(id < 9 or tiny = 1)",
    "not id between 3 and 5",
    "case when id > 3 and tiny = 1 and id < 30 then false else true end",
    "big is distinct from 1",
    "id >= 2 is true",
    "(id > 2 and (id <= 30) and name like '%')",
    "id<>4",
    "doc->>'$' = '1'",
    "double_id > 8",
]
FORMS = [
    "select t::text, id * 2 as double_id from {} order by id",
    "select id, name, mood::text, uid, id * 2 as double_id from {} order by id desc limit 3",
    "select id, id * 2 as double_id from {} order by tiny nulls first, id limit 4 offset 1",
    "select count(*), sum(id), max(zoned::text), min(name) from {}",
    "select mood, count(*) from {} group by all having count(*) > 1 order by 1",
    "select distinct on (flag) * exclude (ratio, day, local) from {} order by flag, id",
    "select flag, count(*) from {} group by flag order by * limit 2",
    "select id, rank() over (order by big) as r from {} qualify r < 9 order by id",
]


def connect(node):
    return psycopg.connect(url(node), autocommit=True)


def literal(value):
    if value is None:
        return "null"
    return str(value) if isinstance(value, int | float) else "'" + str(value).replace("'", "''") + "'"


def comparison(draw, parameters):
    column = draw.choice(list(COLUMNS))

    def operand():
        value = draw.choice([*COLUMNS[column][2], None])
        if parameters is None:
            return literal(value)
        parameters.append(value)
        return f"${len(parameters)}"

    name = draw.choice([column, column.upper(), f"t.{column}", f'"{column}"'])
    match draw.randrange(7):
        case 0:
            return f"{name} between {operand()} and {operand()}"
        case 1:
            return f"{name} in ({operand()}, {operand()})"
        case _:
            return f"{name} {draw.choice(['=', '=', '<', '<=', '>', '>='])} {operand()}"


def outcome(connection, text, parameters=None):
    """The columns and rows of a query; None if it fails."""
    try:
        cursor = psycopg.RawCursor(connection).execute(text, parameters or None)
    except psycopg.Error:
        return None
    return [(column.name, column.type_code) for column in cursor.description], cursor.fetchall()


@pytest.fixture
def client(cluster):
    with connect(cluster.leader()) as connection:
        yield connection


@pytest.mark.quick_cases("1")
@pytest.mark.parametrize("seed", range(12))
def test_a_generated_query_returns_the_rows_of_an_ordinary_statement(client, table, seed):
    draw = random.Random(seed)
    definitions = ", ".join(f"{name} {column[0]}" for name, column in COLUMNS.items())
    client.execute(f"create table {table} (id int {draw.choice(['', 'primary key'])}, {definitions})")
    for key in range(40):
        values = [draw.choice([*stored, None]) for _, stored, _ in COLUMNS.values()]
        texts = ", ".join(literal(None if value is None else str(value)) for value in values)
        client.execute(f"insert into {table} values ({key}, {texts})")
    client.execute(f"set timezone = '{['UTC', 'Europe/Berlin'][seed % 2]}'")
    answered = 0
    for _ in range(500):
        parameters = draw.choice([None, None, []])
        conditions = [comparison(draw, parameters) for _ in range(draw.choice([1, 1, 2]))]
        conditions += draw.sample(OTHER_CONDITIONS, draw.choice([0, 0, 1]))
        draw.shuffle(conditions)
        form, where = draw.choice(FORMS), " and ".join(conditions)
        text = form.format(f"{table} t where {where}")
        # A subquery makes it an ordinary statement.
        expected = outcome(client, form.format(f"(select * from {table}) t where {where}"), parameters)
        actual = outcome(client, text, parameters)
        # One condition may remove the rows on which another one fails.
        if expected is not None or len(conditions) == 1:
            assert actual == expected, (text, parameters)
        answered += bool(expected and expected[1])
    assert answered > 100


@pytest.fixture
def scores(client, table):
    client.execute(f"create table {table} as select i as id, i % 100 as team, i as score from range(20000) r(i)")
    return table


@pytest.mark.skipif(not HAS_HOOKS, reason="only the scan library can keep a plan")
@pytest.mark.parametrize("rest", ["order by score desc limit 1", "order by score", "group by all", "limit 1"])
def test_other_constants_and_parameters_use_the_same_plan(client, scores, rest):
    text = f"select current_connection_id() from {scores} where team = %s {rest}"
    used = [client.execute(text % team).fetchone() for team in range(10)]
    used += [client.execute(text, [team]).fetchone() for team in range(10)]
    # A plan is renewed after some seconds.
    assert len(set(used)) < 10


@pytest.mark.parametrize("constant", ["printf('%100000d', 1)", "[printf('%100000d', 1)]"])
@pytest.mark.parametrize(
    "form",
    [
        "select current_connection_id(), if(id < 0, {}, null) {}",
        "select current_connection_id() {1} and id::text <> {0}::text",
    ],
)
def test_a_plan_with_a_large_constant_is_not_kept(client, scores, form, constant):
    text = form.format(constant, f"from {scores} where id = 1")
    assert len({client.execute(text).fetchone() for _ in range(3)}) == 3


def test_a_sort_by_all_columns_gets_those_that_are_not_selected(client, table):
    client.execute(f"create table {table} as select -i as rank, i as id from range(5) r(i)")
    text = "select id from {} order by * exclude (id) limit 1"
    assert outcome(client, text.format(table)) == outcome(client, text.format(f"(from {table})"))


@pytest.mark.parametrize(
    "star", ["*", "* exclude (b)", "* replace (a + 1 as a)", "* rename (a as z)", "t.*", "columns(*)", "* like 'a%'"]
)
def test_a_star_in_any_place_gets_all_columns(client, table, star):
    client.execute(f"create table {table} as select 1 as shop, i % 2 as a, -i as b from range(4) r(i)")
    items = [
        "{}",
        "({})",
        "(({}))",
        "x: {}",
        "distinct({})",
        "all {}",
        "distinct on ({}) shop",
        "distinct on (shop) {}",
        "1, {}",
    ]
    clauses = [
        "order by {}",
        "order by ({})",
        "order by shop, {} desc",
        "group by {}",
        "qualify row_number() over (order by {}) = 1",
    ]
    forms = [f"select {each} from @ where shop = 1 order by all" for each in items]
    forms += [f"select rank() over (order by shop) from @ where shop = 1 {each}" for each in clauses]
    for form in forms:
        small, ordinary = (form.format(star).replace("@", f"{each} t") for each in (table, f"(from {table})"))
        assert outcome(client, small) == outcome(client, ordinary), small


def test_a_kept_top_n_forgets_its_cutoff(client, scores):
    for last in 4000, 3000, 3:
        text = f"select score from {scores} where id between 0 and {last} order by score desc limit 2"
        assert client.execute(text).fetchall() == [(last,), (last - 1,)]


@pytest.mark.parametrize("clock", ["now()", "current_timestamp", "localtimestamp", "ago(interval 1 hour)", "uuid()"])
def test_a_kept_plan_reads_the_clock_again(client, scores, clock):
    assert len({client.execute(f"select {clock} from {scores} where id = 1").fetchone() for _ in range(5)}) == 5


def test_a_kept_plan_follows_changes_of_rows_columns_and_zones(client, table):
    client.execute(
        f"create table {table} (n int, seen timestamptz); insert into {table} values (1, '2026-01-01 12:00')"
    )
    text = f"select sum(n)::text, max(hour(seen)) from {table}"
    assert client.execute(text).fetchall() == [("1", 12)]
    client.execute(f"insert into {table} values (2, null)")
    assert client.execute(text).fetchall() == [("3", 12)]
    client.execute(f"alter table {table} alter n type decimal(9, 1)")
    assert client.execute(text).fetchall() == [("3.0", 12)]
    client.execute("set timezone = 'Asia/Tokyo'")
    assert client.execute(text).fetchall() == [("3.0", 21)]


def test_one_text_reads_the_table_that_each_session_names(cluster, client, table):
    client.execute(f"create table {table} as select 1 as n; create schema {table}_s")
    client.execute(f"create table {table}_s.{table} as select 2 as n")
    text = f"select sum(n)::int from {table} where n > 0"
    with connect(cluster.leader()) as other:
        for change, total in [
            ("select 1", 1),
            (f"set search_path = {table}_s, public", 2),
            (f"create temp table {table} as select 3 as n", 3),
            (f"drop table temp.{table}", 2),
        ]:
            other.execute(change)
            assert [each.execute(text).fetchone() for each in (other, client)] == [(total,), (1,)]


def test_a_small_query_obeys_the_timeout(client, scores):
    text = f"select sleep_ms(score) from {scores} where id = %s"
    client.execute(text % 0)
    with pytest.raises(psycopg.errors.QueryCanceled):
        client.execute("set statement_timeout = 200")
        client.execute(text % 19000)
    client.execute("set statement_timeout = 0")
    assert len(client.execute(text % 0).fetchall()) == 1


def test_flight_gets_the_schema_and_rows_of_an_ordinary_statement(cluster, client, table):
    client.execute(f"create table {table} ({', '.join(f'{name} {each[0]}' for name, each in COLUMNS.items())})")
    client.execute(f"insert into {table} values ({', '.join(literal(str(each[1][0])) for each in COLUMNS.values())})")
    selected = "*, sum(big) over (), big::uhugeint, day - local, [doc], {m: mood}, '101'::bit, zoned::timetz, null"
    for condition in "big = 0", "big = 5":
        small, ordinary = (
            query(cluster.leader(), f"select {selected} from {source} where {condition}")
            for source in (table, f"(from {table})")
        )
        assert small.equals(ordinary, check_metadata=True)


def test_a_seed_does_not_outlive_its_query(client, scores):
    text = f"select case when id = 0 then setseed(0.5) end, random() from {scores} where id = %s"
    drawn = set()
    for _ in range(4):
        client.execute(text % 0)
        drawn.add(client.execute(text % 1).fetchone())
    assert len(drawn) == 4


def test_an_error_quotes_the_clients_text(client, scores):
    with pytest.raises(psycopg.errors.UndefinedColumn) as failure:
        client.execute(f"select id from {scores} where team = 1 order by missing")
    assert "marble_" not in str(failure.value)
    assert "where team = 1 order by missing" in str(failure.value)


def test_many_rows_and_a_large_result_arrive_whole(client, scores):
    assert client.execute(f"select count(id) from {scores} where team < 50").fetchall() == [(10000,)]
    rows = client.execute(f"select printf('%9000d', id) from {scores} where team = 1").fetchall()
    assert [int(text) for (text,) in sorted(rows)] == list(range(1, 20000, 100))


@pytest.mark.parametrize(("team", "conflicts"), [(1, True), (2, False)])
def test_a_serializable_transaction_depends_only_on_the_rows_that_it_read(cluster, client, scores, team, conflicts):
    with connect(cluster.leader()) as other:
        client.execute("begin isolation level serializable")
        client.execute(f"select sum(score) from {scores} where team = 1")
        client.execute(f"insert into {scores} values (-1, 1, 5)")
        assert client.execute(f"select min(id) from {scores} where team = 1").fetchall() == [(-1,)]
        other.execute(f"insert into {scores} values (-2, {team}, 5)")
        with pytest.raises(psycopg.errors.SerializationFailure) if conflicts else contextlib.nullcontext():
            client.execute("commit")


def test_concurrent_clients_get_their_own_rows(cluster, scores):
    def read(team):
        with connect(cluster.leader()) as own:
            text = f"select id from {scores} where team = {team} order by score desc limit 1"
            return {own.execute(text).fetchone() for _ in range(50)}

    with ThreadPoolExecutor(8) as pool:
        assert list(pool.map(read, range(8))) == [{(19900 + team,)} for team in range(8)]
