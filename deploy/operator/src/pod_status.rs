//! What the kubelet and the scheduler say about a Pod.

use k8s_openapi::api::core::v1::{ContainerStatus, Pod, PodCondition};

use crate::plan::state::Phase;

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

/// The termination message of a container that has succeeded.
pub(crate) fn result<'a>(pod: &'a Pod, name: &str) -> Option<&'a str> {
    let ended = container(pod, name)?.state.as_ref()?.terminated.as_ref()?;
    ended.message.as_deref().filter(|_| ended.exit_code == 0)
}

/// Why it is not scheduled, does not start, or failed.
pub(crate) fn problem(pod: &Pod) -> Option<String> {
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
