"""Builds and installs the package marbledb without an index."""

import subprocess
import sys

from rig.processes import ROOT

SOURCE = ROOT / "clients/python"


def run(*command, **options):
    done = subprocess.run(command, capture_output=True, text=True, timeout=300, **options)
    assert done.returncode == 0, done.stdout + done.stderr


def pip(command, *arguments):
    run(sys.executable, "-m", "pip", command, "--no-index", "--no-deps", "--no-build-isolation", *arguments)
