//! What a gate decides about an artifact, and why.

use std::cmp::Reverse;
use std::fmt;

use quorate_core::display::line;
use quorate_core::hash::Hash;
use serde::{Serialize, Serializer};

use crate::{Artifact, Outcome, Verdict};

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
    /// The status if nothing is refused. A policy can allow one that is not trusted.
    pub(super) allowed_as: Verdict,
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
    /// Whether `next` leads only to what `quorate explain` shows: the cause, or the command that retracts a document.
    #[serde(skip)]
    pub is_next_explained: bool,
    /// The severity.
    #[serde(rename = "verdict")]
    pub outcome: Outcome,
    /// The id of the advisory, if one of its version ranges is the cause.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub advisory: Option<String>,
    /// The status that it gives the artifact.
    #[serde(skip)]
    pub status: Verdict,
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
    /// A required attestation is missing, or reports a failure.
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
    /// The ledger may hold an untrust of an earlier release that this reader cannot find.
    Migration,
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
    /// A decision without refusals, to which a caller adds those that it has proven.
    pub fn new(artifact: &Artifact) -> Self {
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
            allowed_as: Verdict::Unknown,
        }
    }

    /// The status of the artifact, which every interface shows.
    pub fn verdict(&self) -> Verdict {
        self.refusals.first().map_or(self.allowed_as, |refusal| refusal.status)
    }

    /// The severity of its worst refusal.
    pub fn outcome(&self) -> Outcome {
        self.refusals.iter().map(|refusal| refusal.outcome).max().unwrap_or(Outcome::Passed)
    }

    /// Adds the refusal that every artifact gets between a restore and its acceptance.
    pub fn await_acceptance(&mut self) {
        self.refusals.push(Refusal::new(
            Rule::Restore,
            &self.name,
            "the cluster was restored, it may have lost untrusts, and no administrator has accepted that",
            "an administrator runs `quorate backup reconcile` and `quorate backup accept` (docs/operations/restore.md); until \
             then, use the break-glass procedure (docs/gates.md)",
        ));
        self.sort();
    }

    /// Adds the refusal of an artifact about which the ledger holds more than a check may read. Break-glass does not override it,
    /// because a builder could otherwise hide an untrust behind any amount of data.
    pub fn refuse_as_too_large(&mut self, reason: impl ToString) {
        let next = "a notary removes the excess with `quorate retract` (docs/notarizing.md#limits)";
        let refusal = Refusal::new(Rule::Components, &self.name, reason, next);
        self.refusals.push(refusal.with_status(Verdict::Invalid));
        self.sort();
    }

    pub(super) fn sort(&mut self) {
        self.refusals.sort_by_key(|refusal| (Reverse(refusal.outcome), refusal.rule));
    }

    /// Whether the artifact may be used.
    pub fn passes(&self, enforcement: Enforcement) -> bool {
        !self.refusals.iter().any(|refusal| refusal.stops(enforcement))
    }
}

impl Refusal {
    /// Creates a refusal with the usual severity of its rule.
    pub fn new(rule: Rule, artifact: &str, reason: impl ToString, next: impl Into<String>) -> Self {
        let status = match rule {
            Rule::Untrusted => Verdict::Untrusted,
            Rule::Unsupported => Verdict::Unsupported,
            Rule::Approvals => Verdict::OtherAuthor,
            _ => Verdict::Unknown,
        };
        let (artifact, reason, next) = (artifact.to_owned(), reason.to_string(), next.into());
        Self {
            rule,
            artifact,
            reason,
            next,
            is_next_explained: false,
            outcome: status.outcome(),
            advisory: None,
            status,
        }
    }

    pub(super) fn with_status(self, status: Verdict) -> Self {
        Self { status, outcome: status.outcome(), ..self }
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
            Self::Migration => "migration",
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
