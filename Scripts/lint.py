"""Lints Python and JavaScript: ruff on Python files, mypy on those that aren't tests, ESLint on JavaScript.

The files in unlinted.txt predate the linters and are exempt. Usage: lint.py [ROOT]
"""

import os
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

SCRIPTS = Path(__file__).resolve().parent
CACHE = SCRIPTS.parent / ".build" / "lint"


def files_below(root: Path) -> Iterator[Path]:
    """The files of a tree, relative to it, without hidden folders such as .build and .venv."""
    for folder, folders, names in os.walk(root):
        folders[:] = sorted(each for each in folders if not each.startswith("."))
        yield from (Path(folder, name).relative_to(root) for name in sorted(names))


def is_test(path: Path) -> bool:
    """Whether a file is a test or belongs to tests."""
    return bool({"Tests", "tests"} & set(path.parts))


def passes(name: str, command: Sequence[str | Path], files: list[Path], root: Path) -> bool:
    """Runs a linter on the files, if there are any."""
    print(f"{name}: {len(files)} files", flush=True)
    return not files or subprocess.run([*command, *files], cwd=root, check=False).returncode == 0


def main(root: Path) -> int:
    """The exit code: 1 if a linter reports anything."""
    exempt = set(map(Path, (SCRIPTS / "unlinted.txt").read_text().splitlines()))
    files = [each for each in files_below(root) if each not in exempt]
    python = [each for each in files if each.suffix == ".py"]
    javascript = [each for each in files if each.suffix in {".js", ".mjs"}]
    if javascript:
        subprocess.run([SCRIPTS / "setup.sh", "eslint"], check=True)
        # Only Debian's own Node.js looks there for the modules of Debian's ESLint.
        os.environ.setdefault("NODE_PATH", "/usr/share/nodejs")

    module = [sys.executable, "-m"]
    ruff = [*module, "ruff", "check", "--no-cache", f"--config={SCRIPTS.parent / 'ruff.toml'}"]
    mypy = [*module, "mypy", f"--cache-dir={CACHE}", f"--config-file={SCRIPTS.parent / 'mypy.ini'}"]
    eslint = ["eslint", "--no-eslintrc", f"--config={SCRIPTS.parent / '.eslintrc.json'}"]
    results = [
        passes("ruff", ruff, python, root),
        passes("mypy", mypy, [each for each in python if not is_test(each)], root),
        passes("eslint", [*eslint, "--max-warnings=0", "--format=unix"], javascript, root),
    ]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]) if len(sys.argv) > 1 else SCRIPTS.parent))
