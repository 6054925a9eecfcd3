"""The tutorial's code blocks, run in one shell against `marble demo` and the PostgreSQL server that they start."""

import os
import re
import shlex
import signal
import sys
from rig.commands import consecutive_ports

from rig.postgres import program
from rig.processes import ROOT, Process, binary

#: A command or program, and the output that the page shows directly below it.
STEP = re.compile(r"^```(sh|python)\n(.*?)^```\n(?:\n```text\n(.*?)^```)?", re.MULTILINE | re.DOTALL)

PRELUDE = r"""
set -e
unset "${!PG@}"
clean_up() {
    jobs -p | xargs -r kill -KILL || true
    if [ -d "$PGDATA" ]; then
        cat "$PGDATA/log" || true
        pg_ctl stop --mode immediate || true
        rm -r "$PGDATA"
    fi
}
trap clean_up EXIT

# The source and the view are asynchronous, so a query is repeated until it prints what the page shows.
shows() {
    local deadline=$((SECONDS + 60)) output
    until output=$(eval "$1" 2>&1) && [ "$output" = "$2" ]; do
        if ((SECONDS > deadline)); then
            printf '%s\nprinted\n%s\ninstead of\n%s\n' "$1" "$output" "$2"
            exit 1
        fi
        sleep 0.1
    done
}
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
    lines = [PRELUDE, AS_POSTGRES if os.geteuid() == 0 else ""]
    lines.append(f'pg_config() {{ {shlex.quote(program("pg_config"))} "$@"; }}')
    for language, code, shown in steps:
        command = code if language == "sh" else shlex.join([sys.executable, "-c", code])
        lines.append(shlex.join(["shows", command, shown.rstrip("\n")]) if shown else command)
    # The source must have run until the tutorial stopped it.
    return "\n".join([*lines, "wait $!"])


def test_the_tutorial_prints_what_it_shows(start, tmp_path):
    port = consecutive_ports(3)
    page = (ROOT / "docs/usage/first-steps.md").read_text()
    page = re.sub(r"localhost:500([1-3])", lambda match: f"localhost:{port + int(match[1]) - 1}", page)
    first, *steps = STEP.findall(page)
    assert first == ("sh", "make demo\n", "")
    assert len([shown for _, _, shown in steps if shown]) == page.count("```text") > 0

    marble = tmp_path / ".build/release/marble"
    marble.parent.mkdir(parents=True)
    marble.write_text(f'#!/bin/sh\nexec {shlex.quote(binary("marble"))} "$@" --endpoint localhost:{port}\n')
    marble.chmod(0o755)
    (tmp_path / "tutorial.sh").write_text(script(steps))

    demo = start("demo", "--port", str(port))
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
