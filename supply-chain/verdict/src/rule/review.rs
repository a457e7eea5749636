//! What the records say about one artifact, for callers that apply a policy to it.

use std::cmp::Reverse;

use quorate_core::position::Micros;

use super::assessment::Assessment;
use super::footprint;
use super::judge::Search;
use super::ranges::RangeMatch;
use super::record_state::TrustedRecord;
use super::view::View;
use crate::artifact::Artifact;
use crate::stored_file::StoredFile;
use crate::verdict::Outcome;

/// The state of one artifact, without its SBOMs.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Review {
    /// The artifact. If a commit has only a record of `immudb_wrapper`, the digest is that record's key.
    pub artifact: Artifact,
    /// The verdict for its own key.
    pub own: Assessment,
    /// The most severe withdrawal under another identity.
    pub withdrawal: Option<Assessment>,
    /// The advisories whose ranges cover it, including those from which it is exempt.
    pub advisories: Vec<RangeMatch>,
    /// What its history adds.
    pub background: Background,
}

/// What the proven history of an artifact adds to its [`Review`].
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Background {
    /// When the artifact was last untrusted under any of its identities, or its own record was last deleted.
    pub reset_at: Option<Micros>,
    /// Its trusted records since then, newest first.
    pub records: Vec<TrustedRecord>,
    /// The first SBOM of the newest record that attaches any. [`Profile::documents`](super::Profile::documents) has all of them.
    pub sbom: Option<StoredFile>,
}

impl Review {
    /// Its advisories are counted when they are found.
    pub(super) fn footprint(&self) -> usize {
        let texts = [&self.own].into_iter().chain(&self.withdrawal).flat_map(|it| {
            [&it.claimed_signer, &it.recorded_as, &it.stated_reason].into_iter().flatten().chain([&it.reason])
        });
        let approvals = self.background.records.iter().map(TrustedRecord::footprint);
        800 + footprint::of_artifact(&self.artifact) + texts.map(String::len).chain(approvals).sum::<usize>()
    }

    /// The most severe assessment under any identity.
    pub fn decisive(&self) -> &Assessment {
        let is_worse = |withdrawal: &&Assessment| withdrawal.verdict.outcome() > self.own.verdict.outcome();
        self.withdrawal.as_ref().filter(is_worse).unwrap_or(&self.own)
    }

    /// Whether it is untrusted under any identity.
    pub fn is_untrusted(&self) -> bool {
        self.decisive().verdict.outcome() == Outcome::Untrusted
    }

    /// The withdrawals that a record or a damaged key causes, as opposed to a range.
    pub fn withdrawn_records(&self) -> impl Iterator<Item = &Assessment> {
        let all = [&self.own].into_iter().chain(&self.withdrawal);
        all.filter(|it| it.verdict.is_withdrawn() && it.advisory.is_none())
    }
}

impl View {
    /// The search must be complete.
    pub(super) fn review(&self, artifact: &Artifact, search: &Search<'_>) -> Review {
        let withdrawal = search.judgement.withdrawal.as_ref();
        Review {
            artifact: artifact.clone(),
            own: self.assess_own(artifact, search.judgement.own),
            withdrawal: withdrawal.map(|withdrawal| match search.is_covered {
                true => Assessment::of_cover(artifact, withdrawal, &search.cover),
                false => self.assess_withdrawal(artifact, withdrawal),
            }),
            advisories: search.cover.matches.clone(),
            background: self.background(artifact, search),
        }
    }

    fn background(&self, artifact: &Artifact, search: &Search<'_>) -> Background {
        let Some(own) = self.records.get(&artifact.sha256) else { return Background::default() };
        let untrusts = search.records.iter().filter_map(|key| self.records.get(key)?.untrusted_at);
        let reset = untrusts.chain(own.deleted_at).max();
        let is_recent = |record: &&TrustedRecord| reset.is_none_or(|(index, _)| record.index > index);
        Background {
            records: own.approvals.iter().rev().filter(is_recent).cloned().collect(),
            // Without a proven time, nothing is known to be later.
            reset_at: reset.map(|(_, time)| time.unwrap_or(Micros::new(u64::MAX))),
            sbom: own.sboms.iter().min_by_key(|(_, index)| Reverse(*index)).map(|(file, _)| file.clone()),
        }
    }
}
