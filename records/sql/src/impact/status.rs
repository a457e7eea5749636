//! Takes the statuses of a report from the evaluation.

use quorate_verdict::gate::adverse_facts;
use quorate_verdict::rule::Profile;
use quorate_verdict::{Decision, GatePolicy, Review, Support, Verdict, evaluate};

/// Decides as `quorate authenticate` does without options.
pub(super) struct DefaultGate {
    policy: GatePolicy,
    pub(super) is_restore_pending: bool,
}

impl DefaultGate {
    pub(super) fn new(is_restore_pending: bool) -> Self {
        Self { policy: GatePolicy::default(), is_restore_pending }
    }

    pub(super) fn decide(&self, profile: &Profile) -> Decision {
        let mut decision = evaluate(&self.policy, profile, &Support::default());
        if self.is_restore_pending {
            decision.await_acceptance();
        }
        decision
    }

    /// The status for which an artifact or a component is refused whatever it contains.
    pub(super) fn withdrawal(&self, review: &Review) -> Option<Verdict> {
        adverse_facts(&self.policy, review, None).first().map(|refusal| refusal.status)
    }
}
