//! From wire messages to proven values. No network, no clock, and no state but a cache of verified notes.
//!
//! Contract: every function takes what was *asked* and what a replica answered, under a checkpoint that satisfies the
//! policy and is consistent with what was trusted before. It returns what `quorate_core::answer` has proven, or the
//! reason why the answer failed verification ([`Distrust`](crate::error::Distrust)).
//!
//! The signatures of a note are verified once: [`NoteCache`] remembers it by its text.
//!
//! `client/web/wasm` compiles this module for browsers, with `error`, `policies`, `registry` and `values`: these five use no
//! other module of the client.

mod answer;
mod commit;
mod entries;
mod epoch;
mod get;
mod history;
mod note_cache;
mod scan;
#[cfg(test)]
mod tests;

pub(crate) use answer::{AnswerCheckpoint, AnswerParts, AsOfIndex};
pub(crate) use commit::{prove_leaf, rebuild, same_request_as};
pub(crate) use entries::{LeafCheck, record};
pub(crate) use epoch::follow_epoch;
pub(crate) use get::{get, get_many, get_transaction};
pub(crate) use history::{HistoryPosition, history};
pub(crate) use note_cache::NoteCache;
pub(crate) use scan::{ScanPosition, scan};
