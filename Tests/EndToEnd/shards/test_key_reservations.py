"""Clients race for the same keys through all gateways of a distributed cluster, beside upsert streams to the same table."""

import contextlib
import functools
import random
import threading
from concurrent.futures import ThreadPoolExecutor

import pyarrow as pa
import pytest
from rig.client import read, write
from rig.commits import repeating
from rig.sql import REFUSED, begin, rows_of, sql

ROUNDS = 8
GROUPS = 8


def row(key, value):
    return key % GROUPS, key, value


def batch(rows):
    return pa.table(list(map(list, zip(*rows, strict=True))), names=["g", "id", "v"])


def create(nodes, table, more=""):
    sql(nodes[0], f"create table {table} (g bigint, id bigint, v bigint, primary key (g, id) {more}) partitioned by (g)")


def race(nodes, client, *arguments):
    """Calls `client(number, node, *arguments)` for all nodes at once, and returns the results."""
    barrier = threading.Barrier(len(nodes))

    def run(number):
        barrier.wait()
        return client(number, nodes[number], *arguments)

    with ThreadPoolExecutor(len(nodes)) as pool:
        return list(pool.map(run, range(len(nodes))))


@contextlib.contextmanager
def upserting(nodes, table):
    """Two clients upsert negative keys and values during the block. Asserts that no upsert is lost."""

    def stream(client, turn):
        # Each stream replaces half of the rows of the client's previous stream.
        keys = [-1 - client - 2 * each for each in range(8 * turn, 8 * turn + 16)]
        rows = [row(key, key * 1_000_000 - turn) for key in keys]
        write(nodes[(client + turn) % len(nodes)], table, batch(rows).to_batches(4))
        return rows

    with repeating(lambda turn: stream(0, turn)) as first, repeating(lambda turn: stream(1, turn)) as second:
        yield
    latest = {each[1]: each for rows in first + second for each in rows}
    assert_rows(nodes, table, latest.values(), "id < 0")


def assert_rows(nodes, table, expected, where="id >= 0"):
    for node in nodes:
        assert rows_of(read(node, table, where=where)) == sorted(expected, key=repr), node.endpoint


def insert(node, table, rows, refusal):
    """Returns the rows, or None if they are refused as duplicates."""
    try:
        assert sql(node, f"insert into {table} values {', '.join(map(str, rows))}") == [(len(rows),)]
    except REFUSED as error:
        assert refusal in str(error)
        return None
    return rows


def winners(nodes, client, turns):
    """Asserts that each round has exactly one winner, and returns the rows of all winners."""
    rows = []
    for turn in turns:
        won = [each for each in race(nodes, client, turn) if each]
        assert len(won) == 1, f"round {turn}"
        rows += won[0]
    return rows


@pytest.fixture
def nodes(spread_cluster):
    return spread_cluster.nodes


@pytest.fixture
def turns(nodes):
    """The numbers of the rounds. On three nodes, a unique value meets only upserts, both kinds, and only inserts."""
    return (0, 2, 3) if len(nodes) == 3 else range(ROUNDS)


def test_one_of_several_overlapping_inserts_wins(nodes, table, turns):
    def client(number, node, turn):
        # Each pair of clients shares a different key.
        keys = [100 * turn + 10 * min(number, other) + max(number, other) for other in range(len(nodes))]
        return insert(node, table, [row(key, number) for key in keys], "already exists error")

    create(nodes, table)
    with upserting(nodes, table):
        expected = winners(nodes, client, turns)
    assert_rows(nodes, table, expected)


def test_overlapping_deletes_count_each_row_once(nodes, table, turns):
    def client(number, node, turn):
        first = 20 * turn + 2 * number
        keys = ", ".join(str((key % GROUPS, key)) for key in range(first, first + 8))
        return sql(node, f"delete from {table} t using (values {keys}) s(g, id) where t.g = s.g and t.id = s.id")[0][0]

    create(nodes, table)
    rows, deleted = [row(key, 0) for key in range(20 * ROUNDS)], 2 * (len(nodes) - 1) + 8
    write(nodes[0], table, batch(rows))
    with upserting(nodes, table):
        assert [sum(race(nodes, client, turn)) for turn in turns] == [deleted] * len(turns)
    assert_rows(nodes, table, [each for each in rows if each[1] // 20 not in turns or each[1] % 20 >= deleted])


def test_one_of_several_inserts_and_upserts_gets_a_unique_value(nodes, table, turns):
    def client(number, node, turn):
        rows = [row(turn + GROUPS * ROUNDS * number, turn)]
        if number < turn % (len(nodes) + 1):
            return insert(node, table, rows, "violates the UNIQUE")
        try:
            write(node, table, batch(rows))
        except REFUSED as error:
            assert "violates the UNIQUE" in str(error)
            return None
        return rows

    create(nodes, table, ", unique (g, v)")
    with upserting(nodes, table):
        expected = winners(nodes, client, turns)
    assert_rows(nodes, table, expected)


def test_balances_reflect_exactly_the_committed_transfers(nodes, table, turns):
    balances = dict.fromkeys(range(6), 1000)

    def client(number, node, turn):
        rng = random.Random(turn * len(nodes) + number)
        (payer, payee), amount = rng.sample(list(balances), 2), rng.randrange(1, 100)
        changes, transaction = [(payer, -amount), (payee, amount)], begin(node)
        try:
            for key, change in changes:
                sql(node, f"update {table} set v = v + {change} where g = {key} and id = {key}", transaction=transaction)
            sql(node, "commit", transaction=transaction)
        except REFUSED as error:
            assert "has changed since" in str(error)
            changes = []
            with contextlib.suppress(*REFUSED):
                sql(node, "rollback", transaction=transaction)
        assert sql(node, f"select sum(v)::bigint from {table} where id >= 0") == [(1000 * len(balances),)]
        return changes

    create(nodes, table)
    write(nodes[0], table, batch([row(*each) for each in balances.items()]))
    with upserting(nodes, table):
        for turn in turns:
            committed = [each for changes in race(nodes, client, turn) for each in changes]
            assert committed, f"all transfers of round {turn} conflicted"
            for key, change in committed:
                balances[key] += change
    assert_rows(nodes, table, [row(*each) for each in balances.items()])


def test_one_of_several_large_batches_with_a_common_key_is_inserted(nodes, table, turns):
    def client(number, node, turn):
        first = 10_000 * turn + 1500 * number + 1
        rows = [row(key, number) for key in [*range(first, first + 1500), 10_000 * turn]]
        try:
            write(node, table, batch(rows), "insert")
        except REFUSED as error:
            assert "already exists error" in str(error)
            return None
        return rows

    create(nodes, table)
    with upserting(nodes, table):
        rows = winners(nodes, client, turns)
    assert_rows(nodes, table, rows)


def test_inserts_and_changes_of_the_whole_table_do_not_starve_each_other(nodes, table):
    def client(number, turn):
        rows = [row(1 + number + 2 * len(nodes) * turn, 0)]
        write(nodes[number % len(nodes)], table, batch(rows), "insert")
        return rows[0]

    create(nodes, table)
    write(nodes[0], table, batch([row(0, 1)]))
    with contextlib.ExitStack() as stack:
        inserted = [stack.enter_context(repeating(functools.partial(client, each))) for each in range(2 * len(nodes))]
        # A starved call exceeds its deadline, because the other clients continue until it returns.
        with repeating(lambda _: sql(nodes[0], f"update {table} set v = v + 1 where v > 0")) as updates:
            for node in nodes[-2:]:
                assert sql(node, f"delete from {table} where v < 0") == [(0,)]
                write(node, table, batch([row(-node.number, 0)]), "insert")
    assert_rows(nodes, table, [row(0, 1 + len(updates)), *(each for rows in inserted for each in rows)])


def test_an_insert_is_not_starved_by_upserts_of_its_key(nodes, table):
    def upsert(node, turn):
        write(node, table, batch([row(0, turn)] * 20).to_batches(1))

    def client(number, node):
        return [insert(node, table, [row(0, 0), row(1 + number, 0)], "already exists error") for _ in range(3)]

    create(nodes, table)
    with contextlib.ExitStack() as stack:
        for node in nodes:
            stack.enter_context(repeating(functools.partial(upsert, node)))
        assert race(nodes, client) == [[None] * 3] * len(nodes)
    assert_rows(nodes, table, [], "id > 0")
