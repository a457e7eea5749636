//! The controllers of backups. Kubernetes runs, repeats and schedules the Jobs; these make them and report how they went.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::batch::v1::{CronJob, Job};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt as _;
use kube::runtime::controller::Action;
use serde_json::json;

use crate::api::backup::{QuorateBackup, QuorateScheduledBackup};
use crate::api::cluster::QuorateCluster;
use crate::api::status::{BackupStatus, Condition, ScheduleStatus, StalledRun};
use crate::clock;
use crate::cluster::platform;
use crate::context::Context;
use crate::job_status::{self, COMPLETE, FAILED, ending};
use crate::kubernetes::Kubernetes;
use crate::objects::jobs;
use crate::objects::names::SCHEDULE;

/// Until the next round, unless a Job changes first.
const PAUSE: Duration = Duration::from_secs(15);

/// Long enough for an autoscaler to add a machine, and for the image to be pulled.
const START_DEADLINE_SECONDS: i32 = 600;

/// The reason of a continuous backup that is up to date.
const FOLLOWING: &str = "Following";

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
        run(&kube, &context, &backup).await.unwrap_or_else(|error| ("Retrying", format!("{error:#}")));
    let condition = Condition::new(COMPLETE, Some(reason == COMPLETE), reason, &message);
    let conditions = context.announce(&*backup, &before.conditions, vec![condition]).await;
    let status = BackupStatus { conditions, observed_generation: backup.metadata.generation };
    if status != before {
        kube.set_status(&*backup, json!(status)).await?;
    }
    Ok(Action::requeue(PAUSE))
}

async fn run(kube: &Kubernetes, context: &Context, backup: &QuorateBackup) -> Result<(&'static str, String)> {
    let name = jobs::job_name(backup);
    let Some(job) = kube.get::<Job>(&name).await? else {
        kube.create(&jobs::job(&cluster(kube, context, &backup.spec.cluster).await?, backup)).await?;
        return Ok(("Running", format!("Job {name}")));
    };
    // The success of an earlier QuorateBackup with this name says nothing about this one.
    let is_own = job.owner_references().iter().any(|owner| Some(&owner.uid) == backup.metadata.uid.as_ref());
    ensure!(is_own, "the Job {name} exists and is not of this backup: delete it, or choose another name");
    Ok((ending(&job).unwrap_or("Running"), describe(kube, &job).await?))
}

pub(crate) async fn reconcile_schedule(
    cached: Arc<QuorateScheduledBackup>,
    context: Arc<Context>,
) -> Result<Action> {
    // The cache can lack the status of the last round, which is the only record of a stalled run that it deleted.
    let api = Kubernetes::new(&context.client, &*cached, &cached.spec.cluster);
    let scheduled = api.get::<QuorateScheduledBackup>(&cached.name_any()).await?;
    let Some(scheduled) = scheduled.filter(|found| found.metadata.deletion_timestamp.is_none()) else {
        return Ok(Action::await_change());
    };
    let kube = Kubernetes::new(&context.client, &scheduled, &scheduled.spec.cluster);
    let before = scheduled.status.clone().unwrap_or_default();
    let mut runs: Vec<Job> = kube.list(&[&format!("{SCHEDULE}={}", scheduled.name_any())]).await?;
    runs.sort_by_key(Job::creation_timestamp);
    let successes = runs.iter().filter_map(job_status::success_time);
    let mut status = ScheduleStatus {
        observed_generation: scheduled.metadata.generation,
        last_successful_time: successes.chain(before.last_successful_time.clone()).max(),
        ..before.clone()
    };
    let outcome = if scheduled.spec.schedule.is_continuous() {
        follow(&kube, &context, &scheduled, &mut status).await
    } else {
        schedule(&kube, &context, &scheduled, &runs, &mut status.stalled_run).await
    };
    let (reason, message) = outcome.unwrap_or_else(|error| ("Retrying", format!("{error:#}")));
    let condition =
        Condition::new("Ready", Some(["Scheduled", FOLLOWING].contains(&reason)), reason, &message);
    status.conditions = context.announce(&scheduled, &before.conditions, vec![condition]).await;
    if status != before {
        kube.set_status(&scheduled, json!(status)).await?;
    }
    Ok(Action::requeue(PAUSE))
}

/// Keeps the Deployment of a continuous backup.
async fn follow(
    kube: &Kubernetes,
    context: &Context,
    scheduled: &QuorateScheduledBackup,
    status: &mut ScheduleStatus,
) -> Result<(&'static str, String)> {
    let cluster = cluster(kube, context, &scheduled.spec.cluster).await?;
    let name = jobs::schedule_name(scheduled);
    if kube.get::<CronJob>(&name).await?.is_some() {
        kube.apply(&jobs::cron_job(&cluster, scheduled)).await?;
    }
    kube.apply(&jobs::deployment(&cluster, scheduled)).await?;
    if scheduled.spec.schedule.suspend {
        return Ok(("Suspended", "the backup is not updated while suspend is true".to_owned()));
    }
    let found = kube.get::<Deployment>(&name).await?;
    if found.and_then(|found| found.status?.available_replicas).unwrap_or(0) == 0 {
        return Ok((
            "Behind",
            format!("the Deployment {name} is not ready: check the events and logs of its Pod"),
        ));
    }
    // In whole minutes, because each change of the status starts another round.
    let minute = Timestamp::from_second(clock::now().as_second() / 60 * 60)?;
    status.last_successful_time = Some(Time(minute));
    Ok((FOLLOWING, format!("the Deployment {name} keeps the backup up to date")))
}

/// `runs` are the Jobs, oldest first.
async fn schedule(
    kube: &Kubernetes,
    context: &Context,
    scheduled: &QuorateScheduledBackup,
    runs: &[Job],
    stalled: &mut Option<StalledRun>,
) -> Result<(&'static str, String)> {
    let cluster = cluster(kube, context, &scheduled.spec.cluster).await?;
    kube.delete(&jobs::deployment(&cluster, scheduled)).await?;
    kube.apply(&jobs::cron_job(&cluster, scheduled)).await?;
    let deadline = scheduled.spec.schedule.start_deadline_seconds.unwrap_or(START_DEADLINE_SECONDS);
    for job in runs {
        if job_status::is_active(job)
            && let Some(run) = delete_if_stalled(kube, job, deadline).await?
        {
            *stalled = Some(run);
        }
    }
    let ended = runs.iter().rfind(|job| ending(job).is_some());
    stalled
        .take_if(|run| ended.and_then(Job::creation_timestamp).is_some_and(|created| created > run.created));
    Ok(match (&*stalled, ended.filter(|job| ending(job) == Some(FAILED)), runs.last()) {
        _ if scheduled.spec.schedule.suspend => {
            ("Suspended", "no run starts while suspend is true".to_owned())
        }
        (Some(run), ..) => ("Stalled", run.message.clone()),
        (None, Some(job), _) => (FAILED, describe(kube, job).await?),
        (None, None, Some(job)) => ("Scheduled", format!("last run: {}", describe(kube, job).await?)),
        (None, None, None) => ("Scheduled", "no run is under way".to_owned()),
    })
}

/// A CronJob starts no run while an earlier one is active, even if that one can never start or end.
/// Returns the run if it was deleted without having succeeded.
async fn delete_if_stalled(kube: &Kubernetes, job: &Job, deadline: i32) -> Result<Option<StalledRun>> {
    let pods = pods(kube, job).await?;
    let idle = job_status::idle_since(job, &pods).map(|since| clock::now().as_second() - since.0.as_second());
    if idle.is_none_or(|seconds| seconds < deadline.into()) {
        return Ok(None);
    }
    kube.delete(&json!(job)).await?;
    let described = job_status::describe(job, &pods);
    let hint =
        if pods.is_empty() { ": no Pod could be created, and the Events of the Job say why" } else { "" };
    let message = format!("a run had no running Pod for {deadline} s and was deleted. {described}{hint}");
    let created = job.creation_timestamp().filter(|_| ending(job) != Some(COMPLETE));
    Ok(created.map(|created| StalledRun { created, message }))
}

async fn cluster(kube: &Kubernetes, context: &Context, name: &str) -> Result<QuorateCluster> {
    let cluster = platform::read(kube, context.assigns_users, name).await?;
    cluster.with_context(|| format!("spec.cluster: there is no QuorateCluster {name} in this namespace"))
}

async fn pods(kube: &Kubernetes, job: &Job) -> Result<Vec<Pod>> {
    kube.list(&[&format!("batch.kubernetes.io/controller-uid={}", job.uid().unwrap_or_default())]).await
}

async fn describe(kube: &Kubernetes, job: &Job) -> Result<String> {
    Ok(job_status::describe(job, &pods(kube, job).await?))
}
