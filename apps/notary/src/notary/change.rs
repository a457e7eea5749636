//! Decides what one transaction writes for a list of artifacts, and what the user must be told about it.

use std::collections::BTreeMap;

use quorate_client::Hash;

use super::lookup::Key;
use crate::artifact::{Artifact, Kind};
use crate::error::Error;
use crate::observer::Notice;
use crate::record::{Record, Status};
use crate::rule::{Judgement, Plan, Slot, View};
use crate::verdict::Outcome;

/// A transaction takes no further artifact once it has this many bytes of values...
const MAX_BYTES: usize = 1 << 20;
/// ...or this many writes.
const MAX_WRITES: usize = 1_000;

/// Computes a value for the key of an artifact, given the current record if there is one.
pub(super) type Encode<'a> = &'a (dyn Fn(&Artifact, Option<Record>) -> Vec<u8> + Sync);

/// What to do with each artifact.
pub(super) enum Change<'a> {
    /// Writes a record with this status. With `retrust`, the user has decided to lift an untrust.
    Record { status: Status, encode: Encode<'a>, retrust: bool },
    /// Only adds the existing record to the alias entries that lack it.
    Index,
}

/// One transaction, before it is committed.
#[derive(Debug, Default)]
pub(super) struct Draft {
    /// How many of the artifacts it covers, from the first.
    pub(super) artifacts: usize,
    pub(super) writes: BTreeMap<Slot, Vec<u8>>,
    /// The components that get no record.
    pub(super) kept: Vec<Hash>,
    pub(super) notices: Vec<Notice>,
}

impl Change<'_> {
    pub(super) const fn status(&self) -> Status {
        match self {
            Self::Record { status, .. } => *status,
            Self::Index => Status::Untrusted,
        }
    }

    /// `unsupported` lifts an untrust too, because a check can be told to allow it.
    pub(super) fn can_lift_untrust(&self) -> bool {
        self.status() != Status::Untrusted
    }

    pub(super) const fn retrusts(&self) -> bool {
        matches!(self, Self::Record { retrust: true, .. })
    }

    /// Fails if the change would lift an untrust, or record as trusted what is untrusted under another identity.
    pub(super) fn refuse_untrusted(
        &self,
        artifacts: &[Artifact],
        judgements: &[Judgement],
    ) -> Result<(), Error> {
        let mut refused =
            artifacts.iter().zip(judgements).filter(|(artifact, judgement)| match self.status() {
                Status::Trusted => {
                    artifact.kind != Kind::Component && judgement.verdict().outcome() == Outcome::Untrusted
                }
                Status::Unsupported => judgement.own.outcome() == Outcome::Untrusted,
                Status::Untrusted => false,
            });
        match refused.next() {
            Some((first, _)) => {
                Err(Error::RetrustRequired { name: first.name.clone(), others: refused.count() })
            }
            None => Ok(()),
        }
    }

    /// Plans the writes for as many artifacts as fit into a transaction. `keys` has the keys of the view that were ever written.
    pub(super) fn draft(&self, view: View, keys: &BTreeMap<Slot, Key>, artifacts: &[Artifact]) -> Draft {
        let (mut plan, mut draft, mut recorded) = (Plan::new(view), Draft::default(), Vec::new());
        for artifact in artifacts {
            if plan.writes().len() >= MAX_WRITES || plan.bytes() >= MAX_BYTES {
                break;
            }
            draft.artifacts += 1;
            let Self::Record { status, encode, retrust } = *self else {
                plan.index(artifact);
                continue;
            };
            let (before, key) = (plan.predict(artifact), keys.get(&Slot::Record(artifact.sha256)));
            if status == Status::Trusted && draft.keeps(artifact, &before, key.is_some()) {
                plan.link(artifact);
                continue;
            }
            if self.can_lift_untrust() && !retrust && before.own.outcome() == Outcome::Untrusted {
                draft.notices.push(Notice::UntrustLifted {
                    name: artifact.name.clone(),
                    was: before.own,
                    now: status,
                });
            }
            let current =
                key.and_then(|key| Record::read(artifact.key().as_bytes(), &key.value.as_ref()?.value));
            plan.put(artifact, encode(artifact, current), retrust);
            recorded.push((artifact, before.withdrawal));
        }
        // Only now, because a later artifact of the list may have lifted the withdrawal.
        for (artifact, before) in recorded.into_iter().filter(|_| self.status() == Status::Trusted) {
            let name = || artifact.name.clone();
            draft.notices.extend(match (before, plan.predict(artifact).withdrawal) {
                (_, Some(withdrawal)) => Some(Notice::StillWithdrawn { name: name(), withdrawal }),
                (Some(withdrawal), None) if !plan.writes().contains_key(&withdrawal.slot) => {
                    Some(Notice::AliasDropped { name: name(), withdrawal })
                }
                (_, None) => None,
            });
        }
        Draft { writes: plan.into_writes(), ..draft }
    }
}

impl Draft {
    /// A build that notarizes its whole SBOM must not undo an untrust, nor replace what the maker of a component recorded.
    fn keeps(&mut self, artifact: &Artifact, judgement: &Judgement, was_written: bool) -> bool {
        let outcome = judgement.verdict().outcome();
        if artifact.kind != Kind::Component || !(was_written || outcome == Outcome::Untrusted) {
            return false;
        }
        self.kept.push(artifact.sha256);
        if outcome != Outcome::Passed {
            self.notices.push(match judgement.decisive_withdrawal().cloned() {
                Some(withdrawal) => Notice::StillWithdrawn { name: artifact.name.clone(), withdrawal },
                None => Notice::ComponentNotTrusted { component: artifact.clone(), verdict: judgement.own },
            });
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::hash::sha256;

    use super::*;

    #[test]
    fn a_transaction_is_bounded_by_writes_and_by_bytes() {
        let covered = |count: u32, bytes: usize| {
            let artifacts: Vec<_> =
                (0..count).map(|n| Artifact::from_hash(sha256(&[&n.to_be_bytes()]))).collect();
            let change =
                Change::Record { status: Status::Untrusted, encode: &|_, _| vec![0; bytes], retrust: false };
            change.draft(View::default(), &BTreeMap::new(), &artifacts).artifacts
        };
        assert_eq!([covered(1_001, 10), covered(3, 10)], [MAX_WRITES, 3]);
        assert_eq!([covered(3, MAX_BYTES + 1), covered(3, MAX_BYTES / 2)], [1, 2]);
    }
}
