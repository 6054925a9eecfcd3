"""Reads a materialized view, and writes a model, with Django. The file `snippet` has the settings."""

import io
import runpy
import zoneinfo
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal

import django
from django.conf import settings
from django.core.management import call_command
from django.db import connection, models, transaction
from django.db.models import Avg, Count, F, Max, Q, Sum, Window, functions
from django.db.models.fields.json import KT
from steps import step

settings.configure(DATABASES=runpy.run_path("snippet")["DATABASES"], TIME_ZONE="UTC")
django.setup()


class Revenue(models.Model):
    pk = models.CompositePrimaryKey("hour", "city")
    hour = models.DateTimeField()
    city = models.TextField()
    orders = models.BigIntegerField()
    total = models.DecimalField(max_digits=20, decimal_places=2)

    class Meta:
        app_label, db_table, managed = "shop", "revenue", False


class Event(models.Model):
    id = models.BigAutoField(primary_key=True)
    name = models.CharField(max_length=20, unique=True)
    at = models.DateTimeField()
    price = models.DecimalField(max_digits=8, decimal_places=2, null=True)
    took = models.DurationField(null=True)
    body = models.JSONField(null=True)
    parent = models.ForeignKey("self", models.DO_NOTHING, null=True, db_constraint=False)

    class Meta:
        app_label, db_table = "shop", "events"


def inspect(*names):
    output = io.StringIO()
    call_command("inspectdb", *names, include_views=True, stdout=output)
    assert "Unable to inspect" not in output.getvalue(), output.getvalue()
    return [line for line in output.getvalue().splitlines() if not line.startswith("#")]


def grouped(key, **aggregates):
    return list(recent.values(key=key).annotate(**aggregates or {"sum": Sum("total")}).order_by("key"))


def create_table():
    with connection.schema_editor() as editor:
        editor.create_model(Event)


def create_events():
    bodies = [{"n": 9, "tags": ["a", "b"]}, {"n": 10, "user": {"name": "Zoë"}}, {"n": 100, "user": None}, [1, 2], None]
    events = [Event(name=f"e{n}", at=START + timedelta(days=n), body=body) for n, body in enumerate(bodies)]
    return [each.id for each in Event.objects.bulk_create(events)]


def upsert():
    events = [Event(name=name, at=START, price=Decimal("1.25")) for name in ("e0", "new")]
    Event.objects.bulk_create(events, update_conflicts=True, unique_fields=["name"], update_fields=["price"])


def change():
    with transaction.atomic():
        event = Event.objects.get(name="e1")
        event.body["visited"], event.took = True, timedelta(minutes=90)
        event.save()
        Event.objects.filter(price__isnull=False).update(price=F("price") / 2)
        events = list(Event.objects.filter(name__in=["e2", "e3"]))
        for each in events:
            each.took = timedelta(days=1, microseconds=each.id)
        return Event.objects.bulk_update(events, ["took"]), Event.objects.filter(name="e4").delete()


def names(*conditions, **lookups):
    return list(Event.objects.filter(*conditions, **lookups).order_by("name").values_list("name", flat=True))


START = datetime(2025, 12, 28, 6, 30, tzinfo=UTC)
OSLO = zoneinfo.ZoneInfo("Europe/Oslo")
recent = Revenue.objects.filter(hour__gte=START, hour__lt=START + timedelta(days=100))

step("relations", lambda: sorted((each.name, each.type) for each in connection.introspection.get_table_list(connection.cursor())))
step("inspectdb", inspect)
step("rows", lambda: list(recent.order_by("hour", "city").values()[3:8]))
step("iterator", lambda: sum(each.total for each in recent.iterator(chunk_size=100)))
step("cities", grouped, F("city"), n=Count("*"), mean=Avg("orders"), last=Max("hour"), large=Count("hour", filter=Q(total__gt=5)))
for kind in "day", "week", "month", "quarter", "year":
    step(f"truncated to {kind}", grouped, functions.Trunc("hour", kind, tzinfo=OSLO))
for field in "year", "iso_year", "quarter", "month", "week", "week_day", "iso_week_day", "hour":
    step(f"extracted {field}", grouped, F(f"hour__{field}"))
step("dates", grouped, functions.TruncDate("hour", tzinfo=OSLO))
step("integer division", grouped, F("orders") / 2)
step("rounded", grouped, F("city"), price=functions.Round(Sum("total") / Sum("orders"), 2))
step("ranks", lambda: list(recent.annotate(rank=Window(functions.Rank(), order_by="-total")).filter(rank__lte=3).order_by("hour").values()))
for lookup, value in {
    "hour__date": date(2026, 1, 5),
    "hour__year": 2026,
    "hour__lt": functions.Now() - timedelta(days=1),
    "city__icontains": "%_",
    "city__iexact": "oslo",
    "city__regex": "^(Os|St)",
    "city__in": ["Oslo", "St. John's"],
}.items():
    step(lookup, recent.filter(**{lookup: value}).aggregate, Sum("total"))

step("create table", create_table)
step("inspectdb of the table", inspect, "events")
step("bulk_create", create_events)
step("upsert", upsert)
step("change", change)
step("get_or_create", lambda: Event.objects.get_or_create(name="last", defaults={"at": START, "body": {"n": 1.5}})[1])
step("events", lambda: list(Event.objects.order_by("name").values("name", "at", "price", "took", "body")))
for lookup, value in {
    "body": [1, 2],
    "body__n": 10,
    "body__n__gt": 9,
    "body__n__in": [9, 100],
    "body__user": None,
    "body__user__isnull": True,
    "body__user__name": "Zoë",
    "body__user__name__istartswith": "z",
    "body__tags__0": "a",
    "body__contains": {"tags": ["b"]},
    "body__contained_by": [1, 2, 3],
    "body__has_key": "user",
    "body__has_keys": ["n", "tags"],
    "body__has_any_keys": ["visited", "tags"],
}.items():
    step(lookup, names, **{lookup: value})
step("ordered by a key", lambda: list(Event.objects.order_by("body__n", "name").values_list("body__n", KT("body__user__name"))))
