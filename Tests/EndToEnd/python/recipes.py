"""Runs the recipes of docs/usage/python-tools.md as they stand, in a network namespace with loopback only."""

import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

from rig.cluster import Cluster
from rig.processes import ROOT

# Ray probes the metadata addresses of clouds when it starts, and other tools report their use. The process namespace ends
# whatever a tool leaves behind.
ISOLATED = ["unshare", "--map-root-user", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
LOOPBACK = ["sh", "-c", 'export PATH=$PATH:/usr/sbin:/sbin; ip link set lo up && exec "$@"', "sh"]
NO_TELEMETRY = {"DO_NOT_TRACK": "1", "DBT_SEND_ANONYMOUS_USAGE_STATS": "false", "RUNTIME__DLTHUB_TELEMETRY": "false"}


def can_isolate():
    return shutil.which("unshare") and not subprocess.run([*ISOLATED, *LOOPBACK, "true"], capture_output=True).returncode


def run_isolated(python, script, tool, folder, package, seconds=900):
    """Runs `script TOOL FOLDER`. `package` is the directory that contains the package marbledb."""
    paths = os.pathsep.join(map(str, [ROOT / "Scripts", package]))
    # The tools leave files in both folders, and Ray's socket paths must be short.
    with tempfile.TemporaryDirectory() as home:
        done = subprocess.run(
            [*ISOLATED, *LOOPBACK, python, Path(__file__).with_name(script), tool, folder],
            cwd=folder,
            env={**os.environ, **NO_TELEMETRY, "PYTHONPATH": paths, "HOME": home, "TMPDIR": home},
            capture_output=True,
            text=True,
            timeout=seconds,
        )
    assert done.returncode == 0, done.stdout[-6000:] + done.stderr[-6000:]


def cluster_of_the_manual(folder):
    """Three nodes on the ports that the recipes name."""
    links = subprocess.run(["ip", "-brief", "link", "show", "up"], check=True, capture_output=True, text=True).stdout
    assert [each.split()[0] for each in links.splitlines()] == ["lo"], "run this only in a namespace with loopback alone"
    cluster = Cluster(Path(folder, "cluster"))
    for node in cluster.nodes:
        node.endpoint = f"localhost:{5000 + node.number}"
    return cluster


def blocks(heading, language):
    """The code blocks between a heading and the next."""
    page = (ROOT / "docs/usage/python-tools.md").read_text()
    section = re.search(rf"^#+ {heading}\n((?:```.*?```|(?!\n#).)*)", page, re.MULTILINE | re.DOTALL)[1]
    found = re.findall(rf"^```{language}\n(.*?)^```", section, re.MULTILINE | re.DOTALL)
    assert found, f"{heading} shows no {language}"
    return found


def run_recipe(heading):
    """Runs the page's setup and a section's Python, and returns their variables."""
    variables = {}
    exec("\n".join(blocks("Python tools", "python") + blocks(heading, "python")), variables)
    return variables
