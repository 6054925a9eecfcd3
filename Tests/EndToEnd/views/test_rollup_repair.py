"""A failed rollup resumes after the repair of its bad rows, although their buckets have frozen, and loses no other row."""

import sys

import pytest
from rig.clocks import set_ahead
from view_session import session

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="preloads a library")
SUM = "sum(amount::int)"
#: Each has an aggregate, the amount of the rows 8 and 9, the statements that repair them, and the result of their bucket.
#: The rows 1, 2 and 3 are in one bucket each, and the bad rows share that of row 2.
CASES = {
    "deleted": (SUM, "n/a", ["delete from {} where id = 8", "delete from {} where id = 9"], 2),
    "corrected": (SUM, "n/a", ["update {} set amount = 'still bad' where id > 7", "update {} set amount = 10 where id > 7"], 22),
    "cleaned": (SUM, "n/a", ["delete from {} where id > 0"], 2),
    "extreme": ("max(amount::int)", "n/a", ["update {} set amount = id where id > 7; delete from {} where id = 1"], 9),
    "mixed": (SUM, "n/a", ["update {} set amount = 10 where id > 7; delete from {} where id < 3"], 22),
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
            assert [n for _, n in db.refreshed(f"{name}_rollup")] == [1, result, 3, 5], name
            assert db.status(f"{name}_rollup")["builds"] == 1
