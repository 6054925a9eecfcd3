"""One wrong clock expires nothing early."""

import datetime
import sys

import pyarrow as pa
import pytest
from rig.client import act, create_table, read, write
from rig.clocks import set_ahead
from rig.processes import wait_until
from rig.repair import eventually

SCHEMA = pa.schema(
    [("id", pa.int64()), ("taken", pa.timestamp("us", "UTC"))],
    {"marble.retention": "5 minutes", "marble.retention_column": "taken"},
)


@pytest.mark.skipif(sys.platform != "linux", reason="preloads a library")
def test_a_leader_with_a_fast_clock_expires_rows_by_another_voters_time(make_cluster):
    cluster = make_cluster(start=False)
    fast, _, absent = cluster.nodes
    set_ahead(fast, 86_400)
    cluster.start()
    eventually(lambda: act(fast, "transfer_leadership", {"node_id": fast.number}), "the fast node leads")
    create_table(fast, "logs", SCHEMA, ["id"])
    absent.kill()
    now, hour = datetime.datetime.now(datetime.UTC), datetime.timedelta(hours=1)
    write(fast, "logs", pa.table({"id": [1, 2], "taken": [now - hour, now + hour]}, schema=SCHEMA))
    wait_until(lambda: len(read(fast, "logs")) < 2, 60, "the old row expires")
    assert read(fast, "logs")["id"].to_pylist() == [2]
    fast.process.wait_for_line("clock is ahead of the other voters")
