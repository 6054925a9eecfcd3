"""An application that writes to PostgreSQL while Alembic migrates its schema."""

import itertools
import random

import alembic.command
import alembic.config
import sqlalchemy
from alembic_history import ACCOUNT_COUNT, VALUES, VIEWED, names
from psycopg import errors

ENVIRONMENT = """from alembic import context

context.configure(connection=context.config.attributes["connection"])
context.run_migrations()
"""
REVISION = """import sqlalchemy as sa
from alembic import op

revision, down_revision = {revision!r}, {previous!r}


def upgrade():
    {body}
"""


class Application:
    """Its Alembic project is in `directory`."""

    def __init__(self, database, directory, seed):
        self._directory, self._random, self._numbers = directory, random.Random(seed), itertools.count(1)
        url = database.url.replace("postgresql:", "postgresql+psycopg:")
        self._engine = sqlalchemy.create_engine(url, poolclass=sqlalchemy.NullPool)
        self._revision_count, self.tables = 0, {}
        (directory / "versions").mkdir(parents=True)
        (directory / "env.py").write_text(ENVIRONMENT)

    def migrate(self, revision):
        """Adds a revision to the project, and runs `alembic upgrade head` in one transaction."""
        number = self._revision_count = self._revision_count + 1
        print(f"revision {number}, {revision.kind}:", *revision.lines, sep="\n    ")
        previous = f"r{number - 1}" if number > 1 else None
        text = REVISION.format(revision=f"r{number}", previous=previous, body="\n    ".join(revision.lines))
        (self._directory / "versions" / f"r{number}_{revision.kind}.py").write_text(text)
        with self._engine.begin() as connection:
            # The writer locks this table first, so the two cannot deadlock.
            if self.tables:
                connection.exec_driver_sql(f"lock {self.tables['accounts'].name} in exclusive mode")
            configuration = alembic.config.Config(attributes={"connection": connection})
            configuration.set_main_option("script_location", str(self._directory))
            alembic.command.upgrade(configuration, "head")
        self.tables = revision.tables

    def write(self, session):
        """Changes all tables in one transaction. Returns false if a migration has outdated its statements."""
        tables, number = self.tables, next(self._numbers)

        def run(template, *values):
            return session.execute(template.format(**names(tables)), values, prepare=False)

        def value(table, column, n=number):
            return VALUES[tables[table].columns[column].type](n)

        def upsert(role, **given):
            columns = tables[role].columns
            listed = ", ".join(each.name for each in columns.values())
            updates = ", ".join(f"{each.name} = excluded.{each.name}" for key, each in columns.items() if key != "balance")
            run(
                f"insert into {tables[role].name} ({listed}) values ({', '.join(['%s'] * len(columns))})"
                f" on conflict ({columns['id'].name}) do update set {updates}",
                *(given.get(key, value(role, key)) for key in columns),
            )

        book = "update {accounts} set {accounts_balance} = {accounts_balance} + %s where {accounts_id} = %s"
        account = value("accounts", "id", self._random.randrange(ACCOUNT_COUNT))
        try:
            with session.transaction():
                upsert("accounts", id=account, balance=0)
                upsert("entries", account=account)
                run(book, value("entries", "amount"), account)
                cancel = "delete from {entries} where {entries_id} = %s returning -{entries_amount}, {entries_account}"
                for row in run(cancel, value("entries", "id", self._random.randrange(number))).fetchall():
                    run(book, *row)
                for role in tables:
                    if role not in VIEWED:
                        upsert(role, id=self._random.randrange(20))
        except (errors.UndefinedTable, errors.UndefinedColumn, errors.NotNullViolation):
            return False
        return True
