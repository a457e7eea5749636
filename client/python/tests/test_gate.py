import asyncio
import hashlib
import json
import socket
from typing import TYPE_CHECKING

import pytest
import quorate
from quorate.notary import Decision, GatePolicy, GateResult, authenticate, check_gate

if TYPE_CHECKING:
    from pathlib import Path

    from tests.harness import Cluster

COMPONENT = "pkg:pypi/demo@1"
DEFAULTS = GatePolicy('mode = "enforce"')


@pytest.fixture
def app(ledger: quorate.Ledger, cluster: Cluster, tmp_path: Path) -> Path:
    """Notarize a file whose SBOM lists `COMPONENT`."""
    file, sbom = tmp_path / "app", tmp_path / "sbom.json"
    file.write_bytes(b"app")
    sbom.write_text(json.dumps({"bomFormat": "CycloneDX", "components": [{"name": "demo", "purl": COMPONENT}]}))
    cluster.run("notarize", str(file), "--sbom", str(sbom), "--ledger", ledger.name)
    return file


def test_decisions_are_those_of_the_command_line(ledger: quorate.Ledger, cluster: Cluster, app: Path) -> None:
    allowed = Decision(str(app), hashlib.sha256(b"app").hexdigest(), allowed=True, refusals=())
    assert check_gate(ledger, app, policy=DEFAULTS) == GateResult(allowed=True, mode="enforce", decisions=(allowed,))
    assert not check_gate(ledger, app, "pkg:pypi/other@1", policy=DEFAULTS)

    cluster.run("untrust", COMPONENT, "--ledger", ledger.name)
    file = app.with_name("gate.toml")
    file.write_text(f'ledger = "{ledger.name}"\napprovals.authors = ["qa"]')
    result = check_gate(ledger, app, policy=file)
    assert result == check_gate(ledger, app, policy=str(file))
    assert result == check_gate(ledger, app, policy=GatePolicy(file.read_text()))
    assert not result
    refusals = result.decisions[0].refusals
    assert [refusal.rule for refusal in refusals] == ["components", "approvals"]
    printed = cluster.run("authenticate", str(app), "--gate", str(file), "-o", "json", check=False).stdout
    expected = json.loads(printed)["artifacts"][0]["refusals"]
    assert [vars(refusal) | {"artifact": str(app)} for refusal in refusals] == expected

    reported = check_gate(ledger, app, policy=GatePolicy('mode = "report"'))
    assert (reported.allowed, reported.mode, reported.decisions[0].refusals) == (True, "report", refusals[:1])


def test_an_untrusted_component_is_a_concern(ledger: quorate.Ledger, cluster: Cluster, app: Path) -> None:
    assert authenticate(ledger, app).findings[0].concerns == ()
    cluster.run("untrust", COMPONENT, "--ledger", ledger.name)
    result = authenticate(ledger, app)
    assert (bool(result), result.findings[0].status) == (False, "untrusted")
    (concern,) = result.findings[0].concerns
    assert (concern.component, concern.status) == (COMPONENT, "untrusted")
    assert "is untrusted" in concern.description
    assert concern.sha256 == authenticate(ledger, COMPONENT).findings[0].sha256


def test_asyncio_has_the_same_results(ledger: quorate.Ledger, cluster: Cluster, app: Path) -> None:
    cluster.run("untrust", COMPONENT, "--ledger", ledger.name)

    async def check() -> list[object]:
        async with quorate.aio.Client() as client:
            decided = await quorate.aio.check_gate(client.ledger(), app, policy=DEFAULTS)
            return [decided, await quorate.aio.authenticate(client.ledger(), app, components=True)]

    expected = [check_gate(ledger, app, policy=DEFAULTS), authenticate(ledger, app, components=True)]
    assert not any(expected)
    assert asyncio.run(check()) == expected


def test_a_mistake_allows_nothing(ledger: quorate.Ledger, tmp_path: Path) -> None:
    with pytest.raises(ValueError, match="nothing to hash"):
        check_gate(ledger, policy=DEFAULTS)
    with pytest.raises(ValueError, match="unknwon"):
        GatePolicy('unknwon = "allow"')
    file = tmp_path / "gate.toml"
    with pytest.raises(OSError, match=r"gate\.toml"):
        check_gate(ledger, COMPONENT, policy=file)
    file.touch()
    with pytest.raises(ValueError, match="is empty"):
        check_gate(ledger, COMPONENT, policy=file)
    with pytest.raises(ValueError, match="names the ledger other"):
        check_gate(ledger, COMPONENT, policy=GatePolicy('ledger = "other"'))
    with pytest.raises(OSError, match="gone"):
        check_gate(ledger, tmp_path / "gone", policy=DEFAULTS)


def test_an_outage_is_raised_even_in_report_mode(ledger: quorate.Ledger, monkeypatch: pytest.MonkeyPatch) -> None:
    lenient = GatePolicy('mode = "report"\nunknown = "allow"')
    assert check_gate(ledger, COMPONENT, policy=lenient)
    with socket.socket() as silent:
        silent.bind(("127.0.0.1", 0))
        monkeypatch.setenv("QUORATE_ENDPOINTS", f"https://127.0.0.1:{silent.getsockname()[1]}")
        with pytest.raises(quorate.UnavailableError):
            check_gate(quorate.Client(timeout=0.1).ledger(), COMPONENT, policy=lenient)
