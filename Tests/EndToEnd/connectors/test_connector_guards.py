"""Declared sources and sinks are safe by default. Every address here is that of a server which the test starts on loopback."""

import contextlib
import http.server
import os
import select
import socket
import socketserver
import threading
from pathlib import Path

import psycopg
import pytest
from declared import PASSWORD, Shop, flags
from rig.client import act, read_system
from rig.cluster import Cluster
from rig.commands import at, marble, try_marble
from rig.grants import DENIED, Caller
from rig.security import SecureCluster
from rig.sql import REFUSED, sql
from sources.kafka_schemas import new_registry, record  # noqa: F401

slow = pytest.mark.slow

COUNT = "select count(*) from $n.orders"
INLINE = "inline-tiger-lily"
#: The nodes permit only 127.0.0.1.
FORBIDDEN = "127.0.0.2"


class Listener:
    """A server that accepts no connection, so that each attempt stays in its queue."""

    def __init__(self, host):
        self.socket = socket.create_server((host, 0))
        self.port = self.socket.getsockname()[1]
        self.address = f"{host}:{self.port}"

    @property
    def was_called(self):
        return bool(select.select([self.socket], [], [], 0)[0])


@pytest.fixture
def forbidden():
    listener = Listener(FORBIDDEN)
    with listener.socket:
        yield listener
        assert not listener.was_called


@contextlib.contextmanager
def serving(handler):
    """Yields the address of a server."""
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), handler) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield f"127.0.0.1:{server.server_address[1]}"
        finally:
            server.shutdown()


def advertising(kafka, listener):
    """A relay to the mock broker, whose answers name the listener in place of that broker."""
    if not kafka.mock:
        pytest.skip("it needs the mock broker")
    host, port = kafka.brokers.split(":")
    own, other = host.encode() + int(port).to_bytes(4), FORBIDDEN.encode() + listener.port.to_bytes(4)

    class Relay(socketserver.StreamRequestHandler):
        def handle(self):
            with contextlib.suppress(OSError), socket.create_connection((host, int(port))) as broker, broker.makefile("rb") as answers:
                while size := self.rfile.read(4):
                    broker.sendall(size + self.rfile.read(int.from_bytes(size)))
                    size = answers.read(4)
                    self.wfile.write(size + answers.read(int.from_bytes(size)).replace(own, other))

    return serving(Relay)


def traces(shop, folder):
    """By their names, all places in which a password could appear."""
    node = shop.node
    marble("backup", folder, *at(node))
    found = {"log": node.process.output(), "doctor": try_marble("doctor", *at(node)).stdout, "notices": shop.notices}
    for name in ("activity", "connectors", "log", "sinks", "sources", "statements"):
        found[f"marble.{name}"] = read_system(node, name).to_pylist()
    found |= {action: act(node, action) for action in ("positions", "sinks", "sources", "status")}
    found = {name: str(value).encode() for name, value in found.items()}
    for path in [*folder.rglob("*"), *node.data_directory.rglob("*")]:
        with contextlib.suppress(FileNotFoundError):
            if path.is_file() and path.name != "reserve":
                found[str(path)] = path.read_bytes()
    return found


def places_of(text, found):
    return [name for name, content in found.items() if text.encode() in content]


def private_location(node):
    """The socket for the node's only connector. Other nodes of this machine have theirs in the same directory."""
    links = set()
    for descriptor in Path(f"/proc/{node.process.pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            links.add(os.readlink(descriptor))
    rows = [line.split() for line in Path("/proc/net/unix").read_text().splitlines()]
    [path] = {row[-1] for row in rows if f"socket:[{row[6]}]" in links and "/marble-connector-" in row[-1]}
    assert Path(path).parent.stat().st_mode & 0o077 == 0
    return f"grpc+unix://{path}"


# Rights


@pytest.fixture(scope="module")
def secure(tmp_path_factory, secrets):
    """A node with TLS and tokens, and with a variable that no connector may get."""
    cluster = SecureCluster(tmp_path_factory.mktemp("secure"), size=1)
    cluster.flags += flags(secrets)
    cluster.launcher = ["env", f"AWS_SECRET_ACCESS_KEY={INLINE}"]
    cluster.tokens["owner"] = marble("token", "owner", "--role", "admin", "--on", "main.*", "--file", cluster.list).stdout.strip()
    with cluster:
        yield cluster


class SecureShop(Shop):
    def sql(self, *texts, user="admin"):
        caller = Caller(self.node, self.cluster.tokens[user])
        caller.access = self.cluster.access_of(user)
        for text in texts:
            rows = caller.sql(text.replace("$pg", f"url = '{self.url}', password = secret shop").replace("$n", self.name))
        return rows


@pytest.fixture(scope="module")
def guarded(secure, postgres):
    """A source and a sink on the secure node."""
    own = SecureShop(secure, postgres)
    own.create_source()
    own.sql("create materialized view $n as select id from $n.orders", "create sink $n from $n into postgres ($pg)")
    return own


def test_connectors_work_with_tls_and_tokens(guarded):
    guarded.database.sql("insert into orders values (3, 'Oslo', 1)")
    guarded.wait_upstream(f"select count(*) from {guarded.name}", [(3,)])


@pytest.mark.parametrize("user", ["reader", "writer", "owner"])
def test_only_an_administrator_of_the_whole_cluster_manages_connectors(guarded, user):
    before = guarded.sql("from marble.connectors")
    changes = ["pause", "resume", "recopy", "set (password = secret wrong)", "reset (password)"]
    for text in (
        "create source other from postgres ($pg, publication = 'p', schema = 'main')",
        "create sink other from $n into postgres ($pg, target = 'other')",
        *(f"alter {role} $n {change}" for role in ("source", "sink") for change in changes),
        *(f"drop {role} {rest}" for role in ("source", "sink") for rest in ("$n", "$n force", "if exists missing")),
    ):
        with pytest.raises(DENIED):
            guarded.sql(text, user=user)
    for text in ("drop materialized view $n cascade", "drop schema $n cascade", "show create source $n", "show create sink $n"):
        with pytest.raises(REFUSED):
            guarded.sql(text, user=user)
    assert guarded.sql("from marble.connectors", user=user) == []
    assert guarded.sql("from marble.connectors") == before


@pytest.mark.parametrize("role", ["source", "sink"])
def test_a_process_gets_neither_secrets_nor_the_variables_of_its_node(guarded, role):
    process = Path(f"/proc/{guarded.process(role)}")
    visible = (process / "cmdline").read_text() + (process / "environ").read_text()
    assert [word for word in (PASSWORD, INLINE, "HOME=", *guarded.cluster.tokens.values()) if word in visible] == []


@pytest.mark.quick_cases("sink")
@pytest.mark.parametrize(
    "definition",
    [
        "source $n from postgres ($pg, publication = 'p', schema = '$n')",
        "source $n from kafka (brokers = '{brokers}', topic = '{topic}') into $n_own",
        "sink $n from $n_own into postgres ($pg)",
    ],
    ids=["postgres", "kafka", "sink"],
)
def test_a_process_has_only_the_grants_that_it_needs(shop, kafka, definition):
    shop.sql("create table $n_own (id int primary key)", "create schema $n_hr", "create table $n_hr.salaries (id int)")
    shop.sql("create " + definition.format(brokers=kafka.brokers, topic=kafka.create_topic()))
    location = private_location(shop.node)
    refused = ["from $n_hr.salaries", "drop table $n_hr.salaries", "from marble.log", "alter source $n pause", "drop sink if exists missing"]
    if definition.startswith("sink"):
        assert sql(location, f"from {shop.name}_own") == []
        refused += ["insert into $n_own values (1)", "create table $n_new (id int)"]
    permitted = []
    for text in refused:
        with contextlib.suppress(*REFUSED):
            sql(location, text.replace("$n", shop.name))
            permitted.append(text)
    assert permitted == []


# Hosts


def test_a_node_connects_to_no_host_by_default(tmp_path):
    listener = Listener("127.0.0.1")
    with listener.socket, Cluster(tmp_path, size=1) as cluster:
        node = cluster.nodes[0]
        sql(node, "create table t (id int primary key)")
        for text in (
            f"create source s from postgres (url = 'postgresql://{listener.address}/d', publication = 'p')",
            f"create sink s from t into kafka (brokers = '{listener.address}', topic = 't')",
        ):
            with pytest.raises(REFUSED, match="connector_hosts"):
                sql(node, text)
        assert (listener.was_called, sql(node, "from marble.connectors")) == (False, [])


@slow
def test_an_entry_with_a_port_permits_no_other_port(tmp_path, secrets, postgres):
    listener = Listener("127.0.0.1")
    with listener.socket, Cluster(tmp_path, size=1, flags=flags(secrets, f"127.0.0.1:{postgres.port}")) as cluster:
        own = Shop(cluster, postgres)
        own.create_source()
        own.refuses(f"create source other from postgres (url = 'postgresql://{listener.address}/d', publication = 'p')", "connector_hosts")
        assert not listener.was_called


@pytest.mark.quick_cases("second host")
@pytest.mark.parametrize(
    "other",
    [
        "postgres (url = 'postgresql://{forbidden}/d', publication = 'p')",
        "postgres (url = 'postgresql://app@{postgres},{forbidden}/d', publication = 'p')",
        "kafka (brokers = '{brokers},{forbidden}', topic = 't') into t",
        "kafka (brokers = '{brokers}', topic = 't', format = 'avro', schema_registry = 'http://{forbidden}') into t",
    ],
    ids=["host", "second host", "second broker", "registry"],
)
def test_each_host_of_a_definition_must_be_permitted(shop, kafka, forbidden, other):
    text = other.format(forbidden=forbidden.address, postgres=f"127.0.0.1:{shop.server.port}", brokers=kafka.brokers)
    shop.refuses(f"create source $n from {text}", f"{forbidden.address}.*connector_hosts")


@slow
def test_an_alteration_reaches_no_other_host(shop, forbidden):
    change = f"alter source $n set (url = 'postgresql://{forbidden.address}/d')"
    shop.create_source()
    shop.refuses(change, "connector_hosts")
    shop.sql("alter source $n pause", change, "alter source $n resume")
    shop.wait("select state, error like '%connector_hosts%' from marble.sources", [("retrying", True)])


@pytest.mark.parametrize("definition", ["source $n from {} into $n", pytest.param("sink $n from $n into {}", marks=slow)], ids=["source", "sink"])
def test_a_broker_that_another_one_advertises_must_be_permitted(shop, kafka, forbidden, definition):
    shop.sql("create table $n (id int primary key)")
    with advertising(kafka, forbidden) as relay:
        other = f"kafka (brokers = '{relay}', topic = '{kafka.create_topic()}')"
        shop.refuses("create " + definition.format(other), f"advertises.*{forbidden.address}")
    assert shop.sql("from marble.connectors") == []


@slow
def test_the_redirect_of_a_registry_is_not_followed(shop, kafka, forbidden):
    class Redirect(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response_only(307)
            self.send_header("Location", f"http://{forbidden.address}{self.path}")
            self.end_headers()

    topic = kafka.create_topic()
    kafka.produce(topic, [(1).to_bytes(5) + b"\2"])
    with serving(Redirect) as address:
        options = f"brokers = '{kafka.brokers}', topic = '{topic}', format = 'avro', schema_registry = 'http://{address}'"
        shop.refuses(f"create source $n from kafka ({options}) into $n", "307")


# Options


@pytest.mark.quick_cases("hostaddr*", "passfile*")
@pytest.mark.parametrize(
    "parameter",
    ["host={host}", "hostaddr={host}", "%68ost={host}", "sslmode=disable&host={host}", "port={port}", "passfile=x", "sslkey=x", "service=x", "dbname=x"],
)
def test_a_url_has_only_listed_parameters(shop, forbidden, parameter):
    url = f"postgresql://app@127.0.0.1:{forbidden.port}/d?{parameter.format(host=FORBIDDEN, port=forbidden.port)}"
    shop.refuses(f"create source $n from postgres (url = '{url}', publication = 'p')", "can only have the parameters")


def test_options_outside_the_list_are_refused(shop, kafka, tmp_path):
    topic = f"brokers = '{kafka.brokers}', topic = 't'"
    for other, cause in (
        (f"postgres (url = 'postgresql://{str(tmp_path).replace('/', '%2F')}/d', publication = 'p')", "must have the form"),
        (f"postgres (url = 'host={tmp_path}', publication = 'p')", "must have the form"),
        ("postgres ($pg, publication = 'p', endpoint = 'x')", "no option"),
        (f"postgres ($pg, publication = 'p', ssl_key = '{tmp_path}/key')", "must name a secret"),
        ("postgres ($pg, publication = 'p', ssl_ca = secret \"../shop\")", "needs a name"),
        ("postgres ($pg, publication = secret shop)", "can't be a secret"),
        (f"kafka ({topic}, \"plugin.library.paths\" = 'x') into t", "no option"),
        (f"kafka ({topic}, properties = '{tmp_path}/properties') into t", "must name a secret"),
        (f"kafka ({topic}, format = 'avro', schema_registry = 'file://{tmp_path}') into t", "must have the form"),
    ):
        shop.refuses(f"create source $n from {other}", cause)


@pytest.mark.quick_cases("plugin.library.paths")
@pytest.mark.parametrize("name", ["plugin.library.paths", "sasl.kerberos.kinit.cmd", "ssl.engine.location", "sasl.oauthbearer.token.endpoint.url"])
def test_a_file_has_only_listed_properties(shop, kafka, secrets, name):
    (secrets / shop.name).write_text(f"client.id=mine\n{name}={INLINE}\n")
    text = f"create source $n from kafka (brokers = '{kafka.brokers}', topic = 't', properties = secret $n) into t"
    assert INLINE not in shop.refuses(text, "line 2: .* can't have this property")


@pytest.mark.parametrize(
    ("variable", "library", "other"),
    [
        ("MARBLE_LIBPQ_PATH", "libpq", "postgres (url = 'postgresql://{}/d', publication = 'p')"),
        pytest.param("MARBLE_LIBRDKAFKA_PATH", "librdkafka", "kafka (brokers = '{}', topic = 't') into t", marks=slow),
    ],
    ids=["postgres", "kafka"],
)
def test_a_missing_library_is_named(tmp_path, secrets, variable, library, other):
    listener = Listener("127.0.0.1")
    with listener.socket, Cluster(tmp_path, size=1, flags=flags(secrets), launcher=["env", f"{variable}={tmp_path}/missing.so"]) as cluster:
        with pytest.raises(REFUSED, match=library):
            sql(cluster.nodes[0], "create source s from " + other.format(listener.address))
        assert sql(cluster.nodes[0], "from marble.connectors") == []


# Secrets


def test_an_inline_password_is_refused_and_appears_nowhere(shop, kafka, tmp_path):
    shop.create_source()
    topic, url = f"brokers = '{kafka.brokers}', topic = 't'", shop.url.replace("app@", f"app:{INLINE}@")
    start = f"create source other from postgres (url = '{shop.url}', publication = 'p', password"
    found = {}
    for text in (
        f"{start} = '{INLINE}')",
        f"{start} = \"{INLINE}\")",
        f"{start} = {INLINE})",
        f"{start} '{INLINE}')",
        f"{start} = secret '{INLINE}')",
        f"{start} = '{INLINE}'",
        f"{start} = '{INLINE})",
        f"select 1; {start} = '{INLINE}')",
        f"explain {start} = '{INLINE}')",
        f"create source other from postgres (url = '{url}', publication = 'p')",
        f"create source other from postgres (url = '{shop.url}?password={INLINE}', publication = 'p')",
        f"create source other with (connector = 'postgres-cdc', password = '{INLINE}')",
        f"create source other from kafka ({topic}, password = '{INLINE}') into t",
        f"create source other from kafka ({topic}, format = 'avro', schema_registry = 'http://u:{INLINE}@{kafka.brokers}') into t",
        f"create sink other from $n.orders into postgres (url = '{url}')",
        f"alter source $n set (password = '{INLINE}')",
        f"alter source $n set (url = '{url}')",
        f"create secret other as '{INLINE}'",
    ):
        found[text] = shop.refuses(text, ".").encode()
    assert places_of(INLINE, found | traces(shop, tmp_path)) == []


def test_the_value_of_a_secret_appears_nowhere(shop, kafka, secrets, tmp_path):
    wrong = (secrets / "wrong").read_text()
    shop.create_source()
    shop.sql("create sink $n from $n.orders into postgres ($pg, target = 'copy')")
    shop.wait_upstream("select count(*) from copy", [(2,)])
    start = f"create source other from kafka (brokers = '{kafka.brokers}', topic = 't'"
    found = {
        text: shop.refuses(text, ".").encode()
        for text in (
            "alter source $n set (password = secret wrong)",
            f"{start}, properties = secret shop) into t",
            f"{start}, security_protocol = 'ssl', ssl_ca = secret shop) into t",
        )
    }
    found |= traces(shop, tmp_path)
    assert places_of(PASSWORD, found) + places_of(wrong, found) == []
    # The search can find what a definition has.
    assert any(name.startswith(str(tmp_path)) for name in places_of(shop.name, found))


@slow
def test_a_rotated_secret_is_used_for_the_next_connection(shop, secrets):
    # Characters that would need escaping in a URL or a connection string.
    rotated = "p@ss:w/o%rd ' \\ \"é#?&="
    (secrets / shop.name).write_text("first-password")
    shop.database.sql(f"create role {shop.name} superuser login password 'first-password'")
    url = shop.url.replace("app@", f"{shop.name}@")
    shop.sql(f"create source $n from postgres (url = '{url}', password = secret $n, publication = 'p', schema = '$n')")
    shop.wait(COUNT, [(2,)])
    (secrets / shop.name).write_text(rotated + "\n")
    shop.database.sql(
        f"alter role {shop.name} password $${rotated}$$",
        f"select pg_terminate_backend(pid, 10000) from pg_stat_activity where usename = '{shop.name}'",
        "insert into orders values (3, 'Oslo', 1)",
    )
    shop.wait(COUNT, [(3,)])


# Loops


@slow
def test_a_source_stops_the_table_that_a_sink_fills_with_its_rows(shop):
    shop.database.sql("create table events (n int)", "alter table events replica identity full", "alter publication p add table events")
    shop.create_source()
    shop.wait("select state from marble.sources", [("following",)])
    # It may be refused, too.
    with contextlib.suppress(psycopg.Error):
        shop.sql("create sink $n from $n.events into postgres ($pg, target = 'events')")
    shop.database.sql("insert into events values (1)", "insert into orders values (3, 'Oslo', 1)")
    shop.wait(COUNT, [(3,)])
    shop.wait("select count(*) from marble.sinks, marble.sources where sources.error not like '%loop%' or sources.error is null", [(0,)])
    assert shop.database.sql("select n from events") == [(1,)]


# Registries


@slow
def test_avro_from_a_registry_with_credentials(shop, kafka, secrets, registry):
    topic = kafka.create_topic()
    kafka.produce(topic, [registry.message(record(id="long"), {"id": 1})])
    registry.authorization = "Basic dXNlcjp3b3Jk"
    options = f"brokers = '{kafka.brokers}', topic = '{topic}', format = 'avro', schema_registry = '{registry.url}'"
    shop.refuses(f"create source $n from kafka ({options}) into $n", "401|credentials")
    (secrets / shop.name).write_text("basic.auth.user.info=user:word\n")
    shop.sql(f"create source $n from kafka ({options}, properties = secret $n) into $n")
    kafka.produce(topic, [registry.message(record(id="long", city="string"), {"id": 2, "city": "Oslo"})])
    shop.wait("from $n order by id", [(1, None), (2, "Oslo")])
