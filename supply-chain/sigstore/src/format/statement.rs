//! in-toto statements, of versions 0.1 and 1.

use std::collections::{BTreeMap, BTreeSet};

use quorate_verdict::allowance::{self, Limit, Sift, Sifted};
use serde::Deserialize;

use super::envelope::Envelope;
use super::json;
use crate::error::Error;

const WHAT: &str = "in-toto statement";
pub(super) const PAYLOAD_TYPE: &str = "application/vnd.in-toto+json";
const MAX_PREDICATE_TYPE: usize = 2_048;

/// The digests under which statements are stored, with their lengths in hex digits. Only SHA-256 has 64 digits.
const ALGORITHMS: [(&str, usize); 5] =
    [("sha256", 64), ("sha384", 96), ("sha512", 128), ("sha1", 40), ("gitCommit", 40)];

/// What a statement is about. Its predicate is not interpreted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Statement {
    /// A URI such as `https://slsa.dev/provenance/v1`.
    pub predicate_type: String,
    /// The digests of its subjects in lowercase hex; at least one.
    pub subjects: BTreeSet<String>,
}

#[derive(Deserialize)]
struct Wire {
    // Clients that use the field names of in-toto's .proto files write the aliases.
    #[serde(rename = "_type", alias = "type")]
    kind: String,
    #[serde(rename = "predicateType", alias = "predicate_type")]
    predicate_type: String,
    subject: Option<Sifted<Subject>>,
}

#[derive(Deserialize)]
struct Subject {
    digest: Option<BTreeMap<String, String>>,
}

impl Sift for Subject {
    /// A digest in lowercase hex.
    type Kept = String;

    fn sift(self, keep: &mut dyn FnMut(String) -> Result<(), String>) -> Result<(), String> {
        let digests = self.digest.into_iter().flatten();
        let known = digests.filter(|(algorithm, digest)| ALGORITHMS.contains(&(algorithm, digest.len())));
        known.filter_map(|(_, digest)| hex::decode(digest).map(hex::encode).ok()).try_for_each(keep)
    }

    fn admit(count: usize) -> Result<(), String> {
        if count > Limit::SUBJECTS { Err(allowance::exceed(Limit::Subjects).to_string()) } else { Ok(()) }
    }
}

impl Statement {
    pub(crate) fn parse(text: &[u8]) -> Result<Self, Error> {
        let Wire { kind, predicate_type, subject } = json::parse(WHAT, text)?;
        if !kind.starts_with("https://in-toto.io/Statement/") {
            return Err(Error::invalid(WHAT, "_type must be https://in-toto.io/Statement/v1 or v0.1"));
        }
        if predicate_type.len() > MAX_PREDICATE_TYPE {
            return Err(Error::invalid(WHAT, format!("predicateType exceeds {MAX_PREDICATE_TYPE} bytes")));
        }
        let subjects: BTreeSet<String> = subject.into_iter().flat_map(|digests| digests.0).collect();
        if subjects.is_empty() {
            return Err(Error::invalid(
                WHAT,
                "no subject has a sha256, sha384, sha512, sha1 or gitCommit digest in hex",
            ));
        }
        Ok(Self { predicate_type, subjects })
    }

    pub(crate) fn in_envelope(envelope: &Envelope) -> Result<Self, Error> {
        if envelope.payload_type != PAYLOAD_TYPE {
            return Err(Error::invalid("envelope", format!("payloadType must be {PAYLOAD_TYPE}")));
        }
        Self::parse(&envelope.payload.0)
    }
}
