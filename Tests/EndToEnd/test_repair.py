"""A node whose disk has damaged its log, its snapshot or its files gets them from the others."""

import json
import os
import shutil
import subprocess

import pyarrow as pa
import pytest
from pyarrow import flight
from rig.client import act, connected, create_table, read, read_system, write
from rig.cluster import Cluster
from rig.processes import binary, wait_until
from rig.repair import SCHEMA, damage, group, ids, kind, last_words

FLAGS = ["--election-timeout-ms", "600", "--heartbeat-interval-ms", "100", "--snapshot-distance", "5"]
ROWS = 20_000


def marble(*arguments):
    command = [binary("marble"), *arguments]
    return subprocess.run(command, check=False, capture_output=True, text=True, timeout=60)


def fill(cluster, schema=SCHEMA):
    """Rows that lie in a file, which the snapshots name; no log has them any more."""
    leader = cluster.leader()
    running = [node for node in cluster.nodes if node.running]
    create_table(leader, "rows", schema, ["id"])
    create_table(leader, "others", SCHEMA, ["id"])
    write(leader, "rows", pa.table([ids(0, ROWS)["id"], *[pa.nulls(ROWS)] * (len(schema) - 1)], schema=schema))
    act(leader, "compact", {"table": "rows"})
    wait_until(lambda: all(len(read_system(node, "sstables")) for node in running), 60, "files")
    index = group(leader)["last_index"]

    def is_covered():
        write(leader, "others", ids(0, 1))
        return all(group(node)["first_index"] > index for node in running)

    wait_until(is_covered, 60, "snapshots")
    cluster.wait_applied()


def wait_for_rows(node):
    def has_rows():
        try:
            rows = read(node, "rows", columns=["id"])
        except pa.ArrowException:
            return False
        assert rows.equals(ids(0, ROWS))
        return True

    wait_until(has_rows, 60, f"{node.endpoint} has all rows")


def without_a_follower(make_cluster):
    cluster = make_cluster(flags=FLAGS)
    wait_until(lambda: all(kind(cluster, each) == "voter" for each in cluster.nodes), 30, "voters")
    away = cluster.followers()[0]
    away.terminate()
    fill(cluster)
    return cluster, away


@pytest.fixture(scope="module")
def stranded(tmp_path_factory):
    """Nodes of which only the first runs, without a snapshot. It asks the others for 30 seconds, while other tests run."""
    with Cluster(tmp_path_factory.mktemp("stranded"), flags=FLAGS) as cluster:
        fill(cluster)
        without_first_snapshots(cluster)[0].start(wait=False)
        yield cluster.nodes


def test_a_node_without_its_snapshot_reports_that_it_asks_the_others(stranded):
    stranded[0].process.wait_for_line("the snapshot is missing; fetching one from another node")


@pytest.mark.parametrize("snapshot_too", [pytest.param(False, marks=pytest.mark.slow), True])
def test_a_damaged_log_is_set_aside_and_its_node_regains_its_vote(make_cluster, snapshot_too):
    cluster = make_cluster(flags=FLAGS)
    fill(cluster)
    node = cluster.followers()[0]
    node.terminate()
    damage(node, "log/*.segment", 5000)
    if snapshot_too:
        damage(node, "snapshots/*[0-9]")
    node.start()
    assert "0001.segment is damaged" in node.process.output()
    assert list(node.data_directory.glob("log/*.segment.damaged"))
    wait_for_rows(node)
    node.process.wait_for_line("doesn't vote")
    node.process.wait_for_line("regained its vote", 60)
    node.kill()
    node.start()
    wait_for_rows(node)
    wait_until(lambda: kind(cluster, node) == "voter", 30, "it votes")


@pytest.mark.slow
@pytest.mark.parametrize("removed", [[], ["snapshots"], ["snapshots", "tables"]], ids="-".join)
def test_snapshots_come_from_the_last_good_node_and_cost_no_vote(make_cluster, removed):
    cluster = make_cluster(flags=FLAGS)
    fill(cluster)
    for node in cluster.nodes:
        node.terminate()

    def newest(node):
        return max(int(each.name.split("-")[1]) for each in node.data_directory.glob("snapshots/*[0-9]"))

    *damaged, good = sorted(cluster.nodes, key=newest)
    for node in damaged:
        damage(node, "snapshots/*[0-9]")
        for name in removed:
            shutil.rmtree(node.data_directory / name)
    cluster.start()
    good.terminate()
    for node in damaged:
        assert "fetched a snapshot from another node" in node.process.output()
        wait_for_rows(node)


def without_first_snapshots(cluster):
    """Stops all nodes, and deletes the first one's snapshots."""
    # Not killed: its log may not have noted yet that its prefix is gone, and would need no snapshot.
    cluster.nodes[0].terminate()
    cluster.stop()
    shutil.rmtree(cluster.nodes[0].data_directory / "snapshots")
    return cluster.nodes


def test_nodes_that_start_together_give_each_other_snapshots_and_files(make_cluster):
    cluster = make_cluster(flags=FLAGS)
    fill(cluster)
    first, *others = without_first_snapshots(cluster)
    for other in others:
        for path in other.data_directory.glob("tables/*.arrow"):
            path.unlink()
    cluster.start()
    for each in cluster.nodes:
        wait_for_rows(each)
    assert "fetched a snapshot from another node" in first.process.output()
    # The repair has cost no vote.
    others[0].terminate()
    wait_for_rows(first)


@pytest.mark.parametrize(
    "patterns",
    [
        pytest.param(["snapshots/*[0-9]", "tables/*.arrow"], id="both"),
        pytest.param(["snapshots/*[0-9]"], id="snapshot", marks=pytest.mark.slow),
        pytest.param(["tables/*.arrow"], id="file", marks=pytest.mark.slow),
    ],
)
def test_a_node_catches_up_though_the_leaders_disk_has_damaged_what_it_needs(make_cluster, patterns):
    cluster, away = without_a_follower(make_cluster)
    for pattern in patterns:
        damage(cluster.leader(), pattern)
    away.start()
    wait_for_rows(away)


def test_a_damaged_file_comes_from_members_that_joined_after_the_start(make_cluster):
    cluster = make_cluster(size=1, flags=FLAGS)
    (first,) = cluster.nodes
    fill(cluster)
    wait_for_rows(cluster.add())
    wait_for_rows(first)
    damage(first, "tables/*.arrow")
    with pytest.raises(pa.ArrowException, match=r'table "rows": column "id" of batch 0 in'):
        read(first, "rows")
    wait_for_rows(first)


def test_a_voter_is_filled_no_faster_than_the_setting_says_and_is_not_one_that_may_fail(make_cluster):
    cluster, away = without_a_follower(make_cluster)

    def limit_transfers(rate):
        for node in cluster.nodes:
            if node is not away:
                act(node, "change_setting", {"setting": "transfer_bytes_per_second", "value": rate})

    def received():
        return sum(each.stat().st_size for each in away.data_directory.glob("tables/*.part"))

    limit_transfers(1600)
    away.start()
    wait_until(lambda: "catching up" in json.dumps(act(away, "health")), 60, "it is catching up")
    assert "2 of 3 voters are healthy" in marble("status", "--endpoint", cluster.leader().endpoint).stdout

    # Meanwhile the node's own reads time out several times.
    first = wait_until(received, 60, "the first bytes of the file")
    for more in range(0, 5001, 250):
        wait_until(lambda more=more: received() > first + more, 60, "more of the file has come")
        assert "catching up" in json.dumps(act(away, "health"))
    assert received() < ROWS * 8
    limit_transfers(0)
    wait_for_rows(away)


@pytest.mark.parametrize("by_sql", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_a_node_that_cannot_read_a_table_does_not_skip_its_new_columns(make_cluster, by_sql):
    cluster = make_cluster(flags=FLAGS)
    fill(cluster, SCHEMA.append(pa.field("note", pa.null())))
    leader, node = cluster.leader(), cluster.followers()[0]
    damage(node, "tables/*.arrow")
    if by_sql:
        with connected(leader) as client:
            client.do_get(flight.Ticket('{"sql": "alter table rows add column more int"}')).read_all()
            client.do_get(flight.Ticket('{"sql": "alter table rows alter column more type bigint"}')).read_all()
    else:
        write(leader, "rows", pa.table({"id": [0], "note": ["typed"]}))
    node.process.wait_for_line("restarting to repair")
    wait_for_rows(node)
    assert read(node, "rows").equals(read(leader, "rows"))


def test_a_running_node_replaces_a_file_that_is_cut_short_or_that_a_peer_finds_damaged(make_cluster):
    cluster = make_cluster(flags=FLAGS)
    fill(cluster)
    node, other = cluster.followers()

    damage(other, "tables/*.arrow")
    (path,) = other.data_directory.glob("tables/*.arrow")
    with pytest.raises(pa.ArrowException, match=path.name), connected(other) as client:
        client.do_get(flight.Ticket(f"raft.file/1/0/{path.name}")).read_all()
    other.process.wait_for_line("fetched a missing or damaged file from another node")

    (path,) = node.data_directory.glob("tables/*.arrow")
    os.truncate(path, 4096)
    with pytest.raises(pa.ArrowException):
        read(node, "rows", consistency="stale")
    node.process.wait_for_line("a table file is truncated")
    wait_for_rows(node)


@pytest.mark.slow
def test_a_node_whose_log_is_removed_under_it_restarts_and_regains_its_vote(make_cluster):
    node = make_cluster(flags=FLAGS).followers()[0]
    (path,) = node.data_directory.glob("log/*.segment")
    path.unlink()
    node.process.wait_for_line(f"{path} is damaged", 60)
    node.process.wait_for_line("regained its vote", 60)


def test_a_node_without_others_keeps_its_damaged_log_and_recover_names_damage(make_cluster):
    cluster = make_cluster(size=1, flags=FLAGS)
    fill(cluster)
    (node,) = cluster.nodes
    node.terminate()
    damage(node, "log/*.segment", 5000)
    ended = subprocess.run(node.arguments(), check=False, capture_output=True, text=True, timeout=60)
    assert ended.returncode == 1
    assert "marble restore" in ended.stderr
    assert not list(node.data_directory.glob("log/*.damaged"))
    # Flips the bit back.
    damage(node, "log/*.segment", 5000)

    damage(node, "tables/*.arrow")
    assert "copy them from" in marble("recover", node.data_directory).stdout
    damage(node, "snapshots/*[0-9]")
    assert "a checksum doesn't match" in marble("recover", node.data_directory, "--yes").stderr


def test_a_column_that_is_laid_out_anew_in_its_file_is_not_taken_for_damaged(make_cluster):
    (node,) = make_cluster(size=1).nodes
    lists = pa.array([[1], [2, 3], [1]], pa.list_view(pa.int64()))
    runs = pa.RunEndEncodedArray.from_arrays(pa.array([2, 4, 6], pa.int32()), lists)
    rows = pa.table({"id": [1, 2, 4, 0, 5, 3], "runs": runs})
    create_table(node, "rows", rows.schema, ["id"])
    for part in (rows, rows.slice(1, 3)):
        write(node, "rows", part)
        act(node, "compact", {"table": "rows"})

    def is_merged():
        files = read_system(node, "sstables")
        return files["rows"].to_pylist() == files["live_rows"].to_pylist() == [6]

    wait_until(is_merged, 30, "one file")
    assert read(node, "rows").to_pylist() == sorted(rows.to_pylist(), key=lambda row: row["id"])


def test_a_node_that_gets_no_snapshot_names_all_that_it_has_asked(stranded):
    node, *others = stranded
    advice = last_words(node).partition("no other node can provide a snapshot")[2]
    assert all(other.endpoint in advice for other in others)
    assert "marble restore" in advice
