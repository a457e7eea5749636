"""A build system in the shape of AlmaLinux's: what is not notarized is not built, and every package is notarized.

Its parts run as processes of their own, as on their machines, and use the interface of ``immudb_wrapper`` alone.
Meanwhile one node after the other is killed and started again.
"""

import itertools
import json
import os
import shutil
import subprocess
import sys
import threading
import uuid
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
import quorate
from quorate.notary import ImmudbWrapper

from tests.harness import Cluster
from tests.test_notary import git

if TYPE_CHECKING:
    from collections.abc import Iterator

MACHINE = Path(__file__).with_name("machine.py")


@pytest.fixture
def closed_cluster(tmp_path: Path) -> Iterator[Cluster]:
    """Run a cluster in which only the build system may write, and everybody may read."""
    with Cluster(tmp_path / "cluster") as cluster:
        operator = cluster.folder / "operator"
        access = ("access", "--cert", str(operator / "operator.crt"), "--cert-key", str(operator / "operator.key"))
        cluster.run(*access, "add", "builds", "--role", "notary", "--ledger", "default", f"--out={tmp_path / 'key'}")
        cluster.run(*access, "grant", "anonymous", "--role", "reader", "--ledger", "default")
        yield cluster


class Machines:
    """Runs a part of the build system on a machine of its own, with or without the key that may write."""

    def __init__(self, cluster: Cluster, folder: Path) -> None:
        self._settings = {
            "IMMUDB_ADDRESS": cluster.variables()["QUORATE_ENDPOINTS"],
            "IMMUDB_PUBLIC_KEY_FILE": str(cluster.folder / "client"),
        }
        self._folder = folder

    def run(self, machine: str, *arguments: object, key: str = "") -> dict[str, object]:
        home = self._folder / machine
        home.mkdir(exist_ok=True)
        environment = {"PATH": os.environ["PATH"], "HOME": str(home), "IMMUDB_USERNAME": machine}
        command = [sys.executable, str(MACHINE), *map(str, arguments)]
        ran = subprocess.run(
            command,
            env=environment | self._settings | ({"IMMUDB_PASSWORD": key} if key else {}),
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )
        assert ran.returncode == 0, ran.stderr
        answer: dict[str, object] = json.loads(ran.stdout)
        return answer


class Killer(threading.Thread):
    """Kills one node after the other and starts it again, until it is told to stop."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__()
        self._cluster = cluster
        self._enough = threading.Event()
        self.killed = 0

    def run(self) -> None:
        for node in itertools.cycle(self._cluster.nodes.values()):
            node.kill()
            self.killed += 1
            if self._enough.wait(1):
                return
            self._cluster.start()

    def stop(self) -> None:
        self._enough.set()
        self.join()


@pytest.mark.skipif(shutil.which("dpkg-deb") is None, reason="there is no dpkg-deb to build a package with")
def test_only_what_is_notarized_is_built_and_installed(closed_cluster: Cluster, tmp_path: Path) -> None:
    machines, key = Machines(closed_cluster, tmp_path), (tmp_path / "key").read_text()
    source = tmp_path / "source"
    (source / "DEBIAN").mkdir(parents=True)
    (source / "DEBIAN/control").write_text(
        "Package: hello\nVersion: 1.0\nArchitecture: all\nMaintainer: Ada <ada@example.org>\nDescription: greets\n"
    )
    git(source, "init", "-q")
    killer = Killer(closed_cluster)
    killer.start()
    try:
        # Until each node has died during the work, so the leader too.
        while killer.killed <= len(closed_cluster.nodes):
            assert killer.is_alive()
            release(machines, key, source)
    finally:
        killer.stop()
    assert "hello_1.0_all.deb" in closed_cluster.run("list", "--since=1h", "--author=builds").stdout


def test_a_revoked_key_and_an_outage_are_raised(closed_cluster: Cluster, tmp_path: Path) -> None:
    def wrapper(key: str | None) -> ImmudbWrapper:
        address, policy = closed_cluster.variables()["QUORATE_ENDPOINTS"], closed_cluster.folder / "client"
        return ImmudbWrapper("ci", key, "default", address, tmp_path / "trust", policy, timeout=2, max_retries=0)

    builder, reader = wrapper((tmp_path / "key").read_text()), wrapper(None)
    assert builder.notarize("k", {}) == reader.authenticate("k")
    operator = closed_cluster.folder / "operator"
    closed_cluster.run(
        "access", "revoke", "builds", "--all", f"--cert={operator}/operator.crt", f"--cert-key={operator}/operator.key"
    )
    for write in (builder.notarize, builder.verified_set, reader.notarize):
        with pytest.raises(quorate.DeniedError):
            write("k", {})
    closed_cluster.close()
    # Only this call does not log in again in immudb_wrapper.
    assert "no replica answered" in reader.verified_get("k")["error"]
    with pytest.raises(quorate.UnavailableError):
        reader.authenticate("k")


def release(machines: Machines, key: str, source: Path) -> None:
    """Take a new commit through the build system, and then a tampered one."""
    script = f"#!/bin/sh\necho hello {uuid.uuid4()}\n"
    (source / "hello").write_text(script)
    git(source, "add", ".")
    git(source, "commit", "-q", "-m", "hello 1.0")
    commit = machines.run("git", "notarize-commit", source, key=key)
    package = source.with_name("hello_1.0_all.deb")
    built = machines.run("builder", "build", source, package, key=key)
    assert built["value"]["Metadata"]["build"] == {"commit": commit["key"]}  # type: ignore[index]
    assert commit["revision"] == built["revision"] == 1, "a write that was repeated is done once"
    subprocess.run(["dpkg-deb", "--extract", package, source.with_name("installed")], check=True)
    assert (source.with_name("installed") / "hello").read_text() == script

    # A reader has no key. It finds the record, and can write none.
    assert machines.run("reader", "authenticate", package) == built
    assert "not allowed" in str(machines.run("reader", "notarize", package)["denied"])
    with package.open("ab") as file:
        file.write(b"\0")
    assert machines.run("reader", "authenticate", package) == {"error": "it was never notarized"}

    (source / "hello").write_text("#!/bin/sh\necho goodbye\n")
    git(source, "commit", "-q", "-a", "-m", "hello 1.0")
    refused = machines.run("builder", "build", source, source.with_name("tampered.deb"), key=key)
    assert refused == {"error": "it was never notarized"}
    assert not source.with_name("tampered.deb").exists()
