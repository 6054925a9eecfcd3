"""Compares everyday expressions with Ibis's DuckDB backend: `ibis_expressions.py ibis FOLDER`. See test_python_ibis.py."""

import datetime
import math
import sys
from decimal import Decimal
from pathlib import Path

import ibis
import numpy
import pandas
import pyarrow as pa
from ibis import _, selectors
from rig.cluster import Cluster

SETUP = """
create table t (id int, n bigint, x double, price decimal(10, 2), tax decimal(10, 2), s varchar, g varchar, ok boolean,
    a timestamp, b timestamp, z timestamptz, d date, e date, clock time, span interval, l int[], p struct(x int, y varchar),
    m map(varchar, int), j json, token uuid, raw blob, kind enum('low', 'high'));
insert into t values
    (1, 7, 1.5, 19.99, 0.07, ' Ab c', 'a', true, '2026-01-03 12:00:00.5', '2026-01-01', '2026-01-03 12:00:00+02',
        '2026-03-01', '2026-01-31', '12:30:00', '36 hours', [3, 1, 1], {x: 1, y: 'a'}, map {'k': 1}, '{"k": [1, 2]}',
        '00000000-0000-0000-0000-000000000001', 'ab', 'low'),
    (2, -3, 0.25, 2.50, 0.05, 'it''s é,12', 'a', false, '2025-12-31', '2026-01-01', '2025-06-01 00:00:00+00',
        '2024-02-29', '2024-03-01', '00:00:01', '1 second', [], {x: null, y: 'b'}, map {'o': 2}, '{"o": "text"}',
        '00000000-0000-0000-0000-000000000002', '', 'high');
insert into t (id, g) values (3, 'b');
create table u as from (values (1, 'one', timestamp '2026-01-02'), (4, 'four', timestamp '2020-01-01')) v(id, label, a)
"""

# Separated by semicolons and line breaks.
COMPARED = """
t.drop("span"); t.limit(0); t.span; t.token; t.kind; t.j; t.z; t.clock; t.raw
t.price * t.tax; t.price * (1 - t.tax); t.price * t.n; t.price * t.x; t.price * 1.1; t.price * Decimal("0.5")
t.price + t.tax; t.price / t.tax; t.price / 3; t.price % t.tax; t.price ** 2; -t.price; t.price.round(1); t.price.round()
t.price.ceil(); t.price.floor(); t.price.sqrt(); t.price.ln(); t.price.sign(); t.price.cast("float64"); t.price.fill_null(0)
(t.price * t.tax).sum(); (t.price * t.tax).max(); t.tax.mean(); t.tax.median(); t.price.std(); t.price.cumsum()
t.price.cast("decimal(18, 4)") * t.tax; ibis.array([t.price * t.tax]); ibis.struct({"v": t.price * t.tax})
t.n / 2; t.n // 2; t.n % 2; t.n ** 2; t.n * t.id; t.n.abs(); t.n & 3; t.id << 2; t.x.log(2); t.x.exp(); t.x.sin(); t.x / 0
t.x.round(1); t.x.clip(0.5, 1); t.x.isnan(); t.n.between(0, 9); t.n.isin([7]); t.id.notin(u.id); t.n.nullif(7); t.n.hash()
t.x.bucket([0, 1, 2]); t.x.histogram(nbins=2); ibis.greatest(t.n, t.x); ibis.coalesce(t.n, t.id); t.ok.ifelse(t.price, 0)
ibis.cases((t.n > 0, "up"), else_="down"); t.g.substitute({"a": "A"}); t.s.try_cast("int"); ~t.ok | t.n.isnull(); t.n.typeof()
t.s.upper(); t.s.strip(); t.s.length(); t.s[1:3]; t.s + t.g; t.s.contains("'"); t.s.like("%c"); t.s.ilike("IT%"); t.s.split(",")
t.s.re_extract("([0-9]+)", 1); t.s.re_replace("[a-c]", "?"); t.s.re_search("é"); t.s.lpad(12, "*"); t.s.capitalize()
t.s.find("c"); t.s.startswith("it"); t.s.reverse(); t.s.levenshtein(t.g); t.s.hexdigest(); t.s.translate("c", "d")
t.d - t.e; t.a.date() - t.b.date(); t.d - datetime.date(2020, 1, 1); (t.d - t.e).cast("int64"); (t.d - t.e).max()
t.a.delta(t.b, unit="hour"); t.d.delta(t.e, unit="month"); t.a - t.b > ibis.interval(seconds=90); t.b + (t.a - t.b)
t.d + ibis.interval(months=1); t.a - ibis.interval(hours=5); t.a + datetime.timedelta(1); t.d + t.n.as_interval("D")
t.a.year(); t.d.quarter(); t.d.week_of_year(); t.a.millisecond(); t.a.epoch_seconds(); t.d.day_of_week.full_name(); t.z.hour()
t.a.truncate("M"); t.d.truncate("W"); t.z.truncate("D"); t.a.bucket(minutes=15); t.a.strftime("%Y/%m"); t.a.time(); t.z.date()
t.d.cast("string").as_date("%Y-%m-%d"); t.d.cast("string").as_timestamp("%Y-%m-%d"); t.n.as_timestamp("s"); t.clock.minute()
ibis.date(2026, t.id, 1); t.a > "2026-01-01"; t.z.cast("timestamp('Asia/Tokyo')"); ibis.now().year() > 2000; t.z.max(); t.d.min()
t.l.length(); t.l[0]; t.l[1:]; t.l.contains(1); t.l.sort(); t.l + t.l; t.l.sums(); ibis.range(t.id)
t.p.x; t.unpack("p").select("id", "y"); t.m["k"]; t.m.keys(); t.m.get("o", 0); t.j["k"][0].int; t.j["o"].str; t.j["k"]
t.count(); t.n.sum(); t.ok.sum(); t.x.mean(where=t.ok); t.g.nunique(); t.g.approx_nunique(); t.n.median(); t.x.var(); t.g.mode()
t.x.quantile([0.25, 0.5]); t.x.corr(t.n, how="pop"); t.s.argmax(t.n); t.ok.any(); t.n.collect(order_by="id"); t.token.max()
t.g.group_concat("-", order_by="id"); t.p.first(order_by="id"); t.price.sum(where=t.id > 9); t.n.approx_median()
t.n.lag().over(order_by="id"); ibis.row_number().over(group_by=t.g, order_by=t.id); t.id.percent_rank(); t.id.ntile(2)
t.x.mean().over(rows=(-1, 0), order_by="id"); t.x - t.x.mean(); t.price / t.price.sum(); t.g.dense_rank()
t.group_by("g").agg(total=(_.price * _.tax).sum()).order_by("g"); t.g.value_counts().order_by("g"); t.g.topk(1)
t.join(u, "id").select("id", "label"); t.outer_join(u, "id").select("id", "label"); t.anti_join(u, "id").select("id")
t.cross_join(u).count(); t.asof_join(u, "a").select("id", "label"); t.filter((t.id == u.id).any()).select("id")
u.union(u); u.intersect(u); u.difference(u.filter(_.id == 1)); t.select("g").distinct().order_by("g"); u.distinct(on="label")
t.select("id", v=t.l.unnest()).order_by("v").v.sum(); t.drop_null("n").count(); t.select(selectors.numeric()).fill_null(0)
t.select("id", "g", "n").pivot_wider(names_from="g", values_from="n", names_sort=True); u.sample(1.0); u.order_by("id")[1:]
t.select("id", "n").pivot_longer("n"); t.select("n", "x", "g").describe().order_by("pos"); u.info().order_by("pos")
u.mutate(nothing=ibis.null()); ibis.null(); ibis.literal(Decimal("1.5"))
ibis.literal(datetime.date(2026, 1, 2)); ibis.literal(b"ab"); ibis.uuid().cast("string").length(); ibis.random() < 2
ibis.memtable({"id": [1, 2], "v": [None, None]}); ibis.memtable(pandas.DataFrame({"v": pandas.Categorical(["a"])}))
ibis.memtable({"v": [datetime.datetime(2026, 1, 2, tzinfo=datetime.UTC)], "w": [{"a": [1.5]}]})
"""

HOUR, DAY = datetime.timedelta(hours=1), datetime.timedelta(days=1)
HALF = datetime.timedelta(seconds=0.5)
# For these, the DuckDB backend fails or drops digits.
EXPECTED = {
    "t.a - t.b": [60 * HOUR + HALF, -DAY, None],
    "(t.a - t.b).max()": 60 * HOUR + HALF,
    "t.z - t.z": [0 * DAY, 0 * DAY, None],
    "t.b - datetime.datetime(2025, 12, 31)": [DAY, DAY, None],
    "t.clock - datetime.time(0, 0, 1)": [12.5 * HOUR - 2 * HALF, 0 * DAY, None],
    "t.d - t.e > ibis.interval(days=7)": [True, False, None],
    "t.mutate(age=t.d - t.e).filter(_.age > datetime.timedelta(7)).count()": 1,
    "(t.a - t.b).cast('int64')": [216_000, -86_400, None],
    "t.n.as_interval('h')": [7 * HOUR, -3 * HOUR, None],
    "ibis.interval(days=2)": 2 * DAY,
    "ibis.memtable({'v': [datetime.timedelta(1)]}).v.max()": DAY,
    "t.price * 100_000_000": [1_999_000_000, 250_000_000, None],
    "ibis.timestamp(2040, 1, 1, 0, 0, t.id).epoch_seconds()": [2_208_988_801, 2_208_988_802, 2_208_988_803],
    "ibis.timestamp(2040, 1, 1, 0, 0, t.id).epoch_seconds().max()": 2_208_988_803,
    "t.b + (t.d - t.d) == t.b": [True, True, None],
    "t.n.as_interval('D') > t.d - t.e": [False, False, None],
    "ibis.literal(Decimal('0.000123')) * Decimal('0.000123')": Decimal("0.000000015129"),
    "u.alias('v').sql('select id + 1 as id from v')": {"id": [2, 5]},
    "t.l.unique().sort()": [[1, 3], [], None],
    "t.l.map(lambda v: v + 1)": [[4, 2, 2], [], None],
    "t.l.filter(lambda v: v > 1)": [[3], [], None],
}


def plain(value):
    """Without the differences between containers, and between the kinds of missing values and intervals."""
    if isinstance(value, pandas.DataFrame | dict):
        return {name: plain(each) for name, each in value.items()}
    if isinstance(value, pa.Table):
        return plain(value.to_pydict())
    if isinstance(value, pa.Scalar):
        return plain(value.as_py())
    if isinstance(value, pa.MonthDayNano | pandas.DateOffset) and not value.months:
        return datetime.timedelta(value.days, microseconds=getattr(value, "microseconds", 0) + value.nanoseconds // 1000)
    if isinstance(value, list | tuple | pandas.Series | numpy.ndarray | pa.Array | pa.ChunkedArray):
        return [plain(each) for each in value]
    if pandas.isna(value):
        return None
    return float(f"{value:.12g}") if isinstance(value, float) and math.isfinite(value) else value


def evaluator(con):
    for statement in SETUP.split(";"):
        con.raw_sql(statement)
    names = {"t": con.table("t"), "u": con.table("u"), "_": _, "selectors": selectors, "Decimal": Decimal}

    def evaluate(text, method):
        try:
            expression = eval(text, globals() | names)
            if isinstance(expression, ibis.Column):
                expression = names["t"].select("id", v=expression).order_by("id").v
            elif isinstance(expression, ibis.Table) and "id" in expression.columns:
                expression = expression.order_by("id")
            return plain(getattr(con, method)(expression))
        except Exception as error:
            return error

    return evaluate


def compare(nodes):
    ours, theirs = evaluator(ibis.marbledb.connect(nodes)), evaluator(ibis.duckdb.connect())
    texts = [each.strip() for each in COMPARED.strip().replace("\n", ";").split(";")] + list(EXPECTED)
    failures = []
    for text in texts:
        methods = "execute", "to_pyarrow"
        references = [EXPECTED[text] if text in EXPECTED else theirs(text, each) for each in methods]
        for method, expected, other in zip(methods, references, references[::-1], strict=True):
            # The DuckDB backend often supports only one of the methods.
            expected = other if isinstance(expected, Exception) else expected
            if (found := ours(text, method)) != expected:
                failures.append(f"{text}, {method}: {found!r:.250} instead of {expected!r:.250}")
    assert not failures, "\n".join(failures)
    print(len(texts), "expressions")


if __name__ == "__main__":
    with Cluster(Path(sys.argv[2], "cluster"), size=1) as running:
        compare(running.endpoints)
