import socket
import time
from typing import TYPE_CHECKING

import pytest
import quorate

if TYPE_CHECKING:
    from pathlib import Path

    from tests.harness import Cluster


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
        assert client.cluster.startswith("test.example/local")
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


@pytest.fixture
def saved(cluster: Cluster, tmp_path: Path) -> None:
    """Save a default context with a trust store of its own."""
    (tmp_path / "quorate").mkdir()
    (tmp_path / "quorate/contexts.toml").write_text(
        f'default = "a"\n[contexts.a]\nendpoints = "{cluster.variables()["QUORATE_ENDPOINTS"]}"\n'
        f'policy = ["{cluster.folder}/client/_system.policy"]\ntrust_dir = "{tmp_path}/saved-trust"\n'
    )


@pytest.mark.usefixtures("saved")
def test_a_context_remembers_its_ledger(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert quorate.Client().ledger().name == "default"
    with (tmp_path / "quorate/contexts.toml").open("a") as file:
        file.write('ledger = "builds"\n')
    assert quorate.Client().ledger().name == quorate.aio.Client("a").ledger().name == "builds"
    monkeypatch.setenv("QUORATE_LEDGER", "packages")
    assert quorate.Client().ledger().name == "packages"


@pytest.mark.usefixtures("saved")
@pytest.mark.parametrize("context", [None, "a"])
def test_variables_for_ledger_trust_and_timeout(context: str | None, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("QUORATE_LEDGER", "packages")
    assert quorate.Client(context).ledger().name == quorate.aio.Client(context).ledger().name == "packages"
    assert quorate.Client(context).ledger("default").name == "default"
    monkeypatch.setenv("QUORATE_KNOWN_ONLY", "true")
    with pytest.raises(quorate.TrustStoreError, match="no checkpoint"):
        quorate.Client(context).ledger("default").get("k")
    monkeypatch.setenv("QUORATE_KNOWN_ONLY", "false")
    quorate.Client(context).ledger("default").get("k")
    monkeypatch.setenv("QUORATE_TIMEOUT", "100ms")
    with socket.socket() as refusing:
        refusing.bind(("127.0.0.1", 0))
        start = time.monotonic()
        with pytest.raises(quorate.UnavailableError):
            quorate.Client("a", endpoints=f"127.0.0.1:{refusing.getsockname()[1]}").ledgers()
    assert time.monotonic() - start < 9


@pytest.mark.usefixtures("saved")
def test_empty_and_invalid_variables(monkeypatch: pytest.MonkeyPatch, cluster: Cluster, tmp_path: Path) -> None:
    for name in ("CONFIG", "CONTEXT", "ENDPOINTS", "API_KEY", "API_KEY_FILE", "CERT", "LEDGER", "AS"):
        with monkeypatch.context() as patch:
            patch.setenv(f"QUORATE_{name}", " " if name == "API_KEY" else "")
            with pytest.raises(quorate.ConfigError, match=f"QUORATE_{name} is set, but empty"):
                quorate.Client().ledger()
    with pytest.raises(quorate.ConfigError, match="api_key is empty"):
        quorate.Client(api_key="")
    for name in ("CACERT", "TIMEOUT"):
        monkeypatch.setenv(f"QUORATE_{name}", "")
    assert quorate.Client().ledger().get("nothing").state == "never_written"
    refused = {"POLICY": "", "TRUST_DIR": "", "KNOWN_ONLY": "", "TIMEOUT": "5", "LEDGER": "team-*"}
    for name, value in (*refused.items(), ("KNOWN_ONLY", "yes")):
        with monkeypatch.context() as patch:
            patch.setenv(f"QUORATE_{name}", value)
            with pytest.raises(quorate.ConfigError, match=f"QUORATE_{name}"):
                quorate.Client().ledger()
            quorate.Client(policy=cluster.folder / "client", trust_dir=tmp_path, known_only=True, timeout=1).ledger("a")


@pytest.mark.usefixtures("saved")
def test_contexts_are_read_as_by_the_command_line(
    monkeypatch: pytest.MonkeyPatch, cluster: Cluster, tmp_path: Path
) -> None:
    monkeypatch.setenv("QUORATE_ENDPOINTS", f'"{cluster.variables()["QUORATE_ENDPOINTS"]}",\n')
    quorate.Client().ledger("default").get("k")
    assert list((tmp_path / "saved-trust").glob("*.trust"))
    with (tmp_path / "quorate/contexts.toml").open("a") as file:
        file.write('trust_directory = "mistyped"\n')
    with pytest.raises(quorate.ConfigError, match="trust_directory"):
        quorate.Client()
