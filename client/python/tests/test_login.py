"""A client renews the login that the command line has saved, and chooses among its principals."""

import base64
import json
import os
import subprocess
import time
from pathlib import Path

import pytest
import quorate

from tests.harness import Cluster
from tests.test_processes import in_child

pytestmark = pytest.mark.filterwarnings("ignore:.*use of fork:DeprecationWarning")

# Nothing listens there: the issuer's keys are stored in the cluster.
ISSUER = "http://127.0.0.1:1"


def encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def openssl(command: str) -> bytes:
    return subprocess.run(["openssl", *command.split()], capture_output=True, check=True).stdout


def issue(lifetime: int) -> int:
    """Write the file `token` for a person in two groups, and return when it expires."""
    expiry = int(time.time()) + lifetime
    claims = {"iss": ISSUER, "aud": "python", "sub": "ada", "groups": ["a", "b"], "exp": expiry}
    signed = encode(b'{"alg":"EdDSA"}') + "." + encode(json.dumps(claims).encode())
    write("signed", signed)
    write("token", signed + "." + encode(openssl("pkeyutl -sign -rawin -inkey issuer.pem -in signed")))
    return expiry


def write(name: str, text: str) -> None:
    Path(name).write_text(text)


def test_an_expired_login_is_renewed_by_the_first_call(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    openssl("genpkey -algorithm ed25519 -out issuer.pem")
    public = openssl("pkey -in issuer.pem -pubout -outform DER")[-32:]
    write("keys.json", json.dumps({"keys": [{"kty": "OKP", "crv": "Ed25519", "x": encode(public)}]}))
    with Cluster(tmp_path / "cluster", nodes=1) as cluster:
        for group in "ab":
            provider = [f"--url={ISSUER}", "--client-id=python", f"--keys-file={tmp_path}/keys.json"]
            cluster.operate("access", "issuer", "add", "sso", *provider, f"--name={group}", f"--claim=groups={group}")
            cluster.operate("access", "grant", group, "--role=notary", "--ledger=default")
        for name, value in (cluster.variables() | {"QUORATE_CONFIG": f"{tmp_path}/home/contexts.toml"}).items():
            monkeypatch.setenv(name, value)
        expiry = issue(5)
        subprocess.run([os.environ["QUORATE_BIN"], "login", "--token-command", "cat token"], check=True)
        issue(600)
        time.sleep(max(0, expiry - time.time()))
        # The token command must run where the login did.
        monkeypatch.chdir(cluster.folder)

        def author(client: quorate.Client) -> str | None:
            ledger = client.ledger("default")
            return ledger.transaction(ledger.put("k", "v").index).author

        with quorate.Client(act_as="b") as client:

            def writes_as_b() -> None:
                assert author(client) == "b"

            in_child(writes_as_b)
            writes_as_b()
        assert author(quorate.Client()) == "a"
        monkeypatch.setenv("QUORATE_AS", "c")
        with pytest.raises(quorate.DeniedError, match="only as a or b"):
            author(quorate.Client())
