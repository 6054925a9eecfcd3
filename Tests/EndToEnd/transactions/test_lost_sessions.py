"""A driver that reconnects continues only if its statements still mean the same."""

import contextlib

import adbc_driver_flightsql.dbapi as adbc
import pyarrow as pa
import pytest
from pyarrow import flight
from rig.client import Access
from rig.cluster import Cluster
from rig.commands import marble
from rig.grants import SharedCluster
from rig.processes import wait_until
from rig.relay import Relay
from rig.sql import flight_sql, sql

pytestmark = pytest.mark.cluster(size=1)

COOKIES = {"adbc.flight.sql.rpc.with_cookie_middleware": "true"}
CALL_TOKEN = "adbc.flight.sql.rpc.call_header.authorization"
GONE = "default schema are gone"
NOT_OPEN = "isn't open"


@pytest.fixture(scope="module")
def secured(tmp_path_factory):
    cluster = SharedCluster(tmp_path_factory.mktemp("secured"), size=1)
    cluster.token("reader", "reader")
    with cluster as running:
        yield running


@pytest.fixture(params=["open", "token"])
def site(request):
    """A node, and the options with which a driver reaches it."""
    if request.param == "open":
        return request.getfixturevalue("cluster").nodes[0], {}
    secured = request.getfixturevalue("secured")
    return secured.nodes[0], {"adbc.flight.sql.authorization_header": f"Bearer {secured.tokens['root']}"}


@contextlib.contextmanager
def relayed(node, options, autocommit=True):
    """A connection, and a function that makes its driver reconnect."""
    with (
        contextlib.closing(Relay(node.endpoint)) as relay,
        adbc.connect(relay.location, options, autocommit=autocommit) as connection,
    ):

        def reconnect(target=node, waits=True):
            relay.target = target.endpoint
            relay.cut()
            # Waiting makes the driver collect garbage, and so read the marks of its updates.
            if waits:
                wait_for_node(connection)

        yield connection, reconnect


def wait_for_node(connection):
    def answers():
        with contextlib.suppress(adbc.Error):
            return connection.adbc_get_table_types()

    wait_until(answers, 60, "the driver has reconnected")


def once_connected(call):
    """Repeats a call while it fails on the broken connection."""

    def has_arrived():
        try:
            call()
        except adbc.Error as error:
            if error.status_code.name != "IO" and "EOF" not in str(error):
                raise
            return False
        return True

    wait_until(has_arrived, 60, "the driver has reconnected")


def run(connection, *statements):
    """Each statement has a new cursor. Returns the last one's rows."""
    for text in statements:
        with connection.cursor() as cursor:
            cursor.execute(text)
            rows = cursor.fetchall() if cursor.description else None
    return rows


def ingest(connection, table):
    with connection.cursor() as cursor:
        cursor.adbc_ingest(table, pa.table({"id": [7]}), mode="append")


def restart(node, *connections):
    node.kill()
    node.start()
    for each in connections:
        wait_for_node(each)


@pytest.mark.quick_cases("open-*", "token-use*")
@pytest.mark.parametrize(
    "setup",
    ["create temp table {t} (id int)", "create temp view v as select 1", "set TimeZone = 'Japan'", "use {t}_schema"],
)
def test_statements_fail_after_a_session_was_lost_with_its_connection(site, table, setup):
    node, options = site
    sql(node, f"create table {table} as select 1 as id")
    sql(node, f"create schema {table}_schema")
    with relayed(node, options) as (connection, reconnect):
        run(connection, setup.format(t=table))
        reconnect()
        for text in (f"delete from {table}", f"delete from {table}", "select 1", "set TimeZone = 'Cuba'"):
            with pytest.raises(adbc.Error, match=GONE) as refusal:
                run(connection, text)
            assert "Bearer" not in f"{refusal.value} {refusal.value.details}"
        with pytest.raises(adbc.Error, match=GONE):
            ingest(connection, table)
    assert sql(node, f"from {table}") == [(1,)]


@pytest.mark.quick_cases("open-*", "token-statements0")
@pytest.mark.parametrize(
    "statements",
    [
        ["select 1"],
        ["begin", "select 1", "commit"],
        ["create temp table t (id int)", "drop table t"],
        ["set TimeZone = 'Japan'", "reset TimeZone"],
    ],
)
def test_a_connection_without_state_reconnects_unnoticed(site, statements):
    with relayed(*site) as (connection, reconnect):
        run(connection, *statements)
        reconnect()
        assert run(connection, "select 2") == [(2,)]


def test_a_transaction_continues_on_a_new_connection_to_its_node(site, table):
    node, options = site
    sql(node, f"create table {table} (id bigint)")
    with relayed(node, options) as (connection, reconnect):
        run(connection, "begin", f"insert into {table} values (1)")
        reconnect()
        run(connection, f"insert into {table} values (2)")
        assert sql(node, f"from {table}") == []
        run(connection, "commit")
    assert sql(node, f"from {table}") == [(1,), (2,)]


@pytest.mark.parametrize("is_first", [True, False])
def test_an_ingestion_joins_the_driver_s_transaction_after_a_reconnect(site, table, is_first):
    node, options = site
    sql(node, f"create table {table} (id bigint)")
    with relayed(node, options, autocommit=False) as (connection, reconnect):
        if is_first:
            reconnect()
        run(connection, f"delete from {table} where id = 1")
        if not is_first:
            reconnect()
        ingest(connection, table)
        connection.rollback()
    assert sql(node, f"from {table}") == []


def test_a_restart_commits_no_part_of_a_transaction(make_cluster):
    [node] = make_cluster(size=1).nodes
    sql(node, "create table t (id bigint)")
    with (
        adbc.connect(node.location, autocommit=True) as explicit,
        adbc.connect(node.location) as implicit,
        adbc.connect(node.location) as loader,
    ):
        run(explicit, "begin", "insert into t values (1)")
        with implicit.cursor() as cursor:
            cursor.executemany("delete from t where id = ?", [(1,), (2,)])
        restart(node, explicit, implicit, loader)
        for _ in range(2):
            with pytest.raises(adbc.Error, match=NOT_OPEN):
                run(explicit, "insert into t values (2)")
            with pytest.raises(adbc.Error, match=NOT_OPEN):
                ingest(implicit, "t")
        assert sql(node, "from t") == []
        run(explicit, "rollback", "insert into t values (3)")
        implicit.rollback()
        ingest(implicit, "t")
        ingest(loader, "t")
    assert sql(node, "from t") == [(3,), (7,), (7,)]


def test_a_client_with_cookies_is_refused_until_it_sets_its_session_up_again(make_cluster):
    [node] = make_cluster(size=1).nodes
    sql(node, "create table t as select 1 as id")
    with (
        adbc.connect(node.location, COOKIES, autocommit=True) as connection,
        adbc.connect(node.location, COOKIES, autocommit=True) as zoned,
    ):
        run(connection, "create temp table t (id int)")
        run(zoned, "set TimeZone = 'Japan'")
        restart(node, connection, zoned)
        for text in ("from memory.t", "delete from t", "delete from main.t", "from memory.t, t", "select 1"):
            with pytest.raises(adbc.Error, match=GONE):
                run(connection, text)
            with pytest.raises(adbc.Error, match=GONE):
                run(zoned, "from memory.t")
        assert run(connection, "insert into memory.t values (2)", "from memory.t") == [(1,), (2,)]
        run(connection, "create temp table t (id int)", "delete from t")
    assert sql(node, "from t") == [(1,), (2,)]


def test_a_statement_s_own_credential_does_not_replace_the_connection_s(secured, table):
    node = secured.nodes[0]
    options = {"adbc.flight.sql.authorization_header": f"Bearer {secured.tokens['reader']}"}
    with adbc.connect(node.location, options, autocommit=True) as connection:
        with connection.cursor(adbc_stmt_kwargs={CALL_TOKEN: f"Bearer {secured.tokens['root']}"}) as cursor:
            cursor.execute("begin")
            cursor.execute("rollback")
        with pytest.raises(adbc.Error, match="role"):
            run(connection, f"create table {table} (id int)")


@pytest.mark.parametrize("reconnects", [False, True])
def test_a_statement_s_credential_does_not_stay_with_a_connection_that_has_none(secured, reconnects):
    options = {CALL_TOKEN: f"Bearer {secured.tokens['root']}"}
    with contextlib.closing(Relay(secured.nodes[0].endpoint)) as relay, adbc.connect(relay.location, autocommit=True) as connection:
        if reconnects:
            relay.cut()
        with connection.cursor(adbc_stmt_kwargs=options) as cursor:
            once_connected(lambda: cursor.execute("begin"))
            cursor.execute("rollback")
        with pytest.raises(adbc.Error, match="credentials are missing"):
            run(connection, "select 1")


def test_a_mark_protects_a_connection_whose_token_is_a_call_header(secured):
    with relayed(secured.nodes[0], {}) as (connection, reconnect):
        connection.adbc_connection.set_options(**{CALL_TOKEN: f"Bearer {secured.tokens['root']}"})
        run(connection, "set TimeZone = 'Japan'")
        reconnect()
        with pytest.raises(adbc.Error, match=GONE):
            run(connection, "select 1")


def test_one_user_s_session_does_not_refuse_another_user_of_the_connection(secured):
    with secured.caller("root", secured.nodes[0]).cursor() as cursor:
        run(cursor.connection, "create temp table own (id int)")
        with cursor.connection.cursor(adbc_stmt_kwargs={CALL_TOKEN: f"Bearer {secured.tokens['reader']}"}) as other:
            assert other.execute("select 1").fetchall() == [(1,)]
        assert cursor.execute("from own").fetchall() == []


@pytest.mark.parametrize("setup", ["create temp table {t} (id int)", "begin"])
def test_a_script_s_state_is_missed_after_a_reconnect(site, table, setup):
    node, options = site
    sql(node, f"create table {table} as select 1 as id")
    with relayed(node, options) as (connection, reconnect), connection.cursor() as cursor:
        # The driver sometimes misses the mark of its opening call, and only a query or an action makes up for that.
        run(connection, "select 1")
        cursor.executescript(setup.format(t=table))
        reconnect(waits=False)
        for _ in range(2):
            # If the driver has happened to read the mark, its transaction continues.
            with contextlib.suppress(adbc.Error) if setup == "begin" else pytest.raises(adbc.Error, match=GONE):
                once_connected(lambda: cursor.executescript(f"delete from {table}"))
    assert sql(node, f"from {table}") == [(1,)]


def test_a_script_that_leaves_no_state_reconnects_unnoticed(site):
    with relayed(*site) as (connection, reconnect), connection.cursor() as cursor:
        cursor.executescript("begin")
        cursor.executescript("commit")
        reconnect(waits=False)
        once_connected(lambda: cursor.execute("select 2"))


def test_an_ingestion_joins_a_script_s_change_after_a_reconnect(site, table):
    node, options = site
    sql(node, f"create table {table} (id bigint)")
    with relayed(node, options, autocommit=False) as (connection, reconnect), connection.cursor() as cursor:
        cursor.executescript(f"delete from {table} where id = 1")
        reconnect(waits=False)
        once_connected(lambda: cursor.adbc_ingest(table, pa.table({"id": [7]}), mode="append"))
        connection.rollback()
    assert sql(node, f"from {table}") == []


@pytest.fixture(scope="module")
def followers(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("followers")) as running:
        yield running.followers()


@pytest.mark.parametrize("options", [{}, COOKIES])
def test_a_transaction_that_was_rolled_back_on_another_node_takes_no_later_statements(followers, table, options):
    first, second = followers
    sql(first, f"create table {table} (id bigint)")
    with relayed(first, options) as (connection, reconnect):
        run(connection, "begin", f"insert into {table} values (1)")
        reconnect(second)
        run(connection, "rollback")
        reconnect(first)
        run(connection, f"insert into {table} values (2)")
    assert sql(first, f"from {table}") == [(2,)]


@pytest.mark.parametrize("options", [{}, COOKIES])
@pytest.mark.parametrize(("setup", "refusal"), [("create temp table {t} (id int)", GONE), ("begin", NOT_OPEN)])
def test_another_node_misses_the_state_of_a_cursor_that_is_still_open(followers, table, options, setup, refusal):
    first, second = followers
    sql(first, f"create table {table} (id bigint)")
    with relayed(first, options) as (connection, reconnect), connection.cursor() as one, connection.cursor() as other:
        one.execute(setup.format(t=table))
        reconnect(second, waits=False)
        with pytest.raises(adbc.Error, match=refusal):
            once_connected(lambda: other.execute(f"insert into {table} values (1)"))


def test_a_client_that_returns_to_a_node_does_not_get_its_former_session(followers, table):
    first, second = followers
    sql(first, f"create table {table} as select 1 as id")
    with relayed(first, COOKIES) as (connection, reconnect):
        run(connection, "create temp table former (id int)")
        reconnect(second)
        with pytest.raises(adbc.Error, match=GONE):
            run(connection, "select 1")
        run(connection, f"create temp table {table} (id int)")
        reconnect(first)
        for _ in range(2):
            with pytest.raises(adbc.Error, match=GONE):
                run(connection, f"delete from {table}")
    assert sql(first, f"from {table}") == [(1,)]


def test_a_mark_protects_a_client_with_a_certificate_and_does_not_outlast_a_token(tmp_path):
    cluster, files = SharedCluster(tmp_path, size=1), tmp_path / "certificates"
    client = ["--client", "cy", "--role", "reader", "--file", cluster.list]
    marble("certificates", "127.0.0.1", *client, "--directory", files)
    entries = cluster.list.read_text()
    token = cluster.token("brief", "reader")
    cluster.scheme, cluster.access = "grpc+tls", Access((files / "authority.pem").read_bytes(), cluster.tokens["root"])
    cluster.flags += [
        "--enable-ssl", "--tls-cert-path", files / "127.0.0.1.pem", "--tls-key-path", files / "127.0.0.1.key",
        "--tls-root-certs-path", files / "authority.pem", "--tls-client-auth", "optional",
    ]  # fmt: skip

    def connect(options, **paths):
        for name, path in {"tls_root_certs": "authority.pem", **paths}.items():
            options[f"adbc.flight.sql.client_option.{name}"] = (files / path).read_text()
        return adbc.connect(cluster.nodes[0].location, options, autocommit=True)

    def is_rejected(connection):
        try:
            run(connection, "select 1")
        except adbc.Error as error:
            return error.status_code.name == "UNAUTHENTICATED"
        return False

    with (
        cluster,
        connect({}, mtls_cert_chain="cy.pem", mtls_private_key="cy.key") as certified,
        connect({"adbc.flight.sql.authorization_header": f"Bearer {token}"}) as revoked,
    ):
        for each in certified, revoked:
            run(each, "set TimeZone = 'Japan'", "select 1")
        (tmp_path / "next-list").write_text(entries)
        (tmp_path / "next-list").replace(cluster.list)
        wait_until(lambda: is_rejected(revoked), 60, "the token is revoked")
        restart(cluster.nodes[0], certified)
        with pytest.raises(adbc.Error, match=GONE):
            run(certified, "select 1")


def test_a_mark_is_no_credential(secured):
    options = flight.FlightCallOptions(timeout=60, headers=[(b"authorization", b"MarbleSession names")])
    with flight.connect(secured.nodes[0].location) as client, pytest.raises(flight.FlightUnauthenticatedError):
        client.do_get(flight.Ticket(b'{"sql": "select 1"}'), options).read_all()


def test_a_peer_that_only_has_the_driver_s_name_receives_no_credential(secured):
    """A proxy passes on its client's user agent, and may add a token that the client must not learn."""
    received = []

    class Recorder(flight.ClientMiddleware):
        def received_headers(self, headers):
            received.extend(headers)

    class Factory(flight.ClientMiddlewareFactory):
        def start_call(self, info):
            return Recorder()

    node = secured.nodes[0]
    settings = [("grpc.primary_user_agent", "ADBC Flight SQL Driver"), ("grpc.use_local_subchannel_pool", 1)]
    credential = f"Bearer {secured.tokens['root']}".encode()
    options = flight.FlightCallOptions(timeout=60, headers=[(b"authorization", credential)])
    with flight.connect(node.location, generic_options=settings, middleware=[Factory()]) as client:
        for text in (b"begin", b"set TimeZone = 'Japan'", b"rollback"):
            command = flight_sql(b"CommandStatementQuery", (1, text))
            client.get_flight_info(flight.FlightDescriptor.for_command(command), options)
    assert "set-cookie" in received
    assert "authorization" not in received
