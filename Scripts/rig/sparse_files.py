"""Copies of data directories that don't write the zeros of preallocated files, about 140 MiB for each node."""

import shutil
import tarfile
from pathlib import Path
from typing import IO

ZEROS = bytes(1 << 18)


def _write(source: IO[bytes], path: Path) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("wb") as file:
        while block := source.read(len(ZEROS)):
            if block == ZEROS:
                file.seek(file.tell() + len(block))
            else:
                file.write(block)
        file.truncate()


def copy_tree(source: Path, target: Path) -> None:
    def copy(old: str, new: str) -> None:
        with Path(old).open("rb") as file:
            _write(file, Path(new))
        shutil.copystat(old, new)

    shutil.copytree(source, target, copy_function=copy)


def extract(archive: Path, target: Path) -> None:
    with tarfile.open(archive) as content:
        for member in content:
            if member.isfile() and (file := content.extractfile(member)):
                _write(file, target / tarfile.data_filter(member, str(target)).name)
            else:
                content.extract(member, target, filter="data")
