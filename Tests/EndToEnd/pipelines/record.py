"""What happened in a run: its events, the situations that it reached, and the faults that it found."""

import os
import time

from rig.processes import wait_until

#: How long the pipeline may take to reach a state. Only a run that fails waits this long.
PATIENCE_SECONDS = int(os.environ.get("PATIENCE", "180"))


class Fault(AssertionError):
    """A fault of MarbleDB after which the run cannot continue."""


def require(condition, message):
    if not condition:
        raise Fault(message)


def lasting(problem):
    """Waits until `problem` returns nothing. If that does not happen, returns its last result."""
    try:
        wait_until(lambda: not problem(), PATIENCE_SECONDS, "no problem remains")
    except TimeoutError:
        return problem()
    return None


def eventually(problem, subject):
    remaining = lasting(problem)
    require(not remaining, f"after {PATIENCE_SECONDS} s, {subject} {remaining}")


class Record:
    def __init__(self):
        self.lines = []
        self.situations = set()
        self.faults = []
        self._started = time.monotonic()

    def log(self, text):
        self.lines.append(f"{time.monotonic() - self._started:6.1f}  {text}")

    def reach(self, situation):
        self.situations.add(situation)
        self.log(f"[{situation}]")

    def expect(self, condition, message):
        """Records a fault that does not prevent the run from finding others."""
        if not condition:
            self.faults.append(message)
            self.log(f"FAULT: {message}")
