"""Kills and restores. A killed process stays down until it is needed, at the latest until the next check."""

import time
from concurrent.futures import ThreadPoolExecutor

from ..checks import check
from ..parts.sinks import PostgresSink
from ..record import require
from .choices import pick
from .writes import insert_rows


def kill_node(pipeline, random):
    """The kill races with writes, which their clients retry."""
    deployment = pipeline.deployment
    deployment.restart_killed()
    place = random.randrange(8)
    node = deployment.nodes[place] if place < deployment.size else deployment.cluster.leader()
    delay_seconds = random.uniform(0, 0.03)
    pipeline.record.reach("killed node")
    if deployment.declares and pipeline.sql.query(f"select name from marble.connectors where node = {node.number}"):
        pipeline.record.reach("killed node of a connector")
    pipeline.record.log(f"node {node.number} is killed during the next inserts")
    with ThreadPoolExecutor(1) as pool:
        writes = pool.submit(insert_rows, pipeline, random)
        time.sleep(delay_seconds)
        node.kill()
        if deployment.size == 1:
            deployment.restart_killed()
        writes.result()


def restart_in_turn(pipeline, random):
    """A rolling restart during writes, which moves every declared connector."""
    deployment = pipeline.deployment
    if not deployment.declares or random.random() < 0.5:
        return
    pipeline.record.reach("rolling restart")
    for node in random.sample(deployment.nodes, deployment.size):
        pipeline.record.log(f"node {node.number} is restarted during the next inserts")
        with ThreadPoolExecutor(1) as pool:
            writes = pool.submit(insert_rows, pipeline, random)
            deployment.restart(node)
            writes.result()


def kill_source(pipeline, random):
    if source := pick(random, pipeline.sources):
        _kill_after_writes(pipeline, random, source, "killed source")


def kill_sink(pipeline, random):
    if sink := pick(random, (each for each in pipeline.consumers if isinstance(each, PostgresSink))):
        _kill_after_writes(pipeline, random, sink, "killed sink")


def _kill_after_writes(pipeline, random, connector, situation):
    insert_rows(pipeline, random)
    pipeline.record.reach(situation)
    pipeline.record.log(f"{connector.name} is killed")
    connector.kill()


def restore(pipeline, random):
    """Returns to a backup after later writes were delivered. Only the sources can load those writes again."""
    check(pipeline, random)
    insert_rows(pipeline, random)
    pipeline.record.log("backup")
    location = pipeline.deployment.back_up()
    saved = {table: table.rows for table, written_by in pipeline.inputs.items() if not written_by.source}
    insert_rows(pipeline, random)
    check(pipeline, random)

    pipeline.record.reach("restore")
    for connector in pipeline.sources + pipeline.consumers:
        connector.kill()
    pipeline.deployment.restore(location)
    active = pipeline.sql.query("select name, state from marble.connectors where state <> 'paused'")
    require(not active, f"the restore has not paused {active}")
    for table in pipeline.design.tables:
        table.rows = saved.get(table, table.rows)
    for view in pipeline.design.window_views:
        view.seen, view.watermark = [], None
    for consumer in pipeline.consumers:
        consumer.disruptions.add("restore")
    for source in pipeline.sources:
        source.may_stop = True
    check(pipeline, random)
