"""Converts help texts and comments to Markdown for a page in docs/reference."""

import re
import textwrap
from collections.abc import Iterable, Sequence

# A code span, a page of the manual, or a word that readers type: an option, a variable, a TOML section or a URL.
TOKEN = re.compile(
    r"(`[^`]+`"
    r"|(?<![\w/])docs/[\w/-]+\.md(?:#[\w-]+)?"
    r"|(?<![\w-])--[a-z][a-z0-9-]*"
    r"|\bQUORATE_[A-Z_]+\b(?:=[^\s,;]*[^\s,;.])?"
    r"|(?<!\S)\[\[?[a-z][\w.]*\]\]?"
    r"|\bhttps?://[^\s,;)]*[^\s,;).])"
)
# An underscore inside a word does not start emphasis.
SPECIAL = re.compile(r"[\\*<\[\]~&`$]|(?<![^\W_])_|_(?![^\W_])")


def inline(text: str) -> str:
    """Joins the lines of a text, escapes it, and links the pages that it mentions."""
    parts = []
    for index, part in enumerate(TOKEN.split(" ".join(text.split()))):
        bare = part.strip("`")
        if index % 2 == 0:
            parts.append(SPECIAL.sub(r"\\\g<0>", part))
        elif re.fullmatch(r"docs/\S+\.md(#\S+)?", bare):
            parts.append(f"[{bare}](../{bare.removeprefix('docs/')})")
        else:
            parts.append(f"`{bare}`")
    return "".join(parts)


def code_block(text: str) -> str:
    return f"```text\n{textwrap.dedent(text)}\n```"


def paragraphs(text: str) -> list[str]:
    """Converts text in which empty lines separate paragraphs. Indented or aligned lines keep their layout."""
    blocks = []
    for paragraph in filter(str.strip, re.split(r"\n\s*\n", text.strip("\n"))):
        lines = paragraph.splitlines()
        first = next((index for index, line in enumerate(lines) if re.search(r"^[ *-] | {3}", line)), len(lines))
        # A sentence may introduce the indented lines. Any other text in front of them is part of their layout.
        if 0 < first < len(lines) and not lines[first - 1].endswith((":", ".")):
            first = 0
        if first > 0:
            blocks.append(inline(" ".join(lines[:first])))
        if first < len(lines):
            blocks.append(code_block("\n".join(lines[first:])))
    return blocks


def table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Returns an empty string if there are no rows."""

    def line(cells: Sequence[str]) -> str:
        return "| " + " | ".join(cell.replace("|", r"\|") for cell in cells) + " |"

    body = [line(row) for row in rows]
    return "\n".join([line(header), "|" + "---|" * len(header), *body]) if body else ""
