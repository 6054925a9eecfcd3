"""DDL commits a transaction's earlier changes, which a rollback or a retry must not conceal."""

import json

import adbc_driver_flightsql.dbapi as adbc
import marbledb
import pyarrow as pa
import pytest
from pyarrow import flight
from rig.commands import at, try_marble
from rig.processes import wait_until
from rig.sql import begin, sql

pytestmark = [pytest.mark.cluster(size=1), pytest.mark.filterwarnings("error::marbledb.Warning")]


@pytest.fixture
def node(cluster, table):
    sql(cluster.nodes[0], f"create table {table} (id bigint primary key, n bigint)")
    sql(cluster.nodes[0], f"insert into {table} values (1, 0)")
    return cluster.nodes[0]


@pytest.mark.parametrize("change", ["delete from {t} where id = 1", "truncate {t}"])
def test_a_rollback_succeeds_and_logs_what_ddl_has_committed(node, table, change):
    name = begin(node)
    for text in change, "create table {t}_new (id int)", "insert into {t} values (2, 0)":
        sql(node, text.format(t=table), transaction=name)
    sql(node, "rollback", transaction=name)
    wait_for_warning(node, table)
    assert sql(node, f"from {table}") == []


def test_a_rollback_does_not_warn_if_ddl_has_committed_no_rows(node, table):
    with marbledb.connect(node.endpoint) as db:
        for text in "delete from {t} where id = 9", "create table {t}_new (id int)", "delete from {t}":
            db.cursor().execute(text.format(t=table))
        db.rollback()
    assert sql(node, f"from {table}") == [(1, 0)]


def test_an_unknown_rollback_mode_is_refused(node):
    ticket = flight.Ticket(json.dumps({"sql": "rollback", "transaction": begin(node)}))
    options = flight.FlightCallOptions(timeout=30, headers=[(b"marble-rollback", b"strikt")])
    with flight.connect(node.location) as client:
        with pytest.raises(pa.ArrowInvalid, match="marble-rollback"):
            client.do_get(ticket, options).read_all()
        client.do_get(ticket).read_all()


def test_a_driver_with_an_unknown_rollback_mode_begins_no_transaction(node):
    headers = {"adbc.flight.sql.rpc.call_header.marble-rollback": "strikt"}
    with adbc.connect(node.location, db_kwargs=headers, autocommit=True) as connection, connection.cursor() as cursor:
        with pytest.raises(adbc.Error, match="marble-rollback"):
            cursor.execute("begin")


def wait_for_warning(node, table):
    def is_logged():
        return any("only in part" in line and table in line for line in node.process.output().splitlines())

    wait_until(is_logged, 30, "the node logs the partial rollback")


def test_the_rollback_of_a_driver_succeeds_and_is_logged(node, table):
    with adbc.connect(node.location) as connection, connection.cursor() as cursor:
        for text in "insert into {t} values (2, 0)", "create index {t}_n on {t} (n)", "from {t}":
            cursor.execute(text.format(t=table))
            cursor.fetchall()
        connection.rollback()
        cursor.execute(f"select count(*) from {table}")
        assert cursor.fetchall() == [(2,)]
    wait_for_warning(node, table)


def test_a_rollback_logs_a_replacement_that_preceded_ddl(node, table):
    with adbc.connect(node.location) as connection, connection.cursor() as cursor:
        cursor.execute(f"delete from {table} where id = 9")
        cursor.adbc_ingest(table, pa.table({"id": [5]}), mode="replace")
        cursor.execute(f"create table {table}_new (id int)")
        connection.rollback()
    wait_for_warning(node, table)


def test_the_python_package_warns(node, table):
    with marbledb.connect(node.endpoint) as db:
        db.cursor().execute(f"delete from {table}")
        db.cursor().execute(f"create table {table}_new (id int)")
        with pytest.warns(marbledb.Warning, match="only in part"):
            db.rollback()
    wait_for_warning(node, table)


def test_the_shell_warns_and_continues(node, table):
    done = try_marble("sql", *at(node), input=f"begin; delete from {table}; create table {table}_new (id int); rollback; select 42;")
    assert done.returncode == 0 and "only in part" in done.stderr and "42" in done.stdout


def test_the_shell_reports_it_at_the_end_of_its_input(node, table):
    done = try_marble("sql", *at(node), input=f"begin; delete from {table}; create table {table}_new (id int);")
    assert "only in part" in done.stderr


@pytest.mark.parametrize("fault", ["conflict", "loss", "forgotten"])
def test_transact_does_not_repeat_what_ddl_has_committed(node, table, fault):
    attempts = []

    def work(transaction):
        attempts.append(transaction)
        transaction.sql(f"update {table} set n = n + 1")
        transaction.sql(f"create or replace table {table}_new (id int)")
        transaction.sql(f"update {table} set n = n + 10")
        if len(attempts) > 1:
            return
        sql(node, f"update {table} set n = n + 100")
        if fault == "forgotten":
            transaction._end()  # The node can no longer report the commit.
        if fault != "conflict":
            raise marbledb.TransactionLostError("the node has failed")

    error, text = marbledb.Error, "only in part"
    if fault == "forgotten":
        error, text = marbledb.OutcomeUnknownError, "may have committed"
    with marbledb.connect(node.endpoint) as db, pytest.raises(error, match=text):
        db.transact(work)
    assert sql(node, f"select n from {table}") == [(101,)]


def test_temporary_ddl_does_not_conceal_a_concurrent_update(node, table):
    with marbledb.connect(node.endpoint) as db:
        cursor = db.cursor()
        cursor.execute("BEGIN ISOLATION LEVEL snapshot")
        cursor.execute(f"from {table}")
        sql(node, f"update {table} set n = 100")
        cursor.execute("create temp table other (id int)")
        with pytest.raises(marbledb.ConflictError):
            cursor.execute(f"update {table} set n = 1")


def test_temporary_ddl_keeps_the_snapshot_of_transact(node, table):
    def work(transaction):
        transaction.sql(f"from {table}")
        sql(node, f"delete from {table}")
        transaction.sql(f"create temp table copied as from {table}")
        return transaction.sql("from copied").num_rows

    with marbledb.connect(node.endpoint) as db:
        assert db.transact(work) == 1
