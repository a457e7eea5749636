//! The registry of ledgers: the records `ledgers/<name>` of `_system`.

use super::access::LEDGER_PREFIX;
use crate::name::LedgerName;

/// The record of a ledger, with the key of its log.
#[derive(Clone, PartialEq, prost::Message)]
pub struct LedgerRecord {
    /// Its name, as in the key.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Its origin, `<cluster origin>/<name>`.
    #[prost(string, tag = "2")]
    pub origin: String,
    /// The vkey of its log key (type 0x01), named by its origin.
    #[prost(string, tag = "3")]
    pub log_vkey: String,
}

/// The key of the [`LedgerRecord`] of a ledger.
#[must_use]
pub fn ledger_key(name: &LedgerName) -> Vec<u8> {
    [LEDGER_PREFIX, name.as_str().as_bytes()].concat()
}
