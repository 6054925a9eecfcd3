"""A session's batch is acknowledged only if its table has received a batch with that number."""

import json
import random
from concurrent.futures import ThreadPoolExecutor

import marbledb
import pyarrow as pa
import pytest
from pyarrow import flight
from rig.client import act
from rig.commands import at, try_marble
from rig.sql import sql

pytestmark = pytest.mark.cluster(size=1)


def refusal(node, table, batches):
    """Writes one row for each session and number, in one stream. Returns the error, if any."""
    with flight.connect(node.location) as client:
        writer, results = client.do_put(flight.FlightDescriptor.for_path(table), pa.schema({"n": pa.int64()}))
        try:
            with writer:
                for session, sequence in batches:
                    options = json.dumps({"session": session, "sequence": sequence}).encode()
                    writer.write_with_metadata(pa.record_batch({"n": [sequence]}), options)
                writer.done_writing()
                while results.read() is not None:
                    pass
        except pa.ArrowInvalid as error:
            assert "use a new session" in str(error)
            return str(error)
    return None


def put(node, table, session, *sequences):
    """Returns whether all numbers were acknowledged."""
    return refusal(node, table, [(session, each) for each in sequences]) is None


def numbers(node, table):
    return sorted(n for (n,) in sql(node, f"select n from {table}"))


@pytest.mark.parametrize("seed", [1, *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(2, 8))])
def test_a_number_belongs_to_its_table_through_renames_rewrites_and_drops(cluster, table, seed):
    node = cluster.nodes[0]
    draw = random.Random(seed)
    tables = {}
    used = set()
    for step in range(60):
        name, other = draw.sample([f"{table}_{each}" for each in "abc"], 2)
        action = draw.choice(["write"] * 7 + ["rename", "rewrite", "drop", "replace"])
        if name not in tables:
            sql(node, f"create table {name} (n bigint, extra int default 0)")
            tables[name] = set()
        elif action == "write":
            sequence = draw.randrange(step // 4 + 1)
            is_accepted = sequence in tables[name] or sequence not in used
            assert put(node, name, table, sequence) == is_accepted
            used.add(sequence)
            if is_accepted:
                tables[name].add(sequence)
            assert numbers(node, name) == sorted(tables[name])
        elif action == "rewrite":
            sql(node, f"alter table {name} alter extra type bigint using extra + 1")
        elif action == "replace":
            sql(node, f"create or replace table {name} as select -1::bigint as n, 0 as extra")
            tables[name] = {-1}
        elif action == "drop":
            sql(node, f"drop table {name}")
            del tables[name]
        else:
            sql(node, f"drop table if exists {other}")
            sql(node, f"alter table {name} rename to {other}")
            tables[other] = tables.pop(name)


@pytest.mark.parametrize("definition", [None, "(n bigint)", "(n bigint primary key) partitioned by (n)"])
def test_the_refusal_ends_its_stream(cluster, table, definition):
    node = cluster.nodes[0]
    if definition:
        sql(node, f"create table {table}_other {definition}")
    assert put(node, table, table, 0)
    assert not put(node, f"{table}_other", table, 0, 1, 2)
    if not definition:
        # This fails if the refused stream has created the table.
        sql(node, f"create table {table}_other (n bigint)")
    assert numbers(node, f"{table}_other") == []


@pytest.mark.parametrize("statement", ["truncate {}", "delete from {}", "create or replace table {} (n bigint)"])
def test_reloading_an_emptied_table_needs_new_numbers(cluster, table, statement):
    node = cluster.nodes[0]
    assert put(node, table, table, 0)
    sql(node, statement.format(table))
    assert [put(node, table, table, number) for number in (0, 1, 1, 0)] == [False, True, True, False]
    assert numbers(node, table) == [1]


def test_python_does_not_resume_the_session_of_another_table(cluster, table):
    with marbledb.connect(cluster.endpoints) as db:
        db.write(table, {"n": [1]}, session=table)
        with pytest.raises(marbledb.Error, match="use a new session"):
            db.write(f"{table}_other", {"n": [2]}, session=table)
        assert db.write(table, {"n": [1]}, session=table).rows == 0


def test_a_snapshot_keeps_the_table_of_each_number(make_cluster):
    cluster = make_cluster(size=1)
    (node,) = cluster.nodes
    assert put(node, "a", "nightly", 0) and put(node, "b", "nightly", 1)
    assert try_marble("store", "discard-log", *at(node)).returncode == 0
    node.kill()
    node.start()
    cluster.leader()
    assert [put(node, name, "nightly", number) for name in "ab" for number in (0, 1)] == [True, False, False, True]
    assert (numbers(node, "a"), numbers(node, "b")) == ([0], [1])


def test_a_replacement_with_rows_needs_new_numbers(cluster, table):
    node = cluster.nodes[0]
    assert put(node, table, table, 0)
    sql(node, f"create or replace table {table} as select 7::bigint as n")
    assert [put(node, table, table, number) for number in (0, 1, 1)] == [False, True, True]
    assert numbers(node, table) == [1, 7]


@pytest.mark.parametrize("layout", ["", pytest.param("partitioned by (n)", marks=pytest.mark.slow)])
def test_the_loser_of_a_race_learns_whether_later_batches_were_written(cluster, table, layout):
    node = cluster.nodes[0]
    names = [f"{table}_{each}" for each in range(4)]
    for name in names:
        sql(node, f"create table {name} (n bigint primary key) {layout}")

    def race(name, sequence):
        return refusal(node, name, [(table, sequence), (name, sequence + 1)])

    with ThreadPoolExecutor(len(names)) as pool:
        rounds = {each: list(pool.map(race, names, [each] * len(names))) for each in range(0, 40, 2)}
    stored = [numbers(node, name) for name in names]
    for sequence, errors in rounds.items():
        assert errors.count(None) == 1
        for rows, error in zip(stored, errors, strict=True):
            assert (sequence in rows) == (error is None)
            assert error is None or sequence + 1 not in rows or "later batches may have been written" in error


def test_a_retry_after_the_eviction_of_its_session_is_refused(make_cluster):
    cluster = make_cluster(size=1)
    (node,) = cluster.nodes
    assert put(node, "t", "early", 0, 1)
    assert refusal(node, "other", [(f"job {each}", 0) for each in range(4200)]) is None
    assert act(node, "session", {"session": "early"})["last_sequence"] is None
    assert not put(node, "t", "early", 0)
    assert try_marble("store", "discard-log", *at(node)).returncode == 0
    node.kill()
    node.start()
    cluster.leader()
    with marbledb.connect(node.endpoint) as db, pytest.raises(marbledb.Error) as raised:
        db.write("t", {"n": [0]}, session="early")
    assert raised.value.reason == "sequence_too_old"
    assert [put(node, "t", "early", number) for number in (1, 2, 2, 1)] == [False, True, True, False]
    assert numbers(node, "t") == [0, 1, 2]
