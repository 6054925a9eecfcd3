"""Queries for materialized views, listed and generated, and random writes to their tables. Few values make rows collide."""

COLUMNS = "k int, v int, s varchar, f double, d decimal(9, 2), t timestamp"
TABLES = ("a", "b", "c")
SIGNS = ("<", "<=", ">=", ">")
WINDOW_KINDS = ("tumble", "hop", "session")


def definitions(is_partitioned=False, options=""):
    """`c` has no key, and gets identical rows."""
    for name in TABLES:
        layout = f"partitioned by ({'*' if name == 'c' else 'id'})" if is_partitioned and name != "b" else ""
        yield f"create table {name} (id int {'primary key' * (name != 'c')}, {COLUMNS}) {layout} {options}"


def value(random, column):
    number = random.randrange(6)
    # Sums of these floats are exact in any order.
    return "null" if random.random() < 0.12 else {
        "k": f"{number}",
        "v": f"{random.randrange(-4, 9)}",
        "s": ["''", "'x'", "'X'", "'y'", "'it''s'", "'é'"][number],
        "f": f"'{['0.0', '-0.0', '0.5', '-1.25', '2', '8'][number]}'::double",
        "d": f"{number * 37 / 100}",
        "t": f"timestamp '2024-01-01 00:0{number}:{random.choice(['00', '59'])}'",
    }[column]  # fmt: skip


def insertion(random, table, count):
    rows = [f"({key}, {', '.join(value(random, each) for each in 'kvsfdt')})" for key in random.sample(range(16), count)]
    if table == "c":
        return f"insert into c values {', '.join(rows + rows[:1])}"
    return f"insert or replace into {table} values {', '.join(rows)}"


def write(random):
    table, column = random.choice(TABLES), random.choice("kkvvsfdt")
    condition = random.choice([f"id % 6 = {random.randrange(6)}", f"k is not distinct from {value(random, 'k')}"])
    return random.choice([
        insertion(random, table, random.randint(1, 3)),
        f"update {table} set {column} = {value(random, column)} where {condition}",
        f"delete from {table} where {condition}",
    ])  # fmt: skip


def rounds(random, count):
    """Lists of writes. One only inserts, and one leaves all tables empty."""
    yield [insertion(random, "c", 4), "insert into a select id + 20, * exclude id from a where id < 5"]
    for _ in range(count):
        yield [write(random) for _ in range(random.choice([1, 5, 9]))]
    yield [f"delete from {each} where id >= 0" for each in TABLES]
    yield [insertion(random, each, 8) for each in TABLES]


def two_rounds(random):
    """One round only inserts, and the other also removes and overwrites rows of every table."""
    yield next(rounds(random, 0))
    removals = [f"delete from {each} where id % 3 = {random.randrange(3)}" for each in TABLES]
    yield [*removals, *(insertion(random, each, 3) for each in TABLES), *(write(random) for _ in range(3))]


def generated(random, depth, views=()):
    """A deterministic query with the integer columns `k` and `v`. It prefers `views`, which have those columns, to tables."""
    if depth == 0 and views and random.random() < 0.7:
        return f"select k, v from {random.choice(views)}"
    if depth == 0:
        return f"select {random.choice(['k', 'k', 'id'])} as k, v from {random.choice(TABLES)}"
    pick = random.choice
    x, y = f"({generated(random, depth - 1, views)})", f"({generated(random, random.randrange(depth), views)})"
    on = pick(["x.k = y.k", "x.k = y.v", "x.k = y.k and x.v < y.v", "x.k + 1 = y.k", "x.k is not distinct from y.k"])
    call = pick(["count(*)", "count(y.v)", "sum(y.v)", "min(y.v)", "max(y.v)", "count(distinct y.v)", "bit_xor(y.v)"])
    sign, keyed = pick(SIGNS), pick(["x.k = y.k and", "x.k = y.k and", "x.k % 2 = y.k and", ""])
    return pick([
        f"select v as k, (k + v) % 7 as v from {x} where k is distinct from 2",
        f"select distinct k, v % 3 as v from {x}",
        f"{x} {pick(['union', 'except', 'intersect'])} {pick(['', 'all'])} {y}",
        f"select k, {call}::int as v from {x} y group by {pick(['k', 'rollup (k)', 'k having count(*) > 1'])}",
        f"select count(k)::int as k, {call}::int as v from {x} y",
        *(f"select x.k, y.v from {x} x {kind} join {y} y on {on}" for kind in ("", "", "left", "right", "full")),
        f"select * from {x} x {pick(['semi', 'anti'])} join {y} y on {on}",
        f"select * from {x} x where {pick(['', 'not'])} exists (from {y} y where {on})",
        f"select * from {x} where k {pick(['in', 'not in', '> all'])} (select v from {y})",
        f"select k, (select {call}::int from {y} y where {on}) as v from {x} x",
        f"select k, ({call} over (partition by k order by v))::int as v from {x} y",
        f"from {x} qualify {pick(['row_number', 'rank', 'dense_rank'])}() over (partition by k order by v desc) <= 2",
        f"from {x} order by v, k limit 4 offset {random.randrange(2)}",
        f"with w as {x} select y.k, x.v from w x join w y on {on}",
        f"from {x} x where v {sign} (select {call} from {y} y {pick(['', f'where {on}'])}) {pick(['', 'or k = 1'])}",
        f"from {x} where date '2000-01-01' + to_years(v % 5 * 200) {sign} {pick(['now()', 'current_date'])}",
        *(f"select k, ({window(random, 'v', ['1', '3'])} % 11)::int as v from {x}" for _ in range(3)),
        f"select x.k, x.v - y.v as v from {x} x asof {pick(['', 'left'])} join {y} y on {keyed} x.v {sign} y.v",
        f"select x.k, y.v from {x} x {pick(['', 'left', 'full'])} join {y} y on {keyed} y.v between x.v - 1 and x.v + 1",
        f"select k, len(list(v))::int + approx_count_distinct(v)::int as v from {x} group by k",
    ])  # fmt: skip


def window(random, column, distances):
    """An integer window function of `k` and `v`, in the order of a column. Its tied rows are equal in all three, or are peers."""
    pick = random.choice
    partition = pick(["partition by k", "partition by k", "partition by k % 2", ""])
    peers = f"{partition} order by {column} {pick(['', '', 'desc'])} {pick(['', '', 'nulls first'])}"
    rows = f"{peers}, v {pick(['', 'desc'])}, k"
    call = pick(["count(*)", "count(v)", "sum(v)", "min(v)", "max(v)", "sum(v) filter (v > 0)"])
    value = f"{pick(['first_value', 'last_value'])}(v {pick(['', 'ignore nulls'])})"

    def frame(near, far):
        ends = [f"{far} preceding", f"{near} preceding", "current row", f"{near} following", f"{far} following"]
        return "between " + " and ".join(ends[each] for each in sorted(random.sample(range(5), 2)))

    return pick([
        f"{pick(['lag', 'lead'])}(v{pick(['', ', 3', ', 2, k', ', -1'])}) over ({rows})",
        f"{pick([call, call, 'rank()', 'dense_rank()'])} over ({peers})",
        f"{pick([call, value, 'row_number()'])} over ({rows} rows unbounded preceding)",
        f"{pick([call, value])} over ({rows} rows {frame(1, 4)})",
        f"{call} over ({peers} range {frame(*distances)} {pick(['', '', 'exclude current row', 'exclude ties'])})",
        f"{call} over ({peers} groups {frame(1, 2)} {pick(['', '', 'exclude group'])})",
    ])  # fmt: skip


def sessions(source, gap, frame=""):
    """The usual spelling of session windows."""
    starts = f"select *, case when t - lag(t) over (partition by k order by t) <= {gap} then 0 else 1 end as is_new from {source}"
    numbered = f"select *, sum(is_new) over (partition by k order by t {frame}) as number from ({starts})"
    return f"select k, min(t) as t, max(t) as ended, sum(v)::int as v, count(*) as n from ({numbered}) group by k, number"


def over_series(random):
    """A query of each construct over the tables `p` and `q`, and two that combine constructs. All keep `k`, `v` and `t`."""
    pick = random.choice

    def constructs(x, y):
        span, sign = f"interval {pick(['40 minute', '3 hour', '24 hour', '1 day'])}", pick(SIGNS)
        keyed, own = pick(["x.k = y.k and", "x.k is not distinct from y.k and", ""]), pick(["", "where y.k = x.k"])
        threshold = f"x.t {sign} (select {pick(['max(t) -', 'min(t) +'])} {span} from {y} y {own})"
        near = pick([
            f"y.t between x.t - {span} and x.t - {span} + interval 20 minute",
            f"y.t + {span} >= x.t and y.t + {span} < x.t + interval 40 minute",
            "y.t >= x.t and y.t - x.t < interval 40 minute",
        ])  # fmt: skip
        bucket = pick([
            f"time_bucket({span}, x.t, {pick(['interval 50 minute', repr('Europe/London')])})",
            f"date_trunc('{pick(['hour', 'day'])}', x.t) + {span}",
            "x.t::date::timestamptz",
            "to_timestamp(floor(epoch(x.t) / 7200) * 7200)",
        ])  # fmt: skip
        return [
            f"select k, v, t from {x} x where {threshold} {pick(['', '', 'or v = 1'])}",
            f"select k, v, t from {x} x where v {sign} (select sum(v) % 7 from {y} y {own})",
            *(f"select k, ({window(random, 't', ['interval 20 minute', span])})::int as v, t from {x}" for _ in range(4)),
            sessions(f"(from {x} where t is not null)", "interval 1 hour"),
            f"select x.k, x.v, y.t from {x} x asof {pick(['', 'left'])} join {y} y on {keyed} x.t {sign} y.t",
            f"select x.k, y.v, x.t from {x} x asof join (select k, t, sum(v)::int as v from {y} group by all) y using (k, t)",
            f"select x.k, y.v, x.t from {x} x {pick(['', 'left', 'full'])} join {y} y on {keyed} {near}",
            f"select x.k, y.v, x.t from {x} x left join {y} y on {keyed} x.t = y.t",
            f"select k, {pick(['max', 'median'])}(v)::int as v, {bucket} as t from {x} x group by 1, 3",
        ]

    simple = constructs(pick("pq"), pick("pq"))
    return simple + [pick(constructs(f"({pick(simple)})", pick(["p", f"({pick(simple)})"]))) for _ in range(2)]


def window_call(random, source, unit, kind):
    """`TUMBLE`, `HOP` or `SESSION` over the columns `k` and `t`, in any spelling. The intervals are multiples of `unit` seconds."""
    pick = random.choice
    length = pick([1, 2, 3, 7]) * unit
    offset = pick([[], [], [unit // 2], [-unit]])
    lengths = {"tumble": [length, *offset], "hop": [length, length * pick([1, 2, 5]), *offset], "session": [length]}[kind]
    intervals = ", ".join(pick([f"interval '{each}' second", f"interval '{each} seconds'"]) for each in lengths)
    partition = pick(["partition by k", "partition by k", "partition by (k, v)", ""]) * (kind == "session")
    if source.isidentifier() and random.random() < 0.3:
        return f"table({kind}(table {source} {partition}, descriptor(t), {intervals}))"
    return f"{kind}({source} {partition}, t, {intervals})"


def windowed(random, sources, unit, kind, depth=0):
    """A query of windows that keeps `k`, `v` and `t`. Its values stay so small that a sketch of them is exact; see `exact`."""
    pick = random.choice
    x, y = pick(sources), pick(sources)
    source = pick([
        x,
        x,
        f"(select k, v, t from {x} where v is distinct from 2)",
        f"(select k, v, t from {x} union all select v, k, t from {y})",
        f"(select x.k, y.v, x.t from {x} x left join {y} y on x.id = y.id + 1)",
    ])  # fmt: skip
    if depth:
        source = f"({windowed(random, sources, unit, pick(WINDOW_KINDS), depth - 1)})"
    call = window_call(random, source, unit, kind)
    # These fractions are exact in binary, so both functions compute the same rank.
    percentile = f"approx_quantile(v, {pick([0, 0.25, 0.5, 0.875, 1])}) {pick(['', '', 'filter (k > 0)'])}"
    calls = ["count(*)", "sum(v)", "min(v)", "max(v)", "count(distinct v)", "median(v)", percentile, percentile]
    value = f"(({' + '.join(random.sample(calls, pick([1, 1, 2])))}) % 50)::int as v"
    bound = pick(["window_start", "window_end"])
    grouped = f"select k, {value}, {bound} as t from {call} {pick(['', '', 'where v > 0'])} group by k, window_start, window_end"
    return pick([
        grouped,
        grouped,
        f"{grouped} having count(*) > 1",
        f"from ({grouped}) qualify rank() over (partition by t order by v desc) <= 2",
        f"select count(k)::int % 7 as k, {value}, {bound} as t from {call} group by {bound}",
        f"select k, v, {bound} as t from {call}",
        f"select k, v, t from {call} qualify row_number() over (partition by window_start order by v desc, k, t) <= 2",
    ])  # fmt: skip


def over_windows(random, sources, unit):
    """A query for each kind of window, one of windows over windows, and one of percentiles."""
    simple = [windowed(random, sources, unit, each) for each in WINDOW_KINDS]
    percentiles = f"select k, approx_quantile(v, [0.125, 0.5, 0.875]) as v from {random.choice(sources)} group by k"
    return [*simple, windowed(random, sources, unit, random.choice(WINDOW_KINDS), depth=1), percentiles]


def exact(query):
    """What a view of the query must equal. Its `approx_quantile` rounds to the exact result for integers below 100."""
    return query.replace("approx_quantile", "quantile_disc")


def network(random, count):
    """The names, queries and clauses of views that form chains and diamonds. Distinct rows keep joins of joins small."""
    names = [f"v{number}" for number in range(count)]
    for number, name in enumerate(names):
        query = generated(random, 1, names[max(number - 3, 0) : number])
        if number % 3 == 2:
            query = f"select distinct * from (({query}) union all from v{number - 1} union all from v{number - 2})"
        layout, mode = random.choice(["", "", "partitioned by (*)"]), random.choice(["incremental"] * 5 + ["full"])
        yield name, query, f"{layout} with (refresh = '{mode}', refresh_interval = '{random.choice([100, 100, 350])} ms')"


def timed(random, source):
    """A query that keeps the columns `k`, `v` and `t`. Each row depends only on source rows of about its own time."""
    return random.choice([
        f"select k, v, t from {source} where k is distinct from 2",
        f"select v as k, k as v, t + to_hours({random.randrange(-3, 4)}) as t from {source}",
        f"select k, v, make_timestamp(epoch_us(t)) as t from {source}",
        f"select distinct k, v % 3 as v, t from {source}",
        f"select k, sum(v)::int as v, date_trunc('minute', x.t) as t from {source} x group by 1, 3",
        f"select k, v, t from {source} union all select v, k, t - interval 1 hour from {source}",
        f"select x.k, y.v, x.t from {source} x left join {source} y on x.t = y.t and x.k = y.v",
        f"select k, (rank() over (partition by t order by v))::int as v, t from {source}",
    ])  # fmt: skip


class Variation(str):
    """A query that varies or combines constructs which other quick tests have, so that only the slow tier runs it."""


LISTED = {
    "projections": [
        Variation("select * from c"),
        "select * exclude (s) replace (v + 1 as v) rename (k as kk) from a where s like '%x%' or f > 0",
        "select v + 1 as w, w * 2 as z, null as n, 'x' as l from a where z > 0 order by z",
        "select {'p': k, 'q': s} as r, list_transform([k, v], lambda k: k + id) as l, to_json({'a': v}) -> 'a' as j from a",
        Variation("select x.r.p, r.q from (select struct_pack(p := k, q := s) r from c) x"),
        Variation("select id, unnest([k, v]) as u from a"),
        "select id, u, i from a, unnest([k, v]) x(u), range(2) r(i)",
        "select k, s, null as t from a union all select d, null, t from c union all select 1, 'z', null",
        "select k, s from a union by name select v, k from b",
        "select k from c except all select k from a",
        "select k, s from c intersect select k, s from a",
        Variation("select 1 as one from c"),
        "select id, u, n from a left join unnest(range(k)) with ordinality x(u, n) on true",
        "select * replace (0 as k), k_1 + 1 as n from (select a.k, b.k from a join b using (id))",
    ],
    "aggregates": [
        Variation("select time_bucket(interval 2 minute, t) as m, k, count(*), max(f) from a group by all"),
        "select count(*), count(v), sum(v), avg(v), min(s), max(t), sum(d), avg(d), sum(f), avg(f) from c",
        "select f, count(*) from c group by 1",
        Variation("select to_hours(k * 24) = to_days(k) as e, to_days(k) as i, [k, v % 2] as l, sum(id) from a group by all"),
        "select k + 1 as k, sum(v) as v from c group by k + 1 having v > 0 and k + 1 > 1",
        "select 'x' as l, lower(s) as w, sum(v) filter (f > 0), bool_or(v > 2), bool_and(v > 0) from c group by 1, w",
        "select k, count(distinct v), count(distinct s) filter (v > 0), sum(distinct v), max(v), count(*) from c group by k",
        Variation("select k, arg_min(s, id), max_by(v, id) from a group by k"),
        "select k, median(v), string_agg(s, ',' order by s), list(v order by v), count_if(v > 0) from c group by k",
        "select k, s, grouping(k, s), sum(v) from c group by cube (k, s)",
        "select distinct k, s from c",
        Variation("select [k, null] as l, {'a': null::int} as r, median(v) from c group by all"),
        "select n, count(*) from (select k, count(*) n from c group by k) group by n",
        Variation("select time_bucket(interval 1 minute, t) - to_minutes(i) as w, count(*), max(v) from c, range(3) r(i) group by w"),
        "select k, first(v order by t desc, id), last(s order by f nulls first, id) filter (v > 0) from a group by k",
        "select k, last(id order by bin(abs(v))::bit, id) from a group by k",
        Variation("select t::date as day, count_if(v > 0), sum(f > 0) from c group by t::DATE"),
        "select count(*) filter (s = '\u00e9') as composed, count(*) filter (s = 'e\u0301') as decomposed from c",
        'select "sum(v)" from (select k, sum(v) from a group by k)',
    ],
    "joins": [
        "select a.id, b.s, c.v from a, c, b where a.k = b.id and b.k = c.k and a.v > 0",
        "select x.id, y.id as other from a x join a y on x.k = y.k and x.id < y.id",
        "select * from (select v, k from a) full join (select k, s from c) using (k)",
        "select * from (select v, k from a) natural right join (select k, s from c)",
        "select a.id, b.s, c.f from a left join b on a.k = b.id and a.v > 0 left join c on c.k = b.k and c.v > 1",
        Variation("select b.s, date_trunc('minute', c.t) m, max(c.v), sum(c.f) from c join b on c.k = b.id group by all"),
        Variation("select b.s, min(a.v), count(b.id) from a left join b on a.k = b.id group by all"),
        "select c.* from c semi join a using (k) anti join b on c.v = b.d",
        "select a.id, n from a join (values (1, 'one'), (2, 'two')) l(k, n) using (k)",
        Variation("select a.id, b.id as other from a join b on a.v between b.k and b.v"),
        "select a.id, l.v from a left join lateral (select v from c where c.k = a.k order by v limit 2) l on true",
    ],
    # No refresh of these scans a source.
    "keys": [
        "select a.id from a, b where a.k = b.id and a.v > 1 or b.id = a.k and b.v > 2",
        "select a.id from a join b on a.k = b.k or a.k is null and b.k is null",
        "select a.id from a join b on (a.k, a.s) = (b.k, b.s)",
        Variation("select a.id, u from a, b, unnest([a.k, a.v]) x(u) where a.k = b.id"),
        Variation("select a.id, b.s from a join b on b.id = (select max(id) from b x where x.k = a.k)"),
        "select k, a.id, b.v, c.s from a full join b using (k) full join c using (k)",
        Variation("select a.id, c.s from a full join b on a.k = b.k and a.v > 0 full join c on c.k = coalesce(a.k, b.k)"),
    ],
    "windows": [
        "select * from (select *, row_number() over (partition by k order by t desc, id) n from a) where n = 1",
        Variation("select v, t, k as p, k, id from a qualify row_number() over (partition by k order by t, id) <= 2"),
        Variation("select *, row_number() over (partition by s, f order by id) as n from a qualify n <= 3"),
        "select id, v from c qualify dense_rank() over (partition by id order by v) = 1",
        "select distinct on (k) k, s from a order by k, t desc nulls first, id",
        Variation("select k, v, rank() over (partition by k order by v) r from c qualify 3 > r"),
        Variation("select id, lag(v) over w, sum(d) over w, count(*) over (partition by s) from a window w as (partition by k order by id)"),
        Variation("select k, s, sum(v), rank() over (partition by k order by sum(v)) from c group by k, s"),
        Variation("select k, sum(v) as v from c group by k order by v desc, k limit 3"),
        "select k from a union select v from b order by all limit 3 offset 1",
    ],
    "subqueries": [
        Variation("select id from a where v > (select avg(v) from c)"),
        "select id, (select s from b where b.id = a.k), (select count(*) + 1 from c where c.k = a.k) as n from a",
        "select id, k in (select v from b where b.s = a.s) as m from a",
        "select id from a where k not in (select k from b where v > 6)",
        Variation("select id from a where (k, s) in (select k, s from c where k > 0 and s > '')"),
        "select id from a where exists (from b where b.k = a.k and not exists (from c where c.k = b.v and c.v > a.v) limit 1)",
        Variation("select k from c group by k having count(*) > (select count(*) from a where a.k = c.k)"),
        "with m(k, top) as (select k, max(v) from a group by k) select * from m where top = (select max(top) from m)",
        Variation("select a.id, b.s from a left join b on b.id = (select max(id) from b x where x.k = a.k) and b.v in (select v from c)"),
        "select id, array(select v from b where b.k = a.k order by v) as l from a",
        "from (select v as w from a) where exists (select k as w from b where exists (from c where c.v = w))",
    ],
    "thresholds": [
        Variation("select id, t from c where t > (select max(t) from c) - interval 2 minute"),
        Variation("select id from a where (select min(v) + 3 from b) >= v and s <> 'y'"),
        Variation("select id from a where id < (select count(*) from c) and f >= (select min(d) from b)"),
        Variation("select id from c where s < (select s from b where id = 3)"),
        "select id from a where v + k between (select min(k) from b) and (select avg(id) from c)",
        Variation("select id from a where d between 0.3 and (select avg(d) from c)"),
        Variation("select id from c where v not between (select min(k) from a) and (select max(k) from b)"),
        "select id from c where v > (select avg(v) from c x where x.k = c.k)",
        Variation("select id from a where t >= (select max(t) from b where b.s is not distinct from a.s and b.k <> a.k)"),
        "select k, sum(v) from c group by k having sum(v) > (select sum(v) / 5 from c)",
        "select id from c where k = 1 or v < (select avg(v) from a) or v * 2 > (select max(v) from b)",
        Variation("select id, case when v > (select avg(v) from b) then 'high' end as l, k < (from b select k where id = 2) as m from a"),
        "select k, count(*) filter (t >= (select max(t) from a) - interval 1 minute) as recent, count(*) from c group by k",
        Variation("select b.s, max(c.v), median(c.id) from c join b on c.k = b.k where c.t < (select max(t) from a) group by all"),
        Variation("select id from a where t::date + k > (select min(t) + to_hours(sum(k)::int) from b)"),
        # Only the rows that the join or the CASE leaves can be converted.
        "select a.id from a join b on a.s = b.s and b.s = '1' where a.s::int > (select avg(k) from b)",
        "select id, case when s = '1' then k > (select max(s) from a x where x.id = a.id)::int end as is_above from a",
        # No row is near the current time.
        "select id from a where date_diff('minute', t + to_years(v * 100), now()) < 60 and current_date - t::date > 7::bigint",
        Variation("select id from c where extract(epoch from now() - (t + to_years(v * 100))) < 3600"),
        "select k, sign(current_date - max(t)::date) as age from c group by k",
        "select count(h), count(id) from generate_series(now() - interval 2 hour, now(), interval 1 hour) s(h) left join a on t = h",
        Variation("select id from c where t < now() - interval 1 hour and v > 0"),
        "select id, case when v > 0 then (t::varchar || if(v > 0, '', '?'))::timestamp < now() end as is_past from c",
        Variation("select k, min(t), count(*) from c where t + to_years(v * 100) > current_timestamp group by k"),
        Variation("select id from a where t::date + v * 40000 between current_date - 7 and today() + 100000"),
        "select id from a where now() - t > interval 1 hour and t - localtimestamp < interval 5 minute",
        Variation("select id, epoch(t) * k < epoch(now()) as is_past, t::date = current_date as is_today from c"),
        Variation("select k, count(*) filter (t + to_years(v * 100) > now()) as n from c group by k having max(t) < now()"),
        "select a.id, b.v from a left join b on a.k = b.k and b.t + to_years(b.v * 100) < now()",
        Variation("select id from a where not exists (from c where c.k = a.k and c.t < date_trunc('day', now()))"),
        Variation("select id from a where t < least(localtimestamp, (select max(t) from b))"),
    ],
    # Where rows can tie, their order doesn't affect the result.
    "frames": [
        "select id, lag(v) over w, lead(s, 2, 'none') over w, lag(f, -1) over w from a window w as (partition by k order by t, id)",
        Variation("select k, t, t - lag(t) over (partition by k order by t) as gap from c"),
        Variation("select v, lead(v, 3) over (order by v desc nulls first), lag(v, 0) over (order by v) from c"),
        "select id, sum(v) over w, count(*) over w, avg(d) over w, sum(f) over w from c window w as (partition by k order by t)",
        "select id, min(s) over w, max(f) over w, bool_or(v > 5) over w, count_if(v > 0) over w from c window w as (order by t desc)",
        "select v, sum(v) over w, row_number() over w, lag(v) over w from c window w as (order by v rows unbounded preceding)",
        "select id, rank() over w, dense_rank() over w, sum(v) filter (k > 1) over w from c window w as (order by f, s desc)",
        "select id, first(v) over w, first(s ignore nulls) over w, last(v ignore nulls) over w from a window w as (order by t, id)",
        "select id, stddev(v) over w, var_pop(f) over w, avg(v) filter (k > 1) over w from c window w as (order by t)",
        "select id, avg(v) over w, list(s) over w, nth_value(v, 2) over w from a window w as (order by t, id rows 2 preceding)",
        Variation("select v, sum(v) over (partition by k % 2 order by v rows between 1 following and 3 following) from c"),
        "select id, max(v) over (order by id desc rows between 2 preceding and 1 following exclude current row) from a",
        "select id, count(distinct v) over (partition by k % 2 order by t range interval 1 minute preceding) from c",
        Variation("select id, sum(v) over (order by t desc range between interval 59 second preceding and interval 2 minute following) from c"),
        "select id, median(v) over (order by d nulls first range between 0.74 preceding and 0.37 preceding) from c",
        Variation("select id, count(*) over (order by t::date + 27 + v * 8 range interval 1 month preceding) from c"),
        "select id, sum(k) over (order by v groups between 2 preceding and 1 following exclude ties) from c",
        Variation("select id, sum(k) over w, sum(k) over (w range between 2 preceding and 2 following) from c window w as (order by v)"),
        Variation("select t, sum(sum(v)) over (order by t), count(*) - lag(count(*)) over (order by t) as more from c group by t"),
        Variation("select id, (select max(n) from (select sum(v) over (order by t) n from c where c.k = a.k)) as peak from a"),
        sessions("(from c where t is not null)", "interval 1 minute"),
        # These recompute their partitions.
        "select id, v - avg(v) over (), percent_rank() over (order by v) from c",
        "select id, lag(v ignore nulls) over (order by id), lead(v, k) over (order by t, id) from a",
        "select id, sum(v) over (order by t range between current row and unbounded following) from c",
        Variation("select id, sum(v) over (order by f range 1 preceding), count(*) over (order by to_days(k)) from c"),
    ],
    # Right rows that tie are equal in the selected columns.
    "asof": [
        *((str if sign == "<" else Variation)(f"select a.id, c.t from a asof join c on a.k = c.k and a.t {sign} c.t") for sign in SIGNS),
        *(Variation(f"select c.id, b.id as other, b.s from c asof left join b on b.id {sign} c.v") for sign in SIGNS),
        "select c.id, k, t, b.t as matched from c asof left join b using (k, t)",
        Variation("select id, b.v from a asof join b using (id)"),
        Variation("select x.id, y.t from c x asof left join c y on x.k is not distinct from y.k and x.t > y.t"),
        "select a.id, b.t from a asof join b on lower(a.s) = lower(b.s) and a.t - interval 1 minute >= b.t",
        Variation("select a.id, b.d from a asof left join b on a.k::bigint = b.k and a.f <= b.d"),
        Variation("select a.id, c.s from a asof join c on a.k % 2 = c.k % 2 and a.v % 2 = c.v % 2 and a.s >= c.s"),
        Variation("select b.s, count(*), max(c.v), median(b.v) from c asof left join b on c.id > b.id group by all"),
        Variation("select a.id, b.s, c.t from a asof join b on a.v >= b.id join c on c.k = b.k where b.v > 0"),
        Variation("select a.id, b.t, c.t as next from a asof left join b on a.t > b.t asof left join c on a.k = c.k and b.t < c.t"),
        Variation("select a.id, n from a asof join (select t, count(*) n from c group by t) r on a.t >= r.t"),
        Variation("select id, l from a asof join (values (0, 'low'), (4, 'high')) r(v, l) using (v)"),
    ],
    "ranges": [
        "select a.id, c.v from a join c on a.k = c.k and date_diff('minute', a.t, c.t) between -1 and 2",
        Variation("select a.id, c.v from a left join c on abs(epoch(a.t - c.t)) <= 61"),
        "select a.id, b.v from a join b on a.f between b.f - 0.5 and b.f + 1.25",
        Variation("with x as (select id, t::date + k as day from a) select x.id from x join x y on x.day - y.day between 0 and 2::bigint"),
        Variation("select a.id, c.v from a join c on a.k = c.k and c.t between a.t - interval 2 minute and a.t"),
        Variation("select a.id, b.v from a, b where b.t > a.t and b.t - interval 59 second <= interval 1 second + a.t"),
        Variation("select x.id, y.v from c x join c y on x.k = y.k and x.t >= y.t and x.t - y.t < interval 2 minute"),
        Variation("select a.id, c.v from a join c on a.k = c.k and a.t < c.t"),
        Variation("select a.id, b.id as other from a join b on b.d between a.v - 0.5 and a.v + 1"),
        Variation("select a.id, b.v from a join b on a.k = b.id and b.t between a.t - interval 1 month and a.t"),
        Variation("with x as (select id, t::date + v as day from c) select x.id, y.day from x, x y where y.day between x.day and x.day + 2"),
        Variation("select a.id, count(c.id), max(c.v) from a left join c on c.t between a.t and a.t + interval 1 minute group by all"),
        "select a.id, b.v from a full join b on a.k = b.k and b.v between a.v - 3 and a.v + 3",
        "select id from a where not exists (from c where c.k = a.k and c.t > a.t and c.t <= a.t + interval 3 minute)",
        Variation("select a.id, c.v from a left join c on a.k = c.k"),
        Variation("select x.id, y.v from c x left join c y on x.k is not distinct from y.v and x.f > 0 and y.id > 2"),
        Variation("select a.id from a left join c on a.k = c.k and a.v = c.k where c.id is null"),
        Variation("select b.id, count(c.id), sum(c.v) from c right join b on c.k::bigint = b.id group by all"),
    ],
    "time windows": [
        "select window_start, k, count(*), max(v) from tumble(c, t, interval 2 minute, interval 30 second) group by all",
        "select window_end, sum(d), median(v) from hop(a, t, interval 1 minute, interval 3 minute) group by all",
        "select k, window_start, window_end, sum(v), min(s) from session(c partition by k, t, interval 59 second) group by all",
        Variation("select id, window_start, window_end from session(a partition by (s, f), t, interval 1 minute)"),
        Variation("select window_start, count(distinct v) from session(c, t, interval 1 second) group by all"),
        Variation("select window_start, b.s, count(*) from hop(c, t, interval 1 minute, interval 2 minute) join b on c.k = b.id group by all"),
        Variation("select a.id, b.id as other from tumble(a, t, interval 2 minute) left join tumble(b, t, interval 2 minute) using (window_start)"),
    ],
    "computed": [
        Variation("select c.k, a.v from c left join a on coalesce(c.k, 1) % 3 = a.v // 2"),
        Variation("select a.id, c.v from a join c on lower(a.s) = lower(c.s)"),
        Variation("select a.id, b.v from a left join b on a.k = b.k and (a.v + a.id) % 2 = b.v % 2"),
        "select x.id, b.s from (select id, to_json({'k': k}) as j from c) x join b on (j ->> 'k')::int = b.id",
        "select upper(s) as u, median(v), max(f) from a group by u",
        Variation("select id from a qualify row_number() over (partition by k + v order by id) = 1"),
        Variation("select a.id, c.v from a join c on date_trunc('minute', a.t) = date_trunc('minute', c.t) + interval 1 minute"),
        *(
            f"select {bucket} as bucket, median(v), max(id) from a group by all"
            for bucket in (
                "time_bucket(interval 2 minute, t, interval 30 second)",
                "time_bucket(interval 1 month, t, timestamp '2000-02-01')",
                "time_bucket(interval 2 minute, t::timestamptz, 'Asia/Kathmandu')",
                "(t at time zone 'America/New_York' - interval 3 minute)::date",
                "make_timestamp(epoch_us(t) // 120000000 * 120000000)",
            )
        ),
        "select k, list_sort(list(v)) as l, list_sort(string_split(string_agg(s, ','), ',')) as w from c group by k",
        Variation("select list_sort(array_agg(distinct k)) as l, length(json_group_array(v)) as n from a"),
        Variation("select k, stddev(v), stddev_pop(f), var_samp(d), var_pop(v) filter (f > 0) from c group by k"),
        Variation("select corr(v, f), covar_pop(v, k), covar_samp(d, f), regr_slope(v, id), regr_intercept(v, id), regr_count(v, k) from a"),
        Variation("select k, approx_count_distinct(v), approx_count_distinct(s) filter (v > 0) from c group by k"),
    ],
}
