"""Grype, offline, suppresses a finding exactly where Quorate's OpenVEX document denies it."""

import contextlib
import json
import sqlite3

from shell import require

ADVISORY, ALIAS = "GHSA-2222-3333-4444", "CVE-2099-0001"
RECORD = {
    "id": ADVISORY,
    "aliases": [ALIAS],
    "modified": "2026-01-05T00:00:00Z",
    "affected": [{"package": {"ecosystem": "PyPI", "name": "demo"}, "versions": ["1.0"]}],
}


def install_database(work):
    """Gives Grype a database that knows the vulnerability only by its alias. The import adds the missing tables."""
    work.env |= {
        "GRYPE_DB_CACHE_DIR": str(work.dir / "grype"),
        "GRYPE_DB_AUTO_UPDATE": "false",
        "GRYPE_CHECK_FOR_APP_UPDATE": "false",
    }
    with contextlib.closing(sqlite3.connect(work.dir / "empty.db")) as database, database:
        database.execute("CREATE TABLE db_metadata (build_timestamp datetime, model int, revision int, addition int)")
        database.execute("INSERT INTO db_metadata VALUES (datetime('now'), 6, 1, 0)")
    work.sh("grype db import empty.db")
    affected = {"ranges": [{"version": {"type": "python", "constraint": "< 2.0"}}]}
    rows = {
        "providers (id)": [("made-up",)],
        "blobs (id, value)": [(1, json.dumps({"id": ALIAS})), (2, json.dumps(affected))],
        "vulnerability_handles (id, name, status, provider_id, blob_id)": [(1, ALIAS, "active", "made-up", 1)],
        "packages (id, ecosystem, name)": [(1, "python", "demo")],
        "affected_package_handles (id, vulnerability_id, package_id, blob_id)": [(1, 1, 1, 2)],
    }
    with contextlib.closing(sqlite3.connect(work.dir / "grype/6/vulnerability.db")) as database, database:
        for table, values in rows.items():
            database.executemany(f"INSERT INTO {table} VALUES ({', '.join('?' * len(values[0]))})", values)
    work.env["GRYPE_DB_VALIDATE_BY_HASH_ON_START"] = "false"


def test_grype_suppresses_only_the_justified_exception(work):
    require("grype")
    install_database(work)
    work.sbom("pkg:pypi/demo@1.0")
    work.write("feed.json", RECORD)
    builds = ["justified", "accepted", "refused"]
    for build in builds:
        work.sh(f"mkdir {build} && printf '# {build}\\ndemo==1.0\\n' > {build}/requirements.txt")
        work.sh(f"quorate notarize {build}/requirements.txt --sbom sbom.json")
    work.sh(f"quorate advisory import feed.json --id {ALIAS}")
    exempt = f"quorate advisory exempt {ALIAS} --expires-in 1h --reason 'never called'"
    work.sh(f"{exempt} justified/requirements.txt --justification vulnerable_code_not_in_execute_path")
    work.sh(f"{exempt} accepted/requirements.txt")
    work.sh("quorate impact --vex vex.json")

    def findings(build, options=""):
        report = work.json(f"grype file:{build}/requirements.txt {options}")
        return [[it["vulnerability"]["id"] for it in report.get(kind, [])] for kind in ["matches", "ignoredMatches"]]

    reported, suppressed = [[ALIAS], []], [[], [ALIAS]]
    assert findings("justified") == reported
    assert [findings(build, "--vex vex.json") for build in builds] == [suppressed, reported, reported]


def test_a_gate_accepts_the_document_once_cosign_has_signed_it(work, log, cosign):
    work.sbom("pkg:pypi/demo@1.0")
    work.write("feed.json", RECORD)
    work.sh("echo app >app && quorate notarize app --release shop@1 --sbom sbom.json")
    work.sh(f"quorate release approve shop@1 app && quorate advisory import feed.json --id {ALIAS}")
    exempt = f"quorate advisory exempt {ALIAS} app"
    work.sh(f"{exempt} --expires-in 1h --reason unused --justification vulnerable_code_not_present")
    work.sh(f"quorate impact --product shop --vex harmless.json && {exempt} --undo")

    def attest(document):
        cosign.sign(f"attest-blob app --type openvex --predicate {document} --bundle vex.sigstore.json")
        return work.json(f"quorate attest vex.sigstore.json --log {log.ledger}")["attestations"][0]["signers"][0][
            "key_id"
        ]

    key = attest("harmless.json")
    work.write("gate.toml", f'log = "{log.ledger}"\n[[vex]]\nkeys = ["{key}"]\nproducts = ["shop"]'.encode())
    work.sh("quorate authenticate app", 4)
    work.sh("quorate authenticate app --gate gate.toml")
    work.sh("quorate impact --product shop --vex affected.json")
    attest("affected.json")
    work.sh("quorate authenticate app --gate gate.toml", 4)
