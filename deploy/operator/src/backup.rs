//! The controllers of backups. Kubernetes runs, repeats and schedules the Jobs; these make them and report how they went.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use kube::runtime::controller::Action;
use serde_json::json;

use crate::api::backup::{QuorateBackup, QuorateScheduledBackup};
use crate::api::cluster::QuorateCluster;
use crate::api::status::{BackupStatus, Condition, ScheduleStatus};
use crate::context::Context;
use crate::kubernetes::Kubernetes;
use crate::objects::jobs;
use crate::objects::names::SCHEDULE;
use crate::pod_status;

/// Until the next round, unless a Job changes first.
const PAUSE: Duration = Duration::from_secs(15);

/// How a Job ends, and the reasons of the conditions that say so.
const COMPLETE: &str = "Complete";
const FAILED: &str = "Failed";

pub(crate) async fn reconcile(backup: Arc<QuorateBackup>, context: Arc<Context>) -> Result<Action> {
    let before = backup.status.clone().unwrap_or_default();
    // It does not run again when its Job is cleaned away.
    let has_ended =
        before.conditions.iter().any(|condition| [COMPLETE, FAILED].contains(&condition.reason.as_str()));
    if has_ended || backup.metadata.deletion_timestamp.is_some() {
        return Ok(Action::await_change());
    }
    let kube = Kubernetes::new(&context.client, &*backup, &backup.spec.cluster);
    let (reason, message) =
        run(&kube, &backup).await.unwrap_or_else(|error| ("Retrying", format!("{error:#}")));
    let condition = Condition::new(COMPLETE, Some(reason == COMPLETE), reason, &message);
    let status =
        BackupStatus { conditions: context.announce(&*backup, &before.conditions, vec![condition]).await };
    if status != before {
        kube.set_status(&*backup, json!(status)).await?;
    }
    Ok(Action::requeue(PAUSE))
}

async fn run(kube: &Kubernetes, backup: &QuorateBackup) -> Result<(&'static str, String)> {
    let name = jobs::job_name(backup);
    let Some(job) = kube.get::<Job>(&name).await? else {
        kube.create(&jobs::job(&cluster(kube, &backup.spec.cluster).await?, backup)).await?;
        return Ok(("Running", format!("Job {name}")));
    };
    // The success of an earlier QuorateBackup with this name says nothing about this one.
    let is_own = job.owner_references().iter().any(|owner| Some(&owner.uid) == backup.metadata.uid.as_ref());
    ensure!(is_own, "the Job {name} exists and is not of this backup: delete it, or choose another name");
    Ok((ending(&job).unwrap_or("Running"), describe(kube, &job).await?))
}

pub(crate) async fn reconcile_schedule(
    scheduled: Arc<QuorateScheduledBackup>,
    context: Arc<Context>,
) -> Result<Action> {
    if scheduled.metadata.deletion_timestamp.is_some() {
        return Ok(Action::await_change());
    }
    let kube = Kubernetes::new(&context.client, &*scheduled, &scheduled.spec.cluster);
    let before = scheduled.status.clone().unwrap_or_default();
    let mut runs: Vec<Job> = kube.list(&[&format!("{SCHEDULE}={}", scheduled.name_any())]).await?;
    runs.sort_by_key(Job::creation_timestamp);
    let (reason, message) =
        schedule(&kube, &scheduled, &runs).await.unwrap_or_else(|error| ("Retrying", format!("{error:#}")));
    let condition = Condition::new("Ready", Some(reason == "Scheduled"), reason, &message);
    let conditions = context.announce(&*scheduled, &before.conditions, vec![condition]).await;
    let successes = runs.iter().filter_map(|job| job.status.as_ref()?.completion_time.clone());
    let status = ScheduleStatus {
        conditions,
        last_successful_time: successes.chain(before.last_successful_time.clone()).max(),
    };
    if status != before {
        kube.set_status(&*scheduled, json!(status)).await?;
    }
    Ok(Action::requeue(PAUSE))
}

async fn schedule(
    kube: &Kubernetes,
    scheduled: &QuorateScheduledBackup,
    runs: &[Job],
) -> Result<(&'static str, String)> {
    kube.apply(&jobs::cron_job(&cluster(kube, &scheduled.spec.cluster).await?, scheduled)).await?;
    let failed = runs.iter().rfind(|job| ending(job).is_some()).filter(|job| ending(job) == Some(FAILED));
    Ok(match (failed, runs.last()) {
        _ if scheduled.spec.schedule.suspend => {
            ("Suspended", "no run starts while suspend is true".to_owned())
        }
        (Some(job), _) => (FAILED, describe(kube, job).await?),
        (None, Some(job)) => ("Scheduled", format!("last run: {}", describe(kube, job).await?)),
        (None, None) => ("Scheduled", "it has not run yet".to_owned()),
    })
}

async fn cluster(kube: &Kubernetes, name: &str) -> Result<QuorateCluster> {
    kube.get(name)
        .await?
        .with_context(|| format!("spec.cluster: there is no QuorateCluster {name} in this namespace"))
}

fn ending(job: &Job) -> Option<&'static str> {
    let conditions = job.status.as_ref()?.conditions.as_ref()?;
    [COMPLETE, FAILED]
        .into_iter()
        .find(|end| conditions.iter().any(|one| one.type_ == *end && one.status == "True"))
}

/// The name of a Job, and what is wrong with its newest Pod.
async fn describe(kube: &Kubernetes, job: &Job) -> Result<String> {
    let name = job.name_any();
    let pods: Vec<Pod> = kube.list(&[&format!("batch.kubernetes.io/job-name={name}")]).await?;
    let problem = pods.iter().max_by_key(|pod| pod.creation_timestamp()).and_then(pod_status::problem);
    Ok(problem.map_or(format!("Job {name}"), |problem| format!("Job {name}: {problem}")))
}
