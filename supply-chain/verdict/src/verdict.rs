//! Verdicts, and the verdict for a single record. [`crate::rule`] combines the records of all identities of an artifact.

use serde::{Serialize, Serializer};

use crate::record::{Record, Status};

/// The result of authenticating one artifact. Only [`Verdict::Trusted`] permits its use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[must_use]
pub enum Verdict {
    /// The artifact is recorded as trusted and meets all requirements.
    Trusted,
    /// The artifact or one of its components is untrusted, or its record was erased.
    Untrusted,
    /// The artifact is recorded as no longer maintained.
    Unsupported,
    /// Nothing in the ledger vouches for the artifact.
    Unknown,
    /// The value is not a record of this artifact, or a document about it cannot be read.
    Invalid,
    /// A required approval is missing.
    OtherAuthor,
    /// An SBOM is required, but none is attached.
    NoSbom,
}

/// The severity of a verdict, ordered from best to worst. The outcome of several artifacts is the maximum.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    /// The artifact may be used.
    Passed,
    /// The artifact is no longer maintained.
    Unsupported,
    /// No record meets the requirements.
    Unknown,
    /// The artifact must not be used.
    Untrusted,
}

impl Verdict {
    /// The verdict for the current value of an artifact's key. The caller must have verified the read.
    pub fn of(key: &[u8], value: Option<&[u8]>) -> Self {
        Self::with_record(key, value).0
    }

    /// Like [`Verdict::of`], and also returns the record if the value is one.
    pub fn with_record(key: &[u8], value: Option<&[u8]>) -> (Self, Option<Record>) {
        match value.map(|value| Record::read(key, value)) {
            None => (Self::Unknown, None),
            Some(None) => (Self::Invalid, None),
            Some(Some(record)) => (record.status.into(), Some(record)),
        }
    }

    /// The severity of the verdict.
    pub const fn outcome(self) -> Outcome {
        match self {
            Self::Trusted => Outcome::Passed,
            Self::Unsupported => Outcome::Unsupported,
            // An invalid value may have overwritten a record that said "untrusted".
            Self::Untrusted | Self::Invalid => Outcome::Untrusted,
            Self::Unknown | Self::OtherAuthor | Self::NoSbom => Outcome::Unknown,
        }
    }

    /// Whether the verdict counts against every other identity of the artifact.
    pub const fn is_withdrawn(self) -> bool {
        matches!(self.outcome(), Outcome::Untrusted | Outcome::Unsupported)
    }

    /// The stable name that is used in JSON output.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Trusted => Status::Trusted.word(),
            Self::Untrusted => Status::Untrusted.word(),
            Self::Unsupported => Status::Unsupported.word(),
            Self::Unknown => "unknown",
            Self::Invalid => "invalid",
            Self::OtherAuthor => "other_author",
            Self::NoSbom => "no_sbom",
        }
    }
}

impl Serialize for Verdict {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.word())
    }
}

impl From<Status> for Verdict {
    fn from(status: Status) -> Self {
        match status {
            Status::Trusted => Self::Trusted,
            Status::Untrusted => Self::Untrusted,
            Status::Unsupported => Self::Unsupported,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invalid_value_is_as_severe_as_an_untrusted_record() {
        assert_eq!(Verdict::of(b"key", Some(b"{}")).outcome(), Outcome::Untrusted);
    }
}
