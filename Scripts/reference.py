"""Writes the tables that are declared in the code into docs/: reference.py PROGRAM

Pages have them between `<!-- table: NAME -->` and `<!-- end of table -->`. Those of commands are made of the
program's help, the others are in what `marble manual` prints.
"""

import json
import re
import subprocess
import sys
import textwrap
from collections.abc import Iterator
from pathlib import Path

from manual import Command, flags, shown

DOCS = Path(__file__).parent.parent / "docs"
TABLE = re.compile(r"(<!-- table: (.+?) -->\n).*?(<!-- end of table -->)", re.DOTALL)

# Shared arguments are listed once: the section's title, a command that has them, and how they begin.
SHARED = {
    "Connection options": ("status", ("--endpoint", "--tls", "--token-file")),
    "Backup location": ("verify", ("DIRECTORY", "--endpoint-url", "--key-file")),
    "Access list entries": ("token", ("--role", "--on", "--file")),
}
SETTINGS = "[Settings](configuration.md)"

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


def rows_of(command: Command) -> list[Row]:
    """The command's arguments, except those whose help only repeats their name."""
    rows = [row_of(each) for each in own_arguments(command)]
    return [(cell, text) for cell, text in rows if text.removesuffix(" name") != f"The {cell.strip('`').lower()}"]


def command_rows(command: Command, name: str, links: dict[Row, str]) -> Iterator[Row]:
    """A command with its arguments, then each subcommand with those that the others lack.

    `links` has the rows that are listed elsewhere, each with the link that replaces it.
    """

    def listed(rows: list[Row]) -> list[Row]:
        shared = ", ".join(dict.fromkeys(links[row] for row in rows if row in links))
        return [row for row in rows if row not in links] + ([("Also", shared)] if shared else [])

    below = shown(command.get("subcommands", []))
    first, *others = [rows_of(each) for each in below or [command]]
    common = [row for row in first if all(row in rows for rows in others)]
    yield usage(command, name)
    yield from listed(common)
    for each in below:
        cell, text = usage(each, f"{name} {each['commandName']}")
        yield f"**{cell}**", text
        yield from listed([row for row in rows_of(each) if row not in common])


def command_tables(root: Command, settings: set[str]) -> dict[str, str]:
    program = root["commandName"]
    commands = {each["commandName"]: each for each in shown(root["subcommands"])}
    index = ", ".join(f"[`{name}`](#{program}-{name})" for name in commands)
    tables = {"commands": textwrap.fill(index, 120, break_on_hyphens=False)}
    links = {row_of(each): SETTINGS for each in own_arguments(commands["serve"]) if settings & set(flags_of(each))}
    for title, (name, prefixes) in SHARED.items():
        rows = [row for row in rows_of(commands[name]) if row[0].lstrip("`").startswith(prefixes)]
        tables[title] = written([("argument", "meaning"), *rows])
        links |= dict.fromkeys(rows, f"[{title}](#{title.lower().replace(' ', '-')})")
    for name, command in commands.items():
        tables[f"{program} {name}"] = written(list(command_rows(command, f"{program} {name}", links)))
    return tables


def marked(settings: str) -> str:
    """A table of settings with a mark beside the key, instead of a sentence, for those that can change at run time."""
    return re.sub(r"(?m)^(\| `\w+`)(.*)\. Can change while the node runs \|$", r"\1 (dynamic)\2 |", settings)


def tables_of(program: str) -> dict[str, str]:
    """All tables by name."""
    tables = json.loads(subprocess.check_output([program, "manual"]))
    keys = re.findall(r"^\| `(\w+)`", "\n".join(tables[each] for each in tables if "settings" in each), re.MULTILINE)
    names = [key.replace("_", "-") for key in keys]
    settings = {f"--{each}" for each in names} | {f"--no-{each}" for each in names} | {"--nodes"}
    tables |= {name: marked(table) for name, table in tables.items() if "settings" in name}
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
