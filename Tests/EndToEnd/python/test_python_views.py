"""Materialized views in the package marbledb and its SQLAlchemy dialect."""

import marbledb
import pytest
import sqlalchemy as sa
from marbledb._statements import Statement

pytestmark = pytest.mark.cluster(size=1)
# Only an explicit refresh changes this view during a test.
CREATE = """create materialized view s."My ""v" with (refresh_interval = '1 day')
    as select kind, max(amount::int) as peak from s.t group by all"""
VIEW, QUOTED = 's.My "v', 's."My ""v"'


@pytest.fixture
def db(cluster):
    with marbledb.connect(cluster.endpoints) as connection:
        connection.sql("create schema s")
        connection.sql("create table s.t as select 'a' as kind, '1' as amount")
        yield connection
        connection.rollback()
        connection.sql("drop schema s cascade")


def test_views_are_listed_and_refreshed(db):
    assert db.materialized_views() == []
    db.sql(CREATE)
    db.sql("insert into s.t values ('a', '2')")
    db.refresh(VIEW)
    assert db.read(VIEW).to_pylist() == [{"kind": "a", "peak": 2}]
    (view,) = db.materialized_views()
    assert (view["view"], view["state"], view["lag_seconds"], view["error"]) == (VIEW, "current", 0, None)

    db.sql("insert into s.t values ('a', 'many')")
    with pytest.raises(marbledb.DatabaseError, match="many"):
        db.refresh(VIEW)
    (view,) = db.materialized_views()
    assert view["state"] == "failed" and "many" in view["error"]
    # A stored name doesn't depend on the default schema.
    db.sql("use s")
    with pytest.raises(marbledb.ProgrammingError) as missing:
        db.refresh(VIEW.removeprefix("s."))
    assert missing.value.reason == "object_not_found"


def test_a_cursor_needs_no_commit_for_the_statements(db):
    cursor = db.cursor()
    for statement, count in (CREATE, 1), (f"refresh materialized view {QUOTED}", 1), (f"drop materialized view {QUOTED}", 0):
        assert cursor.execute(statement).description is None
        assert db.read("s.t").num_rows == 1 and len(db.materialized_views()) == count
    assert "Strategy" in str(cursor.execute(f"explain {CREATE}").fetchall())


def test_a_refresh_leaves_the_transaction_of_a_cursor_open(db):
    cursor = db.cursor().execute(CREATE)
    cursor.execute("insert into s.t values ('a', '5')")
    cursor.execute(f"refresh materialized view {QUOTED}")
    assert cursor.execute(f"from {QUOTED}").fetchall() == [("a", 1)]
    db.rollback()
    assert db.read("s.t").num_rows == 1


def test_an_interrupted_refresh_is_repeated(db, monkeypatch):
    db.sql(CREATE)
    send, failures = Statement._send, [marbledb.UnavailableError("the connection was lost")]

    def interrupt(*arguments):
        if failures:
            raise failures.pop()
        return send(*arguments)

    monkeypatch.setattr(Statement, "_send", interrupt)
    db.refresh(VIEW)
    assert not failures


def test_sqlalchemy_reflects_materialized_views(db, engine):
    with engine.begin() as connection:
        for statement in CREATE, "create view s.plain as from s.t", f"create index by_peak on {QUOTED} (peak)":
            connection.exec_driver_sql(statement)
    inspector, name = sa.inspect(engine), VIEW.removeprefix("s.")
    assert inspector.get_materialized_view_names("s") == [name] and inspector.get_materialized_view_names() == []
    assert (inspector.get_table_names("s"), inspector.get_view_names("s")) == (["t"], ["plain"])
    assert inspector.has_table(name, "s") and "max(amount::int)" in inspector.get_view_definition(name, "s")
    assert [each["name"] for table in (name, "t") for each in inspector.get_indexes(table, "s")] == ["by_peak"]

    metadata = sa.MetaData(schema="s")
    metadata.reflect(engine)
    assert set(metadata.tables) == {"s.t"}
    metadata.reflect(engine, views=True)
    assert isinstance(metadata.tables[VIEW].c.peak.type, sa.Integer)
    with engine.connect() as connection:
        assert connection.execute(metadata.tables[VIEW].select()).all() == [("a", 1)]
