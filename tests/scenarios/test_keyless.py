"""Keyless signing with a real Fulcio and timestamp authority."""

import base64
import json
import time

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import padding, rsa

from harness import free_port
from shell import eventually, http
from signing import push_image


def b64url(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def start_issuer(work):
    """Serves OIDC discovery. Returns the issuer's URL and a function that mints tokens."""
    key, port = rsa.generate_private_key(65537, 2048), free_port()
    url, modulus = f"http://127.0.0.1:{port}", key.public_key().public_numbers().n.to_bytes(256)
    work.sh("mkdir -p issuer/.well-known")
    work.write("issuer/.well-known/openid-configuration", {"issuer": url, "jwks_uri": f"{url}/keys"})
    work.write("issuer/keys", {"keys": [{"kty": "RSA", "alg": "RS256", "e": "AQAB", "n": b64url(modulus)}]})
    work.start(f"python3 -m http.server --bind 127.0.0.1 --directory issuer {port}")
    eventually(lambda: http("GET", f"{url}/keys").ok)

    def token(email):
        claims = {
            "iss": url,
            "aud": "sigstore",
            "sub": email,
            "email": email,
            "email_verified": True,
            "exp": int(time.time()) + 600,
        }
        text = ".".join(b64url(json.dumps(part).encode()) for part in [{"alg": "RS256"}, claims])
        return f"--identity-token {text}.{b64url(key.sign(text.encode(), padding.PKCS1v15(), hashes.SHA256()))}"

    return url, token


def test_keyless(work, log, cosign):
    issuer, token = start_issuer(work)
    ca, tsa = free_port(), free_port()
    work.write("fulcio.json", {"OIDCIssuers": {issuer: {"IssuerURL": issuer, "ClientID": "sigstore", "Type": "email"}}})
    work.start(
        f"fulcio-1.8.8 serve --ca ephemeralca --ct-log-url= --config-path fulcio.json --host 127.0.0.1 --port {ca} "
        f"--grpc-host 127.0.0.1 --grpc-port {free_port()} --metrics-port {free_port()}"
    )
    work.start(f"timestamp-server-2.1.3 serve --host 127.0.0.1 --port {tsa} --disable-ntp-monitoring")
    ca, tsa = f"http://127.0.0.1:{ca}", f"http://127.0.0.1:{tsa}/api/v1/timestamp"
    work.write("fulcio.pem", eventually(lambda: http("GET", f"{ca}/api/v1/rootCert")).content)
    work.write("tsa.pem", eventually(lambda: http("GET", f"{tsa}/certchain")).content)
    service = "api-version=1,start-time=2020-01-01T00:00:00Z,operator=example.org"
    work.sh(f"""
        {cosign.program} trusted-root create --out root.json \
            --fulcio url={ca},certificate-chain=fulcio.pem --tsa url={tsa},certificate-chain=tsa.pem
        {cosign.program} signing-config create --out config.json \
            --fulcio url={ca},{service} --oidc-provider url={issuer},{service} \
            --tsa url={tsa},{service} --tsa-config ANY
        {log.command} create --url {log.url} --out log --trusted-root root.json --signing-config config.json
        {log.command} allow staff --identity '*@example.org' --issuer {issuer} --ca-file fulcio.pem
        echo app >app; echo '{{"ok": true}}' >predicate.json
    """)

    image, predicate = push_image(work.registry(), "app"), "--predicate predicate.json"
    # This Fulcio has no certificate transparency log.
    who = f"--certificate-identity ci@example.org --certificate-oidc-issuer {issuer} --insecure-ignore-sct"
    for sign, verify in [
        ("sign-blob app --bundle app.json", "verify-blob app --bundle app.json"),
        (f"attest-blob app --bundle attested.json {predicate}", "verify-blob-attestation app --bundle attested.json"),
        (f"sign {image}", f"verify {image}"),
        (f"attest {image} {predicate}", f"verify-attestation {image}"),
    ]:
        cosign.sign(sign, token("ci@example.org"))
        cosign.verify(verify, f"{who} --use-signed-timestamps")
    assert "not registered" in cosign.sign("sign-blob app --bundle no.json", token("ci@example.net"), code=1).stderr

    log.authenticate("app", "app.json --bundle-signer ci@example.org")
    log.authenticate("app", "app.json --bundle-signer release", 21)
    assert len(work.json(f"{log.command} untrust --identity CI@example.org")["entries"]) == 4
    log.authenticate("app", "attested.json", 20)
    log.audit()
