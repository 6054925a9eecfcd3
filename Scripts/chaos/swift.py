"""A client whose calls are made by the Swift library, in a process of its own."""

import json
import re
import subprocess
import time
from typing import Any

from rig.processes import binary

from .clients import PAUSE, TABLES, Client, seen, table_of
from .history import WRITE, Operation


class SwiftClient(Client):
    """The library chooses nodes and repeats calls by itself, and is taken at its word:
    a write whose error isn't `outcomeUnknown` must never be read."""

    def run(self) -> None:
        with subprocess.Popen(
            [binary("marble-bench"), "registers"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        ) as self._process:
            super().run()

    def _read(self, table: str, key: int | None) -> None:
        key = self.random.choice(TABLES[table]) if key is None else key
        start = time.monotonic_ns()
        answer = self._ask("read", key, None)
        if "code" not in answer:
            rows = {row["key"]: row["value"] for row in answer["rows"]}
            self.history += seen(rows, [key], start, f"Swift client {self.number}")

    def _write(self, key: int, value: int | None) -> None:
        start = time.monotonic_ns()
        code = self._ask("delete" if value is None else "write", key, value).get("code")
        end = None if code == "outcomeUnknown" else time.monotonic_ns()
        failed = code not in (None, "outcomeUnknown")
        seen_by = f"Swift client {self.number}"
        self.history.append(Operation(key, WRITE, value, start, end, failed, seen_by))

    def _ask(self, operation: str, key: int, value: int | None) -> dict[str, Any]:
        request = {
            "endpoints": [node.client_endpoint for node in self.cluster.nodes],
            "table": table_of(key),
            "operation": operation,
            "row": {"key": key, "value": value},
        }
        assert self._process.stdin and self._process.stdout
        print(json.dumps(request), file=self._process.stdin, flush=True)
        answer: dict[str, Any] = json.loads(self._process.stdout.readline())
        if "code" in answer:
            text = f"Swift, {answer['code']}: {answer['message']}"
            self.errors[re.sub(r"\d+", "N", text)] += 1
            if answer["code"] not in ("unavailable", "outcomeUnknown") and "disk" not in text:
                self.surprises.append(text)
            self.stopping.wait(PAUSE / 4)
        return answer
