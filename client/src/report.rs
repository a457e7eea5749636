//! The checkpoint, as the JSON reports of all libraries write it. [`quorate_core::report`] has their other conventions.

use quorate_base::time::rfc3339_secs;
use quorate_core::policy::CertifiedCheckpoint;
use serde::Serialize;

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
