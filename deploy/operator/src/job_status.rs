//! What Kubernetes says about a Job and its Pods.

use k8s_openapi::api::batch::v1::{Job, JobCondition};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt as _;

use crate::plan::state::Phase;
use crate::pod_status;

/// How a Job ends, and the reasons of the conditions that say so.
pub(crate) const COMPLETE: &str = "Complete";
pub(crate) const FAILED: &str = "Failed";

fn condition<'a>(job: &'a Job, kinds: [&str; 2]) -> Option<&'a JobCondition> {
    let mut conditions = job.status.as_ref()?.conditions.iter().flatten();
    conditions.find(|one| kinds.contains(&one.type_.as_str()) && one.status == "True")
}

/// Kubernetes withholds Complete and Failed while a Pod is stuck in Terminating, so the conditions that precede them count too.
pub(crate) fn ending(job: &Job) -> Option<&'static str> {
    let ends = [(COMPLETE, "SuccessCriteriaMet"), (FAILED, "FailureTarget")];
    ends.into_iter().find(|(end, early)| condition(job, [end, early]).is_some()).map(|(end, _)| end)
}

pub(crate) fn success_time(job: &Job) -> Option<Time> {
    condition(job, [COMPLETE, "SuccessCriteriaMet"])?.last_transition_time.clone()
}

/// Whether its CronJob still waits for it.
pub(crate) fn is_active(job: &Job) -> bool {
    condition(job, [COMPLETE, FAILED]).is_none() && job.metadata.deletion_timestamp.is_none()
}

/// Since when it has had no running Pod. `None` while it has one.
pub(crate) fn idle_since(job: &Job, pods: &[Pod]) -> Option<Time> {
    if pods.iter().any(|pod| pod_status::phase(pod) == Phase::Ready) {
        return None;
    }
    let changes = pods.iter().filter_map(pod_status::unready_since);
    changes.chain(pods.iter().filter_map(Pod::creation_timestamp)).chain(job.creation_timestamp()).max()
}

/// The name of a Job, and what is wrong with its newest Pod.
pub(crate) fn describe(job: &Job, pods: &[Pod]) -> String {
    let name = job.name_any();
    let problem = pods.iter().max_by_key(|pod| pod.creation_timestamp()).and_then(pod_status::problem);
    problem.map_or(format!("Job {name}"), |problem| format!("Job {name}: {problem}"))
}
