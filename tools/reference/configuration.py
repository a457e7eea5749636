"""The configuration reference, from deploy/quorate.toml.

The tests in cli/src/commands/server/tests.rs compare the keys and defaults of that file with those of a node.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from markup import inline, paragraphs, table

# Optional sections and keys are commented out.
HEADER = re.compile(r"(?:# )?(?P<header>\[\[?[\w.]+\]\]?)")
KEY = re.compile(r"(?P<commented># )?(?P<name>[a-z0-9_]+) = (?P<value>\".*\"|\[.*\]|[\w.]+)")


@dataclass
class Section:
    header: str
    description: str
    # Adjacent keys share the comment in front of them.
    groups: list[tuple[str, list[re.Match[str]]]] = field(default_factory=list)


def parse(text: str) -> tuple[str, list[Section]]:
    """Returns the introduction and the sections."""
    introduction = ""
    sections: list[Section] = []
    comment = ""
    for line in text.splitlines():
        if header := HEADER.fullmatch(line):
            sections.append(Section(header["header"], comment))
        elif key := KEY.fullmatch(line):
            groups = sections[-1].groups
            if comment or not groups:
                groups.append((comment, []))
            groups[-1][1].append(key)
        elif line.startswith("#"):
            comment += re.sub(r"^#( #)? ?", "", line) + "\n"
            continue
        elif line:
            raise SystemExit(f"reference: this line of deploy/quorate.toml is no comment, header or key: {line}")
        elif sections:
            sections[-1].description += f"\n{comment}"
        else:
            introduction += f"{comment}\n"
        comment = ""
    return introduction, sections


def rows(section: Section) -> Iterator[list[str]]:
    for comment, keys in section.groups:
        for index, key in enumerate(keys):
            value = f"`{key['value']}`" + (" †" if key["commented"] else "")
            yield [f"`{key['name']}`", value, inline(comment) if index == 0 else f"See `{keys[0]['name']}`."]


def page(path: Path) -> Iterator[str]:
    introduction, sections = parse(path.read_text("utf-8"))
    yield "# Configuration reference"
    yield (
        "This page describes `quorate.toml`, the configuration file of a node. It is generated from the sample file\n"
        "[deploy/quorate.toml](../../deploy/quorate.toml). Keys marked † are commented out in that file."
    )
    yield from paragraphs(introduction)
    for section in sections:
        yield f"## `{section.header}`"
        yield from paragraphs(section.description)
        yield table(["Key", "Default or example", "Description"], rows(section))
