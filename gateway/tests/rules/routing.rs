//! Paths, methods, errors, probes and the labels of metrics.

use std::time::Duration;

use quorate_gateway::Config;
use quorate_memory::MemoryCluster;
use serde_json::json;

use crate::harness::{Server, config, eventually, read_to_end, send};

#[tokio::test]
async fn a_disabled_interface_names_its_flag_and_is_counted_under_its_label() {
    let gateway = Server::start(MemoryCluster::new().builder(), Config { api: false, ..config() }).await;
    for (label, words, paths) in [
        ("api", "--api", vec!["/v1/", "/v1/openapi.yaml", "/v1/logs/", "/v1/%FF"]),
        ("otlp", "--api", vec!["/v1/logs"]),
        ("sigstore", "--sigstore-key", vec!["/api/v2/", "/api/v2/checkpoint"]),
        ("admission", "--admission", vec!["/admission/", "/admission/pods"]),
        ("console", "--console", vec!["/", "/console", "/console/", "/consoles"]),
        ("other", "a gateway serves", vec!["/v1", "/api/v2", "/admission", "/livez/", "//"]),
    ] {
        for path in &paths {
            gateway.call(&format!("GET {path}")).await.assert_problem(404, "not_found", words);
        }
        let series = format!("requests_total{{interface=\"{label}\",code=\"404\"}} {}\n", paths.len());
        assert!(gateway.metrics().await.contains(&series), "{series}");
    }
    assert!(!gateway.metrics().await.contains("code=\"200\""), "probes are not counted");
    assert!(read_to_end(gateway.begin("OPTIONS *", "").await).await.contains("a gateway serves"));
}

#[tokio::test]
async fn a_wrong_method_gets_the_allowed_ones() {
    let gateway = Server::api(&MemoryCluster::new()).await;
    for (allowed, requests) in [
        ("GET, HEAD, PUT, DELETE", vec!["POST keys/a/b", "PATCH keys/"]),
        (
            "GET, HEAD",
            vec!["PUT keys", "PUT history/k", "POST transactions/1", "PUT receipts/", "PUT signatures/x"],
        ),
        ("POST", vec!["GET transactions", "GET notarize", "PUT untrust", "GET authenticate", "GET /v1/logs"]),
    ] {
        for line in requests {
            let reply = gateway.call(line).await;
            reply.assert_problem(405, "method_not_allowed", allowed);
            assert_eq!(reply.header("allow"), Some(allowed), "{line}");
        }
    }
}

#[tokio::test]
async fn an_unknown_path_is_a_problem_document() {
    let gateway = Server::api(&MemoryCluster::new()).await;
    for line in
        ["GET /v1/", "POST /v1/openapi.yaml", "GET /v1//openapi.yaml", "GET history", "POST notarize/"]
    {
        let reply = gateway.call(line).await;
        let detail = "there is no such path; /v1/openapi.yaml describes the API";
        assert_eq!(
            reply.json(404),
            json!({"title": "Not Found", "status": 404, "reason": "not_found", "detail": detail})
        );
        assert_eq!(reply.header("allow"), None, "{line}");
        assert_eq!(reply.header("cache-control"), Some("no-store"));
        assert_eq!(reply.header("x-content-type-options"), Some("nosniff"));
    }
}

#[tokio::test]
async fn an_empty_or_malformed_segment_reaches_its_operation() {
    let gateway = Server::api(&MemoryCluster::new()).await;
    for (line, words) in [
        ("GET keys/", "key"),
        ("GET /v1/ledgers//keys", "ledger"),
        ("GET /v1/ledgers/%FF/keys", "ledger"),
        ("GET transactions/", "index"),
        ("GET receipts/1/2", "index"),
        ("GET signatures/%FF", "query"),
    ] {
        gateway.call(line).await.assert_problem(400, "invalid_argument", words);
    }
    gateway.call("GET /v1/ledgers/%64efault/keys").await.json(200);
}

#[tokio::test]
async fn head_has_the_headers_of_get() {
    let gateway = Server::api(&MemoryCluster::new()).await;
    gateway.post("PUT keys/k", &json!({"value": "v"})).await.json(200);
    for path in ["/livez", "/v1/openapi.yaml", "keys/k", "keys/absent", "notarize", "/other"] {
        let get = gateway.call(&format!("GET {path}")).await;
        let head = gateway.call(&format!("HEAD {path}")).await;
        assert_eq!(head.status, get.status, "{path}");
        assert_eq!(head.header("content-type"), get.header("content-type"), "{path}");
        assert_eq!(head.header("content-length"), Some(&*get.body.len().to_string()), "{path}");
    }
}

#[tokio::test]
async fn a_request_without_a_key_must_not_come_from_another_site() {
    let config = Config { hosts: vec!["ledger.example".to_owned()], ..config() };
    let gateway = Server::start(MemoryCluster::new().builder(), config).await;
    for (name, value) in
        [("host", "rebound.example"), ("origin", "https://site.example"), ("authorization", "Basic a")]
    {
        let reply = send(gateway.request("GET keys?unknown").header(name, value)).await;
        reply.assert_problem(401, "unauthenticated", "");
        assert_eq!(reply.header("www-authenticate"), Some("Bearer"));
    }
    send(gateway.request("GET keys").header("host", "ledger.example")).await.json(200);
}

#[tokio::test]
async fn an_outage_fails_readiness_and_only_server_errors_are_logged() {
    let cluster = MemoryCluster::new();
    let gateway = Server::start(cluster.builder().timeout(Duration::from_millis(300)), config()).await;
    gateway.call("GET keys?secret").await.assert_problem(400, "invalid_argument", "secret");
    cluster.set_available(false);
    let reply = gateway.call("GET keys/k").await;
    reply.assert_problem(503, "unavailable", "");
    assert_eq!(reply.header("retry-after"), Some("1"));
    let warnings = gateway.warnings.lock().unwrap().clone();
    assert!(warnings.lines().any(|line| reply.json(503)["detail"] == line), "{warnings}");
    assert!(!warnings.contains("secret"));
    eventually(async || gateway.call("GET /readyz").await.status == 503).await;
    assert_eq!(gateway.call("GET /livez").await.text(), "ok\n");
    cluster.set_available(true);
    eventually(async || gateway.call("GET /readyz").await.status == 200).await;
}
