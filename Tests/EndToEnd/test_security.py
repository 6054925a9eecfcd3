"""Three nodes with TLS and credentials: who may do what, and files that change while they run."""

import base64
import json
import operator
import os
import socket
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pyarrow as pa
import pyarrow.flight as flight
import pytest
from data import events
from rig.client import TIMEOUT, Access, act, connected, read, write
from rig.processes import binary, free_ports, wait_until
from rig.security import Authority, SecureCluster


class Issuer:
    """An issuer of JSON web tokens: RSA keys of OpenSSL, and the set of those that it publishes."""

    NAME = "https://issuer.example"

    def __init__(self, directory):
        self.directory = directory
        directory.mkdir()
        self.set = directory / "jwks.json"
        self.flags = [
            "--auth-jwt-keys-path", self.set, "--auth-jwt-issuer", self.NAME,
            "--auth-jwt-audience", "marble",
        ]  # fmt: skip

    @staticmethod
    def _openssl(*arguments, content=None):
        return subprocess.run(
            ["openssl", *arguments], input=content, check=True, capture_output=True
        ).stdout

    @staticmethod
    def _base64url(data):
        return base64.urlsafe_b64encode(data).rstrip(b"=").decode()

    def _file(self, kid):
        return self.directory / f"{kid}.key"

    def key(self, kid):
        """Makes a key, and returns what a set says of it."""
        self._openssl("genrsa", "-out", self._file(kid), "2048")
        shown = self._openssl("rsa", "-in", self._file(kid), "-noout", "-modulus").decode()
        modulus = bytes.fromhex(shown.strip().removeprefix("Modulus="))
        return {"kty": "RSA", "kid": kid, "n": self._base64url(modulus), "e": "AQAB"}

    def publish(self, *keys):
        """Replaces the set, as an administrator would."""
        new = self.set.with_suffix(".new")
        new.write_text(json.dumps({"keys": keys}))
        os.replace(new, self.set)

    def token(self, kid, **claims):
        """A token of Ann's that the key has signed (RS256)."""
        header = {"alg": "RS256", "typ": "JWT", "kid": kid}
        expiry = int(time.time()) + 600
        payload = {"iss": self.NAME, "aud": "marble", "sub": "ann", "exp": expiry, **claims}
        parts = [self._base64url(json.dumps(each).encode()) for each in (header, payload)]
        content = ".".join(parts)
        signature = self._openssl(
            "dgst", "-sha256", "-sign", self._file(kid), content=content.encode()
        )
        return f"{content}.{self._base64url(signature)}"


def marble(*arguments, **more):
    return subprocess.run(
        [binary("marble"), *map(str, arguments)],
        capture_output=True, text=True, timeout=60, **more,
    )  # fmt: skip


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with SecureCluster(tmp_path_factory.mktemp("secure")) as running:
        yield running


def put(cluster, node, table, role, count=10):
    batch = events(0, count)
    with connected(node, cluster.access_of(role)) as client:
        writer, reader = client.do_put(flight.FlightDescriptor.for_path(table), batch.schema)
        try:
            writer.write_batch(batch)
            writer.done_writing()
            return reader.read().to_pybytes()
        finally:
            writer.close()


def counted(node, name):
    """The value of one of the node's metrics, its samples summed up."""
    metrics = act(node, "metrics")["metrics"]
    return sum(each["value"] for each in metrics if each["name"] == name)


def test_a_writer_writes_on_every_node_and_a_reader_reads(cluster, table):
    for node in cluster.nodes:
        put(cluster, node, table, "writer")
    with connected(cluster.nodes[0], cluster.access_of("reader")) as client:
        ticket = flight.Ticket(f'{{"table": "{table}"}}'.encode())
        assert client.do_get(ticket).read_all().num_rows == 30
        info = client.get_flight_info(flight.FlightDescriptor.for_path(table))
        assert all(
            location.uri.startswith(b"grpc+tls://") for location in info.endpoints[0].locations
        )


def test_a_role_may_do_no_more_than_it_covers(cluster, table):
    put(cluster, cluster.nodes[0], table, "writer")
    drop = flight.Action("drop_table", f'{{"table": "{table}"}}'.encode())
    for node in cluster.nodes:
        with pytest.raises(flight.FlightUnauthorizedError, match="needs the role writer"):
            put(cluster, node, table, "reader")
        with connected(node, cluster.access_of("writer")) as client:
            with pytest.raises(flight.FlightUnauthorizedError, match="needs the role admin"):
                list(client.do_action(drop))
    assert read(cluster.nodes[0], table).num_rows == 10
    with connected(cluster.nodes[0], cluster.access_of("writer")) as client:
        with pytest.raises(flight.FlightUnauthorizedError, match="needs the role admin"):
            client.do_get(flight.Ticket(json.dumps({"sql": f"truncate {table}"}).encode())).read_all()
        with pytest.raises(flight.FlightUnauthorizedError, match="needs the role admin"):
            list(client.do_action(flight.Action("change_setting", b"{}")))
        delete = flight.Ticket(json.dumps({"sql": f"delete from {table}"}).encode())
        assert client.do_get(delete).read_all().to_pylist() == [{"rows": 10}]
    act(cluster.followers()[0], "drop_table", {"table": table})


@pytest.mark.parametrize("token", ["wrong", ""])
def test_a_wrong_token_is_refused(cluster, table, token):
    with pytest.raises(flight.FlightUnauthenticatedError, match="the token is unknown"):
        put(cluster, cluster.nodes[0], table, token or "marble_")


def test_no_token_is_refused_with_what_to_send(cluster):
    access = Access(cluster.authority.root.read_bytes())
    before = counted(cluster.nodes[0], "flight_server_authentication_failures_total")
    with connected(cluster.nodes[0], access) as client:
        with pytest.raises(flight.FlightUnauthenticatedError, match="authorization: Bearer"):
            list(client.list_actions())
    after = counted(cluster.nodes[0], "flight_server_authentication_failures_total")
    assert after >= before + 1


def test_an_admin_does_not_speak_raft(cluster):
    message = flight.Action("raft.message", b"")
    with connected(cluster.nodes[0], cluster.access_of("admin")) as client:
        with pytest.raises(flight.FlightUnauthorizedError, match="needs the role peer"):
            list(client.do_action(message))
        with pytest.raises(flight.FlightUnauthorizedError, match="needs the role peer"):
            client.do_get(flight.Ticket(b"raft.snapshot/1/1/1/0")).read_all()
        headers = [(b"marble-cluster-bin", b"dGVzdC1jbHVzdGVy")]
        options = flight.FlightCallOptions(headers=headers, timeout=30)
        # Which of the calls hears of the refusal depends on who is faster.
        with pytest.raises(flight.FlightUnauthorizedError, match="needs the role peer"):
            writer, reader = client.do_exchange(flight.FlightDescriptor.for_path("raft"), options)
            writer.done_writing()
            reader.read_chunk()


def test_a_stranger_without_tls_gets_nothing(cluster):
    node = cluster.nodes[0]
    before = counted(node, "flight_server_plaintext_refused_total")
    with connected(f"grpc://{node.endpoint}") as client:
        with pytest.raises(flight.FlightUnavailableError, match="server requires TLS"):
            list(client.list_actions(flight.FlightCallOptions(timeout=10)))
    host, _, port = node.endpoint.rpartition(":")
    with socket.create_connection((host, int(port)), timeout=30) as stranger:
        stranger.sendall(b"GET /metrics HTTP/1.1\r\nHost: t\r\n\r\n")
        assert stranger.makefile("rb").read().endswith(b"server requires TLS: use https\n")
    assert counted(node, "flight_server_plaintext_refused_total") >= before + 2


def test_a_node_tells_when_its_certificate_ends(cluster):
    expiry = counted(cluster.nodes[0], "flight_server_certificate_expiry_timestamp_seconds")
    assert time.time() < expiry < time.time() + 100 * 365 * 86400


def test_status_with_roots_and_a_token(cluster, tmp_path):
    endpoint = cluster.nodes[0].endpoint
    token = tmp_path / "token"
    token.write_text(cluster.tokens["reader"])
    done = marble(
        "status", "--endpoint", endpoint, "--tls-root", cluster.authority.root,
        "--token-file", token,
    )  # fmt: skip
    assert done.returncode == 0, done.stderr
    assert done.stdout.count("follower") == 2 and "unreachable" not in done.stdout
    environment = {**os.environ, "MARBLE_TOKEN": "wrong"}
    done = marble(
        "status", "--endpoint", endpoint, "--tls-root", cluster.authority.root, env=environment
    )
    assert done.returncode == 1 and "the token is unknown" in done.stderr


def test_members_gives_the_answer_of_a_node_that_refuses(cluster):
    endpoint = cluster.nodes[0].endpoint
    flags = ("--endpoint", endpoint, "--tls-root", cluster.authority.root)
    reader = {**os.environ, "MARBLE_TOKEN": cluster.tokens["reader"]}
    stranger = {**os.environ, "MARBLE_TOKEN": "wrong"}
    for command, environment, answer in (
        (("members", "remove", "2"), reader, "needs the role admin"),
        (("members",), stranger, "the token is unknown"),
    ):
        done = marble(*command, *flags, env=environment)
        assert done.returncode == 1
        assert f"{endpoint} returned an error: " in done.stderr and answer in done.stderr
        assert "can't be queried" not in done.stderr


def test_backups_are_for_administrators(cluster, table, tmp_path):
    put(cluster, cluster.nodes[0], table, "writer")
    backup = (
        "backup", tmp_path / "backups", "--endpoint", cluster.nodes[1].endpoint,
        "--tls-root", cluster.authority.root,
    )  # fmt: skip
    for role in ("writer", "admin"):
        done = marble(*backup, env={**os.environ, "MARBLE_TOKEN": cluster.tokens[role]})
        assert done.returncode == (0 if role == "admin" else 1), done.stderr
        assert role == "admin" or "needs the role admin" in done.stderr
    with connected(cluster.nodes[0], cluster.access_of("writer")) as client:
        with pytest.raises(flight.FlightUnauthorizedError, match="needs the role admin"):
            client.do_get(flight.Ticket(b"raft.file/1/0/t1-r1-0-0.arrow")).read_all()


def test_status_names_the_flags_that_a_node_asks_for(cluster, tmp_path):
    status = ("status", "--endpoint", cluster.nodes[0].endpoint)
    environment = {name: value for name, value in os.environ.items() if name != "MARBLE_TOKEN"}
    roots = ("--tls-root", cluster.authority.root)
    for flags, named in (
        ([], "use --tls-root"), (roots, "--token-file"),
        (["--tls"], "specify the CA certificate with --tls-root"),
    ):  # fmt: skip
        done = marble(*status, *flags, env=environment)
        assert done.returncode == 1
        assert named in done.stderr
        assert "header" not in done.stderr and "connect with TLS" not in done.stderr


@pytest.mark.slow
def test_a_user_logs_in(cluster, table):
    done = marble(
        "password", "ann", "--role", "writer", "--file", cluster.list, input="correct horse\n"
    )
    assert done.returncode == 0, done.stderr

    def login():
        access = Access(cluster.authority.root.read_bytes())
        with connected(cluster.nodes[0], access) as client:
            try:
                return client.authenticate_basic_token("ann", "correct horse")
            except flight.FlightUnauthenticatedError:
                return None

    header = wait_until(login, 30, "the changed access list is in use")
    token = header[1].decode().removeprefix("Bearer ")
    with connected(cluster.nodes[0], Access(cluster.authority.root.read_bytes(), token)) as client:
        assert list(client.list_actions())


@pytest.mark.parametrize(("rounds", "pause"), [(1, 0.1), pytest.param(3, 0, marks=pytest.mark.slow)])
def test_certificates_and_tokens_are_exchanged_under_load(cluster, table, rounds, pause):
    """No call fails while nodes get new certificates, and a removed token is refused."""
    failures, counts, over = [], [0, 0], threading.Event()

    def load(number, lasting):
        node = cluster.nodes[number % 3]
        try:
            if lasting:
                with connected(node, cluster.access_of("writer")) as client:
                    while not over.wait(pause):
                        list(client.list_actions())
                        counts[0] += 1
            while not lasting and not over.wait(pause):
                put(cluster, node, table, "writer", count=1)
                counts[1] += 1
        except (flight.FlightError, pa.ArrowException) as error:
            failures.append(error)

    def wait_for_calls():
        before = list(counts)
        wait_until(lambda: failures or all(map(operator.gt, counts, before)), 60, "both kinds of clients have called")

    def reloads():
        return [node.process.output().count("TLS certificate: reloaded the changed files") for node in cluster.nodes]

    threads = [threading.Thread(target=load, args=(i, i % 2 == 0)) for i in range(4)]
    for thread in threads:
        thread.start()
    try:
        wait_for_calls()
        for _ in range(rounds):
            earlier = reloads()
            cluster.authority.issue("node")
            wait_until(lambda: all(map(operator.gt, reloads(), earlier)), 60, "all nodes use the new certificate")
            wait_for_calls()
    finally:
        over.set()
        for thread in threads:
            thread.join()
    assert not failures and all(counts)

    gone = cluster.token("reader", name="gone")

    def known():
        with connected(cluster.nodes[1], cluster.access_of(gone)) as client:
            try:
                return bool(list(client.list_actions()))
            except flight.FlightUnauthenticatedError:
                return False

    wait_until(known, 30, "the new token is known")
    lines = cluster.list.read_text().splitlines()
    new = cluster.list.with_suffix(".new")
    new.write_text("".join(line + "\n" for line in lines if " gone " not in line))
    os.replace(new, cluster.list)
    wait_until(lambda: not known(), 30, "the removed token is refused")


#: What identity providers have in their sets besides: nothing that tokens are signed with.
UNUSABLE = {"kty": "AKP", "kid": "newer", "alg": "ML-DSA-44", "pub": "AA"}


def test_an_issuer_s_keys_are_exchanged_while_a_node_runs(tmp_path):
    issuer = Issuer(tmp_path / "issuer")
    old, new = issuer.key("old"), issuer.key("new")
    encrypting = {**issuer.key("encrypting"), "use": "enc", "alg": "RSA-OAEP-256"}
    issuer.publish(encrypting, UNUSABLE, old)
    cluster = SecureCluster(tmp_path / "cluster", size=1)
    cluster.flags += issuer.flags
    node = cluster.nodes[0]

    def refusal(token):
        """Why the node refuses the token; None where it doesn't."""
        with connected(node, cluster.access_of(token)) as client:
            try:
                list(client.list_actions(TIMEOUT))
            except flight.FlightUnauthenticatedError as error:
                return str(error)
        return None

    with cluster:
        before = issuer.token("old", roles=["offline_access", "writer"])
        after = issuer.token("new", role="reader")
        put(cluster, node, "rows", before)
        put(cluster, node, "rows", issuer.token("old", role=["reader", "writer"]))
        tokens, reasons = zip(
            (after, "its signature doesn't match any configured key"),
            (issuer.token("encrypting", role="reader"), "its signature doesn't match any configured key"),
            (issuer.token("old", role="reader", aud="others"), "its aud isn't marble"),
            (issuer.token("old", role="reader", iss="stranger"), "its iss isn't"),
            (issuer.token("old", role="reader", exp=int(time.time()) - 60), "it has expired"),
            (issuer.token("old"), "its role"),
            (issuer.token("old", role=[1]), "its claim role must be a string or an array"),
            (issuer.token("old", role="reader", exp="soon"), "its claim exp must be a number"),
            (issuer.token("new", role=[1]), "its signature doesn't match any configured key"),
        )
        # The node delays each refusal by up to a second.
        with ThreadPoolExecutor(len(tokens)) as pool:
            for reason, answer in zip(reasons, pool.map(refusal, tokens)):
                assert reason in (answer or "")
        log = node.process.output()
        assert log.count("a key of the JSON Web Key Set isn't used") == 2
        assert "key=encrypting" in log and "key=newer" in log

        with connected(node, cluster.access_of(before)) as lasting:
            list(lasting.list_actions(TIMEOUT))
            issuer.publish(old, new)
            wait_until(lambda: refusal(after) is None, 30, "the new key is in use")
            with pytest.raises(flight.FlightUnauthorizedError, match="needs the role writer"):
                put(cluster, node, "rows", after)
            list(lasting.list_actions(TIMEOUT))
            issuer.publish(new)
            wait_until(lambda: refusal(before) is not None, 30, "the old key is out of use")
            with pytest.raises(flight.FlightUnauthenticatedError, match="its signature doesn't match"):
                list(lasting.list_actions(TIMEOUT))
        assert refusal(after) is None

        issuer.publish(UNUSABLE)
        node.process.wait_for_line("the previous contents remain in use")
        assert refusal(after) is None


def test_a_set_without_a_key_for_signatures_is_refused(tmp_path):
    issuer = Issuer(tmp_path / "issuer")
    issuer.publish(UNUSABLE)
    endpoint = f"127.0.0.1:{free_ports(1)[0]}"
    done = marble(
        "serve", "--endpoint", endpoint, "--nodes", endpoint, "--cluster-id", "x",
        "--data-dir", tmp_path / "data", *issuer.flags,
    )  # fmt: skip
    assert done.returncode == 1
    assert "holds no key that can verify JSON web tokens (newer: its kty AKP" in done.stderr


def insert(cluster, node):
    """Writes ten rows once more, by SQL, and returns how many they were."""
    statement = {"sql": "INSERT INTO rows SELECT * FROM rows LIMIT 10"}
    with connected(node, cluster.access_of("writer")) as client:
        done = client.do_get(flight.Ticket(json.dumps(statement).encode())).read_all()
    return done["rows"][0].as_py()


def test_a_node_alone_needs_no_token_of_its_own(tmp_path):
    cluster = SecureCluster(tmp_path / "alone", size=1)
    position = cluster.flags.index("--auth-peer-token-path")
    peer_flags = cluster.flags[position : position + 2]
    del cluster.flags[position : position + 2]
    with cluster:
        first = cluster.nodes[0]
        put(cluster, first, "rows", "writer")
        assert insert(cluster, first) == 10
        # With another node, the first one hears what it lacks.
        cluster.add(flags=peer_flags)
        first.process.wait_for_line("set auth_peer_token_path on this node")


def test_nodes_know_each_other_by_their_certificates(tmp_path):
    cluster = SecureCluster(tmp_path / "mutual", size=2)
    with cluster.list.open("a") as file:
        file.write("certificate nodes peer cn:node\n")
    position = cluster.flags.index("--auth-peer-token-path")
    cluster.flags[position : position + 2] = ["--tls-client-auth", "optional"]
    with cluster:
        put(cluster, cluster.followers()[0], "rows", "writer")
        cluster.wait_applied()
        for node in cluster.nodes:
            assert insert(cluster, node) == 10
        client = cluster.authority.issue("client", name="stranger")
        identity = tuple(path.read_bytes() for path in client)
        access = Access(cluster.authority.root.read_bytes(), identity=identity)
        with connected(cluster.nodes[0], access) as stranger:
            with pytest.raises(flight.FlightUnauthenticatedError, match="cn:stranger"):
                list(stranger.list_actions())


@pytest.mark.parametrize("encoding", ["utf-16", pytest.param("utf-8-sig", marks=pytest.mark.slow)])
def test_files_count_in_whichever_form_an_editor_saves_them(tmp_path, encoding):
    """On Linux, on Windows, with a mark, in UTF-16, with and without a last line end."""
    cluster = SecureCluster(tmp_path / "saved", size=2)
    peer = cluster.flags[cluster.flags.index("--auth-peer-token-path") + 1]
    token = cluster.token("writer", "late")
    cluster.tokens["late"] = token
    for path in (cluster.list, peer, cluster.certificate, cluster.key):
        path.write_bytes(path.read_text().replace("\n", "\r\n").rstrip().encode(encoding))
    with cluster:
        put(cluster, cluster.followers()[0], "rows", "late")


@pytest.mark.parametrize(
    ("encoding", "end"),
    [("utf-8", "\r\n"), ("utf-8-sig", "\r\n"), ("utf-16-le", "\r\n"), ("utf-16-be", "\n")],
)
@pytest.mark.parametrize(("command", "kind"), [("token", "token"), pytest.param("password", "user", marks=pytest.mark.slow)])
def test_a_line_is_added_in_the_form_that_the_list_has(tmp_path, encoding, end, command, kind):
    path = tmp_path / "access-list"
    mark = "\ufeff" if encoding.startswith("utf-16") else ""
    path.write_bytes(f"{mark}# Zugänge{end}# who may call".encode(encoding))
    assert marble("token", "one", "--role", "reader", "--file", path).returncode == 0
    done = marble(command, "ann", "--role", "reader", "--file", path, input="correct horse")
    assert done.returncode == 0, done.stderr
    lines = path.read_bytes().decode(encoding).removeprefix(mark).split(end)
    assert lines[:2] == ["# Zugänge", "# who may call"] and lines[4] == ""
    assert [line.split()[:3] for line in lines[2:4]] == [
        ["token", "one", "reader"], [kind, "ann", "reader"],
    ]  # fmt: skip


def test_a_list_that_is_no_text_stays_as_it_is(tmp_path):
    path = tmp_path / "access-list"
    path.write_bytes("# Zugänge\n".encode("latin-1"))
    done = marble("token", "more", "--role", "reader", "--file", path)
    assert done.returncode == 1 and "save it as UTF-8" in done.stderr and not done.stdout
    assert path.read_bytes() == "# Zugänge\n".encode("latin-1")


def test_a_token_that_nobody_got_is_in_no_list(tmp_path):
    path = tmp_path / "access-list"
    command = [binary("marble"), "token", "a", "--role", "reader", "--file", path]
    for content in (None, b"# who may call\n"):
        if content is not None:
            path.write_bytes(content)
        with open("/dev/full", "wb") as full:
            done = subprocess.run(
                command, stdout=full, stderr=subprocess.PIPE, text=True, timeout=60, check=False
            )
        assert done.returncode == 1
        assert "standard output can't be written: No space left on device" in done.stderr
        assert (path.read_bytes() if path.exists() else None) == content


def test_a_line_is_added_to_a_list_without_a_last_line_end(tmp_path):
    path = tmp_path / "access-list"
    path.write_bytes(b"# who may call")
    for name in ("one", "two"):
        assert marble("token", name, "--role", "reader", "--file", path).returncode == 0
    password = "correct horse\r\n".encode("utf-16")
    for status in (0, 1):
        done = subprocess.run(
            [binary("marble"), "password", "ann", "--role", "reader", "--file", path],
            input=password, capture_output=True, check=False, timeout=60,
        )  # fmt: skip
        assert done.returncode == status, done.stderr
    assert b"the user ann is listed twice" in done.stderr
    assert [line.split()[0] for line in path.read_text().splitlines()[1:]] == [
        "token", "token", "user",
    ]  # fmt: skip


def test_a_node_does_not_start_with_a_list_that_locks_its_cluster_out(tmp_path):
    cluster = SecureCluster(tmp_path / "locked", size=1)
    lines = cluster.list.read_text().splitlines()
    cluster.list.write_text("\n".join(line for line in lines if " peer " not in line))
    done = marble(
        "serve", "--endpoint", "a:1", "--nodes", "a:1,b:2", "--cluster-id", "x",
        "--data-dir", tmp_path / "data", *cluster.flags,
    )  # fmt: skip
    assert done.returncode == 1
    assert "has no line with the role peer for the token in" in done.stderr


@pytest.mark.slow
def test_a_node_with_a_stranger_s_certificate_does_not_join(tmp_path):
    cluster = SecureCluster(tmp_path / "strange")
    cluster.start()
    try:
        node = cluster.followers()[0]
        node.terminate()
        other = Authority(tmp_path / "other")
        certificate, key = other.issue("node")
        flags = list(cluster.flags)
        flags[flags.index("--tls-cert-path") + 1] = certificate
        flags[flags.index("--tls-key-path") + 1] = key
        kept, cluster.flags = cluster.flags, flags
        node.start()
        cluster.flags = kept
        others = [each for each in cluster.nodes if each is not node]
        # Any node is unhealthy just after its start.
        wait_until(
            lambda: any("isn't signed by a trusted root" in each.process.output() for each in others),
            30,
            "the certificate is refused",
        )
        write(cluster.leader(), "rows", events(0, 10))
        leader = cluster.leader()
        members = act(leader, "status")["groups"][0]["members"]
        (member,) = [each for each in members if each["endpoint"] == node.endpoint]
        assert not member["healthy"]
    finally:
        cluster.stop()


@pytest.mark.parametrize(
    ("flags", "named"),
    [
        (["--enable-ssl"], "tls_cert_path"),
        (["--enable-ssl", "--tls-cert-path", "/x"], "tls_key_path"),
        (["--tls-cert-path", "/x"], "enable_ssl"),
        (["--enable-ssl", "--tls-cert-path", "/x", "--tls-key-path", "/y"], "/x can't be read"),
        (
            [
                "--enable-ssl", "--tls-cert-path", "/x", "--tls-key-path", "/y",
                "--tls-client-auth", "maybe",
            ],
            "tls_client_auth",
        ),
        (
            [
                "--enable-ssl", "--tls-cert-path", "/x", "--tls-key-path", "/y",
                "--tls-client-auth", "required",
            ],
            "tls_root_certs_path",
        ),
        (["--auth-tokens-path", "/nowhere"], "/nowhere can't be read"),
        (["--auth-tokens-path", ""], "auth_tokens_path"),
        (["--auth-jwt-issuer", "x"], "auth_jwt_keys_path"),
        (["--auth-jwt-keys-path", "/nowhere"], "/nowhere can't be read"),
        (["--auth-peer-token-path", "/x"], "auth_tokens_path"),
    ],
)  # fmt: skip
def test_settings_that_make_no_sense_are_named(tmp_path, flags, named):
    endpoint = f"127.0.0.1:{free_ports(1)[0]}"
    done = marble(
        "serve", "--endpoint", endpoint, "--nodes", endpoint, "--cluster-id", "x",
        "--data-dir", tmp_path / "data", *flags,
    )  # fmt: skip
    assert done.returncode == 1, done.stderr
    assert named in done.stderr


def test_several_nodes_need_credentials_for_each_other(tmp_path):
    done = marble(
        "serve", "--endpoint", "a:1", "--nodes", "a:1,b:2", "--cluster-id", "x",
        "--data-dir", tmp_path / "data", "--auth-tokens-path", "/x",
    )  # fmt: skip
    assert done.returncode == 1
    assert "auth_peer_token_path" in done.stderr


@pytest.mark.parametrize(
    ("arguments", "named"),
    [
        (["a b", "--role", "reader"], "spaces"),
        (["a", "--role", "king"], "king"),
        (["a", "--role", "reader", "--expires", "soon"], "--expires soon is not a valid date"),
        (["a", "--role", "reader", "--expires", "2031-02-30"], "--expires 2031-02-30 is not a valid date"),
        (["a", "--role", "reader", "--expires", "2020-01-31"], "is in the past"),
        (["a", "--role", "reader", "--file", "/nowhere/list"], "/nowhere/list"),
    ],
)
def test_marble_token_names_what_it_cannot_use(arguments, named):
    done = marble("token", *arguments)
    assert done.returncode != 0
    assert named in done.stderr


def test_transactions_belong_to_their_users(tmp_path):
    def sql(client, text, **others):
        ticket = flight.Ticket(json.dumps({"sql": text, **others}).encode())
        return client.do_get(ticket, TIMEOUT).read_all().column(0)[0].as_py()

    cluster = SecureCluster(tmp_path, size=1)
    node = cluster.nodes[0]
    with cluster, connected(node, cluster.access_of("reader")) as reader, connected(node, cluster.access_of("writer")) as writer:
        names = [sql(reader, "begin") for _ in range(1000)]
        with pytest.raises(pa.ArrowInvalid, match="1000 transactions are open"):
            sql(reader, "begin")
        name = sql(writer, "begin")
        for text in ("select 1", "rollback"):
            with pytest.raises(flight.FlightUnauthorizedError, match="begun by another user"):
                sql(reader, text, transaction=name)
        assert sql(writer, "commit", transaction=name) == 0
        sql(reader, "rollback", transaction=names[0])
        sql(reader, "begin")
