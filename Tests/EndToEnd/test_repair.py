"""A node whose disk has damaged its log, its snapshot or its files gets them from the others."""

import subprocess

import pyarrow as pa
import pytest
from pyarrow import flight
from rig.client import act, connected, create_table, read, read_system, status_of, write
from rig.processes import binary, wait_until

FLAGS = ["--election-timeout-ms", "600", "--heartbeat-interval-ms", "100", "--snapshot-distance", "5"]
SCHEMA = pa.schema([("id", pa.int64())])
ROWS = 20_000


def ids(first, end):
    return pa.table({"id": range(first, end)}, schema=SCHEMA)


def group(node):
    return status_of(node)["groups"][0]


def kind(cluster, node):
    members = group(cluster.leader())["members"]
    return next(each["kind"] for each in members if each["node_id"] == node.number)


def fill(cluster):
    """Rows that lie in a file, which the snapshots name; no log has them any more."""
    leader = cluster.leader()
    running = [node for node in cluster.nodes if node.running]
    create_table(leader, "rows", SCHEMA, ["id"])
    create_table(leader, "others", SCHEMA, ["id"])
    write(leader, "rows", ids(0, ROWS))
    act(leader, "compact", {"table": "rows"})
    wait_until(lambda: all(len(read_system(node, "sstables")) for node in running), 60, "files")
    index = group(leader)["last_index"]

    def is_covered():
        write(leader, "others", ids(0, 1))
        return all(group(node)["first_index"] > index for node in running)

    wait_until(is_covered, 60, "snapshots")
    cluster.wait_applied()


def damage(node, pattern, offset=None):
    damaged = 0
    for path in node.data_directory.glob(pattern):
        try:
            file = path.open("r+b")
        except FileNotFoundError:
            # A node that runs removes its older snapshots.
            continue
        with file:
            place = file.seek(offset or file.seek(0, 2) // 2)
            byte = file.read(1)[0]
            file.seek(place)
            file.write(bytes([byte ^ 1]))
        damaged += 1
    assert damaged


def wait_for_rows(node):
    def has_rows():
        try:
            rows = read(node, "rows")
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


@pytest.mark.parametrize("snapshot_too", [False, True])
def test_a_damaged_log_is_set_aside_and_its_node_never_votes_again(make_cluster, snapshot_too):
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
    node.kill()
    node.start()
    node.process.wait_for_line("doesn't vote")
    wait_for_rows(node)
    wait_until(lambda: kind(cluster, node) == "learner", 30, "it is a learner")


def test_a_node_without_others_keeps_its_damaged_log(make_cluster):
    cluster = make_cluster(size=1, flags=FLAGS)
    fill(cluster)
    (node,) = cluster.nodes
    node.terminate()
    damage(node, "log/*.segment", 5000)
    ended = subprocess.run(node.arguments(), check=False, capture_output=True, text=True, timeout=60)
    assert ended.returncode == 1
    assert "marble restore" in ended.stderr
    assert not list(node.data_directory.glob("log/*.damaged"))


def test_damaged_snapshots_come_from_the_last_good_node_and_cost_no_vote(make_cluster):
    cluster = make_cluster(flags=FLAGS)
    fill(cluster)
    for node in cluster.nodes:
        node.terminate()

    def newest(node):
        return max(int(each.name.split("-")[1]) for each in node.data_directory.glob("snapshots/*[0-9]"))

    *damaged, good = sorted(cluster.nodes, key=newest)
    for node in damaged:
        damage(node, "snapshots/*[0-9]")
    cluster.start()
    good.terminate()
    for node in damaged:
        assert "a snapshot came from another node" in node.process.output()
        wait_for_rows(node)


@pytest.mark.parametrize("pattern", ["snapshots/*[0-9]", "tables/*.arrow"])
def test_a_node_catches_up_though_the_leaders_disk_has_damaged_what_it_needs(make_cluster, pattern):
    cluster, away = without_a_follower(make_cluster)
    damage(cluster.leader(), pattern)
    away.start()
    wait_for_rows(away)


def test_a_node_that_is_asked_for_a_damaged_file_replaces_it(make_cluster):
    cluster, _ = without_a_follower(make_cluster)
    (other,) = cluster.followers()
    damage(other, "tables/*.arrow")
    (path,) = other.data_directory.glob("tables/*.arrow")
    with pytest.raises(pa.ArrowException, match=path.name), connected(other) as client:
        client.do_get(flight.Ticket(f"raft.file/1/0/{path.name}")).read_all()
    other.process.wait_for_line("came from another node")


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


def test_files_are_sent_no_faster_than_the_setting_says(make_cluster):
    cluster = make_cluster(size=1, flags=[*FLAGS, "--transfer-bytes-per-second", "1600"])
    fill(cluster)
    node = cluster.add()

    def received():
        return sum(each.stat().st_size for each in node.data_directory.glob("tables/*.part"))

    assert wait_until(received, 60, "the first bytes of the file") < ROWS * 8
    setting = ["transfer_bytes_per_second", "0", "--endpoint", cluster.nodes[0].endpoint]
    subprocess.run([binary("marble"), "config", "set", *setting], check=True, timeout=60)
    wait_for_rows(node)
