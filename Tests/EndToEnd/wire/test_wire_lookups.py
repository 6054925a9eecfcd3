"""Repeated lookups are answered in batches, with the results that their sessions would give."""

import random
import select
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest
from rig.processes import wait_until
from wire import SYNC, Raw, bind, close, describe, execute, extended, parse


def lookup(*values, **options):
    return bind(values, statement="s", **options) + execute() + SYNC


def found(*rows, status="I"):
    return ["2", *(f"D {row}" for row in rows), f"C SELECT {len(rows)}", f"Z {status}"]


@pytest.fixture
def client(cluster, table):
    """A connection whose statement `s` has run often enough to be batched."""
    with Raw(cluster.leader()) as raw:
        raw.ask(f"create table {table} (id int primary key, n int); insert into {table} values (1, 10), (2, 20)")
        raw.ask(parse(f"select n from {table} where id = $1", "s"), SYNC)
        for _ in range(4):
            assert raw.ask(lookup(b"1")) == found(10)
        yield raw


@pytest.mark.parametrize(
    ("request_", "answer"),
    [
        (lookup(b"3"), found()),
        (lookup(None), found()),
        (lookup(b"one"), ["E 22P02", "Z I"]),
        (lookup(b"1", b"2"), ["E 08P01", "Z I"]),
        (lookup(b"2", result_formats=[1]), found("\0\0\0\x14")),
        (bind([b"2"], "s") + describe("P") + execute() + SYNC, ["2", "T", *found(20)[1:]]),
    ],
    ids=["missing", "null", "malformed", "too many", "binary", "described"],
)
def test_an_unusual_request_is_answered_before_the_next(client, request_, answer):
    client.send(request_)
    assert client.ask(lookup(b"1")) == answer
    assert client.ask() == found(10)
    assert client.ask(request_) == answer


def test_a_transaction_sees_its_own_rows(client, table):
    client.ask(extended("begin"), extended(f"update {table} set n = 11"), SYNC)
    assert [client.ask(lookup(b"1")) for _ in range(3)] == [found(11, status="T")] * 3


@pytest.mark.parametrize("closing", [close("S", "s") + SYNC, extended("deallocate s") + SYNC, "discard all"])
def test_a_closed_statement_is_gone(client, closing):
    client.ask(closing)
    assert client.ask(lookup(b"1")) == ["E 26000", "Z I"]


def test_a_local_search_path_ends_with_its_request(client, table):
    client.ask(f"create schema {table}_s; create table {table}_s.{table} (id int primary key, n int)")
    assert client.ask(extended(f"set local search_path = {table}_s"), lookup(b"1"))[3:] == found()
    assert client.ask(lookup(b"1")) == found(10)


@pytest.mark.slow
def test_a_lookup_without_a_majority_can_be_cancelled(cluster, client):
    def is_answered_after_cancel():
        client.cancel()
        return select.select([client.socket], [], [], 0)[0]

    leader, followers = cluster.leader(), cluster.followers()
    with ExitStack() as stack:
        for node in followers:
            node.pause()
            stack.callback(node.resume)
        with Raw(leader) as other:
            wait_until(lambda: "E 57P03" in other.ask("select 1"), 60, "the leader has stepped down")
        client.send(lookup(b"1"))
        # A cancel request has no effect before the lookup has begun, which a client can't observe.
        wait_until(is_answered_after_cancel, 60, "the lookup is answered")
        # A BindComplete would show that the batch ignored the requests, and that the session ran the lookup again.
        assert client.ask() == ["E 57014", "Z I"]


def test_a_replaced_table_is_read_by_its_new_columns(cluster, client, table):
    with Raw(cluster.followers()[0]) as other:
        other.ask(f"create or replace table {table} (id int primary key, m int, n int); insert into {table} values (1, 5, 6)")
    assert client.ask(lookup(b"1")) == found(6)


def test_a_follower_returns_each_acknowledged_write(cluster, client, table):
    with Raw(cluster.followers()[0]) as reader:
        reader.ask(parse(f"select n from {table} where id = $1", "s"), SYNC)
        for number in range(50):
            client.ask(f"update {table} set n = {number} where id = 1")
            assert reader.ask(lookup(b"1")) == found(number)


@pytest.mark.parametrize("is_view", [False, True])
def test_concurrent_clients_get_their_own_rows(cluster, table, is_view):
    # The first two differ only in their normalization.
    rows, node = {"\u00e9": [1], "e\u0301": [2, 3], "": [4, 5, 6], "none": []}, cluster.leader()
    values = ", ".join(f"('{key}', {n})" for key, numbers in rows.items() for n in numbers)
    with Raw(node) as raw:
        raw.ask(f"create table {table} as from (values {values}) v(k, n); create index {table}_k on {table} (k)")
        raw.ask(f"create materialized view {table}_v as select k, sum(n) as n from {table} group by k")

    def look_up(seed):
        with Raw(node) as raw:
            raw.ask(parse(f"select n from {table}{'_v' * is_view} where k = $1", "s"), SYNC)
            for key in random.Random(seed).choices(list(rows), k=100):
                expected = [sum(rows[key])] if is_view and rows[key] else rows[key]
                assert sorted(raw.ask(lookup(key.encode()))) == sorted(found(*expected))

    with ThreadPoolExecutor(8) as pool:
        list(pool.map(look_up, range(8)))
