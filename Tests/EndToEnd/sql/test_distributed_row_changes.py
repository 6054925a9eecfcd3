"""UPDATE, DELETE, MERGE and UNIQUE on tables whose shards are spread over five nodes."""

import pyarrow as pa
import pytest
from rig import placement
from rig.client import read, write
from rig.sql import REFUSED, begin, sql
from row_changes import compare_with_duckdb


@pytest.mark.parametrize(
    ("seed", "step_count", "shape"),
    [
        (13, 6, {"partition_by": "*"}),
        (14, 6, {"is_keyed": True, "partition_by": "a"}),
        pytest.param(10, 20, {"partition_by": "*"}, marks=pytest.mark.slow),
        pytest.param(11, 20, {"partition_by": "*", "options": " with (keep_changes = '1 hour')"}, marks=pytest.mark.slow),
        pytest.param(12, 20, {"is_keyed": True, "partition_by": "a"}, marks=pytest.mark.slow),
    ],
)
def test_random_statements_agree_with_duckdb_on_all_nodes(distributed_cluster, table, seed, step_count, shape):
    compare_with_duckdb(distributed_cluster.nodes, table, seed, step_count, **shape)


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


def test_a_unique_constraint_is_validated_and_enforced_in_remote_shards(distributed_cluster, table):
    node, add = distributed_cluster.nodes[-1], f"alter table {table} add unique (tenant, code)"
    sql(node, f"create table {table} (tenant bigint, id bigint, code bigint, primary key (tenant, id)) partitioned by (tenant)")
    shards = placement.ShardMap.of(node, table)
    remote = next(each for each in range(shards.shard_count) if node not in placement.replicas_of(distributed_cluster, each))
    (tenant,) = shards.keys(remote)

    def duplicate():
        return pytest.raises(REFUSED, match="duplicate value")

    sql(node, f"insert into {table} values ({tenant}, 1, 10), ({tenant}, 2, 10)")
    with duplicate():
        sql(node, add)
    sql(node, f"update {table} set code = 20 where id = 2")
    sql(node, add)
    with duplicate():
        write(node, table, pa.table({"tenant": [tenant], "id": [3], "code": [10]}))
    with duplicate():
        sql(node, f"update {table} set code = 10 where id = 2")
    sql(node, f"update {table} set code = 30 - code")
    assert sql(node, f"select id, code from {table}") == [(1, 20), (2, 10)]
