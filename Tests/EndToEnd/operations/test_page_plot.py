"""The page's plot, split into series by a column."""

import pytest
from rig.page import HOSTILE, choose, shapes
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
