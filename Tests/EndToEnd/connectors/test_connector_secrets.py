"""Declared connectors on nodes whose secrets differ, or change."""

import json
import os
from pathlib import Path

import pytest
from declared import PASSWORD, Shop, flags
from rig.client import act
from rig.commands import try_marble
from rig.processes import wait_until

pytestmark = pytest.mark.slow

PATIENCE_SECONDS = 60
STATES = "select distinct state, node from marble.connectors"


@pytest.fixture
def files(tmp_path):
    """By the number of each node, the file of its secret `shop`, which only node 1 has."""
    paths = {number: tmp_path / f"secrets{number}" / "shop" for number in (1, 2, 3)}
    for path in paths.values():
        path.parent.mkdir()
    # Kubernetes mounts a secret as a symbolic link.
    paths[1].symlink_to("../mounted")
    paths[1].write_text(PASSWORD)
    return paths


@pytest.fixture
def shop(make_cluster, postgres, files):
    """Node 1 runs a source and a sink."""
    cluster = make_cluster(start=False)
    for node in cluster.nodes:
        node.flags = flags(files[node.number].parent)
    own = Shop(cluster.start(), postgres)
    own.node = cluster.nodes[2]
    own.create_source()
    own.sql("create sink $n from $n.orders into postgres ($pg, target = 'copy')")
    own.wait_upstream("select count(*) from copy", [(2,)], PATIENCE_SECONDS)
    return own


def wait_for_only_node(shop, number):
    def found():
        return [each["only_node"] for role in ("sources", "sinks") for each in act(shop.node, role)[role]]

    wait_until(lambda: found() == [number] * 2, PATIENCE_SECONDS, f"only_node is {number}")


def check_flow(shop):
    shop.database.sql("insert into orders values (3, 'Oslo', 1)")
    shop.wait_upstream("select count(*) from copy", [(3,)], PATIENCE_SECONDS)


def test_a_node_that_has_lost_a_secret_gets_no_connector(shop, files):
    files[2].write_text(PASSWORD)
    shop.wait("select node from marble.connectors order by 1", [(1,), (2,)], PATIENCE_SECONDS)
    files[2].unlink()
    shop.wait(STATES, [("running", 1)], PATIENCE_SECONDS)
    # Until it noticed the loss, node 2 could start either connector.
    wait_for_only_node(shop, 1)
    starts = shop.cluster.nodes[1].process.output().count("a connector has started")
    files[3].write_text(PASSWORD)
    assert shop.cluster.nodes[0].terminate() == 0
    shop.cluster.leader()
    shop.wait(STATES, [("running", 3)], PATIENCE_SECONDS)
    check_flow(shop)
    assert shop.cluster.nodes[1].process.output().count("a connector has started") == starts


def spoil_unnoticed(path):
    """The size and the time stay, so only a connector's process can find the fault."""
    before = path.stat()
    with path.open("r+b") as file:
        file.write(b"\xff")
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


@pytest.mark.parametrize("lose", [Path.unlink, spoil_unnoticed], ids=lambda each: each.__name__)
def test_connectors_wait_for_a_secret_that_no_node_has(shop, files, lose):
    lose(files[1])
    shop.database.sql(f"select pg_terminate_backend(pid) from pg_stat_activity where usename = 'app' and datname = '{shop.name}'")
    waiting = "select distinct state, node, error like '%the secret shop%' from marble.connectors"
    shop.wait(waiting, [("starting", None, True)], PATIENCE_SECONDS)
    files[1].write_text(PASSWORD)
    check_flow(shop)
    shop.wait(STATES, [("running", 1)], PATIENCE_SECONDS)


def test_the_error_of_an_outdated_password_names_the_node_and_the_secret(shop, files):
    files[2].write_text("an-outdated-password")
    failed = "select error from marble.connectors where state = 'failed'"
    [(error,)] = wait_until(lambda: shop.sql(failed), PATIENCE_SECONDS, "a connector has moved, and failed")
    assert "password authentication failed" in error and "node 2, which used its secret shop" in error


def test_the_doctor_warns_if_no_other_node_can_take_over(shop, files):
    def findings():
        done = try_marble("doctor", "--json", "--endpoint", shop.cluster.endpoints)
        return json.dumps([each for each in json.loads(done.stdout)["findings"] if each["subject"] in ("sources", "sinks")])

    wait_for_only_node(shop, 1)
    found = findings()
    assert "only node 1 can run source" in found and "only node 1 can run sink" in found
    files[2].write_text(PASSWORD)
    wait_for_only_node(shop, None)
    assert "only node" not in findings()
