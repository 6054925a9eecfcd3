"""A small S3 server in memory whose deviations from Amazon's behaviour a test chooses."""

import base64
import email.utils
import hashlib
import http.server
import threading
import time
import urllib.parse
from dataclasses import dataclass
from email.message import Message
from xml.sax.saxutils import escape


@dataclass
class Request:
    method: str
    key: str
    query: dict
    headers: Message
    body: bytes


def error(status, code):
    return status, f"<Error><Code>{code}</Code><Message>{code}</Message></Error>"


class ObjectStore(http.server.ThreadingHTTPServer):
    """One bucket with Object Lock, so every upload needs a checksum. Conditions on writes are ignored."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        #: By key: the content and the time of the write.
        self.objects = {}
        self.uploads = {}
        #: Called with each request; it may return (status, body) to replace the response.
        self.hook = lambda request: None
        self.page_size = 1000
        self.has_tokens = True
        self.has_ranges = True
        threading.Thread(target=self.serve_forever, daemon=True).start()

    @property
    def url(self):
        return f"http://127.0.0.1:{self.server_port}"

    def respond(self, request):
        """Returns (status, body) or (status, body, headers)."""
        if request.method == "PUT":
            digest = base64.b64encode(hashlib.md5(request.body).digest()).decode()
            if request.headers["content-md5"] != digest:
                return error(400, "InvalidRequest")
        if "uploads" in request.query or "uploadId" in request.query:
            return self.multipart(request)
        if not request.key:
            return 200, self.listing(request.query)
        if request.method == "PUT":
            self.objects[request.key] = (request.body, time.time())
            return 200, ""
        if request.method == "DELETE":
            self.objects.pop(request.key, None)
            return 204, ""
        return self.get(request)

    def get(self, request):
        data, written = self.objects.get(request.key, (None, None))
        if data is None:
            return error(404, "NoSuchKey")
        if not (self.has_ranges and request.headers["range"]):
            return 200, data, {"last-modified": email.utils.formatdate(written, usegmt=True)}
        first, last = map(int, request.headers["range"].removeprefix("bytes=").split("-"))
        if first >= len(data):
            return 416, ""
        part = data[first : last + 1]
        return 206, part, {"content-range": f"bytes {first}-{first + len(part) - 1}/{len(data)}"}

    def multipart(self, request):
        if not request.key:
            return 200, "<ListMultipartUploadsResult/>"
        if "uploads" in request.query:
            self.uploads[request.key] = {}
            return 200, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>"
        if request.key not in self.uploads:
            return error(404, "NoSuchUpload")
        if request.method == "PUT":
            self.uploads[request.key][int(request.query["partNumber"])] = request.body
            return 200, "", {"etag": '"tag"'}
        parts = self.uploads.pop(request.key)
        if request.method == "POST":
            self.objects[request.key] = (b"".join(parts[n] for n in sorted(parts)), time.time())
        return 200, "<CompleteMultipartUploadResult/>"

    def listing(self, query):
        prefix, entries = query["prefix"], {}
        for key, (data, _) in list(self.objects.items()):
            if not key.startswith(prefix):
                continue
            head, slash, _ = key[len(prefix) :].partition("/")
            if slash and "delimiter" in query:
                name = prefix + head + slash
                entries[name] = f"<CommonPrefixes><Prefix>{quoted(name)}</Prefix></CommonPrefixes>"
            else:
                entries[key] = f"<Contents><Key>{quoted(key)}</Key><Size>{len(data)}</Size></Contents>"
        after = query.get("continuation-token" if self.has_tokens else "marker", "")
        names = sorted(name for name in entries if name > after)
        page, is_truncated = names[: self.page_size], len(names) > self.page_size
        element = "NextContinuationToken" if self.has_tokens else "NextMarker"
        # Some stores send the element, empty, on the last page too.
        position = quoted(page[-1]) if is_truncated else ""
        return (
            '<?xml version="1.0"?><ListBucketResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/">'
            f"<IsTruncated>{str(is_truncated).lower()}</IsTruncated><{element}>{position}</{element}>"
            + "".join(entries[name] for name in page)
            + "</ListBucketResult>"
        )


def quoted(text):
    return escape(text, {"'": "&apos;", "é": "&#xE9;"})


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def serve(self):
        url = urllib.parse.urlsplit(self.path)
        request = Request(
            self.command,
            urllib.parse.unquote(url.path.split("/", 2)[2]),
            dict(urllib.parse.parse_qsl(url.query, keep_blank_values=True)),
            self.headers,
            self.rfile.read(int(self.headers["content-length"] or 0)),
        )
        status, body, *headers = self.server.hook(request) or self.server.respond(request)
        body = body.encode() if isinstance(body, str) else body
        self.send_response(status)
        for name, value in {"content-length": len(body), **dict(*headers)}.items():
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = serve
