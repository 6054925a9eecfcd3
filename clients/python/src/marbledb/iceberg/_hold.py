"""The cluster's record of a sink, which retains the changes that the target lacks."""

from dataclasses import dataclass
from typing import Any

from .._cluster import Cluster
from ..errors import Error


@dataclass(frozen=True)
class Hold:
    id: str
    #: The table's current name.
    table: str
    #: The target has stored at least this index.
    delivered: int
    #: The target has stored at most this index.
    offered: int
    #: Whether the table is a view that is likely to update rows. A call that advances the hold omits this.
    updates: bool = False
    #: The same for deletes.
    deletes: bool = False
    #: Why the target may lack rows.
    warning: str | None = None


def _parsed(found: dict[str, Any]) -> Hold:
    updates, deletes = found.get("updates", False), found.get("deletes", False)
    warning = found.get("warning")
    return Hold(found["id"], found["table"], found["delivered"], found["offered"], updates, deletes, warning)


class Holds:
    """Calls the action `hold_changes`."""

    def __init__(self, cluster: Cluster, name: str) -> None:
        self._cluster = cluster
        self._name = name
        #: The warning about changes that were undelivered when one of these calls was made.
        self.new_warning: str | None = None

    def current(self) -> Hold | None:
        found = self._cluster.action("hold_changes", {"name": self._name})
        return _parsed(found) if found else None

    def acquire(self, table: str) -> Hold:
        """Returns the existing hold, or a new one."""
        return self._call(table=table)

    def advance(self, id: str, delivered: int = 0, offered: int = 0) -> Hold:
        """Neither index decreases. Fails if the cluster has another hold, or never offered `delivered`."""
        return self._call(id=id, delivered=delivered, offered=offered)

    def declare(self, id: str, appends: bool) -> None:
        """Tells the cluster whether expiry must wait for the sink's view."""
        try:
            self._call(id=id, appends=appends)
        except Error as error:
            # A node has release 0.5. After its upgrade, expiry also waits for a sink without a declaration.
            if error.reason not in ("invalid_argument", "upgrade_required"):
                raise

    def remove(self) -> None:
        self._cluster.action("hold_changes", {"name": self._name, "remove": True})

    def _call(self, **body: object) -> Hold:
        found = self._cluster.action("hold_changes", {"name": self._name, **body})
        if found.get("warning_is_new"):
            self.new_warning = found["warning"]
        return _parsed(found)
