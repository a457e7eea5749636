//! The system records of the settings and of each ledger, and their validation.
//!
//! Decoding tells a malformed record from one that a newer version wrote.

use prost::{Message, bytes::Bytes};
use quorate_core::{
    entry::MAX_NOT_AFTER,
    key::{KeyError, SignatureType, VerifierKey},
    name::{ClusterOrigin, LedgerName, Origin},
    system::ledgers::LedgerRecord,
};

use crate::{
    features::{FEATURES_KEY, Features, FeaturesRecord},
    view::Settings,
};

/// Key of the [`SettingsRecord`].
pub const SETTINGS_KEY: &[u8] = b"settings";

/// The largest value that the settings may allow, bytes.
pub const MAX_VALUE_LEN: u32 = 32 << 20;

/// The settings that affect apply.
#[derive(Clone, PartialEq, prost::Message)]
pub struct SettingsRecord {
    /// [`Settings::max_not_after_us`]: 1 to 15 minutes' worth.
    #[prost(uint64, tag = "1")]
    pub max_not_after_us: u64,
    /// [`Settings::max_value_len`]: 1 to [`MAX_VALUE_LEN`].
    #[prost(uint32, tag = "2")]
    pub max_value_len: u32,
}

impl From<Settings> for SettingsRecord {
    fn from(settings: Settings) -> Self {
        Self { max_not_after_us: settings.max_not_after_us, max_value_len: settings.max_value_len }
    }
}

/// Why the settings or the record of a ledger are invalid.
#[derive(Debug, thiserror::Error)]
pub(super) enum RecordError {
    #[error("max_not_after_us must be 1 to {most}, not {found}")]
    MaxNotAfter { most: u64, found: u64 },
    #[error("max_value_len must be 1 to {MAX_VALUE_LEN}, not {found}")]
    MaxValueLen { found: u32 },
    #[error("name and origin must be {name} and {origin}")]
    WrongLedger { name: LedgerName, origin: Origin },
    #[error("log_vkey: {error}")]
    LogKey { error: KeyError },
    #[error("log_vkey: it must be a log's (type 0x01), named {origin}")]
    WrongLogKey { origin: Origin },
}

pub(super) fn check_settings(record: &SettingsRecord) -> Result<Settings, RecordError> {
    let most = MAX_NOT_AFTER.get();
    if !(1..=most).contains(&record.max_not_after_us) {
        return Err(RecordError::MaxNotAfter { most, found: record.max_not_after_us });
    }
    if !(1..=MAX_VALUE_LEN).contains(&record.max_value_len) {
        return Err(RecordError::MaxValueLen { found: record.max_value_len });
    }
    let SettingsRecord { max_not_after_us, max_value_len } = *record;
    Ok(Settings { max_not_after_us, max_value_len })
}

pub(super) fn check_ledger(
    record: &LedgerRecord,
    name: &LedgerName,
    origin: &ClusterOrigin,
) -> Result<(), RecordError> {
    let origin = origin.ledger(name);
    if record.name != name.as_str() || record.origin != origin.as_str() {
        return Err(RecordError::WrongLedger { name: name.clone(), origin });
    }
    let vkey = VerifierKey::parse(&record.log_vkey).map_err(|error| RecordError::LogKey { error })?;
    if vkey.kind() != SignatureType::Ed25519 || vkey.name() != origin.as_str() {
        return Err(RecordError::WrongLogKey { origin });
    }
    Ok(())
}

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
