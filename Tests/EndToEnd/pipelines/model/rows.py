"""Rows as dictionaries: their comparison as multisets, and their text in SQL and JSON."""

import json
from collections import Counter
from datetime import UTC, datetime

_TIME_COLUMNS = ("taken", "start", "ended")


def in_utc(row):
    """Python compares local times incorrectly in the hour that a clock change repeats."""
    return {name: value.astimezone(UTC) if isinstance(value, datetime) else value for name, value in row.items()}


def subtract(rows, others):
    def count(some):
        return Counter(tuple(sorted(each.items())) for each in some)

    return [dict(each) for each in (count(rows) - count(others)).elements()]


def difference(found, expected, optional=()):
    """Describes how the rows differ; empty if they are equal, apart from additional rows that are in `optional`."""
    parts = {"lacks": subtract(expected, found), "has in excess": subtract(found, [*expected, *optional])}
    return "; ".join(f"{verb} {len(rows)} rows, such as {to_json(rows[:3])}" for verb, rows in parts.items() if rows)


def to_json(value):
    return json.dumps(value, default=datetime.isoformat)


def from_json(text):
    row = json.loads(text)
    return in_utc(row | {name: datetime.fromisoformat(row[name]) for name in _TIME_COLUMNS if name in row})


def literal(value):
    return "null" if value is None else str(value) if isinstance(value, int) else f"'{value}'"
