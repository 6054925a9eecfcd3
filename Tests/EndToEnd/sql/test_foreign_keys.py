"""Foreign keys as declarations, and the addition and removal of constraints by their names."""

import pytest
from pyarrow import flight
from rig.client import TIMEOUT, act, connected
from rig.commands import marble
from rig.commits import restored
from rig.sql import REFUSED, begin, flight_sql, sql

KEYS = "select table_name, constraint_name, column_names, referenced_table, referenced_column_names from marble_foreign_keys()"


@pytest.fixture
def node(cluster):
    node = cluster.followers()[0]
    run(node, "drop schema if exists s cascade", "create schema s")
    run(node, "create table s.p (id int constraint pk primary key, a int, b int, constraint ab unique (a, b))")
    run(node, "create table s.c (id int primary key, p int references s.p not enforced not null)")
    return node


def run(node, *statements):
    for statement in statements:
        sql(node, statement)


def test_a_declaration_follows_renames_and_copies(node, make_cluster, tmp_path):
    run(node, "insert into s.c values (1, 99)", "alter table s.p rename to s.q", "alter table s.q rename id to k")
    act(node, "alter_table", {"table": "s.c", "rename_to": "s.d"})
    run(node, "alter table s.d rename p to r", "alter table s.d add check (r > 0)", "truncate s.q")
    marble("backup", tmp_path / "backup", "--endpoint", node.endpoint)
    for each in (node, restored(make_cluster, tmp_path / "backup")):
        assert sql(each, KEYS) == [("d", "c_p_fkey", ["r"], "q", ["k"])]


@pytest.mark.parametrize(
    "statement",
    [
        "alter table s.c drop constraint C_P_FKEY",
        "alter table s.c drop p",
        "drop table s.c",
        "create or replace table s.c (p int)",
        "drop table s.p cascade",
        "alter table s.p drop constraint pk cascade",
    ],
)
def test_a_declaration_goes_with_what_it_names(node, statement):
    run(node, statement, "create table if not exists s.p (id int primary key)", "create table if not exists s.c (p int)")
    assert sql(node, KEYS) == []


def test_flight_sql_and_the_information_schema_list_declarations(node):
    run(node, "create table s.m (constraint f foreign key (x, y) references s.p (b, a) on delete no action not enforced, x int, y int)")
    run(node, "alter table s.c add boss int references s.c not enforced")

    def keys(command, *fields):
        with connected(node) as client:
            rows = client.do_get(flight.Ticket(flight_sql(command, *fields)), TIMEOUT).read_all()
        return [tuple(row.values()) for row in rows.select(["fk_column_name", "pk_column_name", "key_sequence", "pk_key_name"]).to_pylist()]

    simple, composite = [("p", "id", 1, "pk")], [("x", "b", 1, "ab"), ("y", "a", 2, "ab")]
    assert keys(b"CommandGetImportedKeys", (2, b"s"), (3, b"m")) == composite
    assert keys(b"CommandGetExportedKeys", (2, b"s"), (3, b"p")) == simple + composite
    assert keys(b"CommandGetCrossReference", (2, b"s"), (3, b"p"), (5, b"s"), (6, b"c")) == simple
    assert keys(b"CommandGetImportedKeys", (3, b"m")) == []
    names = sql(node, "select constraint_name from memory.information_schema.table_constraints where constraint_type = 'FOREIGN KEY'")
    assert names == [("c_boss_fkey",), ("c_p_fkey",), ("f",)]


def test_a_refused_statement_changes_nothing(node):
    before = sql(node, "select sql from duckdb_tables()")
    for statement, message in {
        "create table s.n (p int references s.p)": "NOT ENFORCED",
        "create table s.n (p int references s.p on delete cascade not enforced)": "action",
        "create table s.n (p int references s.missing not enforced)": "missing",
        "create table s.n (p int references s.p (a) not enforced)": "primary key or a UNIQUE",
        "alter table s.c add x int references s.p (a, b) not enforced": "one distinct column",
        "alter table if exists s.c add foreign key (p) references s.missing not enforced": "missing",
        "alter table s.c add constraint c_p_fkey foreign key (id) references s.p not enforced": "already",
        "alter table s.p add constraint pk check (a > 0)": "already",
        "alter table s.c drop constraint missing": "no constraint",
        "alter table s.p drop constraint pk": "CASCADE",
        "drop table s.p": "CASCADE",
    }.items():
        with pytest.raises(REFUSED, match=message):
            sql(node, statement)
    assert sql(node, "select sql from duckdb_tables()") == before


def test_constraints_are_added_and_dropped_by_name(node):
    run(node, "insert into s.p values (1, 1, 1)", "alter table s.p add constraint small check (a < 2)")
    with pytest.raises(REFUSED, match="violates"):
        sql(node, "alter table s.p add check (a > 1)")
    for name, row, message in (
        ("small", "2, 2, 2", 'CHECK constraint "small"'),
        ("ab", "3, 1, 1", 'UNIQUE constraint "ab"'),
        ("pk cascade", "1, 0, 0", r"key \(1\) .* exists already"),
    ):
        with pytest.raises(REFUSED, match=message):
            sql(node, f"insert into s.p values ({row})")
        run(node, f"alter table s.p drop constraint {name}", f"alter table s.p drop constraint if exists {name}", f"insert into s.p values ({row})")
    assert sql(node, "select count(*) from s.p") == [(4,)]


def test_a_violated_check_leaves_the_transaction_open(node):
    run(node, "alter table s.c drop constraint c_pkey")
    name = begin(node)
    sql(node, "insert into s.c values (1, -1), (1, 1)", transaction=name)
    with pytest.raises(REFUSED, match="violates"):
        sql(node, "alter table s.c add check (p > 0)", transaction=name)
    sql(node, "rollback", transaction=name)
    assert sql(node, "from s.c") == []


def test_an_indexed_enum_gets_another_label(node):
    run(node, "create table s.e (e enum('a'))", "create index i on s.e using art (e)", "insert into s.e values ('a')")
    run(node, "alter table s.e alter e type enum('a', 'b')", "insert into s.e values ('b')")
    assert sql(node, "from s.e where e in ('a', 'b')") == [("a",), ("b",)]
