"""A machine of the build system in `test_pipeline`: does one thing, and prints the answer of the ledger."""

import json
import subprocess
import sys
import tempfile
from collections.abc import Callable
from functools import partial
from typing import Any

from quorate import DeniedError
from quorate.notary import ImmudbWrapper

Answer = dict[str, Any]


def build(wrapper: ImmudbWrapper, source: str, package: str) -> Answer:
    """Build a package of a commit that is notarized, and notarize it with the commit that it was built from."""
    commit = wrapper.authenticate_git_repo(source)
    if commit.get("error"):
        return commit
    with tempfile.TemporaryDirectory() as folder:
        files = subprocess.run(["git", "-C", source, "archive", "HEAD"], check=True, capture_output=True).stdout
        subprocess.run(["tar", "-x", "-C", folder], input=files, check=True)
        subprocess.run(["dpkg-deb", "--build", "--root-owner-group", folder, package], check=True, stdout=sys.stderr)
    return wrapper.notarize_file(package, {"build": {"commit": commit["value"]["Hash"]}})


def main(task: str, *arguments: str) -> None:
    wrapper = ImmudbWrapper(retry_timeout=1)
    tasks: dict[str, Callable[..., Answer]] = {
        "notarize-commit": wrapper.notarize_git_repo,
        "build": partial(build, wrapper),
        "notarize": wrapper.notarize_file,
        "authenticate": wrapper.authenticate_file,
    }
    try:
        answer = tasks[task](*arguments)
    except DeniedError as error:
        answer = {"denied": str(error)}
    print(json.dumps(answer))  # noqa: T201  # the answer


if __name__ == "__main__":
    main(*sys.argv[1:])
