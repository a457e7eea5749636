//! Names, labels and addresses.

use kube::{Resource, ResourceExt as _};
use serde_json::{Value, json};

use crate::api::cluster::QuorateCluster;
use crate::plan::state::Id;

/// Label of everything that the operator makes: the name of the cluster.
pub(crate) const CLUSTER: &str = "quorate.dev/cluster";
/// Label: the id of a member.
pub(crate) const MEMBER: &str = "quorate.dev/member";
/// Label of Pods, by which Services choose them. It is "false" on a fenced one.
pub(crate) const SERVING: &str = "quorate.dev/serving";
/// Label of the volume of a former member.
pub(crate) const RETIRED: &str = "quorate.dev/retired";
/// Label of Jobs: the name of their QuorateScheduledBackup.
pub(crate) const SCHEDULE: &str = "quorate.dev/schedule";
/// Annotation of a volume: why its member is fenced. There it outlives the Pod and the QuorateCluster.
pub(crate) const FENCED: &str = "quorate.dev/fenced";
/// Annotation of a member's Pod: the image that was asked for. Of its volume: the image that last ran on it.
pub(crate) const IMAGE: &str = "quorate.dev/image";
/// Annotation of a volume: the image that ran on it before that one.
pub(crate) const PREVIOUS_IMAGE: &str = "quorate.dev/previous-image";
/// Annotation of a volume: an image that cannot read it, a space, and the error that the node reported.
pub(crate) const REFUSED_IMAGE: &str = "quorate.dev/refused-image";

pub(crate) const CLIENT_PORT: u16 = 7400;
pub(crate) const PEER_PORT: u16 = 7401;
pub(crate) const HTTP_PORT: u16 = 7402;

/// The id of the member that founds a cluster.
pub(crate) const FOUNDER: Id = 1;
/// The principal that backups read as.
pub(crate) const BACKUP_PRINCIPAL: &str = "backup-job";
/// The entry of a Secret that holds an API key.
pub(crate) const API_KEY: &str = "api-key";
/// The entry of a Secret with a certificate in use that holds all trusted certificate authorities.
pub(crate) const AUTHORITIES: &str = "authorities.crt";

/// The suffix of the Secret with the recovery key of a hardened cluster.
pub(crate) const RECOVERY: &str = "recovery";
/// The suffix of the Secret with the last operator certificate whose key was proven to be an administrator key.
pub(crate) const LISTED_OPERATOR: &str = "operator-listed";

/// The id in an object's label.
pub(crate) fn member_of(object: &impl Resource) -> Option<Id> {
    object.labels().get(MEMBER)?.parse().ok()
}

/// The Secret with the certificate that is in use, for the Secret `issued` with the newest one.
pub(crate) fn in_use(issued: &str) -> String {
    format!("{issued}-in-use")
}

impl QuorateCluster {
    pub(crate) fn image(&self) -> String {
        format!("{}:{}", self.spec.image, self.spec.version)
    }

    /// The name of one of its objects. With an id: of a member's Pod and volume.
    pub(crate) fn child(&self, suffix: impl std::fmt::Display) -> String {
        format!("{}-{suffix}", self.name_any())
    }

    pub(crate) fn key_secret(&self, principal: &str) -> String {
        self.child(format!("key-{principal}"))
    }

    /// The Secrets with a member's certificates: for clients, and for peers.
    pub(crate) fn tls_secrets(&self, id: Id) -> [String; 2] {
        ["server", "peer"].map(|kind| self.child(format!("{id}-{kind}")))
    }

    /// The name that leads to any ready member.
    pub(crate) fn service_host(&self) -> String {
        format!("{}.{}.svc", self.name_any(), self.namespace().unwrap_or_default())
    }

    pub(crate) fn host(&self, id: Id) -> String {
        format!("{}.{}.{}.svc", self.child(id), self.child("members"), self.namespace().unwrap_or_default())
    }

    /// The name outside Kubernetes of one member, or of all.
    pub(crate) fn external_host(&self, id: Option<Id>) -> Option<String> {
        let name = id.map_or_else(|| self.name_any(), |id| self.child(id));
        self.spec.expose.as_ref().map(|expose| format!("{name}.{}", expose.domain))
    }

    pub(crate) fn child_labels(&self, id: Option<Id>) -> Value {
        json!({
            "app.kubernetes.io/name": "quorate",
            "app.kubernetes.io/managed-by": "quorate-operator",
            CLUSTER: self.name_any(),
            MEMBER: id.map(|id| id.to_string()),
        })
    }

    /// Chooses the Pods of the members, and not those that found the cluster or back it up.
    pub(crate) fn member_selector(&self) -> Value {
        json!({CLUSTER: self.name_any(), "app.kubernetes.io/component": "member"})
    }

    /// Metadata of an object that stays when the QuorateCluster is deleted.
    pub(crate) fn kept(&self, name: &str, id: Option<Id>) -> Value {
        json!({"name": name, "labels": self.child_labels(id)})
    }

    /// Metadata of an object that is deleted with the QuorateCluster.
    pub(crate) fn owned(&self, name: &str, id: Option<Id>) -> Value {
        json!({"name": name, "labels": self.child_labels(id), "ownerReferences": owned_by(self)})
    }
}

/// Without `blockOwnerDeletion`, which would need the permission to change the owner's finalizers.
pub(super) fn owned_by<K: Resource<DynamicType = ()>>(owner: &K) -> Value {
    let mut reference = json!(owner.owner_ref(&()));
    reference["controller"] = true.into();
    json!([reference])
}
