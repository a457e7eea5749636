//! Limits on size, memory, time and rate, and graceful shutdown.

use std::num::NonZeroU32;
use std::time::Duration;

use quorate_gateway::{Config, Limits};
use quorate_memory::MemoryCluster;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::harness::{Server, config, eventually, read_to_end, send};

const PUT: &str = "PUT /v1/ledgers/default/keys/k";

async fn start(limits: Limits) -> Server {
    Server::start(MemoryCluster::new().builder(), Config { limits, ..config() }).await
}

#[tokio::test]
async fn a_body_may_reach_the_limit_but_not_exceed_it() {
    let gateway = start(Limits { body_bytes: 100, ..Limits::DEFAULT }).await;
    let put = |bytes: usize| {
        let body = r#"{"value": ""}"#.to_owned() + &" ".repeat(bytes - 13);
        send(gateway.request(PUT).header("content-type", "application/json").body(body))
    };
    put(100).await.json(200);
    for bytes in [101, 8 << 20] {
        put(bytes).await.assert_problem(413, "request_too_large", "--max-body-bytes");
    }

    let mut chunked = gateway.begin(PUT, "Transfer-Encoding: chunked\r\n").await;
    let chunks = format!("3c\r\n{}\r\n", "x".repeat(60)).repeat(2) + "0\r\n\r\n";
    chunked.write_all(chunks.as_bytes()).await.unwrap();
    assert!(read_to_end(chunked).await.contains("--max-body-bytes"));

    let waiting = gateway.begin(PUT, "Content-Length: 101\r\nExpect: 100-continue\r\n").await;
    assert!(read_to_end(waiting).await.starts_with("HTTP/1.1 413"));
}

#[tokio::test]
async fn requests_share_one_memory_budget() {
    let gateway = start(Limits { body_bytes: 256 << 20, ..Limits::DEFAULT }).await;
    let mut slow = gateway.begin("POST /v1/logs", &format!("Content-Length: {}\r\n", 256 << 20)).await;
    let mebibyte = vec![0; 1 << 20];
    for _ in 0..240 {
        slow.write_all(&mebibyte).await.unwrap();
    }
    let large = || send(gateway.request("POST /v1/unknown").body(vec![0_u8; 32 << 20]));
    large().await.assert_problem(503, "overloaded", "too many large requests");
    drop(slow);
    eventually(async || large().await.status == 404).await;
}

#[tokio::test]
async fn a_slow_body_times_out() {
    let gateway = start(Limits { request_timeout: Duration::from_millis(50), ..Limits::DEFAULT }).await;
    let response = read_to_end(gateway.begin(PUT, "Content-Length: 1\r\n").await).await;
    assert!(response.contains("--request-timeout") && response.contains("outcome_unknown"), "{response}");
    assert!(gateway.metrics().await.contains(r#"requests_total{interface="api",code="504"} 1"#));
}

#[tokio::test]
async fn the_rate_limit_spans_the_interfaces_and_exempts_probes() {
    let gateway = start(Limits { requests_per_second: NonZeroU32::MIN, ..Limits::DEFAULT }).await;
    assert_eq!(gateway.call("GET /v1/openapi.yaml").await.status, 200);
    for line in ["GET /v1/openapi.yaml", "GET /console/", "GET /other"] {
        eventually(async || gateway.call(line).await.header("retry-after") == Some("1")).await;
    }
    eventually(async || gateway.call("GET keys").await.status == 429).await;
    for line in ["GET /livez", "GET /metrics"].repeat(3) {
        assert_eq!(gateway.call(line).await.status, 200);
    }
}

#[tokio::test]
async fn shutdown_finishes_a_request_in_progress() {
    let mut gateway = start(Limits::DEFAULT).await;
    let headers = "Content-Type: application/json\r\nContent-Length: 12\r\nExpect: 100-continue\r\n";
    let mut put = gateway.begin(PUT, headers).await;
    // The interim response shows that the gateway has begun the request.
    put.read_u8().await.unwrap();
    gateway.running.take();
    eventually(async || TcpStream::connect(gateway.url.trim_start_matches("http://")).await.is_err()).await;
    put.write_all(br#"{"value":""}"#).await.unwrap();
    assert!(read_to_end(put).await.contains("HTTP/1.1 200"));
}
