"""A cluster for the tests and for the examples in docstrings. ``QUORATE_BIN`` names the program."""

from typing import TYPE_CHECKING, Any

import pytest
import quorate

from tests.harness import Cluster

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path


@pytest.fixture(scope="session")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Run a cluster that everybody may use. Its variables name a key, because lifting a refusal needs a signature."""
    with Cluster(tmp_path_factory.mktemp("open") / "cluster", "--open") as cluster:
        cluster.use_api_key()
        yield cluster


@pytest.fixture
def ledger_name(cluster: Cluster, monkeypatch: pytest.MonkeyPatch, request: pytest.FixtureRequest) -> str:
    """Set the variables of a client, and make a ledger for this test alone."""
    for name, value in cluster.variables().items():
        monkeypatch.setenv(name, value)
    name = f"test-{abs(hash(request.node.nodeid)):x}"
    with quorate.Client() as client:
        client.create_ledger(name)
    monkeypatch.setenv("QUORATE_LEDGER", name)
    return name


@pytest.fixture
def ledger(ledger_name: str) -> Iterator[quorate.Ledger]:
    """Open the ledger of this test."""
    with quorate.Client() as client:
        yield client.ledger(ledger_name)


@pytest.fixture(autouse=True)
def _names_in_examples(request: pytest.FixtureRequest, tmp_path: Path) -> None:
    """Give the examples in docstrings what they use without making it."""
    if not isinstance(request.node, pytest.DoctestItem):
        return
    package = tmp_path / "app.deb"
    package.write_bytes(b"a package")
    names: dict[str, Any] = request.getfixturevalue("doctest_namespace")
    ledger = request.getfixturevalue("ledger")
    policy = tmp_path / "policy"
    policy.write_text(request.getfixturevalue("cluster").run("policy", "export", "--ledger", ledger.name).stdout)
    names.update(quorate=quorate, client=quorate.Client(), ledger=ledger, policy=policy, package=package)
