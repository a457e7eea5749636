"""Every interface gives the same status for the same artifacts.

It needs them all, so ``make test-interop ONLY=agreement`` runs it.
"""

import contextlib
import hashlib
import json
import os
import shutil
import subprocess
import tarfile
import urllib.request
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
import quorate
from quorate.notary import ImmudbWrapper, authenticate

from tests.harness import Cluster, free_port, is_ready, until

if TYPE_CHECKING:
    from collections.abc import Iterator

ROOT = Path(__file__).parents[3]
EXPECTED = {
    "plain": "trusted",
    "clean": "trusted",
    "lifted": "trusted",
    "exempt": "trusted",
    "never": "unknown",
    "forged": "unknown",
    "revoked": "untrusted",
    "library": "untrusted",
    "application": "untrusted",
    "covered": "untrusted",
    "package.tgz": "untrusted",
    "attested": "untrusted",
    "aged": "unsupported",
    "damaged": "invalid",
}
UNRECORDED = {"never", "forged"}
# These have an SBOM or a version range, which Go does not read.
BEYOND_GO = {"clean", "exempt", "library", "application", "covered", "package.tgz", "attested", "aged", "damaged"}


def digest(name: str) -> str:
    return hashlib.sha256(Path(name).read_bytes()).hexdigest()


def sbom(component: dict[str, Any]) -> dict[str, Any]:
    return {"bomFormat": "CycloneDX", "components": [{"name": "part", **component}]}


def create_files() -> None:
    for name in EXPECTED:
        Path(name).write_text(name)
    Path("package.json").write_text('{"name": "ranged", "version": "1.5.0"}')
    with tarfile.open("package.tgz", "w:gz") as archive:
        archive.add("package.json", "package/package.json")


def record(cluster: Cluster) -> None:
    contents: dict[str, dict[str, Any]] = {
        "clean": {"purl": "pkg:npm/harmless@1.0.0"},
        "library": {"purl": "pkg:npm/malware@1.0.0"},
        "application": {"hashes": [{"alg": "SHA-256", "content": digest("library")}]},
        "covered": {"purl": "pkg:npm/ranged@1.0.0"},
        "exempt": {"purl": "pkg:npm/ranged@1.1.0"},
        "aged": {"purl": "pkg:npm/old@1.0.0"},
        "damaged": {"purl": "pkg:npm/hidden@1.0.0"},
    }
    for name, component in contents.items():
        Path(f"{name}.json").write_text(json.dumps(sbom(component)))
        cluster.run("notarize", name, f"--sbom={name}.json")
    cluster.run("notarize", "plain", "lifted", "revoked", "package.tgz", "attested")
    statement = {
        "_type": "https://in-toto.io/Statement/v1",
        "subject": [{"name": "attested", "digest": {"sha512": hashlib.sha512(b"attested").hexdigest()}}],
        "predicateType": "https://example.org/inventory",
        "predicate": sbom(contents["library"]),
    }
    Path("statement.json").write_text(json.dumps(statement))
    cluster.run("attest", "statement.json")
    cluster.run("delete", f"sbom/{digest('damaged.json')}/0")
    cluster.run("untrust", "revoked", "lifted", "pkg:npm/malware@1.0.0", "--reason=backdoor")
    cluster.run("untrust", "pkg:npm/ranged@<2.0.0", "--advisory=DEMO-1")
    cluster.run("unsupport", "pkg:npm/old@1.0.0")
    cluster.operate("notarize", "lifted", "--retrust")
    cluster.operate("advisory", "exempt", "DEMO-1", "exempt", "--expires-in=1d", "--reason=not reachable")

    cluster.operate("access", "add", "logs", "--role=writer", "--ledger=default", "--out=logs.key")
    for name in ("forged", "revoked"):
        value = {"Name": name, "Kind": "file", "Size": 1, "Hash": digest(name), "Status": "trusted"}
        cluster.run("put", digest(name), json.dumps(value), "--api-key-file=logs.key")


@contextlib.contextmanager
def gateway(cluster: Cluster) -> Iterator[str]:
    address = f"127.0.0.1:{free_port()}"
    cluster.operate("access", "grant", "anonymous", "--role=reader", "--ledger=default")
    with subprocess.Popen([cluster.program, "gateway", "--api", "--console", f"--listen={address}"]) as process:
        try:
            until(lambda: is_ready(address), "the gateway is ready")
            yield f"http://{address}"
        finally:
            process.kill()


def post(url: str, route: str, **fields: str) -> list[str]:
    body = json.dumps({"artifacts": [{"id": f"sha256:{digest(name)}"} for name in EXPECTED], **fields})
    headers = {"Content-Type": "application/json"}
    request = urllib.request.Request(f"{url}/v1/ledgers/default/{route}", body.encode(), headers)  # noqa: S310
    with urllib.request.urlopen(request, timeout=60) as response:  # noqa: S310
        return [row["status"] for row in json.load(response)["artifacts"]]


def lines(*command: str | Path, cwd: Path | None = None) -> list[str]:
    return subprocess.run(command, cwd=cwd, stdout=subprocess.PIPE, text=True, check=True).stdout.split()


def document(cluster: Cluster, *arguments: str) -> Any:
    return json.loads(cluster.run(*arguments, "--output=json", check=False).stdout)


def ask_everything(cluster: Cluster, url: str) -> dict[str, list[str]]:
    def statuses(*arguments: str) -> list[str]:
        return [row["status"] for row in document(cluster, *arguments)["artifacts"]]

    Path("gate.toml").write_text('mode = "enforce"')
    policy = cluster.folder / "client/default.policy"
    with quorate.Client() as client:
        python = [finding.status for finding in authenticate(client.ledger("default"), *EXPECTED).findings]
    return {
        "authenticate": statuses("authenticate", *EXPECTED),
        "authenticate by digest": statuses("authenticate", *(f"hash:{digest(name)}" for name in EXPECTED)),
        "gate": statuses("authenticate", *EXPECTED, "--gate=gate.toml"),
        "explain": [statuses("explain", name)[0] for name in EXPECTED],
        "inspect": [document(cluster, "inspect", name)["status_now"] for name in EXPECTED],
        "JSON API": post(url, "authenticate"),
        "JSON API gate": post(url, "gate", policy='mode = "enforce"'),
        "Python": python,
        "npm and console": lines("node", ROOT / "tests/verdicts/ask.mjs", f"{url}/console/", policy, *EXPECTED),
    }


def test_every_interface_agrees(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", f"{os.environ['PATH']}:/usr/local/go/bin")
    for tool, variable in [("node", "QUORATE_NEED_NODE"), ("go", "QUORATE_NEED_GO")]:
        if not shutil.which(tool):
            subprocess.run([ROOT / "tools/skip", f"the agreement of verdicts: no {tool}", variable], check=True)
            pytest.skip(f"{tool} is not installed")
    monkeypatch.chdir(tmp_path)
    # The SQL copy behind `impact` must not go to the user's cache, where Go's compiled packages stay.
    monkeypatch.setenv("GOCACHE", lines("go", "env", "GOCACHE")[0])
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    create_files()
    with Cluster(tmp_path / "cluster", nodes=1) as cluster:
        for name, value in cluster.variables().items():
            monkeypatch.setenv(name, value)
        record(cluster)
        with gateway(cluster) as url:
            for interface, found in ask_everything(cluster, url).items():
                assert dict(zip(EXPECTED, found, strict=False)) == EXPECTED, interface

        wrapper = ImmudbWrapper(database="default")
        passed = {name for name in EXPECTED if wrapper.authenticate_file(name).get("verified")}
        assert passed == {name for name, status in EXPECTED.items() if status == "trusted"}

        recorded = {name: status for name, status in EXPECTED.items() if name not in UNRECORDED}
        listed = {row["name"]: row["status_now"] for row in document(cluster, "list", "--latest")["artifacts"]}
        assert {name: listed[name] for name in recorded} == recorded
        assert not UNRECORDED & listed.keys()

        affected = {row["name"]: row["status"] for row in document(cluster, "impact")["artifacts"]}
        assert affected == {name: EXPECTED[name] for name in affected}
        assert {name for name, status in recorded.items() if status != "trusted"} <= affected.keys()
        uses = document(cluster, "where-used", "pkg:npm/malware")["artifacts"]
        assert {row["name"]: row["status"] for row in uses} == dict.fromkeys(
            ["library", "application", "attested"], "untrusted"
        )

        digests = map(digest, EXPECTED)
        found = lines(
            "go", "run", "-race", "-trimpath", ROOT / "tests/verdicts/ask.go", *digests, cwd=ROOT / "client/go"
        )
        assert dict(zip(EXPECTED, found, strict=False)) == {
            name: "undecided" if name in BEYOND_GO else status for name, status in EXPECTED.items()
        }
