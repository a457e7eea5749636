//! One pass over the records and alias entries, to find out what the rule must be asked about.
//!
//! It ignores lifts and most retractions, and follows aliases further than the rule does, so it can only find too much.

use std::collections::{BTreeMap, BTreeSet};

use quorate_client::Hash;
use quorate_keys::registry::{
    ATTESTATION, ATTESTATION_DOCUMENT, DIGEST_ALIAS, EXCEPTION, NAME_ALIAS, RELEASE, RETRACTIONS, SBOM,
};
use quorate_notary::rule::{Content, Retraction, Retractions, Slot, Write};
use quorate_notary::{Artifact, Identity, Kind, Package, RECORD_RANGES, Record, Release, Status};
use serde::Deserialize;

use super::reader::{Histories, has_prefix};
use crate::documents::document_of;
use crate::error::Error;
use crate::index::Term;
use crate::schema::IS_ABOUT_ARTIFACT;

#[derive(Default)]
pub(super) struct Survey {
    pub(super) records: BTreeMap<Hash, Summary>,
    /// The keys of the index of attestations, by subject.
    pub(super) attestations: BTreeMap<String, Vec<String>>,
    /// The terms of the records and alias entries that may make something fail.
    pub(super) suspects: BTreeSet<Term>,
    /// The terms of the keys that name a document, or may have named one before they were erased.
    pub(super) documented: BTreeSet<Term>,
    /// The keys of the records that may be withdrawn.
    pub(super) withdrawals: Vec<Hash>,
    /// The digests and [products](quorate_notary::rule::ProductException::subject) for which an exception was ever granted.
    pub(super) exempted: BTreeSet<Hash>,
    /// The keys of the approvals and public reasons of releases.
    pub(super) release_keys: Vec<String>,
    /// The documents of which a part has expired.
    pub(super) expired: BTreeSet<String>,
    /// For the term of an identity, the terms of the keys that list it.
    listed_by: BTreeMap<Term, Vec<Term>>,
    /// The digests that the alias entry of a digest states for it.
    known_as: BTreeMap<Hash, Vec<Hash>>,
}

/// What the writes of a record's key that are not retracted amount to.
#[derive(Debug, Default)]
pub(super) struct Summary {
    pub(super) name: Option<String>,
    pub(super) kind: Option<String>,
    /// Whether the last write that counts is a record.
    pub(super) is_present: bool,
    /// Whether it was ever trusted, or may have been. The untrust of a package has a record too, but is not an artifact. Neither is
    /// the value of a principal that may not approve.
    pub(super) was_notarized: bool,
    /// The digests of a file under other algorithms, in hex.
    pub(super) other_digests: BTreeSet<String>,
    /// The digests and packages that its records state.
    links: Vec<Identity>,
}

#[derive(Deserialize)]
struct AliasEntry {
    refers_to: Vec<Identity>,
    known_as: Vec<Identity>,
    #[serde(default)]
    restated: Vec<Identity>,
}

impl Survey {
    pub(super) async fn read(histories: &mut Histories<'_>) -> Result<Self, Error> {
        let mut decisions = Vec::new();
        histories
            .scan(&format!("key = '{}'", RETRACTIONS.prefix()), &[], |_, write| decisions.push(write))
            .await?;
        let retractions = Retractions::new(&decisions);
        let mut survey = Self::default();
        for (from, to) in RECORD_RANGES {
            let condition =
                format!("key >= '{from}' AND key < '{to}' AND length(key) = 64 AND {IS_ABOUT_ARTIFACT}");
            let add = |key: String, write: Write, may_approve| {
                if !retractions.covers(write.index) {
                    survey.add_record(&key, &write, may_approve);
                }
            };
            histories.scan_with_authority(&condition, add).await?;
        }
        survey.withdrawals.dedup();
        // A retraction that cannot be read makes every trusted record invalid.
        let is_readable =
            |write: &Write| write.value().is_some_and(|it| serde_json::from_slice::<Retraction>(it).is_ok());
        if decisions.iter().any(|write| write.content != Content::Delete && !is_readable(write)) {
            survey.suspects.extend(survey.records.keys().copied().map(Term::of_hash));
        }
        let digests = format!("{} AND {IS_ABOUT_ARTIFACT}", has_prefix(DIGEST_ALIAS.prefix()));
        for condition in [digests, has_prefix(NAME_ALIAS.prefix())] {
            histories.scan(&condition, &[], |key, write| survey.add_aliases(&key, &write)).await?;
        }
        histories.keys(ATTESTATION.prefix(), |key| survey.add_attestation(key)).await?;
        survey.connect_records();
        let artifact =
            |key: &str| Hash::from_hex(key.strip_prefix(EXCEPTION.prefix())?.split('/').next()?).ok();
        histories.keys(EXCEPTION.prefix(), |key| survey.exempted.extend(artifact(key))).await?;
        histories.keys(RELEASE.prefix(), |key| survey.release_keys.push(key.to_owned())).await?;
        survey.release_keys.sort();
        survey.release_keys.dedup();
        for family in [SBOM, ATTESTATION_DOCUMENT] {
            let parts = histories.expired(family.prefix()).await?;
            survey.expired.extend(parts.iter().filter_map(|key| document_of(key)).map(str::to_owned));
        }
        Ok(survey)
    }

    /// Adds the terms of every key that leads to one of these, however indirectly.
    pub(super) fn spread(&self, mut terms: BTreeSet<Term>) -> BTreeSet<Term> {
        let mut pending: Vec<Term> =
            self.listed_by.keys().copied().filter(|term| terms.contains(term)).collect();
        while let Some(term) = pending.pop() {
            pending.extend(
                self.listed_by.get(&term).into_iter().flatten().filter(|owner| terms.insert(**owner)),
            );
        }
        terms
    }

    /// The artifact that a gate would check. It would hash the manifests of an image, whereas here they are the writer's claim.
    pub(super) fn artifact(&self, key: Hash, summary: &Summary) -> Artifact {
        let linked =
            summary.links.iter().filter(|link| matches!(link, Identity::Digest(_))).filter_map(Identity::key);
        let digests = linked.chain(self.known_as.get(&key).into_iter().flatten().copied());
        let is_image = summary.kind.as_deref() == Some(Kind::Image.word());
        let manifests = Vec::from_iter(digests.filter(|_| is_image).collect::<BTreeSet<_>>());
        Artifact { manifests, ..Artifact::from_hash(key) }
    }

    /// The packages that were notarized themselves.
    pub(super) fn packages(&self) -> impl Iterator<Item = &Package> {
        let links = self.records.values().filter(|it| it.was_notarized).flat_map(|it| &it.links);
        links.filter_map(|link| if let Identity::Package(package) = link { Some(package) } else { None })
    }

    /// Each notarized artifact, with each release that one of its records names.
    pub(super) fn labels(&self) -> impl Iterator<Item = (Hash, Release)> {
        let notarized = self.records.iter().filter(|(_, it)| it.was_notarized);
        notarized.flat_map(|(key, it)| it.links.iter().filter_map(Release::of).map(|release| (*key, release)))
    }

    fn add_record(&mut self, key: &str, write: &Write, may_approve: bool) {
        let Some(Slot::Record(digest)) = Slot::parse(key) else { return };
        let (own, summary) = (Term::of_hash(digest), self.records.entry(digest).or_default());
        let record = write.value().and_then(|value| Record::read(key.as_bytes(), value));
        let is_erased = matches!(write.content, Content::Erased { .. });
        let is_trusted = record.as_ref().is_some_and(|record| record.status == Status::Trusted);
        let is_withdrawal = record.is_some() && !is_trusted;
        if may_approve || is_withdrawal || write.value().is_none() {
            summary.is_present =
                record.is_some() && !matches!(write.content, Content::Put { has_lapsed: true, .. });
        }
        summary.was_notarized |= may_approve && (is_trusted || is_erased);
        self.suspects.extend((!is_trusted && write.content != Content::Delete).then_some(own));
        self.withdrawals.extend((is_withdrawal || is_erased).then_some(digest));
        self.documented
            .extend((is_erased || record.as_ref().is_some_and(|it| !it.sboms().is_empty())).then_some(own));
        let Some(record) = record else { return };
        let links: Vec<_> =
            record.identities().into_iter().filter(|link| !summary.links.contains(link)).collect();
        summary.links.extend(links.iter().cloned());
        summary.other_digests.extend(record.other_digests().cloned());
        if may_approve {
            (summary.name, summary.kind) = (Some(record.name), Some(record.kind));
        }
        self.link(own, &links);
    }

    /// Adds the connections that no alias entry has to state.
    fn connect_records(&mut self) {
        let is_attested =
            |it: &Summary| it.other_digests.iter().any(|hex| self.attestations.contains_key(hex));
        let attested = self.records.iter().filter(|(_, summary)| is_attested(summary));
        self.documented.extend(attested.map(|(key, _)| Term::of_hash(*key)));
        // The oldest releases wrote a withdrawal without the entries that lead to it from its other names.
        for key in &self.withdrawals {
            let names = self.records[key].links.iter().flat_map(Term::of);
            self.listed_by.entry(Term::of_hash(*key)).or_default().extend(names);
        }
    }

    fn add_aliases(&mut self, key: &str, write: &Write) {
        let Some(own) = Term::of_key(key).filter(|_| write.content != Content::Delete) else { return };
        let Some(entry) = write.value().and_then(|value| serde_json::from_slice::<AliasEntry>(value).ok())
        else {
            self.suspects.insert(own);
            self.documented.insert(own);
            return;
        };
        if let Some(Slot::Digest(digest)) = Slot::parse(key) {
            let digests = entry
                .known_as
                .iter()
                .filter(|it| matches!(it, Identity::Digest(_)))
                .filter_map(Identity::key);
            self.known_as.entry(digest).or_default().extend(digests);
        }
        for identities in [entry.refers_to, entry.known_as, entry.restated] {
            self.link(own, &identities);
        }
    }

    fn add_attestation(&mut self, key: &str) {
        let Some((subject, _)) = key.strip_prefix(ATTESTATION.prefix()).and_then(|rest| rest.split_once('/'))
        else {
            return;
        };
        let identities =
            Hash::from_hex(subject).ok().map(Identity::Digest).into_iter().chain(Identity::commit(subject));
        self.documented.extend(identities.flat_map(|identity| Term::of(&identity)));
        let keys = self.attestations.entry(subject.to_owned()).or_default();
        if !keys.iter().rev().take(1).any(|last| last == key) {
            keys.push(key.to_owned());
        }
    }

    fn link(&mut self, owner: Term, identities: &[Identity]) {
        for term in identities.iter().flat_map(Term::with_name) {
            self.listed_by.entry(term).or_default().push(owner);
        }
    }
}
