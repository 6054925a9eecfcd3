"""Equal commits give equal final results, whenever refreshes and kills happen."""

import os
import random
from collections import Counter

import pytest
from rig.processes import wait_until

from view_session import RARELY, bag, in_new_schema, session
from window_model import HOP, OTHERS, QUERIES, SESSION, SESSIONS, SUMS, TUMBLE, Workload

pytestmark = pytest.mark.cluster(size=1)

FIRST = int(os.environ.get("SEED", "1"))
SEEDS = [FIRST, *(pytest.param(FIRST + each, marks=pytest.mark.slow) for each in range(1, 24))]
FINAL = {name: query for name, (_, query) in QUERIES.items()} | SESSIONS
LAYOUTS = [{}, {"key": ""}, {"clauses": "partitioned by (id)"}, {"key": "", "clauses": "partitioned by (*)"}]


@pytest.fixture
def db(cluster, table):
    with in_new_schema(cluster.nodes[0], table) as own:
        yield own


def create_final_views(db, options=RARELY):
    for name, query in FINAL.items():
        db.run(f"create materialized view {name} {options} as {query} emit on window close")


def compare(db, workload):
    for name in FINAL:
        assert Counter(db.refreshed(name)) == workload.results(name), name


@pytest.mark.parametrize("seed", SEEDS)
def test_a_window_has_the_result_of_the_commit_that_closes_it(db, seed):
    workload, draw = Workload(db, seed, **LAYOUTS[seed % 4]), random.Random(seed)
    create_final_views(db)
    for _ in range(60):
        workload.step()
        if draw.random() < [0.5, 0.03, 0.15][seed % 3]:
            compare(db, workload)
    compare(db, workload)
    assert all(workload.results(name) for name in FINAL)
    assert {each["builds"] for each in db.statuses()} == {1}


@pytest.mark.parametrize("seed", SEEDS)
def test_a_rollup_has_the_closed_windows_and_the_current_open_ones(db, seed):
    workload, draw = Workload(db, seed, **LAYOUTS[seed % 4]), random.Random(seed)
    names = ["sums", "medians", "hop_medians", "top_rows", "joined"]
    for name in names:
        db.run(f"create materialized view {name} with (freeze_after = '1 ms', refresh_interval = '30 days') as {FINAL[name]}")
    # The extra millisecond keeps a window open while the watermark equals its end.
    workload.watermark = lambda streams, exact=workload.watermark: exact(streams) - 1
    for step in range(40):
        workload.step()
        for name in names if draw.random() < 0.2 or step == 39 else []:
            current = [row for row in db.sql(FINAL[name]) if row[0].timestamp() > workload.watermark("t")]
            assert Counter(db.refreshed(name)) == workload.results(name) + Counter(current), name


LIVE = [
    *SESSIONS.values(),
    f"select window_start, k, {SUMS}, avg(n / 3), count(distinct n) from {SESSION} group by all having count(*) > 1",
    f"select window_start, min(n), arg_max(id, n * 10000 + id), first(id order by taken, id), stddev_pop(n) from {SESSION} group by k, window_start",
    f"select window_end, n % 2, {SUMS} from {SESSION} where n > 1 group by all",
    f"select id, window_start, window_end from {SESSION}",
    f"select window_start, {SUMS} from session(table t, descriptor(taken), interval '3' second) group by 1",
    "select window_start, label, count(*) from session((from t join d using (k)) partition by (label), taken, '7 s') group by all",
    f"select window_start, k, {OTHERS} from {HOP} group by all",
    f"select window_start, window_end, k, max(n) from {TUMBLE} group by all",
    "select window_start, count(*) from tumble(t, taken, interval 7 second, interval 2 second) group by 1",
]


@pytest.mark.parametrize("seed", SEEDS)
def test_a_view_of_windows_equals_its_query(db, seed):
    workload, draw = Workload(db, seed, **LAYOUTS[seed % 4]), random.Random(seed)
    for step in range(50):
        workload.step()
        if step == 10:
            for number, query in enumerate(LIVE):
                db.create(f"v{number}", query, RARELY)
        for name, query in db.queries.items() if draw.random() < 0.25 or step == 49 else []:
            assert bag(db.refreshed(name)) == bag(db.sql(query)), query
    assert {each["builds"] for each in db.statuses()} == {1}


@pytest.mark.slow
@pytest.mark.parametrize(("seed", "size"), [(FIRST + 2, 5), (FIRST + 3, 5), (FIRST + 4, 3)])
def test_final_results_survive_kills(make_cluster, seed, size):
    cluster, draw = make_cluster(size=size), random.Random(seed)
    with session(cluster.nodes[0]) as db:
        workload = Workload(db, seed, **LAYOUTS[seed % 4])
        create_final_views(db, "with (refresh_interval = '300 ms', keep_changes = '1 hour')")
        for step in range(1, 61):
            workload.step()
            if step % 15 == 0:
                node = draw.choice(cluster.nodes[1:])
                node.kill()
                node.start()
                cluster.leader()
                wait_until(lambda: all(each["state"] == "current" for each in db.statuses()), 120, "the views are current")
        compare(db, workload)
