//! `QuorateBackup` and `QuorateScheduledBackup`.

use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::status::{BackupStatus, ScheduleStatus};

/// What to back up, and where to.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema, CustomResource)]
#[kube(group = "quorate.dev", version = "v1alpha1", kind = "QuorateBackup", namespaced)]
#[kube(category = "quorate", status = "BackupStatus")]
#[kube(
    doc = "One run of a backup. It adds what is new to the backup at its target. Deleting it keeps the backup."
)]
#[kube(
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.cluster"),
    printcolumn(name = "Status", type_ = "string", json_path = ".status.conditions[0].reason"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[schemars(extend("x-kubernetes-validations" = [
    {"rule": "self == oldSelf", "message": "cannot be changed: create another QuorateBackup"},
]))]
pub(crate) struct BackupSpec {
    /// Name of a QuorateCluster in this namespace.
    pub(crate) cluster: String,
    /// An empty place, or one with an earlier backup of this cluster.
    pub(crate) target: Location,
    /// Public keys of age (age1…) to which the backup is encrypted. They cannot be changed once the target holds a backup.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), inner(length(max = 4096), pattern("^age1[a-z0-9]+$")))]
    pub(crate) recipients: Vec<String>,
}

/// What to back up, when, and where to.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema, CustomResource)]
#[kube(group = "quorate.dev", version = "v1alpha1", kind = "QuorateScheduledBackup", namespaced)]
#[kube(category = "quorate", status = "ScheduleStatus")]
#[kube(doc = "Brings one backup up to date on a schedule. Deleting it keeps the backup.")]
#[kube(
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.cluster"),
    printcolumn(name = "Schedule", type_ = "string", json_path = ".spec.schedule"),
    printcolumn(name = "Status", type_ = "string", json_path = ".status.conditions[0].reason"),
    printcolumn(name = "Last success", type_ = "date", json_path = ".status.lastSuccessfulTime"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
pub(crate) struct ScheduledBackupSpec {
    /// Name of a QuorateCluster in this namespace.
    pub(crate) cluster: String,
    #[serde(flatten)]
    pub(crate) schedule: Schedule,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Schedule {
    /// As for a CronJob, in UTC, such as "0 * * * *". A run waits for the one before. With "continuous", a Deployment keeps
    /// the backup a few seconds behind the cluster instead.
    pub(crate) schedule: String,
    /// An empty place, or one with an earlier backup of this cluster.
    pub(crate) target: Location,
    /// Public keys of age (age1…) to which the backup is encrypted. They cannot be changed once the target holds a backup.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), inner(length(max = 4096), pattern("^age1[a-z0-9]+$")))]
    pub(crate) recipients: Vec<String>,
    /// Starts no more runs.
    #[serde(default)]
    pub(crate) suspend: bool,
    /// A run that has had no running Pod for this long is deleted, so that it does not block later ones. Default: 600.
    #[serde(rename = "startDeadlineSeconds")]
    #[schemars(range(min = 1))]
    pub(crate) start_deadline_seconds: Option<i32>,
}

impl Schedule {
    pub(crate) fn is_continuous(&self) -> bool {
        self.schedule == "continuous"
    }
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("x-kubernetes-validations" = [
    {"rule": "has(self.s3) != has(self.volume)", "message": "give either s3 or volume"},
]))]
pub(crate) struct Location {
    /// In an S3-compatible object store.
    pub(crate) s3: Option<Bucket>,
    /// In a folder of a volume.
    pub(crate) volume: Option<Folder>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Bucket {
    /// s3://BUCKET/PREFIX
    #[schemars(pattern("^s3://[^/]"))]
    pub(crate) url: String,
    /// Secret with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_DEFAULT_REGION and, if it is not Amazon's, AWS_ENDPOINT_URL.
    pub(crate) secret_name: String,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Folder {
    /// Name of a PersistentVolumeClaim in this namespace.
    pub(crate) claim_name: String,
    /// Folder in the volume.
    #[schemars(length(min = 1, max = 1024), extend("x-kubernetes-validations" = [
        {"rule": "!('..' in self.split('/'))", "message": "must stay inside the volume: remove the .."},
    ]))]
    pub(crate) path: String,
}
