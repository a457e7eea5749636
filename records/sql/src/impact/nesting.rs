//! Finds the components that can change a result, so that the rule is spared all others.
//!
//! A component with an SBOM of its own is kept if that SBOM leads to something that matters, or to a chain that may be too long.
//! Every path to such a document is kept too, so the rule finds the same shortest paths as in the complete SBOMs.

use std::collections::{BTreeMap, BTreeSet};

use quorate_client::Hash;
use quorate_keys::registry::{ATTESTATION_DOCUMENT, SBOM};
use quorate_notary::rule::{Contents, Document, MAX_DEPTH, Origin, Profile};
use quorate_notary::{Artifact, Verdict};

use super::status::DefaultGate;
use super::subject::{Match, Selection};
use crate::index::Outlines;

/// By id.
pub(super) type Components = BTreeMap<Hash, Component>;
type Edges<'a> = BTreeMap<&'a str, BTreeSet<&'a str>>;

/// A distinct component that matches, is withdrawn, or has documents.
pub(super) struct Component {
    pub(super) artifact: Artifact,
    pub(super) matched: Option<Match>,
    /// Its status if it is checked by itself.
    pub(super) status: Verdict,
    is_withdrawn: bool,
    has_unreadable: bool,
    /// The names of its own SBOMs.
    sboms: Vec<String>,
}

/// The SBOMs that lead to something, directly or through those of their components.
pub(super) struct Reach {
    /// To a match, or to a document that cannot be searched.
    pub(super) reported: BTreeSet<String>,
    /// To one of those, or to anything else that can change a status.
    pub(super) decisive: BTreeSet<String>,
}

impl Component {
    /// Returns `None` if it cannot matter to an artifact that lists it.
    pub(super) fn new(profile: &Profile, selection: &Selection<'_>, gate: &DefaultGate) -> Option<Self> {
        let review = &profile.review;
        // The rule does not follow the documents of what an SBOM describes.
        let is_part = !review.artifact.is_sbom_subject();
        let component = Self {
            artifact: review.artifact.clone(),
            matched: selection.find(profile),
            status: gate.decide(profile).verdict(),
            is_withdrawn: gate.withdrawal(review).is_some(),
            has_unreadable: is_part && profile.documents.iter().any(|it| it.problem().is_some()),
            sboms: sboms(profile).filter(|_| is_part).collect(),
        };
        (component.is_decisive() || !component.sboms.is_empty()).then_some(component)
    }

    /// Whether its status is reported, and depends on its own components.
    pub(super) const fn is_matched_container(&self) -> bool {
        self.matched.is_some() && !self.sboms.is_empty()
    }

    pub(super) const fn has_documents(&self) -> bool {
        self.has_unreadable || !self.sboms.is_empty()
    }

    const fn is_reported(&self) -> bool {
        self.matched.is_some() || self.has_unreadable
    }

    const fn is_decisive(&self) -> bool {
        self.is_reported() || self.is_withdrawn
    }

    /// An SBOM of a directory usually lists the files to which it is attached, which leads nowhere.
    fn sboms_below<'a>(&'a self, parent: &'a str) -> impl Iterator<Item = &'a str> {
        self.sboms.iter().map(String::as_str).filter(move |name| *name != parent)
    }
}

impl Reach {
    pub(super) fn new(outlines: &Outlines, components: &Components) -> Self {
        let (mut children, mut parents) = (Edges::new(), Edges::new());
        let (mut reported, mut decisive) = (Vec::new(), Vec::new());
        for (name, outline) in outlines {
            for component in outline.listed.iter().filter_map(|entry| components.get(&entry.id)) {
                reported.extend(component.is_reported().then_some(name.as_str()));
                decisive.extend(component.is_decisive().then_some(name.as_str()));
                for child in component.sboms_below(name) {
                    children.entry(name).or_default().insert(child);
                    parents.entry(child).or_default().insert(name);
                }
            }
        }
        // Each round keeps the SBOMs that begin a walk of one more step. A cycle survives all of them.
        let mut deep: BTreeSet<_> = children.keys().copied().collect();
        for _ in 1..MAX_DEPTH {
            deep = deep.iter().filter_map(|name| parents.get(name)).flatten().copied().collect();
        }
        decisive.extend(reachable(Vec::from_iter(deep), &children));
        let above = |names| reachable(names, &parents).into_iter().map(str::to_owned).collect();
        Self { reported: above(reported), decisive: above(decisive) }
    }

    /// Whether the rule must see that an SBOM lists this component.
    pub(super) fn keeps(&self, sbom: &str, component: &Component) -> bool {
        component.is_decisive() || component.sboms_below(sbom).any(|name| self.decisive.contains(name))
    }
}

fn reachable<'a>(mut pending: Vec<&'a str>, edges: &Edges<'a>) -> BTreeSet<&'a str> {
    let mut found = BTreeSet::new();
    while let Some(name) = pending.pop() {
        if found.insert(name) {
            pending.extend(edges.get(name).into_iter().flatten());
        }
    }
    found
}

/// The names of an artifact's own SBOMs that can be read.
pub(super) fn sboms(profile: &Profile) -> impl Iterator<Item = String> {
    profile.documents.iter().filter(|it| matches!(it.contents, Contents::Sbom(_))).filter_map(name_of)
}

/// The name of a document in the copy; `None` for an erased value.
pub(super) fn name_of(document: &Document) -> Option<String> {
    match &document.origin {
        Origin::Attached(sha256) => Some(format!("{}{sha256}", SBOM.prefix())),
        Origin::Attested(sha256) => Some(format!("{}{sha256}", ATTESTATION_DOCUMENT.prefix())),
        Origin::Erased => None,
    }
}
