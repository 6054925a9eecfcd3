"""The Swift of the articles and docs, and the links of the libraries' documentation.

Both are checked against the modules that a build left behind; nothing is built here.
"""

import json
import os
import re
import subprocess
import tempfile

import pytest
from rig.documentation import LIBRARIES, convert, module_flags, run, symbols, toolchain
from rig.processes import ROOT

BLOCK = re.compile(r"^```swift\n(.*?)^```", re.MULTILINE | re.DOTALL)
IMPORT = re.compile(r"^import \w+$", re.MULTILINE)

ARTICLES = sorted(
    path.relative_to(ROOT)
    for pattern in ("README.md", "docs/**/*.md", "Sources/*/*/*.docc/*.md")
    for path in ROOT.glob(pattern)
    if BLOCK.search(path.read_text())
)

# What an article's text says is there: the parameters of the function that its blocks become.
GIVEN = {
    "CallAServer.md": "schema: ArrowSchema, batch: ArrowRecordBatch",
    "ReadingAndWritingStreams.md":
        "batch: ArrowRecordBatch, output: FileHandle, input: FileHandle",
    "ServeATable.md": "table: ArrowRecordBatch",
}


@pytest.fixture(scope="module")
def compiler(tmp_path_factory):
    """The command that type-checks a program as a package that depends on this one would."""
    manifests = toolchain()["paths"]["runtimeResourcePath"] + "/pm/ManifestAPI"
    command = ["swiftc", "-typecheck", "-swift-version", "6", "-warnings-as-errors"]
    command += ["-module-cache-path", str(tmp_path_factory.mktemp("modules"))]
    return [*command, "-package-description-version", "6.2.0", "-I", manifests, *module_flags()]


def programs(article):
    """The article's programs. A block with imports begins one, and those after it continue it.

    Those of swift.md are whole. In the other articles the blocks of a program are one function's body,
    below their imports; a target of a manifest, which begins with a dot, stands by itself.
    """
    text = (ROOT / article).read_text()
    targets, made = [], []
    for match in BLOCK.finditer(text):
        code = match.group(1)
        line = text.count("\n", 0, match.start(1)) + 1
        imports, body = "\n".join(IMPORT.findall(code)), IMPORT.sub("", code)
        if code.startswith("."):
            package = f'let package = Package(name: "any", targets: [\n{body}])'
            targets.append("import PackageDescription" + located(article, line - 1, package))
        elif imports or not made:
            made.append([imports, located(article, line, body)])
        else:
            made[-1][1] += located(article, line, body)
    if article.name == "swift.md":
        return targets + [imports + body for imports, body in made]
    given = GIVEN.get(article.name, "")
    return targets + [
        f"{imports}\nfunc article({given}) async throws {{{body}\n}}\n" for imports, body in made
    ]


def located(article, line, code):
    """The code, such that the compiler's messages name its place in the article."""
    return f'\n#sourceLocation(file: "{article}", line: {line})\n{code}'


def test_the_swift_of_all_articles_compiles(compiler, tmp_path):
    """The programs that are functions share one run of the compiler, each in a file of its own."""
    files = []
    for program in (each for article in ARTICLES for each in programs(article)):
        if "\nfunc article(" in program:
            files.append(f"program{len(files)}.swift")
            (tmp_path / files[-1]).write_text(program.replace("\nfunc article(", f"\nfunc article{len(files)}("))
        else:
            (tmp_path / "main.swift").write_text(program)
            run([*compiler, "main.swift"], tmp_path)
    run([*compiler, "-whole-module-optimization", "-module-name", "Articles", *files], tmp_path)


# Only by itself does a program fail if it uses an extension from a module that it doesn't import.
@pytest.mark.slow
@pytest.mark.parametrize("article", ARTICLES, ids=str)
def test_the_swift_of_an_article_compiles(article, compiler, tmp_path):
    for program in programs(article):
        # Of this name, so that statements may stand outside of functions.
        (tmp_path / "main.swift").write_text(program)
        run([*compiler, "main.swift"], tmp_path)


@pytest.mark.slow
@pytest.mark.parametrize("library", LIBRARIES)
def test_a_librarys_documentation_is_whole(library):
    """Whatever is public is described, and the links lead somewhere."""
    # In memory where that is possible: DocC writes thousands of files.
    memory = "/dev/shm" if os.path.isdir("/dev/shm") else None
    with tempfile.TemporaryDirectory(dir=memory) as directory:
        declared = symbols(library, f"{directory}/symbols")
        assert [each["identifier"]["precise"] for each in declared if is_undescribed(each)] == []
        convert(
            library, f"{directory}/symbols", f"{directory}/pages",
            "--no-transform-for-static-hosting")  # fmt: skip


def is_undescribed(symbol):
    """Whether nothing is said of a declaration that was written by hand."""
    is_extension = symbol["kind"]["identifier"] == "swift.extension"
    return "docComment" not in symbol and "location" in symbol and not is_extension


SWITCH = """import MarbleFlight
func mayWrite(_ role: FlightRole) -> Bool {
    switch role {
    case .reader: false
    case .writer, .admin, .peer: true
    %s
    }
}
"""


def test_a_switch_over_an_enum_that_may_grow_is_only_warned_of(compiler, tmp_path):
    """A program from before the enum was open still compiles; one with a default isn't warned of."""
    program = tmp_path / "main.swift"
    program.write_text(SWITCH % "@unknown default: false")
    run([*compiler, "main.swift"], tmp_path)
    program.write_text(SWITCH % "")
    lenient = [each for each in compiler if each != "-warnings-as-errors"]
    done = subprocess.run(
        [*lenient, "main.swift"], check=True, capture_output=True, text=True, cwd=tmp_path
    )
    # Swift 6.2 doesn't know such enums.
    assert "warning: switch" in done.stderr or "version 6.2" in toolchain()["compilerVersion"]


def test_the_articles_are_found():
    assert {"swift.md", "metrics.md", "MarbleArrow.md", *GIVEN} <= {each.name for each in ARTICLES}


PACKAGE = """// swift-tools-version: 6.2
import PackageDescription

let package = Package(
    name: "alone", platforms: [.macOS(.v15)],
    dependencies: [.package(path: "%s", traits: [])],
    targets: [
        .executableTarget(
            name: "alone",
            dependencies: [
                .product(name: "MarbleArrow", package: "%s"),
                .product(name: "MarbleRaft", package: "%s"),
            ])
    ]
)
"""


def test_a_program_of_arrow_alone_fetches_no_other_package(tmp_path):
    name = ROOT.name.lower()
    (tmp_path / "Package.swift").write_text(PACKAGE % (ROOT, name, name))
    (tmp_path / "Sources/alone").mkdir(parents=True)
    (tmp_path / "Sources/alone/main.swift").write_text("import MarbleArrow\n")
    command = ["swift", "package", "--package-path", str(tmp_path), "show-dependencies"]
    shown = subprocess.run(
        [*command, "--format", "json"], check=True, capture_output=True, text=True
    )
    (marble,) = json.loads(shown.stdout[shown.stdout.index("{") :])["dependencies"]
    assert marble["dependencies"] == []
    assert not list((tmp_path / ".build").glob("checkouts/*"))
