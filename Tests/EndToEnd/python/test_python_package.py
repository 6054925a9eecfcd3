"""The package marbledb as users install it."""

import os
import re
import shutil
import sys
import zipfile

import pytest
from python_wheel import SOURCE, pip, run

CHECKS = """
import importlib.resources, sqlalchemy
assert marbledb.__file__.startswith(sys.argv[1])
assert importlib.resources.files(marbledb).joinpath("py.typed").is_file()
assert sqlalchemy.inspect(sqlalchemy.create_engine("marbledb://" + sys.argv[2])).get_table_names() == ["stock"]
assert db.read("stock").to_pydict() == {"item": ["bolt", "nut"], "count": [20, 9]}
"""


def unpack_wheel(repository, installed):
    """Does without pip, which takes longer than the build."""
    build = "import sys, setuptools.build_meta as backend; backend.build_wheel(sys.argv[1])"
    run(sys.executable, "-c", build, repository, cwd=repository / "clients/python")
    (wheel,) = repository.glob("marbledb-*.whl")
    with zipfile.ZipFile(wheel) as archive:
        archive.extractall(installed)


def install_wheel(repository, installed):
    pip("wheel", "--wheel-dir", repository, repository / "clients/python")
    (wheel,) = repository.glob("marbledb-*.whl")
    pip("install", "--target", installed, wheel)


def install_from_git(repository, installed):
    for command in ["init"], ["add", "."], ["commit", "--message", "Add the package"]:
        run("git", "-c", "user.name=Test", "-c", "user.email=test@localhost", *command, cwd=repository)
    pip("install", "--target", installed, f"git+{repository.as_uri()}#subdirectory=clients/python")


@pytest.mark.parametrize(
    "install", [unpack_wheel, *(pytest.param(x, marks=pytest.mark.slow) for x in (install_wheel, install_from_git))]
)
def test_the_installed_package_runs_its_readme(make_cluster, tmp_path, install):
    repository, installed = tmp_path / "repository", tmp_path / "installed"
    shutil.copytree(SOURCE, repository / "clients/python", ignore=shutil.ignore_patterns("build", "*.egg-info"))
    install(repository, installed)

    node = make_cluster(size=1).endpoints
    (example,) = re.findall(r"```python\n(.*?)```", (SOURCE / "README.md").read_text(), re.DOTALL)
    program = "import sys\n" + re.sub(r"localhost:\d+", node, example) + CHECKS
    run(sys.executable, "-c", program, installed, node, cwd=tmp_path, env={**os.environ, "PYTHONPATH": str(installed)})
