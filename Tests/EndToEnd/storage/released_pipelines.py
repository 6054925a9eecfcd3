"""What the data of 0.5.0 in `released/1befa78.tar.xz` defines, and how its `expected.json` represents rows.

No result depends on the date: rows are in the past or in 2500, and what must stay has a retention of centuries.
"""

import contextlib
import http.client
import json

import psycopg
from pyarrow import flight
from rig.client import TIMEOUT, act, connected
from rig.processes import wait_until
from rig.sql import query

HALVES = "select id, 3.5::double c, v::double / 2 h, v::double / 3 f, x::decimal(38, 9) n from e"
FIRSTS = "select id, v from e order by v desc nulls last, id limit 4"
ESCAPED = "select id from e where starts_with(tag, 'a_')"
PLAIN_VIEWS = {"halves": HALVES, "firsts": FIRSTS, "escaped": ESCAPED}
#: The views that a PostgreSQL client defined, each with a query that has its meaning in every dialect.
WIRE_VIEWS = {
    **PLAIN_VIEWS,
    "m_halves": HALVES,
    "m_firsts": FIRSTS,
    "m_ranks": "select id, rank() over (partition by u order by v desc nulls last) r from e",
    "m_escaped": ESCAPED,
    "m_full": "select id, v::double / 2 h from e order by v desc nulls last, id limit 4",
}
#: All views except for the rollups. Many are refreshed every 20 hours, so the archive has changes that they have not consumed.
VIEWS = {
    "upcoming": "select id, v from timers where due > now()",
    "overdue": "select u % 3 g, count(*) filter (t < current_date) past, count(*) filter (t > localtimestamp) ahead"
    " from e group by all",
    "above": "select id, v from e where v > (select avg(v) from e)",
    "priced": "select e.id, p.price from e asof left join prices p on e.u = p.u and e.t >= p.t",
    "near": "select e.id, p.t, p.price from e join prices p on e.u = p.u and e.t between p.t and p.t + interval 30 minute",
    "matched": "select e.id, p.u from e left join people p on lower(e.tag) = lower(p.tag)",
    "mapped": "select e.id, e.v, p.tag from e join people p on e.v % 50 = p.u",
    "moving": "select id, lag(v) over w earlier, sum(v) over (w rows between 2 preceding and 1 following) s"
    " from e window w as (partition by u order by t, id)",
    "running": "select id, sum(v) over w s, rank() over w r from e window w as (partition by u order by t desc nulls first)",
    "spread": "select u, round(stddev(x), 5) sd, round(corr(x, v), 5) c, round(sum(x), 5) s, min(v) lo, max(tag) hi,"
    " arg_max(tag, id) newest from e group by u",
    "sketch": "select u % 2 g, approx_count_distinct(v) d from e group by all",
    "top": "select u, id, v, row_number() over (partition by u order by v desc nulls last, id) r from e qualify r <= 3",
    "best": "select id, v from e order by v desc nulls last, id limit 5",
    "sums": "select u, count(*) n, sum(v) s from e group by u",
    "diamond": "select u, n, lo from sums join spread using (u)",
    "keyed_full": "select tag, count(*) n from people group by tag",
    "tailed": "select v % 5 g, count(*) n, sum(v) s from log group by all",
    "closed_tail": "select v % 5 g, count(*) n from trimmed group by all",
    "sizes": "select body[1] c, sum(length(body)) n from large group by all",
    "events": "select x_event, count(*) n, sum((body ->> 'n')::int) s from hooks group by all",
    "followed": "select k % 3 g, sum(total) s from renamed r(k, total) group by all",
    **WIRE_VIEWS,
}
TABLES = ["e", "prices", "people", "log", "trimmed", "renamed", "orders", "parts", "checked", "clicks", "imported"]
ROLLUPS = ["daily", "yearly"]
#: The queries whose results are under `state` in `expected.json`.
STATE = {
    **{name: f"from {name}" for name in (*TABLES, *ROLLUPS)},
    "timers": "select id, epoch_us(due) due, v from timers",
    "large": "select id, md5(body) body from large",
    "hooks": "select epoch_us(received_at) t, x_event, body from hooks",
    "sinks": 'select sink, "table", position from marble.sinks',
    "derived keys": "select view, key from marble.materialized_views"
    " where view in ('sums', 'spread', 'top', 'best', 'keyed_full', 'followed', 'daily')",
}
#: The table of each hold. `app` belongs to a PostgreSQL sink, whose database is in `sink.sql`.
HOLDS = {"app": "orders", "totals": "sums", "shards": "parts"}
WEBHOOK = "hooks?format=raw&headers=x-event&idempotency_header=x-delivery"
#: The target, body and headers of the HTTP requests that had an idempotency key.
UPLOADS = [
    ("clicks?add_columns=true&timezone=UTC", '{"id": 1, "page": {"path": "/é"}, "note": null}', {"Idempotency-Key": "first"}),
    (WEBHOOK, '{"n": 4}', {"X-Event": "push", "X-Delivery": "d-1"}),
    ("clicks?format=csv", "id,agent\n2,a\n3,b\n", {"Idempotency-Key": "after the snapshot"}),
]
IMPORTED_FILE = "id,name\n1,a\n2,b\n"


def when_available(call):
    """A node serves clients before all shards have leaders, so this waits for them."""

    def answer():
        with contextlib.suppress(flight.FlightUnavailableError):
            return [call()]

    return wait_until(answer, 60, "the shards are available")[0]


def records(node, statement):
    return when_available(lambda: query(node, statement)).to_pylist()


def as_text(statement):
    return f"select columns(*)::varchar from ({statement})"


def lines(tuples):
    return sorted(json.dumps(list(values)) for values in tuples)


def rows(node, statement):
    return lines(row.values() for row in records(node, as_text(statement)))


def wire_session(node):
    return psycopg.connect(f"postgresql://marble@{node.endpoint}/marble", autocommit=True)


def post(node, target, body, headers):
    """Returns the status, and whether the node took the request for a duplicate."""
    with contextlib.closing(http.client.HTTPConnection(node.endpoint, timeout=60)) as connection:
        connection.request("POST", f"/api/tables/{target}", body.encode(), headers)
        response = connection.getresponse()
        return response.status, json.load(response).get("duplicate")


def undelivered(node, sink):
    """The changes that a hold retains. A stream ends with an error at each change of the columns."""

    def changes_after(index):
        ticket = {"changes": HOLDS[sink], "sink": sink, "follow": False, "after": index}
        changes = []
        with connected(node) as client:
            for chunk in client.do_get(flight.Ticket(json.dumps(ticket)), TIMEOUT):
                changes += chunk.data.to_pylist() if chunk.data else []
                note = json.loads(chunk.app_metadata.to_pybytes()) if chunk.app_metadata else {}
                if "columns_changed" in note:
                    return changes + changes_after(note["columns_changed"])
        return changes

    return when_available(lambda: changes_after(act(node, "hold_changes", {"name": sink})["delivered"]))


def applied(changes, copy=()):
    """A copy after the changes, by its first column, which is the key of each held table."""
    copy = dict(copy)
    for change in changes:
        values = [str(value) for name, value in change.items() if not name.startswith("_")]
        if change.get("_operation") in ("delete", "expire"):
            del copy[values[0]]
        else:
            copy[values[0]] = values
    return copy
