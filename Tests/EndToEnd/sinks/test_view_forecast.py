"""What a hold predicts about a view, so that an append sink can warn at its start."""

import pytest
from rig.client import act
from rig.sql import sql

pytestmark = pytest.mark.cluster(size=1)

ROLLUP = "with (freeze_after = '5 minutes') as select date_trunc('minute', t) m, count(*) c from $_log group by all"
VIEWS = {
    "filter": ("as from $_plain where n > 0", set()),
    "distinct": ("as select distinct n from $_plain", set()),
    "recent": ("as from $_plain where t > now() - interval 1 hour", {"deletes"}),
    "arranged": ("as from $_keyed where t > now() - interval 1 hour", {"deletes"}),
    "nearest": ("as select a.n, b.t from $_plain a asof join $_keyed b on a.n = b.n and a.t >= b.t", {"updates"}),
    "expiring": ("as from $_log", {"deletes"}),
    "nested": ("as from $_expiring", {"deletes"}),
    "rollup": (ROLLUP, {"updates"}),
    "open": ("as from $_rollup", {"updates"}),
    "final": ("as from $_rollup where m < now() - interval 7 minute", set()),
}


def test_a_hold_predicts_the_updates_and_deletes_of_a_view(cluster, table):
    def run(statement):
        sql(cluster.nodes[0], statement.replace("$", table))

    def forecast(view):
        hold = act(cluster.nodes[0], "hold_changes", {"name": f"{table}_{view}", "table": f"{table}_{view}"})
        act(cluster.nodes[0], "hold_changes", {"name": f"{table}_{view}", "remove": True})
        return {each for each in ("updates", "deletes") if hold.get(each)}

    run("create table $_plain (t timestamptz, n int)")
    run("create table $_keyed (id int primary key, t timestamptz, n int)")
    run("create table $_log (t timestamptz) with (retention = '1 day', retention_column = 't')")
    for name, (definition, _) in VIEWS.items():
        run(f"create materialized view $_{name} {definition}")
    assert {name: forecast(name) for name in VIEWS} == {name: expected for name, (_, expected) in VIEWS.items()}
    assert forecast("log") == set()
    run("alter table $_rollup set (retention = '30 days', retention_column = 'm')")
    assert forecast("final") == {"deletes"}
