"""Queries for materialized views, listed and generated, and random writes to their tables. Few values make rows collide."""

COLUMNS = "k int, v int, s varchar, f double, d decimal(9, 2), t timestamp"
TABLES = ("a", "b", "c")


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
    ])  # fmt: skip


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


LISTED = {
    "projections": [
        "select * from c",
        "select * exclude (s) replace (v + 1 as v) rename (k as kk) from a where s like '%x%' or f > 0",
        "select v + 1 as w, w * 2 as z, null as n, 'x' as l from a where z > 0 order by z",
        "select {'p': k, 'q': s} as r, list_transform([k, v], lambda k: k + id) as l, to_json({'a': v}) -> 'a' as j from a",
        "select x.r.p, r.q from (select struct_pack(p := k, q := s) r from c) x",
        "select id, unnest([k, v]) as u from a",
        "select id, u, i from a, unnest([k, v]) x(u), range(2) r(i)",
        "select k, s, null as t from a union all select d, null, t from c union all select 1, 'z', null",
        "select k, s from a union by name select v, k from b",
        "select k from c except all select k from a",
        "select k, s from c intersect select k, s from a",
        "select 1 as one from c",
        "select id, u, n from a left join unnest(range(k)) with ordinality x(u, n) on true",
        "select * replace (0 as k), k_1 + 1 as n from (select a.k, b.k from a join b using (id))",
    ],
    "aggregates": [
        "select time_bucket(interval 2 minute, t) as m, k, count(*), max(f) from a group by all",
        "select count(*), count(v), sum(v), avg(v), min(s), max(t), sum(d), avg(d), sum(f), avg(f) from c",
        "select f, count(*) from c group by 1",
        "select to_hours(k * 24) = to_days(k) as e, to_days(k) as i, [k, v % 2] as l, sum(id) from a group by all",
        "select k + 1 as k, sum(v) as v from c group by k + 1 having v > 0 and k + 1 > 1",
        "select 'x' as l, lower(s) as w, sum(v) filter (f > 0), bool_or(v > 2), bool_and(v > 0) from c group by 1, w",
        "select k, count(distinct v), count(distinct s) filter (v > 0), sum(distinct v), max(v), count(*) from c group by k",
        "select k, arg_min(s, id), max_by(v, id) from a group by k",
        "select k, median(v), string_agg(s, ',' order by s), list(v order by v), count_if(v > 0) from c group by k",
        "select k, s, grouping(k, s), sum(v) from c group by cube (k, s)",
        "select distinct k, s from c",
        "select [k, null] as l, {'a': null::int} as r, median(v) from c group by all",
        "select n, count(*) from (select k, count(*) n from c group by k) group by n",
        "select time_bucket(interval 1 minute, t) - to_minutes(i) as w, count(*), max(v) from c, range(3) r(i) group by w",
        "select k, first(v order by t desc, id), last(s order by f nulls first, id) filter (v > 0) from a group by k",
        "select k, last(id order by bin(abs(v))::bit, id) from a group by k",
        "select t::date as day, count_if(v > 0), sum(f > 0) from c group by t::DATE",
        "select count(*) filter (s = '\u00e9') as composed, count(*) filter (s = 'e\u0301') as decomposed from c",
        'select "sum(v)" from (select k, sum(v) from a group by k)',
    ],
    "joins": [
        "select a.id, b.s, c.v from a, c, b where a.k = b.id and b.k = c.k and a.v > 0",
        "select x.id, y.id as other from a x join a y on x.k = y.k and x.id < y.id",
        "select * from (select v, k from a) full join (select k, s from c) using (k)",
        "select * from (select v, k from a) natural right join (select k, s from c)",
        "select a.id, b.s, c.f from a left join b on a.k = b.id and a.v > 0 left join c on c.k = b.k and c.v > 1",
        "select b.s, date_trunc('minute', c.t) m, max(c.v), sum(c.f) from c join b on c.k = b.id group by all",
        "select b.s, min(a.v), count(b.id) from a left join b on a.k = b.id group by all",
        "select c.* from c semi join a using (k) anti join b on c.v = b.d",
        "select a.id, n from a join (values (1, 'one'), (2, 'two')) l(k, n) using (k)",
        "select a.id, b.id as other from a join b on a.v between b.k and b.v",
        "select a.id, l.v from a left join lateral (select v from c where c.k = a.k order by v limit 2) l on true",
    ],
    # No refresh of these scans a source.
    "keys": [
        "select a.id from a, b where a.k = b.id and a.v > 1 or b.id = a.k and b.v > 2",
        "select a.id from a join b on a.k = b.k or a.k is null and b.k is null",
        "select a.id from a join b on (a.k, a.s) = (b.k, b.s)",
        "select a.id, u from a, b, unnest([a.k, a.v]) x(u) where a.k = b.id",
        "select a.id, b.s from a join b on b.id = (select max(id) from b x where x.k = a.k)",
        "select k, a.id, b.v, c.s from a full join b using (k) full join c using (k)",
        "select a.id, c.s from a full join b on a.k = b.k and a.v > 0 full join c on c.k = coalesce(a.k, b.k)",
    ],
    "windows": [
        "select * from (select *, row_number() over (partition by k order by t desc, id) n from a) where n = 1",
        "select v, t, k as p, k, id from a qualify row_number() over (partition by k order by t, id) <= 2",
        "select *, row_number() over (partition by s, f order by id) as n from a qualify n <= 3",
        "select id, v from c qualify dense_rank() over (partition by id order by v) = 1",
        "select distinct on (k) k, s from a order by k, t desc nulls first, id",
        "select k, v, rank() over (partition by k order by v) r from c qualify 3 > r",
        "select id, lag(v) over w, sum(d) over w, count(*) over (partition by s) from a window w as (partition by k order by id)",
        "select k, s, sum(v), rank() over (partition by k order by sum(v)) from c group by k, s",
        "select k, sum(v) as v from c group by k order by v desc, k limit 3",
        "select k from a union select v from b order by all limit 3 offset 1",
    ],
    "subqueries": [
        "select id from a where v > (select avg(v) from c)",
        "select id, (select s from b where b.id = a.k), (select count(*) + 1 from c where c.k = a.k) as n from a",
        "select id, k in (select v from b where b.s = a.s) as m from a",
        "select id from a where k not in (select k from b where v > 6)",
        "select id from a where (k, s) in (select k, s from c where k > 0 and s > '')",
        "select id from a where exists (from b where b.k = a.k and not exists (from c where c.k = b.v and c.v > a.v) limit 1)",
        "select k from c group by k having count(*) > (select count(*) from a where a.k = c.k)",
        "with m(k, top) as (select k, max(v) from a group by k) select * from m where top = (select max(top) from m)",
        "select a.id, b.s from a left join b on b.id = (select max(id) from b x where x.k = a.k) and b.v in (select v from c)",
        "select id, array(select v from b where b.k = a.k order by v) as l from a",
        "from (select v as w from a) where exists (select k as w from b where exists (from c where c.v = w))",
    ],
}
