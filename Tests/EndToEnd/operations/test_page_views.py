"""The page's list of materialized views, and their live plots."""

import marbledb
import pytest
from marbledb._sql_text import quoted_name
from rig.page import HOSTILE, choose, shapes

pytestmark = pytest.mark.cluster(size=1)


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
    healthy = {"View": f"s.{HOSTILE}", "State": "current", "Lag": "0 ms", "Refresh": "incremental", "Sources": "s.t"}
    assert page.table("#view-list") == [healthy]
    db.sql("insert into s.t values (null, ?, 2)", [HOSTILE])
    wait_for(page, "#view-list .critical small", "<img src=x")
    (failed,) = page.table("#view-list")
    assert failed["State"] == "failed" and failed["Lag"] != "0 ms"
    assert not page.browser.find_elements("css selector", "img")
    db.sql("delete from s.t where n = 2")
    page.wait(lambda: page.table("#view-list") == [healthy], "the repaired view")
    page.mock(materialized_views=None)
    wait_for(page, "#view-list .state", "was current")
