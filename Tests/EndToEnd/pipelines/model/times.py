"""The times of a run.

The clock is always set to five minutes after the hour. Rows, buckets and periods have no boundary in the following 20
minutes, so the speed of the machine cannot affect which rows are late or expired.
"""

from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

HOUR = timedelta(hours=1)
# These include offsets and clock changes of half an hour, and clock changes at midnight.
ZONES = ["America/New_York", "Europe/Berlin", "Australia/Lord_Howe", "America/St_Johns", "America/Santiago", "America/Havana"]
_ROW_OFFSETS = [timedelta(minutes=each) for each in (0, 29, 30, 45)] + [HOUR - timedelta(microseconds=1)]


def has_clock_change(zone, start, end):
    return start.astimezone(ZoneInfo(zone)).utcoffset() != end.astimezone(ZoneInfo(zone)).utcoffset()


def draw_start(random, zone):
    """A time shortly before one of the zone's clock changes."""
    time = datetime(2060, random.choice([1, 7]), 1, 0, 5, tzinfo=UTC)
    while not has_clock_change(zone, time, time + HOUR):
        time += HOUR
    return time - random.choice([0, 0, 1, 3, 9]) * HOUR


def draw_row_time(random, now, ages):
    """A time in an hour whose age is one of `ages`."""
    return now.replace(minute=0) - random.choice(ages) * HOUR + random.choice(_ROW_OFFSETS)
