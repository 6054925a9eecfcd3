"""`marble sql` as a person uses it, in a terminal."""

import fcntl
import os
import pty
import re
import select
import signal
import struct
import termios
import time

import pytest
from rig.commands import at, marble
from rig.processes import binary

pytestmark = pytest.mark.cluster(size=1)


class Terminal:
    """A terminal of 80 columns with a program in it."""

    def __init__(self, home, *arguments):
        self.process, self.file = pty.fork()
        if self.process == 0:
            environment = {**os.environ, "HOME": str(home), "TERM": "xterm"}
            os.execve(binary("marble"), [binary("marble"), *arguments], environment)
        fcntl.ioctl(self.file, termios.TIOCSWINSZ, struct.pack("HHHH", 24, 80, 0, 0))
        self.text = ""

    def expect(self, pattern, seconds=20):
        """Reads until something fits, and returns it with what came before."""
        end = time.monotonic() + seconds
        while not (found := re.search(pattern, self.text, re.DOTALL)):
            ready, _, _ = select.select([self.file], [], [], max(end - time.monotonic(), 0))
            assert ready, f"no {pattern!r} in {self.text!r}"
            self.text += os.read(self.file, 65536).decode(errors="replace")
        text, self.text = self.text[: found.end()], self.text[found.end() :]
        return text

    def type(self, text):
        os.write(self.file, text.encode())

    def close(self):
        os.kill(self.process, signal.SIGKILL)
        os.waitpid(self.process, 0)
        os.close(self.file)


@pytest.fixture
def terminal(cluster, tmp_path):
    opened = []

    def start():
        opened.append(Terminal(tmp_path, "sql", "--endpoint", cluster.nodes[0].endpoint))
        opened[-1].expect("sql> ")
        return opened[-1]

    yield start
    for each in opened:
        each.close()


def test_a_person_types_statements(terminal, table):
    shell = terminal()
    shell.type(f"create table {table}\n(id int primary key, word text);\n")
    shell.expect(r"ms\).*sql> ")
    shell.type("begin;\n")
    shell.expect(r"sql\*> ")
    shell.type(f"insert into {table} values (1, repeat('long ', 100));\n")
    shell.expect(r"sql\*> ")
    shell.type("commit;\n")
    shell.expect(r"sql> ")
    shell.type(f"select * from {table};\n")
    lines = shell.expect(r"ms\)").splitlines()
    assert any("long long" in line and "…" in line for line in lines)
    assert all(len(line) <= 80 for line in lines)
    shell.type("select nothing;\n")
    shell.expect("error: .*nothing.*sql> ")


def test_a_statement_without_a_count_prints_its_name_except_for_programs(cluster):
    def printed(statement, *options):
        return marble("sql", *at(cluster.nodes[0]), *options, statement).stdout

    assert printed("create table named as select 1 as n").split()[-1] == "1"
    assert printed("create materialized view named_view as from named") == "CREATE MATERIALIZED VIEW\n"
    for counted in ("delete from named where n = 2", "select 0::bigint as rows"):
        assert printed(counted).split() == ["rows", "int64", "-----", "0"]
    assert printed("drop materialized view named_view", "--format", "csv") == "rows\n0\n"
    assert printed("drop table named") == "DROP TABLE\n"


def test_ctrl_c_ends_a_statement_and_not_the_shell(terminal):
    shell = terminal()
    endless = "select count(sleep_ms(20)) from range(1000000000);\n"
    for _ in range(2):
        shell.type(endless)
        shell.expect("1 s")
        shell.type("\x03")
        shell.expect("cancelled.*sql> ")
    shell.type("select 6 * 7;\n")
    shell.expect("42.*sql> ")


def test_ctrl_c_forgets_what_was_typed(terminal, table):
    shell = terminal()
    shell.type(f"create table {table} as select 1 as a;\n")
    shell.expect("ms.*sql> ")
    shell.type(f"delete from {table}\n")
    shell.expect(r"\.\.\.> ")
    shell.type("\x03")
    shell.expect("sql> ")
    shell.type(f"select 'Größe €', count(*) from {table};\n")
    shell.expect("Größe € +1.*sql> ")


def test_statements_come_again_and_names_are_completed(terminal, table):
    """With libedit, which is there wherever the tests run."""
    first = terminal()
    first.type(f"create table {table}_word_of_its_own (id int primary key);\n")
    first.expect(r"ms\).*sql> ")
    first.type(f"select 11 as x from {table}_word\t;\n")
    first.expect(r"x.*int32.*sql> ")
    first.type("\\q\n")
    second = terminal()
    second.type("\x1b[A\x1b[A\n")
    second.expect(r"x.*int32.*sql> ")
