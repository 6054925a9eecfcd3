"""What the clients were told about their writes to the table `uploads`."""

import contextlib
import itertools

from .client import Outcome


class Ledger:
    def __init__(self):
        self.numbers = itertools.count(1)
        #: By the number of a batch, how many of its rows the table may have.
        self.allowed = {}

    def begin(self, row_count):
        """The number of a new batch, which may be written completely or not at all."""
        batch = next(self.numbers)
        self.allowed[batch] = {0, row_count}
        return batch

    def acknowledge(self, batch):
        self.allowed[batch].discard(0)

    def rule_out(self, batch):
        self.allowed[batch] = {0}

    @contextlib.contextmanager
    def write(self, client, row_count):
        """Yields the number of a batch that the block writes atomically."""
        batch = self.begin(row_count)
        try:
            yield batch
        except Exception as error:
            if client.outcome_of(error) not in (Outcome.UNKNOWN, Outcome.FAULT):
                self.rule_out(batch)
            raise
        self.acknowledge(batch)

    def check(self, client):
        stored = dict(client.postgres().execute("select batch, count(*) from uploads group by batch").fetchall())
        for batch in stored.keys() | self.allowed.keys():
            count, allowed = stored.get(batch, 0), self.allowed.get(batch)
            assert count in allowed, f"node {client.node.number} has {count} rows of batch {batch} instead of {allowed}"
