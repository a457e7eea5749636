//! The gateway's Deployment and Service. Its Pods are ordinary clients, which no selector of the members matches.

use kube::ResourceExt as _;
use serde_json::{Value, json};

use super::names::CLUSTER;
use super::pod::PodBuilder;
use crate::api::cluster::{Gateway, QuorateCluster};

const PORT: u16 = 7480;
const COMPONENT: &str = "app.kubernetes.io/component";

pub(crate) fn name(cluster: &QuorateCluster) -> String {
    cluster.child("gateway")
}

fn selector(cluster: &QuorateCluster) -> Value {
    json!({CLUSTER: cluster.name_any(), COMPONENT: "gateway"})
}

pub(super) fn service(cluster: &QuorateCluster) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": cluster.owned(&name(cluster), None),
        // Not named http: a Prometheus job that selects the members' port by name must not find gateways.
        "spec": {"selector": selector(cluster), "ports": [{"name": "gateway", "port": PORT}]},
    })
}

/// Identifies the files that a gateway reads only at startup, so that a change replaces the Pods.
#[derive(Default)]
pub(crate) struct Versions {
    pub(crate) api_key: Option<String>,
    pub(crate) authorities: Option<String>,
}

pub(crate) fn deployment(cluster: &QuorateCluster, gateway: &Gateway, versions: &Versions) -> Value {
    let mut labels = cluster.child_labels(None);
    labels[COMPONENT] = "gateway".into();
    let annotations =
        json!({"quorate.dev/key-version": versions.api_key, "quorate.dev/authorities": versions.authorities});
    let metadata = PodBuilder::new(cluster).metadata(json!({"labels": labels, "annotations": annotations}));
    json!({
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": cluster.owned(&name(cluster), None),
        "spec": {
            "replicas": gateway.replicas,
            "selector": {"matchLabels": selector(cluster)},
            "template": {"metadata": metadata, "spec": pod_spec(cluster, gateway)},
        },
    })
}

fn pod_spec(cluster: &QuorateCluster, gateway: &Gateway) -> Value {
    let mut pod = PodBuilder::new(cluster);
    pod.client(gateway.sigstore.as_ref().map(|sigstore| sigstore.principal.as_str()));
    let hosts = hosts(cluster).map(|host| format!("--host={host}"));
    // The Service keeps sending requests for a moment after SIGTERM.
    let mut args = vec!["--shutdown-delay=5s"];
    args.extend(hosts.iter().map(String::as_str));
    args.extend(gateway.api.then_some("--api"));
    args.extend(gateway.console.then_some("--console"));
    args.extend(gateway.insecure_http.then_some("--insecure-http"));
    if let Some(secret) = &gateway.tls_secret_name {
        pod.secret("tls", json!({"secretName": secret}));
        args.extend(["--tls-cert=/etc/quorate/tls/tls.crt", "--tls-key=/etc/quorate/tls/tls.key"]);
    }
    if let Some(sigstore) = &gateway.sigstore {
        pod.secret("sigstore", json!({"secretName": sigstore.secret_name}));
        args.push("--sigstore-key=/etc/quorate/sigstore/log.key");
    }
    args.extend(gateway.args.iter().map(String::as_str));

    let scheme = if gateway.insecure_http { "HTTP" } else { "HTTPS" };
    let probe = |path: &str, period: u32| {
        let request = json!({"path": path, "port": "gateway", "scheme": scheme});
        json!({"httpGet": request, "periodSeconds": period, "timeoutSeconds": 5})
    };
    let mut container =
        pod.listening_script("gateway", &format!(r#"exec quorate gateway --listen="$any:{PORT}" "$@""#));
    container["args"] = json!(args);
    container["resources"] = json!(gateway.resources);
    container["ports"] = json!([{"name": "gateway", "containerPort": PORT}]);
    container["livenessProbe"] = probe("/livez", 10);
    container["readinessProbe"] = probe("/readyz", 2);
    let mut spec = pod.spec(&container, "Always");
    spec["terminationGracePeriodSeconds"] = 60.into();
    spec
}

/// The DNS names of the Service.
fn hosts(cluster: &QuorateCluster) -> [String; 4] {
    let qualified = format!("{}.{}", name(cluster), cluster.namespace().unwrap_or_default());
    [name(cluster), format!("{qualified}.svc"), format!("{qualified}.svc.cluster.local"), qualified]
}
