"""The SQLAlchemy dialect of the package marbledb, alone and under pandas."""

import datetime
import decimal
import re
import subprocess
import sys
import uuid
from xml.etree import ElementTree

import marbledb
import numpy as np
import pandas
import pyarrow as pa
import pytest
import sqlalchemy as sa
from rig.processes import ROOT
from sqlalchemy import orm
from sqlalchemy.dialects import postgresql

pytestmark = pytest.mark.cluster(size=1)


def test_the_url_has_the_arguments_of_connect():
    def arguments(url):
        return sa.make_url(url).get_dialect()().create_connect_args(sa.make_url(url))

    assert arguments("marbledb://ann:secret@[::1]?nodes=b:2,c:3&nodes=d:4&tls=true&timeout=2") == (
        [["[::1]:5001", "b:2", "c:3", "d:4"]],
        {"user": "ann", "password": "secret", "tls": True, "timeout": 2.0},
    )
    for url in "marbledb://a:1?tsl=true", "marbledb://a:1?tls=maybe", "marbledb://a:1/sales":
        with pytest.raises(sa.exc.ArgumentError):
            arguments(url)


def test_reflection_reports_types_keys_nullability_and_defaults(cluster, engine, table):
    fields = [
        pa.field("Order", pa.string()),
        pa.field("id", pa.int64()),
        pa.field("price", pa.decimal128(9, 2), nullable=False),
        pa.field("at", pa.timestamp("us", "UTC")),
        pa.field("tags", pa.list_(pa.string())),
        pa.field("point", pa.struct([("x", pa.float64())])),
    ]
    row = ("a", 1, decimal.Decimal("1.50"), datetime.datetime(2026, 1, 2, tzinfo=datetime.UTC), ["t"], {"x": 0.5})
    with marbledb.connect(cluster.endpoints) as db:
        db.write(table, pa.table([[each] for each in row], pa.schema(fields)), primary_key=["id", "Order"])
        db.sql(f"alter table {table} add column rating int default 3")
    inspector = sa.inspect(engine)
    assert table in inspector.get_table_names("main")
    assert inspector.has_table(table.upper()) and not inspector.has_table(table, "other")
    assert inspector.get_pk_constraint(table)["constrained_columns"] == ["id", "Order"]
    assert [(repr(each["type"]), each["nullable"], each["default"]) for each in inspector.get_columns(table)] == [
        ("VARCHAR()", False, None),
        ("BIGINT()", False, None),
        ("NUMERIC(precision=9, scale=2)", False, None),
        ("TIMESTAMP(timezone=True)", True, None),
        ("ARRAY(VARCHAR())", True, None),
        ("NamedType('STRUCT(x DOUBLE)')", True, None),
        ("INTEGER()", True, "3"),
    ]
    reflected = sa.Table(table, sa.MetaData(), schema="main", autoload_with=engine)
    with engine.begin() as connection:
        connection.execute(reflected.update().where(reflected.c.id == 1).values(rating=4))
        assert connection.execute(reflected.select()).all() == [(*row, 4)]
    with pytest.raises(sa.exc.NoSuchTableError):
        inspector.get_columns("missing")


def test_constraints_indexes_and_types_are_created_enforced_and_reflected(engine):
    created = sa.Table(
        "Orders",
        sa.MetaData(schema="Sales Team"),
        sa.Column("id", sa.Uuid, primary_key=True, server_default=sa.func.uuid()),
        sa.Column("Order No", sa.Integer),
        sa.Column("state", sa.Enum("new", "it's, done"), server_default="new"),
        sa.Column("document", sa.JSON),
        sa.UniqueConstraint("Order No", name="one_number"),
        sa.CheckConstraint('"Order No" > 0', name="positive"),
        sa.Index("by_state", "state", "Order No"),
    )
    with engine.begin() as connection:
        connection.execute(sa.schema.CreateSchema("Sales Team"))
        created.create(connection)
        connection.exec_driver_sql('create view "Sales Team".recent as select id, state from "Sales Team"."Orders"')
        (key,) = connection.execute(created.insert(), {"Order No": 1, "document": {"a": [1]}}).inserted_primary_key
    for number in 0, 1:
        with pytest.raises(sa.exc.IntegrityError), engine.begin() as connection:
            connection.execute(created.insert(), {"Order No": number})

    inspector = sa.inspect(engine)
    name = "Orders", "Sales Team"
    assert inspector.has_schema("sales team") and "Orders" not in inspector.get_table_names()
    assert (inspector.get_table_names(name[1]), inspector.get_view_names(name[1])) == (["Orders"], ["recent"])
    assert inspector.get_unique_constraints(*name) == [{"name": "one_number", "column_names": ["Order No"]}]
    assert inspector.get_check_constraints(*name) == [{"name": "positive", "sqltext": '("Order No" > 0)'}]
    assert inspector.get_indexes(*name) == [{"name": "by_state", "column_names": ["state", "Order No"], "unique": False}]
    reflected = sa.MetaData()
    reflected.reflect(engine, schema=name[1], views=True)
    orders, recent = reflected.tables["Sales Team.Orders"], reflected.tables["Sales Team.recent"]
    assert orders.c.state.type.enums == ["new", "it's, done"] and isinstance(key, uuid.UUID)
    with engine.begin() as connection:
        assert connection.execute(orders.select().where(orders.c.id == key)).all() == [(key, 1, "new", {"a": [1]})]
        assert connection.execute(recent.select()).all() == [(key, "new")]
        orders.drop(connection)
        orders.create(connection)
    assert sa.inspect(engine).get_indexes(*name) == inspector.get_indexes(*name)


def test_a_temporary_table_belongs_to_its_connection(engine, table):
    temporary = sa.Table(table, sa.MetaData(), sa.Column("id", sa.Integer, primary_key=True), prefixes=["TEMPORARY"])
    with engine.connect() as own, engine.connect() as other:
        temporary.create(own)
        own.execute(temporary.insert(), [{"id": 1}, {"id": 2}])
        own.commit()
        assert [sa.inspect(each).get_temp_table_names() for each in (own, other)] == [[table], []]
        assert table not in sa.inspect(own).get_table_names()
        reflected = sa.Table(table, sa.MetaData(), autoload_with=own)
        assert own.scalar(sa.select(sa.func.sum(*reflected.primary_key))) == 3


def test_the_orm_commits_rolls_back_and_upserts(engine, table):
    class Base(orm.DeclarativeBase):
        pass

    class Item(Base):
        __tablename__ = table
        id: orm.Mapped[int] = orm.mapped_column(primary_key=True)
        weight: orm.Mapped[float]

    Base.metadata.create_all(engine)
    with orm.Session(engine) as session:
        session.add_all([Item(id=1, weight=0.1), Item(id=2, weight=0.2)])
        session.commit()
        session.get(Item, 1).weight = 0.7
        session.commit()
        session.add(Item(id=3, weight=0))
        session.flush()
        with pytest.raises(sa.exc.IntegrityError):
            session.execute(sa.insert(Item).values(id=2, weight=0))
        session.rollback()
        upsert = postgresql.insert(Item).values(id=2, weight=0.3)
        session.execute(upsert.on_conflict_do_update(index_elements=["id"], set_={"weight": upsert.excluded.weight}))
        session.commit()
        assert session.execute(sa.select(Item.id, Item.weight).order_by(Item.id)).all() == [(1, 0.7), (2, 0.3)]


def test_pandas_writes_and_reads_a_frame_with_its_defaults(engine, table):
    frame = pandas.DataFrame(
        {
            "n": [1, 2],
            "x": [0.1, None],
            "Text Column": ["ü", None],
            "flag": [True, False],
            "at": pandas.to_datetime(["2026-01-31 12:00:00.000001", None]),
            "utc": pandas.to_datetime(["2026-01-31 12:00:00.000001", None], utc=True),
        }
    )
    for _ in range(2):
        assert frame.to_sql(table, engine, if_exists="replace") == 2
    assert [each["column_names"] for each in sa.inspect(engine).get_indexes(table)] == [["index"]]
    pandas.testing.assert_frame_equal(pandas.read_sql(table, engine).drop(columns="index"), frame)
    frame.to_sql(table, engine, if_exists="append", method="multi")
    assert pandas.read_sql(f"select sum(n)::int as n from {table} where n > ?", engine, params=(1,))["n"][0] == 4
    with pytest.raises(sa.exc.IntegrityError):
        sa.Index("one", sa.Table(table, sa.MetaData(), autoload_with=engine).c.n, unique=True).create(engine)


@pytest.mark.parametrize("chunksize", [None, pytest.param(5000, marks=pytest.mark.slow)])
def test_pandas_writes_a_frame_above_the_limit_of_a_transaction(engine, table, chunksize):
    frame = pandas.DataFrame({"id": np.arange(24_000), "text": [f"{each:01000}" for each in range(24_000)]})
    with engine.begin() as connection:
        connection.exec_driver_sql("select 1")
        connection.execute(sa.schema.CreateSchema("large", if_not_exists=True))
        assert frame.to_sql(table, connection, schema="large", index=False, chunksize=chunksize) == len(frame)
    pandas.testing.assert_frame_equal(pandas.read_sql(f"select * from large.{table} order by id", engine), frame)


@pytest.mark.slow
@pytest.mark.parametrize(("tool", "suite"), [("SQLAlchemy", "test_suite.py"), ("Alembic", "test_alembic_suite.py")])
def test_the_suite_of_a_tool_has_the_results_in_the_manual(make_cluster, tmp_path, tool, suite):
    url, report = f"marbledb://{make_cluster(size=1).endpoints}", tmp_path / "report.xml"
    options = ["--dburi", url, "--quiet", "--tb=line", "--maxfail=20", f"--junitxml={report}", f"--basetemp={tmp_path}/suite"]
    done = subprocess.run(
        [sys.executable, "-m", "pytest", suite, *options],
        cwd=ROOT / "clients/python/tests",
        capture_output=True,
        text=True,
        timeout=2400,
    )
    assert done.returncode == 0, done.stdout[-8000:] + done.stderr

    section = (ROOT / "docs/usage/sqlalchemy.md").read_text().split("## Limitations")[1]
    limitations = re.findall(r"^\| (.+?) \|", section, re.MULTILINE)
    limitations.append("JSON elements can't be compared portably")  # The suite skips these for every database.
    results = ElementTree.parse(report)
    reasons = [each.get("message") for each in results.iter("skipped")]
    assert [reason for reason in reasons if not any(each in reason for each in limitations)] == []
    passed = len(list(results.iter("testcase"))) - len(reasons)
    row = rf"^\| {tool}.* \| {passed:,} \| {len(reasons)} \|"
    assert re.search(row, (ROOT / "docs/usage/python-tools.md").read_text(), re.MULTILINE), row
