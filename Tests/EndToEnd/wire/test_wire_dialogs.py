"""A node answers the same messages as a real PostgreSQL does: types, tags, SQLSTATEs, rows and transaction states."""

import select
from types import SimpleNamespace

import pytest
from rig.processes import wait_until
from wire import FLUSH, SYNC, Raw, bind, close, describe, execute, extended, parse

pytestmark = pytest.mark.cluster(size=1)

SETUP = [
    "drop table if exists t",
    "create table t (id int primary key, n int not null check (n >= 0))",
    "insert into t values (1, 10), (2, 20), (3, 30), (4, 40), (5, 50)",
]
ALL = "select * from t order by id"
ADD = "update t set n = n + 1 where id = 1"
DUPLICATE = "insert into t values (1, 0)"


def each(text):
    return text.split(" | ")


DIALOGS = {
    "empty": [*each(" | ; ; | -- a | select 1;; select ';'; -- b"), parse("") + bind() + describe("P") + execute()],
    "tags": each(
        "insert into t values (6, 1), (7, 1) returning id | delete from t where id = 9 returning n | select 1 where false"
        " | with a as (select 6 as i) delete from t where id in (select i from a) | values (1) | update t set n = 2"
        " | merge into t using (select 1 as i) s on id = i when matched then update set n = 3"
        " | create table a as select * from t | create unique index i on a (id) | drop index i | alter table a add b int"
        " | create view v as select 1 | drop view v | create temp table b (i int) | truncate a, b | select * from a"
        " | drop table if exists a, b | select * from b | unlisten * | close all | discard plans"
        " | delete from t | truncate t"
    ),
    "lists": each(
        "create table p (i int primary key) | create table c (i int) | create view w as select 1"
        " | drop table t, missing | drop view w, missing | truncate t, missing"
        " | drop table p, c | drop view w, w | create temp table t (i int) | drop table t, t"
    ),
    "local outside a block": each("set local statement_timeout = 1"),
    "errors": each(
        "selec | select 'a | select 1 /* a | select x from t | select t.x from t | select u.x from t | select * from u"
        " | select f(1) | select 'a'::int | select 2147483647 + 1 | select 100000::smallint"
        " | select 'x'::date | select '2020-13-45'::date | select 1::nothing | select n from t, t u"
        f" | select n, count(*) from t | {DUPLICATE} | insert into t values (8, null)"
        " | insert into t values (8, -1) | insert into t (x) values (1) | update t set x = 1 | update t set n = x"
        " | insert into u values (1) | update u set n = 1 | drop table u | create table t (i int)"
        " | alter table t drop x | create table u (a int, a int) | insert into t values ('x', 1)"
        " | create schema s | create schema s | drop schema s | drop schema s | drop view v | drop sequence q"
        " | create index i on t (n) | create index i on t (n) | begin; set constraints all immediate; end"
    ),
    "blocks": each(
        f"commit | rollback | begin | begin | {ADD} | {DUPLICATE} | select 1 | begin |  | commit | start transaction | {ADD}"
        f" | end | begin work read only, deferrable | commit and chain | {ADD} | rollback and chain | abort | commit and chain"
    ),
    "implicit": [
        *each(f"{ADD}; {DUPLICATE}; {ADD} | {ADD}; commit; {ADD}; {DUPLICATE} | {ADD}; begin; {ADD} | rollback"),
        *each(f"{ADD}; rollback; {ADD} | begin; {DUPLICATE}; rollback | rollback | {ADD}; savepoint a"),
        extended(ADD) + extended(DUPLICATE) + extended(ADD),
        extended(ADD) + FLUSH + extended(ADD) + extended(ALL),
        extended(ADD) + bind(statement="missing"),
        extended(ADD) + FLUSH,
    ],
    "modes": each(
        "set transaction read only | begin | set transaction isolation level serializable | show transaction_isolation"
        f" | {ADD} | savepoint a | set transaction read only | {ADD} | rollback to a | {ADD}"
        " | set transaction isolation level repeatable read | rollback"
        f" | set session characteristics as transaction read only | {ADD} | begin read write | {ADD} | commit"
    ),
    "savepoints": each(
        f'savepoint a | begin | savepoint A | {ADD} | savepoint "B" | {ADD} | savepoint a | {DUPLICATE} | release a'
        f' | rollback to a | release a | {ALL} | rollback to b | rollback work to savepoint "B" | {ALL} | rollback to a'
        f' | release "B" | rollback to a | {ALL} | delete from t where id = 2 | commit'
    ),
    "settings": each(
        "begin | set my.a = 1 | savepoint s | set my.a = 2 | rollback to s | show my.a | set local my.a = 3 | commit"
        " | show my.a | set my.a = 4; select x | show my.a | begin | set timezone = 'Asia/Tokyo' | rollback"
        " | select '2020-01-01'::timestamptz"
    ),
    "statements": [
        parse("select n from t where id = $1", "s") + describe("S", "s"),
        parse("select 1", "s"),
        bind([b"2"], "s") + describe("P") + execute() + execute(),
        bind([], "s"),
        bind([b"x"], "s"),
        bind([b"2"], "s", result_formats=[1, 1]),
        close("S", "s") + close("S", "s") + describe("S", "s"),
        parse("select 1; select 2"),
        parse(ADD) + describe("S") + bind() + describe("P") + execute() + execute(),
        execute(),
    ],
    "limits": [
        parse(ALL, "s") + bind(statement="s") + execute(limit=2) * 4,
        "begin",
        bind(statement="s", portal="p") + execute("p", 1),
        "move forward 1 p",
        execute("p", 2) + parse("update t set n = 0 returning n") + bind() + execute(limit=3) * 2,
        execute("p"),
        "commit",
        execute("p"),
    ],
    "cursors": [
        *each(f"declare c cursor for {ALL} | begin | declare c no scroll cursor for {ALL} | update t set n = 0"),
        *each("fetch forward 0 from c | fetch c | move 1 in c | fetch relative 2 c | fetch all c | fetch c | close c"),
        extended("declare h cursor with hold for select id from t where id > $1 order by id", b"1")
        + describe("P", "h"),
        *each(f"savepoint s | declare b binary no scroll cursor for {ALL} | fetch absolute 2 b | fetch prior b"),
        *each("rollback to s | fetch b | rollback to s | declare h cursor for select 1 | rollback to s | commit"),
        parse("fetch 3 h") + describe("S") + bind(result_formats=[1]) + execute(limit=2) * 2,
        *each("select x | fetch 9 h | close all | close h"),
    ],
    "prepare": [
        *each("prepare p (int) as select n from t where id = $1 | execute p (1 + 1) | execute p | execute q"),
        parse("execute p (3)") + bind() + describe("P") + execute(),
        *each("prepare u as update t set n = $1 where id = $2 | execute u (7, '1') | deallocate u | deallocate u"),
        *each("create temp table e (i int) | discard temp | select * from e | begin | discard all | rollback"),
        *each(
            "create temp table e (i int) | set timezone = 'Asia/Tokyo' | discard all | select * from e | execute p (1)"
        ),
    ],
    "changed result": [
        parse(ALL, "all") + parse("select n from t where id = 1", "n") + parse(f"{ADD} returning *", "add"),
        "alter table t add m int",
        *(bind(statement=name) + execute() for name in ["all", "n", "add"]),
    ],
}


@pytest.fixture(scope="module")
def postgres(server):
    server.create_database("wire_dialogs")
    return SimpleNamespace(endpoint=f"127.0.0.1:{server.port}")


def answers(server, requests):
    with Raw(server, user="postgres", database="wire_dialogs") as raw:
        for statement in SETUP:
            raw.ask(statement)
        return [raw.ask(request if isinstance(request, str) else request + SYNC) for request in requests]


@pytest.mark.parametrize("name", DIALOGS)
def test_the_answers_are_those_of_postgresql(cluster, postgres, name):
    requests = [*DIALOGS[name], ALL]
    compared = zip(requests, answers(cluster.nodes[0], requests), answers(postgres, requests), strict=True)
    differences = [f"{request}: {ours} instead of {theirs}" for request, ours, theirs in compared if ours != theirs]
    assert not differences, "\n".join(differences)


def test_answers_wait_for_a_sync_a_flush_or_an_error(cluster, table):
    with Raw(cluster.nodes[0]) as client, Raw(cluster.nodes[0]) as observer:
        client.ask(f"create table {table} (id int)")
        for number in (1, 2):
            client.send(extended("begin"), extended(f"insert into {table} values ({number})"), extended("commit"))
            wait_until(lambda row=f"D {number}": row in observer.ask(f"select id from {table}"), 60, "the row is committed")
        assert not select.select([client.socket], [], [], 0)[0]
        client.send(FLUSH)
        assert "".join(client.read()[0] for _ in range(18)) == "12C" * 6
        client.send(extended("select missing"))
        assert client.read()[0] == "E"
