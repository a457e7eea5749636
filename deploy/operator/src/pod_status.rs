//! What the kubelet and the scheduler say about a Pod.

use k8s_openapi::api::core::v1::{ContainerStatus, Pod, PodCondition};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::clock;
use crate::plan::state::Phase;

/// How long after the end of its grace period a kubelet may still be cleaning a Pod up.
const CLEAN_UP_SECONDS: i64 = 10;

fn condition<'a>(pod: &'a Pod, kind: &str) -> Option<&'a PodCondition> {
    pod.status.as_ref()?.conditions.iter().flatten().find(|condition| condition.type_ == kind)
}

/// The operator's own container. Webhooks may add others.
fn container<'a>(pod: &'a Pod, name: &str) -> Option<&'a ContainerStatus> {
    pod.status.as_ref()?.container_statuses.iter().flatten().find(|container| container.name == name)
}

pub(crate) fn phase(pod: &Pod) -> Phase {
    let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
    if pod.metadata.deletion_timestamp.is_some() {
        Phase::Terminating
    } else if matches!(phase, Some("Failed" | "Succeeded")) {
        Phase::Ended
    } else if condition(pod, "Ready").is_some_and(|ready| ready.status == "True") {
        Phase::Ready
    } else if container(pod, "quorate").and_then(|node| node.state.as_ref()?.running.as_ref()).is_some() {
        Phase::Unready
    } else {
        Phase::Waiting
    }
}

pub(crate) fn unready_since(pod: &Pod) -> Option<Time> {
    condition(pod, "Ready").filter(|ready| ready.status != "True")?.last_transition_time.clone()
}

/// Whether its kubelet should have confirmed the deletion by now. Its process may be running or not.
pub(crate) fn is_stuck(pod: &Pod) -> bool {
    let deadline = pod.metadata.deletion_timestamp.as_ref();
    deadline.is_some_and(|deadline| deadline.0.as_second() + CLEAN_UP_SECONDS < clock::now().as_second())
}

/// Whether the node of a member's Pod has ever been started.
pub(crate) fn has_started(pod: &Pod) -> bool {
    container(pod, "quorate").is_some_and(|node| {
        let mut states = node.state.iter().chain(&node.last_state);
        states.any(|state| state.running.is_some() || state.terminated.is_some())
    })
}

/// The termination message of a container that has succeeded.
pub(crate) fn result<'a>(pod: &'a Pod, name: &str) -> Option<&'a str> {
    let ended = container(pod, name)?.state.as_ref()?.terminated.as_ref()?;
    ended.message.as_deref().filter(|_| ended.exit_code == 0)
}

/// Why it is not scheduled, does not start, failed, or does not go away.
pub(crate) fn problem(pod: &Pod) -> Option<String> {
    if is_stuck(pod) {
        let (name, machine) = (pod.metadata.name.as_ref()?, pod.spec.as_ref()?.node_name.as_ref()?);
        return Some(format!(
            "the Pod {name} is stuck in Terminating: bring {machine} back, or make sure that it is powered off and run \
             `kubectl taint node {machine} node.kubernetes.io/out-of-service:NoExecute`"
        ));
    }
    let status = pod.status.as_ref()?;
    let mut containers = status.init_container_statuses.iter().chain(&status.container_statuses).flatten();
    let failed = containers.find_map(|container| {
        let state = container.state.as_ref().filter(|_| !container.ready)?;
        let ended = state
            .terminated
            .as_ref()
            .or(container.last_state.as_ref().and_then(|last| last.terminated.as_ref()));
        let Some(ended) = ended.filter(|ended| ended.exit_code != 0) else {
            return state.waiting.as_ref()?.message.clone();
        };
        let [reason, said] =
            [&ended.reason, &ended.message].map(|text| text.as_deref().unwrap_or_default().trim());
        Some(format!("container {} ended with code {} ({reason}): {said}", container.name, ended.exit_code))
    });
    failed.or_else(|| condition(pod, "PodScheduled")?.message.clone())
}
