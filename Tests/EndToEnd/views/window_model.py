"""Seeded commits to two streams and a table, and the final results that they must give."""

import random
from collections import Counter
from datetime import UTC, datetime

from view_session import Session

#: All times are seconds since 1970.
START, DELAY, GAP = 1_700_000_000, 5, 10
TUMBLE = "tumble(t, taken, interval '20' second)"
HOP = "table(hop(table t, descriptor(taken), interval '10' second, interval '30' second))"
SESSION = f"session(t partition by k, taken, interval '{GAP}' second)"
SUMS = "count(*) as c, sum(n) as total"
OTHERS = "min(n) as low, max(n) as high, median(n) as middle"

#: By name: the streams, and a query whose first column is the time at which its row closes.
QUERIES = {
    "sums": ("t", f"select window_end, window_start, k, {SUMS} from {TUMBLE} group by all"),
    "extremes": ("t", f"select window_end, k, min(n), max(n), arg_max(id, n * 10000 + id) from {TUMBLE} where n <> 3 group by all"),
    "medians": ("t", f"select window_end, {OTHERS} from {TUMBLE} group by all"),
    "distinct_values": ("t", f"select window_end, count(distinct n), count(*) from {TUMBLE} group by all"),
    "hops": ("t", f"select window_end, window_start, k, {SUMS} from {HOP} group by all"),
    "hop_medians": ("t", f"select window_end, window_start, k, {OTHERS} from {HOP} group by all"),
    "buckets": ("t", f"select date_trunc('minute', taken) + interval 1 minute as e, {SUMS} from t group by date_trunc('minute', taken)"),
    "top_rows": ("t", f"select window_end, id, n from {TUMBLE} qualify row_number() over (partition by window_end order by n desc, id) <= 2"),
    "top_groups": ("t", f"from (select window_end, window_start, k, {SUMS} from {HOP} group by all) "
                        "qualify rank() over (partition by window_start, window_end order by total desc) = 1"),
    "joined": ("t", f"select window_end, label, {SUMS}, max(n) from {TUMBLE} join d using (k) group by all"),
    "joined_first": ("t", f"select window_end, label, {SUMS} from tumble((from t left join d using (k)), taken, interval 20 second) group by all"),
    "joined_last": ("t", f"select window_end, label, c from (select window_end, k, {SUMS} from {TUMBLE} group by all) left join d using (k)"),
    "first_rows": ("t", "select window_end, count(*) from tumble((select distinct on (n) * from t order by n, id desc), taken, interval 20 second) group by 1"),
    "peaks": ("t", f"with p as (select window_start, window_end, max(n) as top from {TUMBLE} group by all) "
                   "select window_end, id from t join p on n = top and taken between window_start and window_end - interval 1 microsecond"),
    "united": ("tu", f"select window_end, {SUMS} from tumble((select taken, n from t union all select taken, n from u), taken, interval 20 second) group by 1"),
    "paired": ("tu", f"select a.window_end, a.k, a.c, b.c as other from (select window_start, window_end, k, {SUMS} from {TUMBLE} group by all) a "
                     "left join (select window_start, k, count(*) as c from tumble(u, taken, interval 20 second) group by all) b using (window_start, k)"),
}
SESSIONS = {
    "visits": f"select window_end, window_start, k, {SUMS} from {SESSION} group by all",
    "visit_medians": f"select window_end, window_start, k, {SUMS}, median(n) from {SESSION} group by all",
}


def moment(seconds):
    return datetime.fromtimestamp(seconds, UTC)


class SessionModel:
    """Applies the documented rule for late rows, commit by commit."""

    def __init__(self):
        self.open, self.ends, self.results = {}, {}, []

    def sessions(self):
        found = []
        for key, time, n in sorted(self.open.values(), key=lambda row: (row[0] or -1, row[1])):
            if not found or found[-1][0] != key or time > found[-1][2]:
                found.append([key, time, time, []])
            found[-1][2] = time + GAP
            found[-1][3].append(n)
        return found

    def commit(self, old, new, before, after):
        """`old` and `new` have the changed rows by ID, and the watermarks are those around the commit."""
        sessions = self.sessions()
        removed = {(key, time) for key, time, _ in old.values()}

        def counts(key, time):
            within = any(own == key and start <= time <= end for own, start, end, _ in sessions)
            return time >= before or within or (key, time) not in removed and time + GAP >= before and time > self.ends.get(key, 0)

        accepted = {number: row for number, row in new.items() if counts(*row[:2])}
        self.open = {number: row for number, row in self.open.items() if number not in old} | accepted
        for key, start, end, values in self.sessions():
            if end < after:
                self.ends[key] = max(end, self.ends.get(key, 0))
                self.open = {number: row for number, row in self.open.items() if row[0] != key or not start <= row[1] < end}
                middle = (sorted(values)[len(values) // 2] + sorted(values)[(len(values) - 1) // 2]) / 2
                self.results.append((moment(end), moment(start), key, len(values), sum(values), middle))


class Workload:
    """A window's result is that of its query right after the commit that closes it."""

    def __init__(self, db: Session, seed: int, clauses: str = "", key: str = "primary key") -> None:
        self.db, self.random = db, random.Random(seed)
        self.rows, self.highest = {"t": {}, "u": {}}, {"t": 0, "u": 0}
        self.clock, self.count = START, 0
        self.expected = {name: Counter() for name in QUERIES}
        self.sessions = SessionModel()
        for table in "tu":
            db.run(f"create table {table} (id int {key}, taken timestamptz, k int, n int, watermark for taken as taken - interval '{DELAY}' second) {clauses}")
        db.run("create table d (k int primary key, label text)", "insert into d values (1, 'a'), (2, 'b')")

    def watermark(self, streams):
        return min(self.highest[each] for each in streams) - DELAY

    def draw_time(self):
        return self.clock - self.random.choice([0, 0, 1, 2, 4, 4, 7, 12, 25, 60])

    def step(self):
        draw = self.random
        self.clock += draw.choice([0, 1, 3, 3, 8, 30])
        table, kind = draw.choice("tttu"), draw.choice(["insert"] * 5 + ["update", "move", "delete", "label"])
        rows, before = self.rows[table], {streams: self.watermark(streams) for streams in ("t", "tu")}
        recent = draw.sample(list(rows)[-12:], min(len(rows), 2))
        old, new = {number: rows[number] for number in recent}, {}
        chosen = f"id in ({', '.join(map(str, recent or [0]))})"
        if kind == "insert":
            old = {}
            for _ in range(draw.randint(1, 5)):
                self.count += 1
                new[self.count] = (draw.choice([1, 1, 2, 3, None]), self.draw_time(), draw.randrange(9))
            values = (f"({number}, to_timestamp({time}), {key or 'null'}, {n})" for number, (key, time, n) in new.items())
            self.db.run(f"insert into {table} values {', '.join(values)}")
        elif kind == "update":
            new = {number: (key, time, n + 1) for number, (key, time, n) in old.items()}
            self.db.run(f"update {table} set n = n + 1 where {chosen}")
        elif kind == "move":
            time = self.draw_time()
            new = {number: (key, time, n + 1) for number, (key, _, n) in old.items()}
            self.db.run(f"update {table} set taken = to_timestamp({time}), n = n + 1 where {chosen}")
        elif kind == "delete":
            self.db.run(f"delete from {table} where {chosen}")
        else:
            old = {}
            self.db.run(f"insert or replace into d values ({draw.randint(1, 3)}, '{draw.choice('abc')}')")
        self.rows[table] = {number: row for number, row in rows.items() if number not in old} | new
        self.highest[table] = max([self.highest[table], *(time for _, time, _ in new.values())])
        if table == "t":
            self.sessions.commit(old, new, before["t"], self.watermark("t"))
        for name, (streams, query) in QUERIES.items():
            if before[streams] // 10 < self.watermark(streams) // 10:
                closing = (row for row in self.db.sql(query) if before[streams] < row[0].timestamp() <= self.watermark(streams))
                self.expected[name].update(closing)

    def results(self, name):
        if name in QUERIES:
            return self.expected[name]
        return Counter(row if name == "visit_medians" else row[:-1] for row in self.sessions.results)
