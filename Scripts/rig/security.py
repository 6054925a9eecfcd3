"""Clusters with TLS and a token for each role."""

import functools
import os
import subprocess
import tempfile
from pathlib import Path

from .client import Access
from .cluster import Cluster
from .commands import marble


class Authority:
    """A certificate authority of OpenSSL in a directory."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        directory.mkdir(exist_ok=True)
        self.root = directory / "root.pem"
        self._request(
            "root", "authority", "-addext", "basicConstraints=critical,CA:TRUE",
            "-addext", "keyUsage=critical,keyCertSign",
        )  # fmt: skip

    def _request(self, file: str, name: str, *more: str | Path) -> tuple[Path, Path]:
        subprocess.run(
            [
                "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
                "ec_paramgen_curve:prime256v1", "-nodes", "-days", "2", "-subj", f"/CN={name}",
                "-out", self.directory / f"{file}.new.pem",
                "-keyout", self.directory / f"{file}.new.key", *more,
            ],
            check=True,
            capture_output=True,
        )  # fmt: skip
        for kind in ("pem", "key"):
            new = self.directory / f"{file}.new.{kind}"
            os.replace(new, self.directory / f"{file}.{kind}")
        return self.directory / f"{file}.pem", self.directory / f"{file}.key"

    def issue(self, file: str, name: str = "node", names: str = "DNS:localhost,IP:127.0.0.1") -> tuple[Path, Path]:
        """Makes the certificate and key `file`, in place of those that were there."""
        return self._request(
            file, name, "-CA", self.root, "-CAkey", self.directory / "root.key",
            "-addext", "basicConstraints=critical,CA:FALSE",
            "-addext", f"subjectAltName={names}",
        )  # fmt: skip


def add_token(path: Path, role: str, name: str) -> str:
    return marble("token", name, "--role", role, "--file", path).stdout.strip()


@functools.cache
def first_tokens() -> tuple[dict[str, str], bytes]:
    """A token for each role, and their access list. All clusters of a process begin with these."""
    with tempfile.TemporaryDirectory() as directory:
        path = Path(directory, "access-list")
        tokens = {role: add_token(path, role, role) for role in ("reader", "writer", "admin", "peer")}
        return tokens, path.read_bytes()


class SecureCluster(Cluster):
    scheme = "grpc+tls"

    def __init__(self, directory: Path, size: int = 3) -> None:
        super().__init__(directory, size)
        self.directory.mkdir(parents=True, exist_ok=True)
        self.authority = Authority(self.directory / "authority")
        self.certificate, self.key = self.authority.issue("node")
        self.list = self.directory / "access-list"
        tokens, listed = first_tokens()
        self.tokens = dict(tokens)
        self.list.touch(0o600)
        self.list.write_bytes(listed)
        peer = self.directory / "peer-token"
        peer.write_text(self.tokens["peer"] + "\n")
        self.access = self.access_of("admin")  # type: ignore[assignment]
        self.flags = [
            "--enable-ssl", "--tls-cert-path", self.certificate, "--tls-key-path", self.key,
            "--tls-root-certs-path", self.authority.root, "--auth-tokens-path", self.list,
            "--auth-peer-token-path", peer,
        ]  # fmt: skip

    def token(self, role: str, name: str | None = None) -> str:
        return add_token(self.list, role, name or role)

    def access_of(self, role: str) -> Access:
        return Access(self.authority.root.read_bytes(), self.tokens.get(role, role))
