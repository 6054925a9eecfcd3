"""Everyday statements give PostgreSQL's results in the dialect `postgresql`."""

import os
import random
import re
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from pathlib import Path

import psycopg
import pytest
from dialect_peers import Result
from rig.commands import marble
from rig.security import add_token
from wire import url

pytestmark = pytest.mark.cluster(size=1)

FOLDER = Path(__file__).with_name("dialect")


@pytest.fixture
def sales(peers):
    peers.run((FOLDER / "sales.sql").read_text())
    return peers


def statement(line):
    """A line is a statement, an aggregate after `agg`, a condition after `where`, or else an expression."""
    word, _, rest = line.partition(" ")
    forms = {"do": rest, "agg": f"select {rest} from sales", "where": f"select id from sales {line} order by id"}
    return line if word in ("select", "with", "values") else forms.get(word, f"select {line} from sales order by id")


@pytest.mark.parametrize("topic", sorted(path.stem for path in FOLDER.glob("*.txt")))
def test_topic(sales, cluster, topic):
    """A line that begins with `refused` must fail here, and one with `everywhere` must also work in the default dialect."""
    faults = []
    with psycopg.connect(url(cluster.nodes[0]), autocommit=True) as default:
        default.execute(f"set search_path = {sales.node.execute('show search_path').fetchone()[0]}".encode())
        for line in (FOLDER / f"{topic}.txt").read_text().splitlines():
            if not line or line.startswith("# "):
                continue
            mark = line.split()[0] if line.startswith(("refused ", "everywhere ")) else ""
            text = statement(line.removeprefix(mark).strip())
            expected, found = sales.results(text)
            if text.startswith("set "):
                default.execute(text.encode())
            if mark == "refused":
                fault = expected.error or (None if found.error else "it is accepted")
            elif expected.error:
                fault = None if found.error else f"only PostgreSQL refuses it: {expected.error}"
            else:
                fault = found.error or expected.difference(found)
            if mark == "everywhere" and not fault and not expected.error:
                found = Result(default, text)
                fault = found.error or expected.difference(found, compares_columns=False)
            if fault:
                faults.append(f"{line}\n    {fault}")
    assert not faults, "\n".join(faults)


@pytest.mark.parametrize("is_binary", [False, True])
def test_parameters(sales, is_binary):
    for query, values in [
        ("select qty / %s, price / %s, round(price * %s, 2) from sales order by id", [2, 4, Decimal("1.075")]),
        ("select qty + %s, big - %s, ratio * %s, shop || %s from sales order by id", [1, 1, 0.5, "!"]),
        ("select id from sales where id = any (%s) or shop <> all (%s) order by id desc limit %s", [[1, 4], ["north"], 3]),
        ("select id from sales where not (id = any (%s::int[]))", [None]),
        ("select doc ->> %s, doc -> 'list' -> %s from sales where doc @> %s::jsonb order by id", ["os", 0, '{"n": 3}']),
        ("select coalesce(price, %s), case when paid then %s else qty end from sales order by id", [Decimal("0.125"), 0]),
        ("select id from sales where ts >= %s and day < %s::date + %s order by id", ["2024-01-01", "2024-02-28", 2]),
        ("update sales set qty = qty / %s where id = %s returning qty, qty / 2", [2, 1]),
    ]:
        expected, found = (each.execute(query, values, binary=is_binary) for each in (sales.reference, sales.node))
        assert [(each.name, each.type_code) for each in found.description] == [
            (each.name, each.type_code) for each in expected.description
        ], query
        assert found.fetchall() == expected.fetchall(), query


def test_the_default_dialect_keeps_its_results(sales):
    query = "select 7 / 2, to_char(7 / 2, '9.9')"
    assert sales.node.execute(query).fetchone() == (3, " 3.0")
    sales.node.execute("set marble.dialect = 'duckdb'")
    assert sales.node.execute(query).fetchone() == (3.5, " 3.5")


def test_a_definition_means_the_same_to_every_reader(sales):
    sales.run(
        "create view halves as select id, qty / 2 as half from sales order by qty desc limit 2",
        "create table odd (n int check (n / 2 * 2 <> n))",
    )
    sales.node.execute("set marble.dialect = 'duckdb'")
    sales.check("select * from halves order by id")
    sales.run("insert into odd values (3)")
    with pytest.raises(psycopg.errors.CheckViolation):
        sales.node.execute("insert into odd values (4)")


def test_a_literal_keeps_its_nanoseconds(sales):
    sales.node.execute("create table spans (began timestamp_ns)")
    sales.node.execute("insert into spans values ('2024-01-01 00:00:00.000001902')")
    found = sales.node.execute("select epoch_ns(began) % 10000 from spans where began = '2024-01-01 00:00:00.000001902'")
    assert found.fetchall() == [(1902,)]


def test_a_change_of_type_gives_no_mixed_result(sales, cluster):
    sales.node.execute("create table changing as select 7 as n; create view through as select n from changing")
    path = sales.node.execute("show search_path").fetchone()[0]

    def alter():
        with psycopg.connect(url(cluster.nodes[0]), autocommit=True) as other:
            for type in ["numeric(10, 2)", "float8", "int"] * 8:
                other.execute(f"alter table {path}.changing alter n type {type} using n".encode())

    seen = set()
    with ThreadPoolExecutor(1) as pool:
        altering = pool.submit(alter)
        while not altering.done():
            for relation in "changing", "through":
                seen.update(map(tuple, Result(sales.node, f"select n, n / 2, pg_typeof(n) from {relation}").rows))
        altering.result()
    assert seen and seen <= {(b"7", b"3", b"integer"), (b"7.00", b"3.5000000000000000", b"numeric"), (b"7", b"3.5", b"double precision")}


def test_a_view_does_not_round_after_its_column_gets_decimals(sales):
    sales.node.execute("create materialized view total as select sum(qty) from sales")
    with pytest.raises(psycopg.Error, match="total"):
        sales.node.execute("alter table sales alter qty type numeric(12, 2)")


def test_damaged_statements_leave_the_session_alive(sales):
    generator = random.Random(1)
    lines = [line for path in sorted(FOLDER.glob("*.txt")) for line in path.read_text().splitlines() if line[:1] not in "#"]
    texts = [re.findall(r"'[^']*'|\w+|::|\S", statement(re.sub("^(refused|everywhere) ", "", line))) for line in lines]
    for number in range(int(os.environ.get("MUTATION_COUNT", "400"))):
        if number % 100 == 0:
            sales.node.execute(f"set marble.dialect = {['postgresql', 'duckdb'][number // 100 % 2]}".encode())
        tokens, other = list(generator.choice(texts)), generator.choice(texts)
        start, source = generator.randrange(len(tokens)), generator.randrange(len(other))
        tokens[start : start + generator.randrange(3)] = other[source : source + generator.randrange(3)]
        # An explanation can't run forever.
        Result(sales.node, text := "explain " + " ".join(tokens))
        assert sales.node.pgconn.status == psycopg.pq.ConnStatus.OK, text


def test_a_nested_statement_stays_small(sales):
    nested = "qty"
    for _ in range(30):
        nested = f"({nested} / id + 100)"
    sales.check(f"select {nested} from sales order by id")
    for text in ["(" * 5000 + "1" + ")" * 5000, "1" + " + 1" * 5000, "not " * 5000 + "true", "1" + "::int" * 5000]:
        with pytest.raises(psycopg.errors.ProgramLimitExceeded):
            sales.node.execute(f"select {text}".encode())


def test_repeated_operands_and_columns_are_bounded(sales):
    for text, shape in [
        ("true", "({} between symmetric true and false)"),
        ("'1'::jsonb", "nullif({}, '2')"),
        ("(select 1)", "(select *, * from {} t)"),
    ]:
        for _ in range(40):
            text = shape.format(text)
        with pytest.raises(psycopg.errors.ProgramLimitExceeded):
            sales.node.execute(f"select {text}".encode())


def test_a_repeated_call_is_described_once(sales):
    rows = ", ".join(["(uuid())"] * 1200)
    assert sales.node.execute(f"select count(*) from (values {rows}) t".encode()).fetchone() == (1200,)


@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        ("list_transform([3], lambda doc: doc - 1)", [2]),
        ("list_filter([1, 2], doc -> doc > 1)", [2]),
        ("list_reduce([5, 2], (doc, n) -> doc - n)", 3),
        ("(select doc - 1 from range(1) r(doc))", -1),
        ("(select sum(wait) from range(id + 2) r(wait))", 3),
        ("(time '10:00' - '1 hour')::text", "09:00:00"),
        (r"octet_length('\xaa')", 1),
        (r"shop ~ any (['\bnorth'])", True),
        ("'[4, 5]'::json -> id & 1", 5),
        pytest.param("len([" + ", ".join(f"json('{n}') -> 'a'" for n in range(1200)) + "])", 1200, id="many calls"),
    ],
)
def test_additions_leave_the_default_dialect_alone(sales, expression, expected):
    sales.node.execute("set marble.dialect = 'duckdb'")
    # The subtraction makes the translator read the statement.
    assert sales.node.execute(f"select {expression} from sales where id - 1 = 0".encode()).fetchone() == (expected,)


@pytest.mark.parametrize("dialect", ["postgresql", "duckdb"])
def test_errors_reveal_no_columns_outside_the_grants(make_cluster, tmp_path, dialect):
    path = tmp_path / "access-list"
    marble("password", "root", "--role", "admin", "--file", path, input="correct horse\n")
    marble("password", "ann", "--role", "admin", "--on", "main.open", "--file", path, input="correct horse\n")
    cluster = make_cluster(start=False, size=1, flags=["--auth-tokens-path", path])
    cluster.tokens = {"admin": add_token(path, "admin", "admin")}
    cluster.nodes[0].start()
    root, ann = (psycopg.connect(url(cluster.nodes[0], user), password="correct horse", autocommit=True) for user in ("root", "ann"))
    with root, ann:
        root.execute("create table hidden (pay jsonb); create view hidden_view as table hidden")
        ann.execute(f"set marble.dialect = {dialect}".encode())
        for form in [
            "select to_char({1}, '9') from {0}",
            "select {1} / 2 from {0}",
            "select {1} / 2 from query_table('{0}')",
            "update {0} set {1} = {1} / 2",
            "insert into {0} values (1) returning {1} / 2",
            "alter table {0} add check ({1} / 2 > 0)",
            "alter table {0} add n int, alter {1} set not null",
        ]:
            for table in "hidden", "hidden_view":
                errors = [str(Result(ann, form.format(table, name)).error).replace(name, "") for name in ("pay", "zzz")]
                assert errors[0] == errors[1] != "None", form
