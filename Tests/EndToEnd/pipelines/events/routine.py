"""The routine of the systems around a pipeline: maintenance, the owner of a sink's target, and feeds whose shape drifts."""

from ..checks.tables import await_table
from ..parts.sinks import PostgresSink
from ..record import eventually
from .choices import pick
from .views import can_rebuild


def run_one(pipeline, random):
    random.choice([constrain_target, rotate_partitions, drift_feed])(pipeline, random)


def constrain_target(pipeline, random):
    """A foreign key that every row satisfies makes the sink apply each transaction in one statement."""
    sinks = (each for each in pipeline.consumers if type(each) is PostgresSink and each.relation.kind == "table")
    if not (sink := pick(random, (each for each in sinks if each.relation.has_key))):
        return
    pipeline.record.reach("constrained target")
    pipeline.record.log(f"the target of {sink.name} gets a foreign key")
    sink.database.sql(f"alter table {sink.target} add foreign key (id) references {sink.target} (id)", f"vacuum freeze {sink.target}")


def rotate_partitions(pipeline, random):
    """Attaches a partition with rows and drops the oldest one, in a table beside those of the model."""
    if not any(each.input == "postgres" for each in pipeline.design.tables):
        return
    source = pipeline.postgres_source
    pipeline.record.reach("rotated partitions")
    source.run_upstream("create table if not exists days (day int primary key) partition by list (day)")
    days = [day for (day,) in source.database.sql("select day from days order by 1")]
    for day in range(max(days, default=0) + 1, max(days, default=0) + 3):
        source.run_upstream(
            f"create table day{day} (like days); insert into day{day} values ({day}); "
            f"alter table days attach partition day{day} for values in ({day})"
        )
        days.append(day)
        source.catch_up()
    source.run_upstream(f"drop table day{days.pop(0)}")
    source.catch_up()

    def problem():
        exists = pipeline.sql.query("select 1 from information_schema.tables where table_name = 'days'")
        found = exists and [each["day"] for each in pipeline.sql.query("select day from days order by 1")]
        return found != days and f"has {found} instead of {days}"

    eventually(problem, "table days")


def drift_feed(pipeline, random):
    """A new field of JSON events is null at first, and then has numbers."""
    feeds = (each for each in pipeline.design.tables if each.input in ("http", "kafka") and can_rebuild(pipeline, each))
    if not (table := pick(random, feeds)):
        return
    name = f"extra{random.randrange(10**6)}"
    pipeline.record.reach("drifting feed")
    pipeline.inputs[table].alter("set (add_columns = true)")
    table.columns[name] = "bigint"
    table.unfilled.add(name)
    table.migrate(lambda row: row | {name: None})
    pipeline.disrupt(table, "migration")
    for value in None, 7:
        pipeline.writer.insert(table, [row | {name: value} for row in pipeline.writer.draw_rows(random, table)])
    await_table(pipeline, table)
