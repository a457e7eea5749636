//! Validates every field of every request, before any work is done for it.
//!
//! Contract: a request is turned into the types that the rest of the interface works with, or refused with
//! the name of the field (`writes[2].put.key`). What depends on the state of a ledger (whether it exists, how
//! large it is) is checked where that state is read.
//!
//! * [`field`] — single fields: names, keys, limits
//! * [`commit`] — requests that write
//! * [`read`] — requests that read

mod commit;
mod field;
mod read;
#[cfg(test)]
mod tests;

pub(crate) use commit::{CheckedCommit, CheckedCreate, SentSignature, WriteLimits};
pub(crate) use field::{ledger, need, wait};
pub(crate) use read::{
    CheckpointOptions, Consistency, ContentsFilter, Options, ScanQuestion, Subscription, Which, get,
    get_many, history, list_range, scan, subscription, which,
};
