"""Made-up OSV records, and osv-scanner in offline mode."""

import contextlib
import json
import os
import pathlib
import subprocess
import zipfile
from collections.abc import Iterable
from typing import Any

from machine import need, run_json

VERSION = "2.2.2"
# The start of each ecosystem's package URLs.
PREFIXES = {"npm": "npm", "PyPI": "pypi", "Go": "golang", "Maven": "maven", "crates.io": "cargo", "RubyGems": "gem", "NuGet": "nuget",
            "Debian": "deb/debian", "Ubuntu": "deb/ubuntu", "Alpine": "apk/alpine", "Red Hat": "rpm/redhat"}

Record = dict[str, Any]
# An ecosystem, a name and a version.
Package = tuple[str, str, str]


def record(identifier: str, ecosystem: str, name: str, events: Iterable[tuple[str, str]] = (), versions: Iterable[str] = ()) -> Record:
    affected: dict[str, Any] = {"package": {"ecosystem": ecosystem, "name": name}, "versions": list(versions)}
    if listed := [{kind: version} for kind, version in events]:
        affected["ranges"] = [{"type": "SEMVER" if ecosystem in ("npm", "Go", "crates.io") else "ECOSYSTEM", "events": listed}]
    return {"schema_version": "1.7.4", "id": identifier, "modified": "2026-01-01T00:00:00Z",
            "summary": f"Malicious code in {name} ({ecosystem})", "affected": [affected]}


def write_feed(directory: pathlib.Path, records: Iterable[Record]) -> None:
    """Writes `all.zip`, and the same records as osv-scanner wants them, with an archive for each ecosystem."""
    with contextlib.ExitStack() as stack:
        def archive(parent: pathlib.Path) -> zipfile.ZipFile:
            parent.mkdir(parents=True, exist_ok=True)
            return stack.enter_context(zipfile.ZipFile(parent / "all.zip", "w", zipfile.ZIP_DEFLATED))

        whole = archive(directory)
        parts = {ecosystem: archive(directory / "osv-scanner" / ecosystem) for ecosystem in [*PREFIXES, "OSS-Fuzz"]}
        for one in records:
            text = json.dumps(one)
            for target in (whole, parts[one["affected"][0]["package"]["ecosystem"]]):
                target.writestr(f"{one['id']}.json", text)


class Scanner:
    """osv-scanner, which is installed from conda-forge on first use."""

    def __init__(self, program: pathlib.Path | None) -> None:
        prefix = pathlib.Path(os.environ.get("XDG_CACHE_HOME", pathlib.Path.home() / ".cache")) / f"quorate/osv-scanner-{VERSION}"
        self.program = program or prefix / "bin/osv-scanner"
        if program is None and not self.program.exists():
            micromamba = need("micromamba", f"it installs osv-scanner; or give --osv-scanner, with version {VERSION}")
            subprocess.run([micromamba, "create", "--quiet", "--yes", "--prefix", prefix, "--override-channels", "--channel",
                            "conda-forge", f"osv-scanner={VERSION}"], check=True)

    def scan(self, feed: pathlib.Path, target: str) -> dict[Package, bool]:
        """The packages in `target`, and whether the advisories in the directory `feed` affect them."""
        command = [self.program, "scan", "source", "--offline", "--all-packages", "--format", "json", "--lockfile", target]
        document = run_json(command, 7_200, may_fail=True, env={**os.environ, "OSV_SCANNER_LOCAL_DB_CACHE_DIRECTORY": str(feed)})
        found = [one for result in document["results"] for one in result["packages"]]
        return {(one["package"]["ecosystem"], one["package"]["name"], one["package"]["version"]): bool(one.get("vulnerabilities"))
                for one in found}
