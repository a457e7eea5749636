//! What the JSON reports of all libraries share. `docs/documents.md` has the conventions.

use std::fmt::Display;

use quorate_base::time::rfc3339_secs;
use quorate_core::policy::CertifiedCheckpoint;
use serde::{Serialize, Serializer};

/// The certified checkpoint behind a result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Checkpoint {
    /// The name of the log.
    pub origin: String,
    /// Its size, in decimal.
    pub size: String,
    /// Its root hash, in hex.
    pub log_root: String,
    /// Who has signed it.
    pub cosigners: Vec<Cosignature>,
}

/// One signature of a [`Checkpoint`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Cosignature {
    /// The name of the key.
    pub name: String,
    /// When it was made, in RFC 3339.
    pub time: String,
}

impl Checkpoint {
    /// Describes a checkpoint.
    pub fn of(certified: &CertifiedCheckpoint) -> Self {
        let checkpoint = certified.checkpoint();
        let cosigners = certified.cosigners().map(|(key, secs)| (key.name(), secs));
        let cosigners = cosigners.chain(certified.other_cosigners().map(|(key, secs)| (key.name(), secs)));
        let cosigner =
            |(name, secs): (&str, u64)| Cosignature { name: name.to_owned(), time: rfc3339_secs(secs) };
        Self {
            origin: checkpoint.origin.clone(),
            size: checkpoint.size.to_string(),
            log_root: checkpoint.root.to_string(),
            cosigners: cosigners.map(cosigner).collect(),
        }
    }
}

/// For `serialize_with`: writes a number or a hash as a string, so that readers whose numbers are floats lose nothing.
pub fn as_string<S: Serializer>(value: &impl Display, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(value)
}

/// Like [`as_string`], and writes `None` as `null`.
pub fn as_optional_string<S: Serializer>(
    value: &Option<impl Display>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    value.as_ref().map(ToString::to_string).serialize(serializer)
}
