//! Decodes system records, and tells a malformed record from one that a newer version wrote.

use prost::{Message, bytes::Bytes};

use crate::features::{FEATURES_KEY, Features, FeaturesRecord};

/// Why a document cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Unreadable {
    #[error("a document of _system that does not decode: {0}")]
    Malformed(String),
    /// Its key or one of its fields is not known to this version: a newer one wrote it.
    #[error("a document of _system that this version does not know: {0}")]
    Newer(String),
}

pub(super) fn decode<M: Message + Default>(key: &[u8], bytes: &Bytes) -> Result<M, Unreadable> {
    let document = M::decode(bytes.clone()).map_err(|error| Unreadable::Malformed(error.to_string()))?;
    if document.encode_to_vec() != *bytes {
        let problem = "is not in the one encoding of the fields that this version knows";
        return Err(Unreadable::Newer(format!("{} {problem}", shown(key))));
    }
    Ok(document)
}

/// Whether this version knows the features of a record; if not, says which it does know.
pub(super) fn check_features(record: &FeaturesRecord, known: Features) -> Result<(), Unreadable> {
    let (newest, known) = (record.newest, known.newest());
    if newest <= known {
        return Ok(());
    }
    Err(Unreadable::Newer(format!(
        "{} allows features up to number {newest}, and this version knows {known}",
        shown(FEATURES_KEY)
    )))
}

pub(super) fn shown(key: &[u8]) -> String {
    format!("\"{}\"", key.escape_ascii())
}
