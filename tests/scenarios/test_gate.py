"""The rules of a gate policy, through `quorate authenticate --gate`."""

import json

from shell import ROOT
from signing import PROVENANCE, sha256, statement

LIBRARY = "pkg:pypi/six@1.16.0"


def rules(work, policy, artifacts="app", options=""):
    """The rules that the artifacts break. The exit code and the document must agree with them."""
    work.write("gate.toml", (policy or 'mode = "enforce"').encode())
    ran = work.run(f"quorate authenticate {artifacts} --gate gate.toml -o json {options}", None)
    assert ran.stdout, ran.stderr
    document = json.loads(ran.stdout)
    broken = [refusal["rule"] for artifact in document["artifacts"] for refusal in artifact["refusals"]]
    assert (ran.returncode, document["allowed"]) == ((4, False) if broken else (0, True)), ran.stdout
    return " ".join(broken)


def test_statuses_and_modes(work):
    work.write("app", b"app")
    assert (rules(work, ""), rules(work, 'unknown = "allow"')) == ("unknown", "")
    work.sh("quorate notarize app --attr purl=pkg:generic/app@1")
    assert rules(work, "") == ""
    work.sh("quorate unsupport app")
    assert (rules(work, ""), rules(work, 'unsupported = "allow"')) == ("unsupported", "")
    work.sh("quorate untrust pkg:generic/app@1")
    assert rules(work, 'unknown = "allow"\nunsupported = "allow"') == "untrusted"
    command = "quorate authenticate app --gate gate.toml --detailed-exit-codes"
    assert 'refused: app fails the rule "untrusted"' in work.sh(f"{command} --break-glass now", 20)
    # The command's reader has gone before it prints.
    work.sh(f"set -o pipefail; {command} | true", 20)
    work.write("gate.toml", 'mode = "report"\r\n'.encode("utf-16"))
    assert "report only: app fails" in work.sh(command)

    work.write("gate.toml", b'ledger = "other"')
    assert "in one place" in work.sh(command, 2)
    for option in ["--author ci", "--no-verify"]:
        work.sh(f"env -u QUORATE_LEDGER {command} {option}", 2)
    assert "untrusted" in work.sh("quorate authenticate app --break-glass now", 4)
    work.write("gate.toml", b'unknown = "allow"')
    work.sh("mkdir tree; cp gate.toml tree; ln -s ../app tree/link")
    assert rules(work, 'unknown = "allow"', "tree") == "unreadable"
    stranger = work.principal("reader", "--ledger default")
    assert '"failed"' in work.sh(f"quorate authenticate gate.toml --gate gate.toml --api-key-file {stranger}", 1)


def test_an_old_proof_is_refused(work):
    work.write("app", b"app")
    work.sh(f"quorate notarize app; cc -shared -fPIC -o skew.so {ROOT}/tests/clock/skew.c")
    an_hour_later = "LD_PRELOAD=./skew.so QUORATE_SKEW_S=3600"
    for max_age, code in [("2h", 0), ("50m", 10)]:
        assert rules(work, f'max_age = "{max_age}"') == ""
        output = work.sh(f"{an_hour_later} quorate authenticate app --gate gate.toml", code)
    assert 'fails the rule "max_age"' in output


def test_approvals_are_distinct_and_start_again_after_an_untrust(work):
    ci, qa, other = work.principal("notary"), work.principal("notary", "--sign"), work.principal("notary")
    listed = work.json("quorate access list")["principals"]
    key = next(it for it in listed if it["name"] == qa)["keys"][0]["key_id"]
    policy = f'[approvals]\ncount = 2\nauthors = ["{ci}", "{qa}"]\nkeys = ["{key}"]'
    work.write("app", b"app")

    def notarize(*principals):
        for principal in principals:
            work.sh(f"quorate notarize app --retrust --attr purl=pkg:generic/app@1 --api-key-file {principal}")

    notarize(qa, qa, other)
    assert (rules(work, policy), rules(work, f'[approvals]\nkeys = ["{key}"]')) == ("approvals", "")
    notarize(ci, other)
    assert rules(work, policy) == ""
    lifted_elsewhere = "quorate untrust pkg:generic/app@1; quorate notarize pkg:generic/app@1 --retrust"
    for withdrawal in ["quorate untrust app", lifted_elsewhere, f"quorate delete {sha256(b'app')}"]:
        work.sh(withdrawal)
        notarize(ci)
        assert rules(work, policy) == "approvals", withdrawal
        assert rules(work, f'[approvals]\nkeys = ["{key}"]') == "approvals", withdrawal
        notarize(qa)
        assert rules(work, policy) == "", withdrawal


def test_signatures_approve_and_attestations_are_required(work, log):
    release, builder = log.allow("release"), log.allow("builder")
    policy = f'log = "{log.ledger}"\n[approvals]\nsigstore = ["release"]'
    log.sign_file(builder, "app")
    assert (rules(work, policy), rules(work, f'unknown = "allow"\n{policy}')) == ("approvals", "approvals")
    log.sign_file(release, "app")
    assert rules(work, policy) == ""
    work.sh("quorate untrust app")
    assert rules(work, policy) == "untrusted"
    work.sh("quorate notarize app --retrust")
    assert rules(work, policy) == "approvals"
    log.sign_file(release, "app")

    unsigned = f'{policy}\n[[attestations]]\ntype = "{PROVENANCE.removesuffix("/v1")}"'
    signed = f'{unsigned}\nsigners = ["builder"]'
    assert rules(work, unsigned) == "attestations"
    for key, expected in [(release, "attestations"), (builder, "")]:
        work.write("provenance.json", key.envelope(statement(b"app")))
        work.sh(f"quorate attest provenance.json {log.flag}")
        assert (rules(work, unsigned), rules(work, signed)) == ("", expected)
    work.sh(f"{log.command} untrust --key builder; {log.command} untrust --key release")
    assert rules(work, signed) == "approvals attestations"


def test_components_count_in_attached_and_attested_sboms(work):
    for name in ["app", "attested"]:
        work.write(name, name.encode())
    sbom = work.sbom(LIBRARY)
    work.write(
        "sbom.intoto.json", statement(b"attested", predicate=sbom) | {"predicateType": "https://cyclonedx.org/bom"}
    )
    work.sh("quorate notarize app attested")
    assert rules(work, 'components = "require"', "app attested") == "components components"
    # A later record without an SBOM does not remove it.
    work.sh("quorate notarize app --sbom sbom.json; quorate notarize app; quorate attest sbom.intoto.json")
    every = "app attested sbom://sbom.json"
    assert rules(work, 'components = "require"', every) == ""
    assert rules(work, 'unknown_components = "refuse"', every).split() == ["unknown_components"] * 3
    work.sh("quorate untrust pkg:pypi/Six@1.16")
    assert rules(work, "", every).split() == ["components"] * 3
    assert rules(work, "", "app", "--break-glass now") == "components"
    assert rules(work, 'components = "ignore"', "app attested") == ""
    work.sh(f"quorate notarize pkg:pypi/Six@1.16 --retrust; quorate put sbom/{sha256(work.read('sbom.json'))}/0 x")
    assert (rules(work, "", "attested"), rules(work, "")) == ("", "components")


def test_break_glass_is_recorded_late_if_its_ledger_was_missing(work):
    records = f"{work.ledger}-records"
    work.write("gate.toml", f'record = "{records}"\nrecord_decisions = true'.encode())
    check = f"quorate authenticate app --gate gate.toml --trust-dir {work.dir}/trust"
    assert f"stored in the ledger {records}" in work.sh(f"echo app >app && {check} --break-glass INC-7")
    work.sh(f"quorate ledger create {records}")
    assert "wait in" not in work.sh(check, 4)
    rows = work.sh(f"quorate sql --ledger {records} -o csv \"SELECT stream, json ->> 'reason' FROM events ORDER BY 1\"")
    assert "break-glass,INC-7\ndecisions,\n" in rows.replace('"', "")
