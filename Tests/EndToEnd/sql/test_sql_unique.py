"""UNIQUE constraints hold for every kind of write, on ordinary, partitioned and distributed tables."""

from concurrent.futures import ThreadPoolExecutor

import pyarrow as pa
import pytest
from rig.client import act, read_system, write
from rig.cluster import Cluster
from rig.processes import wait_until
from rig.sql import REFUSED, sql

pytestmark = pytest.mark.cluster(size=1)

#: All constraints include `tenant`, so that they fit a partitioned table.
COLUMNS = "tenant bigint, id bigint, code bigint, note varchar, constraint one_code unique (tenant, code)"
KEYED = f"({COLUMNS}, primary key (tenant, id))"
DEFINITIONS = {"keyed": KEYED, "keyless": f"({COLUMNS})", "partitioned": f"{KEYED} partitioned by (tenant)"}


def rows(*values):
    """Each value is (tenant, id, code)."""
    columns = {name: pa.array(each, pa.int64()) for name, each in zip(("tenant", "id", "code"), zip(*values, strict=True), strict=True)}
    return pa.record_batch({**columns, "note": pa.nulls(len(values), pa.string())})


def codes(node, table, **others):
    return dict(sql(node, f"select id, code from {table}", **others))


def duplicate(value=""):
    return pytest.raises(REFUSED, match=f"duplicate value {value}.*violates the UNIQUE constraint")


def flush(node, table):
    act(node, "compact", {"table": table})
    wait_until(lambda: table in read_system(node, "sstables")["table"].to_pylist(), 30, "the rows are in files")


@pytest.fixture(scope="module")
def replicated_cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("replicated")) as running:
        yield running


@pytest.fixture(
    params=[
        ("keyed", "cluster"),
        ("partitioned", "cluster"),
        pytest.param(("keyed", "replicated_cluster"), marks=pytest.mark.slow),
        pytest.param(("partitioned", "replicated_cluster"), marks=pytest.mark.slow),
        pytest.param(("partitioned", "distributed_cluster"), marks=pytest.mark.slow),
    ],
    ids="-".join,
)
def place(request, table):
    """A single node or a follower, with a table whose rows 1 and 2 have the codes 10 and 20."""
    kind, fixture = request.param
    cluster = request.getfixturevalue(fixture)
    node = (cluster.followers() or cluster.nodes)[-1]
    sql(node, f"create table {table} {DEFINITIONS[kind]}")
    write(node, table, rows((1, 1, 10), (1, 2, 20)))
    return node


def test_writes_are_judged_by_their_result(place, table):
    node = place
    for operation in ("upsert", "insert", "merge"):
        with pytest.raises(REFUSED, match=r'duplicate value \(1, 10\) violates the UNIQUE constraint "one_code"'):
            write(node, table, rows((2, 9, 10), (1, 3, 10)), operation)
        with duplicate(r"\(1, 30\)"):
            write(node, table, rows((1, 3, 30), (1, 4, 30)), operation)
    with duplicate():
        write(node, table, rows((1, 2, 10)).select(["tenant", "id", "code"]), "merge")
    with duplicate():
        sql(node, f"update {table} set code = 20 where tenant = 1 and id = 1")
    assert codes(node, table) == {1: 10, 2: 20}
    write(node, table, pa.record_batch({"tenant": [1], "id": [1], "note": ["kept"]}), "merge")
    write(node, table, rows((1, 1, 10), (1, 3, None), (1, 4, None), (2, 5, 10)))
    write(node, table, rows((1, 1, 20), (1, 2, 10), (1, 6, 10), (1, 6, 60)))
    assert codes(node, table) == {1: 20, 2: 10, 3: None, 4: None, 5: 10, 6: 60}
    sql(node, f"update {table} set code = 30 - code where tenant = 1 and id < 3")
    sql(node, f"delete from {table} where id = 6")
    sql(node, f"insert into {table} values (1, 7, 60, '')")
    assert codes(node, table) == {1: 10, 2: 20, 3: None, 4: None, 5: 10, 7: 60}


def test_each_batch_of_a_stream_sees_those_before_it(place, table):
    write(place, table, [rows((1, 1, 11)), rows((1, 3, 10)), *(rows((1, key, key)) for key in range(100, 120))])
    with duplicate(r"\(1, 201\)"):
        write(place, table, [rows((1, 200, 200)), rows((1, 201, 201)), rows((1, 202, 201)), rows((1, 203, 203))])
    assert sql(place, f"select id from {table} where id >= 200") == [(200,), (201,)]


def test_one_of_concurrent_writers_gets_a_value(place, table):
    def claim(key):
        try:
            return bool(write(place, table, rows((1, key, 1000 + key % 4))))
        except REFUSED as error:
            assert "duplicate value" in str(error)
            return False

    with ThreadPoolExecutor(8) as pool:
        assert sum(pool.map(claim, range(100, 124))) == 4


def test_a_transaction_fails_at_the_statement_or_at_its_commit(place, table):
    node = place
    write(node, table, rows(*((tenant, 100 + tenant, 10) for tenant in range(2, 9))))
    own = {"transaction": sql(node, "begin")[0][0]}
    for tenant in range(1, 9):
        with duplicate():
            sql(node, f"insert into {table} values (?, 3, 10, '')", tenant, **own)
    sql(node, f"delete from {table} where tenant = 1 and id = 1", **own)
    sql(node, f"insert into {table} values (1, 3, 10, '')", **own)
    sql(node, f"update {table} set code = 30 - code where tenant = 1", **own)
    sql(node, "commit", **own)
    assert sql(node, f"select id, code from {table} where tenant = 1") == [(2, 10), (3, 20)]
    own = {"transaction": sql(node, "begin")[0][0]}
    sql(node, f"insert into {table} values (1, 4, 40, '')", **own)
    write(node, table, rows((1, 5, 40)))
    with duplicate():
        sql(node, "commit", **own)


def test_a_new_constraint_checks_the_rows(place, table):
    node = place
    sql(node, f"update {table} set note = 'same'")
    with duplicate(r'\(1, "same"\)'):
        sql(node, f"create unique index {table}_note on {table} (tenant, note)")
    with duplicate():
        sql(node, f"alter table {table} add unique (tenant, note)")
    with duplicate():
        act(node, "alter_table", {"table": table, "set": {"unique": '[{"columns": ["tenant", "note"]}]'}})
    sql(node, f"update {table} set note = 'other' where id = 2")
    sql(node, f"create unique index {table}_note on {table} (tenant, note)")
    with duplicate():
        sql(node, f"insert into {table} values (1, 3, 30, 'same')")
    sql(node, f"drop index {table}_note")
    sql(node, f"insert into {table} values (1, 3, 30, 'same')")
    sql(node, f"insert into {table} values (1, 9, 10, 'new') on conflict (tenant, code) do update set note = excluded.note")
    assert sql(node, f"select id, note from {table} where code = 10") == [(1, "new")]


def test_a_table_without_a_key_updates_its_unique_rows(cluster, table):
    node = cluster.leader()
    sql(node, f"create table {table} {DEFINITIONS['keyless']}")
    write(node, table, rows((1, 1, 10), (1, 2, 20)))
    with duplicate():
        write(node, table, rows((1, 1, 10)))
    flush(node, table)
    sql(node, f"update {table} set note = 'x'")
    sql(node, f"update {table} set code = 30 - code")
    with duplicate():
        sql(node, f"update {table} set code = 10 where id = 1")
    own = {"transaction": sql(node, "begin")[0][0]}
    assert codes(node, table, **own) == {1: 20, 2: 10}
    sql(node, f"delete from {table}", **own)
    sql(node, f"insert into {table} values (1, 3, 10, '')", **own)
    sql(node, "commit", **own)
    assert codes(node, table) == {3: 10}


def test_floats_are_equal_as_in_sql(cluster, table):
    node = cluster.leader()
    sql(node, f"create table {table} (value double unique)")
    write(node, table, pa.table({"value": [0.0, float("nan"), None, None]}))
    for value in (-0.0, -float("nan")):
        with duplicate():
            write(node, table, pa.table({"value": [value]}))


def test_a_batch_in_parts_is_refused_as_a_whole(cluster, table):
    node = cluster.leader()
    sql(node, f"create table {table} (id bigint primary key, code bigint unique, filler varchar)")

    def large(last_code):
        return pa.record_batch({"id": range(300), "code": [*range(299), last_code], "filler": ["x" * 60_000] * 300})

    with duplicate(r"\(0\)"):
        write(node, table, large(0))
    assert sql(node, f"select count(*) from {table}") == [(0,)]
    write(node, table, large(299))
    assert sql(node, f"select count(*) from {table}") == [(300,)]


def test_rows_in_files_count_even_if_their_index_file_is_damaged(make_cluster):
    node = make_cluster(size=1).nodes[0]
    sql(node, f"create table t {KEYED}")
    write(node, "t", rows(*((1, key, key * 7 % 2000) for key in range(2000))))
    flush(node, "t")
    write(node, "t", rows(*((1, key, key * 7 % 2000) for key in range(100))))
    (path,) = node.data_directory.glob("tables/*.index")
    with path.open("r+b") as file:
        file.write(bytes(path.stat().st_size))
    with duplicate():
        write(node, "t", rows((1, 5000, 1999)))
    sql(node, "alter table t add column late int")
    sql(node, "alter table t add unique (late)")
    sql(node, "alter table t add column same int default 1")
    with duplicate():
        sql(node, "alter table t add unique (same)")
    node.kill()
    path.unlink()
    node.start()
    with duplicate():
        write(node, "t", rows(*((1, 5000 + key, 1999 + key) for key in range(100))))
    assert sql(node, "select count(*) from t") == [(2000,)]
