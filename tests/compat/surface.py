#!/usr/bin/env python3
"""Lists every name that a release offers to programs, and checks that a later release still offers each.

    surface.py record QUORATE CHECKOUT > surface-COMMIT.txt
    surface.py check  QUORATE CHECKOUT surface-COMMIT.txt...

A name may leave the help text, as long as it is still accepted. PYTHON names an interpreter that has the package
`quorate`; without it the Python names are skipped, and without Go the Go declarations.
"""

import os
import re
import shutil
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


def go_declarations(checkout: Path) -> Iterator[str]:
    """The exported functions, types, fields, constants and variables. The names of the generated stubs follow from the protocol."""
    for package in ("client/go", "client/go/notary"):
        text = subprocess.run(["go", "doc", "-all", "."], cwd=checkout / package, capture_output=True, text=True, check=True).stdout
        group = ""
        for line in text.splitlines():
            code = " ".join(line.split("//")[0].split())
            if group and line.startswith((")", "}")):
                group = ""
            elif group and re.match(r"\t[A-Z]", line):
                yield f"go {package} {group}: {code.split(' =')[0]}"
            elif not group and re.match(r"(func|type|const|var) ", line):
                if code.endswith(("{", "(")):
                    group = code[:-2]
                else:
                    yield f"go {package} {code.split(' =')[0]}"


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
    if shutil.which("go") and (checkout / "client/go").is_dir():
        yield from go_declarations(checkout)


def accepted(quorate: str, name: str) -> bool:
    kind, *words = name.split()
    return kind == "command" and not re.search("unexpected argument|unrecognized subcommand", run(quorate, *words, "--help"))


def main() -> int:
    verb, quorate, checkout = sys.argv[1:4]
    offered = set(names(quorate, Path(checkout)))
    if verb == "record":
        print("\n".join(sorted(offered)))
        return 0
    promised = sorted({name for file in sys.argv[4:] for name in Path(file).read_text().splitlines()})
    for kind, is_available in [("python", "PYTHON" in os.environ), ("go", shutil.which("go"))]:
        if not is_available:
            subprocess.run([Path(__file__).resolve().parents[2] / "tools/skip", f"the {kind} names of earlier releases"], check=True)
            promised = [name for name in promised if not name.startswith(f"{kind} ")]
    gone = [name for name in promised if name not in offered and not accepted(quorate, name)]
    for name in gone:
        print("gone:", name)
    print(f"{len(promised) - len(gone)} of {len(promised)} names still offered")
    return bool(gone)


if __name__ == "__main__":
    sys.exit(main())
