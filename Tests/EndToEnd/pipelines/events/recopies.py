"""Events that make the PostgreSQL source copy tables again."""

from ..checks.tables import await_table
from .choices import pick


def _followed_tables(pipeline):
    return [each for each in pipeline.design.tables if each.input == "postgres"]


def recopy_source(pipeline, _):
    if tables := _followed_tables(pipeline):
        has_expired = any(each.rows != each.live_rows(pipeline.now) for each in tables)
        pipeline.record.reach("recopy after expiry" if has_expired else "recopy")
        source = pipeline.postgres_source
        has_backlog = not source.command
        for table in tables:
            pipeline.disrupt(table, "rewrite")
        source.start("--recopy")
        source.catch_up()
        if "ahead of their time" in source.problems() + source.command.output():
            for table in tables:
                table.reloaded += table.early & {row["id"] for row in table.rows if table.is_due(row["taken"], pipeline.now)}
        if has_backlog and all(each in source.command.output() for each in ("the sinks lack", "and so do rollups")):
            for table in tables:
                table.omitted |= {each.row["id"] for each in table.changes if table.is_due(each.row["taken"], pipeline.now)}


def swap_table(pipeline, random):
    """Replaces an upstream table with a copy, by two renames in one transaction or in two."""
    if not (table := pick(random, _followed_tables(pipeline))):
        return
    source = pipeline.postgres_source
    name = table.name
    identity = f"alter table {name}_new replica identity {'default' if table.has_key else 'full'}"
    source.run_upstream(f"create table {name}_new (like {name} including all); {identity}; insert into {name}_new table {name}")
    renames = [f"alter table {name} rename to {name}_old{random.randrange(10**6)}", f"alter table {name}_new rename to {name}"]
    is_atomic = random.random() < 0.4
    pipeline.record.reach("swap in one step" if is_atomic else "swap in two steps")
    pipeline.disrupt(table, "rewrite")
    if not is_atomic:
        pipeline.disrupt(table, "rename")
    for statement in ["; ".join(renames)] if is_atomic else renames:
        source.catch_up()
        source.run_upstream(statement)
    pipeline.writer.insert(table, pipeline.writer.draw_rows(random, table))
    await_table(pipeline, table)
