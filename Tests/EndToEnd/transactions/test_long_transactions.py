"""A transaction that outlives the change history fails only if its own rows have changed."""

import itertools

import pyarrow as pa
import pytest
from rig import placement
from rig.client import write
from rig.cluster import Cluster
from rig.commits import in_parts, repeating
from rig.sql import REFUSED, begin, sql

FLAGS = [*placement.FLAGS, "--changes-memory-bytes", str(1 << 20), "--max-message-bytes", str(1 << 20)]
KEYED, UNKEYED = "(id bigint primary key, v bigint, note varchar)", "(id bigint, v bigint, note varchar)"
DEFINITIONS = {"keyed": KEYED, "unkeyed": UNKEYED, "distributed": f"{KEYED} partitioned by (id)"}
unrelated_keys = itertools.count(1000)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("cluster"), flags=FLAGS) as running:
        placement.distribute(running, 4)
        yield running


def quick_on(*quick):
    """Runs a test on all kinds of table, and on those that are not named only in the slow tier."""
    kinds = [pytest.param(each, marks=() if each in quick else pytest.mark.slow) for each in DEFINITIONS]
    return pytest.mark.parametrize("node", kinds, indirect=True)


@pytest.fixture
def node(request, cluster, table):
    """A follower, with a table of 100 rows."""
    node = cluster.followers()[-1]
    sql(node, f"create table {table} {DEFINITIONS[request.param]}")
    sql(node, f"insert into {table} select range, 0, '' from range(100)")
    return node


def outrun_history(node, table):
    """Writes 2.5 MB of unrelated rows."""
    rows = pa.table({"id": list(itertools.islice(unrelated_keys, 500)), "v": [0] * 500, "note": ["x" * 5000] * 500})
    write(node, table, rows.to_batches(100))


def changed(node, table):
    return sql(node, f"select id, v from {table} where v <> 0")


@quick_on("unkeyed")
def test_unrelated_writes_do_not_abort_a_transaction(node, table):
    name = begin(node)
    sql(node, f"update {table} set v = 1 where id = 1", transaction=name)
    sql(node, f"update {table} set v = 2 where id = 2")
    outrun_history(node, table)
    sql(node, f"update {table} set v = 3 where id = 3", transaction=name)
    assert sql(node, f"select count(*), sum(v) from {table}", transaction=name) == [(100, 4)]
    with repeating(lambda _: outrun_history(node, table)):
        sql(node, "commit", transaction=name)
    assert changed(node, table) == [(1, 1), (2, 2), (3, 3)]


@quick_on("unkeyed")
def test_a_conflict_is_found_after_it_has_left_the_history(node, table):
    names = [begin(node), begin(node)]
    for key, name in enumerate(names):
        sql(node, f"update {table} set v = v + 1 where id = {key}", transaction=name)
    sql(node, f"update {table} set v = 7 where id = 0")
    sql(node, f"delete from {table} where id = 1")
    outrun_history(node, table)
    for name in names:
        with pytest.raises(REFUSED, match="has changed since"):
            sql(node, "commit", transaction=name)
    assert changed(node, table) == [(0, 7)]


@quick_on("distributed")
def test_a_serializable_transaction_fails_only_if_its_query_is_affected(node, table):
    untouched, *affected = ["id between 10 and 20", "id = 50", "id = 500", "id between 400 and 600", "hash(note) > 0"]
    names = {}
    for key, condition in enumerate([untouched, *affected]):
        names[condition] = name = sql(node, "begin isolation level serializable")[0][0]
        sql(node, f"from {table} where {condition}", transaction=name)
        sql(node, f"update {table} set v = 1 where id = {key}", transaction=name)
    sql(node, f"update {table} set note = 'changed' where id = 50")
    sql(node, f"insert into {table} values (500, 0, 'phantom')")
    outrun_history(node, table)
    for condition in affected:
        with pytest.raises(REFUSED, match="has changed since"):
            sql(node, "commit", transaction=names[condition])
    sql(node, "commit", transaction=names[untouched])
    assert changed(node, table) == [(0, 1)]


@quick_on("keyed")
def test_of_two_long_commits_in_parts_only_the_first_succeeds(node, table):
    first, second = begin(node), begin(node)
    for value, name in enumerate([first, second], 1):
        sql(node, f"update {table} set v = {value}, note = repeat('y', 5000) where id < 100", transaction=name)
    outrun_history(node, table)
    with in_parts(node):
        sql(node, "commit", transaction=first)
    outrun_history(node, table)
    with pytest.raises(REFUSED, match="has changed since"):
        sql(node, "commit", transaction=second)
    assert dict(changed(node, table)) == dict.fromkeys(range(100), 1)
