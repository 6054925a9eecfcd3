"""A bit that flips in a table file right after it was read reaches no commit, journal or view."""

import contextlib
import hashlib
import random
import struct

import pyarrow as pa
import pytest
from rig.client import read_system
from rig.repair import eventually
from rig.sql import REFUSED, begin, changes, sql
from rig.table_files import compact

pytestmark = pytest.mark.cluster(size=1)

ROW_COUNT = 20_000
READERS = {
    "update": "update {t} set n = n + 1 where id = {id} returning payee",
    "update by index": "update {t} set n = n + 1 where code = {id} returning payee",
    "copy": "insert into {t}_copy select payee from {t} where id = {id} returning payee",
    "copy by index": "insert into {t}_copy select payee from {t} where code = {id} returning payee",
    "copy of many": "insert into {t}_copy select payee from {t} where id in ({ids}) returning payee",
    "upsert": "insert into {t} (id) values ({id}) on conflict do update set n = 1 returning payee",
    "delete": "delete from {t} where id = {id} returning payee",
}
QUICK = [("update", "auto"), ("copy by index", "none")]


def payee(key):
    return hashlib.md5(str(key).encode()).hexdigest()


def store(cluster, table, options="compression = 'none'"):
    """Returns the table's file on the first node. The gaps between the keys make lookups read them."""
    node = cluster.nodes[0]
    sql(node, f"create table {table} (id bigint primary key, payee varchar, code bigint, n int) with ({options})")
    sql(node, f"create table {table}_copy (payee varchar)")
    sql(node, f"create index {table}_code on {table} (code)")
    sql(node, f"insert into {table} select i, md5(i::varchar), i, 0 from range(0, {3 * ROW_COUNT}, 3) r(i)")
    compact(cluster, table, ROW_COUNT)
    (name,) = (each["file"] for each in read_system(node, "sstables").to_pylist() if each["table"] == table)
    return node.data_directory / "tables" / name


def flip(file, content, mask=1):
    file.seek(0)
    file.seek(file.read().index(content))
    file.write(bytes([content[0] ^ mask]))
    file.flush()


def damage(path, content, mask=1):
    with path.open("r+b") as file:
        flip(file, content, mask)


@pytest.mark.parametrize(
    ("reader", "compression"),
    [
        pytest.param(reader, compression, marks=() if (reader, compression) in QUICK else pytest.mark.slow)
        for reader in READERS
        for compression in ("none", "auto")
    ],
)
def test_a_statement_does_not_copy_a_damaged_value(cluster, table, reader, compression):
    node = cluster.nodes[0]
    path = store(cluster, table, f"compression = '{compression}'")
    keys = [3 * row for row in random.Random(reader + compression).sample(range(ROW_COUNT), 100)]
    statement = READERS[reader].format(t=table, id=keys[0], ids=", ".join(map(str, keys)))
    transaction = begin(node)
    assert (payee(keys[0]),) in sql(node, statement, transaction=transaction)
    sql(node, "rollback", transaction=transaction)
    damage(path, payee(keys[0]).encode())
    with pytest.raises(REFUSED, match="damaged"):
        sql(node, statement)


def test_a_damaged_key_does_not_hide_its_row(cluster, table):
    path = store(cluster, table)
    statement = f"insert into {table}_copy select payee from {table} where id = 777"
    sql(cluster.nodes[0], statement)
    damage(path, struct.pack("<2q", 777, 780))
    with pytest.raises(REFUSED, match="damaged"):
        sql(cluster.nodes[0], statement)


def test_a_scan_does_not_follow_a_damaged_buffer_offset(cluster, table):
    path = store(cluster, table)
    statement = f"insert into {table}_copy select sum(id) from {table}"
    sql(cluster.nodes[0], statement)
    row_count = pa.ipc.open_file(path).get_batch(0).num_rows
    damage(path, struct.pack("<2q", 0, 8 * row_count), mask=8)
    with pytest.raises(REFUSED, match="damaged"):
        sql(cluster.nodes[0], statement)


def test_a_rewritten_table_does_not_depend_on_its_former_file(cluster, table):
    node = cluster.nodes[0]
    with store(cluster, table).open("r+b") as file:
        sql(node, f"alter table {table} alter n type bigint")
        flip(file, payee(777).encode())
    assert sql(node, f"select payee from {table} where id = 777") == [(payee(777),)]


@pytest.mark.slow
@pytest.mark.parametrize("change", ["update {t} set n = 1 where id = 777", "delete from {t} where id = 777"])
def test_replicas_journals_and_views_keep_the_written_value(make_cluster, change):
    cluster = make_cluster(size=3)
    node = cluster.nodes[0]
    path = store(cluster, "t", "keep_changes = '1 hour'")
    sql(node, "create materialized view v as select payee, count(*) as c from t group by payee")
    sql(node, "from t where id = 777")
    damage(path, payee(777).encode())
    with contextlib.suppress(*REFUSED):
        sql(node, change.format(t="t"))
    written = {payee(3 * row) for row in range(ROW_COUNT)}
    eventually(lambda: sql(node, change.format(t="t")), "the change succeeds")
    eventually(lambda: sql(node, "refresh materialized view v"), "the view is refreshed")
    for each in cluster.nodes:
        eventually(lambda each=each: sql(each, "select payee from t"), "the table is read")
        rows = sql(each, "select payee from t")
        assert {value for (value,) in rows} <= written
        assert sql(each, "select payee from v") == rows
        assert set(changes(each, "t")["payee"].drop_null().to_pylist()) <= written
