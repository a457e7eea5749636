//! `QuorateCluster`: what a cluster should be like.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{LocalObjectReference, Toleration};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::backup::{Location, Schedule};
use super::pods::Pods;
use super::status::ClusterStatus;

/// The labels of nodes that members are spread over by default.
pub(crate) const HOSTNAME: &str = "kubernetes.io/hostname";
pub(crate) const ZONE: &str = "topology.kubernetes.io/zone";

/// What the cluster should be like.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema, CustomResource)]
#[kube(group = "quorate.dev", version = "v1alpha1", kind = "QuorateCluster", namespaced)]
#[kube(category = "quorate", status = "ClusterStatus")]
#[kube(
    doc = "A Quorate cluster. Deleting it keeps its volumes and keys, and creating it again continues with them."
)]
#[kube(scale(spec_replicas_path = ".spec.members", status_replicas_path = ".status.voters"))]
#[kube(
    printcolumn(name = "Members", type_ = "integer", json_path = ".spec.members"),
    printcolumn(name = "Healthy", type_ = "integer", json_path = ".status.healthyVoters"),
    printcolumn(name = "Leader", type_ = "string", json_path = ".status.leader"),
    printcolumn(name = "Version", type_ = "string", json_path = ".spec.version"),
    printcolumn(
        name = "Roots",
        type_ = "string",
        json_path = ".status.conditions[?(@.type=='RootsConsistent')].reason"
    ),
    printcolumn(
        name = "Status",
        type_ = "string",
        json_path = ".status.conditions[?(@.type=='Ready')].reason"
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ClusterSpec {
    /// Name that is part of everything the cluster signs: a domain of yours and a path, such as ledger.example/prod.
    #[schemars(length(max = 120), pattern(r"^[a-z0-9][a-z0-9._-]*(/[a-z0-9][a-z0-9._-]*)*$"))]
    #[schemars(extend("x-kubernetes-validations" = [
        {"rule": "self == oldSelf", "message": "cannot be changed: it is part of everything the cluster has signed"},
    ]))]
    pub(crate) origin: String,
    /// Container image of the nodes, without a tag.
    #[schemars(length(min = 1, max = 512), extend("x-kubernetes-validations" = [
        {"rule": "!self.matches(':[^/]*$')", "message": "must have no tag: put the tag into spec.version"},
    ]))]
    pub(crate) image: String,
    /// Tag of the image, or TAG@sha256:DIGEST. Changing it upgrades one member at a time, the leader last.
    #[schemars(pattern(r"^\w[\w.-]{0,127}(@sha256:[0-9a-f]{64})?$"))]
    pub(crate) version: String,
    /// Secrets with which the image is pulled.
    #[serde(default)]
    pub(crate) image_pull_secrets: Vec<LocalObjectReference>,
    /// Number of voting members: 1, 3, 5 or 7.
    #[schemars(extend("default" = 3, "x-kubernetes-validations" = [
        {"rule": "self in [1, 3, 5, 7]", "message": "must be 1, 3, 5 or 7: an even number survives no more failures than one less"},
        {"rule": "self != 1 || oldSelf == 1", "message": "a cluster cannot shrink to one member: restore a backup into a new one"},
    ]))]
    #[serde(default)]
    pub(crate) members: i32,
    /// The volume of each member. It holds the data and the member's signing keys.
    pub(crate) storage: Storage,
    /// Processors and memory of each member.
    #[serde(default)]
    pub(crate) resources: Resources,
    /// Where the Pods run.
    #[serde(default)]
    pub(crate) placement: Placement,
    /// Additions to all Pods: those of the members, the gateway and the backups.
    #[serde(default)]
    pub(crate) pods: Pods,
    /// Who issues the TLS certificates. By default the operator does, with an authority for this cluster alone.
    #[serde(default)]
    pub(crate) tls: Tls,
    /// Gives each member a name that clients outside Kubernetes reach.
    pub(crate) expose: Option<Expose>,
    /// Runs `quorate gateway` as the Deployment and Service CLUSTER-gateway, on port 7480.
    pub(crate) gateway: Option<Gateway>,
    /// Whether to make a NetworkPolicy that admits only members to the peer port. Turn it off to write a stricter one.
    #[serde(default)]
    #[schemars(extend("default" = true))]
    pub(crate) network_policy: bool,
    /// Who may do what. Names that were added with `quorate access` are left alone.
    #[serde(default)]
    pub(crate) access: Access,
    /// New clusters are always hardened. For a cluster of release 0.3.0 or earlier, true makes members require an administrator's
    /// signature on every administrative change. This cannot be undone. Move the Secret CLUSTER-recovery offline afterwards.
    #[serde(default)]
    #[schemars(extend("x-kubernetes-validations" = [
        {"rule": "self || !oldSelf", "message": "hardening cannot be undone: keep it set to true"},
    ]))]
    pub(crate) hardened: bool,
    /// New clusters always require signed writes. For a cluster of release 0.3.0 or earlier, true takes the upgrade step: it hardens
    /// the cluster, and members refuse unsigned writes. This cannot be undone. Upgrade the members and clients first.
    #[serde(default)]
    #[schemars(extend("x-kubernetes-validations" = [
        {"rule": "self || !oldSelf", "message": "signed writes cannot be undone: keep it set to true"},
    ]))]
    pub(crate) signed_writes: bool,
    /// Ledgers to create besides `default`. A ledger that is taken off the list stays.
    #[serde(default)]
    #[schemars(inner(pattern(r"^[a-z0-9][a-z0-9._-]{0,63}$")), extend("x-kubernetes-list-type" = "set"))]
    pub(crate) ledgers: Vec<String>,
    /// Sections of quorate.toml, such as limits, quota or log. The operator writes node, listen, keys and tls.
    #[serde(default)]
    #[schemars(length(max = 65536))]
    pub(crate) config: String,
    /// Backs the cluster up on a schedule, with a QuorateScheduledBackup of the same name.
    pub(crate) backup: Option<Schedule>,
    /// Founds the cluster from a backup. It has no effect on a cluster that is founded already.
    pub(crate) restore: Option<Restore>,
    /// A member is replaced when the leader has not heard it and its Pod was not ready for this long, or its Pod was stuck in
    /// Terminating for this long. 0: never.
    #[serde(default)]
    #[schemars(range(min = 0, max = 31_536_000), extend("default" = 600))]
    pub(crate) replace_after_seconds: i32,
    /// Ids of members to replace now. Ids are never used again, so they may stay on the list.
    #[serde(default)]
    #[schemars(with = "Vec<i64>", inner(range(min = 1, max = 1_000_000)), extend("x-kubernetes-list-type" = "set"))]
    pub(crate) replace: Vec<u64>,
    /// The operator changes nothing, and only reports the status. The members go on serving.
    #[serde(default)]
    pub(crate) paused: bool,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Storage {
    /// Size, such as 20Gi. It can grow if the storage class allows that.
    #[schemars(length(max = 32), extend("x-kubernetes-validations" = [
        {
            "rule": "isQuantity(self) && !quantity(self).isLessThan(quantity('1Gi'))",
            "message": "must be a size of at least 1Gi, such as 20Gi: a node keeps 512Mi free",
        },
        {"rule": "!isQuantity(self) || !quantity(self).isLessThan(quantity(oldSelf))", "message": "volumes cannot shrink"},
    ]))]
    pub(crate) size: String,
    /// Storage class of new volumes. Default: that of the Kubernetes cluster.
    pub(crate) storage_class_name: Option<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
// IntOrString holds 32 bits. A larger number of bytes could not be read, and would stop the watch of all clusters.
pub(crate) struct Resources {
    /// As for a container, such as cpu: 500m and memory: 1Gi.
    #[schemars(with = "BTreeMap<String, IntOrString>")]
    requests: BTreeMap<String, serde_json::Value>,
    /// As for a container.
    #[schemars(with = "BTreeMap<String, IntOrString>")]
    limits: BTreeMap<String, serde_json::Value>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Placement {
    /// Labels of nodes. Members prefer nodes on which each of them has a value that no other member's node has.
    pub(crate) spread_over: Vec<String>,
    /// Labels of nodes whose values no two members may share. A new member may share them with the one that it replaces.
    pub(crate) never_share: Vec<String>,
    /// As for a Pod.
    pub(crate) node_selector: BTreeMap<String, String>,
    /// As for a Pod.
    pub(crate) tolerations: Vec<Toleration>,
}

impl Default for Placement {
    fn default() -> Self {
        Self {
            spread_over: [HOSTNAME, ZONE].map(str::to_owned).into(),
            never_share: Vec::new(),
            node_selector: BTreeMap::new(),
            tolerations: Vec::new(),
        }
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [
    {
        "rule": "has(self.issuerRef) == has(oldSelf.issuerRef)",
        "message": "cannot be changed between cert-manager and the built-in authority: restore a backup into a new cluster",
    },
]))]
pub(crate) struct Tls {
    /// An issuer of cert-manager that signs URI names and fills ca.crt. Whoever can use it can act as any member or operator.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) issuer_ref: Option<IssuerRef>,
    /// How long a new certificate authority is trusted before members use its certificates, and an old one after they have stopped.
    /// Clients have this long to load the new authority.crt. Default: 86400. Members need up to 120 to load it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 31_536_000))]
    pub(crate) authority_overlap_seconds: Option<i32>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub(crate) struct IssuerRef {
    /// Name of the issuer.
    name: String,
    /// Issuer or ClusterIssuer.
    #[serde(default)]
    #[schemars(extend("default" = "Issuer", "enum" = ["Issuer", "ClusterIssuer"]))]
    kind: String,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Expose {
    /// Each member gets a LoadBalancer Service, annotated for ExternalDNS as CLUSTER-ID.DOMAIN, and all get one as CLUSTER.DOMAIN.
    #[schemars(
        length(max = 190),
        pattern(r"^([a-z0-9]([a-z0-9-]*[a-z0-9])?\.)*[a-z]([a-z0-9-]*[a-z0-9])?$")
    )]
    pub(crate) domain: String,
    /// More annotations of these Services.
    #[serde(default)]
    pub(crate) annotations: BTreeMap<String, String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [
    {"rule": "self.api || self.console || has(self.sigstore)", "message": "enable at least one of api, console and sigstore"},
    {"rule": "has(self.tlsSecretName) != self.insecureHttp", "message": "set either tlsSecretName or insecureHttp"},
]))]
pub(crate) struct Gateway {
    /// Number of Pods.
    #[serde(default)]
    #[schemars(range(min = 0, max = 1000), extend("default" = 2))]
    pub(crate) replicas: i32,
    /// Serves the JSON API. Callers send their own API keys.
    #[serde(default)]
    pub(crate) api: bool,
    /// Serves the console, which shows only public data.
    #[serde(default)]
    pub(crate) console: bool,
    /// Serves a Rekor v2 log that `quorate sigstore create` has created.
    pub(crate) sigstore: Option<Sigstore>,
    /// Secret with the gateway's tls.crt and tls.key.
    #[schemars(length(min = 1))]
    pub(crate) tls_secret_name: Option<String>,
    /// Serves plain HTTP, for an ingress or service mesh that terminates TLS.
    #[serde(default)]
    pub(crate) insecure_http: bool,
    /// Additional options of `quorate gateway`, such as --host=ledger.example or --rate-limit=100.
    #[serde(default)]
    pub(crate) args: Vec<String>,
    /// CPU and memory of each Pod.
    #[serde(default)]
    pub(crate) resources: Resources,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Sigstore {
    /// Secret with the log's signing key, log.key.
    #[schemars(length(min = 1))]
    pub(crate) secret_name: String,
    /// The principal in spec.access that writes the log. It needs the roles writer and builder on the log's ledger.
    #[schemars(length(max = 63), pattern(r"^[a-z0-9]([a-z0-9-]*[a-z0-9])?$"))]
    pub(crate) principal: String,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct Access {
    /// Lets everybody who reaches the client port read and write every ledger.
    pub(crate) open: bool,
    /// People and programs. Each gets an API key in the Secret CLUSTER-key-NAME. Delete that Secret to replace the key.
    #[schemars(length(max = 256))]
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub(crate) principals: Vec<Principal>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Principal {
    /// The author of its transactions.
    #[schemars(length(max = 63), pattern(r"^[a-z0-9]([a-z0-9-]*[a-z0-9])?$"))]
    #[schemars(extend("x-kubernetes-validations" = [
        {"rule": "!(self in ['operator', 'anonymous', 'backup-job'])", "message": "operator, anonymous and backup-job are reserved"},
    ]))]
    pub(crate) name: String,
    /// What it may do.
    #[schemars(length(min = 1, max = 64))]
    pub(crate) grants: Vec<Grant>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("x-kubernetes-validations" = [
    {
        "rule": "has(self.ledger) != (self.role in ['operator', 'administrator'])",
        "message": "the roles operator and administrator take no ledger, and all others need one",
    },
    {"rule": "!has(self.prefix) || self.role in ['writer', 'eraser']", "message": "only writers and erasers take a prefix"},
]))]
pub(crate) struct Grant {
    /// `quorate access --help` explains the roles.
    #[schemars(extend("enum" = ["verifier", "auditor", "reader", "writer", "builder", "notary", "eraser", "operator", "administrator"]))]
    pub(crate) role: String,
    /// The name of a ledger, the beginning of names and *, or * for all.
    #[schemars(length(min = 1), pattern(r"^[a-z0-9._-]{0,64}\*?$"))]
    pub(crate) ledger: Option<String>,
    /// Only keys that begin with this.
    pub(crate) prefix: Option<String>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Restore {
    /// Where the backup is.
    pub(crate) from: Location,
    /// ConfigMap with default.policy and _system.policy, by which the backup is verified: CLUSTER-identity of the old cluster.
    pub(crate) policy_config_map: String,
    /// Secret whose key `identity` holds a secret key of age, if the backup is encrypted. Delete it once the cluster is ready.
    pub(crate) identity_secret_name: Option<String>,
}
