"""Sigstore logs and their clients: cosign, and a signer on OpenSSL for requests that cosign would not send."""

import base64
import hashlib
import io
import json
import tarfile

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from harness import free_port
from shell import http, require

PROVENANCE = "https://slsa.dev/provenance/v1"


def b64(data):
    return base64.b64encode(data).decode()


def sha256(data):
    return hashlib.sha256(data).hexdigest()


def statement(*contents, predicate=None):
    subjects = [{"name": "artifact", "digest": {"sha256": sha256(content)}} for content in contents]
    head = {"_type": "https://in-toto.io/Statement/v1", "predicateType": PROVENANCE}
    return head | {"subject": subjects, "predicate": predicate or {}}


class Key:
    def __init__(self, work, name):
        self.secret = ec.generate_private_key(ec.SECP256R1())
        self.der = self.secret.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
        self.verifier = {"keyDetails": "PKIX_ECDSA_P256_SHA_256", "publicKey": {"rawBytes": b64(self.der)}}
        work.write(
            f"{name}.pub", self.secret.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)
        )

    def sign(self, content):
        return b64(self.secret.sign(content, ec.ECDSA(hashes.SHA256())))

    def request(self, content):
        signature = {"content": self.sign(content), "verifier": dict(self.verifier)}
        return {"hashedRekordRequestV002": {"digest": b64(hashlib.sha256(content).digest()), "signature": signature}}

    def envelope(self, document):
        kind, payload = "application/vnd.in-toto+json", json.dumps(document).encode()
        signature = self.sign(f"DSSEv1 {len(kind)} {kind} {len(payload)} ".encode() + payload)
        return {"payloadType": kind, "payload": b64(payload), "signatures": [{"sig": signature}]}


class Log:
    """A new log with one gateway, which has only the rights that the manual gives it."""

    def __init__(self, work):
        self.work, self.ledger, self.port = work, f"{work.ledger}-log", free_port()
        self.url, self.flag = f"http://127.0.0.1:{self.port}", f"--log {self.ledger}"
        self.command = f"quorate sigstore {self.flag}"
        self.verifier_key = work.json(f"{self.command} create --url {self.url} --out log")["verifier_key"]
        self.principal = work.principal("notary", f"--ledger {self.ledger}")
        self.gateway = self.start_gateway(self.port)

    def start_gateway(self, port=0):
        return self.work.gateway(f"--sigstore-key log/log.key {self.flag} --api-key-file {self.principal}", port)

    def allow(self, name):
        key = Key(self.work, name)
        self.work.sh(f"{self.command} allow {name} --key {name}.pub")
        return key

    def submit(self, request, url=None):
        return http("POST", f"{url or self.url}/api/v2/log/entries", json=request)

    def checkpoint(self, url=None):
        return http("GET", f"{url or self.url}/api/v2/checkpoint").text

    def sign_file(self, key, name):
        """Writes a file and its bundle, NAME.json."""
        request = key.request(name.encode())
        response, signed = self.submit(request), request["hashedRekordRequestV002"]
        assert response.status_code == 201, response.text
        digest = {"algorithm": "SHA2_256", "digest": signed["digest"]}
        bundle = {
            "mediaType": "application/vnd.dev.sigstore.bundle.v0.3+json",
            "verificationMaterial": {"tlogEntries": [response.json()]},
            "messageSignature": {"messageDigest": digest, "signature": signed["signature"]["content"]},
        }
        self.work.write(name, name.encode())
        self.work.write(f"{name}.json", bundle)
        return bundle

    def authenticate(self, artifact, bundle, code=0):
        return self.work.sh(
            f"quorate authenticate {self.flag} --detailed-exit-codes {artifact} --bundle {bundle}", code
        )

    def audit(self, options="", code=0):
        return self.work.sh(f"quorate audit --dir audit --once --sigstore-log {self.ledger} {options}", code)


class Cosign:
    def __init__(self, log, version):
        self.work, self.program = log.work, require(f"cosign-{version}")
        self.work.sh(f"{self.program} generate-key-pair && {log.command} allow release --key cosign.pub")

    def sign(self, arguments, key="--key cosign.key", files="log", code=0):
        config = f"--signing-config {files}/signing_config.json --trusted-root {files}/trusted_root.json"
        return self.work.run(f"{self.program} {arguments} --yes {key} {config}", code)

    def verify(self, arguments, key="--key cosign.pub", code=0):
        return self.work.sh(f"{self.program} {arguments} {key} --trusted-root log/trusted_root.json", code)


def push_image(registry, name, tag="1", content=b""):
    """Pushes an image with one layer, and returns its reference by digest."""

    def blob(media_type, data):
        location = http("POST", f"http://{registry}/v2/{name}/blobs/uploads/").headers["Location"]
        http("PUT", f"{location}&digest=sha256:{sha256(data)}", data=data).raise_for_status()
        return {
            "mediaType": f"application/vnd.oci.image.{media_type}",
            "digest": f"sha256:{sha256(data)}",
            "size": len(data),
        }

    archive, member = io.BytesIO(), tarfile.TarInfo(name)
    member.size = len(content)
    with tarfile.open(fileobj=archive, mode="w") as tar:
        tar.addfile(member, io.BytesIO(content))
    layer = blob("layer.v1.tar", archive.getvalue())
    config = {"os": "linux", "architecture": "amd64", "rootfs": {"type": "layers", "diff_ids": [layer["digest"]]}}
    kind = "application/vnd.oci.image.manifest.v1+json"
    manifest = {
        "schemaVersion": 2,
        "mediaType": kind,
        "layers": [layer],
        "config": blob("config.v1+json", json.dumps(config).encode()),
    }
    pushed = http("PUT", f"http://{registry}/v2/{name}/manifests/{tag}", json=manifest, headers={"Content-Type": kind})
    return f"{registry}/{name}@{pushed.headers['Docker-Content-Digest']}"
