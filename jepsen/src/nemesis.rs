//! Carries out a schedule: makes the faults of each step, puts them right, and notices nodes that fail without a cause
//! and writes that do not resume.

use std::{fs, time::Duration};

use quorate_tests::{clock::now, http};

use crate::{
    fault::Begun,
    history::{Fired, Recorder},
    judge::{accused, all::HEALED_IN},
    liveness::{checks::RESUME_WITHIN, processes::Processes, scenarios, writes},
    nodes::Nodes,
    schedule::{Kind, Step},
    states::State,
};

/// How long a liar waits for a call that its lie touches. One that is cut off has nothing to lie about.
const LIAR_WAITS_US: u64 = 20_000_000;

/// Takes one step after the other and notes it in `timeline`; then waits until all nodes are ready.
///
/// # Errors
/// The first thing that a node did wrong. No step follows it, so that the files show the cause.
pub async fn run(
    bed: &mut Processes<'_>,
    steps: &[Step],
    recorder: &Recorder,
    timeline: &mut Vec<Fired>,
) -> Result<(), String> {
    for step in steps {
        if step.is_scenario() || step.kinds.iter().any(|kind| kind.loses_a_node()) {
            wait_ready(bed.nodes).await?;
        }
        let (begun, kinds) = (recorder.time(), step.kinds.iter().map(ToString::to_string).collect());
        let (what, healed) = match step.is_scenario() {
            true => match scenarios::run(bed, step, recorder) {
                Ok(what) => (vec![what], Ok(())),
                Err(finding) => (vec![step.kinds[0].to_string()], Err(finding)),
            },
            false => inject(bed, step, recorder).await,
        };
        println!("{:>6} s  {}", begun / 1_000_000, what.join(", "));
        timeline.push(Fired { kinds, what, begun, healed: recorder.time() });
        healed?;
        let resumed = writes_resume(bed);
        tokio::time::sleep(step.rest.saturating_sub(resumed.clone().unwrap_or_default())).await;
        // A node that has stopped explains more than the writes that fail because of it.
        check_nodes(bed.nodes).and(resumed)?;
    }
    wait_ready(bed.nodes).await
}

/// Injects the faults of a step and heals them. Returns their descriptions, and the first finding.
async fn inject(
    bed: &mut Processes<'_>,
    step: &Step,
    recorder: &Recorder,
) -> (Vec<String>, Result<(), String>) {
    let (begun, has_liar) = (recorder.time(), step.kinds.contains(&Kind::Lie));
    if has_liar {
        recorder.note_liar(true);
    }
    let faults = begin(bed.nodes, step);
    let lasting = tokio::time::sleep(step.lasts);
    let resumed = if step.leaves_majority() { writes_resume(bed).map(drop) } else { Ok(()) };
    lasting.await;
    while has_liar && !recorder.has_caught_since(begun) && recorder.time() - begun < LIAR_WAITS_US {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let what = faults.iter().map(|fault| fault.describe(bed.nodes)).collect();
    let excused: Vec<u64> = faults.iter().filter_map(Begun::may_stop).collect();
    let mut healed = check_processes(bed.nodes, &excused).and(resumed);
    for fault in faults.into_iter().rev() {
        healed = healed.and_then(|()| fault.heal(bed.nodes));
    }
    if has_liar {
        recorder.note_liar(false);
    }
    (what, healed)
}

/// The majority may include a node that an earlier fault left behind, and that has to verify a snapshot first.
fn writes_resume(bed: &mut Processes<'_>) -> Result<Duration, String> {
    let bound = RESUME_WITHIN + bed.nodes.operator.time_for_history();
    writes::small(bed, bound)
}

fn begin(nodes: &mut Nodes, step: &Step) -> Vec<Begun> {
    let mut order = step.order.clone();
    let leads = |id: &u64| State::of(nodes.cluster.nodes[id].http) == State::Leads;
    if step.leader_first
        && let Some(place) = order.iter().position(leads)
    {
        order.swap(0, place);
    }
    step.kinds.iter().map(|kind| kind.fault(&order, step.strength, step.seed).begin(nodes)).collect()
}

/// No node has ended that nobody stopped. Those that are `excused` may, with a message instead of a panic.
fn check_processes(nodes: &mut Nodes, excused: &[u64]) -> Result<(), String> {
    for id in nodes.ids() {
        let has_ended = nodes.cluster.running(id).is_some() && !nodes.cluster.runs(id);
        let panicked =
            || fs::read_to_string(nodes.cluster.log_file(id)).is_ok_and(|log| log.contains("panicked at"));
        if has_ended && (!excused.contains(&id) || panicked()) {
            return Err(format!("the node on machine {id} ended by itself:\n{}", nodes.cluster.log(id)));
        }
    }
    Ok(())
}

/// While nothing is wrong, every node runs, none has given up, and none accuses an honest one.
fn check_nodes(nodes: &mut Nodes) -> Result<(), String> {
    check_processes(nodes, &[])?;
    for id in nodes.ids() {
        if let Some(evidence) = accused::problem(&nodes.folder(id).join("data"), &nodes.unreliable) {
            return Err(format!("the node on machine {id} has evidence against an honest one: {evidence}"));
        }
    }
    match nodes.ids().into_iter().find(|id| State::of(nodes.cluster.nodes[id].http) == State::Stopped) {
        Some(id) => {
            Err(format!("the node on machine {id} has stopped: {}", unready(nodes, id).unwrap_or_default()))
        }
        None => Ok(()),
    }
}

async fn wait_ready(nodes: &mut Nodes) -> Result<(), String> {
    let (begun, patience) = (now(), HEALED_IN + nodes.operator.time_for_history());
    for id in nodes.ids() {
        while let Some(why) = unready(nodes, id) {
            check_nodes(nodes)?;
            if begun.elapsed() > patience {
                return Err(format!(
                    "the node on machine {id} is not ready {patience:.0?} after a fault: {why}"
                ));
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }
    Ok(())
}

fn unready(nodes: &Nodes, id: u64) -> Option<String> {
    match http::get(nodes.cluster.nodes[&id].http, "/readyz") {
        Ok(answer) => (answer.status != 200).then(|| String::from_utf8_lossy(&answer.body).trim().to_owned()),
        Err(error) => Some(error.to_string()),
    }
}
