"""`marble demo` with and without its stream, and the examples that it and the README show."""

import re
import shlex
import signal
import subprocess

import marbledb
import pytest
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
                type_the_readme_into_psql(port)
                assert "(4 rows)" in type_the_example(demo, "psql")
        demo.signal(signal.SIGINT)
        assert demo.wait() == 0


@pytest.mark.parametrize("program", ["psql", "marble"])
def test_the_demo_shows_how_to_create_a_view(start, program):
    demo = start("demo", "--nodes", "1", "--port", str(consecutive_ports(1)))
    demo.wait_for_line("Ctrl-C", 60)
    output = type_the_example(demo, program)
    assert "CREATE MATERIALIZED VIEW" in output
    assert re.findall(r"(/\w*)[ |]+(\d+)$", output, re.MULTILINE) == [("/", "1"), ("/docs", "2")]
    demo.signal(signal.SIGINT)
    assert demo.wait() == 0


def type_the_example(demo, program):
    """Commands are indented by two spaces, and statements by four."""
    (command,) = re.findall(rf"^  (\S*{program} .*)", demo.output(), re.MULTILINE)
    script = "\n".join(re.findall(r"^    (.*)", demo.output(), re.MULTILINE))
    options = ["--no-psqlrc"] if program == "psql" else []
    done = subprocess.run([*shlex.split(command), *options], input=script, capture_output=True, text=True, timeout=60)
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout


def type_the_readme_into_psql(port):
    readme = (ROOT / "README.md").read_text().replace("localhost:5001", f"localhost:{port}")
    ((command, script, shown),) = re.findall(r"(?s)```sh\n(psql .*?)```\s+```sql\n(.*?)```\s+```text\n(.*?)```", readme)
    done = subprocess.run([*command.split(), "--no-psqlrc", "--quiet"], input=script, capture_output=True, text=True, timeout=60)
    assert done.returncode == 0 and "ERROR" not in done.stderr, done.stderr
    assert heading_and_count(done.stdout) == heading_and_count(shown)


def heading_and_count(output):
    heading, *_, count = output.strip().splitlines()
    return heading.split(), count


def wait_for_new_readings(db):
    written = db.read("readings").num_rows
    wait_until(lambda: sum(db.read("per_second")["samples"].to_pylist()) > written, 60, "the view has new readings")
