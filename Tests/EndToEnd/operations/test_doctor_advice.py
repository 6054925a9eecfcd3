"""`marble doctor` compares the nodes' access lists, and its advice fits a lost or frozen node."""

import json
import os

import pytest
from rig import placement
from rig.client import act
from rig.commands import at, marble, try_marble
from rig.grants import SharedCluster
from rig.processes import wait_until


class SeparateLists(SharedCluster):
    """Each node has its own copy of the access list."""

    def __init__(self, directory):
        super().__init__(directory)
        self.token("former", "admin")
        self.token("viewer", "reader")
        self.token("owner", "admin", "sales.*", "hr.pay:reader")
        position = self.flags.index("--auth-tokens-path")
        del self.flags[position : position + 2]
        for node in self.nodes:
            self.install(node, self.list.read_text())
            node.flags = ["--auth-tokens-path", self.directory / f"list{node.number}"]

    def install(self, node, text):
        new = self.directory / "new-list"
        new.write_text(text)
        new.replace(self.directory / f"list{node.number}")

    def finding(self, caller="root"):
        environment = {**os.environ, "MARBLE_TOKEN": self.tokens[caller]}
        (found,) = findings(self.nodes[0], "access", env=environment)
        return found


def findings(node, subject, **options):
    report = json.loads(try_marble("doctor", "--json", *at(node), **options).stdout)
    return [each for each in report["findings"] if each["subject"] == subject]


def summary(node):
    return act(node, "status")["access_list"]


@pytest.fixture
def secured(tmp_path):
    cluster = SeparateLists(tmp_path / "secured")
    yield cluster
    cluster.stop()


def test_access_lists_are_compared_by_their_meaning_and_only_for_administrators(secured):
    first, second, third = secured.nodes
    lines = secured.list.read_text().splitlines()
    revoked = "\n".join(line for line in lines if "former" not in line.split())
    rewritten = revoked.replace("sales.*,hr.pay:reader", 'hr."pay":reader,SALES.*:admin').replace(" ", " \t")
    assert "SALES" in rewritten
    secured.install(first, revoked)
    secured.install(second, "# A comment\n\n" + "\r\n".join(reversed(rewritten.splitlines())))
    secured.start()

    found = secured.finding()
    assert found["severity"] == "warning"
    assert found["text"].endswith("one with 4 entries on nodes 1, 2; one with 5 entries on node 3")
    assert set(summary(third)) == {"digest", "entries"}
    for name in "viewer", "owner":
        assert summary(secured.caller(name, third)) == {}
    found = secured.finding("viewer")
    assert found["severity"] == "warning" and "not compared on nodes 1, 2, 3" in found["text"]


@pytest.mark.slow
def test_a_node_without_an_access_list_causes_a_warning(secured):
    secured.start()
    last = secured.nodes[2]
    last.kill()
    secured.flags, last.flags = list(placement.FLAGS), []
    last.start(wait=False)
    wait_until(lambda: secured.finding()["severity"] == "warning", 60, "doctor warns")
    assert "node 3 has no access list" in secured.finding()["text"] and summary(last) is None


@pytest.mark.slow
def test_every_change_of_a_loaded_access_list_is_a_difference(secured):
    def user(password):
        path = secured.directory / f"user-{len(password)}"
        marble("password", "ann", "--role", "reader", "--file", path, input=password)
        return path.read_text().splitlines()[-1]

    ann, token = user("correct horse"), f"token app reader sha256:{64 * '0'}"
    text = f"{secured.list.read_text()}\n{ann}\n{token}\ncertificate reports reader cn:reports\n"
    for node in secured.nodes:
        secured.install(node, text)
    secured.start()
    assert secured.finding()["text"] == "nodes 1, 2, 3 have the same access list"
    last = secured.nodes[2]
    seen = [summary(last)]
    for old, new in [
        (token, token[:-1] + "1"),
        (token, f"{token} expires=2040-01-01"),
        (token, f"{token} on=*.*"),
        ("app reader", "app writer"),
        ("app reader", "other reader"),
        ("hr.pay", "hr.Pay"),
        ("hr.pay:reader", "hr.pay:writer"),
        ("cn:reports", "cn:billing"),
        (ann, user("battery staple")),
    ]:
        secured.install(last, text.replace(old, new))
        wait_until(lambda: summary(last) not in seen, 30, f"{new} changes the digest")
        seen.append(summary(last))
        assert secured.finding()["text"].endswith("on nodes 1, 2; one with 8 entries on node 3")
    secured.install(last, text)
    wait_until(lambda: secured.finding()["severity"] == "good", 30, "the lists are equal again")

    # A password is not a token, and the commands accept nothing else.
    refused = try_marble("sql", "select 1", *at(last), env={**os.environ, "MARBLE_TOKEN": "correct horse"})
    assert refused.returncode != 0 and "marble token" in refused.stderr


@pytest.mark.slow
def test_the_advice_for_a_lost_voter_names_its_replacement(make_cluster):
    cluster = make_cluster(flags=placement.FLAGS)
    learner = cluster.add()
    placement.create_shards(cluster)
    leader = cluster.leader()
    lost = next(node for node in cluster.nodes if node not in (leader, learner))
    assert findings(leader, "access") == []

    def advises(subject, text):
        wait_until(lambda: any(text in each.get("remedy", "") for each in findings(leader, subject)), 60, text)

    lost.kill()
    advises(f"node {lost.number}", f"marble members replace {lost.number} LEARNER (node 4 is ready)")
    advises("shards", "marble members replace")
    learner.kill()
    advises(f"node {lost.number}", f"marble members replace {lost.number} NEW-ID")
    (found,) = findings(leader, "node 4")
    assert "replace" not in found["remedy"]


@pytest.mark.slow
def test_a_frozen_node_is_reported_as_unresponsive(make_cluster):
    cluster = make_cluster()
    leader, frozen = cluster.leader(), cluster.followers()[0]
    frozen.pause()
    try:
        for command, node in ("status", leader), ("doctor", leader), ("status", frozen):
            done = try_marble(command, *at(node))
            report = done.stdout + done.stderr
            # The call and its connection have the same time limit, and either can expire first.
            assert ("may be frozen" in report or "sent nothing" in report) and "less data" not in report, report
    finally:
        frozen.resume()
