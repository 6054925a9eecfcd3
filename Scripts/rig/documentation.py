"""The libraries' documentation (DocC), made of the modules that a build left behind."""

import json
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from rig.processes import ROOT, build_folder

# Each library, with the modules whose symbols are its own to those who import it.
LIBRARIES = {
    "MarbleArrow": [],
    "MarbleClient": [],
    "MarbleCluster": ["MarbleReplication"],
    "MarbleDB": [],
    "MarbleEmbedded": ["MarbleClient"],
    "MarbleFlight": [],
    "MarbleMetrics": [],
    "MarbleQuery": [],
    "MarbleRaft": [],
}


def run(command, directory=None):
    """Runs a command; an error has what it said."""
    done = subprocess.run(
        command, check=False, capture_output=True, text=True, timeout=300, cwd=directory
    )
    if done.returncode != 0:
        raise RuntimeError(f"{command[0]} {command[1]} failed:\n{done.stdout}{done.stderr}")
    return done.stdout


def toolchain():
    """What the compiler says of itself."""
    return json.loads(run(["swiftc", "-print-target-info"]))


def module_flags():
    """The flags with which a compiler finds the modules of a build."""
    folders = [build_folder(), ROOT / ".build" / "debug"]
    built = [each for each in folders if (each / "Modules/MarbleFlight.swiftmodule").exists()]
    if not built:
        raise FileNotFoundError(
            f"no modules in {' or '.join(map(str, folders))}: run `swift build` first"
        )
    build = built[0].resolve()
    # C targets: the module maps that the build made, those of packages, those of system libraries.
    maps = [
        *build.glob("*.build/module.modulemap"),
        *build.parent.parent.glob("checkouts/*/Sources/*/include/module.modulemap"),
        *ROOT.glob("Sources/*/*/module.modulemap"),
    ]
    flags = ["-I", str(build / "Modules")]
    return flags + [part for each in maps for part in ("-Xcc", f"-fmodule-map-file={each}")]


def symbols(library, directory):
    """Writes what is public in a library to a new directory, and returns it: a list of symbols."""
    Path(directory).mkdir()
    command = ["swift", "symbolgraph-extract", "-module-name", library]
    command += ["-target", toolchain()["target"]["triple"], "-skip-synthesized-members"]
    if LIBRARIES[library]:
        command.append(f"-experimental-allowed-reexported-modules={','.join(LIBRARIES[library])}")
    run([*command, *module_flags(), "-output-dir", str(directory)])
    graphs = [json.loads(each.read_text()) for each in Path(directory).glob("*.symbols.json")]
    return [each for graph in graphs for each in graph["symbols"]]


def convert(library, graphs, output, *options):
    """Makes the pages of a library from its symbols and its catalog. Any warning is an error."""
    run(
        ["docc", "convert", str(next(ROOT.glob(f"Sources/*/{library}/{library}.docc"))),
         "--additional-symbol-graph-dir", str(graphs), "--fallback-display-name", library,
         "--fallback-bundle-identifier", library, "--warnings-as-errors",
         "--output-path", str(output), *options]
    )  # fmt: skip


def main(output):
    """Makes one site of all libraries."""
    archives = []
    with tempfile.TemporaryDirectory() as temporary:
        for library in LIBRARIES:
            graphs = Path(temporary) / library
            symbols(library, graphs)
            archives.append(f"{temporary}/{library}.doccarchive")
            convert(library, graphs, archives[-1])
        shutil.rmtree(output, ignore_errors=True)
        run(["docc", "merge", *archives, "--synthesized-landing-page-name", "MarbleDB",
             "--output-path", output])  # fmt: skip


if __name__ == "__main__":
    main(sys.argv[1])
