"""`marble arrow`: pyarrow's streams and files, shown and converted."""

import gzip
import json
import math
import os
import pickle
import sqlite3
import subprocess
import zipfile

import pyarrow as pa
import pytest
from data import all_types
from pyarrow import csv, orc, parquet
from rig.processes import binary


def marble(*arguments, standard_input=None, text=True):
    return subprocess.run(
        [binary("marble"), "arrow", *map(str, arguments)],
        capture_output=True,
        input=standard_input,
        text=text,
        timeout=60,
    )


def done(*arguments, **options):
    result = marble(*arguments, **options)
    assert result.returncode == 0, result.stderr
    return result.stdout


def write(path, batches, kind="file", **options):
    make = pa.ipc.new_file if kind == "file" else pa.ipc.new_stream
    with pa.OSFile(str(path), "wb") as sink, make(sink, batches[0].schema, **options) as writer:
        for batch in batches:
            writer.write_batch(batch)
    return path


def slow(*values):
    return pytest.param(*values, marks=pytest.mark.slow)


def batches(count=3, rows=5):
    names = ["plain", "grüße", None, "a\nline", "x" * 100]
    return [
        pa.record_batch(
            {
                "id": pa.array(range(i * rows, (i + 1) * rows), pa.int64()),
                "name": pa.array([names[(i + j) % len(names)] for j in range(rows)]),
                "price": pa.array([j / 4 for j in range(rows)]),
            }
        )
        for i in range(count)
    ]


def test_cat_prints_a_table(tmp_path):
    out = done("cat", write(tmp_path / "a.arrow", batches())).splitlines()
    assert out[0].split() == ["id", "name", "price"]
    assert out[1].split() == ["int64", "string", "double"]
    assert len(out) == 3 + 15
    assert out[4].split() == ["1", "grüße", "0.25"]
    assert out[5].split() == ["2", "null", "0.5"]
    assert "\N{HORIZONTAL ELLIPSIS}" in out[7]


def test_cat_prints_json_that_says_everything(tmp_path):
    path = write(tmp_path / "a.arrows", batches(), kind="stream")
    rows = [json.loads(line) for line in done("cat", "--json", path).splitlines()]
    assert rows == pa.Table.from_batches(batches()).to_pylist()


def test_cat_takes_all_types(tmp_path):
    batch = all_types()
    path = write(tmp_path / "a.arrow", [batch])
    assert len(done("cat", path).splitlines()) == 3 + batch.num_rows
    rows = [json.loads(line) for line in done("cat", "--json", path).splitlines()]
    assert [row["id"] for row in rows] == batch["id"].to_pylist()
    assert [row["int64"] for row in rows] == batch["int64"].to_pylist()
    days = [None if day is None else day.isoformat() for day in batch["date32"].to_pylist()]
    assert [row["date32"] for row in rows] == days
    values = [None if v is None else f"{v:f}" for v in batch["decimal128"].to_pylist()]
    assert [row["decimal128"] for row in rows] == values


@pytest.mark.parametrize("limit", [0, slow(1), slow(5), 7, slow(100)])
def test_a_limit_counts_rows(tmp_path, limit):
    path = write(tmp_path / "a.arrow", batches())
    assert len(done("cat", "--json", "--limit", limit, path).splitlines()) == min(limit, 15)
    done("convert", path, tmp_path / "b.arrow", "--limit", limit)
    with pa.ipc.open_file(tmp_path / "b.arrow") as reader:
        assert reader.read_all().num_rows == min(limit, 15)


def test_schema_shows_columns_and_metadata(tmp_path):
    schema = pa.schema(
        [pa.field("id", pa.int64(), nullable=False, metadata={"unit": "1"}), ("at", pa.date32())],
        metadata={"origin": "größe"},
    )
    path = write(tmp_path / "a.arrow", [pa.RecordBatch.from_pylist([], schema=schema)])
    assert done("schema", path) == (
        "id: int64 not null\n    unit=1\nat: date32[day]\nmetadata:\n    origin=größe\n"
    )
    shown = json.loads(done("schema", "--json", path))
    assert shown["fields"][0] == {
        "name": "id",
        "type": "int64",
        "nullable": False,
        "metadata": [["unit", "1"]],
    }
    assert shown["metadata"] == [["origin", "größe"]]


@pytest.mark.parametrize(
    ("target", "compression"),
    [
        ("b.arrow", "none"), slow("b.arrow", "lz4"), ("b.arrow", "zstd"), slow("b.arrow", "zstd:19"),
        slow("b.arrows", "none"), ("b.arrows", "lz4"), slow("b.arrows", "zstd"), slow("b.arrows", "zstd:19"),
    ],
)  # fmt: skip
def test_convert_keeps_every_value(tmp_path, target, compression):
    batch = all_types()
    source = write(tmp_path / "a.arrow", [batch, batch.slice(1, 2)], metadata={"made": "here"})
    done("convert", source, tmp_path / target, "--compression", compression)
    opened = pa.ipc.open_file if target == "b.arrow" else pa.ipc.open_stream
    with opened(tmp_path / target) as reader:
        if target == "b.arrow":
            assert reader.metadata == {b"made": b"here"}
        table = reader.read_all()
    table.validate(full=True)
    assert table.equals(pa.Table.from_batches([batch, batch.slice(1, 2)]))


@pytest.mark.parametrize("kind", ["file", "stream"])
def test_standard_input_and_output_are_taken(tmp_path, kind):
    source = write(tmp_path / "a", batches(), kind=kind).read_bytes()
    written = done("convert", "-", "-", standard_input=source, text=False)
    assert pa.ipc.open_stream(written).read_all().equals(pa.Table.from_batches(batches()))
    written = done("convert", "-", "-", "--to", "file", standard_input=source, text=False)
    assert pa.ipc.open_file(written).read_all().equals(pa.Table.from_batches(batches()))


def test_a_file_can_be_converted_in_place(tmp_path):
    path = write(tmp_path / "a.arrow", batches())
    done("convert", path, path, "--compression", "zstd")
    with pa.ipc.open_file(path) as reader:
        assert reader.read_all().equals(pa.Table.from_batches(batches()))


def test_streams_that_were_joined_are_read_to_the_end(tmp_path):
    streams = [
        write(tmp_path / f"{i}.arrows", [batch], kind="stream").read_bytes()
        for i, batch in enumerate(batches())
    ]
    joined = tmp_path / "joined.arrows"
    joined.write_bytes(b"".join(streams))
    expected = pa.Table.from_batches(batches())
    for path, given in ((joined, None), ("-", joined.read_bytes())):
        out = done("cat", "--json", path, standard_input=given, text=False)
        assert [json.loads(line) for line in out.splitlines()] == expected.to_pylist()
    done("convert", joined, tmp_path / "one.arrow")
    assert pa.ipc.open_file(tmp_path / "one.arrow").read_all().equals(expected)
    other = write(tmp_path / "other", [pa.record_batch({"x": [1]})], kind="stream")
    joined.write_bytes(streams[0] + other.read_bytes())
    result = marble("cat", joined)
    assert result.returncode == 1 and "different columns: {x: int64}" in result.stderr
    files = [write(tmp_path / "a.arrow", batches()[:count]).read_bytes() for count in (1, 2)]
    for first, second in (files, files[::-1]):
        joined.write_bytes(first + second)
        result = marble("cat", joined)
        assert result.returncode == 1 and "several Arrow IPC files" in result.stderr


def test_an_output_that_is_no_file_stays_what_it_is(tmp_path):
    source = write(tmp_path / "a.arrow", batches())
    expected = pa.Table.from_batches(batches())
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)
    with subprocess.Popen(["cat", pipe], stdout=subprocess.PIPE) as reader:
        done("convert", source, pipe, "--to", "stream")
        assert pa.ipc.open_stream(reader.communicate(timeout=60)[0]).read_all().equals(expected)
    assert pipe.is_fifo()
    target, link = write(tmp_path / "old.arrow", batches(1)), tmp_path / "link.arrow"
    target.chmod(0o640)
    link.symlink_to(target.name)
    done("convert", source, link)
    assert link.is_symlink() and target.stat().st_mode & 0o777 == 0o640
    assert pa.ipc.open_file(target).read_all().equals(expected)
    written = done("convert", source, "/dev/stdout", "--to", "stream", text=False)
    assert pa.ipc.open_stream(written).read_all().equals(expected)
    result = marble("convert", source, tmp_path, "--to", "file")
    assert result.returncode == 1 and "directory" in result.stderr.lower()


@pytest.mark.parametrize("is_piped", [False, slow(True)])
def test_what_people_take_for_arrow_is_named(tmp_path, is_piped):
    table = pa.Table.from_batches(batches())
    parquet.write_table(table, tmp_path / "Parquet")
    (tmp_path / "Feather file of version 1").write_bytes(b"FEA1" + bytes(100) + b"FEA1")
    orc.write_table(table, tmp_path / "ORC")
    csv.write_csv(table, tmp_path / "CSV")
    (tmp_path / "JSON").write_text('{"id": 1}\n')
    whole = write(tmp_path / "a.arrow", batches()).read_bytes()
    (tmp_path / "gzip").write_bytes(gzip.compress(whole))
    with zipfile.ZipFile(tmp_path / "zip", "w") as archive:
        archive.writestr("a.arrow", whole)
    (tmp_path / "UTF-16").write_text("id;name\n", encoding="utf-16")
    (tmp_path / "a.arrow").unlink()
    sqlite3.connect(tmp_path / "SQLite").execute("CREATE TABLE t (id)").connection.close()
    # A checksum, which may look like text, then the magic and the version.
    (tmp_path / "DuckDB").write_bytes(b"5,ab,c;dDUCK" + (64).to_bytes(8, "little") + bytes(4076))
    for protocol in (4, 5):
        (tmp_path / f"pickle{protocol}").write_bytes(pickle.dumps(table, protocol))
    for path in tmp_path.iterdir():
        name = "text" if path.name == "UTF-16" else path.name.rstrip("45")
        given = path.read_bytes() if is_piped else None
        result = marble("cat", "-" if given else path, standard_input=given, text=False)
        assert result.returncode == 1, path
        assert f"{name}".encode() in result.stderr.partition(b": this is ")[2], result.stderr


def test_what_nobody_knows_is_not_called_text(tmp_path):
    path = tmp_path / "unknown"
    for content in (b"abcd\x01\x02" + bytes(100), b"\x89PNG\r\n\x1a\n" + bytes(100)):
        path.write_bytes(content)
        result = marble("cat", path)
        assert result.returncode == 1
        assert "unknown: this isn't Arrow" in result.stderr
        assert "CSV" not in result.stderr and "claims" not in result.stderr


def test_what_goes_wrong_names_the_file_and_leaves_nothing(tmp_path):
    whole = write(tmp_path / "a.arrow", batches()).read_bytes()
    stream = write(tmp_path / "a.arrows", batches(), kind="stream").read_bytes()
    (tmp_path / "empty").touch()
    (tmp_path / "text").write_text("hello, world\n")
    (tmp_path / "cut.arrow").write_bytes(whole[:-30])
    (tmp_path / "cut.arrows").write_bytes(stream[:-50])
    (tmp_path / "cut-schema").write_bytes(stream[:20])
    for name in ["missing", "empty", "text", "cut.arrow", "cut.arrows", "cut-schema", "."]:
        result = marble("convert", tmp_path / name, tmp_path / "out.arrow")
        assert result.returncode == 1, name
        assert result.stderr.startswith(f"marble: error: {tmp_path / name}"), result.stderr
        assert not list(tmp_path.glob("out*")), name


def test_an_output_that_says_nothing_asks_for_the_format(tmp_path):
    source = write(tmp_path / "a.arrow", batches())
    result = marble("convert", source, tmp_path / "b.bin")
    assert result.returncode == 64 and "--to" in result.stderr
    result = marble("convert", source, tmp_path / "no" / "b.arrow")
    assert result.returncode == 1 and str(tmp_path / "no" / "b.arrow") in result.stderr
    result = marble("convert", source, tmp_path / "b.arrow", "--compression", "gzip")
    assert result.returncode == 64 and "zstd:LEVEL" in marble("convert", "--help").stdout
    for level, status in ((99, 64), (23, 64), (22, 0), (-131073, 64), (-5, 0)):
        result = marble("convert", source, tmp_path / "b.arrow", f"--compression=zstd:{level}")
        assert result.returncode == status, result.stderr
        assert status == 0 or "level must be from -131072 to 22" in result.stderr


def test_an_output_says_by_its_kind_or_by_its_name_in_any_case_what_is_written(tmp_path):
    source = write(tmp_path / "a.arrow", batches())
    done("convert", source, "/dev/null")
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)
    with subprocess.Popen(["cat", pipe], stdout=subprocess.PIPE) as reader:
        done("convert", source, pipe)
        assert pa.ipc.open_stream(reader.communicate(timeout=60)[0]).read_all().num_rows == 15
    done("convert", source, tmp_path / "out.ARROW")
    assert pa.ipc.open_file(tmp_path / "out.ARROW").read_all().num_rows == 15
    done("convert", source, tmp_path / "out.Arrows")
    assert pa.ipc.open_stream(tmp_path / "out.Arrows").read_all().num_rows == 15
    assert marble("convert", source, tmp_path).returncode == 64


def test_numbers_that_json_lacks_are_null(tmp_path):
    values = [1.5, math.nan, math.inf, -math.inf]
    path = write(tmp_path / "a.arrow", [pa.record_batch({"x": values})])
    rows = [json.loads(line) for line in done("cat", "--json", path).splitlines()]
    assert rows == [{"x": 1.5}, {"x": None}, {"x": None}, {"x": None}]


@pytest.mark.parametrize(
    "arguments", [["cat"], slow(["cat", "--json"]), ["schema"], slow(["schema", "--json"]), ["convert"]]
)
def test_an_output_that_takes_nothing_is_an_error_and_one_that_closes_is_none(tmp_path, arguments):
    source = write(tmp_path / "a.arrow", batches(count=30, rows=300))
    command = [binary("marble"), "arrow", *arguments, source]
    command += ["-"] if arguments == ["convert"] else []
    with open("/dev/full", "wb") as full:
        result = subprocess.run(
            command, stdout=full, stderr=subprocess.PIPE, text=True, timeout=60, check=False
        )
    assert result.returncode == 1
    assert result.stderr == (
        "marble: error: standard output can't be written: No space left on device\n"
    )
    reading, writing = os.pipe()
    os.close(reading)
    result = subprocess.run(
        command, stdout=writing, stderr=subprocess.PIPE, text=True, timeout=60, check=False
    )
    os.close(writing)
    assert (result.returncode, result.stderr) == (0, "")
