"""With the option `version_column`, an upsert that is older than the stored row is dropped."""

import itertools
import random
from concurrent.futures import ThreadPoolExecutor

import adbc_driver_flightsql.dbapi as adbc
import pyarrow as pa
import pytest
from rig import placement
from rig.client import act, create_table, read, write
from rig.cluster import Cluster
from rig.commands import marble
from rig.commits import SMALL_ENTRIES, encoded, in_parts, last_index, restart, restored
from rig.sql import REFUSED, begin, changes, query, rows_of, sql

SCHEMA = pa.schema([("id", pa.int64()), ("v", pa.int64()), ("note", pa.utf8())])
COLUMNS = "(id bigint primary key, v bigint, note varchar check (note <> 'bad'))"
OPTION = "with (version_column = 'v')"


@pytest.fixture(scope="module", params=["single", pytest.param("distributed", marks=pytest.mark.slow)])
def cluster(request, tmp_path_factory):
    size = 1 if request.param == "single" else 3
    with Cluster(tmp_path_factory.mktemp("cluster"), size, flags=[*SMALL_ENTRIES, *placement.FLAGS]) as running:
        if size > 1:
            placement.distribute(running, 4)
        yield running


@pytest.fixture
def node(cluster):
    return (cluster.followers() or cluster.nodes)[-1]


@pytest.fixture(params=["", "partitioned by (id)"], ids=["ordinary", "partitioned"])
def t(request, node, table):
    sql(node, f"create table {table} {COLUMNS} {request.param} {OPTION}")
    return table


def batch(rows):
    return pa.table(list(zip(*rows, strict=True)), schema=SCHEMA)


def put(node, table, rows, operation=None):
    return write(node, table, batch(rows), operation)[0]["rows"]


def merge(node, table, rows):
    put(node, table, rows, "merge")


def write_tables(node, table, rows, **within):
    return act(node, "write_tables", {"writes": [encoded(table, batch(rows))], **within})["rows"]


def write_in_transaction(node, table, rows):
    name = begin(node)
    write_tables(node, table, rows, transaction=name)
    sql(node, "commit", transaction=name)


def ingest(node, table, rows):
    with adbc.connect(node.location, autocommit=True) as connection, connection.cursor() as cursor:
        cursor.adbc_ingest(table, batch(rows), mode="append")


def replace(node, table, rows):
    return sql(node, f"insert or replace into {table} values {str(rows)[1:-1].replace('None', 'null')}")[0][0]


@pytest.mark.quick_cases("single-ordinary-*", "single-partitioned-put")
@pytest.mark.parametrize("send", [put, merge, write_tables, write_in_transaction, ingest, replace])
def test_the_last_row_with_the_highest_version_wins(node, t, send):
    chance, model = random.Random(1), {}
    for step in range(6):
        rows = [(chance.randrange(30), chance.choice([None, None, -1, 0, 1, step]), f"{step}.{n}") for n in range(25)]
        send(node, t, rows)
        for row in rows:
            model[row[0]] = max(row, model.get(row[0], row), key=lambda each: (each[1] is not None, each[1]))
        assert set(sql(node, f"from {t}")) == set(model.values())
        if step == 2:
            act(node, "compact", {"table": t})


@pytest.mark.parametrize("is_kept", [False, True])
def test_dropped_rows_are_checked_but_not_in_feeds(node, t, is_kept):
    if is_kept:
        sql(node, f"alter table {t} set (keep_changes = '1 hour')")
    put(node, t, [(1, 5, "stored")])
    start = last_index(node)
    for key, (send, count) in enumerate([(put, 2), (write_tables, 1), (replace, 1)], 2):
        assert send(node, t, [(1, 4, "late"), (key, 1, "new")]) == count
        with pytest.raises(REFUSED, match="CHECK"):
            send(node, t, [(1, 4, "bad")])
    assert changes(node, t, after=start)["id"].to_pylist() == [2, 3, 4]


def test_updates_and_deletes_ignore_versions(node, t):
    put(node, t, [(key, 5, "a") for key in range(5)])
    sql(node, f"update {t} set v = 1 where id = 0")
    sql(node, f"merge into {t} using (select 1 id) s using (id) when matched then update set v = 1")
    sql(node, f"insert into {t} values (2, 1, 'b') on conflict do update set v = excluded.v")
    put(node, t, [(3, 0, "a")], "delete")
    put(node, t, [(3, 1, "late")])
    write(node, t, pa.table({"id": [4], "note": ["merged"]}), "merge")
    assert sql(node, f"from {t}") == [(0, 1, "a"), (1, 1, "a"), (2, 1, "a"), (3, 1, "late"), (4, 5, "merged")]
    with pytest.raises(REFUSED, match="RETURNING.*version_column"):
        sql(node, f"insert or replace into {t} values (1, 9, 'b') returning id")


def test_a_commit_in_parts_filters_only_replacements(node, t):
    for statement, count, versions in (
        (f"insert into {t} select range, 5, 'a' from range(3000)", 3000, [(5, 3000)]),
        (f"insert or replace into {t} select range, 4 + range % 3, 'b' from range(3000)", 2000, [(5, 2000), (6, 1000)]),
        (f"update {t} set v = 0", 3000, [(0, 3000)]),
    ):
        with in_parts(node):
            assert sql(node, statement) == [(count,)]
        assert sql(node, f"select v, count(*) from {t} group by v") == versions


def test_a_transaction_does_not_overwrite_a_newer_concurrent_row(node, t):
    name = begin(node)
    sql(node, f"insert or replace into {t} values (1, 5, 'older')", transaction=name)
    put(node, t, [(1, 6, "newer")])
    with pytest.raises(REFUSED, match="has changed since"):
        sql(node, "commit", transaction=name)
    assert sql(node, f"from {t}") == [(1, 6, "newer")]


def test_racing_writers_never_lower_a_version(cluster, node, t):
    def run(through, send):
        for version in range(15):
            send(through, t, [(key, version, "a") for key in range(0, 100, 10)])

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(run, itertools.cycle(cluster.nodes), [put, merge, write_tables, replace]))
    versions = changes(node, t)["v"].to_pylist()
    assert versions == sorted(versions)
    for each in cluster.nodes:
        assert read(each, t)["v"].to_pylist() == [14] * 10


@pytest.mark.parametrize(
    ("kind", "older", "newer"),
    [
        ("tinyint", -128, 127),
        ("ubigint", 1, 2**63),
        ("decimal(30, 2)", "-0.01", "0.01"),
        ("date", "1969-12-31", "2026-01-01"),
        ("timestamptz", "2026-01-01 12:00:00+02", "2026-01-01 11:00:00+00"),
    ],
)
def test_versions_compare_by_value(node, table, kind, older, newer):
    sql(node, f"create table {table} (id int primary key, v {kind}, turn int) {OPTION}")
    for turn, version in enumerate([older, newer, older]):
        write(node, table, query(node, f"select 1 id, '{version}'::{kind} v, {turn} turn"))
    assert sql(node, f"select turn from {table}") == [(1,)]


def test_the_option_follows_its_column_until_it_is_reset(node, t):
    put(node, t, [(1, 5, "a")])
    assert b"marble.version_column" not in (read(node, t).schema.metadata or {})
    sql(node, f"alter table {t} rename column v to w")
    with pytest.raises(REFUSED, match="is the version column"):
        sql(node, f"alter table {t} drop column w")
    assert replace(node, t, [(1, 4, "b")]) == 0
    sql(node, f"alter table {t} reset (version_column)")
    assert replace(node, t, [(1, 3, "c")]) == 1
    sql(node, f"alter table {t} set (version_column = 'w')")
    assert replace(node, t, [(1, 2, "d")]) == 0
    assert sql(node, f"from {t}") == [(1, 3, "c")]


def test_the_option_from_metadata_survives_a_crash_and_a_restore(make_cluster, tmp_path):
    cluster = make_cluster(size=1)
    (node,) = cluster.nodes
    layouts = {"ordinary": {}, "sharded": {"marble.partition_by": "id"}}
    for name, layout in layouts.items():
        create_table(node, name, SCHEMA.with_metadata({"marble.version_column": "v", **layout}), ["id"])
        write(node, name, batch([(1, 5, "a"), (1, 4, "late")]).to_batches(1))
    restart(cluster)
    marble("backup", tmp_path / "backup", "--endpoint", node.endpoint)
    for each in (node, restored(make_cluster, tmp_path / "backup")):
        for name in layouts:
            put(each, name, [(1, 3, "late")])
            assert rows_of(read(each, name)) == [(1, 5, "a")]
