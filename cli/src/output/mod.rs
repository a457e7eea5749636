//! What a person or a program gets to see.
//!
//! Contract: results go to stdout, everything else (progress, hints, warnings, errors) to stderr. With `-o json` or
//! `-o yaml`, stdout holds exactly one document per call ([`json`]), and an error is a document on stderr, in JSON on its
//! last line. Text from the ledger or from a server is never written to a terminal as it is: control characters are escaped ([`text`]).

#[cfg(test)]
pub(crate) mod golden;
pub(crate) mod impact;
pub(crate) mod json;
pub(crate) mod listing;
pub(crate) mod notary;
pub(crate) mod preview;
mod printer;
pub(crate) mod range;
pub(crate) mod sigstore;
mod table;
pub(crate) mod text;
pub(crate) mod time;
mod yaml;

pub(crate) use printer::{Format, Output};
pub(crate) use table::Table;
