"""Backups in a bucket of a store that speaks S3's protocol, and fails now and then."""

import itertools
import logging
import os
import signal
import subprocess
import threading
import urllib.error
import urllib.request

import pyarrow as pa
import pytest
from rig.client import create_table, read, write
from rig.processes import Process, binary, free_ports
from werkzeug.serving import make_server

# This store is a second implementation. The quick tests of buckets are in backups/test_object_stores.py.
pytestmark = pytest.mark.slow

SCHEMA = pa.schema([("id", pa.int64()), ("filler", pa.binary())])
PLACE = "s3://backups/daily"
KEYS = {"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret"}
# While it is set, the store does nothing.
outage = threading.Event()


@pytest.fixture(scope="module")
def store():
    """The address of a store with a bucket `backups`."""
    # At the top, this large import would slow down every collection.
    from moto.server import DomainDispatcherApplication, create_backend_app

    logging.getLogger("werkzeug").setLevel(logging.ERROR)
    application = DomainDispatcherApplication(create_backend_app)
    numbers = itertools.count(1)

    def failing(environ, start_response):
        if next(numbers) % 6 == 0 or outage.is_set():
            environ["wsgi.input"].read(int(environ.get("CONTENT_LENGTH") or 0))
            start_response("503 Slow Down", [("Content-Length", "0")])
            return [b""]
        return application(environ, start_response)

    server = make_server("127.0.0.1", 0, failing, threaded=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    address = f"http://127.0.0.1:{server.port}"
    put(f"{address}/backups")
    yield address
    server.shutdown()


def put(url, body=b""):
    request = urllib.request.Request(url, body, {"Content-Type": "text/plain"}, method="PUT")
    try:
        urllib.request.urlopen(request).close()
    except urllib.error.HTTPError as error:
        if error.code != 503:
            raise
        # It fails now and then for the test, too, but never twice in a row.
        urllib.request.urlopen(request).close()


def marble(*arguments, store, check=True, **environment):
    done = subprocess.run(
        [binary("marble"), *map(str, arguments)],
        check=False,
        capture_output=True,
        text=True,
        timeout=120,
        env={**os.environ, "AWS_ENDPOINT_URL": store, **KEYS, **environment},
    )
    assert done.returncode == 0 or not check, done.stderr
    return done.stdout if check else done.stderr


def test_a_cluster_is_backed_up_into_a_bucket_and_restored(make_cluster, store, tmp_path):
    cluster = make_cluster(size=1, cluster_id="old")
    node = cluster.nodes[0]
    create_table(node, "rows", SCHEMA, ["id"])
    write(node, "rows", pa.table([[-1], [b"first"]], schema=SCHEMA))
    key = tmp_path / "key"
    key.write_text("bWFyYmxlbWFyYmxlbWFyYmxlbWFyYmxlbWFyYmxlbWE=\n")
    place = [PLACE, "--key-file", key]
    backup = ["backup", *place, "--endpoint", node.endpoint]
    marble(*backup, store=store)
    # More than is sent in one request.
    write(node, "rows", pa.table([range(90), [os.urandom(100_000)] * 90], schema=SCHEMA))
    said = marble(*backup, "--keep", "1", store=store)
    assert "removed 2" in said
    assert len(marble("backup", *place, "--list", store=store).splitlines()) == 2
    assert "are intact" in marble("verify", *place, store=store)

    restored = make_cluster(start=False, size=1, cluster_id="restored")
    data = restored.nodes[0].data_directory
    marble("restore", *place, "--data-dir", data, "--cluster-id", "restored", store=store)
    restored.start()
    assert read(restored.nodes[0], "rows").equals(read(node, "rows"))

    put(f"{store}/backups/daily/LOCK", b"another one")
    assert "another marble backup holds the lock" in marble(*backup, store=store, check=False)


def test_an_archive_waits_for_its_store(make_cluster, store, tmp_path):
    node = make_cluster(size=1, cluster_id="archived").nodes[0]
    create_table(node, "rows", SCHEMA, ["id"])
    place = ["s3://backups/archived", "--endpoint", node.endpoint]
    marble("backup", *place, store=store)
    archive = Process(
        [binary("marble"), "archive", *place, "--every", "1"],
        tmp_path / "archive.log",
        {"AWS_ENDPOINT_URL": store, **KEYS},
    )
    try:
        archive.wait_for_line("archiving the log")
        outage.set()
        write(node, "rows", pa.table([[1], [b"one"]], schema=SCHEMA))
        # It tries for a while before it says so.
        archive.wait_for_line("retrying", 90)
    finally:
        outage.clear()
    archive.wait_for_line("resuming", 60)
    archive.signal(signal.SIGTERM)
    assert archive.wait(60) == 0, archive.output()
    assert archive.output().count("retrying") == 1
    listed = marble("backup", place[0], "--list", store=store)
    assert "can be restored: entries" in listed


def test_what_a_store_refuses_is_told_in_its_words(store, tmp_path):
    missing = marble("verify", "s3://none/daily", store=store, check=False)
    assert "NoSuchBucket" in missing
    assert "create the bucket" in missing
    silent = f"http://127.0.0.1:{free_ports(1)[0]}"
    assert "is unreachable" in marble("verify", PLACE, store=silent, check=False)
    nobody = {"AWS_ACCESS_KEY_ID": "", "HOME": str(tmp_path)}
    assert "set AWS_ACCESS_KEY_ID" in marble("verify", PLACE, store=store, check=False, **nobody)
