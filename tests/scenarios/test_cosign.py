"""Unmodified cosign signs into the log and verifies what it gets."""

import json
import os
import signal
import threading
from concurrent.futures import ThreadPoolExecutor

from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from shell import Cluster, Workspace, eventually, http, require
from signing import Cosign, Log, push_image, sha256

PREDICATE = "--predicate predicate.json --type https://example.org/review/v1"


def test_blobs(work, log, cosign):
    work.sh("echo app >app; echo other >other; echo '{\"ok\": true}' >predicate.json")
    cosign.sign("sign-blob app --bundle signed.json")
    cosign.verify("verify-blob app --bundle signed.json")
    cosign.sign(f"attest-blob app --bundle attested.json {PREDICATE}")
    cosign.verify("verify-blob-attestation app --bundle attested.json --type https://example.org/review/v1")
    for bundle in ["signed.json", "attested.json"]:
        assert "signed by release" in log.authenticate("app", bundle)
        assert "no bundle of this log covers it" in log.authenticate("other", bundle, 21)

    work.sh(f"quorate attest attested.json {log.flag}")
    known = work.json(f"quorate inspect app {log.flag} --save-attestations saved")
    assert [it["entry"] for it in known["signatures"]] == ["0"]
    assert [(it["log_entry"], it["signers"][0]["names"]) for it in known["attestations"]] == [("1", ["release"])]
    assert work.read(f"saved/{sha256(work.read('attested.json'))}.json") == work.read("attested.json")

    swapped = json.loads(work.read("attested.json"))
    swapped["dsseEnvelope"]["payload"] = "ICAg" + swapped["dsseEnvelope"]["payload"]
    work.write("swapped.json", swapped)
    log.authenticate("app", "swapped.json", 10)

    work.sh(f"{cosign.program} generate-key-pair --output-key-prefix stranger")
    assert "is not registered" in cosign.sign("sign-blob app --bundle no.json", "--key stranger.key", code=1).stderr


def test_images(work, log, cosign):
    registry = work.registry()
    image, other = push_image(registry, "app"), push_image(registry, "other")
    work.write("predicate.json", {"ok": True})
    cosign.sign(f"sign {image}")
    work.sh(f"{cosign.program} download signature {image} >image.json")
    cosign.verify(f"verify {image}")
    cosign.sign(f"attest {image} {PREDICATE}")
    cosign.verify(f"verify-attestation {image} --type https://example.org/review/v1")

    log.authenticate(f"registry://{registry}/app:1", "image.json")
    log.authenticate(f"registry://{other}", "image.json", 21)
    work.sh(f"{cosign.program} download attestation {image} | quorate attest - {log.flag}")
    assert "https://example.org/review/v1" in work.sh(f"quorate inspect registry://{registry}/app:1 {log.flag}")
    work.sh(f"quorate untrust registry://{image}")
    log.authenticate(f"hash:{image[-64:]}", "image.json", 20)


def test_attachments_are_fetched_from_the_registry(work: Workspace, log: Log, cosign: Cosign) -> None:
    registry = work.registry()
    image, other = push_image(registry, "app"), push_image(registry, "app", "other", b"other")
    attest = f"quorate attest registry://{registry}/app:1 {log.flag}"
    assert "has no signatures or attestations" in work.run(attest, 4).stderr
    work.write("predicate.json", {"ok": True})
    work.sh(f"{cosign.program} generate-key-pair --output-key-prefix stranger")
    legacy = "--yes --new-bundle-format=false --use-signing-config=false --tlog-upload=false"
    work.sh(f"{cosign.program} attest {image} {legacy} --key stranger.key {PREDICATE}")
    assert "no attestation of an accepted signer" in work.run(attest, 10).stderr

    cosign.sign(f"sign {image}")
    work.sh(f"{cosign.program} attest {image} {legacy} --key cosign.key {PREDICATE}")
    work.sh(f"{cosign.program} sign {image} {legacy} --key cosign.key")
    stored = work.json(attest)
    assert {it["predicate_type"]: it["log_entry"] is not None for it in stored["attestations"]} == {
        "https://sigstore.dev/cosign/sign/v1": True,
        "https://example.org/review/v1": False,
    }
    reasons = " ".join(it["reason"] for it in stored["skipped"])
    assert len(stored["skipped"]) == 2 and "no registered or given key" in reasons and "without a statement" in reasons
    assert work.json(attest) == stored
    assert len(work.json(f"{attest} --key stranger.pub")["attestations"]) == 1
    assert "https://example.org/review/v1" in work.sh(f"quorate inspect registry://{image} {log.flag}")
    log.authenticate(f"registry://{image}", f"registry://{image}")
    log.authenticate(f"registry://{other}", f"registry://{image}", 21)

    # Genuine attestations are copied to an image that they are not about.
    url = f"http://{registry}/v2/app/manifests"
    kind = "application/vnd.oci.image.index.v1+json"
    referrers = http("GET", f"{url}/sha256-{image[-64:]}", headers={"Accept": kind}).content
    http("PUT", f"{url}/sha256-{other[-64:]}", data=referrers, headers={"Content-Type": kind}).raise_for_status()
    assert "is about another artifact" in work.run(f"quorate attest registry://{other} {log.flag}", 10).stderr


def test_a_rotated_key_belongs_to_the_same_party(work, log, cosign):
    work.sh(f"echo app >app; {cosign.program} generate-key-pair --output-key-prefix next")
    cosign.sign("sign-blob app --bundle old.json")
    assert "sigstore rotate release" in work.sh(f"{log.command} allow release --key next.pub", 2)
    listed = work.json(f"{log.command} rotate release --key next.pub")["registered"]
    assert [it["name"] for it in listed] == ["release", "release"]
    cosign.sign("sign-blob app --bundle new.json", "--key next.key")
    retired = work.sh(f"{log.command} untrust --key cosign.pub --since 0s")
    assert f"release can still sign with {listed[1]['signer']}" in retired
    assert "untrusted" in cosign.sign("sign-blob app --bundle late.json", code=1).stderr
    for bundle in ["old.json", "new.json"]:
        log.authenticate("app", f"{bundle} --bundle-signer release")

    security = log.allow("security")
    policy = f'log = "{log.ledger}"\n[approvals]\ncount = 2\nsigstore = ["release", "security"]\n'
    work.write("gate.toml", policy.encode())
    gate = "quorate authenticate app --gate gate.toml"
    assert "1 of 2" in work.sh(gate, 4)
    log.submit(security.request(work.read("app"))).raise_for_status()
    work.sh(gate)
    log.audit()
    assert [it["name"] for it in work.json(f"{log.command} remove release")["registered"]] == ["security"]


def test_every_key_type(work, log, cosign):
    work.sh("echo app >app; echo other >other")
    keys = {
        "p384": ec.generate_private_key(ec.SECP384R1()),
        "p521": ec.generate_private_key(ec.SECP521R1()),
        "rsa": rsa.generate_private_key(65537, 3072),
        "ed25519": ed25519.Ed25519PrivateKey.generate(),
    }
    for name, key in keys.items():
        work.write(name, key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))
        work.sh(f"{cosign.program} import-key-pair --key {name} --output-key-prefix {name}")
        work.sh(f"{log.command} allow {name} --key {name}.pub")
        # cosign logs an Ed25519ph signature, and then fails to verify that signature itself.
        cosign.sign(f"sign-blob app --bundle {name}.json", f"--key {name}.key", code=int(name == "ed25519"))
    for name, digest in [("p384", "sha384"), ("p521", "sha512"), ("rsa", "sha256")]:
        cosign.verify(
            f"verify-blob app --bundle {name}.json", f"--key {name}.pub --signature-digest-algorithm {digest}"
        )
        log.authenticate("app", f"{name}.json --bundle-signer {name}")
        log.authenticate("other", f"{name}.json", 21)
    assert len(work.json(f"{log.command} search app")["entries"]) == len(keys)

    for item in work.json(f"quorate scan -l {log.ledger} --prefix sigstore/entry/")["items"]:
        entry = json.loads(item["value"]["utf8"])["spec"]["hashedRekordV002"]
        for digest, status in [(entry["data"]["digest"], 409), ("AAAA" + entry["data"]["digest"][4:], 400)]:
            request = {"hashedRekordRequestV002": {"digest": digest, "signature": entry["signature"]}}
            assert log.submit(request).status_code == status


def test_one_tree_survives_the_loss_of_a_gateway_and_the_leader(tmp_path, cosign_version):
    with Cluster(tmp_path) as cluster, Workspace(cluster, tmp_path) as work, ThreadPoolExecutor() as pool:
        log = Log(work)
        cosign, key, second, registry = (
            Cosign(log, cosign_version),
            log.allow("load"),
            log.start_gateway(),
            work.registry(),
        )
        work.sh(f"{log.command} create --url {second.url} --out second")
        signed, logged, stop = [], [], threading.Event()

        def sign(files, action, subject):
            """Retries at the first gateway, as a load balancer would."""
            while not stop.is_set():
                name = f"{files}-{len(signed)}"
                target = subject(name)
                command = f"sign {target}" if action == "sign" else f"sign-blob {target} --bundle {name}.json"
                if cosign.sign(command, files=files, code=None).returncode != 0:
                    assert files == "second" and second.poll() is not None
                    cosign.sign(command)
                signed.append((action, target, f"{name}.json"))

        def load(url):
            """Keeps batches in flight, so that the faults hit some."""
            while not stop.wait(0.02):
                try:
                    logged.append(log.submit(key.request(b"load"), url).json())
                except OSError:
                    assert url == second.url
                    return

        def progress():
            count = len(signed)
            eventually(lambda: len({it[0] for it in signed[count:]}) == 2 or any(it.done() for it in tasks[:2]))

        tasks = [
            pool.submit(sign, "second", "sign", lambda name: push_image(registry, name)),
            pool.submit(sign, "log", "sign-blob", lambda name: work.write(name, name.encode()) or name),
            *(pool.submit(load, url) for url in [log.url, second.url]),
        ]
        try:
            progress()
            second.kill()
            progress()
            leader = work.json("quorate status")["leader"]
            os.kill(next(node["pid"] for node in cluster.dev["nodes"] if node["id"] == leader), signal.SIGKILL)
            progress()
        finally:
            stop.set()
        for task in tasks:
            task.result()

        for action, target, bundle in signed:
            cosign.verify(f"verify {target}" if action == "sign" else f"verify-blob {target} --bundle {bundle}")
            if action == "sign":
                work.sh(f"{cosign.program} download signature {target} >{bundle}")
            log.authenticate(f"registry://{target}" if action == "sign" else target, bundle)
        found = {it["entry"] for it in work.json(f"{log.command} search --key load")["entries"]}
        assert len({it["logIndex"] for it in logged} & found) == len(logged) > 0
        assert log.checkpoint() == log.checkpoint(log.start_gateway().url)
        log.audit(f"--sigstore-url {log.url}")
        work.sh(f"{require('conformance')} fsck {log.url} {log.verifier_key}")


def test_a_successor_keeps_bundles_and_untrusts(work, log, cosign):
    leaked = log.allow("leaked")
    work.sh(f"echo old >old; echo new >new; {log.command} untrust --key leaked")
    work.write("gate.toml", f'log = "{log.ledger}"\n[approvals]\nsigstore = ["release"]'.encode())
    cosign.sign("sign-blob old --bundle old.json")

    rotated = work.json(f"{log.command} rotate-log --out next")
    assert rotated["closed"] == [{"verifier_key": log.verifier_key, "url": log.url, "size": "1"}]
    assert "rotate-log" in cosign.sign("sign-blob new --bundle new.json", files="next", code=1).stderr
    work.sh("mv next/* log/")
    cosign.sign("sign-blob new --bundle new.json")
    for name in ["old", "new"]:
        cosign.verify(f"verify-blob {name} --bundle {name}.json")
        log.authenticate(name, f"{name}.json")
        work.sh(f"quorate authenticate {name} --gate gate.toml")
    assert "untrusted" in log.submit(leaked.request(b"new")).json()["detail"]
    log.audit(f"--sigstore-url {log.url}")
