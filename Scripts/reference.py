"""Writes the tables that are declared in the code into docs/: reference.py PROGRAM

Pages have them between `<!-- table: NAME -->` and `<!-- end of table -->`. Those of commands are made of the
program's help, the others are in what `marble manual` prints.
"""

import json
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from manual import Command, flags, shown

DOCS = Path(__file__).parent.parent / "docs"
TABLE = re.compile(r"(<!-- table: (.+?) -->\n).*?(<!-- end of table -->)", re.DOTALL)

Row = tuple[str, str]


def written(rows: list[Row]) -> str:
    """A table whose first row is its head."""
    lines = ["| " + " | ".join(cell.replace("|", "\\|") for cell in row) + " |" for row in rows]
    return "\n".join([lines[0], "|---|---|", *lines[1:]])


def own_arguments(command: Command) -> list[Command]:
    arguments = shown(command.get("arguments", []))
    return [each for each in arguments if not {"--help", "--version"} & set(flags_of(each))]


def flags_of(argument: Command) -> list[str]:
    return [] if argument["kind"] == "positional" else flags(argument)


def row_of(argument: Command) -> Row:
    value = argument["valueName"].upper()
    names = [f"`{name}`" if argument["kind"] == "flag" else f"`{name} {value}`" for name in flags_of(argument)]
    text = argument.get("abstract", "").removesuffix(".")
    if "defaultValue" in argument:
        text += f" (default: `{argument['defaultValue']}`)"
    return ", ".join(names) or f"`{value}`", text


def usage(command: Command, name: str) -> Row:
    for argument in own_arguments(command):
        if argument["kind"] == "positional":
            value = argument["valueName"].upper() + ("…" if argument["isRepeating"] else "")
            name += f" [{value}]" if argument["isOptional"] else f" {value}"
    return f"`{name}`", command["abstract"].removesuffix(".")


def command_rows(command: Command, name: str, settings: set[str]) -> Iterator[Row]:
    """What a command is for, the commands below it, and all that these take."""
    yield usage(command, name)
    below = shown(command.get("subcommands", []))
    for each in below:
        yield usage(each, f"{name} {each['commandName']}")
    takers: dict[Row, list[str]] = {}
    titles = {}
    for each in below or [command]:
        for argument in own_arguments(each):
            if settings & set(flags_of(argument)):
                titles["[Settings](../reference/configuration.md)"] = "`--endpoint`, …"
            elif title := argument.get("sectionTitle"):
                link = f"[{title}](#{title.lower().replace(' ', '-')})"
                titles.setdefault(link, f"`{flags(argument)[0]}`, …")
            else:
                takers.setdefault(row_of(argument), []).append(each["commandName"])
    for (cell, text), names in takers.items():
        which = ", ".join(f"`{name}`" for name in names)
        yield cell, text if len(names) == len(below or [command]) else f"{which}: {text}"
    for title, cell in titles.items():
        yield cell, title


def command_tables(root: Command, settings: set[str]) -> dict[str, str]:
    commands = shown(root["subcommands"])
    names = {f"{root['commandName']} {each['commandName']}": each for each in commands}
    tables = {"commands": written([("command", "what it does"), *(usage(each, name) for name, each in names.items())])}
    for name, command in names.items():
        has_settings = command["commandName"] == "serve"
        tables[name] = written(list(command_rows(command, name, settings if has_settings else set())))
        for argument in own_arguments(command):
            title = argument.get("sectionTitle")
            if title and not (has_settings and settings & set(flags_of(argument))):
                rows = [row_of(each) for each in own_arguments(command) if each.get("sectionTitle") == title]
                tables[title] = written([("flag", "meaning"), *rows])
    return tables


def tables_of(program: str) -> dict[str, str]:
    """All tables by name."""
    tables = json.loads(subprocess.check_output([program, "manual"]))
    keys = re.findall(r"^\| `(\w+)`", "\n".join(tables[each] for each in tables if "settings" in each), re.MULTILINE)
    names = [key.replace("_", "-") for key in keys]
    settings = {f"--{each}" for each in names} | {f"--no-{each}" for each in names} | {"--nodes"}
    help_text = subprocess.check_output([program, "--experimental-dump-help"])
    return tables | command_tables(json.loads(help_text)["command"], settings)


def renewed(program: str) -> dict[Path, str]:
    """The pages that have tables, as they should be."""
    tables = tables_of(program)
    pages, found = {}, []
    for page in sorted(DOCS.glob("**/*.md")):
        text = page.read_text()
        names = [name for _, name, _ in TABLE.findall(text)]
        for name in names:
            if name not in tables:
                sys.exit(f"{page.name} has a table that the code doesn't have: {name}")
        found += names
        if names:
            pages[page] = TABLE.sub(lambda match: f"{match[1]}\n{tables[match[2]]}\n\n{match[3]}", text)
    if missing := tables.keys() - set(found):
        sys.exit(
            f"no page has a table for: {', '.join(sorted(missing))}. Add a section with the"
            " lines <!-- table: NAME --> and <!-- end of table -->."
        )
    return pages


def main() -> None:
    for page, text in renewed(sys.argv[1]).items():
        if page.read_text() != text:
            print("reference: renewed", page.relative_to(DOCS.parent))
            page.write_text(text)


if __name__ == "__main__":
    main()
