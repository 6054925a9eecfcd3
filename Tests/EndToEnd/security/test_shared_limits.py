"""A caller with grants leaves a share of the transactions, pins and temporary objects to other teams."""

import contextlib
import json

import pyarrow as pa
import pytest
from pyarrow import flight
from rig.client import TIMEOUT, act, connected
from rig.grants import SharedCluster


@pytest.fixture(scope="module")
def teams(tmp_path_factory):
    cluster = SharedCluster(tmp_path_factory.mktemp("limits"), size=1)
    for name in "guest", "sales":
        cluster.token(name, "writer", f"{name}.*")
    with cluster:
        yield [cluster.caller(name, cluster.leader()) for name in ("guest", "sales")]


def test_one_caller_cannot_take_all_transactions(teams):
    guest, sales = teams
    with connected(guest) as client:

        def sql(text, **more):
            ticket = flight.Ticket(json.dumps({"sql": text, **more}))
            return client.do_get(ticket, TIMEOUT).read_all().column(0)[0].as_py()

        names = [sql("begin") for _ in range(800)]
        with pytest.raises(pa.ArrowException, match=r"800 transactions of this caller.*marble transactions"):
            sql("begin")
        sales.sql("begin")
        sql("rollback", transaction=names[0])
        sql("begin")


def test_one_caller_cannot_take_all_pins(teams):
    guest, sales = teams
    indexes = [act(guest, "pin")["index"] for _ in range(80)]
    with pytest.raises(pa.ArrowException, match=r"guest has too many pinned snapshots.*unpin"):
        act(guest, "pin")
    act(guest, "pin", {"index": indexes[0]})
    act(sales, "pin")
    act(guest, "unpin", {"index": indexes[0]})
    act(guest, "pin")


def test_a_new_leader_gives_a_caller_no_second_share_of_pins(tmp_path):
    cluster = SharedCluster(tmp_path)
    for name in "guest", "sales":
        cluster.token(name, "writer", f"{name}.*")
    with cluster:
        successor = cluster.followers()[0]
        guest = cluster.caller("guest", successor)
        for _ in range(80):
            act(guest, "pin")
        act(cluster.leader(), "transfer_leadership", {"node_id": successor.number})
        with pytest.raises(pa.ArrowException, match="guest has too many"):
            [act(guest, "pin") for _ in range(6)]
        act(cluster.caller("sales"), "pin")


@pytest.mark.slow
def test_one_caller_cannot_take_all_temporary_objects(teams):
    guest, sales = teams
    with contextlib.ExitStack() as stack:
        for _ in range(8):
            cursor = stack.enter_context(guest.cursor())
            for number in range(200):
                cursor.executescript(f"create temp sequence s{number}")
        with pytest.raises(pa.ArrowException, match="this caller has 1600 temporary"):
            guest.sql("create temp table more (id int)")
        sales.sql("create temp table more (id int)")
