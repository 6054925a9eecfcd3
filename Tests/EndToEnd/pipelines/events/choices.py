"""Choices that several events share."""

from ..model.relations import BAD_AMOUNT
from ..model.times import HOUR


def pick(random, candidates):
    """One of the candidates, or None if there are none."""
    candidates = list(candidates)
    return random.choice(candidates) if candidates else None


def pick_row(random, table, now, ages):
    """A valid row that may be changed, from an hour whose age is one of `ages`."""
    rows = [] if table.is_append_only else [row for row in table.live_rows(now) if row["amount"] != BAD_AMOUNT]
    return pick(random, (row for row in rows if -((row["taken"] - now.replace(minute=0)) // HOUR) in ages))
