"""UPDATE, DELETE and MERGE of tables whose shards are spread over five nodes."""

import pytest
from rig.client import read
from rig.sql import REFUSED, begin, sql
from row_changes import compare_with_duckdb


@pytest.mark.parametrize(
    ("seed", "shape"),
    [
        (10, {"partition_by": "*"}),
        (11, {"partition_by": "*", "options": " with (keep_changes = '1 hour')"}),
        (12, {"is_keyed": True, "partition_by": "a"}),
    ],
)
def test_random_statements_agree_with_duckdb_on_all_nodes(distributed_cluster, table, seed, shape):
    compare_with_duckdb(distributed_cluster.nodes, table, seed, 20, **shape)


def test_equal_rows_in_the_shards_of_several_nodes_are_deleted_one_by_one(distributed_cluster, table):
    nodes = distributed_cluster.nodes
    sql(nodes[0], f"create table {table} (a int) partitioned by (*)")
    for _ in range(12):
        sql(nodes[0], f"insert into {table} select 1 from range(40)")
    left = 480
    for node in nodes[2:]:
        left -= sql(node, f"delete from {table} where random() < 0.2")[0][0]
        assert [read(each, table).num_rows for each in nodes] == [left] * 5
    first, second = ({"transaction": begin(node)} for node in nodes[3:])
    sql(nodes[3], f"update {table} set a = 2", **first)
    sql(nodes[4], f"update {table} set a = 3", **second)
    sql(nodes[3], "commit", **first)
    with pytest.raises(REFUSED, match="has changed since"):
        sql(nodes[4], "commit", **second)
    assert sql(nodes[0], f"select a, count(*) from {table} group by a") == [(2, left)]
