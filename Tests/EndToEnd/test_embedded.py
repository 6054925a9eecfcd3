"""A database that a program opens itself: Examples/Notes, killed, read by pyarrow, and its directory under `marble serve`."""

import signal
import subprocess

import pyarrow as pa
import pytest
from pyarrow import flight
from rig.processes import Process, binary, free_ports

READY = "write a line, and it is kept; an empty one ends this"


class Notes:
    """The program, with its directory open."""

    def __init__(self, directory, *endpoint):
        self.process = subprocess.Popen(
            [binary("notes"), directory, *endpoint],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
        )  # fmt: skip
        self.kept = []
        for line in self.process.stdout:
            if line.rstrip("\n") == READY:
                return
            self.kept.append(line.rstrip("\n").partition(": ")[2])
        raise AssertionError(f"notes has ended, with {self.process.wait()}")

    def write(self, text):
        self.process.stdin.write(text + "\n")
        self.process.stdin.flush()
        assert self.process.stdout.readline().startswith("kept ")

    def end(self):
        self.process.communicate("\n", timeout=60)
        assert self.process.returncode == 0


@pytest.fixture
def notes(tmp_path):
    started = []

    def start(*endpoint):
        started.append(Notes(tmp_path / "data", *endpoint))
        return started[-1]

    yield start
    for each in started:
        each.process.kill()
        each.process.communicate()


def read(port):
    with flight.connect(f"grpc://localhost:{port}") as client:
        return client.do_get(flight.Ticket('{"table": "notes"}')).read_all()


def test_a_killed_program_keeps_what_was_acknowledged(notes):
    written = []
    for _ in range(2):
        program = notes()
        assert program.kept == written
        for _ in range(5):
            written.append(f"line {len(written)}")
            program.write(written[-1])
        program.process.send_signal(signal.SIGKILL)
        program.process.wait()
    assert notes().kept == written


def test_pyarrow_reads_and_writes_in_a_program_that_has_a_port(notes):
    port = free_ports(1)[0]
    program = notes(f"localhost:{port}")
    program.write("from Swift")
    rows = read(port)
    assert rows.to_pylist() == [{"number": 1, "text": "from Swift"}]
    with flight.connect(f"grpc://localhost:{port}") as client:
        writer, _ = client.do_put(flight.FlightDescriptor.for_path("notes"), rows.schema)
        changed = {"number": [1], "text": ["from Python"]}
        writer.write_table(pa.table(changed, schema=rows.schema))
        writer.close()
    program.end()
    assert notes().kept == ["from Python"]


def test_marble_serve_opens_a_programs_directory_and_the_other_way_round(notes, tmp_path):
    program = notes()
    program.write("one")
    program.end()
    port = free_ports(1)[0]
    own = f"localhost:{port}"
    node = Process(
        [binary("marble"), "serve", "--endpoint", own, "--nodes", own, "--cluster-id", "marble",
         "--data-dir", tmp_path / "data"],
        tmp_path / "node.log",
    )  # fmt: skip
    try:
        node.wait_for_line("ready endpoint", 60)
        assert read(port).to_pylist() == [{"number": 1, "text": "one"}]
    finally:
        node.terminate()
    assert notes().kept == ["one"]
