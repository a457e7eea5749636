//! The set of hashed artifacts that an operation applies to.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::hash::Hash;
use quorate_verdict::{Artifact, Identity, Kind};

use super::collect::{Unchecked, collect};
use super::digest::{blocking, digest_all};
use super::parse::Source;
use crate::error::Error;
use crate::observer::{Notice, Observer, Progress, Stage};

/// Hashed artifacts, ready to be notarized or authenticated.
///
/// Use [`Artifacts::hash`] to read them, or convert a `Vec<Artifact>` if the digests are already known.
#[derive(Debug, Clone, Default)]
pub struct Artifacts {
    all: Vec<Artifact>,
    distinct: Vec<Artifact>,
    notices: Vec<Notice>,
    unchecked: Vec<Unchecked>,
    /// What the SBOMs among the sources describe. An untrust of it fails a check, but it is never recorded.
    pub(crate) subjects: Vec<Artifact>,
}

impl Artifacts {
    /// Finds and hashes the artifacts of all sources. Fails if there are none, or if any cannot be read.
    pub async fn hash(sources: impl Into<Vec<Source>>) -> Result<Self, Error> {
        Self::hash_with(sources, &[], &()).await
    }

    /// Like [`Artifacts::hash`], with progress reports, and without the directory entries that match `exclude`: names (`.git`),
    /// paths (`dist/tmp`) or patterns (`*.log`).
    pub async fn hash_with(
        sources: impl Into<Vec<Source>>,
        exclude: &[String],
        observer: &dyn Observer,
    ) -> Result<Self, Error> {
        let (sources, exclude): (Vec<Source>, _) = (sources.into(), exclude.to_vec());
        let collected = blocking("the search", move || collect(&sources, &exclude)).await?;
        let skipped = collected.skipped().map(Notice::Skipped);
        let notices: Vec<Notice> = collected.warnings.into_iter().chain(skipped).collect();
        notices.iter().for_each(|notice| observer.notice(notice));
        let progress = Progress::start(observer, Stage::Hashing, collected.found.len());
        let all = digest_all(collected.found, || progress.advance(1)).await?;
        Ok(Self { notices, unchecked: collected.unchecked, subjects: collected.subjects, ..Self::from(all) })
    }

    /// All artifacts, in the order in which they were found.
    pub fn all(&self) -> &[Artifact] {
        &self.all
    }

    /// One artifact for each key.
    pub fn distinct(&self) -> &[Artifact] {
        &self.distinct
    }

    /// Like [`Artifacts::distinct`], but ranges for different releases of a distribution are separate, although they share a key.
    pub fn separate(&self) -> impl Iterator<Item = &Artifact> {
        let range = |artifact: &Artifact| match artifact.identity() {
            Identity::Package(package) if artifact.kind == Kind::Package => package.range().ok().flatten(),
            _ => None,
        };
        let mut seen = BTreeSet::new();
        let ranges = self.all.iter().filter(move |it| range(it).is_some_and(|range| seen.insert(range)));
        self.distinct.iter().filter(move |it| range(it).is_none()).chain(ranges)
    }

    /// What the SBOMs among the sources describe. Only a withdrawal under one of its aliases counts.
    pub fn subjects(&self) -> &[Artifact] {
        &self.subjects
    }

    /// The notices that were reported for these artifacts.
    pub fn notices(&self) -> &[Notice] {
        &self.notices
    }

    /// The texts of the notices that are warnings.
    pub fn warnings(&self) -> Vec<String> {
        self.notices.iter().filter(|notice| notice.is_warning()).map(Notice::to_string).collect()
    }

    /// The directory entries whose contents are not among the artifacts.
    pub fn unchecked(&self) -> &[Unchecked] {
        &self.unchecked
    }

    pub(crate) fn extend(&mut self, more: Vec<Artifact>) {
        let Self { all, distinct, .. } = Self::from([std::mem::take(&mut self.all), more].concat());
        (self.all, self.distinct) = (all, distinct);
    }

    pub(crate) fn add_alias(&mut self, alias: &Identity) {
        self.all
            .iter_mut()
            .chain(&mut self.distinct)
            .for_each(|artifact| artifact.aliases.push(alias.clone()));
    }

    pub(crate) fn notify(&mut self, observer: &dyn Observer, notice: Notice) {
        observer.notice(&notice);
        self.notices.push(notice);
    }

    pub(crate) fn remove(&mut self, digests: &BTreeSet<Hash>) {
        for artifacts in [&mut self.all, &mut self.distinct] {
            artifacts.retain(|artifact| !digests.contains(&artifact.sha256));
        }
    }
}

impl From<Vec<Artifact>> for Artifacts {
    fn from(all: Vec<Artifact>) -> Self {
        let (mut distinct, mut positions) = (Vec::<Artifact>::new(), BTreeMap::new());
        // What an SBOM says of an artifact does not replace the artifact itself.
        let (listed, named): (Vec<_>, Vec<_>) =
            all.iter().partition(|artifact| artifact.kind == Kind::Component);
        for artifact in named.into_iter().chain(listed) {
            let position = *positions.entry(artifact.sha256).or_insert(distinct.len());
            match distinct.get_mut(position) {
                None => distinct.push(artifact.clone()),
                // An image can be named twice, with different manifests, and an SBOM can give the package of a file.
                Some(first) => {
                    let is_same_kind = first.kind == artifact.kind;
                    let new =
                        artifact.aliases.iter().filter(|_| is_same_kind).chain(artifact.storable_aliases());
                    first.aliases.extend(new.cloned());
                    first.aliases.sort();
                    first.aliases.dedup();
                }
            }
        }
        Self { all, distinct, ..Self::default() }
    }
}
