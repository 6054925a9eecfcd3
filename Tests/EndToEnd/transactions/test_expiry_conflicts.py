"""An expiry aborts a transaction only if it removes a row that the transaction changes, and a view or sink would lose it twice."""

import itertools
import os
from random import Random

import pytest
from rig.client import act
from rig.commits import SMALL_ENTRIES
from rig.processes import wait_until
from rig.sql import REFUSED, begin, changes, sql

pytestmark = pytest.mark.cluster(size=1)
SEED = int(os.environ.get("SEED", "1"))
RETENTION = "(retention = '1 minute', retention_column = 'taken')"
TYPES = ["timestamptz", "timestamp", "timestamp_s", "timestamp_ns", "date"]
CHANGES = [
    "delete from {t} where id = {id}",
    "delete from {t} where md5(id::varchar) = md5('{id}')",
    "update {t} set id = -id where id = {id}",
    "merge into {t} using (select {id} as other) on id = other when matched then delete",
]


def check_random_transactions(nodes, prefix, seed, layout):
    random, node, cases = Random(SEED * 100 + seed), nodes[0], []
    # Row 1 expires, row 2 is recent, and row 3 has no time.
    for number, (reader, changed, isolation) in enumerate(itertools.product(["view", "sink"], [1, 2, 3], [None, "serializable"])):
        table, gateway = f"{prefix}_{number}", random.choice(nodes)
        clauses = f"{layout} with {RETENTION.replace('1 minute', '20000 days')}"
        sql(node, f"create table {table} (id int, taken {random.choice(TYPES)}) {clauses}")
        sql(node, f"insert into {table} values (1, '2020-01-01'), (2, '2200-01-01'), (3, null)")
        if reader == "view":
            sql(node, f"create materialized view {table}_n as select count(*) as n from {table}")
        else:
            act(node, "hold_changes", {"name": table, "table": table})
        cases.append((table, reader, changed, gateway, isolation))
    transactions = []
    for table, _, changed, gateway, isolation in cases:
        transactions.append(begin(gateway, isolation))
        assert sql(gateway, random.choice(CHANGES).format(t=table, id=changed), transaction=transactions[-1]) == [(1,)]
        sql(node, f"alter table {table} set {RETENTION}")
    for (table, reader, changed, gateway, _), transaction in zip(cases, transactions, strict=True):
        wait_until(lambda table=table: not sql(node, f"from {table} where id = 1"), 60, "the old row expires")
        if changed == 1:
            with pytest.raises(REFUSED, match="have expired"):
                sql(gateway, "commit", transaction=transaction)
        else:
            sql(gateway, "commit", transaction=transaction)
        assert sql(node, f"select id from {table} where id > 0") == [(each,) for each in (2, 3) if each != changed]
        if reader == "view":
            sql(node, f"refresh materialized view {table}_n")
            assert sql(node, f"from {table}_n") == sql(node, f"select count(*) from {table}")


@pytest.mark.parametrize("seed", [0, *(pytest.param(each, marks=pytest.mark.slow) for each in (1, 2))])
def test_only_a_change_of_an_expired_row_conflicts(cluster, table, seed):
    check_random_transactions(cluster.nodes, table, seed, "partitioned by (*)" * (seed % 2))


@pytest.mark.slow
def test_only_a_change_of_an_expired_row_conflicts_in_a_distributed_table(distributed_cluster, table):
    check_random_transactions(distributed_cluster.nodes, table, 3, "partitioned by (*)")


@pytest.mark.parametrize(("size", "layout"), [(1, ""), *(pytest.param(n, "partitioned by (*)", marks=pytest.mark.slow) for n in (1, 5))])
def test_a_large_change_conflicts_only_with_the_expiry_of_its_own_rows(make_cluster, size, layout):
    cluster, random = make_cluster(size=size, flags=SMALL_ENTRIES), Random(SEED)
    node, cases = (cluster.followers() or cluster.nodes)[-1], []
    # Of the rows in random order, kind 0 expires, kind 1 is recent, and kind 2 has no time.
    changed = ["delete from {} where kind = 1", "update {} set id = -id where kind > 0", "delete from {} where kind < 2"]
    for number, change in enumerate(changed):
        table = f"t{number}"
        sql(node, f"create table {table} (id bigint, kind int, taken {random.choice(TYPES)}) {layout}")
        kind = f"(hash(range + {random.randrange(10**6)}) % 3)::int"
        sql(node, f"insert into {table} select range, {kind}, [date '2020-01-01', date '2200-01-01'][{kind} + 1] from range(12000)")
        transaction = begin(node)
        sql(node, change.format(table), transaction=transaction)
        rest = f"select id from {table} where kind > 0 order by id"
        cases.append((table, transaction, rest, sql(node, rest, transaction=transaction)))
        sql(node, f"alter table {table} set {RETENTION}")
    for table, transaction, rest, expected in cases:
        wait_until(lambda table=table: not sql(node, f"from {table} where kind = 0 limit 1"), 60, "the old rows expire")
        if table == "t2":
            with pytest.raises(REFUSED, match="rows that this one changes have expired"):
                sql(node, "commit", transaction=transaction)
        else:
            sql(node, "commit", transaction=transaction)
            assert sql(node, rest) == expected


def test_deletes_of_different_rows_do_not_conflict_under_retention(cluster, table):
    (node,) = cluster.nodes
    sql(node, f"create table {table} with {RETENTION} as select range as id, null::timestamptz as taken from range(3)")
    sql(node, f"create materialized view {table}_n as select count(*) as n from {table}")
    transactions = [begin(node) for _ in range(3)]
    for transaction, row in zip(transactions, (0, 1, 1), strict=True):
        sql(node, f"delete from {table} where id = {row}", transaction=transaction)
    for transaction in transactions[:2]:
        sql(node, "commit", transaction=transaction)
    with pytest.raises(REFUSED, match="Retry the transaction"):
        sql(node, "commit", transaction=transactions[2])


@pytest.mark.slow
def test_a_distributed_table_logs_an_expiry_only_while_rows_are_due(distributed_cluster, table):
    node = distributed_cluster.nodes[0]
    for name in (table, f"{table}_idle"):
        sql(node, f"create table {name} (id int primary key, taken timestamptz) partitioned by (id) with {RETENTION}")
    # Single rows reach shards that the leader has, and others that it lacks.
    for row in range(6):
        sql(node, f"insert into {table} values ({row}, '2001-01-01')")
        wait_until(lambda: not sql(node, f"from {table}"), 60, "the row expires")
    # A search that times out under load logs an expiry too.
    assert changes(node, f"{table}_idle").num_rows < 3
