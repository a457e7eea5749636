//! The result of an impact query. It is serialised as the JSON output of `quorate impact`, so numbers are written as strings.
//!
//! Names, paths and reasons quote the ledger. Escape them before displaying them.

use std::collections::BTreeSet;

use quorate_core::report::text;
use quorate_notary::rule::{Concern, Justification};
use serde::Serialize;

/// What some subjects affect, as of the checkpoint of the [`Snapshot`](crate::Snapshot).
#[derive(Debug, Clone, Default, Serialize)]
#[non_exhaustive]
pub struct Impact {
    /// The affected artifacts, sorted by name.
    pub artifacts: Vec<Affected>,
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
