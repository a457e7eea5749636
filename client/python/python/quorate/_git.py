"""Reads the commit that a git repository has checked out. The crate ``quorate-notary`` derives its keys."""

import os
import subprocess
from pathlib import Path
from urllib.parse import urlsplit

from quorate._native import Commit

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


def head(folder: str | os.PathLike[str]) -> Commit:
    """Read the commit that is checked out in a folder, which must be the top directory of a repository."""
    _require_repository(folder)
    commit, _, ancestors = _git(folder, "rev-list", "HEAD", "--").decode().partition("\n")
    content = _git(folder, "cat-file", "commit", commit)
    try:
        return Commit(commit, content, ancestors)
    except ValueError as error:
        raise ValueError(f"git in {os.fspath(folder)}: {error}") from None


def _require_repository(folder: str | os.PathLike[str]) -> None:
    """Refuse a subdirectory, as ``immudb_wrapper`` does. Git would answer about the repository around it."""
    # This is a bare repository, or the directory .git itself.
    if _git(folder, "rev-parse", "--git-dir") == b".\n":
        return
    try:
        # In worktrees and submodules, .git is a file that names the repository.
        _git(folder, "rev-parse", "--resolve-git-dir", ".git")
    except ValueError:
        raise ValueError(
            f"{os.fspath(folder)} is not a git repository, but a directory inside one: give its top directory"
        ) from None


def place(folder: str | os.PathLike[str]) -> str:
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
