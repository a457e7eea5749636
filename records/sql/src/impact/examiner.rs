//! Has the rule examine artifacts in the copy: first with empty SBOMs, and then with the components that matter.
//!
//! Each round of needs examines every artifact again, so what most of them need is supplied in advance.

use std::collections::{BTreeMap, BTreeSet};

use quorate_client::Hash;
use quorate_notary::rule::{
    Contents, Document, Facts, FileContent, Needs, ParsedFile, ProductException, Profile, Slot,
};
use quorate_notary::{Artifact, Kind, Release, StoredFile};

use super::nesting::{Components, Reach, name_of, sboms};
use super::reader::Histories;
use super::survey::Survey;
use crate::documents::stored_file;
use crate::error::Error;
use crate::index::{DocumentKind, Outline, Outlines};

pub(super) struct Examiner<'a> {
    histories: Histories<'a>,
    survey: &'a Survey,
    pub(super) outlines: Outlines,
    /// The components that the SBOMs list for the rule, by id.
    listed: BTreeMap<Hash, Artifact>,
    facts: Facts,
}

impl<'a> Examiner<'a> {
    pub(super) async fn new(
        histories: Histories<'a>,
        survey: &'a Survey,
        outlines: Outlines,
    ) -> Result<Self, Error> {
        let mut examiner =
            Self { histories, survey, outlines, listed: BTreeMap::new(), facts: Facts::default() };
        if !examiner.complete(Facts::is_indexed).await? {
            let withdrawn = examiner.complete(|facts| facts.withdrawn(&survey.withdrawals)).await?;
            examiner.facts.index_in_memory(&withdrawn);
        }
        examiner.replace_files();
        Ok(examiner)
    }

    /// From now on, each SBOM lists the components that can change a result, in the order of its outline.
    pub(super) fn list_components(&mut self, components: &Components, reach: &Reach) -> Result<(), Error> {
        for (name, outline) in &mut self.outlines {
            outline.listed.retain(|entry| components.get(&entry.id).is_some_and(|it| reach.keeps(name, it)));
            outline.read_paths(|id| components[id].matched.is_some())?;
        }
        self.listed = components.iter().map(|(id, component)| (*id, component.artifact.clone())).collect();
        self.replace_files();
        Ok(())
    }

    pub(super) async fn examine(&mut self, artifacts: &[Artifact]) -> Result<Vec<Profile>, Error> {
        let mut keys = BTreeSet::new();
        for Artifact { sha256, name, .. } in artifacts.iter().filter(|it| it.kind != Kind::Component) {
            keys.extend([Slot::Record(*sha256), Slot::Digest(*sha256)].map(|slot| slot.to_string()));
            let other_digests = self.survey.records.get(sha256).into_iter().flat_map(|it| &it.other_digests);
            for subject in other_digests.chain([name]) {
                keys.extend(self.add_attestations(subject).iter().cloned());
            }
            if *name != sha256.to_string() {
                self.facts.add_other_digests(*sha256, Ok(vec![name.clone()]));
            }
        }
        self.histories.add(&mut self.facts, keys).await?;
        self.complete(|facts| facts.examine(artifacts)).await
    }

    /// Completes profiles that were made with empty SBOMs.
    ///
    /// Only an exception or a nested document makes the contents of an SBOM depend on its artifact. All other SBOMs that are reduced
    /// to the same components share the result for one of them, so a component that thousands contain is reviewed once.
    pub(super) async fn examine_again(
        &mut self,
        profiles: Vec<&mut Profile>,
        components: &Components,
    ) -> Result<(), Error> {
        // A refusal names the authors of the documents.
        let stated = profiles.iter().flat_map(|profile| &profile.documents).map(|it| it.index).collect();
        let authors = self.histories.add_transactions(&mut self.facts, stated).await?;
        let (mut particular, mut samples, mut alike) = (Vec::new(), Vec::new(), Vec::new());
        let mut seen = BTreeSet::new();
        for profile in profiles {
            let listings: Vec<_> = sboms(profile).map(|name| self.listing(&name)).collect();
            let products = profile
                .identities
                .iter()
                .filter_map(Release::of)
                .map(|it| ProductException::subject(it.product()));
            let is_exempted = profile
                .review
                .artifact
                .content_digests()
                .chain(products)
                .any(|it| self.survey.exempted.contains(&it));
            if is_exempted || listings.iter().flatten().any(|id| components[id].has_documents()) {
                particular.push(profile);
            } else if listings.iter().all(|listing| seen.contains(listing)) {
                alike.push(profile);
            } else {
                seen.extend(listings);
                samples.push(profile);
            }
        }
        for profiles in [&mut particular, &mut samples] {
            let artifacts: Vec<_> = profiles.iter().map(|profile| profile.review.artifact.clone()).collect();
            let complete = self.complete(|facts| facts.examine(&artifacts)).await?;
            profiles.iter_mut().zip(complete).for_each(|(profile, complete)| **profile = complete);
        }
        let listing_of = |document: &Document| {
            name_of(document)
                .filter(|_| matches!(document.contents, Contents::Sbom(_)))
                .map(|it| self.listing(&it))
        };
        let examined = samples.iter().flat_map(|profile| &profile.documents);
        let shared: BTreeMap<_, _> =
            examined.filter_map(|it| Some((listing_of(it)?, &it.contents))).collect();
        for document in alike.into_iter().flat_map(|profile| &mut profile.documents) {
            if let Some(listing) = listing_of(document) {
                document.contents = shared[&listing].clone();
                document.author.clone_from(&authors[&document.index]);
            }
        }
        Ok(())
    }

    /// The ids of the components that an SBOM lists for the rule.
    fn listing(&self, sbom: &str) -> Vec<Hash> {
        self.outlines[sbom].listed.iter().map(|entry| entry.id).collect()
    }

    pub(super) async fn complete<T>(
        &mut self,
        conclude: impl Fn(&Facts) -> Result<T, Needs>,
    ) -> Result<T, Error> {
        loop {
            // This cheap question asks for the transactions that histories are waiting for, which saves a round.
            let Needs { keys, subjects, files, transactions, .. } =
                match self.facts.is_indexed().and_then(|_| conclude(&self.facts)) {
                    Ok(result) => return Ok(result),
                    Err(needs) => needs,
                };
            let attestations: Vec<_> = subjects.iter().flat_map(|it| self.add_attestations(it)).collect();
            let keys = keys.into_iter().chain(attestations.into_iter().cloned()).collect();
            self.histories.add(&mut self.facts, keys).await?;
            self.histories.add_transactions(&mut self.facts, transactions).await?;
            for file in files.into_keys() {
                let content = self.content(&file);
                self.facts.add_file(ParsedFile::from_index(file, content));
            }
        }
    }

    /// Returns the keys of the subject's attestations.
    fn add_attestations(&mut self, subject: &str) -> &'a [String] {
        let keys = self.survey.attestations.get(subject).map_or(&[][..], Vec::as_slice);
        self.facts.add_attestations(subject, keys);
        keys
    }

    fn replace_files(&mut self) {
        self.facts.forget_files();
        for file in self.outlines.iter().filter_map(|(name, outline)| stored_file(name, outline.size)) {
            let content = self.content(&file);
            self.facts.add_file(ParsedFile::from_index(file, content));
        }
    }

    fn content(&self, file: &StoredFile) -> FileContent {
        let name = format!("{}/{}", file.prefix, file.sha256);
        // A gate reads as many parts as the stated size takes.
        let parts = |size: usize| size.div_ceil(StoredFile::PART_SIZE);
        let is_whole =
            |it: &&Outline| parts(it.size) <= parts(file.size) && !self.survey.expired.contains(&name);
        let Some(outline) = self.outlines.get(&name).filter(is_whole) else { return FileContent::Changed };
        match outline.kind {
            DocumentKind::Other => FileContent::Other(Default::default()),
            DocumentKind::Unparsable => FileContent::Unparsable("cannot be parsed".to_owned()),
            DocumentKind::Sbom => {
                let listed = outline.listed.iter().filter_map(|entry| self.listed.get(&entry.id));
                FileContent::Sbom { components: listed.cloned().collect(), unnamed: Vec::new() }
            }
        }
    }
}
