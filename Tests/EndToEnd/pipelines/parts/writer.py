"""Draws rows, writes them through their table's input, and records them for the oracle once they are acknowledged."""

import itertools

from ..model.relations import Change
from ..model.times import draw_row_time
from ..model.windows import DELAY

#: The ages, in hours, of rows that no rollup has frozen, and of rows that hourly rollups have frozen.
PUNCTUAL = range(-1, 2)
LATE = range(3, 8)


class Writer:
    def __init__(self, pipeline):
        self._pipeline = pipeline
        # IDs are long, so that a message does not contain one by chance.
        self._ids = itertools.count(730_001)

    def draw_row(self, random, table, ages=PUNCTUAL):
        return {name: random.randint(1, 9) for name in table.columns} | {
            "id": next(self._ids),
            "taken": draw_row_time(random, self._pipeline.now, ages),
            "site": random.choice(["north", "south", "Zürich", None]),
            "amount": random.choice([None, *map(str, range(-2, 12))]),
        }

    def draw_rows(self, random, table, ages=PUNCTUAL):
        rows = [self.draw_row(random, table, ages) for _ in range(random.randint(2, 7))]
        return rows + [dict(rows[0])] * (not table.has_key and random.random() < 0.3)

    def insert(self, table, rows):
        self._log("insert into", table, rows)
        self._pipeline.inputs[table].insert(rows)
        self._acknowledge(table, [], rows)

    def update(self, table, old, new):
        self._log("update", table, [old, new])
        self._pipeline.inputs[table].update(new)
        copies = table.rows.count(old)
        self._acknowledge(table, [old] * copies, [new] * copies)

    def delete(self, table, old):
        self._log("delete from", table, [old])
        self._pipeline.inputs[table].delete(old)
        self._acknowledge(table, [old] * table.rows.count(old), [])
        table.deleted.add(old["id"])

    def _log(self, verb, table, rows):
        shown = ", ".join(f"({row['id']} {row['taken']:%d %H:%M} {row['site']} {row['amount']})" for row in rows)
        self._pipeline.record.log(f"{verb} {table.name}: {shown}")

    def _acknowledge(self, table, removed, added):
        table.rows = [row for row in table.rows if row not in removed] + added
        table.early |= {row["id"] for row in added if row["taken"] >= self._pipeline.now}
        times = [row["taken"] for row in removed + added]
        if table.highest:
            table.late_times |= {each for each in times if each < max(table.highest, *times) - DELAY}
        table.highest = max(table.highest or times[0], *times)
        table.changes += [Change(row, True, self._pipeline.now) for row in removed]
        table.changes += [Change(row, False, self._pipeline.now) for row in added]
