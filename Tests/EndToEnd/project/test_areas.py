"""Every test belongs to one area, and a run's summary lists the areas."""

import re
import subprocess
import sys

from areas import AREAS, TESTS
from rig.processes import ROOT

END_TO_END = TESTS / "EndToEnd"
FILES = [*END_TO_END.rglob("test_*.py"), *END_TO_END.rglob("*.test")]


def test_every_file_and_swift_module_has_one_area():
    listed = [name for area in AREAS.values() for name in area.files]
    places = {path.relative_to(END_TO_END).parts[0] for path in FILES}
    assert sorted([*listed, *AREAS]) == sorted(places)
    assert {f"Tests/EndToEnd/{name}" for name in listed} <= set((ROOT / "Scripts/unlinted.txt").read_text().split())
    modules = re.findall(r'\.testTarget\(\s*name: "(\w+)"', (ROOT / "Package.swift").read_text())
    assert sorted(name for area in AREAS.values() for name in area.modules) == sorted(modules)


def test_no_file_imports_a_test_file():
    assert [path for path in TESTS.rglob("*.py") if re.search(r"^\s*(from|import) test_", path.read_text(), re.M)] == []


def test_the_summary_has_the_counts_and_the_time_of_each_area(tmp_path):
    def report(name, *cases):
        lines = [f'<testcase classname="{each}" time="2.4">{content}</testcase>' for each, content in cases]
        (tmp_path / name).write_text(f"<testsuite>{''.join(lines)}</testsuite>")

    report("computing.xml", ("MarbleSQLTests.LexerTests", ""))
    report("end-to-end.xml", ("sql.test_a", ""), ("test_sql", ""), ("views.b.test", "<failure/>"), ("sql.c", "<skipped/>"))
    done = subprocess.run([sys.executable, ROOT / "Scripts/summary.py", tmp_path], capture_output=True, text=True)
    lines = done.stdout.splitlines()
    assert [each.split() for each in lines[2:4]] == [["sql", "1", "2", "5"], ["views", "0", "1", "2"]]
    assert (done.returncode, lines[-1]) == (1, "total: 3 passed, 1 failed, 1 skipped")


def test_the_summary_names_the_five_slowest_tests(tmp_path):
    for report, times in {"computing": [500], "talking": [1, 30], "end-to-end": [9, 100, 2, 8.5, 20]}.items():
        cases = "".join(f'<testcase classname="{report}" name="takes_{each}" time="{each}"/>' for each in times)
        (tmp_path / f"{report}.xml").write_text(f"<testsuite>{cases}</testsuite>")
    output = subprocess.check_output([sys.executable, ROOT / "Scripts/summary.py", tmp_path], text=True)
    assert [line for line in output.splitlines() if line.startswith("slowest")] == [
        "slowest: 100.0 s  end-to-end: takes_100",
        "slowest:  30.0 s  talking: takes_30",
        "slowest:  20.0 s  end-to-end: takes_20",
        "slowest:   9.0 s  end-to-end: takes_9",
        "slowest:   8.5 s  end-to-end: takes_8.5",
    ]
