"""Passes the package files of a dnf transaction to `quorate gate packages`. It must run on Python 3.6."""

import json
import logging
import shlex
import subprocess
from typing import Any, Dict, List

import dnf

COMMAND_LINE = "@commandline"


def describe(package: Any) -> Dict[str, object]:
    return {
        "path": package.localPkg(),
        "type": "rpm",
        "name": package.name,
        "version": package.evr,
        "repositories": [] if package.reponame == COMMAND_LINE else [package.reponame],
    }


def check(command: str, packages: List[Any]) -> None:
    """Raises an error unless every package may be installed."""
    files = json.dumps([describe(package) for package in packages]).encode()
    ran = subprocess.run(shlex.split(command), input=files, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    output = ran.stdout.decode(errors="replace").rstrip()
    if ran.returncode != 0:
        raise dnf.exceptions.Error(f"Quorate stopped the transaction (exit code {ran.returncode}):\n{output}")
    if output:
        logging.getLogger("dnf.plugin").warning("%s", output)
