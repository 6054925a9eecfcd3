"""A failed rollup resumes after the repair of its bad rows, although their buckets have frozen, and loses no other row."""

import sys
from datetime import timedelta
from random import Random

import pytest
from rig.clocks import set_ahead
from view_session import session

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="preloads a library")
SUM = "sum(amount::int)"
MERGE = (
    "merge into {} using (values (2), (8), (9)) s(k) on id = k "
    "when matched and k = 2 then delete when matched then update set amount = '10'"
)
#: Each has an aggregate, the amount of the rows 8 and 9, the statements that repair them, and the result of their bucket.
#: The rows 1, 2 and 3 are in one bucket each, and the bad rows share that of row 2.
CASES = {
    "deleted": (SUM, "n/a", ["delete from {} where id = 8", "delete from {} where id = 9"], 2),
    "corrected": (SUM, "n/a", ["update {} set amount = 'still bad' where id > 7", "update {} set amount = 10 where id > 7"], 22),
    "cleaned": (SUM, "n/a", ["delete from {} where id > 0"], 2),
    "extreme": ("max(amount::int)", "n/a", ["update {} set amount = id where id > 7; delete from {} where id = 1"], 9),
    "mixed": (SUM, "n/a", ["update {} set amount = 10 where id > 7; delete from {} where id < 3"], 22),
    "together": (SUM, "n/a", [MERGE], 22),
    "overflow": (f"{SUM}::tinyint", "100", ["delete from {} where id in (1, 3, 9)"], 102),
    "raised": ("sum(if(amount = '0', error('zero'), amount::int))", "0", ["delete from {} where id <> 2"], 2),
}


@pytest.mark.parametrize(
    ("layout", "is_chained"),
    [
        (", primary key (id))", False),
        pytest.param(") partitioned by (*)", False, marks=pytest.mark.slow),
        pytest.param(", primary key (id))", True, marks=pytest.mark.slow),
    ],
)
def test_a_repair_counts_after_its_bucket_has_frozen(make_cluster, layout, is_chained):
    (node,) = make_cluster(size=1).nodes
    with session(node) as db:
        for name, (call, amount, _, _) in CASES.items():
            db.run(f"create table {name} (id int, taken timestamptz, amount text {layout}")
            if is_chained:
                db.create(f"{name}_copy", f"from {name}")
            query = f"select date_trunc('minute', taken) as start, {call} as n from {name}{'_copy' * is_chained} group by 1"
            db.create(f"{name}_rollup", query, "with (freeze_after = '1 hour')")
            db.run(
                f"insert into {name} select id, now() + to_minutes(if(id > 7, 2, id)), if(id > 7, '{amount}', id::text) "
                "from unnest([1, 2, 3, 8, 9]) ids(id)"
            )
            db.refuses(f"refresh materialized view {name}_rollup", "Conversion|zero")
    node.terminate()
    set_ahead(node, 3 * 3600)
    node.start()
    with session(node) as db:
        for name, (_, _, repairs, result) in CASES.items():
            db.run(f"insert into {name} values (4, now(), '4')")
            for repair in repairs:
                db.refuses(f"refresh materialized view {name}_rollup", "Conversion|zero")
                db.run(*repair.replace("{}", name).split(";"))
            db.run(f"insert into {name} values (5, now() + interval 5 minutes, '5')", f"delete from {name} where id = 4")
            assert [n for _, n in sorted(db.refreshed(f"{name}_rollup"))] == [1, result, 3, 5], name
            assert db.status(f"{name}_rollup")["builds"] == 1
            # Only an upstream view may join the two commits of "mixed".
            if not (is_chained and name == "mixed"):
                is_reported = db.status(f"{name}_rollup")["late_from"] is not None
                assert is_reported == (name in ("together", "overflow", "raised")), name


TOTALS = "select date_trunc('minute', taken) as start, {} as n from {} group by 1"
LAGGING = "with (freeze_after = '1 hour', refresh_interval = '30 days')"
REPLACE = "create or replace materialized view {t}_rollup {clauses} as {query}"
#: Each has an aggregate, and the statements that remove rows from the frozen buckets.
CLEANUPS = {
    "truncated": (SUM, ["truncate {t}"]),
    "refilled": (SUM, ["create table {t}_rest as from {t} where amount < '5'", "delete from {t}", "insert into {t} from {t}_rest"]),
    "swapped": (SUM, ["create or replace table {t} as from {t} limit 0"]),
    "replaced": (SUM, ["delete from {t} where amount <> ''", REPLACE]),
    "thinned": (SUM, ["delete from {t} where amount > '3'", REPLACE]),
    "reread": ("median(amount::int)", ["delete from {t} where amount > '3'"]),
}


@pytest.mark.parametrize("seed", [0, *(pytest.param(each, marks=pytest.mark.slow) for each in range(1, 6))])
def test_a_cleanup_changes_no_frozen_bucket_of_a_failed_rollup_unreported(make_cluster, seed):
    random = Random(seed)
    (node,) = make_cluster(size=1).nodes
    upstream = [None, "", "with (refresh = 'full')"][seed % 3]
    queries, consumed, expected = {}, {}, {}

    def insert(db, table, minutes):
        rows = ", ".join(f"(now() + to_minutes({random.choice(minutes)}), '{random.randrange(1, 10)}')" for _ in range(12))
        db.run(f"insert into {table} values {rows}")

    with session(node) as db:
        for name, (call, _) in CLEANUPS.items():
            db.run(f"create table {name} (taken timestamptz, amount text) {'partitioned by (*)' * (seed > 2)}")
            insert(db, name, [0, 10, 20])
            if upstream is not None:
                db.create(f"{name}_copy", f"from {name}", upstream)
            queries[name] = TOTALS.format(call, name if upstream is None else f"{name}_copy")
            db.create(f"{name}_rollup", queries[name], LAGGING)
            consumed[name] = dict(db.sql(f"from {name}_rollup"))
            db.run(f"insert into {name} values (now() + interval 40 minutes, 'n/a')")
            insert(db, name, [20, 30])
            expected[name] = dict(db.sql(TOTALS.format(call, f"{name} where amount <> 'n/a'")))
            db.refuses(f"refresh materialized view {name}_rollup", "Conversion")
    node.terminate()
    set_ahead(node, 3 * 3600)
    node.start()
    with session(node) as db:
        for name, (_, statements) in CLEANUPS.items():
            db.run(f"insert into {name} values (now(), '1')")
            db.refuses(f"refresh materialized view {name}_rollup", "Conversion")
            for statement in statements:
                db.run(statement.format(t=name, clauses=LAGGING, query=queries[name]))
                if upstream is not None:
                    db.refreshed(f"{name}_copy")
            found = dict(db.refreshed(f"{name}_rollup"))
            status = db.status(f"{name}_rollup")
            assert consumed[name].keys() <= found.keys(), name
            for start, value in expected[name].items():
                is_reported = status["late_from"] and status["late_from"] - timedelta(minutes=1) < start < status["late_to"]
                assert found.get(start) == value or is_reported, (name, start)
        assert consumed["truncated"] == dict(db.sql("from truncated_rollup"))
        start = max(consumed["truncated"])
        db.refuses(f"refresh materialized view truncated_rollup from '{start}' to '2999-01-01'", "FORCE")
