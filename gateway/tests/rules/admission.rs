//! The decisions of admission control, with a mock registry and a mock Kubernetes API.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use quorate_client::{Hash, Query, ReadOptions};
use quorate_gateway::{AdmissionConfig, Config, WebhookCredential};
use quorate_memory::MemoryCluster;
use quorate_net::tls::files::write_secret;
use quorate_net::tls::{Credentials, Security, ServerTls};
use quorate_notary::{
    Artifact, Artifacts, Claim, Layers, NotarizeOptions, Notary, Registries, RegistryImage,
};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::net::TcpListener;

use crate::harness::{Server, config, eventually, send};
use crate::mock::Mock;

const TOKEN: &str = "the-token-of-the-api-server";

pub(crate) struct Fixture {
    pub(crate) cluster: MemoryCluster,
    pub(crate) gateway: Server,
    pub(crate) notary: Notary,
    pub(crate) registry: Mock,
    pub(crate) kubernetes: Mock,
    account: TempDir,
    results: TempDir,
    /// The certificate of the Kubernetes API. The service account has another one at first.
    certificate: String,
}

impl Fixture {
    pub(crate) async fn start() -> Self {
        Self::with(|_, _| {}).await
    }

    /// `adjust` also receives the address of the registry.
    pub(crate) async fn with(adjust: impl FnOnce(&mut AdmissionConfig, SocketAddr)) -> Self {
        let [own, other] =
            [(); 2].map(|()| rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap());
        let credentials = Credentials::from_pem(&own.cert.pem(), &own.signing_key.serialize_pem()).unwrap();
        let kubernetes = Mock::start(Security::Server(ServerTls::for_http1(&credentials).unwrap())).await;
        let account = tempfile::tempdir().unwrap();
        for (name, text) in [("token", "token"), ("namespace", "own"), ("ca.crt", &other.cert.pem())] {
            fs::write(account.path().join(name), text).unwrap();
        }
        let token_file = account.path().join("webhook-token");
        write_secret(&token_file, TOKEN.as_bytes()).unwrap();
        let results = tempfile::tempdir().unwrap();
        let gate = |name: &str, mode| {
            (name.to_owned(), quorate_gate::parse_policy(&format!("mode = \"{mode}\"")).unwrap())
        };
        let mut admission = AdmissionConfig {
            gates: [gate("strict", "enforce"), gate("trial", "report"), gate("pods", "enforce")].into(),
            default_ledger: "default".to_owned(),
            results: Some(results.path().into()),
            outbox: account.path().join("outbox"),
            api_server: format!("https://{}", kubernetes.address),
            credentials: account.path().into(),
            exempt: vec!["ledger".to_owned()],
            webhook_credential: WebhookCredential::TokenFile(token_file),
            listing_token_file: None,
            registry_mirrors: Vec::new(),
        };
        let registry = Mock::start(Security::Plaintext).await;
        adjust(&mut admission, registry.address);
        let cluster = MemoryCluster::new();
        let mut gateway =
            Server::start(cluster.builder(), Config { admission: Some(admission), ..config() }).await;
        gateway.token = Some(TOKEN);
        Self {
            gateway,
            notary: Notary::new(cluster.ledger().await),
            cluster,
            registry,
            kubernetes,
            account,
            results,
            certificate: own.cert.pem(),
        }
    }

    pub(crate) fn trust_kubernetes(&self) {
        fs::write(self.account.path().join("ca.crt"), &self.certificate).unwrap();
    }

    /// Pushes an image, records this status for it, and returns its reference by digest.
    pub(crate) async fn image(&self, status: &str) -> String {
        let (tag, digest) = self.registry.push(status, status, status);
        let source = RegistryImage::parse(&tag).unwrap();
        let platforms = Registries::from_environment().read(&source, &[], Layers::Verify).await.unwrap();
        let artifacts = Artifacts::from(platforms);
        match status {
            "trusted" => drop(self.notary.notarize(&artifacts, &NotarizeOptions::default()).await.unwrap()),
            "untrusted" => drop(self.notary.untrust(&artifacts, &Claim::default()).await.unwrap()),
            _ => {}
        }
        format!("{tag}@{digest}")
    }

    pub(crate) async fn review(&self, webhook: &str, request: &Value) -> Value {
        self.review_within("30s", webhook, request).await
    }

    pub(crate) async fn review_within(&self, timeout: &str, webhook: &str, request: &Value) -> Value {
        let line = format!("POST /admission/{webhook}?timeout={timeout}");
        let review = self.gateway.post(&line, &json!({"request": request})).await.json(200);
        assert_eq!(review["response"]["uid"], request["uid"]);
        review["response"].clone()
    }

    /// Waits for the one record of the gates, and returns its key and value.
    async fn only_record(&self) -> (Vec<u8>, Value) {
        let ledger = self.cluster.client().ledger("gate-records");
        let records = async || {
            let mut scan = ledger.scan(Query::Prefix("events/".into()), ReadOptions::new());
            scan.next_page().await.unwrap().map(|page| page.entries).unwrap_or_default()
        };
        eventually(async || !records().await.is_empty()).await;
        let [entry] = &records().await[..] else { panic!("not one record") };
        (entry.key.to_vec(), serde_json::from_slice(&entry.value.as_ref().unwrap().value).unwrap())
    }

    pub(crate) async fn assert_refused(&self, request: &Value, words: &str) {
        let response = self.review("strict/check", request).await;
        assert_eq!(response["allowed"], false);
        assert!(response["status"]["message"].as_str().unwrap().contains(words), "{response}");
    }
}

pub(crate) fn pod(image: &str) -> Value {
    let object =
        json!({"metadata": {"name": "app"}, "spec": {"containers": [{"name": "app", "image": image}]}});
    json!({"uid": "7", "kind": {"kind": "Pod"}, "namespace": "team", "object": object})
}

#[tokio::test]
async fn the_decision_depends_on_the_status_the_mode_and_the_webhook() {
    let fixture = Fixture::start().await;
    for (status, results) in [
        ("trusted", ["allowed", "allowed", "allowed"]),
        ("unknown", ["refused", "break_glass", "reported"]),
        ("untrusted", ["refused", "refused", "reported"]),
    ] {
        let request = pod(&fixture.image(status).await);
        for (webhook, result) in
            ["strict/check", "strict/break-glass", "trial/check"].into_iter().zip(results)
        {
            let response = fixture.review(webhook, &request).await;
            assert_eq!(response["auditAnnotations"]["result"], result, "{status} at {webhook}: {response}");
            assert_eq!(response["allowed"], result != "refused");
            assert_eq!(response["warnings"].is_array(), matches!(result, "break_glass" | "reported"));
        }
    }
    assert!(
        fixture.gateway.metrics().await.contains(r#"admissions_total{gate="strict",result="refused"} 3"#)
    );
    assert!(fixture.gateway.warnings.lock().unwrap().contains("break-glass: Pod team/app"));
}

#[tokio::test]
async fn break_glass_is_recorded_in_a_ledger_unless_it_is_a_dry_run() {
    let fixture = Fixture::start().await;
    fixture.cluster.create_ledger("gate-records");
    let image = fixture.image("unknown").await;
    let mut dry_run = pod(&image);
    dry_run["dryRun"] = true.into();
    for (webhook, request) in [
        ("strict/check", &pod(&image)),
        ("strict/break-glass", &dry_run),
        ("strict/break-glass", &pod(&image)),
    ] {
        fixture.review(webhook, request).await;
    }
    let (key, record) = fixture.only_record().await;
    assert!(key.starts_with(b"events/break-glass/"));
    assert_eq!(
        (&record["artifacts"][0]["name"], &record["artifacts"][0]["allowed"]),
        (&json!(image), &json!(true))
    );
}

#[tokio::test]
async fn each_image_is_recorded_with_its_own_refusals() {
    let fixture = Fixture::with(|config, _| {
        let policy = quorate_gate::parse_policy("record_decisions = true").unwrap();
        config.gates = [("recorded".to_owned(), policy)].into();
    })
    .await;
    fixture.cluster.create_ledger("gate-records");
    let (trusted, untrusted) = (fixture.image("trusted").await, fixture.image("untrusted").await);
    let expected = BTreeMap::from([
        (trusted.split_once('@').unwrap().0.to_owned(), vec!["unreadable"]),
        (trusted, vec![]),
        (moved(&untrusted, fixture.registry.address), vec!["untrusted", "unreadable"]),
        (untrusted, vec!["untrusted"]),
        (fixture.image("unknown").await, vec!["unknown"]),
    ]);
    let containers =
        expected.keys().enumerate().map(|(at, it)| json!({"name": format!("c{at}"), "image": it}));
    let mut request = pod("");
    request["object"]["spec"]["containers"] = containers.collect();
    assert_eq!(fixture.review("recorded/check", &request).await["allowed"], false);

    let (_, record) = fixture.only_record().await;
    let artifacts = record["artifacts"].as_array().unwrap();
    assert_eq!(artifacts.len(), expected.len(), "{record}");
    for (artifact, (image, rules)) in artifacts.iter().zip(expected) {
        let refusals = artifact["refusals"].as_array().unwrap();
        let recorded: Vec<_> = refusals.iter().map(|it| it["rule"].as_str().unwrap()).collect();
        assert_eq!((&artifact["name"], &artifact["allowed"]), (&json!(image), &json!(rules.is_empty())));
        assert_eq!(recorded, rules, "{image}");
    }
}

/// The digest of `reference` in another repository.
pub(crate) fn moved(reference: &str, registry: impl std::fmt::Display) -> String {
    format!("{registry}/moved@{}", reference.split_once('@').unwrap().1)
}

#[tokio::test]
async fn break_glass_refuses_an_untrusted_digest_that_its_registry_does_not_provide() {
    let fixture = Fixture::start().await;
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let untrusted = fixture.image("untrusted").await;
    let unknown = fixture.image("unknown").await;
    for registry in [fixture.registry.address, silent.local_addr().unwrap()] {
        let response =
            fixture.review_within("1s", "strict/break-glass", &pod(&moved(&untrusted, registry))).await;
        assert_eq!(response["allowed"], false, "{response}");
        assert!(response["status"]["message"].as_str().unwrap().contains("rule \"untrusted\""), "{response}");
        let response =
            fixture.review_within("1s", "strict/break-glass", &pod(&moved(&unknown, registry))).await;
        assert_eq!(response["allowed"], true, "{response}");
        assert_eq!(response["warnings"].as_array().unwrap().len(), 1, "{response}");
    }
    // The tag can be resolved, but the rest of the image is missing.
    let (tag, digest) = untrusted.split_once('@').unwrap();
    fixture.registry.set(&format!("/v2/untrusted/manifests/{digest}"), "damaged");
    let response = fixture.review("strict/break-glass", &pod(tag)).await;
    assert_eq!(response["allowed"], false, "{response}");
}

#[tokio::test]
async fn a_trusted_digest_does_not_admit_an_image_that_cannot_be_read() {
    let fixture = Fixture::start().await;
    let digest = Hash::new([7; 32]);
    let artifacts = Artifacts::from(vec![Artifact::from_hash(digest)]);
    drop(fixture.notary.notarize(&artifacts, &NotarizeOptions::default()).await.unwrap());
    let request = pod(&format!("{}/absent@sha256:{digest}", fixture.registry.address));
    fixture.assert_refused(&request, "\"unreadable\"").await;
    let saved = || fs::read_dir(fixture.results.path()).unwrap().count();
    assert_eq!(saved(), 0);
    fixture.review("strict/check", &pod(&fixture.image("trusted").await)).await;
    assert_eq!(saved(), 1);
}

#[tokio::test]
async fn a_running_untrusted_digest_is_reported_without_its_registry() {
    let fixture = Fixture::start().await;
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let silent = silent.local_addr().unwrap();
    let untrusted = fixture.image("untrusted").await;
    let unknown = fixture.image("unknown").await;
    let mut pods = Vec::new();
    for (name, image, reported) in [
        ("absent", moved(&untrusted, fixture.registry.address), String::new()),
        ("pinned", moved(&untrusted, silent), String::new()),
        ("reported", moved(&unknown, silent), moved(&untrusted, silent)),
        ("tagged", format!("{silent}/moved:1"), moved(&untrusted, silent)),
    ] {
        let mut running = pod(&image)["object"].clone();
        running["metadata"] = json!({"name": name, "namespace": "team", "uid": name});
        running["status"] = json!({"containerStatuses": [{"name": "app", "imageID": reported}]});
        pods.push(running);
    }
    let namespace = json!({"metadata": {"name": "team", "labels": {"quorate.dev/gate": "strict"}}});
    fixture.kubernetes.set("/api/v1/pods", json!({"metadata": {}, "items": pods}));
    fixture.kubernetes.set("/api/v1/namespaces", json!({"metadata": {}, "items": [namespace]}));
    fixture.trust_kubernetes();
    let findings =
        async || fixture.gateway.call("GET /admission/pods.json").await.json(200)["containers"].clone();
    eventually(async || findings().await.as_array().unwrap().len() == pods.len()).await;
    for finding in findings().await.as_array().unwrap() {
        assert_eq!(finding["refusals"][0]["rule"], "untrusted", "{finding}");
        // The read from the silent registry has not even failed yet.
        assert!(finding["pod"] == "absent" || finding["refusals"][1].is_null(), "{finding}");
    }
}

#[tokio::test]
async fn a_pod_must_name_its_image_by_digest() {
    let fixture = Fixture::start().await;
    let pinned = fixture.image("trusted").await;
    let request = pod(pinned.split_once('@').unwrap().0);
    fixture.assert_refused(&request, "was not pinned").await;
    let response = fixture.review("strict/pin", &request).await;
    let patch: Value =
        serde_json::from_slice(&BASE64_STANDARD.decode(response["patch"].as_str().unwrap()).unwrap())
            .unwrap();
    assert_eq!(patch, json!([{"op": "replace", "path": "/spec/containers/0/image", "value": pinned}]));
    assert_eq!(fixture.review("trial/pin", &request).await, json!({"allowed": true, "uid": "7"}));
}

#[tokio::test]
async fn every_new_image_is_checked_outside_exempt_namespaces() {
    let fixture = Fixture::start().await;
    let trusted = fixture.image("trusted").await;
    let unknown = fixture.image("unknown").await;
    for list in ["initContainers", "ephemeralContainers", "volumes"] {
        let mut request = pod(&trusted);
        let image = if list == "volumes" { json!({"reference": unknown}) } else { json!(unknown) };
        request["object"]["spec"][list] = json!([{"name": "other", "image": image}]);
        fixture.assert_refused(&request, "\"unknown\"").await;
        request["oldObject"] = request["object"].clone();
        assert_eq!(fixture.review("strict/check", &request).await["allowed"], true);
    }
    for namespace in ["kube-system", "own", "ledger"] {
        let mut request = pod(&unknown);
        request["namespace"] = namespace.into();
        assert_eq!(fixture.review("strict/check", &request).await["allowed"], true);
    }
    let (tag, digest) = fixture.registry.push("forged", "trusted", "other content");
    fixture.assert_refused(&pod(&format!("{tag}@{digest}")), "damaged or was changed").await;
    fixture.assert_refused(&pod(&format!("{}/absent:1", fixture.registry.address)), "has no image").await;
}

#[tokio::test]
async fn only_the_webhooks_and_listings_are_served() {
    let fixture = Fixture::start().await;
    let gateway = &fixture.gateway;
    for line in [
        "GET /admission/strict/check",
        "POST /admission/pods",
        "POST /admission/strict/other",
        "GET /admission/",
    ] {
        let reply = gateway.call(line).await;
        reply.assert_problem(404, "not_found", "expected GET /admission/pods");
        assert_eq!(reply.header("allow"), None);
    }
    assert_eq!(gateway.call("HEAD /admission/pods").await.status, 404);
    for gate in ["other", "%73trict", "%FF", ""] {
        gateway.call(&format!("POST /admission/{gate}/check")).await.assert_problem(
            404,
            "not_found",
            "no such gate",
        );
    }
    gateway.call("POST /admission/pods/check").await.assert_problem(
        400,
        "invalid_argument",
        "AdmissionReview",
    );
}

#[tokio::test]
async fn each_token_opens_only_its_own_paths() {
    let [old, new, reader] = ["old", "new", "reader"].map(|it| it.repeat(8));
    let directory = tempfile::tempdir().unwrap();
    let [webhooks, listing] = ["webhooks", "listing"].map(|it| directory.path().join(it));
    write_secret(&webhooks, format!("{old}\r\n\n{new}\n").as_bytes()).unwrap();
    write_secret(&listing, reader.as_bytes()).unwrap();
    let status = async |fixture: &Fixture, line: &str, header: &str, value: &str| {
        send(fixture.gateway.request(line).header(header, value)).await.status
    };
    for (has_webhook_token, has_listing_token, expected) in [
        // The statuses of a webhook and of the listing, for no token, the API server's and the reader's. The review is empty.
        (true, true, [[401, 401], [400, 401], [401, 200]]),
        (true, false, [[401, 401], [400, 200], [401, 401]]),
        (false, true, [[401, 401], [401, 401], [401, 200]]),
        (false, false, [[401, 401], [401, 401], [401, 401]]),
    ] {
        let mut fixture = Fixture::with(|config, _| {
            config.webhook_credential = match has_webhook_token {
                true => WebhookCredential::TokenFile(webhooks.clone()),
                false => WebhookCredential::PathsOf("webhooks".to_owned()),
            };
            config.listing_token_file = has_listing_token.then(|| listing.clone());
        })
        .await;
        fixture.gateway.token = None;
        for (token, [webhook, list]) in ["", &new, &reader].into_iter().zip(expected) {
            let bearer = format!("Bearer {token}");
            assert_eq!(
                status(&fixture, "POST /admission/strict/pin", "authorization", &bearer).await,
                webhook
            );
            assert_eq!(status(&fixture, "GET /admission/pods", "authorization", &bearer).await, list);
            assert_eq!(status(&fixture, "GET /admission/pods.json", "quorate-token", token).await, list);
        }
        assert_eq!(fixture.gateway.call("GET /livez").await.status, 200);
    }
}

#[tokio::test]
async fn a_running_exempt_image_is_flagged_only_if_it_is_withdrawn() {
    let fixture = Fixture::with(|config, registry| {
        let policy = quorate_gate::parse_policy(&format!("exempt_images = ['{registry}/un*']")).unwrap();
        config.gates.insert("strict".to_owned(), policy);
    })
    .await;
    let mut pods = Vec::new();
    for name in ["unknown", "untrusted", "other"] {
        let image = fixture.image(name).await;
        for namespace in ["a", "b"] {
            let mut running = pod(&image)["object"].clone();
            running["metadata"] =
                json!({"name": name, "namespace": namespace, "uid": format!("{namespace}/{name}")});
            pods.push(running);
        }
    }
    let namespaces = ["a", "b"]
        .map(|it| json!({"metadata": {"name": it, "uid": it, "labels": {"quorate.dev/gate": "strict"}}}));
    fixture.kubernetes.set("/api/v1/pods", json!({"metadata": {}, "items": pods}));
    fixture.kubernetes.set("/api/v1/namespaces", json!({"metadata": {}, "items": namespaces}));
    fixture.trust_kubernetes();
    eventually(async || {
        let listing = fixture.gateway.call("GET /admission/pods").await.text();
        let flagged = listing.lines().filter_map(|line| Some(line.split_once(" app: ")?.0));
        flagged.eq(["refused a/other", "untrusted a/untrusted", "refused b/other", "untrusted b/untrusted"])
    })
    .await;
}

#[tokio::test]
async fn running_pods_are_rechecked_once_the_ca_is_replaced() {
    let mut fixture = Fixture::start().await;
    let gateway = &fixture.gateway;
    let mut running = pod(&fixture.image("untrusted").await)["object"].clone();
    running["metadata"]["namespace"] = "team".into();
    let namespace = json!({"metadata": {"name": "team", "labels": {"quorate.dev/gate": "strict"}}});
    fixture.kubernetes.set("/api/v1/pods", json!({"metadata": {}, "items": [running]}));
    fixture.kubernetes.set("/api/v1/namespaces", json!({"metadata": {}, "items": [namespace]}));
    eventually(async || gateway.warnings.lock().unwrap().contains("certificate")).await;
    assert_eq!(gateway.call("GET /admission/pods.json").await.json(200)["checked_at"], Value::Null);

    fixture.trust_kubernetes();
    eventually(async || {
        gateway.call("GET /admission/pods").await.text().starts_with("untrusted team/app app: ")
    })
    .await;
    assert!(gateway.metrics().await.contains(r#"flagged_pods{pod_namespace="team",verdict="untrusted"} 1"#));
    fixture.gateway.token = None;
    let anonymous = fixture.gateway.metrics().await;
    assert!(anonymous.contains(r#"flagged_pods{verdict="untrusted"} 1"#) && !anonymous.contains("team"));
}
