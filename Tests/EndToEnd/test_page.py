"""The page that nodes serve at `/`, in a real browser."""

import itertools
import re
import subprocess

import pyarrow as pa
import pytest
from rig import placement
from rig.client import Access, act, read, read_system, write
from rig.page import HOSTILE
from rig.processes import binary
from selenium.webdriver.common.keys import Keys


def test_statements_run_on_a_follower(cluster, open_page, table):
    page = open_page(cluster.followers()[0])
    said = page.run(
        f"create table {table} (id bigint primary key, name varchar);"
        f"insert into {table} values (9007199254740993, 'null'), (2, null), (3, 'a;b')"
    )
    assert "2 statements" in said and "3 rows changed" in said
    assert "3 rows" in page.run(f"select id, name from {table} order by id")
    heads = [head.split("\n") for head in page.texts("#rows th")]
    assert heads[0] == ["id", "int64"] and heads[1][0] == "name"
    assert page.rows() == [["2", "null"], ["3", "a;b"], ["9007199254740993", "null"]]
    # Only one of them is none.
    assert page.texts("#rows .null") == ["null"]
    assert "1 row" in page.run("select 1 as a, 2 as a")
    assert page.rows() == [["1", "2"]]


@pytest.mark.parametrize("count", [1050, pytest.param(2500, marks=pytest.mark.slow)])
def test_long_results_are_shown_in_parts(cluster, open_page, count):
    page = open_page(cluster.nodes[0])
    assert f"{count:,} rows" in page.run(f"select range as id from range({count})")
    assert len(page.rows()) == 1000
    for _ in range(count // 1000):
        page.click("#more")
    assert len(page.rows()) == count
    assert not page.texts("#more")


def test_of_a_large_result_the_first_rows_are_shown(cluster, open_page):
    page = open_page(cluster.nodes[0])
    assert "the first 20,000 rows" in page.run("select range from range(3000000)")


def test_hostile_text_is_shown_as_text(cluster, open_page):
    content = pa.table({HOSTILE: [HOSTILE]})
    write(cluster.nodes[0], HOSTILE, content)
    page = open_page(cluster.nodes[1])
    page.wait(lambda: HOSTILE in page.texts("#tables .name"), "the table")
    position = page.texts("#tables .name").index(HOSTILE)
    page.browser.find_elements("css selector", "#tables .open")[position].click()
    assert HOSTILE in page.text("#tables .columns")
    page.browser.find_elements("css selector", "#tables .name")[position].click()
    page.wait(lambda: page.rows() == [[HOSTILE]], "the table's row")
    assert page.text("#rows th").startswith(HOSTILE)
    quoted = '"' + HOSTILE.replace('"', '""') + '"'
    assert page.element("#editor").get_property("value") == f"select * from {quoted} limit 100"
    page.run(f'select * from {quoted[:-1]} none"')
    assert "<img src=x" in page.text("#error")
    assert not page.browser.find_elements("css selector", "img")
    assert "harmed" not in page.browser.title


def test_a_result_is_plotted(cluster, open_page):
    page = open_page(cluster.nodes[0])
    page.run("select date '2024-01-01' + range::int as day, range * 2 as price from range(200)")
    page.click("#plot-tab")
    shape = page.element("#plot .line").get_attribute("d")
    assert shape.count("L") == 199
    assert {"2024-02", "400"} <= set(page.texts("#plot text"))
    page.run("select 'Oslo' as city, 7 as people union all select 'Rome', 27")
    assert page.element("#plot .block").get_attribute("d").count("M") == 2
    assert {"Oslo", "Rome"} <= set(page.texts("#plot text"))
    page.run("select 'Oslo' as city")
    assert "no column has numbers" in page.text("#plot-note")


def test_an_error_is_shown_as_the_node_says_it(cluster, open_page):
    page = open_page(cluster.nodes[0])
    said = page.run("select 1; select * from no_such_table; select 2")
    assert "Statement 2 of 3 failed" in said
    assert "no_such_table" in page.text("#error")
    assert not page.texts("#rows")
    page.run("select 3 as three")
    assert page.rows() == [["3"]]
    assert not page.texts("#error")


def test_a_transaction_is_open_until_it_is_committed(cluster, open_page, table):
    page = open_page(cluster.nodes[0])
    page.run(f"create table {table} (id bigint primary key)")
    page.run(f"begin; insert into {table} values (1); insert into {table} values (2)")
    assert "transaction is open" in page.text("#transaction")
    page.click("#commit")
    page.wait(lambda: not page.texts("#transaction"), "the transaction's end")
    page.wait_done()
    page.run(f"select count(*) from {table}")
    assert page.rows() == [["2"]]


def test_csv_keeps_texts_and_gives_no_formulas(cluster, open_page):
    page = open_page(cluster.nodes[0])
    page.run("""select '=1+1' as "a,b", 'a "b"' as c, null as d, '' as e, -5 as f, 'x\ny' as g""")
    page.browser.execute_script("navigator.clipboard.writeText = (text) => (window.copied = text)")
    page.click("#copy")
    lines = page.browser.execute_script("return window.copied").split("\r\n")
    assert lines == ['"a,b",c,d,e,f,g', '\'=1+1,"a ""b""",,"",-5,"x\ny"', ""]


def test_earlier_statements_come_back(cluster, open_page):
    page = open_page(cluster.nodes[0])
    page.run("select 1")
    page.run("select 2")
    page.browser.refresh()
    editor = page.element("#editor")
    for key, expected in (
        (Keys.ARROW_UP, "select 2"), (Keys.ARROW_UP, "select 1"), (Keys.ARROW_DOWN, "select 2"),
    ):  # fmt: skip
        editor.send_keys(key)
        page.wait(lambda wanted=expected: editor.get_property("value") == wanted, expected)


def test_the_cluster_is_shown(cluster, open_page):
    page = open_page(cluster.followers()[0])
    page.wait(lambda: page.nodes("State") == {1: "live", 2: "live", 3: "live"}, "the members")
    leader = cluster.leader().number
    page.wait(lambda: f"Node {leader} is the leader" in page.text("#cluster-note"), "the leader")
    assert page.nodes("Role")[leader] == "leader"
    assert not page.texts("#shards") and not page.texts("#moves")


def test_rates_follow_writes_and_reads(cluster, open_page, table):
    node = cluster.nodes[0]
    page = open_page(node)
    page.wait(lambda: set(page.rates().values()) == {"0", "0 B"}, "an idle cluster")

    def is_busy():
        write(node, table, pa.table({"id": range(100)}))
        read(node, table, limit=100)
        return not {"0", "0 B", "unknown"} & set(list(page.rates().values())[:3])

    page.wait(is_busy, "commits, writes and reads")
    assert page.rates()["statements/s on this node"] == "0"


def test_shards_and_partition_keys_are_shown(make_cluster, open_page):
    cluster = make_cluster()
    node = cluster.nodes[0]
    write(node, "ordinary", pa.table({"id": [1]}))
    keys = {"marble.primary_key": f"{HOSTILE},id", "marble.partition_by": f"{HOSTILE},id"}
    write(node, "orders", pa.table({HOSTILE: range(600), "id": range(600)}, metadata=keys))
    page = open_page(node)
    page.wait(lambda: len(page.texts("#tables .name")) == 2, "the tables")
    assert page.texts("#tables .partition") == [f"partitioned by {HOSTILE}, id"]

    def shards():
        return [list(row.values()) for row in page.table("#shard-details")]

    page.wait(lambda: page.nodes("Leaders") == {1: "4", 2: "4", 3: "4"}, "even leaders", 60)
    assert page.text("#shards-note") == "12 of 12 shards have a leader."
    assert page.nodes("Replicas") == {1: "12", 2: "12", 3: "12"}
    page.click("#shards summary")

    def expected():
        return [
            [str(each["shard"]), f"node {each['leader']}", str(each["rows"]), "healthy"]
            for each in read_system(node, "shards").to_pylist()
        ]

    page.wait(lambda: [[*row[:3], row[4]] for row in shards()] == expected(), "the shards")
    assert sum(int(row[2]) for row in shards()) == 600
    assert all(re.fullmatch(r"[1-9][\d.]* (B|KiB)", row[3]) for row in shards())

    for other in cluster.nodes[1:]:
        other.kill()
    page.wait(lambda: page.text("#shards-note") == "0 of 12 shards have a leader.", "no leaders")
    assert {(row[1], row[4]) for row in shards()} == {("none", "no leader")}
    assert "No shard has a leader" in page.text("#problems")


def names_as_down(page, *ids):
    return all(f"Node {each} is down or unreachable." in page.text("#problems") for each in ids)


def test_the_loss_of_a_leader_and_then_of_the_quorum_is_explained(make_cluster, open_page):
    cluster = make_cluster()
    killed = cluster.leader()
    write(killed, "orders", pa.table({"id": [1]}))
    killed.kill()
    leader = cluster.leader()
    (follower,) = [each for each in cluster.nodes if each not in (killed, leader)]
    page = open_page(leader)
    lags = {killed.number: "unknown", leader.number: "0", follower.number: "0"}
    page.wait(lambda: page.nodes("Lag") == lags, "that the former leader's lag is unknown")
    page.wait(lambda: names_as_down(page, killed.number), "the former leader")

    follower.kill()
    page.wait(lambda: page.nodes("State")[leader.number] == "no leader", "that its node has no quorum")
    assert page.texts("#problems strong")[0].startswith("No leader: a majority")
    page.wait(lambda: names_as_down(page, killed.number, follower.number), "the failed nodes")
    assert "leader" not in page.nodes("Role").values()
    page.wait(lambda: page.rates()["commits/s in the cluster"] == "unknown", "that commits are unknown")


def test_a_node_that_is_gone_is_named_so(make_cluster, open_page):
    node = make_cluster(size=1).nodes[0]
    page = open_page(node)
    page.wait(lambda: page.nodes("State") == {1: "live"}, "the node")
    node.kill()
    page.wait(lambda: "hasn't answered" in page.text("#offline"), "that the node is gone")
    assert page.nodes("State") == {1: "was live"}
    assert re.fullmatch(r"This data is \d+ s old\.", page.text("#age"))
    page.wait(lambda: set(page.rates().values()) == {"unknown"}, "that the rates are unknown")


def test_data_is_old_while_the_node_hangs(cluster, open_page):
    page = open_page(cluster.nodes[0])
    page.wait(lambda: page.nodes("State").get(1) == "live", "the node")
    page.mock(status=None)
    page.advance_clock(7)
    page.wait(lambda: page.nodes("State")[1] == "was live", "that the state is old")
    page.wait(lambda: "hasn't answered" in page.text("#offline"), "that the node is silent")


@pytest.mark.slow
def test_a_distributed_cluster_and_its_failed_shard_are_shown(make_cluster, open_page):
    cluster = make_cluster(flags=placement.FLAGS)
    balance = placement.distribute(cluster, 5)
    node = cluster.leader()
    page = open_page(node)
    replicas = {each["node_id"]: str(each["replicas"]) for each in balance["nodes"]}
    page.wait(lambda: page.nodes("Replicas") == replicas, "each node's replicas")
    marked = {int(row.pop("").split()[1]): row for row in page.table("#shard-map")}
    for shard in balance["shards"]:
        assert {id for id, row in marked.items() if row[str(shard["shard"])]} == set(shard["replicas"])
    page.wait(lambda: page.text("#moves-note") == "The cluster is balanced.", "that nothing moves")
    assert all(re.fullmatch(r"[\d.]+ .iB of [\d.]+ .iB", each) for each in page.nodes("Disk free").values())

    # A learner and a follower that share a shard: the root keeps its quorum.
    voter, learner = next(
        (voter, learner)
        for shard in balance["shards"]
        for voter, learner in itertools.combinations(sorted(shard["replicas"]), 2)
        if voter <= 3 < learner and voter != node.number
    )
    for id in (voter, learner):
        placement.node_with_id(cluster, id).kill()
    page.wait(lambda: names_as_down(page, voter, learner), "the failed nodes")
    page.wait(lambda: f"--lost {voter},{learner}" in page.text("#problems .critical"), "the remedy")
    failed = {str(each["shard"]) for each in balance["shards"] if {voter, learner} <= set(each["replicas"])}
    page.wait(lambda: set(page.texts("#shard-map thead .critical")) == failed, "the failed shards")


def large_cluster(node, down=()):
    """Responses of node 1 of 30 nodes with 64 shards. Shard s is on node s % 30 + 1 and the two after it."""
    status = act(node, "status")
    members = [
        {
            "node_id": id, "endpoint": f"localhost:{5000 + id}", "healthy": id not in down, "match_index": None,
            **dict.fromkeys(("kind", "membership"), "voter" if id <= 3 else "learner"),
        }
        for id in range(1, 31)
    ]  # fmt: skip
    root = {**status["groups"][0], "leader": {"node_id": 2}, "members": members}
    nodes = [
        {
            "node_id": id, "client_endpoint": f"localhost:{5000 + id}", "zone": "abc"[id % 3],
            "state": "down" if id in down else "live", "live": id not in down,
            "bytes": 3 << 30, "disk_free_bytes": 60 << 30, "disk_total_bytes": 100 << 30,
        }
        for id in range(1, 31)
    ]  # fmt: skip
    shards = []
    for shard in range(64):
        replicas = [(shard + step) % 30 + 1 for step in range(3)]
        holders = [id for id in replicas if id not in down]
        shards.append({
            "shard": shard, "leader": holders[0] if len(holders) > 1 else None, "replicas": replicas,
            "learners": [], "holders": holders, "rows": 1000, "bytes": 1 << 29, "healthy": len(holders) > 1,
            "missing": sorted(set(replicas) & set(down)),
        })  # fmt: skip
    states = [{"node_id": each["node_id"], "state": each["state"]} for each in nodes]
    balance = {
        "distributed": True, "paused": False, "balanced": not down, "view_age_ms": 100, "view_current": True,
        "nodes": nodes, "shards": shards, "moves": [], "problems": [],
        "assessment": {"leader": 2, "summary": "current copies: 3", "nodes": states, "findings": []},
    }  # fmt: skip
    return {"status": {**status, "node_id": 1, "groups": [root]}, "balance": balance}


def test_the_placement_of_a_large_cluster_is_shown(cluster, open_page):
    responses = large_cluster(cluster.nodes[0])
    balance = responses["balance"]
    balance["nodes"][8] |= {"zone": HOSTILE, "state": "draining", "disk_free_bytes": 1 << 30}
    balance["assessment"]["findings"] = [{"severity": "problem", "subject": "node 9", "text": HOSTILE}]
    balance["shards"][8]["learners"] = [20]
    move = {"shard": 8, "from": 9, "to": 20, "reason": "drain"}
    balance["moves"] = [
        {**move, "state": "copying", "bytes": 1 << 27, "bytes_total": 1 << 29},
        {**move, "shard": 7, "to": None, "state": "planned"},
    ]
    page = open_page(cluster.nodes[0])
    page.browser.set_window_size(1280, 900)
    page.mock(**responses)
    page.wait(lambda: page.texts("#move-list li") and len(page.nodes("State")) == 30, "the cluster")
    assert page.table("#members")[8] == {
        "Node": "9 localhost:5009", "State": "live", "Role": "learner, draining", "Zone": HOSTILE,
        "Replicas": "6", "Leaders": "2", "Shard data": "3.0 GiB", "Memory": "unknown",
        "Disk free": "1.0 GiB of 100.0 GiB",
    }  # fmt: skip
    assert page.texts("#problems .critical strong") == [f"Node 9: {HOSTILE}."]
    marks = {int(row[""].split()[1]): row["8"] for row in page.table("#shard-map") if row["8"]}
    assert marks == {9: "●", 10: "○", 11: "○", 20: "+"}
    frame = page.element("#shards [role=region]")
    assert frame.get_property("scrollWidth") == frame.get_property("clientWidth")
    assert [each.split("\n") for each in page.texts("#move-list li")] == [
        ["Shard 8: node 9 → 20", "drain · copying · 128.0 MiB of 512.0 MiB"],
        ["Shard 7: remove from node 9", "drain · planned"],
    ]
    assert page.element("#move-list progress").get_property("position") == 0.25
    assert not page.browser.find_elements("css selector", "img")


def test_failed_shards_are_named_and_old_reports_are_not_trusted(cluster, open_page):
    responses = large_cluster(cluster.nodes[0], down=(10, 11))
    responses["balance"]["problems"] = [
        {"condition": "no_quorum", "shards": [8, 9, 38, 39]},
        {"condition": "under_replicated", "shards": [7, 10, 37, 40]},
    ]
    finding = {"severity": "problem", "subject": "shards", "text": "shards have no quorum", "remedy": "start node 10"}
    responses["balance"]["assessment"]["findings"] = [finding]
    page = open_page(cluster.nodes[0])
    page.mock(**responses)
    page.wait(lambda: page.nodes("State").get(10) == "down", "the failed nodes")
    assert page.texts("#problems p") == ["Shards have no quorum. Start node 10."]
    assert page.texts("#shard-map thead .critical") == ["8", "9", "38", "39"]
    assert page.texts("#shard-map thead .warning") == ["7", "10", "37", "40"]
    assert page.nodes("Disk free")[10] == "was 60.0 GiB of 100.0 GiB"

    responses["balance"] |= {"view_age_ms": 300_000, "view_current": False}
    page.mock(**responses)
    page.wait(lambda: "reports of the other nodes are 5 min" in page.text("#age"), "the age of the reports")
    assert page.text("#shards-note") == "The current state of the 64 shards is unknown."
    assert "no quorum" not in page.text("#problems")
    assert page.nodes("Leaders")[5] == "was 2"
    assert (page.nodes("State")[9], page.nodes("State")[10]) == ("reachable", "down")


def test_a_token_opens_the_page(make_cluster, open_page, tmp_path):
    access_list, peer_token = tmp_path / "access-list", tmp_path / "peer-token"
    tokens = {}
    for role in ("reader", "admin", "peer"):
        command = [binary("marble"), "token", role, "--role", role, "--file", str(access_list)]
        done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=True)
        tokens[role] = done.stdout.strip()
    peer_token.write_text(tokens["peer"])
    flags = ["--auth-tokens-path", access_list, "--auth-peer-token-path", peer_token]
    cluster = make_cluster(start=False, size=1, flags=flags)
    cluster.access = Access(token=tokens["admin"])
    cluster.start()

    page = open_page(cluster.nodes[0])
    page.wait(lambda: page.texts("#login"), "that it asks for credentials")
    page.element("#token").send_keys("wrong", Keys.ENTER)
    page.wait(lambda: "the token is unknown" in page.text("#login-error"), "that the token is wrong")
    page.element("#token").clear()
    page.element("#token").send_keys(tokens["reader"], Keys.ENTER)
    page.wait(lambda: page.nodes("State") and not page.texts("#login"), "the node")
    page.run("select 6 * 7 as answer")
    assert page.rows() == [["42"]]
    assert "role doesn't permit" in page.run("create table mine (id bigint primary key)")
    assert "writer" in page.text("#error")
    kept = page.browser.execute_script("return JSON.stringify({...localStorage}) + document.cookie")
    assert "select 6" in kept and tokens["reader"] not in kept
