//! The result of an impact query. It is serialised as the JSON output of `quorate impact`, so numbers are written as strings.
//!
//! Names, paths and reasons quote the ledger. Escape them before displaying them.

use std::collections::BTreeSet;

use quorate_core::report::text;
use quorate_notary::rule::{Concern, Justification};
use quorate_notary::{Release, ReleaseFilter};
use serde::Serialize;

/// What some subjects affect, as of the checkpoint of the [`Snapshot`](crate::Snapshot).
#[derive(Debug, Clone, Default, Serialize)]
#[non_exhaustive]
pub struct Impact {
    /// The affected artifacts, sorted by name.
    pub artifacts: Vec<Affected>,
    /// The releases of those artifacts, by product and from the oldest version.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub releases: Vec<AffectedRelease>,
    /// Every release in the ledger, in the same order.
    #[serde(skip)]
    pub all_releases: Vec<ReleaseState>,
    /// The documents that could not be searched. They may list a subject, and gates refuse their artifacts.
    pub unreadable: Vec<Unreadable>,
    /// The number of SBOMs that were searched.
    #[serde(serialize_with = "text")]
    pub searched: usize,
    /// The number of notarized artifacts that have no SBOM, other than packages. Nothing is known about what they contain.
    #[serde(serialize_with = "text")]
    pub without_sbom: usize,
    /// Whether the cluster was restored and no administrator has accepted that. Every artifact is then refused, listed or not.
    pub awaits_acceptance: bool,
    /// The positions of the subjects that affect nothing.
    #[serde(skip)]
    pub unmatched: BTreeSet<usize>,
}

impl Impact {
    /// Keeps only what concerns a product or a release, and returns whether the ledger has it.
    pub fn retain(&mut self, filter: &ReleaseFilter) -> bool {
        self.all_releases.retain(|it| filter.selects(&it.release));
        self.releases.retain(|it| filter.selects(&it.release));
        let digests: BTreeSet<_> =
            self.all_releases.iter().flat_map(|it| &it.artifacts).map(|it| &it.digest).collect();
        self.artifacts.retain(|it| digests.contains(&it.digest));
        self.unreadable.retain(|it| digests.contains(&it.digest));
        !self.all_releases.is_empty()
    }
}

/// A release, and the verdicts on its artifacts under the default policy.
#[derive(Debug, Clone, Serialize)]
#[non_exhaustive]
pub struct ReleaseState {
    /// Its name.
    pub release: Release,
    /// [`ReleaseState::WITHDRAWN`], or else the most severe verdict on an artifact.
    pub status: &'static str,
    /// Whether it is withdrawn, or any artifact is refused.
    pub stopped: bool,
    /// Whether a notary has fixed its digests.
    pub approved: bool,
    /// What customers are told, if it is withdrawn.
    pub public_reason: Option<String>,
    /// Its artifacts, sorted by name.
    pub artifacts: Vec<Member>,
}

impl ReleaseState {
    /// The status of a release that is itself untrusted or unsupported.
    pub const WITHDRAWN: &'static str = "withdrawn";
}

/// An artifact of a release.
#[derive(Debug, Clone, Serialize)]
#[non_exhaustive]
pub struct Member {
    /// The name in its record.
    pub name: Option<String>,
    /// The key of its record, in hex.
    pub digest: String,
    /// Its verdict.
    pub status: &'static str,
    /// Whether it is refused.
    pub stopped: bool,
    /// The most severe reason for that.
    pub reason: Option<String>,
    /// Whether the approval of the release lists it.
    pub approved: bool,
    /// Whether anything is known about its components.
    pub has_sbom: bool,
}

/// A release that has an affected artifact.
#[derive(Debug, Clone, Serialize)]
#[non_exhaustive]
pub struct AffectedRelease {
    /// Its name.
    pub release: Release,
    /// As [`ReleaseState::status`], for whatever reason.
    pub status: &'static str,
    /// As [`ReleaseState::stopped`].
    pub stopped: bool,
    /// The digests of the affected artifacts, in hex.
    pub artifacts: Vec<String>,
    /// The advisories and the untrusted identities that count against them.
    pub causes: Vec<String>,
    /// The first later release that is neither affected nor stopped, and that is approved if any of those is. If a component is
    /// affected, it must also have an SBOM.
    pub fixed_in: Option<Release>,
    /// Whether that release is approved.
    pub fix_approved: Option<bool>,
}

/// An artifact that is a subject, or contains one at any depth.
#[derive(Debug, Clone, Serialize)]
#[non_exhaustive]
pub struct Affected {
    /// The name in its record; `None` if it has only an attestation.
    pub name: Option<String>,
    /// The key of its record, or the subject of its attestations, in hex.
    pub digest: String,
    /// The kind in its record.
    pub kind: Option<String>,
    /// Its verdict under the default policy, for whatever reason.
    pub status: &'static str,
    /// Whether that policy refuses it.
    pub stopped: bool,
    /// The most severe reason for that.
    pub reason: Option<String>,
    /// Its other SHA-256 digests in hex, such as those of an image's manifests and indexes.
    pub other_digests: Vec<String>,
    /// A component has one for each SBOM that lists it. It is empty if the artifact is listed only for an unreadable document.
    pub findings: Vec<Finding>,
    /// All of its untrusted components and unreadable documents, whether or not they are subjects.
    #[serde(skip)]
    pub concerns: Vec<Concern>,
}

/// One way in which an artifact is affected.
#[derive(Debug, Clone, Serialize)]
#[non_exhaustive]
pub struct Finding {
    /// The package URL of the component, or else its name; `None` if the artifact itself is affected.
    pub component: Option<String>,
    /// The identity that matched, unless it is `component`: a source package, a digest or a stored alias.
    pub matched_as: Option<String>,
    /// The components through which the artifact contains it, outermost first. These are the components whose SBOMs
    /// lead to the one that lists it, followed by the relationships that this SBOM states.
    pub path: Vec<String>,
    /// The SBOM that lists the component.
    pub listed_in: Option<ListedIn>,
    /// The verdict for the component within this artifact, or `exempt` if only an exception keeps it from being withdrawn.
    pub status: &'static str,
    /// Whether it is withdrawn itself, so that the default policy refuses the artifact for it.
    pub stopped: bool,
    /// Whether it matches only because something about it is unknown.
    pub incomparable: bool,
    /// What is unknown, in that case.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub doubt: Option<String>,
    /// The untrusts and advisories that apply to it.
    pub causes: Vec<Cause>,
    /// The positions of the subjects that it matches.
    #[serde(skip)]
    pub subjects: Vec<usize>,
}

/// Where an SBOM is stored, and how it belongs to an artifact.
#[derive(Debug, Clone, Serialize)]
#[non_exhaustive]
pub struct ListedIn {
    /// `sbom/SHA256` or `attestation-document/SHA256`.
    pub document: String,
    /// The digest in hex for which the document was stored, which is that of a component if the SBOM is nested.
    /// An attestation names an image by its manifest or index.
    pub subject: String,
    /// The transaction that linked the document to that digest.
    #[serde(serialize_with = "text")]
    pub index: u64,
}

/// A record or a range that withdraws trust.
#[derive(Debug, Clone, Serialize)]
#[non_exhaustive]
pub struct Cause {
    /// The id of the advisory; `None` for the record of one version or digest.
    pub advisory: Option<String>,
    /// The range or the identity that is withdrawn.
    pub withdrawn: String,
    /// `untrusted`, `unsupported` or `invalid`.
    pub status: &'static str,
    /// The reason that its author gave.
    pub reason: Option<String>,
    /// The transaction that recorded it, in decimal.
    pub index: Option<String>,
    /// The exception that exempts this artifact from the advisory.
    pub exception: Option<Exemption>,
    /// The other names of the advisory.
    #[serde(skip)]
    pub aliases: Vec<String>,
    /// The URL of the package that the advisory covers.
    #[serde(skip)]
    pub package: Option<String>,
    /// Whether the advisory covers it only because something about it is unknown.
    #[serde(skip)]
    pub is_doubtful: bool,
}

/// An exception that is in force.
#[derive(Debug, Clone, Serialize)]
#[non_exhaustive]
pub struct Exemption {
    /// When it ends, in RFC 3339.
    pub expires: String,
    /// The reason that its author gave.
    pub reason: String,
    /// Why the advisory does not affect the artifact, if its author has said so.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub justification: Option<Justification>,
    /// The product for which it was granted, unless it is for the artifact itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub product: Option<String>,
    /// The digest of the artifact for which it was granted, and the manifests that its author hashed, in hex.
    #[serde(skip)]
    pub digests: Vec<String>,
    /// The transaction that recorded it.
    #[serde(serialize_with = "text")]
    pub index: u64,
}

/// A document of an artifact, or of one of its components, that could not be searched.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[non_exhaustive]
pub struct Unreadable {
    /// The name in the artifact's record.
    pub name: Option<String>,
    /// The digest of the artifact.
    pub digest: String,
    /// As [`ListedIn::document`]; `None` if an erased value may have named an SBOM.
    pub document: Option<String>,
    /// A sentence that names the document and the problem.
    pub problem: String,
}
