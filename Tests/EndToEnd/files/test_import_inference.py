"""What `marble import` concludes from a file's values: the order of dates, missing values and the header."""

import datetime as dt
import json
import math
import subprocess

import pytest
from import_files import Files, slow
from rig.cluster import Cluster
from rig.processes import binary

MARCH_31, APRIL_1 = dt.date(2026, 3, 31), dt.date(2026, 4, 1)
# With this option, DuckDB reads the file.
COMMENT = "comment='#'"


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("cluster"), size=1) as cluster:
        yield cluster.nodes[0]


@pytest.fixture
def files(node, table, tmp_path):
    return Files(node, table, tmp_path)


# Dates


@pytest.mark.parametrize(
    ("name", "content", "options"),
    [
        ("a.csv", "d\n4/1/2026\n", []),
        slow("a.csv", "d\n01.04.2026\nNA\n", []),
        slow("a.csv", "d\n2026-03-31 10:00\n04-01-2026 10:00\n", []),
        slow("a.csv", "d\n4/1/26\n", []),
        slow("a.csv", "d\n31.3.2026\n4/1/2026\n", []),
        slow("a.csv", "a,d\n31.3.2026,4/1/2026\n", []),
        ("a.csv", "a,b,d\n31/3/2026,3/31/2026,4/1/2026\n", []),
        slow("a.json", '{"d": "4/1/2026"}', []),
        ("a.json", '{"d": [{"on": "4/1/2026"}]}', []),
        slow("a.csv", "n,d\n1,4/1/2026\n", ["--csv", COMMENT + ", all_varchar=false"]),
        ("a.csv", "n,d\n1,4/1/2026\n", ["--csv", COMMENT + ", types={'d': 'DATE'}"]),
    ],
)
def test_an_undecided_order_of_day_and_month_is_refused(files, name, content, options):
    report = files.refuse(files.add(name, content), *options)
    assert "--date-format '%m" in report
    assert "--date-format '%d" in report


@pytest.mark.parametrize("options", [[], slow(["--csv", COMMENT])])
def test_the_next_daily_file_is_not_read_in_another_order(files, options):
    files.load("-", *options, stdin=b"n,d\n1,3/31/2026\n")
    code, report = files.run("import", files.table, "-", *options, stdin=b"n,d\n2,4/1/2026\n")
    assert (code, 'column "d" has "4/1/2026"' in report) == (1, True)
    files.load("-", *options, "--date-format", "%m/%d/%Y", stdin=b"n,d\n2,4/1/2026\n")
    assert files.column("d") == [MARCH_31, APRIL_1]


def test_each_column_has_its_own_order_and_needs_none_if_day_and_month_are_equal(files):
    files.load(files.add("a.csv", "a,b,c\n4/1/2026,1/4/2026,1/1/2026\n3/31/2026,31/3/2026,\n"))
    days = [APRIL_1, MARCH_31]
    assert files.rows().to_pydict() == {"a": days, "b": days, "c": [dt.date(2026, 1, 1), None]}


def test_files_with_different_orders_are_refused_by_a_date_column(files):
    files.sql("create table TABLE (d date)")
    assert "separately" in files.refuse(files.add("a.csv", "d\n3/31/2026\n"), files.add("b.csv", "d\n31/3/2026\n"))


def test_a_format_that_the_dates_contradict_is_reported(files):
    assert "match --date-format" in files.load(files.add("a.csv", "d\n31/3/2026\n"), "--date-format", "%m/%d/%Y")
    assert files.column("d") == ["31/3/2026"]


def test_the_format_applies_to_folder_names(files):
    files.add("sales/d=04-01-2026/a.csv", "n\n1\n")
    assert "--date-format '%m-%d-%Y'" in files.refuse("sales")
    files.load("sales", "--date-format", "%m-%d-%Y")
    assert files.column("d") == [APRIL_1]


def test_a_row_in_a_later_chunk_decides_the_order_and_has_the_first_marker(files):
    files.load(files.add("a.csv", "d,n,t\n" + f"4/1/2026,7,{'x' * 5000}\n" * 900 + "3/31/2026,NA,x\n"))
    assert files.column("d") == [APRIL_1] * 900 + [MARCH_31]
    assert files.column("n") == [7] * 900 + [None]


# Missing values


@pytest.mark.parametrize("options", [[], ["--csv", "comment='%'"]])
def test_markers_are_null_except_in_text(files, options):
    markers = ["NA", "N/A", "n/a", "#N/A", "<NA>", "NULL", "null", "None", "\\N", "?", ".", "..", "-", "—", "#DIV/0!"]
    lines = ["i,f,d,t,b,land,zip", "7,1.5,2026-04-01,09:30,true,NO,01234"] + [",".join([m] * 7) for m in markers]
    report = files.load(files.add("a.csv", "\n".join(lines)), *options)
    values = {"i": 7, "f": 1.5, "d": APRIL_1, "t": dt.time(9, 30), "b": True}
    expected = {name: [value] + [None] * len(markers) for name, value in values.items()}
    assert files.rows().to_pydict() == expected | {"land": ["NO", *markers], "zip": ["01234", *markers]}
    assert report.count("is read with null for 'NA' (1 value)") == len(values)


def test_nan_is_a_value(files):
    files.load(files.add("a.csv", 'x\n1\nNaN\n"NA"\n NA \n'))
    one, nan, *rest = files.column("x")
    assert (one, math.isnan(nan), rest) == (1, True, [None, None])


def test_an_existing_table_decides_where_markers_are_null(files):
    files.sql("create table TABLE (n decimal(5, 2), b boolean, t varchar)")
    files.load(files.add("a.csv", "n,b,t\n" + "NA,yes,1\n" * 20 + "NA,NA,NA\n"))
    assert files.rows().to_pydict() == {"n": [None] * 21, "b": [True] * 20 + [None], "t": ["1"] * 20 + ["NA"]}


def test_a_marker_in_a_required_column_is_refused(files):
    files.sql("create table TABLE (x bigint not null)")
    report = files.refuse(files.add("a.csv", "x\n1\n"), files.add("b.csv", "x\n2\nNA\n"))
    assert 'b.csv, line 3: column "x" has NA' in report
    assert "can't be null" in report


@pytest.mark.parametrize(
    "options",
    [["--csv", "nullstr=''"], ["--csv", "force_not_null=['x']"], ["--csv", "all_varchar=true"], ["--key", "x"]],
)
def test_options_keep_markers_as_text(files, options):
    files.load(files.add("a.csv", "x\n1\nNA\n"), *options)
    assert files.column("x") == ["1", "NA"]


def test_the_json_report_counts_the_markers_of_all_files(files):
    names = [files.add("a.csv", "x,land\nNA,NA\n"), files.add("b.csv", "x,land\n1,NA\nNA,NA\n?,NA\n")]
    command = [binary("marble"), "import", files.table, *names, "--json", "--endpoint", files.node.endpoint]
    for options, written in [(["--preview"], [0, 0]), ([], [1, 3]), ([], [0, 0])]:
        report = json.loads(subprocess.check_output(command + options, cwd=files.folder, timeout=120))
        assert report["columns"] == [
            {"name": "x", "type": "int64", "null_markers": {"NA": 2, "?": 1}},
            {"name": "land", "type": "string", "null_markers": {}},
        ]
        assert [file["rows"] for file in report["files"]] == [1, 3]
        assert [file["rows_written"] for file in report["files"]] == written


# Headers


@pytest.mark.parametrize(
    "content",
    [
        "1,?,oak\n2,5,elm\n",
        slow("NA\n1\n2\n"),
        slow("?,.\n1,2\n"),
        "oak,?\nelm,5\nash,?\n",
        slow("oak,1999\noak,2500\n"),
        "low,y,n\nhigh,y,y\nlow,n,n\nlow,y,y\n",
        "A-1,$5.20\nA-2,$17\nA-3,$1\nA-4,$2\n",
        slow("0.5 -1.5\n2.5 3.5\n1 2\n3 4\n"),
        slow("0,1,2\n3,4,5\n"),
        "1,a\n2,b\n3,c\n4,d\n5,e\ntotal,f\n",
    ],
)
def test_a_first_row_of_data_is_kept(files, content):
    files.load(files.add("a.csv", content))
    assert files.rows().num_rows == content.count("\n")


@pytest.mark.parametrize(
    ("content", "names"),
    [
        ("NA,EU\n1,2\n", ["NA", "EU"]),
        (",0,1\n0,5,7\n1,6,2\n", ["column0", "0", "1"]),
        slow("0,1\noak,5\nelm,7\n", ["0", "1"]),
        slow("year,25,50,75\n2020,3,9,11\n", ["year", "25", "50", "75"]),
        slow("land,1800,1801,1802\nAruba,4.5,1950,\n", ["land", "1800", "1801", "1802"]),
        ("land,2020,2021\nAruba,4.5,\n", ["land", "2020", "2021"]),
        slow("day,0.25,0.5\n2026-01-01,1.2,3.4\n", ["day", "0.25", "0.5"]),
        ("name,type,note\nid,int,a\nname,text,b\n", ["name", "type", "note"]),
        slow("word,count\nthe,9\nword,5\n", ["word", "count"]),
        slow("name,city\nAnn,Oslo\n", ["name", "city"]),
    ],
)
def test_a_header_is_not_stored_as_data(files, content, names):
    files.load(files.add("a.csv", content))
    assert files.rows().column_names == names


@pytest.mark.parametrize(
    "content",
    [
        "1,unknown,2.5\n2,7,3.5\n",
        slow("a,missing,unknown,3\nb,1,2,4\n"),
        slow("1,x\nA,y\n2,z\n"),
        slow("NA\nNO\n"),
        slow("x,#DIV/0!\ny,2\n"),
        "source,target\nsource,a\na,target\n",
        slow("Q1,Q2\nQ3,Q4\nQ2,Q1\n"),
        slow("oak,NA\nelm,5\n"),
        slow("oak,\nelm,5\n"),
        "oak,1999\nelm,2500\n",
        slow("Ann,Oslo\nBob,Oslo\n"),
        "0,1,2\n0.5,0.25,7\n",
        slow("name,1,2,3\nAnn,7,2,9\n"),
    ],
)
def test_a_row_that_can_be_a_header_or_data_is_refused(files, content):
    name = files.add("a.csv", content)
    assert "line 1: the row can be a header or data" in files.refuse(name)
    files.load(name, "--csv", "header=false")
    assert files.rows().num_rows == content.count("\n")


def test_the_remedy_does_not_skip_a_row_with_few_values(files):
    assert '"header=false" if it is data' in files.refuse(files.add("a.csv", "oak,,\nelm,unknown,3\nash,4,5\n"))


def test_a_header_without_any_evidence_is_reported(files):
    assert "line 1 is assumed to be the header" in files.load(files.add("a.csv", "name,city\nAnn,Oslo\n"))


def test_duckdb_does_not_take_a_marker_for_a_name(files):
    assert "header=false" in files.refuse(files.add("a.csv", "1,?\n2,5\n3,6\n"), "--csv", COMMENT)


# The machine

WITH_DUCKDB = ["--csv", COMMENT + ", types={'t': 'TIMESTAMPTZ'}"]


@pytest.mark.parametrize(
    ("zone", "locale", "options"),
    [
        ("America/New_York", "de_DE.UTF-8", []),
        slow("America/New_York", "de_DE.UTF-8", WITH_DUCKDB),
        slow("Asia/Bangkok", "th_TH.UTF-8", []),
        ("Asia/Bangkok", "th_TH.UTF-8", WITH_DUCKDB),
    ],
)
def test_the_zone_and_locale_of_the_machine_change_no_value(files, monkeypatch, zone, locale, options):
    monkeypatch.setenv("TZ", zone)
    monkeypatch.setenv("LC_ALL", locale)
    files.load(files.add("a.csv", "t,x\n2026-03-08 02:30:00,1.5\n2026-03-08 04:30:00+02,1.5\n"), *options)
    rows = [{"t": dt.datetime(2026, 3, 8, 2, 30, tzinfo=dt.UTC), "x": 1.5}] * 2
    assert files.rows().to_pylist() == rows
    names = ["b.csv", "b.json", "b.parquet"]
    for name in names:
        assert files.run("export", files.table, name)[0] == 0
    assert "02:30:00" in (files.folder / "b.csv").read_text()
    files.load(*names)
    assert files.rows().to_pylist() == rows * 4
