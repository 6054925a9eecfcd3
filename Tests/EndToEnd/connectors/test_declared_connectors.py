"""CREATE, ALTER and DROP of the sources and sinks that a cluster runs."""

import contextlib
import json
import os
import signal
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pyarrow
import pytest
from declared import PASSWORD, flags
from rig.client import act
from rig.commands import at, marble, try_marble
from rig.ingest import Ingest
from rig.processes import free_ports, wait_until
from rig.source_reports import SUFFIX, report
from rig.sql import REFUSED

COUNT = "select count(*) from $n.orders"


def test_one_script_defines_a_pipeline(shop, kafka):
    topic = kafka.create_topic()
    shop.create_source()
    shop.sql(
        "create materialized view $n.revenue as select city, sum(amount)::int as total from $n.orders group by city",
        "create sink $n from $n.revenue into postgres ($pg, target = 'revenue')",
        f"create sink $n_feed from $n.revenue into kafka (brokers = '{kafka.brokers}', topic = '{topic}')",
    )
    shop.database.sql("insert into orders values (3, 'Oslo', 1)")
    shop.wait_upstream("select * from revenue order by 1", [("Oslo", 11), ("Rome", 5)])
    wait_until(lambda: {"city": "Oslo", "total": 11} in [json.loads(each.value()) for each in kafka.consume(topic)], 30, "Kafka has the total")
    [source] = act(shop.node, "sources")["sources"]
    assert (source["tables"], source["node"]) == ([f"{shop.name}.orders"], 1)
    shop.sql("drop sink $n", "drop sink $n_feed", "drop source $n")
    assert (shop.slots(), shop.database.sql("select * from marble_sinks")) == ([], [])
    assert shop.sql("select source from marble.sources union all select sink from marble.sinks") == []
    assert shop.sql(COUNT) == [(3,)]


def test_a_kafka_source_returns_once_its_table_exists(shop, kafka):
    topic = kafka.create_topic()
    kafka.produce(topic, [json.dumps({"id": each}).encode() for each in range(3)])
    shop.sql(f"create source $n from kafka (brokers = '{kafka.brokers}', topic = '{topic}', key = 'id') into $n_events")
    shop.sql("create materialized view $n_count as select count(*) from $n_events")
    kafka.produce(topic, [b'{"id": 7}', b"not JSON"])
    shop.wait("from $n_count", [(4,)])
    shop.wait("select rejected_rows from marble.sources", [(1,)])


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("source $n from postgres ($pg, publication = 'missing', schema = '$n')", "missing"),
        ("source $n from postgres (url = '{url}', password = secret wrong, publication = 'p')", "password authentication failed"),
        ("source $n from postgres (url = 'postgresql://app@127.0.0.1:{closed}/x', publication = 'p')", "refused"),
        ("source $n from postgres (url = '{url}', password = secret absent, publication = 'p')", "can't read the secret absent"),
        ("source $n from postgres (url = '{url}', publication = 'p')", "password = SECRET"),
        ("source $n from postgres ($pg)", "publication is required"),
        ("source $n from postgres ($pg, publication = 'p', slot = 's')", 'no option "slot"'),
        ("source $n from kafka (brokers = '{brokers}', topic = 't', format = 'xml') into t", "xml"),
        ("source $n from kafka (brokers = '{brokers}', topic = 't', format = 'avro') into t", "requires schema_registry"),
        ("source $n from kafka (brokers = '{brokers}', topic = 't', schema_registry = 'http://127.0.0.1:{closed}') into t", "registry is unavailable"),
        ("source $n from kafka (brokers = '{brokers}', topic = 't')", "INTO table"),
        ("source $n from kafka (brokers = '{brokers}', topic = 't', username = 'u') into t", "security_protocol"),
        ("sink $n from missing into postgres ($pg)", "missing"),
        ("sink $n from $n_keyed into postgres ($pg, target = 'orders')", "orders"),
    ],
)
def test_a_creation_that_fails_leaves_nothing(shop, kafka, text, cause):
    shop.sql("create table $n_keyed (other text primary key)")
    before = act(shop.node, "positions"), shop.sql("select count(*) from marble.tables")
    shop.refuses("create " + text.format(url=shop.url, closed=free_ports(1)[0], brokers=kafka.brokers), cause)
    assert (act(shop.node, "positions"), shop.sql("select count(*) from marble.tables")) == before
    assert (shop.sql("from marble.connectors"), shop.sql("from marble.sinks"), shop.slots()) == ([], [], [])


def test_a_sink_that_kafka_refuses_writes_no_message(shop, kafka):
    topic = kafka.create_topic()
    progress = kafka.create_topic(f"marble-sink.{topic}.{shop.name}")
    kafka.produce(topic, [b"foreign"])
    shop.sql("create table $n as select 1 as id")
    shop.refuses(f"create sink $n from $n into kafka (brokers = '{kafka.brokers}', topic = '{topic}')", "has messages")
    assert [each.value() for name in (topic, progress) for each in kafka.consume(name) if each.value()] == [b"foreign"]
    assert (shop.sql("from marble.connectors"), shop.sql("from marble.sinks")) == ([], [])


def test_a_definition_takes_over_from_a_command_without_a_copy(shop):
    with Ingest(shop.cluster, shop.name, "postgres", shop.database.url, "--publication", "p", "--schema", shop.name) as command:
        command.wait_until(lambda: shop.sql("select state from marble.sources") == [("following",)], "the command follows")
        command.stop()
    slots = shop.slots()
    shop.refuses("create source $n from postgres ($pg, publication = 'p')", "recopy = true")
    shop.database.sql("insert into orders values (3, 'Oslo', 1)")
    shop.create_source()
    shop.wait(COUNT, [(3,)])
    assert (shop.slots(), shop.copy_count()) == (slots, 0)


def test_a_sink_does_not_take_over_another_table(shop):
    shop.sql("create table $n (id int primary key)", "create table $n_other (id int primary key)")
    command = ["sink", "postgres", shop.database.url, "--name", shop.name, "--table", shop.name, *at(shop.node)]
    marble(*command, "--once")
    shop.refuses("create sink $n from $n_other into postgres ($pg)", "delivers another table")
    shop.sql("create sink $n from $n into postgres ($pg)", "insert into $n values (1)")
    shop.wait_upstream(f"select id from {shop.name}", [(1,)])
    assert "DROP SINK" in marble(*command, "--remove", code=1).stderr


def test_pause_resume_and_recopy(shop):
    shop.create_source()
    shop.wait(COUNT, [(2,)])
    pid = shop.process("source")
    shop.sql("alter source $n pause")
    assert not os.path.exists(f"/proc/{pid}")
    assert shop.sql("select state from marble.sources") == [("paused",)]
    assert "ALTER SOURCE … RESUME" in try_marble("doctor", *at(shop.node)).stdout
    shop.database.sql("insert into orders values (3, 'Oslo', 1)")
    shop.sql("alter source $n resume")
    shop.wait(COUNT, [(3,)])
    assert shop.copy_count() == 1
    shop.sql("alter source $n recopy")
    shop.database.sql("insert into orders values (4, 'Oslo', 1)")
    shop.wait(COUNT, [(4,)])
    # Another start must not copy again.
    shop.sql("alter source $n pause", "alter source $n resume")
    shop.database.sql("insert into orders values (5, 'Oslo', 1)")
    shop.wait(COUNT, [(5,)])
    assert shop.copy_count() == 2


def test_options_that_do_not_work_are_not_kept(shop):
    shop.create_source()
    [(statement,)] = shop.sql("show create source $n")
    shop.refuses("alter source $n set (password = secret wrong)", "keeps its former options")
    assert shop.sql("show create source $n") == [(statement,)]
    shop.sql(f"alter source $n set (url = '{shop.url}?application_name=other')")
    assert shop.database.value("select count(*) from pg_stat_activity where application_name = 'other'") > 0
    shop.wait(COUNT, [(2,)])
    shop.sql("drop source $n")
    shop.refuses(statement, "recopy = true")
    shop.sql(statement.replace("(", "(recopy = true, "))
    shop.refuses(statement, "exists already")
    shop.sql(statement.replace("SOURCE", "SOURCE IF NOT EXISTS"), "drop sink if exists $n")
    shop.refuses("show create sink $n", "there is no sink")


def test_concurrent_changes_keep_no_options_that_do_not_work(shop):
    def attempt(option):
        with contextlib.suppress(psycopg.Error):
            shop.sql(f"alter source $n set ({option})")
            return True
        return False

    shop.create_source()
    with ThreadPoolExecutor() as pool:
        outcomes = list(pool.map(attempt, ["password = secret wrong", f"url = '{shop.url}?application_name=other'"]))
    [(statement,)] = shop.sql("show create source $n")
    assert ["wrong" in statement, "other" in statement] == outcomes == [False, outcomes[1]]
    shop.wait("select state from marble.connectors", [("running",)])
    shop.refuses("alter source $n set (start = 'latest')", "can't change")


def test_a_sink_into_the_origin_of_its_rows_is_refused(shop):
    shop.create_source()
    shop.wait(COUNT, [(2,)])
    shop.sql("create materialized view $n as from $n.orders")
    shop.refuses("create sink $n from $n into postgres ($pg, target = 'orders', recopy = true)", "loop")


@pytest.mark.parametrize("first", ["source", pytest.param("sink", marks=pytest.mark.slow)])
def test_a_loop_through_a_topic_is_refused(shop, kafka, first):
    topic = kafka.create_topic()
    kafka.create_topic(f"marble-sink.{topic}.{shop.name}")
    other = f"kafka (brokers = '{kafka.brokers}', topic = '{topic}')"
    statements = {"source": f"create source $n from {other} into $n", "sink": f"create sink $n from $n_view into {other}"}
    shop.sql("create table $n (id int)", "create materialized view $n_view as from $n", statements.pop(first))
    shop.wait(f"select state from marble.{first}s", [("following",)])
    shop.refuses(*statements.values(), "loop")
    assert shop.sql("select role from marble.connectors") == [(first,)]


def test_the_table_of_a_source_is_protected(shop, kafka, tmp_path):
    shop.create_source()
    shop.wait(COUNT, [(2,)])
    other = f"kafka (brokers = '{kafka.brokers}', topic = '{kafka.create_topic()}')"
    shop.refuses(f"create source $n_2 from {other} into $n.orders", "belongs to source")
    shop.refuses("create source $n_2 from postgres ($pg, publication = 'p', schema = '$n', recopy = true)", "belongs to source")
    shop.refuses("alter table $n.orders rename to other", "can't be renamed")
    marble("backup", tmp_path / "backups", *at(shop.node))
    assert "a source writes" in marble("restore", tmp_path / "backups", "--table", f"{shop.name}.orders", "--replace", *at(shop.node), code=1).stderr
    shop.sql("set search_path = $n", f"create source $n_2 from {other} into events")
    assert f'"{shop.name}"."events"' in shop.sql("show create source $n_2")[0][0]


def test_a_restored_copy_leaves_the_other_system_alone(shop, make_cluster, secrets, tmp_path):
    shop.create_source()
    shop.sql("create sink $n from $n.orders into postgres ($pg, target = 'copied')", "alter source $n pause")
    shop.wait_upstream("select count(*) from marble_sinks", [(1,)])
    marble("backup", tmp_path / "backups", *at(shop.node))
    copy = make_cluster(start=False, size=1, flags=flags(secrets), cluster_id="copy")
    marble("restore", tmp_path / "backups", "--data-dir", copy.nodes[0].data_directory, "--cluster-id", "copy")
    original, shop.node = shop.node, copy.start().nodes[0]
    assert shop.sql("select distinct state from marble.connectors") == [("paused",)]
    shop.sql("drop table $n.orders cascade")
    assert shop.sql("select source from marble.sources union all select sink from marble.sinks") == []
    shop.node = original
    assert (len(shop.slots()), shop.database.value("select count(*) from marble_sinks")) == (1, 1)


@pytest.mark.slow
def test_a_restored_copy_finishes_a_drop_without_the_other_system(shop, make_cluster, tmp_path):
    shop.create_source()
    shop.sql("create table $n_t as select 1 as id", "create sink $n from $n_t into postgres ($pg)")
    shop.wait_upstream("select count(*) from marble_sinks", [(1,)])
    shop.wait(COUNT, [(2,)])
    shop.server.stop()
    try:
        for role in "source", "sink":
            shop.refuses(f"drop {role} $n", "FORCE")
        marble("backup", tmp_path / "backups", *at(shop.node))
        shop.sql("drop source $n force", "drop sink $n force")
    finally:
        shop.server.start()
    copy = make_cluster(start=False, size=1, cluster_id="copy")
    restored = marble("restore", tmp_path / "backups", "--data-dir", copy.nodes[0].data_directory, "--cluster-id", "copy")
    original, shop.node = shop.node, copy.start().nodes[0]
    try:
        assert "is paused" not in restored.stderr
        shop.wait("select name from marble.connectors union all select source from marble.sources union all select sink from marble.sinks", [])
    finally:
        shop.node = original
    assert (len(shop.slots()), shop.database.value("select count(*) from marble_sinks")) == (1, 1)


def test_a_source_that_cannot_have_one_table_creates_no_other(shop):
    shop.database.sql("create table cities (id int primary key)", "alter publication p add table cities")
    shop.sql("create schema $n", "create table $n.orders as select 1 as id")
    shop.refuses("create source $n from postgres ($pg, publication = 'p', schema = '$n')", "has rows")
    assert shop.sql("select \"table\" from marble.tables where \"table\" like '$n.%'") == [(f"{shop.name}.orders",)]


def test_a_sink_continues_after_a_refused_copy_and_can_get_another_destination(shop):
    shop.sql("create table $n (id int primary key)", "insert into $n values (1)", "create sink $n from $n into postgres ($pg, target = 'a')")
    shop.wait_upstream("select id from a", [(1,)])
    shop.database.sql("create table child (id int references a on delete cascade)", "insert into child values (1)")
    shop.refuses("alter sink $n recopy", "has failed")
    shop.database.sql("drop table child")
    shop.sql("alter sink $n resume", "insert into $n values (2)")
    shop.wait_upstream("select count(*) from a", [(2,)])
    assert shop.node.process.output().count(f'message=copying "{shop.name}"') == 1
    shop.refuses("alter sink $n set (target = 'b')", "pause the sink")
    shop.sql("alter sink $n pause", "alter sink $n set (target = 'b')", "alter sink $n recopy", "alter sink $n resume")
    shop.wait_upstream("select count(*) from b", [(2,)])
    assert shop.database.sql("select target from marble_sinks") == [("b",)]
    shop.sql("alter sink $n pause", "alter sink $n set (target = 'c')", "drop sink $n")
    assert shop.database.sql("select target from marble_sinks") == []


def test_equal_options_that_still_do_not_work_are_an_error(shop, secrets):
    secret = secrets / shop.name
    secret.write_text(PASSWORD)
    shop.sql(f"create source $n from postgres (url = '{shop.url}', password = secret $n, publication = 'p', schema = '$n')")
    secret.write_text("another password")
    shop.refuses("alter source $n set (password = secret $n)", "password authentication failed")
    secret.write_text(PASSWORD)


def test_a_fatal_error_waits_for_resume(shop):
    shop.sql("create table $n (id int primary key, n int)", "create sink $n from $n into postgres ($pg)", "insert into $n values (1, 1)")
    shop.wait_upstream(f"select n from {shop.name}", [(1,)])
    shop.database.sql(f"alter table {shop.name} add constraint small check (n < 5)")
    shop.sql("insert into $n values (2, 9)")
    shop.wait("select state, node, error like '%small%' from marble.connectors", [("failed", None, True)])
    assert shop.sql("select state from marble.sinks") == [("failed",)]
    shop.database.sql(f"alter table {shop.name} drop constraint small")
    shop.sql("alter sink $n resume")
    shop.wait_upstream(f"select max(n) from {shop.name}", [(9,)])


def test_a_process_that_crashes_starts_again(shop):
    shop.create_source()
    shop.wait(COUNT, [(2,)])
    os.kill(shop.process("source"), signal.SIGKILL)
    shop.database.sql("insert into orders values (3, 'Oslo', 1)")
    shop.wait(COUNT, [(3,)])
    shop.wait("select state, error from marble.connectors", [("running", None)])


def test_a_sink_follows_the_rename_of_its_table(shop):
    shop.sql("create table $n (id int primary key)", "create sink $n from $n into postgres ($pg)")
    shop.sql("alter table $n rename to $n_new", "insert into $n_new values (1)")
    shop.wait_upstream(f"select id from {shop.name}", [(1,)])
    shop.sql("alter sink $n pause", "insert into $n_new values (2)", "alter sink $n resume")
    shop.wait_upstream(f"select count(*) from {shop.name}", [(2,)])


@pytest.mark.parametrize("subject", ["table $n.orders", "materialized view $n.v", "schema $n"])
def test_what_a_connector_uses_is_only_dropped_with_cascade(shop, subject):
    shop.create_source()
    shop.sql("create materialized view $n.v as select id from $n.orders", "create sink $n from $n.v into postgres ($pg, target = 'v')")
    shop.refuses(f"drop {subject}", "CASCADE")
    with pytest.raises(REFUSED, match="uses it"):
        act(shop.node, "drop_table", {"table": f"{shop.name}.orders"})
    shop.sql(f"drop {subject} cascade")
    remaining = ["source"] if "view" in subject else []
    assert ([role for (role,) in shop.sql("select role from marble.connectors")], len(shop.slots())) == (remaining, len(remaining))


def test_cascade_drops_a_sink_that_is_created_meanwhile(shop):
    shop.sql("create table $n (id int primary key)", "insert into $n values (1)", "create sink $n from $n into postgres ($pg, target = 'a')")
    shop.wait_upstream("select count(*) from marble_sinks", [(1,)])
    with ThreadPoolExecutor() as pool, shop.database.connect() as blocker:
        blocker.execute("begin; select from marble_sinks for update")
        drop = pool.submit(shop.sql, "drop table $n cascade")
        shop.wait("select state from marble.connectors", [("dropping",)])
        shop.sql("create sink $n_late from $n into postgres ($pg, target = 'b')")
        blocker.execute("rollback")
        drop.result()
    assert shop.sql("select name, state, error from marble.connectors") == []


@pytest.mark.slow
def test_a_sink_that_only_stands_by_does_not_keep_new_options(shop):
    shop.sql("create table $n (id int primary key)", "insert into $n values (1)", "create sink $n from $n into postgres ($pg, target = 'a')")
    shop.wait_upstream("select id from a", [(1,)])
    shop.sql("insert into $n values (2)")
    shop.wait_upstream("select count(*) from a", [(2,)])
    other = shop.server.create_database(f"{shop.name}_other")
    url = other.url.replace("postgres@", "app@")
    with ThreadPoolExecutor() as pool, other.connect() as rival:
        # Another sink has this lock during a long transaction.
        rival.execute("""select pg_advisory_lock(hashtextextended('marble sink "public"."a"', 0))""")
        change = pool.submit(shop.refuses, f"alter sink $n set (url = '{url}')", "keeps its former options")
        wait_until(lambda: f'delivers sink "{shop.name}"; waiting' in shop.node.process.output(), 30, "the sink stands by")
        rival.close()
        change.result()
    shop.sql("insert into $n values (3)")
    shop.wait_upstream("select count(*) from a", [(3,)])


@pytest.mark.quick_cases("*pause")
@pytest.mark.parametrize("interruption", ["alter sink $n pause", "alter sink $n recopy", "drop sink $n"])
def test_a_statement_that_interrupts_a_trial_restores_the_former_options(shop, interruption):
    shop.sql("create table $n as select 1 as id", "create sink $n from $n into postgres ($pg, target = 'a')")
    shop.wait_upstream("select id from a", [(1,)])
    before = shop.sql("show create sink $n")
    other = shop.server.create_database(f"{shop.name}_other")
    url = other.url.replace("postgres@", "app@")
    with ThreadPoolExecutor() as pool, other.connect() as rival:
        rival.execute("""select pg_advisory_lock(hashtextextended('marble sink "public"."a"', 0))""")
        change = pool.submit(shop.refuses, f"alter sink $n set (url = '{url}')", "interrupted|was dropped")
        wait_until(lambda: shop.sql("show create sink $n") != before, 30, "the trial has begun")
        shop.sql(interruption)
        change.result()
    if interruption.startswith("drop"):
        assert shop.database.sql("table marble_sinks") == []
    else:
        assert shop.sql("show create sink $n") == before


@pytest.mark.slow
def test_a_backup_from_during_a_trial_restores_the_former_options(shop, make_cluster, secrets, tmp_path):
    shop.sql("create table $n as select 1 as id", "create sink $n from $n into postgres ($pg, target = 'a')")
    before = shop.sql("show create sink $n")
    other = shop.server.create_database(f"{shop.name}_other")
    url = other.url.replace("postgres@", "app@")
    with ThreadPoolExecutor() as pool, other.connect() as rival:
        rival.execute("""select pg_advisory_lock(hashtextextended('marble sink "public"."a"', 0))""")
        change = pool.submit(shop.refuses, f"alter sink $n set (url = '{url}')", "interrupted")
        wait_until(lambda: shop.sql("show create sink $n") != before, 30, "the trial has begun")
        marble("backup", tmp_path / "backups", *at(shop.node))
        shop.sql("alter sink $n pause")
        change.result()
    copy = make_cluster(start=False, size=1, flags=flags(secrets), cluster_id="copy")
    marble("restore", tmp_path / "backups", "--data-dir", copy.nodes[0].data_directory, "--cluster-id", "copy")
    original, shop.node = shop.node, copy.start().nodes[0]
    try:
        assert shop.sql("show create sink $n") == before
    finally:
        shop.node = original


def test_a_crash_after_the_commit_of_a_recopy_causes_no_further_copy(shop):
    shop.sql("create table $n as select 1 as id", "create sink $n from $n into postgres ($pg, target = 'a')")
    shop.wait_upstream("select id from a", [(1,)])
    shop.database.sql(
        "create table deliveries (id int)",
        """create function note() returns trigger language plpgsql as
            'begin insert into deliveries values (new.id); return null; end'""",
        """create function delay() returns trigger language plpgsql as
            'begin if exists (table deliveries) then perform pg_advisory_xact_lock(1); end if; return null; end'""",
        "create trigger note after insert on a for each row execute function note()",
        "create constraint trigger delay after update on marble_sinks initially deferred for each row execute function delay()",
    )
    with shop.database.connect() as blocker:
        blocker.execute("select pg_advisory_lock(1)")
        shop.sql("alter sink $n recopy")
        shop.wait_upstream("select count(*) from pg_stat_activity where query = 'COMMIT' and wait_event = 'advisory'", [(1,)])
        os.kill(shop.process("sink"), signal.SIGKILL)
    shop.sql("insert into $n values (2)")
    shop.wait_upstream("select count(*) from a", [(2,)])
    assert shop.database.sql("table deliveries order by 1") == [(1,), (2,)]
    shop.sql("alter sink $n recopy")
    shop.wait_upstream("select count(*) from deliveries", [(4,)])


@pytest.mark.slow
def test_an_appending_sink_continues_after_a_crash_that_follows_its_recopy(shop, kafka):
    first, second = kafka.create_topic(), kafka.create_topic()
    progress = kafka.create_topic()
    options = f"brokers = '{kafka.brokers}', topic = '{first}', progress_topic = '{progress}'"
    shop.sql("create table $n as select 1 as id", f"create sink $n from $n into kafka ({options})")
    shop.wait("select position > 0 from marble.sinks", [(True,)])
    shop.sql("alter sink $n pause", f"alter sink $n set (topic = '{second}')", "alter sink $n recopy")
    with ThreadPoolExecutor() as pool:
        copied = shop.node.process.output().count("message=copied")
        resumption = pool.submit(shop.sql, "alter sink $n resume")
        # The node stores the process's report up to 150 ms after this line, so the test must not sleep.
        while shop.node.process.output().count("message=copied") == copied:
            assert not (resumption.done() and resumption.exception())
        shop.node.kill()
    shop.node.start()
    shop.sql("insert into $n values (2)")
    wait_until(lambda: len(list(kafka.consume(second))) > 1, 60, "the next row has arrived")
    assert [json.loads(each.value())["id"] for each in kafka.consume(second)] == [1, 2]


def test_the_advice_for_rejections_names_the_command(shop, kafka):
    topic = kafka.create_topic()
    kafka.produce(topic, [b"not JSON"] * 100)
    shop.sql("create table $n (id int)", f"create source $n from kafka (brokers = '{kafka.brokers}', topic = '{topic}') into $n")
    wait_until(lambda: "run marble ingest kafka --replay" in json.dumps(act(shop.node, "sources")), 30, "the source reports its rejections")


def test_a_drop_during_an_outage_continues_or_is_forced(shop):
    shop.create_source()
    shop.sql("create table $n_t (id int primary key)", "create sink $n from $n_t into postgres ($pg)")
    shop.wait(COUNT, [(2,)])
    [slot] = shop.slots()
    shop.server.stop()
    try:
        shop.refuses("drop sink $n", "FORCE")
        assert shop.sql("select state from marble.sinks") == [("dropping",)]
        shop.sql("drop source $n force")
        assert slot in shop.notices[-1]
        assert shop.sql("from marble.sources") == []
    finally:
        shop.server.start()
    shop.wait("from marble.connectors", [])


def test_client_commands_take_their_endpoint_from_a_variable(single):
    assert "42" in marble("sql", "select 6 * 7", env={**os.environ, "MARBLE_CONNECT": single.nodes[0].endpoint}).stdout


@pytest.mark.parametrize(("error", "state"), [(None, "starting"), ("a cause", "retrying")])
def test_a_connector_is_retrying_only_after_an_error(shop, error, state):
    """A Kafka source stores the first of these reports while it connects, but too briefly for a test."""
    shop.create_source()
    shop.wait("select state from marble.sources", [("following",)])
    name, pid = shop.name + SUFFIX, shop.process("source")

    def is_listed():
        [old] = [each["value"] for each in act(shop.node, "positions")["positions"] if each["name"] == name]
        change = {"name": name, "expected": old, "value": report("retrying", error=error)}
        # A report of the process may still be in flight.
        with contextlib.suppress(pyarrow.ArrowInvalid):
            act(shop.node, "write_tables", {"positions": [change]})
        return shop.sql("select state from marble.sources") == [(state,)]

    os.kill(pid, signal.SIGSTOP)
    try:
        wait_until(is_listed, 30, f"the source is {state}")
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGCONT)
