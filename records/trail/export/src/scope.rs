//! What a verifier asks for. The exporter is not trusted to choose the ledger or the streams.

use quorate_core::name::LedgerName;
use quorate_core::policy::Policy;
use quorate_trail::names;

use crate::error::VerifyError;
use crate::streams::Streams;
use crate::summary::Summary;

/// What a range must cover. The default is every key, in all ledgers of a trail.
#[derive(Debug, Clone, Default)]
pub struct Scope {
    /// The ledger or trail. By default, any that the policy lists; a policy that lists only `_system` accepts every one.
    pub ledger: Option<LedgerName>,
    /// The range must be of one ledger, even if a trail continues it.
    pub single_ledger: bool,
    /// The range must have exactly these streams.
    pub streams: Streams,
}

impl Scope {
    /// A later ledger's name, and any other that cannot start a trail, always means that ledger alone.
    pub(crate) fn means_trail(&self, ledger: &str) -> bool {
        !self.single_ledger && names::check(ledger).is_ok()
    }

    /// `_system` vouches for every ledger of its cluster, so the policy alone does not keep one from passing as another.
    pub(crate) fn check_name(&self, policy: &Policy, summary: &Summary) -> Result<(), VerifyError> {
        let trail = summary.whole_trail();
        let ledger = ledger_of(&summary.checkpoint.checkpoint().origin);
        let (kind, name) = trail.map_or(("ledger", ledger), |trail| ("trail", &trail.name));
        let other = |wanted| Err(VerifyError::OtherLedger { found: format!("{kind} {name}"), wanted });
        let wanted = self.ledger.as_ref().map_or_else(|| subjects(policy), |ledger| vec![ledger.as_str()]);
        if !wanted.is_empty() && !wanted.contains(&name) {
            return other(wanted.join(" or "));
        }
        if self.single_ledger && trail.is_some() {
            return other("one ledger".to_owned());
        }
        Ok(())
    }
}

/// The ledgers of a policy, without those that it lists only to verify a trail.
fn subjects(policy: &Policy) -> Vec<&str> {
    let listed: Vec<&str> = policy.logs().iter().map(|log| ledger_of(log.key().name())).collect();
    let is_control = |ledger| names::of_control(ledger).is_some_and(|trail| listed.contains(&trail));
    listed.iter().copied().filter(|ledger| *ledger != LedgerName::SYSTEM && !is_control(ledger)).collect()
}

pub(crate) fn ledger_of(origin: &str) -> &str {
    origin.rsplit_once('/').map_or(origin, |(_, ledger)| ledger)
}
