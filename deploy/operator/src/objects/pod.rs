//! What all Pods have in common: the node's image, the restricted Pod Security Standard, and no access to the API server.

use serde_json::{Value, json};

use super::names::{API_KEY, CLIENT_PORT};
use crate::api::backup::Location;
use crate::api::cluster::QuorateCluster;
use crate::api::pods::Ids;

/// The user and group of the image.
const DEFAULT_IDS: Ids = Ids { run_as_user: Some(65532), run_as_group: Some(65532), fs_group: Some(65532) };

/// The volumes and the environment of a Pod, which all its containers get.
pub(super) struct PodBuilder<'a> {
    cluster: &'a QuorateCluster,
    pub(super) image: String,
    volumes: Vec<Value>,
    mounts: Vec<Value>,
    env: Vec<Value>,
    env_from: Vec<Value>,
}

impl<'a> PodBuilder<'a> {
    pub(super) fn new(cluster: &'a QuorateCluster) -> Self {
        let pods = &cluster.spec.pods;
        let [volumes, mounts, mut env] = [&pods.volumes, &pods.volume_mounts, &pods.env]
            .map(|added| added.iter().map(|one| json!(one)).collect::<Vec<_>>());
        env.push(json!({"name": "POD_IPS", "valueFrom": {"fieldRef": {"fieldPath": "status.podIPs"}}}));
        Self { cluster, image: cluster.image(), volumes, mounts, env, env_from: Vec::new() }
    }

    /// Adds the labels and annotations of `spec.pods` to a Pod's metadata.
    pub(super) fn metadata(&self, mut metadata: Value) -> Value {
        let pods = &self.cluster.spec.pods;
        for (field, added) in [("labels", &pods.labels), ("annotations", &pods.annotations)] {
            for (key, value) in added {
                metadata[field][key] = value.as_str().into();
            }
        }
        metadata
    }

    pub(super) fn mount(&mut self, name: &str, path: &str, mut source: Value) {
        source["name"] = name.into();
        self.volumes.push(source);
        self.mounts.push(json!({"name": name, "mountPath": path}));
    }

    /// Mounts a Secret at `/etc/quorate/NAME`, with the one mode in which the node takes a key that root owns.
    pub(super) fn secret(&mut self, name: &str, mut source: Value) {
        source["defaultMode"] = 0o440.into();
        self.mount(name, &format!("/etc/quorate/{name}"), json!({"secret": source}));
    }

    pub(super) fn env(&mut self, name: &str, value: &str) {
        // The kubelet would replace $(NAME).
        self.env.push(json!({"name": name, "value": value.replace('$', "$$")}));
    }

    /// Makes the Pod a client of the cluster, which is anonymous without a principal.
    pub(super) fn client(&mut self, principal: Option<&str>) {
        let cluster = self.cluster;
        self.mount("home", "/var/lib/quorate", json!({"emptyDir": {}}));
        self.mount("client", "/etc/quorate/client", json!({"configMap": {"name": cluster.child("client")}}));
        self.env("QUORATE_ENDPOINTS", &format!("https://{}:{CLIENT_PORT}", cluster.service_host()));
        self.env("QUORATE_POLICY", "/etc/quorate/client/policy");
        self.env("QUORATE_CACERT", "/etc/quorate/client/authority.crt");
        if let Some(principal) = principal {
            self.secret("key", json!({"secretName": cluster.key_secret(principal)}));
            self.env("QUORATE_API_KEY_FILE", &format!("/etc/quorate/key/{API_KEY}"));
        }
    }

    /// Makes `$BACKUP` the place of a backup.
    pub(super) fn backup(&mut self, location: &Location) {
        if let Some(bucket) = &location.s3 {
            self.env("BACKUP", &bucket.url);
            self.env_from.push(json!({"secretRef": {"name": bucket.secret_name}}));
        }
        if let Some(folder) = &location.volume {
            self.env("BACKUP", &format!("/backup/{}", folder.path));
            self.mount(
                "backup",
                "/backup",
                json!({"persistentVolumeClaim": {"claimName": folder.claim_name}}),
            );
        }
    }

    pub(super) fn container(&self, name: &str) -> Value {
        let spec = &self.cluster.spec;
        json!({
            "name": name,
            "image": self.image,
            "env": self.env,
            "envFrom": self.env_from,
            "volumeMounts": self.mounts,
            "resources": spec.resources,
            // So the status can say why it failed.
            "terminationMessagePolicy": "FallbackToLogsOnError",
            "securityContext": {
                "allowPrivilegeEscalation": false,
                "readOnlyRootFilesystem": true,
                "capabilities": {"drop": ["ALL"]},
            },
        })
    }

    pub(super) fn script(&self, name: &str, script: &str) -> Value {
        let mut container = self.container(name);
        container["command"] = json!(["sh", "-euc", script, name]);
        container
    }

    /// A script in which `$any` is the address to listen on.
    pub(super) fn listening_script(&self, name: &str, script: &str) -> Value {
        self.script(name, &[include_str!("listen.sh"), script].concat())
    }

    pub(super) fn spec(&self, container: &Value, restart_policy: &str) -> Value {
        let spec = &self.cluster.spec;
        let ids = spec.pods.security_context.unwrap_or(DEFAULT_IDS);
        json!({
            "containers": [container],
            "volumes": self.volumes,
            "restartPolicy": restart_policy,
            "imagePullSecrets": spec.image_pull_secrets,
            "nodeSelector": spec.placement.node_selector,
            "tolerations": spec.placement.tolerations,
            "priorityClassName": spec.pods.priority_class_name,
            "serviceAccountName": spec.pods.service_account_name,
            "automountServiceAccountToken": false,
            // A Service named quorate--x would become a variable that the node takes for a setting.
            "enableServiceLinks": false,
            "securityContext": {
                "runAsNonRoot": true,
                "runAsUser": ids.run_as_user,
                "runAsGroup": ids.run_as_group,
                "fsGroup": ids.fs_group,
                "fsGroupChangePolicy": "OnRootMismatch",
                "seccompProfile": {"type": "RuntimeDefault"},
            },
        })
    }
}
