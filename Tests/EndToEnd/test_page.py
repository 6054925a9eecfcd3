"""The page that nodes serve at `/`, in a real browser."""

import json
import os
import re
import shutil
import subprocess
from urllib.parse import urlsplit

import pyarrow as pa
import pytest
from rig.client import Access, read_system, write
from rig.processes import binary, wait_until
from selenium import webdriver
from selenium.webdriver.common.keys import Keys

CHROMIUM, DRIVER = shutil.which("chromium"), shutil.which("chromedriver")
pytestmark = pytest.mark.skipif(not (CHROMIUM and DRIVER), reason="needs Chromium and its driver")

#: Text that would run, if the page took it for markup.
HOSTILE = """<img src=x onerror="document.title='harmed'">"""


def address(node):
    return f"http://{node.endpoint}/"


@pytest.fixture(scope="module")
def browser(tmp_path_factory):
    options = webdriver.ChromeOptions()
    options.binary_location = CHROMIUM
    for argument in ("--headless=new", "--no-sandbox", "--disable-dev-shm-usage", "--disable-gpu"):
        options.add_argument(argument)
    options.set_capability("goog:loggingPrefs", {"browser": "ALL", "performance": "ALL"})
    # Chromium leaves files behind.
    environment = {**os.environ, "TMPDIR": str(tmp_path_factory.mktemp("browser"))}
    service = webdriver.ChromeService(DRIVER, env=environment)
    running = webdriver.Chrome(options=options, service=service)
    yield running
    running.quit()


class Page:
    """What a person does with the page, and sees of it."""

    def __init__(self, browser, node):
        self.browser = browser
        self.address = address(node)
        browser.get(self.address)

    def texts(self, selector):
        """The texts of all elements that can be seen, read at one moment."""
        return self.browser.execute_script(
            "return [...document.querySelectorAll(arguments[0])]"
            ".filter((each) => each.checkVisibility()).map((each) => each.innerText ?? each.textContent)",
            selector,
        )

    def text(self, selector):
        return "\n".join(self.texts(selector))

    def wait(self, condition, what):
        return wait_until(condition, 20, f"the page shows {what}")

    def element(self, selector):
        return self.browser.find_element("css selector", selector)

    def click(self, selector):
        self.element(selector).click()

    def wait_done(self):
        self.wait(lambda: not self.texts("[aria-busy]"), "the statement's end")

    def run(self, statement):
        """Types a statement and runs it; returns what the page says of it."""
        editor = self.element("#editor")
        editor.clear()
        editor.send_keys(statement, Keys.CONTROL, Keys.ENTER)
        self.wait_done()
        return self.text("#summary")

    def rows(self):
        return self.browser.execute_script(
            "return [...document.querySelectorAll('#rows tbody tr')]"
            ".map((row) => [...row.cells].map((cell) => cell.innerText))"
        )

    def requested(self):
        """The addresses that were asked for since the last time."""
        entries = self.browser.get_log("performance")
        messages = [json.loads(entry["message"])["message"] for entry in entries]
        return [
            each["params"]["request"]["url"]
            for each in messages
            if each["method"] == "Network.requestWillBeSent"
        ]


@pytest.fixture
def open_page(browser):
    """Opens nodes' pages. In the end, none has asked anybody but its node, nor tried what its policy forbids."""
    pages = []

    def opened(node):
        pages.append(Page(browser, node))
        return pages[-1]

    for log in ("performance", "browser"):
        browser.get_log(log)
    yield opened
    # So that it asks for nothing while the next test begins.
    browser.get("about:blank")
    requested = [urlsplit(each) for each in pages[0].requested()]
    own = {urlsplit(page.address).netloc for page in pages}
    assert {each.netloc for each in requested if each.scheme not in ("data", "about")} == own
    messages = [entry["message"] for entry in browser.get_log("browser")]
    faults = ("Content Security Policy", "Uncaught")
    assert not [each for each in messages if any(fault in each for fault in faults)]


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


def test_long_results_are_shown_in_parts(cluster, open_page):
    page = open_page(cluster.nodes[0])
    assert "2,500 rows" in page.run("select range as id from range(2500)")
    assert len(page.rows()) == 1000
    page.click("#more")
    page.click("#more")
    assert len(page.rows()) == 2500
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
    lines = page.browser.execute_script("return csv(shown)").split("\r\n")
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
    page.wait(lambda: len(page.texts("#members li")) == 3, "the members")
    leader = cluster.leader().number
    page.wait(lambda: f"Node {leader} is the leader" in page.text("#cluster-note"), "the leader")
    page.wait(lambda: "commits/s" in page.text("#rates"), "rates")
    assert not page.texts("#shards")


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
        return [row.split("\t") for row in page.texts("#shards tbody tr")]

    spread = "12 of 12 shards have a leader: 4 on node 1, 4 on node 2, 4 on node 3."
    wait_until(lambda: page.text("#shards p") == spread, 60, "the page shows even leaders")
    expected = [
        [str(each["shard"]), f"node {each['leader']}", str(each["rows"]), "healthy"]
        for each in read_system(node, "shards").to_pylist()
    ]
    assert [[*row[:3], row[4]] for row in shards()] == expected
    assert sum(int(row[2]) for row in shards()) == 600
    assert all(re.fullmatch(r"[1-9][\d.]* (B|KiB)", row[3]) for row in shards())

    for other in cluster.nodes[1:]:
        other.kill()
    page.wait(lambda: page.text("#shards p") == "0 of 12 shards have a leader.", "no leaders")
    assert {(row[1], row[4]) for row in shards()} == {("none", "no leader")}


def test_a_node_that_is_gone_is_named_so(make_cluster, open_page):
    node = make_cluster(size=1).nodes[0]
    page = open_page(node)
    page.wait(lambda: page.texts("#members li"), "the node")
    node.kill()
    page.wait(lambda: "hasn't answered" in page.text("#offline"), "that the node is gone")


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
    page.wait(lambda: page.texts("#members li") and not page.texts("#login"), "the node")
    page.run("select 6 * 7 as answer")
    assert page.rows() == [["42"]]
    assert "role doesn't permit" in page.run("create table mine (id bigint primary key)")
    assert "writer" in page.text("#error")
    kept = page.browser.execute_script("return JSON.stringify({...localStorage}) + document.cookie")
    assert "select 6" in kept and tokens["reader"] not in kept
