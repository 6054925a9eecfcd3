"""The page's plots, and its lists of materialized views and sources."""

import marbledb
import pytest
from marbledb._sql_text import quoted_name
from rig.page import HOSTILE, choose, shapes
from rig.source_reports import report, store
from selenium.webdriver import ActionChains

pytestmark = pytest.mark.cluster(size=1)


@pytest.fixture
def page(cluster, open_page):
    return open_page(cluster.nodes[0])


def plot(page, statement, **choices):
    page.run(statement)
    page.click("#plot-tab")
    choose(page, **choices)


def test_a_time_series_is_split_by_its_text_column(page):
    plot(
        page,
        "select date '2024-01-01' + (range // 3)::int as day, ['Oslo', 'Rome', null][range % 3 + 1] as city,"
        " range % 3 * 100 as price from range(30)",
    )
    assert page.texts("#plot-legend li") == ["Oslo", "Rome", "null"]
    assert [each.count("L") for each in shapes(page, "line")] == [9, 9, 9]
    page.browser.set_window_size(1200, 1400)
    ActionChains(page.browser).move_to_element(page.element("#plot svg")).perform()
    assert page.text("#plot-note").endswith("city: Rome · price: 100")
    choose(page, split="nothing")
    assert (page.texts("#plot-legend li"), [each.count("L") for each in shapes(page, "line")]) == ([], [29])


def test_the_bars_of_all_series_share_their_label_and_values_stay_text(page):
    hostile = HOSTILE[:38].replace("'", "''")
    rows = f"('north', 'a', 1), ('south', 'a', 2), ('south', '{hostile}', 3), ('south', 'a', 4)"
    plot(page, f"from (values {rows}) t(region, kind, n)", split="kind")
    assert page.texts("#plot-legend li") == ["a", HOSTILE[:38]]
    assert [each for each in page.texts("#plot text") if each.isalpha()] == ["north", "south", "south"]
    assert [each.count("M") for each in shapes(page, "block")] == [3, 1]
    assert not page.browser.find_elements("css selector", "#plot-view img")


def test_only_the_largest_groups_are_drawn(page):
    plot(page, "select range as x, floor(sqrt(range))::int as root, 1 as a, 2 as b from range(100)", split="root")
    assert page.texts("#plot-legend li") == ["4", "5", "6", "7", "8", "9"]
    assert page.text("#plot-note") == "Showing 6 of 10 values of root: those with the most rows."
    page.click("#plot-y input[value='3']")
    assert page.texts("#plot-legend li") == [f"{root}: {column}" for root in (7, 8, 9) for column in ("root", "b")]


@pytest.fixture
def db(cluster):
    with marbledb.connect(cluster.endpoints) as connection:
        connection.sql("create schema s")
        connection.sql("create table s.t (day date, city varchar, n bigint)")
        yield connection
        connection.sql("drop schema s cascade")


@pytest.fixture
def watch(cluster, db, open_page):
    """Creates a view, and selects it on the page."""

    def watched(query, name="v"):
        db.sql(f"create materialized view s.{quoted_name(name)} as {query}")
        page = open_page(cluster.nodes[0])
        page.wait(lambda: page.texts("#view-list button") == [f"s.{name}"], "the view")
        page.click("#view-list button")
        wait_for(page, "#live-note", "Live:")
        return page

    return watched


def wait_for(page, selector, text):
    page.wait(lambda: text in page.text(selector), text)


def test_a_plot_follows_its_view_until_a_statement_runs(db, watch):
    page = watch("select day, city, sum(n) as total from s.t group by all")
    assert "no rows" in page.text("#plot-note")
    db.sql("insert into s.t values ('2026-01-01', 'Oslo', 1), ('2026-01-01', 'Rome', 2)")
    wait_for(page, "#live-note", "2 rows")
    legend = page.texts("#plot-legend li")
    assert sorted(legend) == ["Oslo", "Rome"]
    choose(page, kind="points")
    db.sql("insert into s.t values ('2026-01-02', 'Rome', 3), ('2026-01-02', 'Oslo', 4)")
    wait_for(page, "#live-note", "4 rows")
    assert [each.count("M") for each in shapes(page, "point")] == [2, 2]
    assert page.texts("#plot-legend li") == legend
    page.run("select 7")
    assert page.rows() == [["7"]] and not page.texts("#live")


def test_a_large_view_shows_its_latest_complete_times(db, watch):
    db.sql("insert into s.t select date '2000-01-01' + (range // 3)::int, range % 3, range from range(9000)")
    page = watch("from s.t")
    assert "the latest 1,998 rows" in page.text("#live-note")
    page.click("#live-stop")
    page.click("#table-tab")
    assert not page.texts("#live")
    assert min(int(row[2]) for row in page.rows()) == 9000 - 1998


def test_a_plot_follows_a_replacement_and_reports_a_drop(db, watch):
    db.sql("insert into s.t select null, range % 3, range from range(3000)")
    page = watch("select n from s.t")
    assert "the first 2,000 rows" in page.text("#live-note")
    db.sql("create or replace materialized view s.v as select city, count(*) from s.t group by all")
    wait_for(page, "#live-note", "Live: 3 rows")
    assert [each.count("M") for each in shapes(page, "block")] == [3]
    db.sql("drop materialized view s.v")
    wait_for(page, "#error", "s.v")
    page.wait(lambda: not page.texts("#views"), "no views")


def test_a_failure_is_listed_and_text_stays_text(db, watch):
    db.sql("insert into s.t values (null, '1', 1)")
    page = watch(f"select city::int as {quoted_name(HOSTILE)} from s.t", name=HOSTILE)
    healthy = {"View": f"s.{HOSTILE}", "State": "healthy", "Lag": "0 ms", "Refresh": "incremental", "Sources": "s.t"}
    assert page.table("#view-list") == [healthy]
    db.sql("insert into s.t values (null, ?, 2)", [HOSTILE])
    wait_for(page, "#view-list .critical small", "<img src=x")
    (failed,) = page.table("#view-list")
    assert failed["State"] == "failed" and failed["Lag"] != "0 ms"
    wait_for(page, "#error", "its rows are outdated")
    page.run(f"from s.{quoted_name(HOSTILE)}")
    assert "its rows are outdated" in page.text("#summary")
    assert not page.browser.find_elements("css selector", "img")
    db.sql("delete from s.t where n = 2")
    page.wait(lambda: page.table("#view-list") == [healthy], "the repaired view")
    page.mock(materialized_views=None)
    page.advance_clock(7)
    wait_for(page, "#view-list .state", "was healthy")


def test_a_view_is_healthy_only_while_it_keeps_up(cluster, db, open_page):
    db.sql("create materialized view s.v with (refresh_interval = '30 days') as from s.t")
    for statement in ("insert into s.t (n) values (1)", "refresh materialized view s.v", "delete from s.t where n = 1"):
        db.sql(statement)
    page = open_page(cluster.nodes[0])
    wait_for(page, "#view-list .good", "healthy")
    view = {"view": "s.v", "lag_seconds": 59, "refresh": "full", "sources": []}
    for facts, selector in [
        ({"state": "behind", "late": True}, ".state:not(.good, .warning)"),
        ({"state": "behind", "late": True, "overdue": True}, ".warning"),
        ({"state": "current", "upstream_failed": True}, ".warning"),
    ]:
        page.mock(materialized_views={"views": [view | facts]})
        wait_for(page, f"#view-list {selector}", facts["state"])


def test_a_source_with_problems_is_not_shown_as_healthy(cluster, open_page):
    node = cluster.leader()
    stopped = [{"kind": "stopped_table", "table": "t", "message": HOSTILE}]
    waiting = report(problems=[{"kind": "waiting", "message": "a lock"}], error="waiting: a lock")
    store(node, {"a": report(problems=stopped, problemCounts={"stopped_table": 3}), "b": waiting})
    page = open_page(node)
    page.wait(lambda: page.table("#ingest-list"), "the sources")
    assert [(row["State"], row["Problems and last error"]) for row in page.table("#ingest-list")] == [
        ("degraded", f"t: {HOSTILE}"),
        ("following", "a lock"),
    ]
    assert f"t: {HOSTILE}\nand 2 more in the command's log" in page.texts("#ingest-list td div")
    assert {"3 tables stopped", "waiting"} <= set(page.texts("#ingest-list small"))
    assert not page.browser.find_elements("css selector", "img, #ingest-list .good")
    store(node, {})


def test_sources_are_listed_and_text_stays_text(cluster, open_page):
    node = cluster.leader()
    failed = report("failed", kind="kafka", backlog=3, rejectedRows=2, position=HOSTILE, error=HOSTILE)
    store(node, {HOSTILE: failed, "shop": report(position="0/1", lagSeconds=1.5, backlog=2048, rows=7000)})
    page = open_page(node)
    page.wait(lambda: page.table("#ingest-list"), "the sources")
    assert [list(row.values()) for row in page.table("#ingest-list")] == [
        [HOSTILE, "failed", "unknown", "was 3 messages", "0", HOSTILE, HOSTILE],
        ["shop", "following", "1.5 s", "2.0 KiB", "7,000", "0/1", ""],
    ]
    assert "2 rejected" in page.texts("#ingest-list small")
    assert not page.browser.find_elements("css selector", "img")
    store(node, {})
    page.wait(lambda: not page.texts("#ingest"), "no sources")
