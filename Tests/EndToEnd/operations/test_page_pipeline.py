"""The page's graph of the pipeline, its list of running work, and the nodes' memory."""

import itertools
import json

import pytest
from marbledb._sql_text import quoted_name
from rig.client import act
from rig.grants import SharedCluster
from rig.page import HOSTILE
from rig.processes import wait_until
from rig.sql import begin, sql
from selenium.webdriver.common.keys import Keys

pytestmark = pytest.mark.cluster(size=1)

STEPS = """
return [...document.querySelectorAll("#steps .step")].map((step) => ({
    name: step.querySelector(".name").textContent,
    stall: ["first", "also", "waiting"].find((each) => step.classList.contains(each)) ?? null,
    text: step.innerText,
    box: step.getBoundingClientRect().toJSON(),
}));
"""
#: The number of points of edges that are inside a step.
CROSSINGS = """
const boxes = [...document.querySelectorAll("#steps .step")].map((step) =>
    [step.offsetLeft, step.offsetTop, step.offsetLeft + step.offsetWidth, step.offsetTop + step.offsetHeight]);
const points = [...document.querySelectorAll("#edges path")].flatMap((path) =>
    Array.from({ length: 20 }, (_, part) => path.getPointAtLength((path.getTotalLength() * part) / 20)));
return points.filter(({ x, y }) => boxes.some(([a, b, c, d]) => x > a + 1 && x < c - 1 && y > b && y < d)).length;
"""


@pytest.fixture
def node(cluster):
    node = cluster.nodes[0]
    sql(node, "create schema s")
    yield node
    sql(node, "drop schema s cascade")


@pytest.fixture
def page(cluster, open_page):
    page = open_page(cluster.nodes[0])
    page.browser.set_window_size(1400, 1000)
    page.wait(lambda: page.nodes("State"), "the node")
    return page


def steps(page):
    return {step["name"]: step for step in page.browser.execute_script(STEPS)}


def stalls(page):
    return {name: step["stall"] for name, step in steps(page).items() if step["stall"]}


def details(page):
    return dict(zip(page.texts("#step dt"), page.texts("#step dd"), strict=True))


def refresh(page):
    """Polls now, instead of after the interval."""
    page.browser.execute_script('return import("./modules/monitor.js").then(({ refresh }) => refresh())')


def wait_for(page, condition, what):
    page.wait(lambda: condition() or refresh(page), what)


def source(name, tables, state="following", **others):
    report = {"source": name, "kind": "kafka", "state": state, "lag_seconds": 0, "backlog": 0, "rows": 0}
    return report | {"tables": tables, "node": 1, "error": None, "problems": [], "reported_at_ms": 0} | others


def view(name, sources, state="current", **others):
    return {"view": name, "state": state, "lag_seconds": 0, "refresh": "incremental", "sources": sources} | others


def sink(name, table, state="following", problem=None, **others):
    problems = [{"kind": problem, "critical": False, "message": "has a problem", "remedy": "repair it"}]
    report = {"sink": name, "kind": "kafka", "table": table, "state": state, "lag_seconds": 0, "rows": 0}
    return report | {"error": None, "problems": problems if problem else [], "reported_at_ms": 0} | others


def mock(page, sources=(), views=(), sinks=()):
    names = [table for each in sources for table in each.get("tables", [])]
    page.mock(
        sources={"sources": sources},
        tables={"tables": [{"name": name, "rows": 0, "bytes": 0, "columns": []} for name in names]},
        materialized_views={"views": views},
        sinks={"sinks": sinks},
    )


def test_a_failed_view_is_the_first_stalled_step_and_text_stays_text(node, open_page):
    failing = f"s.{HOSTILE}"
    sql(node, "create table s.t (v varchar)")
    sql(node, "create table s.unrelated (v varchar)")
    sql(node, f"create materialized view s.{quoted_name(HOSTILE)} as select v::int as n from s.t")
    sql(node, f"create materialized view s.total as select sum(n) as n from s.{quoted_name(HOSTILE)}")
    page = open_page(node)
    page.browser.set_window_size(1400, 1000)
    page.wait(lambda: list(steps(page)) == ["s.t", failing, "s.total"], "the steps")
    assert page.text("#pipeline-summary") == "1 table, 2 views. No step is stalled."
    for left, right in itertools.pairwise(steps(page).values()):
        assert left["box"]["right"] < right["box"]["left"]
    assert len(page.browser.find_elements("css selector", "#edges path")) == 2

    sql(node, "insert into s.t values (?)", HOSTILE)
    wait_for(page, lambda: stalls(page) == {failing: "first", "s.total": "waiting"}, "the stall")
    assert "Stalled here: Conversion Error" in steps(page)[failing]["text"]
    assert f"Waits for view {failing}" in steps(page)["s.total"]["text"]
    page.click("#stalls button")
    assert details(page)["View"] == failing and "<img src=x" in details(page)["Error"]
    assert not page.browser.find_elements("css selector", "img")
    wait_for(page, lambda: "\n+" in steps(page)["s.t"]["text"], "the table's rate")

    sql(node, "delete from s.t where v is not null")
    wait_for(page, lambda: not stalls(page) and not page.texts("#stalls li"), "the repair")
    page.mock(materialized_views=None)
    page.advance_clock(7)
    page.wait(lambda: "was healthy" in steps(page)["s.total"]["text"], "that the graph is old")
    assert "This graph is" in page.text("#pipeline-note")


def test_stalls_are_told_apart_from_the_steps_that_wait(page):
    def found(sources=(), views=(), sinks=()):
        script = """
        const lists = JSON.parse(arguments[0]);
        return import("./modules/steps.js").then(({ describeSteps, findStalls }) =>
            [...findStalls(describeSteps(lists))].map(([id, { stall }]) => [id.split(":")[1], stall]));
        """
        lists = {"sources": sources, "tables": [{"name": "t"}, {"name": "u"}], "views": views, "sinks": sinks}
        return dict(page.browser.execute_script(script, json.dumps(lists)))

    chain = {"views": [view("v", ["t"])], "sinks": [sink("out", "v")]}
    waiting = dict.fromkeys(("t", "v", "out"), "waiting")
    for state in ("failed", "silent", "stopped", "retrying", "rejecting", "paused"):
        assert found([source("in", ["t"], state)], **chain) == {"in": "first", **waiting}
    for state in ("following", "copying", "starting", "dropping"):
        assert found([source("in", ["t"], state, error="a past error")], **chain) == {}
    assert found([source("in", ["t"], lag_seconds=61)], **chain) == {"in": "first", **waiting}
    for state, kind in (("degraded", "stopped_table"), ("following", "waiting")):
        partial = source("in", ["t", "u"], state, problems=[{"kind": kind, "table": "u", "message": "why"}])
        assert found([partial], **chain) == {"in": "first", "u": "waiting"}
    older = {key: value for key, value in source("in", [], "failed").items() if key not in ("tables", "node")}
    assert found([older], **chain) == {"in": "first"}

    overdue = [view(name, [read], "behind", late=True, overdue=True) for name, read in ("vt", "wv")]
    assert found(views=overdue) == {"v": "first", "w": "waiting"}
    # A source that is down doesn't explain why a view lacks changes.
    assert found([source("in", ["t"], "failed")], overdue)["v"] == "also"
    assert found(views=[view("v", ["t"], "behind", late=True)]) == {}
    assert found(views=[view("v", ["t"]), view("v", ["u"], "failed", error="a replacement")]) == {}

    sinks = [sink("a", "v", "degraded", "failed_view"), sink("b", "v", "failed"), sink("c", "t", "degraded", "behind")]
    assert found(views=[view("v", ["t"], "failed")], sinks=sinks) == {
        "v": "first", "a": "waiting", "b": "also", "c": "first",
    }  # fmt: skip


def test_the_rates_of_connectors_follow_their_reports(page):
    def report(rows, seconds, expected):
        counts = {"rows": rows, "reported_at_ms": seconds * 1000}
        mock(page, [source("in", ["t"], **counts)], sinks=[sink("out", "t", **counts)])
        wait_for(page, lambda: page.texts("#steps :is(.source, .sink) .rate") == [expected] * 2, expected)

    report(1000, 0, "rate unknown")
    report(3500, 5, "500 rows/s")
    # A restart resets the counter.
    report(10, 10, "rate unknown")
    report(60010, 15, "12K rows/s")
    page.click("#steps .source")
    assert details(page)["Runs"] == "on node 1"
    for declared, place in ((True, "on no node at present"), (False, "as a command")):
        mock(page, [source("in", ["t"], node=None, declared=declared)])
        wait_for(page, lambda place=place: details(page)["Runs"] == place, place)


def test_a_stall_stands_out_among_a_hundred_steps(page):
    sources = [source(f"in{n}", [f"t{n}_{m}" for m in range(4)]) for n in range(5)]
    tables = [table for each in sources for table in each["tables"]]
    views = [view(f"{kind}_{table}", [table]) for table in tables for kind in ("sum", "max")]
    views += [view(f"join{n}", [f"sum_{tables[n]}", tables[n - 3]]) for n in range(20)]
    sinks = [sink(f"out{n}", f"join{n}") for n in range(5, 20)]
    views[38] |= {"state": "failed", "error": "a bad row"}
    mock(page, sources, views, sinks)
    wait_for(page, lambda: len(page.texts("#steps .step")) == 100 and page.texts("#stalls li"), "all steps")
    assert stalls(page) == {"sum_t4_3": "first", "join19": "waiting", "out19": "waiting"}
    drawn = steps(page)
    assert drawn["sum_t4_3"]["box"]["top"] == min(step["box"]["top"] for step in drawn.values())
    for one, other in itertools.combinations((step["box"] for step in drawn.values()), 2):
        assert one["left"] != other["left"] or abs(one["top"] - other["top"]) > one["height"]
    for each in views:
        assert all(drawn[read]["box"]["right"] < drawn[each["view"]]["box"]["left"] for read in each["sources"])
    assert page.browser.execute_script(CROSSINGS) == 0

    chain = {"in4", "t4_3", "sum_t4_3", "join19", "out19"}
    page.click("#stalls button")
    assert set(page.texts("#steps .step:not(.faded) .name")) == chain
    page.click("#pipeline-stalled")
    assert set(steps(page)) == chain
    page.click("#pipeline-stalled")
    page.element("#pipeline-filter").send_keys("MAX_t2_1")
    assert list(steps(page)) == ["in2", "t2_1", "max_t2_1"]

    page.browser.set_window_size(500, 800)
    assert page.browser.execute_script("return document.documentElement.scrollWidth <= innerWidth")
    page.click("#pipeline-enlarge")
    assert page.element("#pipeline").rect["y"] == page.browser.execute_script("return scrollY")
    page.element("#pipeline-enlarge").send_keys(Keys.ESCAPE, Keys.ESCAPE)
    assert not page.texts("#pipeline.large, #step")


def test_running_work_is_listed_without_the_pages_own_query(cluster, page):
    node = cluster.nodes[0]
    begin(node)
    page.click("#activity summary")
    page.wait(lambda: page.table("#activity-list"), "the work")
    (row,) = page.table("#activity-list")
    assert (row["Node"], row["Kind"], row["State"]) == ("1", "transaction", "idle in transaction")
    assert sql(node, f"select pg_terminate_backend({row['PID']})") == [(True,)]
    wait_for(page, lambda: "No work" in page.text("#activity-note"), "no work")

    work = {"pid": 7, "node": 2, "kind": "statement", "state": "active", "user": HOSTILE, "seconds": 2, "work": HOSTILE}
    page.mock(sql={"rows": [work] * 51})
    wait_for(page, lambda: "the 50 longest-running" in page.text("#activity-note"), "a long list")
    assert list(page.table("#activity-list")[0].values()) == ["7", "2", "statement", "active", HOSTILE, "2.0 s", HOSTILE]
    assert not page.browser.find_elements("css selector", "img")


def test_the_memory_and_disk_of_nodes_are_shown(cluster, page):
    page.wait(lambda: page.nodes("Memory")[1].endswith("iB"), "this node's memory")
    status, balance = (act(cluster.nodes[0], action) for action in ("status", "balance"))
    members = status["groups"][0]["members"]
    members += [members[0] | {"node_id": 2}, members[0] | {"node_id": 3}]
    condition = {"memory_bytes": 3 << 30, "disk_free_bytes": 1 << 30, "disk_total_bytes": 8 << 30}
    balance["assessment"]["nodes"] += [
        {"node_id": 2, "state": "live", "condition": condition},
        {"node_id": 3, "state": "down"},
    ]
    page.mock(status=status, balance=balance)
    wait_for(page, lambda: page.nodes("Memory").get(2) == "3.0 GiB", "another node's memory")
    assert (page.nodes("Disk free")[2], page.nodes("Memory")[3]) == ("1.0 GiB of 8.0 GiB", "unknown")


def test_a_user_with_grants_sees_only_their_steps_and_work(tmp_path, open_page):
    cluster = SharedCluster(tmp_path / "cluster", size=1)
    token = cluster.token("ann", "reader", "s.*")
    with cluster:
        node = cluster.nodes[0]
        for statement in (
            "create schema s",
            "create table secret_table (n int)",
            "create materialized view secret_view as from secret_table",
            "create materialized view s.v as from secret_view",
            "alter materialized view secret_view pause",
        ):
            sql(node, statement)
        begin(node)
        page = open_page(node)
        page.wait(lambda: page.texts("#login"), "that it asks for credentials")
        page.element("#token").send_keys(token, Keys.ENTER)
        wait_for(page, lambda: stalls(page) == {"s.v": "waiting"}, "the view")
        page.click("#steps .step")
        assert details(page)["Waits for"] == "a failed or paused view that you can't see"
        assert "secret" not in page.element("#pipeline").get_property("outerHTML")
        page.click("#activity summary")
        page.wait(lambda: "No work" in page.text("#activity-note"), "no work")


@pytest.mark.parametrize("has_shards", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_each_node_knows_the_memory_and_disk_of_all(make_cluster, has_shards):
    def are_known():
        conditions = [each.get("condition", {}) for each in act(node, "balance")["assessment"]["nodes"]]
        return len(conditions) == 3 and all(each.get("memory_bytes", 0) > 0 and each.get("disk_total_bytes", 0) > 0 for each in conditions)

    node = make_cluster().followers()[0]
    if has_shards:
        sql(node, "create table t (k int primary key) partitioned by (k)")
    wait_until(are_known, 30, "the node knows the memory and the disk of all nodes")
