"""A running client follows the files that it was given."""

import json
from typing import TYPE_CHECKING

import pytest
import quorate

from tests.harness import Cluster
from tests.test_processes import in_child

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.filterwarnings("ignore:.*use of fork:DeprecationWarning")


def test_a_new_key_is_used_after_chdir_and_fork(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with Cluster(tmp_path / "cluster") as cluster:
        operator = cluster.folder / "operator/operator"

        def access(*arguments: str) -> str:
            return cluster.run("access", *arguments, f"--cert={operator}.crt", f"--cert-key={operator}.key").stdout

        old = json.loads(access("add", "app", "--role=notary", "--ledger=*", f"--out={tmp_path}/key", "-o", "json"))
        for name, value in (cluster.variables() | {"QUORATE_API_KEY_FILE": "key"}).items():
            monkeypatch.setenv(name, value)
        monkeypatch.chdir(tmp_path)
        with quorate.Client() as client:
            ledger = client.ledger("default")
            ledger.put("k", "v")
            monkeypatch.chdir(cluster.folder)
            access("key", "app", f"--out={tmp_path}/next")
            (tmp_path / "next").rename(tmp_path / "key")
            access("revoke", "app", "--key", old["key_id"])

            def works() -> None:
                assert ledger.get("k").value == b"v"
                ledger.put("k", "v")

            in_child(works)
            works()
