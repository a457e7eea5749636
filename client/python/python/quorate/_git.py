"""The commit that a git repository has checked out, as it is notarized.

A commit has two keys. `Commit.key` is that of ``immudb_wrapper``: the SHA-256 of a JSON text with all ancestors.
`Commit.object_key` is that of ``quorate notarize git://``: the SHA-256 of the commit object.

The text must be the same, byte for byte, as the one that ``immudb_wrapper`` makes with GitPython, or no commit is found
that was notarized before. ``tests/test_git.py`` compares the two.
"""

from __future__ import annotations

import hashlib
import json
import os
import re
import subprocess
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

# With these, git would answer about another repository, or put other commits in the place of those that are there.
_OTHERS = ("GIT_DIR", "GIT_WORK_TREE", "GIT_COMMON_DIR", "GIT_INDEX_FILE")
_AS_STORED = {
    "GIT_NO_REPLACE_OBJECTS": "1",
    "GIT_GRAFT_FILE": "/dev/null/none",
    # Nothing is fetched.
    "GIT_ALLOW_PROTOCOL": "",
    "GIT_TERMINAL_PROMPT": "0",
    "LC_ALL": "C",
}
_SETTINGS = ("core.useReplaceRefs=false", "core.commitGraph=false", "core.fsmonitor=false")


@dataclass(frozen=True)
class Commit:
    """A commit."""

    name: str
    """``git@HOST:PATH@`` and seven digits of its id. Without a remote repository, the folder is named."""
    id: str
    text: str
    """The JSON text that `key` is the hash of."""
    git_object: bytes

    @property
    def key(self) -> str:
        """The key of the record that ``immudb_wrapper`` writes and reads."""
        return hashlib.sha256(self.text.encode()).hexdigest()

    @property
    def object_key(self) -> str:
        """The key of the record that the command line writes and reads."""
        return hashlib.sha256(self.git_object).hexdigest()

    @property
    def subject(self) -> str:
        """The first line of the message."""
        message: str = json.loads(self.text)["Message"]
        return message.partition("\n")[0]


def head(folder: str | os.PathLike[str]) -> Commit:
    """Read the commit that is checked out in a folder."""
    history = _git(folder, "rev-list", "HEAD", "--").decode().split()
    commit, ancestors = history[0], history[1:]
    content = _git(folder, "cat-file", "commit", commit)
    algorithm = "sha1" if len(commit) == 40 else "sha256"  # noqa: PLR2004
    if hashlib.new(algorithm, b"commit %d\0" % len(content) + content).hexdigest() != commit:
        raise ValueError(f"git in {os.fspath(folder)}: what it gives as commit {commit} is another object")
    text = json.dumps(_describe(commit, content, ancestors))
    return Commit(f"{_place(folder)}@{commit[:7]}", commit, text, content)


def _describe(commit: str, content: bytes, ancestors: list[str]) -> dict[str, Any]:
    head, _, message = content.partition(b"\n\n")
    # A line that begins with a space continues the one before.
    lines = (line.partition(b" ") for line in re.split(rb"\n(?! )", head))
    fields = {name.decode(): value.replace(b"\n ", b"\n") for name, _, value in lines}
    # GitPython reads every commit as UTF-8, whatever encoding it declares.
    signature = fields.get("gpgsig", b"")
    return {
        "Author": _person(fields["author"].decode(errors="replace")),
        "Commit": commit,
        "Committer": _person(fields["committer"].decode(errors="replace")),
        "Message": message.decode(errors="replace"),
        "PGPSignature": signature.decode(errors="ignore").rstrip("\n"),
        "Parents": ancestors,
        "Tree": fields["tree"].decode(),
    }


def _person(line: str) -> dict[str, str]:
    name, _, rest = line.partition("<")
    email, _, when = rest.partition(">")
    seconds, offset = when.split()[-2:]
    shift = timedelta(hours=int(offset[1:-2]), minutes=int(offset[-2:]))
    # Old tools have written zones that no clock has.
    zone = timezone(-shift if offset.startswith("-") else shift) if shift.days == 0 else timezone.utc
    time = datetime.fromtimestamp(int(seconds), zone)
    return {"Email": email, "Name": name.rstrip(), "When": time.strftime("%Y-%m-%dT%H:%M:%S%z")}


def _place(folder: str | os.PathLike[str]) -> str:
    """Name the repository that this one was cloned from, without whoever cloned it."""
    try:
        url = _git(folder, "config", "--get", "remote.origin.url").decode().strip()
    except ValueError:
        url = ""
    if "://" in url:
        parts = urlsplit(url)
        host, path = parts.netloc.rpartition("@")[2], parts.path.lstrip("/")
    else:
        host, _, path = url.rpartition("@")[2].partition(":")
    return f"git@{host}:{path}" if host and path else f"git@localhost:{Path(folder).resolve().name}"


def _git(folder: str | os.PathLike[str], *arguments: str) -> bytes:
    environment = {name: value for name, value in os.environ.items() if name not in _OTHERS} | _AS_STORED
    settings = [word for setting in _SETTINGS for word in ("-c", setting)]
    command = ["git", "-C", os.fspath(folder), *settings, *arguments]
    ran = subprocess.run(command, env=environment, stdin=subprocess.DEVNULL, capture_output=True, check=False)
    if ran.returncode == 0:
        return ran.stdout
    said = ran.stderr.decode(errors="replace").strip()
    raise ValueError(f"git in {os.fspath(folder)}: {said or 'no answer'}")
