"""The command-line reference, from the output of `--help` for every command."""

import re
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from markup import code_block, inline, paragraphs, table

GLOBAL = "Global options"
# Every help ends with a sentence that points to this command, whose own help lists all global options.
OPTIONS = "options"
POINTER = re.compile(rf"^`quorate {OPTIONS}` lists .*\n\Z", re.MULTILINE)
# A description starts on the line of its name or below it, and continues on lines that are indented further than any name.
CONTINUATION = r"(?:\n* {7}.*\n)*"
# The top level has several groups of commands, each under its own heading.
COMMANDS = re.compile(rf"\n(?P<title>(?!Examples)[A-Z][\w ,-]*):\n(?P<body>(?:  [a-z][a-z-]*  .*\n{CONTINUATION})+)")
ITEM = rf"(?:  -\w|      --\w|  [<\[]).*\n{CONTINUATION}"
SECTION = re.compile(rf"\n(?P<title>[A-Z][\w -]*):\n(?P<body>(?:\n?{ITEM})+)")
ANNOTATION = re.compile(r"\[(default|env|possible values|alias(?:es)?): ([^\]]+)\]")
LABELS = {"env": "Environment variable", "possible values": "Values"}


@dataclass
class Help:
    about: str
    usage: str
    # For each heading, the summary of each subcommand.
    groups: dict[str, dict[str, str]]
    # For each heading, the description of each argument or option.
    sections: dict[str, dict[str, str]]
    details: str

    @property
    def commands(self) -> dict[str, str]:
        return {name: about for group in self.groups.values() for name, about in group.items()}


def items(body: str) -> dict[str, str]:
    found = {}
    for item in re.findall(rf"^ {{2,6}}\S.*\n{CONTINUATION}", body, re.MULTILINE):
        name, *description = re.split(r"\s{2,}", item.strip(), maxsplit=1)
        found[name] = " ".join("".join(description).split())
    return found


def parse(text: str) -> Help:
    text = re.sub(r" +\n", "\n", text)
    about, rest = text.split("Usage: ", 1)
    usage = rest.split("\n\n")[0]
    rest = "\n" + POINTER.sub("", rest.removeprefix(usage)).lstrip("\n")
    groups = {}
    while match := COMMANDS.match(rest):
        groups[match["title"]] = {name: about for name, about in items(match["body"]).items() if name != "help"}
        rest = rest[match.end() :]
    sections = {}
    while match := SECTION.match(rest):
        sections[match["title"]], rest = items(match["body"]), rest[match.end() :]
    return Help(about, re.sub(r"\n {7}", "\n", usage), groups, sections, rest)


def read_help(binary: Path, words: list[str]) -> Help:
    # With an empty environment and a pipe, the output does not depend on the caller's settings or terminal.
    output = subprocess.check_output([*words, "--help"], executable=binary, env={}, encoding="utf-8")
    parsed = parse(output)
    is_complete = GLOBAL in parsed.sections if words[1:] else OPTIONS in parsed.commands
    if not is_complete:
        raise SystemExit(f"reference: cannot read the help of `{' '.join(words)}`:\n{output}")
    return parsed


def describe(description: str) -> str:
    """Turns annotations such as `[default: 10s]` into sentences."""
    sentences = [inline(ANNOTATION.sub("", description))]
    for kind, value in ANNOTATION.findall(description):
        if kind == "default":
            shown = inline(value) if " " in value else f"`{value}`"
        else:
            shown = ", ".join(f"`{word}`" for word in value.split(", "))
        sentences.append(f"{LABELS.get(kind, kind.capitalize())}: {shown}")
    return " ".join(sentence.removesuffix(".") + "." for sentence in sentences if sentence)


def link(words: list[str]) -> str:
    return f"[`{' '.join(words[1:])}`](#{'-'.join(words)})"


def command_table(words: list[str], commands: dict[str, str]) -> str:
    return table(["Command", "Description"], ([link([*words, name]), describe(about)] for name, about in commands.items()))


def option_table(title: str, options: dict[str, str]) -> str:
    return table([title, "Description"], ([f"`{name}`", describe(text)] for name, text in options.items()))


def command(binary: Path, words: list[str], parent: Help) -> Iterator[str]:
    own = read_help(binary, words)
    yield f"{'#' * len(words)} {' '.join(words)}"
    yield from paragraphs(own.about.rstrip().removesuffix(".") + ".")
    yield code_block(own.usage)
    yield from paragraphs(own.details)
    yield command_table(words, own.commands)
    for title, options in own.sections.items():
        if title == GLOBAL:
            continue
        inherited = {} if title in ("Arguments", "Options") else parent.sections.get(title, {})
        listed = {name: text for name, text in options.items() if name != "-h, --help" and inherited.get(name) != text}
        yield option_table({"Arguments": "Argument", "Options": "Option"}.get(title, title), listed)
        if inherited:
            yield f"The options of {link(words[:-1])} also apply."
    for name in own.commands:
        yield from command(binary, [*words, name], own)


def page(binary: Path) -> Iterator[str]:
    root = read_help(binary, ["quorate"])
    yield "# Command-line reference"
    yield (
        "This page lists every command and option of `quorate`. `quorate help COMMAND` prints the same text.\n"
        "The fields that `--output json` prints are described in [JSON output](documents.md)."
    )
    yield code_block(root.usage)
    yield from paragraphs(root.details)
    yield "## Commands"
    for title, commands in root.groups.items():
        yield f"**{title}**"
        yield command_table(["quorate"], commands)
    yield f"## {GLOBAL}"
    yield "Every command accepts these options and `--help`. `quorate --version` prints the version and the commit."
    yield option_table("Option", read_help(binary, ["quorate", OPTIONS]).sections[GLOBAL])
    for name in root.commands:
        yield from command(binary, ["quorate", name], root)
