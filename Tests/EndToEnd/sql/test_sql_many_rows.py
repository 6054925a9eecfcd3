"""`executemany` runs its rows together, with the results and errors of one `execute` for each row."""

import datetime as dt
import uuid
from decimal import Decimal

import marbledb
import pandas as pd
import pytest
from rig.cluster import Cluster

#: With more than two parameters, the rows of an insert fill several statements.
ROW_COUNT = 200


@pytest.fixture(scope="module")
def db(tmp_path_factory):
    with (
        Cluster(tmp_path_factory.mktemp("many"), size=1) as cluster,
        marbledb.connect(cluster.endpoints, autocommit=True) as connection,
    ):
        yield connection


def cycled(*values, count=ROW_COUNT):
    return [(number, values[number % len(values)]) for number in range(count)]


def outcomes(db, table, columns, statement, rows, stored=0):
    """For `execute` and for `executemany`: the number of changed rows and the table's rows, or the error."""
    cursor = db.cursor()
    for is_many in False, True:
        cursor.execute(f"create or replace table {table} ({columns})")
        cursor.execute(f"insert into {table} (id) from range({stored})")
        text = statement.replace("{t}", table)
        try:
            if is_many:
                count = cursor.executemany(text, rows).rowcount
            else:
                count = sum(cursor.execute(text, row).rowcount for row in rows)
        except marbledb.DatabaseError as error:
            yield type(error), str(error)
        else:
            yield count, cursor.execute(f"select columns(*)::varchar from {table} order by id").fetchall()


@pytest.mark.parametrize(
    ("kind", "expression", "values"),
    [
        ("bigint", "?", [Decimal("2.5"), 2.5, 3.5, "7", True, None, Decimal("4.00"), "+3"]),
        ("varchar", "?", [1, 2.5, Decimal("1.50"), dt.date(2026, 1, 2), uuid.UUID(int=5), {"a": 1}, [1, 2]]),
        ("date", "?", ["2026-01-31", "2026-1-2", pd.Timestamp("2026-12-31 23:59:59.999999999"), "epoch"]),
        ("json", "?", [{"a": 1}, {"b": [2]}, "[1]", 5]),
        ("enum('a', '1')", "?", ["a", "1", None]),
        ("double", "round(1.23456, ?)", [1, 2, None]),
        ("varchar", "coalesce(?, date '2026-01-01')", ["2026-1-2", None]),
        ("varchar", "typeof(?)", [1, 2**40, "a", 0.5, None]),
        ("integer", "year(?)", [pd.Timestamp("2026-12-31 23:59:59.999999999")]),
    ],
)
def test_an_insert_converts_each_value_by_itself(db, table, kind, expression, values):
    statement = f"insert into {{t}} values (?, {expression}, default), (-1, null, 'x')"
    columns = f"id integer, v {kind}, w varchar default 'd'"
    # The first row with each kind of value may run singly.
    rows = cycled(*values, count=2 * len(values) + 1)
    single, many = outcomes(db, table, columns, statement, rows)
    assert many == single
    assert many[0] == 2 * len(rows)


@pytest.mark.parametrize("bad", [0, 100, *(pytest.param(each, marks=pytest.mark.slow) for each in (1, ROW_COUNT - 2))])
def test_an_insert_reports_its_first_bad_row_and_stores_nothing(db, table, bad):
    rows = [(number, "2026-1-2", 1) for number in range(ROW_COUNT)]
    rows[bad], rows[-1] = (bad, "2026-02-30", 1), (0, "2026-1-2", "later")
    cursor = db.cursor().execute(f"create table {table} (id integer, v date, w integer)")
    with pytest.raises(marbledb.DatabaseError) as single:
        cursor.execute(f"insert into {table} values (?, ?, ?)", rows[bad])
    with pytest.raises(type(single.value)) as many:
        cursor.executemany(f"insert into {table} values (?, ?, ?)", rows)
    assert str(many.value) == str(single.value)
    assert cursor.execute(f"from {table}").fetchall() == []


UPSERT = "insert into {t} (id, v) values (?, ?) on conflict do "
REPEATED = [(1, "1.5"), (9, 2.5), (2, None), (1, Decimal("3.5")), (9, "4")]


@pytest.mark.parametrize(
    ("statement", "rows"),
    [
        ("update {t} set v = $2 where id = $1", REPEATED),
        ("update {t} set v = $2, w = upper($2::varchar) || 'x' where id = $1", REPEATED),
        ("update {t} set v = coalesce(v, 0) + $2::double where id = $1", REPEATED),
        ("update {t} set w = \"user\" || $2 where id = $1", REPEATED),
        ("update {t} set w = user || $2 where id = $1", REPEATED),
        ("update {t} set v = 1 + 1 where id = ?", [(1,), (9,), (2,)]),
        ("update {t} set v = ? where id = ?", [("1", Decimal("1.0")), ("2", "2")]),
        ("update {t} set v = ? where id = ?", [("1", Decimal("1.5")), ("2", "02")]),
        ("update {t} set v = ? where id = ?", [("no row has this key", 9), ("1.5", 1)]),
        ("update {t} set v = ? where id = ?", [("1.5", 1), ("no number", 2)]),
        ("update {t} set v = ? where id = ?", [("-1.5", 1), ("1.5", 1)]),
        ("update {t} set v = missing(?) where id = ?", [(1, 8), (1, 9)]),
        ("delete from {t} where id = ?", [(Decimal(1),), ("2",), (Decimal(9),)]),
        (UPSERT + "update set v = coalesce(v, 0) + excluded.v", REPEATED),
        (UPSERT + "update set v = excluded.v where v is null", REPEATED[:3]),
        (UPSERT + "update set v = (select count(*) from {t})", [(9, 1), (1, 1)]),
        (UPSERT + "update set v = excluded.v", [(1, "1"), (2, "no number")]),
        (UPSERT + "nothing", REPEATED),
    ],
)
def test_each_run_of_a_change_follows_the_runs_before_it(db, table, statement, rows):
    columns = "id integer primary key, v integer check (v >= 0), w varchar, \"user\" varchar default 'u'"
    single, many = outcomes(db, table, columns, statement, rows, stored=3)
    assert many == single


def test_an_update_reads_the_row_of_a_table_named_like_a_function(db):
    statement = 'update {t} set w = to_json("user")::varchar || ? where id = ?'
    single, many = outcomes(db, '"user"', "id integer primary key, w varchar", statement, [("a", 0), ("b", 1)], stored=2)
    assert many == single == (2, [("0", '{"id":0,"w":null}a'), ("1", '{"id":1,"w":null}b')])


def test_a_unique_value_is_free_only_after_the_run_that_releases_it(db, table):
    cursor = db.cursor().execute(f"create table {table} (id integer primary key, v integer unique)")
    cursor.execute(f"insert into {table} values (1, 1), (2, 2)")
    upsert = f"insert into {table} values ($1, $2) on conflict (id) do update set v = excluded.v"
    for statement in f"update {table} set v = $2 + 0 where id = $1", upsert:
        with pytest.raises(marbledb.IntegrityError):
            cursor.executemany(statement, [(1, 2), (2, 1)])


@pytest.mark.parametrize(
    ("statement", "stored"),
    [
        ("insert into {t} values (?, ?, now())", 0),
        ("insert into {t} values ($1, round($2::double, $1 % 2 + 1), now())", 0),
        ("update {t} set v = $2, began = now() where id = $1", ROW_COUNT),
        ("insert into {t} values (?, ?, now()) on conflict do update set v = excluded.v, began = excluded.began", 100),
    ],
)
def test_rows_that_need_casts_share_statements(db, table, statement, stored):
    """`now()` has one value for each statement that DuckDB runs."""
    cursor = db.cursor().execute(f"create table {table} (id integer primary key, v bigint, began timestamptz)")
    cursor.execute(f"insert into {table} (id) from range({stored})")
    cursor.executemany(statement.format(t=table), cycled("5.0", Decimal("5.0")))
    total, statements = cursor.execute(f"select sum(v), count(distinct began) from {table}").fetchone()
    assert total == 5 * ROW_COUNT
    assert statements < ROW_COUNT / 10
