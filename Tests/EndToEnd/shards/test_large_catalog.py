"""SQL in a distributed database with so many tables that a cut omits their sizes."""

import re
import urllib.request

import pytest
from rig import many_tables, placement
from rig.client import act
from rig.cluster import Cluster
from rig.releases import COMMITS_SINCE_0_3, EARLIER, name
from rig.sql import REFUSED, begin, sql

COUNT = 100
ROWS = 40
FLAGS = ["--election-timeout-ms", "3000"]


def fill(cluster, count):
    many_tables.create(cluster.nodes[0], count, ROWS)
    placement.wait_settled(cluster)


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("catalog"), size=4, flags=FLAGS) as cluster:
        fill(cluster, COUNT)
        yield cluster.nodes


def answered_bytes(nodes):
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    total = 0
    for node in nodes:
        with direct.open(f"http://{node.endpoint}/metrics", timeout=60) as response:
            found = re.findall(
                r"flight_server_bytes_sent_total\{.*do_?action.*\} (\S+)", response.read().decode(), re.IGNORECASE
            )
        total += sum(map(float, found))
    return total


@pytest.mark.parametrize(
    "statement",
    [
        "delete from t0 where id = 0",
        "select sum(id) from T0",
        "select count(*) from information_schema.columns",
        "show tables",
    ],
)
def test_holders_describe_only_the_tables_that_a_statement_reads(nodes, statement):
    def cost():
        before = answered_bytes(nodes[1:])
        transaction = begin(nodes[0], "serializable")
        sql(nodes[0], statement, transaction=transaction)
        sql(nodes[0], "rollback", transaction=transaction)
        return answered_bytes(nodes[1:]) - before

    # The sizes of a table take 300 bytes. The counter also includes the answers to periodic reports.
    assert any(0 < cost() < 200 * COUNT for _ in range(10))


def test_a_transaction_has_a_snapshot_of_the_tables_that_it_has_not_used_yet(nodes):
    node, writer = nodes[:2]
    counted, scanned, listed, dropped, own = "t1", "t2", "t3", "t4", "t5"
    transaction = begin(node, "repeatable read")

    def inside(statement):
        return sql(node, statement, transaction=transaction)

    inside(f"delete from {own} where id < 30")
    for table in (counted, scanned, listed):
        sql(writer, f"delete from {table} where id >= 5")
    sql(writer, f"drop table {dropped}")
    assert inside(f"select count(*) from {counted.upper()}") == [(ROWS,)]
    assert inside(f"select count(*), 1 from {scanned}") == [(ROWS, 1)]
    for table in (scanned, dropped):
        assert inside(f"select sum(id) from {table}") == [(sum(range(ROWS)),)]
    assert inside(f"select estimated_size from duckdb_tables() where table_name = '{listed}'") == [(ROWS,)]
    assert inside(f"select count(*) from {own}") == [(ROWS - 30,)]
    assert sql(node, f"select count(*) from {own}", transaction=begin(node, "serializable")) == [(ROWS,)]
    inside("commit")
    assert sql(node, f"select count(*) from {own}", transaction=begin(node, "serializable")) == [(ROWS - 30,)]


def test_listed_row_counts_include_remote_shards(nodes):
    sql(nodes[0], "create view sizes as select table_name, estimated_size from duckdb_tables()")
    for statement in (
        "select estimated_size from duckdb_tables where table_name = 't9'",
        "select estimated_size from sizes where table_name = 't9'",
        "select reltuples from pg_catalog.pg_class where relname = 't9'",
        "select count(*) from query_table('t9')",
    ):
        assert sql(nodes[0], statement) == [(ROWS,)], statement
    assert [each["rows"] for each in act(nodes[0], "tables")["tables"] if each["name"] == "t9"] == [ROWS]


def test_a_count_fails_if_the_holder_is_lost_before_it_has_described_the_table(make_cluster):
    cluster = make_cluster(size=1, flags=[*placement.FLAGS, "--shard-replicas", "1"])
    (holder,) = placement.join(cluster)
    fill(cluster, 20)
    node = cluster.nodes[0]
    placement.wait_placed(node)
    transaction = begin(node, "repeatable read")
    assert sql(node, "select count(*) from t0", transaction=transaction) == [(ROWS,)]
    holder.kill()
    for columns in ("count(*)", "count(*), 1"):
        with pytest.raises(REFUSED, match="shard"):
            sql(node, f"select {columns} from t1", transaction=transaction)


@pytest.mark.parametrize("earlier", [each for each in EARLIER if name(each) in COMMITS_SINCE_0_3], ids=name)
@pytest.mark.parametrize("is_gateway_earlier", [False, True])
def test_a_cut_spans_two_releases(make_cluster, earlier, is_gateway_earlier):
    cluster = make_cluster(size=4, flags=FLAGS, start=False)
    for node in cluster.nodes[:1] if is_gateway_earlier else cluster.nodes[1:]:
        node.program = earlier
    fill(cluster.start(), 20)
    gateway, writer = cluster.nodes[:2]
    transaction = begin(gateway, "repeatable read")
    sql(gateway, "delete from t0 where id < 30", transaction=transaction)
    sql(writer, "delete from t1 where id >= 5")
    assert sql(gateway, "select count(*) from t1", transaction=transaction) == [(ROWS,)]
    assert sql(gateway, "select sum(id) from t1", transaction=transaction) == [(sum(range(ROWS)),)]
    sql(gateway, "commit", transaction=transaction)
    assert sql(writer, "select count(*) from t0") == [(ROWS - 30,)]
