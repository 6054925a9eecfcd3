"""The examples of the manual's pages on views. The comments after a statement are its expected rows, or its error."""

import re

import pytest
from rig.commits import last_index
from rig.processes import ROOT
from rig.sql import REFUSED
from view_session import in_new_schema, session

pytestmark = pytest.mark.cluster(size=1)


@pytest.fixture
def db(cluster, table):
    with in_new_schema(cluster.nodes[0], table) as own:
        yield own


def examples(page):
    """Each statement of a page in docs/usage, with its comments."""
    text = (ROOT / f"docs/usage/{page}.md").read_text()
    sql = "".join(re.findall(r"^```sql\n(.*?)^```", text, re.MULTILINE | re.DOTALL))
    found = re.findall(r"\s*([^;]+);\n((?:-- .*\n)*)", sql)
    assert len(found) == re.sub(r"^-- .*", "", sql, flags=re.MULTILINE).count(";") > 0
    return found


def creation(name):
    (found,) = (statement for statement, _ in examples("views-over-time") if re.match(rf"CREATE [A-Z ]+ {name} ", statement))
    return found


def run_examples(db, page):
    """Also registers the views that must equal their queries."""
    for statement, expected in examples(page):
        if expected.startswith("-- ERROR: "):
            with pytest.raises(REFUSED, match=re.escape(" ".join(expected.removeprefix("-- ERROR: ").replace("\n--", "").split()))):
                db.query(statement)
            continue
        result = db.query(statement)
        assert b"marble.notices" not in (result.schema.metadata or {}), statement
        if statement.startswith("SELECT") or expected:
            assert ["-- " + ", ".join(map(str, row.values())) for row in result.to_pylist()] == expected.splitlines(), statement
        elif view := re.fullmatch(r"CREATE MATERIALIZED VIEW (\w+) AS\n(.*)(?<!WINDOW CLOSE)", statement, re.DOTALL):
            db.queries[view[1]] = view[2]


def test_the_examples_of_views_over_time_return_the_documented_rows(db):
    run_examples(db, "views-over-time")
    db.run("insert into trades values ('2024-05-01 09:20', 'A', 2)", "insert into prices values ('2024-05-01 09:19', 'A', 120)")
    db.check()


def test_the_examples_of_windows_return_the_documented_rows(db):
    run_examples(db, "windows")
    db.run("delete from trades where size = 2")
    db.check()
    assert db.sql("select count(*) from sessions") == [(2,)]


def test_the_examples_of_watermarks_return_the_documented_rows(db):
    run_examples(db, "watermarks")
    # A new period starts an expiry at once.
    db.run("alter table orders set (retention = '6 days')")
    db.wait_count("orders", 1)
    assert db.refreshed("lifetime") == [("Ada", 3, 50)]


@pytest.mark.slow
@pytest.mark.parametrize(
    "page",
    [
        "materialized-views",
        "pausing-views",
        "retention",
        "rollups",
        "view-changes",
        "view-failures",
        "view-keys",
        "view-queries",
        "view-scaling",
    ],
)
def test_the_examples_of_a_page_return_the_documented_rows(make_cluster, page):
    """On a node of its own, because the pages look up their views by names without a schema."""
    with session(make_cluster(size=1).nodes[0]) as db:
        run_examples(db, page)


def test_the_recipe_sends_each_window_once(db):
    """With shorter durations than on the page."""
    db.run(
        creation("trades"),
        creation("per_minute").replace("1 MINUTE", "1 SECOND").replace("30 seconds", "4 seconds"),
        creation("final_minutes").replace("95 SECONDS", "6 SECONDS"),
    )
    start = last_index(db.node)
    repeat, refresh = "insert into trades from trades", "refresh materialized view final_minutes"
    db.run("insert into trades values (now(), 'A', 1)", refresh, repeat)
    db.wait_count("final_minutes", 1)
    # A slow machine can make the second row late.
    ((_, volume),) = db.refreshed("per_minute")
    db.run(repeat, refresh)
    assert [change[1:] for change in db.changes("final_minutes", start)] == [(volume, "upsert")]
