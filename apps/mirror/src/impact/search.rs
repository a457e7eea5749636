//! Runs an impact query.

use std::collections::{BTreeMap, BTreeSet};

use quorate_client::Hash;
use quorate_core::hash::sha256;
use quorate_keys::registry::{RANGE, RETRACTIONS};
use quorate_notary::rule::{Facts, FileContent, Profile, Slot};
use quorate_notary::{Artifact, Identity, Kind, Package, StoredFile};

use super::findings::{Examined, Hit, Tally, document_name};
use super::reader::{Documents, Histories, has_prefix};
use super::report::Impact;
use super::subject::{Selection, Subject};
use super::survey::Survey;
use crate::cell::Cell;
use crate::documents::stored_file;
use crate::error::Error;
use crate::index::{self, DocumentKind, Outline, Term};
use crate::snapshot::Snapshot;

/// Which documents a query searches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    /// Those that count for a verdict.
    Verdicts,
    /// Also an attestation whose type is not that of an SBOM, if it can be read as one.
    Listings,
}

/// The documents of a copy, reduced to the components that match.
struct Reduced<'a> {
    survey: &'a Survey,
    outlines: &'a BTreeMap<String, Outline>,
    hits: &'a BTreeMap<Hash, Hit>,
    scope: Scope,
}

impl Snapshot {
    /// Finds what the subjects affect, whether or not they are withdrawn. Without subjects, it finds what is affected by any
    /// untrust or advisory that is in force.
    ///
    /// # Errors
    /// [`Error`] if the database fails.
    pub async fn impact(&mut self, subjects: &[Subject]) -> Result<Impact, Error> {
        self.search(subjects, Scope::Verdicts).await
    }

    /// Whether the ledger has ever had a range under this id. It reads all ranges.
    ///
    /// # Errors
    /// [`Error`] if the database fails.
    pub async fn has_advisory(&mut self, id: &str) -> Result<bool, Error> {
        let field = Cell::Text(format!(r#""advisory":{}"#, serde_json::Value::from(id)));
        let query = format!(
            "SELECT key FROM operations WHERE {} AND replace(value, $1, '') <> value LIMIT 1",
            has_prefix(RANGE.prefix())
        );
        Ok(!self.database.rows(&query, &[field]).await?.is_empty())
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

    pub(crate) async fn search(&mut self, subjects: &[Subject], scope: Scope) -> Result<Impact, Error> {
        let selection = Selection::new(subjects);
        let mut histories = Histories::new(&mut self.database).await?;
        let survey = Survey::read(&mut histories).await?;
        let mut terms = Vec::from_iter(selection.terms());
        if selection.needs_ranges() {
            histories.keys(RANGE.prefix(), |key| terms.extend(Term::of_key(key))).await?;
        }
        terms.extend(survey.suspects.iter().filter(|_| subjects.is_empty()));
        let terms = survey.spread(terms.into_iter().collect());
        let hits = find_components(&mut histories, &survey, &selection, &terms).await?;
        let outlines = index::outlines(histories.database, |id| hits.contains_key(id)).await?;

        let documented = survey.spread(survey.documented.clone());
        let is_relevant = |term: Term| terms.contains(&term) || documented.contains(&term);
        let recorded = survey.records.iter().filter(|(key, _)| is_relevant(Term::of_hash(**key)));
        let recorded: Vec<_> = recorded.map(|(key, summary)| survey.artifact(*key, summary)).collect();
        let reduced = Reduced { survey: &survey, outlines: &outlines, hits: &hits, scope };
        let mut tally = Tally::new(&selection, &hits, &outlines);
        for profile in reduced.examine(&mut histories, recorded).await? {
            let key = profile.review.artifact.sha256;
            tally.add(&Examined { digest: key.to_string(), summary: survey.records.get(&key), profile });
        }
        // An attestation usually names an artifact that has a record, perhaps under another digest.
        let unrecorded = survey.attestations.keys().filter(|subject| !tally.has_subject(subject));
        for profile in
            reduced.examine(&mut histories, unrecorded.map(|subject| attested(subject)).collect()).await?
        {
            tally.add(&Examined { digest: profile.review.artifact.name.clone(), summary: None, profile });
        }
        Ok(tally.finish(&survey))
    }
}

/// The distinct components that match, by id.
async fn find_components(
    histories: &mut Histories<'_>,
    survey: &Survey,
    selection: &Selection<'_>,
    terms: &BTreeSet<Term>,
) -> Result<BTreeMap<Hash, Hit>, Error> {
    let (ids, candidates): (Vec<_>, Vec<_>) =
        index::components(histories.database, terms).await?.into_iter().unzip();
    // The rule does not examine the documents of a component.
    let documents = Documents { attestations: &survey.attestations, content: &|_| FileContent::Changed };
    let profiles =
        histories.complete(&mut Facts::default(), &documents, |facts| facts.examine(&candidates)).await?;
    let hit = |(id, profile): (Hash, Profile)| {
        Some((id, Hit { matched: selection.find(&profile)?, review: profile.review }))
    };
    Ok(ids.into_iter().zip(profiles).filter_map(hit).collect())
}

/// Stands for the subject of an attestation, which may be a commit id or a digest of another algorithm.
fn attested(subject: &str) -> Artifact {
    let sha256 =
        Hash::from_hex(subject).unwrap_or_else(|_| sha256(&[b"quorate attested v1\n", subject.as_bytes()]));
    let aliases = Vec::from_iter(Identity::commit(subject).filter(|_| subject.len() == 40));
    Artifact { aliases, ..Artifact::new(subject.to_owned(), Kind::Hash, sha256) }
}

impl Reduced<'_> {
    /// Only an exception makes the status of a component depend on the artifact. All other artifacts are examined with empty SBOMs,
    /// so that a component that thousands of them contain is reviewed once.
    async fn examine(
        &self,
        histories: &mut Histories<'_>,
        artifacts: Vec<Artifact>,
    ) -> Result<Vec<Profile>, Error> {
        let is_exempted =
            |it: &Artifact| it.content_digests().any(|digest| self.survey.exempted.contains(&digest));
        let (exempted, others): (Vec<_>, Vec<_>) = artifacts.into_iter().partition(is_exempted);
        let mut profiles = Vec::new();
        for (artifacts, lists_hits) in [(others, false), (exempted, true)] {
            let content = |file: &StoredFile| self.content(file, lists_hits);
            let documents = Documents { attestations: &self.survey.attestations, content: &content };
            let mut facts = Facts::default();
            // Each round of needs examines every artifact again, so what most of them need is supplied in advance.
            let mut keys = BTreeSet::from([RETRACTIONS.prefix().to_owned()]);
            for Artifact { sha256, name, .. } in &artifacts {
                keys.extend([Slot::Record(*sha256), Slot::Digest(*sha256)].map(|slot| slot.to_string()));
                documents.add_attestations(&mut facts, name);
                if name.len() != 64 {
                    facts.add_other_digests(*sha256, Ok(vec![name.clone()]));
                }
            }
            histories.add(&mut facts, keys).await?;
            let files = self.outlines.iter().filter(|_| !lists_hits && !artifacts.is_empty());
            files
                .filter_map(|(name, it)| stored_file(name, it.size))
                .for_each(|it| documents.add_file(&mut facts, it));
            profiles
                .extend(histories.complete(&mut facts, &documents, |facts| facts.examine(&artifacts)).await?);
        }
        Ok(profiles)
    }

    fn content(&self, file: &StoredFile, lists_hits: bool) -> FileContent {
        let name = document_name(file.prefix, &file.sha256);
        // A gate reads as many parts as the stated size takes.
        let parts = |size: usize| size.div_ceil(StoredFile::PART_SIZE);
        let is_whole =
            |it: &&Outline| parts(it.size) <= parts(file.size) && !self.survey.expired.contains(&name);
        let Some(outline) = self.outlines.get(&name).filter(is_whole) else { return FileContent::Changed };
        let is_listing = self.scope == Scope::Listings && outline.has_components;
        match outline.kind {
            DocumentKind::Other if !is_listing => FileContent::Other(String::new()),
            DocumentKind::Unparsable if !is_listing => FileContent::Unparsable("cannot be parsed".to_owned()),
            _ => {
                let listed = outline.listed.iter().filter(|_| lists_hits);
                let components = listed.map(|(id, _)| self.hits[id].review.artifact.clone()).collect();
                FileContent::Sbom { components, unnamed: Vec::new() }
            }
        }
    }
}
