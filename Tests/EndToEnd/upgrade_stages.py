"""The stages that nodes and their sources or sinks pass through in docs/operations/upgrading.md."""

import subprocess

from rig import sink
from rig.processes import ROOT, binary
from rig.releases import name


def stages(cluster, earlier, monkeypatch):
    """Starts a cluster, and yields the number of each stage. The caller starts and stops its commands within each.

    In stage 0, everything runs the earlier release. Stage 1 has upgraded nodes, and stage 2 also has upgraded commands.
    """
    current = binary("marble")
    cluster.directory.mkdir(parents=True, exist_ok=True)
    # The Iceberg sink is part of the Python package.
    package = subprocess.check_output(["git", "archive", name(earlier), "clients/python/src"], cwd=ROOT)
    subprocess.run(["tar", "-x", "-C", cluster.directory], input=package, check=True)
    monkeypatch.setattr(sink, "ROOT", cluster.directory)
    monkeypatch.setenv("MARBLE_BIN", str(earlier.parent))
    cluster.start()
    yield 0
    cluster.stop()
    for node in cluster.nodes:
        node.program = current
    cluster.start()
    yield 1
    monkeypatch.undo()
    yield 2
