"""`ADD UNIQUE` validates a large table beside its writers."""

from concurrent.futures import ThreadPoolExecutor

import pyarrow as pa
import pytest
from rig.client import act, read, write
from rig.commits import last_index, logged, repeating, restart
from rig.processes import wait_until
from rig.sql import REFUSED, sql

#: Tables of up to 16,384 rows are validated without preparation.
COUNT = 20_000
COLUMNS = "tenant bigint, id bigint, code bigint"
KEYED = f"({COLUMNS}, primary key (tenant, id))"
PARTITIONED = f"{KEYED} partitioned by (tenant)"
DEFINITIONS = {"keyed": KEYED, "unkeyed": f"({COLUMNS})", "partitioned": PARTITIONED, "distributed": PARTITIONED}
DUPLICATE = "duplicate value"


def fill(node, table, definition):
    sql(node, f"create table {table} {definition}")
    sql(node, f"insert into {table} select range % 10, range, range from range({COUNT})")


def layouts(*quick):
    """The kinds of table for the fixture `node`, of which all but the specified ones are slow."""
    kinds = [pytest.param(each, marks=() if each in quick else pytest.mark.slow) for each in DEFINITIONS]
    return pytest.mark.parametrize("node", kinds, indirect=True)


@pytest.fixture
def node(request, table):
    node = request.getfixturevalue("distributed_cluster" if request.param == "distributed" else "cluster").followers()[-1]
    fill(node, table, DEFINITIONS[request.param])
    return node


def put(node, table, key, code):
    write(node, table, pa.table({"tenant": [code % 10], "id": [key], "code": [code]}))


def add_unique(node, table):
    sql(node, f"create unique index {table}_code on {table} (tenant, code)")


def is_accepted(change, *arguments):
    try:
        change(*arguments)
    except REFUSED as error:
        assert DUPLICATE in str(error)
        return False
    return True


@layouts("keyed")
def test_the_constraint_covers_the_rows_of_concurrent_writers(node, table):
    start = last_index(node)
    with repeating(lambda turn: put(node, table, COUNT + turn, COUNT + turn)) as writes:
        sql(node, f"alter table {table} add unique (tenant, code)")
    assert logged(node, "prepare_unique", start)
    for code in (0, *range(COUNT, COUNT + len(writes))):
        assert not is_accepted(put, node, table, -1, code)
    assert sql(node, f"select count(*) from {table}") == [(COUNT + len(writes),)]


@layouts("keyed", "unkeyed", "partitioned")
def test_each_attempt_judges_the_current_rows(node, table):
    put(node, table, -1, 7)
    act(node, "compact", {"table": table})
    assert not is_accepted(add_unique, node, table)
    put(node, table, -2, COUNT - 1)
    sql(node, f"delete from {table} where id = -1")
    assert not is_accepted(add_unique, node, table)
    sql(node, f"update {table} set code = null where id in (-2, 9)")
    add_unique(node, table)
    assert not is_accepted(put, node, table, -1, 7)


@layouts("keyed")
@pytest.mark.parametrize("codes", [range(2), pytest.param(range(2, 6), marks=pytest.mark.slow)], ids=["first", "further"])
def test_a_concurrent_duplicate_and_the_constraint_never_both_succeed(node, table, codes):
    for code in codes:
        start = last_index(node)
        with ThreadPoolExecutor(1) as pool:
            adding = pool.submit(is_accepted, add_unique, node, table)
            if code % 2:
                wait_until(lambda start=start: logged(node, "prepare_unique", start), 30, "the validation has begun")
            is_written = is_accepted(put, node, table, -1, code)
        assert is_written != adding.result()
        for each in node.cluster.nodes:
            assert len(read(each, table, where=f"code = {code}")) == 1 + is_written
        sql(node, f"delete from {table} where id = -1" if is_written else f"drop index {table}_code")


@layouts("keyed")
def test_an_earlier_transaction_cannot_commit_a_duplicate(node, table):
    name = sql(node, "begin")[0][0]
    sql(node, f"insert into {table} values (7, -1, 7)", transaction=name)
    add_unique(node, table)
    with pytest.raises(REFUSED, match=DUPLICATE):
        sql(node, "commit", transaction=name)


def test_a_replayed_log_has_the_same_outcomes(make_cluster):
    cluster = make_cluster(size=1)
    (node,) = cluster.nodes
    for table, code in (("clean", -1), ("dirty", 7)):
        fill(node, table, KEYED)
        put(node, table, -1, code)
        assert is_accepted(add_unique, node, table) == (table == "clean")
    restart(cluster)
    assert not is_accepted(put, node, "clean", -2, 8)
    put(node, "dirty", -2, 8)
