"""The JSON API. The gateways run with an operator certificate, so any use of their own identity would show."""

import json

import pytest

from shell import ROOT, Workspace, eventually, http, require
from signing import Key, b64, sha256, statement


class Caller:
    def __init__(self, work, gateway, role="notary", options=""):
        self.gateway, self.base = gateway, f"{gateway.url}/v1/ledgers/{work.ledger}"
        self.name = work.principal(role, options)
        self.key = work.read(self.name).decode().strip()

    def __call__(self, method, path, body=None, status=200, headers=None, **parameters):
        headers = {"Authorization": f"Bearer {self.key}"} | (headers or {})
        response = http(method, f"{self.base}/{path}", json=body, headers=headers, params=parameters)
        assert response.status_code == status, response.text
        return response.json() if "json" in response.headers["Content-Type"] else response.content

    def pages(self, path, **parameters):
        page = self("GET", path, **parameters)
        yield from page["items"]
        if page["next_cursor"]:
            yield from self.pages(path, **parameters | {"cursor": page["next_cursor"]})


@pytest.fixture
def api(work):
    return Caller(work, work.gateway("--api"))


def test_a_write_has_its_caller_as_author_and_a_receipt(work, api):
    index = api("PUT", "keys/a/b%20+%FF", {"value": "é"})["index"]
    transaction = api("GET", f"transactions/{index}")
    assert (transaction["author"], transaction["writes"][0]["value"]) == (api.name, {"utf8": "é"})
    work.write("receipt", api("GET", f"receipts/{index}"))
    work.sh("quorate policy export >policy; quorate verify --receipt receipt --policy policy")


def test_keys_are_not_read_under_the_name_of_a_rotated_trail(work, api):
    api("PUT", "keys/k", {"value": "first"})
    api("GET", "keys/k")
    work.sh(f"env -u QUORATE_LEDGER sh -c 'quorate trail create {work.ledger} && quorate trail rotate {work.ledger}'")
    headers = {"Authorization": f"Bearer {api.key}"}
    eventually(lambda: http("GET", f"{api.base}/keys/k", headers=headers).status_code == 409)
    for path in ["keys/k", "keys", "history/k"]:
        assert api("GET", path, status=409)["reason"] == "trail_rotated"
        assert "first" in json.dumps(api("GET", path, single_ledger=True))


def test_the_largest_value(api):
    value = {"base64": b64(b"\xff" * (4 << 20))}
    api(
        "POST", "transactions", {"writes": [{"put": {"key": "a", "value": value}}, {"put": {"key": "b", "value": "b"}}]}
    )
    assert [it["value"] for it in api.pages("keys")] == [value, {"utf8": "b"}]
    assert "4194304" in api("PUT", "keys/a", {"value": "x" * ((4 << 20) + 1)}, 400)["detail"]


def test_the_command_line_accepts_what_a_caller_notarized(work, api):
    work.write("app", b"app")
    api("POST", "notarize", {"artifacts": [{"id": f"sha256:{sha256(b'app').upper()}", "name": "app"}]})
    work.sh(f"quorate authenticate app --author {api.name}")


def test_a_verdict_needs_a_checkpoint_within_max_age(work, api):
    strict = Caller(work, work.gateway("--api --max-age 1s"))
    app = {"artifacts": [{"id": f"sha256:{sha256(b'app')}"}]}
    api("POST", "notarize", app)

    def refusal():
        headers = {"Authorization": f"Bearer {strict.key}"}
        response = http("POST", f"{strict.base}/authenticate", json=app, headers=headers)
        return response.status_code != 200 and (response.status_code, response.json())

    # Nodes renew the cosignatures of an idle ledger only after 10 seconds, so they soon exceed this limit.
    status, problem = eventually(refusal, 30)
    assert (status, problem["reason"]) == (502, "unverified")
    assert "the call allows" in problem["detail"]
    # The limit applies only to verdicts, and the default one is longer.
    assert strict("GET", f"keys/{sha256(b'app')}")["value"]
    assert api("POST", "authenticate", app)["passed"]


def test_callers_get_exactly_their_own_rights(work, api):
    reader, signer = Caller(work, api.gateway, "reader"), Caller(work, api.gateway, options="--sign")
    api("PUT", "keys/k", {"value": "v"})
    reader("GET", "keys/k")
    assert reader("PUT", "keys/k", {"value": "w"}, 403)["reason"] == "not_permitted"
    assert signer("GET", "keys/k", status=403)["reason"] == "signing_key"
    for header in [None, "", "Bearer", f"Basic {api.key}", f"Bearer {api.key}0", f"Bearer {signer.key[:84]}"]:
        assert api.key not in str(api("GET", "keys/k", status=401, headers={"Authorization": header}))
    work.sh(f"quorate access revoke {reader.name} --all")
    reader("GET", "keys/k", status=401)

    metrics = http("GET", f"{api.gateway.url}/metrics").text
    assert 'quorate_gateway_requests_total{interface="api",code="403"} 2' in metrics
    assert "quorate_key_" not in metrics + api.gateway.log.read_text()
    work.sh(f"grep -rqsF {api.key[12:]} {work.cluster.dev['trust_dir']}", 1)


def test_a_gate_decides_as_the_command_line_does_with_the_callers_rights(work, api):
    work.write("app", b"app")
    work.sbom("pkg:pypi/demo@1")
    work.sh("quorate notarize app --sbom sbom.json")
    api("POST", "untrust", {"artifacts": [{"id": "pkg:pypi/demo@1"}], "reason": "backdoor"})
    policy = f'approvals.authors = ["{api.name}"]'
    work.write("gate.toml", policy.encode())
    body = {"artifacts": [{"id": f"sha256:{sha256(b'app')}", "name": "app"}], "policy": policy}
    result = Caller(work, api.gateway, "reader")("POST", "gate", body)
    (row,) = result["artifacts"]
    assert (result["allowed"], [it["rule"] for it in row["refusals"]]) == (False, ["components", "approvals"])
    assert [row | {"reused": False}] == work.json("quorate authenticate app --gate gate.toml", 4)["artifacts"]

    assert "at most 256" in api("POST", "gate", body | {"policy": "max_memory_mib = 257"}, 400)["detail"]
    body["policy"] = 'mode = "report"'
    assert Caller(work, api.gateway, "writer")("POST", "gate", body, 403)["reason"] == "not_permitted"
    assert api("POST", "gate", body, 401, {"Authorization": None})["reason"] == "unauthenticated"


def test_a_builder_cannot_lift_and_a_repeated_lift_writes_once(work, api):
    builder, app = Caller(work, api.gateway, "builder"), {"artifacts": [{"id": f"sha256:{sha256(b'app')}"}]}
    key = f"keys/{sha256(b'app')}"
    lift = {**app, "retrust": True}

    def notarize_twice(caller, name, body=app):
        first, again = (caller("POST", "notarize", body, headers={"Idempotency-Key": name}) for _ in range(2))
        assert (again["artifacts"], again["warnings"]) == (first["artifacts"], first["warnings"])
        return first["warnings"]

    assert notarize_twice(builder, "creates") == notarize_twice(builder, "amends") == []
    assert builder("PUT", key, {"value": "v"}, 403)["reason"] == "amendment_required"
    assert notarize_twice(api, "replaces") == []
    api("POST", "untrust", app)
    assert builder("POST", "notarize", lift, 403)["reason"] == "lift_denied"
    assert builder("DELETE", key, status=403)["reason"] == "sealed"
    assert notarize_twice(api, "lifts", lift) == []
    assert api("GET", key)["revision"] == "5"

    api("POST", "untrust", app)
    assert notarize_twice(builder, "creates") == []
    assert builder("POST", "notarize", app, 409, {"Idempotency-Key": "new"})["reason"] == "retrust_required"


def test_conditions_and_attestations_use_the_callers_rights(work: Workspace, api: Caller) -> None:
    reader, writer = Caller(work, api.gateway, "reader"), Caller(work, api.gateway, "writer")
    value = {"value": "v"}
    created = http("PUT", f"{api.base}/keys/k", json=value, headers={"Authorization": f"Bearer {writer.key}"})
    unchanged = {"If-Match": created.headers["ETag"]}
    writer("PUT", "keys/k", value, headers=unchanged)
    writer("PUT", "keys/k", value, 412, unchanged)
    reader("PUT", "keys/k", value, 403, unchanged)

    envelope = json.dumps(Key(work, "builder").envelope(statement(b"app")))
    body = {"document": envelope, "keys": [work.read("builder.pub").decode()]}
    listing = f"attestations/sha256:{sha256(b'app')}"
    reader("POST", "attestations", body, 403)
    # Another test may have created it. If it does not exist, there are certainly no signers.
    work.sh("quorate ledger create sigstore || true")
    stored = api("POST", "attestations", body)
    assert stored["attestations"][0]["signers"][0]["status"] == "unknown"
    assert "lacks the role reader" in stored["warnings"][0]
    assert api("GET", listing)["attestations"] == stored["attestations"]
    work.sh(f"quorate access grant {reader.name} --role reader --ledger sigstore")
    assert reader("GET", listing)["attestations"][0]["signers"][0]["status"] == "unregistered"
    writer("GET", listing, status=403)
    api("GET", listing, status=403, log="sigstore")


def test_java(work, api):
    work.write("app", b"app")
    program = f"{require('java')} {ROOT}/examples/Notarize.java"
    assert '"passed":true' in work.sh(f"QUORATE_API_KEY={api.key} {program} {api.base} app")
    work.sh(f"quorate authenticate app --author {api.name}")


def test_schemathesis_finds_nothing(work, api, pytestconfig):
    work.sh(f"quorate access grant {api.name} --role notary --ledger default")
    work.sh(f"quorate sigstore --log default create --url {api.gateway.url} --out log")
    run = f"schemathesis run {api.gateway.url}/v1/openapi.yaml --header 'Authorization: Bearer {api.key}'"
    run += " --checks all --seed 1 --suppress-health-check all"
    # A schema cannot say which strings are valid gate policies, version ranges or attestations, and OTLP has its own.
    settings = """
        [[operations]]
        include-operation-id = ["gate", "explain", "impact", "notarize", "untrust", "storeAttestations", "exportLogs"]
        checks.positive_data_acceptance.expected-statuses = ["2xx", "400", "401", "403", "404", "409"]

        [[operations]]
        include-path = "/ledgers/{ledger}/keys/{key}"
        checks.positive_data_acceptance.expected-statuses = ["2xx", "304", "401", "403", "404", "409", "412"]
    """
    work.write("schemathesis.toml", settings.encode())
    work.sh(f"{run} --phases examples,coverage")
    if pytestconfig.option.long:
        # Random ledgers do not exist, so most requests would end with status 404.
        work.write("schemathesis.toml", f'parameters."path.ledger" = "default"{settings}'.encode())
        work.sh(f"{run} --phases fuzzing --max-examples 200")
        # In this phase, Schemathesis takes a valid time in a path for an invalid one.
        work.sh(f"{run} --phases stateful --max-examples 200 --exclude-checks negative_data_rejection")
