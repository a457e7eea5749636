//! Tells the signer what the clocks of the other voters show.

use std::time::Duration;

use crate::{
    consensus::{Consensus, Probe},
    signer::Signer,
};

/// The watchdog's regular probes take over after these attempts.
const ATTEMPTS: usize = 10;
const PAUSE: Duration = Duration::from_millis(100);

/// Returns whether the probes confirm a time.
pub(super) fn confirm(consensus: &Consensus, signer: &Signer, probes: &[Probe]) -> bool {
    // A node that does not know the members yet would take itself for the only voter.
    let knows_members = !consensus.status().borrow().membership.members.is_empty();
    let clocks = probes.iter().map(|probe| probe.state.clock_us);
    knows_members && signer.time().confirm(consensus.other_voters().len(), clocks)
}

/// Until its clock is confirmed, a restarted node cannot renew the cosignatures of an idle cluster.
pub(super) async fn confirm_at_start(consensus: Consensus, signer: Signer) {
    for _ in 0..ATTEMPTS {
        if confirm(&consensus, &signer, &consensus.ask_voters().await) {
            return;
        }
        tokio::time::sleep(PAUSE).await;
    }
}
