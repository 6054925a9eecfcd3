"""A schema registry, and the schemas of Avro and Kafka Connect."""

import http.server
import io
import json
import threading
import urllib.parse

import fastavro
import pytest


class Lookup(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        entry = self.server.entries.get(urllib.parse.unquote(self.path.partition("?")[0]))
        status = self.server.failure or (200 if entry else 404)
        if self.headers["Authorization"] != self.server.authorization:
            status = 401
        self.send_response(status)
        self.end_headers()
        code = 40403 if status == 404 and self.path.startswith("/schemas/") else status
        self.wfile.write(json.dumps(entry if status == 200 else {"error_code": code}).encode())

    def log_message(self, *_):
        pass


class Registry(http.server.HTTPServer):
    def __init__(self):
        super().__init__(("127.0.0.1", 0), Lookup)
        self.entries, self.failure, self.authorization = {}, None, None
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.options = ["--format", "avro", "--schema-registry", self.url]

    def header(self, schema, **others):
        number = len(self.entries) + 1
        self.entries[f"/schemas/ids/{number}"] = {"schema": json.dumps(schema), **others}
        return number.to_bytes(5)

    def message(self, schema, value):
        return self.header(schema) + avro(schema, value)


@pytest.fixture(name="registry")
def new_registry():
    with Registry() as server:
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        yield server
        server.shutdown()


def avro(schema, value):
    fastavro.schemaless_writer(stream := io.BytesIO(), schema, value)
    return stream.getvalue()


def record(name="Row", /, **fields):
    return {"type": "record", "name": name, "fields": [{"name": key, "type": kind} for key, kind in fields.items()]}


def logical(base, name, /, **others):
    return {"type": base, "logicalType": name, **others}


def struct(**fields):
    return {"type": "struct", "fields": [{"field": name, **kind} for name, kind in fields.items()]}


def wrapped(schema, payload):
    return {"schema": schema, "payload": payload}
