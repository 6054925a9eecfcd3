"""The table `rows` of the tests of members, which holds events, and ways to cut its log."""

from data import events
from rig.client import act, read, write
from rig.members import FAST
from rig.processes import wait_until

SHORT_LOG = [*FAST, "--snapshot-distance", "20"]


def ids(node, **scan):
    return sorted(read(node, "rows", **scan).column("id").to_pylist())


def fill(node, first, count):
    write(node, "rows", [events(i, 1) for i in range(first, first + count)])


def discard_log(node):
    """Replaces the node's applied entries with a snapshot."""
    index = act(node, "discard_log", {})["index"]
    wait_until(lambda: act(node, "discard_log", {"index": index})["discarded"], 60, "the log is discarded")
