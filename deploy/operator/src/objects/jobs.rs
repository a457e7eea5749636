//! The Jobs and Deployments that make backups. They are clients that may read every ledger, and nothing else.

use kube::ResourceExt as _;
use serde_json::{Value, json};

use super::names::{BACKUP_PRINCIPAL, CLUSTER, SCHEDULE, owned_by};
use super::pod::PodBuilder;
use crate::api::backup::{Location, QuorateBackup, QuorateScheduledBackup, Schedule};
use crate::api::cluster::QuorateCluster;

/// Where a continuous backup serves its metrics and its readiness.
const HTTP_PORT: u16 = 7470;

fn backup_pod<'a>(cluster: &'a QuorateCluster, target: &Location) -> PodBuilder<'a> {
    let mut pod = PodBuilder::new(cluster);
    pod.backup(target);
    pod.client(Some(BACKUP_PRINCIPAL));
    pod
}

fn arguments(recipients: &[String]) -> Value {
    let mut arguments = ["backup", "create", "--out", "$(BACKUP)"].map(str::to_owned).to_vec();
    arguments.extend(recipients.iter().map(|recipient| format!("--recipient={recipient}")));
    json!(arguments)
}

fn job_spec(cluster: &QuorateCluster, target: &Location, recipients: &[String]) -> Value {
    let pod = backup_pod(cluster, target);
    let mut container = pod.container("backup");
    container["args"] = arguments(recipients);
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
    let spec = job_spec(cluster, &backup.spec.target, &backup.spec.recipients);
    json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec})
}

/// The name of a schedule's CronJob or Deployment.
pub(crate) fn schedule_name(scheduled: &QuorateScheduledBackup) -> String {
    format!("{}-backup", scheduled.name_any())
}

fn schedule_metadata(cluster: &QuorateCluster, scheduled: &QuorateScheduledBackup) -> Value {
    let mut metadata = cluster.kept(&schedule_name(scheduled), None);
    metadata["ownerReferences"] = owned_by(scheduled);
    metadata["labels"][SCHEDULE] = scheduled.name_any().into();
    metadata
}

/// The Deployment of a continuous backup. Its Pod is ready while the backup is up to date.
pub(crate) fn deployment(cluster: &QuorateCluster, scheduled: &QuorateScheduledBackup) -> Value {
    let Schedule { target, recipients, suspend, .. } = &scheduled.spec.schedule;
    let metadata = schedule_metadata(cluster, scheduled);
    let pod = backup_pod(cluster, target);
    let script = format!(r#"exec quorate "$@" --follow --listen="$any:{HTTP_PORT}""#);
    let mut container = pod.listening_script("backup", &script);
    container["args"] = arguments(recipients);
    container["ports"] = json!([{"name": "backup", "containerPort": HTTP_PORT}]);
    container["readinessProbe"] =
        json!({"httpGet": {"path": "/readyz", "port": "backup"}, "timeoutSeconds": 5});
    let pod_metadata = pod.metadata(json!({"labels": metadata["labels"]}));
    json!({
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": metadata,
        "spec": {
            "replicas": if *suspend { 0 } else { 1 },
            // Only one process can hold the backup's lock.
            "strategy": {"type": "Recreate"},
            "selector": {"matchLabels": {CLUSTER: cluster.name_any(), SCHEDULE: scheduled.name_any()}},
            "template": {"metadata": pod_metadata, "spec": pod.spec(&container, "Always")},
        },
    })
}

/// For a continuous backup, this suspends the CronJob of an earlier schedule.
pub(crate) fn cron_job(cluster: &QuorateCluster, scheduled: &QuorateScheduledBackup) -> Value {
    let Schedule { schedule, target, recipients, suspend, .. } = &scheduled.spec.schedule;
    let is_continuous = scheduled.spec.schedule.is_continuous();
    let metadata = schedule_metadata(cluster, scheduled);
    json!({
        "apiVersion": "batch/v1",
        "kind": "CronJob",
        "metadata": metadata,
        "spec": {
            "schedule": if is_continuous { "@daily" } else { schedule.as_str() },
            "timeZone": "UTC",
            "suspend": *suspend || is_continuous,
            "concurrencyPolicy": "Forbid",
            "jobTemplate": {"metadata": {"labels": metadata["labels"]}, "spec": job_spec(cluster, target, recipients)},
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
