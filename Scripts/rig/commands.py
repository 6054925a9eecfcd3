"""The `marble` program, as a person runs it."""

import socket
import subprocess
from typing import Any

from .cluster import Node
from .processes import binary, free_ports


def command_line(*arguments: object) -> list[str]:
    return [binary("marble"), *map(str, arguments)]


def try_marble(*arguments: object, **options: Any) -> subprocess.CompletedProcess[str]:
    """Runs a command, whatever its exit code. The options go to `subprocess.run`."""
    return subprocess.run(command_line(*arguments), check=False, capture_output=True, text=True, timeout=150, **options)


def marble(*arguments: object, code: int = 0, **options: Any) -> subprocess.CompletedProcess[str]:
    """Runs a command that must exit with `code`."""
    done = try_marble(*arguments, **options)
    assert done.returncode == code, done.stdout + done.stderr
    return done


def at(node: Node) -> list[str]:
    return ["--endpoint", node.endpoint]


def consecutive_ports(count: int) -> int:
    """The first of some ports in a row that are free."""

    def free(port: int) -> bool:
        try:
            socket.create_server(("127.0.0.1", port)).close()
        except OSError:
            return False
        return True

    first = free_ports(1)[0]
    while not all(free(first + i) for i in range(count)):
        first += count
    return int(first)
