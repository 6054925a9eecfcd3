"""Data directories that releases wrote open whole, on other ports too, go on to be written, and can be backed up.

Each archive in `released` has the directories of a cluster's nodes, their rows in `expected.json`, and perhaps a backup.
"""

import json
import subprocess
from pathlib import Path

import pyarrow as pa
import pytest
from data import events
from pyarrow import flight
from rig import sparse_files
from rig.client import TIMEOUT, connected, read, write
from rig.processes import binary
from rig.releases import rows_as_json

RELEASED = sorted((Path(__file__).parent / "released").glob("*.tar.xz"))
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


@pytest.mark.parametrize(
    "archive",
    [pytest.param(each, marks=pytest.mark.slow if each.name in UNRELEASED else []) for each in RELEASED],
    ids=lambda each: each.name.split(".")[0],
)
def test_a_released_directory_opens_whole(make_cluster, tmp_path, archive):
    released = tmp_path / "released"
    sparse_files.extract(archive, released)
    expected = json.loads((released / "expected.json").read_text())
    check = check_shop if archive.name == "0177f23.tar.xz" else check_tables
    cluster = make_cluster(start=False, size=len(list(released.glob("node-*"))), cluster_id="released")
    cluster.directory.mkdir(parents=True, exist_ok=True)
    for node in cluster.nodes:
        (released / f"node-{node.number}").rename(node.data_directory)
    cluster.start()
    for node in cluster.nodes:
        check(node, expected)
    write(cluster.nodes[0], "new", events(0, 3))
    assert read(cluster.nodes[2], "new").num_rows == 3

    marble = [binary("marble")]
    subprocess.run([*marble, "backup", tmp_path / "backups", "--endpoint", cluster.nodes[1].endpoint], check=True)
    cluster.stop()
    for backups in [tmp_path / "backups", *released.glob("backup")]:
        restored = make_cluster(start=False, size=1, cluster_id="restored")
        to = ["--data-dir", restored.nodes[0].data_directory, "--cluster-id", "restored"]
        subprocess.run([*marble, "restore", backups, *to], check=True)
        check(restored.start().nodes[0], expected)
