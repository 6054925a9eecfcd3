"""The linters, the set-up, and what the package offers to other packages."""

import json
import os
import re
import shutil
import subprocess
import sys

import pytest
from module_table import IMPORT
from rig.processes import ROOT


def lint(directory, files):
    for name, text in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)
    return subprocess.run([sys.executable, ROOT / "Scripts/lint.py", directory], capture_output=True, text=True)


@pytest.mark.parametrize(
    ("name", "text", "rule"),
    [
        ("Tests/test_new.py", "import os\n", "F401"),
        ("Scripts/new.py", "def untyped(value):\n    return value\n", "no-untyped-def"),
        pytest.param("page/new.js", "export const name = missing?.name ?? 1n;\n", "no-undef", marks=pytest.mark.slow),
    ],
)
def test_a_fault_in_a_new_file_fails_the_lint(tmp_path, name, text, rule):
    done = lint(tmp_path, {name: text})
    assert done.returncode == 1
    assert rule in done.stdout


def test_older_files_are_not_linted_and_tests_need_no_types(tmp_path):
    files = {"Scripts/summary.py": "import os\n", "Tests/test_new.py": "def test_it(value):\n    assert value\n"}
    done = lint(tmp_path, files)
    assert done.returncode == 0, done.stdout


def test_the_set_up_names_the_python_that_it_requires(tmp_path):
    shutil.copytree(ROOT / "Scripts", tmp_path / "Scripts")
    python = tmp_path / "old-python"
    python.write_text(
        f"#!{sys.executable}\nimport sys\nsys.version_info = (3, 9, 2)\n"
        "print('Python 3.9.2') if sys.argv[1] == '--version' else exec(sys.argv[2])\n"
    )
    python.chmod(0o755)
    done = subprocess.run(
        [tmp_path / "Scripts/setup.sh", "python"],
        env={**os.environ, "PYTHON": str(python)},
        capture_output=True,
        text=True,
    )
    assert done.returncode == 1
    assert "Python 3.11 or later is required" in done.stderr
    assert "3.9.2" in done.stderr
    assert not (tmp_path / ".venv").exists()


def manifest(scratch, **variables):
    command = ["swift", "package", "--package-path", ROOT, "--scratch-path", scratch, "dump-package"]
    return json.loads(subprocess.run(command, env=os.environ | variables, check=True, capture_output=True).stdout)


@pytest.fixture(scope="module")
def package(tmp_path_factory):
    return manifest(tmp_path_factory.mktemp("package"))


def test_the_product_marbledb_has_the_modules_that_programs_of_the_first_release_import(package):
    (product,) = [each for each in package["products"] if each["name"] == "MarbleDB"]
    assert {"MarbleDB", "MarbleCluster"} <= set(product["targets"])


def test_each_target_declares_the_modules_that_it_imports(package):
    """SwiftPM rebuilds a target only if a declared dependency has changed, so another import can leave stale code in a program."""
    names = {each["name"] for each in package["targets"]}
    missing = {}
    for target in package["targets"]:
        folder = ROOT / (target.get("path") or f"Tests/{target['name']}")
        assert folder.is_dir()
        files = [path for part in target.get("sources") or ["."] for path in (folder / part).rglob("*.swift")]
        imported = {name for path in files for name in IMPORT.findall(path.read_text())}
        declared = {details[0] for each in target["dependencies"] for details in each.values()}
        missing[target["name"]] = imported & names - declared
    assert {name: modules for name, modules in missing.items() if modules} == {}


def test_exactly_the_modules_that_test_the_condition_security_have_it(package):
    defined = {each["name"] for each in package["targets"] if "Security" in json.dumps(each["settings"])}
    sources = (ROOT / "Sources").rglob("*.swift")
    users = [path for path in sources if re.search(r"#(else)?if .*\bSecurity\b", path.read_text())]
    assert defined == {path.relative_to(ROOT).parts[2] for path in users}


def targets_with(trait, package):
    """The targets as JSON, with each condition on traits replaced by whether it holds."""
    condition = re.compile(r'"traits": \[[^]]*\]')
    return condition.sub(lambda found: f'"holds": {json.dumps(trait in found[0])}', json.dumps(package["targets"], sort_keys=True))


def test_the_demo_compiles_the_same_code_as_the_trait_plaintext(package, tmp_path):
    """`make test-all` builds only the trait."""
    demo = targets_with("Network", manifest(tmp_path, MARBLE_DEMO_BUILD="1"))
    assert json.loads(demo) == json.loads(targets_with("Plaintext", package))
    assert demo != targets_with("Network", package)
    # A trait also defines a compilation condition of its name.
    sources = (ROOT / "Sources").rglob("*.swift")
    assert [path for path in sources if re.search(r"#(else)?if .*\b(Network|Plaintext)\b", path.read_text())] == []


def test_no_unit_test_with_a_time_limit_runs_beside_those_that_compute():
    """It could spend the limit waiting for a thread. The suites of such files have the files' names."""
    computing = "".join(re.findall(r"^computing\+?='(.*)'$", (ROOT / "Scripts/test.sh").read_text(), re.MULTILINE))
    limited = [path.relative_to(ROOT) for path in (ROOT / "Tests").rglob("*.swift") if ".timeLimit(" in path.read_text()]
    assert limited and re.match(computing, "MarbleRaftTests.ElectionTests")
    assert [path for path in limited if re.match(computing, f"{path.parts[1]}.{path.stem}")] == []


def test_only_the_setup_installs_system_packages():
    """It names only the missing ones. apt upgrades the others, and new headers make Swift compile everything again."""
    assert [each.name for each in ROOT.glob("Scripts/*.sh") if "apt-get install" in each.read_text()] == ["setup.sh"]


def test_the_package_is_tested_with_the_tools_of_all_slow_tests():
    def installed(file, start, end):
        return set(re.findall(r"Scripts/setup\.sh ([\w-]+)", (ROOT / file).read_text().split(start)[1].split(end)[0]))

    needed = installed("Scripts/test.sh", "\nprepare() {", "\n}")
    assert needed > {"test"}
    assert installed("Makefile", "\ntest-package:", "\n\n") == needed
