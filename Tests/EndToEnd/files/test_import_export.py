"""`marble import` and `marble export`: the table holds exactly what the file says, or nothing is written."""

import datetime as dt
import gzip
import json
import os
import random
from decimal import Decimal

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from data import KEYLESS, TYPES, column_with_nulls, keyless_column
from import_files import Files, slow
from pyarrow import flight
from rig.client import act, connected, create_table, read_system, write
from rig.cluster import Cluster
from rig.commands import at, marble
from rig.sql import sql

UTC = dt.UTC


def gzipped(content):
    """Without the time, which would give a test another name in each worker."""
    return gzip.compress(content, mtime=0)


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("cluster"), size=1) as cluster:
        yield cluster.nodes[0]


@pytest.fixture
def files(node, table, tmp_path):
    return Files(node, table, tmp_path)


# Identity


@pytest.mark.parametrize("statement", ["truncate TABLE", "drop table TABLE"])
def test_files_are_imported_again_into_a_new_generation(files, statement):
    names = [files.add("a.csv", "id\n1\n"), files.add("b.csv", "id\n2\n")]
    files.load(*names)
    files.sql(statement)
    for name in names:
        files.load(name)
    assert files.column("id") == [1, 2]


def test_a_file_is_identified_by_its_content(files):
    files.load(files.add("a.csv", "id\n1\n"))
    assert "already" in files.load(files.add("copy.csv.gz", gzipped(b"id\n1\n")))
    files.load(files.add("a.csv", "id\n2\n"))
    files.load(files.add("b.csv", "id\n3\n"), files.add("c.csv", "id\n3\n"))
    assert files.column("id") == [1, 2, 3, 3]


def test_tables_with_similar_long_names_both_get_a_file(files):
    name, prefix = files.add("a.csv", "id\n2\n"), files.table + "x" * 60
    for end in "ab":
        files.table = prefix + end
        write(files.node, files.table, pa.table({"id": [1]}))
        files.load(name)
        assert files.column("id") == [1, 2]


@pytest.mark.parametrize("path", ["-", "/dev/stdin"])
def test_standard_input_is_imported(files, path):
    files.load(path, stdin=b"id\n1\n")
    files.load(path, stdin=b'{"id": 2}\n')
    assert files.column("id") == [1, 2]


def test_an_interrupted_import_resumes_after_its_last_row(files):
    name = files.add("a.csv", "id\n1\n2\n3\n")
    files.load(name)
    (index,) = (r["created_index"] for r in read_system(files.node, "tables").to_pylist() if r["table"] == files.table)
    # The second import of this content, which has written two rows. Stored sessions depend on this name.
    session = f"import {index} 437f8079b53607 0"
    options = {
        "session": session,
        "sequence": act(files.node, "session", {"session": session})["last_sequence"] + 2**44 - 1,
    }
    with connected(files.node) as client:
        batch = pa.record_batch({"id": [1, 2]})
        writer, _ = client.do_put(flight.FlightDescriptor.for_path(files.table), batch.schema)
        writer.write_with_metadata(batch, json.dumps(options).encode())
        writer.close()
    assert "of which 2 were in the table" in files.load(name)
    assert files.column("id") == [1, 2, 3, 1, 2, 3]


def test_a_file_is_not_written_twice_after_the_columns_changed(files):
    first = files.add("a.csv", "id\n1\n")
    files.load(first)
    for column, number in [("x", 2), ("y", 3)]:
        files.sql(f"alter table TABLE add column {column} int")
        files.sql(f"alter table TABLE alter column {column} type bigint")
        files.load(files.add("b.csv", f"id\n{number}\n"))
    new = files.add("c.csv", "id\n4\n")
    code, report = files.run("import", files.table, new, first)
    assert (code, "--resume" in report, files.column("id")) == (1, True, [1, 2, 3])
    files.load(new, first, "--resume")
    assert "already" in files.load(first)
    assert files.column("id") == [1, 2, 3, 4]


def test_a_file_is_written_again_into_a_truncated_table_with_other_rows(files):
    name = files.add("a.csv", "id\n1\n")
    files.load(name)
    files.sql("truncate TABLE")
    files.sql("insert into TABLE values (9)")
    assert "written again" in files.load(name)
    assert files.column("id") == [9, 1]


@pytest.mark.parametrize(
    "options", [["--date-format", "%m/%d/%Y"], ["--date-format", "%d/%m/%Y", "--csv", "skip=2, header=false"]]
)
def test_an_import_is_not_continued_with_other_options(files, options):
    name = files.add("a.csv", "day\n01/02/2024\n03/04/2024\n")
    files.load(name, "--date-format", "%d/%m/%Y")
    code, report = files.run("import", files.table, name, *options)
    assert (code, "with other options" in report) == (1, True)
    assert files.column("day") == [dt.date(2024, 2, 1), dt.date(2024, 4, 3)]


def import_as_version_0_2_0(files, name, rows):
    """Writes the first batch of a file under the session that version 0.2.0 used."""
    os.utime(files.folder / name, (1, 1))
    found = (files.folder / name).stat()
    session = f"import {files.table} {found.st_dev} {found.st_ino} {found.st_size} 1.0"
    with connected(files.node) as client:
        batch = pa.record_batch({"id": rows})
        writer, _ = client.do_put(flight.FlightDescriptor.for_path(files.table), batch.schema)
        writer.write_with_metadata(batch, json.dumps({"session": session, "sequence": 1}).encode())
        writer.close()


def test_the_last_batch_that_version_0_2_0_did_not_write_is_noticed(files):
    files.table = "partial"
    name = files.add("a.csv", "id\n" + "1\n" * 52_000)
    import_as_version_0_2_0(files, name, [1] * 51_200)
    code, report = files.run("import", files.table, name)
    assert (code, "only part of a.csv" in report) == (1, True)


def test_an_import_by_version_0_2_0_counts_after_an_older_one_by_this_version(files):
    files.table = "mixed"
    name = files.add("a.csv", "id\n1\n")
    files.load(name)
    files.sql("truncate TABLE")
    import_as_version_0_2_0(files, name, [1])
    assert "already" in files.load(name)
    assert files.column("id") == [1]


# Paths


def test_a_path_is_neither_a_pattern_nor_a_partition(files):
    files.add("city=all/a1.parquet", pa.table({"city": ["wrong"]}))
    files.load(files.add("city=all/a[1].parquet", pa.table({"city": ["Oslo"]})))
    files.load(files.add("city=all/*.csv", "city\nRome\n"))
    assert files.rows().to_pydict() == {"city": ["Oslo", "Rome"]}


def test_a_partitioned_folder_is_imported_as_it_grows(files):
    files.add("sales/_SUCCESS", "")
    files.add("sales/part-0.csv", "")
    files.add("sales/year=2024/land=N%2FS/a.parquet", pa.table({"id": [1]}))
    files.load("sales")
    files.add("sales/year=2025/land=__HIVE_DEFAULT_PARTITION__/a.parquet", pa.table({"id": [1]}))
    files.load("sales")
    assert files.rows().to_pydict() == {"id": [1, 1], "year": [2024, 2025], "land": ["N/S", None]}


# Structure

CLEAN = "id,name,price\n1,café – €,1.5\n2,,1234.25\n"
ROWS = {"id": [1, 2], "name": ["café – €", None], "price": [1.5, 1234.25]}
# A form of the file, and a part of its report.
FORMS = [
    (CLEAN, 'UTF-8, delimiter ",", header in line 1'),
    (CLEAN.encode("utf-8-sig"), "UTF-8"),
    (CLEAN.encode("cp1252"), "read as Windows-1252"),
    (CLEAN.encode("utf-16"), "UTF-16LE"),
    (CLEAN.encode("utf-16-be"), "UTF-16BE"),
    (gzipped(CLEAN[:20].encode()) + gzipped(CLEAN[20:].encode()), "CSV"),
    (pa.compress(CLEAN.encode(), "zstd", asbytes=True), "CSV"),
    (CLEAN.replace("\n", "\r\n", 1).replace("5\n", "5\r", 1) + "\n  ", "CSV"),
    ("Sales,,\n,,\n" + CLEAN, "the first 2 lines are skipped"),
    (CLEAN.replace(",", ", "), "and a space"),
    (CLEAN.replace("\n", ",\n"), "skipped 1 column"),
    (CLEAN.replace("price", "price,"), "CSV"),
    ("Item,Details,\n" + CLEAN, "skipped as a title"),
    (CLEAN.encode("utf-8-sig"), "header in line 1"),
    ('"id","name","price"\n"1","café – €","1.5"\n"2","","1234.25"', "CSV"),
]
# The files of one command share the notation of a column.
NOTATIONS = [
    (CLEAN.replace(",", ";").replace(".", ",").replace("1234", "1.234"), "1.234,5"),
    (CLEAN.replace("1234.25", '"1,234.25"'), "thousands separators"),
]


@pytest.mark.parametrize(("content", "reported"), [*(slow(*form) for form in FORMS), *NOTATIONS])
def test_an_ordinary_file_gives_the_same_table_as_a_clean_one(files, content, reported):
    assert reported in files.load(files.add("a.csv", content))
    assert files.rows().to_pydict() == ROWS


def test_ordinary_files_give_the_same_rows_as_a_clean_one(files):
    names = [files.add(f"form{number}.csv", content) for number, (content, _) in enumerate(FORMS)]
    report = files.load(*names)
    assert [reported for _, reported in FORMS if reported not in report] == []
    assert files.rows().to_pydict() == {name: values * len(FORMS) for name, values in ROWS.items()}


@pytest.mark.parametrize(
    ("name", "content", "rows"),
    [
        slow("a.csv", "land,2020,2021\nNorth,1.5,2\n", {"land": ["North"], "2020": [1.5], "2021": [2]}),
        ("a.csv", "A,,B,\nx,y,x,y\n1,2,3,4\n", {"A x": [1], "A y": [2], "B x": [3], "B y": [4]}),
        slow("a.csv", "n,Cost,\n,air,rail\nx,£1,£2\n", {"n": ["x"], "Cost air": ["£1"], "Cost rail": ["£2"]}),
        ("a.csv", "n,m,\nx,ill,why\ny,5,\n", {"n": ["x", "y"], "m": ["ill", "5"], "column2": ["why", None]}),
        ("a.csv", 'a,b\n5" nail,3"\n', {"a": ['5" nail'], "b": ['3"']}),
        ("a.csv", "a,b\n12E3,1e3\n7,2.5e-1\n", {"a": ["12E3", "7"], "b": [1000.0, 0.25]}),
        slow("a.csv", "1,a\n2,b\n", {"column0": [1, 2], "column1": ["a", "b"]}),
        ("a.tsv", "name\nNorth, upper\nSouth, lower\n", {"name": ["North, upper", "South, lower"]}),
        ("a.txt", 'a|b\n1|"say \\"hi\\""\n', {"a": [1], "b": ['say "hi"']}),
        slow("a.csv", "ip\n192.168.100.200\n10.100.100.100\n", {"ip": ["192.168.100.200", "10.100.100.100"]}),
        slow("a.csv", "v\n10.2.13\n12.10.11\n", {"v": ["10.2.13", "12.10.11"]}),
        slow("a.csv", "n\n1234567890123456.789\n", {"n": [Decimal("1234567890123456.789")]}),
        ("a.csv", "a,b\n02/03/2024,02/13/2024\n", {"a": [dt.date(2024, 2, 3)], "b": [dt.date(2024, 2, 13)]}),
        ("a.json", '[{"n": 89440000000000000001},\n {"n": 2}]', {"n": [89440000000000000001, 2]}),
        ("a.json", '{"p": {"c": 1}}\n{"p": {"c": "K"}}', {"p": [{"c": "1"}, {"c": "K"}]}),
        ("a.json", json.dumps({f"k{n}": n for n in range(250)}), {f"k{n}": [n] for n in range(250)}),
        ("a.json", json.dumps({"m": {str(n): n for n in range(250)}}), {"m": [[(str(n), n) for n in range(250)]]}),
    ],
)
def test_a_new_table_holds_what_the_file_says(files, name, content, rows):
    files.load(files.add(name, content))
    assert files.rows().to_pydict() == rows


@pytest.mark.parametrize(
    ("name", "content", "message"),
    [
        ("a.csv", "id,name,note\n1,a,x\n2,Bolts, Ltd,\n3,c,\n", "a.csv, line 3: the row has 4 fields"),
        ("a.csv", 'a;b\n"x\ny";1\nz\nw;2\n', "a.csv, line 4: the row has 1 field"),
        slow("a.csv", "name\nNorth, upper\nSouth, lower\n", "single column"),
        ("a.csv", 'a,b\n1,x\n2,"y\n3,z\n', "a.csv, line 3: the quoted value that starts here is never closed"),
        ("a.csv", "a,b\nx,y\na,b\nz,w\n", "line 3: the header is repeated"),
        slow("a.csv", "\ufeffa,b\n1,2\n" * 2, "line 3: the header is repeated"),
        slow("a.csv", 'a,b\n1,2\n3\n4,5\n"6"x,7\n', "line 3: the row has 1 field"),
        slow("a.csv", "ab,c\n1,2,\n3,4,\n", "line 2: the row has 3 fields"),
        ("a.csv", 'a,b\n1,"x, y"\n2"x, y"\n', "line 3: a quoted value begins inside the field"),
        ("a.csv", "a,b\nr1,none,1\nr2,2,3\nr3,4,5\n", "row_names=true"),
        ("a.csv", "d\n01.02.24\n", "a.csv, line 2: the dates"),
        pytest.param("a.csv", "a," * 20_000 + "\n", "more than 16384 fields", id="wide"),
        ("a.csv", "a\né\n".encode() + b"\xe9\n", "line 3: the text is not valid UTF-8"),
        ("a.csv", "a\nПривет\n".encode("cp1251"), "--encoding"),
        ("a.csv.gz", gzipped(b"a\n1\n")[:-4], "damaged or incomplete"),
        ("a.jsonl", '{"a": 1}\n{"a": 1, "a": 2}\n', 'line 2: column "a" occurs twice'),
        ("a.jsonl", '{"a": 1}\n{"a": 1,}\n', "a.jsonl, line 2"),
        ("a.json", '[{"a": 1},\n{"a": 2}', "not closed"),
        ("a.xlsx", b"PK\x03\x04", "CSV UTF-8"),
        ("a.parquet", b"PAR1\x15\x00", "a.parquet can't be read"),
        ("a.parquet", pa.table({"d": pa.array([1], pa.decimal256(50, 2))}), 'column "d" has decimals of 50'),
    ],
)
def test_a_defect_in_any_file_is_named_before_anything_is_written(files, name, content, message):
    report = files.refuse(files.add("good.csv", "a\n1\n"), files.add(name, content))
    assert message in report
    assert "Error" not in report
    assert "/dev/fd" not in report


def test_a_row_of_few_captions_belongs_to_the_header(files):
    files.load(files.add("a.csv", "A,,,,B,,,,C,,,\n" + "w,x,y,z," * 2 + "w,x,y,z\n" + "1," * 11 + "1\n"))
    assert files.rows().column_names == [f"{caption} {name}" for caption in "ABC" for name in "wxyz"]


def test_rows_and_lines_are_counted_across_chunks(files):
    text = "x" * 3000 + '\n""y""'
    content = "id,text\r\n" + "".join(f'{n},"{text}"\r\n' for n in range(3000))
    assert "line 6002" in files.refuse(files.add("a.csv", content + "1,2,3\r\n"))
    files.load(files.add("a.csv", content))
    assert files.column("id") == list(range(3000))
    assert set(files.column("text")) == {text.replace('""', '"')}


@pytest.mark.parametrize(
    ("content", "options", "value"),
    [
        ("x\nПривет\n".encode("cp1251"), ["--encoding", "windows-1251"], "Привет"),
        ("x\n01.02.24\n", ["--csv", "dateformat='%d.%m.%y'"], dt.date(2024, 2, 1)),
        ("x\n02/03/2024 1:00 PM\n", ["--date-format", "%m/%d/%Y"], dt.datetime.fromisoformat("2024-02-03 13:00")),
        ("x\n2024-07-01 12:00:00\n", ["--timezone", "Europe/Berlin"], dt.datetime(2024, 7, 1, 10, tzinfo=UTC)),
        ("x\n1\n", ["--csv", "types={'x': 'VARCHAR'}"], "1"),
        ('x\n"1,234"\n', ["--csv", "thousands=','"], 1234),
        ("y,x\n1,NA\n", ["--csv", "nullstr=['NA', '']"], None),
        ("y,x\n1\n", ["--csv", "null_padding=true"], None),
        ("y,x\nr1,6,7\n", ["--csv", "row_names=true"], 7),
        slow("y,x\n6,7,8\n", ["--csv", "null_padding=true"], 7),
        (",y\nx,m\n6,7\n", ["--csv", "header_rows=2"], 6),
        ("7\n", ["--csv", "header=false, names=['x']"], 7),
        ("x\n# note\n7\n", ["--csv", "comment='#'"], 7),
    ],
)
def test_options_state_what_cannot_be_guessed(files, content, options, value):
    files.load(files.add("a.csv", content), *options)
    assert files.column("x") == [value]


def test_a_row_that_the_cluster_would_reject_is_found_before_anything_is_written(files):
    first = files.add("a.csv", "id,text\n1,x\n")
    report = files.refuse(first, files.add("b.csv", "id,text\n2,y\n3," + "z" * (61 << 20) + "\n"))
    assert 'b.csv, row 2: the row exceeds the limit of 60 MiB; shorten the value in column "text"' in report


def test_a_missing_column_that_is_not_null_fails_the_preview(files):
    files.sql("create table TABLE (a int, b int not null)")
    assert 'a.csv lacks column "b", which is NOT NULL' in files.refuse(files.add("a.csv", "a\n1\n"), "--preview")


def test_csv_options_leave_the_json_files_of_a_command_json(files):
    files.load(files.add("a.csv", "x\nNA\n"), files.add("b.jsonl", '{"x": 1}\n{"x": 2}\n'), "--csv", "nullstr='NA'")
    assert files.rows().to_pydict() == {"x": [None, 1, 2]}


def test_an_error_in_json_suggests_no_csv_option(files):
    files.sql("create table TABLE (x int)")
    assert "--csv" not in files.refuse(files.add("a.json", '{"x": "NA"}'))
    assert "nullstr=['NA', '']" in files.refuse(files.add("a.csv", "x\nNA\n"), "--csv", "nullstr=''")


def test_a_local_time_that_occurs_twice_is_refused(files):
    name = files.add("a.csv", "x\n2024-10-27 02:30:00\n")
    assert "skipped or repeated" in files.refuse(name, "--timezone", "Europe/Berlin")


# Types


def test_the_files_of_a_command_decide_the_types_together(files):
    files.load(
        files.add("a.csv", "n,zip,day\n1,12345,02/03/2024\n"),
        files.add("b.jsonl", '{"n": 2.5, "zip": "01234", "day": "02/13/2024", "more": true}\n'),
    )
    assert files.rows().to_pydict() == {
        "n": [1.0, 2.5],
        "zip": ["12345", "01234"],
        "day": [dt.date(2024, 2, 3), dt.date(2024, 2, 13)],
        "more": [None, True],
    }


@pytest.mark.parametrize(
    ("kind", "name", "content", "value"),
    [
        ("int", "a.csv", "x\n01\n", 1),
        ("timestamptz", "a.csv", "x\n1700000000000\n", dt.datetime(2023, 11, 14, 22, 13, 20, tzinfo=UTC)),
        ("date", "a.csv", "x\n20240131\n", dt.date(2024, 1, 31)),
        ("decimal(10, 2)", "a.tsv", "x\n1,5\n", Decimal("1.50")),
        ("bigint[]", "a.csv", 'x\n"[1, 2]"\n', [1, 2]),
        slow("bigint[]", "a.jsonl", '{"x": []}', []),
        ("struct(note varchar)", "a.jsonl", '{"x": {"note": "2024-01-31"}}', {"note": "2024-01-31"}),
        slow("map(varchar, bigint)", "a.jsonl", '{"x": {"a": 1}}', [("a", 1)]),
        ("map(varchar, date)", "a.jsonl", '{"x": {"a": "02/13/2024"}}', [("a", dt.date(2024, 2, 13))]),
        ("varchar", "a.jsonl", '{"x": 1.10}', "1.10"),
        ("date", "a.parquet", pa.table({"x": ["2024-01-31"]}), dt.date(2024, 1, 31)),
    ],
)
def test_an_existing_table_decides_the_types(files, kind, name, content, value):
    files.sql(f"create table TABLE (x {kind})")
    files.load(files.add(name, content))
    assert files.column("x") == [value]


@pytest.mark.parametrize(
    ("kind", "name", "content"),
    [
        ("decimal(10, 2)", "a.jsonl", '{"x": "1"}\n{"x": "1.239"}'),
        slow("decimal(20, 2)", "a.csv", "x\n1234567890123456.789\n"),
        ("float", "a.csv", "x\n1e60\n"),
        slow("double", "a.csv", "x\n9007199254740993\n"),
        ("timestamp", "a.csv", "x\n2024-01-01 00:00:00.123456789\n"),
        ("timestamp", "a.csv", "x\n45322\n"),
        slow("boolean", "a.jsonl", '{"x": true}\n{"x": 2.5}'),
        ("int[]", "a.jsonl", '{"x": [1]}\n{"x": [2.5]}'),
        ("int primary key", "a.jsonl", '{"x": 1}\n{"x": null}'),
        ("int", "a.parquet", pa.table({"x": [1, 2**40]})),
    ],
)
def test_a_value_that_the_table_would_change_is_refused(files, kind, name, content):
    files.sql(f"create table TABLE (x {kind})")
    place = "row 2" if name.endswith("parquet") else "line 2"
    assert f'{name}, {place}: column "x" has' in files.refuse(files.add(name, content))


def test_numbers_and_timestamps_of_every_length_are_exact(files):
    generator = random.Random(1)
    rows = {"i": [], "f": [], "t": []}
    for _ in range(3000):
        rows["i"].append(generator.randrange(-(2**63), 2**63) >> generator.randrange(64))
        rows["f"].append(round(generator.uniform(-1, 1) * 10.0 ** generator.randint(-4, 15), generator.randint(0, 22)))
        step = 10 ** generator.randint(0, 6)
        rows["t"].append(dt.datetime.min + dt.timedelta(microseconds=generator.randrange(3 * 10**17) // step * step))
    lines = [f"{i},{f!r},{t}".rstrip("0" if t.microsecond else "") for i, f, t in zip(*rows.values(), strict=True)]
    files.load(files.add("a.csv", "\n".join(["i,f,t", *lines])))
    assert files.rows().to_pydict() == rows


def test_a_value_after_many_usual_ones_decides_the_type(files):
    columns = [
        ("1", "9007199254740993", "int64"),
        ("1", "9223372036854775808", "decimal128(38, 0)"),
        ("1", "-0.5", "double"),
        ("1", "01", "string"),
        ("1.5", "9007199254740993", "decimal128(38, 1)"),
        ("1.5", "1.5.", "string"),
        ("0.25", "1234567890123456.789", "decimal128(38, 3)"),
        ("2024-01-31 10:00:00", "2024-01-31T10:00:00Z", "timestamp[us, tz=UTC]"),
        ("2024-01-31 10:00:00", "2024-01-31 10:00:00.0000001", "timestamp[ns]"),
        ("2024-01-31 10:00:00", "2023-02-29 10:00:00", "string"),
        ("2024-01-31 10:00:00", "2024-01-31 24:00:00", "string"),
    ]
    usual, last, kinds = zip(*columns, strict=True)
    names = [f"x{number}" for number in range(len(columns))]
    files.load(files.add("a.csv", "\n".join(map(",".join, [names, *[usual] * 30, last]))))
    assert tuple(map(str, files.rows().schema.types)) == kinds


def test_floats_are_rounded_on_request(files):
    files.sql("create table TABLE (x float)")
    files.load(files.add("a.csv", "x\n16777217\n"), "--round-floats")
    assert files.column("x") == [16777216]


@pytest.mark.parametrize("kind", ["csv", slow("jsonl"), "parquet"])
def test_keys_that_differ_in_nanoseconds_stay_apart(files, kind):
    texts = ["1970-01-01T00:00:00.000000001Z", "1970-01-01T00:00:00.000000002Z"]
    expected = pa.table({"x": pa.array([1, 2], pa.timestamp("ns", "UTC"))})
    content = {"csv": "\n".join(["x", *texts]), "jsonl": json.dumps([{"x": x} for x in texts]), "parquet": expected}
    files.load(files.add(f"a.{kind}", content[kind]), "--key", "x")
    assert files.rows()["x"] == expected["x"]


def test_parquet_columns_keep_their_names_and_durations(files):
    rows = pa.table({"x": pa.array([90], pa.duration("s")), "X": pa.array([[1]], pa.list_(pa.duration("ns")))})
    files.load(files.add("a.parquet", rows))
    found = files.rows()
    assert found["x"] == rows["x"]
    assert found["X"].cast(rows["X"].type) == rows["X"]
    assert found["X"].type.value_type == pa.duration("ns")


def test_rows_that_share_a_key_are_reported(files):
    report = files.load(files.add("a.csv", "id,v\n7,a\n8,b\n,\n7,c\n"), "--key", "id")
    assert "1 row shared a key with an earlier row and replaced it (first: a.csv, row 3, key 7)" in report
    assert files.column("v") == ["c", "b"]


# Export

# Parquet's intervals have no sign and no nanoseconds, and DuckDB 1.5 writes no nanoseconds with a time zone.
REFUSABLE_IN_PARQUET = {"duration", "interval", "timestamp_ns"}


def round_trip(files, rows, name):
    """The rows after an export and an import into the same schema."""
    write(files.node, f"{files.table}_source", rows)
    code, report = files.run("export", f"{files.table}_source", name)
    assert code == 0, report
    create_table(files.node, files.table, rows.schema)
    files.load(name)
    return files.rows()


@pytest.mark.parametrize("name", [slow("a.csv"), "a.tsv.gz", slow("a.json"), "a.jsonl.zst", "a.parquet", "a.arrow"])
def test_all_types_survive_a_round_trip(files, name):
    columns = {kind: column_with_nulls(kind) for kind in TYPES}
    for kind in KEYLESS:
        values = keyless_column(kind)
        columns[kind] = pa.concat_arrays([values, pa.nulls(7 - len(values), values.type)])
    columns["tricky"] = pa.array(["", " ", "NA", 'a,"b"\r\n', "\\N", "'x'", "\0"])
    rows = pa.table({k: v for k, v in columns.items() if name != "a.parquet" or k not in REFUSABLE_IN_PARQUET})
    found = round_trip(files, rows, name)
    # DuckDB 1.5 reads Parquet's null type as integers, and the column adopts that type.
    assert found["null"].null_count == rows.num_rows
    assert [column for column in rows.column_names if column != "null" and found[column] != rows[column]] == []


@pytest.mark.parametrize(
    "column", [pa.array([1_001_000_000], pa.duration("ns")), slow(pa.array([2**30], pa.duration("ms")))]
)
def test_parquet_keeps_a_duration_of_whole_milliseconds(files, column):
    rows = pa.table({"x": column})
    assert round_trip(files, rows, "a.parquet") == rows


def parquet_refusal(files, rows):
    write(files.node, files.table, rows)
    code, report = files.run("export", files.table, "a.parquet")
    assert code == 1, report
    assert not list(files.folder.iterdir())
    return report


@pytest.mark.parametrize(
    ("column", "message"),
    [
        (pa.array([1_000_000_001], pa.duration("ns")), "not whole milliseconds, which Parquet can't hold"),
        (pa.array([[1]], pa.list_(pa.duration("ns"))), "Parquet can't hold the values of column"),
    ],
)
def test_parquet_refuses_a_duration_that_it_would_change(files, column, message):
    assert message in parquet_refusal(files, pa.table({"x": column}))


def test_parquet_keeps_a_duration_of_decades_from_duckdb_2_on(files):
    rows = pa.table({"x": pa.array([2**40], pa.duration("ms"))})
    if sql(files.node, "select version() like 'v1.%'") == [(True,)]:
        assert "Parquet can't hold the values of column" in parquet_refusal(files, rows)
    else:
        assert round_trip(files, rows, "a.parquet") == rows


def test_a_map_with_a_repeated_key_survives_json_and_is_refused_by_parquet(files):
    rows = pa.table({"x": pa.array([[("k", 1), ("k", 2)], [("k", 3)]], pa.map_(pa.string(), pa.int32()))})
    assert round_trip(files, rows, "a.json") == rows
    code, report = files.run("export", files.table, "a.parquet")
    assert (code, "duplicate key" in report, "exception" in report) == (1, True, False)


def test_whole_seconds_survive_parquet(files):
    rows = pa.table({"x": pa.array([90], pa.duration("s"))})
    assert round_trip(files, rows, "a.parquet") == rows


def test_the_name_selects_the_format(files):
    query = "select 1 as a, timestamp '2024-01-31 10:00:00.5' as b"
    for name in ("a.tsv", "a.pq", "a.csv.gz"):
        assert files.run("export", query, name)[0] == 0
    assert (files.folder / "a.tsv").read_text() == "a\tb\n1\t2024-01-31 10:00:00.5\n"
    assert pq.read_table(files.folder / "a.pq")["a"].to_pylist() == [1]
    assert gzip.decompress((files.folder / "a.csv.gz").read_bytes()).startswith(b"a,b\n1,")
    code, report = files.run("export", query, "a.xlsx")
    assert code == 1
    assert "--format" in report


def test_formulas_are_reported_or_guarded(files):
    write(files.node, files.table, pa.table({"x": ["-5", "=1+1", "@a"]}))
    assert '2 cells (first: row 2, column "x")' in files.run("export", files.table, "a.csv")[1]
    assert (files.folder / "a.csv").read_text() == "x\n-5\n=1+1\n@a\n"
    assert files.run("export", files.table, "a.csv", "--guard-formulas")[0] == 0
    assert (files.folder / "a.csv").read_text() == "x\n-5\n'=1+1\n'@a\n"


def test_the_csv_of_marble_sql_treats_formulas_like_an_export(files):
    query = ["sql", "--format", "csv", "select unnest(['-5', '=1+1']) as x, -1 as n", *at(files.node)]
    plain, guarded = marble(*query), marble(*query, "--guard-formulas")
    assert (plain.stdout, guarded.stdout) == ("x,n\n-5,-1\n=1+1,-1\n", "x,n\n-5,-1\n'=1+1,-1\n")
    assert '1 cell (first: row 2, column "x")' in plain.stderr


def test_the_export_of_a_query_keeps_the_offset_of_a_time(files):
    assert files.run("export", "select '09:00:00+05'::timetz as opens, time '10:00' as closes;", "a.csv")[0] == 0
    assert (files.folder / "a.csv").read_text() == "opens,closes\n09:00:00+05,10:00:00\n"
