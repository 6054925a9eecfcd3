"""Upserts that keep identities have the change history and the group commit of other upserts."""

import pyarrow as pa
import pytest
from pyarrow import flight
from rig import placement
from rig.client import TIMEOUT, connected, write
from rig.cluster import Cluster
from rig.sql import changes, sql

COLUMNS = "k bigint primary key, id bigint generated always as identity, u text default uuid(), note varchar"
LITTLE_MEMORY = ["--changes-memory-bytes", str(1 << 20)]


def rows(keys, note="x"):
    return pa.record_batch({"k": list(keys), "note": [note] * len(keys)})


def check_resumption(nodes, table, after=0):
    """Displaces the table's changes from memory, and reads them again from each node."""
    expected = changes(nodes[0], table, after=after)
    write(nodes[0], table, [rows(range(1000, 2000), "y" * 48)] * 30)
    for node in nodes:
        found = changes(node, table, after=after)
        assert found.num_rows == expected.num_rows + 30_000
        assert found.slice(0, expected.num_rows).equals(expected)
        assert len(found.slice(expected.num_rows).group_by(["k", "id", "u"]).aggregate([])) == 1000
    assert changes(nodes[-1], table, after=after, columns=["id"])["id"].equals(found["id"])


def churn(node, table):
    write(node, table, [rows(range(40)), rows([3]), rows([4]), rows(range(60, 20, -1))])
    sql(node, f"delete from {table} where k < 10")
    write(node, table, rows(range(5, 15)))


@pytest.mark.parametrize("layout", ["", pytest.param("partitioned by (k)", marks=pytest.mark.slow)])
def test_a_subscriber_resumes_across_upserts_of_a_stream_with_former_columns(make_cluster, layout):
    (node,) = make_cluster(size=1, flags=LITTLE_MEMORY).nodes
    sql(node, f"create table t ({COLUMNS}) {layout}")
    with connected(node) as client:
        writer, results = client.do_put(flight.FlightDescriptor.for_path("t"), rows([0]).schema, TIMEOUT)
        writer.write_batch(rows(range(20)))
        results.read()
        sql(node, "alter table t add column added int default 7")
        start = write(node, "t", rows([0]))[0]["index"]
        writer.write_batch(rows(range(10, 30)))
        writer.close()
    churn(node, "t")
    check_resumption([node], "t", start)


@pytest.fixture(scope="module")
def two_nodes(tmp_path_factory):
    flags = [*placement.FLAGS, "--shard-replicas", "1", *LITTLE_MEMORY]
    with Cluster(tmp_path_factory.mktemp("distributed"), size=1, flags=flags) as cluster:
        placement.distribute(cluster, 2)
        yield cluster.nodes


@pytest.fixture
def distributed(two_nodes, table):
    """Two nodes with different shards of the test's table."""
    sql(two_nodes[0], f"create table {table} ({COLUMNS}) partitioned by (k)")
    return two_nodes


def test_a_subscriber_gets_the_kept_values_of_other_nodes_shards(distributed, table):
    churn(distributed[1], table)
    check_resumption(distributed, table)


def test_the_upserts_share_commits(distributed, table):
    node = distributed[1]
    write(node, table, rows(range(7)))
    before = sql(node, f"select k, id, u from {table}")
    batches = [rows([each % 7], str(each)).replace_schema_metadata({"marble.group_commit": "true"}) for each in range(210)]
    assert len({each["index"] for each in write(node, table, batches)}) < len(batches)
    assert sql(node, f"from {table}") == [(*row, str(203 + row[0])) for row in before]


def test_grouped_upserts_of_a_new_key_publish_one_identity(distributed, table):
    node = distributed[1]
    write(node, table, [rows([each // 3]).replace_schema_metadata({"marble.group_commit": "true"}) for each in range(210)])
    assert len(changes(node, table, after=0).group_by(["k", "id", "u"]).aggregate([])) == 70
