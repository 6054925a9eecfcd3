"""Alembic's commands, operations and autogenerate."""

import io
import os
import re
import shlex
import subprocess
import sys

import alembic.config
import marbledb
import pytest
import sqlalchemy as sa
from alembic import autogenerate
from alembic.migration import MigrationContext
from alembic.operations import Operations
from marbledb.sqlalchemy import NamedType
from rig.processes import ROOT
from sqlalchemy_columns import key

pytestmark = [pytest.mark.cluster(size=1), pytest.mark.filterwarnings("error::UserWarning", "ignore::marbledb.Warning")]

# Installing the package would register the dialect.
COMMANDS = """
import shlex, sys, alembic.config, sqlalchemy.dialects
sqlalchemy.dialects.registry.register("marbledb", "marbledb.sqlalchemy", "MarbleDialect")
for line in sys.argv[1:]:
    alembic.config.main(shlex.split(line)[1:])
"""


@pytest.fixture
def link(engine):
    """A connection to a database without tables."""
    with engine.connect() as connection:
        yield connection
        connection.rollback()
        for name in sa.inspect(connection).get_table_names():
            connection.exec_driver_sql(f'drop table "{name}" cascade')


@pytest.fixture
def op(link):
    return Operations(MigrationContext.configure(link))


def models(*items, **options):
    return sa.Table("t", sa.MetaData(**options), *items).metadata


def plan(link, tables, **options):
    context = MigrationContext.configure(link, opts={"compare_server_default": True, **options})
    return autogenerate.produce_migrations(context, tables)


def migrate(link, operations, expected):
    """Runs operations as the code of a revision, and checks that a second autogenerate is empty."""
    context = MigrationContext.configure(link)
    code = autogenerate.render_python_code(operations, migration_context=context)
    exec(f"if True:\n    {code}", {"op": Operations(context), "sa": sa, "marbledb": marbledb})
    assert plan(link, expected).upgrade_ops.as_diffs() == [], code


def round_trip(link, before, after):
    migrate(link, plan(link, before).upgrade_ops, before)
    revision = plan(link, after)
    assert not revision.upgrade_ops.is_empty()
    migrate(link, revision.upgrade_ops, after)
    migrate(link, revision.downgrade_ops, before)


@pytest.fixture(params=["this process", pytest.param("new processes", marks=pytest.mark.slow)])
def run(request, tmp_path, monkeypatch, capsys):
    """Runs Alembic's command lines in `tmp_path`, and returns their output."""

    def run_here(*lines):
        for line in lines:
            alembic.config.main(shlex.split(line)[1:])
            sys.modules.pop("models", None)
        return capsys.readouterr().out

    def run_in_new_process(*lines):
        environment = {**os.environ, "PYTHONPATH": str(ROOT / "clients/python/src")}
        command = [sys.executable, "-c", COMMANDS, *lines]
        done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, timeout=300)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    # A project changes the import path and the logging of its process.
    monkeypatch.setattr(sys, "path", list(sys.path))
    monkeypatch.setattr("logging.config.fileConfig", lambda *_: None)
    monkeypatch.chdir(tmp_path)
    return run_here if request.param == "this process" else run_in_new_process


def test_the_commands_of_the_manual_run_in_a_new_project(link, tmp_path, run):
    def edit(name, pattern, replacement):
        (tmp_path / name).write_text(re.sub(pattern, replacement, (tmp_path / name).read_text()))

    page = (ROOT / "docs/usage/sqlalchemy.md").read_text()
    source, commands = (re.search(rf"```{each}\n(.*?)```", page, re.DOTALL)[1] for each in ("python", "sh"))
    (tmp_path / "models.py").write_text(source)
    run("alembic init migrations")
    edit("alembic.ini", "sqlalchemy.url = .*", f"sqlalchemy.url = {link.engine.url}")
    edit("migrations/env.py", "target_metadata = None", "import models; target_metadata = models.Base.metadata")
    run(*commands.splitlines())
    assert sa.inspect(link).get_table_names() == ["alembic_version"]

    (tmp_path / "models.py").write_text(source + "    number: orm.Mapped[int] = orm.mapped_column(index=True)\n")
    output = run("alembic upgrade head", *commands.splitlines(), "alembic upgrade head --sql")
    link.exec_driver_sql("drop table alembic_version")
    for statement in output[output.index("CREATE TABLE") :].split(";")[:-1]:
        link.exec_driver_sql(statement)
    link.commit()
    run("alembic check")


def test_no_type_differs_from_its_reflection(link):
    types = [
        *(sa.SmallInteger, sa.BigInteger, sa.Boolean, sa.Float, sa.Float(10), sa.REAL, sa.Double, sa.DOUBLE_PRECISION),
        *(sa.Numeric, sa.Numeric(10), sa.DECIMAL(10, 2), sa.String(5), sa.CHAR(2), sa.NVARCHAR(3), sa.UnicodeText),
        *(sa.Date, sa.Time, sa.DateTime, sa.DateTime(timezone=True), sa.Interval, sa.LargeBinary, sa.PickleType),
        *(sa.JSON, sa.Uuid, sa.Uuid(native_uuid=False), sa.ARRAY(sa.String(3)), sa.ARRAY(sa.Integer, dimensions=2)),
        *(sa.Enum("a=b=c", "it's (b)", name="e"), sa.Enum("a", native_enum=False)),
        *(NamedType("struct(x int)"), sa.BigInteger().with_variant(sa.Integer, "sqlite")),
    ]
    round_trip(link, models(*(sa.Column(f"c{n}", each) for n, each in enumerate(types))), sa.MetaData())


def test_no_default_differs_from_its_reflection(link):
    defaults = [
        *((sa.Integer, each) for each in ("0", sa.text("-1"), sa.text("1+1"), sa.text("null"))),
        *((sa.Boolean, each) for each in ("0", "true", sa.false())),
        *((sa.String, each) for each in ("", "it's 100%", "now()")),
        *((sa.DateTime, each) for each in (sa.func.now(), sa.func.current_timestamp(), "2026-01-02 03:04:05")),
        *((sa.Uuid, sa.text("UUID( )")), (sa.JSON, '{"a":1}'), (sa.Numeric(5, 2), "1.5"), (sa.Enum("a"), "a")),
    ]
    columns = [sa.Column(f"c{n}", type_, server_default=each) for n, (type_, each) in enumerate(defaults)]
    round_trip(link, models(*columns), sa.MetaData())


def c(type_=sa.Integer, *arguments, **options):
    return sa.Column("The c", type_, *arguments, **options)


CHANGES = {
    "column": ([], [c(nullable=False, index=True)]),
    "nullable": ([c()], [c(nullable=False)]),
    "default": ([c(sa.String, server_default="a")], [c(sa.String, server_default="A")]),
    "type and default": ([c(server_default="1")], [c(sa.String, server_default="none")]),
    "scale": ([c(sa.Numeric(9))], [c(sa.Numeric(9, 2))]),
    "zone": ([c(sa.DateTime)], [c(sa.DateTime(timezone=True))]),
    "label": ([c(sa.Enum("a", name="e"))], [c(sa.Enum("a", "b", name="e"))]),
    "unique": ([c()], [c(), sa.UniqueConstraint("The c", name="One c")]),
    "unnamed unique": ([c(unique=True)], [c()]),
    "unique index": ([c(index=True)], [c(index=True, unique=True)]),
    "ordered index": ([c()], [c(), sa.Index("latest", sa.desc(sa.column("The c")), "id")]),
    "foreign key": ([], [c(sa.Integer, sa.ForeignKey("t.id", name="parent"))]),
    "unnamed foreign key": ([c(sa.Integer, sa.ForeignKey("t.id"))], []),
    "computed": ([], [c(sa.Integer, sa.Computed("n*2"))]),
    "identity": ([c(nullable=False)], [c(sa.Integer, sa.Identity(start=5, cache=10))]),
    "always": ([c(sa.Integer, sa.Identity())], [c(sa.Integer, sa.Identity(always=True))]),
}


@pytest.mark.slow
@pytest.mark.parametrize("change", CHANGES)
def test_a_change_is_detected_applied_and_reverted(link, change):
    round_trip(link, *(models(key(), sa.Column("n", sa.Integer), *each) for each in CHANGES[change]))


def test_a_key_remains_generated_without_its_explicit_identity(link):
    models(key(sa.Identity(always=True))).create_all(link)
    migrate(link, plan(link, models(key())).upgrade_ops, models(key(sa.Identity())))


def test_a_new_column_can_have_a_check(op):
    op.create_table("t", key())
    for _ in range(2):
        op.add_column("t", sa.Column("n", sa.Integer, sa.CheckConstraint("n > 0", name="positive")), if_not_exists=True)
    with pytest.raises(sa.exc.IntegrityError):
        op.execute("insert into t (n) values (0)")


def test_a_referenced_key_is_widened(link):
    def tree(type_):
        return models(sa.Column("id", type_, primary_key=True), c(type_, sa.ForeignKey("t.id")))

    round_trip(link, tree(sa.Integer), tree(sa.BigInteger))


def test_a_model_can_name_the_default_schema(link):
    round_trip(link, models(key(), c(sa.Integer, sa.ForeignKey("t.id"), index=True), schema="main"), sa.MetaData())


def test_a_function_can_compare_the_defaults_of_a_table_with_a_generated_key(link):
    (tables := models(key())).create_all(link)
    assert plan(link, tables, target_metadata=tables, compare_server_default=lambda *_: None).upgrade_ops.is_empty()


def test_operations_keep_the_rows_of_a_table_in_a_schema(link, op):
    op.execute("create schema s")
    rows = op.create_table("a", key(), sa.Column("mail", sa.String(9)), c(sa.String), schema="s")
    op.bulk_insert(rows, [{"mail": "a", "The c": "1 kg"}, {"mail": "b", "The c": None}])
    op.rename_table("a", "b", schema="s")
    with op.batch_alter_table("b", schema="s") as batch:
        batch.create_unique_constraint("one_mail", ["mail"])
        batch.alter_column("mail", type_=sa.String(99))
        batch.drop_constraint("one_mail")
        using = 'coalesce("The c"[:1]::int, 0)'
        batch.alter_column("The c", type_=sa.Integer, postgresql_using=using, nullable=False, new_column_name="kg")
        batch.create_check_constraint("light", "kg < 5")
        batch.drop_constraint("light")
    op.add_column("b", sa.Column("parent", sa.Integer, sa.ForeignKey("s.b.id")), schema="s", inline_references=True)
    with pytest.raises(sa.exc.ProgrammingError, match="is not nullable"):
        op.add_column("b", c(nullable=False), schema="s")
    with pytest.warns(marbledb.Warning, match="comment on b.kg"):
        op.alter_column("b", "kg", comment="weight", schema="s")
    op.execute("insert into s.b (mail, kg) values ('a', 9)")
    stored = link.exec_driver_sql("select * exclude (id) from s.b order by id").all()
    assert stored == [("a", 1, None), ("b", 0, None), ("a", 9, None)]


def test_a_recreated_table_continues_its_keys(link, op):
    op.bulk_insert(op.create_table("t", key(), c()), [{"The c": 1}, {"The c": 2}])
    with op.batch_alter_table("t", recreate="always") as batch:
        batch.alter_column("id", new_column_name="number")
    assert link.exec_driver_sql("insert into t default values returning number").scalar() == 3


def test_a_table_with_options_is_not_recreated(link, op):
    link.exec_driver_sql("create table t (id int primary key, v int) with (version_column = 'v')")
    with pytest.raises(sa.exc.CompileError, match="has options"), op.batch_alter_table("t", recreate="always") as batch:
        batch.add_column(c())


def test_options_that_would_have_no_effect_are_refused():
    op = Operations(MigrationContext.configure(url="marbledb://", opts={"as_sql": True, "output_buffer": io.StringIO()}))
    with pytest.raises(sa.exc.CompileError, match="identity of t.id"):
        op.alter_column("t", "id", server_default=sa.Identity(increment=2), existing_server_default=sa.Identity())
    with pytest.raises(sa.exc.ArgumentError, match="type_"):
        op.alter_column("t", "id", marbledb_using="1")
