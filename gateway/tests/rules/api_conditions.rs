//! Conditional requests.

use quorate_client::{Revision, Transaction};
use quorate_memory::MemoryCluster;
use serde_json::json;

use crate::harness::{Reply, Server, send, with_json};

async fn request(gateway: &Server, line: &str, headers: &[(&str, &str)]) -> Reply {
    let request =
        headers.iter().fold(gateway.request(line), |request, (name, value)| request.header(*name, *value));
    send(if line.starts_with('P') { with_json(request, &json!({"value": "v"})) } else { request }).await
}

/// Writes the key `k`, and returns its new tag.
async fn put(gateway: &Server, headers: &[(&str, &str)]) -> String {
    let reply = request(gateway, "PUT keys/k", headers).await;
    assert_eq!(reply.status, 200, "{headers:?}: {reply:?}");
    reply.header("etag").unwrap().to_owned()
}

async fn assert_fails(gateway: &Server, line: &str, headers: &[(&str, &str)]) {
    let reply = request(gateway, line, headers).await;
    reply.assert_problem(412, "precondition_failed", "");
    assert_eq!(reply.json(412)["field"], headers[0].0, "{headers:?}");
}

#[tokio::test]
async fn a_write_commits_only_if_its_conditions_hold() {
    let gateway = Server::api(&MemoryCluster::new()).await;
    assert_fails(&gateway, "PUT keys/k", &[("If-Match", "*")]).await;
    let stale = put(&gateway, &[("If-None-Match", "*")]).await;
    let current = put(&gateway, &[("If-Match", &stale)]).await;
    let weak = format!("W/{current}");
    for line in ["PUT keys/k", "DELETE keys/k"] {
        for tags in [&stale, &weak, "\"stale\""] {
            assert_fails(&gateway, line, &[("If-Match", tags)]).await;
        }
        for tags in ["*", &current, &weak] {
            assert_fails(&gateway, line, &[("If-None-Match", tags), ("If-Match", "*")]).await;
        }
    }
    assert_eq!(gateway.call("GET keys/k").await.header("etag"), Some(&*current));

    let current = put(&gateway, &[("If-Match", &format!("\"a,b\", {stale},{current}"))]).await;
    put(&gateway, &[("If-Match", &stale), ("If-Match", &current)]).await;
    let current = put(&gateway, &[("If-Match", "*"), ("If-None-Match", &stale)]).await;
    request(&gateway, "DELETE keys/k", &[("If-Match", &current)]).await.json(200);
    assert_fails(&gateway, "PUT keys/k", &[("If-Match", &current)]).await;
    put(&gateway, &[("If-None-Match", "*")]).await;
}

#[tokio::test]
async fn only_one_of_several_concurrent_writers_succeeds() {
    let gateway = Server::api(&MemoryCluster::new()).await;
    let tag = put(&gateway, &[]).await;
    for (line, header) in [("PUT keys/k", [("If-Match", &*tag)]), ("PUT keys/new", [("If-None-Match", "*")])]
    {
        let replies = futures::future::join_all((0..4).map(|_| request(&gateway, line, &header))).await;
        let mut statuses: Vec<_> = replies.iter().map(|reply| reply.status).collect();
        statuses.sort_unstable();
        assert_eq!(statuses, [200, 412, 412, 412]);
    }
}

#[tokio::test]
async fn a_read_of_an_unchanged_value_has_status_304() {
    let gateway = Server::api(&MemoryCluster::new()).await;
    let stale = put(&gateway, &[]).await;
    let current = put(&gateway, &[]).await;
    for line in ["GET keys/k", "HEAD keys/k"] {
        for tags in ["*", &current, &format!("{stale}, W/{current}")] {
            let reply = request(&gateway, line, &[("If-None-Match", tags)]).await;
            assert_eq!((reply.status, reply.header("etag")), (304, Some(&*current)));
            assert_eq!(
                (reply.header("cache-control"), reply.header("content-length")),
                (Some("no-store"), None)
            );
        }
        let changed = request(&gateway, line, &[("If-None-Match", &stale)]).await;
        assert_eq!((changed.status, changed.header("etag")), (200, Some(&*current)));
    }
    assert_fails(&gateway, "GET keys/k", &[("If-Match", &stale)]).await;
    request(&gateway, "GET keys", &[("If-None-Match", "*")]).await.json(200);
}

#[tokio::test]
async fn a_tag_does_not_outlive_its_value_or_its_ledger() {
    let cluster = MemoryCluster::new();
    cluster.create_ledger("other");
    let gateway = Server::api(&cluster).await;
    let erased = put(&gateway, &[]).await;
    request(&gateway, "PUT /v1/ledgers/other/keys/k", &[]).await.json(200);
    assert_fails(&gateway, "PUT /v1/ledgers/other/keys/k", &[("If-Match", &erased)]).await;
    cluster.ledger().await.commit(Transaction::new().erase("k", Revision::new(1))).await.unwrap();
    request(&gateway, "GET keys/k", &[("If-None-Match", &erased)]).await.assert_problem(404, "erased", "");
    assert_fails(&gateway, "PUT keys/k", &[("If-Match", &erased)]).await;

    let expired =
        gateway.post("PUT keys/k", &json!({"value": "v", "expires_at": "2001-01-01T00:00:00Z"})).await;
    let tag = expired.header("etag").unwrap();
    request(&gateway, "GET keys/k", &[("If-None-Match", tag)]).await.assert_problem(404, "expired", "");
    assert_fails(&gateway, "PUT keys/k", &[("If-Match", tag)]).await;
}

#[tokio::test]
async fn a_condition_that_cannot_be_honoured_is_rejected() {
    let gateway = Server::api(&MemoryCluster::new()).await;
    for (line, name, value) in [
        ("PUT keys/k", "If-Match", ""),
        ("PUT keys/k", "If-Match", "1"),
        ("PUT keys/k", "If-None-Match", "\"1"),
        ("PUT keys/k", "If-None-Match", "\"1\", *"),
        ("PUT keys/k", "If-Unmodified-Since", "Sun, 06 Nov 1994 08:49:37 GMT"),
        ("POST transactions", "If-Match", "*"),
        ("POST notarize", "If-None-Match", "*"),
        ("POST attestations", "If-Match", "\"1\""),
    ] {
        assert_eq!(
            request(&gateway, line, &[(name, value)]).await.json(400)["field"],
            name,
            "{line} {value}"
        );
    }
    request(&gateway, "POST /v1/logs", &[("If-Match", "*")]).await.json(400);
    gateway.call("GET keys/k").await.assert_problem(404, "never_written", "");
}

#[tokio::test]
async fn a_replay_takes_precedence_over_its_condition() {
    let gateway = Server::api(&MemoryCluster::new()).await;
    let create = [("If-None-Match", "*"), ("Idempotency-Key", "create")];
    let tag = put(&gateway, &create).await;
    let delete = [("If-Match", &*tag), ("Idempotency-Key", "delete")];
    assert_eq!(put(&gateway, &create).await, tag);
    let first = request(&gateway, "DELETE keys/k", &delete).await.json(200);
    assert_eq!(put(&gateway, &create).await, tag);
    let again = request(&gateway, "DELETE keys/k", &delete).await.json(200);
    assert_eq!((&again["index"], &again["replayed"]), (&first["index"], &json!(true)));
    gateway.call("GET keys/k").await.assert_problem(404, "deleted", "");
}
