//! Decides what one transaction writes for a list of artifacts, and what the user must be told about it.

use std::collections::{BTreeMap, BTreeSet};

use quorate_client::Hash;
use quorate_verdict::rule::{Judgement, Plan, Slot, StatedFact};
use quorate_verdict::{Artifact, Kind, Outcome, Record, Status, Verdict};

use crate::error::Error;
use crate::observer::Notice;

/// A transaction takes no further artifact once it has this many bytes of values...
const MAX_BYTES: usize = 1 << 20;
/// ...or this many writes, not counting seals.
const MAX_WRITES: usize = 1_000;
/// A withdrawal does not copy a longer record. Otherwise, a builder could block it with a record that leaves no room for the status.
const MAX_COPIED_BYTES: usize = 512 << 10;

/// Computes a value for the key of an artifact, given the current record if there is one.
pub(super) type Encode<'a> = &'a (dyn Fn(&Artifact, Option<Record>) -> Vec<u8> + Sync);

/// What to do with each artifact.
pub(super) enum Change<'a> {
    /// Writes a record with this status. With `retrust`, the user has decided to lift an untrust.
    Record { status: Status, encode: Encode<'a>, retrust: bool },
    /// Only adds an existing withdrawal to the alias entries that lack it. A builder may do that, but may not also seal it.
    Index { seals: bool },
}

/// One transaction, before it is committed.
#[derive(Debug, Default)]
pub(super) struct Draft {
    /// How many of the artifacts it covers, from the first.
    pub(super) artifacts: usize,
    pub(super) writes: BTreeMap<Slot, Vec<u8>>,
    /// The writes that lift something, with the name of the artifact. They cannot be amendments.
    pub(super) lifts: BTreeMap<Slot, String>,
    /// The records that replace a value which is not a record. They lift nothing, but cannot be amendments either.
    pub(super) replacements: BTreeSet<Slot>,
    /// Whether each of these records must be sealed afterwards.
    pub(super) seals: BTreeMap<Hash, bool>,
    pub(super) retracted: Vec<StatedFact>,
    /// The components that get no record.
    pub(super) kept: Vec<Hash>,
    pub(super) notices: Vec<Notice>,
    /// Whether it was made without reading the keys: see [`Plan::blind`].
    pub(super) is_blind: bool,
}

impl Change<'_> {
    pub(super) const fn status(&self) -> Status {
        match self {
            Self::Record { status, .. } => *status,
            Self::Index { .. } => Status::Untrusted,
        }
    }

    /// `unsupported` weakens an untrust too, because a check can be told to allow it.
    pub(super) fn can_lift(&self) -> bool {
        self.status() != Status::Untrusted
    }

    pub(super) const fn is_untrust(&self) -> bool {
        matches!(self, Self::Record { status: Status::Untrusted, .. })
    }

    pub(super) const fn retrusts(&self) -> bool {
        matches!(self, Self::Record { retrust: true, .. })
    }

    /// Whether this is what builds do all the time: it records trust, and the user has not asked for a lift.
    pub(super) fn is_routine(&self) -> bool {
        self.status() == Status::Trusted && !self.retrusts()
    }

    /// Fails if the change would weaken a withdrawal, or record as trusted what is untrusted under another identity, although the
    /// user has not asked for a lift.
    pub(super) fn refuse_lifts(&self, artifacts: &[Artifact], judgements: &[Judgement]) -> Result<(), Error> {
        let is_refused = |(artifact, judgement): &(&Artifact, &Judgement)| {
            let is_weakened =
                judgement.standing.is_some_and(|it| it.outcome() > Verdict::from(self.status()).outcome());
            // A record has no bearing on a version range, and `impact` can list only what is recorded.
            let is_untrusted = judgement
                .withdrawal
                .as_ref()
                .is_some_and(|it| !it.is_by_range() && it.verdict.outcome() == Outcome::Untrusted);
            match self.status() {
                _ if self.retrusts() => false,
                Status::Trusted => artifact.kind != Kind::Component && (is_weakened || is_untrusted),
                Status::Unsupported | Status::Untrusted => is_weakened,
            }
        };
        let mut refused = artifacts.iter().zip(judgements).filter(is_refused);
        match refused.next() {
            Some((first, _)) => {
                Err(Error::RetrustRequired { name: first.name.clone(), others: refused.count() })
            }
            None => Ok(()),
        }
    }

    /// Plans the writes for as many artifacts as fit into a transaction.
    pub(super) fn draft(&self, mut plan: Plan, artifacts: &[Artifact]) -> Draft {
        let mut draft = Draft::default();
        let mut recorded = Vec::new();
        for artifact in artifacts {
            if plan.writes().len() >= MAX_WRITES || plan.bytes() >= MAX_BYTES {
                break;
            }
            draft.artifacts += 1;
            let Self::Record { status, encode, retrust } = *self else {
                plan.index(artifact);
                let seals =
                    matches!(self, Self::Index { seals: true }) && plan.status(artifact).is_withdrawn();
                draft.seals.extend(seals.then_some((artifact.sha256, true)));
                continue;
            };
            let before = plan.predict(artifact);
            if status == Status::Trusted && draft.keeps(artifact, &before, plan.was_recorded(artifact)) {
                plan.link(artifact);
                continue;
            }
            draft.note_lift(artifact, before.standing, status, retrust);
            if status == Status::Trusted && plan.is_free_form(artifact) {
                draft.replacements.insert(Slot::Record(artifact.sha256));
            }
            let resets: BTreeSet<Slot> = plan.resets().clone();
            let is_copied =
                |it: &&Record| status == Status::Trusted || it.to_bytes().len() <= MAX_COPIED_BYTES;
            plan.put(artifact, encode(artifact, plan.record(artifact).filter(is_copied).cloned()), retrust);
            draft.lifts.extend(plan.resets().difference(&resets).map(|slot| (*slot, artifact.name.clone())));
            recorded.push((artifact, before.withdrawal));
        }
        // Only now, because a later artifact of the list may have lifted the withdrawal.
        for (artifact, before) in recorded.into_iter().filter(|_| self.status() == Status::Trusted) {
            let name = || artifact.name.clone();
            draft.notices.extend(match (before, plan.predict(artifact).withdrawal) {
                (_, Some(withdrawal)) => Some(Notice::StillWithdrawn { name: name(), withdrawal }),
                (Some(withdrawal), None) if !plan.writes().contains_key(&withdrawal.slot) => {
                    draft.lifts.insert(Slot::Record(artifact.sha256), name());
                    Some(Notice::AliasDropped { name: name(), withdrawal })
                }
                (_, None) => None,
            });
        }
        Draft { retracted: plan.dropped_aliases().to_vec(), writes: plan.into_writes(), ..draft }
    }
}

impl Draft {
    /// Whether a node accepts it. The aliases that builders have stored for one artifact can exceed any limit.
    pub(super) fn fits(&self) -> bool {
        let lengths = || self.writes.values().map(Vec::len);
        self.writes.len() + self.seals.len() <= 4 * MAX_WRITES
            && lengths().all(|length| length <= MAX_BYTES)
            && lengths().sum::<usize>() <= 8 * MAX_BYTES
    }

    /// Notes what it takes to change the status of an artifact's own record from `was` to `status`.
    fn note_lift(&mut self, artifact: &Artifact, was: Option<Verdict>, status: Status, retrust: bool) {
        let now = Verdict::from(status);
        let lifts = was.is_some_and(|was| now.outcome() < was.outcome());
        if lifts {
            self.lifts.insert(Slot::Record(artifact.sha256), artifact.name.clone());
        }
        // A lift by a client of an earlier release leaves its seal behind, which `retrust` removes.
        if now.is_withdrawn() || lifts || retrust {
            self.seals.insert(artifact.sha256, now.is_withdrawn());
        }
    }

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
            change.draft(Plan::new(Default::default()), &artifacts).artifacts
        };
        assert_eq!([covered(1_001, 10), covered(3, 10)], [MAX_WRITES, 3]);
        assert_eq!([covered(3, MAX_BYTES + 1), covered(3, MAX_BYTES / 2)], [1, 2]);
    }
}
