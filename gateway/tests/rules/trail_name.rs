//! Every route covers a rotated trail, refuses its name, or addresses no ledger. The gateways here start before the rotation.

use std::collections::BTreeSet;
use std::path::Path;

use quorate_client::{Query, ReadOptions};
use quorate_gateway::console::serve_for_user;
use quorate_memory::MemoryCluster;
use serde_json::{Value, json};

use crate::admission::{Fixture, pod};
use crate::api_attestations::statement;
use crate::harness::{Server, eventually, http, send, with_json};
use crate::rekor::{create_log, hashed, serve};

const DIGEST: &str = "a172cedcae47474b615c54d510a5d84a8dea3032e958587430b413538be3f333";
const REFUSAL: &str = "default is a trail of several ledgers";

/// The routes of the JSON API below `/v1/ledgers/{ledger}/`, each with a value for the rest of its path. All their methods refuse.
const API: &[(&str, &str)] = &[
    ("keys", ""),
    ("keys/", "k"),
    ("history/", "k"),
    ("transactions", ""),
    ("transactions/", "1"),
    ("receipts/", "1"),
    ("notarize", ""),
    ("untrust", ""),
    ("authenticate", ""),
    ("gate", ""),
    ("explain", ""),
    ("impact", ""),
    ("signatures/", "identity:ci"),
    ("attestations", ""),
    ("attestations/", "sha256:a172cedcae47474b615c54d510a5d84a8dea3032e958587430b413538be3f333"),
];

/// The other routes, as the source names them.
const COVERING: &[&str] = &["/v1/logs"];
const REFUSING: &[&str] = &[
    "/api/v2/log/entries",
    "/api/v2/checkpoint",
    "PREFIX",
    "/admission/{{gate}}/{name}{credential}",
    "/console/impact",
];
/// The listings of Pods show the decisions of the webhooks' gates. The relay passes calls on to the page, which checks for itself.
const WITHOUT_LEDGER: &[&str] = &[
    "/",
    "/livez",
    "/readyz",
    "/metrics",
    "/v1/",
    "/v1/openapi.yaml",
    "/api/v2/",
    "/admission/",
    "LISTING",
    "JSON_LISTING",
    "/console",
    "/console/{}",
    "/console/config.json",
    "/console/relay",
    "CALL_PREFIX",
    "/console/session",
];

/// The first argument of each call that adds a route. A router cannot list its own.
fn routes_in(source: &str) -> BTreeSet<String> {
    // That is the route to the current ledger of a trail.
    let source = source.replace("callers.route(", "");
    let calls = [".route(", ".prefix(", ".route_service(", ".nest(", ".nest_service("]
        .into_iter()
        .flat_map(|call| source.split(call).skip(1));
    let arguments = calls.filter_map(|rest| {
        let rest = rest.trim_start().trim_start_matches("&format!(");
        let argument = rest
            .strip_prefix('"')
            .map_or_else(|| rest.split([',', ')']).next(), |text| text.split('"').next());
        argument.filter(|it| !it.is_empty())
    });
    arguments.map(str::to_owned).collect()
}

fn sources(directory: &Path) -> String {
    let paths = std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    // That file defines `prefix`, and has no routes of its own.
    let paths = paths.filter(|path| !path.ends_with("src/web.rs"));
    paths
        .map(|path| if path.is_dir() { sources(&path) } else { std::fs::read_to_string(path).unwrap() })
        .collect()
}

fn unclassified(source: &str) -> Vec<String> {
    let api = API.iter().map(|(route, _)| format!("/v1/ledgers/{{ledger}}/{route}"));
    let classified =
        api.chain([COVERING, REFUSING, WITHOUT_LEDGER].concat().into_iter().map(str::to_owned)).collect();
    routes_in(source).symmetric_difference(&classified).cloned().collect()
}

#[test]
fn every_route_is_classified() {
    let source = sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"));
    assert_eq!(
        unclassified(&source),
        [""; 0],
        "say here what these routes do with the name of a rotated trail, and test it"
    );
    assert_eq!(
        unclassified(&(source + r#".route("/v1/ledgers/{ledger}/count", get(count))"#)),
        ["/v1/ledgers/{ledger}/count"]
    );
}

fn body_for(route: &str) -> Value {
    let artifacts = json!([{"id": format!("sha256:{DIGEST}")}]);
    match route {
        "keys/" => json!({"value": "v"}),
        "transactions" => json!({"writes": [{"put": {"key": "k", "value": "v"}}]}),
        "gate" => json!({"artifacts": artifacts, "policy": "mode = \"enforce\""}),
        "impact" => json!({}),
        "attestations" => json!({"document": statement(1)}),
        _ => json!({"artifacts": artifacts}),
    }
}

#[tokio::test]
async fn the_json_api_refuses_and_logs_follow() {
    let cluster = MemoryCluster::new();
    let gateway = Server::api(&cluster).await;
    let logs = json!({"resourceLogs": [{"scopeLogs": [{"logRecords": [{"body": {"intValue": 1}}]}]}]});
    gateway.post("POST /v1/logs", &logs).await.json(200);
    let index =
        gateway.post("PUT keys/k", &body_for("keys/")).await.json(200)["index"].as_str().unwrap().to_owned();
    gateway.call("GET keys/k").await.json(200);
    let successor = cluster.cut_over("default");
    eventually(async || gateway.call("GET keys/k").await.status == 409).await;

    for (route, rest) in API {
        let methods = gateway.call(&format!("PATCH {route}{rest}")).await;
        for method in methods.header("allow").unwrap().split(", ").filter(|method| *method != "HEAD") {
            let line = format!("{method} {route}{rest}");
            let reply = match method {
                "PUT" | "POST" => gateway.post(&line, &body_for(route)).await,
                _ => gateway.call(&line).await,
            };
            let problem = reply.json(409);
            let is_frozen = problem["reason"] == "ledger_frozen" && method != "GET";
            assert!(problem["reason"] == "trail_rotated" || is_frozen, "{line}: {problem}");
        }
    }
    for path in
        ["keys", "keys/k", "history/k", &format!("transactions/{index}"), &format!("receipts/{index}")]
    {
        assert_eq!(gateway.call(&format!("GET {path}?single_ledger=true")).await.status, 200, "{path}");
    }
    gateway.post("POST /v1/logs", &logs).await.json(200);
    let events = cluster.client().ledger(successor).scan(Query::Prefix("events/".into()), ReadOptions::new());
    assert_eq!(events.all().await.unwrap().len(), 1);
}

#[tokio::test]
async fn a_sigstore_log_refuses() {
    let (cluster, directory) = (MemoryCluster::new(), tempfile::tempdir().unwrap());
    let signer = create_log(&cluster, directory.path()).await;
    let gateway = serve(&cluster, directory.path()).await;
    gateway.post("POST /api/v2/log/entries", &hashed(&signer)).await.json(201);
    cluster.cut_over("default");
    eventually(async || gateway.call("GET /api/v2/checkpoint").await.text().contains(REFUSAL)).await;
    // The nodes refuse a submission unless the gateway first has to read something.
    let submitted = gateway.post("POST /api/v2/log/entries", &hashed(&signer)).await;
    submitted.assert_problem(502, "log_unusable", "trail");
    eventually(async || gateway.call("GET /api/v2/tile/0/000.p/1").await.text().contains(REFUSAL)).await;
}

#[tokio::test]
async fn admission_refuses_and_break_glass_still_stops_an_untrusted_image() {
    let fixture = Fixture::start().await;
    let (trusted, untrusted) = (pod(&fixture.image("trusted").await), pod(&fixture.image("untrusted").await));
    assert_eq!(fixture.review("strict/check", &trusted).await["allowed"], true);
    fixture.cluster.cut_over("default");
    eventually(async || fixture.review("strict/check", &trusted).await["allowed"] == false).await;
    fixture.assert_refused(&trusted, REFUSAL).await;
    assert_eq!(fixture.review("strict/break-glass", &trusted).await["allowed"], true);
    assert_eq!(fixture.review("strict/break-glass", &untrusted).await["allowed"], false);
}

#[tokio::test]
async fn the_search_of_the_console_refuses() {
    let cluster = MemoryCluster::new();
    let address = serve_for_user(cluster.builder(), 0, None).await.unwrap();
    let (url, secret) = address.split_once("#secret=").unwrap();
    cluster.cut_over("default");
    let search = json!({"ledger": "default", "subject": "", "ticket": "1"});
    let request = || with_json(http().post(format!("{url}impact")).bearer_auth(secret), &search);
    eventually(async || send(request()).await.text().contains(REFUSAL)).await;
}
