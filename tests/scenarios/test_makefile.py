"""Every make command that a file of the project shows names a target, and an argument, that exist."""

import os
import re
import subprocess
import tomllib
from collections.abc import Iterator
from pathlib import Path

import pytest

from shell import ROOT

# A command is in backticks, in a workflow's step, or at the start of a line of code.
QUOTED = re.compile(r"(?:`(?:\w+=\S+ )*|run: )make ((?:[a-z][-\w]*|[A-Z_]+=[^\s`\\]+| )+)")
CODE = re.compile(r"^ *(?:\$ )?make ((?:[a-z][-\w]*|[A-Z_]+=\S+| )+)", re.MULTILINE)
NOT_SOURCE = {".git", "target", "node_modules", "__pycache__"}
# The changelog names targets that have been removed.
NOT_CHECKED = {ROOT / "CHANGELOG.md", Path(__file__).resolve()}


def make(target: str) -> str:
    environment = os.environ | {"MAKEFLAGS": ""}
    return subprocess.check_output(["make", "--silent", target], cwd=ROOT, env=environment, text=True)


@pytest.fixture(scope="module")
def offered() -> set[str]:
    """Each target, and each pair of a target and its argument, such as `long NAME=jepsen`."""
    targets = re.findall(r"^([a-z][-a-z ]*):", (ROOT / "Makefile").read_text(), re.MULTILINE)
    suites = make("help").rpartition("Suites of test-interop:")[2].split()
    named = re.findall(r"^make (\w+ NAME=\S+)", make("long") + make("measure"), re.MULTILINE)
    return {*" ".join(targets).split(), *named, *(f"test-interop ONLY={suite}" for suite in suites)}


def texts() -> Iterator[tuple[Path, str]]:
    for directory, directories, files in ROOT.walk():
        directories[:] = [name for name in directories if name not in NOT_SOURCE]
        for path in (directory / name for name in files):
            if path not in NOT_CHECKED and path.is_file():
                yield path, path.read_text(errors="replace")


def mentions(path: Path, text: str) -> Iterator[str]:
    code = {".md": "".join(text.split("```")[1::2]), ".yml": text}.get(path.suffix, "")
    for command in QUOTED.findall(text) + CODE.findall(code):
        target = ""
        for word in command.split():
            if "=" not in word:
                target = word
                yield target
            elif word.startswith(("NAME=", "ONLY=")) and not word.endswith("=..."):
                yield f"{target} {word}"


def test_every_make_command_in_the_tree_exists(offered):
    found = {(path, mention) for path, text in texts() for mention in mentions(path, text)}
    assert (ROOT / ".github/workflows/release.yml", "dist") in found
    assert sorted(f"{path}: make {mention}" for path, mention in found if mention not in offered) == []


@pytest.mark.parametrize(
    "text",
    ["`make tset`", "`make long NAME=jespen`", "`make measure NAME=jepsen`", "```sh\nmake test-interop ONLY=c\n```"],
)
def test_a_wrong_command_is_found(offered, text):
    assert not offered.issuperset(mentions(Path("page.md"), text))


def test_every_long_test_needs_targets_that_exist(offered):
    tests = tomllib.loads((ROOT / "tests/long.toml").read_text())
    needs = {need.replace("suite-", "test-interop ONLY=") for test in tests.values() for need in test["needs"]}
    assert needs <= offered
