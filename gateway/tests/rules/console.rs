//! The routes and guards of the console.

use quorate_gateway::Config;
use quorate_gateway::console::serve_for_user;
use quorate_memory::MemoryCluster;

use crate::harness::{Server, config, http, send};

async fn start() -> Server {
    let allow_origins = vec!["https://friend.example".to_owned()];
    Server::start(MemoryCluster::new().builder(), Config { console: true, allow_origins, ..config() }).await
}

#[tokio::test]
async fn every_response_has_the_security_headers() {
    let gateway = start().await;
    for (status, requests) in [
        (
            200,
            vec![
                "GET /console/",
                "HEAD /console/console.js",
                "GET /console/config.json",
                "GET /console/relay",
            ],
        ),
        (302, vec!["GET /", "POST /console"]),
        (403, vec!["POST /console/session", "POST /console/impact"]),
        (
            404,
            vec![
                "GET /consoles",
                "GET /console/session",
                "GET /console/relay/Status",
                "POST /console/",
                "POST /console/relay",
            ],
        ),
    ] {
        for line in requests {
            let reply = gateway.call(line).await;
            assert_eq!((reply.status, reply.header("allow")), (status, None), "{line}");
            assert_eq!(reply.header("location"), (status == 302).then_some("console/"));
            assert!(reply.header("content-security-policy").unwrap().ends_with("; frame-ancestors 'none'"));
            assert_eq!(reply.header("cross-origin-resource-policy"), Some("same-origin"));
            assert_eq!(reply.header("referrer-policy"), Some("same-origin"));
            assert_eq!(reply.header("x-content-type-options"), Some("nosniff"));
        }
    }
}

#[tokio::test]
async fn only_listed_sites_may_read() {
    let gateway = start().await;
    for line in ["GET /", "GET /console/config.json", "POST /console/relay/Status", "GET /console/absent"] {
        for (name, value) in [("host", "rebound.example"), ("origin", "https://site.example")] {
            let reply = send(gateway.request(line).header(name, value)).await;
            assert_eq!((reply.status, reply.header("access-control-allow-origin")), (403, None), "{line}");
        }
        let reply = send(gateway.request(line).header("origin", "https://friend.example")).await;
        assert_eq!(reply.header("access-control-allow-origin"), Some("https://friend.example"));
    }
}

#[tokio::test]
async fn a_call_of_limited_size_is_relayed() {
    let gateway = start().await;
    let replicas = gateway.call("GET /console/relay").await.json(200);
    let line = format!(
        "POST /console/relay/Status?replica={}",
        replicas[0]["endpoint"].as_str().unwrap().replace('/', "%2F")
    );
    let reply = gateway.call(&line).await;
    assert_eq!(reply.header("content-type"), Some("application/x-protobuf"), "{reply:?}");
    assert_eq!(send(gateway.request(&line).body(vec![0_u8; (256 << 10) + 1])).await.status, 413);
}

#[tokio::test]
async fn the_console_of_a_user_serves_only_its_files_without_the_secret() {
    let address = serve_for_user(MemoryCluster::new().builder(), 0, None).await.unwrap();
    let (url, secret) = address.split_once("#secret=").unwrap();
    assert_eq!(send(http().get(url)).await.status, 200);
    for (method, path) in [
        ("GET", "config.json"),
        ("GET", "relay"),
        ("POST", "relay/Status"),
        ("POST", "session"),
        ("POST", "impact"),
    ] {
        let request = || http().request(method.parse().unwrap(), format!("{url}{path}"));
        assert_eq!(send(request()).await.status, 401, "{path}");
        assert_eq!(send(request().bearer_auth("guess")).await.status, 401, "{path}");
        assert_ne!(send(request().bearer_auth(secret)).await.status, 401, "{path}");
    }
}
