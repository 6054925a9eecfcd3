"""Files for `marble import` and `marble export`."""

import subprocess

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from rig.client import act, read, read_system
from rig.processes import binary


def slow(*values):
    """A case that only varies a quick one."""
    return pytest.param(*values, marks=pytest.mark.slow)


class Files:
    """A folder, and the commands for one table."""

    def __init__(self, node, table, folder):
        self.node, self.table, self.folder = node, table, folder

    def add(self, name, content):
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        if isinstance(content, pa.Table):
            pq.write_table(content, path)
        else:
            path.write_bytes(content.encode() if isinstance(content, str) else content)
        return name

    def run(self, *arguments, stdin=b""):
        command = [binary("marble"), *arguments, "--endpoint", self.node.endpoint]
        done = subprocess.run(command, cwd=self.folder, input=stdin, capture_output=True, timeout=120, check=False)
        return done.returncode, done.stderr.decode()

    def load(self, *arguments, **options):
        """Imports, and returns the report."""
        code, report = self.run("import", self.table, *arguments, **options)
        assert code == 0, report
        return report

    def refuse(self, *arguments):
        """Returns the error of an import that must write nothing."""
        code, report = self.run("import", self.table, *arguments)
        assert code == 1, report
        counts = {row["table"]: row["rows"] for row in read_system(self.node, "tables").to_pylist()}
        assert counts.get(self.table, 0) == 0
        return report

    def sql(self, statement):
        act(self.node, "sql", {"sql": statement.replace("TABLE", self.table)})

    def rows(self):
        return read(self.node, self.table)

    def column(self, name):
        return self.rows()[name].to_pylist()
