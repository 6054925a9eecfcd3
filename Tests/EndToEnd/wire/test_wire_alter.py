"""`ALTER TABLE` with several actions."""

import psycopg
import pytest
from wire import url

pytestmark = pytest.mark.cluster(size=1)


@pytest.fixture(params=["duckdb", "postgresql"])
def db(cluster, table, request):
    with psycopg.connect(url(cluster.nodes[0]), options=f"-cmarble.dialect={request.param}", autocommit=True) as connection:
        connection.execute(f"create table {table} (id int primary key, n int, s text)")
        connection.execute(f"insert into {table} values (1, 2, 'x'), (2, 2, null)")
        yield connection


def first(db, table):
    return db.execute(f"select * from {table} where id = 1").fetchone()


@pytest.mark.parametrize(
    ("actions", "row"),
    [
        ("add column a numeric(5, 0) default 3, add column b int[] default array[4, 5]", (1, 2, "x", 3, [4, 5])),
        ("alter column n type text using n::text, alter column n set not null", (1, "2", "x")),
        ("add a int default 3, alter a set not null, add check (a > 0), drop s", (1, 2, 3)),
        ("drop column s, add s int default 3", (1, 2, 3)),
        ("add a int default 3, alter n type bigint, alter s set default 'y', add check (n > 0)", (1, 2, "x", 3)),
    ],
)
def test_all_actions_take_effect(db, table, actions, row):
    assert db.execute(f"alter table only public.{table} {actions}", binary=True).statusmessage == "ALTER TABLE"
    assert first(db, table) == row
    db.execute(f"alter table if exists {table}_missing {actions}")


@pytest.mark.parametrize(
    "action",
    [
        "add n int",
        "add b nothing",
        "drop missing",
        "alter s set not null",
        "alter missing type text",
        "add check (n > 2)",
        "rename n to m",
        ", add b int",
        "alter n type bigint, alter s type bigint using n",
    ],
)
def test_a_foreseeable_failure_changes_nothing(db, table, action):
    with pytest.raises(psycopg.Error):
        db.execute(f"alter table {table} add a int, {action}")
    assert first(db, table) == (1, 2, "x")


def test_a_later_failure_lists_the_applied_actions(db, table):
    with pytest.raises(psycopg.errors.UniqueViolation, match=f"taken effect: alter table {table} add a int, drop s$"):
        db.execute(f"alter table {table} add a int, drop s, add unique (n), add b int")
    assert first(db, table) == (1, 2, None)


def test_the_check_sees_the_changes_of_the_transaction(db, table):
    with db.transaction():
        db.execute(f"update {table} set s = 'y'")
        db.execute(f"alter table {table} add a int, alter s set not null")
    assert first(db, table) == (1, 2, "y", None)
