//! The documents in `_system` that describe the ledgers of a cluster, each with the key of its log.

use quorate_core::key::VerifierKey;
use quorate_core::name::LedgerName;

pub use quorate_core::system::access::LEDGER_PREFIX;
pub use quorate_core::system::ledgers::{LedgerRecord, ledger_key};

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
