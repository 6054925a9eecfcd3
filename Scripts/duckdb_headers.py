"""Unpacks DuckDB's C++ headers from its source package on the Python package index.

    duckdb_headers.py VERSION FOLDER

`pip download` would compile the package to read its metadata.
"""

import hashlib
import io
import os
import re
import subprocess
import sys
import tarfile
import tempfile
import urllib.parse
import urllib.request
from pathlib import Path

#: Of the source package, by version.
SHA256 = {"2.0.1": "5b3f493140e35b75298ee0fc606d98e3065e8601e64fe81b09326de7a6fd68e0"}


def download(url: str) -> bytes:
    with urllib.request.urlopen(url, timeout=180) as response:
        return bytes(response.read())


def index_url() -> str:
    """The index that pip uses."""
    command = [sys.executable, "-m", "pip", "config", "get", "global.index-url"]
    configured = subprocess.run(command, capture_output=True, text=True, check=False).stdout.strip()
    return os.environ.get("PIP_INDEX_URL") or configured or "https://pypi.org/simple"


def source_package(version: str) -> bytes:
    if version not in SHA256:
        sys.exit(f"duckdb: add the checksum of the source package of DuckDB {version} to {__file__}")
    page = index_url().rstrip("/") + "/duckdb/"
    link = re.search(rf'href="([^"#]*duckdb-{re.escape(version)}\.tar\.gz)', download(page).decode())
    if not link:
        sys.exit(f"duckdb: the package index has no source package of DuckDB {version}")
    package = download(urllib.parse.urljoin(page, link[1]))
    if hashlib.sha256(package).hexdigest() != SHA256[version]:
        sys.exit(f"duckdb: the source package of DuckDB {version} has the wrong checksum")
    return package


def unpack(version: str, folder: Path) -> None:
    prefix = f"duckdb-{version}/external/duckdb/src/include/"
    folder.parent.mkdir(parents=True, exist_ok=True)
    with (
        tarfile.open(fileobj=io.BytesIO(source_package(version))) as archive,
        tempfile.TemporaryDirectory(dir=folder.parent) as scratch,
    ):
        unpacked = Path(scratch, "include")
        for member in archive:
            content = archive.extractfile(member) if member.name.startswith(prefix) else None
            if content:
                path = unpacked / member.name.removeprefix(prefix)
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_bytes(content.read())
        unpacked.rename(folder)


if __name__ == "__main__":
    unpack(sys.argv[1], Path(sys.argv[2]))
