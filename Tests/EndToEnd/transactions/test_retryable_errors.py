"""Only a transaction without an effect gets an error that invites a retry."""

import random

import adbc_driver_flightsql.dbapi as adbc
import marbledb
import psycopg
import pyarrow as pa
import pytest
from rig.client import act
from rig.reasons import get, reason_of
from rig.sql import begin, sql

pytestmark = pytest.mark.cluster(size=1)

MIGRATION = "alter table {t}_items alter price type bigint using price * 100"
UPDATE = "update {t} set n = n + 1 where id = 1"
LASTING = [
    MIGRATION,
    "create or replace table {t}_items as select price * 100 as price from {t}_items",
    "alter table {t}_items rename to {t}_old",
    "create view {t}_view as select 1",
    "create sequence {t}_numbers",
    "create index {t}_price on {t}_items (price)",
    "drop table {t}_items",
]
HARMLESS = ["create table if not exists {t}_items (id int)", "create or replace temp table scratch (id int)"]


@pytest.fixture
def node(cluster, table):
    node = cluster.nodes[0]
    sql(node, f"create table {table} (id int primary key, n int)")
    sql(node, f"insert into {table} values (1, 0)")
    sql(node, f"create table {table}_items as select 5 as price")
    return node


@pytest.fixture
def postgres(node):
    with psycopg.connect(f"postgresql://marble@{node.endpoint}/marble", autocommit=True) as connection:
        yield connection


def disturb(node, table, fault):
    if fault == "rollback":
        for (number,) in sql(node, "select id from marble.transactions"):
            act(node, "rollback_transaction", {"id": number})
    else:
        statement = {"write": UPDATE, "alter": "alter table {t} add m int", "drop": "drop table {t}"}[fault]
        sql(node, statement.format(t=table))


def state_of(connection, statement):
    with pytest.raises(psycopg.Error) as raised:
        connection.execute(statement)
    return raised.value.sqlstate


@pytest.mark.parametrize("definition", LASTING + HARMLESS)
def test_a_conflict_is_40001_unless_ddl_has_taken_effect(node, table, postgres, definition):
    for statement in "begin", definition, UPDATE:
        postgres.execute(statement.format(t=table))
    disturb(node, table, "write")
    assert state_of(postgres, "commit") == ("40001" if definition in HARMLESS else "55000")
    postgres.execute(f"begin; {UPDATE.format(t=table)}")
    disturb(node, table, "write")
    assert state_of(postgres, "commit") == "40001"


@pytest.mark.parametrize("definition", ["alter table s alter n type int using n * 2", "create or replace temp table s as from s"])
def test_ddl_that_builds_on_a_temporary_table_is_not_repeated(node, table, postgres, definition):
    for statement in "create temp table s as select 1 as n", "begin", definition, UPDATE:
        postgres.execute(statement.format(t=table))
    disturb(node, table, "write")
    assert state_of(postgres, "commit") == "55000"


@pytest.mark.parametrize("fault", ["write", "alter", "drop", "rollback"])
@pytest.mark.parametrize("last", ["commit", UPDATE, "create table {t}_new (id int)"])
def test_no_later_statement_gets_a_retryable_reason(node, table, fault, last):
    name = begin(node)
    for statement in MIGRATION, UPDATE:
        sql(node, statement.format(t=table), transaction=name)
    disturb(node, table, fault)
    if last != "commit":
        try:
            sql(node, last.format(t=table), transaction=name)
        except pa.ArrowInvalid as error:
            assert "only in part" in str(error)
    assert reason_of(node, get(sql="commit", transaction=name)) == "failed_precondition"


def test_a_request_is_not_retryable_after_its_first_commit(node, table, postgres):
    postgres.execute("begin")
    postgres.execute(f"update {table}_items set price = price * 100")
    request = f"commit; begin; {UPDATE.format(t=table)}; copy {table}_items from stdin; commit"
    postgres.pgconn.send_query(request.encode())
    while postgres.pgconn.get_result().status != psycopg.pq.ExecStatus.COPY_IN:
        pass
    disturb(node, table, "write")
    postgres.pgconn.put_copy_end()
    *_, last = iter(postgres.pgconn.get_result, None)
    assert last.error_field(psycopg.pq.DiagnosticField.SQLSTATE) == b"55000"


def test_a_driver_does_not_repeat_an_ingestion_that_committed_at_once(node, table):
    with adbc.connect(node.location) as connection, connection.cursor() as cursor:
        cursor.adbc_ingest(f"{table}_items", pa.table({"price": pa.array([7], pa.int32())}), mode="append")
        cursor.execute(UPDATE.format(t=table))
        cursor.fetchall()
        disturb(node, table, "write")
        with pytest.raises(adbc.Error, match="only in part"):
            connection.commit()


def test_a_driver_does_not_repeat_an_ingestion_that_created_its_table(node, table):
    with adbc.connect(node.location) as connection, connection.cursor() as cursor:
        cursor.execute(UPDATE.format(t=table))
        cursor.fetchall()
        cursor.adbc_ingest(f"{table}_new", pa.table({"price": [7]}), mode="create")
        disturb(node, table, "write")
        with pytest.raises(adbc.Error, match="only in part: an ingestion had created"):
            connection.commit()
    assert sql(node, f"from {table}_new") == []


@pytest.mark.parametrize("fault", ["write", "rollback", "loss"])
@pytest.mark.parametrize("definition", [MIGRATION, HARMLESS[0]])
def test_transact_runs_ddl_once(node, table, definition, fault):
    attempts = []

    def work(transaction):
        attempts.append(transaction)
        for statement in definition, UPDATE:
            transaction.sql(statement.format(t=table))
        if len(attempts) == 1 and fault == "loss":
            # The node forgets the transaction, as it does when it restarts.
            sql(node, "rollback", transaction=transaction._name)
        elif len(attempts) == 1:
            disturb(node, table, fault)

    with marbledb.connect(node.endpoint) as db:
        if definition == MIGRATION:
            with pytest.raises(marbledb.Error, match="CREATE, ALTER or DROP"):
                db.transact(work)
        else:
            db.transact(work)
    assert len(attempts) == (1 if definition == MIGRATION else 2)


def test_a_cursor_reports_ddl_that_preceded_its_first_change(node, table):
    with marbledb.connect(node.endpoint) as db:
        for definition, reason in (MIGRATION, "failed_precondition"), *((each, "conflict") for each in HARMLESS):
            for statement in definition, UPDATE:
                db.cursor().execute(statement.format(t=table))
            disturb(node, table, "write")
            with pytest.raises(marbledb.Error) as raised:
                db.commit()
            assert raised.value.reason == reason


def test_transact_repeats_work_on_a_temporary_table(node, table):
    attempts = []

    def work(transaction):
        attempts.append(transaction)
        for statement in "create temp table scratch (id int)", UPDATE, "drop table scratch":
            transaction.sql(statement.format(t=table))
        if len(attempts) == 1:
            disturb(node, table, "write")

    with marbledb.connect(node.endpoint) as db:
        db.transact(work)
    assert sql(node, f"select n from {table}") == [(2,)]


def test_a_lack_of_resources_is_not_retryable_after_a_commit(table, postgres):
    excess = f"create view {table}_large as select '{'x' * (1 << 20)}' as x"
    for prefix, state in ("", "53000"), (f"begin; {UPDATE.format(t=table)}; commit; ", "55000"):
        assert state_of(postgres, prefix + excess) == state


def test_a_retry_does_not_drop_the_table_that_a_temporary_one_hid(node, table, postgres):
    create = "create temp table {t}_items (n int)"
    for start, state in ([create, "begin"], "55000"), (["begin", create], "40001"):
        for statement in *start, UPDATE, "drop table {t}_items":
            postgres.execute(statement.format(t=table))
        disturb(node, table, "write")
        assert state_of(postgres, "commit") == state


def test_a_retry_does_not_drop_the_sequence_that_a_temporary_one_hid(node, table):
    sql(node, f"create sequence {table}_numbers")
    statements = [UPDATE.format(t=table), f"drop sequence if exists {table}_numbers"]
    with marbledb.connect(node.endpoint) as db:
        for order in statements[::-1], statements:
            db.sql(f"create temp sequence {table}_numbers")
            for statement in order:
                db.cursor().execute(statement)
            disturb(node, table, "write")
            with pytest.raises(marbledb.Error) as raised:
                db.commit()
            assert raised.value.reason == "failed_precondition", order


def test_a_cursor_does_not_repeat_a_drop_that_uncovered_a_table(node, table):
    reasons = {f'"{table}_items"': "failed_precondition", "temp.scratch": "conflict", '"a b"': "conflict"}
    with marbledb.connect(node.endpoint) as db:
        for name, reason in reasons.items():
            db.sql(f"create temp table {name} (n int)")
            for statement in f"DROP TABLE IF EXISTS {name};", UPDATE.format(t=table):
                db.cursor().execute(statement)
            disturb(node, table, "write")
            with pytest.raises(marbledb.Error) as raised:
                db.commit()
            assert raised.value.reason == reason, name


@pytest.mark.parametrize("definition", [MIGRATION, HARMLESS[0]])
def test_transact_takes_a_lost_statement_for_a_lost_transaction(node, table, definition, monkeypatch):
    def roll_back_after_preparing(*arguments):
        monkeypatch.undo()
        disturb(node, table, "rollback")
        return marbledb._flight_sql._put(*arguments)

    def work(transaction):
        transaction.sql(definition.format(t=table))
        transaction.executemany(f"update {table} set n = n + ?", [(1,)])

    monkeypatch.setattr(marbledb._flight_sql, "_put", roll_back_after_preparing)
    with marbledb.connect(node.endpoint) as db:
        if definition == MIGRATION:
            with pytest.raises(marbledb.Error, match="CREATE, ALTER or DROP"):
                db.transact(work)
        else:
            db.transact(work)
    assert sql(node, f"select n from {table}") == [(0 if definition == MIGRATION else 1,)]


@pytest.mark.parametrize("fault", ["rollback", pytest.param("restart", marks=pytest.mark.slow)])
def test_a_statement_of_an_earlier_transaction_invites_no_retry(node, table, fault):
    with adbc.connect(node.location) as connection, connection.cursor() as earlier, connection.cursor() as cursor:
        earlier.execute(f"from {table}")
        earlier.fetchall()
        connection.commit()
        cursor.execute(MIGRATION.format(t=table))
        cursor.fetchall()
        if fault == "restart":
            node.kill()
            node.start()
        else:
            disturb(node, table, fault)
        with pytest.raises(adbc.Error) as raised:
            earlier.execute(f"from {table}")
        assert b"prepared_statement_not_found" in dict(raised.value.details).values()
        with pytest.raises(adbc.Error, match="only in part"):
            connection.commit()


SWAP = ["create or replace temp table a as select n + 1 as n from b", "create or replace temp table b as from a"]
TEMPORARY_STEPS = [
    "create or replace temp table {x} as select n + 1 as n from {y}",
    "create or replace temp table {x} as select 7 as n",
    "drop table {x}; create temp table {x} as select n * 2 as n from {y}",
    "create temp table if not exists {x} as select 9 as n",
    "update {x} set n = n + (select max(n) from {y})",
    "select n from {x}",
]


@pytest.mark.parametrize("count", [3, pytest.param(60, marks=pytest.mark.slow)])
def test_a_retryable_transaction_finds_the_same_temporary_rows_again(node, table, postgres, count):
    def attempt(statements):
        cursors = [postgres.execute(each) for each in ("begin", *statements, "from a, b", UPDATE.format(t=table))]
        return [each.fetchall() for each in cursors if each.description]

    draw = random.Random(count)

    def step():
        x, y = draw.sample("ab", 2)
        return draw.choice(TEMPORARY_STEPS).format(x=x, y=y)

    for statements in SWAP, *([step() for _ in range(3)] for _ in range(count)):
        for number, name in enumerate("ab"):
            postgres.execute(f"create or replace temp table {name} as select {number + 1} as n")
        first = attempt(statements)
        disturb(node, table, "write")
        if state_of(postgres, "commit") != "55000":
            assert attempt(statements) == first, statements
            postgres.execute("commit")


@pytest.mark.parametrize("position", range(3))
def test_a_cursor_does_not_repeat_temporary_tables_that_replace_each_other(node, table, position):
    with marbledb.connect(node.endpoint) as db:
        db.sql("create temp table b as select 1 as n")
        for statement in *SWAP[:position], UPDATE.format(t=table), *SWAP[position:]:
            db.cursor().execute(statement)
        disturb(node, table, "write")
        with pytest.raises(marbledb.Error, match="only in part"):
            db.commit()


@pytest.mark.parametrize("size", [1, pytest.param(3, marks=pytest.mark.slow)])
def test_every_node_knows_after_a_restart_whether_a_transaction_had_an_effect(make_cluster, size):
    cluster = make_cluster(size=size)
    node = cluster.nodes[-1]
    sql(node, "create table t_items as select 5 as price")
    reasons = {}
    for statement in MIGRATION, HARMLESS[0], "delete from t_items where price > 0", "create view v as select 1":
        name = begin(node)
        sql(node, statement.format(t="t"), transaction=name)
        reasons[name] = "failed_precondition" if statement == MIGRATION or "view" in statement else "transaction_not_found"
    with adbc.connect(node.location) as connection, connection.cursor() as cursor:
        for _ in range(2):
            connection.commit()
            cursor.adbc_ingest("t_items", pa.table({"price": [7]}), mode="append")
        node.kill()
        node.start()
        cluster.leader()
        for each in cluster.nodes:
            for statement in "from t_items", "commit":
                assert {name: reason_of(each, get(sql=statement, transaction=name)) for name in reasons} == reasons
        with pytest.raises(adbc.Error, match="only in part"):
            connection.commit()
    assert act(node, "positions", {})["positions"] == []
