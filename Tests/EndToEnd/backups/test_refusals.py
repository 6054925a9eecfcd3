"""Commands stop at faults that waiting cannot repair, and a refused backup leaves a new location as it was."""

import base64
import os
import ssl

import pytest
from object_store import ObjectStore
from rig.cluster import Cluster
from rig.commands import at, marble
from rig.processes import free_ports
from rig.security import Authority, SecureCluster

STORE_KEYS = {"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret"}


@pytest.fixture(scope="module")
def secure(tmp_path_factory):
    with SecureCluster(tmp_path_factory.mktemp("secure"), size=1) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def plain(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("plain"), size=1) as cluster:
        yield cluster.nodes[0]


@pytest.fixture(scope="module")
def stranger(tmp_path_factory):
    """A CA that has not signed the node's certificate."""
    return Authority(tmp_path_factory.mktemp("stranger"))


def commands(directory):
    """The commands that wait for an unavailable node."""
    broker = f"127.0.0.1:{free_ports(1)[0]}"
    return [
        ["backup", directory],
        ["archive", directory],
        ["ingest", "kafka", broker, "--topic", "t", "--table", "t", "--name", "t"],
        ["watch", "t"],
    ]


def expect_refusal(process, message):
    assert process.wait(45) == 1, process.output()
    assert message in process.output()
    assert "retrying" not in process.output()


@pytest.mark.quick_cases("*-1", "no TLS-2")
@pytest.mark.parametrize("endpoint_count", [1, 2])
@pytest.mark.parametrize("fault", ["missing CA", "wrong CA", "wrong key", "no TLS", "needless TLS", "wrong token"])
def test_settings_that_cannot_work_stop_a_command_at_its_start(
    secure, plain, stranger, start, tmp_path, fault, endpoint_count
):
    root = ["--tls-root", secure.authority.root]
    wrong_key = ["--tls-cert", secure.certificate, "--tls-key", stranger.directory / "root.key"]
    node, flags, message = {
        "missing CA": (secure.nodes[0], ["--tls-root", tmp_path / "missing.pem"], "missing.pem can't be read"),
        "wrong CA": (secure.nodes[0], ["--tls-root", stranger.root], "specify the CA certificate with --tls-root"),
        "wrong key": (secure.nodes[0], [*root, *wrong_key], "check that the key matches the certificate"),
        "no TLS": (secure.nodes[0], [], "requires TLS"),
        "needless TLS": (plain, root, "omit --tls"),
        "wrong token": (secure.nodes[0], root, "the token is unknown"),
    }[fault]
    environment = {"MARBLE_TOKEN": "wrong" if fault == "wrong token" else secure.tokens["admin"]}
    for command in commands(tmp_path / "backups"):
        expect_refusal(start(*command, *at(node) * endpoint_count, *flags, environment=environment), message)
    assert not (tmp_path / "backups").exists()


def test_a_command_waits_if_one_of_its_nodes_is_merely_down(secure, start, tmp_path):
    endpoints = f"{secure.nodes[0].endpoint},127.0.0.1:{free_ports(1)[0]}"
    for command in commands(tmp_path / "backups")[:3]:
        start(*command, "--endpoint", endpoints).wait_for_line("retrying")


def test_an_unusable_path_is_not_retried(plain, start, tmp_path):
    (tmp_path / "loop").symlink_to("loop")
    expect_refusal(start("backup", tmp_path / "loop/backups", *at(plain)), "loop/backups")


def test_a_store_with_an_untrusted_certificate_is_not_retried(plain, stranger, start):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*stranger.issue("store"))

    class SecureStore(ObjectStore):
        def get_request(self):
            connection, address = super().get_request()
            return context.wrap_socket(connection, server_side=True), address

    with SecureStore() as store:
        place = ["s3://bucket/prefix", "--endpoint-url", store.url.replace("http:", "https:"), *at(plain)]
        for command in ("backup", "archive"):
            expect_refusal(start(command, *place, environment=STORE_KEYS), "AWS_CA_BUNDLE")
        store.shutdown()


@pytest.mark.quick_cases("writer")
@pytest.mark.parametrize("role", ["reader", "writer"])
def test_a_refused_backup_leaves_a_new_location_as_it_was(secure, tmp_path, role):
    (tmp_path / "key").write_bytes(base64.b64encode(os.urandom(32)))
    (tmp_path / "empty").mkdir()
    environment = {**os.environ, **STORE_KEYS, "MARBLE_TOKEN": secure.tokens[role]}
    flags = [*at(secure.nodes[0]), "--tls-root", secure.authority.root]
    with ObjectStore() as store:
        places = [[tmp_path / "empty"], [tmp_path / "new/backups"], ["s3://bucket/prefix", "--endpoint-url", store.url]]
        for place in places:
            for key in ([], ["--key-file", tmp_path / "key"]):
                assert "needs the role admin" in marble("backup", *place, *key, *flags, code=1, env=environment).stderr
        assert store.objects == {}
        store.shutdown()
    assert sorted(path.name for path in tmp_path.rglob("*")) == ["empty", "key"]
