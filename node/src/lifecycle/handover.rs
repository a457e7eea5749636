//! Keeps leadership with a node that is well, and transfers it before this node stops.
//!
//! Every second a node compares its condition with that of the other voters. One whose clock is wrong, or that is much
//! slower than the others, does not stand for election, and transfers leadership if it has it. So does a leader whose
//! disk is nearly full, because it refuses writes. The heir is a node that is well itself. If there is none this node
//! keeps leading: an election would not help.

use std::time::Duration;

use quorate_core::position::NodeId;

use crate::{
    consensus::{Consensus, Role, VoterState},
    context::NodeContext,
    health::{Ailment, MemoryStalls, Vitals, clock_error, is_slow},
    membership::MembershipService,
};

/// Interval between checks.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Pause after a transfer: an election takes time, and two nodes close to the limit must not pass leadership
/// back and forth.
const REST: Duration = Duration::from_secs(10);

/// A slow node keeps leading for so long after a transfer to or from it. How slow a node is depends on what others do on
/// its machine, and on whether it leads: leadership must not wander with that.
const CALM: Duration = Duration::from_secs(60);

/// How long a node that is asked to stop tries to hand its leadership over. It serves meanwhile.
const BEFORE_STOP: Duration = Duration::from_secs(2);

/// Compares this node with the others as long as it runs.
pub(super) fn start(node: &NodeContext, consensus: &Consensus, vitals: &Vitals) {
    consensus.watch_condition(vitals.clone());
    let watch =
        Watch { node: node.clone(), consensus: consensus.clone(), vitals: vitals.clone(), is_slow: false };
    tokio::spawn(watch.run());
}

struct Watch {
    node: NodeContext,
    consensus: Consensus,
    vitals: Vitals,
    is_slow: bool,
}

impl Watch {
    async fn run(mut self) {
        let mut stalls = MemoryStalls::of_process();
        while self.node.health.is_good() {
            tokio::time::sleep(LOOK_EVERY).await;
            self.vitals.note_delay(self.consensus.take_longest_delay().max(stalls.take()));
            let asked = self.node.clock.now().get();
            let others = self.consensus.ask_voters().await;
            // The others answered about half-way.
            let now = asked.midpoint(self.node.clock.now().get());
            let ailment = self.diagnose(now, &others);
            self.node.health.set_ailment(ailment);
            self.consensus.set_unwell(ailment.is_some());
            if self.consensus.status().borrow().role != Role::Leader {
                continue;
            }
            let Some((heir, why)) = self.heir(ailment, &others) else { continue };
            tracing::warn!(to = heir, "transferring leadership: {why}");
            if self.consensus.transfer_leadership(heir).await.is_err() {
                return;
            }
            tokio::time::sleep(REST).await;
        }
    }

    /// What keeps this node from leading, and the correction of its clock. `now`: what it said when the others answered.
    fn diagnose(&mut self, now: u64, others: &[(u64, VoterState)]) -> Option<Ailment> {
        let voters = {
            let status = self.consensus.status();
            let membership = &status.borrow().membership;
            membership.members.keys().filter(|id| membership.is_voter(**id)).count()
        };
        let clocks = others.iter().filter_map(|(_, state)| state.clock_us);
        let ahead_us = clock_error(voters, &clocks.map(|theirs| ahead(theirs, now)).collect::<Vec<_>>());
        self.node.clock.set_error(ahead_us);
        let (own, delays) = (self.vitals.delay(), others.iter().filter_map(|(_, state)| state.delay));
        self.is_slow = is_slow(self.is_slow, own, &delays.collect::<Vec<_>>());
        match ahead_us {
            0 => self.is_slow.then_some(Ailment::Slow { delay: own.worst }),
            ahead_us => Some(Ailment::Clock { ahead_us }),
        }
    }

    /// Who should lead in place of this node, and why; `None` if this node should, or nobody is better.
    fn heir(&self, ailment: Option<Ailment>, others: &[(u64, VoterState)]) -> Option<(u64, String)> {
        let why = match ailment {
            _ if self.vitals.disk().is_low() => "the disk is nearly full".to_owned(),
            Some(Ailment::Slow { .. }) if self.consensus.since_transfer() < CALM => return None,
            ailment => ailment?.to_string(),
        };
        let others = others.iter().filter(|(_, state)| state.has_room);
        let heir = others.max_by_key(|(_, state)| state.last)?;
        Some((heir.0, why))
    }
}

/// How far a clock is ahead of another, microseconds.
fn ahead(clock: u64, of: u64) -> i64 {
    let difference = i128::from(clock) - i128::from(of);
    i64::try_from(difference).unwrap_or(if difference > 0 { i64::MAX } else { -i64::MAX })
}

/// Has another node lead before this one stops: writes then wait for a few messages, not for an election. If nobody can
/// take over, as when all nodes are stopping, the others elect a leader once this one is gone.
pub(super) async fn before_stop(membership: &MembershipService) {
    let consensus = membership.consensus();
    consensus.stand_for_election(false);
    if consensus.status().borrow().role != Role::Leader {
        return;
    }
    let handing = async {
        let Some(heir) = consensus.voter_with_room().await else {
            return Err("no other voter can take over".to_owned());
        };
        membership.hand_over(Some(NodeId::new(heir))).await.map_err(|refusal| refusal.to_string())
    };
    let handed = tokio::time::timeout(BEFORE_STOP, handing).await;
    match handed.unwrap_or_else(|_| Err(format!("nobody took over within {BEFORE_STOP:?}"))) {
        Ok(heir) => tracing::info!(to = %heir, "leadership is handed over"),
        Err(why) => tracing::warn!(why, "this node stops while it leads"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clocks_are_compared_whatever_they_say() {
        assert_eq!((ahead(7, 5), ahead(5, 7)), (2, -2));
        assert_eq!((ahead(u64::MAX, 0), ahead(0, u64::MAX)), (i64::MAX, -i64::MAX));
    }
}
