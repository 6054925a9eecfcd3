"""Executes steps on the nodes and on the model, and compares them after each step."""

import collections
import contextlib
import itertools
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from random import Random

from rig.processes import wait_until

from . import alters, clients, draws
from .calls import Connection, Refusal, Unavailable, encoded_batch, encoded_schema
from .model import KEY, PAST, Effect

numbers = itertools.count()


class Mismatch(Exception):
    def __init__(self, reason, detail):
        super().__init__(f"{reason}: {detail}")
        self.reason = reason


class Run:
    """A step returns False if it doesn't apply to the table."""

    def __init__(self, nodes, plan):
        self.nodes, self.plan = nodes, plan
        self.tables, self.clients, self.connections, self.history = {}, [], [], []
        self.states, self.counts = collections.defaultdict(list), collections.Counter()
        self.failure, self.step_count = None, 0

    def execute(self, steps):
        try:
            random = Random(self.plan.seed)
            for _ in range(2):
                self.create(random, f"w{next(numbers)}")
            for kind, seed in steps:
                self.step_count += 1
                random = Random(seed)
                (table,) = random.choices(list(self.tables.values()), [9, 1])
                if STEPS[kind](self, random, table) is not False:
                    self.counts[kind] += 1
                self.verify(random)
            for client in list(self.clients):
                self.advance(Random(self.plan.seed), client)
                self.verify(random)
        except (Mismatch, Refusal) as failure:
            self.failure = failure
        finally:
            drops = [partial(self.connect(random).act, "drop_table", table=name) for name in self.tables]
            for release in [each.close for each in self.clients] + drops:
                with contextlib.suppress(Refusal, Unavailable):
                    release()
            for connection in self.connections:
                connection.client.close()

    def connect(self, random):
        # Unlike `choice`, this consumes the same random numbers for any number of nodes.
        self.connections.append(Connection(self.nodes[int(random.random() * len(self.nodes))]))
        return self.connections[-1]

    def expect(self, text, call, refusals=(), allowed=()):
        """Makes a call that must fail if there are `refusals`, and may fail as `allowed`. Returns the reason."""
        self.history.append(text)
        try:
            call()
        except Refusal as refusal:
            if refusal.reason not in {*refusals, *allowed}:
                raise
            self.history.append(f"  refused: {refusal.reason}")
            return refusal.reason
        if refusals:
            raise Mismatch("accepted", f"expected one of {sorted(refusals)}")
        return None

    def sql(self, random, sql, refusals=(), allowed=()):
        connection = self.connect(random)
        return self.expect(f"node {connection.node.number}: {sql}", lambda: connection.get(sql=sql), refusals, allowed)

    def compare(self, what, table, rows, where=lambda row: True):
        if difference := table.difference(rows, where):
            raise Mismatch(what, f"{table.name}: {difference}")

    def verify(self, random):
        for table in self.tables.values():
            states = self.states[table]
            if not states or table.since(states[-1]):
                rows, table.index = self.connect(random).scan(table.name)
                self.compare("scan", table, rows)
                states.append(table.snapshot())

    def create(self, random, name):
        table = self.tables[name] = draws.table(random, name, self.plan.features)
        schema, connection = draws.schema(table), self.connect(random)
        columns = [(each.name, str(each.type), each.default, each.nullable) for each in table.columns.values()]
        self.history.append(f"create {name} {columns} {schema.metadata}")
        connection.act("create_table", table=name, schema=encoded_schema(schema))
        for _ in range(8):
            if not (effect := table.write("insert", draws.rows(random, table, table.columns, 1))).refusals:
                table.apply(effect)
        if table.rows:
            self.history.append(f"load {table.rows}")
            rows = encoded_batch(draws.batch(table, table.rows))
            connection.act("write_tables", writes=[{"table": name, "operation": "insert", "rows": rows}])
        self.verify(random)

    def statement(self, random, table):
        kind = random.choice(self.plan.statements)
        sql, effect = draws.statement(random, table, kind)
        self.counts[f"sql_{kind}"] += 1
        table.apply(Effect() if self.sql(random, sql, effect.refusals) else effect)

    def write_tables(self, random, _):
        writes, effects, text = [], {}, "write_tables"
        for table in self.tables.values():
            operation = random.choice(["upsert", "insert", "delete"] if table.keyed else ["upsert", "insert"])
            rows = draws.rows(random, table, draws.columns(random, table, operation))
            effects[table] = table.write(operation, rows)
            writes.append(
                {"table": table.name, "operation": operation, "rows": encoded_batch(draws.batch(table, rows))}
            )
            text += f" {operation} {table.name} {rows}"
        refusals = set().union(*(each.refusals for each in effects.values()))
        refusal = self.expect(text, lambda: self.connect(random).act("write_tables", writes=writes), refusals)
        for table, effect in effects.items():
            table.apply(Effect() if refusal else effect)

    def lookup(self, random, table):
        sample = random.choice(table.rows or [{}])
        for names in KEY, "a", "ku":
            fixed = {name: sample.get(name) or 0 for name in names}
            where = " and ".join(f"{table.names([name])} = {value}" for name, value in fixed.items())
            self.history.append(f"read {table.name} where {where}")
            rows = self.connect(random).get(table=table.name, where=where)
            self.compare("lookup", table, rows, lambda row, fixed=fixed: fixed.items() <= row.items())

    def alter(self, random, table, draw):
        if (alter := draw(random, table)) is None:
            return False
        if not self.sql(random, f"alter table {table.name} {alter.clause}", alter.refusals):
            alter.apply()
            table.record(*alter.events)
        table.record("attempt")

    def request(self, random, table, alter, by_action):
        """The description of a change, and a call that makes it on an established connection."""
        connection, sql = self.connect(random), f"alter table {table.name} {alter.clause}"
        text, schema = f"node {connection.node.number}: {sql}", connection.schema(table.name)
        if by_action:
            return f"{text} (as an action)", partial(
                connection.act, "alter_table", table=table.name, **alter.action(schema)
            )
        return text, partial(connection.get, sql=sql)

    def race(self, random, table):
        pair = [alter for draw in alters.COMMUTING if (alter := draw(random, table))][:2]
        random.shuffle(pair)
        self.history.append("the next two changes run concurrently")
        # Actions reach the leader closer together than statements, which DuckDB parses first.
        by_action = all(each.action for each in pair)
        requests = [self.request(random, table, each, by_action) for each in pair]
        with ThreadPoolExecutor(2) as pool:
            calls = [pool.submit(self.expect, *each, allowed={"conflict", "table_altered"}) for each in requests]
        for alter, call in zip(pair, calls, strict=True):
            if not call.result():
                alter.apply()
                table.record(*alter.events)
        table.record("attempt")

    def index(self, random, table):
        name = f"i{next(numbers)}"
        self.sql(random, f"create index {name} on {table.name} ({table.names('a')})")
        self.lookup(random, table)
        if random.random() < 0.5:
            self.sql(random, f"drop index {name}")
        table.record("attempt")

    def truncate(self, random, table):
        self.sql(random, f"truncate {table.name}")
        table.apply(Effect(table.rows))
        table.record("truncated")

    def swap(self, random, _):
        (first, one), (second, other) = self.tables.items()
        for old, new in (first, f"{first}_aside"), (second, first), (f"{first}_aside", second):
            self.sql(random, f"alter table {old} rename to {new}")
        self.tables = {first: other, second: one}
        for name, table in self.tables.items():
            table.name = name
            table.record("renamed")

    def expire(self, random, table):
        """Old rows are subject to retention only during this step, so no other step depends on the time of an expiry."""
        kept = [row for row in table.rows if row.get("t") != PAST]
        if len(kept) == len(table.rows) or self.counts["expire"]:
            return False
        options = f"retention = '1 second', retention_column = '{table.names('t')}'"
        self.sql(random, f"alter table {table.name} set ({options})")
        connection = self.connect(random)
        wait_until(
            lambda: len(connection.get(table=table.name)) <= len(kept), 60, f"rows expire in seed {self.plan.seed}"
        )
        self.sql(random, f"alter table {table.name} reset (retention)")
        table.rows = kept
        table.record("rows")

    def use(self, random, table, kind):
        """Opens a client of a kind, or uses one that is open."""
        existing = [each for each in self.clients if type(each) is kind]
        if random.random() < (0, 0.2, 0.6, 1)[len(existing)]:
            self.advance(random, random.choice(existing))
            return
        self.clients.append(kind(self, random, table))
        if kind in (clients.Stream, clients.Transaction):
            # The node fixes their view of the table only at the first batch or statement.
            self.advance(random, self.clients[-1])

    def advance(self, random, client):
        if not client.advance(random):
            self.clients.remove(client)
            client.close()


CLIENTS = {kind.__name__.lower(): partial(Run.use, kind=kind) for kind in clients.Client.__subclasses__()}
CHANGES = {draw.__name__: partial(Run.alter, draw=draw) for draw in alters.ALL}
CHANGES |= {step.__name__: step for step in (Run.race, Run.index, Run.truncate, Run.swap, Run.expire)}
BASICS = {step.__name__: step for step in (Run.statement, Run.write_tables, Run.lookup)}
STEPS = CLIENTS | CHANGES | BASICS
