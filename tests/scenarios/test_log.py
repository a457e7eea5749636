"""Sequencing, search, revocation and auditing."""

import base64
import copy
from concurrent.futures import ThreadPoolExecutor

from cryptography.hazmat.primitives.serialization import load_pem_private_key

from harness import free_port
from shell import eventually, http, require
from signing import b64, sha256


def test_two_gateways_build_one_tree_without_duplicates(work, log):
    key, urls = log.allow("release"), [log.url, log.start_gateway().url]
    requests = [key.request(b"%d" % (number % 2)) for number in range(300)]
    submissions = [(request, urls[number % 2]) for number, request in enumerate(requests)]
    submissions[:0] = [(requests[0], url) for url in urls * 3]
    with ThreadPoolExecutor(48) as pool:
        responses = list(pool.map(lambda it: log.submit(*it), submissions))
    assert sorted(int(it.json()["logIndex"]) for it in responses if it.status_code == 201) == list(range(300))
    first, *copies = sorted(responses[:7], key=lambda it: it.status_code)
    assert {(it.status_code, it.headers["x-log-index"]) for it in copies} == {(409, first.json()["logIndex"])}

    found = work.json(f"{log.command} search --key release.pub")["entries"]
    assert [int(it["entry"]) for it in found] == list(reversed(range(300)))
    assert len(work.json(f"{log.command} search sha256:{sha256(b'1').upper()}")["entries"]) == 150
    work.sh(f"{log.command} search {sha256(b'2')}", 4)
    search = f"{work.gateway('--api').url}/v1/ledgers/{log.ledger}/signatures/key:{sha256(key.der)}?limit=3&cursor=10"
    page = http("GET", search, headers={"Authorization": b"Bearer " + work.read(log.principal).strip()}).json()
    assert page == {"entries": found[-10:-7], "next_cursor": "7"}

    for tile, status in [("0/001.p/44", 200), ("0/001.p/45", 404), ("1/000.p/1", 200), ("entries/001", 404)]:
        assert http("GET", f"{log.url}/api/v2/tile/{tile}").status_code == status, tile
    fsck = f"{require('conformance')} fsck {log.url} {log.verifier_key}"
    work.sh(fsck)
    work.sh(f"quorate put -l {log.ledger} sigstore/entry/{7:016x} x")
    work.sh(fsck, 1)


def test_a_gateway_whose_key_is_revoked_blames_itself(work, log):
    key = log.allow("release")
    assert log.submit(key.request(b"first")).status_code == 201
    work.sh(f"quorate access revoke {log.principal} --all")
    assert log.submit(key.request(b"app")).json()["reason"] == "log_unusable"


def test_untrusting_a_key_as_of_a_time(work, log):
    key = log.allow("release")
    log.sign_file(key, "early")
    log.sign_file(key, "late")
    (late,) = work.json(f"{log.command} search late")["entries"]
    affected = work.json(f"{log.command} untrust --key {sha256(key.der)} --since {late['time']}")["entries"]
    assert [(it["digest"], it["signers"][0]["status"]) for it in affected] == [(sha256(b"late"), "untrusted")]
    assert "untrusted since" in log.submit(key.request(b"new")).json()["detail"]
    log.authenticate("early", "early.json")
    work.sh("quorate notarize late")
    log.authenticate("late", "late.json", 20)
    assert "is untrusted" in work.sh(f"{log.command} allow again --key release.pub", 2)
    log.audit()

    assert "the right one" in work.sh(f"{log.command} untrust --key {sha256(work.read('release.pub'))}", 4)
    work.sh(f"{log.command} untrust --key release")
    log.authenticate("early", "early.json", 20)
    work.sh(f"{log.command} retrust --key release")
    log.authenticate("late", "late.json")
    work.sh(f"{log.command} remove release")
    log.authenticate("late", "late.json", 21)


def test_a_bundle_overrides_neither_an_untrust_nor_a_requirement(work, log):
    log.sign_file(log.allow("release"), "app")
    for option in ["--author ci", "--components", "--bundle-signer other"]:
        log.authenticate("app", f"app.json {option}", 21)
    work.sh("quorate notarize app --attr purl=pkg:pypi/app@1; quorate unsupport pkg:pypi/App@1.0")
    work.sh(f"quorate delete {sha256(b'app')}")
    log.authenticate("app", "app.json", 22)
    work.sh("quorate untrust app")
    log.authenticate("app", "app.json", 20)


def test_altered_bundles_fail(work, log):
    key = log.allow("release")
    first, second = log.sign_file(key, "first"), log.sign_file(key, "second")
    for change, code in [
        (lambda bundle, _: bundle.update(messageSignature=first["messageSignature"]), 10),
        (lambda bundle, _: bundle["messageSignature"].update(signature=key.sign(b"second")), 10),
        (lambda bundle, _: bundle["verificationMaterial"].update(certificate={"rawBytes": "AA=="}), 10),
        (lambda _, entry: entry.update(logIndex="0"), 10),
        (lambda _, entry: entry["inclusionProof"].update(hashes=[b64(bytes(32))]), 10),
        (lambda _, entry: entry.pop("inclusionProof"), 10),
        (lambda _, entry: entry["logId"].update(keyId=b64(bytes(32))), 21),
    ]:
        bundle = copy.deepcopy(second)
        change(bundle, bundle["verificationMaterial"]["tlogEntries"][0])
        work.write("altered.json", bundle)
        log.authenticate("second", "altered.json", code)


def test_a_checkpoint_that_is_not_in_the_ledger_is_reported(work, log):
    bundle = log.sign_file(log.allow("release"), "app")
    honest, stolen = log.checkpoint(), load_pem_private_key(work.read("log/log.key"), None)
    origin, _, root, _, _, signature = honest.split()
    work.sh("mkdir -p site/api/v2")
    work.write("site/api/v2/checkpoint", honest.encode())
    work.sh(f"{log.command} check site/api/v2/checkpoint")
    for body in [f"{origin}\n2\n{root}\n", f"{origin}\n1\n{b64(bytes(32))}\n"]:
        note = f"{body}\n— {origin} {b64(base64.b64decode(signature)[:4] + stolen.sign(body.encode()))}\n"
        work.write("site/api/v2/checkpoint", note.encode())
        assert "not in the ledger" in work.sh(f"{log.command} check site/api/v2/checkpoint", 10)
    bundle["verificationMaterial"]["tlogEntries"][0]["inclusionProof"]["checkpoint"]["envelope"] = note
    work.write("forked.json", bundle)
    assert "not in the ledger" in log.authenticate("app", "forked.json", 10)

    port = free_port()
    watch = f"--sigstore-url http://127.0.0.1:{port} --evidence-dir evidence"
    assert "cannot check" in log.audit(watch, 1)
    work.start(f"python3 -m http.server --bind 127.0.0.1 --directory site {port}")
    eventually(lambda: http("GET", f"http://127.0.0.1:{port}"))
    assert "not in the ledger" in log.audit(watch, 10)
    assert note.split()[-1] in work.sh("cat evidence/*")


def test_tampering_with_the_ledger_is_detected(work, log):
    key = log.allow("release")
    log.sign_file(key, "first")
    log.audit()
    work.sh(f"quorate get --raw -l {log.ledger} sigstore/head >head")
    log.sign_file(key, "second")
    log.audit()

    hidden = work.json(f"quorate scan -l {log.ledger} --prefix sigstore/signer/")["items"][0]["key"]["utf8"]
    work.sh(f"quorate delete -l {log.ledger} {hidden}")
    assert hidden in work.sh(f"{log.command} search --key release", 10)
    assert hidden in log.audit(code=10)

    work.sh(f"quorate put -l {log.ledger} sigstore/head --file head")
    assert "behind its entries" in log.submit(key.request(b"fork")).json()["detail"]


def test_a_migration_seals_the_signers(work, log):
    migrate = f"quorate notary migrate --ledger {log.ledger}"
    assert "nothing to migrate" in work.sh(migrate)
    work.sh(f"quorate delete -l {log.ledger} _seal/sigstore/signers")
    assert "would seal" in work.sh(f"{migrate} --dry-run")
    assert [work.json(migrate)["sealed_signers"] for _ in range(2)] == [True, False]
    log.audit()

    work.sh("quorate put sigstore/log junk")
    assert "no signers were sealed" in work.sh("quorate notary migrate")


def test_a_log_keeps_its_key_and_host_name(work, log):
    assert "cannot change" in work.sh(f"{log.command} create --url https://other.example --out log", 2)
    create = f"quorate sigstore --log {log.ledger}-2 create --url {log.url}"
    assert "another log" in work.sh(f"{create} --out log", 2)
    work.sh(f"{create} --out other")
    assert "not the key of the log" in work.sh(f"quorate gateway --sigstore-key other/log.key {log.flag}", 2)
