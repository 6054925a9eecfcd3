"""What a node logs of single calls."""

import json

import pytest
from data import events
from pyarrow import ArrowException, flight
from rig.client import act, connected, drop_table, write
from rig.monitoring import lines

pytestmark = pytest.mark.cluster(size=2)


def test_a_change_of_tables_is_logged_once_with_what_was_asked(cluster, table):
    write(cluster.leader(), table, events(0, 10))
    drop_table(cluster.followers()[0], table)
    (line,) = lines(cluster, "marble.audit", "action=drop_table", table)
    assert "done" in line
    act(cluster.nodes[0], "set_log_level", {"component": "audit", "level": "notice"})
    assert lines(cluster, "marble.audit", "action=set_log_level")
    # Rows aren't.
    assert not lines(cluster, "marble.audit", "write")


def test_a_request_cannot_forge_a_line(cluster):
    with connected(cluster.nodes[0]) as client, pytest.raises((flight.FlightError, ArrowException)):
        list(client.do_action(flight.Action("drop_table", b'{"table":\n"marble.audit forged"}')))
    (line,) = lines(cluster, "marble.audit", "forged")
    assert 'request={"table":\\n"marble.audit forged"}' in line


def test_a_slow_statement_is_logged(cluster):
    statement = "select sleep_ms(1100), 'the slow one'"
    with connected(cluster.nodes[0]) as client:
        client.do_get(flight.Ticket(json.dumps({"sql": statement}).encode())).read_all()
        client.do_get(flight.Ticket(b'{"sql": "select \'the fast one\'"}')).read_all()
    (line,) = lines(cluster, "marble.calls", "the slow one")
    assert "method=DoGet" in line
    assert not lines(cluster, "marble.calls", "the fast one")
