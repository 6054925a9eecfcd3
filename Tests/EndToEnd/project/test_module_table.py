"""The table of module imports in docs/internals/modules.md matches the sources."""

import pytest
from module_table import BEGIN, END, PAGE, regenerated
from rig.processes import ROOT


def test_the_table_is_current():
    page = PAGE.read_text(encoding="utf-8")
    assert page == regenerated(page, ROOT / "Sources"), "Run python3 Scripts/module_table.py."


def test_a_stale_table_is_replaced_in_dependency_order(tmp_path):
    files = {
        "App/Nested/Main.swift": "#if Trait\n    @_exported public import Store\n#endif\nimport struct Log.Entry\n",
        "Store/Store.swift": "import Foundation\ninternal import Log\n",
        "Log/Log.swift": "/// import App\n@preconcurrency package import CSum\n",
        "CSum/sum.c": "",
    }
    for name, text in files.items():
        (tmp_path / "Folder" / name).parent.mkdir(parents=True)
        (tmp_path / "Folder" / name).write_text(text)
    rows = "| Module | Imports |\n|---|---|\n| `Log` | `CSum` |\n| `Store` | `Log` |\n| `App` | `Log`, `Store` |"
    assert regenerated(f"a\n{BEGIN}\nstale\n{END}\nb\n", tmp_path) == f"a\n{BEGIN}\n\n{rows}\n\n{END}\nb\n"


def test_a_page_without_markers_is_an_error(tmp_path):
    with pytest.raises(SystemExit, match="no place for the table"):
        regenerated("# Architecture\n", tmp_path)
