"""Turns the code blocks of a page into shell commands that check the output which the page shows."""

import re
import shlex
import sys

from rig.processes import binary

#: A command or program, and the output that the page shows directly below it.
STEP = re.compile(r"^```(sh|python)\n(.*?)^```\n(?:\n```text\n(.*?)^```)?", re.MULTILINE | re.DOTALL)

#: Sources and views are asynchronous, so a query is repeated until it prints what the page shows.
SHOWS = r"""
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


def blocks(page, language):
    return re.findall(rf"^```{language}\n(.*?)^```", page, re.MULTILINE | re.DOTALL)


def steps_of(page):
    steps = STEP.findall(page)
    assert [shown for _, _, shown in steps if shown] == blocks(page, "text")
    return steps


def commands(steps):
    for language, code, shown in steps:
        command = code if language == "sh" else shlex.join([sys.executable, "-c", code])
        yield shlex.join(["shows", command, shown.rstrip("\n")]) if shown else command


def install_marble(directory, endpoint):
    """Creates a `.build/release/marble` that connects to the endpoint, and returns its directory."""
    marble = directory / ".build/release/marble"
    marble.parent.mkdir(parents=True)
    marble.write_text(f'#!/bin/sh\nexec {shlex.quote(binary("marble"))} "$@" --endpoint {endpoint}\n')
    marble.chmod(0o755)
    return marble.parent


def create_shop(server, name, secrets):
    """Creates the upstream of the pages about connectors, and its secret. Returns the database, and its URL for the user `marble`."""
    shop = server.create_database(name)
    if not shop.sql("select 1 from pg_roles where rolname = 'marble'"):
        shop.sql("create role marble login replication password 'open-sesame'")
    shop.sql(
        "create table orders (id int primary key, city text, amount int)",
        "insert into orders values (1, 'Oslo', 10)",
        "create publication shop for table orders",
        f"grant select on orders to marble; grant create on database {name} to marble",
    )
    secrets.mkdir(exist_ok=True)
    (secrets / "shop").write_text("open-sesame\n")
    return shop, shop.url.replace("postgres@", "marble@")
