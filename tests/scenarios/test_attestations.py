"""Attestations are verified when they are stored and when they are read, and come back unchanged."""

import json

from signing import Key, sha256, statement


def test_documents_come_back_byte_for_byte(work, log):
    registered, given = log.allow("builder"), Key(work, "given")
    work.write("app", b"app")
    many = [b"%d" % number for number in range(501)]
    work.write("bare.json", json.dumps(statement(b"app", *many), indent=2).replace("\n", "\r\n").encode("utf-16"))
    work.write("large.json", given.envelope(statement(b"app", predicate={"sbom": "x" * 600_000})))
    lines = [json.dumps(registered.envelope(statement(b"app", predicate={"run": run}))).encode() for run in [1, 2]]
    work.write("build.intoto.jsonl", b"\n".join(lines))

    assert "large.json: no registered or given key" in work.sh(f"quorate attest bare.json large.json {log.flag}", 10)
    work.sh("quorate attest bare.json --key given.pub", 10)
    work.sh("quorate inspect app", 4)
    work.sh(f"quorate attest bare.json build.intoto.jsonl {log.flag}; quorate attest large.json --key given.pub")
    size = work.json("quorate checkpoint")["size"]
    work.sh(f"quorate attest build.intoto.jsonl {log.flag}")
    assert work.json("quorate checkpoint")["size"] == size

    def statuses():
        found = work.json(f"quorate inspect app {log.flag} --save-attestations saved")["attestations"]
        return [[signer["status"] for signer in it["signers"]] for it in found]

    assert statuses() == [[], ["registered"], ["registered"], ["unregistered"]]
    assert {path.read_bytes() for path in (work.dir / "saved").iterdir()} == {
        work.read("bare.json"),
        work.read("large.json"),
        *lines,
    }
    assert "(unsigned)" in work.sh(f"quorate inspect {max(map(sha256, many))}")
    work.sh("quorate authenticate app", 4)
    work.sh(f"{log.command} untrust --key builder")
    assert statuses()[1] == ["untrusted"]


def test_signatures_accumulate_and_a_deletion_is_reported(work):
    first, second = (Key(work, name).envelope(statement(b"app")) for name in ["first", "second"])
    work.write("both.json", first | {"signatures": first["signatures"] + second["signatures"]})
    work.sh("quorate sigstore create --url http://127.0.0.1 --out log")
    as_job = f"--api-key-file {work.principal('notary')}"
    assert "not allowed" in work.sh(f"quorate attest both.json {as_job}", 2)
    work.sh(f"quorate attest both.json --key first.pub {as_job}; quorate attest both.json --key second.pub")
    inspect = f"quorate inspect {sha256(b'app')} {as_job}"
    assert len(work.json(inspect)["attestations"][0]["signers"]) == 2
    assert "not consulted" in work.sh(f"{inspect} --quiet")
    work.sh(f"quorate delete attestation/{sha256(b'app')}/{sha256(work.read('both.json'))}")
    assert "was deleted" in work.sh(inspect, 4)


def test_a_writer_cannot_forge_an_attestation(work, log):
    builder, forger = log.allow("builder"), Key(work, "forger")
    work.write("good.json", builder.envelope(statement(b"good")))
    work.write("bad.json", forger.envelope(statement(b"bad")))
    good, bad = sha256(work.read("good.json")), sha256(work.read("bad.json"))
    work.sh(f"""
        quorate attest good.json bad.json --key builder.pub --key forger.pub
        quorate get --raw attestation/{sha256(b"good")}/{good} >reference
        quorate put attestation/{sha256(b"bad")}/{good} --file reference
        quorate put attestation/{sha256(b"bad")}/{bad} --file reference
    """)
    found = work.json(f"quorate inspect {sha256(b'bad')} {log.flag}", 4)
    assert "attestations" not in found
    assert "another artifact" in found["warnings"][0] and "verifies" in found["warnings"][1]
    work.sh(f"quorate put attestation-document/{good}/0 --file bad.json")
    assert "was changed" in work.sh(f"quorate inspect {sha256(b'good')} {log.flag}", 4)


def test_an_outside_signer_needs_no_log(work, log):
    vendor = Key(work, "vendor")
    work.write("app.json", vendor.envelope(statement(b"app")))
    flag = f"--log {work.ledger}-vendors"
    sigstore = f"quorate sigstore {flag}"
    root = "log/trusted_root.json"
    assert "no Sigstore log" in work.sh(f"{sigstore} allow vendor --key vendor.pub", 1)
    work.sh(f"{sigstore} allow vendor --key vendor.pub --trusted-root {root}")
    rule = f"ci --identity 'https://git/*' --issuer https://git --trusted-root {root}"
    signers = work.json(f"{sigstore} allow {rule}")
    assert [it["root"] for it in signers["registered"]] == [1, 1]
    assert [it["services"] for it in signers["roots"]] == [[log.url]]
    assert "nothing has changed" in work.sh(f"{sigstore} update-root {root}")
    narrow = f"{sigstore} rotate {rule} --source-ref refs/heads/main"
    assert "restrict nothing" in work.sh(narrow, 2)
    assert len(work.json(f"{narrow} --replace")["registered"]) == 2

    # The key verifies the envelope, but the rule admits only what its root proves.
    (stored,) = work.json(f"quorate attest app.json {flag}")["attestations"]
    assert stored["signers"][0]["status"] == "unregistered"
    assert [it["digest"] for it in work.json(f"{sigstore} untrust --key vendor")["artifacts"]] == [sha256(b"app")]
