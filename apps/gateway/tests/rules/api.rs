//! The JSON API.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use quorate_core::hash::sha256;
use quorate_memory::MemoryCluster;
use serde_json::{Value, json};

use crate::harness::{Server, config, send, with_json};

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
    let again = gateway.post("POST notarize", &app).await.json(200);
    assert!(again["warnings"][0].as_str().unwrap().contains("still untrusted"));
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
