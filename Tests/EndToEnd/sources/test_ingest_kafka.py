"""`marble ingest kafka`: JSON messages, keys, and the error table."""

import datetime
import random
import uuid

import pytest
from kafka_pipeline import new_pipeline, single_node  # noqa: F401


def test_the_first_messages_create_the_table_and_later_ones_extend_it(pipe):
    pipe.send(b"junk", {"id": 1, "day": "2026-01-02", "tags": ["é"], "at": {"x": 1.5}, "later": None})
    pipe.start()
    pipe.load()
    assert pipe.rows() == [(1, datetime.date(2026, 1, 2), ["é"], {"x": 1.5})]
    pipe.load({"ID": 2, "later": 7, "_offset": True, '"; drop': True}, b'\0\0\0\0\1{"id":\n3}\n')
    assert pipe.rows('id, later, """; drop"') == [(1, None, None), (2, 7, True), (3, None, None)]
    pipe.assert_rejected((b"junk", "invalid JSON"))


def test_undecodable_messages_go_to_the_error_table(pipe):
    pipe.sql("create table $t (id int not null, items struct(a int)[], s varchar)")
    bad = [
        (b"", "invalid JSON"),
        (b"12", "invalid JSON"),
        (b'{"id": 1', "invalid JSON"),
        (b'{"id": 1}{"id": 2}', "text follows"),
        (b'{"id": 1, "s": "\xff"}', "UTF-8"),
        (b'{"id": 1, "id": 2}', "twice"),
        (b'{"s": ' + b"[" * 100_000, "too deeply"),
        ({"id": 1.5}, "1.5"),
        ({"id": 2**31}, "int32"),
        ({}, "NOT NULL"),
        ({"id": 1, "new": 1}, "no column new"),
        ({"id": 1, "items": [{"a": 1}, {"b": 1}]}, 'no field "b"'),
        (None, "primary key"),
    ]
    pipe.start()
    pipe.load(*[each for value, _ in bad for each in (value, {"id": 0, "items": [{"a": 2}]})])
    assert pipe.rows() == [(0, [{"a": 2}], None)] * len(bad)
    pipe.assert_rejected(*bad)
    pipe.command.stop()
    status = pipe.command.status()
    assert (status["kind"], status["state"]) == ("kafka", "stopped")


def test_rows_that_the_table_refuses_do_not_block_the_source(pipe):
    pipe.sql("create table $t (id int primary key, n int check (n > 0), u uuid, name varchar unique)")
    bad = [({"id": 1, "n": 0}, "CHECK"), ({"id": 2, "u": "x"}, "UUID"), ({"id": 3, "name": "a"}, "name")]
    good = [{"id": n, "n": n} for n in range(10, 40)]
    pipe.send({"id": 0, "name": "a"}, bad[0][0], *good, bad[1][0], b"?", bad[2][0], {"id": 4})
    pipe.start()
    pipe.load()
    assert pipe.rows("count(*)") == [(32,)]
    pipe.assert_rejected(*bad[:2], (b"?", "JSON"), bad[2])


@pytest.mark.quick_cases("partitioned*")
@pytest.mark.parametrize("suffix", ["", "partitioned by (id)"])
def test_upserts_and_tombstones_keep_the_order_of_each_key(pipe, suffix):
    pipe.sql(f"create table $t (id int primary key, v int, d int default 5) {suffix}")
    generator, expected, messages = random.Random(1), {}, []
    for v in range(400):
        n = generator.randrange(20)
        value = generator.choice([None, {"v": v}, {"id": n, "v": v, "d": None}, {"v": v, "d": v}])
        messages.append((generator.choice([n, str(n), b"\0\0\0\0\1%d" % n, {"id": n}]), value))
        expected[n] = value and (n, v, value.get("d", 5))
    pipe.start()
    pipe.load(*messages, (None, None))
    assert set(pipe.rows()) == set(expected.values()) - {None}
    pipe.assert_rejected((None, "message key with id"))


def test_all_spellings_of_a_uuid_are_one_key(pipe):
    pipe.sql("create table $t (id uuid primary key, v int)")
    key = str(uuid.UUID(int=0xABC))
    pipe.send((key, {"v": 1}), (key.upper(), None), (key, {"v": 2}))
    pipe.start()
    pipe.load()
    assert pipe.rows("v") == [(2,)]


def test_metadata_is_stored_in_columns_and_can_be_the_key(pipe):
    pipe.start("--metadata", "partition,offset,timestamp,key", "--key", "_key")
    pipe.load((b"\xff\0", {"v": 1}), (b"\xfe", {"v": 2}), timestamp=1234)
    pipe.load((b"\xff\0", None), (b"k", {"_offset": 9}))
    assert pipe.rows("v, _partition, _offset, epoch_ms(_timestamp), _key") == [(2, 0, 1, 1234, b"\xfe")]
    pipe.assert_rejected(({"_offset": 9}, "twice"))


def test_options_decide_how_values_are_read(pipe):
    pipe.sql("create table $t (t timestamp, d date, f float, z timestamptz)")
    pipe.start(
        "--epoch",
        "ms",
        "--date-format",
        "%m/%d/%Y",
        "--round-floats",
        "--timezone",
        "+01:00",
        "--ignore-unknown-fields",
    )
    pipe.load({"t": 5, "d": "03/04/2026", "f": 0.50000000001, "z": "1970-01-01 01:00:00", "other": 1})
    assert pipe.rows("epoch_ms(t), d, f, epoch_ms(z)") == [(5, datetime.date(2026, 3, 4), 0.5, 0)]


def test_the_source_follows_an_altered_table_and_stops_at_a_dropped_one(pipe):
    pipe.sql("create table $t (id int)")
    pipe.start()
    pipe.load({"id": 1})
    pipe.sql("alter table $t add column v int")
    pipe.sql("drop table $t_errors")
    pipe.load({"id": 2, "v": 3}, b"?")
    assert pipe.rows() == [(1, None), (2, 3)]
    pipe.assert_rejected((b"?", "JSON"))
    pipe.sql("drop table $t")
    pipe.send({"id": 3})
    assert "was dropped" in pipe.command.wait_exit(1)


def test_no_table_is_created_beside_one_with_the_same_name_in_sql(pipe):
    pipe.sql(f"create table {pipe.name.upper()} (id int)")
    pipe.send({"id": 1})
    assert f'specify "{pipe.name.upper()}"' in pipe.start().wait_exit(1)


def test_unsuitable_tables_are_refused_before_any_message_is_read(pipe):
    pipe.send({"id": 1})
    assert 'no field "typo"' in pipe.start("--key", "typo").wait_exit(1)
    pipe.sql("create table $t_base (id int primary key)")
    pipe.sql("create materialized view $t as select id from $t_base")
    assert "view" in pipe.start().wait_exit(1)
    pipe.sql("drop materialized view $t")
    pipe.sql("create table $t (id int)")
    assert "another primary key" in pipe.start("--key", "id").wait_exit(1)
    assert "no column _offset" in pipe.start("--metadata", "offset").wait_exit(1)
    assert "--error-table" in pipe.start("--error-table", f"{pipe.name}_base").wait_exit(1)
    assert pipe.offsets() == [0]


def test_secrets_are_not_printed(pipe, tmp_path):
    path = tmp_path / "properties"
    for line in [
        "hunter2",
        "hunter2=",
        "security.protocol=hunter2",
        "sasl.jaas.config=hunter2",
        "isolation.level=read_uncommitted",
    ]:
        path.write_text(f"# comment\r\nsasl.password = hunter2\n{line}\n")
        output = pipe.start("--properties", path).wait_exit(1)
        assert "line 3" in output
        assert "hunter2" not in output
    path.write_text("sasl.password = hunter2\nclient.id=test\n")
    pipe.start("--properties", path)
    pipe.load({"id": 1})


def test_a_missing_library_names_its_package(pipe, tmp_path):
    assert "librdkafka1" in pipe.start(environment={"MARBLE_LIBRDKAFKA_PATH": str(tmp_path / "none")}).wait_exit(1)


def test_a_message_without_fields_gets_all_defaults(pipe):
    pipe.sql("create table $t (n int default 7)")
    pipe.start()
    pipe.load({}, {"n": 1}, {})
    assert pipe.rows() == [(1,), (7,), (7,)]


@pytest.mark.slow
def test_a_refused_row_is_found_in_a_commit_of_several_calls(pipe):
    pipe.sql(f"create table $t (n int unique check (n >= 0), {', '.join(f'c{n} bigint' for n in range(150))})")
    pipe.send(*[{"n": n} for n in [*range(5000), 3, *range(5000, 9000), -1]])
    pipe.start()
    pipe.load()
    assert pipe.rows("count(*)") == [(9000,)]
    pipe.assert_rejected(({"n": 3}, "3"), ({"n": -1}, "CHECK"))


def test_a_message_that_expands_too_much_is_rejected(pipe):
    pipe.sql(f"create table $t (items struct({', '.join(f'c{n} bigint' for n in range(100))})[])")
    large = {"items": [{}] * 200_000}
    pipe.start()
    pipe.load(large, {"items": [{}]})
    pipe.assert_rejected((large, "too many nested values"))
