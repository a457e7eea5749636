"""``ImmudbWrapper`` reads current values, but its verdicts must be those of the whole history."""

import json
from typing import TYPE_CHECKING

import pytest
import quorate
from quorate.notary import ImmudbWrapper, authenticate

from tests.harness import Cluster
from tests.test_notary import repository

if TYPE_CHECKING:
    from pathlib import Path

__all__ = ["repository"]

NEVER = {"error": "it was never notarized"}


@pytest.fixture
def file(tmp_path: Path) -> Path:
    path = tmp_path / "app.rpm"
    path.write_bytes(b"app")
    return path


def amend(ledger: quorate.Ledger, key: str, value: object) -> None:
    """Write an amendment, as a builder may. The Rust client turns this attribute into the mark."""
    ledger.put(key, json.dumps(value), attributes={"\0amendment": ""})


def retract(ledger: quorate.Ledger, index: int) -> None:
    """Retract a transaction without repairing current values, as an interrupted ``quorate retract`` would."""
    ledger.put("_privileged/notary/retractions", json.dumps({"transactions": [[index, index]], "facts": []}))


def test_an_amendment_does_not_lift_an_untrust(
    ledger: quorate.Ledger, cluster: Cluster, file: Path, repository: Path
) -> None:
    wrapper = ImmudbWrapper()
    for written in (wrapper.notarize_file(file), wrapper.notarize_git_repo(repository)):
        cluster.run("untrust", f"hash:{written['key']}", "--signer", "security", "--ledger", ledger.name)
        amend(ledger, written["key"], written["value"])
        assert wrapper.verified_get(written["key"])["value"] == written["value"]
    refused = {"error": "it is recorded as untrusted by security"}
    assert wrapper.authenticate_file(file) == wrapper.authenticate_git_repo(repository) == refused

    # The last record before this value is the amendment, which says "trusted".
    assert "does not lift" in wrapper.authenticate(wrapper.notarize(written["key"], "text")["key"])["error"]


def test_an_amendment_does_not_lift_the_status_of_another_value(ledger: quorate.Ledger) -> None:
    wrapper, key = ImmudbWrapper(), "ab" * 32
    for number in (1, 2):
        amend(ledger, key, {"build": number})
        assert wrapper.authenticate(key)["value"] == {"build": number}
    wrapper.notarize(key, {"Status": "untrusted"})
    amend(ledger, key, {})
    assert wrapper.authenticate(key) == {"error": "it is recorded as untrusted by nobody"}
    assert wrapper.notarize(key, {}) == wrapper.authenticate(key)


def test_a_retracted_write_does_not_count(
    ledger: quorate.Ledger, cluster: Cluster, file: Path, repository: Path
) -> None:
    wrapper, key = ImmudbWrapper(), "ab" * 32
    for written in (wrapper.notarize_file(file), wrapper.notarize_git_repo(repository), wrapper.notarize(key, "text")):
        retract(ledger, written["id"])
    assert wrapper.authenticate_file(file) == wrapper.authenticate_git_repo(repository) == NEVER
    assert wrapper.authenticate(key) == NEVER

    genuine = wrapper.notarize_file(file, {"build": "genuine"})
    retract(ledger, wrapper.notarize_file(file, {"build": "forged"})["id"])
    assert wrapper.authenticate_file(file) == genuine

    cluster.run("untrust", str(file), "--ledger", ledger.name)
    retract(ledger, wrapper.notarize_file(file, retrust=True)["id"])
    assert "untrusted" in wrapper.authenticate_file(file)["error"]
    wrapper.notarize(genuine["key"], "text")
    assert "does not lift" in wrapper.authenticate_file(file)["error"]


def test_an_unreadable_retraction_may_cover_any_value(ledger: quorate.Ledger, file: Path) -> None:
    wrapper = ImmudbWrapper()
    keys = [wrapper.notarize_file(file)["key"], wrapper.notarize("ab" * 32, "text")["key"]]
    ledger.put("_privileged/notary/retractions", "junk")
    assert "cannot be read" in wrapper.authenticate(keys[0])["error"]
    assert "error" in wrapper.authenticate(keys[1])


def test_a_builder_records_again_but_cannot_lift(
    file: Path, repository: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with Cluster(tmp_path / "cluster") as cluster:
        for name, value in cluster.variables().items():
            monkeypatch.setenv(name, value)
        operator = cluster.folder / "operator/operator"
        as_operator = (f"--cert={operator}.crt", f"--cert-key={operator}.key")
        key = cluster.run("access", "add", "ci", "--role=builder", "--ledger=default", *as_operator).stdout.strip()
        wrapper = ImmudbWrapper(password=key)
        for revision in (1, 2):
            assert wrapper.notarize_file(file) == wrapper.authenticate_file(file)
            assert wrapper.notarize_git_repo(repository) == wrapper.authenticate_git_repo(repository)
            assert wrapper.authenticate_file(file)["revision"] == revision

        cluster.run("untrust", str(file), *as_operator)
        with pytest.raises(quorate.RetrustRequiredError):
            wrapper.notarize_file(file)
        with pytest.raises(quorate.DeniedError, match="cannot lift") as denied:
            wrapper.notarize_file(file, retrust=True)
        assert denied.value.reason == "lift_denied"
        assert authenticate(quorate.Client(api_key=key).ledger(), file).findings[0].status == "untrusted"
