"""Data directories that releases wrote open whole, on other ports too, go on to be written, and can be backed up.

Each archive in `released` has the directories of a cluster's nodes, their rows in `expected.json`, and perhaps a backup.
"""

import contextlib
import datetime
import json
import subprocess
from pathlib import Path

import pyarrow as pa
import pytest
from data import events
from pyarrow import flight
from rig import sparse_files
from rig.client import TIMEOUT, act, connected, read, write
from rig.processes import binary, wait_until
from rig.releases import rows_as_json
from rig.sql import REFUSED, query, sql

# storage/test_released_pipelines.py opens the data of 0.5.0.
RELEASED = sorted(each for each in (Path(__file__).parent / "released").glob("*.tar.xz") if each.name != "1befa78.tar.xz")
# Builds between two releases.
UNRELEASED = {"90a4a4a.tar.xz", "77b5527.tar.xz"}


def check_tables(node, expected):
    for table, wanted in expected.items():
        assert rows_as_json(node, table) == wanted


def check_shop(node, expected):
    """The data of 0.3.0: placed shards, compressed files, a change journal, indexes, constraints, a view and a type."""
    relations = ["shop.orders", "shop.totals", "shop.people", "events", "later"]
    tickets = [
        *({"sql": f"select columns(*)::varchar from {name}"} for name in relations),
        {"sql": "select id from shop.people where mail = 'm77'"},
        {
            "sql": "select table_schema, table_name, column_name, data_type, is_nullable"
            " from information_schema.columns where table_schema = 'shop'"
        },
        {"changes": "shop.orders", "after": 0, "follow": False, "previous": True},
    ]
    with connected(node) as client:

        def get(ticket):
            return client.do_get(flight.Ticket(json.dumps(ticket)), TIMEOUT).read_all().to_pylist()

        for ticket, wanted in zip(tickets, expected, strict=True):
            assert sorted(json.dumps(row, default=str) for row in get(ticket)) == wanted, ticket
        for column, value, cause in [("mail", "'m77'", "(?i)unique"), ("age", -5, "CHECK"), ("mood", "'odd'", "odd")]:
            with pytest.raises(pa.ArrowException, match=cause):
                get({"sql": f"insert into shop.people (id, {column}) values (-1, {value})"})


#: The queries of the materialized views in the data of 0.4.0, each after the views that it reads. `pending` is refreshed every
#: 20 hours, so the archive has changes that it has not consumed.
VIEWS = {
    "sums": "select u % 7 g, count(*) n, sum(v) s, avg(v) a, min(v) lo, max(v) hi, count(distinct v) d, median(v) m"
    " from e group by all",
    "pending": "select time_bucket(interval 1 hour, t) b, count(*) n, arg_max(v, id) newest from e group by all",
    "joined": "select id, city from e left join people using (u) where v < 30",
    "idle": "select u from people p where not exists (from e where e.u = p.u and v > 97)",
    "top": "select u, id, v from e qualify row_number() over (partition by u order by v desc, id) <= 2",
    "running": "select id, sum(v) over (partition by u order by id) s from e",
    "bag": "select v % 4 w from log union all select u % 4 from people",
    "stacked": "select g % 2 h, max(s) s from sums group by all",
    "ranked": "select u, rank() over (order by city, u) r from people",
}
#: The relations whose rows `expected.json` has, in its order. The constraints of `items` and the positions follow them.
STREAMING_RELATIONS = ["e", "people", "log", "items", "parcels", "daily"]


def texts(node, statement):
    """The rows as `expected.json` has them. A node serves clients before all shards have leaders, so this waits for them."""

    def answer():
        with contextlib.suppress(flight.FlightUnavailableError):
            return [query(node, statement)]

    (table,) = wait_until(answer, 60, f"an answer to {statement}")
    return sorted(json.dumps(row, default=str) for row in table.to_pylist())


def rows_in(node, relation):
    return texts(node, f"select columns(*)::varchar from {relation}")


def check_streaming(node, expected):
    """The data of 0.4.0: materialized views, frozen buckets, counters, generated columns, a position and a version column."""
    *rows, constraints, positions = expected
    for relation, wanted in zip(STREAMING_RELATIONS, rows, strict=True):
        assert rows_in(node, relation) == wanted, relation
    declared = "select table_name, constraint_type from information_schema.table_constraints where table_name = 'items'"
    assert texts(node, declared) == constraints
    assert [act(node, "positions")] == positions


def continue_views(node):
    """The stored plans apply the changes that were left unconsumed, and new ones."""
    for statement in (
        "insert or replace into e select 9 * i, i % 40, timestamp '2026-01-01' + to_minutes(7 * i), i from range(100) t(i)",
        "delete from e where v % 10 = 3",
        "insert or replace into people values (1, 'moved'), (44, 'new')",
        "delete from people where u = 10",
        "insert into log values (1), (3)",
        "delete from log where v = 0",
    ):
        sql(node, statement)
    for view, definition in VIEWS.items():
        texts(node, f"refresh materialized view {view}")
        assert rows_in(node, view) == rows_in(node, f"({definition})"), view
    # The views are planned again from the texts of their queries.
    for action in ("rename v to renamed", "alter renamed type decimal(30, 0)", "rename renamed to v"):
        sql(node, f"alter table e {action}")
    for view, definition in VIEWS.items():
        assert rows_in(node, view) == rows_in(node, f"({definition})"), view


def continue_frozen_rollup(node):
    """The buckets have outlived their rows, and ignore a late one."""
    frozen = sql(node, "from daily")
    assert sql(node, "from old") == []
    now = datetime.datetime.now(datetime.UTC).replace(tzinfo=None)
    sql(node, f"insert into old values ('2025-01-02', 1000), ('{now}', 5)")
    texts(node, "refresh materialized view daily")
    assert sql(node, "from daily where d < timestamp '2025-02-01'") == frozen
    assert sql(node, "select s from daily where d >= timestamp '2025-02-01'") == [(5,)]


def continue_generated_values(node):
    [(last_id, last_code)] = sql(node, "select max(id), max(substr(code, 2)::bigint) from items")
    sql(node, "insert into items (price, u) values (11, 1)")
    [(identity, code, total)] = sql(node, "select id, substr(code, 2)::bigint, total from items where price = 11")
    assert (identity > last_id, code > last_code, total) == (True, True, 22)


def continue_version_column(node):
    sql(node, "insert or replace into parcels values (1, 'late', 2)")
    assert sql(node, "from parcels") == [(1, "delivered", 3)]
    sql(node, "insert or replace into parcels values (1, 'returned', 4)")
    assert sql(node, "from parcels") == [(1, "returned", 4)]


def continue_position(node):
    advance = {"positions": [{"name": "offset", "expected": "41", "value": "42"}]}
    act(node, "write_tables", advance)
    with pytest.raises(REFUSED, match="offset"):
        act(node, "write_tables", {"positions": [{"name": "offset", "expected": "41", "value": "43"}]})
    assert [each["value"] for each in act(node, "positions")["positions"]] == ["42"]


#: By archive, the check of its unchanged content.
CHECKS = {"0177f23.tar.xz": check_shop, "9d654d8.tar.xz": check_streaming}
#: By archive, the checks that change its content.
CONTINUATIONS = {
    "9d654d8.tar.xz": [
        continue_views,
        continue_frozen_rollup,
        continue_generated_values,
        continue_version_column,
        continue_position,
    ]
}


@pytest.mark.parametrize("is_exhaustive", [False, pytest.param(True, marks=pytest.mark.slow)])
@pytest.mark.parametrize(
    "archive",
    [pytest.param(each, marks=pytest.mark.slow if each.name in UNRELEASED else []) for each in RELEASED],
    ids=lambda each: each.name.split(".")[0],
)
def test_a_released_directory_opens_whole(make_cluster, tmp_path, archive, is_exhaustive):
    """Unless it is exhaustive, it runs SQL on only one of the released nodes, and continues only on one restored node."""
    released = tmp_path / "released"
    sparse_files.extract(archive, released)
    expected = json.loads((released / "expected.json").read_text())
    check, continuations = CHECKS.get(archive.name, check_tables), CONTINUATIONS.get(archive.name, [])
    cluster = make_cluster(start=False, size=len(list(released.glob("node-*"))), cluster_id="released")
    cluster.directory.mkdir(parents=True, exist_ok=True)
    for node in cluster.nodes:
        (released / f"node-{node.number}").rename(node.data_directory)
    cluster.start()
    for node in cluster.nodes if is_exhaustive or check is check_tables else cluster.nodes[-1:]:
        check(node, expected)
    write(cluster.nodes[0], "new", events(0, 3))
    assert read(cluster.nodes[2], "new").num_rows == 3

    marble = [binary("marble")]
    subprocess.run([*marble, "backup", tmp_path / "backups", "--endpoint", cluster.nodes[1].endpoint], check=True)
    for continuation in continuations if is_exhaustive else []:
        continuation(cluster.nodes[-1])
    cluster.stop()
    for backups in [tmp_path / "backups", *released.glob("backup")]:
        restored = make_cluster(start=False, size=1, cluster_id="restored")
        to = ["--data-dir", restored.nodes[0].data_directory, "--cluster-id", "restored"]
        subprocess.run([*marble, "restore", backups, *to], check=True)
        check(restored.start().nodes[0], expected)
        for continuation in continuations if is_exhaustive or backups == tmp_path / "backups" else []:
            continuation(restored.nodes[0])
        restored.stop()
