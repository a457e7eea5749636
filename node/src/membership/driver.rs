//! Takes the steps that follow from the records, while this node leads.
//!
//! *If we crash* between two steps, or within one: every step can be repeated, and the next leader finds in
//! the state and in Raft what is left to do. The only thing remembered here is how long a removed node has
//! been waited for, so that it can learn of its removal before it stops receiving the log.

use std::{collections::BTreeMap, time::Duration};

use quorate_core::position::NodeId;

use super::{
    plan::{Step, member},
    refusal::Refusal,
    service::MembershipService,
};
use crate::consensus::MembershipError;

/// Interval between steps.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// A step that takes longer is abandoned for now; Raft may still finish it.
const STEP: Duration = Duration::from_secs(10);

/// How long a removed node still receives the log, so that it learns of its removal.
const NOTICE: Duration = Duration::from_secs(3);

/// Pause after a step that failed, or after a leadership transfer.
const REST: Duration = Duration::from_secs(1);

/// Takes steps until the node has a fault.
pub(crate) async fn drive(membership: MembershipService) {
    let health = membership.node().health.clone();
    let mut notices: BTreeMap<NodeId, RemovalNotice> = BTreeMap::new();
    let mut said = String::new();
    while health.is_good() {
        tokio::time::sleep(LOOK_EVERY).await;
        if !membership.leads() {
            notices.clear();
            continue;
        }
        let step = match membership.next_step().await {
            Ok(step) => step,
            Err(fault) => return health.fail(fault.to_string()),
        };
        let step = match step {
            Step::Forget(node) if !RemovalNotice::is_over(&mut notices, node, &membership) => {
                Step::Wait(format!("node {node} is told that it is removed"))
            }
            step => step,
        };
        membership.says(step.words());
        match tokio::time::timeout(STEP, take(&membership, step)).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => {
                let problem = error.to_string();
                // Some steps wait for a node that is down, perhaps for days.
                if problem != said {
                    tracing::info!(problem, "members: the step failed and will be repeated");
                    said = problem;
                }
                tokio::time::sleep(REST).await;
            }
            Err(_) => tracing::info!("members: the step is taking long"),
        }
    }
}

/// A removed node that still receives the log.
struct RemovalNotice {
    /// The entry that tells it: the end of the log when its removal was seen.
    entry: u64,
    rounds: u32,
}

impl RemovalNotice {
    /// Whether a removed node knows of its removal, or has been waited for long enough.
    fn is_over(notices: &mut BTreeMap<NodeId, Self>, node: NodeId, membership: &MembershipService) -> bool {
        let last = membership.status().last_log_index.unwrap_or(0);
        let notice = notices.entry(node).or_insert(Self { entry: last, rounds: 0 });
        notice.rounds += 1;
        let matched = membership.consensus().replication().get(&node.get()).and_then(|it| it.matched);
        // A little longer, so that it also learns that the entry is committed.
        let knows =
            matched.is_some_and(|matched| matched >= notice.entry) && LOOK_EVERY * notice.rounds >= REST;
        knows || LOOK_EVERY * notice.rounds >= NOTICE
    }
}

async fn take(membership: &MembershipService, step: Step) -> Result<(), StepError> {
    let consensus = membership.consensus();
    let failed = StepError::Consensus;
    match step {
        Step::Nothing | Step::Wait(_) => Ok(()),
        Step::FinishChange => consensus.finish_change().await.map_err(failed),
        Step::AddLearner(node) => match membership.registry().node(node) {
            Some(record) => consensus.add_learner(node.get(), member(record)).await.map_err(failed),
            None => Ok(()),
        },
        Step::Readdress(node) => match membership.registry().node(node) {
            Some(record) => consensus.readdress(node.get(), member(record)).await.map_err(failed),
            None => Ok(()),
        },
        Step::HandOver(heir) => {
            consensus.transfer_leadership(heir.get()).await.map_err(failed)?;
            tokio::time::sleep(REST).await;
            Ok(())
        }
        Step::SetVoters(voters) => consensus.change_voters(voters).await.map_err(failed),
        Step::Retire(nodes) => membership.retire(&nodes).await.map_err(StepError::Registry),
        Step::Forget(node) => consensus.forget(node.get()).await.map_err(failed),
        Step::RecordMoves => membership.record_moves().await.map_err(StepError::Registry),
    }
}

/// Why a step of a membership change failed.
#[derive(Debug, thiserror::Error)]
enum StepError {
    #[error(transparent)]
    Consensus(MembershipError),
    #[error(transparent)]
    Registry(Refusal),
}
