"""The examples of docs/usage/views-over-time.md. The comments after a query are its expected rows."""

import re

import pytest
from rig.commits import last_index
from rig.processes import ROOT
from view_session import in_new_schema

pytestmark = pytest.mark.cluster(size=1)
PAGE = (ROOT / "docs/usage/views-over-time.md").read_text()
SQL = "".join(re.findall(r"^```sql\n(.*?)^```", PAGE, re.MULTILINE | re.DOTALL))
EXAMPLES = re.findall(r"\s*([^;]+);\n((?:-- .*\n)*)", SQL)


@pytest.fixture
def db(cluster, table):
    with in_new_schema(cluster.nodes[0], table) as own:
        yield own


def creation(name):
    (found,) = (statement for statement, _ in EXAMPLES if re.match(rf"CREATE [A-Z ]+ {name} ", statement))
    return found


def test_the_examples_return_the_documented_rows(db):
    assert len(EXAMPLES) == SQL.count(";")
    for statement, expected in EXAMPLES:
        result = db.query(statement)
        assert b"marble.notices" not in (result.schema.metadata or {}), statement
        if statement.startswith("SELECT"):
            assert ["-- " + ", ".join(map(str, row.values())) for row in result.to_pylist()] == expected.splitlines(), statement
        elif view := re.fullmatch(r"CREATE MATERIALIZED VIEW (\w+) AS\n(.*)", statement, re.DOTALL):
            db.queries[view[1]] = view[2]
    db.run("insert into trades values ('2024-05-01 09:20', 'A', 2)", "insert into prices values ('2024-05-01 09:19', 'A', 120)")
    db.check()
    assert db.sql("select volume from sessions where symbol = 'A'") == [(38,)]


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
