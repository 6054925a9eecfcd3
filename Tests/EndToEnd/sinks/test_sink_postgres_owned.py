"""`marble sink postgres` fits a table that an application owns, and the routine of its database."""

import random
from dataclasses import replace

import pytest
from postgres_mirror import Mirror, new_mirror  # noqa: F401
from rig.postgres import Postgres, Standby

pytestmark = pytest.mark.cluster(size=1)


@pytest.mark.parametrize("kind", ["int", "int[]"])
def test_a_running_sink_keeps_no_table_that_vacuum_cannot_freeze(mirror, kind):
    mirror.marble(f"create table @ (id int primary key, v {kind})", "insert into @ values (1, null), (2, null)")
    with mirror.sink() as sink:
        sink.wait_until(mirror.is_equal, "the snapshot")
        mirror.marble("delete from @ where id = 1")
        sink.wait_until(mirror.is_equal, "the delete")
        assert mirror.postgres("select relname from pg_class where relpersistence = 't'") == []


@pytest.mark.parametrize(
    "target, source, good, bad",
    [
        ("varchar(3)", "text", "'äöü'", "'abc '"),
        ("varchar(2)[]", "text[]", "['ab', null]", "['a', 'abc']"),
        ("mood", "text", "'glad'", "'other'"),
        ("positive", "int", "1", "-1"),
        ("int check (v < 5)", "int", "1", "5"),
        ("int not null", "int", "1", "null"),
    ],
)
@pytest.mark.parametrize("write", ["insert into @ values (77, {})", "update @ set v = {} where id = 7"])
@pytest.mark.quick_cases("insert*varchar*", "update*mood*", "update*positive*")
def test_each_value_is_checked_and_an_error_names_the_key(mirror, target, source, good, bad, write):
    mirror.postgres("create type mood as enum ('glad')", "create domain positive as int check (value > 0)")
    mirror.postgres(f"create table @ (id int primary key, v {target})")
    mirror.deliver(f"create table @ (id int primary key, v {source})", f"insert into @ select range, {good} from range(20)")
    mirror.deliver("delete from @ where id = 3", f"insert into @ values (30, {good})")
    mirror.marble(f"insert into @ select range, {good} from range(40, 50)", write.format(bad))
    assert f"(id)=({77 if 'insert' in write else 7})" in mirror.once(code=1)


TARGETS = {
    "unique": "create table @ (id int primary key, seat int unique, boss int)",
    "references": "create table @ (id int primary key, seat int unique, boss int references @)",
    "restricted": "create table @ (id int primary key, seat int unique, boss int references @ on delete restrict)",
    "own column": "create table @ (id int primary key, seat int unique, boss int, note serial)",
    "partitioned": """create table @ (id int primary key, seat int, boss int references @) partition by hash (id);
        create table even partition of @ for values with (modulus 2, remainder 0);
        create table odd partition of @ for values with (modulus 2, remainder 1)""",
}


@pytest.mark.parametrize("seed", [1, *(pytest.param(each, marks=pytest.mark.slow) for each in range(2, 6))])
@pytest.mark.parametrize("target", TARGETS)
def test_commits_that_satisfy_the_constraints_arrive_however_they_are_grouped(mirror, target, seed):
    generator, rows = random.Random(seed), {}
    mirror.postgres(TARGETS[target])
    mirror.marble("create table @ (id int primary key, seat int, boss int)")
    for _ in range(4):
        notes, deleted = target == "own column" and dict(mirror.postgres("select id, note from @")), set()
        for _ in range(25):
            key = generator.randrange(6)
            if key in rows and generator.random() < 0.3 and all(boss != key for _, boss in rows.values()):
                mirror.marble(f"delete from @ where id = {key}")
                del rows[key]
                deleted.add(key)
                continue
            seat = generator.choice(sorted(set(range(7)) - {seat for seat, _ in rows.values()}))
            rows[key] = seat, generator.choice(["null", *rows])
            mirror.marble(f"insert or replace into @ values ({key}, {seat}, {rows[key][1]})")
        output = mirror.once()
        assert mirror.is_equal("id, seat, boss"), output
        if notes:
            kept = {key: note for key, note in notes.items() if key not in deleted}
            assert kept.items() <= dict(mirror.postgres("select id, note from @")).items()


@pytest.mark.parametrize("count", [2, pytest.param(200_000, marks=pytest.mark.slow)])
def test_rows_can_exchange_their_unique_values_in_one_commit(mirror, count):
    mirror.postgres("create table @ (id int primary key, seat int unique)")
    mirror.deliver("create table @ (id int primary key, seat int)", f"insert into @ select range, range from range({count})")
    mirror.deliver(f"update @ set seat = {count - 1} - seat")


def test_a_sink_waits_for_the_rows_that_it_refers_to(mirror):
    mirror.postgres("create table shops (id int primary key)", "create table @ (id int primary key, shop int references shops)")
    mirror.deliver("create table @ (id int primary key, shop int)")
    mirror.marble("insert into @ values (5, 1)")
    with mirror.sink() as sink:
        sink.wait_until(lambda: "(id)=(5)" in sink.output(), "the sink names the row")
        mirror.postgres("insert into shops values (1)")
        sink.wait_until(mirror.is_equal, "the row has arrived")


def test_a_renamed_column_keeps_what_its_owner_has_added(mirror):
    mirror.deliver("create table @ (id int primary key, mail text)", "insert into @ values (1, 'a'), (2, 'b')")
    mirror.postgres(
        "create index by_mail on @ (mail)",
        "alter table @ add constraint filled check (mail <> ''), add note text",
        "grant select (mail) on @ to public",
        "update @ set note = 'mine'",
    )
    mirror.marble("alter table @ rename mail to email", "alter table @ rename id to number", "update @ set email = 'c' where number = 2")
    mirror.once()
    assert mirror.postgres("select number, email, note from @ order by 1") == [(1, "a", "mine"), (2, "c", "mine")]
    assert mirror.postgres(
        """select to_regclass('by_mail') is not null, exists (select from pg_constraint where conname = 'filled'),
            has_column_privilege('public', '@', 'email', 'select')"""
    ) == [(True, True, True)]


def test_a_change_that_may_be_a_rename_drops_no_index(mirror):
    mirror.deliver("create table @ (id int primary key, mail text)", "insert into @ values (1, 'a')")
    mirror.postgres("create index by_mail on @ (mail)")
    mirror.marble("alter table @ rename mail to email", "alter table @ add age int")
    assert "rename or drop it in PostgreSQL" in mirror.once(code=1)
    mirror.postgres("alter table @ rename mail to email")
    mirror.deliver("select 1")
    assert mirror.postgres("select to_regclass('by_mail') is not null") == [(True,)]


def test_a_trigger_that_skips_rows_stops_the_sink(mirror):
    mirror.deliver("create table @ (id int primary key)")
    mirror.postgres(
        "create function skip() returns trigger language plpgsql as 'begin return null; end'",
        "create trigger skip before insert on @ for each row execute function skip()",
    )
    mirror.marble("insert into @ values (1)")
    assert "has skipped 1 of 1" in mirror.once(code=1)


TRIGGERS = {
    "before": ("before insert or update", "new.v := lower(new.v); new.note := 'seen'"),
    "after": ("after insert or update of v", "update @ set v = lower(v) where v <> lower(v); update @ set note = 'seen'"),
}


@pytest.mark.quick_cases("before-primary key")
@pytest.mark.parametrize("key", ["primary key", "", "unique"])
@pytest.mark.parametrize("time", TRIGGERS)
def test_a_trigger_can_set_only_the_columns_that_the_source_lacks(mirror, time, key):
    events, body = TRIGGERS[time]
    mirror.postgres(
        "create table @ (id int, v varchar(9), price numeric(12, 4), tags int[], note text)",
        f"create function tidy() returns trigger language plpgsql as $$begin {body}; return new; end$$",
        f"create trigger tidy {events} on @ for each row execute function tidy()",
    )
    options = ["--key", "id"] * (key == "unique")
    mirror.marble(
        f"create table @ (id int {key * (not options)}, v text, price decimal(10, 2), tags int[])",
        f"insert into @ values (1, 'a', 1.5, [1]), (2, null, null, null), ({'null' if options else 3}, 'c', 2, [])",
    )
    mirror.once(*options)
    mirror.marble("update @ set v = 'b' where id = 1", "delete from @ where id = 2", "insert into @ (id) values (4)")
    mirror.once(*options)
    assert mirror.is_equal("id, v") and mirror.postgres("select distinct note from @") == [("seen",)]
    mirror.marble("update @ set v = 'Upper' where id = 1")
    assert "(1" in (output := mirror.once(*options, code=1)) and "has changed or removed it" in output
    assert "has changed or removed it" in mirror.once(*options, "--recopy", code=1)
    assert mirror.postgres("select v from @ where id = 1") == [("b",)]


def test_a_trigger_requires_no_index_of_another_owner_for_inserts(mirror):
    mirror.postgres(
        "create table @ (id int, note text)",
        "create function mark() returns trigger language plpgsql as $$begin new.note := 'seen'; return new; end$$",
        "create trigger mark before insert on @ for each row execute function mark()",
        "create role @ login password 'secret'; grant all on @ to @; grant create on schema public to @",
    )
    mirror.url = mirror.url.replace("postgres@", f"{mirror.name}:secret@")
    mirror.marble("create table @ (id int)", "insert into @ values (1)")
    assert "cannot check whether the triggers" in (output := mirror.once()) and "has no index" in output
    assert mirror.postgres("select * from @") == [(1, "seen")]


UNDONE = "begin insert into @ values (1); exception when unique_violation then null; end"


@pytest.mark.quick_cases("insert-delete*", "insert-update*", "insert-begin*")
@pytest.mark.parametrize(
    "event, body, code, message",
    [
        ("insert", "delete from @ where id = 1", 1, "would have 2 rows instead of 3"),
        ("update", "insert into @ values (9)", 1, "would have 3 rows instead of 2"),
        ("delete", "delete from @", 1, "would have 0 rows instead of 1"),
        ("insert", "update @ set v = 7 where id = 1", 0, "may have updated other rows"),
        ("insert", UNDONE, 0, "may have updated other rows"),
        ("update", "insert into audit values (new.id)", 0, None),
    ],
)
def test_a_trigger_that_writes_other_rows_is_refused_or_reported(mirror, event, body, code, message):
    mirror.deliver("create table @ (id int primary key, v int)", "insert into @ values (1, 0), (2, 0)")
    mirror.postgres(
        "create table audit (id int)",
        f"create function spread() returns trigger language plpgsql as $$begin {body}; return null; end$$",
        f"create trigger spread after {event} on @ for each row execute function spread()",
    )
    writes = {"insert": "insert into @ values (3, 0)", "update": "update @ set v = 1 where id = 2", "delete": "delete from @ where id = 2"}
    mirror.marble(writes[event])
    output = mirror.once(code=code)
    assert message in output if message else "trigger" not in output
    assert mirror.is_equal("id") if code == 0 else sorted(mirror.postgres("select * from @")) == [(1, 0), (2, 0)]


def test_a_trigger_that_keeps_deleted_rows_stops_a_new_copy(mirror):
    mirror.deliver("create table @ (id int)", "insert into @ values (1), (2)")
    mirror.postgres(
        "create function keep() returns trigger language plpgsql as 'begin return null; end'",
        "create trigger keep before delete on @ for each row execute function keep()",
    )
    assert "would have 4 rows instead of 2" in mirror.once("--recopy", code=1)
    assert mirror.is_equal()


def test_rows_that_a_policy_hides_are_not_blamed_on_a_trigger(mirror):
    mirror.postgres(
        "create table @ (id int primary key)",
        "create role @ login password 'secret'; grant all on @ to @; grant create on schema public to @",
    )
    mirror.url = mirror.url.replace("postgres@", f"{mirror.name}:secret@")
    mirror.deliver("create table @ (id int primary key)", "insert into @ values (1), (2)")
    mirror.postgres(
        "alter table @ enable row level security; create policy shown on @ using (id <> 2)",
        f"create function spread() returns trigger language plpgsql as $$begin {UNDONE}; return null; end$$",
        "create trigger spread after insert on @ for each row execute function spread()",
    )
    mirror.marble("insert into @ values (3)")
    assert "row-level security" in (output := mirror.once(code=1)) and "a trigger" not in output


def test_a_running_sink_notices_a_trigger_that_is_enabled(mirror):
    mirror.deliver("create table @ (id int primary key, v text)")
    mirror.postgres(
        "create function tidy() returns trigger language plpgsql as 'begin new.v := lower(new.v); return new; end'",
        "create trigger tidy before insert on @ for each row execute function tidy(); alter table @ disable trigger tidy",
    )
    with mirror.sink() as sink:
        mirror.marble("insert into @ values (1, 'A')")
        sink.wait_until(mirror.is_equal, "the first row")
        mirror.postgres("alter table @ enable trigger tidy")
        mirror.marble("insert into @ values (2, 'B')")
        assert "has changed or removed it" in sink.wait_exit(1)
    assert mirror.postgres("select * from @") == [(1, "A")]


def test_a_trigger_of_an_inherited_target_causes_a_warning(mirror):
    mirror.postgres(
        "create table @ (id int); create table child () inherits (@)",
        "create function route() returns trigger language plpgsql as $$begin insert into child values (new.id); return null; end$$",
        "create trigger route before insert on @ for each row execute function route()",
    )
    assert "other tables inherit from it" in mirror.deliver("create table @ (id int)", "insert into @ values (1)")


@pytest.mark.parametrize("loses_rows", [False, True])
def test_only_a_failover_that_loses_rows_needs_a_recopy(cluster, tmp_path, loses_rows):
    with Postgres(tmp_path, fsync="off") as primary:
        mirror = Mirror(cluster, primary)
        mirror.deliver("create table @ (id int primary key)", "insert into @ values (1)", "create table @_other (id int)")
        with Standby(primary) as standby:
            standby.catch_up()
            standby.promote()
            for number in range(2, 4):
                mirror.deliver(f"insert into @{'' if loses_rows and number == 2 else '_other'} values ({number})")
            (lost,) = mirror.postgres("select * from marble_sinks")
            mirror.database = replace(mirror.database, port=standby.port)
            mirror.url = mirror.database.url
            assert mirror.postgres("select * from marble_sinks") != [lost]
            if loses_rows:
                assert "--recopy" in mirror.once(code=1)
            else:
                mirror.deliver("insert into @ values (9)")


@pytest.mark.parametrize("key", ["", "primary key"])
def test_a_wider_scale_does_not_hide_a_row(mirror, key):
    mirror.postgres("create table @ (price numeric(12, 4), v int, note text)")
    mirror.marble(f"create table @ (price decimal(10, 2) {key}, v int)", "insert into @ values (1.5, 1), (2, 2)")
    mirror.once()
    mirror.postgres("update @ set note = 'mine'")
    mirror.marble("delete from @ where price = 2", "alter table @ drop v" if key else "select 1")
    mirror.once()
    assert mirror.postgres("select price::text, note from @") == [("1.5000", "mine")]


def test_exchanged_values_do_not_bypass_a_cascading_update(mirror):
    mirror.postgres("create table @ (id int primary key, mail text unique)")
    mirror.deliver("create table @ (id int primary key, mail text)", "insert into @ values (1, 'a'), (2, 'b')")
    mirror.postgres("create table orders (mail text references @ (mail) on update cascade)", "insert into orders values ('a')")
    mirror.deliver(*(f"update @ set mail = '{mail}' where id = {key}" for key, mail in [(1, "c"), (2, "a"), (1, "b")]))
    assert mirror.postgres("table orders") == [("b",)]


def test_a_converted_column_keeps_the_targets_own_values(mirror):
    mirror.deliver("create table @ (id int primary key, v text)", "insert into @ values (1, 'abc')")
    mirror.postgres("alter table @ add note text", "update @ set note = 'mine'")
    mirror.marble("alter table @ alter v type bigint using length(v)")
    mirror.once()
    assert mirror.postgres("table @") == [(1, 3, "mine")]


@pytest.mark.parametrize("change", ["add note text", "rename v to note"])
@pytest.mark.parametrize("note", ["'mine'", "null"])
def test_a_new_column_overwrites_no_value_of_the_target(mirror, change, note):
    mirror.deliver("create table @ (id int primary key, v text)", "insert into @ values (1, 'a')")
    mirror.postgres("alter table @ add note text", f"update @ set note = {note}")
    mirror.marble(f"alter table @ {change}")
    if note != "null":
        assert "would overwrite" in mirror.once(code=1)
        assert mirror.postgres("table @") == [(1, "a", "mine")]
    mirror.once(*["--recopy"] * (note != "null"))
    assert mirror.is_equal()


def test_a_renamed_column_does_not_excuse_overwriting_another(mirror):
    mirror.deliver("create table @ (id int primary key, mail text)", "insert into @ values (1, 'a')")
    mirror.postgres("create index by_mail on @ (mail)")
    mirror.marble("alter table @ rename mail to email", "alter table @ add age int")
    mirror.once(code=1)
    mirror.postgres("alter table @ rename mail to email", "alter table @ add age int default 5")
    assert "would overwrite" in mirror.once(code=1)


@pytest.mark.parametrize(
    "action, valid, invalid",
    [
        ("on delete cascade", "delete from @ where id in (3, 4)", "delete from @ where id = 1"),
        ("on delete set null", "delete from @ where id in (3, 4)", "delete from @ where id = 1"),
        ("on update cascade", "update @ set code = code + 1, boss = boss + 1 where id > 2", "update @ set code = 11 where id = 1"),
    ],
)
def test_the_action_of_a_foreign_key_changes_no_delivered_row(mirror, action, valid, invalid):
    mirror.postgres(f"create table @ (id int primary key, code int unique, boss int references @ (code) {action})")
    mirror.deliver(
        "create table @ (id int primary key, code int, boss int)",
        "insert into @ values (1, 10, null), (2, 20, 10), (3, 30, null), (4, 40, 30)",
    )
    mirror.deliver(valid)
    before = mirror.postgres("table @ order by id")
    mirror.marble(invalid)
    assert "that the source has kept" in mirror.once(code=1)
    assert mirror.postgres("table @ order by id") == before


def test_an_update_without_a_key_deletes_no_row_of_another_table(mirror):
    mirror.postgres("create table @ (id int primary key, v int)")
    mirror.deliver("create table @ (id int, v int)", "insert into @ values (1, 1), (2, 2)")
    mirror.postgres("create table child (id int references @ on delete cascade)", "insert into child values (1), (2)")
    mirror.marble("delete from @ where id = 2")
    mirror.deliver("insert into @ values (3, 3)")
    mirror.marble("update @ set v = 5 where id = 1")
    assert "has no key" in mirror.once(code=1)
    assert mirror.postgres("table child") == [(1,)]


def test_a_truncated_partition_stops_the_sink_and_a_rewritten_one_does_not(mirror):
    mirror.postgres(TARGETS["partitioned"].replace(" references @", ""))
    mirror.deliver("create table @ (id int primary key, seat int, boss int)", "insert into @ (id) from range(20)")
    mirror.postgres("vacuum full even")
    mirror.deliver("insert into @ (id) values (20)")
    mirror.postgres("truncate odd")
    assert "a partition of" in mirror.once(code=1)
    mirror.once("--recopy")
    mirror.deliver("insert into @ (id) values (21)")


RANGES = """create table @ (id int primary key) partition by range (id);
    create table low partition of @ for values from (0) to (10);
    create table high partition of @ for values from (10) to (20);
    create table unused partition of @ for values from (20) to (30)"""


@pytest.mark.quick_cases("drop*")
@pytest.mark.parametrize(
    "change",
    [
        "drop table low",
        "alter table @ detach partition low",
        "create table other (id int primary key); insert into other values (40); alter table @ attach partition other default",
    ],
)
def test_a_partition_that_takes_or_brings_rows_stops_the_sink_and_an_empty_one_does_not(mirror, change):
    mirror.postgres(RANGES)
    mirror.deliver("create table @ (id int primary key)", "insert into @ from range(15)")
    with mirror.sink() as sink:
        sink.wait_state("following")
        mirror.postgres("drop table unused", "create table next partition of @ for values from (30) to (40)")
        mirror.marble("insert into @ values (30)")
        sink.wait_until(mirror.is_equal, "the row has arrived")
        mirror.postgres(change)
        mirror.marble("insert into @ values (31)")
        assert "a partition of" in sink.wait_exit(1)


@pytest.mark.slow
def test_a_partition_that_is_attached_during_a_transaction_is_examined(mirror):
    mirror.postgres(RANGES, "create table other (id int primary key); insert into other values (40)")
    mirror.deliver("create table @ (id int primary key)", "insert into @ from range(15)")
    with mirror.database.connect() as blocker:
        blocker.execute("begin; select from marble_sinks for update")
        mirror.marble("insert into @ values (16)")
        with mirror.sink() as sink:
            sink.wait_until(lambda: mirror.postgres("select 1 from pg_locks where not granted"), "the sink waits")
            mirror.postgres("alter table @ attach partition other for values from (40) to (50)")
            blocker.execute("rollback")
            mirror.marble("insert into @ values (17)")
            assert "a partition of" in sink.wait_exit(1)


def test_a_view_that_prevents_a_new_type_is_named_with_a_remedy(mirror):
    mirror.deliver("create table @ (id int primary key, v int)", "insert into @ values (1, 1)")
    mirror.postgres("create view report as select v from @")
    mirror.marble("alter table @ alter v type bigint")
    assert "remove that dependency" in mirror.once(code=1)
    mirror.postgres("drop view report")
    mirror.deliver("select 1")
