"""Valid, late and bad writes."""

from ..model.relations import BAD_AMOUNT
from ..parts.writer import LATE, PUNCTUAL
from .choices import pick, pick_row


def insert_rows(pipeline, random):
    for table in pipeline.design.tables:
        pipeline.writer.insert(table, pipeline.writer.draw_rows(random, table))


def change_rows(pipeline, random, ages=PUNCTUAL):
    for table in pipeline.design.tables:
        if row := pick_row(random, table, pipeline.now, ages):
            pipeline.writer.update(table, row, pipeline.writer.draw_row(random, table) | {"id": row["id"]})
        if row := pick_row(random, table, pipeline.now, ages):
            pipeline.writer.delete(table, row)


def write_late_rows(pipeline, random):
    table = random.choice(random.choice(pipeline.design.views).tables)
    pipeline.writer.insert(table, pipeline.writer.draw_rows(random, table, LATE))
    if random.random() < 0.5:
        change_rows(pipeline, random, LATE)


def write_bad_row(pipeline, random):
    """The table accepts the row, but views cannot convert it. The next check repairs it."""
    table = random.choice(random.choice(pipeline.design.views).tables)
    bad = pipeline.writer.draw_row(random, table) | {"amount": BAD_AMOUNT}
    pipeline.writer.insert(table, [*pipeline.writer.draw_rows(random, table), bad])


def send_malformed_message(pipeline, random):
    if not (table := pick(random, (each for each in pipeline.design.tables if each.input == "kafka"))):
        return
    source = pipeline.inputs[table].source
    key = pipeline.writer.draw_row(random, table)["id"]
    value = random.choice([f'{{"id": {key}', f'{{"id": {key}, "taken": "soon"}}'])
    pipeline.record.reach("malformed message")
    source.produce([(key, value)])
    source.catch_up()
    rejected = pipeline.sql.query(f"select reason from {table.name}_errors where value::varchar like '%{key}%'")
    pipeline.record.expect(len(rejected) == 1, f"the error table of {table.name} has {rejected} for {value}")
