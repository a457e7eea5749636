//! Secret paths as the credentials of an API server. `tests/scenarios` covers pull secrets, with a real one.

use quorate_gateway::WebhookCredential;
use serde_json::{Value, json};

use crate::admission::{Fixture, pod};
use crate::harness::eventually;

const CONFIGURATION: &str = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/own";
const TOKEN: &str = "0123456789abcdef0123456789abcdef";

fn path(scope: &str) -> String {
    format!("/admission/strict/check/{scope}/{TOKEN}")
}

/// Each webhook is a path and a failure policy.
fn configure(fixture: &Fixture, webhooks: &[(&str, &str)]) {
    let webhook = |(path, policy): &(&str, &str)| json!({"name": "a", "failurePolicy": policy, "clientConfig": {"service": {"path": path}}});
    fixture.kubernetes.set(CONFIGURATION, json!({"webhooks": Vec::from_iter(webhooks.iter().map(webhook))}));
}

async fn start(webhooks: &[(&str, &str)]) -> Fixture {
    let fixture =
        Fixture::with(|config, _| config.webhook_credential = WebhookCredential::PathsOf("own".to_owned()))
            .await;
    configure(&fixture, webhooks);
    fixture.trust_kubernetes();
    eventually(async || status(&fixture, webhooks[0].0, &pod("INVALID")).await == 200).await;
    fixture
}

async fn status(fixture: &Fixture, path: &str, request: &Value) -> u16 {
    fixture.gateway.post(&format!("POST {path}"), &json!({"request": request})).await.status
}

#[tokio::test]
async fn only_a_configured_path_with_a_token_that_users_cannot_misuse_is_accepted() {
    let (own, all, new) = (path("team"), path("all.namespaces"), path("no.namespace"));
    let (plain, short) = ("/admission/strict/check", "/admission/strict/check/team/short");
    let fixture = start(&[(&own, "Fail"), (&all, "Fail"), (plain, "Ignore"), (short, "Fail")]).await;
    for path in [&all, plain, short, &new, &own.replace("check", "pin"), &format!("{own}0")] {
        assert_eq!(status(&fixture, path, &pod("INVALID")).await, 401, "{path}");
    }
    // The very first call after a change succeeds, and so does that of an API server which has not noticed it.
    configure(&fixture, &[(&new, "Fail"), (&all, "Ignore")]);
    for path in [&new, &all, &own] {
        assert_eq!(status(&fixture, path, &pod("INVALID")).await, 200, "{path}");
    }
    assert!(!fixture.gateway.metrics().await.contains(TOKEN));
    assert!(!fixture.gateway.warnings.lock().unwrap().contains(TOKEN));
}

#[tokio::test]
async fn a_path_that_users_can_see_reads_nothing_outside_its_scope() {
    let (own, none) = (path("team"), path("no.namespace"));
    let fixture = start(&[(&own, "Fail"), (&none, "Fail")]).await;
    let mut request = pod(&fixture.image("trusted").await);
    request["namespace"] = "payroll".into();
    request["object"]["spec"]["imagePullSecrets"] = json!([{"name": "registry"}]);
    assert_eq!(status(&fixture, &own, &request).await, 403);
    assert_eq!(status(&fixture, &none, &request).await, 200);

    let mut scale = pod("");
    scale["kind"]["kind"] = "Scale".into();
    scale["resource"] = json!({"resource": "deployments"});
    for path in [&own, &none] {
        assert_eq!(status(&fixture, path, &scale).await, 403);
    }
    let read = fixture.kubernetes.paths.lock().unwrap();
    assert!(!read.iter().any(|it| it.contains("payroll") || it.contains("deployments")), "{read:?}");
}
