"""A signed release passes each check of docs/install.md, and fails it once it is altered.

Usage: release.py QUORATE COPY_OF_RELEASE NEW_DIRECTORY
"""

import json
import re
import shutil
import subprocess
import sys
from os import environ
from pathlib import Path

from harness import Cluster
from servers import new_cluster

ROOT = Path(__file__).resolve().parents[2]


def components(cluster: Cluster, file: Path) -> set[str]:
    """The names in the SBOM that the ledger has for this file."""
    saved = cluster.home / f"{file.name}.json"
    cluster.run("inspect", str(file), "--save-sbom", str(saved))
    return {component["name"] for component in json.loads(saved.read_text())["components"]}


def main(quorate: str, directory: str, work: str) -> None:
    release = Path(directory)
    listed = (release / "SHA256SUMS").read_text().split()[1::2]
    packages = [release / name for name in listed if name != "COMMIT" and not name.endswith(".cdx.json")]
    tarball, wheel, image = (min(release.glob(name)) for name in ("quorate-[0-9]*64.tar.gz", "quorate_cli-*.whl", "quorate-[0-9]*.oci.tar"))
    with new_cluster(quorate, work) as cluster:
        cluster.start()
        key = cluster.home / "key"
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)
        for words in (["sign", release, key], ["notarize", release]):
            subprocess.run([ROOT / "tools/release", *words], env=cluster.environment | cluster.variables(), check=True)
        cluster.run("authenticate", f"oci://{image}", *map(str, packages))
        full, client, in_image = (components(cluster, file) for file in (tarball, wheel, image))
    assert {"librocksdb-sys", "openraft", "quorate-core"} <= full and "proptest" not in full, full
    assert "quorate-core" in client and "librocksdb-sys" not in client, client
    assert {"librocksdb-sys", "libc6"} <= in_image, in_image

    # The cluster has stopped, so the receipts are verified offline.
    shutil.copy(cluster.home / "cluster/client/default.policy", release / "releases.policy")
    (release / "allowed_signers").write_text(f"releases@example.org {key.with_suffix('.pub').read_text()}")
    block = re.search(r"```sh @download\n(.*?)```", (ROOT / "docs/install.md").read_text(), re.S)
    assert block

    def passed(file: Path) -> list[bool]:
        variables = {"HOME": str(release), "PATH": f"{Path(quorate).parent}:{environ['PATH']}", "FILE": file.name}
        checks = block[1].splitlines()
        return [not subprocess.run(check, shell=True, cwd=release, env=variables, capture_output=True).returncode for check in checks]

    for file in packages:
        assert passed(file) == [True, True, True], (file, passed(file))
    (release / "unlisted.deb").write_text("added later")
    assert passed(release / "unlisted.deb") == [True, False, False]
    for file, expected in ((tarball, [True, False, False]), (release / "SHA256SUMS", [False, True, True])):
        original = file.read_bytes()
        file.write_bytes(original + b"\n")
        assert passed(tarball) == expected, (file, passed(tarball))
        file.write_bytes(original)
    print(f"{len(packages)} files verify offline; an altered tarball and altered checksums are refused")


if __name__ == "__main__":
    main(*sys.argv[1:])
