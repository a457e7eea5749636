//! What a gate decides about an artifact, and why.

use std::fmt;

use quorate_core::display::line;
use quorate_core::hash::Hash;
use quorate_notary::{Artifact, Outcome};
use serde::{Serialize, Serializer};

/// The result of a policy for one artifact.
#[derive(Debug, Clone)]
#[must_use]
#[non_exhaustive]
pub struct Decision {
    /// The name of the artifact.
    pub name: String,
    /// Its digest; `None` if it could not be hashed.
    pub sha256: Option<Hash>,
    /// The rules that it breaks, the most severe first.
    pub refusals: Vec<Refusal>,
    /// Whether the cluster was unreachable, and an earlier result allowed the artifact.
    pub is_reused: bool,
    /// Whether the ledger knows nothing of the artifact, so that only the rule `unknown` can have allowed it.
    pub is_unknown: bool,
    /// For an image: whether enough approvals name its manifest, and so its layers, besides its configuration.
    pub is_manifest_approved: bool,
}

/// One reason to refuse an artifact. Its texts quote the ledger; `Display` escapes them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Refusal {
    /// The rule that is broken.
    pub rule: Rule,
    /// The name of the artifact.
    pub artifact: String,
    /// What is wrong.
    pub reason: String,
    /// What to do about it.
    pub next: String,
    /// The severity.
    #[serde(rename = "verdict")]
    pub outcome: Outcome,
}

/// A rule of a gate. Those that a policy configures have the name of their key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    /// The artifact is untrusted under one of its identities.
    Untrusted,
    /// The artifact is no longer maintained.
    Unsupported,
    /// The artifact has no record and no signature.
    Unknown,
    /// Too few of the required parties have approved it.
    Approvals,
    /// A required attestation is missing.
    Attestations,
    /// A component is withdrawn, or an SBOM or attestation is missing or unreadable.
    Components,
    /// A component has no record.
    UnknownComponents,
    /// The artifact itself could not be read.
    Unreadable,
    /// The cluster's proofs are too old.
    MaxAge,
    /// The cluster is unreachable, and there is no result to reuse.
    Unavailable,
    /// A response of the cluster failed verification.
    Unverified,
    /// The check failed for another reason, such as a missing permission.
    Failed,
    /// The cluster was restored, and no administrator has accepted what it may have lost.
    Restore,
}

/// What a gate does with a refusal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Enforcement {
    /// Stops the artifact.
    Enforce,
    /// Stops it only if it, or one of its components, is proven to be untrusted, or if one of its documents was destroyed.
    BreakGlass,
    /// Only reports the refusal.
    Report,
}

impl Decision {
    pub(crate) fn new(artifact: &Artifact) -> Self {
        Self { sha256: Some(artifact.sha256), ..Self::named(&artifact.name) }
    }

    /// The decision for something that could not be evaluated.
    pub fn refused(refusal: Refusal) -> Self {
        Self { refusals: vec![refusal.clone()], ..Self::named(&refusal.artifact) }
    }

    fn named(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            sha256: None,
            refusals: Vec::new(),
            is_reused: false,
            is_unknown: false,
            is_manifest_approved: false,
        }
    }

    /// Whether the artifact may be used.
    pub fn passes(&self, enforcement: Enforcement) -> bool {
        !self.refusals.iter().any(|refusal| refusal.stops(enforcement))
    }
}

impl Refusal {
    /// Creates a refusal with the usual severity of its rule.
    pub fn new(rule: Rule, artifact: &str, reason: impl ToString, next: impl Into<String>) -> Self {
        let outcome = match rule {
            Rule::Untrusted => Outcome::Untrusted,
            Rule::Unsupported => Outcome::Unsupported,
            _ => Outcome::Unknown,
        };
        Self { rule, artifact: artifact.to_owned(), reason: reason.to_string(), next: next.into(), outcome }
    }

    /// Whether this refusal takes effect.
    pub fn stops(&self, enforcement: Enforcement) -> bool {
        match enforcement {
            Enforcement::Enforce => true,
            Enforcement::BreakGlass => self.outcome == Outcome::Untrusted,
            Enforcement::Report => false,
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { rule, artifact, reason, next, .. } = self;
        f.write_str(&line(&format!("{artifact} fails the rule \"{}\": {reason}. Next: {next}", rule.word())))
    }
}

impl Rule {
    /// The stable name that is used in messages and JSON output.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Untrusted => "untrusted",
            Self::Unsupported => "unsupported",
            Self::Unknown => "unknown",
            Self::Approvals => "approvals",
            Self::Attestations => "attestations",
            Self::Components => "components",
            Self::UnknownComponents => "unknown_components",
            Self::Unreadable => "unreadable",
            Self::MaxAge => "max_age",
            Self::Unavailable => "unavailable",
            Self::Unverified => "unverified",
            Self::Failed => "failed",
            Self::Restore => "restore",
        }
    }

    /// Whether the rule reports that no verdict could be reached.
    pub const fn is_failure(self) -> bool {
        matches!(self, Self::Unreadable | Self::MaxAge | Self::Unavailable | Self::Unverified | Self::Failed)
    }
}

impl Serialize for Rule {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.word())
    }
}

impl Enforcement {
    /// The stable name that is used in JSON output.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Enforce => "enforce",
            Self::BreakGlass => "break_glass",
            Self::Report => "report",
        }
    }
}
