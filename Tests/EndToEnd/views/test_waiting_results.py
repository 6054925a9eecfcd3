"""The results of a round exceed their share of the memory, and other views of the round read them from temporary files."""

import pytest
from rig import placement
from view_session import RARELY, session

#: Each insert gives each view 8 MB, and the waiting results may take 64 MiB.
VIEW_COUNT = 10


@pytest.mark.slow
def test_the_readers_of_distributed_views_see_each_spilled_row_once(make_cluster):
    cluster = make_cluster(flags=[*placement.FLAGS, "--memory-budget-bytes", str(512 << 20)])
    placement.distribute(cluster, 5)
    with session(cluster.leader()) as db:
        db.run("create table t (id bigint primary key, n bigint)")
        for number in range(VIEW_COUNT):
            db.create(f"wide{number}", "select id, n, repeat('x', 10000) || id as body from t", f"partitioned by (*) {RARELY}")
            # A median reads all rows of its group again.
            db.create(f"total{number}", f"select id % 3 as k, count(*) as c, median(n) as middle from wide{number} group by 1", RARELY)
        db.create("v", " union all ".join(f"from total{number}" for number in range(VIEW_COUNT)), RARELY)
        inserts = [f"insert into t select range, range from range({start}, {start + 800})" for start in (0, 800, 1600)]
        for change in [*inserts, "update t set n = n * n where id % 5 = 0", "delete from t where id % 7 < 3"]:
            db.run(change)
            expected = db.sql("select id % 3, count(*), median(n) from t group by 1")
            assert sorted(db.refreshed("v")) == sorted(expected * VIEW_COUNT)
            for number in range(VIEW_COUNT):
                assert db.sql(f"select id, n from wide{number} order by id") == db.sql("from t order by id")
