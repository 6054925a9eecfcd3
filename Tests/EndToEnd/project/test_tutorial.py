"""The tutorial's code blocks, run in one shell against `marble demo` and the PostgreSQL server that they start."""

import os
import re
import shlex
import signal

from page_shell import SHOWS, commands, install_marble, steps_of
from rig.commands import consecutive_ports
from rig.postgres import program
from rig.processes import ROOT, Process, free_ports

PRELUDE = r"""
set -e
unset "${!PG@}"
clean_up() {
    if [ -d "$PGDATA" ]; then
        cat "$PGDATA/log" || true
        pg_ctl stop --mode immediate || true
        rm -r "$PGDATA"
    fi
}
trap clean_up EXIT
"""

#: PostgreSQL refuses to run as root.
AS_POSTGRES = """
export PGUSER=postgres
as_postgres() { env -C / setpriv --reuid=postgres --regid=postgres --clear-groups "$@"; }
mktemp() { as_postgres mktemp "$@"; }
initdb() { as_postgres initdb "$@"; }
pg_ctl() { as_postgres pg_ctl "$@"; }
"""


def script(steps):
    lines = [PRELUDE, SHOWS, AS_POSTGRES if os.geteuid() == 0 else ""]
    lines.append(f'pg_config() {{ {shlex.quote(program("pg_config"))} "$@"; }}')
    return "\n".join([*lines, *commands(steps)])


def test_the_tutorial_prints_what_it_shows(start, tmp_path):
    port = consecutive_ports(3)
    page = (ROOT / "docs/usage/first-steps.md").read_text()
    page = re.sub(r"localhost:500([1-3])", lambda match: f"localhost:{port + int(match[1]) - 1}", page)
    first, *steps = steps_of(page.replace("15432", str(free_ports(1)[0])))
    assert first == ("sh", 'make demo ARGS="--data-dir .build/tutorial"\n', "")
    install_marble(tmp_path, f"localhost:{port}")
    (tmp_path / "tutorial.sh").write_text(script(steps))

    demo = start("demo", "--port", str(port), "--data-dir", str(tmp_path / ".build/tutorial"))
    try:
        demo.wait_for_line("Press Ctrl-C to stop", 60)
        shell = Process(["bash", "tutorial.sh"], tmp_path / "shell.log", directory=tmp_path)
        try:
            assert shell.wait(300) == 0, shell.output()
        finally:
            shell.signal(signal.SIGTERM)
            shell.wait()
    finally:
        demo.signal(signal.SIGINT)
        status = demo.wait()
    assert status == 0
