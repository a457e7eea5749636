//! OpenTelemetry logs. `tests/scenarios/test_logs.py` compares the encodings with those of the OpenTelemetry SDK.

use std::io::Read as _;

use flate2::{Compression, read::GzEncoder};
use quorate_gateway::{Config, Limits};
use quorate_memory::MemoryCluster;
use serde_json::{Value, json};

use crate::harness::{Reply, Server, config, send};

fn request(records: &Value) -> Vec<u8> {
    json!({"resourceLogs": [{"scopeLogs": [{"logRecords": records}]}]}).to_string().into()
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut packed = Vec::new();
    GzEncoder::new(bytes, Compression::fast()).read_to_end(&mut packed).unwrap();
    packed
}

async fn export(gateway: &Server, body: Vec<u8>, (name, value): (&str, &str)) -> Reply {
    let request = gateway.request("POST /v1/logs").header("content-type", "application/json");
    send(request.header(name, value).body(body)).await
}

async fn stored(gateway: &Server, prefix: &str) -> Vec<Value> {
    let page = gateway.call(&format!("GET keys?prefix={prefix}&single_ledger=true")).await.json(200);
    let values = page["items"].as_array().unwrap().iter().map(|it| it["value"]["utf8"].as_str().unwrap());
    values.map(|text| serde_json::from_str(text).unwrap()).collect()
}

#[tokio::test]
async fn records_are_appended_to_their_stream_in_order() {
    let gateway = Server::api(&MemoryCluster::new()).await;
    let body = request(&json!([{"body": {"intValue": 1}}, {"body": {"intValue": 2}}]));
    assert_eq!(export(&gateway, gzip(&body), ("content-encoding", "gzip")).await.json(200), json!({}));
    export(&gateway, body, ("quorate-stream", "app")).await.json(200);
    for prefix in ["events/default/", "events/app/"] {
        assert_eq!(stored(&gateway, prefix).await, [json!({"body": 1}), json!({"body": 2})]);
    }
    assert!(gateway.metrics().await.contains(r#"requests_total{interface="otlp",code="200"} 2"#));
}

#[tokio::test]
async fn a_refused_request_gets_an_otlp_error_and_stores_nothing() {
    let limits = Limits { body_bytes: 1_000, ..Limits::DEFAULT };
    let gateway = Server::start(MemoryCluster::new().builder(), Config { limits, ..config() }).await;
    let good = request(&json!([{"body": {"stringValue": "a"}}]));
    let plain = ("content-encoding", "identity");
    let compressed = ("content-encoding", "gzip");
    for (body, header, status, words) in [
        (b"[]".to_vec(), plain, 400, "JSON object"),
        (request(&json!([{"traceId": "xy"}])), plain, 400, "hexadecimal"),
        (good.clone(), compressed, 400, "gzip"),
        (good.clone(), ("quorate-stream", "a/b"), 400, "stream"),
        (vec![b' '; 1_001], plain, 413, "--max-body-bytes"),
        (gzip(&[b' '; 1_001]), compressed, 413, "decompressed"),
        (good.clone(), ("content-encoding", "br"), 415, "gzip"),
    ] {
        let reply = export(&gateway, body, header).await;
        assert!(reply.json(status)["message"].as_str().unwrap().contains(words), "{reply:?}");
        assert_eq!(reply.header("content-type"), Some("application/json"));
    }
    let text = gateway.request("POST /v1/logs").header("content-type", "text/plain").body(good);
    send(text).await.assert_problem(415, "invalid_argument", "Content-Type");
    let get = send(gateway.request("GET /v1/logs").header("content-type", "application/x-protobuf")).await;
    assert_eq!(
        (get.header("content-type"), get.header("allow")),
        (Some("application/x-protobuf"), Some("POST"))
    );
    assert!(stored(&gateway, "").await.is_empty());
}

#[tokio::test]
async fn a_malformed_record_is_reported_and_the_others_are_stored() {
    let gateway = Server::api(&MemoryCluster::new()).await;
    let body = request(&json!([{"body": {"intValue": 1}}, {"traceId": "xy"}]));
    let partial = &export(&gateway, body, ("quorate-stream", "app")).await.json(200)["partialSuccess"];
    assert_eq!(partial["rejectedLogRecords"], "1");
    assert!(partial["errorMessage"].as_str().unwrap().contains("record 2"), "{partial}");
    assert_eq!(stored(&gateway, "events/app/").await, [json!({"body": 1})]);
}

#[tokio::test]
async fn records_follow_a_rotation_and_wait_for_the_end_of_any_other_freeze() {
    let cluster = MemoryCluster::new();
    let gateway = Server::api(&cluster).await;
    let post = |number: u8, key| {
        export(&gateway, request(&json!([{"body": {"intValue": number}}])), ("idempotency-key", key))
    };
    post(1, "first").await.json(200);
    let next = cluster.cut_over("default");
    post(1, "first").await.json(200);
    post(2, "second").await.json(200);

    cluster.freeze(&next, "investigation");
    let refused = post(3, "third").await;
    assert!(refused.json(503)["message"].as_str().unwrap().contains("ledger_frozen"));
    assert_eq!(refused.header("retry-after"), Some("1"));
    assert_eq!(stored(&gateway, "events/").await, [json!({"body": 1})]);
    let page = gateway.call(&format!("GET /v1/ledgers/{next}/keys?prefix=events/")).await.json(200);
    assert_eq!(page["items"].as_array().unwrap().len(), 1);
    assert_eq!(page["items"][0]["value"]["utf8"], r#"{"body":2}"#);
}
