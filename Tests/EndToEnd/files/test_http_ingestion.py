"""POST /api/tables/NAME writes a body by the rules of an import, atomically and once."""

import datetime
import gzip
import json
import subprocess
import zlib
from concurrent.futures import ThreadPoolExecutor

import pyarrow as pa
import pytest
from http_posts import post
from rig.client import act, read
from rig.commands import at, marble
from rig.grants import DENIED, SharedCluster
from rig.processes import wait_until
from rig.sql import sql

LINES = b'{"id": 1, "note": "a"}\n{"id": 2, "note": "b"}\n'
CSV = b"id,note\r\n1,a\r\n2,b\r\n"
ROWS = [(1, "a"), (2, "b")]
FORM = {"Content-Type": "application/x-www-form-urlencoded"}
KEY = {"Idempotency-Key": "first"}
KEYS = "marble_idempotency_keys"


def stored(node, table):
    return sql(node, f"select * from {table} order by all")


def tables(node):
    return {each["name"]: each for each in act(node, "tables", {})["tables"]}


@pytest.fixture(scope="module")
def node(cluster):
    return cluster.followers()[0]


BODIES = {
    "lines": (LINES, {"Content-Type": "application/x-ndjson"}),
    "array": (b'[{"id":1,"note":"a"},{"id":2,"note":"b"}]', {"Content-Type": "application/json; charset=UTF-8"}),
    "concatenated": (LINES.replace(b"\n", b""), FORM),
    "indented": (LINES.replace(b",", b",\n  "), {"Content-Type": "application/cloudevents+json"}),
    "chunked": ([LINES[:7], LINES[7:]], {}),
    "csv": (CSV, FORM),
    "tsv": (CSV.replace(b",", b"\t"), {"Content-Type": "text/tab-separated-values"}),
    "utf-16": (CSV.decode().encode("utf-16"), {"Content-Type": 'text/csv; charset="utf-16"'}),
    "gzip": (gzip.compress(LINES), {"Content-Encoding": "gzip"}),
    "gzip-file": (gzip.compress(CSV), FORM),
    "deflate": (zlib.compress(LINES), {"Content-Encoding": "deflate"}),
    "zstd": (pa.compress(LINES, "zstd", asbytes=True), {"Content-Encoding": "zstd"}),
}


@pytest.mark.parametrize("form", BODIES)
def test_every_form_of_a_body_gives_the_same_rows(node, table, form):
    answer = post(node, table, *BODIES[form])
    assert (answer["table"], answer["rows"], answer["duplicate"]) == (table, 2, False)
    assert stored(node, table) == ROWS


@pytest.mark.parametrize("protocol", ["--http1.1", "--http2", "--http2-prior-knowledge"])
def test_curl_sends_a_body_above_the_limit_of_actions(node, table, protocol):
    body = b'{"note": "%s"}\n' % (b"x" * 1000) * 9000
    command = ["curl", "-sS", "--noproxy", "*", protocol, "--data-binary", "@-", f"{node.endpoint}/api/tables/{table}"]
    done = subprocess.run(command, input=body, capture_output=True, check=True, timeout=60)
    assert json.loads(done.stdout).get("rows") == 9000, done.stdout


def test_types_and_values_are_those_of_an_import(node, table, tmp_path):
    path = tmp_path / "rows.json"
    path.write_text('{"day": "03/04/2024", "at": "2024-05-01 12:00:00", "tags": ["a"], "user": {"id": 7}, "price": 1.5}\n{"tags": []}')
    marble("import", f"{table}_file", path, "--date-format", "%d/%m/%Y", "--timezone", "+02:00", *at(node))
    post(node, table, path.read_bytes(), date_format="%d/%m/%Y", timezone="+02:00")
    assert read(node, table) == read(node, f"{table}_file")


def test_fractional_unix_times_of_log_shippers_fit_a_timestamp(node, table):
    sql(node, f"create table {table} (date timestamp, log varchar, kubernetes json)")
    post(node, table, b'[{"date":1714564800.123456,"log":"up","kubernetes":{"pod":"a"}}]', epoch="s")
    assert stored(node, table) == [(datetime.datetime.fromisoformat("2024-05-01 12:00:00.123456"), "up", '{"pod":"a"}')]


@pytest.mark.parametrize("has_keys", [False, True])
def test_parameters_define_a_new_table(node, table, has_keys):
    for number, body in enumerate([LINES, b'{"id": 2, "size": 5}', b"[]", b"id,note\n"]):
        sent = {"Idempotency-Key": str(number)} if has_keys else {}
        post(node, table, body, sent, key="id", partition_by="id", add_columns="true")
    assert stored(node, table) == [(1, "a", None), (2, None, 5)]
    assert tables(node)[table]["partition_by"] == ["id"]
    assert "without the option keep_changes" in post(node, table, LINES, keep_changes="1 day")["notes"][-1]


@pytest.mark.parametrize("sent", [{}, KEY])
def test_an_existing_table_supplies_defaults_and_refuses_the_whole_body(node, table, sent):
    sql(node, f"create table {table} (id int check (id < 3), note enum('a', 'b'), size int default 7, other text)")
    assert "CHECK" in post(node, table, LINES + b'{"id": 3}', sent, 400).upper()
    assert 'line 3: column "id"' in post(node, table, LINES + b'{"id": 2.5}', sent, 400)
    assert 'no column "extra"' in post(node, table, b'{"extra": 1}', sent, 400)
    assert post(node, f"main.{table.upper()}", LINES, sent)["table"] == table
    assert stored(node, table) == [(*row, 7, None) for row in ROWS]


REFUSALS = [
    (LINES + b'{"id": 3,, }', {}, {}, 400, "line 3, byte 10"),
    (CSV + b"3,c,d\n", {}, {}, 400, "line 4"),
    (b"{id: 1}\n", FORM, {}, 400, "line 1, byte 2"),
    (CSV + b"3\n", {}, {}, 400, "the parameter csv=null_padding=true"),
    (b"", {}, {}, 400, "empty"),
    (b"id=1&note=a", FORM, {}, 400, "format=raw"),
    (b"id,note1,a2,b", {"Content-Type": "text/csv"}, {}, 400, "--data-binary"),
    (LINES, {}, {"kye": "id"}, 400, '"kye" is unknown'),
    (LINES, {}, {"key": ["id", "note"]}, 400, "exactly one value"),
    (LINES, {}, {"key": "absent"}, 400, "specify the parameter key"),
    (LINES, {}, {"format": "parquet"}, 400, "must be one of"),
    (LINES, {}, {"keep_changes": "long"}, 400, "keep_changes"),
    (LINES, {}, {"headers": "via"}, 400, "requires format=raw"),
    (LINES, {}, {"idempotency_header": "webhook-id"}, 400, "lacks the header"),
    (LINES, {}, {"idempotency_header": "cookie"}, 400, "credentials"),
    (LINES, {}, {"format": "raw", "headers": "via,Authorization"}, 400, "credentials"),
    (LINES, {}, {"format": "raw", "headers": "X-Gitlab-Token"}, 400, "credentials"),
    (b"\xff", {}, {"format": "raw"}, 400, "BLOB"),
    (CSV, {}, {"csv": "ignore_errors=true"}, 400, "only marble import"),
    (b"PAR1\0\0\0", {}, {}, 400, "only marble import"),
    (gzip.compress(LINES)[:-5], {"Content-Encoding": "gzip"}, {}, 400, "incomplete"),
    (gzip.compress(gzip.compress(LINES)), {"Content-Encoding": "gzip"}, {}, 400, "binary"),
    (LINES, {"Content-Encoding": "snappy"}, {}, 415, "snappy"),
    (LINES, {"Content-Type": "application/msgpack"}, {}, 415, "msgpack"),
    (LINES, {"Sec-Fetch-Site": "same-site"}, {}, 403, "cross-origin"),
    (LINES, {"Content-Length": str(65 << 20)}, {}, 413, "limit"),
    (gzip.compress(b" " * (1 << 20)) * 65, {}, {}, 413, "decompressed"),
]


def test_a_refused_request_names_its_flaw_and_creates_nothing(node, table):
    for body, sent, parameters, status, words in REFUSALS:
        assert words in post(node, table, body, sent, status, **parameters)
    assert table not in tables(node)
    post(node, "", LINES, status=404)
    assert "reserved" in post(node, KEYS, LINES, status=403)
    post(node, "marble.staging.00000000-0000-0000-0000-000000000000", LINES, status=403)


def test_messages_name_parameters_and_leave_quoted_values_alone(node, table):
    sql(node, f'create table {table} (day date, "the file" int)')
    message = post(node, table, b'{"day": "the file --key"}', status=400)
    assert '"the file --key"' in message and "the parameter date_format=%m/%d/%y" in message
    [note] = post(node, table, b'{"day": "2024-01-31"}')["notes"]
    assert note.startswith('the body lacks "the file"')


def test_a_raw_body_is_stored_as_it_is_with_the_chosen_headers(node, table):
    body = '{ "a": 1.10,\r\n "a": "é" } '
    sent = {"Content-Type": "application/xml", "X-GitHub-Event": "push", "X-GitHub-Delivery": "7"}
    for _ in range(2):
        post(node, table, body.encode(), sent, format="raw", headers="X-GitHub-Event,content-type,te", idempotency_header="X-GitHub-Delivery")
    [row] = read(node, table).to_pylist()
    assert row.pop("received_at").year > 2020
    assert row == {"x_github_event": "push", "content_type": "application/xml", "te": None, "body": body}


@pytest.mark.parametrize(("kind", "value"), [("blob", b"\x1f\x8b\xff\0"), ("json", '{ "a": 1.10 }'), ("text", "")])
def test_a_raw_body_fits_an_existing_table(node, table, kind, value):
    sql(node, f"create table {table} (id uuid primary key default uuid(), Body {kind}, received_at timestamp_ms)")
    for sent in ({}, KEY):
        post(node, table, value, sent, format="raw")
    assert sql(node, f"select body from {table} where year(received_at) between 2020 and 2200") == [(value,)] * 2


def test_concurrent_requests_create_a_table_and_add_columns(cluster, table):
    def send(number):
        sent = {"Idempotency-Key": str(number)} if number % 2 else {}
        post(cluster.nodes[number % 3], table, json.dumps({"id": number, f"c{number % 5}": 1}), sent, add_columns="true")

    with ThreadPoolExecutor(12) as pool:
        list(pool.map(send, range(24)))
    assert sorted(read(cluster.nodes[0], table)["id"].to_pylist()) == list(range(24))


@pytest.mark.parametrize("node_count", [1, 3])
def test_concurrent_spellings_of_a_new_name_share_a_table_or_are_reported(cluster, node, table, node_count):
    def send(number):
        name = table.upper() if number % 2 else table
        return post(cluster.nodes[number % node_count], name, LINES * 5000)

    with ThreadPoolExecutor(6) as pool:
        answers = list(pool.map(send, range(6)))
    if len({each["table"] for each in answers}) > 1:
        assert node_count > 1 and any("is separate from" in note for each in answers for note in each["notes"])
    else:
        assert read(node, answers[0]["table"]).num_rows == 60_000


def test_concurrent_duplicates_on_all_nodes_write_once(cluster, node, table):
    with ThreadPoolExecutor(12) as pool:
        answers = list(pool.map(lambda each: post(each, table, LINES, KEY), cluster.nodes * 4))
    [first] = [each for each in answers if not each["duplicate"]]
    assert all(each["rows"] == 2 and each["index"] >= first["index"] for each in answers)
    assert "another body" in post(node, table, CSV, KEY, 422)
    post(node, table, LINES, KEY, 422, epoch="s")
    assert stored(node, table) == ROWS


@pytest.mark.parametrize("change", ["drop table $t", "truncate $t", "create or replace table $t (id int, note text)", "alter table $t rename to $t_old"])
def test_a_key_that_outlives_its_table_is_refused(node, table, change):
    post(node, table, LINES, KEY)
    sql(node, f"alter table {table} add size int")
    assert post(node, table, LINES, KEY)["duplicate"]
    sql(node, change.replace("$t", table))
    for is_repeated in (False, True):
        assert "dropped" in post(node, table, LINES, KEY, 422)
        assert post(node, table, LINES, {"Idempotency-Key": "second"})["duplicate"] == is_repeated
    assert sql(node, f"select id, note from {table} order by id") == ROWS


@pytest.mark.slow
def test_every_node_writes_to_a_distributed_table(distributed_cluster, table):
    body = json.dumps([{"id": number} for number in range(100)])
    for each in distributed_cluster.nodes:
        for sent in (KEY, {}):
            post(each, table, body, sent, partition_by="*")
    assert read(distributed_cluster.nodes[0], table).num_rows == 600


@pytest.mark.slow
def test_a_witness_refers_to_the_other_nodes(make_cluster):
    assert "is a witness" in post(make_cluster(size=2).add(flags=["--witness"]), "events", LINES, status=503)


def test_a_key_survives_a_restart_until_it_expires(make_cluster):
    [node] = make_cluster(size=1).nodes
    post(node, "events", LINES, KEY)
    node.kill()
    wait_until(node.start().is_serving, 60, "the node serves")
    assert post(node, "events", LINES, KEY)["duplicate"]
    assert tables(node)[KEYS]["options"]["retention"] == "1 day"
    sql(node, f"alter table {KEYS} set (retention = '1 second')")
    wait_until(lambda: not post(node, "events", LINES, KEY)["duplicate"], 60, "the key expires")


def test_small_bodies_that_would_fill_the_memory_are_refused(make_cluster):
    [node] = make_cluster(size=1, flags=["--memory-budget-bytes", str(512 << 20)]).nodes
    wide = {f"c{number}": 1 for number in range(190)}
    for body in (
        json.dumps([wide] + [{}] * 200_000),
        # These rows would fit, but not with their copies.
        json.dumps([wide] + [{}] * 70_000),
        json.dumps({"items": [wide] + [None] * 200_000}),
        json.dumps(dict.fromkeys(range(400), wide)),
        "," * 9_000_000 + "\n",
    ):
        assert "memory" in post(node, "events", body, status=413)
    # Together, these exceed the budget unless each releases its memory.
    for _ in range(8):
        assert '"c0"' in post(node, "events", json.dumps([wide] + [{}] * 40_000), status=400, key="c0")


def test_grants_apply_and_callers_have_separate_keys(tmp_path):
    cluster = SharedCluster(tmp_path / "cluster", size=1)
    callers = [("ann", "writer", "main.events"), ("bob", "writer", "*.*"), ("eve", "reader")]
    ann, bob, eve = ({"Authorization": f"Bearer {cluster.token(*each)}", **KEY} for each in callers)
    with cluster:
        [node] = cluster.nodes
        post(node, "events", LINES, status=401)
        post(node, "events", LINES, eve, 403)
        post(node, "other", LINES, ann, 403)
        assert [post(node, "events", LINES, each)["duplicate"] for each in (ann, bob, ann)] == [False, False, True]
        post(node, KEYS, LINES, bob, 403)
        with pytest.raises(DENIED):
            cluster.caller("bob", node).get({"table": KEYS})
