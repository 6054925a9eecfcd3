"""Clients that stay open across steps. `advance` uses one, and returns whether it is still open."""

import contextlib
import json

from pyarrow import flight
from rig.placement import CALL_ERRORS

from . import draws
from .calls import Refusal, encoded_batch
from .model import KEY, PAST, Effect, Now

LIFETIME = flight.FlightCallOptions(timeout=180)
OPERATIONS = ("upsert", "insert", "merge", "delete")


class Client:
    def __init__(self, run, random, table):
        self.run, self.table, self.start = run, table, table.snapshot()
        self.connection = run.connect(random)
        self.label = f"{type(self).__name__.lower()} {len(run.history)} (node {self.connection.node.number})"
        run.history.append(f"{self.label}: open on {table.name}")
        self.open(random)

    def open(self, random):
        pass

    def close(self):
        pass


class Stream(Client):
    def open(self, random):
        self.operation = random.choice(self.run.plan.operations if self.table.keyed else OPERATIONS[:2])
        self.columns = draws.columns(random, self.table, self.operation)
        self.writer = self.now = None
        self.last_write = self.start

    def may_end(self):
        """After a rewrite or a copy, the table must have the stream's columns under their original names."""
        events, columns = self.table.since(self.last_write), self.table.columns
        fits = all(each in columns and columns[each].name == self.start.columns[each].name for each in self.columns)
        return "truncated" in events or ("layout" in events and not fits)

    def send(self, batches, **options):
        batches = [draws.batch(self.start, rows) for rows in batches]
        with self.connection.calling() as client:
            if self.writer is None:
                grouped = json.dumps("group_commit" in self.run.plan.features)
                schema = batches[0].schema.with_metadata({"marble.group_commit": grouped})
                path = flight.FlightDescriptor.for_path(self.start.name)
                self.writer, self.results = client.do_put(path, schema, LIFETIME)
            for batch in batches:
                self.writer.write_with_metadata(batch, json.dumps({"operation": self.operation, **options}).encode())
            if any(self.results.read() is None for _ in batches):
                self.writer.close()

    def advance(self, random):
        events = self.table.since(self.start)
        if "renamed" in events:
            return False
        if "t" in self.table.columns:
            # Consecutive batches can share a value of now().
            self.now = self.now or Now()
        # Only the last batch can be invalid, so that a long pipeline isn't cut short.
        trial, batches, effects = self.table.snapshot(), [], []
        count = random.choice([1, 2, 30]) if "group_commit" in self.run.plan.features else random.randint(1, 2)
        for remaining in reversed(range(1 if self.may_end() else count)):
            # Most batches are drawn again until they are valid, or few streams would live to see an ALTER.
            for _ in range(10 if self.writer is None else random.choice([1, 5])):
                rows = draws.rows(random, self.start, self.columns)
                if not (effect := trial.write(self.operation, rows, self.now)).refusals:
                    break
            if not effect.refusals:
                trial.apply(effect)
                effects.append(effect)
            if not (effect.refusals and remaining):
                batches.append(rows)
        self.run.counts[f"put_{self.operation}"] += 1
        text = f"{self.label}: {self.operation} {len(batches)} batches, ending with {batches[-2:]}"
        allowed = {"table_altered"} if self.may_end() else set()
        refusal = self.run.expect(text, lambda: self.send(batches), effect.refusals, allowed)
        if refusal not in allowed:
            for each in effects:
                self.table.apply(each)
        self.table.record("attempt")
        self.last_write = self.table.snapshot()
        return refusal is None

    def close(self):
        if self.writer is not None:
            with contextlib.suppress(*CALL_ERRORS):
                self.writer.close()


class Condition(Client):
    """Writes to a table on the condition that it hasn't changed since this client read it."""

    def advance(self, random):
        table = self.run.tables[self.start.name]
        events = table.since(self.start) if table is self.table else {"rows"}
        stream = Stream(self.run, random, table)
        rows = draws.rows(random, table, stream.columns)
        effect, by_action = table.write(stream.operation, rows), stream.operation != "merge" and random.random() < 0.5

        def send():
            if by_action:
                write = {
                    "table": table.name,
                    "operation": stream.operation,
                    "rows": encoded_batch(draws.batch(table, rows)),
                }
                self.connection.act("write_tables", writes=[write], unchanged_since=self.start.index)
            else:
                with contextlib.closing(stream):
                    stream.send([rows], unchanged_since=self.start.index)

        text = f"{self.label}: {'write_tables' if by_action else 'do_put'} {stream.operation} {rows}"
        refusals = effect.refusals | ({"conflict"} if "rows" in events else set())
        # A distributed table can log an expiry although no row was due.
        allowed = {"conflict"} if events or table.retains or "expiry" in self.run.plan.features else ()
        table.apply(Effect() if self.run.expect(text, send, refusals, allowed) else effect)
        return False


class Transaction(Client):
    def open(self, random):
        self.level = random.choice(["snapshot", "serializable"])
        (self.name,) = self.connection.get(sql=f"begin isolation level {self.level}")[0].values()
        self.view, self.has_written = self.table.snapshot(), False

    def execute(self, sql, refusals, allowed):
        text = f"{self.label}, {self.level}: {sql}"
        return self.run.expect(text, lambda: self.connection.get(sql=sql, transaction=self.name), refusals, allowed)

    def advance(self, random):
        events = self.table.since(self.start)
        if events & {"columns", "renamed"} or (self.has_written and random.random() < 0.7):
            self.commit(events)
            return False
        sql, effect = draws.statement(random, self.view, random.choice(self.run.plan.statements))
        if "duplicate_key" in effect.refusals and events:
            return True
        if self.execute(sql, effect.refusals, {"conflict", "duplicate_key"} if events else ()):
            return False
        self.view.apply(effect)
        self.has_written |= bool(effect.removed or effect.added)
        return self.has_written

    def commit(self, events):
        removed = [row for row in self.start.rows if not any(row is each for each in self.view.rows)]
        added = [row for row in self.view.rows if not any(row is each for each in self.start.rows)]
        if not (removed or added):
            return
        if events & {"columns", "renamed"}:
            effect = Effect(refusals={"conflict"})
            if self.table.name == self.start.name and self.table.columns == self.start.columns:
                return  # The manual doesn't specify the outcome after a change that was undone.
        else:
            effect = self.table.change(removed, added)
            if set(map(self.table.identity, removed)) & self.table.touched_since(self.start):
                effect.refusals.add("conflict")
        allowed = {"conflict"} if events or self.table.retains else set()
        if "rows" in events:
            allowed.add("duplicate_key")
        self.run.counts["commit"] += 1
        self.table.apply(Effect() if self.execute("commit", effect.refusals, allowed) else effect)

    def close(self):
        self.connection.get(sql="rollback", transaction=self.name)


class Pin(Client):
    def open(self, random):
        self.index = self.connection.act("pin", seconds=600)["index"]

    def advance(self, random):
        self.run.history.append(f"{self.label}: read")
        self.run.compare("pin", self.start, self.run.connect(random).get(table=self.start.name, as_of=self.index))
        return random.random() < 0.5

    def close(self):
        self.connection.act("unpin", index=self.index)


class Feed(Client):
    """Maintains a copy of the matching rows, either on an open subscription or by resuming later."""

    def open(self, random):
        table = self.start
        by = random.sample([*KEY, "a"] if table.keeps_changes or not table.keyed else KEY, 2)
        self.matches = lambda row: all((row[each] or 0) >= 1 for each in by)
        where = " and ".join(f"{table.names([each])} >= 1" for each in by)
        self.ticket = {"changes": table.name, "after": table.index, "where": where}
        self.copy = self.connection.get(table=table.name, where=where)
        self.reader = self.connection.open(LIFETIME, **self.ticket) if random.random() < 0.5 else None

    def apply(self, change):
        row = {each.name: change[each.name] for each in self.start.columns.values()}
        operation, key = change["_operation"], [self.start.names([each]) for each in KEY]
        if operation == "truncate":
            self.copy = []
        elif operation == "expire":
            self.copy = [each for each in self.copy if each[self.start.names("t")] != PAST]
        elif self.start.keyed:
            self.copy = [each for each in self.copy if any(each[name] != row[name] for name in key)]
        elif operation == "delete" and row in self.copy:
            self.copy.remove(row)
        if operation in ("insert", "upsert"):
            self.copy.append(row)

    def advance(self, random):
        events = self.table.since(self.start)
        if events & {"copy", "renamed"}:
            return False
        goal = next(each for each in reversed(self.run.states[self.table]) if "columns" not in each.since(self.start))
        self.run.history.append(f"{self.label}: {'follow' if self.reader else 'resume'} {self.ticket}")
        try:
            with self.connection.calling():
                self.catch_up(goal)
        except Refusal as refusal:
            if "columns" not in events or refusal.reason not in ("changes_unavailable", "out_of_range"):
                raise
        self.run.compare("feed", goal, self.copy, self.matches)
        return self.reader is not None and "columns" not in events

    def catch_up(self, goal):
        chunks = iter(self.reader or self.connection.open(**self.ticket, follow=False))
        index = 0
        # An idle subscription reports its index only every few seconds, so stop as soon as the copy is right.
        while self.reader is None or (index < goal.index and goal.difference(self.copy, self.matches)):
            if (chunk := next(chunks, None)) is None:
                return
            for change in chunk.data.to_pylist():
                if change["_index"] <= goal.index:
                    self.apply(change)
            index = json.loads(chunk.app_metadata.to_pybytes())["index"]

    def close(self):
        if self.reader is not None:
            self.reader.cancel()
