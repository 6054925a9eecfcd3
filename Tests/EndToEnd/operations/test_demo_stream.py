"""`marble demo --stream`, and the README's example of it."""

import re
import signal

import marbledb
from marbledb._sql_text import statements
from rig.commands import consecutive_ports
from rig.processes import ROOT, wait_until


def test_the_stream_feeds_its_view_and_continues_after_a_restart(start, tmp_path):
    port = consecutive_ports(3)
    for is_first in True, False:
        demo = start("demo", "--stream", "--port", str(port), "--data-dir", tmp_path / "demo")
        demo.wait_for_line("Ctrl-C", 60)
        with marbledb.connect(f"localhost:{port + 1}") as db:
            wait_for_new_readings(db)
            if is_first:
                (script,) = re.findall(r"(?ms)^```sql\n(.*?)^```", (ROOT / "README.md").read_text())
                *_, shown = map(db.sql, statements(script))
                assert shown.column_names == ["minute", "sensor", "samples", "peak"] and shown.num_rows == 2
        demo.signal(signal.SIGINT)
        assert demo.wait() == 0


def wait_for_new_readings(db):
    written = db.read("readings").num_rows
    wait_until(lambda: sum(db.read("per_second")["samples"].to_pylist()) > written, 60, "the view has new readings")
