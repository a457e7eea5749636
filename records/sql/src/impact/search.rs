//! Runs an impact query.

use std::collections::BTreeSet;

use quorate_client::Hash;
use quorate_core::hash::sha256;
use quorate_keys::registry::{ADVISORY, RANGE};
use quorate_notary::rule::{AdvisoryRange, Decision, Profile};
use quorate_notary::{Artifact, Identity, Kind, Package, awaits_acceptance};

use super::examiner::Examiner;
use super::findings::{Examined, Tally};
use super::nesting::{Component, Components, Reach, sboms};
use super::reader::{Histories, has_prefix};
use super::releases::Releases;
use super::report::Impact;
use super::status::DefaultGate;
use super::subject::{Selection, Subject};
use super::survey::Survey;
use crate::cell::Cell;
use crate::error::Error;
use crate::index::{self, Term};
use crate::snapshot::Snapshot;

impl Snapshot {
    /// Finds what the subjects affect at any depth, whether or not they are withdrawn. Without subjects, it finds what is affected by
    /// any untrust or advisory that is in force, or by a document that cannot be read.
    ///
    /// # Errors
    /// [`Error`] if the database fails, or if the cluster does not prove whether it was restored.
    pub async fn impact(&mut self, subjects: &[Subject]) -> Result<Impact, Error> {
        let is_restore_pending = awaits_acceptance(&self.client).await?;
        Box::pin(self.search(&Selection::new(subjects), DefaultGate::new(is_restore_pending))).await
    }

    /// Whether the ledger has ever had an advisory with this id or alias. It reads all ranges and decisions.
    ///
    /// # Errors
    /// [`Error`] if the database fails.
    pub async fn has_advisory(&mut self, name: &str) -> Result<bool, Error> {
        let query = format!(
            "SELECT value FROM operations WHERE (({}) OR ({})) AND replace(lower(value), $1, '') <> lower(value)",
            has_prefix(RANGE.prefix()),
            has_prefix(ADVISORY.prefix())
        );
        let quoted = Cell::Text(serde_json::Value::from(name.to_ascii_lowercase()).to_string());
        // The text may also be in another field.
        let has_name = |value: &[u8]| {
            let ids = AdvisoryRange::read_all(value).into_iter().flatten().map(|range| range.advisory);
            let aliases = serde_json::from_slice::<Decision>(value).into_iter().flat_map(|it| it.aliases);
            ids.chain(aliases).any(|own| own.eq_ignore_ascii_case(name))
        };
        Ok(self
            .database
            .rows(&query, &[quoted])
            .await?
            .iter()
            .flatten()
            .filter_map(Cell::as_bytes)
            .any(has_name))
    }

    /// The packages that are notarized or listed in any SBOM under one of these names, in any ecosystem, namespace and version,
    /// and ignoring case and punctuation.
    ///
    /// # Errors
    /// [`Error`] if the database fails.
    pub async fn similar(&mut self, names: &[&str]) -> Result<Vec<Package>, Error> {
        let terms: BTreeSet<_> = names.iter().map(|name| Term::of_name(name)).collect();
        let components = index::components(&mut self.database, &terms).await?;
        let survey = Survey::read(&mut Histories::new(&mut self.database).await?).await?;
        let aliases = components.values().flat_map(|component| &component.aliases);
        let listed = aliases
            .filter_map(|alias| if let Identity::Package(package) = alias { Some(package) } else { None });
        let named =
            listed.chain(survey.packages()).filter(|package| terms.contains(&Term::of_name(package.name())));
        Ok(named.collect::<BTreeSet<_>>().into_iter().cloned().collect())
    }

    async fn search(&mut self, selection: &Selection<'_>, gate: DefaultGate) -> Result<Impact, Error> {
        let mut histories = Histories::new(&mut self.database).await?;
        let survey = Survey::read(&mut histories).await?;
        // The status of an affected artifact also depends on the withdrawals that the query is not about.
        let mut terms = Vec::from_iter(selection.terms());
        histories.keys(RANGE.prefix(), |key| terms.extend(Term::of_key(key))).await?;
        terms.extend(survey.suspects.iter().chain(&survey.documented));
        let terms = survey.spread(terms.into_iter().collect());
        let (ids, candidates): (Vec<_>, Vec<_>) =
            index::components(histories.database, &terms).await?.into_iter().unzip();
        let outlines = index::outlines(histories.database, |id| ids.binary_search(id).is_ok()).await?;
        let mut examiner = Examiner::new(histories, &survey, outlines).await?;

        let profiles = ids.into_iter().zip(examiner.examine(&candidates).await?);
        let mut components: Components = profiles
            .filter_map(|(id, profile)| Some((id, Component::new(&profile, selection, &gate)?)))
            .collect();
        let mut tally = Tally::new(selection, &gate, Releases::read(&mut examiner, &survey).await?);
        let mut artifacts = find_artifacts(&mut examiner, &survey, &terms, &mut tally).await?;

        let reach = Reach::new(&examiner.outlines, &components);
        examiner.list_components(&components, &reach)?;
        let is_incomplete = |profile: &Profile| {
            let is_wanted = selection.subjects.is_empty()
                || tally.releases.may_contain(&profile.review.artifact.sha256)
                || selection.find(profile).is_some();
            let documents = if is_wanted { &reach.decisive } else { &reach.reported };
            sboms(profile).any(|name| documents.contains(&name))
        };
        let profiles = artifacts.iter_mut().map(|examined| &mut examined.profile);
        examiner
            .examine_again(profiles.filter(|profile| is_incomplete(profile)).collect(), &components)
            .await?;
        let containers: Vec<_> = components.values_mut().filter(|it| it.is_matched_container()).collect();
        let listed: Vec<_> = containers.iter().map(|component| component.artifact.clone()).collect();
        for (component, profile) in containers.into_iter().zip(examiner.examine(&listed).await?) {
            component.status = gate.decide(&profile).verdict();
        }
        artifacts.iter().for_each(|examined| tally.add(examined, &examiner.outlines, &components));
        Ok(tally.finish(&survey))
    }
}

/// The artifacts that have a document, a release or one of these terms, each with its own documents but without their components.
async fn find_artifacts<'a>(
    examiner: &mut Examiner<'_>,
    survey: &'a Survey,
    terms: &BTreeSet<Term>,
    tally: &mut Tally<'_>,
) -> Result<Vec<Examined<'a>>, Error> {
    // The untrust of an image's manifest has a record too, and must not stand for the image a second time.
    let is_wanted = |key: &Hash| terms.contains(&Term::of_hash(*key)) || tally.releases.may_contain(key);
    let notarized = survey.records.iter().filter(|(key, it)| it.was_notarized && is_wanted(key));
    let notarized: Vec<_> = notarized.map(|(key, summary)| survey.artifact(*key, summary)).collect();
    let mut found = Vec::new();
    for profile in examiner.examine(&notarized).await? {
        let key = profile.review.artifact.sha256;
        tally.count_documents(&profile);
        found.push(Examined { digest: key.to_string(), summary: survey.records.get(&key), profile });
    }
    // An attestation usually names an artifact that has a record, perhaps under another digest.
    let unrecorded = survey.attestations.keys().filter(|subject| !tally.has_subject(subject));
    let unrecorded: Vec<_> = unrecorded.map(|subject| attested(subject)).collect();
    for profile in examiner.examine(&unrecorded).await?.into_iter().filter(|it| !it.documents.is_empty()) {
        tally.count_documents(&profile);
        found.push(Examined { digest: profile.review.artifact.name.clone(), summary: None, profile });
    }
    Ok(found)
}

/// Stands for the subject of an attestation, which may be a commit id or a digest of another algorithm.
fn attested(subject: &str) -> Artifact {
    let sha256 =
        Hash::from_hex(subject).unwrap_or_else(|_| sha256(&[b"quorate attested v1\n", subject.as_bytes()]));
    let aliases = Vec::from_iter(Identity::commit(subject).filter(|_| subject.len() == 40));
    Artifact { aliases, ..Artifact::new(subject.to_owned(), Kind::Hash, sha256) }
}
