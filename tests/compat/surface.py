#!/usr/bin/env python3
"""Lists the names that a release documents for programs, and checks that a later one offers each or announces the break.

    surface.py record QUORATE CHECKOUT > surface-COMMIT.txt
    surface.py check  QUORATE CHECKOUT surface-COMMIT.txt

A name may go if the changelog mentions it above the section of 0.3.0, where its upgrade step belongs. PYTHON names an
interpreter that has the package `quorate`; without it the Python names are not looked at, and the last line says so.
"""

import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

PYTHON_NAMES = """
import inspect, quorate, quorate.aio, quorate.notary
for module in (quorate, quorate.aio, quorate.notary):
    for name in getattr(module, "__all__", [n for n in vars(module) if n == "ImmudbWrapper"]):
        thing, path = getattr(module, name), f"{module.__name__}.{name}"
        members = inspect.getmembers(thing) if inspect.isclass(thing) else []
        own = [(f"{path}.{n}", m) for n, m in members if not n.startswith("_") and not hasattr(Exception, n)]
        for path, member in [(path, thing), *own]:
            print(path)
            if callable(member):
                try:
                    for parameter in inspect.signature(member).parameters: print(f"{path}({parameter})")
                except ValueError: pass
"""


def run(*command: str) -> str:
    done = subprocess.run(command, capture_output=True, text=True, stdin=subprocess.DEVNULL, timeout=30, check=False)
    return done.stdout + done.stderr


def commands(quorate: str, path: tuple[str, ...] = ()) -> Iterator[str]:
    text = run(quorate, *path, "--help")
    yield " ".join(("command", *path))
    for flag in re.findall(r"^ {2,6}(?:-\w, )?(--[a-z0-9-]+)", text, re.MULTILINE):
        yield " ".join(("command", *path, flag))
    for variable in re.findall(r"\[env: (\w+)", text):
        yield f"variable {variable}"
    for heading, block in re.findall(r"^([A-Z][^\n:]*):\n((?: .*\n)+)", text, re.MULTILINE):
        if not path or heading == "Commands":  # the top level may group its commands under other headings
            for name in re.findall(r"^  ([a-z][a-z0-9-]*)(?:  |$)", block, re.MULTILINE):
                if name != "help":
                    yield from commands(quorate, (*path, name))


def names(quorate: str, checkout: Path) -> Iterator[str]:
    yield from commands(quorate)
    for metric in re.findall(r"\bquorate_[a-z0-9_]+", run(quorate, "metrics", "-o", "json")):
        yield f"metric {metric}"
    section = ""
    for line in (checkout / "deploy/quorate.toml").read_text().splitlines():
        if header := re.fullmatch(r"#? ?\[+([a-z_.]+)\]+", line):
            section = header.group(1)
        elif key := re.match(r"#? ?([a-z_]+) = ", line):
            yield f"setting {section}.{key.group(1)}"
    for file in checkout.glob("proto/**/quorate/v1/*.proto"):
        owner = ""
        for line in file.read_text().splitlines():
            if opened := re.match(r"(?:message|service|enum) (\w+)", line):
                owner = opened.group(1)
            elif rpc := re.match(r"\s*rpc (\w+)", line):
                yield f"rpc {owner}.{rpc.group(1)}"
            elif field := re.match(r"\s*(?:[\w.<>, ]+ )?(\w+) = (\d+)", line):
                yield f"field {owner}.{field.group(1)}={field.group(2)}"
    if python := os.environ.get("PYTHON"):
        for name in run(python, "-c", PYTHON_NAMES).splitlines():
            yield f"python {name}"


def announced(changes: str, name: str, offered: set[str]) -> bool:
    """Whether the new part of the changelog mentions the name, or the removed command or class that it belonged to."""
    kind, *words = name.split()
    if kind == "command":
        removed = next(words[:depth] for depth in range(1, len(words) + 1) if " ".join((kind, *words[:depth])) not in offered)
        terms = [removed[-1] if removed[-1].startswith("--") else " ".join(removed)]
    else:
        terms = re.findall(r"[A-Za-z_]\w+", words[-1].removeprefix("quorate."))[-2:]
    return any(re.search(rf"(?<![\w-]){re.escape(term)}(?![\w-])", changes) for term in terms)


def main() -> int:
    verb, quorate, checkout = sys.argv[1:4]
    offered = set(names(quorate, Path(checkout)))
    if verb == "record":
        print("\n".join(sorted(offered)))
        return 0
    with_python = "PYTHON" in os.environ
    promised = [name for name in Path(sys.argv[4]).read_text().splitlines() if with_python or not name.startswith("python ")]
    changes = (Path(checkout) / "CHANGELOG.md").read_text().partition("\n## 0.3.0")[0].partition("\n## ")[2]
    gone = [name for name in promised if name not in offered]
    silent = [name for name in gone if not announced(changes, name, offered)]
    for name in silent:
        print("gone without an upgrade step:", name)
    note = "" if with_python else " (Python not checked)"
    print(f"{len(promised) - len(gone)} of {len(promised)} names still offered, {len(silent)} gone without an upgrade step{note}")
    return bool(silent)


if __name__ == "__main__":
    sys.exit(main())
