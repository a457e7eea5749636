"""A release passes each check of docs/install.md, and fails it once it is altered. Usage: release.py QUORATE ARCHIVE NEW_FOLDER"""

import json
import re
import shutil
import subprocess
import sys
from os import environ
from pathlib import Path

from cluster import Cluster

ROOT = Path(__file__).resolve().parents[2]


def main(quorate, archive, folder):
    archive = Path(archive)
    release = archive.parent
    with Cluster(quorate, folder) as cluster:
        cluster.start_nodes()
        key = cluster.folder / "key"
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)
        # Cargo needs the real home. No setting of the user's may lead to another ledger.
        variables = {name: value for name, value in environ.items() if not name.startswith("QUORATE_")}
        variables |= {"QUORATE_CONFIG": f"{folder}/.config/quorate/contexts.toml", "QUORATE_TRUST_DIR": f"{folder}/trust"}
        subprocess.run([ROOT / "tools/release", quorate, release, key], env=variables, check=True)
        cluster.run("authenticate", str(archive))
        cluster.run("inspect", str(archive), "--save-sbom", "kept.json")
    names = {component["name"] for component in json.loads((cluster.folder / "kept.json").read_text())["components"]}
    assert {"librocksdb-sys", "openraft", "quorate-core"} <= names and "proptest" not in names, names

    shutil.copy(cluster.folder / "cluster/client/default.policy", release / "releases.policy")
    (release / "allowed_signers").write_text(f"releases@example.org {key.with_suffix('.pub').read_text()}")
    checks = re.search(r"```sh @download\n(.*?)```", (ROOT / "docs/install.md").read_text(), re.S)[1].splitlines()
    variables = cluster.variables | {"PATH": f"{Path(quorate).parent}:{environ['PATH']}", "FILE": archive.name}

    def passed():
        return [not subprocess.run(check, shell=True, cwd=release, env=variables, capture_output=True).returncode for check in checks]

    assert passed() == [True, True, True], passed()
    for file, expected in ((archive, [True, False, False]), (release / "SHA256SUMS", [False, True, True])):
        original = file.read_bytes()
        file.write_bytes(original + b"\n")
        assert passed() == expected, (file, passed())
        file.write_bytes(original)
    print(f"signed and notarized with {len(names)} components; an altered archive and altered checksums are refused")


if __name__ == "__main__":
    main(*sys.argv[1:])
