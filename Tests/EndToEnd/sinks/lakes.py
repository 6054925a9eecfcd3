"""Iceberg catalogs: SQLite with local files, and SeaweedFS's REST catalog with its S3."""

import json
import os
import subprocess
from pathlib import Path

from pyiceberg.catalog import load_catalog
from pyiceberg.exceptions import NoSuchTableError
from rig.processes import ROOT, Process, free_ports, wait_until
from rig.sink import Sink

SECRET = "very-secret-phrase"
# The AWS SDKs of this process and its children must stay on loopback.
os.environ["AWS_EC2_METADATA_DISABLED"] = "true"


class Lake:
    """A table's sink has the table's name, and its target is in the namespace `iot`."""

    def __init__(self, directory: Path, properties: dict[str, str] | None = None) -> None:
        directory.mkdir(exist_ok=True)
        self.directory = directory
        # A test reads while its sink commits, which can hold the lock beyond SQLite's default of 5 seconds.
        uri = f"sqlite:///{directory}/catalog.db?timeout=60"
        self.properties = properties or {"uri": uri, "warehouse": f"file://{directory}"}
        self.environment = {"PYICEBERG_HOME": str(directory)}
        settings = "".join(f"    {name}: {json.dumps(value)}\n" for name, value in self.properties.items())
        (directory / ".pyiceberg.yaml").write_text(f"catalog:\n  test_lake:\n{settings}")
        # The first connection creates the catalog's tables, which fails if two processes do it at once.
        self._local_catalog = None if properties else self.catalog()
        self._scanned_version, self._scanned_rows = None, None

    def catalog(self):
        return load_catalog("test_lake", **self.properties)

    def load(self, table):
        return (self._local_catalog or self.catalog()).load_table(f"iot.{table}")

    def rows(self, table):
        """Tests poll this, so it scans the table only after a change."""
        try:
            target = self.load(table)
        except NoSuchTableError:
            return []
        if target.metadata != self._scanned_version:
            self._scanned_version, self._scanned_rows = target.metadata, target.scan().to_arrow()
        return self._scanned_rows.to_pylist()

    def sink(self, cluster, table, *options):
        arguments = ["--catalog", "test_lake", "--table", table, "--target", f"iot.{table}", "--commit-interval", 0.1]
        return Sink(cluster, table, "iceberg", *arguments, *options, environment=self.environment)


class SeaweedLake(Lake):
    """A server on loopback, which exists inside a `with` block. `Scripts/setup.sh seaweedfs` installs it."""

    program = ROOT / ".build/seaweedfs/bin/weed"

    def __init__(self, directory: Path) -> None:
        names = [f"{each}.port{kind}" for each in ("master", "volume", "filer", "s3") for kind in ("", ".grpc")]
        self.ports = dict(zip([*names, "s3.port.iceberg"], free_ports(9), strict=True))
        properties = {
            "uri": f"http://127.0.0.1:{self.ports['s3.port.iceberg']}",
            "warehouse": "s3://lake",
            "prefix": "lake",
            "rest.sigv4-enabled": "true",
            "rest.sigv4.max-retries": "0",
            "rest.signing-name": "s3",
            "rest.signing-region": "us-east-1",
            "s3.endpoint": f"http://127.0.0.1:{self.ports['s3.port']}",
            # With these, no SDK looks for credentials or a region elsewhere.
            "client.access-key-id": "tester",
            "client.secret-access-key": SECRET,
            "client.region": "us-east-1",
        }
        super().__init__(directory, properties)

    def __enter__(self):
        identity = {"name": "admin", "credentials": [{"accessKey": "tester", "secretKey": SECRET}], "actions": ["Admin"]}
        (self.directory / "s3.json").write_text(json.dumps({"identities": [identity]}))
        self.start()
        try:
            master = f"-master=127.0.0.1:{self.ports['master.port']}.{self.ports['master.port.grpc']}"
            create = b"s3tables.bucket -create -name lake -account admin\n"
            subprocess.run([self.program, "shell", master], input=create, check=True, timeout=120)
        except BaseException:
            self.process.kill()
            raise
        return self

    def __exit__(self, *_):
        self.process.kill()

    def start(self):
        command = [
            self.program, "-logtostderr", "server", f"-dir={self.directory}", "-ip=127.0.0.1", "-ip.bind=127.0.0.1",
            "-master.telemetry=false", "-master.peers=none", "-master.volumeSizeLimitMB=64", "-volume.max=100",
            "-s3", "-s3.config=s3.json", "-s3.localSocket=s3.sock", "-filer.localSocket=filer.sock",
            *(f"-{name}={port}" for name, port in self.ports.items()),
        ]  # fmt: skip
        self.process = Process(command, self.directory / "weed.log", self.environment, self.directory)
        try:
            wait_until(self._is_ready, 120, "SeaweedFS serves its catalog")
        except BaseException:
            self.process.kill()
            raise

    def _is_ready(self):
        assert self.process.alive, self.process.output()
        try:
            return self.catalog()
        except OSError:
            return None
