//! The JSON API.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use quorate_core::hash::sha256;
use quorate_core::system::access::Role;
use quorate_memory::MemoryCluster;
use quorate_notary::{Artifact, Artifacts, NotarizeOptions, Notary, Record};
use serde_json::{Value, json};

use crate::harness::{Reply, Server, config, send, with_json};

/// The items of all pages, from `cursor` on.
async fn pages(gateway: &Server, line: &str, mut cursor: Value) -> Vec<Value> {
    let mut items = Vec::new();
    loop {
        let position = cursor.as_str().map(|it| format!("&cursor={it}")).unwrap_or_default();
        let page = gateway.call(&format!("{line}{position}")).await.json(200);
        items.extend_from_slice(page["items"].as_array().unwrap());
        cursor = page["next_cursor"].clone();
        if cursor.is_null() {
            return items;
        }
    }
}

#[tokio::test]
async fn keys_transactions_and_history() {
    let gateway = Server::start(MemoryCluster::new().builder_as("ci"), config()).await;
    let put = json!({"value": {"base64": "/w=="}, "content_type": "image/png"});
    let first = gateway.post("PUT keys/a/b%20+%FF", &put).await.json(200);
    let item = gateway.call("GET keys/a%2Fb%20%2B%FF").await.json(200);
    assert_eq!(item["key"], json!({"base64": BASE64_STANDARD.encode(b"a/b +\xff")}));
    assert_eq!((&item["value"], &item["content_type"]), (&put["value"], &put["content_type"]));
    assert_eq!(gateway.call("GET keys?prefix=a/b+%2B%FF").await.json(200)["items"][0]["key"], item["key"]);

    let writes = json!([{"put": {"key": "new", "value": "é"}}, {"delete": item["key"]}]);
    let body = json!({"writes": writes, "preconditions": [{"revision_equals": {"key": item["key"], "revision": "1"}}]});
    let second = gateway.post("POST transactions", &body).await.json(200);
    gateway.post("POST transactions", &body).await.assert_problem(409, "precondition_failed", "");
    gateway.post("POST transactions", &json!({"writes": [writes[0]], "precondition": []})).await.json(400);
    gateway.call("GET keys/a/b%20+%FF").await.assert_problem(404, "deleted", "");
    for position in [&first["index"], &first["time"]].map(|it| it.as_str().unwrap()) {
        assert_eq!(
            gateway.call(&format!("GET keys/a/b%20+%FF?at={position}")).await.json(200)["value"],
            item["value"]
        );
        assert_eq!(
            gateway.call(&format!("GET transactions/{position}")).await.json(200)["index"],
            first["index"]
        );
    }
    gateway.call("GET keys/new?at=2001-01-01T00:00:00Z").await.assert_problem(404, "before_first_commit", "");
    let history = pages(&gateway, "GET history/a/b%20+%FF?limit=1", Value::Null).await;
    assert_eq!(history.iter().map(|it| &it["state"]).collect::<Vec<_>>(), ["deleted", "written"]);
    let transaction =
        gateway.call(&format!("GET transactions/{}", second["index"].as_str().unwrap())).await.json(200);
    assert_eq!(transaction["author"], "ci");
    assert_eq!(transaction["writes"][0]["value"], json!({"utf8": "é"}));
}

#[tokio::test]
async fn unknown_parameters_and_malformed_bodies_are_refused() {
    let gateway = Server::api(&MemoryCluster::new()).await;
    for line in
        ["GET keys/k?limit=1", "GET keys?limit=1&limit=1", "DELETE keys/k?at=1", "GET receipts/0?at=1"]
    {
        gateway.call(line).await.assert_problem(400, "invalid_argument", "unknown or repeated");
    }
    gateway.call("GET keys?limit=1001").await.assert_problem(400, "invalid_argument", "1 to 1000");
    send(gateway.request("PUT keys/k").body("{}")).await.assert_problem(
        415,
        "invalid_argument",
        "Content-Type",
    );
    gateway.post("PUT keys/k", &json!([null, "v"])).await.assert_problem(
        400,
        "invalid_argument",
        "an object",
    );
    let twice = json!({"writes": [{"put": {"key": "k", "value": ""}}, {"delete": "k"}]});
    gateway.post("POST transactions", &twice).await.assert_problem(409, "duplicate_key", "writes[1]");
    gateway.call("GET keys/k").await.assert_problem(404, "never_written", "");
}

#[tokio::test]
async fn scans_are_paged_as_of_one_index() {
    let gateway = Server::api(&MemoryCluster::new()).await;
    let mut keys: Vec<_> = (0..4).map(|number| format!("k{number}")).collect();
    keys.extend(["k".repeat(1024), "k".repeat(1023) + "l"]);
    let all = keys.iter().map(String::as_str).chain(["k4", "j", "l"]);
    let writes: Value = all.map(|key| json!({"put": {"key": key, "value": ""}})).collect();
    gateway.post("POST transactions", &json!({"writes": writes})).await.json(200);
    gateway.call("DELETE keys/k4").await.json(200);
    for reverse in [false, true] {
        let scan = format!("GET keys?prefix=k&limit=1&reverse={reverse}");
        let first = gateway.call(&scan).await.json(200);
        gateway.post("PUT keys/k2-later", &json!({"value": ""})).await.json(200);
        let mut items = pages(&gateway, &scan, first["next_cursor"].clone()).await;
        items.insert(0, first["items"][0].clone());
        assert_eq!(items.iter().map(|it| it["key"]["utf8"].as_str().unwrap()).collect::<Vec<_>>(), keys);
        gateway.call("DELETE keys/k2-later").await.json(200);
        keys.reverse();
    }
}

#[tokio::test]
async fn a_retry_at_another_gateway_writes_once() {
    let cluster = MemoryCluster::new();
    let one = Server::api(&cluster).await;
    let other = Server::api(&cluster).await;
    let put = |at: &Server, value: &str| {
        send(with_json(at.request("PUT keys/k"), &json!({"value": value})).header("idempotency-key", "one"))
    };
    let artifacts =
        json!({"artifacts": [{"id": "pkg:pypi/demo@1"}, {"id": format!("sha256:{}", sha256(&[]))}]});
    let notarize = |at: &Server| {
        send(with_json(at.request("POST notarize"), &artifacts).header("idempotency-key", "two"))
    };
    let first = put(&one, "v").await.json(200);
    let recorded = notarize(&one).await.json(200);
    let again = put(&other, "v").await.json(200);
    assert_eq!(again["index"], first["index"]);
    assert_eq!((&again["revisions"], &again["replayed"]), (&json!(["1"]), &json!(true)));
    put(&other, "w").await.assert_problem(409, "idempotency_key_reused", "");
    assert_eq!(notarize(&other).await.json(200)["artifacts"], recorded["artifacts"]);
}

#[tokio::test]
async fn verdicts() {
    let gateway = Server::start(MemoryCluster::new().builder_as("ci"), config()).await;
    let artifacts =
        json!([{"id": format!("sha256:{}", sha256(&[b"app"]).to_string().to_uppercase()), "name": "app"}]);
    let app = json!({"artifacts": artifacts});
    assert_eq!(gateway.post("POST authenticate", &app).await.json(200)["verdict"], "unknown");
    gateway
        .post("POST notarize", &json!({"artifacts": artifacts, "metadata": {"purl": "pkg:pypi/app@1"}}))
        .await
        .json(200);
    for (author, passed) in [("ci", true), ("", false)] {
        let reply =
            gateway.post("POST authenticate", &json!({"artifacts": artifacts, "author": author})).await;
        assert_eq!(reply.json(200)["passed"], passed);
    }
    gateway.post("POST untrust", &json!({"artifacts": [{"id": "pkg:pypi/App@1.0"}]})).await.json(200);
    assert_eq!(gateway.post("POST authenticate", &app).await.json(200)["verdict"], "untrusted");
    gateway.post("POST notarize", &app).await.assert_problem(409, "retrust_required", "is untrusted");
    for id in [env!("CARGO_MANIFEST_PATH"), "dir://.", "sbom://app"] {
        gateway.post("POST authenticate", &json!({"artifacts": [{"id": id}]})).await.json(400);
    }
}

#[tokio::test]
async fn the_records_of_a_request_fit_into_one_transaction() {
    let gateway = Server::api(&MemoryCluster::new()).await;
    let artifacts: Value = (0..500).map(|number| json!({"id": format!("sha256:{number:064x}")})).collect();
    for line in ["POST notarize", "POST untrust"] {
        gateway.post(line, &json!({"artifacts": artifacts, "signer": "x".repeat(1000)})).await.json(413);
    }
    let most = gateway
        .post("POST notarize", &json!({"artifacts": artifacts, "signer": "x".repeat(800)}))
        .await
        .json(200);
    let recorded = most["artifacts"].as_array().unwrap();
    assert_eq!(recorded.len(), 500);
    assert!(recorded.iter().all(|it| it["index"] == recorded[0]["index"]));
}

/// The artifacts of a request that names only the file with this content.
fn named(content: &str) -> Value {
    json!([{"id": format!("sha256:{}", sha256(&[content.as_bytes()])), "name": content}])
}

async fn gate(gateway: &Server, policy: &str) -> Reply {
    gateway.post("POST gate", &json!({"artifacts": named("app"), "policy": policy})).await
}

#[tokio::test]
async fn a_gate_policy_is_evaluated() {
    let gateway = Server::start(MemoryCluster::new().builder_as("ci"), config()).await;
    let by_ci = "ledger = 'default'\napprovals.authors = ['ci']";
    assert_eq!(gate(&gateway, by_ci).await.json(200)["artifacts"][0]["refusals"][0]["rule"], "unknown");
    gateway.post("POST notarize", &json!({"artifacts": named("app")})).await.json(200);
    let allowed = gate(&gateway, by_ci).await.json(200);
    let row = json!({
        "name": "app", "sha256": sha256(&[b"app"]).to_string(), "ledger": "default", "allowed": true, "mode": "enforce", "refusals": [],
        "status": "trusted", "reused": false,
    });
    assert_eq!((&allowed["allowed"], &allowed["artifacts"]), (&json!(true), &json!([row])));
    assert!(allowed["checkpoints"][0]["log_root"].is_string());

    for (mode, is_allowed) in [("enforce", false), ("report", true)] {
        let result = gate(&gateway, &format!("mode = '{mode}'\napprovals.authors = ['qa']")).await.json(200);
        let row = &result["artifacts"][0];
        assert_eq!([&result["allowed"], &row["allowed"]], [is_allowed; 2]);
        assert_eq!([&row["mode"], &row["refusals"][0]["rule"]], [mode, "approvals"]);
    }
    let mixed = json!({"artifacts": [named("app")[0], named("other")[0]], "policy": by_ci});
    assert_eq!(gateway.post("POST gate", &mixed).await.json(200)["allowed"], false);
}

#[tokio::test]
async fn a_refusal_is_explained_under_the_default_policy_or_the_given_one() {
    let gateway = Server::start(MemoryCluster::new().builder_as("ci"), config()).await;
    gateway.post("POST notarize", &json!({"artifacts": named("app")})).await.json(200);
    let explain = async |policy: Value| {
        gateway.post("POST explain", &json!({"artifacts": named("app"), "policy": policy})).await.json(200)
    };
    let allowed = explain(Value::Null).await;
    assert_eq!(
        (&allowed["allowed"], &allowed["artifacts"][0]["approvals"][0]["author"]),
        (&json!(true), &json!("ci"))
    );
    assert_eq!(
        explain(json!("approvals.authors = ['qa']")).await["artifacts"][0]["refusals"][0]["rule"],
        "approvals"
    );

    gateway.post("POST untrust", &json!({"artifacts": named("app"), "reason": "backdoor"})).await.json(200);
    let refused = explain(Value::Null).await;
    let withdrawal = &refused["artifacts"][0]["withdrawals"][0];
    assert_eq!(refused["allowed"], false);
    assert_eq!([&withdrawal["reason"], &withdrawal["recorded"]["author"]], ["backdoor", "ci"]);

    let many = json!({"artifacts": vec![named("app")[0].clone(); 21]});
    gateway.post("POST explain", &many).await.assert_problem(400, "invalid_argument", "1 to 20;");
    let empty = json!({"artifacts": named("app"), "policy": ""});
    gateway.post("POST explain", &empty).await.assert_problem(400, "invalid_argument", "is empty");
}

#[tokio::test]
async fn a_gate_refuses_invalid_and_oversized_requests() {
    let gateway = Server::api(&MemoryCluster::new()).await;
    for (policy, words) in
        [("", "is empty"), ("unknwon = 'allow'", "unknwon"), ("ledger = 'other'", "the path names default")]
    {
        gate(&gateway, policy).await.assert_problem(400, "invalid_argument", words);
    }
    let none = json!({"artifacts": [], "policy": "mode = 'enforce'"});
    gateway.post("POST gate", &none).await.assert_problem(400, "invalid_argument", "1 to 20000");

    let smallest = "mode = 'enforce'";
    let largest = smallest.to_owned() + &" ".repeat((64 << 10) - smallest.len());
    gate(&gateway, &largest).await.json(200);
    gate(&gateway, &format!("{largest} ")).await.assert_problem(413, "request_too_large", "65536");
    for artifacts in [json!(vec![named("app")[0].clone(); 257]), named(&"x".repeat(257 * 128))] {
        let body = json!({"artifacts": artifacts, "policy": largest});
        gateway.post("POST gate", &body).await.assert_problem(413, "request_too_large", "several requests");
    }
}

#[tokio::test]
async fn a_gate_that_cannot_be_evaluated_allows_nothing() {
    let cluster = MemoryCluster::new();
    let gateway = Server::api(&cluster).await;
    let lenient = "mode = 'report'\nunknown = 'allow'";
    assert_eq!(gate(&gateway, lenient).await.json(200)["allowed"], true);
    let without_log = format!("{lenient}\napprovals.sigstore = ['ci']");
    gate(&gateway, &without_log).await.assert_problem(404, "unknown_ledger", "sigstore");
    cluster.set_available(false);
    gate(&gateway, lenient).await.assert_problem(503, "unavailable", "");
}

#[tokio::test]
async fn an_untrusted_component_fails_authenticate_and_closes_the_gate() {
    let cluster = MemoryCluster::new();
    let gateway = Server::api(&cluster).await;
    let sbom = tempfile::NamedTempFile::new().unwrap();
    let component = "pkg:pypi/demo@1";
    let listed = json!({"bomFormat": "CycloneDX", "components": [{"name": "demo", "purl": component}]});
    std::fs::write(&sbom, listed.to_string()).unwrap();
    let artifacts = Artifacts::from(vec![Artifact::from_hash(sha256(&[b"app"]))]);
    let options = NotarizeOptions { sboms: vec![sbom.path().to_owned()], ..NotarizeOptions::default() };
    Notary::new(cluster.ledger().await).notarize(&artifacts, &options).await.unwrap();
    let app = json!({"artifacts": named("app")});
    assert_eq!(
        gateway.post("POST authenticate", &app).await.json(200)["artifacts"][0]["concerns"],
        json!([])
    );

    let untrusted = gateway.post("POST untrust", &json!({"artifacts": [{"id": component}]})).await.json(200);
    let result = gateway.post("POST authenticate", &app).await.json(200);
    let concern = &result["artifacts"][0]["concerns"][0];
    assert_eq!((&result["passed"], &result["artifacts"][0]["status"]), (&json!(false), &json!("untrusted")));
    assert_eq!([&concern["component"], &concern["status"]], [component, "untrusted"]);
    assert!(concern["description"].as_str().unwrap().contains("is untrusted"));
    assert_eq!(concern["sha256"], untrusted["artifacts"][0]["sha256"]);
    let refused = gate(&gateway, "mode = 'enforce'").await.json(200);
    let refusal = &refused["artifacts"][0]["refusals"][0];
    assert_eq!(refused["allowed"], false);
    assert_eq!([&refusal["rule"], &refusal["verdict"]], ["components", "untrusted"]);
    assert_eq!(result["artifacts"][0]["refusals"], refused["artifacts"][0]["refusals"]);
}

#[tokio::test]
async fn a_reason_is_stored_with_its_status_only() {
    let gateway = Server::api(&MemoryCluster::new()).await;
    let key = sha256(&[b"app"]).to_string();
    for (line, reason) in [("POST notarize", "reviewed"), ("POST untrust", ""), ("POST untrust", "backdoor")]
    {
        gateway.post(line, &json!({"artifacts": named("app"), "reason": reason})).await.json(200);
        let item = gateway.call(&format!("GET keys/{key}")).await.json(200);
        let record =
            Record::read(key.as_bytes(), item["value"]["utf8"].as_str().unwrap().as_bytes()).unwrap();
        assert_eq!(record.reason(), Some(reason).filter(|it| !it.is_empty()));
    }
}

/// A hardened cluster, and gateways that act as a builder, as a notary, and as a caller that cannot sign.
async fn gateways_by_role() -> [Server; 3] {
    let cluster = MemoryCluster::new();
    cluster.grant("ci", Role::Builder);
    cluster.grant("security", Role::Notary);
    cluster.close();
    cluster.harden();
    let start = |principal| Server::start(cluster.builder_as(principal), config());
    [start("ci").await, start("security").await, start("operator").await]
}

#[tokio::test]
async fn a_forbidden_lift_has_status_403() {
    let [builder, notary, unsigned] = gateways_by_role().await;
    let app = json!({"artifacts": named("app")});
    let put = format!("PUT keys/{}", sha256(&[b"app"]));
    let value = json!({"value": "v"});
    for _ in 0..2 {
        builder.post("POST notarize", &app).await.json(200);
    }
    builder.post(&put, &value).await.assert_problem(403, "amendment_required", "");
    notary.post("POST untrust", &app).await.json(200);
    let lift = json!({"artifacts": named("app"), "retrust": true});
    notary.post("POST notarize", &app).await.assert_problem(409, "retrust_required", "app is untrusted");
    builder.post("POST notarize", &lift).await.assert_problem(403, "lift_denied", "app is untrusted");
    builder.post(&put, &value).await.assert_problem(403, "sealed", "");
    unsigned.post("POST notarize", &lift).await.assert_problem(403, "admin_signature_required", "");
    assert_eq!(builder.post("POST authenticate", &app).await.json(200)["verdict"], "untrusted");
}

#[tokio::test]
async fn a_repeated_notarize_returns_the_first_result() {
    let [builder, notary, _] = gateways_by_role().await;
    let app = json!({"artifacts": named("app")});
    let notarize = async |at: &Server, key: &str, body: &Value| {
        send(with_json(at.request("POST notarize"), body).header("idempotency-key", key)).await
    };
    let result = async |at: &Server, key: &str| {
        let body = json!({"artifacts": named("app"), "retrust": key == "lifts"});
        let result = notarize(at, key, &body).await.json(200);
        json!({"artifacts": result["artifacts"], "warnings": result["warnings"]})
    };
    let mut requests = Vec::new();
    for (at, key) in [(&builder, "creates"), (&builder, "amends"), (&notary, "replaces"), (&notary, "lifts")]
    {
        if key == "lifts" {
            notary.post("POST untrust", &app).await.json(200);
        }
        let first = result(at, key).await;
        assert_eq!(first["warnings"], json!([]), "{key}: {first}");
        assert_eq!(result(at, key).await, first, "{key}");
        requests.push((at, key, first));
    }

    // A late repetition neither lifts a newer untrust, nor claims to.
    notary.post("POST untrust", &app).await.json(200);
    for (at, key, first) in requests {
        assert_eq!(result(at, key).await, first, "{key}");
    }
    assert_eq!(notary.post("POST authenticate", &app).await.json(200)["verdict"], "untrusted");
    let other = json!({"artifacts": named("app"), "retrust": true, "reason": "other"});
    notarize(&notary, "lifts", &other).await.assert_problem(409, "idempotency_key_reused", "");
}
