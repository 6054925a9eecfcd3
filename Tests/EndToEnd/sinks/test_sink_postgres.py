"""`marble sink postgres`: keys, types, columns, and targets that others have created or changed."""

import contextlib
import random
import subprocess
from dataclasses import replace

import pyarrow as pa
import pytest
from postgres_mirror import Mirror, new_mirror  # noqa: F401
from rig.client import create_table, read_system, write
from rig.postgres import Postgres, Standby, pgbouncer
from rig.processes import binary, wait_until
from rig.relay import Relay

pytestmark = pytest.mark.cluster(size=1)

KEYED = ("create table @ (id int primary key, v int)", "insert into @ values (1, 1), (2, 2)")

#: MarbleDB's type, PostgreSQL's type, a value, and its text in PostgreSQL if that differs.
TYPES = [
    ("boolean", "boolean", "true"),
    ("tinyint", "smallint", "-128"),
    ("uinteger", "bigint", "4294967295"),
    ("ubigint", "numeric", str(2**64 - 1)),
    ("hugeint", "numeric", str(2**127 - 1)),
    ("uhugeint", "numeric", str(2**128 - 1)),
    ("bignum", "numeric", str(-(7**90))),
    ("decimal(38,10)", "numeric(38,10)", "-1234567890123456789012345678.0000000001"),
    ("float", "real", "NaN"),
    ("double", "double precision", "0.30000000000000004"),
    ("varchar", "text", 'a\t"\\N\n😀'),
    ("blob", "bytea", "\\x00\\xFF", "\\x00ff"),
    ("bit", "bit varying", "101000001"),
    ("uuid", "uuid", "f0000000-0000-4000-8000-000000000001"),
    ("json", "json", '{"a":  1.0}'),
    ("enum('a', 'b')", "text", "b"),
    ("date", "date", "-infinity"),
    ("time", "time without time zone", "23:59:59.999999"),
    ("timetz", "time with time zone", "01:02:03+05:30"),
    ("timestamp_s", "timestamp without time zone", "0001-01-01 00:00:01"),
    ("timestamptz", "timestamp with time zone", "2024-02-29 01:02:03.000001+00"),
    ("interval", "interval", "1 mon -2 days 00:00:00.000003", "1 mon -2 days +00:00:00.000003"),
    ("int[]", "integer[]", "[1, NULL]", "{1,NULL}"),
    ("decimal(5,2)[]", "numeric(5,2)[]", "[1.5]", "{1.50}"),
    ("json[]", "json[]", "[1]", "{1}"),
    ("int[][]", "json", "[[1], []]", "[[1],[]]"),
    ("struct(a int, b varchar)", "json", "{a: 1, b: x}", '{"a":1,"b":"x"}'),
    ("map(int, int)", "json", "{1=2}", '{"1":2}'),
]


def sink_names(mirror):
    return read_system(mirror.cluster.leader(), "sinks").column(0).to_pylist()


@pytest.mark.parametrize("is_keyed", [False, True])
def test_every_type_arrives_exactly_and_identifies_a_row(mirror, is_keyed):
    names = [f"c{place}" for place in range(len(TYPES))]
    options = ["--key", ",".join(names)] if is_keyed else []
    mirror.marble(
        f"create table @ ({', '.join(f'c{place} {each[0]}' for place, each in enumerate(TYPES))})",
        "insert into @ select " + ", ".join(f"'{each[2]}'::{each[0]}" for each in TYPES),
        "insert into @ (c0) values (null)",
    )
    mirror.once(*options)
    types = "select format_type(atttypid, atttypmod) from pg_attribute where attrelid = '@'::regclass and attnum > 0"
    assert mirror.postgres(types + " order by attnum") == [(each[1],) for each in TYPES]
    texts = mirror.postgres(f"select {', '.join(name + '::text' for name in names)} from @ order by 1")
    assert texts == [tuple(each[-1] for each in TYPES), (None,) * len(TYPES)]
    mirror.marble("delete from @")
    mirror.once(*options)
    assert mirror.postgres("select 1 from @") == []


def test_dictionaries_arrive_as_their_values(mirror):
    rows = pa.table({"v": pa.array(["a", None, "a"]).dictionary_encode()})
    create_table(mirror.cluster.leader(), mirror.name, rows.schema)
    write(mirror.cluster.leader(), mirror.name, rows.to_batches())
    mirror.deliver("select 1")
    mirror.deliver("delete from @ where v = 'a'")


@pytest.mark.parametrize(
    "source, target, message",
    [
        ("v timestamp_ns", None, '"v" has nanoseconds'),
        (f"{'é' * 32} int", None, "63 bytes"),
        ("xmin int", None, '"xmin"'),
        ("v bigint", "table @ (v int)", '"v" has the type integer'),
        ("v decimal(9,3)", "table @ (v numeric(20,2))", "change it to numeric(9,3)"),
        ("v timestamp", "table @ (v timestamp(3))", '"v" has the type'),
        ("v int", "table @ (w int)", 'lacks the column "v"'),
        ("v int", "table @ (v int, w int not null)", 'requires the column "w"'),
        ("v int", "unlogged table @ (v int)", "unlogged"),
        ("v int", "table @ as select 1 as v", "didn't write"),
    ],
)
def test_a_refusal_names_its_cause_and_leaves_no_sink(mirror, source, target, message):
    mirror.marble(f"create table @ ({source})")
    if target:
        mirror.postgres(f"create {target}")
    assert message in mirror.once(code=1)
    assert mirror.name not in sink_names(mirror)


@pytest.mark.slow
def test_a_report_in_flight_does_not_restore_a_refused_sink(mirror):
    mirror.marble("create table @ (xmin int)")
    # The refusals fall at different times between two reports.
    mirror.postgres(
        "create sequence tries",
        "create function f() returns event_trigger language plpgsql as $$begin perform pg_sleep(nextval('public.tries') % 25 * 0.01); end$$",
        "create event trigger e on ddl_command_start execute function f()",
    )
    with contextlib.closing(Relay(mirror.cluster.leader().endpoint, delay_seconds=0.015)) as relay:
        options = ["--table", mirror.name, "--name", mirror.name, "--once", "--endpoint", relay.endpoint]
        for _ in range(40):
            done = subprocess.run([binary("marble"), "sink", "postgres", mirror.url, *options], capture_output=True, text=True)
            assert '"xmin"' in done.stderr
            assert mirror.name not in sink_names(mirror)


def test_an_existing_table_can_have_wider_types_partitions_and_columns_of_its_own(mirror):
    mirror.postgres(
        """create table @ (note text default 'new', n numeric, id bigint primary key, f float8, s jsonb, t varchar)
           partition by hash (id)""",
        *(f"create table p{n} partition of @ for values with (modulus 2, remainder {n})" for n in range(2)),
    )
    mirror.marble(
        "create table @ (id int primary key, n int, f float, s struct(a int), t timestamp_ns)",
        "insert into @ values (1, 2, 0.5, {a: 1}, '2024-01-01 00:00:00.000000001')",
    )
    mirror.once()
    mirror.postgres("update @ set note = 'mine'")
    mirror.marble("update @ set n = 3")
    mirror.once()
    assert mirror.postgres("table @") == [("mine", 3, 1, 0.5, {"a": 1}, "2024-01-01 00:00:00.000000001")]
    mirror.marble("alter table @ drop f")
    mirror.once()
    assert mirror.postgres("select note, n from @") == [("mine", 3)]
    mirror.once("--recopy")
    assert mirror.postgres("select note from @") == [("new",)]


@pytest.mark.parametrize("round_count", [1, pytest.param(3, marks=pytest.mark.slow)])
@pytest.mark.parametrize(
    "query", ["select a, b, count(*) n from @s group by all", "select a, b from @s", "select count(*) n from @s"]
)
def test_random_commits_with_null_keys_no_key_or_an_empty_key(mirror, query, round_count):
    mirror.postgres("create publication everything for all tables")
    mirror.deliver("create table @s (a int, b int)", f"create materialized view @ as {query}")
    chance = random.Random(1)
    for _ in range(round_count):
        for _ in range(12):
            a, b = chance.choices(["null", "1"], k=2)
            change = [
                f"insert into @s values ({a}, {b}), ({b}, {a})",
                f"delete from @s where a is not distinct from {a}",
            ]
            mirror.marble(change[chance.random() < 0.3], "refresh materialized view @")
        mirror.deliver("select 1")


@pytest.mark.parametrize("options", [["--key", "a,b"], pytest.param([], marks=pytest.mark.slow)])
def test_changes_read_only_their_rows(mirror, options):
    def rows_read(statement):
        mirror.marble(statement)
        mirror.once(*options)
        sessions = "select 1 from pg_stat_activity where datname = '@' and application_name = 'marble sink'"
        wait_until(lambda: not mirror.postgres(sessions), 60, "the sink's session has reported its statistics")
        return mirror.postgres(
            "select seq_tup_read + coalesce(idx_tup_fetch, 0) from pg_stat_user_tables where relname = '@'"
        )[0][0]

    rows_read("create table @ as select null::int a, range b, 0 v from range(50000)")
    before = rows_read("delete from @ where b = 7")
    assert 0 < rows_read("update @ set v = 1 where b % 1000 = 1") - before < 500
    assert mirror.is_equal()


def test_a_key_too_long_for_a_btree_works_with_a_hash_index(mirror):
    mirror.postgres("create table @ (k text, n int)", "create index on @ using hash (k)")
    mirror.deliver(
        "create table @s as select string_agg(md5(range::varchar)) k from range(300)",
        "create materialized view @ as select k, count(*)::int n from @s group by k",
    )
    mirror.deliver("insert into @s from @s", "refresh materialized view @")


def test_a_delete_without_a_key_removes_the_identical_row(mirror):
    mirror.deliver("create table @ (v double)", "insert into @ values (0), ('-0.0'::double), (0)")
    mirror.deliver("delete from @ where signbit(v)")


def test_the_target_follows_changed_columns_keys_and_names(mirror):
    mirror.deliver(*KEYED)
    assert mirror.postgres("select count(*) from pg_index where indrelid = '@'::regclass and indisprimary") == [(1,)]
    assert "copying" not in mirror.deliver("alter table @ add w int default 7", "insert into @ values (3, 3, 3)")
    mirror.deliver("alter table @ add x varchar")
    mirror.deliver("alter table @ alter v type bigint", "update @ set v = 1e15 where id = 1")
    mirror.deliver("alter table @ drop x", "alter table @ rename w to y")
    mirror.deliver("create or replace table @ (id int, v bigint, y int)", "insert into @ (id) values (1), (1), (null)")
    mirror.deliver("delete from @ where id is null")
    mirror.deliver("alter table @ add z int default 1")
    mirror.marble("alter table @ rename to @new", "truncate @new")
    mirror.once()
    assert mirror.postgres("table @") == []


def test_commits_are_synchronous_whatever_the_databases_default(mirror):
    """Otherwise, a crash of PostgreSQL could lose changes that the cluster no longer retains."""
    mirror.postgres(
        "alter database @ set synchronous_commit = off",
        "create table @ (id int primary key, v int, setting text default current_setting('synchronous_commit'))",
    )
    mirror.marble(*KEYED)
    mirror.once()
    assert mirror.postgres("select distinct setting from @") == [("on",)]


def test_names_stay_text(mirror):
    name = '"A\\\'""; drop table x; -- .é"'
    mirror.postgres("alter database @ set standard_conforming_strings = off")
    for statement in [
        f"create table @ ({name} int primary key, part int)",
        "insert into @ values (1, 1)",
        "update @ set part = 2",
    ]:
        mirror.marble(statement)
        mirror.once("--target", f"{name}.{name}")
    assert mirror.postgres(f"select {name}, part from {name}.{name}") == [(1, 2)]
    assert "63 bytes" in mirror.once("--target", "x" * 64, code=1)


@pytest.mark.quick_cases("drop table @", "delete*")
@pytest.mark.parametrize(
    "damage",
    [
        "drop table @",
        "alter table @ rename to old; create table @ as table old",
        "truncate @",
        "delete from @ where id = 1",
        "alter table @ drop v",
        "drop table marble_sinks",
    ],
)
def test_a_damaged_target_stops_the_sink_until_a_recopy(mirror, damage):
    mirror.deliver(*KEYED)
    with mirror.sink() as sink:
        sink.wait_state("following")
        mirror.postgres(damage)
        mirror.marble("update @ set v = 5")
        assert "--recopy" in sink.wait_exit(1)
        assert sink.status()["state"] == "failed"
    mirror.once("--recopy")
    mirror.deliver("update @ set v = 6")


def test_a_recopy_empties_no_snapshot_and_no_other_table(mirror):
    mirror.deliver(*KEYED)
    with mirror.database.connect() as reader:
        reader.execute("begin isolation level repeatable read; select 1")
        mirror.once("--recopy")
        assert len(reader.execute(f"table {mirror.name}").fetchall()) == 2
    mirror.postgres("create table child (id int references @ on delete cascade)")
    assert "foreign key" in mirror.once("--recopy", code=1)


def test_a_sink_resumes_after_a_refused_recopy(mirror):
    mirror.deliver(*KEYED, "create table @other (id int)")
    mirror.marble("update @ set v = 5")
    mirror.postgres("create table narrow (id int)")
    assert "no column" in mirror.once("--recopy", "--key", "typo", code=1)
    assert "not unique" in mirror.once("--recopy", "--key", "v", code=1)
    assert "lacks the column" in mirror.once("--recopy", "--target", "narrow", code=1)
    assert "another --name" in mirror.once("--recopy", "--table", f"{mirror.name}other", code=1)
    assert "copying" not in mirror.deliver("delete from @ where id = 1")


def test_a_recopy_adopts_a_recreated_or_another_table(mirror):
    mirror.deliver(*KEYED)
    mirror.marble("drop table @", KEYED[0], "create table @other as select 7 id, 7 v")
    mirror.once("--recopy")
    assert mirror.is_equal()
    mirror.once("--recopy", "--table", f"{mirror.name}other", "--target", mirror.name)
    assert mirror.postgres("table @") == [(7, 7)]


def test_a_sink_awaits_the_promotion_of_a_standby(cluster, tmp_path):
    with Postgres(tmp_path, fsync="off") as primary:
        mirror = Mirror(cluster, primary)
        mirror.deliver(*KEYED)
        with Standby(primary) as standby:
            mirror.database = replace(mirror.database, port=standby.port)
            mirror.url = mirror.database.url
            mirror.marble("update @ set v = 5")
            with mirror.sink() as sink:
                sink.wait_state("retrying")
                standby.promote()
                sink.wait_until(mirror.is_equal, "the update has arrived")


def test_a_target_has_one_sink_until_that_is_removed(mirror):
    mirror.deliver(*KEYED)
    assert "belongs to the sink" in mirror.once("--recopy", name="other", code=1)
    with mirror.sink() as sink:
        sink.wait_state("following")
        with mirror.sink("--remove") as removal:
            removal.wait_exit(0)
        mirror.marble("update @ set v = 5")
        assert "removed" in sink.wait_exit(1)
    assert mirror.name not in sink_names(mirror)
    mirror.once("--recopy", name="other")
    assert mirror.is_equal()


def test_a_stopped_sink_completes_its_transaction(mirror):
    mirror.deliver(*KEYED)
    mirror.postgres(
        "create function linger() returns trigger language plpgsql as 'begin perform pg_sleep(1); return new; end'",
        "create trigger linger after insert on @ for each row execute function linger()",
    )
    mirror.marble("insert into @ values (3, 3)")
    writing = "select 1 from pg_stat_activity where datname = '@' and wait_event = 'PgSleep'"
    with mirror.sink() as sink:
        sink.wait_until(lambda: mirror.postgres(writing) or mirror.is_equal(), "the transaction has begun")
        sink.stop()
    assert mirror.is_equal()


def test_an_interrupted_single_run_fails(mirror):
    mirror.deliver(*KEYED)
    mirror.postgres(
        "create function conflict() returns trigger language plpgsql as 'begin raise serialization_failure; end'",
        "create trigger conflict after insert on @ for each row execute function conflict()",
    )
    mirror.marble("insert into @ values (3, 3)")
    with mirror.sink("--once") as sink:
        sink.wait_until(lambda: "serialization_failure" in sink.output(), "the first attempt has failed")
        sink.process.terminate()
        assert "interrupted" in sink.wait_exit(1)


def test_errors_name_the_column_but_no_password(mirror):
    mirror.postgres("create role @ login password 'hunter2'", "grant create on schema public to @")
    mirror.url = mirror.url.replace("postgres@", f"{mirror.name}:hunter2@")
    mirror.deliver("create table @ (v varchar)")
    mirror.marble("insert into @ values (chr(0))")
    output = mirror.once(code=1)
    assert "column v" in output
    mirror.url = mirror.url.replace("hunter2", "hunter22")
    assert "hunter2" not in output + mirror.once(code=1) + str(
        read_system(mirror.cluster.leader(), "sinks").to_pylist()
    )


def test_the_sink_works_through_a_transaction_pooler(mirror, server):
    with pgbouncer(server, mirror.database) as pooled:
        mirror.url = pooled.url
        mirror.deliver(*KEYED)
        mirror.deliver("update @ set v = 3")
        mirror.deliver("delete from @ where id = 1")


def test_one_of_two_copies_stands_by_and_takes_over(mirror):
    mirror.marble(*KEYED)
    with mirror.sink() as first, mirror.sink() as second:

        def waiting():
            mirror.marble("update @ set v = v + 1")
            return [each for each in (first, second) if each.is_standing_by()]

        standby, *_ = wait_until(waiting, 60, "a copy stands by")
        (second if standby is first else first).stop()
        mirror.marble("delete from @ where id = 1")
        standby.wait_until(mirror.is_equal, "the standby has taken over")


@pytest.mark.parametrize("count", [10_000, pytest.param(400_000, marks=pytest.mark.slow)])
def test_a_large_commit_is_atomic_within_bounded_memory(mirror, count):
    mirror.marble(
        "create table @ (id int primary key, v int, pad varchar)",
        f"insert into @ select range, 0, repeat(md5(range::varchar), 32) from range({count})",
    )
    with mirror.sink() as sink:
        sink.wait_state("following", 300)
        mirror.marble("update @ set v = 1")

        def has_arrived():
            (found,) = mirror.postgres("select count(*), sum(v) from @")
            assert found in [(count, 0), (count, count)]
            return found[1]

        sink.wait_until(has_arrived, "the update has arrived", 300)
        assert sink.process.peak_resident_bytes() < 256 << 20
