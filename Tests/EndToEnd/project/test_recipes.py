"""The code blocks of the recipes, the README's pipeline and the page about connectors, with only their addresses replaced."""

import json
import re
import shlex
import signal
import sys
from collections import Counter
from datetime import UTC, datetime, timedelta
from decimal import Decimal

import psycopg
import pytest
from page_shell import SHOWS, blocks, commands, create_shop, install_marble, steps_of
from pyiceberg.catalog.sql import SqlCatalog
from rig.kafka import Kafka
from rig.postgres import Postgres, program
from rig.processes import ROOT, Process, free_ports, wait_until

PRELUDE = """
set -e
unset "${!PG@}" "${!PYICEBERG_@}"
trap 'jobs -p | xargs -r kill -KILL' EXIT
"""


class Reader:
    """Types commands into shells, whose background jobs run until the test ends."""

    def __init__(self, directory, endpoint, postgres, kafka):
        self.directory, self.endpoint, self.kafka, self.shells = directory, endpoint, kafka, []
        self.addresses = {
            "postgresql://localhost/": postgres.database.url.removesuffix("postgres"),
            "localhost:5001": endpoint,
            "localhost:9092": kafka.brokers,
        }
        self.setup = f"""
            export PATH={shlex.quote(str(install_marble(directory, endpoint)))}:$PATH
            export PYTHONPATH={shlex.quote(str(ROOT / "clients/python/src"))} PYICEBERG_HOME=$PWD
            export PGHOST=127.0.0.1 PGPORT={postgres.port} PGUSER=postgres
            psql() {{ {shlex.quote(program("psql"))} --no-psqlrc --set ON_ERROR_STOP=1 "$@"; }}
            python() {{ {shlex.quote(sys.executable)} "$@" --endpoint {endpoint}; }}
        """

    def page(self, path):
        return re.sub("|".join(self.addresses), lambda match: self.addresses[match[0]], (ROOT / path).read_text())

    def run(self, lines):
        script = "\n".join([PRELUDE, SHOWS, self.setup, *lines, "echo end of the page", "wait"])
        shell = Process(["bash", "-c", script], self.directory / f"shell{len(self.shells)}.log", directory=self.directory)
        self.shells.append(shell)
        wait_until(lambda: not shell.alive or "end of the page" in shell.output(), 300, "the commands have run")
        assert "end of the page" in shell.output(), shell.output()

    def sql(self, text):
        with psycopg.connect(f"postgresql://{self.endpoint}/marble", autocommit=True) as connection:
            cursor = connection.execute(text)
            return cursor.fetchall() if cursor.description else []


@pytest.fixture(scope="module")
def postgres(tmp_path_factory):
    with Postgres(tmp_path_factory.mktemp("postgres"), fsync="off") as server:
        yield server


@pytest.fixture
def reader(request, start, tmp_path, postgres):
    """The parameter has further options of the demo."""
    (port,) = free_ports(1)
    demo = start("demo", "--nodes", "1", "--port", port, "--data-dir", tmp_path / "demo", *getattr(request, "param", []))
    try:
        demo.wait_for_line("Ctrl-C", 120)
        # The pages have fixed topic names, so they always use the mock.
        with Kafka(brokers=None) as kafka:
            yield (reader := Reader(tmp_path, f"localhost:{port}", postgres, kafka))
            for shell in reader.shells:
                shell.terminate()
                print(shell.output())
    finally:
        demo.signal(signal.SIGINT)
        demo.wait(60)


def converges(read, expected):
    try:
        wait_until(lambda: read() == expected, 120, "the expected result")
    except TimeoutError:
        assert read() == expected


@pytest.mark.parametrize("reader", [["--stream"]], indirect=True, ids=["stream"])
def test_the_readme_delivers_the_last_minutes_of_a_topic_to_postgresql(reader, postgres):
    page = reader.page("README.md")
    demo, psql, _installation = blocks(page, "sh")
    view, connectors = blocks(page, "sql")
    assert demo == "make demo ARGS=--stream\n"
    app = postgres.create_database("app")
    reader.kafka.create_topic("readings")
    reader.run([f"{psql.strip()} <<'SQL'\n{view}{connectors}SQL"])
    converges(lambda: app.value("select to_regclass('recent') is not null"), True)

    now = datetime.now(UTC)
    readings = [(now - timedelta(minutes=6), 40), (now, 21.5), (now, 19)]
    messages = [{"taken": taken.isoformat(), "sensor": "attic", "degrees": degrees} for taken, degrees in readings]
    reader.kafka.produce("readings", [json.dumps(each).encode() for each in messages])
    converges(lambda: app.sql("select samples, peak from recent where sensor = 'attic'"), [(2, 21.5)])
    converges(lambda: app.value("select count(*) from recent"), 5)


def test_the_statements_about_connectors_run_from_top_to_bottom(reader, postgres, tmp_path):
    shop, url = create_shop(postgres, "declared", tmp_path / "demo/secrets")
    shop.sql("create table returns (id int primary key); grant select on returns to marble", "create publication everything for all tables")
    page = reader.page("docs/usage/connectors.md").replace("postgresql://marble@db.example.com/shop", url)
    page = re.sub(r"broker2?\.example\.com:9092", reader.kafka.brokers, page)
    *steps, drop = [f"psql postgresql://{reader.endpoint}/marble <<'SQL'\n{block}SQL" for block in blocks(page, "sql")]
    reader.run(steps)
    shop.sql("insert into orders values (2, 'Oslo', 5); insert into returns values (1)")
    converges(lambda: [json.loads(each.value()) for each in reader.kafka.consume("revenue")][-1:], [{"city": "Oslo", "total": 15}])
    assert reader.sql("from returns") == [(1,)]
    reader.run([drop])
    assert reader.sql("from marble.connectors") == shop.sql("select 1 from pg_replication_slots where database = 'declared'") == []


def test_the_dashboard_follows_both_tables(reader, postgres):
    page = reader.page("docs/recipes/dashboard.md")
    store = postgres.create_database("store")
    reader.run(commands(steps_of(page)))

    (panel,) = blocks(page, "sql")
    minute = store.value("select distinct date_trunc('minute', placed) from purchases")
    panel = panel.replace("$__timeFilter(minute)", f"minute BETWEEN '2000-01-01T00:00:00Z' AND '{minute:%FT%TZ}'")
    store.sql("insert into purchases (customer, amount, placed) values (1, 5, now() - interval '25 hours')")
    store.sql("update customers set country = 'Peru'")
    converges(lambda: reader.sql(panel), [(minute, "Peru", Decimal(48))])


def test_kafka_receives_an_alert_and_its_corrections(reader):
    page, kafka = reader.page("docs/recipes/kafka-to-kafka.md"), reader.kafka
    payments, (alert,) = [block.encode().splitlines() for block in blocks(page, "json")]
    first, alert = json.loads(payments[0]), json.loads(alert)
    key = {"card": alert["card"], "start": alert["start"]}

    def compacted():
        """The mock also returns aborted transactions, so only the last message of each key is predictable."""
        last = {each.key(): each.value() for each in kafka.consume("alerts")}
        return [(json.loads(key), value and json.loads(value)) for key, value in last.items()]

    def send(*changes):
        kafka.produce("payments", [json.dumps(first | each).encode() for each in changes])

    kafka.create_topic("alerts")
    kafka.produce(kafka.create_topic("payments"), [b"malformed", payments[1], *payments])
    reader.run(commands(steps_of(page)))
    converges(compacted, [(key, alert)])
    assert reader.sql("select count(*) from payments_errors") == [(1,)]
    send({"id": 4})
    converges(compacted, [(key, alert | {"declines": 3, "total": 52.5})])
    send({"id": 4, "status": "paid"}, {"status": "paid"})
    converges(compacted, [(key, None)])


def test_the_candles_are_those_of_the_recipe_and_outlast_its_retention(reader):
    page = reader.page("docs/recipes/candles.md")
    define, _, expire, _ = commands(steps_of(page))
    reader.run([define])
    reader.sql("insert into trades values (now() - interval 8 days, 'OLD', 1, 1)")
    reader.run([expire])
    converges(lambda: reader.sql("select symbol, count(*) from trades group by all"), [("ACME", 4)])
    (shown,) = blocks(page, "text")
    candles = "select strftime(minute, '%H:%M'), * exclude (minute) from final_candles order by minute"
    converges(lambda: [" ".join(map(str, row)) for row in reader.sql(candles)], shown.splitlines())


def test_a_reader_can_follow_all_introductory_pages_on_one_demo():
    pages = [ROOT / "README.md", ROOT / "docs/usage/first-steps.md", *ROOT.glob("docs/recipes/*.md"), *ROOT.glob("Sources/**/Demo*.swift")]
    creation = re.compile(r"CREATE (?:TABLE|MATERIALIZED VIEW|SOURCE|SINK) (?:IF NOT EXISTS )?(\w+)")
    names = Counter(name for page in pages for name in set(creation.findall(page.read_text())))
    assert {"orders", "trades", "visits", "readings"} <= set(names)
    assert [name for name, count in names.items() if count > 1] == []


@pytest.mark.slow
def test_the_history_outlives_the_trades_and_candles(reader, tmp_path):
    define, deliver, expire, read = commands(steps_of(reader.page("docs/recipes/candles.md")))
    reader.run([define, deliver])
    # The first trade expires before the sink runs again. The second one's candle stays open however long the test takes.
    reader.sql("insert into trades values (now() - interval 1 day, 'ACME', 500, 1), (now() + interval 1 hour, 'ACME', 98, 2)")
    reader.run([re.sub(r"(\d+) days", r"\1 minutes", expire)])
    converges(lambda: reader.sql("select size from trades"), [(2,)])
    converges(lambda: reader.sql("select volume from candles order by minute"), [(2,)])
    converges(lambda: reader.sql("from final_candles"), [])

    reader.run([deliver, read])
    history = SqlCatalog("lake", uri=f"sqlite:///{tmp_path}/lake.db").load_table("market.trades").scan().to_arrow()
    assert sorted(history["size"].to_pylist()) == [1, 2, 5, 8, 10, 20]
