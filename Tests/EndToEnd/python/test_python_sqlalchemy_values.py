"""No type, operator or literal of the SQLAlchemy dialect changes a value silently."""

import datetime
import itertools
from decimal import Decimal
from fractions import Fraction

import pytest
import sqlalchemy as sa
from sqlalchemy import orm
from sqlalchemy.dialects import postgresql

pytestmark = pytest.mark.cluster(size=1)
FINE = Decimal("0.000000000123")
EAST = datetime.timezone(datetime.timedelta(hours=2))


@pytest.fixture
def link(engine):
    with engine.connect().execution_options(isolation_level="AUTOCOMMIT") as connection:
        yield connection


def declared(name, **types):
    columns = itertools.starmap(sa.Column, types.items())
    return sa.Table(name, sa.MetaData(), sa.Column("id", sa.Integer, primary_key=True), *columns)


def created(link, name, **types):
    table = declared(name, **types)
    table.create(link)
    return table


def with_literals(link, statement):
    return link.exec_driver_sql(str(statement.compile(link, compile_kwargs={"literal_binds": True})))


@pytest.mark.parametrize(
    ("type_", "value"),
    [
        (sa.Numeric(), Decimal("0.000123")),
        (sa.DECIMAL(), Decimal("12345678901234567890.123456789000")),
        (sa.Numeric(scale=12), FINE),
        (sa.Numeric(38, 30), Decimal("1.2345678901234567890123E-7")),
        (sa.Numeric(asdecimal=False), 0.000123),
        (sa.ARRAY(sa.Numeric), [Decimal("0.000123")]),
        (sa.Float(), 0.1 + 0.2),
        (sa.Float(), float("-inf")),
        (sa.Float(asdecimal=True), FINE),
        (sa.BigInteger(), -(2**63)),
        (sa.LargeBinary(), b"\\x41"),
        (sa.VARBINARY(), b"\xff'\0"),
        (sa.String(), "\\n'%s"),
        (sa.Interval(), datetime.timedelta(-400, 1, 1)),
        (sa.Time(), datetime.time(1, 2, 3, 4)),
        (sa.DateTime(timezone=True), datetime.datetime(2026, 1, 1, microsecond=1, tzinfo=EAST)),
    ],
)
def test_a_value_is_stored_as_a_parameter_and_as_a_literal(link, table, type_, value):
    t = created(link, table, v=type_)
    link.execute(t.insert(), {"id": 1, "v": value})
    with_literals(link, t.insert().values(id=2, v=value))
    assert link.scalars(sa.select(t.c.v)).all() == [value, value]


def test_the_offset_of_a_literal_is_not_ignored(link, table):
    t = created(link, table, moment=sa.DateTime, clock=sa.Time(timezone=True))
    with_literals(link, t.insert().values(id=1, moment=datetime.datetime(2026, 1, 1, 12, tzinfo=EAST)))
    assert link.scalar(sa.select(t.c.moment)) == datetime.datetime(2026, 1, 1, 10)
    change = t.update().values(clock=datetime.time(12, tzinfo=EAST))
    with pytest.raises(sa.exc.CompileError):
        with_literals(link, change)
    with pytest.raises(sa.exc.DataError, match="time zone"):
        link.execute(change)


def test_a_value_is_not_rounded_to_a_scale_that_was_not_declared(link, table):
    t = created(link, table, v=sa.Numeric, whole=sa.Numeric(10), many=sa.ARRAY(sa.Numeric), cents=sa.Numeric(9, 2))
    link.execute(t.insert(), {"id": 1, "v": 0.1 + 0.2})
    for arguments in (
        (t.insert(), [{"id": 2, "v": 1}, {"id": 3, "v": FINE}]),
        (t.insert().values([{"id": 2, "v": 1}, {"id": 3, "v": str(FINE)}]),),
        (t.update().values(v=1e-12),),
        (t.update().values(v=sa.literal(FINE)),),
        (t.update().ordered_values((t.c.v, sa.literal(FINE))),),
        (t.update().values(v=sa.bindparam("x", type_=sa.Numeric)), {"x": FINE}),
        (t.insert().values(id=2, v=sa.literal(FINE)),),
        (t.insert().values([{"id": 2, "v": 1}, {"id": 3, "v": sa.literal(FINE)}]),),
        (postgresql.insert(t).values(id=1).on_conflict_do_update(index_elements=["id"], set_={"v": sa.literal(FINE)}),),
        (t.update().values(v=sa.bindparam("new")), {"new": FINE}),
        (t.update().values(whole=Decimal("1.5")),),
        (t.update().values(many=[FINE]),),
        (postgresql.insert(t).values(id=1).on_conflict_do_update(index_elements=["id"], set_={"v": FINE}),),
    ):
        with pytest.raises(sa.exc.DataError, match="scale"):
            link.execute(*arguments)
    link.execute(t.update().where(t.c.v.between(FINE, 1), t.c.v.not_in([FINE])).values(cents=Decimal("1.239")))
    assert link.execute(t.select()).all() == [(1, Decimal("0.3"), None, None, Decimal("1.24"))]


def test_the_scale_of_an_existing_column_decides_what_the_orm_stores(link, table):
    class Rate(orm.declarative_base()):
        __tablename__ = table
        id: orm.Mapped[int] = orm.mapped_column(primary_key=True)
        narrow: orm.Mapped[Decimal]
        wide: orm.Mapped[Decimal]

    link.exec_driver_sql(f"create table {table} (id int primary key, narrow numeric, wide numeric(38, 20))")
    with orm.Session(link.engine) as session:
        session.add(rate := Rate(id=1, narrow=1, wide=FINE))
        session.commit()
        assert rate.wide == FINE
        with pytest.raises(sa.exc.DataError, match="'narrow' has the scale 3"):
            session.execute(sa.update(Rate).values(narrow=Decimal("0.000123")))
        rate.narrow = Decimal("0.000123")
        with pytest.raises(sa.exc.DataError, match="'narrow' has the scale 3"):
            session.commit()


@pytest.mark.parametrize(
    ("type_", "numbers"),
    [
        (sa.BigInteger, [1, 2, 7, 10**9, 1_790_000_000_999_999_999, 2**63 - 1]),
        (sa.Numeric, list(map(Decimal, ["0.1", "0.3", "7", "12345678901234567890123.000000001"]))),
        (sa.Numeric(9, 2), list(map(Decimal, ["0.01", "0.1", "0.3", "9999999.99"]))),
        (sa.Float, [0.5, 2.0, 7.25]),
    ],
)
def test_floor_division_is_exact_and_a_remainder_has_the_sign_of_the_dividend(link, table, type_, numbers):
    t = created(link, table, a=type_, b=type_)
    pairs = list(itertools.product(numbers + [type(each)(f"-{each}") for each in numbers], repeat=2))
    link.execute(t.insert(), [{"id": id_, "a": a, "b": b} for id_, (a, b) in enumerate(pairs)])
    found = link.execute(sa.select(t.c.a // t.c.b, t.c.a % t.c.b, 2 * (t.c.a // -7)).order_by(t.c.id)).all()
    exact = [map(Fraction, each) for each in pairs]
    assert found == [(a // b, a - int(a / b) * b, 2 * (a // -7)) for a, b in exact]
    assert {type(each) for row in found for each in row} == {type(numbers[0])}
    bucket = t.c.id // 1000
    assert link.execute(sa.select(bucket, sa.func.count()).group_by(bucket)).all() == [(0, len(pairs))]


def test_a_product_with_a_long_decimal_does_not_overflow(link, table):
    t = created(link, table, v=sa.Numeric, fine=sa.Numeric)
    fine, third = Decimal("5000.123456789"), Decimal(1) / 3
    link.execute(t.insert(), {"id": 1, "v": 5000, "fine": fine})
    for factor in third, -third / 100, Decimal("1.19"), FINE:
        for product in t.c.v * factor, factor * t.c.v * t.c.id, sa.func.sum(t.c.v) * factor:
            query = sa.select(product)
            assert link.scalar(query) == with_literals(link, query).scalar() == 5000 * Fraction(factor)
    product = t.c.fine * FINE
    assert link.scalar(sa.select(product).group_by(product)) == fine * FINE
    assert abs(link.scalar(sa.select(t.c.fine * third)) - fine * third) < Decimal("1e-23")
    link.execute(t.update().values(v=t.c.v * third))
    assert link.scalar(sa.select(t.c.v)) == Decimal("1666.666666667")


def test_a_declared_scale_rounds_a_float_but_not_a_quotient_of_decimals(link, table):
    t = created(link, table, v=sa.Numeric(10, 2))
    link.execute(t.insert(), {"id": 1, "v": Decimal("199.99")})
    query = sa.select((t.c.v * (1 + 0.07 / 12)).label("product"), (t.c.v / 8).label("quotient"))
    for each in query, query.subquery().select():
        assert link.execute(each).one() == (Decimal("201.16"), Decimal("24.99875"))


@pytest.mark.parametrize("is_literal", [False, True])
def test_expressions_keep_their_digits(link, is_literal):
    def value(given, type_=None):
        return sa.literal(given, type_, literal_execute=is_literal)

    cents = sa.Numeric(9, 2)
    for expression, expected in (
        (sa.cast(value(FINE), sa.Numeric), FINE),
        (sa.cast(str(FINE), sa.Numeric), FINE),
        (sa.cast(value(str(FINE)), sa.Numeric), FINE),
        (sa.cast(value(1.1234567890123), sa.Numeric), Decimal("1.1234567890123")),
        (sa.cast(value(2**63 - 1), sa.Numeric), Decimal(2**63 - 1)),
        (sa.cast(value(1000.5), sa.Numeric) * sa.cast(value(1000.5), sa.Numeric), Decimal("1001000.25")),
        (sa.cast(value(2**40, sa.Numeric), sa.Numeric) * 2**40, Decimal(2**80)),
        (sa.cast(Decimal("1e-30"), sa.Numeric), Decimal("1e-30")),
        (sa.func.round(sa.cast(value(2) / value(3), sa.Numeric), 2), Decimal("0.67")),
        (sa.cast(1.1, sa.Numeric(38, 18)), Decimal("1.1")),
        (value(1) / value(10**12), Decimal("1e-12")),
        (value(Decimal(1), cents) / value(Decimal(8), cents), Decimal("0.125")),
        (value(Decimal("0.3")) / value(Decimal("0.1")), Decimal(3)),
        (value(0.1) + value(0.2), 0.1 + 0.2),
        (-value(-5) + 1, 6),
        (sa.func.sum(value(2**62 + 1)) // 1, 2**62 + 1),
        (sa.func.abs(value(2**62 + 1)) // -2, -(2**61) - 1),
        (value(datetime.timedelta(1)) / 16, datetime.timedelta(minutes=90)),
        (value(datetime.timedelta(1)) * -1.5, datetime.timedelta(hours=-36)),
    ):
        found = link.scalar(sa.select(expression))
        assert (found, type(found)) == (expected, type(expected)), str(expression.compile(link))
