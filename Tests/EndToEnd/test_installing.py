"""The guide that begins in docs/operations/installing.md: its commands as they stand, on machines that are namespaces of this one."""

import os
import re
import subprocess
import sys

import pytest
from rig.postgres import program
from rig.processes import ROOT, binary

BLOCK = re.compile(r"^```(sh|python)\n(.*?)^```", re.MULTILINE | re.DOTALL)

IS_READY = """import json, sys
sys.exit(not any(each["node_id"] == int(sys.argv[1]) and each.get("ready") for each in json.load(sys.stdin)["nodes"]))"""

# A network and a file system of the test's own, in which the nodes' names are addresses of loopback.
MACHINES = """
set -eu
cp -a /etc etc 2>/dev/null || true
mkdir -p etc/marble lib/marble
for n in 1 2 3 4 5 6; do
    mkdir -p node$n.example.com/etc node$n.example.com/lib
    echo "127.0.1.$n node$n.example.com" >>etc/hosts
done
mount --bind etc /etc
mount --bind lib /var/lib
"$PYTHON" -c '
import fcntl, socket, struct
SIOCSIFFLAGS, IFF_UP = 0x8914, 1
fcntl.ioctl(socket.socket(), SIOCSIFFLAGS, struct.pack("16sh14x", b"lo", IFF_UP))'
mkdir -p admin
cd admin
"""

# What the page's commands call to reach a machine, and what they call there.
TOOLS = {
    "scp": """#!/bin/bash
target=${!#}
host=${target#root@}
cp "${@:1:$#-1}" "$MACHINES/${host%%:*}/etc/${host#*:/etc/marble/}"
""",
    "ssh": """#!/bin/bash
export HOST=${1#root@}
exec unshare --mount bash -c '
    mount --bind "$MACHINES/$HOST/etc" /etc/marble && mount --bind "$MACHINES/$HOST/lib" /var/lib/marble
    eval "$0"' "$2"
""",
    "systemctl": """#!/bin/bash
[ "$*" = "enable --now marble" ] || exit 1
setsid marble serve --config /etc/marble/node.json >"$MACHINES/$HOST.log" 2>&1 </dev/null &
echo $! >"$MACHINES/$HOST.pid"
""",
}


def section(page, heading):
    text = (ROOT / "docs/operations" / page).read_text()
    return re.search(rf"^## {heading}\n(.*?)(?=^## |\Z)", text, re.MULTILINE | re.DOTALL)[1]


def steps_of(page, heading):
    """A section's blocks as shell commands."""
    steps = []
    for language, text in BLOCK.findall(section(page, heading)):
        if language == "python":
            text = f"\"$PYTHON\" - <<'PYTHON'\n{text}PYTHON\n"
        elif text.startswith("#!/bin/sh"):
            text = f"cat >start-node.sh <<'SCRIPT'\n{text}SCRIPT\n"
        steps.append(text)
    return steps


def eventually(step):
    """Repeats a step until it succeeds, as a reader does while nodes look for each other or reload the access list."""
    return f"tries=0\nuntil {{ {step.strip()}\n}}; do [ $((tries += 1)) -lt 300 ] || exit 1; sleep 0.1; done\n"


def installation():
    *setup, status, certificate, application = steps_of("installing.md", "A cluster of three nodes")
    return [*setup, eventually(status), certificate, application]


def source_steps():
    """The page's commands for a source's credentials, and a call with the options by which the source reaches the cluster."""
    credentials, _ = steps_of("installing.md", "Sources as services")
    (options,) = re.findall(r"^ARGUMENTS=.*? (--endpoint .*)$", section("installing.md", "Sources as services"), re.MULTILINE)
    call = f"MARBLE_TOKEN=$(cat shop-token) marble sql --format csv {options} 'select 6 * 7 as source_connects'"
    return [credentials, eventually(f'ssh root@node1.example.com "{call}"')]


def follow(steps, tmp_path, seconds):
    """Runs the steps in one shell, which stops at a failure, and returns what they print."""
    isolated = ["unshare", "--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
    if os.geteuid() != 0:
        isolated.append("--map-root-user")
    if subprocess.run([*isolated, "true"], capture_output=True, check=False).returncode != 0:
        pytest.skip("this machine gives no namespaces")

    tools = tmp_path / "tools"
    tools.mkdir()
    (tools / "marble").symlink_to(binary("marble"))
    (tools / "psql").symlink_to(program("psql"))
    for name, text in TOOLS.items():
        (tools / name).write_text(text)
        (tools / name).chmod(0o755)

    script = MACHINES + "\n".join(steps)
    environment = {
        **os.environ,
        "PATH": f"{tools}:{os.environ['PATH']}",
        "PYTHON": sys.executable,
        "MACHINES": str(tmp_path),
    }
    done = subprocess.run(
        [*isolated, "bash", "-c", script],
        capture_output=True, text=True, timeout=seconds, check=False, cwd=tmp_path, env=environment,
    )  # fmt: skip
    logs = "".join(path.read_text() for path in tmp_path.glob("*.log"))
    assert done.returncode == 0, done.stdout + done.stderr + logs
    return done.stdout + done.stderr


def test_the_page_s_commands_make_a_cluster_with_tls_and_tokens(tmp_path):
    output = follow([*installation(), *source_steps()], tmp_path, 120)
    assert output.count("follower") >= 2, output
    assert "price: [[9.5,7.25]" in output, output
    assert re.search(r"source_connects\s+42", output), output


@pytest.mark.slow
def test_the_guide_s_cluster_gets_users_grows_and_replaces_a_lost_node(tmp_path):
    user, login = steps_of("security.md", "Add a user")
    (token_login,) = steps_of("security.md", "PostgreSQL's clients")
    grant, permitted, denied = steps_of("permissions.md", "Give an application its own schema")
    partition, join, members, balance = steps_of("scaling.md", "Add nodes")
    status, successor, replace, recovered = steps_of("membership.md", "Replace a node")

    def ready(number):
        return eventually(f"marble status $access --json | \"$PYTHON\" -c '{IS_READY}' {number}")

    steps = [
        *installation(),
        *(user, eventually(login), f"echo 'select 6 * 7 as token_login' | {token_login}", *steps_of("security.md", "Kinds of credentials")),
        *(grant, eventually(permitted), f"if {denied.strip()}; then exit 1; fi"),
        *(partition, join, ready(4), ready(5), members, balance, *steps_of("scaling.md", "Control the moves")),
        'kill -KILL $(cat "$MACHINES/node2.example.com.pid")',
        *(eventually(status), successor, ready(6), replace, recovered, *steps_of("membership.md", "Remove a node")),
        "marble sql $access --format csv 'select sum(price) as remaining from trades'",
    ]
    output = follow(steps, tmp_path, 600)
    assert re.search(r"token_login\s+-+\s+42", output), output
    assert re.search(r"^6 +node6.example.com:5001 +voter", output, re.MULTILINE), output
    assert re.search(r"remaining\s+16.75", output), output
