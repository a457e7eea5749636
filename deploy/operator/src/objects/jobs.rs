//! The Jobs that make backups. They are clients that may read every ledger, and nothing else.

use kube::ResourceExt as _;
use serde_json::{Value, json};

use super::names::{BACKUP_PRINCIPAL, SCHEDULE, owned_by};
use super::pod::PodBuilder;
use crate::api::backup::{Location, QuorateBackup, QuorateScheduledBackup, Schedule};
use crate::api::cluster::QuorateCluster;

fn job_spec(cluster: &QuorateCluster, target: &Location) -> Value {
    let mut pod = PodBuilder::new(cluster);
    pod.backup(target);
    pod.client(Some(BACKUP_PRINCIPAL));
    let mut container = pod.container("backup");
    container["args"] = json!(["backup", "create", "--to", "$(BACKUP)"]);
    let metadata = pod.metadata(json!({"labels": cluster.child_labels(None)}));
    json!({
        "backoffLimit": 2,
        "template": {"metadata": metadata, "spec": pod.spec(&container, "Never")},
    })
}

pub(crate) fn job_name(backup: &QuorateBackup) -> String {
    format!("{}-backup", backup.name_any())
}

pub(crate) fn job(cluster: &QuorateCluster, backup: &QuorateBackup) -> Value {
    let mut metadata = cluster.kept(&job_name(backup), None);
    metadata["ownerReferences"] = owned_by(backup);
    json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": job_spec(cluster, &backup.spec.target)})
}

pub(crate) fn cron_job(cluster: &QuorateCluster, scheduled: &QuorateScheduledBackup) -> Value {
    let Schedule { schedule, target, suspend, .. } = &scheduled.spec.schedule;
    let mut metadata = cluster.kept(&format!("{}-backup", scheduled.name_any()), None);
    metadata["ownerReferences"] = owned_by(scheduled);
    metadata["labels"][SCHEDULE] = scheduled.name_any().into();
    json!({
        "apiVersion": "batch/v1",
        "kind": "CronJob",
        "metadata": metadata,
        "spec": {
            "schedule": schedule,
            "timeZone": "UTC",
            "suspend": suspend,
            "concurrencyPolicy": "Forbid",
            "jobTemplate": {"metadata": {"labels": metadata["labels"]}, "spec": job_spec(cluster, target)},
        },
    })
}

/// The QuorateScheduledBackup for a cluster's `spec.backup`.
pub(crate) fn schedule(cluster: &QuorateCluster) -> Value {
    let mut spec = json!(cluster.spec.backup);
    spec["cluster"] = cluster.name_any().into();
    json!({
        "apiVersion": "quorate.dev/v1alpha1",
        "kind": "QuorateScheduledBackup",
        "metadata": cluster.owned(&cluster.name_any(), None),
        "spec": spec,
    })
}
