"""Schema changes, in MarbleDB or in the upstream database."""

import psycopg

from ..checks.tables import await_table
from ..parts.session import CONFLICT
from ..record import eventually, require
from .choices import pick
from .views import can_rebuild


def _alter(pipeline, table, action, disruption="migration"):
    """Applies a change that the model already has."""
    pipeline.record.reach("upstream migration" if table.input == "postgres" else "migration")
    pipeline.disrupt(table, disruption)
    pipeline.inputs[table].alter(action)
    await_table(pipeline, table)


def _price_readers(pipeline, table):
    return [each for each in pipeline.design.views if table in each.sources and "{price}" in each.shape.template]


def _is_rollup_on_rows(view):
    return view.is_rollup and view.sources[0].kind == "rows"


def _pick_table(pipeline, random, condition):
    return pick(random, (each for each in pipeline.design.tables if condition(each) and can_rebuild(pipeline, each)))


def add_column(pipeline, random):
    """The column gets the former name of a renamed column, if there is one."""
    table = random.choice(pipeline.design.tables)
    name = f"extra{random.randrange(10**6)}" if "quantity" in table.columns else "quantity"
    default = random.choice([None, 500, 500])
    table.columns[name] = "int"
    if not default:
        table.unfilled.add(name)
    table.migrate(lambda row: row | {name: default})
    # The source fills in an upstream default with a copy, which can also combine deletes with new rows.
    disruption = "migration" if table.input == "postgres" and default else "added column"
    _alter(pipeline, table, f"add column {name} int" + f" default {default}" * bool(default), disruption)


def rename_column(pipeline, random):
    table = random.choice(pipeline.design.tables)
    old = table.quantity
    table.quantity = f"old_{old}"

    def renamed(values):
        return {table.quantity if name == old else name: value for name, value in values.items()}

    table.columns = renamed(table.columns)
    table.migrate(renamed)
    _alter(pipeline, table, f"rename column {old} to {table.quantity}")


def widen_column(pipeline, random):
    if table := _pick_table(pipeline, random, lambda each: each.columns[each.quantity] == "int"):
        table.columns[table.quantity] = "bigint"
        readers = pipeline.design.readers(table)
        pipeline.oracle.retyped |= {each for each in pipeline.design.views if each in readers and _is_rollup_on_rows(each)}
        _alter(pipeline, table, f"alter column {table.quantity} type bigint")


def drop_column(pipeline, random):
    """A view that uses the column blocks the migration until the view is replaced."""
    if not (table := _pick_table(pipeline, random, lambda each: "price" in each.columns)):
        return
    if blockers := _price_readers(pipeline, table):
        _attempt_blocked_drop(pipeline, table, blockers)
    del table.columns["price"]
    table.migrate(lambda row: {name: row[name] for name in table.columns})
    for view in blockers:
        pipeline.sql.run(view.definition("create or replace"), view.zone)
    _alter(pipeline, table, "drop column if exists price")


def _attempt_blocked_drop(pipeline, table, blockers):
    def names_blocker(message):
        return any(view.name in message for view in blockers)

    pipeline.record.reach("blocked migration")
    await_table(pipeline, table)
    if table.input == "postgres":
        pipeline.inputs[table].alter("drop column price")
        eventually(lambda: not names_blocker(pipeline.postgres_source.problems()) and "is not reported", "a blocked migration")
    else:
        error = pipeline.sql.error(f"alter table {table.name} drop column price")
        require(names_blocker(str(error)), f"dropping a column that a view uses returns: {error}")
    await_table(pipeline, table)


def convert_prices(pipeline, random):
    """A migration that is not idempotent."""
    table = _pick_table(pipeline, random, lambda each: each.columns.get("price") == "int" and not _price_readers(pipeline, each))
    if not table:
        return
    await_table(pipeline, table)
    action = "alter column price type bigint using price * 100"
    table.columns["price"] = "bigint"
    table.migrate(lambda row: row | {"price": row["price"] * 100})
    if table.input == "postgres":
        _alter(pipeline, table, action)
    else:
        pipeline.disrupt(table, "migration")
        _migrate_with_rival(pipeline, table, action)
        await_table(pipeline, table)


def _migrate_with_rival(pipeline, table, action):
    """Acts like a migration tool that retries after conflicts, while another client updates the tool's version table."""
    sql = pipeline.sql
    pipeline.record.reach("conflicting migration")
    sql.query("create table if not exists versions (id int primary key, n int)")
    sql.query("insert or replace into versions values (1, 0)")
    rivals = ["update versions set n = n + 10 where id = 1"]
    is_converted = (
        "select 1 from information_schema.columns "
        f"where table_name = '{table.name}' and column_name = 'price' and data_type ilike 'bigint'"
    )

    def attempt():
        pipeline.record.log(f"in a transaction: alter table {table.name} {action}")
        try:
            with sql.connect() as connection, connection.transaction():
                connection.execute(f"alter table {table.name} {action}")
                connection.execute("update versions set n = n + 1 where id = 1")
                if rivals:
                    sql.query(rivals.pop())
        except psycopg.Error as error:
            pipeline.record.log(f"{error.sqlstate}: {error}")
            if error.sqlstate == CONFLICT or not sql.query(is_converted):
                return f"fails: {error}"
        return None

    eventually(attempt, "a migration")
