//! The documents in `_system` that describe the ledgers of a cluster, each with the key of its log.

use quorate_core::key::VerifierKey;
use quorate_core::name::LedgerName;

/// The prefix of their keys. The name of the ledger follows.
pub const PREFIX: &[u8] = b"ledgers/";

/// The document of a ledger.
#[derive(Clone, PartialEq, prost::Message)]
pub struct LedgerRecord {
    /// The name of the ledger.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The origin of its checkpoints.
    #[prost(string, tag = "2")]
    pub origin: String,
    /// The verifier key of its log.
    #[prost(string, tag = "3")]
    pub log_vkey: String,
}

/// Why the document of a ledger is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.as_str())]
pub enum RegistryError {
    /// The document cannot be decoded.
    Malformed,
    /// The document names another ledger.
    OtherLedger,
    /// The document names another origin.
    OtherOrigin,
    /// The log key cannot be parsed.
    InvalidKey,
    /// The log key belongs to another log.
    OtherLog,
}

impl RegistryError {
    /// The message, as [`Distrust::Registry`](crate::Distrust::Registry) holds it.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Malformed => "its document cannot be decoded",
            Self::OtherLedger => "its document names another ledger",
            Self::OtherOrigin => "its document names another origin",
            Self::InvalidKey => "its log key is not a valid vkey",
            Self::OtherLog => "its log key belongs to another log",
        }
    }
}

/// The key of a ledger's document.
pub fn key_of(name: &LedgerName) -> Vec<u8> {
    [PREFIX, name.as_str().as_bytes()].concat()
}

/// Reads the document of a ledger.
///
/// # Errors
/// [`RegistryError`].
pub fn parse(
    document: &[u8],
    name: &LedgerName,
    origin: &str,
) -> Result<(LedgerRecord, VerifierKey), RegistryError> {
    let record: LedgerRecord = prost::Message::decode(document).map_err(|_| RegistryError::Malformed)?;
    if record.name != name.as_str() {
        return Err(RegistryError::OtherLedger);
    }
    if record.origin != origin {
        return Err(RegistryError::OtherOrigin);
    }
    let key = VerifierKey::parse(&record.log_vkey).map_err(|_| RegistryError::InvalidKey)?;
    match key.name() == origin {
        true => Ok((record, key)),
        false => Err(RegistryError::OtherLog),
    }
}
