//! The volume and the Pod of a member, and the Pod that founds a cluster.
//!
//! A Pod carries its whole configuration, so a changed specification reaches a member only when the plan restarts it.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use super::names::{CLIENT_PORT, FOUNDER, HTTP_PORT, IMAGE, MEMBER, PEER_PORT, SERVING, in_use};
use super::pod::PodBuilder;
use crate::api::cluster::{HOSTNAME, QuorateCluster};
use crate::plan::state::Id;

const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";

/// The section `[tls]`. It is given as variables, which `quorate join` reads too.
const TLS: [(&str, &str); 5] = [
    ("AUTHORITY", "peer/authorities.crt"),
    ("SERVER_CERTIFICATE", "server/tls.crt"),
    ("SERVER_KEY", "server/tls.key"),
    ("PEER_CERTIFICATE", "peer/tls.crt"),
    ("PEER_KEY", "peer/tls.key"),
];

pub(crate) fn volume(cluster: &QuorateCluster, id: Id) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": cluster.kept(&cluster.child(id), Some(id)),
        "spec": {
            "accessModes": ["ReadWriteOnce"],
            "storageClassName": cluster.spec.storage.storage_class_name,
            "resources": {"requests": {"storage": cluster.spec.storage.size}},
        },
    })
}

fn with_volume(cluster: &QuorateCluster, id: Id) -> PodBuilder<'_> {
    let mut pod = PodBuilder::new(cluster);
    pod.mount("data", "/var/lib/quorate", json!({"persistentVolumeClaim": {"claimName": cluster.child(id)}}));
    pod
}

pub(crate) fn founder(cluster: &QuorateCluster, recovery_key: &[u8]) -> Value {
    let mut pod = with_volume(cluster, FOUNDER);
    pod.env("ORIGIN", &cluster.spec.origin);
    pod.env("HOST", &cluster.host(FOUNDER));
    pod.env("RECOVERY_KEY", &hex::encode(recovery_key));
    if let Some(restore) = &cluster.spec.restore {
        pod.backup(&restore.from);
        pod.mount("old", "/etc/quorate/old", json!({"configMap": {"name": restore.policy_config_map}}));
        if let Some(secret) = &restore.identity_secret_name {
            pod.secret("age", json!({"secretName": secret}));
            pod.env("BACKUP_IDENTITY", "/etc/quorate/age/identity");
        }
    }
    let spec = pod.spec(&pod.script("found", include_str!("found.sh")), "OnFailure");
    let metadata = pod.metadata(cluster.owned(&cluster.child("founder"), None));
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
}

/// The Pod that the specification asks for. [`place`] completes it.
pub(crate) fn pod(cluster: &QuorateCluster, id: Id, image: String) -> Result<Value> {
    let mut pod = with_volume(cluster, id);
    pod.image = image;
    let [server, peer] = cluster.tls_secrets(id).map(|issued| in_use(&issued));
    pod.secret("server", json!({"secretName": server}));
    pod.secret("peer", json!({"secretName": peer}));
    for (key, file) in TLS {
        pod.env(&format!("QUORATE_TLS__{key}"), &format!("/etc/quorate/{file}"));
    }
    let node = server_container(pod.script("quorate", include_str!("serve.sh")));

    // It sees its own invitation, and none of a later member.
    let own = json!([{"key": id.to_string(), "path": "file"}]);
    pod.secret(
        "invitation",
        json!({"secretName": cluster.child("invitation"), "optional": true, "items": own}),
    );
    // An invitation without certificates stands for a cluster without TLS.
    pod.env("QUORATE_LISTEN__INSECURE_PLAINTEXT", "false");
    pod.env("CONFIG", &config(&cluster.spec.config, id)?);

    let mut spec = pod.spec(&node, "Always");
    spec["initContainers"] = json!([pod.listening_script("prepare", include_str!("prepare.sh"))]);
    spec["hostname"] = cluster.child(id).into();
    spec["subdomain"] = cluster.child("members").into();
    spec["terminationGracePeriodSeconds"] = 60.into();
    spec["affinity"] = affinity(cluster, &json!({"matchLabels": cluster.member_selector()}));
    let mut metadata = pod.metadata(cluster.owned(&cluster.child(id), Some(id)));
    metadata["labels"]["app.kubernetes.io/component"] = "member".into();
    metadata["labels"][SERVING] = "true".into();
    metadata["annotations"][IMAGE] = pod.image.into();
    Ok(json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}))
}

fn server_container(mut container: Value) -> Value {
    let probe = |path: &str, period: u32, failures: u32| {
        json!({
            "httpGet": {"path": path, "port": "http"},
            "periodSeconds": period,
            "timeoutSeconds": 5,
            "failureThreshold": failures,
        })
    };
    let ports = [("client", CLIENT_PORT), ("peer", PEER_PORT), ("http", HTTP_PORT)];
    container["ports"] = json!(ports.map(|(name, port)| json!({"name": name, "containerPort": port})));
    // Opening a large state takes long: an hour is allowed.
    container["startupProbe"] = probe("/livez", 1, 3600);
    container["livenessProbe"] = probe("/livez", 10, 6);
    container["readinessProbe"] = probe("/readyz", 2, 2);
    container
}

/// Keeps a Pod apart from the members that stay, so that a replacement can take the zone of the member that it replaces.
///
/// The scheduler also applies the rules of existing Pods to a new one. A rule that names ids never matches a later member.
pub(crate) fn place(cluster: &QuorateCluster, pod: &mut Value, staying: &BTreeSet<Id>) {
    // The list must not be empty, and no member has the id 0.
    let ids: Vec<String> =
        staying.iter().chain(staying.is_empty().then_some(&0)).map(Id::to_string).collect();
    let all = cluster.member_selector();
    let named =
        json!({"matchLabels": all, "matchExpressions": [{"key": MEMBER, "operator": "In", "values": ids}]});
    let mut affinity = affinity(cluster, &named);
    // Other things being equal, a replacement avoids the machine of its predecessor, which may be why that is replaced.
    let other_machine = json!({"topologyKey": HOSTNAME, "labelSelector": {"matchLabels": all}});
    if let Some(preferred) = affinity["podAntiAffinity"][PREFERRED].as_array_mut()
        && cluster.spec.placement.spread_over.iter().any(|key| key == HOSTNAME)
    {
        preferred.push(json!({"weight": 10, "podAffinityTerm": other_machine}));
    }
    pod["spec"]["affinity"] = affinity;
}

fn affinity(cluster: &QuorateCluster, others: &Value) -> Value {
    let placement = &cluster.spec.placement;
    let apart = |key: &String| json!({"topologyKey": key, "labelSelector": others});
    let preferred =
        placement.spread_over.iter().map(|key| json!({"weight": 100, "podAffinityTerm": apart(key)}));
    json!({"podAntiAffinity": {
        PREFERRED: preferred.collect::<Value>(),
        "requiredDuringSchedulingIgnoredDuringExecution": placement.never_share.iter().map(apart).collect::<Value>(),
    }})
}

/// A member's quorate.toml. Its keys are left for the node to check, which may be of a newer release than the operator.
fn config(extra: &str, id: Id) -> Result<String> {
    let extra: toml::Table = extra.parse().context("spec.config is not TOML")?;
    for section in ["node", "listen", "keys", "tls"] {
        ensure!(
            !extra.contains_key(section),
            "spec.config has [{section}], which the operator writes: remove it"
        );
    }
    Ok(format!(
        r#"{extra}
[node]
id = {id}
data_dir = "data"
cluster_file = "cluster.toml"

[listen]
client = "0.0.0.0:{CLIENT_PORT}"
peer = "0.0.0.0:{PEER_PORT}"
http = "0.0.0.0:{HTTP_PORT}"

[keys]
cosigner = "keys/cosigner.key"
block = "keys/block.key"
log_secret = "keys/log.secret"
"#
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_meaning_of_a_configuration_restarts_members() {
        let plain = config("[limits]\ncalls = 9", 4).unwrap();
        assert_eq!(config("# few\r\nlimits.calls=9\r\n", 4).unwrap(), plain);
        assert_ne!(config("limits.calls = 8", 4).unwrap(), plain);
    }

    #[test]
    fn a_configuration_cannot_turn_tls_off() {
        let refused = config("listen.insecure_plaintext = true", 1).unwrap_err();
        assert!(refused.to_string().contains("[listen]"));
    }
}
