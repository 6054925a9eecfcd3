"""A source and a chain of views follow a seeded sequence of Alembic migrations under writes, and nobody intervenes."""

import contextlib
import os
import random
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from alembic_application import Application
from alembic_history import VIEWED, names, revisions
from postgres_pipeline import shared_pipeline, single_node  # noqa: F401
from rig.processes import wait_until
from rig.sql import REFUSED, query, rows_of

SEED = int(os.environ.get("SEED", "1"))
#: `{s}` is the schema's prefix.
VIEWS = {
    "postings": """select e.{entries_id}, a.{accounts_region} as region, e.{entries_amount} as amount
        from {s}{entries} e join {s}{accounts} a on e.{entries_account} = a.{accounts_id}""",
    "posted": "select region, count(*) as n, sum(amount) as total, max(amount) as largest from {s}postings group by region",
    "held": "select {accounts_region} as region, sum({accounts_balance}) as total from {s}{accounts} group by {accounts_region}",
    "books": """select h.region, h.total as held, coalesce(p.total, 0) as posted
        from {s}held h left join {s}posted p on h.region = p.region""",
}
SUMS = "select (select sum({accounts_balance}) from {s}{accounts}), (select sum({entries_amount}) from {s}{entries})"


@contextlib.contextmanager
def repeating(step, pause_seconds):
    """Repeats a step in a thread. Yields a function that waits for two more successes, and raises the step's error."""
    is_done, success_count = threading.Event(), 0

    def repeat():
        nonlocal success_count
        while not is_done.wait(pause_seconds):
            success_count += step()

    def wait():
        goal = success_count + 2
        wait_until(lambda: future.done() or success_count >= goal, 60, "a concurrent client makes progress")
        if future.done():
            future.result()

    with ThreadPoolExecutor(1) as pool:
        future = pool.submit(repeat)
        try:
            yield wait
        finally:
            is_done.set()
        future.result()


class Auditor:
    """Reads MarbleDB, and requires that the balances equal the entries, both in the tables and in the last view."""

    def __init__(self, pipeline):
        self.pipeline = pipeline
        self.sums = self.current_sums()

    def current_sums(self):
        """The query with MarbleDB's current names, which lag behind PostgreSQL's."""
        found = {}
        columns = f"select table_name, column_name from information_schema.columns where table_schema = '{self.pipeline.schema}'"
        for table, column in self.pipeline.sql(columns):
            if (role := table.partition("_")[0]) in VIEWED:
                assert found.setdefault(role, table) == table, "a renamed table remains under its old name"
                found[f"{role}_{column.partition('_')[0]}"] = column
        return SUMS.format(s=f"{self.pipeline.schema}.", **found)

    def read(self):
        books = self.pipeline.sql(f"select held, posted from {self.pipeline.target('books')}")
        assert books, "the view is empty"
        assert all(held == posted for held, posted in books), f"the view has part of a transaction: {books}"
        try:
            ((balances, amounts),) = self.pipeline.sql(self.sums)
        except REFUSED:
            # Only a rename excuses a failed read.
            failed, self.sums = self.sums, self.current_sums()
            if failed == self.sums:
                raise
            return False
        assert balances is not None, "the table is empty"
        assert balances == amounts, "the tables have part of a transaction"
        return True


def differences(pipeline, tables):
    """The tables whose columns or rows differ, with MarbleDB's and PostgreSQL's."""
    found = {}
    schema = {each.name: sorted(column.name for column in each.columns.values()) for each in tables.values()}
    for table, columns in (schema | {"alembic_version": ["version_num"]}).items():
        expected = columns, pipeline.expected(table, ", ".join(columns))
        try:
            rows = query(pipeline.node, f"select * from {pipeline.target(table)}")
            actual = sorted(rows.column_names), rows_of(rows.select(sorted(rows.column_names)))
        except REFUSED as error:
            actual = error
        if actual != expected:
            found[table] = actual, expected
    return found


def check_equal(pipeline, tables):
    pipeline.catch_up()
    with contextlib.suppress(TimeoutError):
        pipeline.command.wait_until(lambda: not differences(pipeline, tables), "the tables are equal")
    assert differences(pipeline, tables) == {}
    # Views in PostgreSQL would prevent the changes of types.
    definitions = ", ".join(f"{name} as ({text})" for name, text in VIEWS.items()).format(s="", **names(tables))
    for view in VIEWS:
        expected = sorted(pipeline.upstream(f"with {definitions} select * from {view}"))
        with contextlib.suppress(TimeoutError):
            wait_until(lambda view=view, expected=expected: sorted(pipeline.rows(view) or []) == expected, 60, "the view is equal")
        assert sorted(pipeline.sql(f"select * from {pipeline.target(view)}")) == expected, view


def follow(pipeline, directory, seed, round_count, deployment_size_max, kills=False):
    """Applies the revisions in deployments of several, with writes after each revision."""
    draws, application = random.Random(seed), Application(pipeline.database, directory / "migrations", seed)
    first, *pending = revisions(seed, round_count)
    application.migrate(first)
    pipeline.may_fall_back = True
    pipeline.follow()
    for view, text in VIEWS.items():
        pipeline.sql(f"create materialized view {pipeline.target(view)} as " + text.format(s=f"{pipeline.schema}.", **names(first.tables)))

    def kill():
        assert pipeline.command.process.alive, pipeline.command.output()
        pipeline.command.kill()

    with repeating(Auditor(pipeline).read, 0.03) as await_reads, pipeline.database.connect() as session:
        with repeating(lambda: application.write(session), 0.02) as await_writes:
            while pending:
                size = draws.randint(1, deployment_size_max)
                deployment, pending = pending[:size], pending[size:]
                is_down = kills and draws.random() < 0.5
                if is_down:
                    kill()
                for revision in deployment:
                    application.migrate(revision)
                    await_writes()
                if is_down:
                    pipeline.start()
                while kills and draws.random() < 0.5:
                    # The command gets a varying time in which to begin changing the targets.
                    for _ in range(draws.randrange(8)):
                        await_writes()
                    kill()
                    pipeline.start()
                pipeline.catch_up()
                await_reads()
        check_equal(pipeline, application.tables)

    existing = {f"{pipeline.schema}.{each.name}" for each in application.tables.values()}

    def follows_all():
        status = pipeline.command.status()
        return status.get("state") == "following" and not existing & {each.get("table") for each in status.get("problems", [])}

    pipeline.command.wait_until(follows_all, "the source reports that it follows every table")


def test_a_pipeline_follows_every_kind_of_migration(pipeline, tmp_path):
    follow(pipeline, tmp_path, SEED, round_count=1, deployment_size_max=5)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(SEED + 1, SEED + 3))
def test_a_pipeline_follows_migrations_one_at_a_time(pipeline, tmp_path, seed):
    follow(pipeline, tmp_path, seed, round_count=2, deployment_size_max=1)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(SEED + 3, SEED + 6))
def test_a_killed_command_follows_the_migrations_that_it_missed(pipeline, tmp_path, seed):
    follow(pipeline, tmp_path, seed, round_count=3, deployment_size_max=6, kills=True)
