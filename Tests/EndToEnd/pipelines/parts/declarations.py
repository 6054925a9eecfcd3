"""Sources and sinks that the cluster runs, with the interface of the commands that they replace."""

import contextlib
import os
import re
import signal
from pathlib import Path

import psycopg
from rig import placement
from rig.process_tree import process_tree
from rig.processes import wait_until

from ..record import require


def _options(flags):
    """The options of SQL for the flags of a command."""
    options = {}
    for flag, following in zip(flags, [*flags[1:], "--"], strict=True):
        if flag.startswith("--"):
            options[flag[2:].replace("-", "_")] = "true" if following.startswith("--") else following
    return options


class Declaration:
    """One run of a declared connector. It begins with CREATE or RESUME, and ends with PAUSE or a failure."""

    def __init__(self, pipeline, role, name, system, address, *flags):
        self._pipeline, self._role, self._name = pipeline, role, name
        self._subject = f"{role} {name}"
        self._log_starts = {each: each.stat().st_size for each in pipeline.deployment.logs()}
        self._refusal = ""
        options = {"url" if system == "postgres" else "brokers": address, **_options(flags)}
        table, recopies = options.pop("table", None), options.pop("recopy", None)
        options.pop("once", None)
        try:
            if self._listing():
                self._resume(options, recopies)
            else:
                self._create(system, table, options | ({"recopy": recopies} if recopies else {}))
        except psycopg.Error as error:
            self._refusal = str(error)
        pipeline.declared_options[self._subject] = options

    @property
    def process(self):
        """Provides `alive` and `wait`."""
        return self

    @property
    def alive(self):
        return not self._refusal and self._listing()["state"] != "failed"

    def wait(self, seconds):
        """Imitates `--once`: pauses the sink when it has delivered everything, and returns the command's exit code."""

        def is_delivered():
            if not re.search("message=(following|copied)", self.output()):
                return False
            (report,) = (each for each in self._pipeline.deployment.act("sinks")["sinks"] if each["sink"] == self._name)
            return report["position"] and report["retained_bytes"] == 0

        wait_until(lambda: not self.alive or is_delivered(), seconds, f"{self._subject} has delivered all changes")
        if not self.alive:
            return 1
        self._alter("pause")
        return 0

    def output(self):
        """What the nodes have logged about this run, and its error, with the remedies as flags."""
        lines = []
        for log in self._pipeline.deployment.logs():
            text = log.read_bytes()[self._log_starts.get(log, 0) :].decode(errors="replace")
            lines += [each for each in text.splitlines() if f" {self._role}={self._name} " in each + " "]
        if sum("a connector has started" in each for each in lines) > 1:
            lines.append("retrying in another process")
        text = "\n".join([*lines, self._refusal, self._listing().get("error") or ""])
        require("--" not in text.replace("-- ", ""), f"{self._subject} advises a flag: {text}")
        recopy = f"ALTER {self._role.upper()} {self._name} RECOPY"
        return text.replace(recopy, f"{recopy} (--recopy)").replace("append_rewrites", "--append-rewrites")

    def kill(self):
        """The model decides when a killed connector returns, so it is also paused."""
        for node in placement.running(self._pipeline.deployment.cluster):
            for pid in process_tree(node.process.pid):
                with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                    if Path(f"/proc/{pid}/cmdline").read_text().split("\0")[1:5] == ["connector", self._role, "--", self._name]:
                        os.kill(pid, signal.SIGKILL)
        if self._listing():
            self._alter("pause")

    def _create(self, system, table, options):
        other = f"{system} ({_listed(options)})"
        flow = f"from {table} into {other}" if self._role == "sink" else f"from {other}" + f" into {table}" * bool(table)
        self._pipeline.sql.run(f"create {self._role} if not exists {self._name} {flow}")

    def _resume(self, options, recopies):
        former = self._pipeline.declared_options[self._subject]
        if recopies or options != former:
            self._alter("pause")
        if options != former:
            self._alter(f"set ({_listed(dict.fromkeys(former, 'false') | options)})")
        if recopies:
            self._alter("recopy")
        self._alter("resume")

    def _alter(self, action):
        self._pipeline.sql.run(f"alter {self._subject} {action}")

    def _listing(self):
        """Empty if the connector doesn't exist."""
        rows = self._pipeline.sql.query(f"select state, error from marble.connectors where role = '{self._role}' and name = '{self._name}'")
        return rows[0] if rows else {}


def _listed(options):
    return ", ".join(f"{name} = '{value}'" for name, value in options.items())
