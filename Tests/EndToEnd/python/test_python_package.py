"""The package marbledb as users install it."""

import os
import re
import shutil
import sys

import pytest
from python_wheel import SOURCE, pip, run

CHECKS = """
import importlib.resources, sqlalchemy
assert marbledb.__file__.startswith(sys.argv[1])
assert importlib.resources.files(marbledb).joinpath("py.typed").is_file()
assert sqlalchemy.inspect(sqlalchemy.create_engine("marbledb://" + sys.argv[2])).get_table_names() == ["stock"]
assert db.read("stock").to_pydict() == {"item": ["bolt", "nut"], "count": [20, 9]}
"""


@pytest.mark.parametrize("origin", ["wheel", pytest.param("git", marks=pytest.mark.slow)])
def test_the_installed_package_runs_its_readme(make_cluster, tmp_path, origin):
    repository, installed = tmp_path / "repository", tmp_path / "installed"
    shutil.copytree(SOURCE, repository / "clients/python", ignore=shutil.ignore_patterns("build", "*.egg-info"))
    if origin == "wheel":
        pip("wheel", "--wheel-dir", tmp_path, repository / "clients/python")
        (requirement,) = tmp_path.glob("marbledb-*.whl")
    else:
        for command in ["init"], ["add", "."], ["commit", "--message", "Add the package"]:
            run("git", "-c", "user.name=Test", "-c", "user.email=test@localhost", *command, cwd=repository)
        requirement = f"git+{repository.as_uri()}#subdirectory=clients/python"
    pip("install", "--target", installed, requirement)

    node = make_cluster(size=1).endpoints
    (example,) = re.findall(r"```python\n(.*?)```", (SOURCE / "README.md").read_text(), re.DOTALL)
    program = "import sys\n" + re.sub(r"localhost:\d+", node, example) + CHECKS
    run(sys.executable, "-c", program, installed, node, cwd=tmp_path, env={**os.environ, "PYTHONPATH": str(installed)})
