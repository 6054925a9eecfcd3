"""Draws the tables, views, sinks and subscribers of a pipeline."""

from dataclasses import dataclass

from . import times
from .relations import Table, View
from .shapes import DAILY_BUCKETS, HOURLY_BUCKETS, SHAPES
from .windows import draw_window_views

INPUTS = ["sql", "do_put", "do_put with a common session", "http", "postgres", "postgres", "kafka"]
_SHORT_RETENTION_HOURS = 8
_LONG_RETENTION_HOURS = 30


@dataclass(frozen=True)
class Output:
    name: str
    #: A key of `parts.outputs.OUTPUTS`.
    kind: str
    relation: Table | View


class Design:
    def __init__(self, random, window_random):
        self.zone = random.choice(times.ZONES)
        self.start = times.draw_start(random, self.zone)
        self.tables = [_draw_table(random, f"t{number}") for number in range(random.randint(2, 3))]
        #: Each view follows its sources.
        self.views = []
        for number in range(random.randint(4, 6)):
            self.views.append(self._draw_view(random, number))
        self.outputs = [self._draw_output(random, f"out{number}") for number in range(random.randint(4, 5))]
        self.window_views = draw_window_views(window_random, self.tables, self.views)

    def __str__(self):
        return "\n".join([
            *(f"{each.definition()}  -- written by {each.input}" for each in self.tables),
            *(f"{each.definition()}  -- in {each.zone}" for each in self.views),
            *(each.definition() for each in self.window_views),
            *(f"{each.name}: {each.kind} of {each.relation.name}" for each in self.outputs),
        ])  # fmt: skip

    def readers(self, relation):
        """The relation, and all views that depend on it."""
        return [each for each in self.tables + self.views if relation in (*each.tables, *each.upstream_views)]

    def _of_kind(self, kinds):
        return [each for each in self.tables + self.views if each.kind in kinds]

    def _draw_view(self, random, number):
        shapes = [each for each in SHAPES if all(map(self._of_kind, each.reads))]
        (shape,) = random.choices(shapes, [each.weight for each in shapes])
        sources = [random.choice(self._of_kind(kinds)) for kinds in shape.reads]
        zone = random.choice([self.zone, self.zone, self.zone, "UTC"])
        if sources[0].kind == "buckets":
            # A bucket must contain those of its source, or punctual rows would be late for it.
            zone = sources[0].zone
            buckets = [sources[0].bucket] if sources[0].bucket in DAILY_BUCKETS else DAILY_BUCKETS[:1]
        elif any(each.retention_hours == _SHORT_RETENTION_HOURS for each in sources[0].tables):
            buckets = HOURLY_BUCKETS
        else:
            buckets = HOURLY_BUCKETS + DAILY_BUCKETS
        return View(
            f"{shape.name}{number}",
            shape,
            sources,
            zone,
            bucket=random.choice(buckets),
            constant=random.randint(2, 5),
            is_partitioned=random.random() < 0.2,
            is_full=not shape.freeze_hours and random.random() < 0.1,
            is_lagging=random.random() < 0.25,
            keeps_changes=random.random() < 0.6,
        )

    def _draw_output(self, random, name):
        growing = [each for each in self._of_kind(["table", "rows"]) if all(one.is_append_only for one in each.tables)]
        keyed = [each for each in self.tables if each.has_key] + self._of_kind(["buckets", "final", "sites"])
        candidates = {
            "appending Kafka sink": (4, growing + self._of_kind(["final"])),
            "keyed Kafka sink": (1, keyed),
            "PostgreSQL sink": (3, self.tables + self.views),
            "sink to the upstream database": (1, [each for each in self.tables if each.input != "postgres"] + self.views),
            "subscriber": (3, self.tables + self.views),
            "keyed subscriber": (1, [each for each in keyed if each in self.views]),
        }
        (kind,) = random.choices(list(candidates), [weight * bool(found) for weight, found in candidates.values()])
        return Output(name, kind, random.choice(candidates[kind][1]))


def _draw_table(random, name):
    written_by = random.choice(INPUTS)
    has_key = random.random() < 0.6
    return Table(
        name,
        written_by,
        has_key,
        # Without a key, the PostgreSQL source can delete only from an unpartitioned table, and Kafka can only append.
        is_partitioned=random.random() < 0.4 and (has_key or written_by != "postgres"),
        is_append_only=random.random() < 0.5 or (written_by == "kafka" and not has_key),
        keeps_changes=random.random() < 0.6,
        retention_hours=random.choice([None, _SHORT_RETENTION_HOURS, _SHORT_RETENTION_HOURS, _LONG_RETENTION_HOURS]),
    )
