"""Finds where this process can create control groups, of version 1 or 2."""

from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class Parent:
    """A control group whose children can use a controller."""

    directory: Path
    version: int


def parents(proc: Path = Path("/proc/self"), controller: str = "cpu") -> Iterator[Parent]:
    """The groups that could hold the new groups, nearest to this process first."""
    if not (proc / "cgroup").exists():
        return
    own: dict[str, Path] = {}
    for line in (proc / "cgroup").read_text().splitlines():
        _, controllers, path = line.split(":", 2)
        own |= dict.fromkeys(controllers.split(","), Path(path))
    for line in (proc / "mountinfo").read_text().splitlines():
        mount, _, source = line.partition(" - ")
        root, point = map(Path, mount.split()[3:5])
        kind, *_, options = source.split()
        if kind == "cgroup" and controller in options.split(",") and own[controller].is_relative_to(root):
            yield Parent(point / own[controller].relative_to(root), 1)
        elif kind == "cgroup2" and own[""].is_relative_to(root):
            # In version 2, a group that has processes can't pass controllers on, unless it is the root.
            relative = own[""].relative_to(root)
            for directory in (point / each for each in (relative, *relative.parents)):
                if controller in (directory / "cgroup.subtree_control").read_text().split():
                    yield Parent(directory, 2)
