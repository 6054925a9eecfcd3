"""Clients that keep a copy of a relation by polling with SUBSCRIBE, each time through another node."""

import psycopg

from ..model.rows import difference
from ..record import require
from .consumer import Consumer

_MUST_RELOAD = ("72000", "42P01")


class Subscriber(Consumer):
    options = "follow = false"

    def __init__(self, pipeline, output):
        super().__init__(pipeline, output)
        self._rows = []
        self._index = None

    def key(self):
        return ["id"] if self.relation.kind == "table" and self.relation.has_key else None

    def finish(self):
        is_migrated = bool(self.disruptions & {"migration", "added column"})
        # The manual requires a reload after a restore, and to get the values that a migration gave to existing rows.
        if "restore" in self.disruptions or (is_migrated and self.relation.kind == "table"):
            self._index = None
        try:
            self._poll()
        except psycopg.Error as error:
            is_renamed = "rename" in self.disruptions and self.relation.kind == "table"
            may_reload = is_renamed or is_migrated or not self.relation.keeps_changes
            require(may_reload and error.sqlstate in _MUST_RELOAD, f"{self.label} cannot resume: {error}")
            self.pipeline.record.log(f"{self.name} reloads after: {error}")
            self._index = None
            self._poll()

    def verify(self):
        problem = difference(self._rows, self.pipeline.oracle.rows(self.relation))
        require(not problem, f"{self.label} {problem}")

    def reports_failure(self):
        self.finish()
        return bool(self.pipeline.sql.warnings)

    def _poll(self):
        if self._index is None:
            self._rows = []
        after = "" if self._index is None else f", after = {self._index}"
        for row in self.pipeline.sql.query(f"subscribe {self.relation.name} with ({self.options}{after})"):
            self._apply(row.pop("_operation"), row.pop("_index"), row)

    def _apply(self, operation, index, row):
        if operation == "progress":
            self._index = index
        elif operation == "truncate":
            self._rows = []
        elif operation == "expire":
            self._rows = [each for each in self._rows if each["taken"] >= row["taken"]]
        else:
            if key := self.key():
                self._rows = [each for each in self._rows if any(each[name] != row[name] for name in key)]
            if operation != "delete":
                self._rows.append(row)
            elif row in self._rows:
                self._rows.remove(row)
            else:
                require(key or self.relation.kind == "table", f"{self.label} receives the delete of an absent row: {row}")


class KeyedSubscriber(Subscriber):
    options = "follow = false, keyed = true"

    def key(self):
        return ["site"] if self.relation.kind == "sites" else ["start", "site"]
