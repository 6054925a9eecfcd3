"""A stand-in for the appending sink of a view."""

from rig.client import act
from rig.sql import changes


class Archive:
    """Reads what an appending sink of a view would deliver."""

    def __init__(self, node, view, appends=None, name=None):
        self.node, self.view, self.name = node, view, name or view
        hold = act(node, "hold_changes", {"name": self.name, "table": view})
        if appends is not None:
            assert act(node, "hold_changes", {"name": self.name, "id": hold["id"], "appends": appends})["appends"] == appends
        self.index = act(node, "pin", {"seconds": 1})["index"]

    def ids(self):
        rows = changes(self.node, self.view, sink=self.name, after=self.index).to_pylist()
        return sorted(row["id"] for row in rows if row["_operation"] == "insert")

    def warning(self):
        return act(self.node, "hold_changes", {"name": self.name}).get("warning")
