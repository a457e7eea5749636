//! The objects that choose members by their labels: Services, the NetworkPolicy and the PodDisruptionBudget.

use kube::ResourceExt as _;
use serde_json::{Value, json};

use super::gateway;
use super::names::{CLIENT_PORT, HTTP_PORT, MEMBER, PEER_PORT, SERVING};
use crate::api::cluster::QuorateCluster;
use crate::plan::state::Id;

/// All Services of a cluster with these members.
pub(crate) fn services(cluster: &QuorateCluster, ids: &[Id]) -> Vec<Value> {
    let mut members = service(cluster, &cluster.child("members"), None);
    members["spec"] = json!({
        "clusterIP": "None",
        // A member is ready only after it has found the others by these names.
        "publishNotReadyAddresses": true,
        "selector": cluster.member_selector(),
        "ports": [port("client", CLIENT_PORT), port("peer", PEER_PORT), port("http", HTTP_PORT)],
    });
    let exposed = ids.iter().copied().map(Some).chain([None]).filter_map(|id| external(cluster, id));
    let gateway = cluster.spec.gateway.is_some().then(|| gateway::service(cluster));
    [members, service(cluster, &cluster.name_any(), None)].into_iter().chain(exposed).chain(gateway).collect()
}

fn port(name: &str, port: u16) -> Value {
    json!({"name": name, "port": port})
}

/// The client port of one member, or of any.
fn service(cluster: &QuorateCluster, name: &str, id: Option<Id>) -> Value {
    let mut selector = cluster.member_selector();
    selector[SERVING] = "true".into();
    selector[MEMBER] = id.map(|id| id.to_string()).into();
    json!({
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": cluster.owned(name, id),
        "spec": {"selector": selector, "ports": [port("client", CLIENT_PORT)]},
    })
}

fn external(cluster: &QuorateCluster, id: Option<Id>) -> Option<Value> {
    let name = cluster.child(id.map_or("external".to_owned(), |id| format!("{id}-external")));
    let mut annotations = cluster.spec.expose.as_ref()?.annotations.clone();
    annotations.insert("external-dns.alpha.kubernetes.io/hostname".to_owned(), cluster.external_host(id)?);
    let mut service = service(cluster, &name, id);
    service["metadata"]["annotations"] = json!(annotations);
    service["spec"]["type"] = "LoadBalancer".into();
    // A member that is not ready still says why, and who leads.
    service["spec"]["publishNotReadyAddresses"] = id.map(|_| true).into();
    Some(service)
}

pub(crate) fn policy(cluster: &QuorateCluster) -> Value {
    let members = json!({"matchLabels": cluster.member_selector()});
    json!({
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": cluster.owned(&cluster.name_any(), None),
        "spec": {
            "podSelector": members,
            "policyTypes": ["Ingress"],
            "ingress": [
                {"ports": [{"port": CLIENT_PORT}, {"port": HTTP_PORT}]},
                {"ports": [{"port": PEER_PORT}], "from": [{"podSelector": members}]},
            ],
        },
    })
}

pub(crate) fn budget(cluster: &QuorateCluster, min_available: usize) -> Value {
    json!({
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": cluster.owned(&cluster.name_any(), None),
        "spec": {
            "selector": {"matchLabels": cluster.member_selector()},
            "minAvailable": min_available,
            // Otherwise Pods that all fail to start could never be replaced by ones that work.
            "unhealthyPodEvictionPolicy": "AlwaysAllow",
        },
    })
}
