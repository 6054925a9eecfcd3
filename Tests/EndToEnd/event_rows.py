"""The table `rows` of the tests of members, which holds events."""

from data import events
from rig.client import read, write


def ids(node, **scan):
    return sorted(read(node, "rows", **scan).column("id").to_pylist())


def fill(node, first, count):
    write(node, "rows", [events(i, 1) for i in range(first, first + count)])
