"""A table file without an intact copy costs at most its table."""

import contextlib
import os

import pyarrow as pa
import pytest
from rig.client import act, connected, create_table, drop_table, read, read_system, write
from rig.commands import at, marble, try_marble
from rig.commits import encoded
from rig.placement import CALL_ERRORS, distribute
from rig.processes import free_ports, wait_until
from rig.reasons import get, put, reason_of
from rig.repair import eventually
from rig.shards import partitioned
from rig.sql import sql
from rig.table_files import compact, wait_written

SCHEMA = pa.schema([("id", pa.int64()), ("value", pa.int64())], {"marble.compression": "none"})
# The gaps make a lookup read the key column.
ROWS = pa.table({"id": range(0, 72_000, 3), "value": range(24_000)}, schema=SCHEMA)
SOME = ROWS.slice(1000, 50)
NEW = pa.table({"id": [1000], "value": [-1]}, schema=SCHEMA)
#: Where a file has keys and values, in percent of its size.
KEYS, VALUES = 25, 65


def store(cluster, *tables, schema=SCHEMA):
    """Leaves the rows of some tables only in files, beside an empty table `other`."""
    leader = cluster.leader()
    create_table(leader, "other", SCHEMA, ["id"])
    for table in tables:
        create_table(leader, table, schema, ["id"])
        write(leader, table, ROWS)
        act(leader, "compact", {"table": table})
    wait_written(cluster)
    marble("store", "discard-log", *at(leader))


def files(node, table):
    listed = read_system(node, "sstables").to_pylist()
    return [node.data_directory / "tables" / each["file"] for each in listed if each["table"] == table]


def flip(path, percent):
    with path.open("r+b") as file:
        place = file.seek((path.stat().st_size - 1) * percent // 100)
        byte = file.read(1)[0]
        file.seek(place)
        file.write(bytes([byte ^ 1]))


def report(node):
    """Empty also while the node restarts, when it lacks the component."""
    return act(node, "health")["components"].get("tables", {}).get("reason") or ""


def is_unavailable(node):
    return 'table "prices" is unavailable' in report(node)


def check_unavailable(node, table):
    for ticket in {"table": table, "columns": ["value"]}, {"changes": table, "after": 0, "follow": False}:
        assert reason_of(node, get(**ticket)) == "table_damaged"
    assert reason_of(node, put(table, NEW.to_batches()[0])) == "table_damaged"
    with pytest.raises(CALL_ERRORS, match=f'table "{table}" is unavailable.*restore the table'):
        sql(node, f"select count(*) from {table}")
    assert f'table "{table}" is unavailable' in report(node)


def check_recovered(cluster):
    """Once the damaged tables are gone, the nodes make snapshots again, and forget the files."""
    for node in cluster.nodes:
        wait_until(lambda node=node: act(node, "health")["condition"]["damaged_files"] == 0, 60, "no damaged file")
        assert not report(node)
    marble("store", "discard-log", *at(cluster.leader()))


#: By table: the damaged part of its file, and a change that reads it.
CHANGES = {
    "upserted": (KEYS, lambda node, table: write(node, table, SOME)),
    "inserted": (KEYS, lambda node, table: write(node, table, SOME, "insert")),
    "deleted": (KEYS, lambda node, table: write(node, table, SOME.select(["id"]), "delete")),
    "altered": (VALUES, lambda node, table: sql(node, f"alter table {table} alter value type decimal(38, 0)")),
}


def test_a_change_that_reads_damage_fails_only_its_table(make_cluster):
    cluster = make_cluster(size=1)
    (node,) = cluster.nodes
    store(cluster, *CHANGES)
    for table, (part, change) in CHANGES.items():
        flip(*files(node, table), part)
        with pytest.raises(CALL_ERRORS, match=f'table "{table}".*damaged'):
            change(node, table)
        check_unavailable(node, table)
    write(node, "other", SOME)
    assert "restarting" not in node.process.output()

    # The log now holds the entries that read the damage.
    node.kill()
    node.start()
    assert read(node, "other").equals(SOME)
    assert ("other",) in sql(node, "select table_name from duckdb_tables() where estimated_size >= 0")
    for table in CHANGES:
        check_unavailable(node, table)
    node.process.wait_for_line("a table is damaged")
    assert 'table "upserted" is unavailable' in marble("doctor", *at(node), code=2).stdout

    sql(node, "create or replace table upserted as from other")
    for table in "inserted", "deleted", "altered":
        drop_table(node, table)
    check_recovered(cluster)
    node.kill()
    assert sql(node.start(), "from upserted") == sql(node, "from other")


#: By feature: the statements that add it to `prices`, the damaged part of the file, and a change that reads it.
FEATURES = {
    "journal": (["alter table prices set (keep_changes = '1h')"], VALUES, lambda node: write(node, "prices", SOME)),
    "view": (
        ["create materialized view total as select count(*) as n, sum(value) as s from prices"],
        VALUES,
        lambda node: write(node, "prices", SOME),
    ),
    "unique": ([], VALUES, lambda node: sql(node, "alter table prices add unique (value)")),
    "merge": ([], VALUES, lambda node: write(node, "prices", SOME.select(["id"]), "merge")),
    "partitioning": ([], KEYS, lambda node: sql(node, "alter table prices set (partition_by = 'id')")),
}


@pytest.mark.slow
@pytest.mark.parametrize("feature", FEATURES)
def test_a_damaged_table_with_further_features_can_be_dropped(make_cluster, feature):
    statements, part, change = FEATURES[feature]
    cluster = make_cluster(size=1)
    (node,) = cluster.nodes
    store(cluster, "prices")
    for statement in statements:
        sql(node, statement)
    (path,) = files(node, "prices")
    node.kill()
    flip(path, part)
    node.start()
    with pytest.raises(CALL_ERRORS, match="damaged"):
        change(node)
    node.kill()
    write(node.start(), "other", SOME)
    assert 'table "prices"' in report(node)
    sql(node, "drop table prices cascade")
    check_recovered(cluster)
    assert read(node, "other").equals(SOME)


def test_a_node_starts_without_the_files_that_it_cannot_open(make_cluster):
    damage = {
        "missing": os.unlink,
        "emptied": lambda path: os.truncate(path, 0),
        "shortened": lambda path: os.truncate(path, 4096),
        "footer": lambda path: flip(path, 100),
    }
    cluster = make_cluster(size=1)
    (node,) = cluster.nodes
    store(cluster, *damage)
    write(node, "other", SOME)
    paths = {table: files(node, table)[0] for table in damage}
    node.kill()
    for table, path in paths.items():
        damage[table](path)
    node.start()
    assert read(node, "other").equals(SOME)
    for table in damage:
        check_unavailable(node, table)
        drop_table(node, table)
    check_recovered(cluster)


def lose(node, table):
    paths = files(node, table)
    assert paths
    node.kill()
    for path in paths:
        path.unlink()
    node.start()


def test_a_view_without_its_file_has_failed(make_cluster):
    cluster = make_cluster(size=1)
    (node,) = cluster.nodes
    store(cluster, "prices")
    create = "create materialized view doubled as select id, 2 * value as twice from prices"
    sql(node, create)
    act(node, "compact", {"table": "doubled"})
    wait_written(cluster)
    marble("store", "discard-log", *at(node))
    lose(node, "doubled")

    with pytest.raises(CALL_ERRORS, match="is unavailable"):
        sql(node, "select sum(twice) from doubled")
    remedy = "drop the view, and create it again"
    for (view,) in read_system(node, "materialized_views").to_pylist(), act(node, "materialized_views")["views"]:
        assert view["state"] == "failed"
        assert remedy in view["error"]
    with pytest.raises(CALL_ERRORS, match=remedy):
        sql(node, "refresh materialized view doubled")
    assert remedy in report(node)
    assert "none is failing" not in marble("doctor", *at(node), code=2).stdout

    sql(node, "drop materialized view doubled")
    sql(node, create)
    assert sql(node, "select count(*) from doubled") == [(len(ROWS),)]


def test_commands_that_need_a_snapshot_name_the_unavailable_table(make_cluster, tmp_path):
    cluster = make_cluster(size=1)
    (node,) = cluster.nodes
    store(cluster, "prices")
    lose(node, "prices")
    write(node, "other", SOME)
    assert reason_of(node, get(backup=act(node, "pin_backup")["index"])) == "table_damaged"
    for command in ("backup", tmp_path / "backups"), ("store", "discard-log"):
        message = marble(*command, *at(node), code=1).stderr
        assert 'table "prices" is unavailable' in message
        assert "again" not in message


def test_acknowledged_writes_survive_until_the_file_is_put_back(make_cluster):
    cluster = make_cluster(size=1)
    (node,) = cluster.nodes
    store(cluster, "prices")
    write(node, "prices", SOME)
    act(node, "write_tables", {"writes": [encoded("prices", NEW, "insert"), encoded("other", SOME)]})
    expected = read(node, "prices")
    (path,) = files(node, "prices")
    node.kill()
    flip(path, KEYS)
    node.start()
    check_unavailable(node, "prices")
    assert read(node, "other").equals(SOME)
    assert 'wrong or missing changes: table "other"' in report(node)
    node.process.wait_for_line("wrong or missing changes")

    node.kill()
    flip(path, KEYS)
    assert read(node.start(), "prices").equals(expected)
    assert not report(node)


def test_a_transaction_that_could_not_be_checked_for_duplicates_says_so(make_cluster):
    cluster = make_cluster(size=1)
    (node,) = cluster.nodes
    store(cluster, "prices")
    flip(*files(node, "prices"), KEYS)
    with pytest.raises(CALL_ERRORS, match="other changes have taken effect"):
        act(node, "write_tables", {"writes": [encoded("prices", SOME, "insert"), encoded("other", SOME)]})
    assert read(node, "other").equals(SOME)
    assert 'wrong or missing changes: table "other"' in report(node)


def test_no_node_joins_while_it_could_replay_an_assumed_outcome(make_cluster):
    cluster = make_cluster(size=1)
    (node,) = cluster.nodes
    store(cluster, "prices")
    (path,) = files(node, "prices")
    flip(path, KEYS)
    with pytest.raises(CALL_ERRORS, match="other changes have taken effect"):
        act(node, "write_tables", {"writes": [encoded("prices", SOME, "insert"), encoded("other", SOME)]})

    def check_refused():
        with pytest.raises(CALL_ERRORS, match="marble store discard-log"):
            act(node, "add_member", {"endpoint": f"127.0.0.1:{free_ports(1)[0]}"})

    check_refused()
    drop_table(node, "prices")
    wait_until(lambda: not path.exists(), 60, "a snapshot without the table")
    node.kill()
    node.start()
    check_refused()
    marble("store", "discard-log", *at(node))
    added = cluster.add()
    eventually(lambda: read(added, "other").equals(SOME), "the new node has the same rows")


def test_a_single_node_gives_only_advice_that_applies(make_cluster):
    cluster = make_cluster(size=1)
    (node,) = cluster.nodes
    # The SQL process finds the damage of a compressed file before the node does.
    store(cluster, "prices", schema=SCHEMA.remove_metadata())
    flip(*files(node, "prices"), VALUES)
    with pytest.raises(CALL_ERRORS, match="marble doctor") as raised:
        sql(node, "select sum(value * id) from prices")
    assert "another node" not in str(raised.value)
    # The pin keeps the file, as the last snapshot does for some seconds.
    act(node, "pin")
    drop_table(node, "prices")
    assert "damaged file" not in try_marble("doctor", *at(node)).stdout


def test_a_write_that_needs_known_damage_is_refused_and_leaves_the_table_readable(make_cluster):
    cluster = make_cluster(size=1)
    (node,) = cluster.nodes
    store(cluster, "prices")
    flip(*files(node, "prices"), KEYS)
    assert reason_of(node, get(table="prices")) == "table_damaged"
    with pytest.raises(CALL_ERRORS, match='table "prices" wasn\'t changed'):
        act(node, "write_tables", {"writes": [encoded("other", SOME), encoded("prices", SOME)]})
    assert not len(read(node, "other"))
    assert sql(node, "select sum(value)::bigint from prices") == [(sum(range(24_000)),)]
    assert 'table "prices" is partly unreadable' in report(node)


def test_damage_that_is_found_after_a_write_fails_the_table(make_cluster):
    cluster = make_cluster(size=1)
    (node,) = cluster.nodes
    store(cluster, "prices")
    write(node, "prices", SOME)
    flip(*files(node, "prices"), KEYS)
    # This write trusts the previous one's check, unless the minute has just ended.
    with contextlib.suppress(*CALL_ERRORS):
        write(node, "prices", ROWS.slice(2000, 50))
    eventually(lambda: is_unavailable(node), "the damage is found")
    eventually(lambda: write(node, "other", SOME), "a write to another table")


def test_a_single_node_rebuilds_a_file_whose_rows_are_still_in_its_log(make_cluster):
    cluster = make_cluster(size=1)
    (node,) = cluster.nodes
    create_table(node, "prices", SCHEMA, ["id"])
    write(node, "prices", ROWS)
    compact(cluster, "prices", len(ROWS))
    flip(*files(node, "prices"), KEYS)
    with pytest.raises(CALL_ERRORS):
        write(node, "prices", SOME)
    node.process.wait_for_line("restarting to repair")
    eventually(lambda: read(node, "prices").equals(ROWS), "all rows")


@pytest.mark.parametrize("is_distributed", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_a_cluster_continues_although_every_copy_is_damaged(make_cluster, is_distributed):
    cluster = make_cluster()
    if is_distributed:
        distribute(cluster, 4)
    store(cluster, "prices", schema=partitioned(SCHEMA, "id") if is_distributed else SCHEMA)
    for node in cluster.nodes:
        for path in files(node, "prices"):
            flip(path, KEYS)
    with pytest.raises(CALL_ERRORS):
        write(cluster.leader(), "prices", SOME)
    for node in cluster.nodes:
        eventually(lambda node=node: is_unavailable(node), "the table fails")
    eventually(lambda: write(cluster.nodes[0], "other", SOME), "a write to another table")
    for node in cluster.nodes:
        assert read(node, "other").equals(SOME)
        with pytest.raises(CALL_ERRORS):
            sql(node, "select count(*) from prices")

    drop_table(cluster.leader(), "prices")
    create_table(cluster.leader(), "prices", SCHEMA, ["id"])
    write(cluster.leader(), "prices", SOME)
    check_recovered(cluster)
    for node in cluster.nodes:
        assert read(node, "prices").equals(SOME)


def test_the_commands_explain_damage_in_every_copy(make_cluster, tmp_path):
    cluster = make_cluster()
    store(cluster, "prices")
    for node in cluster.nodes:
        flip(*files(node, "prices"), VALUES)
    node = cluster.leader()
    assert "marble doctor" in marble("backup", tmp_path / "backups", *at(node), code=1).stderr
    for each in cluster.nodes:
        with pytest.raises(CALL_ERRORS, match="marble doctor"):
            read(each, "prices")
    assert "no node is known to have all tables intact" in try_marble("status", *at(node)).stdout
    assert "A table is damaged" in marble("doctor", *at(node), code=2).stdout


def insert_in_session(node):
    with connected(node) as client:
        put("prices", SOME.to_batches()[0], operation="insert", session="loader", sequence=1)(client)


def insert_with_position(node):
    positions = [{"name": "offset", "expected": None, "value": "1"}]
    act(node, "write_tables", {"writes": [encoded("prices", SOME, "insert")], "positions": positions})


@pytest.mark.slow
@pytest.mark.parametrize("insert", [insert_in_session, insert_with_position])
def test_a_node_does_not_guess_an_outcome_that_outlasts_the_table(make_cluster, insert):
    cluster = make_cluster()
    store(cluster, "prices")
    leader, (node, _) = cluster.leader(), cluster.followers()
    for each in cluster.nodes:
        flip(*files(each, "prices"), KEYS if each is node else VALUES)
    with pytest.raises(CALL_ERRORS, match="exists already"):
        insert(leader)
    node.process.wait_for_line("this node can't tell whether", 120)

    drop_table(leader, "prices")
    create_table(leader, "prices", SCHEMA, ["id"])
    insert(leader)
    eventually(lambda: read(node, "prices").equals(SOME), "the node has the same rows")


@pytest.mark.slow
def test_a_cluster_rejects_writes_before_its_nodes_could_flush_at_different_entries(make_cluster):
    cluster = make_cluster()
    store(cluster, "prices")
    sql(cluster.leader(), "alter table prices set (keep_changes = '1h')")
    for node in cluster.nodes:
        flip(*files(node, "prices"), VALUES)
    # Neither the table nor its journal has a known size after this.
    with pytest.raises(CALL_ERRORS):
        sql(cluster.leader(), "alter table prices alter value type decimal(38, 0)")
    for node in cluster.nodes:
        eventually(lambda node=node: is_unavailable(node), "the table fails")
    eventually(lambda: write(cluster.leader(), "other", SOME), "a small write")
    rows = pa.table({"id": range(900_000), "value": range(900_000)}, schema=SCHEMA).to_batches(50_000)
    with pytest.raises(CALL_ERRORS, match="accepts no more writes"):
        for batch in rows:
            write(cluster.leader(), "other", batch)
    drop_table(cluster.leader(), "prices")
    write(cluster.leader(), "other", rows[-1])


@pytest.mark.slow
def test_failed_tables_return_with_the_node_that_has_the_intact_copy(make_cluster):
    cluster = make_cluster()
    store(cluster, "prices")
    leader, (follower, intact) = cluster.leader(), cluster.followers()
    intact.terminate()
    act(leader, "write_tables", {"writes": [encoded("prices", NEW, "insert"), encoded("other", SOME)]})
    expected = read(leader, "prices")
    paths = files(leader, "prices") + files(follower, "prices")
    cluster.stop()
    for path in paths:
        path.unlink()
    for node in leader, follower:
        node.start(wait=False)
    for node in leader, follower:
        # The absent node may have rejected the transaction.
        eventually(lambda node=node: 'table "other" is unavailable' in report(node), "both tables fail")
        assert is_unavailable(node)
    intact.start()
    for node in cluster.nodes:
        eventually(lambda node=node: read(node, "prices").equals(expected), "the table is back")
        eventually(lambda node=node: read(node, "other").equals(SOME), "the other table is back")
