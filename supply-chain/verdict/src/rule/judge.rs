//! Finds every record that counts for an artifact.
//!
//! The search has a fixed depth, so an untrust cannot spread from one artifact to an unrelated one through a name that they
//! share. An index, for example, is untrusted if one of its images is, but its other images are not.

use std::collections::BTreeSet;

use quorate_core::hash::Hash;

use super::aliases::Aliases;
use super::ranges::Cover;
use super::record_state::RecordState;
use super::slot::Slot;
use super::view::View;
use crate::artifact::{Artifact, Kind};
use crate::identity::{Identity, deduplicate};
use crate::package::Package;
use crate::record::Record;
use crate::verdict::{Outcome, Verdict};

/// What a ledger says about an artifact.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Judgement {
    /// The verdict for the artifact's own key. Only this can be [`Verdict::Trusted`].
    pub own: Verdict,
    /// The withdrawal under its own key that only a lift can weaken, even if its record was removed since.
    pub standing: Option<Verdict>,
    /// The most severe withdrawal under another identity.
    pub withdrawal: Option<Withdrawal>,
}

/// An identity under which an artifact is untrusted or unsupported.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Withdrawal {
    /// The identity.
    pub identity: Identity,
    /// The key of its record. If a version range covers it, or its alias entry is unreadable, the key of that entry.
    pub slot: Slot,
    /// The verdict for that key.
    pub verdict: Verdict,
}

impl Withdrawal {
    /// Whether a version range is the cause.
    pub fn is_by_range(&self) -> bool {
        matches!(self.slot, Slot::Name(_)) && self.verdict != Verdict::Invalid
    }
}

impl Judgement {
    /// The withdrawal, if it is more severe than the artifact's own verdict.
    pub fn decisive_withdrawal(&self) -> Option<&Withdrawal> {
        self.withdrawal.as_ref().filter(|withdrawal| withdrawal.verdict.outcome() > self.own.outcome())
    }

    /// The verdict over all identities.
    pub fn verdict(&self) -> Verdict {
        self.decisive_withdrawal().map_or(self.own, |withdrawal| withdrawal.verdict)
    }
}

impl View {
    /// Applies the rule to the records of an artifact, or returns the keys that must be read first. It ignores version ranges, so
    /// use [`Facts`](super::Facts) for a verdict.
    pub fn judge(&self, artifact: &Artifact) -> Result<Judgement, Vec<Slot>> {
        let search = self.search(artifact);
        if search.missing.is_empty() { Ok(search.judgement) } else { Err(search.missing) }
    }

    /// The number of stored aliases that a judgement of the artifact follows.
    pub fn reach(&self, artifact: &Artifact) -> usize {
        self.search(artifact).steps
    }

    pub(super) fn search(&self, artifact: &Artifact) -> Search<'_> {
        self.search_within(artifact, usize::MAX)
    }

    /// The judgement is incomplete if the search has taken `max_steps` or more.
    pub(super) fn search_within(&self, artifact: &Artifact, max_steps: usize) -> Search<'_> {
        let mut search = Search { max_steps, ..Search::new(self, artifact.sha256) };
        search.own_record();
        let subjects = search.subjects(artifact);
        let mut identities: BTreeSet<&Identity> = artifact.aliases.iter().collect();
        for subject in &subjects {
            identities.insert(subject);
            for alias in search.stored_aliases(subject) {
                identities.insert(alias);
            }
        }
        identities.into_iter().for_each(|identity| search.check(identity));
        search.subjects = subjects;
        search
    }

    /// The withdrawal that one alias contributes to the artifact with this key.
    pub(super) fn withdrawal_under(&self, key: Hash, alias: &Identity) -> Option<Withdrawal> {
        let mut search = Search::new(self, key);
        search.check(alias);
        search.judgement.withdrawal
    }
}

/// The state of the search for one artifact. The judgement is final only if nothing is missing.
pub(super) struct Search<'a> {
    view: &'a View,
    own_key: Hash,
    pub(super) missing: Vec<Slot>,
    pub(super) records: BTreeSet<Hash>,
    subjects: Vec<Identity>,
    /// The alias entries that are unreadable.
    pub(super) damaged: Vec<Slot>,
    /// The packages among the identities that were checked.
    packages: Vec<Package>,
    pub(super) cover: Cover,
    /// Whether the withdrawal comes from `cover`.
    pub(super) is_covered: bool,
    pub(super) judgement: Judgement,
    /// The number of stored aliases that were followed.
    pub(super) steps: usize,
    max_steps: usize,
}

impl<'a> Search<'a> {
    fn new(view: &'a View, own_key: Hash) -> Self {
        let judgement = Judgement { own: Verdict::Unknown, standing: None, withdrawal: None };
        Self {
            view,
            own_key,
            missing: Vec::new(),
            records: [own_key].into(),
            subjects: Vec::new(),
            damaged: Vec::new(),
            packages: Vec::new(),
            cover: Cover::default(),
            is_covered: false,
            judgement,
            steps: 0,
            max_steps: usize::MAX,
        }
    }

    /// Passes on stored aliases, unless the search has taken too many steps.
    fn follow(&mut self, aliases: Option<&'a Vec<Identity>>) -> &'a [Identity] {
        let aliases = aliases.map_or(&[][..], Vec::as_slice);
        self.steps += aliases.len();
        if self.steps < self.max_steps { aliases } else { &[] }
    }

    /// The identities of the artifact itself, as opposed to other spellings and other images of its index.
    pub(super) fn identities(&mut self, artifact: &Artifact) -> Vec<Identity> {
        let subjects = self.subjects.clone();
        let mut identities = [subjects.as_slice(), &artifact.aliases].concat();
        identities.extend(artifact.content_digests().map(Identity::Digest));
        for subject in &subjects {
            identities.extend(self.stored_aliases(subject).cloned());
        }
        let implied: Vec<_> = identities.iter().flat_map(Identity::implied).collect();
        identities.extend(implied);
        deduplicate(&mut identities);
        identities
    }

    /// The packages to which version ranges apply.
    pub(super) fn packages(&self, artifact: &Artifact) -> Vec<Package> {
        self.packages.iter().filter(|package| !artifact.knows_better(package)).cloned().collect()
    }

    pub(super) fn add_cover(&mut self, cover: Cover) {
        let by_range = cover.decisive().map(|it| (&it.package, Verdict::from(it.stated.status)));
        let unreadable = cover.unreadable.first().map(|(package, _)| (package, Verdict::Invalid));
        for (package, verdict) in by_range.into_iter().chain(unreadable) {
            let identity = Identity::Package(package.clone());
            self.is_covered |= self.withdraw(&identity, Slot::aliases_of(&identity), verdict);
        }
        self.cover = cover;
    }

    fn own_record(&mut self) {
        let Some(own) = self.record(self.own_key) else { return };
        self.judgement.own = own.verdict();
        self.judgement.standing =
            Some(own.status()).filter(|status| status.is_withdrawn() && !own.is_free_form());
        if own.status().is_withdrawn() && own.verdict() == Verdict::Unknown {
            self.withdraw(&Identity::Digest(self.own_key), Slot::Record(self.own_key), own.status());
        }
        // The Python package writes two records for a commit. Removing the one that it reads ends the trust in both.
        if let Some(key) =
            own.record().and_then(Record::wrapper_key).filter(|_| own.verdict() == Verdict::Trusted)
            && self
                .record(key)
                .is_some_and(|linked| linked.written.is_some() && linked.verdict() == Verdict::Unknown)
        {
            self.withdraw(&Identity::Digest(key), Slot::Record(key), Verdict::Unknown);
        }
    }

    /// The records whose stored aliases count: the artifact's own, and those that its digests refer to.
    fn subjects(&mut self, artifact: &Artifact) -> Vec<Identity> {
        let mut subjects = vec![artifact.identity()];
        subjects.extend(artifact.identity().implied());
        // The bytes of an image show which image of an index it is. An SBOM gives only digests.
        if artifact.kind == Kind::Component {
            for alias in &artifact.aliases {
                subjects.extend(alias.implied());
                subjects.extend(Some(alias).filter(|alias| alias.is_digest()).cloned());
            }
        }
        for digest in subjects.clone().iter().filter(|subject| subject.is_digest()) {
            subjects.extend_from_slice(self.referrals(digest));
        }
        subjects
    }

    fn referrals(&mut self, identity: &Identity) -> &'a [Identity] {
        let entry = self.aliases(identity);
        self.follow(entry.map(|entry| &entry.refers_to))
    }

    fn stored_aliases(&mut self, subject: &Identity) -> impl Iterator<Item = &'a Identity> + use<'a> {
        let links = subject.key().and_then(|key| self.record(key)).map(|record| &record.links);
        let entry = if subject.is_digest() { self.aliases(subject) } else { None };
        self.follow(links).iter().chain(self.follow(entry.map(|entry| &entry.known_as)))
    }

    /// Checks the record of an identity, and the records of its other spellings.
    fn check(&mut self, identity: &Identity) {
        self.check_record(identity);
        if let Identity::Package(package) = identity {
            self.packages.push(package.clone());
        }
        for other in self.referrals(identity) {
            let applies = match (identity, other) {
                (Identity::Package(package), Identity::Package(other)) => package.matches(other),
                // These are other images of the same index, unless they are subjects already.
                (Identity::Digest(_), Identity::Digest(_)) => false,
                _ => true,
            };
            if applies {
                self.check_record(other);
            }
        }
        identity.implied().iter().for_each(|implied| self.check(implied));
    }

    fn check_record(&mut self, identity: &Identity) {
        let Some(key) = identity.key().filter(|key| *key != self.own_key) else { return };
        self.records.insert(key);
        if let Some(record) = self.record(key).filter(|record| record.status().is_withdrawn()) {
            self.withdraw(identity, Slot::Record(key), record.status());
        }
    }

    /// Returns whether this is now the most severe withdrawal.
    fn withdraw(&mut self, identity: &Identity, slot: Slot, verdict: Verdict) -> bool {
        let worst = self.judgement.withdrawal.as_ref().map_or(Outcome::Passed, |it| it.verdict.outcome());
        let is_worse = verdict.outcome() > worst;
        if is_worse {
            self.judgement.withdrawal = Some(Withdrawal { identity: identity.clone(), slot, verdict });
        }
        is_worse
    }

    fn record(&mut self, key: Hash) -> Option<&'a RecordState> {
        let record = self.view.records.get(&key);
        if record.is_none() {
            self.missing.push(Slot::Record(key));
        }
        record
    }

    fn aliases(&mut self, identity: &Identity) -> Option<&'a Aliases> {
        let slot = Slot::aliases_of(identity);
        let Some(entry) = self.view.aliases.get(&slot) else {
            self.missing.push(slot);
            return None;
        };
        // The entry may have pointed to an untrust.
        if entry.is_damaged {
            self.damaged.push(slot);
            self.withdraw(identity, slot, Verdict::Invalid);
        }
        Some(&entry.aliases)
    }
}
