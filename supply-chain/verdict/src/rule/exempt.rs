//! Which exceptions an artifact may use: those of its digests, those of its product, and those that a gate has verified.
//!
//! A builder chooses the name of a release, so the name alone selects nothing. The exception of a product also requires that an
//! accepted author has stated that name in a record of the checked artifact itself.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::hash::Hash;
use quorate_core::mark::Authority;
use quorate_core::position::{LogIndex, Micros};
use quorate_keys::Key;
use serde::{Deserialize, Serialize};

use super::advisory::Exception;
use super::view::View;
use crate::artifact::{Artifact, Kind};
use crate::authorship::Author;
use crate::package::Package;
use crate::release::{Release, name_hash};

/// The author of each transaction that was read, and the authority of its puts that have no mark.
pub(super) type Transactions = BTreeMap<LogIndex, (Option<Author>, Authority)>;

/// Exempts some components from one advisory, in every artifact that an accepted author adds to a product. This is its stored form.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProductException {
    /// The name of the product.
    pub product: String,
    /// The id of the advisory.
    pub advisory: String,
    /// Package URLs in the spelling of [`Package`]. One without a version stands for all versions.
    pub components: Vec<String>,
    /// The principals whose records count.
    pub authors: Vec<String>,
    /// When it ends, in microseconds.
    pub expires: u64,
    /// Why it was granted. Escape it before displaying it.
    pub reason: String,
}

/// An exception that is not in the ledger, but in a signed statement. It overrides only an imported vulnerability.
#[derive(Debug, Clone)]
pub struct Grant {
    pub(crate) exception: Exception,
    /// As [`ProductException::components`]; empty for all.
    pub(crate) components: Vec<String>,
}

/// What selects the exceptions for one search.
#[derive(Debug, Clone, Default)]
pub(super) struct Exempt {
    pub(super) digests: Vec<Hash>,
    pub(super) label: Option<Label>,
    pub(super) grants: Vec<Grant>,
}

/// The product that the trusted records of an artifact name.
#[derive(Debug, Clone)]
pub(super) struct Label {
    artifact: Hash,
    pub(super) product: String,
    /// The transactions of those records.
    records: Vec<LogIndex>,
}

impl ProductException {
    /// Stands for a product where the [key of an exception](Exception::key) has a digest.
    pub fn subject(product: &str) -> Hash {
        name_hash(product)
    }

    /// The key that holds the exception of a product from an advisory.
    pub fn key(product: &str, advisory: &str) -> Key {
        Exception::key(Self::subject(product), advisory)
    }

    /// Returns `None` unless the value is an exception that belongs under this key.
    pub(super) fn read(key: &str, value: &[u8]) -> Option<Self> {
        serde_json::from_slice(value)
            .ok()
            .filter(|it: &Self| Self::key(&it.product, &it.advisory).to_string() == key)
    }

    pub(super) fn names(&self, package: &Package) -> bool {
        is_listed(package, &self.components)
    }

    /// The exception of the labelled artifact, if an accepted author has labelled it. `needs` gets the authors that are not known.
    pub(super) fn grant(
        &self,
        index: LogIndex,
        label: &Label,
        transactions: &Transactions,
        needs: &mut BTreeSet<LogIndex>,
    ) -> Option<Exception> {
        let mut authors = label.records.iter().filter_map(|record| transactions.get(record)?.0.as_ref());
        if !authors.any(|author| author.counts_among(&self.authors)) {
            needs.extend(label.records.iter().filter(|record| !transactions.contains_key(record)));
            return None;
        }
        Some(Exception {
            artifact: label.artifact,
            product: Some(self.product.clone()),
            advisory: self.advisory.clone(),
            expires: Micros::new(self.expires),
            reason: self.reason.clone(),
            justification: None,
            manifests: Vec::new(),
            index,
        })
    }
}

/// Spellings must be equal, because [`Package::matches`] errs on the side of matching.
fn is_listed(package: &Package, urls: &[String]) -> bool {
    [package.to_string(), package.with_version("").to_string()].iter().any(|url| urls.contains(url))
}

impl Exempt {
    /// For an artifact that is checked. The digest of a component is only the claim of an SBOM, so it selects none.
    pub(super) fn of(artifact: &Artifact, grants: &BTreeMap<Hash, Vec<Grant>>) -> Self {
        if artifact.kind == Kind::Component {
            return Self::default();
        }
        let grants = grants.get(&artifact.sha256).cloned().unwrap_or_default();
        Self { digests: artifact.content_digests().collect(), label: None, grants }
    }

    /// For the components of that artifact. Only these can use the exception of a product, because a builder could otherwise free
    /// the refused package itself by adding it to the product.
    pub(super) fn of_contents(artifact: &Artifact, grants: &BTreeMap<Hash, Vec<Grant>>, view: &View) -> Self {
        let label = Label::of(artifact.sha256, view).filter(|_| artifact.kind != Kind::Component);
        Self { digests: artifact.content_digests().collect(), label, ..Self::of(artifact, grants) }
    }

    #[must_use]
    pub(super) fn with(&self, digest: Option<Hash>) -> Self {
        let mut exempt = self.clone();
        exempt.digests.extend(digest);
        exempt
    }

    pub(super) fn granted(&self, advisory: &str, package: &Package) -> Option<Exception> {
        let applies = |it: &&Grant| {
            it.exception.advisory == advisory
                && (it.components.is_empty() || is_listed(package, &it.components))
        };
        self.grants.iter().find(applies).map(|it| it.exception.clone())
    }
}

impl Label {
    /// An artifact of several products has none. Otherwise, a builder could free any refused file by adding it to an exempt product.
    fn of(artifact: Hash, view: &View) -> Option<Self> {
        let state = view.records.get(&artifact)?;
        let mut releases = state.links.iter().filter_map(Release::of);
        let product = releases.next()?.product().to_owned();
        if releases.any(|other| other.product() != product) {
            return None;
        }
        let labelled =
            state.approvals.iter().filter(|it| it.release.as_ref().is_some_and(|it| it.product() == product));
        Some(Self { artifact, records: labelled.map(|record| record.index).collect(), product })
    }
}
