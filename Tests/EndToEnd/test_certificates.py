"""`marble certificates`: who accepts them, and what happens to files that are there."""

import socket
import ssl
import subprocess

import pytest
from data import events
from pyarrow import flight
from rig.client import Access, connected, read, write
from rig.cluster import Cluster
from rig.processes import binary, wait_until


def certificates(directory, *arguments):
    return subprocess.run(
        [binary("marble"), "certificates", "--directory", directory, *arguments],
        capture_output=True, text=True, timeout=60, check=False,
    )  # fmt: skip


def made(directory, *arguments):
    done = certificates(directory, *arguments)
    assert done.returncode == 0, done.stderr
    return done.stdout


def contents(directory):
    return {path.name: path.read_bytes() for path in directory.iterdir()}


class CertifiedCluster(Cluster):
    """One node that demands a certificate of everyone who calls, and has no access list."""

    scheme = "grpc+tls"

    def __init__(self, directory):
        super().__init__(directory, size=1)
        self.files = self.directory / "certificates"
        made(self.files, "localhost,127.0.0.1", "--client", "ann")
        root = self.files / "authority.pem"
        self.flags = [
            "--enable-ssl", "--tls-cert-path", self.files / "localhost.pem",
            "--tls-key-path", self.files / "localhost.key", "--tls-root-certs-path", root,
            "--tls-client-auth", "required",
        ]  # fmt: skip
        identity = [(self.files / f"ann.{kind}").read_bytes() for kind in ("pem", "key")]
        self.access = Access(root.read_bytes(), identity=identity)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with CertifiedCluster(tmp_path_factory.mktemp("certified")) as running:
        yield running


def test_pyarrow_curl_and_marble_accept_them_and_are_accepted(cluster, table):
    node = cluster.nodes[0]
    write(node, table, events(0, 10))
    assert read(node, table).num_rows == 10

    client = ["--cert", cluster.files / "ann.pem", "--key", cluster.files / "ann.key"]
    port = node.endpoint.rpartition(":")[2]
    for host in ("localhost", "127.0.0.1"):
        url = f"https://{host}:{port}/health/ready"
        done = subprocess.run(
            ["curl", "-sS", "--fail", "--cacert", cluster.files / "authority.pem", *client, url],
            capture_output=True, text=True, timeout=60, check=False,
        )  # fmt: skip
        assert done.returncode == 0, done.stderr

    client = ["--tls-cert", cluster.files / "ann.pem", "--tls-key", cluster.files / "ann.key"]
    done = subprocess.run(
        [binary("marble"), "status", "--endpoint", node.endpoint,
         "--tls-root", cluster.files / "authority.pem", *client],
        capture_output=True, text=True, timeout=60, check=False,
    )  # fmt: skip
    assert done.returncode == 0, done.stderr


def test_a_client_of_another_authority_is_refused(cluster, tmp_path):
    made(tmp_path / "other", "--client", "ann")
    identity = [(tmp_path / f"other/ann.{kind}").read_bytes() for kind in ("pem", "key")]
    access = Access((cluster.files / "authority.pem").read_bytes(), identity=identity)
    with (
        connected(cluster.nodes[0], access) as client,
        pytest.raises(flight.FlightUnavailableError),
    ):
        list(client.list_actions(flight.FlightCallOptions(timeout=5)))


def test_a_running_node_takes_the_renewed_certificate_and_clients_go_on(cluster, table):
    host, _, port = cluster.nodes[0].endpoint.rpartition(":")

    def shown():
        context = ssl.create_default_context(cafile=cluster.files / "authority.pem")
        context.load_cert_chain(cluster.files / "ann.pem", cluster.files / "ann.key")
        with (
            socket.create_connection((host, int(port)), timeout=30) as connection,
            context.wrap_socket(connection, server_hostname=host) as secured,
        ):
            return secured.getpeercert()["serialNumber"]

    before = shown()
    old = contents(cluster.files)
    printed = made(cluster.files, "--renew")
    assert "localhost, 127.0.0.1" in printed
    new = contents(cluster.files)
    assert new.keys() == old.keys()
    same = {name for name in new if new[name] == old[name]}
    assert same == {"authority.pem", "authority.key"}
    wait_until(lambda: shown() != before, 30, "the node shows the renewed certificate")
    # The client's old certificate and authority are still good.
    write(cluster.nodes[0], table, events(0, 10))


def test_only_their_owner_reads_the_keys(tmp_path):
    made(tmp_path / "a", "node1,10.0.0.1", "*.example.com", "fd00::1", "--client", "ann")
    modes = {path.name: path.stat().st_mode & 0o777 for path in (tmp_path / "a").iterdir()}
    names = ["authority", "node1", "_.example.com", "fd00__1", "ann"]
    assert modes.keys() == {f"{name}.{kind}" for name in names for kind in ("pem", "key")}
    assert {name for name, mode in modes.items() if mode & 0o077} == {
        f"{name}.pem" for name in names
    }


def test_nothing_is_replaced_without_being_asked(tmp_path):
    made(tmp_path, "node1", "--client", "ann")
    before = contents(tmp_path)
    done = certificates(tmp_path, "node0", "node1")
    assert done.returncode == 1
    assert "node1.key already exists; use --renew to replace it" in done.stderr
    assert contents(tmp_path) == before
    made(tmp_path, "node1", "--renew")
    changed = {name for name, text in contents(tmp_path).items() if before[name] != text}
    assert changed == {"node1.pem", "node1.key"}


def test_certificates_end_when_they_are_said_to_or_with_their_authority(tmp_path):
    made(tmp_path, "short", "--days", "30")
    made(tmp_path, "long", "--days", "3650")
    done = subprocess.run(
        ["openssl", "x509", "-noout", "-checkend", str(29 * 86400), "-in", tmp_path / "short.pem"],
        check=False, capture_output=True,
    )  # fmt: skip
    assert done.returncode == 0
    ends = [
        subprocess.check_output(["openssl", "x509", "-noout", "-enddate", "-in", tmp_path / name])
        for name in ("authority.pem", "long.pem", "short.pem")
    ]
    assert ends[0] == ends[1] != ends[2]


def test_what_is_no_authority_is_not_used_and_stays(tmp_path):
    made(tmp_path, "node1")
    for name, text, reason in [
        ("authority.key", (tmp_path / "node1.key").read_text(), "the key doesn't match"),
        ("authority.pem", "hello", "the files aren't a certificate and a key in PEM"),
        ("authority.pem", None, "authority.pem can't be read"),
    ]:
        if text is None:
            (tmp_path / name).unlink()
        else:
            (tmp_path / name).write_text(text)
        before = contents(tmp_path)
        done = certificates(tmp_path, "node2")
        assert done.returncode == 1 and reason in done.stderr
        assert contents(tmp_path) == before


@pytest.mark.parametrize(
    ("arguments", "named"),
    [
        ([], "specify at least one node"),
        (["node1:5001"], "without a port"),
        (["node1,"], '"" is not a valid host'),
        (["10.0.0.256"], '"10.0.0.256" is not a valid host'),
        (["node1", "node1,node2"], "node1 is specified twice"),
        (["authority"], "reserved for the CA's files"),
        (["--client", "../ann"], "not a valid client name"),
        (["--client", "ann b"], "not a valid client name"),
        (["node1", "--days", "0"], "--days"),
        (["--renew"], "nothing to renew"),
    ],
)
def test_what_cannot_be_made_is_named_and_leaves_no_files(tmp_path, arguments, named):
    done = certificates(tmp_path / "new", *arguments)
    assert done.returncode != 0
    assert named in done.stderr
    assert not (tmp_path / "new").exists()
