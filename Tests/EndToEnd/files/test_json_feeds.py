"""A table with add_columns follows JSON events whose shape drifts, and a feed's bad events need not stop it."""

import base64
import json
import random
from concurrent.futures import ThreadPoolExecutor

import pyarrow as pa
import pytest
from http_posts import post
from import_files import Files
from rig.client import act, read
from rig.grants import SharedCluster
from rig.monitoring import lines, metrics_of, value
from rig.sql import sql


@pytest.fixture(scope="module")
def node(cluster):
    return cluster.followers()[0]


def send(node, table, *events, sent=None, status=200, **parameters):
    return post(node, table, "\n".join(map(json.dumps, events)), sent, status, **{"add_columns": "true"} | parameters)


def without_nulls(item):
    if isinstance(item, dict):
        return {name: without_nulls(each) for name, each in item.items() if each is not None}
    return [without_nulls(each) for each in item] if isinstance(item, list) else item


def events_of(node, table):
    return without_nulls(sorted(read(node, table).to_pylist(), key=lambda row: row["id"]))


def types(node, table):
    return {row[0]: row[1] for row in sql(node, f"describe {table}")}


@pytest.mark.parametrize(
    "values, kind",
    [
        ([20, 20.5], "DOUBLE"),
        ([2**53 + 1, 0.5], "DECIMAL(38,18)"),
        ([[0, 1], [1.5]], "DOUBLE[]"),
        ([None, 9, 10], "BIGINT"),
        ([None, "a"], "VARCHAR"),
        ([[], [True]], "BOOLEAN[]"),
        ([None, {"a": None}, {"a": [1]}], "STRUCT(a BIGINT[])"),
        ([{"a": 1}, {"b": {"c": "x"}}], "STRUCT(a BIGINT, b STRUCT(c VARCHAR))"),
        ([[{"a": 1}], [{"a": 2.5, "b": 3}]], "STRUCT(a DOUBLE, b BIGINT)[]"),
    ],
)
@pytest.mark.parametrize("way", ["http", "screened", "import"])
def test_a_column_follows_its_values(node, table, tmp_path, values, kind, way):
    events = [{"id": number, "v": each} for number, each in enumerate(values)]
    files = Files(node, table, tmp_path)
    send(node, table, events[0])
    for event in events[1:]:
        if way == "import":
            files.load(files.add(f"{event['id']}.jsonl", json.dumps(event)))
        else:
            send(node, table, event, **{"error_table": f"{table}_errors"} if way == "screened" else {})
    assert (types(node, table)["v"], events_of(node, table)) == (kind, without_nulls(events))


def draw_shape(generator, depth=0):
    kind = generator.choice(["number", "text", "boolean", "mixed", *["object", "list"] * (2 - depth)])
    if kind == "object":
        return {name: draw_shape(generator, depth + 1) for name in "abc"}
    return [draw_shape(generator, depth + 1)] if kind == "list" else kind


def draw_value(generator, shape):
    if generator.random() < 0.3:
        return None
    if isinstance(shape, dict):
        return {name: draw_value(generator, shape[name]) for name in generator.sample(sorted(shape), generator.randint(1, 3))}
    if isinstance(shape, list):
        return [draw_value(generator, shape[0]) for _ in range(generator.randrange(3))]
    choices = {"number": [1, -7, 2.5, 1e6], "text": ["a", "007", ""], "boolean": [True, False], "mixed": [1, "2", "x", True]}
    return generator.choice(choices[shape])


def is_mixed(shape):
    return any(map(is_mixed, shape.values() if isinstance(shape, dict) else shape)) if not isinstance(shape, str) else shape == "mixed"


@pytest.mark.parametrize("seed", [*range(12), *(pytest.param(each, marks=pytest.mark.slow) for each in range(12, 200))])
def test_the_stored_values_do_not_depend_on_the_requests_or_a_response_names_the_difference(node, table, seed):
    generator = random.Random(seed)
    shapes = {name: draw_shape(generator) for name in ("first", "second", "third")}
    events = [{"id": number} | {name: draw_value(generator, shape) for name, shape in shapes.items()} for number in range(10)]
    options = {"error_table": f"{table}_errors"} if seed % 2 or any(map(is_mixed, shapes.values())) else {}
    notes, rest = {}, events
    while rest:
        count = generator.choice([1, 1, 2, 5])
        part, rest = rest[:count], rest[count:]
        answer = send(node, table, *part, **options)
        assert answer["rows"] + answer.get("rejected", 0) == len(part)
        notes |= {event["id"]: str(answer["notes"]) for event in part}
    stored = {row["id"]: row for row in events_of(node, table)}
    for event in without_nulls(events):
        if event["id"] not in stored:
            assert any(is_mixed(shape) and name in notes[event["id"]] for name, shape in shapes.items())
            continue
        for name, shape in shapes.items():
            assert stored[event["id"]].get(name) == event.get(name) or is_mixed(shape) and name in notes[event["id"]], (event, notes)


def test_concurrent_senders_widen_one_table_and_retry_once(cluster, table):
    def feed(number):
        node = cluster.nodes[number % len(cluster.nodes)]
        events = [{"id": number * 10 + step, "v": step / 2 if step % 2 else step, "o": {f"f{number}": step}} for step in range(4)]
        for event in events:
            send(node, table, event, sent={"Idempotency-Key": str(event["id"])})
        return events

    send(cluster.leader(), table, first := {"id": -1, "v": None, "o": {"a": 1}}, sent={"Idempotency-Key": "first"})
    with ThreadPoolExecutor(4) as pool:
        events = [first, *(each for some in pool.map(feed, range(4)) for each in some)]
    assert send(cluster.leader(), table, first, sent={"Idempotency-Key": "first"})["duplicate"]
    assert events_of(cluster.leader(), table) == without_nulls(events)


def test_a_view_follows_a_widened_column(node, table):
    send(node, table, {"id": 1, "v": 1})
    sql(node, f"create materialized view {table}_sum as select sum(v) as total from {table}")
    send(node, table, {"id": 2, "v": 0.5})
    sql(node, f"refresh materialized view {table}_sum")
    assert sql(node, f"from {table}_sum") == [(1.5,)]


def test_strings_that_another_client_has_written_are_not_retyped(node, table):
    send(node, table, {"id": 1, "v": None})
    sql(node, f"insert into {table} values (2, '007')")
    assert '"v"' in " ".join(send(node, table, {"id": 3, "v": 5})["notes"])
    assert events_of(node, table) == [{"id": 1}, {"id": 2, "v": "007"}, {"id": 3, "v": "5"}]


def test_a_bad_row_fails_its_request_and_changes_nothing_unless_there_is_an_error_table(cluster, node, table):
    events, errors = [{"id": 2, "v": 1.5}, {"id": "x"}], f"{table}_errors"
    send(node, table, {"id": 1, "v": 1})
    send(node, table, *events, status=400)
    assert types(node, table)["v"] == "BIGINT"
    for is_retry in False, True:
        answer = post(node, table, "\n".join([*map(json.dumps, events), '{"id": 4']), {"Idempotency-Key": "k"}, error_table=errors)
        assert (answer["rows"], answer["duplicate"], answer.get("rejected")) == (1, is_retry, None if is_retry else 2)
    assert events_of(node, table) == [{"id": 1, "v": 1}, events[0]]
    assert sql(node, f"select topic, _offset, value from {errors}") == [(table, 2, b'{"id": "x"}'), (table, 3, b'{"id": 4')]
    counts = [value(metrics_of(node), f"http_{name}_total", table=table) for name in ("refused_requests", "rejected_rows")]
    assert counts == [1, 2]
    assert len(lines(cluster, "", "is not in its table", table)) == 1


def test_rows_come_from_a_member_and_unknown_fields_can_be_ignored(node, table):
    sql(node, f"create table {table} (id int, o struct(a int))")
    body = json.dumps({"sent": "now", "batch": [{"id": 1, "o": {"a": 1, "b": 2}, "other": 3}, {"id": 2}]})
    post(node, table, body, status=400, rows="batch")
    assert '"events"' in post(node, table, body, status=400, rows="events")
    assert post(node, table, body, rows="batch", ignore_unknown_fields="true")["rows"] == 2
    assert events_of(node, table) == [{"id": 1, "o": {"a": 1}}, {"id": 2}]


def test_what_would_silently_change_values_or_columns_is_reported_or_refused(node, table):
    post(node, table, "id,zip\n1,94110\n", add_columns="true")
    assert "leading zeros" in str(post(node, table, "id,zip\n2,02134\n")["notes"])
    assert "names no column" in post(node, table, "alice,berlin\n", {"Content-Type": "text/csv"}, 400)
    assert "limited to 1000" in send(node, table, {f"c{number}": 1 for number in range(999)}, status=400)
    assert list(types(node, table)) == ["id", "zip"]


def test_a_writer_widens_only_its_tables_and_sees_only_their_refusals(tmp_path):
    cluster = SharedCluster(tmp_path / "cluster", size=1)
    callers = [("ann", "writer", "main.events"), ("bob", "writer", "*.*")]
    ann, bob = ({"Authorization": f"Bearer {cluster.token(*each)}"} for each in callers)
    with cluster:
        [node] = cluster.nodes
        for number in 1, 1.5:
            send(node, "events", {"id": number}, sent=ann)
        send(node, "events", {"id": "x"}, sent=ann, status=403, error_table="other")
        send(node, "secrets", {"id": 1}, sent=bob)
        send(node, "secrets", {"id": "x"}, sent=bob, status=400)
        assert ["secrets" in str(cluster.caller(name, node).http("/api/flight/do_action", {"type": "metrics"})) for name in ("ann", "bob")] == [False, True]


def test_a_field_gets_its_type_beside_values_that_need_a_guess(node, table):
    sql(node, f"create table {table} (id int, taken timestamp) with (add_columns = true)")
    for number, text in enumerate([None, "a"]):
        send(node, table, {"id": number, "taken": 1_700_000_000, "text": text})
    assert sql(node, f"select id, text from {table}") == [(0, None), (1, "a")]


def test_a_nested_field_without_a_usable_type_becomes_a_string(node, table):
    for number, inner in enumerate([None, {"": 1}]):
        send(node, table, {"id": number, "o": {"m": inner}})
    assert json.loads(events_of(node, table)[1]["o"]["m"]) == {"": 1}


@pytest.mark.parametrize(
    "bad", ['{"id": 9, "extra": {"m": "\\ud83d"}}', '{\n  "id": 9 "list": [\n    {"id": 8}\n  ]\n}', '{"id": 9, "extra": {"a": 1, "a": 2}}']
)
def test_one_bad_event_is_one_rejection(node, table, bad):
    sql(node, f"create table {table} (id int, extra json)")
    answer = post(node, table, f'{{"id": 1}}\n{bad}\n{{"ID": 2}}', error_table=f"{table}_errors")
    assert (events_of(node, table), answer["rejected"]) == ([{"id": 1}, {"id": 2}], 1)
    assert sql(node, f"select value from {table}_errors") == [(bad.encode(),)]


def test_the_action_takes_no_metadata_and_converts_no_strings(node, table):
    send(node, table, {"id": 1, "text": "a", "o": {"a": 1}})
    new = pa.field("b", pa.int64(), nullable=False, metadata={"marble.default": "5"})
    schema = pa.schema({"text": pa.binary(), "o": pa.struct([new])})
    act(node, "widen_columns", {"table": table, "schema": base64.b64encode(schema.serialize()).decode()})
    stored = read(node, table).schema
    assert (stored.field("text").type, stored.field("o").type) == (pa.string(), pa.struct({"a": pa.int64(), "b": pa.int64()}))
    assert not stored.field("o").type.field("b").metadata


@pytest.mark.parametrize("exists", [False, True])
@pytest.mark.parametrize("seed", [*range(3), *(pytest.param(each, marks=pytest.mark.slow) for each in range(3, 40))])
def test_a_rejected_event_affects_no_other_event_and_no_column(node, table, exists, seed):
    generator = random.Random(seed)
    shapes = {name: shape for name in "uvwxyz" if not is_mixed(shape := draw_shape(generator))}
    good = [{"id": number} | {name: draw_value(generator, shape) for name, shape in shapes.items()} for number in range(1, 6)]
    bad = [{"id": None, "only": 1} | {name: draw_value(generator, draw_shape(generator)) for name in shapes} for _ in range(3)]
    answers = {}
    for name, events in ("clean", good), ("mixed", generator.sample(good + bad, 8)):
        if exists:
            send(node, f"{table}_{name}", {"id": 0}, key="id")
        answers[name] = send(node, f"{table}_{name}", *events, key="id", error_table=f"{table}_errors")
    assert (answers["mixed"]["rows"], answers["mixed"]["rejected"]) == (5, 3)
    assert events_of(node, f"{table}_mixed") == events_of(node, f"{table}_clean")
    assert types(node, f"{table}_mixed").keys() == types(node, f"{table}_clean").keys()
    assert all('"id"' in reason for (reason,) in sql(node, f"select reason from {table}_errors"))


def test_names_that_differ_only_in_case_are_reported_and_keep_their_values(node, table):
    events = [{"id": 1, "Host": "a", "host": "b", "o": {"A": 1, "a": 2}}, {"id": 2, "host": "c", "o": {"a": 2.5, "b": 3}}]
    assert "differ only in case" in str(send(node, table, events[0])["notes"])
    assert 'column "o" changed its type' in " ".join(send(node, table, events[1], error_table=f"{table}_errors")["notes"])
    assert events_of(node, table) == events


def test_an_event_with_only_unknown_fields_is_a_row(node, table):
    sql(node, f"create table {table} (id int)")
    assert post(node, table, '{"other": 1}', ignore_unknown_fields="true")["rows"] == 1
    assert sql(node, f"from {table}") == [(None,)]
