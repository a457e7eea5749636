from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
import quorate

if TYPE_CHECKING:
    from pathlib import Path

    from tests.cluster import Cluster


@pytest.fixture(autouse=True)
def _a_home_without_settings(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    for name in ("CONFIG", "CONTEXT", "ENDPOINTS", "POLICY", "CACERT", "TRUST_DIR"):
        monkeypatch.delenv(f"QUORATE_{name}", raising=False)
    for name in ("HOME", "XDG_STATE_HOME", "XDG_CONFIG_HOME"):
        monkeypatch.setenv(name, str(tmp_path))


def test_the_folder_for_clients_is_enough(cluster: Cluster, tmp_path: Path) -> None:
    endpoints = cluster.variables()["QUORATE_ENDPOINTS"]
    with quorate.Client(endpoints=endpoints, policy=cluster.folder / "client") as client:
        assert "default" in client.ledgers()
        assert client.cluster.startswith("test.example/python")
    assert list((tmp_path / "quorate/trust").iterdir())


def test_a_saved_context_is_used(cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    client = cluster.folder / "client"
    endpoints = cluster.variables()["QUORATE_ENDPOINTS"]
    (tmp_path / "quorate").mkdir()
    (tmp_path / "quorate/contexts.toml").write_text(
        f'[contexts.try]\nendpoints = "{endpoints}"\npolicy = ["{client}/default.policy"]\n'
    )
    # The variable would be an error: it names no port.
    monkeypatch.setenv("QUORATE_ENDPOINTS", "https://")
    with quorate.Client("try") as client_of_context:
        assert client_of_context.ledger().get("nothing").state == "never_written"
    monkeypatch.delenv("QUORATE_ENDPOINTS")
    with pytest.raises(quorate.ConfigError, match="no cluster is named"):
        quorate.Client()
    with pytest.raises(quorate.ConfigError, match="known: try"):
        quorate.Client("tyr")


def test_wrong_settings_are_named(cluster: Cluster, tmp_path: Path) -> None:
    policy, endpoints = cluster.folder / "client", cluster.variables()["QUORATE_ENDPOINTS"]
    with pytest.raises(quorate.ConfigError, match="no trust policy"):
        quorate.Client(endpoints=endpoints)
    with pytest.raises(quorate.ConfigError, match=r"cannot read .*gone"):
        quorate.Client(endpoints=endpoints, policy=tmp_path / "gone")
    with pytest.raises(ValueError, match="not an API key"):
        quorate.Client(endpoints=endpoints, policy=policy, api_key="secret")
    with pytest.raises(quorate.ConfigError, match="go together"):
        quorate.Client(endpoints=endpoints, policy=policy, cert=policy / "authority.crt")
